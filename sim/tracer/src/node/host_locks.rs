//! A node's locks on the files that it shares with the host. The kernel's locks on these files
//! would conflict with those of other nodes, other runs and the host's processes.

use super::{Node, Tid};
use crate::storage::FileKey;
use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl, fstat};
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::rc::Rc;

#[derive(Clone, Debug)]
pub(crate) enum LockOwner {
    /// The owner of a POSIX record lock.
    Process(Tid),
    /// The open file description that owns an OFD lock or a `flock`, held through a `dup`.
    Description(Rc<OwnedFd>),
}

impl PartialEq for LockOwner {
    fn eq(&self, other: &LockOwner) -> bool {
        match (self, other) {
            (LockOwner::Process(one), LockOwner::Process(other)) => one == other,
            (LockOwner::Description(one), LockOwner::Description(other)) => {
                is_same_description(one, other)
            }
            _ => false,
        }
    }
}

/// Compares open file descriptions by toggling a status flag, because kernels can lack `kcmp`. No
/// thread runs meanwhile, so none can observe the flag.
pub(crate) fn is_same_description(one: &OwnedFd, other: &OwnedFd) -> bool {
    let (Ok(flags), Ok(before)) = (fcntl_getfl(one), fcntl_getfl(other)) else { return false };
    let _ = fcntl_setfl(one, flags ^ OFlags::NONBLOCK);
    let has_changed = fcntl_getfl(other) != Ok(before);
    let _ = fcntl_setfl(one, flags);
    has_changed
}

#[derive(Clone, Debug)]
pub(crate) struct HostLock {
    pub(crate) file: FileKey,
    pub(crate) owner: LockOwner,
    /// Whether the lock is a `flock`. Such locks are independent of record locks.
    pub(crate) is_flock: bool,
    pub(crate) is_exclusive: bool,
    pub(crate) bytes: Range<u64>,
}

impl HostLock {
    fn has_same_file_and_kind(&self, other: &HostLock) -> bool {
        (self.file, self.is_flock) == (other.file, other.is_flock)
    }

    fn overlaps(&self, other: &HostLock) -> bool {
        self.has_same_file_and_kind(other)
            && self.bytes.start < other.bytes.end
            && other.bytes.start < self.bytes.end
    }
}

#[derive(Debug, Default)]
pub(crate) struct HostLocks(Vec<HostLock>);

impl HostLocks {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns a lock that belongs to another owner and conflicts with `wanted`.
    pub(crate) fn find_conflict(&self, wanted: &HostLock) -> Option<&HostLock> {
        self.0.iter().find(|held| {
            held.overlaps(wanted)
                && (held.is_exclusive || wanted.is_exclusive)
                && held.owner != wanted.owner
        })
    }

    /// Unlocks the bytes of `range` for `range.owner`, and splits locks where necessary.
    pub(crate) fn unlock(&mut self, range: &HostLock) {
        for held in std::mem::take(&mut self.0) {
            if !held.overlaps(range) || held.owner != range.owner {
                self.0.push(held);
                continue;
            }
            for bytes in [held.bytes.start..range.bytes.start, range.bytes.end..held.bytes.end] {
                if !bytes.is_empty() {
                    self.0.push(HostLock { bytes, ..held.clone() });
                }
            }
        }
    }

    /// Adds a lock that has no conflict, and merges it with its owner's adjacent locks.
    pub(crate) fn lock(&mut self, mut lock: HostLock) {
        self.unlock(&lock);
        self.0.retain(|held| {
            let merges = held.has_same_file_and_kind(&lock)
                && held.is_exclusive == lock.is_exclusive
                && (held.bytes.end == lock.bytes.start || held.bytes.start == lock.bytes.end)
                && held.owner == lock.owner;
            if merges {
                lock.bytes =
                    held.bytes.start.min(lock.bytes.start)..held.bytes.end.max(lock.bytes.end);
            }
            !merges
        });
        self.0.push(lock);
    }

    /// Releases a process's POSIX record locks on a file, as closing any descriptor of it does.
    pub(crate) fn release(&mut self, pid: Tid, file: FileKey) {
        self.0.retain(|held| held.file != file || held.owner != LockOwner::Process(pid));
    }
}

impl Node {
    /// Releases the locks whose owners no longer have the file open. This is done before each lock
    /// operation, because the tracer does not count the descriptors of kernel files.
    pub(crate) fn release_closed_host_locks(&mut self) {
        let mut locks = std::mem::take(&mut self.host_locks.0);
        locks.retain(|lock| match &lock.owner {
            LockOwner::Process(pid) => !self.descriptors_of(*pid, lock.file).is_empty(),
            LockOwner::Description(description) => self.processes.keys().any(|pid| {
                let copies = self.descriptors_of(*pid, lock.file);
                copies.iter().any(|copy| is_same_description(description, copy))
            }),
        });
        self.host_locks.0 = locks;
    }

    /// Returns duplicates of the descriptors that a process has for `file`.
    fn descriptors_of(&self, pid: Tid, file: FileKey) -> Vec<OwnedFd> {
        let Some(process) = self.processes.get(&pid) else { return Vec::new() };
        let files = process.descriptors().into_iter().flat_map(|fd| process.copy(fd));
        files.filter(|copy| fstat(copy).is_ok_and(|it| FileKey::of(&it) == file)).collect()
    }
}
