//! Emulates blocking reads and writes on kernel files: pipes, Unix sockets, eventfds and terminals.

use super::{Action, Context, Fd, Handled, ok};
use crate::node::{Deadline, File, Interruption, READABLE, WRITABLE, Wait, WaitKey, poll_now};
use crate::ptrace::{Buffers, Failure};
use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};
use rustix::io::Errno;
use rustix::net::sockopt::{Timeout, socket_timeout, socket_type};
use rustix::net::{RecvFlags, SocketType, recv};
use std::os::fd::OwnedFd;

/// The maximum number of bytes that the tracer reads or writes at once on a program's behalf.
const CHUNK: usize = 1 << 20;

/// Returns a duplicate of `fd` if the read or write is in blocking mode, or `None` if it is
/// non-blocking.
fn blocking_file(cx: &mut Context<'_>, fd: Fd, flags: i32) -> Result<Option<OwnedFd>, Failure> {
    if let Some(held) = cx.progress.held.take() {
        return Ok(Some(held));
    }
    let blocks = matches!(cx.file(fd)?, File::Stream { nonblocking: false, .. });
    if blocks && flags & libc::MSG_DONTWAIT == 0 { cx.copy(fd).map(Some) } else { Ok(None) }
}

/// Handles a non-blocking read or write. Reading the syscall's result costs another ptrace-stop, so
/// the tracer reads it only if the thread may be busy-waiting.
fn transfer_nonblocking(cx: &mut Context<'_>) -> Handled {
    if !cx.node.may_be_polling(cx.tid) {
        return Ok(Action::PassThrough);
    }
    match cx.execute_original() {
        Err(Failure::Errno(Errno::AGAIN)) => cx.would_block(),
        result => {
            cx.made_progress();
            result.and_then(ok)
        }
    }
}

/// Runs `action` with `O_NONBLOCK` temporarily set on a file. No other thread runs meanwhile, so
/// none can observe the flag.
pub(super) fn without_blocking<T>(
    file: &OwnedFd,
    action: impl FnOnce() -> Result<T, Failure>,
) -> Result<T, Failure> {
    let flags = fcntl_getfl(file)?;
    fcntl_setfl(file, flags | OFlags::NONBLOCK)?;
    let result = action();
    fcntl_setfl(file, flags)?;
    result
}

/// Blocks until a file is readable or writable, or until its socket timeout has expired.
fn block(cx: &mut Context<'_>, file: OwnedFd, events: u32) -> Handled {
    let kind = if events == READABLE { Timeout::Recv } else { Timeout::Send };
    let timeout = socket_timeout(&file, kind).ok().flatten();
    let deadline: Option<Deadline> = cx.deadline_after(timeout.map(|it| it.as_nanos() as u64));
    if cx.has_expired(deadline) {
        return cx.would_block();
    }
    let interruption =
        if deadline.is_some() { Interruption::Fails } else { Interruption::Restartable };
    let wait = Wait::new(interruption).until(deadline);
    // An unconnected datagram socket polls as writable even if the receiver's queue is full, so the
    // send is retried after any activity.
    let wait = if events == WRITABLE && poll_now(&file, events) != 0 {
        wait.on(WaitKey::Activity)
    } else {
        wait.on_descriptor(rustix::io::dup(&file)?, events)
    };
    cx.progress.held = Some(file);
    Ok(Action::Block(wait))
}

/// Returns true if `read` would fail at once, as it does on the write end of a pipe. Call this
/// function only when `poll` reports nothing to read.
fn read_fails(file: &OwnedFd) -> Result<bool, Failure> {
    match recv(file, &mut [0_u8; 0], RecvFlags::DONTWAIT | RecvFlags::PEEK) {
        Err(Errno::NOTSOCK) => Ok(fcntl_getfl(file)? & OFlags::ACCMODE == OFlags::WRONLY),
        Ok(_) | Err(Errno::AGAIN) => Ok(false),
        Err(_) => Ok(true),
    }
}

/// Handles a syscall that reads from a kernel file into `buffers`. `plain` means that the syscall
/// returns only data, without an address or control messages.
pub(super) fn receive(
    cx: &mut Context<'_>,
    fd: Fd,
    buffers: &Buffers,
    flags: i32,
    plain: bool,
) -> Handled {
    let Some(file) = blocking_file(cx, fd, flags)? else { return transfer_nonblocking(cx) };
    if plain && buffers.len() == 0 {
        return Ok(Action::PassThrough);
    }
    let waits_for_all = flags & (libc::MSG_WAITALL | libc::MSG_PEEK) == libc::MSG_WAITALL
        && socket_type(&file) == Ok(SocketType::STREAM);
    loop {
        if poll_now(&file, READABLE) == 0 {
            if !cx.progress.has_blocked && read_fails(&file)? {
                return Ok(Action::PassThrough);
            }
            return block(cx, file, READABLE);
        }
        cx.made_progress();
        // After a wait, another thread may have closed or replaced the program's descriptor. So if
        // the syscall returns only data, the tracer reads that data from its own duplicate.
        if !plain || !(waits_for_all || cx.progress.has_blocked && flags == 0) {
            return without_blocking(&file, || cx.execute_original()).and_then(ok);
        }
        let done = cx.progress.transferred;
        let mut bytes = vec![0; (buffers.len() - done).min(CHUNK)];
        let count = match rustix::io::read(&file, &mut bytes) {
            Err(_) if done > 0 => return ok(done),
            result => result?,
        };
        cx.tracee.scatter(buffers, done, &bytes[..count])?;
        cx.progress.transferred += count;
        if !waits_for_all || count == 0 || done + count == buffers.len() {
            return ok(done + count);
        }
    }
}

/// Handles a syscall that writes `buffers` to a kernel file. The thread writes the first part
/// itself, so that its credentials and control messages apply. The tracer writes the rest.
pub(super) fn send(cx: &mut Context<'_>, fd: Fd, buffers: &Buffers, flags: i32) -> Handled {
    let Some(file) = blocking_file(cx, fd, flags)? else { return transfer_nonblocking(cx) };
    cx.made_progress();
    if cx.progress.transferred == 0 {
        match without_blocking(&file, || cx.execute_original()) {
            Ok(count) if (count as usize) < buffers.len() => {
                // After a short write, write the rest only if the file is now full, like a pipe or
                // a stream socket. An eventfd is different: it takes just eight bytes of any
                // buffer.
                if poll_now(&file, WRITABLE) != 0 {
                    return ok(count);
                }
                cx.progress.transferred = count as usize;
            }
            Err(Failure::Errno(Errno::AGAIN)) => return block(cx, file, WRITABLE),
            result => return result.and_then(ok),
        }
    }
    while cx.progress.transferred < buffers.len() {
        let bytes = cx.tracee.gather(buffers, cx.progress.transferred, CHUNK)?;
        match without_blocking(&file, || Ok(rustix::io::write(&file, &bytes)?)) {
            Ok(count) => cx.progress.transferred += count,
            Err(Failure::Errno(Errno::AGAIN)) => return block(cx, file, WRITABLE),
            Err(_) => {
                if socket_type(&file).is_err() {
                    cx.raise(libc::SIGPIPE);
                }
                break;
            }
        }
    }
    ok(cx.progress.transferred)
}
