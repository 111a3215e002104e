// The line protocol of the `log` workload, for a store that defines the three functions below.
// Usage: PROGRAM MODE sync|nosync [init]
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

// Each entry is padded to this size, so that it spans several sectors.
#define ENTRY_SIZE 1500
#define REQUIRE(condition) \
    if (!(condition)) fprintf(stderr, "panic: %s\n", #condition), abort()

static void open_store(const char *mode, int syncs);
// Copies an entry, or returns 0 if there is none at this offset.
static int get(long offset, char *entry);
static void put(long offset, const char *entry);

static void format_entry(long value, char *entry) {
    memset(entry, 'a' + value % 26, ENTRY_SIZE);
    sprintf(entry, "%ld", value);
}

static long field(const char *line, const char *name) {
    return atol(strchr(strstr(line, name), ':') + 1);
}

int main(int argc, char **argv) {
    char line[200], entry[ENTRY_SIZE], expected[ENTRY_SIZE];
    open_store(argv[1], !strcmp(argv[2], "sync"));
    if (argc > 3) return 0;
    setvbuf(stdout, NULL, _IOLBF, 0);
    puts("ready");
    while (fgets(line, sizeof line, stdin)) {
        long id = field(line, "\"id\""), offset = 0;
        if (strstr(line, "append")) {
            while (get(offset, entry)) offset++;
            format_entry(field(line, "\"value\""), entry);
            put(offset, entry);
            printf("{\"id\":%ld,\"ok\":%ld}\n", id, offset);
            continue;
        }
        printf("{\"id\":%ld,\"ok\":[", id);
        long first = field(line, "\"offset\"");
        for (offset = first; get(offset, entry); offset++) {
            format_entry(atol(entry), expected);
            REQUIRE(!memcmp(entry, expected, ENTRY_SIZE));
            printf("%s%ld", offset > first ? "," : "", atol(entry));
        }
        puts("]}");
    }
}
