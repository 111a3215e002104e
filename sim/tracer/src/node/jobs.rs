//! Starts and ends jobs, and handles their standard streams. A job is a command together with all
//! processes that descend from it.

use super::descriptors::{File, READABLE};
use super::process::{Tid, read_status};
use super::signals::blocked_signals;
use super::watch::{Watch, WatchToken};
use super::{Node, PROCESS_ONE};
use crate::error::{During, Error};
use crate::ipc::{Command, ExitStatus, JobId, Output, Stream};
use crate::ptrace::{Address, SignalSet};
use crate::snapshot::{Copied, Files};
use crate::storage::{FileKey, OpenFile};
use crate::syscall::log::signal_name;
use std::collections::{BTreeSet, VecDeque};
use std::os::fd::OwnedFd;

#[derive(Debug)]
pub(super) struct Job {
    first: Tid,
    /// The wait status of the job's first process, once that has exited.
    status: Option<i32>,
    has_ended: bool,
    /// The processes that were sent `stop_signal`, or `None` if the job is not being terminated.
    terminated: Option<BTreeSet<Tid>>,
    stop_signal: i32,
    ends_with_first_process: bool,
    stops_as_container: bool,
    is_init: bool,
    stdin: Option<OwnedFd>,
    /// Bytes for standard input that do not fit into the pipe yet.
    unwritten: VecDeque<u8>,
    closes_stdin: bool,
    /// The pipes of standard output and error. `write` on them is emulated, so they carry only data
    /// from `splice` and similar syscalls.
    outputs: [(Stream, OwnedFd); 2],
}

impl Job {
    pub(super) fn copy(&self, files: &mut Files, watch: &Watch) -> Copied<Job> {
        let [(first, stdout), (second, stderr)] = &self.outputs;
        let outputs = [(*first, files.copy(stdout)?), (*second, files.copy(stderr)?)];
        outputs.iter().try_for_each(|(_, pipe)| watch.add(pipe, WatchToken::Output, READABLE))?;
        Ok(Job {
            terminated: self.terminated.clone(),
            stdin: self.stdin.as_ref().map(|pipe| files.copy(pipe)).transpose()?,
            unwritten: self.unwritten.clone(),
            outputs,
            ..*self
        })
    }
}

/// Decodes a wait status.
pub(super) fn exit_status(status: i32) -> ExitStatus {
    if libc::WIFEXITED(status) {
        ExitStatus::Code(libc::WEXITSTATUS(status) as u8)
    } else {
        ExitStatus::Signal(signal_name(libc::WTERMSIG(status)))
    }
}

impl Node {
    pub(super) fn spawn(&mut self, id: JobId, command: &Command) -> Result<(), Error> {
        if self.sandbox.is_some() {
            self.prepare_container(command)?;
        }
        let sandbox = self.sandbox.as_ref().ok_or("the node is down").during("start a command")?;
        let starts_container = self.starts_container(command);
        let spawned = match sandbox.spawn(command, starts_container && command.is_init) {
            Err(Error::Exec { .. }) if command.may_be_missing => {
                self.response.exits.push((id, ExitStatus::Code(127)));
                return Ok(());
            }
            result => result?,
        };
        self.sdk_files.add_command(command);
        if command.is_program && self.may_restart() {
            // When Docker restarts a container's program, the program gets a new network namespace.
            self.network.forget_closed_connections();
        }
        self.failed.program = command.is_program.then_some(id).or(self.failed.program);
        let outputs = [(Stream::Stdout, spawned.stdout), (Stream::Stderr, spawned.stderr)];
        for (stream, pipe) in &outputs {
            let stat = rustix::fs::fstat(pipe).during("inspect a pipe")?;
            self.descriptions.known.insert((stat.st_dev, stat.st_ino), File::Output(id, *stream));
            self.watch.add(pipe, WatchToken::Output, READABLE)?;
        }
        let job = Job {
            first: self.add_first_process(spawned.pid, id)?,
            status: None,
            has_ended: false,
            terminated: None,
            stop_signal: command.stop_signal.unwrap_or(libc::SIGTERM),
            ends_with_first_process: command.ends_with_first_process,
            stops_as_container: command.stops_as_container,
            is_init: command.is_init,
            stdin: spawned.stdin,
            unwritten: VecDeque::new(),
            closes_stdin: false,
            outputs,
        };
        if starts_container {
            self.container.program = Some(job.first);
        }
        self.jobs.insert(id, job);
        Ok(())
    }

    /// If init is a container's process 1, redirects `/proc/1/fd/1` and `/proc/1/fd/2` to the
    /// program's descriptors, which Docker's init shares. Returns the new path.
    pub(crate) fn redirect_init_output(&self, file: &OpenFile) -> Option<String> {
        if self.boot.container.is_none() || file.file_type() != rustix::fs::FileType::Fifo {
            return None;
        }
        let init = self.sandbox.as_ref()?.init_pid();
        let stat = |fd| rustix::fs::stat(format!("/proc/{init}/fd/{fd}"));
        let fd = (1..=2).find(|fd| stat(*fd).is_ok_and(|it| FileKey::of(&it) == file.key()))?;
        Some(format!("/proc/{}/fd/{fd}", self.jobs.get(&self.failed.program?)?.first.0))
    }

    pub(super) fn write_stdin(&mut self, job: JobId, bytes: &[u8]) {
        if let Some(job) = self.jobs.get_mut(&job) {
            job.unwritten.extend(bytes);
        }
        self.flush_stdin();
    }

    pub(super) fn close_stdin(&mut self, job: JobId) {
        if let Some(job) = self.jobs.get_mut(&job) {
            job.closes_stdin = true;
        }
        self.flush_stdin();
    }

    pub(super) fn flush_stdin(&mut self) {
        for Job { stdin, unwritten, closes_stdin, .. } in self.jobs.values_mut() {
            while let Some(pipe) = stdin.as_ref().filter(|_| !unwritten.is_empty()) {
                match rustix::io::write(pipe, unwritten.make_contiguous()) {
                    Ok(count) => drop(unwritten.drain(..count)),
                    Err(rustix::io::Errno::AGAIN) => break,
                    Err(_) => unwritten.clear(),
                }
            }
            if *closes_stdin && unwritten.is_empty() {
                *stdin = None;
            }
        }
    }

    pub(crate) fn add_output(&mut self, job: JobId, stream: Stream, bytes: Vec<u8>) {
        match self.response.output.last_mut() {
            Some(last) if (last.job, last.stream) == (job, stream) => last.bytes.extend(bytes),
            _ => self.response.output.push(Output { job, stream, bytes }),
        }
    }

    pub(crate) fn read_output_pipes(&mut self) {
        let (mut buffer, mut chunks) = (vec![0; 1 << 16], Vec::new());
        for (id, job) in &self.jobs {
            for (stream, pipe) in &job.outputs {
                while let Ok(count @ 1..) = rustix::io::read(pipe, &mut buffer) {
                    chunks.push((*id, *stream, buffer[..count].to_vec()));
                }
            }
        }
        chunks.into_iter().for_each(|(job, stream, bytes)| self.add_output(job, stream, bytes));
    }

    /// Sends the job's stop signal to its first process and, unless the job is a container, to any
    /// orphans. No process gets it twice.
    pub(super) fn terminate(&mut self, id: JobId) -> Result<(), Error> {
        let (Some(job), Some(sandbox)) = (self.jobs.get_mut(&id), &self.sandbox) else {
            return Ok(());
        };
        if job.stop_signal == libc::SIGKILL || job.stops_as_container && job.status.is_some() {
            // Without this, each exit would begin to kill the remaining processes again.
            job.terminated = None;
            return self.kill_job(id);
        }
        let terminated = job.terminated.get_or_insert_default();
        let process_one = self.processes.get(&PROCESS_ONE).map(|process| process.host_pid);
        for (pid, process) in self.processes.iter().filter(|(_, process)| process.job == id) {
            let status = read_status(process.host_pid)?;
            // A blocked signal stays pending even for process 1, which may be in `sigwait`.
            let mask = self.scheduler.wait_of(*pid).map_or(Address::NULL, |wait| wait.mask);
            let blocked = || blocked_signals(&self.threads[pid].tracee, mask).unwrap_or_default();
            let is_wanted = || SignalSet(status.sigcgt | blocked().0).contains(job.stop_signal);
            let is_target = if job.stops_as_container {
                *pid == job.first && (!job.is_init || is_wanted())
            } else {
                status.ppid == sandbox.init_pid() || Some(status.ppid) == process_one
            };
            if is_target && terminated.insert(*pid) {
                self.threads[pid].tracee.raise(job.stop_signal);
            }
        }
        self.check_all_signals()
    }

    /// Returns true if `signal` is the stop signal of a program that only stops like process 1, as
    /// it does without [`starts_like_docker`](crate::ipc::Container::starts_like_docker).
    pub(super) fn is_stop_of_init(&self, pid: Tid, signal: i32) -> bool {
        self.jobs.get(&self.processes[&pid].job).is_some_and(|job| {
            job.stops_as_container
                && job.is_init
                && job.terminated.is_some()
                && (job.first, job.stop_signal) == (pid, signal)
        })
    }

    /// Kills all processes of a job. SIGKILL acts even on a stopped tracee, so each process is
    /// reaped before the next is killed. Otherwise the host would decide the order of the exits.
    fn kill_job(&mut self, id: JobId) -> Result<(), Error> {
        while let Some((&pid, _)) = self.processes.iter().find(|(_, process)| process.job == id) {
            self.prepare_exit(pid);
            self.threads[&pid].tracee.raise(libc::SIGKILL);
            self.reap_process(pid, None)?;
        }
        Ok(())
    }

    /// Records the wait status of a process that has exited. If that exit ends the process's job,
    /// reports the job's end to the simulator.
    pub(super) fn update_job(&mut self, id: JobId, pid: Tid, status: i32) -> Result<(), Error> {
        let Some(job) = self.jobs.get_mut(&id).filter(|job| !job.has_ended) else { return Ok(()) };
        if pid == job.first {
            job.status.get_or_insert(status);
        }
        let Some(status) = job.status else { return Ok(()) };
        if self.processes.values().any(|process| process.job == id) {
            if job.terminated.is_some() {
                return self.terminate(id);
            } else if status == 0 && !job.ends_with_first_process {
                // The first process has daemonized, so the job continues.
                return Ok(());
            }
        }
        job.has_ended = true;
        self.response.exits.push((id, exit_status(status)));
        Ok(())
    }

    pub(super) fn is_first_process(&self, id: JobId, pid: Tid) -> bool {
        self.jobs.get(&id).is_some_and(|job| job.first == pid && job.status.is_none())
    }

    /// Closes the pipes of a job that has ended and has no process left.
    pub(super) fn release_job(&mut self, id: JobId) {
        if self.jobs.get(&id).is_some_and(|job| job.has_ended)
            && self.processes.values().all(|process| process.job != id)
        {
            self.read_output_pipes();
            self.jobs.remove(&id);
        }
    }

    /// Reports the end of the jobs that [`Node::kill_processes`] has killed.
    pub(super) fn end_jobs(&mut self) {
        self.read_output_pipes();
        for (id, _) in self.jobs.iter().filter(|(_, job)| !job.has_ended) {
            self.response.exits.push((*id, exit_status(libc::SIGKILL)));
        }
    }

    /// Kills all processes of the node, and closes their open files.
    pub(crate) fn kill(&mut self) {
        if self.sandbox.is_none() {
            return;
        }
        self.read_all_counters();
        self.kill_processes();
        self.close_files();
        if !self.may_restart() {
            self.storage.forget_image();
        }
    }

    /// Ends the sandbox and all of its processes, without reporting their exits.
    pub(super) fn kill_processes(&mut self) {
        let Some(sandbox) = self.sandbox.take() else { return };
        sandbox.kill();
        self.excuse_starting_sdks();
        while let Some(pid) = self.processes.keys().next().copied() {
            self.remove_process(pid);
        }
        self.debug_assert_idle();
        sandbox.wait();
        self.zombies.clear();
    }

    /// Closes the files, sockets and pipes that [`Node::kill_processes`] has left open.
    pub(super) fn close_files(&mut self) {
        self.storage.on_kill();
        self.polls_shared_mounts = false;
        while let Some(id) = self.descriptions.all.keys().next().copied() {
            self.release_description(id);
        }
        self.descriptions = Default::default();
        self.jobs.clear();
        self.fifo_writers.clear();
        self.open_mappings.clear();
        (self.unix_backlogs, self.last_segment) = Default::default();
        self.held_files.clear();
        (self.clock_page, self.has_rare_setting) = (None, false);
        (self.shares_descriptor_tables, self.has_signal_driven_io) = (false, false);
    }
}
