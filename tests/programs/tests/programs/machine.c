// Usage: machine CASE [ARGUMENT]. Prints what it observes of signals, limits, clocks and isolation.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define IS(name) !strcmp(argv[1], name)
// Makes a call in a child process, and prints its duration in whole seconds.
#define TIMED(name, call) \
  if (!fork()) { double start = now(); call; printf(name ": %.0f s\n", now() - start); idle(); }
// Repeats a call that never blocks until a child process has slept for 2 s.
#define SPIN(name, call) for (start_timer(); !*expired || !puts(name);) call

enum { MIB = 1 << 20 };
static volatile int *expired;

static void idle(void) {
  for (;;) pause();
}

static void fail(const char *call) {
  printf("%s: %s\n", call, strerrorname_np(errno));
  idle();
}

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

static void stop_slowly(void) {
  sigset_t set;
  sigemptyset(&set);
  sigaddset(&set, SIGTERM);
  sigprocmask(SIG_BLOCK, &set, NULL);
  puts("started");
  sigwaitinfo(&set, NULL);
  puts("SIGTERM");
  for (int i = 0; i < 3; i++) sleep(1), puts(i < 2 ? "stopping" : "stopped");
  exit(0);
}

static void print_user(void) {
  struct stat status;
  if (fstat(open("file", O_WRONLY | O_CREAT, 0644), &status)) fail("open");
  printf("uid %d, euid %d, owner of new file %d\n", getuid(), geteuid(), status.st_uid);
}

static void allocate(void) {
  for (int i = 0; i < 12; i++) {
    char *memory = malloc(8 * MIB);
    if (!memory) fail("malloc");
    memset(memory, 1, 8 * MIB);
    sleep(1);
  }
  puts("allocated 96 MiB");
}

static void fill_disk(void) {
  static char block[MIB] = {1};
  int fd = open("file", O_WRONLY | O_CREAT, 0644);
  for (int i = 0; i < 16; i++) {
    if (write(fd, block, MIB) < 0) fail("write");
  }
  puts("wrote 16 MiB");
}

static void fork_children(void) {
  for (int i = 0; i < 32; i++) {
    pid_t child = fork();
    if (child < 0) fail("fork");
    if (!child) idle();
  }
  puts("forked 32 children");
}

static void wait_for_deadlines(void) {
  struct timespec ten = {10}, end;
  clock_gettime(CLOCK_REALTIME, &end);
  end.tv_sec += 10;
  int timer = timerfd_create(CLOCK_REALTIME, 0), op = FUTEX_WAIT_BITSET | FUTEX_CLOCK_REALTIME;
  timerfd_settime(timer, TFD_TIMER_ABSTIME, &(struct itimerspec){.it_value = end}, NULL);
  TIMED("absolute futex", syscall(SYS_futex, &(int){0}, op, 0, &end, NULL, -1));
  TIMED("absolute sleep", clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, &end, NULL));
  TIMED("absolute timerfd", read(timer, &(long){0}, 8));
  TIMED("monotonic sleep", clock_nanosleep(CLOCK_MONOTONIC, 0, &ten, NULL));
  TIMED("relative sleep", clock_nanosleep(CLOCK_REALTIME, 0, &ten, NULL));
}

static void start_timer(void) {
  *expired = 0;
  if (!fork()) sleep(2), *expired = 1, idle();
}

static void poll_busily(void) {
  int ends[2];
  pipe2(ends, O_NONBLOCK);
  expired = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  for (double end = now() + 2; now() < end;) continue;
  puts("clock_gettime");
  SPIN("sched_yield", sched_yield());
  SPIN("poll", poll(&(struct pollfd){ends[0], POLLIN}, 1, 0));
  SPIN("read", read(ends[0], &(char){0}, 1));
  SPIN("waitpid", waitpid(-1, NULL, WNOHANG));
}

static void connect_unix(const char *dir) {
  struct sockaddr_un address = {AF_UNIX, "socket"};
  int fd = socket(AF_UNIX, SOCK_STREAM, 0);
  if (fd < 0) fail("socket");
  if (chdir(dir) || connect(fd, (void *)&address, sizeof address)) fail("unreachable");
  puts("connected");
}

static void write_tmp(void) {
  char path[] = "/tmp/squall-test-XXXXXX";
  if (mkstemp(path) < 0) fail("mkstemp");
  unlink(path);
  puts("created a file in /tmp");
}

int main(int argc, char **argv) {
  char name[64];
  setvbuf(stdout, NULL, _IOLBF, 0);
  if (IS("slow-stop")) stop_slowly();
  else if (IS("hostname")) gethostname(name, sizeof name), puts(name);
  else if (IS("ready-after-40s")) sleep(40), puts("ready");
  else if (IS("user")) print_user();
  else if (IS("allocate")) allocate();
  else if (IS("fill")) fill_disk();
  else if (IS("fork")) fork_children();
  else if (IS("deadlines")) wait_for_deadlines();
  else if (IS("uptime")) printf("%.9f\n", now());
  else if (IS("busy")) poll_busily();
  else if (IS("connect-unix")) connect_unix(argv[2]);
  else if (IS("write-tmp")) write_tmp();
  // The command is invalid, so the call would have no effect even if it reached the kernel.
  else if (IS("bpf")) syscall(SYS_bpf, -1, NULL, 0), fail("bpf");
  else return 2;
  idle();
}
