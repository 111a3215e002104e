//! Copies the kernel's part of an idle node: its open files, memory, processes and threads.
//!
//! A snapshot is a copy of a node that never runs, and restoring it copies it again. Each process
//! is executed anew in the copy's namespaces, and injected syscalls then make it equal to its
//! original. State that cannot be copied, or that differs afterwards, causes a [`Refusal`].

mod attributes;
mod credentials;
mod descriptors;
mod files;
mod memory;
mod processes;
mod segments;
mod shared_memory;
mod sockets;
mod store;

pub(crate) use attributes::knows_prctl;
pub(crate) use files::Files;
pub(crate) use memory::measure_private_memory;
pub(crate) use processes::Processes;
pub(crate) use shared_memory::original_path;
pub(crate) use store::Store;

use crate::error::Error;
use crate::ptrace::Failure;
use crate::storage::FileKey;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::panic::Location;

/// What `/proc` appends to the path of a file that has no name.
const DELETED: &str = " (deleted)";
pub(crate) const TOO_LARGE: &str = "it is too large for SQUALL_SNAPSHOT_MEMORY";

/// The reason why a node has not been copied. The original is unchanged.
#[derive(Debug)]
pub(crate) struct Refusal(pub(crate) String);

pub(crate) type Copied<T> = Result<T, Refusal>;

impl From<&str> for Refusal {
    fn from(obstacle: &str) -> Refusal {
        Refusal(obstacle.to_string())
    }
}

#[track_caller]
fn describe(error: &dyn Debug) -> Refusal {
    Refusal(format!("{error:?} at {}", Location::caller()))
}

macro_rules! refuse_on {
    ($($error:ty),*) => {$(
        impl From<$error> for Refusal {
            #[track_caller]
            fn from(error: $error) -> Refusal {
                describe(&error)
            }
        }
    )*};
}
refuse_on!(Error, Failure, rustix::io::Errno, std::io::Error, std::num::ParseIntError);

pub(crate) fn refuse_if(is_present: bool, obstacle: &str) -> Copied<()> {
    if is_present { Err(obstacle.into()) } else { Ok(()) }
}

/// Maps the host device and inode numbers of a node's files to the numbers of their copies.
#[derive(Default)]
pub(crate) struct Keys {
    /// Sorted by the original's key.
    files: Vec<(FileKey, FileKey)>,
    /// The old and new device of each volume. Every file that exists on a volume is in `files`.
    pub(crate) volumes: Vec<(u64, u64)>,
    /// The old and new device of each mount that is not a volume. Its inode numbers do not change.
    pub(crate) mounts: Vec<(u64, u64)>,
    /// The old and new device of each overlay. Every file of its upper layer is in `files`.
    pub(crate) overlays: Vec<(u64, u64)>,
    /// The files of lower layers that have been written. An earlier mapping has the old contents.
    pub(crate) rewritten: Vec<FileKey>,
}

impl Keys {
    pub(crate) fn insert(&mut self, old: FileKey, new: FileKey) {
        match self.files.binary_search_by_key(&old, |it| it.0) {
            Ok(index) => self.files[index].1 = new,
            Err(index) => self.files.insert(index, (old, new)),
        }
    }

    pub(crate) fn device(&self, old: u64) -> u64 {
        let mut devices = self.volumes.iter().chain(&self.mounts).chain(&self.overlays);
        devices.find(|it| it.0 == old).map_or(old, |it| it.1)
    }

    pub(crate) fn is_on_overlay(&self, old: FileKey) -> bool {
        self.overlays.iter().any(|it| it.0 == old.device)
    }

    /// Whether a file belongs to the node alone, and not to the host or to an image.
    fn is_private(&self, old: FileKey) -> bool {
        self.volumes.iter().any(|it| it.0 == old.device)
            || self.is_on_overlay(old) && !old.is_from_lower_layer()
    }

    /// Returns `None` for a file that the node has removed. A file of the host keeps its key.
    pub(crate) fn get(&self, old: FileKey) -> Option<FileKey> {
        match self.files.binary_search_by_key(&old, |it| it.0) {
            Ok(index) => Some(self.files[index].1),
            Err(_) if self.is_private(old) => None,
            Err(_) => Some(FileKey { device: self.device(old.device), ..old }),
        }
    }

    /// Like [`Keys::get`], for a device and an inode number.
    pub(crate) fn pair(&self, (device, inode): (u64, u64)) -> Copied<(u64, u64)> {
        let key = self.get(FileKey { device, inode }).ok_or("a removed file is open")?;
        Ok((key.device, key.inode))
    }

    pub(crate) fn set(&self, old: &BTreeSet<FileKey>) -> BTreeSet<FileKey> {
        let mut new = BTreeSet::new();
        new.extend(old.iter().filter_map(|key| self.get(*key)));
        new
    }
}

fn read_proc(host_tid: i32, name: &str) -> Copied<String> {
    Ok(std::fs::read_to_string(format!("/proc/{host_tid}/{name}"))?)
}

/// Returns the value of the line `name: value` in a file of `/proc`.
fn field<'t>(text: &'t str, name: &str) -> Copied<&'t str> {
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    Ok(value.ok_or_else(|| Refusal(format!("the kernel does not report {name}")))?.trim())
}

/// Reads a symbolic link in `/proc`, and returns its target as a path on the node.
fn read_link(link: &str) -> Copied<String> {
    let path = std::fs::read_link(link)?.into_os_string().into_string();
    let path = path.map_err(|_| "a path is not UTF-8")?;
    refuse_if(path.ends_with(DELETED), "a removed file is open")?;
    Ok(path)
}
