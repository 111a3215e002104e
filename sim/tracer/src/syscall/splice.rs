//! Transfers between two descriptors: `sendfile`, `splice`, `tee`, `vmsplice`, `copy_file_range`.

use super::stream::without_blocking;
use super::{Action, Context, Fd, Handled, fail, fs, ok, socket};
use crate::node::{
    Access, DescriptionId, File, Interruption, READABLE, WRITABLE, Wait, WaitKey, poll_now,
};
use crate::ptrace::{Address, Failure, Ptr};
use rustix::fs::SeekFrom;
use rustix::io::Errno;
use rustix::pipe::{PipeFlags, SpliceFlags, pipe_with};

const CHUNK: usize = 1 << 16;

/// The arguments of a syscall that transfers data between two descriptors.
#[derive(Clone, Copy)]
struct Transfer {
    from: Fd,
    from_offset: Ptr<i64>,
    to: Fd,
    to_offset: Ptr<i64>,
    count: usize,
    /// Whether `SPLICE_F_NONBLOCK` is set. That flag affects only the ends that are pipes.
    pipes_never_block: bool,
}

pub(super) fn sendfile(
    cx: &mut Context<'_>,
    to: Fd,
    from: Fd,
    from_offset: Ptr<i64>,
    count: usize,
) -> Handled {
    let to_offset = Ptr::NULL;
    transfer(cx, Transfer { from, from_offset, to, to_offset, count, pipes_never_block: false })
}

pub(super) fn splice(
    cx: &mut Context<'_>,
    from: Fd,
    from_offset: Ptr<i64>,
    to: Fd,
    to_offset: Ptr<i64>,
    count: usize,
    flags: u32,
) -> Handled {
    let pipes_never_block = flags & libc::SPLICE_F_NONBLOCK != 0;
    transfer(cx, Transfer { from, from_offset, to, to_offset, count, pipes_never_block })
}

pub(super) fn tee(cx: &mut Context<'_>, from: Fd, to: Fd, count: usize, flags: u32) -> Handled {
    splice(cx, from, Ptr::NULL, to, Ptr::NULL, count, flags)
}

pub(super) fn copy_file_range(
    cx: &mut Context<'_>,
    from: Fd,
    from_offset: Ptr<i64>,
    to: Fd,
    to_offset: Ptr<i64>,
    count: usize,
) -> Handled {
    if let Some(handled) = fs::resume_sync(cx) {
        return handled;
    }
    let File::Regular(file) = cx.file(to)? else { return Ok(Action::PassThrough) };
    prepare(cx, Transfer { from, from_offset, to, to_offset, count, pipes_never_block: false })?;
    fs::copy_into(cx, to, file, to_offset)
}

/// Prepares a transfer's regular files: refreshes the source if its contents are generated, injects
/// I/O errors, and limits the count to what `O_DIRECT` allows. A reduced count also replaces the
/// syscall's own argument.
fn prepare(cx: &mut Context<'_>, transfer: Transfer) -> Result<Transfer, Failure> {
    let Transfer { from, from_offset, to, to_offset, count, .. } = transfer;
    if let File::Regular(file) = cx.file(from)?
        && file.is_generated
    {
        let offset = cx.tracee.read_optional(from_offset)?;
        crate::procfs::refresh(cx, from, offset.map(|offset| offset as u64))?;
    }
    if !cx.progress.has_blocked {
        cx.node.inject_io_error(cx.pid, from, Access::Read)?;
        cx.node.inject_io_error(cx.pid, to, Access::Write)?;
    }
    let from = fs::CopyEnd { fd: from, offset: from_offset };
    let allowed = fs::limit_copy(cx, from, fs::CopyEnd { fd: to, offset: to_offset }, count)?;
    if allowed < count {
        let index = if cx.call.number == libc::SYS_sendfile { 3 } else { 4 };
        cx.call = cx.call.with(index, allowed as u64);
    }
    Ok(Transfer { count: allowed, ..transfer })
}

pub(super) fn vmsplice(cx: &mut Context<'_>, fd: Fd, _: Address, _: usize, flags: u32) -> Handled {
    match cx.execute(cx.call.with(3, (flags | libc::SPLICE_F_NONBLOCK).into())) {
        Err(Failure::Errno(Errno::AGAIN)) if flags & libc::SPLICE_F_NONBLOCK == 0 => {
            let wait = Wait::new(Interruption::Restartable);
            Ok(Action::Block(wait.on_descriptor(cx.copy(fd)?, READABLE | WRITABLE)))
        }
        result => result.and_then(ok),
    }
}

fn transfer(cx: &mut Context<'_>, transfer: Transfer) -> Handled {
    if let Some(handled) = fs::resume_sync(cx) {
        return handled;
    }
    let transfer = prepare(cx, transfer)?;
    let (source, target) = (cx.file(transfer.from)?, cx.file(transfer.to)?);
    let is_pipe = |file| matches!(file, File::Stream { is_socket: false, .. } | File::Output(..));
    // Unsupported combinations of files fail with `EINVAL`, after which programs fall back to
    // `read` and `write`.
    let moved = match (source, target) {
        _ if transfer.count == 0 => Ok(0),
        (File::Regular(_), File::Emulated(id)) => send_file(cx, transfer, id),
        (_, File::Emulated(id)) if is_pipe(source) => send_from_pipe(cx, transfer, id),
        (File::Emulated(id), _) if is_pipe(target) => receive_into_pipe(cx, transfer, id),
        (File::Emulated(_) | File::Random, _) | (_, File::Emulated(_)) => fail(Errno::INVAL),
        (File::Stream { .. }, File::Regular(_))
            if poll_now(cx.copy(transfer.from)?, READABLE) == 0 =>
        {
            fail(Errno::AGAIN)
        }
        (_, File::Regular(file)) => {
            return fs::copy_into(cx, transfer.to, file, transfer.to_offset);
        }
        _ => {
            let (from, to) = (cx.copy(transfer.from)?, cx.copy(transfer.to)?);
            without_blocking(&from, || without_blocking(&to, || cx.execute_original()))
        }
    };
    if matches!(target, File::Output(..)) {
        cx.node.read_output_pipes();
    }
    match moved {
        Err(Failure::Errno(Errno::AGAIN)) => block(cx, transfer, source, target),
        Err(Failure::Errno(_)) if cx.progress.transferred > 0 => ok(cx.progress.transferred),
        moved => {
            cx.made_progress();
            moved.and_then(ok)
        }
    }
}

/// Blocks the thread until a transfer can continue. The thread waits for the source if that has no
/// data, and otherwise for room in the target. If that end is in non-blocking mode, the syscall
/// returns at once instead.
fn block(cx: &mut Context<'_>, transfer: Transfer, source: File, target: File) -> Handled {
    let has_input = match source {
        File::Emulated(id) => cx.node.readiness(id, &cx.tracee) & READABLE != 0,
        _ => poll_now(cx.copy(transfer.from)?, READABLE) != 0,
    };
    let (fd, file, events) =
        if has_input { (transfer.to, target, WRITABLE) } else { (transfer.from, source, READABLE) };
    let wait = Wait::new(Interruption::Restartable);
    match file {
        File::Emulated(id) if !cx.description(id)?.nonblocking => {
            Ok(Action::Block(wait.on(WaitKey::Description(id))))
        }
        File::Stream { nonblocking: false, is_socket, .. }
            if is_socket || !transfer.pipes_never_block =>
        {
            Ok(Action::Block(wait.on_descriptor(cx.copy(fd)?, events)))
        }
        _ => cx.would_block(),
    }
}

fn send_file(
    cx: &mut Context<'_>,
    transfer: Transfer,
    socket: DescriptionId,
) -> Result<i64, Failure> {
    let file = cx.copy(transfer.from)?;
    let mut bytes = vec![0; CHUNK];
    while cx.progress.transferred < transfer.count {
        let given = cx.tracee.read_optional(transfer.from_offset)?;
        let offset = given.map_or_else(|| rustix::fs::tell(&file), |offset| Ok(offset as u64))?;
        let wanted = (transfer.count - cx.progress.transferred).min(CHUNK);
        let count = rustix::io::pread(&file, &mut bytes[..wanted], offset)?;
        if count == 0 {
            break;
        }
        let sent = socket::try_send(cx, socket, &bytes[..count])?;
        cx.progress.transferred += sent;
        let end = offset + sent as u64;
        match given {
            Some(_) => cx.tracee.write(transfer.from_offset, &(end as i64))?,
            None => _ = rustix::fs::seek(&file, SeekFrom::Start(end))?,
        }
    }
    Ok(cx.progress.transferred as i64)
}

fn send_from_pipe(
    cx: &mut Context<'_>,
    transfer: Transfer,
    socket: DescriptionId,
) -> Result<i64, Failure> {
    // The socket may accept only part of the data, so peek at the pipe first. `tee` is the only way
    // to do that.
    let (pipe, (reader, writer)) = (cx.copy(transfer.from)?, pipe_with(PipeFlags::CLOEXEC)?);
    let count =
        rustix::pipe::tee(&pipe, &writer, transfer.count.min(CHUNK), SpliceFlags::NONBLOCK)?;
    if count == 0 {
        return Ok(0);
    }
    let mut bytes = vec![0; count];
    rustix::io::read(&reader, &mut bytes)?;
    let sent = socket::try_send(cx, socket, &bytes)?;
    Ok(rustix::io::read(&pipe, &mut bytes[..sent])? as i64)
}

fn receive_into_pipe(
    cx: &mut Context<'_>,
    transfer: Transfer,
    socket: DescriptionId,
) -> Result<i64, Failure> {
    let pipe = cx.copy(transfer.to)?;
    let bytes = socket::try_receive(cx, socket, transfer.count.min(CHUNK), true)?;
    if bytes.is_empty() {
        return Ok(0);
    }
    let count = without_blocking(&pipe, || Ok(rustix::io::write(&pipe, &bytes)?))?;
    Ok(socket::try_receive(cx, socket, count, false)?.len() as i64)
}
