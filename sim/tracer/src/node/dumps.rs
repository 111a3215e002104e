//! Dumps a node, and keeps the stack and the core of a process that is about to fail.

use super::Node;
use super::process::{Suspension, Tid};
use super::signals::Dispositions;
use crate::disk::InodeId;
use crate::dump::{Writer, copy_tree, dump_process, write_image};
use crate::error::Error;
use crate::ipc::{Clock, Crash, ExitStatus, JobId, NodeDump, ProcessDump, Stack};
use crate::stack::ProcessCode;
use crate::syscall::log::signal_name;
use libc::{SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGSYS, SIGTRAP};
use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};

/// The signals that count as a crash in any process that they kill.
const CRASH_SIGNALS: [i32; 7] = [SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGSYS, SIGTRAP];
/// The signals that are a failure in a server, but may be routine in a script.
const SERVER_SIGNALS: [i32; 4] = [libc::SIGPIPE, libc::SIGQUIT, libc::SIGXCPU, libc::SIGXFSZ];
/// How many cores of failed processes a node keeps. One is not enough: a server's wrapper may fail
/// after the server, and would evict the server's core.
const FAILED_MAX: usize = 3;

#[derive(Default)]
pub(super) struct FailedProcesses {
    /// The latest job whose command has [`is_program`](crate::ipc::Command::is_program) set.
    pub(super) program: Option<JobId>,
    latest: VecDeque<FailedProcess>,
    count: u64,
}

impl FailedProcesses {
    /// Returns a copy for a snapshot, or `None` if the node has kept the core of a failed process.
    pub(super) fn copy(&self) -> Option<FailedProcesses> {
        self.latest.is_empty().then(|| FailedProcesses { latest: VecDeque::new(), ..*self })
    }
}

struct FailedProcess {
    /// The core's directory. This relative path is the same in the scratch directory and the dump.
    directory: PathBuf,
    dump: Option<ProcessDump>,
    omissions: Vec<String>,
}

impl Node {
    /// Records a crash if a thread is about to receive a fatal signal that counts as a failure.
    pub(super) fn record_fatal_signal(&mut self, tid: Tid, signal: i32) -> Result<(), Error> {
        let thread = &self.threads[&tid];
        let is_failure = CRASH_SIGNALS.contains(&signal)
            || SERVER_SIGNALS.contains(&signal) && self.may_be_server(thread.pid);
        if is_failure && Dispositions::read(&thread.tracee)?.is_fatal(signal) {
            self.response.crash = Some(Crash {
                name: self.processes[&thread.pid].lineage.name.clone(),
                signal: signal_name(signal),
                at: self.run_time,
                stack: crate::stack::stack_of(&thread.tracee),
            });
            self.keep_core(tid, ExitStatus::Signal(signal_name(signal)), signal);
        }
        Ok(())
    }

    /// Keeps the core of a server that is about to exit with an error, as Go does after a panic.
    pub(super) fn record_exit_code(&mut self, tid: Tid, code: u8) {
        let cores = self.shared.settings.cores.as_ref();
        if code != 0
            && cores.is_some_and(|cores| cores.includes_failed_exits)
            && self.may_be_server(self.threads[&tid].pid)
        {
            self.keep_core(tid, ExitStatus::Code(code), 0);
        }
    }

    fn may_be_server(&self, pid: Tid) -> bool {
        let process = &self.processes[&pid];
        let has_port = !process.lineage.sockets.is_empty();
        (self.failed.program == Some(process.job) || self.boot.working_dir.is_some())
            && (process.lineage.is_main || has_port || process.threads.len() > 1)
    }

    /// Writes a core to the tracer's scratch directory. An error must not affect the run.
    fn keep_core(&mut self, tid: Tid, status: ExitStatus, signal: i32) {
        let Some(cores) = &self.shared.settings.cores else { return };
        let scratch = self.shared.host.scratch().join("cores");
        if self.failed.latest.len() == FAILED_MAX
            && let Some(oldest) = self.failed.latest.pop_front()
        {
            let _ = std::fs::remove_dir_all(scratch.join(oldest.directory));
        }
        self.failed.count += 1;
        let directory = Path::new(&self.boot.name).join(format!("exit-{}", self.failed.count));
        let mut writer = Writer::new(scratch, cores.size_limit);
        let host_tid = self.threads[&tid].tracee.host_tid;
        let result = dump_process(&mut writer, &directory, host_tid, signal);
        let mut omissions = writer.take_omissions();
        omissions.extend(result.as_ref().err().map(|it| format!("{}: {it}", directory.display())));
        let exit = Some((status, self.run_time));
        let dump = result.ok().map(|dump| ProcessDump { exit, ..dump });
        self.failed.latest.push_back(FailedProcess { directory, dump, omissions });
    }

    /// Returns the stacks of all threads and goroutines.
    pub(super) fn stacks(&self) -> Vec<Stack> {
        let mut stacks = Vec::new();
        for (pid, process) in &self.processes {
            let code = ProcessCode::read(process.host_pid);
            for tid in &process.threads {
                let owner = format!("thread {} ({})", tid.0, self.thread_name(*tid));
                stacks.push(Stack { owner, frames: code.stack_of(&self.threads[tid].tracee) });
            }
            stacks.extend(code.goroutine_stacks(&self.threads[pid].tracee));
        }
        stacks
    }

    /// Writes the node's cores and files. The paths in the result are relative to the dump.
    pub(crate) fn dump(
        &self,
        writer: &mut Writer,
        clock: Clock,
        only_exits: bool,
    ) -> io::Result<NodeDump> {
        let (mut dump, directory) = (NodeDump::default(), Path::new(&self.boot.name));
        let skipped = if only_exits { self.failed.latest.len().saturating_sub(1) } else { 0 };
        for failed in self.failed.latest.iter().skip(skipped) {
            dump.omissions.extend_from_slice(&failed.omissions);
            let Some(mut process) = failed.dump.clone() else { continue };
            let source = self.shared.host.scratch().join("cores").join(&failed.directory);
            copy_tree(writer, &source, &failed.directory)?;
            process.core.take_if(|core| !writer.has(&core.path));
            dump.processes.push(process);
        }
        if !only_exits {
            for process in self.processes.values() {
                let mut threads = process.threads.iter().map(|tid| &self.threads[tid]);
                if let Some(live) = threads.find(|it| it.suspension != Some(Suspension::Exited)) {
                    dump.processes.push(dump_process(writer, directory, live.tracee.host_tid, 0)?);
                }
            }
            self.dump_files(writer, clock, &mut dump)?;
        }
        dump.omissions.extend(writer.take_omissions());
        Ok(dump)
    }

    fn dump_files(&self, writer: &mut Writer, clock: Clock, dump: &mut NodeDump) -> io::Result<()> {
        if self.is_wiped {
            dump.omissions.push("its files: the disk has been wiped".to_string());
            return Ok(());
        }
        let directory = Path::new(&self.boot.name);
        let files = dump.files.insert(directory.join("files"));
        copy_tree(writer, self.volumes.disk(), files)?;
        copy_tree(writer, &self.volumes.memory().join("run"), &files.join("run"))?;
        copy_tree(writer, &self.volumes.memory().join("shm"), &files.join("dev/shm"))?;
        if let Some(changes) = self.volumes.image_changes() {
            copy_tree(writer, &changes, &directory.join("root"))?;
        }
        for (target, changes) in self.volumes.mount_changes() {
            // Flatten the name. Otherwise a symlink in an outer mount could lead out of the dump.
            let name = target.to_string_lossy().replace('%', "%25").replace('/', "%2F");
            copy_tree(writer, &changes, &directory.join("mounts").join(name))?;
        }
        let disk = self.storage.disk_after_power_loss(clock).map_err(io::Error::other)?;
        write_image(
            writer,
            disk.image(),
            InodeId::ROOT,
            dump.durable_files.insert(directory.join("durable")),
        )
    }
}
