// An append-only log for the `log` workload. Its argument plants a bug:
//   no-sync      acknowledges an append without syncing it
//   no-checksum  accepts a record that has its full length
//   rewrite      truncates the file and writes all records again for each append
//   compact      does the same once, when it starts
// With `mapped`, it has no bug, and counts its starts in a mapped file.
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

// The second record crosses a sector boundary.
struct record {
    long checksum;
    char padding[296];
    long value;
};

static struct record records[100];
static int count, fd;

static void write_records(int first) {
    for (int i = first; i < count; i++)
        if (pwrite(fd, &records[i], sizeof records[i], i * sizeof records[i]) < 0) abort();
}

static void rewrite(void) {
    if (ftruncate(fd, 0)) abort();
    write_records(0);
}

static long field(const char *line, const char *name) {
    return atol(strchr(strstr(line, name), ':') + 1);
}

int main(int argc, char **argv) {
    const char *bug = argc > 1 ? argv[1] : "";
    fd = open("log", O_RDWR | O_CREAT, 0644);
    while (read(fd, &records[count], sizeof *records) == sizeof *records) {
        struct record *last = &records[count];
        if (!last->checksum || (last->checksum != ~last->value && strcmp(bug, "no-checksum"))) break;
        count++;
    }
    if (!strcmp(bug, "mapped")) {
        int starts = open("starts", O_RDWR | O_CREAT, 0644);
        if (ftruncate(starts, 8)) abort();
        ++*(long *)mmap(NULL, 8, PROT_READ | PROT_WRITE, MAP_SHARED, starts, 0);
    }
    if (!strcmp(bug, "compact")) rewrite();
    if (ftruncate(fd, count * sizeof *records) || fsync(fd)) abort();
    setvbuf(stdout, NULL, _IOLBF, 0);
    puts("ready");

    char line[200];
    while (fgets(line, sizeof line, stdin)) {
        long id = field(line, "\"id\"");
        if (strstr(line, "append")) {
            long value = field(line, "\"value\"");
            records[count++] = (struct record){.checksum = ~value, .value = value};
            if (strcmp(bug, "rewrite")) write_records(count - 1); else rewrite();
            if (strcmp(bug, "no-sync") && fdatasync(fd)) abort();
            printf("{\"id\":%ld,\"ok\":%d}\n", id, count - 1);
        } else {
            printf("{\"id\":%ld,\"ok\":[", id);
            for (long i = field(line, "\"offset\""); i < count; i++)
                printf("%ld%s", records[i].value, i + 1 < count ? "," : "");
            puts("]}");
        }
    }
}
