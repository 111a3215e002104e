// Loops that wait for another thread without a syscall, and a race without a syscall in its window.
#define _GNU_SOURCE
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>
#include "arch.h"

enum { ROUNDS = 10, THREADS = 4 };

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_spinlock_t spinlock;
static volatile int is_set, seats, is_locked;

static void *set_later(void *unused) {
    pthread_spin_lock(&spinlock);
    usleep(1000);
    pthread_spin_unlock(&spinlock);
    usleep(1000);
    while (pthread_spin_trylock(&spinlock)) usleep(100);
    pthread_spin_unlock(&spinlock);
    pthread_mutex_lock(&mutex);
    is_set = 1;
    pthread_mutex_unlock(&mutex);
    return NULL;
}

int read_flag(void) { return is_set; }

long add(long number) { return number + 1; }

static void compute(void) {
    struct timespec start, end;
    clock_gettime(CLOCK_MONOTONIC, &start);
    for (long sum = 0; sum < 5000;) sum = add(sum);
    clock_gettime(CLOCK_MONOTONIC, &end);
    if (memcmp(&start, &end, sizeof end)) puts("computing took time");
}

static void poll_under_mutex(void) {
    for (int seen = 0; !seen;) {
        pthread_mutex_lock(&mutex);
        seen = read_flag();
        pthread_mutex_unlock(&mutex);
    }
}

static void wait_for_other_thread(const char *mode) {
    pthread_t other;
    pthread_spin_init(&spinlock, 0);
    pthread_create(&other, NULL, set_later, NULL);
    if (!strcmp(mode, "spinlock")) {
        usleep(100);
        pthread_spin_lock(&spinlock);
        pthread_spin_unlock(&spinlock);
    } else if (!strncmp(mode, "in-spinlock", 11)) {
        // The number after the name is the length of the critical section.
        int length = atoi(mode + 11);
        usleep(1500);
        for (int seen = 0; !seen; pthread_spin_unlock(&spinlock)) {
            pthread_spin_lock(&spinlock);
            seen = read_flag();
            for (volatile int step = 0; step < length; step++) continue;
        }
    } else if (!strcmp(mode, "counting")) {
        for (long count = 0; !is_set; count++) add(count);
    } else if (!strcmp(mode, "hint")) {
        while (!is_set) SPIN_HINT();
    } else if (!strcmp(mode, "counted-hint")) {
        for (long count = 0; !is_set; count = add(count)) SPIN_HINT();
    } else if (!strcmp(mode, "rdtsc")) {
        for (unsigned long long start = __rdtsc(); __rdtsc() - start < 1000000;) continue;
    } else {
        poll_under_mutex();
    }
    pthread_join(other, NULL);
}

void take_seat(void) { seats--; }

void never_called(void) {}

static void *book(void *unused) {
    if (is_locked) pthread_mutex_lock(&mutex);
    if (seats > 0) take_seat();
    if (is_locked) pthread_mutex_unlock(&mutex);
    return NULL;
}

static void sell_seats(void) {
    pthread_t threads[THREADS];
    for (int round = 0; round < ROUNDS; round++) {
        seats = 1;
        for (int i = 0; i < THREADS; i++) pthread_create(&threads[i], NULL, book, NULL);
        for (int i = 0; i < THREADS; i++) pthread_join(threads[i], NULL);
        if (seats < 0) {
            puts("overbooked");
            exit(1);
        }
    }
}

static void report_trap(int signal) { puts("own trap"); }

// Breakpoints are inherited by a fork, work with blocked signals, and leave the program's own alone.
static void use_signals(void) {
    sigset_t all;
    int status;
    signal(SIGTRAP, report_trap);
    read_flag();
    TRAP();
    if (fork() == 0) {
        sigfillset(&all);
        sigprocmask(SIG_SETMASK, &all, NULL);
        wait_for_other_thread("mutex");
        _exit(7);
    }
    wait(&status);
    printf("child exited with %d\n", WEXITSTATUS(status));
}

static void *sync_and_set(void *unused) {
    sync();
    is_set = 1;
    return NULL;
}

// Assumes that a sync takes less than a second.
static void rely_on_timing(void) {
    pthread_t other;
    for (int round = 0; round < ROUNDS; round++) {
        is_set = 0;
        pthread_create(&other, NULL, sync_and_set, NULL);
        sleep(1);
        if (!is_set) {
            puts("too slow");
            exit(1);
        }
        pthread_join(other, NULL);
    }
}

static void spin_in_generated_code(void) {
    void *code = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    memcpy(code, ENDLESS_LOOP, sizeof ENDLESS_LOOP);
    mprotect(code, 4096, PROT_READ | PROT_EXEC);
    ((void (*)(void))code)();
}

// On x86-64, the constant puts the bytes of `pause` into another instruction.
static void spin_in_child(void) {
    if (fork() == 0) {
        wait_for_other_thread("hint");
        printf("%x\n", 0x90f390f3);
        exit(0);
    }
    wait(NULL);
}

int main(int count, char **arguments) {
    const char *mode = arguments[1];
    is_locked = !strcmp(mode, "locked");
    if (is_locked || !strcmp(mode, "book")) sell_seats();
    else if (!strcmp(mode, "signals")) use_signals();
    else if (!strcmp(mode, "timing")) rely_on_timing();
    else if (!strcmp(mode, "compute")) compute();
    else if (!strcmp(mode, "generated")) spin_in_generated_code();
    else if (!strcmp(mode, "forked-hint")) spin_in_child();
    else wait_for_other_thread(mode);
    puts("done");
    fflush(stdout);
    pause();
}
