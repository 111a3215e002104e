// File metadata, times, links, mappings and AIO.
#include "common.h"
#include <dirent.h>
#include <linux/aio_abi.h>
#include <sys/eventfd.h>

static struct stat info(const char *path) {
  struct stat status = {0};
  lstat(path, &status);
  return status;
}

static long ms(struct timespec time) { return time.tv_sec * 1000 + time.tv_nsec / 1000000; }
static int create(const char *path) { return open(path, O_RDWR | O_CREAT | O_EXCL, 0666); }

static void sizes_and_identity(void) {
  int fd = create("file");
  struct stat status;
  struct statx extended;
  SHOW(create("file"));
  SHOW(pwrite(fd, "abc", 3, 10000));
  fstat(fd, &status);
  statx(AT_FDCWD, "file", 0, STATX_BASIC_STATS, &extended);
  dprintf(1, "mode %o, size %ld\n", status.st_mode, status.st_size);
  SHOW(status.st_ino == info("file").st_ino && status.st_ino == extended.stx_ino);
  SHOW(status.st_mtim.tv_nsec == extended.stx_mtime.tv_nsec);
  SHOW(status.st_dev == info(".").st_dev && status.st_uid == geteuid());
  DIR *dir = opendir(".");
  for (struct dirent *entry; (entry = readdir(dir));) {
    if (!strcmp(entry->d_name, "file")) SHOW(entry->d_ino == status.st_ino);
  }
  SHOW(write(open("file", O_WRONLY | O_APPEND | O_DSYNC), "d", 1));
  SHOW(info("file").st_size);
  SHOW(posix_fallocate(fd, 0, 20000));
  SHOW(info("file").st_size);
  SHOW(copy_file_range(fd, NULL, create("copy"), NULL, 100, 0));
  close(open("file", O_WRONLY | O_TRUNC));
  SHOW(info("file").st_size);
}

static void times(void) {
  int fd = create("file");
  long created = ms(info("file").st_mtim), dir = ms(info(".").st_mtim);
  SHOW(labs(ms(deadline(CLOCK_REALTIME, 0)) - created) < 20000);
  nap(30);
  SHOW(ms(info("file").st_mtim) == created);
  fchmod(fd, 0600);
  SHOW(ms(info("file").st_mtim) == created && ms(info("file").st_ctim) > created);
  write(fd, "x", 1);
  SHOW(ms(info("file").st_mtim) > created);
  SHOW(ms(info(".").st_mtim) == dir);
  futimens(fd, (struct timespec[]){{1000}, {2000}});
  futimens(fd, (struct timespec[]){{0, UTIME_NOW}, {0, UTIME_OMIT}});
  rename("file", "renamed");
  SHOW(info("renamed").st_mtime);
  SHOW(ms(info("renamed").st_atim) > created);
  SHOW(ms(info(".").st_mtim) > dir);
}

static void links(void) {
  int fd = create("file");
  write(fd, "abc", 3);
  SHOW(link("file", "hard"));
  SHOW(symlink("file", "soft"));
  SHOW(info("file").st_nlink);
  SHOW(info("file").st_ino == info("hard").st_ino);
  SHOW(readlink("soft", buf, 99));
  SHOW(open("soft", O_RDONLY | O_NOFOLLOW));
  SHOW(renameat2(AT_FDCWD, "soft", AT_FDCWD, "hard", RENAME_NOREPLACE));
  unlink("file"), unlink("hard");
  SHOW(open("soft", O_RDONLY));
  SHOW(pread(fd, buf, 9, 0));
  SHOW(fsync(fd));
  mkdir("dir", 0777), create("dir/file");
  SHOW(rmdir("dir"));
  SHOW(rename("dir", "dir/below"));
  SHOW(fsync(open("dir", O_RDONLY)));
  int ends[2];
  pipe(ends);
  SHOW(fsync(ends[0]));
  SHOW(fdatasync(99));
}

static void mappings(void) {
  int fd = create("file");
  ftruncate(fd, 4096);
  volatile char *shared = mmap(NULL, 8192, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  char *private = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_PRIVATE, fd, 0);
  reap(CHILD(shared[0] = 'a'));
  private[0] = 'b';
  pwrite(fd, "c", 1, 1);
  SHOW(msync((void *)shared, 4096, MS_SYNC));
  SHOW(msync((void *)(shared + 1), 1, MS_SYNC));
  pread(fd, buf, 2, 0);
  dprintf(1, "file %.2s, mapping %c%c\n", buf, shared[0], shared[1]);
  SHOW(reap(CHILD(handle(SIGBUS, _exit, 0); shared[4096] = 1)));
}

static void store_updates_times(void) {
  int fd = create("file");
  ftruncate(fd, 4096);
  char *shared = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  long before = ms(info("file").st_mtim);
  nap(30);
  shared[0] = 'a';
  long after = ms(deadline(CLOCK_REALTIME, 0));
  nap(30);
  SHOW(ms(info("file").st_mtim) > before && ms(info("file").st_ctim) <= after);
}

static int is_locked_by(pid_t owner) {
  struct flock query = {F_WRLCK};
  fcntl(open("/etc/passwd", O_RDONLY), F_GETLK, &query);
  return query.l_type != F_UNLCK && query.l_pid == owner;
}

// Closing any descriptor of a file releases the process's record locks on it.
static void every_close_releases_locks(void) {
  for (int way = 0; way < 6; way++) {
    int ends[2];
    pipe(ends);
    pid_t child = CHILD({
      int kept = open("/etc/passwd", O_RDONLY), other = dup(kept);
      fcntl(kept, F_SETLK, &(struct flock){F_RDLCK});
      if (way == 0) syscall(SYS_close_range, other, other, 0);
      if (way == 1 || way == 2) syscall(SYS_close_range, other, other, CLOSE_RANGE_CLOEXEC);
      if (way == 2) execl("missing", "missing", NULL);
      if (way == 3) dup2(other, other), dup2(99, other);
      if (way == 4) fcntl(other, F_SETFD, FD_CLOEXEC);
      dup2(ends[1], 1);
      if (way >= 4) execlp("sh", "sh", "-c", "echo; exec sleep 9", NULL);
      write(1, "", 1), pause();
    });
    read(ends[0], buf, 1);
    dprintf(1, "way %d: locked %d\n", way, is_locked_by(child));
    kill(child, SIGKILL), reap(child);
  }
}

static char *read_again(int fd) {
  buf[pread(fd, buf, 9999, 0)] = 0;
  return strdup(buf);
}

static void proc_is_current_when_read_again(void) {
  int uptime = open("/proc/uptime", O_RDONLY), status = open("/proc/self/status", O_RDONLY);
  char *first = read_again(uptime), text[99] = "";
  nap(30), umask(027);
  SHOW(!strcmp(first, read_again(uptime)));
  SHOW(!!strstr(read_again(status), "Umask:\t0027"));
  SHOW(reap(CHILD(umask(077); _exit(!!strstr(read_again(status), "Umask:\t0027")))));
  // The rest of a partial read is not generated again.
  read(status, text, 1), umask(007), read(status, text, 98);
  SHOW(!!strstr(text, "Umask:\t0027"));
  lseek(status, 0, SEEK_SET), read(dup(status), text, 98);
  SHOW(!!strstr(text, "Umask:\t0007"));
  SHOW(write(status, "a", 1));
  pid_t child = CHILD(pause());
  sprintf(text, "/proc/%d/stat", child);
  int other = open(text, O_RDONLY);
  kill(child, SIGKILL), reap(child);
  SHOW(read(other, text, 1));
}

static void aio(void) {
  aio_context_t context = 0;
  struct io_event event;
  int fd = create("file"), done = eventfd(0, 0);
  SHOW(syscall(SYS_io_setup, 8, &context));
  SHOW(syscall(SYS_io_getevents, context, 1, 1, &event, MS(10)));
  int operations[] = {IOCB_CMD_PWRITE, IOCB_CMD_FDSYNC, IOCB_CMD_PREAD};
  for (int i = 0; i < 3; i++) {
    struct iocb request = {.aio_data = i, .aio_lio_opcode = operations[i], .aio_fildes = fd};
    if (i != 1) request.aio_buf = (long)buf, request.aio_nbytes = 100 + i;
    request.aio_flags = IOCB_FLAG_RESFD, request.aio_resfd = done;
    SHOW(syscall(SYS_io_submit, context, 1, &(struct iocb *){&request}));
    SHOW(read(done, &(uint64_t){0}, 8));
    SHOW(syscall(SYS_io_getevents, context, 1, 1, &event, NULL));
    dprintf(1, "data %lld, result %lld\n", event.data, event.res);
  }
  SHOW(syscall(SYS_io_destroy, context));
  SHOW(syscall(SYS_io_destroy, context));
}

MAIN(CASE(sizes_and_identity), CASE(times), CASE(links), CASE(mappings), CASE(store_updates_times),
     CASE(every_close_releases_locks), CASE(proc_is_current_when_read_again), CASE(aio))
