//! Dumps one stopped process: its stacks, its core, and any of its binaries that the host lacks.

use super::core_file::{self, CoreProcess};
use super::{Writer, files};
use crate::ipc::{Core, ProcessDump, Runtime, Stack};
use crate::ptrace::Tracee;
use crate::stack::{Mapping, ProcessCode, read_mappings};
use procfs_core::FromRead;
use procfs_core::process::Status;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

pub(super) struct StoppedThread {
    /// The thread's id on its node.
    pub(super) tid: i32,
    pub(super) name: String,
    pub(super) tracee: Tracee,
}

/// Dumps the process of the thread `host_tid` into `directory`, with that thread listed first. All
/// threads must be in a ptrace-stop. `signal` is the signal that `host_tid` received, or 0.
pub(crate) fn dump_process(
    writer: &mut Writer,
    directory: &Path,
    host_tid: i32,
    signal: i32,
) -> io::Result<ProcessDump> {
    let status = Status::from_file(format!("/proc/{host_tid}/status")).map_err(io::Error::other)?;
    let pid = status.nstgid.and_then(|mut ids| ids.pop()).unwrap_or_default();
    let arguments = fs::read(format!("/proc/{host_tid}/cmdline"))?;
    let arguments = String::from_utf8_lossy(&arguments).replace(['\0', '\n'], " ");
    let process = CoreProcess {
        host_tid,
        pid,
        signal,
        arguments: arguments.trim_end(),
        threads: list_threads(host_tid)?,
        mappings: read_mappings(host_tid),
    };
    let (path, mut core) = (directory.join(format!("core.{pid}")), None);
    if writer.write_file(&path, &mut |file, writer| core_file::write(&process, file, writer))? {
        core = Some(copy_binaries(writer, path, &directory.join(format!("bin.{pid}")), &process)?);
    }
    let code = ProcessCode::read(host_tid);
    let stack = |StoppedThread { tid, name, tracee }: &StoppedThread| Stack {
        owner: format!("thread {tid} ({name})"),
        frames: code.stack_of(tracee),
    };
    let mut stacks: Vec<Stack> = process.threads.iter().map(stack).collect();
    stacks.extend(code.goroutine_stacks(&Tracee::new(host_tid)));
    let runtime = if code.has_go() { Runtime::Go } else { find_runtime(&process.mappings) };
    Ok(ProcessDump { pid, arguments: process.arguments.into(), exit: None, runtime, stacks, core })
}

fn list_threads(host_tid: i32) -> io::Result<Vec<StoppedThread>> {
    let mut threads = Vec::new();
    for entry in fs::read_dir(format!("/proc/{host_tid}/task"))? {
        let status = Status::from_file(entry?.path().join("status")).map_err(io::Error::other)?;
        let (tracee, tid) = (Tracee::new(status.pid), status.nspid.and_then(|mut ids| ids.pop()));
        // Skip a thread group leader that has exited. It is still listed, but has no registers.
        if tracee.registers().is_ok() {
            let thread = StoppedThread { tid: tid.unwrap_or_default(), name: status.name, tracee };
            threads.insert(if status.pid == host_tid { 0 } else { threads.len() }, thread);
        }
    }
    Ok(threads)
}

fn find_runtime(mappings: &[Mapping]) -> Runtime {
    let has = |prefix: &str| {
        let files = mappings.iter().filter(|mapping| mapping.is_executable);
        files.filter_map(|it| it.path.rsplit('/').next()).any(|name| name.starts_with(prefix))
    };
    if has("libjvm.so") {
        Runtime::Jvm
    } else if has("python") || has("libpython") {
        Runtime::Python
    } else {
        Runtime::Native
    }
}

/// Copies the executable and the libraries that the host does not have at the same path.
fn copy_binaries(
    writer: &mut Writer,
    core: PathBuf,
    directory: &Path,
    CoreProcess { host_tid, mappings, .. }: &CoreProcess<'_>,
) -> io::Result<Core> {
    let mut copied = Vec::new();
    let mut copy = |source: String, path: &Path| -> io::Result<Option<PathBuf>> {
        let id = |path: &Path| fs::metadata(path).ok().map(|file| (file.dev(), file.ino()));
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let target = directory.join(name.trim_end_matches(" (deleted)"));
        if id(source.as_ref()).is_none_or(|it| Some(it) == id(path)) || copied.contains(&target) {
            return Ok(None);
        }
        copied.push(target.clone());
        Ok(files::copy_file(writer, source.as_ref(), &target)?.then_some(target))
    };
    let link = format!("/proc/{host_tid}/exe");
    let path = fs::read_link(&link)?;
    let executable = copy(link, &path)?.unwrap_or(path);
    let mut libraries = None;
    for Mapping { path, .. } in mappings.iter().filter(|it| it.is_executable && it.has_file()) {
        if copy(format!("/proc/{host_tid}/root{path}"), path.as_ref())?.is_some() {
            libraries = Some(directory.to_owned());
        }
    }
    Ok(Core { path: core, executable, libraries })
}
