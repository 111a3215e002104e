// timerfd, POSIX timers, interval timers and sleeps.
#include "common.h"
#include <limits.h>
#include <sys/timerfd.h>

#define TIMER(first, period) (&(struct itimerspec){*MS(period), *MS(first)})
// Whether at most 100 s remain, and not much less.
#define NEAR_100(time) ((time).tv_sec >= 80 && (time).tv_sec <= 100)

static long expirations(int fd) {
  uint64_t count;
  return read(fd, &count, 8) < 0 ? -1 : count;
}

static void timerfd(void) {
  int fd = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK);
  struct itimerspec old;
  SHOW(expirations(fd));
  timerfd_settime(fd, 0, TIMER(100000, 7000), NULL);
  timerfd_gettime(fd, &old);
  SHOW(NEAR_100(old.it_value));
  timerfd_settime(fd, 0, TIMER(5, 5), &old);
  SHOW(old.it_interval.tv_sec);
  nap(30);
  SHOW(ready(fd, POLLIN | POLLOUT, 0));
  SHOW(read(fd, buf, 4));
  SHOW(expirations(fd) >= 5);
  ready(fd, POLLIN, 9000);
  timerfd_settime(fd, 0, TIMER(0, 0), NULL);
  SHOW(expirations(fd));
  timerfd_settime(fd, TFD_TIMER_ABSTIME, TIMER(1, 0), NULL);
  SHOW(ready(fd, POLLIN, 9000));
  SHOW(expirations(fd));
  SHOW(write(fd, buf, 8));
  SHOW(timerfd_settime(fd, 0, &(struct itimerspec){.it_value = {0, -1}}, NULL));
  SHOW(timerfd_create(99, 0));
}

static void timerfd_across_dup_and_fork(void) {
  int fd = timerfd_create(CLOCK_REALTIME, 0), copy = dup(fd);
  timerfd_settime(fd, 0, TIMER(10, 0), NULL);
  close(fd);
  int file = open("file", O_RDWR | O_CREAT, 0644);
  SHOW(file == fd);
  SHOW(expirations(copy));
  SHOW(lseek(file, 0, SEEK_END));
  SHOW(timerfd_gettime(file, (void *)buf));
  CHILD(nap(10); timerfd_settime(copy, 0, TIMER(5, 0), NULL));
  SHOW(expirations(copy));
  reap(CHILD(fcntl(copy, F_SETFL, O_NONBLOCK)));
  SHOW(expirations(copy));
}

static void posix_timers(void) {
  sigset_t set = block(SIGUSR1);
  struct sigevent event = {.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGUSR1};
  struct itimerspec left;
  siginfo_t info;
  timer_t timer;
  event.sigev_value.sival_int = 42;
  SHOW(timer_create(CLOCK_MONOTONIC, &event, &timer));
  timer_settime(timer, 0, TIMER(100000, 0), NULL);
  timer_gettime(timer, &left);
  SHOW(NEAR_100(left.it_value));
  SHOW(reap(CHILD(_exit(timer_gettime(timer, &left) ? errno : 0))));
  timer_settime(timer, 0, TIMER(5, 5), NULL);
  nap(40);
  SHOW(sigwaitinfo(&set, &info));
  dprintf(1, "code %d, value %d, overrun %d\n", info.si_code, info.si_int, info.si_overrun >= 5);
  SHOW(timer_getoverrun(timer) >= 5);
  SHOW(timer_delete(timer));
  SHOW(timer_delete(timer));
}

static void notify(union sigval value) { write(value.sival_int, "x", 1); }

static void thread_notification(void) {
  int ends[2];
  timer_t timer;
  pipe(ends);
  struct sigevent event = {.sigev_notify = SIGEV_THREAD, .sigev_value = {ends[1]}};
  event.sigev_notify_function = notify;
  timer_create(CLOCK_REALTIME, &event, &timer);
  struct itimerspec at = {.it_value = deadline(CLOCK_REALTIME, 10)};
  SHOW(timer_settime(timer, TIMER_ABSTIME, &at, NULL));
  SHOW(read(ends[0], buf, 9));
}

static void interval_timers(void) {
  struct itimerval left;
  alarm(100);
  getitimer(ITIMER_REAL, &left);
  SHOW(NEAR_100(left.it_value));
  SHOW(reap(CHILD(_exit(alarm(0)))));
  SHOW(alarm(0) >= 80);
  SHOW(alarm(0));
  SHOW(reap(CHILD(ualarm(20000, 0); execlp("sleep", "sleep", "20", NULL))));
  interrupt_every(5);
  while (handled < 3) pause();
  setitimer(ITIMER_REAL, &(struct itimerval){0}, &left);
  SHOW(left.it_interval.tv_usec);
}

static void remainders(void) {
  struct timespec left, end = deadline(CLOCK_MONOTONIC, 20);
  SHOW(clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &end, NULL));
  SHOW(now_ms() >= end.tv_sec * 1000 + end.tv_nsec / 1000000);
  SHOW(nanosleep(&(struct timespec){0, 1000000000}, NULL));
  interrupt_every(10);
  SHOW(nanosleep(MS(100500), &left));
  SHOW(NEAR_100(left));
  SHOW(nanosleep(&(struct timespec){LONG_MAX}, NULL));
  struct timeval timeout = {100, 500000};
  SHOW(select(0, NULL, NULL, NULL, &timeout));
  SHOW(NEAR_100(timeout) && (timeout.tv_sec < 100 || timeout.tv_usec < 500000));
  left.tv_sec = 7, end = deadline(CLOCK_REALTIME, 100000);
  SHOW(clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, &end, &left) == EINTR);
  SHOW(left.tv_sec);
}

MAIN(CASE(timerfd), CASE(timerfd_across_dup_and_fork), CASE(posix_timers),
     CASE(thread_notification), CASE(interval_timers), CASE(remainders))
