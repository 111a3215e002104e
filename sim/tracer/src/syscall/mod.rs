//! Syscall handlers, one module per family, and the context that they work in.
//!
//! A handler is called when its thread enters the syscall, and again each time the thread is woken.
//! It must check its condition before its deadline, and keep what it has done so far in
//! [`Progress`].

mod arguments;
mod descriptor;
mod epoll;
mod fifo;
mod fs;
mod futex;
mod io;
mod lock;
pub(crate) mod log;
mod poll;
mod process;
pub(crate) mod seccomp;
mod signal;
pub(crate) mod socket;
mod splice;
mod stream;
mod system;
mod sysv;
pub(crate) mod table;
mod time;
mod timer;

pub(crate) use arguments::{Fd, PathPtr, Timespec, Timeval};
pub(crate) use futex::wake_after_exit;
pub(crate) use time::occupies_go_processor;

use crate::arch::Call;
use crate::ipc::Warning;
use crate::node::{Deadline, Description, DescriptionId, File, Handle, Node, Object, Tid, Wait};
use crate::ptrace::{Failure, Tracee, checked};
use rustix::io::Errno;
use std::any::Any;
use std::os::fd::OwnedFd;

/// Timeouts expire this many nanoseconds late, as with Linux's default timer slack. Programs that
/// round their clock readings rely on waking late.
const TIMER_SLACK: u64 = 50_000;

/// What happens to a trapped syscall.
#[derive(Debug)]
pub(crate) enum Action {
    Return(i64),
    /// The kernel executes it unchanged. It must not block.
    PassThrough,
    Block(Wait),
    /// Like `Return`, for a syscall that found nothing to do. It counts as this many polls.
    Polled {
        result: i64,
        polls: u32,
    },
    /// Returns 0 after the other runnable threads have run.
    Yield,
    /// Like `Return`, after a signal was sent to a process, or to any if the id is not known.
    Signalled {
        result: i64,
        process: Option<Tid>,
        thread: Option<Tid>,
    },
    /// The kernel executes it, and it ends the thread.
    ExitThread,
    /// The kernel executes it, and it ends the process.
    ExitProcess,
    /// The thread never runs again, unless it becomes the last of its process.
    Suspend,
}

pub(crate) type Handled = Result<Action, Failure>;

/// Returns a count or another result that is not an error.
pub(crate) fn ok(result: impl TryInto<i64>) -> Handled {
    Ok(Action::Return(result.try_into().unwrap_or(i64::MAX)))
}

pub(crate) fn fail<T>(errno: Errno) -> Result<T, Failure> {
    Err(Failure::Errno(errno))
}

/// What a syscall remembers while it is blocked.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// Whether the syscall has blocked before.
    pub(crate) has_blocked: bool,
    /// The deadline, once it has been computed.
    pub(crate) deadline: Option<Option<Deadline>>,
    /// The bytes or messages that have been transferred. If a signal interrupts the syscall, it
    /// returns this count unless that is 0.
    pub(crate) transferred: usize,
    /// The description that the syscall uses. It stays open even if its descriptor is closed.
    pub(crate) description: Option<DescriptionId>,
    /// The same for a file of the kernel.
    pub(crate) held: Option<OwnedFd>,
    pub(crate) futex: Option<futex::Waiter>,
    /// Any other state of the handler.
    pub(crate) state: Option<Box<dyn Any>>,
}

/// A thread in a syscall.
#[derive(Debug)]
pub(crate) struct Context<'a> {
    pub(crate) node: &'a mut Node,
    pub(crate) tid: Tid,
    pub(crate) pid: Tid,
    pub(crate) tracee: Tracee,
    pub(crate) call: Call,
    pub(crate) progress: Progress,
}

impl Context<'_> {
    /// Executes the program's own syscall, and returns its result.
    pub(crate) fn execute_original(&mut self) -> Result<i64, Failure> {
        self.execute(self.call)
    }

    /// Executes a syscall in the thread. It must not block.
    pub(crate) fn execute(&mut self, call: Call) -> Result<i64, Failure> {
        Ok(checked(self.tracee.execute_raw(call)?)?)
    }

    /// Looks up the descriptor that the syscall operates on. Once the syscall has blocked on an
    /// emulated description, that one is returned.
    pub(crate) fn subject(&mut self, fd: Fd) -> Result<File, Failure> {
        if let Some(id) = self.progress.description {
            return Ok(File::Emulated(id));
        }
        let file = self.file(fd)?;
        if let File::Emulated(id) = file {
            self.progress.description = Some(id);
        }
        Ok(file)
    }

    pub(crate) fn file(&mut self, fd: Fd) -> Result<File, Failure> {
        self.node.file(self.pid, fd)
    }

    /// Duplicates one of the program's descriptors into the tracer.
    pub(crate) fn copy(&self, fd: Fd) -> Result<OwnedFd, Failure> {
        Ok(self.node.processes[&self.pid].copy(fd)?)
    }

    pub(crate) fn description(&mut self, id: DescriptionId) -> Result<&mut Description, Failure> {
        self.node.descriptions.all.get_mut(&id).ok_or(Failure::Errno(Errno::BADF))
    }

    /// Opens a descriptor for an emulated description. Of `flags`, `O_NONBLOCK` and `O_CLOEXEC`
    /// are used.
    pub(crate) fn create_handle(&mut self, flags: i32) -> Result<Handle, Failure> {
        let kind = libc::SOCK_STREAM | flags & (libc::O_NONBLOCK | libc::O_CLOEXEC);
        let fd = self.tracee.execute(libc::SYS_socket, &[libc::AF_UNIX as u64, kind as u64])?;
        let (fd, nonblocking) = (Fd(fd as i32), flags & libc::O_NONBLOCK != 0);
        Ok(self.node.shared.handles.connect(fd, &self.copy(fd)?, nonblocking)?)
    }

    /// Attaches an object to a handle, and returns its descriptor as the syscall's result.
    pub(crate) fn install(&mut self, handle: Handle, object: Object) -> Handled {
        let fd = handle.fd;
        self.node.add_description(self.pid, handle, object)?;
        ok(fd.0)
    }

    /// Returns the deadline of a syscall with a relative timeout in nanoseconds. Only the first
    /// call computes it.
    pub(crate) fn deadline_after(&mut self, timeout: Option<u64>) -> Option<Deadline> {
        let now = Deadline::Monotonic(self.node.clock.monotonic);
        self.deadline_at(timeout.map(|timeout| now.later_by(timeout)))
    }

    /// Like [`Context::deadline_after`], for an absolute time.
    pub(crate) fn deadline_at(&mut self, deadline: Option<Deadline>) -> Option<Deadline> {
        let clock = self.node.clock;
        let slack = |at: Deadline| if at.remaining(clock) > 0 { TIMER_SLACK } else { 0 };
        *self.progress.deadline.get_or_insert(deadline.map(|at| at.later_by(slack(at))))
    }

    pub(crate) fn has_expired(&self, deadline: Option<Deadline>) -> bool {
        deadline.is_some_and(|deadline| deadline.remaining(self.node.clock) == 0)
    }

    /// Returns the nanoseconds that are left of the timeout that ends at `deadline`.
    pub(crate) fn time_left(&self, deadline: Deadline) -> u64 {
        deadline.remaining(self.node.clock).saturating_sub(TIMER_SLACK)
    }

    /// Returns `result` for a syscall that has timed out, or that would have blocked.
    pub(crate) fn timed_out(&self, result: i64) -> Handled {
        if self.progress.has_blocked { ok(result) } else { Ok(Action::Polled { result, polls: 1 }) }
    }

    /// Blocks, or returns 0 if the deadline of `wait` has passed.
    pub(crate) fn block_unless_expired(&self, wait: Wait) -> Handled {
        if self.has_expired(wait.deadline) { self.timed_out(0) } else { Ok(Action::Block(wait)) }
    }

    /// Returns the bytes transferred so far, or else `EAGAIN`.
    pub(crate) fn would_block(&self) -> Handled {
        match self.progress.transferred {
            0 => self.timed_out(-i64::from(libc::EAGAIN)),
            transferred => ok(transferred),
        }
    }

    /// Records that the thread has done useful work, so that it does not count as polling.
    pub(crate) fn made_progress(&mut self) {
        self.node.note_progress(self.tid);
    }

    /// Sends a signal to the calling thread, as the kernel does with SIGPIPE.
    pub(crate) fn raise(&self, signal: i32) {
        self.tracee.raise_in_thread(self.node.processes[&self.pid].host_pid, signal);
    }

    /// Fails with `errno`, and warns the user that `feature` is not simulated.
    pub(crate) fn refuse<T>(
        &mut self,
        feature: impl Into<String>,
        errno: Errno,
    ) -> Result<T, Failure> {
        self.node.warn(Warning::Refused(feature.into()));
        fail(errno)
    }
}
