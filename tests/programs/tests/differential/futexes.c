// Futex operations, directly and through pthread mutexes.
#include "common.h"
#include <linux/futex.h>

static int word, other;

static long futex(int *first, int op, int value, void *timeout, int *second, int third) {
  return syscall(SYS_futex, first, op, value, timeout, second, third);
}

static long wake(int *address, int count) { return futex(address, FUTEX_WAKE, count, 0, 0, 0); }

// Requeueing a futex to itself counts its waiters without waking them.
static void await_waiters(int *address, int count) {
  while (futex(address, FUTEX_REQUEUE, 0, (void *)99, address, 0) < count) nap(1);
}

static void *wait_on_word(void *bits) {
  return (void *)futex(&word, FUTEX_WAIT_BITSET, 0, NULL, NULL, (long)bits);
}

static void *wait_on_other(void *unused) { return (void *)futex(&other, FUTEX_WAIT, 0, 0, 0, 0); }

static void timeouts_and_errors(void) {
  SHOW(futex(&word, FUTEX_WAIT, 1, NULL, NULL, 0));
  long start = now_ms();
  SHOW(futex(&word, FUTEX_WAIT, 0, MS(20), NULL, 0));
  SHOW(now_ms() - start >= 20);
  struct timespec end = deadline(CLOCK_REALTIME, 10);
  SHOW(futex(&word, FUTEX_WAIT_BITSET | FUTEX_CLOCK_REALTIME, 0, &end, NULL, -1));
  SHOW(futex(&word, FUTEX_WAIT_BITSET, 0, NULL, NULL, 0));
  SHOW(futex((int *)((char *)&word + 1), FUTEX_WAIT, 0, NULL, NULL, 0));
  SHOW(futex(NULL, FUTEX_WAIT, 0, NULL, NULL, 0));
  SHOW(wake(&word, 1));
  interrupt_every(5);
  SHOW(futex(&word, FUTEX_WAIT, 0, NULL, NULL, 0));
}

static long wait_briefly(void) {
  return futex(&word, FUTEX_WAIT, 0, &(struct timespec){0, 50000}, NULL, 0);
}

static void *poll_word(void *unused) {
  while (wait_briefly()) {}
  return NULL;
}

// Repeated short waits may expire late, but never early, and a wake still ends them.
static void repeated_short_waits(void) {
  long start = now_ms(), timeouts = 0;
  for (int i = 0; i < 200; i++) timeouts += wait_briefly() == -1 && errno == ETIMEDOUT;
  SHOW(timeouts);
  SHOW(now_ms() - start >= 10);
  pthread_t thread = spawn(poll_word, 0);
  do nap(5);
  while (!wake(&word, 1));
  SHOW(join(thread));
}

static void bitsets(void) {
  pthread_t threads[3];
  for (int i = 0; i < 3; i++) {
    threads[i] = spawn(wait_on_word, 1 << i);
    await_waiters(&word, i + 1);
  }
  SHOW(futex(&word, FUTEX_WAKE_BITSET, 9, NULL, NULL, 8));
  SHOW(futex(&word, FUTEX_WAKE_BITSET, 9, NULL, NULL, 2));
  SHOW(join(threads[1]));
  SHOW(wake(&word, 1));
  SHOW(join(threads[0]));
  SHOW(wake(&word, 9));
  SHOW(join(threads[2]));
}

static void requeue(void) {
  for (int i = 0; i < 4; i++) spawn(wait_on_word, -1);
  await_waiters(&word, 4);
  SHOW(futex(&word, FUTEX_CMP_REQUEUE, 1, (void *)2, &other, 5));
  SHOW(futex(&word, FUTEX_CMP_REQUEUE, 1, (void *)2, &other, 0));
  SHOW(wake(&other, 9));
  SHOW(wake(&word, 9));
}

static void wake_op(void) {
  spawn(wait_on_word, -1), spawn(wait_on_other, 0);
  await_waiters(&word, 1), await_waiters(&other, 1);
  int add_if_five = FUTEX_OP(FUTEX_OP_ADD, 5, FUTEX_OP_CMP_EQ, 5);
  for (int i = 0; i < 2; i++) {
    SHOW(futex(&word, FUTEX_WAKE_OP, 1, (void *)1, &other, add_if_five));
    SHOW(other);
  }
}

static void *lock_pi(void *unused) {
  SHOW(futex(&word, FUTEX_TRYLOCK_PI, 0, NULL, NULL, 0));
  SHOW(futex(&word, FUTEX_UNLOCK_PI, 0, NULL, NULL, 0));
  struct timespec end = deadline(CLOCK_REALTIME, 10);
  SHOW(futex(&word, FUTEX_LOCK_PI, 0, &end, NULL, 0));
  __atomic_store_n(&other, 1, __ATOMIC_SEQ_CST);
  SHOW(futex(&word, FUTEX_LOCK_PI, 0, NULL, NULL, 0));
  SHOW((word & FUTEX_TID_MASK) == gettid());
  return (void *)futex(&word, FUTEX_UNLOCK_PI, 0, NULL, NULL, 0);
}

static void priority_inheritance(void) {
  SHOW(futex(&word, FUTEX_LOCK_PI, 0, NULL, NULL, 0));
  SHOW(futex(&word, FUTEX_LOCK_PI, 0, NULL, NULL, 0));
  pthread_t thread = spawn(lock_pi, 0);
  while (!__atomic_load_n(&other, __ATOMIC_SEQ_CST)) nap(1);
  nap(10);
  futex(&word, FUTEX_UNLOCK_PI, 0, NULL, NULL, 0);
  SHOW(join(thread));
  SHOW(word);
}

static void *die_holding(void *mutex) {
  pthread_mutex_lock(mutex);
  ((volatile int *)mutex)[100] = 1;
  nap(10);
  return NULL;
}

static void robust(void) {
  for (int variant = 0; variant < 4; variant++) {
    pthread_mutex_t *mutex = shared_page();
    pthread_mutexattr_t attributes;
    pthread_mutexattr_init(&attributes);
    pthread_mutexattr_setrobust(&attributes, PTHREAD_MUTEX_ROBUST);
    pthread_mutexattr_setpshared(&attributes, PTHREAD_PROCESS_SHARED);
    if (variant & 2) pthread_mutexattr_setprotocol(&attributes, PTHREAD_PRIO_INHERIT);
    pthread_mutex_init(mutex, &attributes);
    if (variant & 1) CHILD(die_holding(mutex); raise(SIGKILL));
    else spawn(die_holding, (long)mutex);
    while (!((volatile int *)mutex)[100]) nap(1);
    SHOW(pthread_mutex_lock(mutex) == EOWNERDEAD);
    SHOW(pthread_mutex_consistent(mutex));
    SHOW(pthread_mutex_unlock(mutex));
  }
}

static void between_processes(void) {
  int fd = open("file", O_RDWR | O_CREAT, 0644);
  ftruncate(fd, 8192);
  int *both = mmap(NULL, 8192, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  int *second = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 4096);
  int *anonymous = shared_page();
  pid_t child = CHILD(futex(second, FUTEX_WAIT, 0, 0, 0, 0);
                      futex(anonymous, FUTEX_WAIT, 0, 0, 0, 0);
                      _exit(futex(&word, FUTEX_WAIT, 0, MS(30), 0, 0) ? errno : 0));
  await_waiters(second, 1);
  SHOW(wake(both, 1));
  SHOW(futex(second, FUTEX_WAKE_PRIVATE, 1, 0, 0, 0));
  SHOW(wake(both + 1024, 1));
  await_waiters(anonymous, 1);
  SHOW(wake(anonymous, 1));
  nap(10);
  SHOW(wake(&word, 1));
  SHOW(reap(child));
}

MAIN(CASE(timeouts_and_errors), CASE(bitsets), CASE(requeue), CASE(wake_op),
     CASE(priority_inheritance), CASE(robust), CASE(between_processes),
     CASE(repeated_short_waits))
