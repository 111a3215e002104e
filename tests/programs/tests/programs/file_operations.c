// Performs the sequences of file operations that `long/ext4.py` generates, in the directory `work`.
//
//   file_operations run SEQUENCE   performs a sequence, prints "done" and waits
//   file_operations print          prints the state of `work`
//   file_operations boot FILE      at each boot, prints what the last one left, and performs the
//                                  sequence in the next line of FILE
#define _GNU_SOURCE
#include <dirent.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#define CHECK(call) ({ long result_ = (long)(call); if (result_ < 0) perror(#call), exit(1); result_; })
#define IS(name) !strcmp(words[0], name)

enum { MAX_SIZE = 65536 };
static unsigned char buffer[MAX_SIZE] __attribute__((aligned(4096)));
static int slots[10];

static int open_flags(const char *name) {
  if (!strcmp(name, "trunc")) return O_TRUNC;
  if (!strcmp(name, "append")) return O_APPEND;
  if (!strcmp(name, "sync")) return O_SYNC;
  if (!strcmp(name, "dsync")) return O_DSYNC;
  return strcmp(name, "direct") ? 0 : O_DIRECT;
}

static void link_descriptor(int fd, const char *path) {
  char source[32];
  sprintf(source, "/proc/self/fd/%d", fd);
  CHECK(linkat(AT_FDCWD, source, AT_FDCWD, path, AT_SYMLINK_FOLLOW));
}

static void sync_directory(const char *path, int (*sync)(int)) {
  int fd = CHECK(open(path, O_RDONLY));
  CHECK(sync(fd));
  close(fd);
}

// Stores `byte` in a range through a mapping, or syncs the range if `byte` is 0.
static void access_mapping(int fd, long offset, long length, int byte) {
  char *map = (char *)CHECK(mmap(NULL, MAX_SIZE, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0));
  if (byte) memset(map + offset, byte, length);
  else CHECK(msync(map + offset / 4096 * 4096, offset % 4096 + length, MS_SYNC));
  munmap(map, MAX_SIZE);
}

static void perform_on_slot(char **words) {
  int *slot = &slots[atoi(words[1])], fd = *slot, byte = atoi(words[4]);
  long offset = atol(words[2]), length = atol(words[3]);
  if (IS("open")) *slot = CHECK(open(words[2], O_RDWR | O_CREAT | open_flags(words[3]), 0644));
  else if (IS("tmpfile")) *slot = CHECK(open(".", O_RDWR | O_TMPFILE, 0644));
  else if (IS("close")) CHECK(close(fd));
  else if (IS("dup")) *slot = CHECK(dup(fd)), close(fd);
  else if (IS("linkat")) link_descriptor(fd, words[2]);
  else if (IS("write")) CHECK(pwrite(fd, memset(buffer, byte, length), length, offset));
  else if (IS("store") || IS("msync")) access_mapping(fd, offset, length, byte);
  else if (IS("truncate")) CHECK(ftruncate(fd, offset));
  else if (IS("allocate")) CHECK(fallocate(fd, 0, offset, length));
  else if (IS("reserve")) CHECK(fallocate(fd, FALLOC_FL_KEEP_SIZE, offset, length));
  else if (IS("punch")) CHECK(fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset, length));
  else if (IS("zero")) CHECK(fallocate(fd, FALLOC_FL_ZERO_RANGE, offset, length));
  else if (IS("chmod")) CHECK(fchmod(fd, strtol(words[2], NULL, 8)));
  else if (IS("fsync")) CHECK(fsync(fd));
  else if (IS("fdatasync")) CHECK(fdatasync(fd));
  else if (IS("start-range")) CHECK(sync_file_range(fd, offset, length, SYNC_FILE_RANGE_WRITE));
  else if (IS("write-range"))
    CHECK(sync_file_range(fd, offset, length,
                          SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER));
  else fprintf(stderr, "unknown operation %s\n", words[0]), exit(2);
}

static void perform(char *operation) {
  char *words[] = {"", "", "", "", ""};
  for (int i = 0; i < 5 && operation; i++) words[i] = strsep(&operation, " ");
  if (IS("mkdir")) CHECK(mkdir(words[1], 0755));
  else if (IS("rmdir")) CHECK(rmdir(words[1]));
  else if (IS("unlink")) CHECK(unlink(words[1]));
  else if (IS("link")) CHECK(link(words[1], words[2]));
  else if (IS("rename")) CHECK(rename(words[1], words[2]));
  else if (IS("exchange")) CHECK(renameat2(AT_FDCWD, words[1], AT_FDCWD, words[2], RENAME_EXCHANGE));
  else if (IS("fsync-dir")) sync_directory(words[1], fsync);
  else if (IS("fdatasync-dir")) sync_directory(words[1], fdatasync);
  else if (IS("syncfs")) sync_directory(".", syncfs);
  else if (IS("pause")) usleep(20000);
  else perform_on_slot(words);
}

static void run(char *sequence) {
  umask(022);
  CHECK(mkdir("work", 0755));
  CHECK(chdir("work"));
  sync_directory(".", syncfs);
  while (sequence) perform(strsep(&sequence, ";"));
}

// Prints the mode, and the contents as runs of equal bytes: `644,7*100,0*20`.
static void print_file(const char *path, int mode) {
  int fd = CHECK(open(path, O_RDONLY));
  long size = CHECK(read(fd, buffer, MAX_SIZE));
  printf("%o", mode & 0777);
  for (long start = 0, end = 0; start < size; start = end) {
    while (end < size && buffer[end] == buffer[start]) end++;
    printf(",%d*%ld", buffer[start], end - start);
  }
  close(fd);
}

static void print_directory(const char *directory) {
  struct dirent **entries;
  int count = CHECK(scandir(directory, &entries, NULL, alphasort));
  // The first two entries are `.` and `..`.
  for (int i = 2; i < count; i++) {
    char *path;
    struct stat status;
    CHECK(asprintf(&path, "%s/%s", directory, entries[i]->d_name));
    CHECK(stat(path, &status));
    printf(" %s=", path + strlen("work/"));
    if (S_ISDIR(status.st_mode)) printf("dir"), print_directory(path);
    else print_file(path, status.st_mode);
  }
}

static void print_state(void) {
  printf("state");
  print_directory("work");
  puts("");
}

static int remove_entry(const char *path, const struct stat *status, int type, struct FTW *walk) {
  return remove(path);
}

static void boot(const char *file) {
  // The size of this file is the number of earlier boots.
  int boots = CHECK(open("boots", O_WRONLY | O_CREAT, 0644));
  long index = CHECK(lseek(boots, 0, SEEK_END));
  CHECK(write(boots, "+", 1));
  if (index > 0) print_state(), CHECK(nftw("work", remove_entry, 8, FTW_DEPTH));
  FILE *sequences = fopen(file, "r");
  if (!sequences) perror(file), exit(1);
  char line[4096];
  for (long i = 0; i <= index; i++) {
    if (!fgets(line, sizeof line, sequences)) return;
  }
  run(strtok(line, "\n"));
}

int main(int argc, char **argv) {
  setvbuf(stdout, NULL, _IOLBF, 0);
  if (!strcmp(argv[1], "print")) return print_state(), 0;
  if (!strcmp(argv[1], "run")) run(argv[2]), puts("done");
  else boot(argv[2]);
  for (;;) pause();
}
