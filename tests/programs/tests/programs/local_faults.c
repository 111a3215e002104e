// Usage: local_faults MODE [VARIANT]. Observes the faults of files and syscalls. The modes `log`,
// `serve`, `append` and `lease` have a planted bug, unless the variant is `fixed`.
#include "../differential/common.h"
#include <sys/eventfd.h>
#include <sys/inotify.h>
#include <sys/resource.h>
#include <sys/sendfile.h>
#include <sys/signalfd.h>
#include <sys/timerfd.h>

static const char *variant = "";
#define IS(name) (!strcmp(variant, name))

static void require(int condition, const char *problem) {
  if (!condition) dprintf(1, "%s\n", problem), exit(1);
}

static void set_limit(int resource, long value) { setrlimit(resource, &(struct rlimit){value, value}); }

static int receive_descriptor(int socket) {
  char control[CMSG_SPACE(sizeof(int))];
  struct msghdr message = {NULL, 0, &(struct iovec){buf, 1}, 1, control, sizeof control};
  recvmsg(socket, &message, 0);
  return !(message.msg_flags & MSG_CTRUNC);
}

static void send_descriptor(int socket) {
  struct { struct cmsghdr header; int fd; } control = {{CMSG_LEN(sizeof(int)), SOL_SOCKET, SCM_RIGHTS}, 1};
  sendmsg(socket, &(struct msghdr){NULL, 0, &(struct iovec){buf, 1}, 1, &control, sizeof control}, 0);
}

// Tries to create descriptors after it has used up all, or else at 2 s, when a fault has done that.
static void create_descriptors(void) {
  struct sockaddr_in address;
  int listener = bound(SOCK_STREAM | SOCK_NONBLOCK, &address), pair[2], ends[2], spare = dup(1);
  int process = syscall(SYS_pidfd_open, getpid(), 0);
  sigset_t set = block(SIGUSR1);
  int signals = signalfd(-1, &set, 0);
  listen(listener, 1), socketpair(AF_UNIX, SOCK_STREAM, 0, pair), send_descriptor(pair[0]);
  if (IS("native")) set_limit(RLIMIT_NOFILE, 32);
  if (IS("wait")) nap(2000);
  else while (dup(1) >= 0) {}
  SHOW(open("file", O_CREAT | O_RDWR, 0644)), SHOW(access("file", F_OK));
  SHOW(open("/proc/uptime", O_RDONLY)), SHOW(open(".", O_PATH));
  SHOW(socket(AF_INET, SOCK_STREAM, 0)), SHOW(socketpair(AF_UNIX, SOCK_STREAM, 0, ends));
  SHOW(accept(listener, NULL, NULL)), SHOW(pipe(ends)), SHOW(dup(1));
  SHOW(fcntl(1, F_DUPFD, 0)), SHOW(fcntl(1, F_DUPFD_CLOEXEC, 0)), SHOW(fcntl(spare, F_GETFD));
  SHOW(epoll_create1(0)), SHOW(eventfd(0, 0)), SHOW(timerfd_create(CLOCK_MONOTONIC, 0));
  SHOW(signalfd(-1, &set, 0)), SHOW(signalfd(signals, &set, 0) == signals);
  SHOW(inotify_init()), SHOW(memfd_create("a", 0)), SHOW(syscall(SYS_pidfd_open, getpid(), 0));
  SHOW(syscall(SYS_pidfd_getfd, process, 1, 0)), SHOW(dup2(1, spare) == spare);
  SHOW(syscall(SYS_clone, CLONE_PIDFD | SIGCHLD, 0, ends, 0, 0));
  SHOW(receive_descriptor(pair[1])), SHOW(reap(CHILD(_exit(dup(1) < 0))));
  if (IS("wait")) nap(2000);
  else close(spare);
  SHOW(dup(1) >= 0);
}

static void print_limits(void) {
  if (IS("native")) {
    set_limit(RLIMIT_NOFILE, 32), set_limit(RLIMIT_FSIZE, 1000), set_limit(RLIMIT_STACK, 1000000);
  }
  struct rlimit limit;
  SHOW(syscall(SYS_getrlimit, RLIMIT_NOFILE, &limit) ?: limit.rlim_cur);
  SHOW(prlimit(0, RLIMIT_FSIZE, NULL, &limit) ?: limit.rlim_max);
  system("grep -E 'open files|file size  .*bytes|stack' /proc/self/limits | grep -v core");
  int fd = open("file", O_CREAT | O_RDWR, 0644);
  SHOW(write(fd, buf, 1500));
  SHOW(reap(CHILD(handle(SIGXFSZ, _exit, 0); write(fd, buf, 1))));
  signal(SIGXFSZ, SIG_IGN);
  SHOW(write(fd, buf, 1)), SHOW(ftruncate(fd, 1001)), SHOW(fallocate(fd, 0, 0, 2000));
  SHOW(dup2(1, 31)), SHOW(dup2(1, 32));
  SHOW(reap(CHILD(handle(SIGSEGV, SIG_DFL, 0); memset(alloca(2000000), 1, 2000000))));
}

// Writes a log of equal bytes once, and reads it at each boot. The fixed variant has a second copy.
static void recover_log(void) {
  char log[8192], *expected = memset(buf, 'x', sizeof log);
  if (!mkdir("data", 0755)) {
    write(creat("data/a.log", 0644), expected, sizeof log);
    write(creat("data/a.copy", 0644), expected, sizeof log);
    sync();
  }
  long size = read(open("data/a.log", O_RDONLY), log, sizeof log), first = 0, changed = 0;
  for (long i = size - 1; i >= 0; i--) {
    if (log[i] != 'x') first = i, changed++;
  }
  dprintf(1, "size %ld, %ld changed from %ld\n", size, changed, first);
  if (IS("print")) return;
  if (IS("fixed") && (changed || size != sizeof log)) size = read(open("data/a.copy", O_RDONLY), log, sizeof log);
  require(size == sizeof log && !memcmp(log, expected, sizeof log), "served wrong data");
}

// The planted bug takes any error of `accept` for the end of the listener.
static void serve(void) {
  struct sockaddr_in address;
  int listener = bound(SOCK_STREAM | SOCK_NONBLOCK, &address);
  for (listen(listener, 1);; nap(50)) {
    require(accept(listener, NULL, NULL) >= 0 || errno == EAGAIN || IS("fixed"), "stopped serving");
  }
}

// The planted bug counts a record although its write has failed.
static void append(void) {
  int fd = creat("log", 0644);
  for (long records = 0;; nap(50)) {
    records += write(fd, "r", 1) == 1 || !IS("fixed");
    require(lseek(fd, 0, SEEK_CUR) == records, "lost a record");
  }
}

static void access_files(void) {
  int fd = open("file", O_CREAT | O_RDWR, 0644), memory = open("/run/file", O_CREAT | O_RDWR, 0644);
  write(fd, "abc", 3);
  for (int round = 0; round < 2; round++) {
    nap(2000);
    dprintf(1, "%ld %ld", pread(fd, buf, 9, 0), pwrite(fd, "a", 1, 8192));
    dprintf(1, " %ld\n", sendfile(memory, fd, &(off_t){0}, 1));
  }
}

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static volatile long holder, lease_end, ticks;

// Writes under a lease of 300 ms. The planted bug assumes that a write ends before the lease does.
static void *write_under_lease(void *self) {
  int fd = open("shared", O_CREAT | O_WRONLY, 0644);
  for (;; nap(50)) {
    ticks++;
    if (IS("fixed")) pthread_mutex_lock(&lock);
    if (holder == (long)self || now_ms() > lease_end) {
      holder = (long)self, lease_end = now_ms() + 300;
      pwrite(fd, &self, 1, 0);
      require(holder == (long)self, "wrote without the lease");
    }
    if (IS("fixed")) pthread_mutex_unlock(&lock);
  }
}

static void *tick(void *thread) {
  for (;; nap(100)) ticks++, pthread_kill((pthread_t)thread, SIGUSR1);
}

// Measures each sync, while another thread runs and sends signals.
static void time_syncs(void) {
  int fd = creat("file", 0644);
  handle(SIGUSR1, count_signal, SA_RESTART);
  spawn(tick, pthread_self());
  for (;; nap(100)) {
    long start = now_ms(), before = ticks;
    write(fd, "a", 1), fsync(fd);
    if (now_ms() - start > 500) dprintf(1, "%ld s, others ran: %d\n", (now_ms() - start + 500) / 1000, ticks - before > 15);
  }
}

int main(int argc, char **argv) {
  if (argc > 2) variant = argv[2];
  if (!strcmp(argv[1], "descriptors")) create_descriptors();
  if (!strcmp(argv[1], "limits")) print_limits();
  if (!strcmp(argv[1], "log")) recover_log();
  if (!strcmp(argv[1], "serve")) serve();
  if (!strcmp(argv[1], "append")) append();
  if (!strcmp(argv[1], "access")) access_files();
  if (!strcmp(argv[1], "lease")) spawn(write_under_lease, 1), write_under_lease((void *)2);
  if (!strcmp(argv[1], "syncs")) time_syncs();
  while (!IS("native")) pause();
}
