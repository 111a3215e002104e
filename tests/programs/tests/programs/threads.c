// Races between threads, their race-free versions, and what a thread learns about its CPUs.
#define _GNU_SOURCE
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>
#include "arch.h"

enum { ROUNDS = 10, THREADS = 4 };

static int journal, is_locked, wakeup[2];
static atomic_int seats, published, inside;
// This kind of mutex spins before it waits.
static pthread_mutex_t mutex = PTHREAD_ADAPTIVE_MUTEX_INITIALIZER_NP;

static void fail(const char *message) {
    puts(message);
    exit(1);
}

static void run_threads(void *(*function)(void *)) {
    pthread_t threads[THREADS];
    for (int i = 0; i < THREADS; i++) pthread_create(&threads[i], NULL, function, NULL);
    for (int i = 0; i < THREADS; i++) pthread_join(threads[i], NULL);
}

static void *book(void *unused) {
    if (is_locked) pthread_mutex_lock(&mutex);
    if (seats > 0) {
        write(journal, "booked\n", 7);
        seats--;
    }
    if (is_locked) pthread_mutex_unlock(&mutex);
    return NULL;
}

static void check_then_act(void) {
    seats = 1;
    run_threads(book);
    if (seats < 0) fail("overbooked");
}

static void *consume(void *unused) {
    char byte;
    read(wakeup[0], &byte, 1);
    if (!published) fail("woken too early");
    return NULL;
}

// This race needs a switch after the syscall that wakes the consumer.
static void notify_then_publish(void) {
    pthread_t consumer;
    published = 0;
    pthread_create(&consumer, NULL, consume, NULL);
    write(wakeup[1], "!", 1);
    published = 1;
    pthread_join(consumer, NULL);
}

static void *compute(void *unused) {
    write(journal, "computing\n", 10);
    inside++;
    for (int i = 0; i < 500000; i++)
        if (inside != 1) fail("two threads ran at once");
    inside--;
    return NULL;
}

static void compute_alone(void) { run_threads(compute); }

// Prints the CPU according to the vDSO, the syscall, rdtscp and /proc, and the allowed CPUs.
static void *print_placement(void *unused) {
    unsigned by_syscall, by_instruction;
    cpu_set_t allowed;
    char line[1024], *field;
    syscall(SYS_getcpu, &by_syscall, NULL, NULL);
    __rdtscp(&by_instruction);
    FILE *file = fopen("/proc/thread-self/stat", "r");
    field = strtok(fgets(line, sizeof line, file), " ");
    for (int number = 1; number < 39; number++) field = strtok(NULL, " ");
    sched_getaffinity(0, sizeof allowed, &allowed);
    printf("%d %u %u %s of %d", sched_getcpu(), by_syscall, by_instruction, field,
           CPU_COUNT(&allowed));
    file = fopen("/proc/thread-self/status", "r");
    while (fgets(line, sizeof line, file))
        if (!strncmp(line, "Cpus_allowed", 12)) printf(" %s", strtok(strchr(line, '\t'), "\t\n"));
    puts("");
    return NULL;
}

static int pin(int cpu) {
    cpu_set_t set;
    CPU_ZERO(&set);
    CPU_SET(cpu, &set);
    return sched_setaffinity(0, sizeof set, &set);
}

static void print_cpus(void) {
    long online = sysconf(_SC_NPROCESSORS_ONLN);
    pthread_t thread;
    printf("%ld online, %ld configured\n", online, sysconf(_SC_NPROCESSORS_CONF));
    print_placement(NULL);
    pthread_create(&thread, NULL, print_placement, NULL);
    pthread_join(thread, NULL);
    printf("pinned: %d", pin(online));
    printf(" %d\n", pin(online - 1));
    print_placement(NULL);
    pthread_create(&thread, NULL, print_placement, NULL);
    pthread_join(thread, NULL);
}

int main(int count, char **arguments) {
    const char *mode = arguments[1];
    if (!strcmp(mode, "cpus")) {
        print_cpus();
        return 0;
    }
    journal = open("journal", O_WRONLY | O_CREAT, 0644);
    pipe(wakeup);
    is_locked = !strcmp(mode, "locked");
    for (int round = 0; round < ROUNDS; round++) {
        if (!strcmp(mode, "notify")) notify_then_publish();
        else if (!strcmp(mode, "compute")) compute_alone();
        else check_then_act();
    }
    puts("done");
    fflush(stdout);
    pause();
}
