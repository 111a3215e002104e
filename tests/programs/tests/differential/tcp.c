// TCP over the loopback interface.
#include "common.h"

#define ALL (POLLIN | POLLOUT | POLLRDHUP)

static struct sockaddr_in address;
static int client, server;

static void unconnected(void) {
  int fd = socket(AF_INET, SOCK_STREAM, 0);
  SHOW(read(fd, buf, 1));
  SHOW(send(fd, buf, 1, MSG_NOSIGNAL));
  SHOW(accept(fd, NULL, NULL));
  SHOW(getpeername(fd, (void *)buf, &(socklen_t){16}));
  SHOW(ready(fd, ALL, 0));
  int owner = bound(SOCK_STREAM, &address);
  SHOW(bind(fd, (void *)&address, sizeof address));
  SHOW(bind(owner, (void *)&address, sizeof address));
  SHOW(dial(fd, &address));
  fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
  SHOW(dial(fd, &address));
  SHOW(ready(fd, POLLOUT, 9000));
  SHOW(option(fd, SOL_SOCKET, SO_ERROR));
  SHOW(option(fd, SOL_SOCKET, SO_ERROR));
}

static void accepting(void) {
  struct sockaddr_in peer, local;
  int listener = bound(SOCK_STREAM | SOCK_NONBLOCK, &address);
  SET(listener, SOL_SOCKET, SO_KEEPALIVE, 1);
  listen(listener, 4);
  SHOW(option(listener, SOL_SOCKET, SO_ACCEPTCONN));
  SHOW(accept(listener, NULL, NULL));
  SHOW(dial(client = socket(AF_INET, SOCK_STREAM, 0), &address));
  SHOW(dial(client, &address));
  SHOW(write(client, "early", 5));
  SHOW(ready(listener, ALL, 9000));
  server = accept4(listener, (void *)&peer, &(socklen_t){sizeof peer}, SOCK_CLOEXEC);
  getsockname(client, (void *)&local, &(socklen_t){sizeof local});
  SHOW(peer.sin_port == local.sin_port && peer.sin_addr.s_addr == local.sin_addr.s_addr);
  SHOW(fcntl(server, F_GETFL) & O_NONBLOCK);
  SHOW(fcntl(server, F_GETFD));
  SHOW(option(server, SOL_SOCKET, SO_KEEPALIVE));
  SHOW(read(server, buf, 9));
  dial(client = socket(AF_INET, SOCK_STREAM, 0), &address);
  ready(listener, POLLIN, 9000);
  close(listener);
  SHOW(read(client, buf, 1));
}

static void reading(void) {
  tcp_pair(&client, &server);
  SHOW(recv(server, buf, 9, MSG_DONTWAIT));
  write(client, "abcdef", 6);
  SHOW(recv(server, buf, 2, MSG_PEEK));
  SHOW(unread(server));
  SHOW(read(server, buf, 0));
  CHILD(nap(10); write(client, "gh", 2));
  SHOW(recv(server, buf, 8, MSG_WAITALL));
  dprintf(1, "%.8s\n", buf);
  set_timeout(server, SO_RCVTIMEO, 10);
  SHOW(read(server, buf, 1));
  write(client, "x", 1);
  ready(server, POLLIN, 9000);
  SHOW(read(server, NULL, 1));
  SHOW(read(server, buf, 1));
  SHOW(lseek(server, 0, SEEK_SET));
}

static void half_close(void) {
  tcp_pair(&client, &server);
  write(client, "abc", 3);
  SHOW(shutdown(client, SHUT_WR));
  SHOW(drain(server));
  SHOW(ready(server, ALL, 0));
  SHOW(write(server, "reply", 5));
  int copy = dup(server);
  close(server);
  SHOW(read(client, buf, 9));
  SHOW(ready(client, POLLIN, 10));
  close(copy);
  SHOW(read(client, buf, 9));
  SHOW(ready(client, ALL, 0));
}

static void resets(void) {
  for (int linger = 0; linger < 2; linger++) {
    tcp_pair(&client, &server);
    if (linger) setsockopt(server, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0}, 8);
    else write(client, "unread", 6), ready(server, POLLIN, 9000);
    close(server);
    SHOW(read(client, buf, 1));
    SHOW(read(client, buf, 1));
    SHOW(send(client, buf, 1, MSG_NOSIGNAL));
  }
  tcp_pair(&client, &server);
  close(server);
  SHOW(read(client, buf, 1));
  SHOW(write(client, buf, 1));
  SHOW(ready(client, 0, 9000) & POLLHUP);
  SHOW(send(client, buf, 1, MSG_NOSIGNAL));
}

static void back_pressure(void) {
  long total = 0, count;
  tcp_pair(&client, &server);
  while ((count = send(client, buf, sizeof buf, MSG_DONTWAIT)) > 0) total += count;
  SHOW(count);
  pid_t child = CHILD(close(client); _exit(drain(server) != total + 4 * sizeof buf));
  for (int i = 0; i < 4; i++) SHOW(write(client, buf, sizeof buf));
  close(client);
  SHOW(reap(child));
}

static void options(void) {
  int fd = socket(AF_INET, SOCK_STREAM, 0);
  struct stat status;
  fstat(fd, &status);
  SHOW(S_ISSOCK(status.st_mode));
  SHOW(option(fd, SOL_SOCKET, SO_TYPE));
  SHOW(option(fd, SOL_SOCKET, SO_PROTOCOL));
  SET(fd, IPPROTO_TCP, TCP_NODELAY, 5), SET(fd, IPPROTO_TCP, TCP_KEEPIDLE, 17);
  SET(fd, SOL_SOCKET, SO_RCVBUF, 16384);
  SHOW(option(fd, IPPROTO_TCP, TCP_NODELAY));
  SHOW(option(fd, IPPROTO_TCP, TCP_KEEPIDLE));
  SHOW(option(fd, SOL_SOCKET, SO_RCVBUF));
  SHOW(SET(fd, IPPROTO_TCP, TCP_KEEPCNT, 0));
  SHOW(option(fd, IPPROTO_TCP, 999));
}

static int bind_again(int reuse) {
  int fd = socket(AF_INET, SOCK_STREAM, 0);
  if (reuse) SET(fd, SOL_SOCKET, reuse, 1);
  int result = bind(fd, (void *)&address, sizeof address) ?: listen(fd, 1);
  close(fd);
  return result;
}

// A connection occupies its port until TIME_WAIT ends, unless both sockets allow its reuse.
static void port_of_connection(void) {
  int reuses[] = {0, SO_REUSEADDR, SO_REUSEPORT};
  for (int i = 0; i < 3; i++) {
    int listener = bound(SOCK_STREAM, &address);
    if (reuses[i]) SET(listener, SOL_SOCKET, reuses[i], 1);
    listen(listener, 1);
    dial(client = socket(AF_INET, SOCK_STREAM, 0), &address);
    server = accept(listener, NULL, NULL);
    close(listener);
    // The server's end is established, then in FIN_WAIT2, then in TIME_WAIT.
    for (int stage = 0; stage < 3; stage++) {
      if (stage == 1) close(server), read(client, buf, 1);
      if (stage == 2) close(client), nap(10);
      dprintf(1, "option %d, stage %d\n", reuses[i], stage);
      SHOW(bind_again(0));
      SHOW(bind_again(SO_REUSEADDR));
      if (reuses[i] == SO_REUSEPORT) SHOW(bind_again(SO_REUSEPORT));
    }
  }
}

static void port_after_reset(void) {
  tcp_pair(&client, &server);
  getsockname(server, (void *)&address, &(socklen_t){sizeof address});
  setsockopt(client, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0}, 8);
  close(client);
  SHOW(read(server, buf, 1));
  SHOW(bind_again(0));
}

static void bound_device(void) {
  int listener = socket(AF_INET, SOCK_STREAM, 0);
  SHOW(setsockopt(listener, SOL_SOCKET, SO_BINDTODEVICE, "absent", 6));
  SHOW(setsockopt(listener, SOL_SOCKET, SO_BINDTODEVICE, "lo", 2));
  socklen_t size = 16;
  SHOW(getsockopt(listener, SOL_SOCKET, SO_BINDTODEVICE, buf, &size));
  dprintf(1, "%s, %u bytes\n", buf, size);
  address = (struct sockaddr_in){AF_INET, 0, {htonl(INADDR_LOOPBACK)}};
  bind(listener, (void *)&address, sizeof address);
  getsockname(listener, (void *)&address, &(socklen_t){sizeof address});
  listen(listener, 1);
  SHOW(dial(socket(AF_INET, SOCK_STREAM, 0), &address));
}

static void unprivileged_options(void) {
  if (!geteuid()) setuid(65534);
  int fd = socket(AF_INET, SOCK_STREAM, 0);
  SHOW(SET(fd, SOL_SOCKET, SO_RCVBUFFORCE, 4096));
  SHOW(SET(fd, SOL_SOCKET, SO_SNDBUFFORCE, 4096));
  SHOW(SET(socket(AF_UNIX, SOCK_STREAM, 0), SOL_SOCKET, SO_SNDBUFFORCE, 4096));
  SHOW(SET(fd, SOL_SOCKET, SO_MARK, 1));
  SHOW(SET(fd, SOL_SOCKET, SO_PRIORITY, 6));
  SHOW(SET(fd, SOL_SOCKET, SO_PRIORITY, 7));
  SHOW(SET(fd, SOL_SOCKET, SO_DEBUG, 0));
  SHOW(SET(fd, SOL_SOCKET, SO_DEBUG, 1));
  SHOW(setsockopt(fd, SOL_SOCKET, SO_BINDTODEVICE, "lo", 2));
  SHOW(setsockopt(fd, SOL_SOCKET, SO_BINDTODEVICE, "", 0));
}

MAIN(CASE(unconnected), CASE(accepting), CASE(reading), CASE(half_close), CASE(resets),
     CASE(back_pressure), CASE(options), CASE(port_of_connection), CASE(port_after_reset),
     CASE(bound_device), CASE(unprivileged_options))
