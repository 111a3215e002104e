//! Tracks threads and processes through `clone`, `execve` and `exit`.

use super::delay_script::Site;
use super::dispatch::Flow;
use super::process::{AddressSpace, Process, Suspension, Thread, Tid, read_status};
use super::scheduler::WaitKey;
use super::timers::TimerKey;
use super::tracebacks::Tracebacks;
use super::{Node, PROCESS_ONE};
use crate::arch::{Call, ClockPage, Registers, cpu_model};
use crate::cpus::CpuSet;
use crate::error::{During, Error};
use crate::ipc::JobId;
use crate::ptrace::{Failure, Ptr, Tracee, reap, reap_namespace};
use crate::sandbox::CLOCK_PATH;
use crate::syscall::Closing;

impl Node {
    fn new_address_space(&mut self) -> AddressSpace {
        self.address_spaces += 1;
        AddressSpace(self.address_spaces)
    }

    /// Returns a thread's id in the node's pid namespace.
    fn read_tid(&self, host_tid: i32) -> Result<Tid, Error> {
        let ids = read_status(host_tid)?.nspid.unwrap_or_default();
        let depth = self.shared.pid_namespace_depth + usize::from(self.container.has_process_one);
        let id = ids.get(depth).ok_or("it has none");
        id.map(|id| Tid(*id)).during("read the id of a thread")
    }

    fn add_thread(&mut self, tid: Tid, pid: Tid, tracee: Tracee, affinity: CpuSet) {
        self.process_mut(pid).threads.insert(tid);
        self.threads.insert(tid, Thread::new(tracee, pid, affinity));
        self.scheduler.enqueue(tid);
    }

    /// Adds the first process of a command. The process is stopped at `PTRACE_EVENT_EXEC`.
    pub(super) fn add_first_process(&mut self, host_pid: i32, job: JobId) -> Result<Tid, Error> {
        let (pid, space) = (self.read_tid(host_pid)?, self.new_address_space());
        self.processes.insert(pid, Process::new(host_pid, job, space, self.clock.monotonic)?);
        self.process_mut(pid).lineage.is_main = true;
        self.add_thread(pid, pid, Tracee::new(host_pid), self.cpus());
        match self.prepare_program(pid) {
            Ok(()) => Ok(pid),
            Err(Failure::Fatal(error)) => Err(error),
            Err(failure) => Err(format!("{failure:?}")).during("prepare a program"),
        }
    }

    /// Adds the thread or process that `tid` has just created. The parent keeps running, unless it
    /// called `vfork` or a delay is injected.
    pub(super) fn add_child(&mut self, tid: Tid, is_vfork: bool) -> Result<Flow, Failure> {
        let Thread { ref tracee, pid, clone_flags, affinity, last_syscall, .. } =
            self.threads[&tid];
        let tracee = Tracee::new(tracee.event_message()? as i32);
        tracee.wait()?;
        let child = self.read_tid(tracee.host_tid)?;
        let has = |flag: i32| clone_flags & flag as u64 != 0;
        if has(libc::CLONE_THREAD) {
            self.add_thread(child, pid, tracee, affinity);
            return Ok(self.inject_delay(tid, Site::AfterSyscall(last_syscall)));
        }
        self.shares_descriptor_tables |= has(libc::CLONE_FILES);
        let Process { job, address_space, has_mapped_file, .. } = self.processes[&pid];
        let space = if has(libc::CLONE_VM) { address_space } else { self.new_address_space() };
        let mut process = Process::new(tracee.host_tid, job, space, self.clock.monotonic)?;
        process.lineage = self.processes[&pid].lineage.for_child(pid);
        process.has_mapped_file = has_mapped_file;
        process.has_counters = self.processes[&pid].has_counters;
        process.breakpoints.clone_from(&self.processes[&pid].breakpoints);
        process.sync_sites.clone_from(&self.processes[&pid].sync_sites);
        process.exhausted_by.clone_from(&self.processes[&pid].exhausted_by);
        process.vfork_parent = is_vfork.then_some(tid);
        self.processes.insert(child, process);
        self.add_thread(child, child, tracee, affinity);
        if !is_vfork {
            return Ok(self.inject_delay(tid, Site::AfterSyscall(last_syscall)));
        }
        self.thread_mut(tid).suspension = Some(Suspension::Vfork);
        Ok(Flow::EndTurn)
    }

    fn release_vfork_parent(&mut self, pid: Tid) {
        // The parent's thread id may now belong to a different thread, if another thread of the
        // parent's process has called `execve`.
        if let Some(parent) = self.process_mut(pid).vfork_parent.take()
            && let Some(thread) = self.threads.get_mut(&parent)
            && thread.suspension == Some(Suspension::Vfork)
        {
            thread.suspension = None;
            self.scheduler.enqueue(parent);
        }
    }

    /// Handles a successful `execve`, which ends all other threads of the process. Returns the
    /// calling thread's new id, which is the process id.
    pub(super) fn handle_exec(&mut self, tid: Tid) -> Result<Tid, Failure> {
        self.log_outcome(tid, 0);
        let (pid, space) = (self.threads[&tid].pid, self.new_address_space());
        let affinity = self.affinity(tid);
        self.process_mut(pid).has_mapped_file = false;
        self.process_mut(pid).go_monitor = None;
        std::mem::take(&mut self.thread_mut(tid).closing).apply(self, pid);
        for old in std::mem::take(&mut self.process_mut(pid).threads) {
            self.remove_thread(old);
        }
        let process = self.process_mut(pid);
        process.files.clear();
        // End `EMFILE` faults: a new program has few descriptors, and its loader needs free ones.
        process.exhausted_by.clear();
        process.threads.insert(pid);
        process.address_space = space;
        let tracee = Tracee::new(process.host_pid);
        self.threads.insert(pid, Thread::new(tracee, pid, affinity));
        self.write_cpu_to_clock_page(pid);
        self.timers.0.retain(|key, _| !matches!(key, TimerKey::Posix(owner, _) if *owner == pid));
        self.handle_closed_descriptors();
        self.release_vfork_parent(pid);
        self.prepare_program(pid)?;
        Ok(pid)
    }

    /// Redirects a newly executed program's sources of time and randomness to the tracer: the vDSO,
    /// `AT_RANDOM` and the processor's instructions for them.
    fn prepare_program(&mut self, pid: Tid) -> Result<(), Failure> {
        let (shared, random) = (self.shared.clone(), self.random.bytes(16));
        let (mut executed, is_recorded) = (None, shared.records_files() || self.records_reads());
        self.thread_mut(pid).tracee.run_before_first_instruction(|tracee, registers| {
            let auxiliary = AuxiliaryVector::read(tracee, registers)?;
            if let Some(address) = auxiliary.value(libc::AT_RANDOM) {
                tracee.write_array(Ptr::new(address), &random)?;
            }
            for (key, value) in cpu_model::auxiliary_values() {
                if let Some(entry) = auxiliary.entry(key) {
                    tracee.write(entry.at(1), &value)?;
                }
            }
            if is_recorded && let Some(name) = auxiliary.value(libc::AT_EXECFN) {
                executed = Some(tracee.read_string(Ptr::new(name))?);
            }
            cpu_model::apply(tracee)?;
            let Some(vdso) = auxiliary.value(libc::AT_SYSINFO_EHDR) else {
                return Ok(());
            };
            let clock = match map_clock_file(tracee) {
                // After a `chroot`, the program cannot open the file that holds the virtual clock.
                // Hide the vDSO, so that the program reads the time with syscalls.
                Err(Failure::Errno(_)) => return hide_vdso(tracee, &auxiliary),
                other => other?,
            };
            let Some(patches) = shared.vdso.patches(vdso, clock) else {
                return hide_vdso(tracee, &auxiliary);
            };
            for (address, code) in patches {
                tracee.write_code(address, &code)?;
            }
            Ok(())
        })?;
        if let Some(name) = executed {
            self.record_executable(pid, &name);
        }
        self.set_breakpoints(pid, &(0..u64::MAX))?;
        self.arm_spin_hints(pid, &(0..u64::MAX))?;
        let process = self.process_mut(pid);
        process.tracebacks = Tracebacks::default();
        process.lineage.record_exec(process.host_pid)?;
        self.expect_go_sdk(pid);
        self.detect_counters(pid);
        self.restore_sdk_variables(pid)
    }

    /// Inspects the descriptors and counters of a process that is about to exit or to be killed.
    pub(crate) fn prepare_exit(&mut self, pid: Tid) {
        self.process_mut(pid).closing = Closing::of(self, pid, |_| true);
        // `PR_SET_PDEATHSIG` may kill the children too, so record the open files while they live.
        if self.processes.values().any(|process| process.lineage.parent == Some(pid)) {
            self.held_files = crate::syscall::HeldFile::list(self);
        }
        if pid == PROCESS_ONE {
            self.read_all_counters();
        } else {
            self.read_counters_before_exit(pid);
        }
    }

    /// Lets the kernel execute a syscall that ends a thread or its process.
    pub(super) fn exit(&mut self, tid: Tid, call: Call, ends_process: bool) -> Result<(), Failure> {
        if ends_process {
            self.record_exit_code(tid, call.arguments[0] as u8);
        }
        let Thread { ref mut tracee, pid, .. } = *self.thread_mut(tid);
        if tracee.is_at_entry() {
            tracee.resume(0, false)?;
        } else {
            tracee.execute_raw(call)?;
        }
        if ends_process {
            return Err(Failure::Gone(None));
        }
        reap(tracee.host_tid);
        self.remove_thread(tid);
        let threads = &mut self.process_mut(pid).threads;
        threads.remove(&tid);
        if threads.len() == 1
            && self.thread_mut(pid).suspension.take_if(|it| *it == Suspension::Exited).is_some()
        {
            self.scheduler.enqueue(pid);
        }
        crate::syscall::wake_after_exit(self);
        Ok(())
    }

    fn remove_thread(&mut self, tid: Tid) {
        let wait = self.scheduler.remove(tid);
        self.watch.remove(wait);
        self.threads.remove(&tid);
    }

    /// Reaps an exiting process and removes it from the node. Returns its job and its wait status.
    pub(super) fn remove_process(&mut self, pid: Tid) -> (JobId, Option<i32>) {
        self.release_vfork_parent(pid);
        let process = self.processes.remove(&pid).expect("a process is removed once");
        let status = if pid == PROCESS_ONE { reap_namespace(process.host_pid) } else { None };
        for tid in process.threads {
            if tid != pid {
                reap(self.threads[&tid].tracee.host_tid);
            }
            self.remove_thread(tid);
        }
        self.timers.0.retain(|key, _| match key {
            TimerKey::Interval(owner, _) | TimerKey::Posix(owner, _) => *owner != pid,
            TimerKey::Descriptor(_) => true,
        });
        (process.job, status.or_else(|| reap(process.host_pid)))
    }

    /// Handles the exit of a process. `status` is the wait status of one of its threads, if the
    /// caller has already reaped that thread.
    pub(super) fn reap_process(&mut self, pid: Tid, status: Option<i32>) -> Result<(), Error> {
        if self.is_container_program(pid) {
            return self.stop_container(pid, status);
        }
        let lineage = std::mem::take(&mut self.process_mut(pid).lineage);
        let lifetime = self.clock.monotonic.saturating_sub(self.processes[&pid].started);
        let closing = std::mem::take(&mut self.process_mut(pid).closing);
        if self.processes[&pid].has_mapped_file {
            self.storage.observe_stores();
        }
        let (job, reported) = self.remove_process(pid);
        self.record_zombie(pid, lineage.parent);
        crate::syscall::close_after_exit(self, pid, closing);
        self.handle_closed_descriptors();
        self.poll_kernel();
        for key in [WaitKey::Child, WaitKey::Ipc, WaitKey::Activity] {
            self.scheduler.wake(key);
        }
        crate::syscall::wake_after_exit(self);
        let status = reported.or(status).unwrap_or(libc::SIGKILL);
        self.record_exit(job, pid, lineage, status, lifetime);
        self.update_job(job, pid, status)?;
        self.release_job(job);
        self.check_all_signals()
    }
}

/// The keys and values that follow the arguments and the environment on a new program's stack.
struct AuxiliaryVector {
    start: Ptr<u64>,
    entries: Vec<[u64; 2]>,
}

impl AuxiliaryVector {
    fn read(tracee: &Tracee, registers: &Registers) -> Result<AuxiliaryVector, Failure> {
        let stack = Ptr::<u64>::new(registers.stack_pointer());
        let mut index = tracee.read(stack)? as usize + 2;
        while tracee.read(stack.at(index))? != 0 {
            index += 1;
        }
        let (start, mut entries) = (stack.at(index + 1), Vec::new());
        loop {
            match tracee.read(Ptr::<[u64; 2]>::new(start.raw()).at(entries.len()))? {
                [libc::AT_NULL, _] => return Ok(AuxiliaryVector { start, entries }),
                entry => entries.push(entry),
            }
        }
    }

    fn entry(&self, key: u64) -> Option<Ptr<u64>> {
        Some(self.start.at(2 * self.entries.iter().position(|entry| entry[0] == key)?))
    }

    fn value(&self, key: u64) -> Option<u64> {
        Some(self.entries.iter().find(|entry| entry[0] == key)?[1])
    }
}

fn hide_vdso(tracee: &Tracee, auxiliary: &AuxiliaryVector) -> Result<(), Failure> {
    let entry = auxiliary.entry(libc::AT_SYSINFO_EHDR);
    entry.map_or(Ok(()), |entry| tracee.write(entry, &libc::AT_IGNORE))
}

pub(crate) fn map_clock_file(tracee: &mut Tracee) -> Result<u64, Failure> {
    let path = tracee.scratch();
    tracee.write_array(path, format!("{CLOCK_PATH}\0").as_bytes())?;
    let fd = tracee.open(path, libc::O_RDWR)? as u64;
    let access = (libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC) as u64;
    let arguments = [0, ClockPage::FILE_SIZE, access, libc::MAP_SHARED as u64, fd, 0];
    let address = tracee.execute(libc::SYS_mmap, &arguments);
    tracee.execute(libc::SYS_close, &[fd])?;
    Ok(address? as u64)
}
