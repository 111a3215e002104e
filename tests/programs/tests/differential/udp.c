// UDP over the loopback interface.
#include "common.h"

static struct sockaddr_in here, there, source;

static long send_to(int fd, long length, struct sockaddr_in *to) {
  return sendto(fd, buf, length, 0, (void *)to, sizeof *to);
}

static void boundaries(void) {
  int sender = bound(SOCK_DGRAM, &here), receiver = bound(SOCK_DGRAM, &there);
  SHOW(write(sender, buf, 1));
  SHOW(send_to(sender, 65508, &there));
  SHOW(ready(receiver, POLLIN | POLLOUT, 0));
  SHOW(send_to(sender, 10, &there));
  SHOW(recv(receiver, buf, 2, MSG_PEEK | MSG_TRUNC));
  SHOW(unread(receiver));
  struct msghdr message = {&source, sizeof source, &(struct iovec){buf, 4}, 1};
  SHOW(recvmsg(receiver, &message, 0));
  SHOW(message.msg_flags);
  SHOW(source.sin_port == here.sin_port && source.sin_addr.s_addr == here.sin_addr.s_addr);
  SHOW(send_to(sender, 0, &there));
  SHOW(read(receiver, buf, 9));
  CHILD(nap(10); send_to(sender, 65507, &there));
  SHOW(read(receiver, buf, sizeof buf));
  set_timeout(receiver, SO_RCVTIMEO, 10);
  SHOW(read(receiver, buf, 9));
}

static void connected(void) {
  int first = bound(SOCK_DGRAM, &here), second = bound(SOCK_DGRAM, &there);
  int stranger = socket(AF_INET, SOCK_DGRAM, 0);
  SHOW(bind(stranger, (void *)&here, sizeof here));
  SHOW(listen(first, 1));
  SHOW(dial(first, &there));
  send_to(stranger, 1, &here), send_to(second, 2, &here);
  SHOW(read(first, buf, 9));
  getsockname(stranger, (void *)&source, &(socklen_t){sizeof source});
  SHOW(source.sin_port != 0);
  // The port stays ours, but it accepts datagrams only from another peer.
  source.sin_addr = here.sin_addr;
  dial(second, &source);
  SHOW(write(first, buf, 1));
  SHOW(ready(first, POLLIN, 9000));
  SHOW(read(first, buf, 1));
  SHOW(recv(first, buf, 1, MSG_DONTWAIT));
  SHOW(dial(first, &(struct sockaddr_in){AF_UNSPEC}));
  SHOW(write(first, buf, 1));
}

static void batches(void) {
  int sender = bound(SOCK_DGRAM, &here), receiver = bound(SOCK_DGRAM, &there);
  struct iovec vectors[3] = {{buf, 5}, {buf, 5}, {buf, 5}};
  struct mmsghdr messages[3] = {0};
  for (int i = 0; i < 3; i++) messages[i].msg_hdr = (struct msghdr){NULL, 0, &vectors[i], 1};
  dial(sender, &there);
  SHOW(sendmmsg(sender, messages, 3, 0));
  SHOW(recvmmsg(receiver, messages, 2, 0, NULL));
  SHOW(recvmmsg(receiver, messages, 3, MSG_WAITFORONE, NULL));
  SHOW(messages[0].msg_len);
  SHOW(recvmmsg(receiver, messages, 3, MSG_DONTWAIT, NULL));
}

static void packet_info(void) {
  int sender = bound(SOCK_DGRAM, &here), receiver = bound(SOCK_DGRAM, &there);
  struct { struct cmsghdr header; struct in_pktinfo info; } control = {0};
  struct msghdr message = {NULL, 0, &(struct iovec){buf, 4}, 1, &control, sizeof control};
  SHOW(SET(receiver, IPPROTO_IP, IP_PKTINFO, 1));
  send_to(sender, 1, &there);
  SHOW(recvmsg(receiver, &message, 0));
  SHOW(control.header.cmsg_type);
  SHOW(control.info.ipi_addr.s_addr == there.sin_addr.s_addr);
}

// Netty finds out this way which syscalls the kernel has.
static void negative_descriptors(void) {
  SHOW(sendmmsg(-1, NULL, 0, 0));
  SHOW(recvmmsg(-1, NULL, 0, 0, NULL));
  SHOW(read(-1, buf, 1));
  SHOW(fsync(-1));
  SHOW(listen(AT_FDCWD, 1));
}

MAIN(CASE(boundaries), CASE(connected), CASE(batches), CASE(packet_info),
     CASE(negative_descriptors))
