//! Timerfds, interval timers and POSIX timers, in virtual time.

use super::Node;
use super::descriptors::{DescriptionId, READABLE};
use super::process::Tid;
use super::scheduler::Deadline;
use crate::error::Error;
use crate::ipc::Clock;
use crate::ptrace::SignalInfo;
use bytemuck::Zeroable;
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TimerKey {
    Descriptor(DescriptionId),
    /// An interval timer from `setitimer`, identified by its process and its `ITIMER_*` kind.
    Interval(Tid, i32),
    /// A POSIX timer from `timer_create`, identified by its process and its timer id.
    Posix(Tid, i32),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimerClock {
    Wall,
    Monotonic,
    /// A CPU-time clock. Computation takes no virtual time, so this clock advances by a fixed share
    /// of the monotonic time.
    Cpu,
}

impl TimerClock {
    /// A process's virtual CPU time is its elapsed monotonic time divided by this number.
    pub(crate) const CPU_SCALE: u64 = 100;

    pub(crate) fn scale(self) -> u64 {
        if self == TimerClock::Cpu { TimerClock::CPU_SCALE } else { 1 }
    }
}

/// The signal that a timer sends.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Notification {
    pub(crate) signal: i32,
    pub(crate) value: u64,
    pub(crate) thread: Option<Tid>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Timer {
    pub(crate) clock: TimerClock,
    pub(crate) deadline: Option<Deadline>,
    pub(crate) interval: u64,
    /// For a timerfd, the number of unread expirations. For a POSIX timer, the overrun count.
    pub(crate) count: u64,
    pub(crate) notification: Option<Notification>,
    /// For a timerfd with `TFD_TIMER_CANCEL_ON_SET`, the wall clock's offset from the monotonic
    /// clock when the timer was set. A change of the offset cancels the timer.
    pub(crate) cancel_unless_offset: Option<u64>,
    pub(crate) is_cancelled: bool,
}

impl Timer {
    pub(crate) fn new(clock: TimerClock, notification: Option<Notification>) -> Timer {
        Timer {
            clock,
            deadline: None,
            interval: 0,
            count: 0,
            notification,
            cancel_unless_offset: None,
            is_cancelled: false,
        }
    }

    /// Returns the number of times that the timer has expired by `clock`, and moves a periodic
    /// timer's deadline to its next period.
    fn expire(&mut self, clock: Clock) -> u64 {
        let Some(deadline) = self.deadline.take_if(|at| at.remaining(clock) == 0) else { return 0 };
        let Some(missed) = deadline.overdue(clock).checked_div(self.interval) else { return 1 };
        self.deadline = Some(deadline.later_by((missed + 1).saturating_mul(self.interval)));
        missed + 1
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Timers(pub(crate) BTreeMap<TimerKey, Timer>);

impl Timers {
    pub(crate) fn remove(&mut self, key: TimerKey) {
        self.0.remove(&key);
    }

    pub(super) fn expirations(&self, key: TimerKey) -> u64 {
        self.0.get(&key).map_or(0, |timer| timer.count + u64::from(timer.is_cancelled))
    }

    /// Returns the nanoseconds until the next expiration that a program would notice.
    pub(super) fn next_timeout(&self, clock: Clock) -> Option<u64> {
        let is_noticed = |(key, timer): &(&TimerKey, &Timer)| match key {
            TimerKey::Descriptor(_) => timer.count == 0,
            _ => timer.notification.is_some(),
        };
        let deadlines = self.0.iter().filter(is_noticed).filter_map(|(_, timer)| timer.deadline);
        deadlines.map(|deadline| deadline.remaining(clock)).min()
    }
}

impl Node {
    pub(super) fn fire_timers(&mut self) -> Result<(), Error> {
        let (clock, mut fired) = (self.clock, Vec::new());
        let offset = clock.wall.wrapping_sub(clock.monotonic);
        for (key, timer) in &mut self.timers.0 {
            let is_cancelled = timer.cancel_unless_offset.take_if(|old| *old != offset).is_some();
            timer.is_cancelled |= is_cancelled;
            let count = timer.expire(clock);
            if count > 0 || is_cancelled {
                fired.push((*key, count));
            }
        }
        for (key, count) in fired {
            let Some(timer) = self.timers.0.get_mut(&key) else { continue };
            match key {
                TimerKey::Descriptor(id) => {
                    timer.count += count;
                    self.notify(id, READABLE);
                }
                TimerKey::Interval(pid, _) | TimerKey::Posix(pid, _) => {
                    let Some(notification) = timer.notification else { continue };
                    self.send_timer_signal(key, pid, notification, count);
                    self.check_signals(pid, notification.thread)?;
                }
            }
        }
        Ok(())
    }

    /// Adds `nanos` to a process's CPU time, and makes its CPU-time timers expire that much sooner.
    /// The tracer calls this method when it puts a spinning thread to sleep.
    pub(super) fn charge_cpu_time(&mut self, pid: Tid, nanos: u64) {
        let skipped = nanos * (TimerClock::CPU_SCALE - 1);
        self.process_mut(pid).extra_cpu_time += skipped / TimerClock::CPU_SCALE;
        for (key, timer) in self.timers.0.iter_mut().filter(|(_, it)| it.clock == TimerClock::Cpu) {
            if let (
                TimerKey::Interval(owner, _) | TimerKey::Posix(owner, _),
                Some(Deadline::Monotonic(at)),
            ) = (key, &mut timer.deadline)
                && *owner == pid
            {
                *at = at.saturating_sub(skipped).max(self.clock.monotonic);
            }
        }
    }

    /// Corrects the `siginfo_t` that a process is about to receive: sets a timer's overrun count,
    /// and clears the host's CPU times.
    pub(crate) fn correct_signal_info(&self, pid: Tid, info: SignalInfo) -> SignalInfo {
        let timer = self.timers.0.get(&TimerKey::Posix(pid, info.pid));
        match timer.filter(|_| info.code == libc::SI_TIMER) {
            Some(timer) => SignalInfo { uid: timer.count.min(i32::MAX as u64) as u32, ..info },
            None => info.without_cpu_times(),
        }
    }

    fn send_timer_signal(
        &mut self,
        key: TimerKey,
        pid: Tid,
        notification: Notification,
        count: u64,
    ) {
        let Notification { signal, value, thread } = notification;
        let Some(target) = self.threads.get(&thread.unwrap_or(pid)) else { return };
        let (TimerKey::Posix(_, id), Some(timer)) = (key, self.timers.0.get_mut(&key)) else {
            return target.tracee.raise(signal);
        };
        let queue = target.tracee.signal_queue(thread.is_none()).unwrap_or_default();
        if queue.iter().any(|info| info.code == libc::SI_TIMER && info.pid == id) {
            timer.count += count;
            return;
        }
        timer.count = count - 1;
        let (code, uid) = (libc::SI_TIMER, timer.count as u32);
        let info = SignalInfo { signal, code, pid: id, uid, value, ..SignalInfo::zeroed() };
        target.tracee.queue_signal(self.processes[&pid].host_pid, &info, thread.is_none());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_periodic_timer_counts_missed_periods_and_keeps_its_phase() {
        let mut timer = Timer::new(TimerClock::Monotonic, None);
        (timer.deadline, timer.interval) = (Some(Deadline::Monotonic(100)), 10);
        let at = |monotonic| Clock { monotonic, wall: 0 };
        assert_eq!([99, 100, 135, 139].map(|now| timer.expire(at(now))), [0, 1, 3, 0]);
        assert_eq!(timer.deadline, Some(Deadline::Monotonic(140)));
    }
}
