//! Classifies every x86-64 syscall. The seccomp filter, the syscall log and the guide's list of
//! refused syscalls derive from this table. A syscall number that is not in the table is refused.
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
use crate::arch::Call;
use crate::ptrace::{Ptr, Tracee};
use rustix::io::Errno;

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
    pass_if(libc::SYS_mmap, 3, libc::MAP_SHARED, 0),
    pass_if(libc::SYS_mmap, 3, libc::MAP_ANONYMOUS, libc::MAP_ANONYMOUS),
    pass_if(libc::SYS_mprotect, 2, libc::PROT_WRITE, 0),
    // This mask matches the `fcntl` commands 0 to 3: `F_DUPFD`, `F_GETFD`, `F_SETFD` and `F_GETFL`.
    pass_if(libc::SYS_fcntl, 1, !3, 0),
    pass_if(libc::SYS_fcntl, 1, !0, libc::F_DUPFD_CLOEXEC),
];

/// The syscalls that always create a descriptor. `dup2` and `dup3` are missing, because they are
/// given the descriptor's number.
pub(super) const DESCRIPTOR_CREATORS: &[i64] = {
    use libc::*;
    &[
        SYS_accept,
        SYS_accept4,
        SYS_creat,
        SYS_dup,
        SYS_epoll_create,
        SYS_epoll_create1,
        SYS_eventfd,
        SYS_eventfd2,
        SYS_inotify_init,
        SYS_inotify_init1,
        SYS_memfd_create,
        SYS_mq_open,
        SYS_open,
        SYS_openat,
        SYS_openat2,
        SYS_pidfd_getfd,
        SYS_pidfd_open,
        SYS_pipe,
        SYS_pipe2,
        SYS_socket,
        SYS_socketpair,
        SYS_timerfd_create,
    ]
};

pub(crate) fn creates_descriptor(tracee: &Tracee, call: Call) -> bool {
    let [first, second, ..] = call.arguments;
    let has_pidfd = |flags: u64| flags & libc::CLONE_PIDFD as u64 != 0;
    match call.number {
        libc::SYS_fcntl => matches!(second as i32, libc::F_DUPFD | libc::F_DUPFD_CLOEXEC),
        libc::SYS_signalfd | libc::SYS_signalfd4 => first as i32 == -1,
        libc::SYS_clone => has_pidfd(first),
        libc::SYS_clone3 => tracee.read(Ptr::new(first)).is_ok_and(has_pidfd),
        number => DESCRIPTOR_CREATORS.contains(&number),
    }
}

macro_rules! table {
    ($($number:literal $name:ident: $class:ident($($detail:tt)*),)*) => {
        pub(super) static ROWS: &[Row] = &[$(table!(@$class $number $name $($detail)*)),*];
    };
    (@emulate $number:tt $name:tt $f:path) => {
        table!(@row $number $name Emulate, |cx| Handler::call(&$f, cx), || $f.formats())
    };
    (@observe $number:tt $name:tt $f:path) => {
        table!(@row $number $name Observe, |cx| Handler::call(&$f, cx), || $f.formats())
    };
    (@pass $number:tt $name:tt $formats:literal) => {
        table!(@row $number $name Pass, |_| Ok(Action::PassThrough), || parse_formats($formats))
    };
    (@absent $number:tt $name:tt $errno:ident) => {
        table!(@row $number $name Absent, |_| fail(Errno::$errno), Vec::new)
    };
    (@refuse $number:tt $name:tt $errno:ident) => {
        table!(@row $number $name Refuse,
            |cx| cx.refuse(stringify!($name), Errno::$errno), Vec::new)
    };
    (@row $number:tt $name:tt $class:ident, $handle:expr, $formats:expr) => {
        Row {
            number: $number,
            name: stringify!($name),
            class: Class::$class,
            handle: $handle,
            formats: $formats,
        }
    };
}

table! {
    0 read: emulate(io::read),
    1 write: emulate(io::write),
    2 open: observe(fs::open),
    3 close: observe(descriptor::close),
    4 stat: observe(fs::stat),
    5 fstat: observe(fs::fstat),
    6 lstat: observe(fs::lstat),
    7 poll: emulate(poll::poll),
    8 lseek: pass("ili"),
    9 mmap: observe(fs::mmap),
    10 mprotect: observe(fs::mprotect),
    11 munmap: pass("xl"),
    12 brk: pass("x"),
    13 rt_sigaction: pass("ixx"),
    14 rt_sigprocmask: pass("ixx"),
    15 rt_sigreturn: pass(""),
    16 ioctl: observe(descriptor::ioctl),
    17 pread64: emulate(io::pread64),
    18 pwrite64: emulate(io::pwrite64),
    19 readv: emulate(io::readv),
    20 writev: emulate(io::writev),
    21 access: pass("si"),
    22 pipe: pass("x"),
    23 select: emulate(poll::select),
    24 sched_yield: emulate(time::sched_yield),
    25 mremap: observe(fs::mremap),
    26 msync: emulate(fs::msync),
    27 mincore: observe(system::mincore),
    28 madvise: pass("xli"),
    29 shmget: pass("ilx"),
    30 shmat: pass("ixx"),
    31 shmctl: pass("iix"),
    32 dup: pass("i"),
    33 dup2: observe(descriptor::dup2),
    34 pause: emulate(signal::pause),
    35 nanosleep: emulate(time::nanosleep),
    36 getitimer: emulate(timer::getitimer),
    37 alarm: emulate(timer::alarm),
    38 setitimer: emulate(timer::setitimer),
    39 getpid: pass(""),
    40 sendfile: emulate(splice::sendfile),
    41 socket: emulate(socket::socket),
    42 connect: emulate(socket::connect),
    43 accept: emulate(socket::accept),
    44 sendto: emulate(socket::sendto),
    45 recvfrom: emulate(socket::recvfrom),
    46 sendmsg: emulate(socket::sendmsg),
    47 recvmsg: emulate(socket::recvmsg),
    48 shutdown: emulate(socket::shutdown),
    49 bind: emulate(socket::bind),
    50 listen: emulate(socket::listen),
    51 getsockname: emulate(socket::getsockname),
    52 getpeername: emulate(socket::getpeername),
    53 socketpair: pass("iiix"),
    54 setsockopt: emulate(socket::setsockopt),
    55 getsockopt: emulate(socket::getsockopt),
    56 clone: observe(process::clone),
    57 fork: observe(process::fork),
    58 vfork: observe(process::vfork),
    59 execve: observe(process::execve),
    60 exit: observe(process::exit),
    61 wait4: emulate(process::wait4),
    62 kill: observe(signal::kill),
    63 uname: observe(system::uname),
    64 semget: pass("iix"),
    65 semop: emulate(sysv::semop),
    66 semctl: observe(sysv::semctl),
    67 shmdt: pass("x"),
    68 msgget: pass("ix"),
    69 msgsnd: emulate(sysv::msgsnd),
    70 msgrcv: emulate(sysv::msgrcv),
    71 msgctl: observe(sysv::msgctl),
    72 fcntl: observe(descriptor::fcntl),
    73 flock: emulate(lock::flock),
    74 fsync: emulate(fs::fsync),
    75 fdatasync: emulate(fs::fdatasync),
    76 truncate: observe(fs::truncate),
    77 ftruncate: observe(fs::ftruncate),
    78 getdents: observe(fs::getdents),
    79 getcwd: pass("xl"),
    80 chdir: pass("s"),
    81 fchdir: pass("i"),
    82 rename: observe(fs::rename),
    83 mkdir: observe(fs::mkdir),
    84 rmdir: observe(fs::rmdir),
    85 creat: observe(fs::creat),
    86 link: observe(fs::link),
    87 unlink: observe(fs::unlink),
    88 symlink: observe(fs::symlink),
    89 readlink: observe(fs::readlink),
    90 chmod: observe(fs::chmod),
    91 fchmod: observe(fs::fchmod),
    92 chown: observe(fs::chown),
    93 fchown: observe(fs::fchown),
    94 lchown: observe(fs::lchown),
    95 umask: pass("i"),
    96 gettimeofday: emulate(time::gettimeofday),
    97 getrlimit: pass("ix"),
    98 getrusage: emulate(time::getrusage),
    99 sysinfo: emulate(system::sysinfo),
    100 times: emulate(time::times),
    101 ptrace: refuse(PERM),
    102 getuid: pass(""),
    103 syslog: refuse(PERM),
    104 getgid: pass(""),
    105 setuid: pass("i"),
    106 setgid: pass("i"),
    107 geteuid: pass(""),
    108 getegid: pass(""),
    109 setpgid: pass("ii"),
    110 getppid: pass(""),
    111 getpgrp: pass(""),
    112 setsid: pass(""),
    113 setreuid: pass("ii"),
    114 setregid: pass("ii"),
    115 getgroups: pass("ix"),
    116 setgroups: pass("ix"),
    117 setresuid: pass("iii"),
    118 getresuid: pass("xxx"),
    119 setresgid: pass("iii"),
    120 getresgid: pass("xxx"),
    121 getpgid: pass("i"),
    122 setfsuid: pass("i"),
    123 setfsgid: pass("i"),
    124 getsid: pass("i"),
    125 capget: pass("xx"),
    126 capset: pass("xx"),
    127 rt_sigpending: pass("x"),
    128 rt_sigtimedwait: emulate(signal::rt_sigtimedwait),
    129 rt_sigqueueinfo: observe(signal::kill),
    130 rt_sigsuspend: emulate(signal::rt_sigsuspend),
    131 sigaltstack: pass("xx"),
    132 utime: observe(fs::utime),
    133 mknod: observe(fs::mknod),
    134 uselib: absent(NOSYS),
    135 personality: observe(system::personality),
    136 ustat: refuse(NOSYS),
    137 statfs: observe(fs::statfs),
    138 fstatfs: observe(fs::fstatfs),
    139 sysfs: refuse(NOSYS),
    140 getpriority: pass("ii"),
    141 setpriority: pass("iii"),
    142 sched_setparam: pass("ix"),
    143 sched_getparam: pass("ix"),
    144 sched_setscheduler: pass("iix"),
    145 sched_getscheduler: pass("i"),
    146 sched_get_priority_max: pass("i"),
    147 sched_get_priority_min: pass("i"),
    148 sched_rr_get_interval: pass("ix"),
    149 mlock: emulate(system::mlock),
    150 munlock: pass("xl"),
    151 mlockall: emulate(system::mlockall),
    152 munlockall: pass(""),
    153 vhangup: refuse(PERM),
    154 modify_ldt: refuse(NOSYS),
    155 pivot_root: refuse(PERM),
    156 _sysctl: absent(NOSYS),
    157 prctl: observe(system::prctl),
    158 arch_prctl: observe(system::arch_prctl),
    159 adjtimex: emulate(time::adjtimex),
    160 setrlimit: pass("ix"),
    161 chroot: pass("s"),
    162 sync: emulate(fs::sync),
    163 acct: refuse(PERM),
    164 settimeofday: refuse(PERM),
    165 mount: refuse(PERM),
    166 umount2: refuse(PERM),
    167 swapon: refuse(PERM),
    168 swapoff: refuse(PERM),
    169 reboot: refuse(PERM),
    170 sethostname: pass("xl"),
    171 setdomainname: pass("xl"),
    172 iopl: refuse(PERM),
    173 ioperm: refuse(PERM),
    174 create_module: absent(NOSYS),
    175 init_module: refuse(PERM),
    176 delete_module: refuse(PERM),
    177 get_kernel_syms: absent(NOSYS),
    178 query_module: absent(NOSYS),
    179 quotactl: refuse(PERM),
    180 nfsservctl: absent(NOSYS),
    181 getpmsg: absent(NOSYS),
    182 putpmsg: absent(NOSYS),
    183 afs_syscall: absent(NOSYS),
    184 tuxcall: absent(NOSYS),
    185 security: absent(NOSYS),
    186 gettid: pass(""),
    187 readahead: pass("ill"),
    188 setxattr: observe(fs::setxattr),
    189 lsetxattr: observe(fs::lsetxattr),
    190 fsetxattr: observe(fs::fsetxattr),
    191 getxattr: pass("ssxl"),
    192 lgetxattr: pass("ssxl"),
    193 fgetxattr: pass("isxl"),
    194 listxattr: pass("sxl"),
    195 llistxattr: pass("sxl"),
    196 flistxattr: pass("ixl"),
    197 removexattr: observe(fs::removexattr),
    198 lremovexattr: observe(fs::lremovexattr),
    199 fremovexattr: observe(fs::fremovexattr),
    200 tkill: observe(signal::tkill),
    201 time: emulate(time::time),
    202 futex: emulate(futex::futex),
    203 sched_setaffinity: emulate(system::sched_setaffinity),
    204 sched_getaffinity: emulate(system::sched_getaffinity),
    205 set_thread_area: absent(NOSYS),
    206 io_setup: emulate(fs::io_setup),
    207 io_destroy: emulate(fs::io_destroy),
    208 io_getevents: emulate(fs::io_getevents),
    209 io_submit: emulate(fs::io_submit),
    210 io_cancel: emulate(fs::io_cancel),
    211 get_thread_area: absent(NOSYS),
    212 lookup_dcookie: absent(NOSYS),
    213 epoll_create: emulate(epoll::epoll_create),
    214 epoll_ctl_old: absent(NOSYS),
    215 epoll_wait_old: absent(NOSYS),
    216 remap_file_pages: refuse(NOSYS),
    217 getdents64: observe(fs::getdents64),
    218 set_tid_address: pass("x"),
    219 restart_syscall: pass(""),
    220 semtimedop: emulate(sysv::semtimedop),
    221 fadvise64: pass("illi"),
    222 timer_create: emulate(timer::timer_create),
    223 timer_settime: emulate(timer::timer_settime),
    224 timer_gettime: emulate(timer::timer_gettime),
    225 timer_getoverrun: emulate(timer::timer_getoverrun),
    226 timer_delete: emulate(timer::timer_delete),
    227 clock_settime: refuse(PERM),
    228 clock_gettime: emulate(time::clock_gettime),
    229 clock_getres: emulate(time::clock_getres),
    230 clock_nanosleep: emulate(time::clock_nanosleep),
    231 exit_group: observe(process::exit_group),
    232 epoll_wait: emulate(epoll::epoll_wait),
    233 epoll_ctl: emulate(epoll::epoll_ctl),
    234 tgkill: observe(signal::tgkill),
    235 utimes: observe(fs::utimes),
    236 vserver: absent(NOSYS),
    237 mbind: absent(NOSYS),
    238 set_mempolicy: absent(NOSYS),
    239 get_mempolicy: absent(NOSYS),
    240 mq_open: pass("sxxx"),
    241 mq_unlink: pass("s"),
    242 mq_timedsend: emulate(sysv::mq_timedsend),
    243 mq_timedreceive: emulate(sysv::mq_timedreceive),
    244 mq_notify: pass("ix"),
    245 mq_getsetattr: pass("ixx"),
    246 kexec_load: refuse(PERM),
    247 waitid: emulate(process::waitid),
    248 add_key: absent(NOSYS),
    249 request_key: absent(NOSYS),
    250 keyctl: absent(NOSYS),
    251 ioprio_set: pass("iii"),
    252 ioprio_get: pass("ii"),
    253 inotify_init: observe(inotify::inotify_init),
    254 inotify_add_watch: observe(inotify::inotify_add_watch),
    255 inotify_rm_watch: pass("ii"),
    256 migrate_pages: absent(NOSYS),
    257 openat: observe(fs::openat),
    258 mkdirat: observe(fs::mkdirat),
    259 mknodat: observe(fs::mknodat),
    260 fchownat: observe(fs::fchownat),
    261 futimesat: observe(fs::futimesat),
    262 newfstatat: observe(fs::newfstatat),
    263 unlinkat: observe(fs::unlinkat),
    264 renameat: observe(fs::renameat),
    265 linkat: observe(fs::linkat),
    266 symlinkat: observe(fs::symlinkat),
    267 readlinkat: observe(fs::readlinkat),
    268 fchmodat: observe(fs::fchmodat),
    269 faccessat: pass("isi"),
    270 pselect6: emulate(poll::pselect6),
    271 ppoll: emulate(poll::ppoll),
    272 unshare: observe(process::unshare),
    273 set_robust_list: pass("xl"),
    274 get_robust_list: pass("ixx"),
    275 splice: emulate(splice::splice),
    276 tee: emulate(splice::tee),
    277 sync_file_range: emulate(fs::sync_file_range),
    278 vmsplice: emulate(splice::vmsplice),
    279 move_pages: absent(NOSYS),
    280 utimensat: observe(fs::utimensat),
    281 epoll_pwait: emulate(epoll::epoll_pwait),
    282 signalfd: emulate(signal::signalfd),
    283 timerfd_create: emulate(timer::timerfd_create),
    284 eventfd: pass("i"),
    285 fallocate: observe(fs::fallocate),
    286 timerfd_settime: emulate(timer::timerfd_settime),
    287 timerfd_gettime: emulate(timer::timerfd_gettime),
    288 accept4: emulate(socket::accept4),
    289 signalfd4: emulate(signal::signalfd4),
    290 eventfd2: pass("ix"),
    291 epoll_create1: emulate(epoll::epoll_create1),
    292 dup3: observe(descriptor::dup2),
    293 pipe2: pass("xx"),
    294 inotify_init1: observe(inotify::inotify_init1),
    295 preadv: emulate(io::preadv),
    296 pwritev: emulate(io::pwritev),
    297 rt_tgsigqueueinfo: observe(signal::tgkill),
    298 perf_event_open: refuse(PERM),
    299 recvmmsg: emulate(socket::recvmmsg),
    300 fanotify_init: refuse(PERM),
    301 fanotify_mark: refuse(PERM),
    302 prlimit64: pass("iixx"),
    303 name_to_handle_at: absent(NOSYS),
    304 open_by_handle_at: refuse(PERM),
    305 clock_adjtime: emulate(time::clock_adjtime),
    306 syncfs: emulate(fs::syncfs),
    307 sendmmsg: emulate(socket::sendmmsg),
    308 setns: refuse(PERM),
    309 getcpu: emulate(system::getcpu),
    310 process_vm_readv: pass("ixlxl"),
    311 process_vm_writev: pass("ixlxl"),
    312 kcmp: pass("iiixx"),
    313 finit_module: refuse(PERM),
    314 sched_setattr: pass("ixx"),
    315 sched_getattr: pass("ixix"),
    316 renameat2: observe(fs::renameat2),
    317 seccomp: pass("ixx"),
    318 getrandom: emulate(system::getrandom),
    319 memfd_create: pass("sx"),
    320 kexec_file_load: refuse(PERM),
    321 bpf: refuse(PERM),
    322 execveat: observe(process::execveat),
    323 userfaultfd: refuse(PERM),
    324 membarrier: pass("ix"),
    325 mlock2: emulate(system::mlock2),
    326 copy_file_range: observe(splice::copy_file_range),
    327 preadv2: emulate(io::preadv2),
    328 pwritev2: emulate(io::pwritev2),
    329 pkey_mprotect: absent(NOSYS),
    330 pkey_alloc: absent(NOSYS),
    331 pkey_free: absent(NOSYS),
    332 statx: observe(fs::statx),
    333 io_pgetevents: emulate(fs::io_pgetevents),
    334 rseq: absent(NOSYS),
    335 uretprobe: absent(NOSYS),
    336 uprobe: absent(NOSYS),
    424 pidfd_send_signal: observe(signal::pidfd_send_signal),
    425 io_uring_setup: absent(NOSYS),
    426 io_uring_enter: absent(NOSYS),
    427 io_uring_register: absent(NOSYS),
    428 open_tree: refuse(PERM),
    429 move_mount: refuse(PERM),
    430 fsopen: refuse(PERM),
    431 fsconfig: refuse(PERM),
    432 fsmount: refuse(PERM),
    433 fspick: refuse(PERM),
    434 pidfd_open: pass("ix"),
    435 clone3: observe(process::clone3),
    436 close_range: observe(descriptor::close_range),
    437 openat2: observe(fs::openat2),
    438 pidfd_getfd: pass("iix"),
    439 faccessat2: pass("isix"),
    440 process_madvise: refuse(NOSYS),
    441 epoll_pwait2: emulate(epoll::epoll_pwait2),
    442 mount_setattr: refuse(PERM),
    443 quotactl_fd: refuse(PERM),
    444 landlock_create_ruleset: absent(NOSYS),
    445 landlock_add_rule: absent(NOSYS),
    446 landlock_restrict_self: absent(NOSYS),
    447 memfd_secret: refuse(NOSYS),
    448 process_mrelease: refuse(NOSYS),
    449 futex_waitv: refuse(NOSYS),
    450 set_mempolicy_home_node: absent(NOSYS),
    451 cachestat: absent(NOSYS),
    452 fchmodat2: observe(fs::fchmodat2),
    453 map_shadow_stack: absent(NOSYS),
    454 futex_wake: refuse(NOSYS),
    455 futex_wait: refuse(NOSYS),
    456 futex_requeue: refuse(NOSYS),
    457 statmount: absent(NOSYS),
    458 listmount: absent(NOSYS),
    459 lsm_get_self_attr: absent(NOSYS),
    460 lsm_set_self_attr: absent(NOSYS),
    461 lsm_list_modules: absent(NOSYS),
    462 mseal: pass("xlx"),
    463 setxattrat: absent(NOSYS),
    464 getxattrat: absent(NOSYS),
    465 listxattrat: absent(NOSYS),
    466 removexattrat: absent(NOSYS),
    467 open_tree_attr: refuse(PERM),
    468 file_getattr: absent(NOSYS),
    469 file_setattr: absent(NOSYS),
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
    ROWS.binary_search_by_key(&number, |row| row.number).ok().map(|index| &ROWS[index])
}

pub(crate) fn name(number: i64) -> String {
    row(number).map_or_else(|| format!("syscall_{number}"), |row| row.name.to_string())
}

pub(super) fn formats(number: i64) -> Vec<Format> {
    row(number).map_or_else(Vec::new, |row| (row.formats)())
}

/// Returns the indices of the arguments that are paths, each with its directory descriptor.
pub(crate) fn path_arguments(call: Call) -> Vec<(usize, i32)> {
    let (formats, mut paths) = (formats(call.number), Vec::new());
    // The first argument of these syscalls is neither a file nor a directory descriptor.
    let skipped = [libc::SYS_symlink, libc::SYS_symlinkat, libc::SYS_inotify_add_watch];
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
        assert!(ROWS.is_sorted_by(|one, next| one.number < next.number));
        let arguments = ["-E", "-dM", "-include", "sys/syscall.h", "-x", "c", "/dev/null"];
        let macros = Command::new("cc").args(arguments).output().unwrap().stdout;
        let macros = String::from_utf8(macros).unwrap();
        let defined = macros.lines().filter_map(|line| line.strip_prefix("#define __NR_"));
        let defined: Vec<_> = defined.filter_map(|rest| rest.split_once(' ')).collect();
        assert!(defined.len() > 300);
        for (wanted, number) in defined {
            let number: i64 = number.parse().unwrap();
            // Newer kernel headers define syscall numbers beyond the table, which the tracer
            // refuses.
            if number <= ROWS[ROWS.len() - 1].number {
                assert_eq!(name(number), wanted);
            }
        }
    }

    #[test]
    fn only_shared_file_mappings_are_trapped() {
        let mmap = |flags: i32| passes_through(Call::new(libc::SYS_mmap, &[0, 1, 3, flags as u64]));
        assert!(mmap(libc::MAP_PRIVATE) && mmap(libc::MAP_SHARED | libc::MAP_ANONYMOUS));
        assert!(!mmap(libc::MAP_SHARED) && !mmap(libc::MAP_SHARED_VALIDATE));
    }
}
