// The IPv6 loopback address, and how it shares ports with IPv4.
#include "common.h"
#include <ifaddrs.h>
#include <net/if.h>

// Containers often disable IPv6, but a new network namespace has it. Only a node has an argument.
__attribute__((constructor)) static void enter_namespace(int argc) {
  if (argc > 1) return;
  struct ifreq up = {.ifr_name = "lo", .ifr_flags = IFF_UP};
  if (unshare(CLONE_NEWUSER | CLONE_NEWNET)) exit(1);
  if (ioctl(socket(AF_INET, SOCK_DGRAM, 0), SIOCSIFFLAGS, &up)) exit(1);
}

static struct sockaddr_in6 here;

static struct sockaddr_in6 *at(const char *ip) {
  here.sin6_family = AF_INET6;
  inet_pton(AF_INET6, ip, &here.sin6_addr);
  return &here;
}

// Binds a new socket to `ip`. All sockets of a case use the port that the first one got.
static int bind6(int type, const char *ip, int v6_only) {
  int fd = socket(AF_INET6, type, 0);
  SET(fd, IPPROTO_IPV6, IPV6_V6ONLY, v6_only);
  if (bind(fd, (void *)at(ip), sizeof here)) return -1;
  getsockname(fd, (void *)&here, &(socklen_t){sizeof here});
  return fd;
}

static int connect6(const char *ip) {
  return connect(socket(AF_INET6, SOCK_STREAM, 0), (void *)at(ip), sizeof here);
}

static void print(struct sockaddr_in6 *address) {
  dprintf(1, "%s\n", inet_ntop(AF_INET6, &address->sin6_addr, buf, 99));
}

static void print_peer(int listener) {
  struct sockaddr_in6 peer;
  accept(listener, (void *)&peer, &(socklen_t){sizeof peer});
  print(&peer);
}

static void loopback_listener(void) {
  int listener = bind6(SOCK_STREAM, "::1", 0);
  print(&here);
  SHOW(option(listener, IPPROTO_IPV6, IPV6_V6ONLY));
  SHOW(listen(listener, 9));
  SHOW(connect6("::1"));
  print_peer(listener);
  SHOW(connect6("::"));
  print_peer(listener);
  SHOW(connect6("::ffff:127.0.0.1"));
  SHOW(bind6(SOCK_STREAM, "::1", 0));
  SHOW(bind6(SOCK_STREAM, "::", 1));
  SHOW(bind6(SOCK_STREAM, "::ffff:127.0.0.1", 0) >= 0);
}

static void dual_stack_listener(void) {
  int listener = bind6(SOCK_STREAM, "::", 0);
  listen(listener, 9);
  SHOW(connect6("::1"));
  print_peer(listener);
  SHOW(connect6("::ffff:127.0.0.1"));
  print_peer(listener);
  SHOW(bind6(SOCK_STREAM, "::1", 0));
}

static void ipv6_only_listener(void) {
  listen(bind6(SOCK_STREAM, "::", 1), 9);
  SHOW(connect6("::1"));
  SHOW(connect6("::ffff:127.0.0.1"));
}

static void ipv4_listener(void) {
  struct sockaddr_in address;
  listen(bound(SOCK_STREAM, &address), 9);
  here.sin6_port = address.sin_port;
  SHOW(connect6("::1"));
  SHOW(bind6(SOCK_STREAM, "::1", 0) >= 0);
}

static void datagrams(void) {
  int receiver = bind6(SOCK_DGRAM, "::1", 0), sender = socket(AF_INET6, SOCK_DGRAM, 0);
  struct sockaddr_in6 source;
  SHOW(connect(sender, (void *)&here, sizeof here));
  SHOW(write(sender, "ab", 2));
  SHOW(recvfrom(receiver, buf, 9, 0, (void *)&source, &(socklen_t){sizeof source}));
  print(&source);
  close(receiver);
  write(sender, "ab", 2);
  SHOW(read(sender, buf, 9));
}

static void interface(void) {
  struct ifaddrs *list;
  for (getifaddrs(&list); list; list = list->ifa_next) {
    int is_ipv6 = list->ifa_addr && list->ifa_addr->sa_family == AF_INET6;
    if (is_ipv6 && !strcmp(list->ifa_name, "lo")) print((void *)list->ifa_addr);
  }
}

MAIN(CASE(loopback_listener), CASE(dual_stack_listener), CASE(ipv6_only_listener),
     CASE(ipv4_listener), CASE(datagrams), CASE(interface))
