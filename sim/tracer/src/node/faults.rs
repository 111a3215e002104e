//! Injects faults into a node's syscalls: `EMFILE`, `EIO` and long stalls of one thread.

use super::Node;
use super::descriptors::{File, Object};
use super::preemption::Delay;
use super::process::Tid;
use super::scheduler::{Interruption, Wait};
use crate::arch::Call;
use crate::error::{During, Error};
use crate::ipc::{Damage, Frame, SyscallClass, SyscallFault};
use crate::ptrace::Failure;
use crate::random::Random;
use crate::stack::stack_of;
use crate::storage::OpenFile;
use crate::syscall::{Context, Fd, Handled, fail, table};
use rustix::io::Errno;

const MILLION: u64 = 1_000_000;
/// The length of a stall of the class [`SyscallClass::Lock`], in nanoseconds.
const LOCK_STALL: u64 = 250 * MILLION;

#[derive(Clone, Debug)]
pub(super) struct ActiveFault {
    id: u32,
    fault: SyscallFault,
    random: Random,
    /// The number of errors injected so far. A stall fault counts its matching syscalls instead.
    count: u64,
    stalled: Option<StalledThread>,
}

#[derive(Clone, Debug)]
struct StalledThread {
    tid: Tid,
    /// The monotonic time at which the stall began.
    since: u64,
    /// A human-readable description of the thread and its syscall.
    description: String,
}

/// The direction of file I/O.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    Read,
    Write,
}

fn is_file_lock(call: Call) -> bool {
    let commands = [libc::F_SETLK, libc::F_SETLKW, libc::F_OFD_SETLK, libc::F_OFD_SETLKW];
    call.number == libc::SYS_flock
        || call.number == libc::SYS_fcntl && commands.contains(&(call.arguments[1] as i32))
}

/// Calls the handler of a syscall, unless a fault makes the syscall fail with `EMFILE`.
pub(super) fn dispatch_with_faults(cx: &mut Context<'_>) -> Handled {
    let process = &cx.node.processes[&cx.pid];
    if process.exhausted_by.is_empty() {
        return table::dispatch(cx);
    }
    if matches!(cx.call.number, libc::SYS_recvmsg | libc::SYS_recvmmsg) {
        // With `RLIMIT_NOFILE` at 0, the kernel drops passed descriptors and sets `MSG_CTRUNC`.
        let old = process.open_files_limit(None)?;
        process.open_files_limit(Some(&libc::rlimit { rlim_cur: 0, ..old }))?;
        let handled = table::dispatch(cx);
        // This fails only if the process has died.
        let _ = cx.node.processes[&cx.pid].open_files_limit(Some(&old));
        return handled;
    }
    // As on Linux, a syscall that has blocked has already reserved its descriptor.
    if !cx.progress.has_blocked && cx.node.inject_emfile(cx.tid, cx.call) {
        return cx.timed_out(-i64::from(libc::EMFILE));
    }
    table::dispatch(cx)
}

impl Node {
    pub(super) fn damage_file(&mut self, damage: &Damage) -> Result<(), Error> {
        // End any disk-full fault first: damaging a hole in a sparse file needs free space.
        self.set_disk_full(false)?;
        let directories = self.volumes.data_directories();
        let description = self.storage.damage(damage, &directories).during("damage a file")?;
        self.response.has_fault_had_effect = description.is_some();
        self.response.fault_notes.extend(description);
        Ok(())
    }

    pub(super) fn begin_fault(&mut self, id: u32, fault: SyscallFault) {
        let mut random = Random::new(0);
        match fault {
            SyscallFault::Exhaust(job) => {
                let processes = self.processes.values_mut().filter(|process| process.job == job);
                processes.for_each(|process| process.exhausted_by.push(id));
            }
            SyscallFault::IoErrors { seed, .. } => random = Random::new(seed),
            // This fails only for a process that has died, which passes no site.
            SyscallFault::Stall { job, class: SyscallClass::Lock, .. } => {
                _ = self.watch_own_sites(job)
            }
            SyscallFault::Stall { .. } => {
                if let Some(tid) = self.thread_at_site {
                    self.scheduler.wake_thread(tid);
                }
            }
        }
        self.faults.push(ActiveFault { id, fault, random, count: 0, stalled: None });
    }

    /// Returns the active faults that have had an effect.
    pub(super) fn effective_faults(&self) -> Vec<u32> {
        let has_effect = |it: &&ActiveFault| match it.fault {
            SyscallFault::Stall { .. } => it.stalled.is_some(),
            SyscallFault::Exhaust(_) | SyscallFault::IoErrors { .. } => it.count > 0,
        };
        self.faults.iter().filter(has_effect).map(|it| it.id).collect()
    }

    pub(super) fn end_fault(&mut self, id: u32) {
        let Some(index) = self.faults.iter().position(|it| it.id == id) else { return };
        let ActiveFault { fault, count, stalled, .. } = self.faults.remove(index);
        for process in self.processes.values_mut() {
            process.exhausted_by.retain(|other| *other != id);
        }
        let failures =
            |errno| (count > 0).then(|| format!("syscalls failed with {errno}: {count}"));
        let note = match fault {
            SyscallFault::Exhaust(_) => failures("EMFILE"),
            SyscallFault::IoErrors { .. } => failures("EIO"),
            SyscallFault::Stall { .. } => stalled.map(|stalled| self.end_stall(id, &stalled)),
        };
        self.response.has_fault_had_effect = note.is_some();
        self.response.fault_notes.extend(note);
    }

    fn end_stall(&mut self, id: u32, stalled: &StalledThread) -> String {
        let StalledThread { tid, since, description } = stalled;
        let thread = self.threads.get_mut(tid);
        if thread.and_then(|it| it.stalled_by.take_if(|other| *other == id)).is_none() {
            return format!("{description} was stalled until it was killed");
        }
        self.scheduler.wake_thread(*tid);
        let millis = (self.clock.monotonic - since).div_ceil(MILLION);
        format!("{description} was stalled for {millis}ms")
    }

    /// Stalls a thread that has entered a syscall, if a fault waits for that syscall. Returns true
    /// if the thread is now blocked.
    pub(super) fn begin_stall(&mut self, tid: Tid, call: Call) -> bool {
        let pid = self.threads[&tid].pid;
        for index in 0..self.faults.len() {
            let ActiveFault { id, fault, ref stalled, .. } = self.faults[index];
            let SyscallFault::Stall { job, class, skip } = fault else { continue };
            if stalled.is_some() || self.processes[&pid].job != job || class == SyscallClass::Lock {
                continue;
            }
            let is_listed_lock = id == SyscallFault::LISTING_ID && is_file_lock(call);
            if !is_listed_lock && !self.is_in_class(pid, call, class) {
                continue;
            }
            self.faults[index].count += 1;
            if id == SyscallFault::LISTING_ID {
                self.response.listed_syscalls.push(table::name(call.number).to_string());
            }
            if self.faults[index].count <= skip.into() {
                continue;
            }
            let (thread, syscall) = (self.describe_thread(tid), table::name(call.number));
            self.response.fault_notes.push(format!("{thread} stalls at {syscall}"));
            self.log(tid, format_args!("--- stalled by a fault ---"));
            let (since, description) = (self.clock.monotonic, format!("{thread} at {syscall}"));
            self.faults[index].stalled = Some(StalledThread { tid, since, description });
            self.thread_mut(tid).stalled_by = Some(id);
            self.report_stall_fault(tid, call.number, id);
            return self.continue_stall(tid);
        }
        false
    }

    /// Lists a thread's pass through a site that a fault watches. Returns the stall if it is due.
    pub(super) fn pass_watched_site(&mut self, tid: Tid) -> Option<Delay> {
        let (skip, count) = self.faults.iter_mut().find_map(|active| match active.fault {
            SyscallFault::Stall { class: SyscallClass::Lock, skip, .. } => {
                Some((skip, &mut active.count))
            }
            _ => None,
        })?;
        *count += 1;
        let is_due = *count == u64::from(skip) + 1;
        let is_own = |frame: &&Frame| {
            let function = frame.function.as_deref().unwrap_or_default();
            !["sync.", "sync/", "internal/"].iter().any(|package| function.starts_with(package))
        };
        let stack = stack_of(&self.threads[&tid].tracee);
        let place = stack.iter().find(is_own).map(Frame::to_string).unwrap_or_default();
        self.response.listed_syscalls.push(format!("a lock in {place}"));
        is_due.then_some(Delay::Stall(LOCK_STALL))
    }

    /// Blocks a thread if it is stalled, and returns true if so. A signal does not end a stall.
    pub(super) fn continue_stall(&mut self, tid: Tid) -> bool {
        let is_stalled = self.threads[&tid].stalled_by.is_some();
        if is_stalled {
            self.scheduler.block(tid, Wait::new(Interruption::Never));
        }
        is_stalled
    }

    fn describe_thread(&self, tid: Tid) -> String {
        format!("thread {} ({})", tid.0, self.thread_name(tid))
    }

    pub(super) fn thread_name(&self, tid: Tid) -> String {
        let name = std::fs::read(format!("/proc/{}/comm", self.threads[&tid].tracee.host_tid));
        String::from_utf8_lossy(&name.unwrap_or_default()).trim_end().to_string()
    }

    fn is_in_class(&mut self, pid: Tid, call: Call, class: SyscallClass) -> bool {
        const IDLE: &str = "nanosleep clock_nanosleep sched_yield clock_gettime gettimeofday time";
        const SYNCS: &str = "fsync fdatasync sync syncfs msync sync_file_range";
        const PATHS: &str = "open openat openat2 creat rename renameat renameat2 unlink unlinkat \
                             mkdir mkdirat link linkat truncate io_submit";
        const TRANSFERS: &str = "read write pread64 pwrite64 readv writev preadv pwritev preadv2 \
                                 pwritev2 sendfile splice copy_file_range ftruncate fallocate \
                                 connect accept accept4 sendto sendmsg sendmmsg recvfrom recvmsg \
                                 recvmmsg";
        let name = table::name(call.number);
        let is_in = |names: &str| names.split(' ').any(|other| other == name);
        let fd = Fd(call.arguments[0] as i32);
        let file = if is_in(TRANSFERS) { self.file(pid, fd).ok() } else { None };
        match (class, file) {
            (SyscallClass::Any, _) => !is_in(IDLE),
            (SyscallClass::Sync, _) => is_in(SYNCS),
            (SyscallClass::Disk, Some(File::Regular(file))) => self.storage.is_disk(file.device),
            (SyscallClass::Disk, _) => is_in(SYNCS) || is_in(PATHS),
            (SyscallClass::Network, Some(File::Emulated(id))) => {
                let description = self.descriptions.all.get(&id);
                description.is_some_and(|it| matches!(it.object, Object::Socket(_)))
            }
            (SyscallClass::Network | SyscallClass::Lock, _) => false,
        }
    }

    /// Returns the id of a fault that keeps a syscall from creating its descriptor.
    pub(super) fn find_exhausting_fault(&self, tid: Tid, call: Call) -> Option<u32> {
        let thread = &self.threads[&tid];
        let id = *self.processes[&thread.pid].exhausted_by.first()?;
        table::creates_descriptor(&thread.tracee, call).then_some(id)
    }

    /// Returns true if a syscall must fail with `EMFILE`, and records that failure.
    fn inject_emfile(&mut self, tid: Tid, call: Call) -> bool {
        let Some(id) = self.find_exhausting_fault(tid, call) else { return false };
        let Some(fault) = self.faults.iter_mut().find(|it| it.id == id) else { return false };
        fault.count += 1;
        if fault.count == 1 {
            let (thread, syscall) = (self.describe_thread(tid), table::name(call.number));
            self.response.fault_notes.push(format!("{syscall} in {thread} fails with EMFILE"));
        }
        true
    }

    /// Fails with `EIO` if the file is on the node's disk and an active fault selects this access.
    pub(crate) fn inject_io_error(
        &mut self,
        pid: Tid,
        fd: Fd,
        access: Access,
    ) -> Result<(), Failure> {
        for index in 0..self.faults.len() {
            let SyscallFault::IoErrors { read_ppm, write_ppm, .. } = self.faults[index].fault
            else {
                continue;
            };
            let (ppm, verb) = if access == Access::Read {
                (read_ppm, "read of")
            } else {
                (write_ppm, "write to")
            };
            if matches!(self.file(pid, fd)?, File::Regular(it) if self.storage.is_disk(it.device))
                && self.faults[index].random.below(MILLION) < ppm.into()
            {
                self.faults[index].count += 1;
                let path = OpenFile::new(self.processes[&pid].copy(fd)?)?.path()?;
                let note = format!("{verb} {} fails with EIO", String::from_utf8_lossy(&path));
                if !self.response.fault_notes.contains(&note) {
                    self.response.fault_notes.push(note);
                }
                return fail(Errno::IO);
            }
        }
        Ok(())
    }
}
