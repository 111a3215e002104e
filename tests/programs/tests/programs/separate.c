// Prints what a node observes of resources that the host or other nodes also have.
#include "../differential/common.h"
#include <netdb.h>
#include <sys/file.h>
#include <sys/inotify.h>

static void locks(char *path) {
  int fd = open(path, O_RDONLY);
  struct flock query = {F_WRLCK};
  SHOW(flock(fd, LOCK_EX | LOCK_NB));
  SHOW(fcntl(fd, F_GETLK, &query) ?: query.l_type == F_UNLCK);
  SHOW(fcntl(fd, F_SETLK, &(struct flock){F_RDLCK}));
  SHOW(fcntl(fd, F_OFD_SETLK, &(struct flock){F_RDLCK}));
  SHOW(flock(open("/etc/hosts", O_RDONLY), LOCK_EX | LOCK_NB));
  SHOW(flock(open("/", O_RDONLY), LOCK_EX | LOCK_NB));
}

static void watches(char *path) {
  int fd = inotify_init1(IN_NONBLOCK);
  struct inotify_event *event = (void *)buf;
  inotify_add_watch(fd, path, IN_OPEN), inotify_add_watch(fd, ".", IN_MOVED_TO);
  nap(10), open(path, O_RDONLY), nap(10);
  creat("a", 0644), rename("a", "b");
  read(fd, buf, 999);
  dprintf(1, "%s has cookie %u\n", event->name, event->cookie);
}

static void look_up(char *name, int family) {
  struct addrinfo *found;
  int error = getaddrinfo(name, NULL, &(struct addrinfo){.ai_family = family}, &found);
  dprintf(1, "%s\n", error == EAI_NONAME ? "EAI_NONAME" : error == EAI_AGAIN ? "EAI_AGAIN"
                     : error ? gai_strerror(error)
                     : inet_ntoa(((struct sockaddr_in *)found->ai_addr)->sin_addr));
}

static void names(void) {
  look_up("absent.invalid", AF_UNSPEC), look_up("absent", AF_INET);
  // With a final dot, glibc does not find a name in /etc/hosts, and asks the name server.
  look_up("n1.", AF_UNSPEC);
  int server = socket(AF_INET, SOCK_DGRAM, 0);
  bind(server, (void *)&(struct sockaddr_in){AF_INET, htons(53)}, sizeof(struct sockaddr_in));
  close(server);
  look_up("absent.invalid", AF_UNSPEC);
}

static void privileges(void) {
  int udp = socket(AF_INET, SOCK_DGRAM, 0), local = socket(AF_UNIX, SOCK_STREAM, 0);
  SHOW(SET(udp, SOL_SOCKET, SO_RCVBUFFORCE, 8 << 20) ?: option(udp, SOL_SOCKET, SO_RCVBUF));
  SHOW(SET(udp, SOL_SOCKET, SO_SNDBUFFORCE, INT32_MAX) ?: option(udp, SOL_SOCKET, SO_SNDBUF));
  SHOW(SET(udp, SOL_SOCKET, SO_RCVBUFFORCE, -1) ?: option(udp, SOL_SOCKET, SO_RCVBUF));
  SHOW(SET(local, SOL_SOCKET, SO_SNDBUFFORCE, 9000) ?: option(local, SOL_SOCKET, SO_SNDBUF));
  SHOW(SET(udp, SOL_SOCKET, SO_MARK, 7) ?: option(udp, SOL_SOCKET, SO_MARK));
  SHOW(mlockall(MCL_CURRENT | MCL_FUTURE));
  SHOW(mlockall(MCL_ONFAULT));
  char *large = malloc(16 << 20);
  SHOW(mlock(large, 16 << 20));
  SHOW(mlock(NULL, 1));
}

int main(int argc, char **argv) {
  if (!strcmp(argv[1], "locks")) locks(argv[2]);
  if (!strcmp(argv[1], "watches")) watches(argv[2]);
  if (!strcmp(argv[1], "names")) names();
  if (!strcmp(argv[1], "privileges")) privileges();
  for (;;) pause();
}
