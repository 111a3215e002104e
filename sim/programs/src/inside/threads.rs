//! Threads: one of all runs at a time, until it waits.
//!
//! Whoever waits stands in a stop of ptrace before the call that would wait, and goes on when what
//! it waits for has come. So nothing is left to the scheduler of this machine.
//!
//! The invariant: between two turns no thread runs.

use super::{Cell, Warden, memory, sys};
use nix::sys::ptrace;
use nix::sys::signal::{SigSet, Signal};
use nix::sys::uio::{RemoteIoVec, process_vm_readv};
use nix::unistd::Pid;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::process::{WaitOptions, wait, waitpid};
use std::fs;
use std::io::IoSliceMut;
use std::os::fd::{AsFd, OwnedFd};
use std::rc::Rc;

pub(super) type Regs = libc::user_regs_struct;

/// How long a thread may go without a report before we look what it does.
const GLANCE: i64 = 300_000;
/// How much processor time a thread may use between two calls before it counts as spinning.
const SPIN: u64 = 2_000_000_000;
/// How often it may do so before it is given up.
const SPINS: u32 = 8;

/// A thread of a program.
#[derive(Clone, Debug)]
pub(super) struct Thread {
    pub(super) tid: i32,
    /// Its process: the number of the process's first thread.
    pub(super) process: i32,
    pub(super) node: usize,
    pub(super) state: State,
    /// Its registers when it last stopped before a call.
    pub(super) regs: Regs,
    /// What its call returns when it goes on; `None`: the kernel answers.
    pub(super) answer: Option<i64>,
    /// When its wait is over in any case, by the steady clock of its node.
    pub(super) until: Option<u64>,
    /// Threads go on in this order.
    pub(super) order: u64,
    /// How long it last waited for the clock that it keeps reading.
    pub(super) patience: u64,
    /// The thread that waits until this one, its child, runs a program of its own.
    parent: Option<i32>,
    /// Why it was interrupted.
    interrupted: Option<Interrupted>,
    /// While it waits for events: a copy of the descriptor that says whether there are any. Unlike
    /// one of a connection, it keeps nothing open that the program closes.
    pub(super) events: Option<Rc<OwnedFd>>,
    /// How much had happened when it was last seen to wait in vain.
    pub(super) seen: u64,
    /// How often it has spun since its last call.
    spins: u32,
    /// Whether its process ends.
    pub(super) leaving: bool,
}

/// What a thread waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// Its turn.
    Ready,
    /// Its time.
    Asleep,
    /// The clock, which it keeps reading, to go on.
    Clock,
    /// Another value than this one in its word.
    Futex(u32),
    Epoll,
    Poll,
    Select,
    /// The end of a call that the kernel has begun.
    Kernel,
    /// Somebody else, as it spins on memory.
    Spinning,
    /// Its child to run a program of its own.
    Child,
    /// The disk.
    Sync,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Interrupted {
    Waiting,
    Spinning,
}

/// What a thread that runs came to.
enum Report {
    Stopped(i32),
    /// It has taken the number of its process, as whoever starts another program does.
    Renamed(i32, i32),
    Gone,
}

/// How a thread goes on after a stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    Go,
    /// To the end of its call.
    ToExit,
    Signal(i32),
    Wait,
}

/// What is done about a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The kernel carries it out.
    Kernel,
    /// The kernel carries it out, and we look at what came of it.
    Watched,
    /// This is the answer.
    Answer(i64),
    /// The thread waits.
    Wait,
}

/// Rings when a child or a thread reports.
#[derive(Debug)]
pub(super) struct Bell(SigSet);

impl Bell {
    pub(super) fn new() -> nix::Result<Bell> {
        let mut signals = SigSet::empty();
        signals.add(Signal::SIGCHLD);
        signals.thread_block()?;
        Ok(Bell(signals))
    }

    /// The next report of anybody; `None` if none comes for a moment.
    pub(super) fn report(&self) -> Result<Option<(i32, i32)>, Errno> {
        while sys::await_signal(&self.0, GLANCE) {
            if let Some(report) = self.reported()? {
                return Ok(Some(report));
            }
        }
        // It rings once for several, so nobody is forgotten when it is silent.
        self.reported()
    }

    /// A report that is there already.
    pub(super) fn reported(&self) -> Result<Option<(i32, i32)>, Errno> {
        let options = WaitOptions::from_bits_retain(libc::__WALL as u32) | WaitOptions::NOHANG;
        let report = wait(options)?;
        Ok(report.map(|(pid, status)| (pid.as_raw_nonzero().get(), status.as_raw())))
    }

    /// The next report where many are to be expected at once.
    pub(super) fn next(&self) -> Result<Option<(i32, i32)>, Errno> {
        match self.reported()? {
            Some(report) => Ok(Some(report)),
            None => self.report(),
        }
    }
}

fn has_ended(status: i32) -> bool {
    status & 0xff != 0x7f
}

impl Warden {
    pub(super) fn next_order(&mut self) -> u64 {
        self.order += 1;
        self.order
    }

    pub(super) fn thread(&mut self, tid: i32) -> Option<&mut Thread> {
        self.threads.iter_mut().find(|thread| thread.tid == tid)
    }

    /// A new thread; it goes last.
    pub(super) fn enter(&mut self, tid: i32, node: usize) -> &mut Thread {
        let process = status_field(tid, "Tgid:", 10) as i32;
        let order = self.next_order();
        self.threads.push(Thread {
            tid,
            process,
            node,
            state: State::Ready,
            regs: Regs::default_zeroed(),
            answer: None,
            until: None,
            order,
            patience: 0,
            parent: None,
            interrupted: None,
            events: None,
            seen: 0,
            spins: 0,
            leaving: false,
        });
        self.threads.last_mut().expect("it was just added")
    }

    /// A thread is gone.
    pub(super) fn forget(&mut self, tid: i32) {
        let Some(at) = self.threads.iter().position(|thread| thread.tid == tid) else { return };
        let gone = self.threads.remove(at);
        self.release_parent(gone.parent);
        if gone.tid == gone.process {
            self.cells[gone.node].signalled = true;
            self.timers.retain(|timer| timer.process != gone.process);
            self.handles.get_mut().remove(&gone.process);
            self.epolls.retain(|(process, _), _| *process != gone.process);
        }
    }

    /// A thread has exited. Whichever thread ends a process, the kernel reports the status through
    /// the first one, after all others.
    pub(super) fn exited(&mut self, tid: i32, status: i32) {
        if let Some(node) = self.thread(tid).map(|thread| thread.node) {
            self.cells[node].process_ended(tid, status);
        }
        self.forget(tid);
    }

    fn release_parent(&mut self, parent: Option<i32>) {
        if let Some(parent) = parent.and_then(|parent| self.thread(parent))
            && parent.state == State::Child
        {
            parent.state = State::Ready;
        }
    }

    /// Waits for the next report of the thread that runs. What others report now is their death,
    /// or the first stop of a child whose birth is yet to be told.
    fn report(&mut self, runner: i32) -> Report {
        let (mut asleep, mut glances, mut began) = (0, 0_u32, 0);
        loop {
            let (tid, status) = match self.bell.report() {
                Err(_) => return Report::Gone,
                Ok(Some(report)) => report,
                Ok(None) => {
                    let waits = is_in_kernel(runner);
                    (asleep, glances) =
                        if waits { (asleep + 1, glances) } else { (0, glances + 1) };
                    if glances == 1 {
                        began = cpu_time(runner);
                    }
                    if asleep == 2 {
                        self.interrupt(runner, Interrupted::Waiting);
                    } else if glances % 1000 == 999 && cpu_time(runner) - began > SPIN {
                        self.interrupt(runner, Interrupted::Spinning);
                    }
                    continue;
                }
            };
            if tid == runner {
                return Report::Stopped(status);
            }
            if has_ended(status) {
                self.exited(tid, status);
                if self.thread(runner).is_none() {
                    return Report::Gone;
                }
            } else if status >> 16 == libc::PTRACE_EVENT_EXEC {
                return Report::Renamed(tid, status);
            } else if self.thread(tid).is_none() {
                self.early.push(tid);
            } else {
                sys::resume(tid, false, 0);
            }
        }
    }

    fn interrupt(&mut self, tid: i32, why: Interrupted) {
        if let Some(thread) = self.thread(tid) {
            thread.interrupted = Some(why);
            // If it is gone, that is reported.
            let _ = ptrace::interrupt(Pid::from_raw(tid));
        }
    }

    /// Waits until all threads of a process that ends are gone.
    pub(super) fn reap(&mut self, process: i32) {
        while self.threads.iter().any(|thread| thread.process == process) {
            match self.bell.next() {
                Err(_) => return self.threads.retain(|thread| thread.process != process),
                Ok(None) => {}
                Ok(Some((tid, status))) if has_ended(status) => self.exited(tid, status),
                Ok(Some((tid, _))) => {
                    sys::resume(tid, false, 0);
                }
            }
        }
    }

    /// Lets a thread run until it waits or ends.
    fn turn(&mut self, mut tid: i32) {
        let Some(thread) = self.thread(tid) else { return };
        (thread.until, thread.events) = (None, None);
        thread.state = State::Ready;
        let (process, node) = (thread.process, thread.node);
        if let Some(answer) = thread.answer.take() {
            let regs = thread.regs;
            answer_with(tid, regs, answer);
        }
        self.happened += 1;
        self.cells[node].ran = true;
        let mut next = Next::Go;
        loop {
            let signal = if let Next::Signal(signal) = next { signal } else { 0 };
            if !sys::resume(tid, next == Next::ToExit, signal) {
                return self.reap(process);
            }
            let status = match self.report(tid) {
                Report::Stopped(status) => status,
                Report::Renamed(leader, status) => {
                    let node = self.thread(tid).map_or(0, |thread| thread.node);
                    self.forget(tid);
                    if self.thread(leader).is_none() {
                        self.enter(leader, node);
                    }
                    tid = leader;
                    status
                }
                Report::Gone => return,
            };
            if has_ended(status) {
                return self.ended(tid, status);
            }
            next = self.stopped(tid, status);
            if next == Next::Wait {
                return;
            }
        }
    }

    /// A thread has ended, perhaps with its process.
    fn ended(&mut self, tid: i32, status: i32) {
        let Some(thread) = self.thread(tid) else { return };
        let process = thread.process;
        let all = thread.leaving || status & 0x7f != 0;
        self.exited(tid, status);
        if all {
            self.reap(process);
        }
    }

    /// Decides how a thread that has stopped goes on.
    fn stopped(&mut self, tid: i32, status: i32) -> Next {
        let signal = status >> 8 & 0xff;
        match status >> 16 {
            libc::PTRACE_EVENT_SECCOMP => self.before_call(tid),
            event @ (libc::PTRACE_EVENT_CLONE
            | libc::PTRACE_EVENT_FORK
            | libc::PTRACE_EVENT_VFORK) => self.born(tid, event == libc::PTRACE_EVENT_VFORK),
            libc::PTRACE_EVENT_EXEC => {
                let Some(thread) = self.thread(tid) else { return Next::Go };
                thread.process = tid;
                let parent = thread.parent.take();
                self.release_parent(parent);
                self.begun(tid);
                Next::Go
            }
            libc::PTRACE_EVENT_STOP => self.was_interrupted(tid),
            _ if signal == libc::SIGTRAP | 0x80 => {
                self.after_call(tid);
                Next::Go
            }
            _ if signal == libc::SIGSEGV && self.reads_counter(tid) => Next::Go,
            _ if signal == libc::SIGTRAP => Next::Go,
            _ => Next::Signal(signal),
        }
    }

    fn before_call(&mut self, tid: i32) -> Next {
        let Ok(regs) = ptrace::getregs(Pid::from_raw(tid)) else { return Next::Go };
        let Some(at) = self.threads.iter().position(|thread| thread.tid == tid) else {
            return Next::Go;
        };
        (self.threads[at].regs, self.threads[at].spins) = (regs, 0);
        match self.called(at) {
            Verdict::Kernel if self.yields(at) => {
                self.threads[at].order = self.next_order();
                Next::Wait
            }
            Verdict::Kernel => Next::Go,
            Verdict::Watched => Next::ToExit,
            Verdict::Wait => Next::Wait,
            Verdict::Answer(value) => {
                answer_with(tid, regs, value);
                Next::Go
            }
        }
    }

    /// Whether another thread may go first here, where that is drawn.
    fn yields(&mut self, at: usize) -> bool {
        let Thread { node, leaving, .. } = self.threads[at];
        let cell = &mut self.cells[node];
        cell.start.shuffled && !leaving && cell.random.below(4) == 0
    }

    /// A thread or process was born; it goes last. Who gave it its own memory waits until it runs
    /// a program of its own.
    fn born(&mut self, tid: i32, lent: bool) -> Next {
        let Ok(child) = ptrace::getevent(Pid::from_raw(tid)) else { return Next::Go };
        let child = child as i32;
        match self.early.iter().position(|early| *early == child) {
            Some(at) => {
                self.early.swap_remove(at);
            }
            None => {
                let options = WaitOptions::from_bits_retain(libc::__WALL as u32);
                let pid = rustix::process::Pid::from_raw(child);
                while matches!(waitpid(pid, options), Err(Errno::INTR)) {}
            }
        }
        let node = self.thread(tid).map_or(0, |thread| thread.node);
        self.enter(child, node).parent = lent.then_some(tid);
        if !lent {
            return Next::Go;
        }
        if let Some(thread) = self.thread(tid) {
            thread.state = State::Child;
        }
        Next::Wait
    }

    /// A thread answers our interruption: it waits in a call, spins, or had just gone on.
    fn was_interrupted(&mut self, tid: i32) -> Next {
        let Some(thread) = self.thread(tid) else { return Next::Go };
        let (why, process, node) = (thread.interrupted.take(), thread.process, thread.node);
        thread.spins += u32::from(why == Some(Interrupted::Spinning));
        let spins = thread.spins;
        let Ok(regs) = ptrace::getregs(Pid::from_raw(tid)) else { return Next::Go };
        let now = self.cells[node].now.steady;
        match why {
            Some(Interrupted::Waiting) => {
                // ERESTARTSYS and its like: the kernel begins the call anew when it goes on.
                let restarts = [-512, -513, -514, -516].contains(&(regs.rax as i64));
                if (regs.orig_rax as i64) < 0 || !restarts {
                    return Next::Go;
                }
                let writes =
                    [libc::SYS_write, libc::SYS_writev, libc::SYS_sendto, libc::SYS_sendmsg];
                let writes = writes.contains(&(regs.orig_rax as i64));
                let limits = self.limits.get(&(process, regs.rdi as i32));
                let limit = limits.map_or(0, |limits| limits[usize::from(writes)]);
                self.threads.iter_mut().filter(|it| it.tid == tid).for_each(|it| it.regs = regs);
                self.wait(tid, State::Kernel, (limit > 0).then(|| now + limit));
                Next::Wait
            }
            Some(Interrupted::Spinning) => {
                self.cells[node].doubt("spins on memory for 2 s: where it stops is not repeatable");
                self.cells[node].spins |= spins == SPINS;
                self.wait(tid, State::Spinning, Some(now + 1_000_000));
                Next::Wait
            }
            None => Next::Go,
        }
    }

    /// Lets a thread wait, at most until some instant.
    pub(super) fn wait(&mut self, tid: i32, state: State, until: Option<u64>) {
        let order = self.next_order();
        if let Some(thread) = self.thread(tid) {
            (thread.state, thread.until, thread.order) = (state, until, order);
        }
    }

    /// Whether a thread was stopped as it read the time-stamp counter; if so, it has read ours.
    fn reads_counter(&mut self, tid: i32) -> bool {
        let Ok(mut regs) = ptrace::getregs(Pid::from_raw(tid)) else { return false };
        let mut code = [0; 3];
        memory::read(tid, regs.rip, &mut code);
        let length = match code {
            [0x0f, 0x31, _] => 2,
            [0x0f, 0x01, 0xf9] => {
                regs.rcx = 0;
                3
            }
            _ => return false,
        };
        let node = self.thread(tid).map_or(0, |thread| thread.node);
        let ticks = self.cells[node].now.steady.wrapping_mul(2);
        (regs.rax, regs.rdx, regs.rip) = (ticks & 0xffff_ffff, ticks >> 32, regs.rip + length);
        ptrace::setregs(Pid::from_raw(tid), regs).is_ok()
    }

    /// Lets the threads of a node run until all of them wait for something that is yet to come.
    pub(super) fn settle(&mut self, node: usize) {
        loop {
            let mut ran = false;
            while let Some(tid) = self.next_thread(node) {
                self.turn(tid);
                ran = true;
            }
            if ran && self.cells[node].talks_to_itself {
                self.flush_loopback();
                self.happened += 1;
            }
            if self.wake(node) {
                continue;
            }
            let cell = &mut self.cells[node];
            // Who speaks by lines does so by nothing else.
            let heard = !cell.start.speaks && cell.wire.pump();
            let moved = heard | cell.streams.exchange();
            self.happened += u64::from(moved);
            if !moved || !self.wake(node) {
                return;
            }
        }
    }

    /// The thread whose turn it is: the one that has waited longest, or any.
    fn next_thread(&mut self, node: usize) -> Option<i32> {
        let ready = |thread: &&Thread| thread.state == State::Ready && thread.node == node;
        let cell = &mut self.cells[node];
        let ready = self.threads.iter().filter(ready);
        if !cell.start.shuffled {
            return ready.min_by_key(|thread| thread.order).map(|thread| thread.tid);
        }
        let tids: Vec<i32> = ready.map(|thread| thread.tid).collect();
        (!tids.is_empty()).then(|| tids[cell.random.below(tids.len() as u64) as usize])
    }

    /// Lets go on whose wait is over; whether there is anybody.
    fn wake(&mut self, node: usize) -> bool {
        let cell = &mut self.cells[node];
        let signalled = std::mem::take(&mut cell.signalled);
        // Nobody but its own threads changes the words of a node.
        let words = if std::mem::take(&mut cell.ran) { self.futex_words(node) } else { Vec::new() };
        let mut some = false;
        for at in 0..self.threads.len() {
            let thread = &self.threads[at];
            if thread.node != node || matches!(thread.state, State::Ready | State::Child) {
                continue;
            }
            let word = words.iter().find(|(tid, _)| *tid == thread.tid).map(|(_, word)| *word);
            let awake = match thread.state {
                _ if signalled && gets_signal(thread) => Some(None),
                State::Futex(value) => word.filter(|word| *word != value).map(|_| Some(0)),
                _ if thread.seen == self.happened && !signalled => None,
                _ => self.is_over(at, signalled).then_some(None),
            };
            let thread = &mut self.threads[at];
            match awake {
                Some(answer) => {
                    (thread.answer, thread.state, some) = (answer, State::Ready, true);
                }
                None => thread.seen = self.happened,
            }
        }
        some
    }

    /// What the words say on which threads wait, with one call for each process.
    fn futex_words(&self, node: usize) -> Vec<(i32, u32)> {
        let waits =
            |thread: &&Thread| thread.node == node && matches!(thread.state, State::Futex(_));
        let mut waiting: Vec<&Thread> = self.threads.iter().filter(waits).collect();
        waiting.sort_by_key(|thread| thread.process);
        let mut found = Vec::with_capacity(waiting.len());
        for process in waiting.chunk_by(|one, other| one.process == other.process) {
            let mut words = vec![[0_u8; 4]; process.len()];
            let remote: Vec<RemoteIoVec> = process
                .iter()
                .map(|thread| RemoteIoVec { base: thread.regs.rdi as usize, len: 4 })
                .collect();
            let mut local: Vec<IoSliceMut<'_>> =
                words.iter_mut().map(|word| IoSliceMut::new(word)).collect();
            let pid = Pid::from_raw(process[0].tid);
            if process_vm_readv(pid, &mut local, &remote) == Ok(4 * process.len()) {
                let words = words.iter().map(|word| u32::from_le_bytes(*word));
                found.extend(process.iter().map(|thread| thread.tid).zip(words));
                continue;
            }
            for thread in process {
                let mut word = [0; 4];
                if memory::read(thread.tid, thread.regs.rdi, &mut word) {
                    found.push((thread.tid, u32::from_le_bytes(word)));
                }
            }
        }
        found
    }

    /// Lets those go on whose time has come, one after another.
    pub(super) fn expire(&mut self, node: usize) {
        loop {
            let now = self.cells[node].now.steady;
            let due = |thread: &&Thread| {
                thread.node == node
                    && thread.state != State::Ready
                    && thread.until.is_some_and(|until| until <= now)
            };
            let thread = self.threads.iter().filter(due).min_by_key(|it| (it.until, it.order));
            let thread = thread.map(|thread| (thread.until, thread.tid));
            match (self.due_timer(node), thread) {
                (None, None) => return,
                (Some((at, timer)), thread) if thread.is_none_or(|it| Some(at) <= it.0) => {
                    self.fire(timer);
                }
                (_, Some((_, tid))) => self.time_out(tid),
                (Some(_), None) => unreachable!("a timer alone fires"),
            }
            self.settle(node);
        }
    }

    /// When somebody of a node wants to be woken.
    pub(super) fn wake_at(&self, node: usize) -> Option<u64> {
        let own = |thread: &&Thread| thread.node == node && thread.state != State::Ready;
        let threads = self.threads.iter().filter(own).filter_map(|thread| thread.until);
        let timers = self.timers.iter().filter(|timer| timer.node == node);
        let wire = self.cells[node].wire.again_at();
        threads.chain(timers.filter_map(|timer| timer.due)).chain(wire).min()
    }
}

/// Zeroed registers: `libc` gives them no default.
trait Zeroed {
    fn default_zeroed() -> Self;
}

impl Zeroed for Regs {
    #[rustfmt::skip]
    fn default_zeroed() -> Regs {
        Regs {
            r15: 0, r14: 0, r13: 0, r12: 0, rbp: 0, rbx: 0, r11: 0, r10: 0, r9: 0, r8: 0, rax: 0,
            rcx: 0, rdx: 0, rsi: 0, rdi: 0, orig_rax: 0, rip: 0, cs: 0, eflags: 0, rsp: 0, ss: 0,
            fs_base: 0, gs_base: 0, ds: 0, es: 0, fs: 0, gs: 0,
        }
    }
}

/// Lets the call at which a thread stands return `value` without the kernel.
fn answer_with(tid: i32, mut regs: Regs, value: i64) {
    (regs.orig_rax, regs.rax) = (u64::MAX, value as u64);
    // A thread that is gone by now is reported so.
    let _ = ptrace::setregs(Pid::from_raw(tid), regs);
}

/// A number in `/proc/TID/status`.
fn status_field(tid: i32, name: &str, radix: u32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{tid}/status")).unwrap_or_default();
    field(&status, name, radix)
}

fn field(status: &str, name: &str, radix: u32) -> u64 {
    let line = status.lines().find_map(|line| line.strip_prefix(name));
    line.and_then(|value| u64::from_str_radix(value.trim(), radix).ok()).unwrap_or(0)
}

/// Whether a signal waits for a thread that would end its wait.
fn gets_signal(thread: &Thread) -> bool {
    let path = format!("/proc/{}/status", thread.tid);
    let Ok(status) = fs::read_to_string(path) else { return false };
    let set = |name| field(&status, name, 16);
    let pending = set("SigPnd:") | set("ShdPnd:");
    if pending == 0 {
        return false;
    }
    let regs = &thread.regs;
    let own_mask = match regs.orig_rax as i64 {
        libc::SYS_rt_sigsuspend => regs.rdi,
        libc::SYS_epoll_pwait => regs.r8,
        libc::SYS_ppoll => regs.r10,
        _ => 0,
    };
    let blocked = match own_mask {
        0 => set("SigBlk:"),
        at => memory::words::<1>(thread.tid, at)[0],
    };
    let bit = |signal: i32| 1_u64 << (signal - 1);
    let harmless = [libc::SIGCHLD, libc::SIGURG, libc::SIGWINCH, libc::SIGCONT].map(bit);
    let harmless = harmless.iter().fold(0, |all, one| all | one);
    pending & !blocked & !set("SigIgn:") & (set("SigCgt:") | !harmless) != 0
}

/// Whether a thread sleeps in a call that waits for somebody else.
fn is_in_kernel(tid: i32) -> bool {
    let Ok(stat) = fs::read_to_string(format!("/proc/{tid}/stat")) else { return false };
    if !stat.rsplit_once(')').is_some_and(|(_, rest)| rest.starts_with(" S")) {
        return false;
    }
    let call = fs::read_to_string(format!("/proc/{tid}/syscall")).unwrap_or_default();
    let call = call.split(' ').next().and_then(|number| number.parse::<i64>().ok());
    call.is_some_and(|call| WAITING_CALLS.contains(&call))
}

/// Calls that the kernel is let begin, although they may wait.
const WAITING_CALLS: [i64; 27] = [
    libc::SYS_read,
    libc::SYS_readv,
    libc::SYS_recvfrom,
    libc::SYS_recvmsg,
    libc::SYS_recvmmsg,
    libc::SYS_accept,
    libc::SYS_accept4,
    libc::SYS_write,
    libc::SYS_writev,
    libc::SYS_sendto,
    libc::SYS_sendmsg,
    libc::SYS_connect,
    libc::SYS_wait4,
    libc::SYS_waitid,
    libc::SYS_flock,
    libc::SYS_fcntl,
    libc::SYS_futex,
    libc::SYS_rt_sigtimedwait,
    libc::SYS_rt_sigsuspend,
    libc::SYS_pause,
    libc::SYS_epoll_wait,
    libc::SYS_epoll_pwait,
    libc::SYS_poll,
    libc::SYS_msgrcv,
    libc::SYS_semop,
    libc::SYS_open,
    libc::SYS_openat,
];

/// The processor time that a thread has used, in nanoseconds.
fn cpu_time(tid: i32) -> u64 {
    let used = fs::read_to_string(format!("/proc/{tid}/schedstat")).unwrap_or_default();
    used.split(' ').next().and_then(|used| used.parse().ok()).unwrap_or(0)
}

impl Cell {
    /// A process of the node has ended: what is told if it was the first.
    pub(super) fn process_ended(&mut self, tid: i32, status: i32) {
        if tid == self.first {
            self.ended = Some(status);
        }
    }
}

/// How a process ended, in words.
pub(super) fn ending(status: i32) -> String {
    match status & 0x7f {
        0 => format!("ended with status {}", status >> 8 & 0xff),
        signal => {
            let name = Signal::try_from(signal).map_or("a signal", |signal| signal.as_str());
            format!("was ended by {name}")
        }
    }
}

/// Whether something has happened on a descriptor of ours.
pub(super) fn is_ready(on: &impl AsFd, flags: PollFlags) -> bool {
    let now = Timespec { tv_sec: 0, tv_nsec: 0 };
    loop {
        // Even without waiting it may be interrupted.
        match poll(&mut [PollFd::new(on, flags)], Some(&now)) {
            Err(Errno::INTR) => {}
            ready => return ready != Ok(0),
        }
    }
}
