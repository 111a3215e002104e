// File locks, System V IPC and POSIX message queues.
#include "common.h"
#include <mqueue.h>
#include <sys/file.h>
#include <sys/msg.h>
#include <sys/sem.h>
#include <sys/shm.h>

static int open_file(void) { return open("file", O_RDWR | O_CREAT, 0644); }

static int lock(int fd, int command, int type, int byte) {
  return fcntl(fd, command, &(struct flock){type, SEEK_SET, byte, 1});
}

static void flocks(void) {
  int first = open_file(), second = open_file();
  SHOW(flock(first, LOCK_EX));
  SHOW(flock(second, LOCK_SH | LOCK_NB));
  CHILD(nap(20));
  close(first);
  SHOW(flock(second, LOCK_EX));
  interrupt_every(5);
  SHOW(flock(open_file(), LOCK_SH));
}

static void record_locks(void) {
  int fd = open_file();
  SHOW(lock(fd, F_SETLK, F_WRLCK, 0));
  SHOW(reap(CHILD(SHOW(lock(fd, F_SETLK, F_RDLCK, 0)); SHOW(lock(fd, F_SETLK, F_WRLCK, 1)))));
  pid_t child = CHILD(_exit(lock(fd, F_SETLKW, F_WRLCK, 0)));
  nap(10);
  SHOW(waitpid(child, NULL, WNOHANG));
  close(open_file());
  SHOW(reap(child));
  int other = open_file();
  SHOW(lock(other, F_OFD_SETLK, F_WRLCK, 5));
  SHOW(lock(fd, F_OFD_SETLK, F_WRLCK, 5));
  CHILD(nap(10); lock(other, F_OFD_SETLK, F_UNLCK, 5));
  SHOW(lock(fd, F_OFD_SETLKW, F_WRLCK, 5));
}

// Whichever process closes the cycle gets EDEADLK.
static void deadlock(void) {
  int fd = open_file();
  volatile int *locked = shared_page();
  for (int i = 0; i < 2; i++) {
    CHILD(lock(fd, F_SETLK, F_WRLCK, i); locked[i] = 1; while (!locked[1 - i]) nap(1);
          _exit(lock(fd, F_SETLKW, F_WRLCK, 1 - i) ? errno : 0));
  }
  SHOW(reap(-1) + reap(-1));
}

// As a node, the program shares its executable with the host, so the tracer manages these locks.
static int open_self(void) { return open("/proc/self/exe", O_RDONLY); }

static void flocks_on_host_file(void) {
  int first = open_self(), second = open_self(), copy = dup(first);
  SHOW(flock(first, 0));
  SHOW(reap(CHILD(_exit(flock(first, LOCK_EX)))));
  SHOW(flock(copy, LOCK_EX | LOCK_NB));
  SHOW(flock(second, LOCK_SH | LOCK_NB));
  SHOW(lock(second, F_OFD_SETLK, F_RDLCK, 0));
  close(first);
  SHOW(flock(second, LOCK_SH | LOCK_NB));
  SHOW(flock(copy, LOCK_SH));
  SHOW(flock(second, LOCK_SH | LOCK_NB));
  SHOW(flock(second, LOCK_EX | LOCK_NB));
  SHOW(flock(copy, LOCK_EX | LOCK_NB));
  pid_t child = CHILD(nap(20));
  close(copy);
  SHOW(flock(second, LOCK_EX));
  reap(child);
  SHOW(flock(second, LOCK_UN));
  SHOW(flock(open_self(), LOCK_EX | LOCK_NB));
}

// Prints the lock that prevents a write lock on one byte.
static void show_holder(int fd, int byte) {
  struct flock query = {F_WRLCK, SEEK_SET, byte, 1};
  fcntl(fd, F_OFD_GETLK, &query);
  dprintf(1, "byte %d: type %d, %ld + %ld, pid %d\n", byte, query.l_type, query.l_start,
          query.l_len, query.l_pid == getpid() ? 1 : query.l_pid);
}

static void record_locks_on_host_file(void) {
  int fd = open_self(), other = open_self();
  SHOW(lock(fd, F_SETLK, F_WRLCK, 0));
  SHOW(lock(fd, F_SETLK, F_RDLCK, -1));
  SHOW(lock(fd, F_SETLK, 9, 0));
  SHOW(fcntl(fd, F_SETLK, &(struct flock){F_RDLCK, SEEK_SET, INT64_MAX, 2}));
  lseek(fd, 10, SEEK_SET);
  SHOW(fcntl(fd, F_SETLK, &(struct flock){F_RDLCK, SEEK_CUR, 0, -4}));
  SHOW(fcntl(fd, F_SETLKW, &(struct flock){F_RDLCK, SEEK_SET, 10, 0}));
  SHOW(lock(fd, F_SETLK, F_UNLCK, 12));
  SHOW(lock(fd, F_OFD_SETLK, F_RDLCK, 2));
  int bytes[] = {2, 5, 6, 12, 13};
  for (int i = 0; i < 5; i++) show_holder(other, bytes[i]);
  struct flock own = {F_WRLCK, SEEK_SET, 6, 1};
  SHOW(fcntl(other, F_GETLK, &own) ?: own.l_type);
  close(open_self());
  SHOW(reap(CHILD(_exit(lock(fd, F_SETLK, F_RDLCK, 6)))));
  show_holder(other, 6), show_holder(other, 2);
  close(fd);
  show_holder(other, 2);
}

static int add(int id, int amount, int flags) {
  return semop(id, &(struct sembuf){0, amount, flags}, 1);
}

static void semaphores(void) {
  int id = semget(IPC_PRIVATE, 1, 0600);
  SHOW(add(id, -1, IPC_NOWAIT));
  SHOW(semtimedop(id, &(struct sembuf){0, -1}, 1, MS(10)));
  CHILD(nap(10); add(id, 1, 0); nap(10); add(id, 2, 0));
  SHOW(add(id, -2, 0));
  SHOW(semctl(id, 0, GETVAL));
  CHILD(add(id, -1, SEM_UNDO); nap(10));
  while (wait(NULL) > 0) continue;
  SHOW(semctl(id, 0, GETVAL));
  pid_t child = CHILD(_exit(add(id, -5, 0) ? errno : 0));
  for (int i = 0; i < 5000 && semctl(id, 0, GETNCNT) < 1; i++) nap(1);
  SHOW(semctl(id, 0, GETNCNT));
  semctl(id, 0, IPC_RMID);
  SHOW(reap(child));
}

static void messages_and_memory(void) {
  struct { long type; char text[8]; } message = {1, "one"};
  int id = msgget(IPC_PRIVATE, 0600);
  SHOW(msgrcv(id, &message, 8, 0, IPC_NOWAIT));
  CHILD(nap(10); msgsnd(id, &message, 3, 0); nap(10); message.type = 2; msgsnd(id, &message, 5, 0));
  SHOW(msgrcv(id, &message, 8, 2, 0));
  SHOW(msgrcv(id, &message, 1, 0, 0));
  SHOW(msgrcv(id, &message, 8, 0, 0));
  msgctl(id, IPC_RMID, NULL);
  id = shmget(IPC_PRIVATE, 4096, 0600);
  int *memory = shmat(id, NULL, 0);
  shmctl(id, IPC_RMID, NULL);
  reap(CHILD(*memory = 7));
  SHOW(*memory);
}

static void posix_queues(void) {
  char name[64];
  unsigned priority;
  sprintf(name, "/squall-test-%d", getpid());
  struct mq_attr size = {.mq_maxmsg = 2, .mq_msgsize = 8};
  mqd_t queue = mq_open(name, O_RDWR | O_CREAT | O_EXCL, 0600, &size);
  SHOW(mq_unlink(name));
  struct timespec end = deadline(CLOCK_REALTIME, 10);
  SHOW(mq_timedreceive(queue, buf, 8, NULL, &end));
  mq_send(queue, "a", 1, 1), mq_send(queue, "bb", 2, 5);
  SHOW(ready(queue, POLLIN | POLLOUT, 0));
  SHOW(mq_timedsend(queue, "c", 1, 0, &end));
  pid_t child = CHILD(_exit(mq_send(queue, "ccc", 3, 0)));
  nap(10);
  for (int i = 0; i < 3; i++) {
    SHOW(mq_receive(queue, buf, 8, &priority));
    SHOW(priority);
  }
  SHOW(reap(child));
}

MAIN(CASE(flocks), CASE(record_locks), CASE(deadlock), CASE(flocks_on_host_file),
     CASE(record_locks_on_host_file), CASE(semaphores), CASE(messages_and_memory), CASE(posix_queues))
