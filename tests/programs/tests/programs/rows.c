// An HTTP service that stores rows. Its argument selects a behaviour.
#include <arpa/inet.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

// The text `{"paid":false}` in gzip.
static const unsigned char ZIPPED[] = {31,139,8,0,0,0,0,0,2,3,171,86,42,72,204,76,81,178,74,75,204,41,78,173,5,0,147,25,101,226,14,0,0,0};
static const char *mode;
static int connection;

static int is(const char *name) { return !strcmp(mode, name); }

static void respond(int status, const char *header, const void *body, int size) {
    dprintf(connection, "HTTP/1.1 %d X\r\n%s\r\nConnection: close\r\nContent-Length: %d\r\n\r\n", status, header, size);
    write(connection, body, size);
}

int main(int count, char **words) {
    mode = words[1];
    signal(SIGPIPE, SIG_IGN);
    int restarted = !access("rows", F_OK), file = open("rows", O_CREAT | O_WRONLY | O_APPEND, 0600), on = 1;
    int listener = socket(AF_INET, SOCK_STREAM, 0), rows = lseek(file, 0, SEEK_END), posts = 0;
    if (restarted && is("lossy")) rows--;
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    bind(listener, (struct sockaddr *)&(struct sockaddr_in){AF_INET, htons(80)}, sizeof(struct sockaddr_in));
    listen(listener, 16);
    for (;; close(connection)) {
        char request[1000] = "", method[10] = "", path[100] = "", body[100] = "";
        read(connection = accept(listener, NULL, NULL), request, sizeof request - 1);
        sscanf(request, "%9s %99s", method, path);
        int is_post = method[0] == 'P';
        posts += is_post;
        if (restarted && is(path)) respond(500, "A: b", "", 0);
        else if (!strcmp(path, "/here")) respond(301, "Location: here/", "", 0);
        else if (!strcmp(path, "/there")) respond(302, "Location: http://back/here", "", 0);
        else if (!strcmp(path, "/loop")) respond(302, "Location: /loop", "", 0);
        else if (!strcmp(path, "/see-other")) respond(303, "Location: /", "", 0);
        else if (!strcmp(path, "/events")) dprintf(dup(connection), "HTTP/1.1 200 X\r\n\r\ndata: 1\n\n");
        else if (!is_post && is("gzip")) respond(200, "Content-Encoding: gzip", ZIPPED, sizeof ZIPPED);
        else if (!is_post) respond(atoi(path + 6) > rows ? 404 : 200, "A: b", "{\"paid\":false}", 14);
        else if (restarted && is("locked")) respond(409, "A: b", "", 0);
        else if (posts % 16 == 0 && (is("flaky") || (restarted && is("pool")))) respond(503, "A: b", "", 0);
        else if (is("quota") && rows >= 8) respond(429, "A: b", "", 0);
        else {
            rows += write(file, "r", 1);
            respond(200, "A: b", body, sprintf(body, "{\"id\":%d}", is("upsert") ? rows % 2 : rows));
        }
    }
}
