// Usage: network OWN_NAME SERVER_NAME CASE. The server accepts connections. The client connects
// after 1 s and prints what it observes; the tests inject their faults at 2 s.
#define _GNU_SOURCE
#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define CHECK(call) ({ long result_ = (call); if (result_ < 0) perror(#call), exit(1); result_; })
#define IS(name) !strcmp(test, name)
// Prints the result of a call and its duration in whole seconds.
#define TIMED(name, call) ({ double start_ = now(); report(name, call, start_); })
#define SET(fd, level, name, value) CHECK(setsockopt(fd, level, name, &(int){value}, sizeof(int)))

enum { MESSAGE = 1000000, FLOOD = 16 << 20 };
static unsigned char buffer[MESSAGE];
static struct addrinfo *server;
static const char *test;

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

static void report(const char *name, long result, double start) {
  if (result < 0) printf("%s: %s", name, strerrorname_np(errno));
  else printf("%s: %ld", name, result);
  printf(" after %.0f s\n", now() - start);
}

static int tcp_socket(void) { return CHECK(socket(AF_INET, SOCK_STREAM, 0)); }
static int dial(int fd) { return connect(fd, server->ai_addr, server->ai_addrlen); }

static void set_timeout(int fd, int name, int seconds) {
  CHECK(setsockopt(fd, SOL_SOCKET, name, &(struct timeval){seconds}, sizeof(struct timeval)));
}

static void read_within(int fd, int seconds) {
  set_timeout(fd, SO_RCVTIMEO, seconds);
  TIMED("read", read(fd, buffer, 1));
}

static void print_port(int fd) {
  struct sockaddr_in address;
  CHECK(getsockname(fd, (void *)&address, &(socklen_t){sizeof address}));
  printf("port %d\n", ntohs(address.sin_port));
}

static void serve(void) {
  int listener = tcp_socket();
  SET(listener, SOL_SOCKET, SO_REUSEADDR, 1);
  CHECK(bind(listener, server->ai_addr, server->ai_addrlen));
  CHECK(listen(listener, 8));
  for (;;) {
    int fd = CHECK(accept(listener, NULL, NULL));
    while (IS("flood-reader") && read(fd, buffer, MESSAGE) > 0) continue;
    if (!IS("download")) continue;
    for (int i = 0; i < MESSAGE; i++) buffer[i] = i % 251;
    CHECK(write(fd, buffer, MESSAGE));
    close(fd);
  }
}

static void flood(int fd) {
  set_timeout(fd, SO_SNDTIMEO, 5);
  for (long total = 0, count; total < FLOOD; total += count) {
    if ((count = write(fd, buffer, MESSAGE)) < 0) {
      puts(errno == EAGAIN ? "blocked" : strerrorname_np(errno));
      return;
    }
  }
  puts("sent everything");
}

static void download(int fd) {
  long total = 0, reads = 0, wrong = 0;
  for (long count; (count = CHECK(read(fd, buffer, MESSAGE))); reads++) {
    for (int i = 0; i < count; i++) wrong += buffer[i] != total++ % 251;
  }
  printf("%ld bytes, %s, %s\n", total, wrong ? "corrupt" : "intact",
         reads > 1 ? "short reads" : "one read");
}

static void run_client(void) {
  int fd = tcp_socket();
  sleep(1);
  CHECK(dial(fd));
  if (IS("reconnect")) read_within(fd, 10), TIMED("connect", dial(tcp_socket()));
  else if (IS("unread")) CHECK(write(fd, "x", 1)), read_within(fd, 10);
  else if (IS("silence")) read_within(fd, 30), CHECK(write(fd, "x", 1)), read_within(fd, 10);
  else if (IS("late-connect")) sleep(2), TIMED("connect", dial(tcp_socket()));
  else if (IS("flood") || IS("flood-reader")) sleep(2), flood(fd);
  else if (IS("download")) download(fd);
  else if (IS("keepalive")) {
    SET(fd, IPPROTO_TCP, TCP_KEEPIDLE, 5), SET(fd, IPPROTO_TCP, TCP_KEEPINTVL, 2);
    SET(fd, IPPROTO_TCP, TCP_KEEPCNT, 3), SET(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
    read_within(fd, 60);
  } else if (IS("user-timeout")) {
    SET(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, 7000);
    sleep(2);
    CHECK(write(fd, "x", 1));
    read_within(fd, 60);
  } else if (IS("ports")) {
    int listener = tcp_socket();
    CHECK(listen(listener, 1));
    print_port(fd), print_port(listener);
  } else exit(2);
}

int main(int argc, char **argv) {
  setvbuf(stdout, NULL, _IOLBF, 0);
  test = argv[3];
  if (getaddrinfo(argv[2], "7000", &(struct addrinfo){.ai_family = AF_INET}, &server)) return 2;
  if (!strcmp(argv[1], argv[2])) serve();
  run_client();
  for (;;) pause();
}
