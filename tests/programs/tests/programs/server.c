// An HTTP server whose arguments are steps, so that tests can give it any process structure.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <netinet/udp.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

static int listener = -1;
// With the step `then`, a server changes its behaviour at this time.
static time_t changes_at;
static const char *change = "";
static const char *path = "/", *headers = "";
static int reads_to_end, delay, expected_status;
// The step `to` names the server for the step `redis`.
static const char *redis_address;

static int has_changed(const char *name) { return !strcmp(change, name) && time(NULL) >= changes_at; }

// Waits, and accepts connections without answering them.
static void idle(long seconds) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    for (long end = (now.tv_sec + seconds) * 1000 + now.tv_nsec / 1000000, left = seconds * 1000; left > 0;) {
        if (poll(&(struct pollfd){listener, POLLIN}, 1, left) > 0) accept4(listener, NULL, NULL, SOCK_CLOEXEC);
        clock_gettime(CLOCK_MONOTONIC, &now);
        left = end - now.tv_sec * 1000 - now.tv_nsec / 1000000;
    }
}

static void listen_on(const char *address, int port) {
    struct sockaddr_in local = {AF_INET, htons(port), {inet_addr(address)}};
    int on = 1;
    listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    setsockopt(listener, SOL_SOCKET, SO_REUSEPORT, &on, sizeof on);
    if (bind(listener, (struct sockaddr *)&local, sizeof local) || listen(listener, 16)) exit(99);
}

// Answers every request with `response`, which is `size` bytes long.
static void serve_bytes(const char *response, int size) {
    signal(SIGCHLD, SIG_IGN);
    for (;;) {
        char request[1000];
        if (has_changed("close")) close(listener);
        while (has_changed("close") || has_changed("stop")) pause();
        if (poll(&(struct pollfd){listener, POLLIN}, 1, *change ? 500 : -1) < 1) continue;
        int connection = accept(listener, NULL, NULL);
        if (!fork()) {
            close(listener);
            while (read(connection, request, sizeof request) > 0) {
                if (delay) sleep(delay);
                if (has_changed("mute-calls") && memmem(request, 60, "/Order", 6)) continue;
                if (has_changed("abort")) kill(getppid(), SIGABRT);
                if (memmem(request, 12, "/orders", 7)) {
                    if (has_changed("block-orders")) pause();
                    if (has_changed("cancel-orders")) read(connection, request, 1);
                    if (has_changed("block-order-1") && memmem(request, 16, "/1 ", 3)) pause();
                    if (has_changed("mute-writes") && memmem(request, 40, "Write", 5)) continue;
                    if (has_changed("drop-orders")) break;
                    if (has_changed("event-orders") || has_changed("stall-orders")) {
                        dprintf(connection, "HTTP/1.1 200 X\r\nContent-Type: text/%sstream\r\n\r\n", change[0] == 'e' ? "event-" : "");
                        for (int i = 0; i < 3; i++) sleep(1), dprintf(connection, "data: x\n\n");
                        continue;
                    }
                    if (has_changed("slow-orders")) sleep(2);
                    if (has_changed("time-out-orders")) {
                        sleep(30), dprintf(connection, "HTTP/1.1 503 X\r\nContent-Length: 0\r\n\r\n");
                        continue;
                    }
                    if (has_changed("poll-orders")) poll(&(struct pollfd){connection, POLLIN}, 1, 30000);
                    if (has_changed("chunk-orders") || has_changed("stream-orders")) {
                        dprintf(connection, "HTTP/1.1 200 X\r\nTransfer-Encoding: chunked\r\n\r\n");
                        for (;; change[0] == 'c' ? pause() : sleep(5)) dprintf(connection, "1\r\nx\r\n");
                    }
                    if (has_changed("half-orders") || has_changed("large-orders")) {
                        int sent = change[0] == 'h' ? 50000 : 100000;
                        dprintf(connection, "HTTP/1.1 200 X\r\nContent-Length: 100000\r\n\r\n%*s", sent, "");
                        continue;
                    }
                }
                if (has_changed("mute-posts") && request[0] == 'P') continue;
                if (has_changed("500") || (has_changed("flaky") && time(NULL) % 2) || (has_changed("read-only") && request[0] == 'P'))
                    dprintf(connection, "HTTP/1.1 500 X\r\nContent-Length: 0\r\n\r\n");
                else if (has_changed("garbage")) dprintf(connection, "garbage\r\n");
                else if (!has_changed("mute")) write(connection, response, size);
            }
            exit(0);
        }
        close(connection);
    }
}

static void serve(const char *status) {
    char text[100];
    serve_bytes(text, sprintf(text, "HTTP/1.1 %s X\r\nContent-Length: 0\r\n\r\n", status));
}

// Serves one connection at a time.
static void serve_serially(void) {
    for (char request[1000];;) {
        int connection = accept(listener, NULL, NULL);
        while (read(connection, request, sizeof request) > 0)
            dprintf(connection, "HTTP/1.1 200 X\r\nContent-Length: 0\r\n\r\n");
        close(connection);
    }
}

static void reply(const char *line) {
    char text[100];
    serve_bytes(text, sprintf(text, "%s\r\n", line));
}

// Sends SETTINGS, and trailers with a two-digit gRPC status.
static void grpc(const char *status) {
    char frames[] = "\0\0\0\4\0\0\0\0\0\0\0\20\1\5\0\0\0\1\0\13grpc-status\2??";
    memcpy(frames + sizeof frames - 3, status, 2);
    serve_bytes(frames, sizeof frames - 1);
}

static void request(const char *method, const char *address) {
    struct sockaddr_in peer = {AF_INET, htons(80), {inet_addr(address)}};
    char response[1000] = "";
    int connection = socket(AF_INET, SOCK_STREAM, 0);
    if (!connect(connection, (struct sockaddr *)&peer, sizeof peer)) {
        // Without a method, the request is HTTP/2's preface and the HEADERS frame of a gRPC call.
        if (method) dprintf(connection, "%s %s HTTP/1.1\r\n%s\r\n", method, path, headers);
        else
            dprintf(connection, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n%c%c%c\1\5%c%c%c\1\x44%c%s\x5f\20application/grpc",
                    0, 0, (int)strlen(path) + 20, 0, 0, 0, (int)strlen(path), path);
        while (read(connection, response, sizeof response) > 0 && reads_to_end) {}
    }
    if (expected_status && atoi(response + 9) != expected_status) exit(1);
    close(connection);
}

// Sends a Redis command once a second, on a connection that stays open.
static void send_commands(int count, const char *name, const char *key) {
    static int connection;
    struct sockaddr_in peer = {AF_INET, htons(80), {inet_addr(redis_address)}};
    if (!connection) connect(connection = socket(AF_INET, SOCK_STREAM, 0), (struct sockaddr *)&peer, sizeof peer);
    for (char response[1000]; count--; sleep(1)) {
        dprintf(connection, "*2\r\n$%zu\r\n%s\r\n$%zu\r\n%s\r\n", strlen(name), name, strlen(key), key);
        read(connection, response, sizeof response);
    }
}

int main(int count, char **steps) {
    while (*++steps) {
        const char *step = *steps;
        if (!strcmp(step, "listen")) listen_on("0.0.0.0", 80);
        else if (!strcmp(step, "loopback")) listen_on("127.0.0.1", 80);
        else if (!strcmp(step, "admin")) listen_on("127.0.0.1", 81);
        else if (!strcmp(step, "peers")) listen_on("0.0.0.0", 82);
        else if (!strcmp(step, "close")) close(listener), listener = -1;
        else if (!strcmp(step, "defer")) setsockopt(listener, IPPROTO_TCP, TCP_DEFER_ACCEPT, &(int){60}, 4);
        else if (!strcmp(step, "then")) change = *++steps, changes_at = time(NULL) + 4;
        else if (!strcmp(step, "hang")) for (;;) pause();
        else if (!strcmp(step, "serially")) serve_serially();
        else if (!strcmp(step, "gso")) setsockopt(socket(AF_INET, SOCK_DGRAM, 0), IPPROTO_UDP, UDP_SEGMENT, &(int){512}, 4);
        else if (!strcmp(step, "serve")) serve(*++steps);
        else if (!strcmp(step, "reply")) reply(*++steps);
        else if (!strcmp(step, "grpc")) grpc(*++steps);
        else if (!strcmp(step, "print")) dprintf(1, "%s\n", *++steps);
        else if (!strcmp(step, "warn")) dprintf(2, "%s\n", *++steps);
        else if (!strcmp(step, "piece")) dprintf(2, "%s", *++steps);
        else if (!strcmp(step, "path")) path = *++steps;
        else if (!strcmp(step, "get")) request("GET", *++steps);
        else if (!strcmp(step, "post")) request("POST", *++steps);
        else if (!strcmp(step, "call")) request(NULL, *++steps);
        else if (!strcmp(step, "write")) headers = "Write: 1\r\n";
        else if (!strcmp(step, "expect")) expected_status = atoi(*++steps);
        else if (!strcmp(step, "follow")) reads_to_end = 1;
        else if (!strcmp(step, "notify")) request("vote", *++steps);
        else if (!strcmp(step, "delay")) delay = atoi(*++steps);
        else if (!strcmp(step, "to")) redis_address = *++steps;
        else if (!strcmp(step, "redis")) send_commands(atoi(steps[1]), steps[2], steps[3]), steps += 3;
        else if (!strcmp(step, "accept")) accept(listener, NULL, NULL);
        else if (!strcmp(step, "sleep")) idle(atoi(*++steps));
        else if (!strcmp(step, "exit")) exit(atoi(*++steps));
        else if (!strcmp(step, "abort")) abort();
        else if (!strcmp(step, "segv")) raise(SIGSEGV);
        else if (!strcmp(step, "daemon")) { if (fork()) exit(0); }
        // A child that inherits the listener, and one that loses it in `exec`.
        else if (!strcmp(step, "worker")) { if (!fork()) idle(99999); }
        else if (!strcmp(step, "helper")) { if (!fork()) execlp("sleep", "sleep", "999", NULL); }
        // The remaining steps run in a child, which is replaced whenever it exits.
        else if (!strcmp(step, "respawn")) while (fork()) wait(NULL);
        else return 98;
    }
    idle(99999);
}
