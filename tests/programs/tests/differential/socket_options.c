// Socket options that change when data, connections and errors arrive.
#include "common.h"
#include <linux/errqueue.h>

static struct sockaddr_in here;

static int listening(void) {
  int listener = bound(SOCK_STREAM, &here);
  listen(listener, 9);
  return listener;
}

static int connected(void) {
  int client = socket(AF_INET, SOCK_STREAM, 0);
  dial(client, &here);
  return client;
}

static void cork(void) {
  int listener = listening(), client = connected(), server = accept(listener, NULL, NULL);
  SHOW(SET(client, IPPROTO_TCP, TCP_CORK, 1));
  SHOW(option(client, IPPROTO_TCP, TCP_CORK));
  long start = now_ms();
  write(client, "ab", 2);
  SHOW(read(server, buf, 9));
  SHOW(now_ms() - start >= 150);
  write(client, "abc", 3);
  SET(client, IPPROTO_TCP, TCP_NODELAY, 1);
  SHOW(read(server, buf, 9));
  write(client, "abcd", 4);
  SET(client, IPPROTO_TCP, TCP_CORK, 0);
  SHOW(read(server, buf, 9));
  SET(client, IPPROTO_TCP, TCP_CORK, 1);
  write(client, "abcde", 5);
  close(client);
  SHOW(drain(server));
}

static void defer_accept(void) {
  int listener = listening();
  SHOW(SET(listener, IPPROTO_TCP, TCP_DEFER_ACCEPT, 20));
  SHOW(option(listener, IPPROTO_TCP, TCP_DEFER_ACCEPT));
  int client = connected();
  SHOW(ready(listener, POLLIN, 50));
  write(client, "a", 1);
  SHOW(read(accept(listener, NULL, NULL), buf, 9));
  close(connected());
  SHOW(read(accept(listener, NULL, NULL), buf, 9));
  SET(listener, IPPROTO_TCP, TCP_DEFER_ACCEPT, 1);
  long start = now_ms();
  connected();
  SHOW(accept(listener, NULL, NULL) >= 0);
  SHOW(now_ms() - start >= 900);
}

// 192.0.2.1 is reserved for documentation, so no machine has it.
static void free_bind(void) {
  struct sockaddr_in foreign = {AF_INET, 0, {inet_addr("192.0.2.1")}};
  int fd = socket(AF_INET, SOCK_STREAM, 0);
  SHOW(SET(fd, IPPROTO_IP, IP_FREEBIND, 1));
  SHOW(bind(fd, (void *)&foreign, sizeof foreign));
  SHOW(listen(fd, 1));
}

static void receive_errors(void) {
  struct sockaddr_in there;
  int sender = bound(SOCK_DGRAM, &here), receiver = bound(SOCK_DGRAM, &there);
  // A connected socket keeps its port, but refuses the datagrams of all others.
  connect(receiver, (void *)&there, sizeof there);
  SHOW(SET(sender, IPPROTO_IP, IP_RECVERR, 1));
  SHOW(sendto(sender, buf, 1, 0, (void *)&there, sizeof there));
  SHOW(ready(sender, POLLIN, 5000));
  SHOW(recv(sender, buf, 9, MSG_DONTWAIT));
  SHOW(ready(sender, POLLIN, 0));
  struct sockaddr_in name;
  char control[200];
  struct msghdr message = {&name, sizeof name, &(struct iovec){buf, 9}, 1, control, sizeof control};
  SHOW(recvmsg(sender, &message, MSG_ERRQUEUE));
  SHOW(message.msg_flags);
  SHOW(name.sin_port == there.sin_port);
  struct cmsghdr *header = CMSG_FIRSTHDR(&message);
  struct sock_extended_err *error = (void *)CMSG_DATA(header);
  dprintf(1, "%zu bytes of type %d: errno %d, origin %d, ICMP %d/%d\n", header->cmsg_len,
          header->cmsg_type, error->ee_errno, error->ee_origin, error->ee_type, error->ee_code);
  SHOW(ready(sender, POLLIN, 0));
  SHOW(recvmsg(sender, &message, MSG_ERRQUEUE));
}

static void header_fields(void) {
  struct sockaddr_in there;
  int sender = bound(SOCK_DGRAM, &here), receiver = bound(SOCK_DGRAM, &there);
  SET(sender, IPPROTO_IP, IP_TTL, 9), SET(sender, IPPROTO_IP, IP_TOS, 16);
  SET(receiver, IPPROTO_IP, IP_RECVTTL, 1), SET(receiver, IPPROTO_IP, IP_RECVTOS, 1);
  sendto(sender, buf, 1, 0, (void *)&there, sizeof there);
  char control[200];
  struct msghdr message = {NULL, 0, &(struct iovec){buf, 9}, 1, control, sizeof control};
  recvmsg(receiver, &message, 0);
  for (struct cmsghdr *it = CMSG_FIRSTHDR(&message); it; it = CMSG_NXTHDR(&message, it)) {
    dprintf(1, "type %d: %d\n", it->cmsg_type, *CMSG_DATA(it));
  }
}

// Returns how many of 20 responses in two writes took as long as a delayed ACK.
static int slow_responses(int no_delay, int quick_ack) {
  int client, server, slow = 0;
  tcp_pair(&client, &server);
  SET(server, IPPROTO_TCP, TCP_NODELAY, no_delay);
  for (int round = 0; round < 20; round++) {
    long start = now_ms();
    write(client, "?", 1), read(server, buf, 1);
    write(server, "a", 1), write(server, "b", 1);
    if (quick_ack) SET(client, IPPROTO_TCP, TCP_QUICKACK, 1);
    recv(client, buf, 2, MSG_WAITALL);
    slow += now_ms() - start >= 35;
  }
  return slow;
}

static void nagle(void) {
  SHOW(slow_responses(0, 0) > 10);
  SHOW(slow_responses(1, 0) > 10);
  SHOW(slow_responses(0, 1) > 10);
}

static void more(void) {
  int client, server;
  tcp_pair(&client, &server);
  send(client, "ab", 2, MSG_MORE);
  SHOW(unread(server));
  send(client, "c", 1, 0);
  SHOW(read(server, buf, 9));
}

// Fills the buffers of a new connection, whose client then lingers for `seconds`.
static void congested_pair(int *client, int *server, int seconds) {
  tcp_pair(client, server);
  while (send(*client, buf, 50000, MSG_DONTWAIT) > 0) continue;
  setsockopt(*client, SOL_SOCKET, SO_LINGER, &(struct linger){1, seconds}, sizeof(struct linger));
}

static void *drain_later(void *fd) { return nap(300), (void *)drain((long)fd); }

static void linger(void) {
  int client, server;
  congested_pair(&client, &server, 1);
  long start = now_ms();
  SHOW(close(dup(client)));
  SHOW(now_ms() - start >= 900);
  SHOW(close(client));
  SHOW(now_ms() - start >= 900);
  SHOW(drain(server) > 0);
  congested_pair(&client, &server, 20);
  start = now_ms();
  pthread_t reader = spawn(drain_later, server);
  SHOW(close(client));
  SHOW(now_ms() - start >= 250 && now_ms() - start < 15000);
  SHOW(join(reader) > 0);
}

static void unsent_low_water(void) {
  int client, server;
  tcp_pair(&client, &server);
  SHOW(SET(client, IPPROTO_TCP, TCP_NOTSENT_LOWAT, 1000));
  while (send(client, buf, 500, MSG_DONTWAIT) > 0) continue;
  // 0x894b is SIOCOUTQNSD.
  int unsent;
  ioctl(client, 0x894b, &unsent);
  SHOW(unsent < 100000);
}

static void deferred_port(void) {
  int listener = listening(), fd = socket(AF_INET, SOCK_STREAM, 0);
  struct sockaddr_in local = {AF_INET, 0, {inet_addr("127.0.0.2")}};
  SET(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, 1);
  SHOW(bind(fd, (void *)&local, sizeof local));
  getsockname(fd, (void *)&local, &(socklen_t){sizeof local});
  SHOW(local.sin_port);
  SHOW(dial(fd, &here));
  accept(listener, (void *)&local, &(socklen_t){sizeof local});
  SHOW(local.sin_addr.s_addr == inet_addr("127.0.0.2"));
}

MAIN(CASE(cork), CASE(defer_accept), CASE(free_bind), CASE(receive_errors), CASE(header_fields),
     CASE(nagle), CASE(more), CASE(linger), CASE(unsent_low_water), CASE(deferred_port))
