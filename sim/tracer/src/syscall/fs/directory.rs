//! `getdents` and `readlink`, whose results contain host inode numbers that must be replaced with
//! virtual ones.

use super::CWD;
use super::resolve::Target;
use crate::node::{File, Object};
use crate::ptrace::Address;
use crate::syscall::{Action, Context, Fd, Handled, PathPtr, ok};

/// The offset of `d_reclen` in both `linux_dirent` and `linux_dirent64`. Both begin with `d_ino`.
const LENGTH_OFFSET: usize = 16;

pub(in crate::syscall) fn getdents(
    cx: &mut Context<'_>,
    fd: Fd,
    buffer: Address,
    size: u32,
) -> Handled {
    getdents64(cx, fd, buffer, size)
}

pub(in crate::syscall) fn getdents64(
    cx: &mut Context<'_>,
    fd: Fd,
    buffer: Address,
    _size: u32,
) -> Handled {
    let File::Regular(directory) = cx.file(fd)? else { return Ok(Action::PassThrough) };
    let length = cx.execute_original()?;
    let mut entries = cx.tracee.read_array(buffer, length as usize)?;
    let mut rest = &mut entries[..];
    while let Some(header) = rest.first_chunk_mut::<{ LENGTH_OFFSET + 2 }>() {
        let host_inode = bytemuck::pod_read_unaligned(&header[..8]);
        let inode = cx.node.storage.virtual_inode(directory.device, host_inode);
        header[..8].copy_from_slice(&inode.to_ne_bytes());
        let entry_length: u16 = bytemuck::pod_read_unaligned(&header[LENGTH_OFFSET..]);
        rest = &mut rest[entry_length.into()..];
    }
    cx.tracee.write_array(buffer, &entries)?;
    ok(length)
}

pub(in crate::syscall) fn readlink(
    cx: &mut Context<'_>,
    path: PathPtr,
    buffer: Address,
    size: i32,
) -> Handled {
    readlinkat(cx, CWD, path, buffer, size)
}

/// Handles `readlinkat`. Replaces the host's inode number in `/proc` links such as `socket:[1234]`.
pub(in crate::syscall) fn readlinkat(
    cx: &mut Context<'_>,
    dirfd: Fd,
    path: PathPtr,
    buffer: Address,
    size: i32,
) -> Handled {
    let length = cx.execute_original()?;
    let host_text = cx.tracee.read_array(buffer, length as usize)?;
    let Some((kind, number)) = str::from_utf8(&host_text).ok().and_then(|it| it.split_once(":["))
    else {
        return ok(length);
    };
    let Ok(file) = Target::at(dirfd, path, 0).open(cx) else { return ok(length) };
    let (device, inode) = (file.stat.st_dev, file.stat.st_ino);
    // The number is compared as a prefix, because a short buffer may have truncated it.
    if kind.contains('/') || !format!("{inode}]").starts_with(number) {
        return ok(length);
    }
    let text = match cx.node.descriptions.of_handle((device, inode)).map(|it| &it.object) {
        Some(Object::Epoll(_)) => "anon_inode:[eventpoll]".to_string(),
        Some(Object::Timer) => "anon_inode:[timerfd]".to_string(),
        Some(Object::Signal(_)) => "anon_inode:[signalfd]".to_string(),
        _ => format!("{kind}:[{}]", cx.node.storage.virtual_inode(device, inode)),
    };
    let mut text = text.into_bytes();
    text.truncate(size as usize);
    let length = text.len();
    // The kernel has already written the host's link target to the buffer. If the host's target is
    // longer than its replacement, overwrite the excess with zeros.
    text.resize(length.max(host_text.len()), 0);
    cx.tracee.write_array(buffer, &text)?;
    ok(length)
}
