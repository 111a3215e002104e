// Shared by the differential tests. Each case runs in its own process and directory, and prints
// only what is the same on every Linux machine: no pids, addresses or exact times.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

// Prints an expression with its value, or with the name of errno if it is -1.
#define SHOW(call) show(#call, (long)(call))
#define MS(n) (&(struct timespec){(n) / 1000, (n) % 1000 * 1000000L})
// Runs statements in a child process, and evaluates to its pid.
#define CHILD(...) ({ pid_t pid_ = fork(); if (!pid_) { __VA_ARGS__; _exit(0); } pid_; })
#define SET(fd, level, name, value) setsockopt(fd, level, name, &(int){value}, sizeof(int))
#define CASE(name) {#name, name}
#define MAIN(...) \
  int main(int argc, char **argv) { \
    return run_cases((struct test_case[]){__VA_ARGS__, {0}}, argc > 1); \
  }

static char buf[1 << 20];
static volatile sig_atomic_t handled;

static long show(const char *text, long value) {
  if (value == -1) dprintf(1, "%s: %s\n", text, strerrorname_np(errno));
  else dprintf(1, "%s: %ld\n", text, value);
  return value;
}

static void nap(int ms) { nanosleep(MS(ms), NULL); }

static struct timespec deadline(clockid_t clock, int ms) {
  struct timespec now;
  clock_gettime(clock, &now);
  long ns = now.tv_nsec + ms * 1000000L;
  return (struct timespec){now.tv_sec + ns / 1000000000, ns % 1000000000};
}

static long now_ms(void) {
  struct timespec now = deadline(CLOCK_MONOTONIC, 0);
  return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void count_signal(int number) { handled++; }

static void handle(int number, void (*handler)(int), int flags) {
  sigaction(number, &(struct sigaction){.sa_handler = handler, .sa_flags = flags}, NULL);
}

static sigset_t block(int number) {
  sigset_t set;
  sigemptyset(&set);
  sigaddset(&set, number);
  pthread_sigmask(SIG_BLOCK, &set, NULL);
  return set;
}

// Interrupts blocking calls. The timer repeats, in case a signal arrives before the call.
static void interrupt_every(int ms) {
  handle(SIGALRM, count_signal, 0);
  setitimer(ITIMER_REAL, &(struct itimerval){{0, ms * 1000}, {0, ms * 1000}}, NULL);
}

// Returns the exit code of a child, or 1000 plus the signal that killed it.
static int reap(pid_t child) {
  int status;
  if (waitpid(child, &status, 0) < 0) return -1;
  return WIFEXITED(status) ? WEXITSTATUS(status) : 1000 + WTERMSIG(status);
}

static pthread_t spawn(void *(*body)(void *), long argument) {
  pthread_t thread;
  pthread_create(&thread, NULL, body, (void *)argument);
  return thread;
}

static long join(pthread_t thread) {
  void *result;
  pthread_join(thread, &result);
  return (long)result;
}

// Waits up to `ms` for `events`, and returns revents.
static int ready(int fd, int events, int ms) {
  struct pollfd entry = {fd, events};
  poll(&entry, 1, ms);
  return entry.revents;
}

static int option(int fd, int level, int name) {
  int value;
  return getsockopt(fd, level, name, &value, &(socklen_t){sizeof value}) ? -1 : value;
}

static int unread(int fd) {
  int count;
  return ioctl(fd, FIONREAD, &count) ? -1 : count;
}

static void set_timeout(int fd, int name, int ms) {
  setsockopt(fd, SOL_SOCKET, name, &(struct timeval){0, ms * 1000}, sizeof(struct timeval));
}

static long drain(int fd) {
  long total = 0, count;
  while ((count = read(fd, buf, 10000)) > 0) total += count;
  return count ? -1 : total;
}

static void *shared_page(void) {
  return mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
}

// Returns a socket that is bound to a free loopback port.
static int bound(int type, struct sockaddr_in *address) {
  int fd = socket(AF_INET, type, 0);
  *address = (struct sockaddr_in){AF_INET, 0, {htonl(INADDR_LOOPBACK)}};
  bind(fd, (void *)address, sizeof *address);
  getsockname(fd, (void *)address, &(socklen_t){sizeof *address});
  return fd;
}

static int dial(int fd, struct sockaddr_in *address) {
  return connect(fd, (void *)address, sizeof *address);
}

static void tcp_pair(int *client, int *server) {
  struct sockaddr_in address;
  int listener = bound(SOCK_STREAM, &address);
  listen(listener, 1);
  dial(*client = socket(AF_INET, SOCK_STREAM, 0), &address);
  *server = accept(listener, NULL, NULL);
  close(listener);
}

struct test_case {
  const char *name;
  void (*run)(void);
};

// A node must not exit, so it passes an argument to set `stay`.
static int run_cases(struct test_case *cases, int stay) {
  int failed = 0;
  sigset_t none;
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, NULL);
  for (int number = 1; number < NSIG; number++) signal(number, SIG_DFL);
  umask(022);
  for (; cases->name; cases++) {
    dprintf(1, "== %s\n", cases->name);
    mkdir(cases->name, 0755);
    // The alarm ends a case that hangs.
    int status = reap(CHILD(chdir(cases->name); alarm(30); cases->run()));
    if (status) failed = dprintf(1, "the case ended with %d\n", status);
  }
  while (stay) pause();
  return failed != 0;
}
