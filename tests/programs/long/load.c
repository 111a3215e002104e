// The load generator of benchmark.py. It prints "done" when its work has succeeded, then waits.
//   load etcd IP PORT PUTS SECONDS     evenly spaced puts that end SECONDS after the start
//   load redis IP PORT SETS poll|read  sequential SETs, with the syscall that waits for replies
//   load fsync MEBIBYTES APPENDS       synced appends of 100 bytes to a file of that size
//   load idle THREADS SLEEPS           sleeps of 1 ms while other threads are blocked
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define REQUIRE(condition) ((condition) ? 0 : (fputs("failed: " #condition "\n", stderr), exit(1)))

static char buffer[1 << 20];
static int idle_pipe[2];
static sem_t idle_semaphore;

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

static int dial(const char *ip, int port) {
  struct sockaddr_in address = {AF_INET, htons(port), {inet_addr(ip)}};
  for (int attempt = 0;; attempt++) {
    REQUIRE(attempt < 300);
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    if (connect(fd, (void *)&address, sizeof address) == 0) return fd;
    close(fd);
    usleep(100000);
  }
}

// Returns whether the put succeeded.
static int put(int fd) {
  const char *body = "{\"key\":\"a2V5\",\"value\":\"dmFsdWU=\"}";
  const char *format = "POST /v3/kv/put HTTP/1.1\r\nHost: etcd\r\nContent-Length: %zu\r\n\r\n%s";
  REQUIRE(dprintf(fd, format, strlen(body), body) > 0);
  for (long size = 0;;) {
    long count = read(fd, buffer + size, 4096);
    REQUIRE(count > 0 && size < 4096);
    buffer[size += count] = 0;
    char *end = strstr(buffer, "\r\n\r\n"), *length = strcasestr(buffer, "Content-Length:");
    if (!end) continue;
    // Errors have a chunked body, which ends with a trailer.
    int complete = length ? strlen(end + 4) >= atoi(length + 15) : !!strstr(end + 4, "\r\n\r\n");
    if (complete) return !strncmp(buffer, "HTTP/1.1 200", 12);
  }
}

static void load_etcd(const char *ip, int port, int puts, int seconds) {
  double end = now() + seconds;
  int fd = dial(ip, port);
  while (puts > 0) {
    puts -= put(fd);
    REQUIRE(now() < end + 30);
    double pause = (end - now()) / (puts + 1);
    if (pause > 0) usleep(pause * 1e6);
  }
}

static void load_redis(const char *ip, int port, int sets, int use_poll) {
  int fd = dial(ip, port);
  for (int i = 0; i < sets; i++) {
    int size = sprintf(buffer, "*3\r\n$3\r\nSET\r\n$4\r\nk%03d\r\n$5\r\nvalue\r\n", i % 1000);
    REQUIRE(write(fd, buffer, size) == size);
    if (use_poll) REQUIRE(poll(&(struct pollfd){fd, POLLIN}, 1, -1) == 1);
    REQUIRE(read(fd, buffer, 64) == 5 && !memcmp(buffer, "+OK", 3));
  }
}

static void append_and_sync(int mebibytes, int appends) {
  // After the power loss that ends the run, there is nothing to do.
  if (access("log", F_OK) == 0) return;
  int fd = open("log", O_WRONLY | O_CREAT | O_APPEND, 0644);
  memset(buffer, 'x', sizeof buffer);
  for (int i = 0; i < mebibytes; i++) REQUIRE(write(fd, buffer, 1 << 20) == 1 << 20);
  REQUIRE(fsync(fd) == 0);
  for (int i = 0; i < appends; i++) REQUIRE(write(fd, buffer, 100) == 100 && fsync(fd) == 0);
}

static void *block(void *in_read) {
  REQUIRE(in_read ? read(idle_pipe[0], buffer, 1) >= 0 : sem_wait(&idle_semaphore) == 0);
  return NULL;
}

static void sleep_among_idle(int threads, int sleeps) {
  REQUIRE(pipe(idle_pipe) == 0 && sem_init(&idle_semaphore, 0, 0) == 0);
  for (long i = 0; i < threads; i++) {
    REQUIRE(pthread_create(&(pthread_t){0}, NULL, block, (void *)(i % 2)) == 0);
  }
  for (int i = 0; i < sleeps; i++) usleep(1000);
}

int main(int argc, char **argv) {
  REQUIRE(argc == 4 || argc == 6);
  const char *mode = argv[1];
  int number = atoi(argv[3]);
  if (!strcmp(mode, "etcd")) load_etcd(argv[2], number, atoi(argv[4]), atoi(argv[5]));
  else if (!strcmp(mode, "redis")) load_redis(argv[2], number, atoi(argv[4]), *argv[5] == 'p');
  else if (!strcmp(mode, "fsync")) append_and_sync(atoi(argv[2]), number);
  else if (!strcmp(mode, "idle")) sleep_among_idle(atoi(argv[2]), number);
  else return 2;
  dprintf(1, "done\n");
  for (;;) pause();
}
