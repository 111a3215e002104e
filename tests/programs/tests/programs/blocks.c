// Direct I/O and preallocation. `ext4/blocks.txt` has the output on real ext4.
#include "../differential/common.h"
#include <linux/aio_abi.h>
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

static void direct_alignment_in_statx(void) {
  // Older headers lack STATX_DIOALIGN and its two fields.
  unsigned words[64];
  create("file", 0);
  SHOW(syscall(SYS_statx, AT_FDCWD, "file", 0, 0x2000, words));
  dprintf(1, "mask %x, memory %u, offset %u\n", words[0] & 0x2000, words[38], words[39]);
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

MAIN(CASE(direct_writes), CASE(direct_reads), CASE(direct_aio), CASE(direct_alignment_in_statx),
     CASE(reserved_blocks), CASE(free_space))
