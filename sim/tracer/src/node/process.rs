//! The processes and threads of a node.

use super::descriptors::File;
use super::scheduler::{Deadline, Polling, ShortWaits};
use crate::arch::Call;
use crate::cpus::CpuSet;
use crate::error::{During, Error};
use crate::ipc::JobId;
use crate::ptrace::Tracee;
use crate::syscall::{Fd, Progress};
use procfs_core::FromRead;
use procfs_core::process::Status;
use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};
use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::OwnedFd;

/// A thread's id in its node's pid namespace. A process has the id of its first thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Tid(pub(crate) i32);

/// Identifies the memory that threads, or a `vfork` child and its parent, share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AddressSpace(pub(super) u64);

/// Why a thread is neither runnable nor waiting in the scheduler.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Suspension {
    /// A signal has stopped its process.
    Stopped,
    /// It waits for its `vfork` child to execute a program or to end.
    Vfork,
    /// It is the first thread and has exited before the others.
    Exited,
}

#[derive(Debug)]
pub(crate) struct Thread {
    pub(crate) tracee: Tracee,
    pub(crate) pid: Tid,
    /// The syscall that it is stopped in, if that still needs its handler.
    pub(crate) call: Option<Call>,
    pub(crate) progress: Progress,
    /// A syscall that a stop signal interrupted, with the deadline that it keeps when restarted.
    pub(super) restart: Option<(Call, Option<Option<Deadline>>)>,
    /// Whether a signal may be pending that interrupts its syscall.
    pub(crate) signalled: bool,
    pub(crate) suspension: Option<Suspension>,
    pub(crate) affinity: CpuSet,
    pub(super) polling: Polling,
    pub(super) short_waits: ShortWaits,
    /// Whether it has been put to sleep for making too many syscalls, and has not blocked since.
    pub(super) is_overworked: bool,
    /// The flags of the `clone` that it is executing.
    pub(crate) clone_flags: u64,
    /// The syscall whose result the log is waiting for, as text.
    pub(super) unlogged: Option<String>,
    /// The number of its last trapped syscall, or -1.
    pub(super) last_syscall: i64,
}

impl Thread {
    pub(super) fn new(tracee: Tracee, pid: Tid, affinity: CpuSet) -> Thread {
        Thread {
            tracee,
            pid,
            call: None,
            progress: Progress::default(),
            restart: None,
            signalled: false,
            suspension: None,
            affinity,
            polling: Polling::default(),
            short_waits: ShortWaits::default(),
            is_overworked: false,
            clone_flags: 0,
            unlogged: None,
            last_syscall: -1,
        }
    }
}

#[derive(Debug)]
pub(crate) struct Process {
    /// The process's id on the host. It must never influence a run.
    pub(crate) host_pid: i32,
    pidfd: OwnedFd,
    pub(super) job: JobId,
    pub(crate) threads: BTreeSet<Tid>,
    pub(crate) address_space: AddressSpace,
    /// What its descriptors refer to, as far as that has been looked up.
    pub(crate) files: BTreeMap<Fd, File>,
    /// The monotonic time at which it was created.
    pub(crate) started: u64,
    /// The CPU time that it has used by polling, beyond its fixed share.
    pub(crate) spun: u64,
    /// Whether a signal has stopped it.
    pub(crate) stopped: bool,
    /// The thread that waits for this process to execute a program or to end.
    pub(super) vfork_parent: Option<Tid>,
    pub(crate) next_timer_id: i32,
    /// The address of the trap that [`super::go_sweeper`] has set in its code.
    pub(super) sweeper_trap: Option<u64>,
}

impl Process {
    pub(super) fn new(
        host_pid: i32,
        job: JobId,
        address_space: AddressSpace,
        started: u64,
    ) -> Result<Process, Error> {
        let pid = Pid::from_raw(host_pid).expect("process ids are positive");
        Ok(Process {
            host_pid,
            pidfd: pidfd_open(pid, PidfdFlags::empty()).during("open a process")?,
            job,
            threads: BTreeSet::new(),
            address_space,
            files: BTreeMap::new(),
            started,
            spun: 0,
            stopped: false,
            vfork_parent: None,
            next_timer_id: 0,
            sweeper_trap: None,
        })
    }

    /// Duplicates one of its descriptors. The copy keeps the file open, so it must be dropped
    /// before the syscall returns.
    pub(crate) fn copy(&self, fd: Fd) -> Result<OwnedFd, Errno> {
        // rustix asserts that descriptors are not negative.
        if fd.0 < 0 {
            return Err(Errno::BADF);
        }
        pidfd_getfd(&self.pidfd, fd.0, PidfdGetfdFlags::empty())
    }
}

pub(super) fn read_status(host_tid: i32) -> Result<Status, Error> {
    Status::from_file(format!("/proc/{host_tid}/status")).during("read the status of a thread")
}
