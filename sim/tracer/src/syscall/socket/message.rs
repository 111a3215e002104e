//! The `send` and `recv` families, and their message headers.

use super::transfer::{self, Outgoing, Received};
use super::{Emulated, Target, address, unix};
use crate::node::Deadline;
use crate::ptrace::{Address, Buffers, Failure, Ptr, plain_struct};
use crate::syscall::{Context, Fd, Handled, Timespec, fail, ok, stream};
use rustix::io::Errno;
use std::mem::offset_of;

/// The maximum size of a message's control data (`net.core.optmem_max`).
const CONTROL_MAX: u64 = 128 << 10;

plain_struct! {
    /// `struct msghdr`.
    pub(in crate::syscall) struct Header {
        name: u64,
        name_length: u32,
        padding: u32,
        buffers: u64,
        buffer_count: u64,
        control: u64,
        control_length: u64,
        flags: i32,
        end_padding: u32,
    }
}

plain_struct! {
    /// `struct mmsghdr`.
    pub(in crate::syscall) struct BatchEntry { header: Header, length: u32, padding: u32 }
}

/// The progress of a blocked `sendmmsg` or `recvmmsg`.
#[derive(Clone, Copy, Debug, Default)]
struct Batch {
    index: usize,
    /// The number of bytes of the message at `index` that have been transferred.
    partial: usize,
    /// The deadline from the `timeout` argument of `recvmmsg`.
    deadline: Option<Deadline>,
}

impl Batch {
    fn resume(cx: &mut Context<'_>) -> Option<Batch> {
        cx.progress.state.take()?.downcast().ok().map(|batch| *batch)
    }

    /// Saves the batch's progress before the thread blocks. If a signal or a timeout ends the wait,
    /// a partly transferred message is included in the returned count.
    fn suspend(self, cx: &mut Context<'_>, entries: Ptr<BatchEntry>) -> Result<(), Failure> {
        if self.partial > 0 {
            write_length(cx, entries.at(self.index), self.partial)?;
        }
        cx.progress.transferred = self.index + usize::from(self.partial > 0);
        cx.progress.state = Some(Box::new(self));
        Ok(())
    }
}

fn field<T, U>(of: Ptr<T>, offset: usize) -> Ptr<U> {
    of.cast::<u8>().at(offset).cast()
}

fn write_length(cx: &Context<'_>, entry: Ptr<BatchEntry>, length: usize) -> Result<(), Failure> {
    cx.tracee.write(field(entry, offset_of!(BatchEntry, length)), &(length as u32))
}

impl Header {
    fn read_buffers(&self, cx: &Context<'_>) -> Result<Buffers, Failure> {
        if self.buffer_count > libc::UIO_MAXIOV as u64 {
            return fail(Errno::MSGSIZE);
        }
        cx.tracee.read_buffers(Ptr::new(self.buffers), self.buffer_count as usize)
    }

    fn read_name(&self, cx: &Context<'_>) -> Result<Vec<u8>, Failure> {
        let length = if self.name == 0 { 0 } else { self.name_length.min(address::MAX_LENGTH) };
        address::read(cx, Ptr::new(self.name), length)
    }

    fn read_control(&self, cx: &Context<'_>) -> Result<Vec<u8>, Failure> {
        if self.control_length > CONTROL_MAX {
            return fail(Errno::NOBUFS);
        }
        cx.tracee.read_array(Ptr::new(self.control), self.control_length as usize)
    }

    /// Writes a received message's source address, control messages and flags to the program's
    /// `msghdr` at `at`.
    fn report(mut self, cx: &Context<'_>, at: Ptr<Header>, got: &Received) -> Result<(), Failure> {
        if self.name != 0 {
            let length = got.name.len().min(self.name_length as usize);
            cx.tracee.write_array(Ptr::new(self.name), &got.name[..length])?;
            self.name_length = got.name.len() as u32;
        }
        self.flags = if got.is_truncated { libc::MSG_TRUNC } else { 0 };
        self.flags |= if got.is_error { libc::MSG_ERRQUEUE } else { 0 };
        let room = if self.control == 0 { 0 } else { self.control_length as usize };
        let mut control = Vec::new();
        for message in &got.control {
            if control.len() + message.len() > room {
                self.flags |= libc::MSG_CTRUNC;
                break;
            }
            control.extend(message);
            control.resize(control.len().next_multiple_of(8).min(room), 0);
        }
        cx.tracee.write_array(Ptr::<u8>::new(self.control), &control)?;
        self.control_length = control.len() as u64;
        cx.tracee.write(at, &self)
    }
}

pub(in crate::syscall) fn sendto(
    cx: &mut Context<'_>,
    fd: Fd,
    buffer: Address,
    length: usize,
    flags: i32,
    name: Address,
    size: u32,
) -> Handled {
    let target = Target::of(cx, fd)?;
    let buffers = &Buffers::single(buffer, length);
    let name = &address::read(cx, name, if name.is_null() { 0 } else { size })?;
    let Target::Emulated(socket) = target else {
        unix::check_destination(cx, name)?;
        return stream::send(cx, fd, buffers, flags);
    };
    transfer::send(cx, socket, &Outgoing { buffers, name, control: &[], flags })
}

pub(in crate::syscall) fn sendmsg(
    cx: &mut Context<'_>,
    fd: Fd,
    header: Ptr<Header>,
    flags: i32,
) -> Handled {
    let target = Target::of(cx, fd)?;
    let header = cx.tracee.read(header)?;
    let (buffers, name) = (&header.read_buffers(cx)?, &header.read_name(cx)?);
    let Target::Emulated(socket) = target else {
        unix::check_destination(cx, name)?;
        return stream::send(cx, fd, buffers, flags);
    };
    let control = &header.read_control(cx)?;
    transfer::send(cx, socket, &Outgoing { buffers, name, control, flags })
}

pub(in crate::syscall) fn sendmmsg(
    cx: &mut Context<'_>,
    fd: Fd,
    entries: Ptr<BatchEntry>,
    count: u32,
    flags: i32,
) -> Handled {
    let count = count.min(libc::UIO_MAXIOV as u32) as usize;
    let Target::Emulated(socket) = Target::of(cx, fd)? else {
        for entry in cx.tracee.read_array(entries, count)? {
            let name = entry.header.read_name(cx)?;
            unix::check_destination(cx, &name)?;
        }
        return stream::send(cx, fd, &Buffers::default(), flags);
    };
    let mut batch = Batch::resume(cx).unwrap_or_default();
    while batch.index < count {
        match send_entry(cx, socket, entries.at(batch.index), flags, &mut batch.partial) {
            Ok(Some(is_whole)) => {
                (batch.index, batch.partial) = (batch.index + 1, 0);
                if !is_whole {
                    break;
                }
            }
            Ok(None) => {
                batch.suspend(cx, entries)?;
                return socket.blocking(cx, flags, libc::SO_SNDTIMEO)?.wait(cx);
            }
            Err(Failure::Errno(_)) if batch.index > 0 => break,
            Err(failure) => return Err(failure),
        }
    }
    ok(batch.index)
}

/// Sends one message of a `sendmmsg` batch. Returns whether all of it was sent, or `None` if the
/// thread must wait for buffer space.
fn send_entry(
    cx: &mut Context<'_>,
    socket: Emulated,
    entry: Ptr<BatchEntry>,
    flags: i32,
    sent: &mut usize,
) -> Result<Option<bool>, Failure> {
    let header = cx.tracee.read(entry)?.header;
    let (buffers, name) = (&header.read_buffers(cx)?, &header.read_name(cx)?);
    let control = &header.read_control(cx)?;
    if !transfer::send_some(cx, socket, &Outgoing { buffers, name, control, flags }, sent)? {
        return Ok(None);
    }
    write_length(cx, entry, *sent)?;
    Ok(Some(*sent == buffers.len()))
}

pub(in crate::syscall) fn recvfrom(
    cx: &mut Context<'_>,
    fd: Fd,
    buffer: Address,
    length: usize,
    flags: i32,
    name: Address,
    size: Ptr<i32>,
) -> Handled {
    let buffers = Buffers::single(buffer, length);
    let Target::Emulated(socket) = Target::of(cx, fd)? else {
        return stream::receive(cx, fd, &buffers, flags, name.is_null());
    };
    transfer::receive(cx, socket, &buffers, flags, |cx, received| {
        if name.is_null() { Ok(()) } else { address::write(cx, name, size, &received.name) }
    })
}

pub(in crate::syscall) fn recvmsg(
    cx: &mut Context<'_>,
    fd: Fd,
    at: Ptr<Header>,
    flags: i32,
) -> Handled {
    let target = Target::of(cx, fd)?;
    let header = cx.tracee.read(at)?;
    let buffers = header.read_buffers(cx)?;
    let Target::Emulated(socket) = target else {
        let plain = header.name == 0 && header.control_length == 0;
        return stream::receive(cx, fd, &buffers, flags, plain);
    };
    transfer::receive(cx, socket, &buffers, flags, |cx, received| header.report(cx, at, received))
}

/// Handles `recvmmsg`. As in Linux, its timeout is checked only after each received message.
pub(in crate::syscall) fn recvmmsg(
    cx: &mut Context<'_>,
    fd: Fd,
    entries: Ptr<BatchEntry>,
    count: u32,
    flags: i32,
    timeout: Ptr<Timespec>,
) -> Handled {
    let Target::Emulated(socket) = Target::of(cx, fd)? else {
        return stream::receive(cx, fd, &Buffers::default(), flags, false);
    };
    let nanos = cx.tracee.read_optional(timeout)?.map(Timespec::to_nanos).transpose()?;
    let now = Deadline::Monotonic(cx.node.clock.monotonic);
    let deadline = nanos.map(|nanos| now.later_by(nanos));
    let mut batch = Batch::resume(cx).unwrap_or(Batch { deadline, ..Batch::default() });
    let mut blocking = socket.blocking(cx, flags, libc::SO_RCVTIMEO)?;
    while batch.index < count as usize {
        let (entry, may_wait) = (entries.at(batch.index), blocking.is_allowed);
        match receive_entry(cx, socket, entry, flags, may_wait, &mut batch.partial) {
            Ok(true) => (batch.index, batch.partial) = (batch.index + 1, 0),
            Ok(false) if may_wait || batch.index == 0 => {
                batch.suspend(cx, entries)?;
                return blocking.wait(cx);
            }
            Ok(false) => break,
            Err(Failure::Errno(_)) if batch.index > 0 => break,
            Err(failure) => return Err(failure),
        }
        blocking.is_allowed &= flags & libc::MSG_WAITFORONE == 0;
        if cx.has_expired(batch.deadline) || transfer::has_error(cx, socket) {
            break;
        }
    }
    if let Some(deadline) = batch.deadline {
        cx.tracee.write(timeout, &Timespec::from_nanos(deadline.remaining(cx.node.clock)))?;
    }
    ok(batch.index)
}

/// Receives one message of a `recvmmsg` batch. Returns false if the thread must wait for data.
fn receive_entry(
    cx: &mut Context<'_>,
    socket: Emulated,
    entry: Ptr<BatchEntry>,
    flags: i32,
    may_wait: bool,
    filled: &mut usize,
) -> Result<bool, Failure> {
    let header = cx.tracee.read(entry)?.header;
    let buffers = header.read_buffers(cx)?;
    let Some(got) = transfer::receive_some(cx, socket, &buffers, flags, may_wait, filled)? else {
        return Ok(false);
    };
    header.report(cx, entry.cast(), &got)?;
    write_length(cx, entry, got.length)?;
    Ok(true)
}
