//! The signals that the tracer itself handles. They interrupt the tracer's `waitpid` while a traced
//! thread computes for a long time. That thread is stopped only to diagnose a suspected hang.
//!
//! The signals are blocked outside [`interruptible`], so that no other syscall of the tracer fails
//! with `EINTR` or transfers fewer bytes. `SA_RESTART` would not cover all syscalls.
//!
//! | signal | meaning |
//! |---|---|
//! | SIGALRM | a periodic tick, at which memory use is checked |
//! | SIGUSR1 | the simulator suspects a hang, and asks for a diagnosis |
//! | SIGTERM | the simulator is exiting |

use super::Tracee;
use crate::error::{During, Error};
use procfs_core::FromRead;
use procfs_core::process::{StatM, Status};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64};

const TICK_MICROSECONDS: i64 = 100_000;
const SIGNALS: [i32; 3] = [libc::SIGALRM, libc::SIGUSR1, libc::SIGTERM];
/// [`SIGNALS`] as a signal set of the kernel.
const BLOCKED: u64 = 1 << (SIGNALS[0] - 1) | 1 << (SIGNALS[1] - 1) | 1 << (SIGNALS[2] - 1);

static TICKED: AtomicBool = AtomicBool::new(false);
static DIAGNOSE: AtomicBool = AtomicBool::new(false);
/// Whether a hang diagnosis is in progress. It is completed at the running thread's next stop.
static IS_DIAGNOSING: AtomicBool = AtomicBool::new(false);
static TERMINATED: AtomicBool = AtomicBool::new(false);
/// The memory limit of the running node, in bytes.
static MEMORY_LIMIT: AtomicU64 = AtomicU64::new(u64::MAX);
/// The number of the running thread's last trapped syscall, or -1 if there was none.
static LAST_SYSCALL: AtomicI64 = AtomicI64::new(-1);

extern "C" fn record(signal: i32) {
    match signal {
        libc::SIGALRM => TICKED.store(true, Relaxed),
        libc::SIGUSR1 => DIAGNOSE.store(true, Relaxed),
        _ => TERMINATED.store(true, Relaxed),
    }
}

#[expect(unsafe_code, reason = "the handler only stores to atomics")]
pub(crate) fn install() -> Result<(), Error> {
    let tick = libc::timeval { tv_sec: 0, tv_usec: TICK_MICROSECONDS };
    let timer = libc::itimerval { it_interval: tick, it_value: tick };
    set_signal_mask(BLOCKED);
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        libc::signal(libc::SIGCHLD, libc::SIG_DFL);
        action.sa_sigaction = record as *const () as usize;
        for signal in SIGNALS {
            libc::sigaction(signal, &raw const action, std::ptr::null_mut());
        }
        libc::syscall(libc::SYS_setitimer, libc::ITIMER_REAL, &raw const timer, 0_usize);
    }
    let signal = Some(rustix::process::Signal::TERM);
    rustix::process::set_parent_process_death_signal(signal).during("watch the parent")
}

#[expect(unsafe_code, reason = "the kernel reads the eight bytes of `mask`")]
fn set_signal_mask(mask: u64) {
    unsafe { libc::syscall(libc::SYS_rt_sigprocmask, libc::SIG_SETMASK, &mask, 0_u64, 8_u64) };
}

/// Calls `wait` with the tracer's signals unblocked. The caller must handle `EINTR`. A signal that
/// arrives before `wait` blocks is acted on at the next tick.
pub(crate) fn interruptible<T>(wait: impl FnOnce() -> T) -> T {
    set_signal_mask(0);
    let result = wait();
    set_signal_mask(BLOCKED);
    result
}

pub(crate) fn set_memory_limit(bytes: u64) {
    MEMORY_LIMIT.store(bytes, Relaxed);
}

pub(crate) fn set_last_syscall(number: i64) {
    LAST_SYSCALL.store(number, Relaxed);
}

/// Returns true if [`interruptible`] has delivered a SIGTERM.
pub(crate) fn is_terminated() -> bool {
    TERMINATED.load(Relaxed)
}

/// Returns true if SIGALRM has arrived since the previous call.
pub(crate) fn take_tick() -> bool {
    TICKED.load(Relaxed) && TICKED.swap(false, Relaxed)
}

/// Returns true if [`poll`] has begun a hang diagnosis, and clears that flag. The caller must then
/// print the rest of the diagnosis, followed by a NUL byte.
pub(crate) fn take_open_diagnosis() -> bool {
    IS_DIAGNOSING.load(Relaxed) && IS_DIAGNOSING.swap(false, Relaxed)
}

/// Returns the resident private memory of a process, in bytes.
pub(crate) fn resident_memory(host_pid: i32) -> u64 {
    let pages = StatM::from_file(format!("/proc/{host_pid}/statm"));
    pages.map_or(0, |pages| pages.resident.saturating_sub(pages.shared) * 4096)
}

/// Acts on the signals that the tracer has received while the thread `host_tid` runs. After
/// SIGUSR1, prints what the thread is doing. Fails after SIGTERM, or if the memory limit is
/// exceeded.
pub(crate) fn poll(host_tid: i32) -> Result<(), Error> {
    if DIAGNOSE.swap(false, Relaxed) {
        let (text, is_in_user_mode) = diagnose(host_tid);
        let is_open = is_in_user_mode && Tracee::new(host_tid).request_stop().is_ok();
        IS_DIAGNOSING.store(is_open, Relaxed);
        eprint!("{text}{}", if is_open { "" } else { "\0" });
    }
    let limit = MEMORY_LIMIT.load(Relaxed);
    if resident_memory(host_tid) > limit {
        return Err(Error::Memory(limit));
    }
    if is_terminated() { Err(Error::Terminated) } else { Ok(()) }
}

/// Describes what a thread is doing, and returns whether it is outside a syscall.
fn diagnose(host_tid: i32) -> (String, bool) {
    let status = |id: i32| Status::from_file(format!("/proc/{id}/status")).ok();
    let Some(thread) = status(host_tid) else {
        return ("its running thread has ended".to_string(), false);
    };
    let describe = |status: &Status| {
        let id = status.nspid.as_ref().and_then(|ids| ids.last()).unwrap_or(&0);
        format!("{id} ({})", status.name)
    };
    let process = status(thread.tgid).as_ref().map_or_else(String::new, describe);
    let name = |number| crate::syscall::table::name(number);
    let current = std::fs::read_to_string(format!("/proc/{host_tid}/syscall")).unwrap_or_default();
    let current = current.split(' ').next().and_then(|number| number.parse().ok());
    let current = current.filter(|number| *number >= 0);
    let activity = match (current, LAST_SYSCALL.load(Relaxed)) {
        (Some(number), _) if thread.state.starts_with(['S', 'D']) => {
            format!("is blocked in the syscall {}", name(number))
        }
        (Some(number), _) => format!("keeps making syscalls, now {}", name(number)),
        (None, -1) => "computes or spins without a syscall that waits".to_string(),
        (None, last) => {
            format!("computes or spins without a syscall that waits, since {}", name(last))
        }
    };
    (format!("process {process}, thread {} {activity}", describe(&thread)), current.is_none())
}
