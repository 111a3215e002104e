// A store of one value that speaks the Redis protocol. With the argument "early", it acknowledges
// a write before it makes the write.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

// Answers one GET or SET. The value of a SET is the request's last line.
static void serve(int client, int file, char *request, size_t length, int is_early) {
    char value[32] = {0}, response[64];
    if (strcasestr(request, "GET")) {
        pread(file, value, sizeof value - 1, 0);
        int size = value[0] ? sprintf(response, "$%zu\r\n%s\r\n", strlen(value), value)
                            : sprintf(response, "$-1\r\n");
        write(client, response, size);
        return;
    }
    request[length - 2] = 0;
    strncpy(value, strrchr(request, '\n') + 1, sizeof value - 1);
    if (is_early) write(client, "+OK\r\n", 5);
    pwrite(file, value, sizeof value, 0);
    fsync(file);
    if (!is_early) write(client, "+OK\r\n", 5);
}

int main(int argc, char **argv) {
    int file = open("value", O_RDWR | O_CREAT, 0600), on = 1;
    sync();
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(6379)};
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 8)) return 1;
    for (;;) {
        int client = accept(listener, NULL, NULL);
        char request[256];
        ssize_t length;
        while ((length = read(client, request, sizeof request - 1)) > 0) {
            request[length] = 0;
            serve(client, file, request, length, argc > 1 && !strcmp(argv[1], "early"));
        }
        close(client);
    }
}
