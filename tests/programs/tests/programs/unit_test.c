// Stand-ins for ordinary tests, for `squall exec`. No race here has a syscall between its steps.
#include <arpa/inet.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>
#include "arch.h"

static pthread_mutex_t locks[2] = {PTHREAD_MUTEX_INITIALIZER, PTHREAD_MUTEX_INITIALIZER};
static atomic_int seats = 1, is_done, steps;
static const char *mode;

static int is(const char *name) { return !strcmp(mode, name); }

static long now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * 1000000000 + time.tv_nsec;
}

static void *work(void *argument) {
    long id = (long)argument;
    // Both threads begin at the next second, however many sites the host's C library has.
    usleep(1000000 - now() / 1000 % 1000000 + id * 100);
    if (is("race")) {
        if (seats > 0) seats--;
    } else if (is("deadlock") || is("ordered")) {
        long first = is("ordered") ? 0 : id;
        pthread_mutex_lock(&locks[first]);
        pthread_mutex_lock(&locks[1 - first]);
        if (seats > 0) seats--;
        pthread_mutex_unlock(&locks[0]);
        pthread_mutex_unlock(&locks[1]);
    } else if (is("overtake")) {
        // Fails if the second thread passes 625 sites within one stall of the first.
#define FIVE(step) (step, step, step, step, step)
        if (id == 1) FIVE(FIVE(FIVE(FIVE(steps++))));
        for (int i = 0; id == 0 && i < 30; i++) {
            int before = steps;
            if (steps++ == before + 625) seats = -1;
        }
    } else if (is("spinlock")) {
        for (int i = 0; i < 20; i++) {
            while (atomic_exchange(&is_done, 1)) {}
            steps++, is_done = 0;
        }
        // This loop looks like a spin, because `i` is far from the stack pointer.
        for (int i = 0; i < 1000000; i++) steps++;
    } else if (is("rwlock")) {
        static pthread_rwlock_t lock = PTHREAD_RWLOCK_INITIALIZER;
        for (int i = 0; i < 20; i++) {
            pthread_rwlock_wrlock(&lock);
            pthread_rwlock_unlock(&lock);
            usleep(50);
        }
    } else if (id == 1) {
        usleep(1000);
        is_done = !is("forever");
    } else if (is("hammer")) {
        while (!is_done) seats++;
    } else {
        while (!is_done) SPIN_HINT();
    }
    return 0;
}

static void print_round_trip(void) {
    struct sockaddr_in address = {AF_INET, htons(7000), {htonl(INADDR_LOOPBACK)}};
    int listener = socket(AF_INET, SOCK_STREAM, 0), client = socket(AF_INET, SOCK_STREAM, 0);
    bind(listener, (void *)&address, sizeof address);
    listen(listener, 1);
    connect(client, (void *)&address, sizeof address);
    int server = accept(listener, 0, 0);
    char byte = 0;
    long start = now();
    write(client, &byte, 1), read(server, &byte, 1);
    write(server, &byte, 1), read(client, &byte, 1);
    printf("%ld", now() - start);
}

static void print_stalls(int has_extra_syscall) {
    if (has_extra_syscall) close(-1);
    for (int i = 0; i < 20; i++) {
        long start = now();
        write(1, " ", 1);
        printf("%ld,", now() - start);
    }
}

int main(int count, char **words) {
    pthread_t threads[2];
    mode = words[1];
    if (is("ping")) return print_round_trip(), 0;
    if (is("stalls")) return print_stalls(count > 2), 0;
    for (long id = 0; id < 2; id++) pthread_create(&threads[id], 0, work, (void *)id);
    for (long id = 0; id < 2; id++) pthread_join(threads[id], 0);
    puts(seats < 0 ? "overbooked" : "done");
    return seats < 0 ? 9 : 0;
}
