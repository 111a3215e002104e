//! `getdents` and `readlink`, whose results contain host inode numbers that must be replaced with
//! virtual ones.

use super::CWD;
use super::resolve::Target;
use crate::node::{File, Object};
use crate::ptrace::Address;
use crate::storage::OpenFile;
use crate::syscall::table::nr;
use crate::syscall::{Action, Context, Fd, Handled, PathPtr, fail, ok};
use rustix::fs::{self, AtFlags, OFlags, SeekFrom};
use rustix::io::Errno;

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
    size: u32,
) -> Handled {
    let File::Regular(directory) = cx.file(fd)? else { return Ok(Action::PassThrough) };
    let copy = OpenFile::new(cx.copy(fd)?)?;
    // The tracer cannot list `/proc` itself, because its entries depend on the reading process.
    if fs::fstatfs(&copy.fd)?.f_type != fs::PROC_SUPER_MAGIC {
        return list_by_hash(cx, &copy, buffer, size as usize);
    }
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

/// Returns the directory offset that follows an entry: a hash of its name, as on ext4.
/// The offset has 31 bits, so that every file system accepts it in `lseek`.
fn offset_after(name: &[u8]) -> u64 {
    let fnv1a = |hash: u32, &byte: &u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    match name {
        b"." => 1,
        b".." => 2,
        _ => 3 + u64::from(name.iter().fold(0x811c_9dc5, fnv1a) >> 2),
    }
}

/// Lists a directory in hash order. The kernel's order depends on its version and the file system.
fn list_by_hash(
    cx: &mut Context<'_>,
    directory: &OpenFile,
    buffer: Address,
    size: usize,
) -> Handled {
    let (position, mut entries) = (fs::tell(&directory.fd)?, Vec::new());
    for entry in fs::Dir::new(directory.reopen(OFlags::DIRECTORY)?)? {
        let entry = entry?;
        let name = entry.file_name().to_bytes();
        if offset_after(name) > position {
            entries.push((offset_after(name), name.to_vec(), entry.ino()));
        }
    }
    entries.sort_unstable();
    let (mut bytes, mut end) = (Vec::new(), position);
    // Entries with the same offset cannot be split between two calls.
    for group in entries.chunk_by(|a, b| a.0 == b.0) {
        let start = bytes.len();
        for (offset, name, inode) in group {
            bytes.extend(encode_entry(cx, directory, *offset, name, *inode));
        }
        if bytes.len() > size {
            bytes.truncate(start);
            break;
        }
        end = group[0].0;
    }
    if bytes.is_empty() && !entries.is_empty() {
        return fail(Errno::INVAL);
    }
    cx.tracee.write_array(buffer, &bytes)?;
    fs::seek(&directory.fd, SeekFrom::Start(end))?;
    ok(bytes.len() as i64)
}

/// Returns a `linux_dirent64`, or a `linux_dirent` for `getdents`.
fn encode_entry(
    cx: &mut Context<'_>,
    directory: &OpenFile,
    offset: u64,
    name: &[u8],
    listed_inode: u64,
) -> Vec<u8> {
    // An entry that cannot be examined, such as a stale mount, has the type `DT_UNKNOWN`.
    let stat = fs::statat(&directory.fd, name, AtFlags::SYMLINK_NOFOLLOW);
    let (device, inode, mode) = stat
        .map_or((directory.stat.st_dev, listed_inode, 0), |it| (it.st_dev, it.st_ino, it.st_mode));
    let inode = cx.node.storage.virtual_inode(device, inode);
    let length = (LENGTH_OFFSET + 4 + name.len()).next_multiple_of(8);
    let mut entry = [inode.to_ne_bytes(), offset.to_ne_bytes()].concat();
    entry.extend((length as u16).to_ne_bytes());
    entry.resize(length, 0);
    let is_old = cx.call.number == nr::getdents;
    let (type_at, name_at) = if is_old { (length - 1, 18) } else { (18, 19) };
    entry[type_at] = (mode >> 12) as u8;
    entry[name_at..][..name.len()].copy_from_slice(name);
    entry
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
