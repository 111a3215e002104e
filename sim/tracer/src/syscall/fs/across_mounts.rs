//! Renames and links between `/srv`, `/tmp` and `/var`.
//!
//! These directories are on one disk, but each is a bind mount, so the kernel fails with `EXDEV`.
//! The tracer then checks the permissions and makes the change through its own mount of the disk.

use super::CWD;
use super::resolve::{Location, resolve};
use crate::error::During;
use crate::ptrace::Failure;
use crate::storage::OpenFile;
use crate::syscall::{Context, fail};
use procfs_core::FromRead;
use procfs_core::process::Status;
use rustix::fs::{self, AtFlags, FileType, RenameFlags, Stat};
use rustix::io::Errno;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

/// The name that a file has for a moment while it is linked from one mount to another.
const TEMPORARY_NAME: &str = ".squall-link";
/// Bits of a capability set.
const CAP_DAC_OVERRIDE: u64 = 1 << 1;
const CAP_FOWNER: u64 = 1 << 3;

pub(super) fn rename(
    cx: &Context<'_>,
    from: &Location,
    to: &Location,
    flags: u32,
) -> Result<(), Failure> {
    let [source, target] = [on_disk(cx, &from.directory)?, on_disk(cx, &to.directory)?];
    let (moved, caller) = (from.file()?, read_credentials(cx)?);
    check_may_change(&caller, from)?;
    check_may_change(&caller, to)?;
    if moved.file_type() == FileType::Directory {
        // Moving a directory changes its `..` entry, which needs write permission.
        check_access(&caller, &moved.stat, libc::S_IWOTH)?;
    }
    let (from, to) = (&from.name.name[..], &to.name.name[..]);
    Ok(fs::renameat_with(source.fd, from, target.fd, to, RenameFlags::from_bits_retain(flags))?)
}

/// Links `file`, which may have no name. The kernel links a file only within the mount through
/// which it was opened, so the new link is created there and then moved.
pub(super) fn link(cx: &Context<'_>, file: &OpenFile, to: &Location) -> Result<(), Failure> {
    let target = on_disk(cx, &to.directory)?;
    let path = file.path()?;
    let top = path.split(|&byte| byte == b'/').nth(1).ok_or(Errno::XDEV)?;
    let mount = resolve(cx, CWD, &[b"/", top].concat(), false)?;
    let source = on_disk(cx, &mount)?;
    check_may_change(&read_credentials(cx)?, to)?;
    fs::linkat(fs::CWD, file.proc_path(), &mount.fd, TEMPORARY_NAME, AtFlags::SYMLINK_FOLLOW)?;
    let name = &to.name.name[..];
    let moved =
        fs::renameat_with(&source.fd, TEMPORARY_NAME, target.fd, name, RenameFlags::NOREPLACE);
    if moved.is_err() {
        fs::unlinkat(&source.fd, TEMPORARY_NAME, AtFlags::empty())?;
    }
    Ok(moved?)
}

/// Opens one of the node's directories through the tracer's mount of the disk. Fails with `EXDEV`
/// if the directory is on another file system, as each volume of a container is.
fn on_disk(cx: &Context<'_>, directory: &OpenFile) -> Result<OpenFile, Failure> {
    if cx.node.boot.container.is_some() {
        return fail(Errno::XDEV);
    }
    let path = directory.path()?;
    let relative = OsStr::from_bytes(path.strip_prefix(b"/").unwrap_or(&path));
    match OpenFile::at(fs::CWD, cx.node.volumes.disk().join(relative)) {
        Ok(found) if found.key() == directory.key() => Ok(found),
        _ => fail(Errno::XDEV),
    }
}

fn read_credentials(cx: &Context<'_>) -> Result<Status, Failure> {
    let path = format!("/proc/{}/status", cx.tracee.host_tid);
    Ok(Status::from_file(path).during("read the status of a thread")?)
}

/// Checks that a thread may create, replace or remove a directory entry.
fn check_may_change(caller: &Status, location: &Location) -> Result<(), Failure> {
    let directory = &location.directory.stat;
    check_access(caller, directory, libc::S_IWOTH | libc::S_IXOTH)?;
    let Ok(file) = location.file() else { return Ok(()) };
    if file.stat.st_dev != directory.st_dev {
        // The entry is the mount point of a host file.
        return fail(Errno::BUSY);
    }
    let is_owner = [directory.st_uid, file.stat.st_uid].contains(&caller.fuid);
    if directory.st_mode & libc::S_ISVTX != 0 && !is_owner && caller.capeff & CAP_FOWNER == 0 {
        return fail(Errno::PERM);
    }
    Ok(())
}

/// Checks the caller's access to a file. `wanted` is an `rwx` mask from 0 to 7.
fn check_access(caller: &Status, file: &Stat, wanted: u32) -> Result<(), Failure> {
    let granted = if file.st_uid == caller.fuid {
        file.st_mode >> 6
    } else if file.st_gid == caller.fgid || caller.groups.contains(&file.st_gid) {
        file.st_mode >> 3
    } else {
        file.st_mode
    };
    let is_allowed = granted & wanted == wanted || caller.capeff & CAP_DAC_OVERRIDE != 0;
    if is_allowed { Ok(()) } else { fail(Errno::ACCESS) }
}
