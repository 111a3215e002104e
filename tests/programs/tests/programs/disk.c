// Usage: disk CHANGE. At the first boot, makes a file durable and then applies the change. At later
// boots, prints what has survived.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <unistd.h>

#define CHECK(call) ({ long result_ = (call); if (result_ < 0) perror(#call), exit(1); result_; })
#define IS(name) !strcmp(change, name)

enum { PAGE = 4096, PAGES = 64 };
static const char *const DIRS[] = {"/tmp", "/var/tmp", "/run", "/dev/shm"};
static const char *change;

static int put(const char *path, int flags, const char *text) {
  int fd = CHECK(open(path, O_RDWR | O_CREAT | flags, 0644));
  CHECK(write(fd, text, strlen(text)));
  return fd;
}

static int overwrite(int flags) { return put("file", flags, "new"); }
static void sync_path(const char *path) { CHECK(fsync(open(path, O_RDONLY))); }

static const char *content(const char *path) {
  static char text[16];
  int fd = open(path, O_RDONLY);
  if (fd < 0) return "missing";
  text[CHECK(read(fd, text, sizeof text - 1))] = 0;
  return text;
}

static char *store_in_mapping(int fd) {
  return memcpy(mmap(NULL, PAGE, PROT_WRITE, MAP_SHARED, fd, 0), "new", 3);
}

static void aio_fdsync(int fd) {
  aio_context_t context = 0;
  struct iocb request = {.aio_lio_opcode = IOCB_CMD_FDSYNC, .aio_fildes = fd};
  struct io_event event;
  CHECK(syscall(SYS_io_setup, 1, &context));
  CHECK(syscall(SYS_io_submit, context, 1, &(struct iocb *){&request}));
  CHECK(syscall(SYS_io_getevents, context, 1, 1, &event, NULL));
  CHECK(event.res);
}

static void fill_pages(int fd, char byte) {
  char page[PAGE];
  memset(page, byte, PAGE);
  for (int i = 0; i < PAGES; i++) CHECK(pwrite(fd, page, PAGE, i * PAGE));
}

static const char *state_of_pages(void) {
  int fd = CHECK(open("file", O_RDONLY)), new = 0;
  char byte;
  for (int i = 0; i < PAGES; i++) new += pread(fd, &byte, 1, i * PAGE) == 1 && byte == 'n';
  return new == 0 ? "old" : new == PAGES ? "new" : "mixed";
}

// The test makes syncs fail from 2 s to 4 s.
static void retry_failed_fsync(int write_again) {
  sleep(3);
  int fd = overwrite(0);
  if (fsync(fd) == 0 || errno != EIO) puts("fsync did not fail with EIO");
  sleep(2);
  if (write_again) overwrite(0);
  CHECK(fsync(fd));
}

static void change_metadata(int fd) {
  CHECK(link("file", "hard"));
  CHECK(symlink("file", "soft"));
  CHECK(fchmod(fd, 0640));
  CHECK(futimens(fd, (struct timespec[]){{1234567}, {1234567}}));
  CHECK(fsync(fd));
  sync_path(".");
}

static void print_metadata(void) {
  struct stat file, hard;
  char target[16] = "";
  CHECK(stat("file", &file));
  CHECK(stat("hard", &hard));
  CHECK(readlink("soft", target, sizeof target - 1));
  printf("links %ld, same inode %d, mode %o, mtime %ld, symlink to %s\n", file.st_nlink,
         file.st_ino == hard.st_ino, file.st_mode & 0777, file.st_mtime, target);
}

static void write_to_dirs(int synced) {
  for (int i = 0; i < 4; i++) {
    CHECK(chdir(DIRS[i]));
    int fd = put("squall-test-file", O_EXCL, "new");
    if (synced) CHECK(fsync(fd)), sync_path(".");
  }
}

static void print_dirs(void) {
  for (int i = 0; i < 4; i++) {
    CHECK(chdir(DIRS[i]));
    printf("%s %s%s", DIRS[i], content("squall-test-file"), i < 3 ? ", " : "\n");
  }
}

static void link_descriptor(int fd, const char *path) {
  char source[32];
  sprintf(source, "/proc/self/fd/%d", fd);
  CHECK(linkat(AT_FDCWD, source, AT_FDCWD, path, AT_SYMLINK_FOLLOW));
}

// Replaces the file with one that is written and synced in /tmp.
static void replace_from_tmp(void) {
  CHECK(mkdir("/tmp/dir", 0755));
  int fd = IS("tmp-tmpfile") ? CHECK(open("/tmp", O_RDWR | O_TMPFILE, 0644)) : put("/tmp/dir/a", 0, "");
  CHECK(write(fd, "new", 3));
  CHECK(fsync(fd));
  if (IS("tmp-rename")) CHECK(rename("/tmp/dir/a", "file"));
  else if (IS("tmp-link")) CHECK(unlink("file")), CHECK(link("/tmp/dir/a", "file"));
  else if (IS("tmp-tmpfile")) CHECK(unlink("file")), link_descriptor(fd, "file");
  else CHECK(rename("/tmp/dir", "/var/tmp/dir")), CHECK(rename("/var/tmp/dir/a", "file"));
  sync_path(".");
}

static void print_error(int result) { printf("%s ", result ? strerrorname_np(errno) : "ok"); }

static void print_failing_moves(void) {
  put("/tmp/a", 0, "");
  CHECK(mkdir("read-only", 0555));
  print_error(rename("/tmp/a", "read-only/a"));
  print_error(link("/tmp/a", "read-only/a"));
  print_error(rename("/tmp/missing", "a"));
  print_error(renameat2(AT_FDCWD, "/tmp/a", AT_FDCWD, "file", RENAME_NOREPLACE));
  print_error(link("/tmp/a", "file"));
  print_error(rename("/tmp/a", "/dev/shm/a"));
  print_error(link("/etc/passwd", "a"));
  puts("");
}

// Rewrites the file as a shell's redirection does: a child exits and a duplicate is closed before
// the last write.
static void rewrite_through_duplicate(void) {
  int fd = put("file", O_TRUNC, "n"), copy = CHECK(dup(fd));
  close(fd);
  if (!fork()) write(copy, "e", 1), _exit(0);
  wait(NULL);
  CHECK(write(copy, "w", 1));
  close(copy);
  sync_path(".");
}

// Rewrites the file in a child, which gives up its descriptor in the way that `change` names.
static void rewrite_in_child(void) {
  int reader = CHECK(open("file", O_RDONLY));
  // Another writer does not keep the child's open file description alive.
  if (strstr(change, "-group")) CHECK(open("file", O_WRONLY));
  if (!fork()) {
    int fd = put("file", O_TRUNC | (IS("by-exec") ? O_CLOEXEC : 0), "new");
    CHECK(fcntl(reader, F_SETFL, O_NONBLOCK));
    if (IS("by-close-range")) CHECK(syscall(SYS_close_range, fd, ~0U, 0));
    if (IS("by-exit")) _exit(0);
    if (IS("by-signal")) raise(SIGKILL);
    if (IS("kept-outside-group") && !fork()) for (;;) pause();
    if (strstr(change, "-group") && !setpgid(0, 0) && fork()) kill(0, SIGKILL);
    if (IS("by-exec") || IS("kept-by-exec")) execlp("sleep", "sleep", "99", NULL);
    if (IS("kept-by-dup2")) dup2(fd, fd);
    if (IS("by-munmap") || IS("kept-by-mapping")) {
      char *map = store_in_mapping(fd);
      close(fd);
      if (IS("by-munmap")) munmap(map, PAGE);
    }
    for (;;) pause();
  }
  usleep(200000);
  sync_path(".");
}

// Changes a file of `pages` pages through a mapping, with syscalls between the versions.
static void store_versions(int fd, int pages, int syscalls) {
  CHECK(ftruncate(fd, pages * PAGE));
  char *map = memset(mmap(NULL, pages * PAGE, PROT_WRITE, MAP_SHARED, fd, 0), 0, pages * PAGE);
  CHECK(msync(strcpy(map, "old"), pages * PAGE, MS_SYNC));
  for (const char **version = (const char *[]){"mid", "new", NULL}; *version; version++) {
    for (int i = 0; i < syscalls; i++) close(-1);
    strcpy(map, *version);
  }
}

static void print_blocks(void) {
  struct stat status;
  CHECK(stat("file", &status));
  printf("%ld blocks\n", status.st_blocks);
}

static void apply(int fd) {
  if (IS("fsync")) CHECK(fsync(overwrite(0)));
  else if (IS("fdatasync")) CHECK(fdatasync(overwrite(0)));
  else if (IS("fsync-other-descriptor")) close(overwrite(0)), sync_path("file");
  else if (IS("sync")) overwrite(0), sync();
  else if (IS("syncfs")) CHECK(syncfs(overwrite(0)));
  else if (IS("o-sync")) overwrite(O_SYNC);
  else if (IS("o-dsync")) overwrite(O_DSYNC);
  else if (IS("rwf-dsync")) CHECK(pwritev2(fd, &(struct iovec){"new", 3}, 1, 0, RWF_DSYNC));
  else if (IS("msync")) CHECK(msync(store_in_mapping(fd), PAGE, MS_SYNC));
  else if (IS("mmap-fsync")) store_in_mapping(fd), CHECK(fsync(fd));
  else if (IS("aio-fdsync")) aio_fdsync(overwrite(0));
  else if (IS("rename-dir-sync")) CHECK(rename("next", "file")), sync_path(".");
  else if (IS("write")) overwrite(0);
  else if (IS("close")) close(overwrite(0));
  else if (IS("sync-file-range")) CHECK(sync_file_range(overwrite(0), 0, 0, 0));
  else if (IS("msync-async")) CHECK(msync(store_in_mapping(fd), PAGE, MS_ASYNC));
  else if (IS("fsync-other-file")) overwrite(0), CHECK(fsync(put("next", 0, "any")));
  else if (IS("write-after-fsync")) CHECK(fsync(put("file", 0, "old"))), overwrite(0);
  else if (IS("rename")) CHECK(rename("next", "file"));
  else if (IS("unlink")) CHECK(unlink("file"));
  else if (IS("truncate")) CHECK(ftruncate(fd, 1));
  else if (IS("create-fsync")) CHECK(fsync(put("created", 0, "new")));
  else if (IS("create-dir-sync")) CHECK(fsync(put("created", 0, "new"))), sync_path(".");
  else if (IS("late-fsync")) sleep(5), CHECK(fsync(overwrite(0)));
  else if (IS("retry-fsync") || IS("retry-write")) retry_failed_fsync(IS("retry-write"));
  else if (IS("pages")) fill_pages(fd, 'o'), CHECK(fsync(fd)), fill_pages(fd, 'n');
  else if (IS("metadata")) change_metadata(fd);
  else if (IS("dirs") || IS("dirs-synced")) write_to_dirs(IS("dirs-synced"));
  else if (!strncmp(change, "tmp-", 4)) replace_from_tmp();
  else if (IS("rewrite-duplicate")) rewrite_through_duplicate();
  else if (!strncmp(change, "by-", 3) || !strncmp(change, "kept-", 5)) rewrite_in_child();
  else if (IS("versions")) store_versions(fd, 1, 1);
  else if (IS("versions-large")) store_versions(fd, 512, 1000);
  else if (IS("preallocate")) CHECK(fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, 1 << 20)), CHECK(fsync(fd));
  else if (!IS("failing-moves")) exit(2);
}

int main(int argc, char **argv) {
  setvbuf(stdout, NULL, _IOLBF, 0);
  change = argv[1];
  if (access("booted", F_OK)) {
    int fd = put("file", 0, "old");
    put("next", 0, "new"), put("booted", 0, "");
    sync();
    apply(fd);
    puts("changed");
  } else if (IS("metadata")) print_metadata();
  else if (IS("preallocate")) print_blocks();
  else if (IS("failing-moves")) print_failing_moves();
  else if (IS("pages")) puts(state_of_pages());
  else if (IS("dirs") || IS("dirs-synced")) print_dirs();
  else puts(content(strncmp(change, "create", 6) ? "file" : "created"));
  for (;;) pause();
}
