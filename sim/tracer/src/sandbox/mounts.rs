//! Mount operations that report failures as an [`Error`].

use super::sys;
use crate::error::Error;
use libc::{MOUNT_ATTR_NODEV, MOUNT_ATTR_NOSUID, MOUNT_ATTR_RDONLY};
use rustix::fs::CWD;
use rustix::mount::{MountFlags, MoveMountFlags, OpenTreeFlags, move_mount, open_tree};
use std::ffi::CString;
use std::fmt::Display;
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;

/// The mount flags of every file system that the tracer creates, except devpts.
pub(super) const FLAGS: MountFlags = MountFlags::NOSUID.union(MountFlags::NODEV);

/// Converts the failure of a namespace or mount operation to an [`Error`] that names its likely
/// cause.
pub(super) fn classify(operation: impl Display, error: impl Into<io::Error>) -> Error {
    let error = error.into();
    match error.raw_os_error() {
        Some(libc::ENOSYS) => Error::OldKernel(format!("{operation}: {error}")),
        Some(libc::EPERM | libc::EACCES | libc::ENOSPC | libc::EUSERS | libc::EINVAL) => {
            Error::Namespaces(format!("{operation}: {error}"))
        }
        _ => Error::Failed { operation: operation.to_string(), reason: error.to_string() },
    }
}

pub(super) fn mount(kind: &str, at: &Path, flags: MountFlags, options: &str) -> Result<(), Error> {
    let options = CString::new(options).expect("mount options contain no NUL");
    rustix::mount::mount(kind, at, kind, flags, options.as_c_str())
        .map_err(|error| classify(format_args!("mount {kind} on {}", at.display()), error))
}

/// Mounts a tmpfs of `size` bytes. The other mount options are explicit because their defaults
/// depend on the host.
pub(super) fn tmpfs(at: &Path, size: u64) -> Result<(), Error> {
    mount("tmpfs", at, FLAGS, &format!("size={size},nr_inodes=1048576,mode=755,huge=never"))
}

/// Recursively bind-mounts `source` on `target`. If `target` is a symlink, the mount covers the
/// link itself.
pub(super) fn bind(source: &Path, target: &Path) -> Result<(), Error> {
    attach(clone_tree(source)?, target)
}

/// Returns a detached copy of the mounts at `source`, which later mounts do not change.
pub(super) fn clone_tree(source: &Path) -> Result<OwnedFd, Error> {
    let flags = OpenTreeFlags::OPEN_TREE_CLONE
        | OpenTreeFlags::OPEN_TREE_CLOEXEC
        | OpenTreeFlags::AT_RECURSIVE;
    open_tree(CWD, source, flags)
        .map_err(|error| classify(format_args!("bind {}", source.display()), error))
}

pub(super) fn attach(tree: OwnedFd, target: &Path) -> Result<(), Error> {
    move_mount(tree, "", CWD, target, MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH)
        .map_err(|error| classify(format_args!("mount on {}", target.display()), error))
}

/// Makes one mount read-only, without changing the mounts below it.
pub(super) fn forbid_writes(at: &Path) -> Result<(), Error> {
    sys::mount_setattr(at, false, MOUNT_ATTR_RDONLY, 0)
        .map_err(|error| classify(format_args!("make {} read-only", at.display()), error))
}

/// Makes a mount and all mounts below it read-only, nosuid and nodev.
pub(super) fn restrict(at: &Path) -> Result<(), Error> {
    set_attributes(at, MOUNT_ATTR_RDONLY | MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV)
}

/// Makes a mount and all mounts below it read-only and nosuid, but leaves devices usable.
pub(super) fn restrict_devices(at: &Path) -> Result<(), Error> {
    set_attributes(at, MOUNT_ATTR_RDONLY | MOUNT_ATTR_NOSUID)
}

fn set_attributes(at: &Path, attributes: u64) -> Result<(), Error> {
    sys::mount_setattr(at, true, attributes, 0)
        .map_err(|error| classify(format_args!("make {} read-only", at.display()), error))
}

/// Makes one mount writable, without changing the mounts below it.
pub(super) fn allow_writes(at: &Path) -> Result<(), Error> {
    sys::mount_setattr(at, false, 0, MOUNT_ATTR_RDONLY)
        .map_err(|error| classify(format_args!("make {} writable", at.display()), error))
}
