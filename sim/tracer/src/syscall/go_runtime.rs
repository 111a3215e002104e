//! Lengthens the Go runtime's waits, so that its threads do not wake up with nothing to do. Such
//! wake-ups would take most of a run's CPU time.

use super::{Context, Handled};
use crate::arch::Call;
use crate::node::{Deadline, Interruption, Node, Tid, Wait, WaitKey};

const MILLISECOND: u64 = 1_000_000;
/// The sleep that Go's monitor thread (`sysmon`) requests in a loop, in nanoseconds. The tracer
/// lengthens this sleep, except at the start of a disk sync, because the sync may end soon.
pub(super) const MONITOR_SLEEP: u64 = 20_000;
/// How many consecutive `MONITOR_SLEEP`s are not lengthened during a sync. The monitor must wake
/// twice within one syscall to retake that thread's processor (P). If another processor is idle,
/// the monitor then waits for 10 ms.
const SHORT_SLEEPS: u32 = 2;
/// How long `sysmon` sleeps while a thread is in a syscall that can keep its processor (P) busy.
const MONITOR_BUSY: u64 = MILLISECOND;
/// The monitor's sleep while it may have to preempt a goroutine, or to poll the network.
const MONITOR_IDLE: u64 = 10 * MILLISECOND;
/// The monitor's sleep while the other threads wait for work, and one of them polls the network.
const MONITOR_PARKED: u64 = 1_000 * MILLISECOND;
/// The `maxevents` of the network poller.
const POLLER_EVENTS: u64 = 128;

/// The thread that is taken to be Go's monitor, because it has requested `MONITOR_SLEEP`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GoMonitor {
    tid: Tid,
    /// The number of completed sleeps since `notify_go_monitor` last woke the monitor.
    sleeps: u32,
}

/// Returns true if a Go thread that blocks in this syscall keeps its processor (P) until the
/// monitor thread retakes it. That excludes the syscalls in which the runtime waits for work.
fn occupies_processor(call: Call) -> bool {
    !matches!(call.number, libc::SYS_futex | libc::SYS_epoll_pwait | libc::SYS_nanosleep)
}

fn is_poller(call: Call) -> bool {
    call.number == libc::SYS_epoll_pwait && call.arguments[2] == POLLER_EVENTS
}

/// Returns true for the futex wait of an idle Go thread. The locks and condition variables of C
/// libraries use another operation or value.
fn is_parking(call: Call) -> bool {
    let [_, operation, value, ..] = call.arguments;
    call.number == libc::SYS_futex
        && operation as i32 == libc::FUTEX_WAIT | libc::FUTEX_PRIVATE_FLAG
        && value as u32 == 0
}

impl Node {
    /// Returns true if a thread is suspended, or is blocked on anything but Go's wait for work.
    fn needs_go_monitor(&self, tid: Tid) -> bool {
        let Some(thread) = self.threads.get(&tid) else { return false };
        let waits_for_work = thread.progress.has_blocked
            && thread.call.is_some_and(|call| is_poller(call) || is_parking(call));
        thread.suspension.is_some() || self.scheduler.wait_of(tid).is_some() && !waits_for_work
    }

    /// Wakes Go's monitor in process `pid` if `tid` is blocked or suspended, and not just idle.
    pub(crate) fn notify_go_monitor(&mut self, pid: Tid, tid: Tid) {
        let monitor = self.processes.get(&pid).and_then(|process| process.go_monitor);
        if let Some(monitor) = monitor
            && monitor.tid != tid
            && self.needs_go_monitor(tid)
        {
            self.process_mut(pid).go_monitor = Some(GoMonitor { sleeps: 0, ..monitor });
            self.scheduler.wake(WaitKey::Blocking(pid));
        }
    }
}

pub(super) fn sleep_as_monitor(cx: &mut Context<'_>) -> Handled {
    let sleeps = cx.node.processes[&cx.pid].go_monitor.map_or(0, |monitor| monitor.sleeps);
    let tids = &cx.node.processes[&cx.pid].threads;
    let threads = || tids.iter().map(|tid| &cx.node.threads[tid]);
    let is_syncing = threads().any(|thread| super::fs::is_syncing(&thread.progress));
    let sleep = if is_syncing && sleeps < SHORT_SLEEPS {
        MONITOR_SLEEP
    } else if threads().any(|thread| thread.call.is_some_and(occupies_processor)) {
        MONITOR_BUSY
    } else if threads().any(|thread| thread.call.is_some_and(is_poller))
        && !tids.iter().any(|tid| cx.node.needs_go_monitor(*tid))
    {
        MONITOR_PARKED
    } else {
        MONITOR_IDLE
    };
    let deadline = Deadline::Monotonic(cx.node.clock.monotonic + sleep);
    let deadline = cx.progress.deadline.flatten().map_or(deadline, |old| old.min(deadline));
    cx.progress.deadline = Some(Some(deadline));
    let sleeps = sleeps.saturating_add(cx.has_expired(Some(deadline)).into());
    let monitor = GoMonitor { tid: cx.tid, sleeps };
    cx.node.process_mut(cx.pid).go_monitor = Some(monitor);
    cx.progress.state = Some(Box::new(monitor));
    let wait = Wait::new(Interruption::Fails).on(WaitKey::Blocking(cx.pid));
    cx.block_unless_expired(wait.until(Some(deadline)))
}

/// Returns the timeout to use for an `epoll_pwait`, in milliseconds. Go's poller rounds its timeout
/// down, wakes too early, and waits for another millisecond. Adding that millisecond here saves a
/// wake-up without delaying the timer. Short or round timeouts are probably exact, and are kept.
pub(super) fn poller_timeout(cx: &Context<'_>, asked: i32) -> i32 {
    let is_go = is_poller(cx.call) && cx.node.processes[&cx.pid].go_monitor.is_some();
    if is_go && asked > 5 && asked % 5 != 0 { asked.saturating_add(1) } else { asked }
}
