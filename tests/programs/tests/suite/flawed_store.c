/* A store for the `lines` client that works until its first restart, and then has the flaw that
 * its first argument names. The second argument is a number of seconds. Values are kept in files.
 * It also answers Maelstrom's `init`. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static const char *flaw = "none";

static int has(const char *name) { return strcmp(flaw, name) == 0; }

static long number(const char *line, const char *key) {
    const char *found = strstr(line, key);
    return found ? atol(found + strlen(key)) : 0;
}

int main(int argc, char **argv) {
    long seconds = argc > 2 ? atol(argv[2]) : 0;
    time_t started = time(NULL);
    if (access("booted", F_OK) == 0) flaw = argv[1];
    fclose(fopen("booted", "w"));
    setvbuf(stdout, NULL, _IOLBF, 0);
    if (has("starts-slowly")) sleep(seconds);
    fputs("ready\n", stderr);

    char line[512], name[64];
    while (fgets(line, sizeof line, stdin)) {
        if (strstr(line, "\"init\"")) {
            printf("{\"src\":\"n1\",\"dest\":\"c0\",\"body\":"
                   "{\"type\":\"init_ok\",\"in_reply_to\":%ld}}\n", number(line, "\"msg_id\":"));
            continue;
        }
        long id = number(line, "\"id\":"), value = number(line, "\"value\":");
        int writes = strstr(line, "\"write\"") || strstr(line, "\"add\"");
        const char *key = strstr(line, "\"key\":\"");
        if (key) snprintf(name, sizeof name, "%s-%c", has("forgets") ? "new" : "key", key[7]);
        else snprintf(name, sizeof name, "%s-%ld", has("forgets") ? "new" : "set", value);

        int is_down = has("errors") && time(NULL) - started < seconds;
        long age = time(NULL) - started;
        is_down |= has("relapses") && writes && age >= 8 && age < 8 + seconds;
        if (is_down || has(writes ? "read-only" : "write-only")) {
            printf("{\"id\":%ld,\"fail\":\"unavailable\"}\n", id);
            continue;
        }
        FILE *file = fopen(name, writes ? "w" : "r");
        if (writes) {
            fprintf(file, "%ld", value);
            printf("{\"id\":%ld,\"ok\":null}\n", id);
        } else if (!key) {
            printf("{\"id\":%ld,\"ok\":%s}\n", id, file ? "true" : "false");
        } else if (file && fscanf(file, "%ld", &value) == 1) {
            printf("{\"id\":%ld,\"ok\":%ld}\n", id, value);
        } else {
            printf("{\"id\":%ld,\"ok\":null}\n", id);
        }
        if (file) fclose(file);
    }
    return 0;
}
