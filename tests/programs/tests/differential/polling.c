// poll, select and epoll. Most cases run once with a pipe and once with a TCP connection.
#include "common.h"
#include <sys/inotify.h>

static int epoll, in, out;

static void open_channel(int tcp) {
  int ends[2];
  if (tcp) tcp_pair(&ends[0], &ends[1]);
  else pipe(ends);
  in = ends[0], out = ends[1], epoll = epoll_create1(0);
  SET(out, IPPROTO_TCP, TCP_NODELAY, 1);
}

static void send_byte(void) {
  int before = unread(in);
  write(out, "x", 1);
  while (unread(in) == before) nap(1);
}

static int control(int set, int op, int fd, int events) {
  return epoll_ctl(set, op, fd, &(struct epoll_event){events, {.fd = fd}});
}

// Returns the events of the next ready descriptor, or 0.
static int next(int set, int ms) {
  struct epoll_event event = {0};
  return epoll_wait(set, &event, 1, ms) < 0 ? -1 : event.events;
}

static void poll_and_select(void) {
  for (int tcp = 0; tcp < 2; tcp++) {
    open_channel(tcp);
    struct pollfd fds[] = {{in, POLLIN}, {-1, POLLIN}, {99, POLLIN}, {out, POLLOUT}};
    SHOW(poll(fds, 2, 10));
    SHOW(poll(fds, 4, -1));
    for (int i = 0; i < 4; i++) SHOW(fds[i].revents);
    fd_set set;
    FD_ZERO(&set);
    FD_SET(in, &set);
    pid_t child = CHILD(nap(10); write(out, "x", 1));
    SHOW(select(in + 1, &set, NULL, NULL, NULL));
    SHOW(FD_ISSET(in, &set));
    reap(child), close(out);
    ready(in, POLLRDHUP, 9000);
    SHOW(ready(in, POLLIN | POLLRDHUP, 0));
    FD_SET(out, &set);
    SHOW(select(out + 1, &set, NULL, NULL, NULL));
  }
}

static void edge_triggered(void) {
  for (int tcp = 0; tcp < 2; tcp++) {
    open_channel(tcp);
    control(epoll, EPOLL_CTL_ADD, in, EPOLLIN | EPOLLET | EPOLLRDHUP);
    SHOW(next(epoll, 0));
    for (int i = 0; i < 2; i++) {
      send_byte();
      SHOW(next(epoll, 9000));
      SHOW(next(epoll, 10));
    }
    control(epoll, EPOLL_CTL_MOD, in, EPOLLIN | EPOLLET | EPOLLRDHUP);
    SHOW(next(epoll, 0));
    read(in, buf, 9);
    close(out);
    SHOW(next(epoll, 9000));
  }
}

static void one_shot(void) {
  for (int tcp = 0; tcp < 2; tcp++) {
    open_channel(tcp);
    control(epoll, EPOLL_CTL_ADD, in, EPOLLIN | EPOLLONESHOT);
    send_byte();
    SHOW(next(epoll, 9000));
    send_byte();
    SHOW(next(epoll, 0));
    SHOW(control(epoll, EPOLL_CTL_ADD, in, EPOLLIN));
    SHOW(control(epoll, EPOLL_CTL_MOD, in, EPOLLIN));
    SHOW(next(epoll, 0));
    SHOW(next(epoll, 0));
  }
}

static void nested(void) {
  for (int tcp = 0; tcp < 2; tcp++) {
    open_channel(tcp);
    int outer = epoll_create1(0);
    control(epoll, EPOLL_CTL_ADD, in, EPOLLIN);
    SHOW(control(outer, EPOLL_CTL_ADD, epoll, EPOLLIN));
    SHOW(control(epoll, EPOLL_CTL_ADD, outer, EPOLLIN));
    CHILD(nap(10); write(out, "x", 1));
    SHOW(next(outer, 9000));
    SHOW(ready(outer, POLLIN, 0));
    read(in, buf, 1);
    SHOW(next(outer, 0));
  }
}

static void dup_and_close(void) {
  for (int tcp = 0; tcp < 2; tcp++) {
    open_channel(tcp);
    control(epoll, EPOLL_CTL_ADD, in, EPOLLIN);
    send_byte();
    int copy = dup(in);
    close(in);
    SHOW(next(epoll, 9000));
    SHOW(control(epoll, EPOLL_CTL_DEL, in, 0));
    SHOW(control(epoll, EPOLL_CTL_DEL, copy, 0));
    close(copy);
    SHOW(next(epoll, 0));
  }
}

static void *wait_for_event(void *unused) { return (void *)(long)next(epoll, 9000); }

static void registration_wakes_waiter(void) {
  open_channel(0);
  pthread_t waiter = spawn(wait_for_event, 0);
  nap(10);
  control(epoll, EPOLL_CTL_ADD, out, EPOLLOUT);
  SHOW(join(waiter));
  // Level-triggered descriptors take turns.
  control(epoll, EPOLL_CTL_ADD, in, EPOLLIN);
  send_byte();
  for (int i = 0; i < 4; i++) SHOW(next(epoll, 0));
}

static void errors(void) {
  open_channel(0);
  int file = open("file", O_RDWR | O_CREAT, 0644);
  SHOW(ready(file, POLLIN | POLLOUT, 0));
  SHOW(control(epoll, EPOLL_CTL_ADD, file, EPOLLIN));
  SHOW(control(epoll, EPOLL_CTL_ADD, epoll, EPOLLIN));
  SHOW(control(epoll, EPOLL_CTL_MOD, in, EPOLLIN));
  SHOW(control(in, EPOLL_CTL_ADD, out, EPOLLIN));
  SHOW(epoll_wait(epoll, (void *)buf, 0, 0));
  SHOW(read(epoll, buf, 8));
}

static void exclusive(void) {
  for (int tcp = 0; tcp < 2; tcp++) {
    open_channel(tcp);
    int other = epoll_create1(0);
    SHOW(control(epoll, EPOLL_CTL_MOD, in, EPOLLIN | EPOLLEXCLUSIVE));
    SHOW(control(epoll, EPOLL_CTL_ADD, in, EPOLLIN | EPOLLEXCLUSIVE | EPOLLONESHOT));
    SHOW(control(epoll, EPOLL_CTL_ADD, in, EPOLLIN | EPOLLEXCLUSIVE | EPOLLRDHUP));
    SHOW(control(epoll, EPOLL_CTL_ADD, other, EPOLLIN | EPOLLEXCLUSIVE));
    SHOW(control(epoll, EPOLL_CTL_ADD, in, EPOLLIN | EPOLLEXCLUSIVE | EPOLLET));
    SHOW(control(other, EPOLL_CTL_ADD, in, EPOLLIN | EPOLLEXCLUSIVE));
    SHOW(control(epoll, EPOLL_CTL_MOD, in, EPOLLIN));
    send_byte();
    SHOW(next(epoll, 9000));
    SHOW(next(other, 9000));
    SHOW(control(epoll, EPOLL_CTL_DEL, in, EPOLLEXCLUSIVE));
    SHOW(control(epoll, EPOLL_CTL_ADD, in, EPOLLIN));
    SHOW(control(epoll, EPOLL_CTL_MOD, in, EPOLLIN | EPOLLEXCLUSIVE));
    SHOW(control(epoll, EPOLL_CTL_MOD, in, EPOLLOUT));
  }
}

// The two events of a rename have the same cookie, which no other rename has.
static void inotify_renames(void) {
  for (int blocks = 0; blocks < 2; blocks++) {
    int fd = inotify_init1(blocks ? 0 : IN_NONBLOCK), size = 0;
    SHOW(inotify_add_watch(fd, "absent", IN_MOVE));
    SHOW(inotify_add_watch(fd, ".", IN_MOVE));
    close(creat("a", 0644));
    pid_t child = CHILD(nap(10); rename("a", "b"); rename("b", "c"));
    if (!blocks) reap(child);
    struct { int watch; uint32_t mask, cookie, size; char name[16]; } events[4];
    while (size < sizeof events) size += read(fd, (char *)events + size, sizeof events - size);
    for (int i = 0; i < 4; i++) {
      dprintf(1, "%x %s %d %d\n", events[i].mask, events[i].name, events[i].cookie != 0,
              events[i].cookie == events[0].cookie);
    }
    if (!blocks) SHOW(read(fd, buf, 99));
  }
}

MAIN(CASE(poll_and_select), CASE(edge_triggered), CASE(one_shot), CASE(nested),
     CASE(dup_and_close), CASE(registration_wakes_waiter), CASE(errors), CASE(exclusive),
     CASE(inotify_renames))
