// A counter behind a proxy, and a client program that retries an addition over a new connection.
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

// Sends `text` over a new connection and replaces it with the response. Returns its length.
static int call(const char *host, char *text) {
    struct addrinfo hints = {.ai_family = AF_INET, .ai_socktype = SOCK_STREAM}, *address;
    if (getaddrinfo(host, "80", &hints, &address)) exit(1);
    int connection = socket(AF_INET, SOCK_STREAM, 0);
    connect(connection, address->ai_addr, address->ai_addrlen);
    write(connection, text, strlen(text));
    int length = read(connection, text, 99);
    if (length > 0) text[length] = 0;
    close(connection);
    return length;
}

// Serves one request on each connection. The store applies its third addition without a response.
static void serve(int is_proxy) {
    struct sockaddr_in local = {AF_INET, htons(80)};
    int listener = socket(AF_INET, SOCK_STREAM, 0), sum = 0, additions = 0, hidden = 0, amount;
    if (bind(listener, (struct sockaddr *)&local, sizeof local) || listen(listener, 16)) exit(1);
    puts("a banner");
    for (;;) {
        char text[100] = {0};
        int connection = accept(listener, NULL, NULL), responds = 1;
        read(connection, text, 99);
        if (is_proxy) {
            responds = call("store", text) > 0;
        } else {
            if (sscanf(text, "add %d", &amount) == 1) sum += amount, responds = ++additions != 3;
            // With `LAG`, the surplus addition shows only after several more.
            if (!responds && getenv("LAG")) hidden = amount;
            sprintf(text, "sum %d", additions < 12 ? sum - hidden : sum);
        }
        if (responds) write(connection, text, strlen(text));
        close(connection);
    }
}

// Adds 1 for each key, retrying like the client, and fails with `complaint` a while later.
static void drive(const char *complaint, char **keys) {
    for (char text[100]; *keys; keys++) {
        sprintf(text, "add 1 for %s", *keys);
        while (call("store", text) <= 0) usleep(100000);
    }
    usleep(100000);
    puts(complaint);
    exit(1);
}

static int field(const char *line, const char *name) {
    return atoi(strchr(strstr(line, name), ':') + 1);
}

int main(int count, char **arguments) {
    setvbuf(stdout, NULL, _IOLBF, 0);
    if (count > 2) drive(arguments[1], arguments + 2);
    if (count > 1) serve(!strcmp(arguments[1], "proxy"));
    char line[200], text[100] = "get";
    while (fgets(line, sizeof line, stdin)) {
        int adds = strstr(line, "\"add\"") != NULL;
        adds ? sprintf(text, "add %d", field(line, "\"value\"")) : sprintf(text, "get");
        while (call("proxy", text) <= 0) {
            usleep(100000);
            if (getenv("BATCH")) strcat(text, "; ping");
        }
        printf("{\"id\":%d,\"ok\":%s}\n", field(line, "\"id\""), adds ? "null" : text + 4);
    }
}
