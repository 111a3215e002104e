/* All workloads of Maelstrom: the first node does everything, and the others pass on what they are
 * asked; the bug: each node does it by itself, and says what it said before.
 *
 * Values stay the text that they came as. A list is kept without its brackets. */

#define _GNU_SOURCE
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static char *own, *first, *workload;
static int wrong;

/* Where the value ends that begins here. */
static char *end(char *at) {
    int depth = 0;
    do {
        if (*at == '"') {
            for (at++; *at != '"'; at++)
                at += *at == '\\';
            at++;
        } else if (*at == '{' || *at == '[') {
            depth++, at++;
        } else if (*at == '}' || *at == ']') {
            depth--, at++;
        } else {
            at += depth ? 1 : strcspn(at, ",}]\n");
        }
    } while (depth);
    return at;
}

static char *copy(char *from, char *to) { return strndup(from, to - from); }

/* The next value within a list or an object, or nothing; `at` goes on behind it. */
static char *next(char **at) {
    *at += strspn(*at, ",: ");
    if (!**at || strchr("}]\n", **at))
        return NULL;
    char *begin = *at;
    *at = end(begin);
    return copy(begin, *at);
}

/* What an object has under a name, or nothing. */
static char *get(char *object, const char *name) {
    char *key, *value;
    for (object++; (key = next(&object)) && (value = next(&object));)
        if (strlen(key) == strlen(name) + 2 && !strncmp(key + 1, name, strlen(name)))
            return value;
    return NULL;
}

/* A value without its quotes. */
static char *plain(char *text) { return *text == '"' ? copy(text + 1, end(text) - 1) : text; }

/* What is known under a kind and a key. */
static char **slot(const char *kind, const char *key) {
    static struct { char *name, *value; } *all;
    static int count;
    char *name;
    asprintf(&name, "%s %s", kind, key);
    for (int i = 0; i < count; i++)
        if (!strcmp(all[i].name, name))
            return &all[i].value;
    all = realloc(all, ++count * sizeof *all);
    all[count - 1].name = name, all[count - 1].value = NULL;
    return &all[count - 1].value;
}

/* Adds to a list; how many there were. */
static int append(char **list, char *value) {
    int before = 0;
    for (char *at = *list ? *list : ""; next(&at);)
        before++;
    if (before)
        asprintf(list, "%s,%s", *list, value);
    else
        *list = value;
    return before;
}

static void poll(FILE *to, char *offsets) {
    char *key, *offset, *entry;
    fputs(",\"msgs\":{", to);
    offsets++;
    for (int logs = 0; (key = next(&offsets)) && (offset = next(&offsets)); logs++) {
        fprintf(to, "%s%s:[", logs ? "," : "", key);
        char **log = slot("log", key), *at = *log ? *log : "";
        for (int place = 0, told = 0; (entry = next(&at)); place++)
            if (place >= atoi(offset))
                fprintf(to, "%s[%d,%s]", told++ ? "," : "", place, entry);
        fputc(']', to);
    }
    fputc('}', to);
}

static void commit(char *offsets) {
    char *key, *offset;
    for (offsets++; (key = next(&offsets)) && (offset = next(&offsets));)
        *slot("committed", key) = offset;
}

static void committed(FILE *to, char *keys) {
    char *key;
    fputs(",\"offsets\":{", to);
    keys++;
    for (int told = 0; (key = next(&keys));)
        if (*slot("committed", key))
            fprintf(to, "%s%s:%s", told++ ? "," : "", key, *slot("committed", key));
    fputc('}', to);
}

static void transact(FILE *to, char *steps) {
    char *step;
    fputs(",\"txn\":[", to);
    steps++;
    for (int done = 0; (step = next(&steps)); done++) {
        step++;
        char *what = next(&step), *key = next(&step), *value = next(&step);
        char **known = slot("key", key);
        int lists = !strcmp(workload, "txn-list-append");
        if (!strcmp(what, "\"append\""))
            append(known, value);
        else if (!strcmp(what, "\"w\""))
            *known = value;
        else if (*known)
            asprintf(&value, lists ? "[%s]" : "%s", *known);
        fprintf(to, "%s[%s,%s,%s]", done ? "," : "", what, key, value);
    }
    fputc(']', to);
}

/* Does what a request asks for; an error's code, or 0. */
static int answer(FILE *to, char *type, char *body) {
    static int ids;
    static char *said;
    char *key = get(body, "key"), **known = slot("key", key ? key : ""), **sum = slot("sum", "");
    if (!strcmp(type, "echo"))
        fprintf(to, ",\"echo\":%s", said = wrong && said ? said : get(body, "echo"));
    else if (!strcmp(type, "generate"))
        fprintf(to, ",\"id\":%d", ++ids);
    else if (!strcmp(type, "broadcast"))
        append(known, get(body, "message"));
    else if (!strcmp(type, "add") && get(body, "element"))
        append(known, get(body, "element"));
    else if (!strcmp(type, "add"))
        asprintf(sum, "%d", (*sum ? atoi(*sum) : 0) + atoi(get(body, "delta")));
    else if (!strcmp(type, "read") && strstr(workload, "counter"))
        fprintf(to, ",\"value\":%s", *sum ? *sum : "0");
    else if (!strcmp(type, "read") && !key)
        fprintf(to, ",\"%s\":[%s]", *workload == 'b' ? "messages" : "value", *known ? *known : "");
    else if (!strcmp(type, "write"))
        *known = get(body, "value");
    else if (!strcmp(type, "read") && *known)
        fprintf(to, ",\"value\":%s", *known);
    else if (!strcmp(type, "read") || (!strcmp(type, "cas") && !*known))
        return 20;
    else if (!strcmp(type, "cas") && strcmp(*known, get(body, "from")))
        return 22;
    else if (!strcmp(type, "cas"))
        *known = get(body, "to");
    else if (!strcmp(type, "send"))
        fprintf(to, ",\"offset\":%d", append(slot("log", key), get(body, "msg")));
    else if (!strcmp(type, "poll"))
        poll(to, get(body, "offsets"));
    else if (!strcmp(type, "commit_offsets"))
        commit(get(body, "offsets"));
    else if (!strcmp(type, "list_committed_offsets"))
        committed(to, get(body, "keys"));
    else if (!strcmp(type, "txn"))
        transact(to, get(body, "txn"));
    return 0;
}

static void tell(char *who, char *body) {
    printf("{\"src\":\"%s\",\"dest\":%s,\"body\":%s}\n", own, who, body);
    fflush(stdout);
}

/* Answers a request of a client that asked this node or another. */
static char *answered(char *body) {
    char *text, *type = plain(get(body, "type"));
    size_t length;
    FILE *to = open_memstream(&text, &length);
    fprintf(to, "{\"in_reply_to\":%s", get(body, "msg_id"));
    int code = answer(to, type, body);
    if (code)
        fprintf(to, ",\"type\":\"error\",\"code\":%d}", code);
    else
        fprintf(to, ",\"type\":\"%s_ok\"}", type);
    fclose(to);
    return text;
}

int main(int count, char **arguments) {
    wrong = count > 2 && !strcmp(arguments[2], "wrong");
    char *line = NULL, *passed;
    size_t room = 0;
    workload = arguments[1];
    while (getline(&line, &room, stdin) > 0) {
        char *from = get(line, "src"), *body = get(line, "body"), *type = plain(get(body, "type"));
        char *client = get(body, "client");
        if (!strcmp(type, "init")) {
            own = plain(get(body, "node_id"));
            char *names = get(body, "node_ids");
            names++;
            first = next(&names);
        }
        if (!strcmp(type, "pass")) {
            asprintf(&passed, "{\"type\":\"done\",\"client\":%s,\"answer\":%s}", client,
                     answered(get(body, "ask")));
            tell(from, passed);
        } else if (!strcmp(type, "done")) {
            tell(client, get(body, "answer"));
        } else if (wrong || !strcmp(own, plain(first)) || !strcmp(type, "init")) {
            tell(from, answered(body));
        } else {
            asprintf(&passed, "{\"type\":\"pass\",\"client\":%s,\"ask\":%s}", from, body);
            tell(first, passed);
        }
    }
}
