// Creating, replacing and waiting for processes.
#include "common.h"
#include <spawn.h>
#include <sys/prctl.h>
#include <sys/resource.h>

static void fork_and_vfork(void) {
  static volatile int value;
  SHOW(reap(CHILD(value = 1; _exit(3))));
  SHOW(value);
  pid_t child = vfork();
  if (!child) {
    nap(10);
    value = 2;
    _exit(4);
  }
  SHOW(value);
  SHOW(reap(child));
  char *words[] = {"sh", "-c", "exit 5", NULL};
  SHOW(posix_spawn(&child, "/bin/sh", NULL, NULL, words, environ));
  SHOW(reap(child));
  SHOW(posix_spawn(&child, "./missing", NULL, NULL, words, environ));
}

static void *exec_shell(void *unused) {
  sprintf(buf, "test $$ = %d && exit 6", getpid());
  execl("/bin/sh", "sh", "-c", buf, NULL);
}

static void *outlive(void *main_thread) {
  join((pthread_t)main_thread);
  nap(10);
  dprintf(1, "the main thread has exited\n");
  exit(8);
}

static void *exit_process(void *unused) {
  nap(10);
  _exit(9);
}

static void *exec_sleep(void *unused) {
  nap(10);
  execlp("sleep", "sleep", "0.1", NULL);
}

// The vfork child exits after its parent thread has been replaced by the new program.
static void exec_during_vfork(void) {
  SHOW(reap(CHILD(spawn(exec_sleep, 0); if (!vfork()) { nap(50); _exit(0); } pause())));
}

static void threads(void) {
  SHOW(reap(CHILD(spawn(exec_shell, 0); pause())));
  SHOW(reap(CHILD(spawn(outlive, pthread_self()); pthread_exit(NULL))));
  SHOW(reap(CHILD(spawn(exit_process, 0); pause())));
}

static void close_on_exec(void) {
  int client, server;
  tcp_pair(&client, &server);
  fcntl(client, F_SETFD, FD_CLOEXEC);
  pid_t child = CHILD(dup2(client, 9); execlp("sh", "sh", "-c", "echo hi >&9", NULL));
  pid_t sleeper = CHILD(execlp("sleep", "sleep", "20", NULL));
  close(client);
  SHOW(drain(server));
  SHOW(reap(child));
  kill(sleeper, SIGTERM);
  SHOW(reap(sleeper));
}

static void wait_variants(void) {
  siginfo_t info = {0};
  int status;
  SHOW(wait(NULL));
  pid_t child = CHILD(pause());
  setpgid(child, child);
  SHOW(waitpid(child, NULL, WNOHANG));
  SHOW(waitid(P_ALL, 0, &info, WEXITED | WNOHANG));
  SHOW(info.si_pid);
  SHOW(waitpid(0, NULL, 0));
  kill(-child, SIGTERM);
  SHOW(waitid(P_PGID, child, &info, WEXITED | WNOWAIT));
  dprintf(1, "code %d, status %d\n", info.si_code, info.si_status);
  SHOW(kill(child, 0));
  SHOW(wait4(-child, &status, 0, &(struct rusage){0}) == child);
  SHOW(status);
  SHOW(waitid(P_ALL, 0, &info, 0));
  child = CHILD(pause());
  interrupt_every(5);
  SHOW(waitpid(child, NULL, 0));
  kill(child, SIGKILL);
}

static void pidfd(void) {
  siginfo_t info;
  int fd = syscall(SYS_pidfd_open, CHILD(pause()), 0);
  SHOW(ready(fd, POLLIN, 10));
  SHOW(syscall(SYS_pidfd_send_signal, fd, SIGTERM, NULL, 0));
  SHOW(ready(fd, POLLIN, 9000));
  SHOW(waitid(3 /* P_PIDFD */, fd, &info, WEXITED));
  SHOW(info.si_status);
  SHOW(syscall(SYS_pidfd_send_signal, fd, SIGTERM, NULL, 0));
}

static void orphans(void) {
  int ends[2];
  pipe(ends);
  SHOW(reap(CHILD(CHILD(nap(20); write(ends[1], "orphan", 6)))));
  close(ends[1]);
  SHOW(drain(ends[0]));
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  pid_t self = getpid();
  SHOW(reap(CHILD(CHILD(while (getppid() != self) nap(1); _exit(2)))));
  SHOW(reap(-1));
  pipe(ends);
  SHOW(reap(CHILD(CHILD(prctl(PR_SET_PDEATHSIG, SIGTERM); write(ends[1], "x", 1); pause());
                  read(ends[0], buf, 1))));
  SHOW(reap(-1));
}

MAIN(CASE(fork_and_vfork), CASE(exec_during_vfork), CASE(threads), CASE(close_on_exec),
     CASE(wait_variants), CASE(pidfd), CASE(orphans))
