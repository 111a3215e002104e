// Pipes, FIFOs, eventfds and Unix sockets.
#include "common.h"
#include <sys/eventfd.h>
#include <sys/sendfile.h>
#include <sys/uio.h>
#include <sys/un.h>

static int ends[2];

static void partial_transfers(void) {
  pipe(ends);
  int size = fcntl(ends[1], F_SETPIPE_SZ, 8192);
  pid_t child = CHILD(close(ends[1]); _exit(drain(ends[0]) != 300000));
  SHOW(writev(ends[1], (struct iovec[]){{buf, 100000}, {buf, 200000}}, 2));
  close(ends[1]);
  SHOW(reap(child));
  pipe2(ends, O_NONBLOCK);
  fcntl(ends[1], F_SETPIPE_SZ, size);
  SHOW(read(ends[0], buf, 1));
  SHOW(write(ends[1], buf, 10000));
  SHOW(write(ends[1], buf, 1));
  SHOW(read(ends[0], buf, 10000));
  fcntl(ends[1], F_SETFL, 0);
  interrupt_every(10);
  SHOW(write(ends[1], buf, 10000));
  SHOW(write(ends[1], buf, 10000));
}

static void *read_byte(void *unused) { return (void *)read(ends[0], &(char){0}, 1); }

static void several_waiters(void) {
  pthread_t threads[4];
  long total = 0;
  pipe(ends);
  for (int i = 0; i < 4; i++) threads[i] = spawn(read_byte, 0);
  nap(10);
  write(ends[1], "abc", 3);
  close(ends[1]);
  for (int i = 0; i < 4; i++) total += join(threads[i]);
  SHOW(total);
}

static void fifos(void) {
  mkfifo("fifo", 0600);
  SHOW(open("fifo", O_WRONLY | O_NONBLOCK));
  pid_t child = CHILD(nap(10); write(open("fifo", O_WRONLY), "abc", 3));
  int fd = open("fifo", O_RDONLY);
  SHOW(drain(fd));
  SHOW(ready(fd, POLLIN, 0));
  close(fd), reap(child);
  child = CHILD(nap(10); _exit(drain(open("fifo", O_RDONLY))));
  SHOW(write(fd = open("fifo", O_WRONLY), "ab", 2));
  close(fd);
  SHOW(reap(child));
  interrupt_every(5);
  SHOW(open("fifo", O_RDONLY));
}

static void eventfds(void) {
  int fd = eventfd(0, EFD_SEMAPHORE);
  eventfd_t value;
  CHILD(nap(10); eventfd_write(fd, 2));
  for (int i = 0; i < 2; i++) SHOW(eventfd_read(fd, &value) + value);
  SHOW(ready(fd, POLLIN | POLLOUT, 0));
}

static void unix_streams(void) {
  struct sockaddr_un address = {AF_UNIX, "socket"};
  int listener = socket(AF_UNIX, SOCK_STREAM, 0), client = socket(AF_UNIX, SOCK_STREAM, 0);
  SHOW(connect(client, (void *)&address, sizeof address));
  bind(listener, (void *)&address, sizeof address);
  SHOW(connect(client, (void *)&address, sizeof address));
  listen(listener, 1);
  CHILD(nap(10); connect(client, (void *)&address, sizeof address); write(client, buf, sizeof buf));
  close(client);
  int server = accept(listener, NULL, NULL);
  SHOW(recv(server, buf, 1, MSG_PEEK));
  SHOW(recv(server, buf, sizeof buf - 5, MSG_WAITALL));
  SHOW(recv(server, buf, 100, MSG_WAITALL));
  set_timeout(listener, SO_RCVTIMEO, 10);
  SHOW(accept(listener, NULL, NULL));
}

static void timeouts_and_datagrams(void) {
  socketpair(AF_UNIX, SOCK_STREAM, 0, ends);
  set_timeout(ends[0], SO_RCVTIMEO, 20), set_timeout(ends[0], SO_SNDTIMEO, 10);
  SHOW(read(dup(ends[0]), buf, 1));
  SET(ends[0], SOL_SOCKET, SO_SNDBUF, 8192);
  long sent = write(ends[0], buf, sizeof buf);
  SHOW(sent > 0 && sent < sizeof buf);
  SHOW(write(ends[0], buf, sizeof buf));
  socketpair(AF_UNIX, SOCK_SEQPACKET, 0, ends);
  CHILD(nap(10); write(ends[1], "abcd", 4); write(ends[1], "ef", 2));
  SHOW(recv(ends[0], buf, 1, MSG_TRUNC));
  SHOW(recv(ends[0], buf, 9, 0));
  SHOW(recv(ends[0], buf, 9, MSG_DONTWAIT));
}

static void passing_tcp_socket(void) {
  struct { struct cmsghdr header; int fd; } control = {
      {CMSG_LEN(sizeof(int)), SOL_SOCKET, SCM_RIGHTS}};
  struct msghdr message = {NULL, 0, &(struct iovec){buf, 1}, 1, &control, sizeof control};
  int client, server;
  socketpair(AF_UNIX, SOCK_STREAM, 0, ends);
  pid_t child = CHILD(read(ends[0], buf, 1); recvmsg(ends[0], &message, 0);
                      write(control.fd, "hello", 5);
                      _exit(option(control.fd, SOL_SOCKET, SO_DOMAIN)));
  tcp_pair(&client, &server);
  control.fd = server;
  // The socket is in flight, and no process has it open, until the child reads past the first byte.
  kill(child, SIGSTOP), waitpid(child, NULL, WUNTRACED);
  write(ends[1], "x", 1);
  SHOW(sendmsg(ends[1], &message, 0));
  close(server);
  SHOW(ready(client, POLLIN, 10));
  kill(child, SIGCONT);
  SHOW(drain(client));
  SHOW(reap(child));
}

static void splice_and_sendfile(void) {
  int file = open("file", O_RDWR | O_CREAT, 0644), client, server;
  off_t offset = 100;
  write(file, buf, 5000);
  pipe(ends);
  tcp_pair(&client, &server);
  SHOW(sendfile(client, file, &offset, 9000));
  SHOW(offset);
  SHOW(recv(server, buf, 4900, MSG_WAITALL));
  SHOW(splice(ends[0], NULL, file, NULL, 9, SPLICE_F_NONBLOCK));
  CHILD(nap(10); write(ends[1], "abc", 3));
  SHOW(splice(ends[0], NULL, client, NULL, 9, 0));
  SHOW(splice(server, NULL, ends[1], NULL, 9, 0));
  SHOW(splice(ends[0], NULL, file, NULL, 9, 0));
  SHOW(pread(file, buf, 9, 5000) == 3 && !memcmp(buf, "abc", 3));
}

MAIN(CASE(partial_transfers), CASE(several_waiters), CASE(fifos), CASE(eventfds),
     CASE(unix_streams), CASE(timeouts_and_datagrams), CASE(passing_tcp_socket),
     CASE(splice_and_sendfile))
