//! The syscall handlers, with one module for each family of syscalls, and the [`Context`] that they
//! receive.
//!
//! A handler is called when its thread enters the syscall, and again each time the thread is woken.
//! It must check whether the syscall can complete before it checks the deadline, and must store
//! partial results in [`Progress`].

mod arguments;
pub(crate) mod certificates;
mod credentials;
mod descriptor;
mod diagnostics;
mod epoll;
mod fifo;
mod fs;
mod futex;
mod go_runtime;
mod inotify;
mod io;
mod lock;
pub(crate) mod log;
mod open_files;
mod poll;
mod process;
mod sdk;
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
pub(crate) use credentials::changes_ids;
pub(crate) use diagnostics::ReportFiles;
pub(crate) use fs::{Closing, HeldFile, OpenMapping, close_after_exit, close_unmapped};
pub(crate) use futex::wake_after_exit;
pub(crate) use go_runtime::GoMonitor;
pub(crate) use lock::RecordLock;
pub(crate) use open_files::{capped_open_files, translates_limit};

use crate::arch::Call;
use crate::ipc::Warning;
use crate::node::{Deadline, Description, DescriptionId, File, Handle, Node, Object, Tid, Wait};
use crate::ptrace::{Failure, Tracee, checked};
use crate::snapshot::{Copied, Files};
use rustix::io::Errno;
use std::any::Any;
use std::os::fd::OwnedFd;

/// Timeouts expire this many nanoseconds late, as with Linux's default timer slack. Programs that
/// round their clock readings rely on waking late.
const TIMER_SLACK: u64 = 50_000;

/// A syscall handler's decision on how the trapped syscall proceeds.
#[derive(Debug)]
pub(crate) enum Action {
    Return(i64),
    /// The kernel executes the syscall unchanged. The syscall must not block.
    PassThrough,
    Block(Wait),
    /// The syscall found nothing to do and returns `result`. It counts as `polls` unsuccessful
    /// polls.
    Polled {
        result: i64,
        polls: u32,
    },
    /// The syscall returns 0 after the other runnable threads have run.
    Yield,
    /// The syscall has sent a signal and returns `result`. `process` and `thread` are the signal's
    /// target. If `process` is `None`, the tracer checks every process for pending signals.
    Signalled {
        result: i64,
        process: Option<Tid>,
        thread: Option<Tid>,
    },
    /// The kernel executes the syscall, which ends the calling thread.
    ExitThread,
    /// The kernel executes the syscall, which ends the calling process.
    ExitProcess,
    /// The thread group leader has called `exit`, and is suspended until it is the last thread of
    /// its process.
    Suspend,
}

pub(crate) type Handled = Result<Action, Failure>;

/// Makes the syscall succeed with `result` as its return value.
pub(crate) fn ok(result: impl TryInto<i64>) -> Handled {
    Ok(Action::Return(result.try_into().unwrap_or(i64::MAX)))
}

pub(crate) fn fail<T>(errno: Errno) -> Result<T, Failure> {
    Err(Failure::Errno(errno))
}

/// The state that a syscall handler keeps while its thread is blocked.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// Whether the syscall has blocked before.
    pub(crate) has_blocked: bool,
    /// Whether the node has already paused before this syscall because of `stops_before_changes`.
    pub(crate) is_announced: bool,
    /// The syscall's deadline: `None` until it has been computed, and `Some(None)` if there is no
    /// timeout.
    pub(crate) deadline: Option<Option<Deadline>>,
    /// The number of bytes or messages transferred so far. If a signal interrupts the syscall after
    /// a partial transfer, the syscall returns this number.
    pub(crate) transferred: usize,
    /// The emulated open file description that the syscall uses. It stays open even if another
    /// thread closes its descriptor.
    pub(crate) description: Option<DescriptionId>,
    /// A duplicate descriptor of the kernel file that the syscall uses, which keeps that file open
    /// while the thread is blocked.
    pub(crate) held: Option<OwnedFd>,
    pub(crate) futex: Option<futex::Waiter>,
    /// State that is specific to one syscall handler.
    pub(crate) state: Option<Box<dyn Any>>,
}

/// The thread whose syscall is being handled, with its node and the syscall's arguments and
/// progress.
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
    /// Executes the trapped syscall with its original arguments, and returns its result.
    pub(crate) fn execute_original(&mut self) -> Result<i64, Failure> {
        self.execute(self.call)
    }

    /// Injects a syscall into the calling thread. The syscall must not block.
    pub(crate) fn execute(&mut self, call: Call) -> Result<i64, Failure> {
        Ok(checked(self.tracee.execute_raw(call)?)?)
    }

    /// Returns the file that the syscall operates on. A syscall that has blocked on an emulated
    /// file keeps that file, even if `fd` has since been closed.
    pub(crate) fn target_file(&mut self, fd: Fd) -> Result<File, Failure> {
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

    /// Returns true if the thread's effective user is root. A node's root has no capability on the
    /// host, so the handlers of privileged operations check this instead of relying on the kernel.
    pub(crate) fn is_root(&mut self) -> Result<bool, Failure> {
        Ok(self.tracee.execute(libc::SYS_geteuid, &[])? == 0)
    }

    /// Duplicates one of the program's descriptors into the tracer.
    pub(crate) fn copy(&self, fd: Fd) -> Result<OwnedFd, Failure> {
        Ok(self.node.processes[&self.pid].copy(fd)?)
    }

    pub(crate) fn description(&mut self, id: DescriptionId) -> Result<&mut Description, Failure> {
        self.node.descriptions.all.get_mut(&id).ok_or(Failure::Errno(Errno::BADF))
    }

    /// Creates a Unix socket in the calling process, to serve as the descriptor of a new emulated
    /// file. Only `O_NONBLOCK` and `O_CLOEXEC` in `flags` have an effect.
    pub(crate) fn create_handle(&mut self, flags: i32) -> Result<Handle, Failure> {
        let kind = libc::SOCK_STREAM | flags & (libc::O_NONBLOCK | libc::O_CLOEXEC);
        let fd = self.tracee.execute(libc::SYS_socket, &[libc::AF_UNIX as u64, kind as u64])?;
        let (fd, nonblocking) = (Fd(fd as i32), flags & libc::O_NONBLOCK != 0);
        Ok(self.node.shared.handles.connect(fd, &self.copy(fd)?, nonblocking)?)
    }

    /// Attaches an emulated file to the socket from `create_handle`, and makes the syscall return
    /// that socket's descriptor.
    pub(crate) fn install(&mut self, handle: Handle, object: Object) -> Handled {
        let fd = handle.fd;
        self.node.add_description(self.pid, handle, object)?;
        ok(fd.0)
    }

    /// Returns the deadline for a relative timeout in nanoseconds. The deadline is computed once
    /// per syscall, so a wake-up does not extend it.
    pub(crate) fn deadline_after(&mut self, timeout: Option<u64>) -> Option<Deadline> {
        let now = Deadline::Monotonic(self.node.clock.monotonic);
        self.deadline_at(timeout.map(|timeout| now.later_by(timeout)))
    }

    /// Returns the deadline for an absolute timeout, with the timer slack added. The deadline is
    /// computed once per syscall.
    pub(crate) fn deadline_at(&mut self, deadline: Option<Deadline>) -> Option<Deadline> {
        let clock = self.node.clock;
        let slack = |at: Deadline| if at.remaining(clock) > 0 { TIMER_SLACK } else { 0 };
        *self.progress.deadline.get_or_insert(deadline.map(|at| at.later_by(slack(at))))
    }

    pub(crate) fn has_expired(&self, deadline: Option<Deadline>) -> bool {
        deadline.is_some_and(|deadline| deadline.remaining(self.node.clock) == 0)
    }

    /// Returns the nanoseconds that remain until `deadline`, without the timer slack.
    pub(crate) fn time_left(&self, deadline: Deadline) -> u64 {
        deadline.remaining(self.node.clock).saturating_sub(TIMER_SLACK)
    }

    /// Makes a syscall return `result` because it has timed out or would block. If the syscall
    /// never blocked, it counts as an unsuccessful poll.
    pub(crate) fn timed_out(&self, result: i64) -> Handled {
        if self.progress.has_blocked { ok(result) } else { Ok(Action::Polled { result, polls: 1 }) }
    }

    /// Blocks the thread on `wait`, or makes the syscall return 0 if the deadline has passed.
    pub(crate) fn block_unless_expired(&self, wait: Wait) -> Handled {
        if self.has_expired(wait.deadline) { self.timed_out(0) } else { Ok(Action::Block(wait)) }
    }

    /// Completes a syscall that is non-blocking or has timed out. The syscall returns the number of
    /// bytes transferred so far, or fails with `EAGAIN` if that number is 0.
    pub(crate) fn would_block(&self) -> Handled {
        match self.progress.transferred {
            0 => self.timed_out(-i64::from(libc::EAGAIN)),
            transferred => ok(transferred),
        }
    }

    /// Records that the thread has done useful work, so that it does not count as polling.
    pub(crate) fn made_progress(&mut self) {
        self.node.reset_polling(self.tid);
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

impl Progress {
    pub(crate) fn copy(&self, files: &mut Files) -> Copied<Progress> {
        fn clone_as<T: Any + Clone>(state: &dyn Any) -> Option<Box<dyn Any>> {
            Some(Box::new(state.downcast_ref::<T>()?.clone()))
        }
        let copy_state = |state: &dyn Any| {
            let copiers =
                [clone_as::<GoMonitor>, clone_as::<Vec<poll::PollEntry>>, fs::copy_syncing];
            copiers.iter().find_map(|copy| copy(state)).ok_or("a thread is in a rare syscall")
        };
        Ok(Progress {
            held: self.held.as_ref().map(|fd| files.copy(fd)).transpose()?,
            futex: self.futex.as_ref().map(futex::Waiter::copy),
            state: self.state.as_deref().map(copy_state).transpose()?,
            ..*self
        })
    }
}
