// A counter that is saved every 20 ms, and rewritten once a second through the same syscall. With the
// argument "unsafe", that rewrite leaves the file invalid between two writes.
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static int file;

static void report(const char *action, long value) {
    char line[40];
    write(1, line, sprintf(line, "%s %ld\n", action, value));
}

__attribute__((noinline)) static void save(long value) {
    if (pwrite(file, &value, sizeof value, 0) != sizeof value) _exit(2);
}

__attribute__((noinline)) static void rewrite(long value, int is_unsafe) {
    save(is_unsafe ? -1 : value);
    save(value);
    report("rewrote", value);
}

int main(int count, char **arguments) {
    long value = 0;
    file = open("counter", O_RDWR | O_CREAT, 0600);
    if (count != 2 || read(file, &value, sizeof value) < 0) return 2;
    if (value < 0) {
        puts("the counter is invalid");
        return 1;
    }
    for (;;) {
        usleep(20000);
        save(++value);
        report("saved", value);
        if (value % 50 == 0) rewrite(value, strcmp(arguments[1], "unsafe") == 0);
    }
}
