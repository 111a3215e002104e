//! Calls the handler of a trapped syscall, and performs the [`Action`] that the handler returns.

use super::Node;
use super::delay_script::Site;
use super::faults::dispatch_with_faults;
use super::preemption::Delay;
use super::process::{Suspension, Tid};
use super::run::Turn;
use super::scheduler::{Deadline, Interruption, Polling, ShortWaits, Wait, WaitKey};
use super::signals::{Dispositions, blocked_signals};
use super::watch::WatchToken;
use super::yielding::Passes;
use crate::arch::Call;
use crate::ptrace::{Failure, interrupts};
use crate::random::Random;
use crate::syscall::table::nr;
use crate::syscall::{Action, Context, Progress, close_unmapped, log, table};
use std::fmt;

/// The overwork limit: the number of syscalls that a node may make at one virtual instant. Beyond
/// it, the running thread sleeps for `OVERWORK_SLEEP` nanoseconds. That thread then sleeps again
/// after every `OVERWORK` syscalls, until it blocks. Time thus passes at about the speed of a real
/// machine, even if threads never wait.
const WORK_MAX: u64 = 20_000;
const OVERWORK: u64 = 1_000;
const OVERWORK_SLEEP: u64 = 5_000_000;
/// After this many overwork sleeps in a row, the limit drops to `OVERWORK` for all of the node's
/// threads. Otherwise threads that keep waking each other would make four million syscalls per
/// virtual second.
const OVERLOAD_SLEEPS: u32 = 4;
/// With `shuffle_threads`, a thread is preempted before a syscall with probability
/// `1 / PREEMPTION_ODDS`.
const PREEMPTION_ODDS: u64 = 4;

/// The kernel's internal restart codes. `ERESTARTSYS` restarts a syscall after a signal handler
/// with `SA_RESTART`; `ERESTARTNOHAND` restarts it only if no handler runs.
const ERESTARTSYS: i64 = 512;
const ERESTARTNOHAND: i64 = 514;
const EINTR: i64 = libc::EINTR as i64;

/// Returns the error code of a syscall that a signal interrupts. Some syscalls fail with `EINTR`
/// even if the process was only stopped and continued; see signal(7).
fn interruption_code(call: Call, interruption: Interruption) -> i64 {
    let waits = [nr::epoll_wait, nr::epoll_pwait, nr::epoll_pwait2, nr::rt_sigtimedwait];
    if waits.contains(&call.number) || [nr::semop, nr::semtimedop].contains(&call.number) {
        EINTR
    } else if interruption == Interruption::Restartable {
        ERESTARTSYS
    } else {
        ERESTARTNOHAND
    }
}

/// Counts how many times in a row a node's threads have been put to sleep for overwork.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Overload {
    sleeps: u32,
    /// A monotonic deadline. A sleep that begins after it is not consecutive, and resets `sleeps`.
    until: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Flow {
    Continue,
    EndTurn,
}

impl Node {
    pub(super) fn enter_syscall(&mut self, tid: Tid, turn: &mut Turn) -> Result<Flow, Failure> {
        let is_logged = self.shared.log.is_some();
        let thread = self.thread_mut(tid);
        let call = thread.tracee.enter_syscall()?;
        if is_logged {
            thread.pending_log_entry = Some(log::format_call(&thread.tracee, call));
        }
        if self.shared.records_files() {
            self.record_syscall(tid, call);
        } else if self.records_reads() {
            self.record_reads(tid, call);
        }
        // A pass-through syscall is trapped only to set breakpoints, to record it, or to let a
        // fault make it fail. The trap must have no other effect on the run.
        let passes_through =
            || table::passes_through(call) && !self.intercepts_pass_through(call.number);
        if self.maps_code_with_points(call) && passes_through() {
            return self.map_code(tid, call);
        }
        if call.number == libc::SYS_shmget && passes_through() {
            let result = self.thread_mut(tid).tracee.execute_raw(call)?;
            self.last_segment = self.last_segment.max(result.try_into().ok());
            return self.finish(tid, result);
        }
        if (is_logged || self.shared.records_files() || self.shared.settings.can_exhaust)
            && passes_through()
            && self.find_exhausting_fault(tid, call).is_none()
        {
            return Ok(Flow::Continue);
        }
        self.charge_step();
        let thread = self.thread_mut(tid);
        interrupts::set_last_syscall(call.number);
        (thread.call, thread.last_syscall) = (Some(call), call.number);
        let restarted = thread.restart.take().filter(|(interrupted, _)| *interrupted == call);
        thread.progress.deadline = restarted.and_then(|(_, deadline)| deadline);
        if self.processes[&self.threads[&tid].pid].has_mapped_file {
            self.storage.observe_stores();
            close_unmapped(self);
        }
        let site = Site::BeforeSyscall(call.number);
        if self.begin_stall(tid, call)
            || self.preempt(tid, site)
            || self.inject_delay(tid, site) == Flow::EndTurn
        {
            return Ok(Flow::EndTurn);
        }
        self.handle_syscall(tid, turn)
    }

    /// Decides whether a thread stops running at `site`, and returns true if it does. The
    /// thread sleeps if the node has made too many syscalls at this instant. With
    /// `shuffle_threads`, it may also be preempted at random.
    pub(super) fn preempt(&mut self, tid: Tid, site: Site) -> bool {
        if self.sleep_if_overworked(tid) {
            return true;
        }
        if !self.shared.settings.shuffle_threads {
            return false;
        }
        let drawn =
            (self.next_stream(tid, site).below(PREEMPTION_ODDS) == 0).then_some(Delay::Preempt);
        let preempts = self.apply_delay_script(tid, site, true, drawn).is_some();
        if preempts {
            self.scheduler.enqueue(tid);
        }
        preempts
    }

    /// Counts a syscall or a breakpoint as work. Returns true if that has put the thread to sleep.
    pub(super) fn sleep_if_overworked(&mut self, tid: Tid) -> bool {
        self.work += 1;
        let now = self.clock.monotonic;
        let sleeps = if now <= self.overload.until { self.overload.sleeps } else { 0 };
        let is_overworked = sleeps >= OVERLOAD_SLEEPS || self.threads[&tid].is_overworked;
        if self.work <= if is_overworked { OVERWORK } else { WORK_MAX } {
            return false;
        }
        let (sleeps, until) = (sleeps + u32::from(!is_overworked), now + 2 * OVERWORK_SLEEP);
        self.overload = Overload { sleeps, until };
        self.work = 0;
        self.thread_mut(tid).is_overworked = true;
        self.record_busy(tid, OVERWORK_SLEEP);
        self.charge_cpu_time(self.threads[&tid].pid, OVERWORK_SLEEP);
        self.sleep(tid, OVERWORK_SLEEP, Wait::new(Interruption::Never));
        true
    }

    pub(crate) fn injects_delays(&self) -> bool {
        self.boot.preemption.preempt_ppm > 0 || self.boot.preemption.stall_ppm > 0
    }

    /// Preempts or stalls the running thread at random, with the probabilities in the node's
    /// settings, or stalls it at a rare site.
    pub(super) fn inject_delay(&mut self, tid: Tid, site: Site) -> Flow {
        if !self.injects_delays() && self.rare_sites.is_none() {
            return self.apply_delay(tid, site, None);
        }
        let mut random = self.next_stream(tid, site);
        let mut drawn = Delay::draw(self.boot.preemption, &mut random);
        if self.even_stalls.is_active(self.clock.monotonic) {
            drawn.take_if(|delay| *delay != Delay::Preempt);
        }
        if self.rare_sites.is_some()
            && let (Site::BeforeSyscall(_), Some(call)) = (site, self.threads[&tid].call)
        {
            drawn = self.pass_site(tid, call, &mut random).or(drawn);
        }
        self.apply_delay(tid, site, drawn)
    }

    fn next_stream(&mut self, tid: Tid, site: Site) -> Random {
        let seed = self.boot.seed;
        self.thread_mut(tid).draws.next_stream(seed, tid, site)
    }

    /// Injects the random delay `drawn`, or the scripted delay if the node's script replaces it.
    pub(super) fn apply_delay(&mut self, tid: Tid, site: Site, drawn: Option<Delay>) -> Flow {
        match self.apply_delay_script(tid, site, false, drawn) {
            None => {
                // The script may have dropped a stall at a rare site, so clear the record of it.
                self.thread_at_site.take_if(|waiting| *waiting == tid);
                return Flow::Continue;
            }
            Some(Delay::Preempt) => {
                self.log(tid, format_args!("--- preempted ---"));
                self.poll_kernel();
                self.scheduler.enqueue(tid);
            }
            Some(Delay::Stall(nanos)) => {
                self.log(tid, format_args!("--- stalled for {nanos} ns ---"));
                let now = self.run_time;
                self.thread_mut(tid).stalled_since.get_or_insert(now);
                self.sleep(tid, nanos, Wait::new(Interruption::Never));
            }
        }
        self.thread_mut(tid).is_delayed = true;
        Flow::EndTurn
    }

    pub(super) fn sleep(&mut self, tid: Tid, nanos: u64, wait: Wait) {
        let deadline = Deadline::Monotonic(self.clock.monotonic).later_by(nanos);
        self.scheduler.block(tid, wait.until(Some(deadline)));
    }

    pub(super) fn handle_syscall(&mut self, tid: Tid, turn: &mut Turn) -> Result<Flow, Failure> {
        if self.must_poll_kernel {
            self.poll_kernel();
        }
        if self.stops_before_changes && self.stop_before_change(tid) {
            return Ok(Flow::EndTurn);
        }
        if self.locates_calls {
            self.record_call_site(tid);
        }
        let thread = self.thread_mut(tid);
        let call = thread.call.take().expect("the thread is in a syscall");
        let (pid, tracee) = (thread.pid, thread.tracee.clone());
        let progress = std::mem::take(&mut thread.progress);
        let mut cx = Context { node: self, tid, pid, tracee, call, progress };
        let handled = dispatch_with_faults(&mut cx);
        let Context { tracee, progress, .. } = cx;
        self.thread_mut(tid).tracee = tracee;
        self.notify_sockets();
        let action = match handled {
            Ok(action) => action,
            Err(Failure::Errno(errno)) => Action::Return(-i64::from(errno.raw_os_error())),
            Err(failure) => return Err(failure),
        };
        match action {
            Action::Return(result) => {
                self.finish(tid, result)?;
                turn.was_active = true;
                Ok(self.after_syscall(tid, call, result))
            }
            Action::PassThrough if self.threads[&tid].tracee.is_at_entry() => Ok(Flow::Continue),
            Action::PassThrough => {
                let result = self.thread_mut(tid).tracee.execute_raw(call)?;
                self.finish(tid, result)
            }
            Action::Block(wait) => self.block(tid, call, progress, wait),
            Action::Polled { result, polls } => {
                self.finish(tid, result)?;
                self.count_polls(tid, polls, self.cpus().count() > 1, turn)
            }
            Action::Yield => {
                self.finish(tid, 0)?;
                self.count_polls(tid, 1, true, turn)
            }
            Action::Signalled { result, process, thread } => {
                self.finish(tid, result)?;
                self.scheduler.run_next(tid);
                match process {
                    Some(pid) => self.check_signals(pid, thread)?,
                    None => self.check_all_signals()?,
                }
                turn.was_active = true;
                Ok(Flow::EndTurn)
            }
            Action::ExitThread | Action::ExitProcess => {
                self.log_outcome(tid, "?");
                self.exit(tid, call, matches!(action, Action::ExitProcess))?;
                Ok(Flow::EndTurn)
            }
            Action::Suspend => {
                let thread = self.thread_mut(tid);
                (thread.call, thread.suspension) = (Some(call), Some(Suspension::Exited));
                Ok(Flow::EndTurn)
            }
        }
    }

    /// Decides whether a thread keeps running after its syscall has returned `result`.
    fn after_syscall(&mut self, tid: Tid, call: Call, result: i64) -> Flow {
        // If a spinning thread has woken a futex waiter, end its turn now. Otherwise it might yield
        // only while it holds the lock, and the waiter would never get that lock.
        if call.number == nr::futex && result > 0 && !self.threads[&tid].passes.is_empty() {
            self.scheduler.enqueue(tid);
            return Flow::EndTurn;
        }
        self.inject_delay(tid, Site::AfterSyscall(call.number))
    }

    pub(super) fn finish(&mut self, tid: Tid, result: i64) -> Result<Flow, Failure> {
        self.log_outcome(tid, log::Outcome(result));
        self.thread_mut(tid).tracee.finish(result)?;
        Ok(Flow::Continue)
    }

    /// Blocks a thread, unless a signal interrupts its syscall.
    fn block(
        &mut self,
        tid: Tid,
        call: Call,
        progress: Progress,
        wait: Wait,
    ) -> Result<Flow, Failure> {
        let is_stopping = self.processes[&self.threads[&tid].pid].stopped;
        let thread = self.thread_mut(tid);
        if wait.interruption != Interruption::Never {
            let (mut is_interrupted, mut is_caught) = (is_stopping, false);
            if std::mem::take(&mut thread.signalled) || !wait.mask.is_null() {
                let mut pending = thread.tracee.pending_signals()?;
                if !pending.is_empty() {
                    pending = pending.without(blocked_signals(&thread.tracee, wait.mask)?);
                }
                if !pending.is_empty() {
                    let dispositions = Dispositions::read_effective(&thread.tracee, thread.pid)?;
                    is_interrupted |= !pending.without(dispositions.ignored).is_empty();
                    is_caught = pending.intersects(dispositions.caught);
                }
            }
            if is_interrupted && progress.transferred > 0 {
                return self.finish(tid, progress.transferred as i64);
            } else if is_interrupted {
                thread.restart = (!is_caught).then_some((call, progress.deadline));
                let code = interruption_code(call, wait.interruption);
                thread.restart.take_if(|_| code == EINTR);
                thread.tracee.interrupt(code, wait.mask)?;
                self.log_outcome(tid, "? (interrupted)");
                return Ok(Flow::Continue);
            }
        }
        let is_first = !progress.has_blocked;
        (thread.call, thread.polling, thread.is_overworked) =
            (Some(call), Polling::default(), false);
        (thread.passes, thread.site_polls, thread.stalled_since) = (Passes::default(), 0, None);
        if call.number != nr::futex {
            thread.short_waits = ShortWaits::default();
        }
        thread.progress = Progress { has_blocked: true, ..progress };
        if let Some(text) = self.threads[&tid].pending_log_entry.as_ref().filter(|_| is_first) {
            self.log(tid, format_args!("{text} blocks"));
        }
        for (copy, events) in &wait.descriptors {
            self.watch.add(copy, WatchToken::Thread(tid), *events)?;
        }
        self.scheduler.block(tid, wait);
        Ok(Flow::EndTurn)
    }

    /// Records that a thread has polled `polls` times without success. If it has polled too often,
    /// the thread sleeps. Otherwise it keeps running, or yields if `yields` is set.
    pub(super) fn count_polls(
        &mut self,
        tid: Tid,
        polls: u32,
        yields: bool,
        turn: &mut Turn,
    ) -> Result<Flow, Failure> {
        let now = self.clock.monotonic;
        let polling = &mut self.thread_mut(tid).polling;
        let was_sleeping = polling.has_slept();
        if let Some(nanos) = polling.count(polls, now) {
            self.sleep(tid, nanos, Wait::new(Interruption::Fails).on(WaitKey::Activity));
            self.charge_cpu_time(self.threads[&tid].pid, nanos);
            // Polling must not wake the waiters on `WaitKey::Activity`. Otherwise two polling
            // threads would keep waking each other.
            turn.was_active = false;
            if !was_sleeping {
                self.scheduler.wake_others(WaitKey::Activity, tid);
            }
        } else if yields {
            self.poll_kernel();
            self.scheduler.enqueue(tid);
        } else {
            return Ok(Flow::Continue);
        }
        Ok(Flow::EndTurn)
    }

    /// Returns true if a thread may be polling: it has already slept for polling, or its node has
    /// made many syscalls at this instant.
    pub(crate) fn may_be_polling(&self, tid: Tid) -> bool {
        self.work > OVERWORK || self.threads[&tid].polling.has_slept()
    }

    pub(crate) fn reset_polling(&mut self, tid: Tid) {
        let thread = self.thread_mut(tid);
        (thread.polling, thread.short_waits) = (Polling::default(), ShortWaits::default());
    }

    /// Returns the deadline for a new futex wait. The result is later than `asked` if the thread's
    /// recent waits were all short and timed out.
    pub(crate) fn futex_deadline(&mut self, tid: Tid, asked: Option<Deadline>) -> Option<Deadline> {
        let timeout = asked.map(|deadline| deadline.remaining(self.clock));
        let delay = self.thread_mut(tid).short_waits.count(timeout);
        asked.map(|deadline| deadline.later_by(delay))
    }

    pub(super) fn log_kernel_result(&mut self, tid: Tid) -> Result<(), Failure> {
        let result = self.threads[&tid].tracee.result()?;
        self.log_outcome(tid, log::Outcome(result));
        Ok(())
    }

    pub(super) fn log_outcome(&mut self, tid: Tid, outcome: impl fmt::Display) {
        if self.shared.log.is_some()
            && let Some(call) = self.thread_mut(tid).pending_log_entry.take()
        {
            self.log(tid, format_args!("{call} = {outcome}"));
        }
    }

    pub(super) fn log(&self, tid: Tid, text: fmt::Arguments<'_>) {
        if let Some(log) = &self.shared.log {
            log.borrow_mut().write(self.run_time, &self.boot.name, tid, text);
        }
    }
}
