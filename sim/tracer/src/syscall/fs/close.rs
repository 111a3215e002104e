//! Detects the last close of an open file description: by `close` and its variants, by `execve`, by
//! the exit of a process, or by the removal of a mapping. On that close, ext4 writes back a file
//! that was truncated to zero, and frees a file that has no name.

use super::mapping::find_mapping;
use crate::node::{Node, Tid, is_same_description};
use crate::snapshot::Keys;
use crate::storage::{FileKey, OpenFile};
use crate::syscall::Fd;
use rustix::fs::{OFlags, fcntl_getfl};
use std::os::fd::OwnedFd;
use std::path::PathBuf;

/// The effects of closing some of a process's descriptors, determined while they are still open.
#[derive(Debug, Default)]
pub(crate) struct Closing {
    /// The files that are being closed for the last time, and whose close the storage must record.
    released: Vec<FileKey>,
    /// The files on which the process loses its POSIX record locks.
    unlocked: Vec<FileKey>,
}

/// A file whose descriptors are closed, but that a mapping keeps open.
#[derive(Debug)]
pub(crate) struct OpenMapping {
    key: FileKey,
    /// The mapping's entry in `/proc/PID/map_files`.
    entry: PathBuf,
}

/// An open file description whose last close must be recorded, and the processes that hold it.
/// These are listed before a SIGKILL, because a killed process can no longer be inspected.
#[derive(Debug)]
pub(crate) struct HeldFile {
    key: FileKey,
    holders: Vec<Tid>,
}

impl HeldFile {
    pub(crate) fn copy(&self, keys: &Keys) -> Option<HeldFile> {
        Some(HeldFile { key: keys.get(self.key)?, holders: self.holders.clone() })
    }

    pub(crate) fn list(node: &Node) -> Vec<HeldFile> {
        let mut held: Vec<(OpenFile, Vec<Tid>)> = Vec::new();
        for (pid, process) in node.processes.iter().filter(|_| node.storage.awaits_any_close()) {
            for fd in process.descriptors() {
                let Ok(file) = process.copy(fd).and_then(OpenFile::new) else { continue };
                let is_path = fcntl_getfl(&file.fd).is_ok_and(|it| it.contains(OFlags::PATH));
                if is_path || file.stat.st_nlink == 0 || !node.storage.awaits_close(file.key()) {
                    continue;
                }
                match held.iter_mut().find(|(other, _)| is_same_description(&other.fd, &file.fd)) {
                    Some((_, holders)) => holders.push(*pid),
                    None => held.push((file, vec![*pid])),
                }
            }
        }
        held.into_iter().map(|(file, holders)| HeldFile { key: file.key(), holders }).collect()
    }
}

impl Closing {
    /// Determines the effects of closing one descriptor.
    pub(in crate::syscall) fn of_one(node: &Node, pid: Tid, fd: Fd) -> Closing {
        Closing::of_listed(node, pid, || vec![fd])
    }

    /// Determines the effects of closing every descriptor for which `closes` returns true.
    pub(crate) fn of(node: &Node, pid: Tid, closes: impl Fn(Fd) -> bool) -> Closing {
        let all = || node.processes[&pid].descriptors().into_iter();
        Closing::of_listed(node, pid, || all().filter(|fd| closes(*fd)).collect())
    }

    fn of_listed(node: &Node, pid: Tid, list: impl FnOnce() -> Vec<Fd>) -> Closing {
        let mut closing = Closing::default();
        if !node.storage.awaits_any_close() && node.host_locks.is_empty() {
            return closing;
        }
        let fds = list();
        for fd in &fds {
            let Ok(file) = node.processes[&pid].copy(*fd).and_then(OpenFile::new) else { continue };
            if fcntl_getfl(&file.fd).is_ok_and(|flags| flags.contains(OFlags::PATH)) {
                continue;
            }
            closing.unlocked.push(file.key());
            // A file without a name exists until all of its open file descriptions are closed.
            let keeps_open = |owner, fd, copy: &OwnedFd| {
                (owner != pid || !fds.contains(&fd))
                    && (file.stat.st_nlink == 0 || is_same_description(&file.fd, copy))
            };
            if node.storage.awaits_close(file.key()) && !is_open(node, file.key(), keeps_open) {
                closing.released.push(file.key());
            }
        }
        closing
    }

    pub(crate) fn apply(self, node: &mut Node, pid: Tid) {
        for key in self.unlocked {
            node.host_locks.release(pid, key);
        }
        for key in self.released {
            close_unless_mapped(node, key);
        }
        close_unmapped(node);
    }
}

fn close_unless_mapped(node: &mut Node, key: FileKey) {
    node.open_mappings.retain(|mapping| mapping.key != key);
    match find_mapping(node, key) {
        Some(entry) => node.open_mappings.push(OpenMapping { key, entry }),
        None => node.storage.record_close(key),
    }
}

/// Records the close of each file that only a mapping kept open, if it is no longer mapped.
pub(crate) fn close_unmapped(node: &mut Node) {
    let is_gone = |mapping: &mut OpenMapping| mapping.entry.symlink_metadata().is_err();
    for mapping in node.open_mappings.extract_if(.., is_gone).collect::<Vec<_>>() {
        close_unless_mapped(node, mapping.key);
    }
}

/// Records that a file is closed if it has lost its last name and has no descriptor. `file` was
/// opened before the removal.
pub(super) fn after_removal(node: &mut Node, file: &OpenFile) {
    if file.stat.st_nlink <= 1
        && node.storage.awaits_close(file.key())
        && !is_open(node, file.key(), |_, _, _| true)
    {
        close_unless_mapped(node, file.key());
    }
}

/// Records the files that an exited process has closed. After a SIGKILL to several processes,
/// `closing` is empty. A file then counts as closed once its holders in [`Node::held_files`] are
/// gone, or once no process has it open for writing.
pub(crate) fn after_exit(node: &mut Node, pid: Tid, closing: Closing) {
    closing.apply(node, pid);
    let is_released = |file: &mut HeldFile| {
        file.holders.iter().all(|holder| !node.processes.contains_key(holder))
    };
    for file in node.held_files.extract_if(.., is_released).collect::<Vec<_>>() {
        close_unless_mapped(node, file.key);
    }
    let keeps_open = |_, _, copy: &OwnedFd| {
        fcntl_getfl(copy).is_ok_and(|flags| flags.intersects(OFlags::WRONLY | OFlags::RDWR))
            || rustix::fs::fstat(copy).is_ok_and(|stat| stat.st_nlink == 0)
    };
    for key in node.storage.opened_files_awaiting_close() {
        if node.open_mappings.iter().all(|it| it.key != key) && !is_open(node, key, keeps_open) {
            close_unless_mapped(node, key);
        }
    }
}

/// Whether any process has a descriptor of the file `key` for which `counts` returns true.
fn is_open(node: &Node, key: FileKey, counts: impl Fn(Tid, Fd, &OwnedFd) -> bool) -> bool {
    node.processes.iter().any(|(pid, process)| {
        process.descriptors().into_iter().any(|fd| {
            let file = process.copy(fd).and_then(OpenFile::new);
            file.is_ok_and(|file| file.key() == key && counts(*pid, fd, &file.fd))
        })
    })
}
