// Prints how much virtual time the tracer gives to the loop that the argument names.
#define _GNU_SOURCE
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static atomic_int wakeups;

static long elapsed_millis(void) {
  static long last;
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  long before = last;
  last = now.tv_sec * 1000000000 + now.tv_nsec;
  return (last - before) / 1000000;
}

static void *monitor(void *unused) {
  for (;;) syscall(SYS_nanosleep, &(struct timespec){0, 20000}, NULL), wakeups++;
}

static void poll_like_go(int millis) {
  struct epoll_event events[128];
  elapsed_millis(), wakeups = 0;
  epoll_pwait(epoll_create1(0), events, 128, millis, NULL);
  printf("%d ms took %ld, with %d wake-ups\n", millis, elapsed_millis(), wakeups);
}

static void wait_like_go(void) {
  pthread_t thread;
  poll_like_go(37);
  pthread_create(&thread, NULL, monitor, NULL);
  poll_like_go(100), poll_like_go(37);
  usleep(10500);
  printf("%d wake-ups in another syscall\n", wakeups);
}

// Makes syscalls, and blocks so briefly between them that no thread stays overworked.
static void overload(void) {
  struct timespec resolution;
  for (int calls = 0; calls < 90000; calls++) {
    if (calls % 500 == 0) {
      pthread_t thread;
      pthread_create(&thread, NULL, (void *(*)(void *))getpid, NULL), pthread_join(thread, NULL);
    }
    syscall(SYS_clock_getres, CLOCK_MONOTONIC, &resolution);
  }
}

int main(int count, char **arguments) {
  setvbuf(stdout, NULL, _IOLBF, 0);
  elapsed_millis();
  if (!strcmp(arguments[1], "go")) {
    wait_like_go();
  } else {
    if (!strcmp(arguments[1], "overload")) overload();
    else for (int i = 0; i < 100; i++) munmap((void *)0x10000000, 4096);
    printf("%ld\n", elapsed_millis());
  }
  for (;;) pause();
}
