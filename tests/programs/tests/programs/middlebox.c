// Usage: middlebox OWN_NAME SERVER_ADDRESS. n1 is an echo server. The other node sends "a" after 1 s.
// The tests break that connection at 2 s. At 3 s, it sends "b" there, and "c" on a new connection.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static struct sockaddr_in server;

static int serve(void) {
  int listener = socket(AF_INET, SOCK_STREAM, 0);
  if (bind(listener, (void *)&server, sizeof server) || listen(listener, 8)) return 2;
  for (;;) {
    int fd = accept(listener, NULL, NULL);
    if (fork()) continue;
    for (char byte; read(fd, &byte, 1) == 1; send(fd, &byte, 1, MSG_NOSIGNAL)) {
      dprintf(1, "server got %c\n", byte);
    }
    return 0;
  }
}

// The native test selects the first connection by its source port.
static int dial(int source_port) {
  int fd = socket(AF_INET, SOCK_STREAM, 0);
  bind(fd, (void *)&(struct sockaddr_in){AF_INET, htons(source_port)}, sizeof server);
  setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){1}, sizeof(struct timeval));
  connect(fd, (void *)&server, sizeof server);
  return fd;
}

static void exchange(int fd, char byte) {
  char echo;
  int ok = send(fd, &byte, 1, MSG_NOSIGNAL) == 1 && read(fd, &echo, 1) == 1;
  dprintf(1, "client %c: %s\n", byte, ok ? "ok" : strerrorname_np(errno));
}

int main(int argc, char **argv) {
  server = (struct sockaddr_in){AF_INET, htons(7000), {inet_addr(argv[2])}};
  if (!strcmp(argv[1], "n1")) return serve();
  sleep(1);
  int fd = dial(4000);
  exchange(fd, 'a');
  sleep(2);
  exchange(fd, 'b');
  exchange(dial(4001), 'c');
  for (;;) pause();
}
