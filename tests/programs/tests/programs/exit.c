// Ends its process from a second thread after a second, in the way that argv[1] names.
#include <assert.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static void *idle(void *unused) {
    for (;;) sleep(1000);
}

static void *end(void *how) {
    sleep(1);
    if (!strcmp(how, "exit")) exit(7);
    if (!strcmp(how, "success")) _exit(0);
    if (!strcmp(how, "kill")) kill(getpid(), SIGKILL);
    if (!strcmp(how, "segv")) *(volatile int *)0 = 1;
    assert(strcmp(how, "assert"));
    abort();
}

int main(int argc, char **argv) {
    pthread_t thread;
    pthread_create(&thread, NULL, idle, NULL);
    pthread_create(&thread, NULL, end, argv[1]);
    idle(NULL);
}
