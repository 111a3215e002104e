// A server to inspect. It counts tenths of a second, and fails at the fifth as its argument says.
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define NOINLINE __attribute__((noinline))

volatile int ticks;
int *volatile missing;
char *secret;

static NOINLINE void wait_for_work(void) {
  pause(); // line: wait
  ticks = -1;
}

static void *worker(void *unused) {
  sigset_t all;
  sigfillset(&all);
  pthread_sigmask(SIG_BLOCK, &all, NULL);
  wait_for_work();
  return NULL;
}

static inline __attribute__((always_inline)) void store_entry(int value) {
  *missing = value; // line: store
}

static NOINLINE void apply_entry(const char *mode) {
  if (!strcmp(mode, "exit")) exit(3);
  while (!strcmp(mode, "hang") && ticks) {}
  if (strcmp(mode, "serve")) store_entry(ticks); // line: apply
}

static NOINLINE void first_bug(void) { *missing = 1; }

static NOINLINE void second_bug(void) { missing[1] = 2; }

static NOINLINE int recurse(int depth) {
  volatile char buffer[200] = {depth};
  return recurse(depth + 1) + buffer[0]; // line: recurse
}

// Fails or gets stuck during startup, in the modes that do.
static NOINLINE void start(const char *mode) {
  unsigned char random;
  if (!strcmp(mode, "null")) ((void (*)(void))missing)();
  if (!strcmp(mode, "wild")) ((void (*)(void))(missing + 4))();
  if (!strcmp(mode, "recurse")) ticks = recurse(0);
  if (!strcmp(mode, "either") && !getentropy(&random, 1)) (random & 1 ? first_bug : second_bug)();
  while (!strcmp(mode, "stuck")) wait_for_work();
  ticks = 0;
}

static void report(int signal) { printf("ticks at SIGQUIT: %d\n", ticks); }

static void give_up(int signal) { abort(); }

static void write_file(const char *path, int is_synced) {
  int file = open(path, O_WRONLY | O_CREAT, 0666);
  dprintf(file, "%d\n", ticks);
  if (is_synced) fsync(file);
  close(file);
}

int main(int count, char **arguments) {
  pthread_t thread;
  setbuf(stdout, NULL);
  secret = malloc(64);
  signal(SIGQUIT, report);
  if (!strcmp(arguments[1], "handler")) signal(SIGSEGV, give_up);
  start(arguments[1]);
  pthread_create(&thread, NULL, worker, NULL);
  write_file("state", 1);
  for (;;) {
    usleep(100000);
    sprintf(secret, "heap at tick %d", ++ticks);
    write_file("state", 0);
    if (ticks == 5) apply_entry(arguments[1]); // line: main
  }
}
