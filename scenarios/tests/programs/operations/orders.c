// A shop that reads its stock from a file, and writes it back. Each request has a process.
#include <fcntl.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

static void serve(int peer, int file) {
    char request[4096];
    int sold = 0;
    if (read(peer, request, sizeof request) <= 0) return;
    if (pread(file, &sold, sizeof sold, 0) < 0) return;
    if (request[0] == 'P') {
        sold++;
        if (pwrite(file, &sold, sizeof sold, 0) < 0 || fsync(file) < 0) return;
    }
    dprintf(peer, "HTTP/1.0 200 OK\r\nContent-Length: 15\r\n\r\n{\"stock\": %4d}", 10 - sold);
}

int main(void) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(8080)};
    int listener = socket(AF_INET, SOCK_STREAM, 0), file = open("stock", O_RDWR | O_CREAT, 0600);
    int yes = 1;
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 64)) return 1;
    signal(SIGCHLD, SIG_IGN);
    for (;;) {
        int peer = accept(listener, NULL, NULL);
        if (fork() == 0) {
            serve(peer, file);
            return 0;
        }
        close(peer);
    }
}
