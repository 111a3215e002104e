// Signal waits, masks, restarts, delivery to threads, and job control.
#include "common.h"
#include <sys/select.h>
#include <sys/signalfd.h>

static int ends[2];
static volatile pid_t receiver;

static void *wait_for_usr1(void *unused) {
  sigset_t set = block(SIGUSR1);
  int number;
  sigwait(&set, &number);
  return (void *)(long)number;
}

static void waits(void) {
  sigset_t set = block(SIGUSR1), queued = block(SIGRTMIN);
  pthread_t waiter = spawn(wait_for_usr1, 0);
  nap(10);
  kill(getpid(), SIGUSR1);
  SHOW(join(waiter));
  long start = now_ms();
  SHOW(sigtimedwait(&set, NULL, MS(20)));
  SHOW(now_ms() - start >= 20);
  raise(SIGUSR1), raise(SIGUSR1);
  SHOW(sigtimedwait(&set, NULL, MS(0)));
  SHOW(sigtimedwait(&set, NULL, MS(0)));
  siginfo_t info;
  pid_t child = CHILD(nap(10); for (int i = 1; i < 4; i++) {
    sigqueue(getppid(), SIGRTMIN, (union sigval){i});
  });
  for (int i = 0; i < 3; i++) {
    sigwaitinfo(&queued, &info);
    dprintf(1, "value %d, code %d, sender %d\n", info.si_int, info.si_code, info.si_pid == child);
  }
  interrupt_every(10);
  SHOW(sigwaitinfo(&set, NULL));
}

static void masked_wait_restarts_after_a_stop(void) {
  sigset_t mask = block(SIGUSR1);
  int link[2];
  pipe(link);
  struct pollfd entry = {link[0], POLLIN};
  pid_t child = CHILD(ppoll(&entry, 1, MS(9000), &mask); _exit(entry.revents));
  nap(10);
  kill(child, SIGSTOP);
  waitpid(child, NULL, WUNTRACED);
  kill(child, SIGCONT);
  write(link[1], "x", 1);
  SHOW(reap(child));
}

static void temporary_masks(void) {
  sigset_t none, current;
  sigemptyset(&none);
  handle(SIGUSR1, count_signal, SA_RESTART);
  block(SIGUSR1);
  int epoll = epoll_create1(0);
  for (int late = 0; late < 2; late++) {
    for (int call = 0; call < 4; call++) {
      if (late) CHILD(nap(10); kill(getppid(), SIGUSR1));
      else raise(SIGUSR1);
      if (call == 0) SHOW(ppoll(NULL, 0, MS(9000), &none));
      if (call == 1) SHOW(pselect(0, NULL, NULL, NULL, MS(9000), &none));
      if (call == 2) SHOW(epoll_pwait(epoll, (void *)buf, 1, 9000, &none));
      if (call == 3) SHOW(sigsuspend(&none));
      sigprocmask(SIG_BLOCK, NULL, &current);
      dprintf(1, "handled %d, blocked %d\n", handled, sigismember(&current, SIGUSR1));
    }
  }
  raise(SIGUSR1);
  SHOW(ppoll(NULL, 0, MS(10), &current));
  SHOW(handled);
}

static void write_on_third(int number) {
  if (++handled == 3) write(ends[1], "x", 1);
}

static void restarts(void) {
  socketpair(AF_UNIX, SOCK_STREAM, 0, ends);
  interrupt_every(5);
  SHOW(read(ends[0], buf, 1));
  handle(SIGALRM, write_on_third, SA_RESTART);
  handled = 0;
  SHOW(read(ends[0], buf, 1));
  SHOW(poll(NULL, 0, 9000));
  SHOW(nanosleep(MS(9000), NULL));
  set_timeout(ends[0], SO_RCVTIMEO, 900);
  SHOW(read(ends[0], buf, 1));
  SHOW(reap(CHILD(nap(30); _exit(4))));
  signal(SIGALRM, SIG_IGN);
  SHOW(poll(NULL, 0, 30));
}

static void record_receiver(int number) { receiver = gettid(); }

static void *idle(void *unused) {
  for (;;) pause();
}

static void main_thread_preference(void) {
  handle(SIGUSR1, record_receiver, 0);
  pthread_t other = spawn(idle, 0);
  nap(10);
  for (int round = 0; round < 3; round++) {
    receiver = 0;
    if (round == 2) block(SIGUSR1);
    if (round == 1) pthread_kill(other, SIGUSR1);
    else kill(getpid(), SIGUSR1);
    while (!receiver) nap(1);
    SHOW(receiver == getpid());
  }
}

static void signalfd_in_epoll(void) {
  sigset_t set = block(SIGUSR1);
  int fd = signalfd(-1, &set, SFD_NONBLOCK), epoll = epoll_create1(0);
  struct signalfd_siginfo info;
  epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &(struct epoll_event){EPOLLIN});
  SHOW(read(fd, &info, sizeof info));
  pid_t child = CHILD(nap(10); kill(getppid(), SIGUSR1));
  SHOW(epoll_wait(epoll, (void *)buf, 1, 9000));
  SHOW(read(fd, &info, 1));
  SHOW(read(fd, &info, sizeof info));
  dprintf(1, "signal %d, sender %d\n", info.ssi_signo, info.ssi_pid == child);
  SHOW(epoll_wait(epoll, (void *)buf, 1, 0));
  set = block(SIGUSR2);
  SHOW(signalfd(fd, &set, 0) == fd);
  raise(SIGUSR1);
  SHOW(ready(fd, POLLIN, 0));
  raise(SIGUSR2);
  SHOW(ready(fd, POLLIN, 0));
}

static void *tick(void *counter) {
  for (;; nap(1)) ++*(volatile int *)counter;
}

static void stop_and_continue(void) {
  volatile int *ticks = shared_page();
  pid_t child = CHILD(spawn(tick, (long)ticks); tick((void *)(ticks + 1)));
  int status;
  while (!ticks[0] || !ticks[1]) nap(1);
  kill(child, SIGSTOP);
  waitpid(child, &status, WUNTRACED);
  SHOW(WIFSTOPPED(status) ? WSTOPSIG(status) : 0);
  ticks[0] = ticks[1] = 0;
  nap(30);
  SHOW(ticks[0] + ticks[1]);
  kill(child, SIGCONT);
  waitpid(child, &status, WCONTINUED);
  SHOW(WIFCONTINUED(status));
  while (!ticks[0] || !ticks[1]) nap(1);
  kill(child, SIGSTOP);
  waitpid(child, &status, WUNTRACED);
  kill(child, SIGKILL);
  SHOW(reap(child));
}

static void stop_interrupts_epoll(void) {
  struct epoll_event event;
  int status;
  pid_t child = CHILD(SHOW(epoll_wait(epoll_create1(0), &event, 1, -1)));
  // Repeats, in case the child had not begun to wait.
  do {
    nap(20);
    kill(child, SIGSTOP);
    waitpid(child, &status, WUNTRACED);
    kill(child, SIGCONT);
  } while (WIFSTOPPED(status));
}

static void sigpipe(void) {
  pipe(ends);
  close(ends[0]);
  SHOW(reap(CHILD(write(ends[1], "x", 1))));
  handle(SIGPIPE, count_signal, 0);
  SHOW(write(ends[1], "x", 1));
  tcp_pair(&ends[0], &ends[1]);
  shutdown(ends[0], SHUT_WR);
  SHOW(send(ends[0], "x", 1, MSG_NOSIGNAL));
  SHOW(handled);
  SHOW(write(ends[0], "x", 1));
  SHOW(handled);
}

static void sigchld(void) {
  sigset_t set = block(SIGCHLD);
  siginfo_t info;
  pid_t child = CHILD(nap(10); _exit(7));
  SHOW(sigwaitinfo(&set, &info));
  dprintf(1, "code %d, status %d, child %d\n", info.si_code, info.si_status, info.si_pid == child);
  SHOW(reap(child));
  signal(SIGCHLD, SIG_IGN);
  CHILD(nap(10));
  SHOW(wait(NULL));
}

MAIN(CASE(masked_wait_restarts_after_a_stop),
     CASE(waits), CASE(temporary_masks), CASE(restarts), CASE(main_thread_preference),
     CASE(signalfd_in_epoll), CASE(stop_and_continue), CASE(stop_interrupts_epoll),
     CASE(sigpipe), CASE(sigchld))
