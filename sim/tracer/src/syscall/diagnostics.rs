//! Captures the reports of runtimes and sanitizers that a program sends somewhere other than its
//! command's output.

use super::{Context, Fd};
use crate::ipc::{JobId, Stream};
use crate::node::File;
use crate::node::sdk_detection::find;
use crate::ptrace::Buffers;
use crate::snapshot::Keys;
use crate::storage::FileKey;
use std::collections::BTreeSet;

const STDOUT: Fd = Fd(1);
pub(super) const STDERR: Fd = Fd(2);
/// Only this many bytes of a write are examined, because reports are written in small pieces.
const WRITE_SIZE_MAX: usize = 1 << 14;

/// The destinations of sanitizers' reports, apart from standard error.
#[derive(Debug, Default)]
pub(crate) struct ReportFiles {
    files: BTreeSet<FileKey>,
    /// The commands in which a sanitizer is configured to use standard output.
    stdout_jobs: BTreeSet<JobId>,
}

impl ReportFiles {
    /// Notes whether an environment variable of a new program sends sanitizer reports to stdout.
    pub(crate) fn declare(&mut self, job: JobId, variable: &[u8]) {
        if find(variable, b"log_path=stdout").is_some() {
            self.stdout_jobs.insert(job);
        }
    }
}

/// Treats a new file as a report file if its name contains `.PID`. Sanitizers and Go's race
/// detector append that to `log_path`, an option that can also be compiled into a program.
pub(super) fn on_create(cx: &mut Context<'_>, path: &[u8], file: FileKey) {
    let pid = cx.pid.0.to_string();
    if path.split(|byte| *byte == b'.').skip(1).any(|part| part == pid.as_bytes()) {
        cx.node.report_files.files.insert(file);
    }
}

pub(super) fn capture_write(cx: &mut Context<'_>, fd: Fd, file: File, buffers: &Buffers) {
    let (job, reports) = (cx.node.job_of(cx.pid), &cx.node.report_files);
    let is_stream = fd == STDERR || fd == STDOUT && reports.stdout_jobs.contains(&job);
    let is_log_file = matches!(file, File::Regular(file)
        if reports.files.contains(&FileKey { device: file.device, inode: file.inode }));
    let is_hidden = (is_stream || is_log_file) && !matches!(file, File::Output(..));
    let may_be_traceback = fd == STDERR && cx.tid == cx.pid;
    if cx.progress.has_blocked || !is_hidden && !may_be_traceback {
        return;
    }
    // Ignore a bad address here, because the write itself reports it.
    let mut bytes = cx.tracee.gather(buffers, 0, WRITE_SIZE_MAX).unwrap_or_default();
    if may_be_traceback {
        cx.node.observe_main_thread_stderr(cx.pid, &bytes);
    }
    if is_hidden && !bytes.contains(&0) {
        if bytes.len() < buffers.len() {
            bytes.push(b'\n');
        }
        cx.node.add_output(job, Stream::Redirected, bytes);
    }
}

impl ReportFiles {
    pub(crate) fn copy(&self, keys: &Keys) -> ReportFiles {
        ReportFiles { files: keys.set(&self.files), stdout_jobs: self.stdout_jobs.clone() }
    }
}
