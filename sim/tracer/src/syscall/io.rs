//! `read`, `write` and their variants, for every kind of file.

use super::{
    Action, Context, Fd, Handled, diagnostics, fail, fs, inotify, ok, sdk, signal, socket, stream,
    timer,
};
use crate::node::{Access, File, Object, RegularFile};
use crate::ptrace::{Address, Buffers};
use rustix::fs::OFlags;
use rustix::io::Errno;

/// Reading this many random bytes, or writing this many to standard output or error, counts as one
/// extra syscall in `Node::work`. That counter limits the syscalls at one virtual instant.
const BYTES_PER_WORK: usize = 4096;
/// The maximum number of random bytes that one syscall returns.
const RANDOM_MAX: usize = (1 << 25) - 1;

pub(super) fn read(cx: &mut Context<'_>, fd: Fd, buffer: Address, count: usize) -> Handled {
    read_into(cx, fd, &Buffers::single(buffer, count), 0)
}

pub(super) fn readv(cx: &mut Context<'_>, fd: Fd, vector: Address, count: usize) -> Handled {
    preadv2(cx, fd, vector, count, -1, 0, 0)
}

pub(super) fn pread64(
    cx: &mut Context<'_>,
    fd: Fd,
    buffer: Address,
    count: usize,
    offset: i64,
) -> Handled {
    read_at(cx, fd, &Buffers::single(buffer, count), offset)
}

pub(super) fn preadv(
    cx: &mut Context<'_>,
    fd: Fd,
    vector: Address,
    count: usize,
    offset: i64,
) -> Handled {
    read_at(cx, fd, &cx.tracee.read_buffers(vector, count)?, offset)
}

pub(super) fn preadv2(
    cx: &mut Context<'_>,
    fd: Fd,
    vector: Address,
    count: usize,
    offset: i64,
    _: u64,
    flags: i32,
) -> Handled {
    let buffers = cx.tracee.read_buffers(vector, count)?;
    if offset != -1 {
        return read_at(cx, fd, &buffers, offset);
    }
    read_into(cx, fd, &buffers, message_flags(flags))
}

fn message_flags(flags: i32) -> i32 {
    if flags & libc::RWF_NOWAIT != 0 { libc::MSG_DONTWAIT } else { 0 }
}

/// Handles a read at an offset. Such a read never blocks, because pipes and sockets reject offsets.
fn read_at(cx: &mut Context<'_>, fd: Fd, buffers: &Buffers, offset: i64) -> Handled {
    match cx.file(fd)? {
        File::Random => fill_randomly(cx, buffers),
        File::Regular(file) => read_file(cx, fd, file, buffers, Some(offset as u64)),
        _ => Ok(Action::PassThrough),
    }
}

fn read_into(cx: &mut Context<'_>, fd: Fd, buffers: &Buffers, flags: i32) -> Handled {
    if inotify::is_reading(cx) {
        return inotify::read(cx, fd, buffers, flags);
    } else if cx.progress.held.is_some() {
        return stream::receive(cx, fd, buffers, flags, true);
    }
    match cx.target_file(fd)? {
        File::Emulated(id) => match cx.description(id)?.object {
            Object::Socket(_) => socket::read(cx, id, buffers),
            Object::Timer => timer::read(cx, id, buffers),
            Object::Signal(mask) => signal::read(cx, id, mask, buffers),
            Object::Epoll(_) => fail(Errno::INVAL),
        },
        File::Stream { is_inotify: true, .. } => inotify::read(cx, fd, buffers, flags),
        File::Stream { .. } => stream::receive(cx, fd, buffers, flags, true),
        File::Random => fill_randomly(cx, buffers),
        File::Output(..) => fail(Errno::BADF),
        File::Regular(file) => read_file(cx, fd, file, buffers, None),
        File::Other => Ok(Action::PassThrough),
    }
}

/// Handles a read of a regular file. `offset` is `None` for the current file offset.
fn read_file(
    cx: &mut Context<'_>,
    fd: Fd,
    file: RegularFile,
    buffers: &Buffers,
    offset: Option<u64>,
) -> Handled {
    if file.is_generated {
        crate::procfs::refresh(cx, fd, offset)?;
    }
    fs::check_direct_read(cx, fd, file, buffers, offset)?;
    if buffers.len() > 0 && !file.flags.contains(OFlags::WRONLY) {
        cx.node.inject_io_error(cx.pid, fd, Access::Read)?;
        if file.may_be_pem {
            super::certificates::scan(cx, fd, file)?;
        }
    }
    Ok(Action::PassThrough)
}

pub(super) fn fill_randomly(cx: &mut Context<'_>, buffers: &Buffers) -> Handled {
    let bytes = cx.node.random.bytes(buffers.len().min(RANDOM_MAX));
    cx.node.work += (bytes.len() / BYTES_PER_WORK) as u64;
    cx.tracee.scatter(buffers, 0, &bytes)?;
    ok(bytes.len())
}

pub(super) fn write(cx: &mut Context<'_>, fd: Fd, buffer: Address, count: usize) -> Handled {
    write_from(cx, fd, &Buffers::single(buffer, count), None, 0)
}

pub(super) fn writev(cx: &mut Context<'_>, fd: Fd, vector: Address, count: usize) -> Handled {
    pwritev2(cx, fd, vector, count, -1, 0, 0)
}

pub(super) fn pwrite64(
    cx: &mut Context<'_>,
    fd: Fd,
    buffer: Address,
    count: usize,
    offset: i64,
) -> Handled {
    write_from(cx, fd, &Buffers::single(buffer, count), Some(offset as u64), 0)
}

pub(super) fn pwritev(
    cx: &mut Context<'_>,
    fd: Fd,
    vector: Address,
    count: usize,
    offset: i64,
) -> Handled {
    write_from(cx, fd, &cx.tracee.read_buffers(vector, count)?, Some(offset as u64), 0)
}

pub(super) fn pwritev2(
    cx: &mut Context<'_>,
    fd: Fd,
    vector: Address,
    count: usize,
    offset: i64,
    _: u64,
    flags: i32,
) -> Handled {
    let buffers = cx.tracee.read_buffers(vector, count)?;
    write_from(cx, fd, &buffers, (offset != -1).then_some(offset as u64), flags)
}

fn write_from(
    cx: &mut Context<'_>,
    fd: Fd,
    buffers: &Buffers,
    offset: Option<u64>,
    flags: i32,
) -> Handled {
    if offset.is_none() && cx.progress.held.is_some() {
        return stream::send(cx, fd, buffers, message_flags(flags));
    }
    let is_captured = sdk::capture_stale_write(cx, fd, buffers);
    let file = cx.target_file(fd)?;
    diagnostics::capture_write(cx, fd, file, buffers);
    if !is_captured && sdk::capture_write(cx, fd, file, buffers)? {
        cx.made_progress();
        return ok(buffers.len());
    }
    match file {
        File::Regular(file) if file.is_generated => fail(Errno::BADF),
        File::Regular(file) => fs::write_file(cx, fd, file, buffers, offset, flags),
        File::Random => ok(buffers.len()),
        _ if offset.is_some() => Ok(Action::PassThrough),
        File::Emulated(id) => match cx.description(id)?.object {
            Object::Socket(_) => socket::write(cx, id, buffers),
            _ => fail(Errno::INVAL),
        },
        File::Stream { .. } => stream::send(cx, fd, buffers, message_flags(flags)),
        File::Output(job, stream) => {
            let bytes = cx.tracee.gather(buffers, 0, usize::MAX)?;
            let count = bytes.len();
            cx.node.work += (count / BYTES_PER_WORK) as u64;
            cx.node.add_output(job, stream, bytes);
            cx.made_progress();
            ok(count)
        }
        File::Other => Ok(Action::PassThrough),
    }
}
