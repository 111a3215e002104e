// Direct I/O, mappings and preallocation. `ext4/blocks.txt` has the output on real ext4.
#include "../differential/common.h"
#include <linux/aio_abi.h>
#include <sys/sendfile.h>
#include <sys/statvfs.h>
#include <sys/uio.h>

enum { PAGE = 4096, MIB = 1 << 20 };
static char aligned[4 * PAGE] __attribute__((aligned(PAGE)));

static int create(const char *path, int flags) { return open(path, O_RDWR | O_CREAT | flags, 0644); }

static long blocks(int fd) {
  struct stat status;
  fstat(fd, &status);
  return status.st_blocks;
}

static long free_mib(void) {
  struct statvfs status;
  statvfs(".", &status);
  return status.f_bavail * status.f_frsize / MIB;
}

static void direct_writes(void) {
  int fd = create("file", O_DIRECT);
  SHOW(!!(fcntl(fd, F_GETFL) & O_DIRECT));
  SHOW(write(fd, aligned, 512));
  SHOW(write(fd, aligned + 512, 1024));
  SHOW(write(fd, aligned, 0));
  SHOW(write(fd, aligned, 100));
  SHOW(write(fd, aligned + 8, 512));
  SHOW(pwrite(fd, aligned, 512, 100));
  SHOW(writev(fd, (struct iovec[]){{aligned, 256}, {aligned + 1024, 256}}, 2));
  SHOW(writev(fd, (struct iovec[]){{aligned, 512}, {aligned + 1, 0}}, 2));
  SHOW(fcntl(fd, F_SETFL, 0));
  SHOW(write(fd, aligned, 100));
  SHOW(fcntl(fd, F_SETFL, O_DIRECT));
  SHOW(write(fd, aligned, 512));
  SHOW(pwrite(create("file", O_DIRECT | O_APPEND), aligned, 512, 0));
  SHOW(lseek(fd, 0, SEEK_END));
}

static void direct_reads(void) {
  int buffered = create("file", 0), fd = create("file", O_DIRECT);
  pwrite(buffered, buf, 600, 0), pwrite(buffered, buf, 100, 3 * PAGE);
  SHOW(read(fd, aligned, 512));
  SHOW(read(fd, aligned, 100));
  SHOW(read(fd, aligned + 1, 512));
  SHOW(lseek(fd, 0, SEEK_CUR));
  SHOW(pread(fd, aligned, 512, 100));
  SHOW(pread(fd, aligned, 100, PAGE));
  SHOW(pread(fd, aligned, 512, 3 * PAGE));
  SHOW(pread(fd, aligned, 100, 3 * PAGE));
  SHOW(pread(fd, aligned, 100, 3 * PAGE + 100));
}

static void direct_aio(void) {
  aio_context_t context = 0;
  struct io_event event;
  int fd = create("file", O_DIRECT);
  syscall(SYS_io_setup, 8, &context);
  for (int i = 0; i < 4; i++) {
    struct iocb request = {.aio_lio_opcode = i < 2 ? IOCB_CMD_PWRITE : IOCB_CMD_PREAD};
    request.aio_fildes = fd, request.aio_buf = (long)aligned, request.aio_nbytes = i % 2 ? 100 : 512;
    SHOW(syscall(SYS_io_submit, context, 1, &(struct iocb *){&request}));
    syscall(SYS_io_getevents, context, 1, 1, &event, NULL);
    SHOW(event.res);
  }
}

static int filled(const char *path, int size, int flags) {
  write(create(path, 0), buf, size);
  return create(path, flags);
}

#define AT(offset) &(off64_t){offset}

static void copies_to_direct_file(void) {
  int from = filled("from", 200000, 0), to = create("to", O_DIRECT), ends[2];
  SHOW(sendfile(to, from, AT(0), 1024));
  SHOW(sendfile(to, from, AT(0), 100));
  SHOW(sendfile(to, from, AT(100), 512));
  SHOW(sendfile(to, from, AT(199680), 512));
  SHOW(sendfile(to, from, AT(200000), 100));
  SHOW(sendfile(to, from, AT(0), MIB));
  SHOW(copy_file_range(from, AT(512), to, AT(512), 512, 0));
  SHOW(copy_file_range(from, AT(0), to, AT(100), 512, 0));
  SHOW(copy_file_range(from, AT(0), to, AT(0), 100, 0));
  SHOW(copy_file_range(from, AT(0), to, AT(0), 70000, 0));
  pipe(ends), write(ends[1], buf, 1100);
  SHOW(splice(ends[0], NULL, to, AT(100), 512, 0));
  SHOW(splice(ends[0], NULL, to, AT(0), 100, 0));
  SHOW(splice(ends[0], NULL, to, AT(0), 512, 0));
  SHOW(splice(ends[0], NULL, to, AT(0), PAGE, 0));
}

static void copies_from_direct_file(void) {
  int from = filled("from", 200000, O_DIRECT), to = create("to", 0), ends[2], client, server;
  SHOW(sendfile(to, from, AT(0), 1024));
  SHOW(sendfile(to, from, AT(0), 100));
  SHOW(sendfile(to, from, AT(100), 512));
  SHOW(sendfile(to, from, AT(199680), 512));
  SHOW(sendfile(to, from, AT(200000), 100));
  SHOW(sendfile(to, from, AT(0), 200000));
  SHOW(sendfile(to, from, AT(0), MIB + 1));
  SHOW(copy_file_range(from, AT(0), to, AT(100), 512, 0));
  SHOW(copy_file_range(from, AT(0), to, AT(0), 100, 0));
  SHOW(copy_file_range(from, AT(199680), to, AT(0), 512, 0));
  pipe(ends), tcp_pair(&client, &server);
  SHOW(splice(from, AT(0), ends[1], NULL, 100, 0));
  SHOW(splice(from, AT(0), ends[1], NULL, 512, 0));
  SHOW(sendfile(client, from, AT(100), 512));
  SHOW(sendfile(client, from, AT(512), 512));
}

static void direct_alignment_in_statx(void) {
  // Older headers lack STATX_DIOALIGN and its two fields.
  unsigned words[64];
  create("file", 0);
  SHOW(syscall(SYS_statx, AT_FDCWD, "file", 0, 0x2000, words));
  dprintf(1, "mask %x, memory %u, offset %u\n", words[0] & 0x2000, words[38], words[39]);
}

static long modified(int fd) {
  struct stat status;
  fstat(fd, &status);
  return status.st_mtim.tv_sec * 1000 + status.st_mtim.tv_nsec / 1000000;
}

// Prints whether statements change the modification time of `fd`.
#define TOUCHES(...) show(#__VA_ARGS__, ({ long old_ = modified(fd); nap(30); __VA_ARGS__; modified(fd) > old_; }))

static void times_of_mapped_file(void) {
  int fd = filled("file", 2 * PAGE, 0);
  fsync(fd);
  char *map = mmap(NULL, 2 * PAGE, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  TOUCHES(map[0] = 1);
  TOUCHES(map[0] = 2);
  TOUCHES(msync(map, PAGE, MS_SYNC));
  TOUCHES(map[0] = 3);
  pwrite(fd, "a", 1, PAGE);
  TOUCHES(fsync(fd));
  ftruncate(fd, PAGE), ftruncate(fd, 2 * PAGE);
  TOUCHES(buf[0] = map[PAGE]);
}

static void reserved_blocks(void) {
  int fd = create("file", 0);
  SHOW(fallocate(fd, 0, 0, MIB) ?: blocks(fd));
  SHOW(pwrite(fd, buf, PAGE, PAGE) < 0 ?: blocks(fd));
  SHOW(fallocate(fd, FALLOC_FL_KEEP_SIZE, MIB, MIB) ?: blocks(fd));
  SHOW(ftruncate(fd, MIB + 1) ?: blocks(fd));
  SHOW(fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 100, 2 * PAGE) ?: blocks(fd));
  SHOW(ftruncate(fd, PAGE + 1) ?: blocks(fd));
  SHOW(pwrite(fd, buf, 1, MIB) < 0 ?: blocks(fd));
  SHOW(fallocate(fd, FALLOC_FL_ZERO_RANGE, 0, 4 * PAGE) ?: blocks(fd));
  SHOW(unlink("file") ?: blocks(fd));
  SHOW(ftruncate(fd, 0) ?: blocks(fd));
}

static void free_space(void) {
  long before = free_mib(), size = before * 3 / 4;
  int fd = create("file", 0), other = create("other", 0);
  SHOW(fallocate(fd, 0, 0, size * MIB));
  SHOW(labs(before - size - free_mib()) <= 1);
  SHOW(fallocate(fd, 0, 0, size * MIB));
  SHOW(fallocate(other, 0, 0, size * MIB));
  close(fd), close(other), unlink("file"), unlink("other"), syncfs(open(".", O_RDONLY));
  SHOW(free_mib() >= size - 1);
}

MAIN(CASE(direct_writes), CASE(direct_reads), CASE(direct_aio), CASE(copies_to_direct_file),
     CASE(copies_from_direct_file), CASE(direct_alignment_in_statx),
     CASE(times_of_mapped_file), CASE(reserved_blocks), CASE(free_space))
