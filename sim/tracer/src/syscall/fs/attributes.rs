//! Syscalls that change the mode, owner, times or extended attributes of a file.

use super::resolve::Target;
use super::{CWD, NANOS_PER_SECOND, or_end_run};
use crate::ptrace::{Address, Failure, Ptr};
use crate::syscall::{Context, Fd, Handled, PathPtr, Timespec, Timeval, credentials, ok};
use rustix::io::Errno;

/// The new access and modification times of a file, in nanoseconds since the epoch. `None` leaves a
/// time unchanged.
type NewTimes = [Option<i128>; 2];

const SAME_TIMES: NewTimes = [None; 2];

fn change_attributes(
    cx: &mut Context<'_>,
    target: Target,
    [accessed, modified]: NewTimes,
) -> Handled {
    cx.execute_original()?;
    let file = target.open(cx)?;
    if cx.node.storage.is_node_volume(file.stat.st_dev) {
        or_end_run(cx.node.storage.record_attributes(&file, accessed, modified))?;
    }
    ok(0)
}

fn change_owner(cx: &mut Context<'_>, target: Target, user: i32, group: i32) -> Handled {
    let handled = change_attributes(cx, target, SAME_TIMES);
    // `EINVAL` means that the user namespace does not map an id, or that the flags are wrong.
    if matches!(handled, Err(Failure::Errno(Errno::INVAL)))
        && cx.node.boot.container.is_some()
        && (user > 0 || group > 0)
        && cx.is_root()?
    {
        let id = if user > 0 { user } else { group };
        return Err(credentials::missing_id(format!("give a file to the id {id}")));
    }
    handled
}

pub(in crate::syscall) fn chmod(cx: &mut Context<'_>, path: PathPtr, _mode: u32) -> Handled {
    change_attributes(cx, Target::path(path), SAME_TIMES)
}

pub(in crate::syscall) fn fchmod(cx: &mut Context<'_>, fd: Fd, _mode: u32) -> Handled {
    change_attributes(cx, Target::descriptor(fd), SAME_TIMES)
}

pub(in crate::syscall) fn fchmodat(
    cx: &mut Context<'_>,
    dirfd: Fd,
    path: PathPtr,
    _mode: u32,
) -> Handled {
    change_attributes(cx, Target::at(dirfd, path, 0), SAME_TIMES)
}

pub(in crate::syscall) fn fchmodat2(
    cx: &mut Context<'_>,
    dirfd: Fd,
    path: PathPtr,
    _mode: u32,
    flags: i32,
) -> Handled {
    change_attributes(cx, Target::at(dirfd, path, flags), SAME_TIMES)
}

pub(in crate::syscall) fn chown(
    cx: &mut Context<'_>,
    path: PathPtr,
    user: i32,
    group: i32,
) -> Handled {
    change_owner(cx, Target::path(path), user, group)
}

pub(in crate::syscall) fn lchown(
    cx: &mut Context<'_>,
    path: PathPtr,
    user: i32,
    group: i32,
) -> Handled {
    change_owner(cx, Target::link(path), user, group)
}

pub(in crate::syscall) fn fchown(cx: &mut Context<'_>, fd: Fd, user: i32, group: i32) -> Handled {
    change_owner(cx, Target::descriptor(fd), user, group)
}

pub(in crate::syscall) fn fchownat(
    cx: &mut Context<'_>,
    dirfd: Fd,
    path: PathPtr,
    user: i32,
    group: i32,
    flags: i32,
) -> Handled {
    change_owner(cx, Target::at(dirfd, path, flags), user, group)
}

pub(in crate::syscall) fn setxattr(
    cx: &mut Context<'_>,
    path: PathPtr,
    _name: PathPtr,
    _value: Address,
    _size: usize,
    _flags: i32,
) -> Handled {
    change_attributes(cx, Target::path(path), SAME_TIMES)
}

pub(in crate::syscall) fn lsetxattr(
    cx: &mut Context<'_>,
    path: PathPtr,
    _name: PathPtr,
    _value: Address,
    _size: usize,
    _flags: i32,
) -> Handled {
    change_attributes(cx, Target::link(path), SAME_TIMES)
}

pub(in crate::syscall) fn fsetxattr(
    cx: &mut Context<'_>,
    fd: Fd,
    _name: PathPtr,
    _value: Address,
    _size: usize,
    _flags: i32,
) -> Handled {
    change_attributes(cx, Target::descriptor(fd), SAME_TIMES)
}

pub(in crate::syscall) fn removexattr(
    cx: &mut Context<'_>,
    path: PathPtr,
    _name: PathPtr,
) -> Handled {
    change_attributes(cx, Target::path(path), SAME_TIMES)
}

pub(in crate::syscall) fn lremovexattr(
    cx: &mut Context<'_>,
    path: PathPtr,
    _name: PathPtr,
) -> Handled {
    change_attributes(cx, Target::link(path), SAME_TIMES)
}

pub(in crate::syscall) fn fremovexattr(cx: &mut Context<'_>, fd: Fd, _name: PathPtr) -> Handled {
    change_attributes(cx, Target::descriptor(fd), SAME_TIMES)
}

pub(in crate::syscall) fn utime(
    cx: &mut Context<'_>,
    path: PathPtr,
    times: Ptr<[i64; 2]>,
) -> Handled {
    let convert = |seconds| Some(i128::from(seconds) * NANOS_PER_SECOND);
    set_times(cx, Target::path(path), times, convert)
}

pub(in crate::syscall) fn utimes(
    cx: &mut Context<'_>,
    path: PathPtr,
    times: Ptr<[Timeval; 2]>,
) -> Handled {
    futimesat(cx, CWD, path, times)
}

pub(in crate::syscall) fn futimesat(
    cx: &mut Context<'_>,
    dirfd: Fd,
    path: PathPtr,
    times: Ptr<[Timeval; 2]>,
) -> Handled {
    set_times(cx, Target::at(dirfd, path, 0), times, |time| {
        Some(i128::from(time.seconds) * NANOS_PER_SECOND + i128::from(time.microseconds) * 1000)
    })
}

pub(in crate::syscall) fn utimensat(
    cx: &mut Context<'_>,
    dirfd: Fd,
    path: PathPtr,
    times: Ptr<[Timespec; 2]>,
    flags: i32,
) -> Handled {
    let now = cx.node.storage.now();
    set_times(cx, Target::at(dirfd, path, flags), times, |time| match time.nanoseconds {
        libc::UTIME_OMIT => None,
        libc::UTIME_NOW => Some(now),
        nanos => Some(i128::from(time.seconds) * NANOS_PER_SECOND + i128::from(nanos)),
    })
}

fn set_times<T: bytemuck::Pod>(
    cx: &mut Context<'_>,
    target: Target,
    times: Ptr<[T; 2]>,
    convert: impl Fn(T) -> Option<i128>,
) -> Handled {
    match cx.tracee.read_optional(times)?.map(|times| times.map(convert)) {
        None => change_attributes(cx, target, [Some(cx.node.storage.now()); 2]),
        Some(SAME_TIMES) => ok(0),
        Some(times) => change_attributes(cx, target, times),
    }
}
