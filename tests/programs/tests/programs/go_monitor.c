// Prints whether a thread that sleeps like Go's monitor thread wakes at least twice during a sync,
// and during an idle period of the same length.
#define _GNU_SOURCE
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static atomic_int wakeups;

static void sleep_micros(long micros) {
  syscall(SYS_nanosleep, &(struct timespec){0, micros * 1000}, NULL);
}

static void *monitor(void *unused) {
  for (;;) sleep_micros(20), wakeups++;
}

static void report(const char *what) {
  printf("%s: %s\n", what, wakeups >= 2 ? "often" : "rarely");
  sleep_micros(5000);
  wakeups = 0;
}

int main(void) {
  setvbuf(stdout, NULL, _IOLBF, 0);
  int plain = open("file", O_WRONLY | O_CREAT, 0644), synced = open("file", O_WRONLY | O_DSYNC);
  pthread_t thread;
  pthread_create(&thread, NULL, monitor, NULL);
  sleep_micros(5000);
  write(plain, "a", 1), fsync(plain), report("fsync");
  write(plain, "b", 1), fdatasync(plain), report("fdatasync");
  write(synced, "c", 1), report("O_DSYNC");
  sleep_micros(1000), report("idle");
  for (;;) pause();
}
