//! The processes and threads of a node.

use super::code_points::Breakpoint;
use super::descriptors::File;
use super::preemption::DrawCounts;
use super::rare_sites::Sites;
use super::scheduler::{Deadline, Polling, ShortWaits};
use super::servers::Lineage;
use super::sync_sites::ArmedSites;
use super::tracebacks::Tracebacks;
use super::yielding::Passes;
use crate::arch::Call;
use crate::cpus::CpuSet;
use crate::error::{During, Error};
use crate::ipc::JobId;
use crate::ptrace::Tracee;
use crate::snapshot::{Copied, Files, Keys};
use crate::syscall::{Closing, Fd, Progress};
use procfs_core::FromRead;
use procfs_core::process::Status;
use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};
use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::OwnedFd;

/// A thread's id in its node's pid namespace. A process has the id of its thread group leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Tid(pub(crate) i32);

/// Identifies an address space. The threads of a process share one, and a `vfork` child shares its
/// parent's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AddressSpace(pub(super) u64);

/// The reason why a thread is suspended: neither runnable nor blocked in the scheduler.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Suspension {
    /// A stop signal has stopped the thread's process.
    Stopped,
    /// The thread waits for its `vfork` child to call `execve` or to exit.
    Vfork,
    /// The thread is the thread group leader, and has called `exit` while other threads are alive.
    Exited,
}

#[derive(Debug)]
pub(crate) struct Thread {
    pub(crate) tracee: Tracee,
    pub(crate) pid: Tid,
    /// The syscall in which the thread is stopped, if its handler has yet to complete it.
    pub(crate) call: Option<Call>,
    pub(crate) progress: Progress,
    /// A syscall that a stop signal has interrupted, and its deadline, which still applies when the
    /// kernel restarts the syscall.
    pub(super) restart: Option<(Call, Option<Option<Deadline>>)>,
    /// Whether the thread may have a pending signal that would interrupt its syscall.
    pub(crate) signalled: bool,
    pub(crate) suspension: Option<Suspension>,
    pub(crate) affinity: CpuSet,
    /// The id of the fault that stalls the thread.
    pub(super) stalled_by: Option<u32>,
    pub(super) polling: Polling,
    pub(super) short_waits: ShortWaits,
    /// Whether the thread has been put to sleep for making too many syscalls, and has not blocked
    /// since.
    pub(super) is_overworked: bool,
    pub(super) passes: Passes,
    /// How many times the thread has passed a site in a polling loop since it last blocked.
    pub(super) site_polls: u64,
    /// Set from a preemption, a stall or a sleep in a spin loop, until the thread runs again.
    pub(super) is_delayed: bool,
    /// During a reported delay: its index, and the thread of each of its `Response::overtakers`.
    pub(super) overtakers: Option<(usize, Vec<Tid>)>,
    /// When the tracer first stalled the thread, on the run's clock. Reset when the thread blocks.
    pub(super) stalled_since: Option<u64>,
    pub(super) draws: DrawCounts,
    /// The address of the preemption point at which the thread is delayed.
    pub(super) delayed_at: Option<u64>,
    /// The flags of the thread's latest `clone` syscall.
    pub(crate) clone_flags: u64,
    /// The effects of closing the close-on-exec descriptors. They apply if `execve` succeeds.
    pub(crate) closing: Closing,
    /// The formatted syscall that is written to the syscall log once its result is known.
    pub(super) pending_log_entry: Option<String>,
    /// The number of the thread's last trapped syscall, or -1 if there was none.
    pub(super) last_syscall: i64,
}

impl Thread {
    pub(super) fn copy(&self, tracee: Tracee, files: &mut Files) -> Copied<Thread> {
        Ok(Thread {
            tracee,
            progress: self.progress.copy(files)?,
            passes: self.passes.clone(),
            draws: self.draws.clone(),
            closing: Closing::default(),
            pending_log_entry: self.pending_log_entry.clone(),
            overtakers: self.overtakers.clone(),
            ..*self
        })
    }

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
            stalled_by: None,
            polling: Polling::default(),
            short_waits: ShortWaits::default(),
            is_overworked: false,
            passes: Passes::default(),
            site_polls: 0,
            is_delayed: false,
            overtakers: None,
            stalled_since: None,
            draws: DrawCounts::default(),
            delayed_at: None,
            clone_flags: 0,
            closing: Closing::default(),
            pending_log_entry: None,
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
    pub(super) lineage: Lineage,
    pub(super) tracebacks: Tracebacks,
    pub(super) sites: Sites,
    pub(crate) threads: BTreeSet<Tid>,
    pub(crate) address_space: AddressSpace,
    /// A cache of the files that the process's descriptors refer to.
    pub(crate) files: BTreeMap<Fd, File>,
    /// The effects of closing the process's descriptors. Empty until the process is about to exit.
    pub(crate) closing: Closing,
    /// Whether the process may have a shared writable mapping of a file on the node's disk.
    pub(crate) has_mapped_file: bool,
    pub(crate) go_monitor: Option<crate::syscall::GoMonitor>,
    /// Whether the run measures coverage and the executable has counters.
    pub(super) has_counters: bool,
    /// The ids of the faults that leave the process without a free descriptor.
    pub(super) exhausted_by: Vec<u32>,
    /// The monotonic time at which the process was created.
    pub(crate) started: u64,
    /// Extra CPU time in nanoseconds: the total time that the tracer has made the process's threads
    /// sleep because they were spinning. It is added to the base CPU time, which is a fixed
    /// fraction of elapsed time.
    pub(crate) extra_cpu_time: u64,
    /// Whether a stop signal has stopped the process.
    pub(crate) stopped: bool,
    /// The thread that created this process with `vfork`, until the process calls `execve` or
    /// exits.
    pub(super) vfork_parent: Option<Tid>,
    pub(crate) next_timer_id: i32,
    pub(super) breakpoints: Vec<Breakpoint>,
    pub(super) sync_sites: ArmedSites,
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
            lineage: Lineage::default(),
            tracebacks: Tracebacks::default(),
            sites: Sites::default(),
            threads: BTreeSet::new(),
            address_space,
            files: BTreeMap::new(),
            closing: Closing::default(),
            has_mapped_file: false,
            go_monitor: None,
            has_counters: false,
            exhausted_by: Vec::new(),
            started,
            extra_cpu_time: 0,
            stopped: false,
            vfork_parent: None,
            next_timer_id: 0,
            breakpoints: Vec::new(),
            sync_sites: ArmedSites::default(),
        })
    }

    /// Returns the record for a snapshot's copy of this process. `host_pid` is the copy's pid.
    pub(super) fn for_copy(&self, host_pid: i32, keys: &Keys) -> Copied<Process> {
        let Process { pidfd, mut files, closing, .. } =
            Process::new(host_pid, self.job, self.address_space, self.started)?;
        for (fd, mut file) in self.files.iter().map(|(fd, file)| (*fd, *file)) {
            if let File::Regular(it) = &mut file {
                (it.device, it.inode) = keys.pair((it.device, it.inode))?;
            }
            files.insert(fd, file);
        }
        Ok(Process {
            host_pid,
            pidfd,
            lineage: self.lineage.clone(),
            tracebacks: self.tracebacks.clone(),
            sites: self.sites.clone(),
            threads: self.threads.clone(),
            files,
            closing,
            exhausted_by: self.exhausted_by.clone(),
            breakpoints: self.breakpoints.clone(),
            sync_sites: self.sync_sites.clone(),
            ..*self
        })
    }

    /// Duplicates one of the process's descriptors into the tracer. The duplicate keeps the file
    /// open, so it must be dropped before the syscall returns.
    pub(crate) fn copy(&self, fd: Fd) -> Result<OwnedFd, Errno> {
        // A program may pass a negative descriptor, on which rustix would panic.
        if fd.0 < 0 {
            return Err(Errno::BADF);
        }
        pidfd_getfd(&self.pidfd, fd.0, PidfdGetfdFlags::empty())
    }

    /// Returns the process's open descriptors, in ascending order.
    pub(crate) fn descriptors(&self) -> Vec<Fd> {
        let entries = std::fs::read_dir(format!("/proc/{}/fd", self.host_pid));
        let names = entries.into_iter().flatten().flatten().map(|entry| entry.file_name());
        names.filter_map(|name| name.to_str()?.parse().ok()).map(Fd).collect()
    }

    /// Returns the process's `RLIMIT_NOFILE`, and replaces it if `new` is given.
    #[expect(unsafe_code, reason = "both pointers are null or valid for the call")]
    pub(super) fn open_files_limit(
        &self,
        new: Option<&libc::rlimit>,
    ) -> Result<libc::rlimit, Errno> {
        let mut old = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
        let new = new.map_or(std::ptr::null(), std::ptr::from_ref);
        let result =
            unsafe { libc::prlimit(self.host_pid, libc::RLIMIT_NOFILE, new, &raw mut old) };
        crate::ptrace::from_libc(result.into()).map(|_| old)
    }

    /// Whether all descriptors below the process's `RLIMIT_NOFILE` are open.
    pub(crate) fn is_at_open_files_limit(&self) -> bool {
        let Ok(limit) = self.open_files_limit(None) else { return false };
        let limit = i32::try_from(limit.rlim_cur).unwrap_or(i32::MAX);
        self.copy(Fd(limit - 1)).is_ok()
            && self.descriptors().get(limit as usize - 1) == Some(&Fd(limit - 1))
    }

    pub(crate) fn closes_on_exec(&self, fd: Fd) -> bool {
        let info = std::fs::read_to_string(format!("/proc/{}/fdinfo/{}", self.host_pid, fd.0));
        let info = info.unwrap_or_default();
        let flags = info.lines().find_map(|line| line.strip_prefix("flags:"));
        let flags = flags.and_then(|octal| i32::from_str_radix(octal.trim(), 8).ok());
        flags.is_some_and(|flags| flags & libc::O_CLOEXEC != 0)
    }
}

pub(super) fn read_status(host_tid: i32) -> Result<Status, Error> {
    Status::from_file(format!("/proc/{host_tid}/status")).during("read the status of a thread")
}
