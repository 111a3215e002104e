//! Detects the last `close` of an open file description. It makes ext4 write a file that was
//! truncated to zero, and frees a file from `O_TMPFILE` that has no name.

use super::key_of;
use super::mapping::is_mapped;
use crate::node::{File, Node, Tid};
use crate::ptrace::Failure;
use crate::storage::{FileKey, OpenFile};
use crate::syscall::{Context, Fd};
use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};
use std::os::fd::OwnedFd;

pub(in crate::syscall) fn before_close(cx: &mut Context<'_>, fd: Fd) -> Result<(), Failure> {
    if !cx.node.storage.awaits_any_close() {
        return Ok(());
    }
    let Ok(Ok(file)) = cx.copy(fd).map(OpenFile::new) else { return Ok(()) };
    if !cx.node.storage.awaits_close(file.key()) || fcntl_getfl(&file.fd)?.contains(OFlags::PATH) {
        return Ok(());
    }
    // A file without a name exists until all of its open file descriptions are closed.
    let (closing, is_unnamed) = ((cx.pid, fd), file.stat.st_nlink == 0);
    let keeps_open = |descriptor, copy: &OwnedFd| {
        descriptor != closing && (is_unnamed || share_description(&file.fd, copy) == Ok(true))
    };
    if !is_open(cx.node, file.key(), keeps_open)? && (is_unnamed || !is_mapped(cx, file.key())?) {
        cx.node.storage.record_close(file.key());
    }
    Ok(())
}

/// Records that a file is closed if it has lost its last name and has no descriptor. `file` was
/// opened before the removal.
pub(super) fn after_removal(cx: &mut Context<'_>, file: &OpenFile) -> Result<(), Failure> {
    if file.stat.st_nlink <= 1
        && cx.node.storage.awaits_close(file.key())
        && !is_open(cx.node, file.key(), |_, _| true)?
    {
        cx.node.storage.record_close(file.key());
    }
    Ok(())
}

/// Records the closing of `files`, the cached descriptors of a process that has been removed.
pub(crate) fn after_exit<'a>(node: &mut Node, files: impl Iterator<Item = &'a File>) {
    let key = |file: &File| if let File::Regular(it) = file { Some(key_of(*it)) } else { None };
    for closed in files.filter_map(key) {
        let mut others = node.processes.values().flat_map(|process| process.files.values());
        if node.storage.awaits_close(closed) && !others.any(|it| key(it) == Some(closed)) {
            node.storage.record_close(closed);
        }
    }
}

/// Whether any process has a descriptor of a file that `counts` accepts. Such descriptors are added
/// to their processes' caches, where [`after_exit`] finds them.
fn is_open(
    node: &mut Node,
    key: FileKey,
    counts: impl Fn((Tid, Fd), &OwnedFd) -> bool,
) -> Result<bool, Failure> {
    let mut found = Vec::new();
    for (&pid, process) in &node.processes {
        let entries = std::fs::read_dir(format!("/proc/{}/fd", process.host_pid));
        for entry in entries.into_iter().flatten().flatten() {
            if let Some(fd) = entry.file_name().to_str().and_then(|it| it.parse().ok()).map(Fd)
                && rustix::fs::stat(entry.path()).is_ok_and(|it| FileKey::of(&it) == key)
                && process.copy(fd).is_ok_and(|copy| counts((pid, fd), &copy))
            {
                found.push((pid, fd));
            }
        }
    }
    for &(pid, fd) in &found {
        node.file(pid, fd)?;
    }
    Ok(!found.is_empty())
}

/// Whether two descriptors of a regular file share their status flags. `kcmp` would tell directly,
/// but not every kernel has it.
fn share_description(first: &OwnedFd, second: &OwnedFd) -> rustix::io::Result<bool> {
    let (flags, before) = (fcntl_getfl(first)?, fcntl_getfl(second)?);
    fcntl_setfl(first, flags ^ OFlags::NONBLOCK)?;
    let after = fcntl_getfl(second);
    fcntl_setfl(first, flags)?;
    Ok(after? != before)
}
