// Two threads make many writes and a rare `ftruncate`. The program fails if one thread completes
// several rounds while the other is at its `ftruncate`.
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static _Atomic int rounds;

static void *work(void *name) {
    for (int file = open(name, O_CREAT | O_WRONLY, 0600);; rounds++, usleep(2000)) {
        for (int write = 0; write < 40; write++) pwrite(file, "x", 1, 0);
        int before = rounds;
        ftruncate(file, 0);
        if (rounds > before + 2) puts("overtaken"), exit(1);
    }
}

int main(void) {
    pthread_t thread;
    pthread_create(&thread, NULL, work, "a");
    work("b");
}
