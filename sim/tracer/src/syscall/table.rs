//! Classifies every syscall. The seccomp filter, the syscall log and the guide's list of refused
//! syscalls derive from this table. A syscall number that is not in the table is refused.
//! A row begins with the numbers on x86-64 and on Arm, which lacks the syscalls marked `-`.
//!
//! | class | meaning |
//! |---|---|
//! | `emulate` | the syscall can block, or exposes the host's time, randomness or hardware |
//! | `observe` | the kernel executes the syscall, and the tracer records or corrects the effect |
//! | `pass` | the syscall is not trapped; the letters are the argument formats for the log |
//! | `absent` | the syscall fails as on a kernel that lacks it, which programs can handle |
//! | `refuse` | the syscall fails, and the run gets a warning |

use super::arguments::{Format, Handler};
use super::{Action, Context, Handled, fail};
use super::{
    descriptor, epoll, fs, futex, inotify, io, lock, poll, process, signal, socket, splice,
};
use super::{system, sysv, time, timer};
use crate::arch::{Call, SYSCALL_COLUMN};
use crate::ptrace::{Ptr, Tracee};
use rustix::io::Errno;
use std::sync::LazyLock;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    Emulate,
    Observe,
    Pass,
    Absent,
    Refuse,
}

pub(super) struct Row {
    pub(super) number: i64,
    name: &'static str,
    pub(super) class: Class,
    handle: fn(&mut Context<'_>) -> Handled,
    formats: fn() -> Vec<Format>,
}

/// A condition under which a normally trapped syscall goes straight to the kernel:
/// `arguments[argument] & mask == value`.
pub(super) struct Exception {
    pub(super) number: i64,
    pub(super) argument: u8,
    pub(super) mask: u64,
    pub(super) value: u64,
}

const fn pass_if(number: i64, argument: u8, mask: i32, value: i32) -> Exception {
    Exception { number, argument, mask: mask as u32 as u64, value: value as u64 }
}

pub(super) const EXCEPTIONS: &[Exception] = &[
    pass_if(nr::mmap, 3, libc::MAP_SHARED, 0),
    pass_if(nr::mmap, 3, libc::MAP_ANONYMOUS, libc::MAP_ANONYMOUS),
    pass_if(nr::mprotect, 2, libc::PROT_WRITE, 0),
    // This mask matches the `fcntl` commands 0 to 3: `F_DUPFD`, `F_GETFD`, `F_SETFD` and `F_GETFL`.
    pass_if(nr::fcntl, 1, !3, 0),
    pass_if(nr::fcntl, 1, !0, libc::F_DUPFD_CLOEXEC),
];

/// The syscalls that always create a descriptor. `dup2` and `dup3` are missing, because they are
/// given the descriptor's number.
pub(super) const DESCRIPTOR_CREATORS: &[i64] = &[
    nr::accept,
    nr::accept4,
    nr::creat,
    nr::dup,
    nr::epoll_create,
    nr::epoll_create1,
    nr::eventfd,
    nr::eventfd2,
    nr::inotify_init,
    nr::inotify_init1,
    nr::memfd_create,
    nr::mq_open,
    nr::open,
    nr::openat,
    nr::openat2,
    nr::pidfd_getfd,
    nr::pidfd_open,
    nr::pipe,
    nr::pipe2,
    nr::socket,
    nr::socketpair,
    nr::timerfd_create,
];

pub(crate) fn creates_descriptor(tracee: &Tracee, call: Call) -> bool {
    let [first, second, ..] = call.arguments;
    let has_pidfd = |flags: u64| flags & libc::CLONE_PIDFD as u64 != 0;
    match call.number {
        nr::fcntl => matches!(second as i32, libc::F_DUPFD | libc::F_DUPFD_CLOEXEC),
        nr::signalfd | nr::signalfd4 => first as i32 == -1,
        nr::clone => has_pidfd(first),
        nr::clone3 => tracee.read(Ptr::new(first)).is_ok_and(has_pidfd),
        number => DESCRIPTOR_CREATORS.contains(&number),
    }
}

macro_rules! table {
    ($($x86:literal $arm:tt $name:ident: $class:ident($($detail:tt)*),)*) => {
        /// The syscall numbers of this architecture. Unlike `libc`, this module also defines the
        /// syscalls that the architecture lacks. Their numbers are negative, so they never match.
        #[expect(non_upper_case_globals, reason = "the names are those of the kernel")]
        pub(crate) mod nr {
            $(pub(crate) const $name: i64 = [$x86, table!(@arm $x86 $arm)][super::SYSCALL_COLUMN];)*
        }
        pub(super) static ROWS: &[Row] = &[$(table!(@$class $name $($detail)*)),*];
    };
    (@arm $x86:tt -) => { -$x86 };
    (@arm $x86:tt $arm:tt) => { $arm };
    (@emulate $name:tt $f:path) => {
        table!(@row $name Emulate, |cx| Handler::call(&$f, cx), || $f.formats())
    };
    (@observe $name:tt $f:path) => {
        table!(@row $name Observe, |cx| Handler::call(&$f, cx), || $f.formats())
    };
    (@pass $name:tt $formats:literal) => {
        table!(@row $name Pass, |_| Ok(Action::PassThrough), || parse_formats($formats))
    };
    (@absent $name:tt $errno:ident) => {
        table!(@row $name Absent, |_| fail(Errno::$errno), Vec::new)
    };
    (@refuse $name:tt $errno:ident) => {
        table!(@row $name Refuse,
            |cx| cx.refuse(stringify!($name), Errno::$errno), Vec::new)
    };
    (@row $name:tt $class:ident, $handle:expr, $formats:expr) => {
        Row {
            number: nr::$name,
            name: stringify!($name),
            class: Class::$class,
            handle: $handle,
            formats: $formats,
        }
    };
}

table! {
    0 63 read: emulate(io::read),
    1 64 write: emulate(io::write),
    2 - open: observe(fs::open),
    3 57 close: observe(descriptor::close),
    4 - stat: observe(fs::stat),
    5 80 fstat: observe(fs::fstat),
    6 - lstat: observe(fs::lstat),
    7 - poll: emulate(poll::poll),
    8 62 lseek: pass("ili"),
    9 222 mmap: observe(fs::mmap),
    10 226 mprotect: observe(fs::mprotect),
    11 215 munmap: pass("xl"),
    12 214 brk: pass("x"),
    13 134 rt_sigaction: pass("ixx"),
    14 135 rt_sigprocmask: pass("ixx"),
    15 139 rt_sigreturn: pass(""),
    16 29 ioctl: observe(descriptor::ioctl),
    17 67 pread64: emulate(io::pread64),
    18 68 pwrite64: emulate(io::pwrite64),
    19 65 readv: emulate(io::readv),
    20 66 writev: emulate(io::writev),
    21 - access: pass("si"),
    22 - pipe: pass("x"),
    23 - select: emulate(poll::select),
    24 124 sched_yield: emulate(time::sched_yield),
    25 216 mremap: observe(fs::mremap),
    26 227 msync: emulate(fs::msync),
    27 232 mincore: observe(system::mincore),
    28 233 madvise: pass("xli"),
    29 194 shmget: pass("ilx"),
    30 196 shmat: pass("ixx"),
    31 195 shmctl: pass("iix"),
    32 23 dup: pass("i"),
    33 - dup2: observe(descriptor::dup2),
    34 - pause: emulate(signal::pause),
    35 101 nanosleep: emulate(time::nanosleep),
    36 102 getitimer: emulate(timer::getitimer),
    37 - alarm: emulate(timer::alarm),
    38 103 setitimer: emulate(timer::setitimer),
    39 172 getpid: pass(""),
    40 71 sendfile: emulate(splice::sendfile),
    41 198 socket: emulate(socket::socket),
    42 203 connect: emulate(socket::connect),
    43 202 accept: emulate(socket::accept),
    44 206 sendto: emulate(socket::sendto),
    45 207 recvfrom: emulate(socket::recvfrom),
    46 211 sendmsg: emulate(socket::sendmsg),
    47 212 recvmsg: emulate(socket::recvmsg),
    48 210 shutdown: emulate(socket::shutdown),
    49 200 bind: emulate(socket::bind),
    50 201 listen: emulate(socket::listen),
    51 204 getsockname: emulate(socket::getsockname),
    52 205 getpeername: emulate(socket::getpeername),
    53 199 socketpair: pass("iiix"),
    54 208 setsockopt: emulate(socket::setsockopt),
    55 209 getsockopt: emulate(socket::getsockopt),
    56 220 clone: observe(process::clone),
    57 - fork: observe(process::fork),
    58 - vfork: observe(process::vfork),
    59 221 execve: observe(process::execve),
    60 93 exit: observe(process::exit),
    61 260 wait4: emulate(process::wait4),
    62 129 kill: observe(signal::kill),
    63 160 uname: observe(system::uname),
    64 190 semget: pass("iix"),
    65 193 semop: emulate(sysv::semop),
    66 191 semctl: observe(sysv::semctl),
    67 197 shmdt: pass("x"),
    68 186 msgget: pass("ix"),
    69 189 msgsnd: emulate(sysv::msgsnd),
    70 188 msgrcv: emulate(sysv::msgrcv),
    71 187 msgctl: observe(sysv::msgctl),
    72 25 fcntl: observe(descriptor::fcntl),
    73 32 flock: emulate(lock::flock),
    74 82 fsync: emulate(fs::fsync),
    75 83 fdatasync: emulate(fs::fdatasync),
    76 45 truncate: observe(fs::truncate),
    77 46 ftruncate: observe(fs::ftruncate),
    78 - getdents: observe(fs::getdents),
    79 17 getcwd: pass("xl"),
    80 49 chdir: pass("s"),
    81 50 fchdir: pass("i"),
    82 - rename: observe(fs::rename),
    83 - mkdir: observe(fs::mkdir),
    84 - rmdir: observe(fs::rmdir),
    85 - creat: observe(fs::creat),
    86 - link: observe(fs::link),
    87 - unlink: observe(fs::unlink),
    88 - symlink: observe(fs::symlink),
    89 - readlink: observe(fs::readlink),
    90 - chmod: observe(fs::chmod),
    91 52 fchmod: observe(fs::fchmod),
    92 - chown: observe(fs::chown),
    93 55 fchown: observe(fs::fchown),
    94 - lchown: observe(fs::lchown),
    95 166 umask: pass("i"),
    96 169 gettimeofday: emulate(time::gettimeofday),
    97 163 getrlimit: pass("ix"),
    98 165 getrusage: emulate(time::getrusage),
    99 179 sysinfo: emulate(system::sysinfo),
    100 153 times: emulate(time::times),
    101 117 ptrace: refuse(PERM),
    102 174 getuid: pass(""),
    103 116 syslog: refuse(PERM),
    104 176 getgid: pass(""),
    105 146 setuid: pass("i"),
    106 144 setgid: pass("i"),
    107 175 geteuid: pass(""),
    108 177 getegid: pass(""),
    109 154 setpgid: pass("ii"),
    110 173 getppid: pass(""),
    111 - getpgrp: pass(""),
    112 157 setsid: pass(""),
    113 145 setreuid: pass("ii"),
    114 143 setregid: pass("ii"),
    115 158 getgroups: pass("ix"),
    116 159 setgroups: pass("ix"),
    117 147 setresuid: pass("iii"),
    118 148 getresuid: pass("xxx"),
    119 149 setresgid: pass("iii"),
    120 150 getresgid: pass("xxx"),
    121 155 getpgid: pass("i"),
    122 151 setfsuid: pass("i"),
    123 152 setfsgid: pass("i"),
    124 156 getsid: pass("i"),
    125 90 capget: pass("xx"),
    126 91 capset: pass("xx"),
    127 136 rt_sigpending: pass("x"),
    128 137 rt_sigtimedwait: emulate(signal::rt_sigtimedwait),
    129 138 rt_sigqueueinfo: observe(signal::kill),
    130 133 rt_sigsuspend: emulate(signal::rt_sigsuspend),
    131 132 sigaltstack: pass("xx"),
    132 - utime: observe(fs::utime),
    133 - mknod: observe(fs::mknod),
    134 - uselib: absent(NOSYS),
    135 92 personality: observe(system::personality),
    136 - ustat: refuse(NOSYS),
    137 43 statfs: observe(fs::statfs),
    138 44 fstatfs: observe(fs::fstatfs),
    139 - sysfs: refuse(NOSYS),
    140 141 getpriority: pass("ii"),
    141 140 setpriority: pass("iii"),
    142 118 sched_setparam: pass("ix"),
    143 121 sched_getparam: pass("ix"),
    144 119 sched_setscheduler: pass("iix"),
    145 120 sched_getscheduler: pass("i"),
    146 125 sched_get_priority_max: pass("i"),
    147 126 sched_get_priority_min: pass("i"),
    148 127 sched_rr_get_interval: pass("ix"),
    149 228 mlock: emulate(system::mlock),
    150 229 munlock: pass("xl"),
    151 230 mlockall: emulate(system::mlockall),
    152 231 munlockall: pass(""),
    153 58 vhangup: refuse(PERM),
    154 - modify_ldt: refuse(NOSYS),
    155 41 pivot_root: refuse(PERM),
    156 - _sysctl: absent(NOSYS),
    157 167 prctl: observe(system::prctl),
    158 - arch_prctl: observe(system::arch_prctl),
    159 171 adjtimex: emulate(time::adjtimex),
    160 164 setrlimit: pass("ix"),
    161 51 chroot: pass("s"),
    162 81 sync: emulate(fs::sync),
    163 89 acct: refuse(PERM),
    164 170 settimeofday: refuse(PERM),
    165 40 mount: refuse(PERM),
    166 39 umount2: refuse(PERM),
    167 224 swapon: refuse(PERM),
    168 225 swapoff: refuse(PERM),
    169 142 reboot: refuse(PERM),
    170 161 sethostname: pass("xl"),
    171 162 setdomainname: pass("xl"),
    172 - iopl: refuse(PERM),
    173 - ioperm: refuse(PERM),
    174 - create_module: absent(NOSYS),
    175 105 init_module: refuse(PERM),
    176 106 delete_module: refuse(PERM),
    177 - get_kernel_syms: absent(NOSYS),
    178 - query_module: absent(NOSYS),
    179 60 quotactl: refuse(PERM),
    180 42 nfsservctl: absent(NOSYS),
    181 - getpmsg: absent(NOSYS),
    182 - putpmsg: absent(NOSYS),
    183 - afs_syscall: absent(NOSYS),
    184 - tuxcall: absent(NOSYS),
    185 - security: absent(NOSYS),
    186 178 gettid: pass(""),
    187 213 readahead: pass("ill"),
    188 5 setxattr: observe(fs::setxattr),
    189 6 lsetxattr: observe(fs::lsetxattr),
    190 7 fsetxattr: observe(fs::fsetxattr),
    191 8 getxattr: pass("ssxl"),
    192 9 lgetxattr: pass("ssxl"),
    193 10 fgetxattr: pass("isxl"),
    194 11 listxattr: pass("sxl"),
    195 12 llistxattr: pass("sxl"),
    196 13 flistxattr: pass("ixl"),
    197 14 removexattr: observe(fs::removexattr),
    198 15 lremovexattr: observe(fs::lremovexattr),
    199 16 fremovexattr: observe(fs::fremovexattr),
    200 130 tkill: observe(signal::tkill),
    201 - time: emulate(time::time),
    202 98 futex: emulate(futex::futex),
    203 122 sched_setaffinity: emulate(system::sched_setaffinity),
    204 123 sched_getaffinity: emulate(system::sched_getaffinity),
    205 - set_thread_area: absent(NOSYS),
    206 0 io_setup: emulate(fs::io_setup),
    207 1 io_destroy: emulate(fs::io_destroy),
    208 4 io_getevents: emulate(fs::io_getevents),
    209 2 io_submit: emulate(fs::io_submit),
    210 3 io_cancel: emulate(fs::io_cancel),
    211 - get_thread_area: absent(NOSYS),
    212 18 lookup_dcookie: absent(NOSYS),
    213 - epoll_create: emulate(epoll::epoll_create),
    214 - epoll_ctl_old: absent(NOSYS),
    215 - epoll_wait_old: absent(NOSYS),
    216 234 remap_file_pages: refuse(NOSYS),
    217 61 getdents64: observe(fs::getdents64),
    218 96 set_tid_address: pass("x"),
    219 128 restart_syscall: pass(""),
    220 192 semtimedop: emulate(sysv::semtimedop),
    221 223 fadvise64: pass("illi"),
    222 107 timer_create: emulate(timer::timer_create),
    223 110 timer_settime: emulate(timer::timer_settime),
    224 108 timer_gettime: emulate(timer::timer_gettime),
    225 109 timer_getoverrun: emulate(timer::timer_getoverrun),
    226 111 timer_delete: emulate(timer::timer_delete),
    227 112 clock_settime: refuse(PERM),
    228 113 clock_gettime: emulate(time::clock_gettime),
    229 114 clock_getres: emulate(time::clock_getres),
    230 115 clock_nanosleep: emulate(time::clock_nanosleep),
    231 94 exit_group: observe(process::exit_group),
    232 - epoll_wait: emulate(epoll::epoll_wait),
    233 21 epoll_ctl: emulate(epoll::epoll_ctl),
    234 131 tgkill: observe(signal::tgkill),
    235 - utimes: observe(fs::utimes),
    236 - vserver: absent(NOSYS),
    237 235 mbind: absent(NOSYS),
    238 237 set_mempolicy: absent(NOSYS),
    239 236 get_mempolicy: absent(NOSYS),
    240 180 mq_open: pass("sxxx"),
    241 181 mq_unlink: pass("s"),
    242 182 mq_timedsend: emulate(sysv::mq_timedsend),
    243 183 mq_timedreceive: emulate(sysv::mq_timedreceive),
    244 184 mq_notify: pass("ix"),
    245 185 mq_getsetattr: pass("ixx"),
    246 104 kexec_load: refuse(PERM),
    247 95 waitid: emulate(process::waitid),
    248 217 add_key: absent(NOSYS),
    249 218 request_key: absent(NOSYS),
    250 219 keyctl: absent(NOSYS),
    251 30 ioprio_set: pass("iii"),
    252 31 ioprio_get: pass("ii"),
    253 - inotify_init: observe(inotify::inotify_init),
    254 27 inotify_add_watch: observe(inotify::inotify_add_watch),
    255 28 inotify_rm_watch: pass("ii"),
    256 238 migrate_pages: absent(NOSYS),
    257 56 openat: observe(fs::openat),
    258 34 mkdirat: observe(fs::mkdirat),
    259 33 mknodat: observe(fs::mknodat),
    260 54 fchownat: observe(fs::fchownat),
    261 - futimesat: observe(fs::futimesat),
    262 79 newfstatat: observe(fs::newfstatat),
    263 35 unlinkat: observe(fs::unlinkat),
    264 38 renameat: observe(fs::renameat),
    265 37 linkat: observe(fs::linkat),
    266 36 symlinkat: observe(fs::symlinkat),
    267 78 readlinkat: observe(fs::readlinkat),
    268 53 fchmodat: observe(fs::fchmodat),
    269 48 faccessat: pass("isi"),
    270 72 pselect6: emulate(poll::pselect6),
    271 73 ppoll: emulate(poll::ppoll),
    272 97 unshare: observe(process::unshare),
    273 99 set_robust_list: pass("xl"),
    274 100 get_robust_list: pass("ixx"),
    275 76 splice: emulate(splice::splice),
    276 77 tee: emulate(splice::tee),
    277 84 sync_file_range: emulate(fs::sync_file_range),
    278 75 vmsplice: emulate(splice::vmsplice),
    279 239 move_pages: absent(NOSYS),
    280 88 utimensat: observe(fs::utimensat),
    281 22 epoll_pwait: emulate(epoll::epoll_pwait),
    282 - signalfd: emulate(signal::signalfd),
    283 85 timerfd_create: emulate(timer::timerfd_create),
    284 - eventfd: pass("i"),
    285 47 fallocate: observe(fs::fallocate),
    286 86 timerfd_settime: emulate(timer::timerfd_settime),
    287 87 timerfd_gettime: emulate(timer::timerfd_gettime),
    288 242 accept4: emulate(socket::accept4),
    289 74 signalfd4: emulate(signal::signalfd4),
    290 19 eventfd2: pass("ix"),
    291 20 epoll_create1: emulate(epoll::epoll_create1),
    292 24 dup3: observe(descriptor::dup2),
    293 59 pipe2: pass("xx"),
    294 26 inotify_init1: observe(inotify::inotify_init1),
    295 69 preadv: emulate(io::preadv),
    296 70 pwritev: emulate(io::pwritev),
    297 240 rt_tgsigqueueinfo: observe(signal::tgkill),
    298 241 perf_event_open: refuse(PERM),
    299 243 recvmmsg: emulate(socket::recvmmsg),
    300 262 fanotify_init: refuse(PERM),
    301 263 fanotify_mark: refuse(PERM),
    302 261 prlimit64: pass("iixx"),
    303 264 name_to_handle_at: absent(NOSYS),
    304 265 open_by_handle_at: refuse(PERM),
    305 266 clock_adjtime: emulate(time::clock_adjtime),
    306 267 syncfs: emulate(fs::syncfs),
    307 269 sendmmsg: emulate(socket::sendmmsg),
    308 268 setns: refuse(PERM),
    309 168 getcpu: emulate(system::getcpu),
    310 270 process_vm_readv: pass("ixlxl"),
    311 271 process_vm_writev: pass("ixlxl"),
    312 272 kcmp: pass("iiixx"),
    313 273 finit_module: refuse(PERM),
    314 274 sched_setattr: pass("ixx"),
    315 275 sched_getattr: pass("ixix"),
    316 276 renameat2: observe(fs::renameat2),
    317 277 seccomp: pass("ixx"),
    318 278 getrandom: emulate(system::getrandom),
    319 279 memfd_create: pass("sx"),
    320 294 kexec_file_load: refuse(PERM),
    321 280 bpf: refuse(PERM),
    322 281 execveat: observe(process::execveat),
    323 282 userfaultfd: refuse(PERM),
    324 283 membarrier: pass("ix"),
    325 284 mlock2: emulate(system::mlock2),
    326 285 copy_file_range: observe(splice::copy_file_range),
    327 286 preadv2: emulate(io::preadv2),
    328 287 pwritev2: emulate(io::pwritev2),
    329 288 pkey_mprotect: absent(NOSYS),
    330 289 pkey_alloc: absent(NOSYS),
    331 290 pkey_free: absent(NOSYS),
    332 291 statx: observe(fs::statx),
    333 292 io_pgetevents: emulate(fs::io_pgetevents),
    334 293 rseq: absent(NOSYS),
    335 - uretprobe: absent(NOSYS),
    336 - uprobe: absent(NOSYS),
    424 424 pidfd_send_signal: observe(signal::pidfd_send_signal),
    425 425 io_uring_setup: absent(NOSYS),
    426 426 io_uring_enter: absent(NOSYS),
    427 427 io_uring_register: absent(NOSYS),
    428 428 open_tree: refuse(PERM),
    429 429 move_mount: refuse(PERM),
    430 430 fsopen: refuse(PERM),
    431 431 fsconfig: refuse(PERM),
    432 432 fsmount: refuse(PERM),
    433 433 fspick: refuse(PERM),
    434 434 pidfd_open: pass("ix"),
    435 435 clone3: observe(process::clone3),
    436 436 close_range: observe(descriptor::close_range),
    437 437 openat2: observe(fs::openat2),
    438 438 pidfd_getfd: pass("iix"),
    439 439 faccessat2: pass("isix"),
    440 440 process_madvise: refuse(NOSYS),
    441 441 epoll_pwait2: emulate(epoll::epoll_pwait2),
    442 442 mount_setattr: refuse(PERM),
    443 443 quotactl_fd: refuse(PERM),
    444 444 landlock_create_ruleset: absent(NOSYS),
    445 445 landlock_add_rule: absent(NOSYS),
    446 446 landlock_restrict_self: absent(NOSYS),
    447 447 memfd_secret: refuse(NOSYS),
    448 448 process_mrelease: refuse(NOSYS),
    449 449 futex_waitv: refuse(NOSYS),
    450 450 set_mempolicy_home_node: absent(NOSYS),
    451 451 cachestat: absent(NOSYS),
    452 452 fchmodat2: observe(fs::fchmodat2),
    453 453 map_shadow_stack: absent(NOSYS),
    454 454 futex_wake: refuse(NOSYS),
    455 455 futex_wait: refuse(NOSYS),
    456 456 futex_requeue: refuse(NOSYS),
    457 457 statmount: absent(NOSYS),
    458 458 listmount: absent(NOSYS),
    459 459 lsm_get_self_attr: absent(NOSYS),
    460 460 lsm_set_self_attr: absent(NOSYS),
    461 461 lsm_list_modules: absent(NOSYS),
    462 462 mseal: pass("xlx"),
    463 463 setxattrat: absent(NOSYS),
    464 464 getxattrat: absent(NOSYS),
    465 465 listxattrat: absent(NOSYS),
    466 466 removexattrat: absent(NOSYS),
    467 467 open_tree_attr: refuse(PERM),
    468 468 file_getattr: absent(NOSYS),
    469 469 file_setattr: absent(NOSYS),
}

fn parse_formats(letters: &str) -> Vec<Format> {
    let format = |letter| match letter {
        'i' => Format::Int,
        'l' => Format::Long,
        's' => Format::String,
        _ => Format::Hex,
    };
    letters.chars().map(format).collect()
}

fn row(number: i64) -> Option<&'static Row> {
    static BY_NUMBER: LazyLock<[Option<&Row>; 512]> = LazyLock::new(|| {
        let mut rows = [None; _];
        for row in ROWS.iter().filter(|row| row.number >= 0) {
            rows[row.number as usize] = Some(row);
        }
        rows
    });
    *BY_NUMBER.get(usize::try_from(number).ok()?)?
}

pub(crate) fn name(number: i64) -> String {
    row(number).map_or_else(|| format!("syscall_{number}"), |row| row.name.to_string())
}

pub(super) fn formats(number: i64) -> Vec<Format> {
    row(number).map_or_else(Vec::new, |row| (row.formats)())
}

/// Returns the index of each path argument, and the `dirfd` to which that path is relative.
pub(crate) fn path_arguments(call: Call) -> Vec<(usize, i32)> {
    let (formats, mut paths) = (formats(call.number), Vec::new());
    // The first argument of these syscalls is neither a file nor a directory descriptor.
    let skipped = [nr::symlink, nr::symlinkat, nr::inotify_add_watch];
    let first = usize::from(skipped.contains(&call.number));
    for index in (first..formats.len()).filter(|index| formats[*index] == Format::String) {
        let has_dirfd = index > first && formats[index - 1] == Format::Int;
        let dirfd = if has_dirfd { call.arguments[index - 1] as i32 } else { libc::AT_FDCWD };
        paths.push((index, dirfd));
    }
    paths
}

/// Returns true if the seccomp filter allows this call without a ptrace-stop when the syscall log
/// is off.
pub(crate) fn passes_through(call: Call) -> bool {
    let applies = |it: &Exception| {
        it.number == call.number && call.arguments[usize::from(it.argument)] & it.mask == it.value
    };
    row(call.number).is_some_and(|row| row.class == Class::Pass) || EXCEPTIONS.iter().any(applies)
}

pub(crate) fn dispatch(cx: &mut Context<'_>) -> Handled {
    match row(cx.call.number) {
        _ if cx.node.lacks_ids_for(cx.call.number) => super::credentials::change_ids(cx),
        _ if super::translates_limit(&cx.node.boot, cx.call.number) => {
            super::open_files::translate_limit(cx)
        }
        Some(row) => (row.handle)(cx),
        None => cx.refuse(name(cx.call.number), Errno::NOSYS),
    }
}

/// Returns two lists of syscall names: those that fail with a warning, and those that fail
/// silently, as on a kernel that lacks them.
#[must_use]
pub fn refused_syscalls() -> [Vec<&'static str>; 2] {
    [Class::Refuse, Class::Absent].map(|class| {
        let mut names: Vec<_> =
            ROWS.iter().filter(|row| row.class == class).map(|row| row.name).collect();
        names.sort_unstable();
        names
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn every_syscall_in_the_kernel_headers_has_its_row() {
        let arguments = ["-E", "-dM", "-include", "sys/syscall.h", "-x", "c", "/dev/null"];
        let macros = Command::new("cc").args(arguments).output().unwrap().stdout;
        let macros = String::from_utf8(macros).unwrap();
        let defined = macros.lines().filter_map(|line| line.strip_prefix("#define __NR_"));
        let defined: Vec<_> = defined.filter_map(|rest| rest.split_once(' ')).collect();
        assert!(defined.len() > 300);
        for (wanted, number) in defined {
            // On Arm, some macros are aliases, and two `__NR_` macros are not syscalls.
            let alias = |line| str::strip_prefix(line, &format!("#define {number} "));
            let number: i64 = macros.lines().find_map(alias).unwrap_or(number).parse().unwrap();
            let is_syscall = !matches!(wanted, "syscalls" | "arch_specific_syscall");
            // Newer kernel headers define syscall numbers beyond the table, which the tracer
            // refuses.
            if is_syscall && number <= ROWS[ROWS.len() - 1].number {
                assert_eq!(name(number), wanted);
            }
        }
    }

    #[test]
    fn only_shared_file_mappings_are_trapped() {
        let mmap = |flags: i32| passes_through(Call::new(nr::mmap, &[0, 1, 3, flags as u64]));
        assert!(mmap(libc::MAP_PRIVATE) && mmap(libc::MAP_SHARED | libc::MAP_ANONYMOUS));
        assert!(!mmap(libc::MAP_SHARED) && !mmap(libc::MAP_SHARED_VALIDATE));
    }
}
