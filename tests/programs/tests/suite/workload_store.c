/* A store for the `lines` client that serves the workload named by its first argument. The second
 * argument is its behaviour: `correct`, `buggy` (a planted bug in every fifth write), `unsure`
 * (reports some writes as unknown, and applies half of those), `malformed` or `write-only`. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { KEYS = 1024, ENTRIES = 4096, ACCOUNTS = 8 };

static const char *workload;
static long lists[KEYS][32], lengths[KEYS];
static long entries[ENTRIES], head, tail, total;
static long balances[ACCOUNTS] = {10, 10, 10, 10, 10, 10, 10, 10};

static int serves(const char *name) { return strcmp(workload, name) == 0; }

static long number(const char *line, const char *key) {
    const char *found = strstr(line, key);
    return found ? atol(found + strlen(key)) : 0;
}

static void print_list(FILE *out, const long *values, long count) {
    fputc('[', out);
    for (long i = 0; i < count; i++) fprintf(out, "%s%ld", i ? "," : "", values[i]);
    fputc(']', out);
}

/* The bug loses the transaction's writes. */
static void transaction(FILE *out, const char *line, int has_bug) {
    const char *step = strstr(line, "[[") + 1;
    for (char separator = '['; step; step = strchr(step + 1, '['), separator = ',') {
        char function[8], name[16], value[24];
        sscanf(step, "[\"%7[^\"]\",\"%15[^\"]\",%23[^]]", function, name, value);
        int key = name[0] == 'k' ? atoi(name + 1) : name[0] - 'x';
        fprintf(out, "%c[\"%s\",\"%s\",", separator, function, name);
        if (function[0] != 'r') {
            if (!has_bug) lists[key][lengths[key]++] = atol(value);
            fputs(value, out);
        } else if (serves("list-append")) {
            print_list(out, lists[key], lengths[key]);
        } else if (lengths[key]) {
            fprintf(out, "%ld", lists[key][lengths[key] - 1]);
        } else {
            fputs("null", out);
        }
        fputc(']', out);
    }
    fputc(']', out);
}

static void serve_read(FILE *out) {
    if (serves("bank")) print_list(out, balances, ACCOUNTS);
    else if (serves("counter")) fprintf(out, "%ld", total);
    else if (!serves("queue")) print_list(out, entries, tail);
    else if (head < tail) fprintf(out, "%ld", entries[head++]);
    else fputs("null", out);
}

/* The bug loses the write, or the credit of a transfer. */
static void serve_write(FILE *out, const char *line, int has_bug) {
    long value = number(line, "\"value\":");
    if (serves("bank")) {
        long from = number(line, "\"from\":"), amount = number(line, "\"amount\":");
        int has_funds = balances[from] >= amount;
        if (has_funds) balances[from] -= amount;
        if (has_funds && !has_bug) balances[number(line, "\"to\":")] += amount;
        fputs(has_funds ? "true" : "false", out);
        return;
    }
    if (serves("log") || serves("unique-ids")) fprintf(out, "%ld", tail);
    else fputs("null", out);
    if (has_bug) return;
    entries[tail++] = value;
    total += value;
}

int main(int argc, char **argv) {
    if (argc != 3) return 2;
    workload = argv[1];
    const char *behaviour = argv[2];
    setvbuf(stdout, NULL, _IOLBF, 0);
    FILE *discarded = fopen("/dev/null", "w");
    char line[512];
    for (long writes = 0; fgets(line, sizeof line, stdin);) {
        int is_read = strstr(line, "\"read\"") || strstr(line, "\"dequeue\"");
        int is_fifth = !is_read && ++writes % 5 == 0;
        int has_bug = is_fifth && strcmp(behaviour, "buggy") == 0;
        int is_unknown = is_fifth && strcmp(behaviour, "unsure") == 0;
        FILE *out = is_unknown ? discarded : stdout;
        printf("{\"id\":%ld,", number(line, "\"id\":"));
        if (is_read && strcmp(behaviour, "write-only") == 0) {
            puts("\"fail\":\"no reads\"}");
            continue;
        }
        fputs(is_unknown ? "\"unknown\":\"timeout\"" : "\"ok\":", stdout);
        if (strcmp(behaviour, "malformed") == 0) fputs("false", out);
        else if (is_unknown && writes % 2) fputs("", out);
        else if (strstr(line, "\"txn\"")) transaction(out, line, has_bug);
        else if (is_read) serve_read(out);
        else serve_write(out, line, has_bug);
        puts("}");
    }
    return 0;
}
