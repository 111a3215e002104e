// Keeps a counter in each kind of state that a snapshot copies, and prints what it observes. The
// length of each sleep depends on all output so far, so any difference also changes the digest.
#define _GNU_SOURCE
#include <assert.h>
#include <fcntl.h>
#include <grp.h>
#include <semaphore.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/shm.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

enum { FILES = 8, MEMORIES = 6, SIZE = 1 << 24 };
static int files[FILES], segment, listener, lock[2], channel[2];
static volatile sig_atomic_t signals;
static char *memories[MEMORIES];
static sem_t *semaphore;
static unsigned long aio, hash;
static struct sockaddr_un address = {AF_UNIX, "/tmp/socket"};

static void say(const char *format, ...) {
    char line[200];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line, sizeof line, format, arguments);
    va_end(arguments);
    for (char *at = line; *at; at++) hash = hash * 31 + *at;
    dprintf(1, "<<%s>>\n", line);
}

static char *map(int fd) {
    return mmap(0, SIZE, PROT_READ | PROT_WRITE, MAP_SHARED | (fd < 0 ? MAP_ANONYMOUS : 0), fd, 0);
}

static int use_segment_id(void) {
    int id = shmget(IPC_PRIVATE, 1, 0600);
    shmctl(id, IPC_RMID, 0);
    return id;
}

static void count_signal(int number) { signals += number == SIGIO; }

static void create_state(void) {
    const char *paths[] = {"/new", "/edited", "/data/file", "/conf/file", "/data/gone", "/gone"};
    for (int i = 0; i < 6; i++) files[i] = open(paths[i], O_RDWR | O_CREAT, 0644);
    files[6] = open("/tmp", O_RDWR | O_TMPFILE, 0600);
    files[7] = memfd_create("open", 0);
    unlink("/data/gone"), unlink("/gone");
    chmod("/removed", 0600), unlink("/removed"), chmod("/bin/sleep", 0700);
    int closed = memfd_create("closed", 0);
    assert(!ftruncate(closed, SIZE) && !ftruncate(files[7], SIZE));
    // Python's `multiprocessing` keeps such a file, and a semaphore without a name.
    int arena = open("/tmp/arena", O_RDWR | O_CREAT, 0600);
    assert(!unlink("/tmp/arena") && !ftruncate(arena, SIZE));
    int later = open("/data/later", O_RDWR | O_CREAT, 0600);
    assert(!ftruncate(later, SIZE));
    memories[5] = map(later);
    assert(!unlink("/data/later"));
    // Without root or subordinate ids, the node has only one user.
    if (!access("/conf/has-ids", F_OK)) {
        assert(!prctl(PR_CAPBSET_DROP, 0) && !setgroups(1, (gid_t[]){9}));
        assert(!setgid(8) && !setuid(7));
    }
    use_segment_id();
    segment = shmget(5, SIZE, IPC_CREAT | 0600);
    memories[0] = map(-1), memories[1] = map(closed), memories[2] = map(files[7]);
    memories[3] = shmat(segment, 0, 0), memories[4] = map(arena);
    close(closed), unlink(address.sun_path);
    semaphore = sem_open("/rounds", O_CREAT, 0600, 0);
    assert(semaphore != SEM_FAILED && !sem_unlink("/rounds"));
    listener = socket(AF_UNIX, SOCK_STREAM, 0);
    assert(!bind(listener, (void *)&address, sizeof address) && !listen(listener, 2));
    // nginx's master gets a signal for each message of a worker.
    assert(signal(SIGIO, count_signal) != SIG_ERR && !socketpair(AF_UNIX, SOCK_STREAM, 0, channel));
    assert(!fcntl(channel[0], F_SETFL, O_ASYNC) && !fcntl(channel[0], F_SETOWN, getpid()));
    assert(!pipe(lock) && write(lock[1], "", 1) == 1 && !syscall(SYS_io_setup, 1, &aio));
}

static void observe_files(void) {
    struct stat status;
    struct statvfs space;
    for (int i = 0; i < FILES; i++) {
        char count = 0;
        assert(!fstat(files[i], &status) && !fstatvfs(files[i], &space));
        assert(pread(files[i], &count, 1, 0) >= 0);
        say("file %d: %d %lu %lu %lu", i, count++, status.st_ino, status.st_nlink, space.f_bfree);
        assert(pwrite(files[i], &count, 1, 0) == 1);
    }
    assert(!stat("/bin/sleep", &status));
    say("image %d %lu %ld", access("/removed", F_OK), status.st_ino, status.st_mtime);
    char line[200];
    FILE *maps = fopen("/proc/self/maps", "r");
    while (fgets(line, sizeof line, maps)) {
        if (strstr(line, "(deleted)")) say("%s", strtok(line, "\n"));
    }
    fclose(maps);
}

static void observe_ipc(void) {
    struct ucred peer;
    struct stat file;
    struct shmid_ds status;
    int queued = 0, client;
    char token;
    while (client = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0),
           !connect(client, (void *)&address, sizeof address)) {
        getsockopt(client, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof peer});
        close(client), queued++;
    }
    assert(!close(client) && queued && !stat(address.sun_path, &file));
    say("socket %d %d %d %lu %d", queued, peer.pid, peer.uid, file.st_ino, file.st_uid);
    while (queued--) close(accept(listener, 0, 0));
    assert(read(lock[0], &token, 1) == 1 && write(lock[1], &(char){token + 1}, 1) == 1);
    int earlier = signals;
    assert(write(channel[1], "", 1) == 1 && read(channel[0], &(char){0}, 1) == 1);
    assert(signals == earlier + 1);
    assert(!shmctl(segment, IPC_STAT, &status));
    say("segment %lu %d %d", status.shm_nattch, status.shm_lpid, use_segment_id());
    say("token %d, aio %ld", token, syscall(SYS_io_submit, aio, 0, 0));
}

int main(void) {
    // A snapshot is taken only if it is cheaper than the boot.
    for (int i = access("/new", F_OK) ? 200000000 : 0; i; i--) hash = hash * hash + i;
    if (!access("/conf/is-large", F_OK)) memset(sbrk(24000000), 1, 24000000);
    create_state();
    int is_daemon = !fork();
    if (is_daemon && setsid() && fork()) return 0;
    wait(0);
    for (;; usleep(300000 + hash % 100000)) {
        say("ids %d %d %d %d", getuid(), getppid(), getsid(0), prctl(PR_GET_DUMPABLE));
        for (int i = 0; i < MEMORIES; i++) say("memory %d: %d", i, memories[i][SIZE - 1]++);
        int rounds;
        assert(!sem_post(semaphore) && !sem_getvalue(semaphore, &rounds));
        say("semaphore %d", rounds);
        if (!is_daemon) observe_files(), observe_ipc();
    }
}
