//! Syscalls that add, remove and move directory entries.

use super::resolve::{Location, Target};
use super::{CWD, across_mounts, close, or_end_run};
use crate::ptrace::Failure;
use crate::syscall::{Context, Fd, Handled, PathPtr, ok};
use rustix::io::Errno;

pub(in crate::syscall) fn mkdir(cx: &mut Context<'_>, path: PathPtr, _mode: u32) -> Handled {
    create(cx, CWD, path)
}

pub(in crate::syscall) fn mkdirat(
    cx: &mut Context<'_>,
    dirfd: Fd,
    path: PathPtr,
    _mode: u32,
) -> Handled {
    create(cx, dirfd, path)
}

pub(in crate::syscall) fn mknod(
    cx: &mut Context<'_>,
    path: PathPtr,
    _mode: u32,
    _device: u64,
) -> Handled {
    create(cx, CWD, path)
}

pub(in crate::syscall) fn mknodat(
    cx: &mut Context<'_>,
    dirfd: Fd,
    path: PathPtr,
    _mode: u32,
    _device: u64,
) -> Handled {
    create(cx, dirfd, path)
}

pub(in crate::syscall) fn symlink(
    cx: &mut Context<'_>,
    _target: PathPtr,
    path: PathPtr,
) -> Handled {
    create(cx, CWD, path)
}

pub(in crate::syscall) fn symlinkat(
    cx: &mut Context<'_>,
    _target: PathPtr,
    dirfd: Fd,
    path: PathPtr,
) -> Handled {
    create(cx, dirfd, path)
}

fn create(cx: &mut Context<'_>, dirfd: Fd, path: PathPtr) -> Handled {
    cx.execute_original()?;
    let path = cx.tracee.read_string(path.0)?;
    record_created_at(cx, dirfd, &path)?;
    ok(0)
}

/// Records the file that `bind` has created for a Unix socket.
pub(in crate::syscall) fn record_created(cx: &mut Context<'_>, path: &[u8]) -> Result<(), Failure> {
    record_created_at(cx, CWD, path)
}

fn record_created_at(cx: &mut Context<'_>, dirfd: Fd, path: &[u8]) -> Result<(), Failure> {
    let location = or_end_run(Location::find(cx, dirfd, path))?;
    if cx.node.storage.is_node_volume(location.name.directory.device) {
        or_end_run(
            location.file().and_then(|file| cx.node.storage.record_creation(&location.name, &file)),
        )?;
    }
    Ok(())
}

pub(in crate::syscall) fn link(cx: &mut Context<'_>, from: PathPtr, to: PathPtr) -> Handled {
    linkat(cx, CWD, from, CWD, to, 0)
}

pub(in crate::syscall) fn linkat(
    cx: &mut Context<'_>,
    from_dirfd: Fd,
    from: PathPtr,
    dirfd: Fd,
    path: PathPtr,
    flags: i32,
) -> Handled {
    match cx.execute_original() {
        Err(Failure::Errno(Errno::XDEV)) => {
            let follows = flags & libc::AT_SYMLINK_FOLLOW != 0;
            let flags = if follows { 0 } else { libc::AT_SYMLINK_NOFOLLOW };
            let file = Target::at(from_dirfd, from, flags).open(cx)?;
            let location = locate(cx, dirfd, path)??;
            across_mounts::link(cx, &file, &location)?;
        }
        result => _ = result?,
    }
    let location = or_end_run(locate(cx, dirfd, path)?)?;
    if cx.node.storage.is_node_volume(location.name.directory.device) {
        or_end_run(
            location.file().and_then(|file| cx.node.storage.record_link(&location.name, &file)),
        )?;
    }
    ok(0)
}

pub(in crate::syscall) fn rmdir(cx: &mut Context<'_>, path: PathPtr) -> Handled {
    unlinkat(cx, CWD, path, libc::AT_REMOVEDIR)
}

pub(in crate::syscall) fn unlink(cx: &mut Context<'_>, path: PathPtr) -> Handled {
    unlinkat(cx, CWD, path, 0)
}

pub(in crate::syscall) fn unlinkat(
    cx: &mut Context<'_>,
    dirfd: Fd,
    path: PathPtr,
    _flags: i32,
) -> Handled {
    let found = locate(cx, dirfd, path)?.and_then(|location| Ok((location.file()?, location)));
    cx.execute_original()?;
    let (file, location) = or_end_run(found)?;
    if cx.node.storage.is_node_volume(file.stat.st_dev) {
        cx.node.storage.record_removal(&location.name, &file);
        close::after_removal(cx.node, &file);
    }
    ok(0)
}

pub(in crate::syscall) fn rename(cx: &mut Context<'_>, from: PathPtr, to: PathPtr) -> Handled {
    renameat2(cx, CWD, from, CWD, to, 0)
}

pub(in crate::syscall) fn renameat(
    cx: &mut Context<'_>,
    from_dirfd: Fd,
    from: PathPtr,
    to_dirfd: Fd,
    to: PathPtr,
) -> Handled {
    renameat2(cx, from_dirfd, from, to_dirfd, to, 0)
}

pub(in crate::syscall) fn renameat2(
    cx: &mut Context<'_>,
    from_dirfd: Fd,
    from: PathPtr,
    to_dirfd: Fd,
    to: PathPtr,
    flags: u32,
) -> Handled {
    if flags & libc::RENAME_WHITEOUT != 0 {
        return cx.refuse("renameat2 with RENAME_WHITEOUT", Errno::INVAL);
    }
    let from = locate(cx, from_dirfd, from)?.and_then(|location| Ok((location.file()?, location)));
    let to = locate(cx, to_dirfd, to)?.map(|location| (location.file().ok(), location));
    match (cx.execute_original(), &from, &to) {
        (Err(Failure::Errno(Errno::XDEV)), Ok((_, from)), Ok((_, to))) => {
            across_mounts::rename(cx, from, to, flags)?;
        }
        (Err(Failure::Errno(Errno::XDEV)), Err(errno), _) => return Err((*errno).into()),
        (result, ..) => _ = result?,
    }
    let ((moved, from), (replaced, to)) = (or_end_run(from)?, or_end_run(to)?);
    if cx.node.storage.is_node_volume(moved.stat.st_dev) {
        let (names, is_exchange) = ([&from.name, &to.name], flags & libc::RENAME_EXCHANGE != 0);
        cx.node.storage.pin(&moved);
        cx.node.storage.record_rename(names, moved.key(), replaced.as_ref(), is_exchange);
        if let Some(replaced) = replaced.filter(|it| !is_exchange && it.key() != moved.key()) {
            close::after_removal(cx.node, &replaced);
        }
    }
    ok(0)
}

/// Finds the directory entry that a path argument names. A failed lookup is returned as the inner
/// `Errno`. Callers ignore it if the syscall fails too, so the program gets the kernel's error.
fn locate(cx: &Context<'_>, dirfd: Fd, path: PathPtr) -> Result<Result<Location, Errno>, Failure> {
    Ok(Location::find(cx, dirfd, &cx.tracee.read_string(path.0)?))
}
