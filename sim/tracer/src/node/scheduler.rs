//! The scheduler decides which thread of a node runs next, and records what the others wait for.
//!
//! # Thread states
//!
//! | state | where the thread is recorded |
//! |---|---|
//! | running | nowhere; at most one thread is running |
//! | runnable | in the run queue, once |
//! | blocked | among the waiters, and in the wait queue of each of its [`WaitKey`]s |
//! | woken | both of the above: as in Linux, it stays in its wait queues until it runs |
//! | suspended | only in `Thread::suspension` |
//!
//! Debug builds assert these states at each transition, and for all threads when the node is idle.
//! A thread runs until it blocks, yields, sends a signal or is preempted (see `preemption.rs`).
//!
//! # Making time pass
//!
//! Computation takes no virtual time: the clock advances only when all threads are blocked. A
//! thread that never blocks would therefore stop the clock, and one that wakes very often would use
//! most of the host's CPU time. These rules prevent both. They count syscalls and virtual time
//! only, so they do not depend on the host.
//!
//! * **Polling** ([`Polling`]). A poll is a syscall that finds nothing to do, such as one that
//!   fails with `EAGAIN`, has a zero timeout, or is `sched_yield`. Reading the clock 20,000 times
//!   counts as 8 polls. After 32 polls without blocking or progress, each poll puts the thread to
//!   sleep for 1/32 of the time that it has been polling, between 10 µs and 5 ms. Activity of
//!   another thread, or an input, ends that sleep early.
//! * **Overwork** (`dispatch.rs`). After 20,000 trapped syscalls of a node at one instant, the
//!   running thread sleeps for 5 ms, and again after every 1,000 syscalls until it blocks. This
//!   covers loops that make progress, and threads that keep waking each other.
//! * **Short futex waits** ([`ShortWaits`]). After 4 consecutive timeouts of at most 150 µs, each
//!   further one expires late, by up to 1 ms.
//! * **Go's monitor thread** (`sysmon`; `syscall/go_runtime.rs`) sleeps for 20 µs in a loop. Its
//!   sleep is extended, by less the more the other threads depend on it.
//! * **Yield points** (`code_points.rs`) are breakpoints in loops without any syscall, and count as
//!   polls or as work. The scenario lists them, except for the one in Go's background sweeper.
//! * **Spin hints** (`sync_sites.rs`), such as `pause`, have breakpoints. A thread sleeps at every
//!   61st hint since it last blocked, for 61 µs at first and for about 1 ms at most.
//! * **Steps** (`steps.rs`) can take time, and the synchronisation sites of polling loops
//!   (`sync_sites.rs`) then put a thread to sleep.
//!
//! Sleeps for polling and overwork count as CPU time of the process. Any other loop without a
//! syscall or a clock read hangs the run, and `spin.rs` then suggests a yield point for it.

use super::descriptors::DescriptionId;
use super::process::{AddressSpace, Tid};
use super::watch::{Watch, WatchToken};
use crate::ipc::{Clock, SyncId};
use crate::ptrace::Address;
use crate::random::Random;
use crate::snapshot::{Copied, Files};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::os::fd::OwnedFd;

/// An instant on one of a node's clocks, in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Deadline {
    Monotonic(u64),
    Wall(u64),
}

impl Deadline {
    pub(crate) fn remaining(self, clock: Clock) -> u64 {
        match self {
            Deadline::Monotonic(at) => at.saturating_sub(clock.monotonic),
            Deadline::Wall(at) => at.saturating_sub(clock.wall),
        }
    }

    pub(crate) fn overdue(self, clock: Clock) -> u64 {
        match self {
            Deadline::Monotonic(at) => clock.monotonic.saturating_sub(at),
            Deadline::Wall(at) => clock.wall.saturating_sub(at),
        }
    }

    pub(crate) fn later_by(self, nanos: u64) -> Deadline {
        match self {
            Deadline::Monotonic(at) => Deadline::Monotonic(at.saturating_add(nanos)),
            Deadline::Wall(at) => Deadline::Wall(at.saturating_add(nanos)),
        }
    }
}

/// An event that threads wait for. Wake-ups may be spurious, so a woken thread's syscall handler
/// checks its condition again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WaitKey {
    /// The readiness of an emulated file may have changed.
    Description(DescriptionId),
    Futex(AddressSpace, u64),
    /// The wait queue for all futexes without `FUTEX_PRIVATE_FLAG`. It lets a process find waiters
    /// in other processes.
    SharedFutex,
    /// A file lock may have been released.
    Locks,
    /// A System V semaphore or message queue has changed.
    Ipc,
    /// A FIFO was opened.
    Fifo,
    /// A child process may have exited, stopped or continued.
    Child,
    /// A signal was sent to the process with this id.
    Signal(Tid),
    /// A thread of this process is blocked or suspended, and may hold a processor (P) of the Go
    /// runtime. Go's monitor thread (`sysmon`) waits for this event.
    Blocking(Tid),
    Sync(SyncId),
    /// An asynchronous I/O request was submitted or has completed.
    Aio,
    /// Another thread has run, or an input has arrived from the simulator.
    Activity,
}

/// How a signal handler affects a blocked syscall. See signal(7).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Interruption {
    /// The syscall is restarted if the signal handler has `SA_RESTART`.
    Restartable,
    /// The syscall fails with `EINTR`.
    Fails,
    /// The signal stays pending until the syscall has returned.
    Never,
}

/// The conditions that wake a blocked thread, whose syscall handler is then called again.
#[derive(Debug)]
pub(crate) struct Wait {
    pub(crate) keys: Vec<WaitKey>,
    pub(crate) deadline: Option<Deadline>,
    /// Kernel files to watch: duplicates of the program's descriptors, each with an epoll event
    /// mask.
    pub(crate) descriptors: Vec<(OwnedFd, u32)>,
    pub(crate) interruption: Interruption,
    /// The address of the signal mask that applies during the wait, as in `ppoll`, or null.
    pub(crate) mask: Address,
}

impl Wait {
    pub(crate) fn new(interruption: Interruption) -> Wait {
        let (keys, descriptors) = (Vec::new(), Vec::new());
        Wait { keys, deadline: None, descriptors, interruption, mask: Address::NULL }
    }

    pub(crate) fn on(mut self, key: WaitKey) -> Wait {
        self.keys.push(key);
        self
    }

    pub(crate) fn on_descriptor(mut self, copy: OwnedFd, events: u32) -> Wait {
        self.descriptors.push((copy, events));
        self
    }

    pub(crate) fn until(self, deadline: Option<Deadline>) -> Wait {
        Wait { deadline, ..self }
    }

    pub(crate) fn with_mask(self, mask: Address) -> Wait {
        Wait { mask, ..self }
    }
}

/// Counts a thread's unsuccessful polls, and decides how long the thread sleeps. The longer the
/// thread polls, the longer it sleeps. A short spin thus costs little virtual time, and an endless
/// spin costs little host CPU time.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Polling {
    polls: u32,
    since: Option<u64>,
}

impl Polling {
    const FREE_POLLS: u32 = 32;
    const SLEEP_MIN: u64 = 10_000;
    const SLEEP_MAX: u64 = 5_000_000;

    pub(super) fn has_slept(self) -> bool {
        self.since.is_some()
    }

    /// Returns true if the thread has been polling for so long that its sleeps have reached
    /// `SLEEP_MAX`.
    pub(super) fn has_reached_longest_sleep(self, now: u64) -> bool {
        self.since.is_some_and(|since| now - since > 32 * Polling::SLEEP_MAX)
    }

    /// Adds `polls` to the count. Returns the nanoseconds that the thread should sleep, if any.
    pub(super) fn count(&mut self, polls: u32, now: u64) -> Option<u64> {
        self.polls = self.polls.saturating_add(polls);
        if self.polls <= Polling::FREE_POLLS {
            return None;
        }
        let elapsed = now - *self.since.get_or_insert(now);
        let sleep = (elapsed / 32).max(Polling::SLEEP_MIN).saturating_mul(polls.into());
        Some(sleep.min(Polling::SLEEP_MAX))
    }
}

/// Counts a thread's consecutive short futex waits that timed out. Some thread pools, such as
/// Cassandra's, poll their queues with such waits, which would take most of a run's CPU time.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ShortWaits(u32);

impl ShortWaits {
    /// The longest timeout of a short wait, in nanoseconds, including the timer slack.
    const TIMEOUT_MAX: u64 = 150_000;
    const PUNCTUAL_WAITS: u32 = 4;
    const DELAY_MIN: u64 = 250_000;
    const DELAY_MAX: u64 = 1_000_000;

    /// Counts a futex wait, and returns the nanoseconds by which to delay its timeout.
    pub(super) fn count(&mut self, timeout: Option<u64>) -> u64 {
        let is_short = timeout.is_some_and(|nanos| (1..=ShortWaits::TIMEOUT_MAX).contains(&nanos));
        self.0 = if is_short { self.0.saturating_add(1) } else { 0 };
        let excess = self.0.saturating_sub(ShortWaits::PUNCTUAL_WAITS);
        (u64::from(excess) * ShortWaits::DELAY_MIN).min(ShortWaits::DELAY_MAX)
    }
}

#[derive(Debug)]
struct Waiter {
    wait: Wait,
    /// A serial number, which orders the waiters by when they blocked.
    sequence: u64,
    is_woken: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Scheduler {
    runnable: VecDeque<Tid>,
    waiters: BTreeMap<Tid, Waiter>,
    queues: BTreeSet<(WaitKey, u64, Tid)>,
    deadlines: BTreeSet<(Deadline, u64, Tid)>,
    sequence: u64,
}

impl Scheduler {
    pub(super) fn copy(&self, files: &mut Files, watch: &Watch) -> Copied<Scheduler> {
        let mut copy = Scheduler { runnable: self.runnable.clone(), ..Scheduler::default() };
        for (tid, Waiter { wait, sequence, is_woken }) in &self.waiters {
            let mut new = Wait { keys: wait.keys.clone(), descriptors: Vec::new(), ..*wait };
            for (file, events) in &wait.descriptors {
                let file = files.copy(file)?;
                watch.add(&file, WatchToken::Thread(*tid), *events)?;
                new.descriptors.push((file, *events));
            }
            copy.sequence = sequence - 1;
            copy.add_waiter(*tid, new, *is_woken);
        }
        Ok(Scheduler { sequence: self.sequence, ..copy })
    }

    /// Appends a new, running or suspended thread to the run queue.
    pub(super) fn enqueue(&mut self, tid: Tid) {
        debug_assert!(!self.contains(tid), "{tid:?} is already runnable or blocked");
        self.runnable.push_back(tid);
    }

    /// Moves a thread to the front of the run queue, and wakes it if it is blocked.
    pub(super) fn run_next(&mut self, tid: Tid) {
        if let Some(waiter) = self.waiters.get_mut(&tid) {
            waiter.is_woken = true;
        }
        self.runnable.retain(|other| *other != tid);
        self.runnable.push_front(tid);
    }

    /// Removes the first thread from the run queue, or a random one if `shuffle` is given.
    pub(super) fn pick(&mut self, shuffle: Option<&mut Random>) -> Option<Tid> {
        let count = self.runnable.len() as u64;
        let index = shuffle.filter(|_| count > 1).map_or(0, |random| random.below(count));
        let tid = self.runnable.remove(index as usize)?;
        debug_assert!(!self.runnable.contains(&tid), "{tid:?} was in the run queue twice");
        debug_assert!(
            self.waiters.get(&tid).is_none_or(|waiter| waiter.is_woken),
            "{tid:?} was in the run queue although it is blocked"
        );
        Some(tid)
    }

    pub(super) fn has_runnable(&self) -> bool {
        !self.runnable.is_empty()
    }

    /// Returns true if a thread is runnable, blocked or woken.
    pub(super) fn contains(&self, tid: Tid) -> bool {
        self.waiters.contains_key(&tid) || self.runnable.contains(&tid)
    }

    /// Asserts that the number of blocked threads is `blocked`, and that the run queue is empty.
    /// Also asserts that each thread in a wait queue is still waiting for that queue's key.
    pub(super) fn debug_assert_idle(&self, blocked: usize) {
        debug_assert_eq!(self.waiters.len(), blocked, "a thread has exited but is still blocked");
        debug_assert!(self.runnable.is_empty(), "{:?} are still runnable", self.runnable);
        debug_assert!(
            self.waiters.values().all(|waiter| !waiter.is_woken),
            "a woken thread is missing from the run queue"
        );
        let is_current = |sequence: u64, tid: Tid| {
            self.waiters.get(&tid).is_some_and(|waiter| waiter.sequence == sequence)
        };
        debug_assert!(
            self.queues.iter().all(|&(_, sequence, tid)| is_current(sequence, tid))
                && self.deadlines.iter().all(|&(_, sequence, tid)| is_current(sequence, tid)),
            "a wait has ended but is still in a queue"
        );
    }

    /// Blocks the running thread.
    pub(super) fn block(&mut self, tid: Tid, wait: Wait) {
        debug_assert!(!self.contains(tid), "{tid:?} blocks although it is not running");
        self.add_waiter(tid, wait, false);
    }

    fn add_waiter(&mut self, tid: Tid, wait: Wait, is_woken: bool) {
        self.sequence += 1;
        let sequence = self.sequence;
        self.queues.extend(wait.keys.iter().map(|key| (*key, sequence, tid)));
        self.deadlines.extend(wait.deadline.map(|deadline| (deadline, sequence, tid)));
        self.waiters.insert(tid, Waiter { wait, sequence, is_woken });
    }

    /// Removes a thread from its wait queues, and returns what it waited for.
    pub(super) fn unblock(&mut self, tid: Tid) -> Option<Wait> {
        let Waiter { wait, sequence, .. } = self.waiters.remove(&tid)?;
        for key in &wait.keys {
            self.queues.remove(&(*key, sequence, tid));
        }
        if let Some(deadline) = wait.deadline {
            self.deadlines.remove(&(deadline, sequence, tid));
        }
        Some(wait)
    }

    /// Removes a thread that has exited from all queues, and returns what it waited for.
    pub(super) fn remove(&mut self, tid: Tid) -> Option<Wait> {
        self.runnable.retain(|other| *other != tid);
        self.unblock(tid)
    }

    /// Returns the conditions that a thread waits for. A woken thread keeps its conditions until it
    /// runs.
    pub(crate) fn wait_of(&self, tid: Tid) -> Option<&Wait> {
        self.waiters.get(&tid).map(|waiter| &waiter.wait)
    }

    pub(crate) fn is_woken(&self, tid: Tid) -> bool {
        self.waiters.get(&tid).is_some_and(|waiter| waiter.is_woken)
    }

    pub(crate) fn wake_thread(&mut self, tid: Tid) {
        if let Some(waiter) = self.waiters.get_mut(&tid)
            && !std::mem::replace(&mut waiter.is_woken, true)
        {
            debug_assert!(!self.runnable.contains(&tid), "{tid:?} was both blocked and runnable");
            self.runnable.push_back(tid);
        }
    }

    /// Returns the threads that wait for `key`, in the order in which they blocked.
    pub(crate) fn waiting_for(&self, key: WaitKey) -> Vec<Tid> {
        let queue = self.queues.range((key, 0, Tid(0))..).take_while(|entry| entry.0 == key);
        queue.map(|(_, _, tid)| *tid).collect()
    }

    pub(crate) fn wake(&mut self, key: WaitKey) {
        self.waiting_for(key).into_iter().for_each(|tid| self.wake_thread(tid));
    }

    pub(super) fn wake_others(&mut self, key: WaitKey, except: Tid) {
        let others = self.waiting_for(key).into_iter().filter(|tid| *tid != except);
        others.for_each(|tid| self.wake_thread(tid));
    }

    /// Wakes threads in the order in which they blocked.
    pub(super) fn wake_in_order(&mut self, mut tids: Vec<Tid>) {
        tids.sort_by_key(|tid| self.waiters.get(tid).map(|waiter| waiter.sequence));
        tids.into_iter().for_each(|tid| self.wake_thread(tid));
    }

    /// Moves a waiter from the wait queue of `from` to the end of the wait queue of `to`.
    pub(crate) fn requeue(&mut self, tid: Tid, from: WaitKey, to: WaitKey) {
        let was_woken = self.is_woken(tid);
        let Some(mut wait) = self.unblock(tid) else { return };
        wait.keys.iter_mut().filter(|key| **key == from).for_each(|key| *key = to);
        self.add_waiter(tid, wait, was_woken);
    }

    /// Returns the monotonic deadlines and the wall-clock deadlines, each earliest first.
    fn deadlines_by_clock(&self) -> [impl Iterator<Item = &(Deadline, u64, Tid)>; 2] {
        use std::ops::Bound::{Excluded, Included, Unbounded};
        let first_wall = (Deadline::Wall(0), 0, Tid(0));
        [(Unbounded, Excluded(first_wall)), (Included(first_wall), Unbounded)]
            .map(|bounds| self.deadlines.range(bounds))
    }

    /// Wakes the threads whose deadline has passed, earliest first.
    pub(super) fn expire(&mut self, clock: Clock) {
        let mut due = Vec::new();
        for deadlines in self.deadlines_by_clock() {
            due.extend(deadlines.take_while(|entry| entry.0.remaining(clock) == 0).copied());
        }
        due.sort_by_key(|(deadline, _, _)| std::cmp::Reverse(deadline.overdue(clock)));
        due.into_iter().for_each(|(_, _, tid)| self.wake_thread(tid));
    }

    /// Returns the nanoseconds until the next deadline.
    pub(super) fn next_timeout(&self, clock: Clock) -> Option<u64> {
        let firsts = self.deadlines_by_clock().into_iter().filter_map(|mut all| all.next());
        firsts.map(|(deadline, _, _)| deadline.remaining(clock)).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run_all(scheduler: &mut Scheduler) -> Vec<i32> {
        let next = || scheduler.pick(None).inspect(|tid| drop(scheduler.unblock(*tid)));
        std::iter::from_fn(next).map(|tid| tid.0).collect()
    }

    #[test]
    fn waiters_wake_once_and_in_the_order_in_which_they_blocked() {
        let mut scheduler = Scheduler::default();
        for tid in [9, 3, 5] {
            let wait = Wait::new(Interruption::Fails).on(WaitKey::Locks).on(WaitKey::Ipc);
            scheduler.block(Tid(tid), wait);
        }
        scheduler.wake(WaitKey::Fifo);
        assert!(!scheduler.has_runnable());
        scheduler.wake(WaitKey::Locks);
        scheduler.wake(WaitKey::Ipc);
        assert_eq!(run_all(&mut scheduler), [9, 3, 5]);
        assert_eq!(scheduler.waiting_for(WaitKey::Ipc), []);
    }

    #[test]
    #[cfg(debug_assertions)]
    #[should_panic(expected = "already runnable or blocked")]
    fn enqueueing_a_blocked_thread_is_detected() {
        let mut scheduler = Scheduler::default();
        scheduler.block(Tid(2), Wait::new(Interruption::Fails));
        scheduler.enqueue(Tid(2));
    }

    #[test]
    fn only_wall_deadlines_follow_a_clock_jump() {
        let mut scheduler = Scheduler::default();
        let until = |deadline| Wait::new(Interruption::Fails).until(Some(deadline));
        scheduler.block(Tid(2), until(Deadline::Monotonic(50)));
        scheduler.block(Tid(3), until(Deadline::Wall(1_090)));
        assert_eq!(scheduler.next_timeout(Clock { monotonic: 10, wall: 1_000 }), Some(40));
        scheduler.expire(Clock { monotonic: 10, wall: 2_000 });
        assert_eq!(run_all(&mut scheduler), [3]);
    }

    #[test]
    fn only_consecutive_short_waits_expire_late() {
        let mut waits = ShortWaits::default();
        for other in [None, Some(0), Some(150_001)] {
            let delays = [60_000; 9].map(|nanos| waits.count(Some(nanos)) / 1_000);
            assert_eq!(delays, [0, 0, 0, 0, 250, 500, 750, 1_000, 1_000]);
            assert_eq!(waits.count(other), 0);
        }
    }

    #[test]
    fn a_short_spin_takes_little_time_and_a_long_one_few_polls() {
        let (mut polling, mut now, mut elapsed) = (Polling::default(), 0, Vec::new());
        for _ in 0..2_500 {
            now += polling.count(1, now).unwrap_or(0);
            elapsed.push(now);
        }
        assert_eq!(elapsed[31], 0);
        assert!(elapsed[100] < 2_000_000 && now > 10_000_000_000, "{} {now}", elapsed[100]);
    }
}
