//! Moves bytes between the buffers of a program and an emulated socket.

use super::address::{self, AddressRole};
use super::{Emulated, Inet, control, netlink};
use crate::net::{ERR, NetError, Protocol, RDHUP, SocketId};
use crate::node::DescriptionId;
use crate::ptrace::{Buffers, Failure};
use crate::syscall::{Context, Handled, fail, ok};
use rustix::io::Errno;

/// The maximum number of bytes that are read from the program for one datagram. A message of this
/// length is already too long, and fails with `EMSGSIZE`.
const DATAGRAM_LIMIT: usize = 1 << 16;

/// A message to send. `name` is the destination address and `control` the control data; each is
/// empty if absent.
#[derive(Debug)]
pub(super) struct Outgoing<'a> {
    pub(super) buffers: &'a Buffers,
    pub(super) name: &'a [u8],
    pub(super) control: &'a [u8],
    pub(super) flags: i32,
}

/// The length, source address and control messages of a received message.
#[derive(Debug, Default)]
pub(super) struct Received {
    /// The length that the syscall returns. With `MSG_TRUNC`, it can exceed the number of bytes
    /// copied.
    pub(super) length: usize,
    pub(super) is_truncated: bool,
    /// Whether the message comes from the error queue.
    pub(super) is_error: bool,
    pub(super) name: Vec<u8>,
    pub(super) control: Vec<Vec<u8>>,
}

pub(super) fn has_error(cx: &Context<'_>, socket: Emulated) -> bool {
    socket.inet.is_some_and(|inet| cx.node.network.readiness(inet.id) & ERR != 0)
}

/// Sends as much of a message as fits into the socket's buffer. `sent` counts the bytes sent so
/// far. Returns false if the rest must wait for buffer space.
pub(super) fn send_some(
    cx: &mut Context<'_>,
    socket: Emulated,
    message: &Outgoing<'_>,
    sent: &mut usize,
) -> Result<bool, Failure> {
    if message.flags & libc::MSG_OOB != 0 {
        return cx.refuse("MSG_OOB", Errno::OPNOTSUPP);
    }
    if let Some(Inet { id, protocol: Protocol::Tcp, .. }) = socket.inet {
        if message.flags & libc::MSG_FASTOPEN != 0 {
            return cx.refuse("MSG_FASTOPEN", Errno::OPNOTSUPP);
        }
        return send_to_stream(cx, id, message, sent);
    }
    let payload = cx.tracee.gather(message.buffers, 0, DATAGRAM_LIMIT)?;
    let length = payload.len();
    match socket.inet {
        Some(inet) => send_datagram(cx, inet, message, payload)?,
        None if length == DATAGRAM_LIMIT => return fail(Errno::MSGSIZE),
        None => netlink::send(cx, socket, message.name, &payload)?,
    }
    *sent = length;
    cx.made_progress();
    Ok(true)
}

fn send_to_stream(
    cx: &mut Context<'_>,
    id: SocketId,
    message: &Outgoing<'_>,
    sent: &mut usize,
) -> Result<bool, Failure> {
    loop {
        // After a partial transfer, the syscall returns its byte count, and the next syscall
        // reports the socket's error.
        if *sent > 0 && cx.node.network.readiness(id) & ERR != 0 {
            return Ok(true);
        }
        let room = match cx.node.network.write_room(id) {
            Ok(room) => room,
            Err(NetError::WouldBlock) => return Ok(message.buffers.len() == 0),
            Err(_) if *sent > 0 => return Ok(true),
            Err(error) => return Err(raise_sigpipe(cx, error, message.flags)),
        };
        let bytes = match cx.tracee.gather(message.buffers, *sent, room) {
            Err(Failure::Errno(_)) if *sent > 0 => return Ok(true),
            result => result?,
        };
        if message.flags & libc::MSG_MORE == 0 {
            cx.node.network.write(id, &bytes);
        } else {
            cx.node.network.write_more(id, &bytes);
        }
        cx.made_progress();
        *sent += bytes.len();
        if *sent >= message.buffers.len() {
            return Ok(true);
        }
    }
}

fn raise_sigpipe(cx: &Context<'_>, error: NetError, flags: i32) -> Failure {
    if error == NetError::BrokenPipe && flags & libc::MSG_NOSIGNAL == 0 {
        cx.raise(libc::SIGPIPE);
    }
    error.into()
}

fn send_datagram(
    cx: &mut Context<'_>,
    socket: Inet,
    message: &Outgoing<'_>,
    payload: Vec<u8>,
) -> Result<(), Failure> {
    if message.flags & libc::MSG_MORE != 0 {
        return cx.refuse("MSG_MORE on a UDP socket", Errno::OPNOTSUPP);
    }
    let to = match message.name {
        [] => None,
        name => Some(address::decode(cx, socket, name, AddressRole::Peer)?),
    };
    let envelope = control::envelope(cx, socket.id, to, message.control)?;
    Ok(cx.node.network.send_datagram(socket.id, payload, envelope)?)
}

/// Sends one message on an emulated socket. May block, except with `O_NONBLOCK` or `MSG_DONTWAIT`.
pub(super) fn send(cx: &mut Context<'_>, socket: Emulated, message: &Outgoing<'_>) -> Handled {
    let mut sent = cx.progress.transferred;
    if send_some(cx, socket, message, &mut sent)? {
        return ok(sent);
    }
    cx.progress.transferred = sent;
    socket.blocking(cx, message.flags, libc::SO_SNDTIMEO)?.wait(cx)
}

/// Receives data into `buffers`, whose first `filled` bytes are already in use. Returns `None` if
/// the thread must wait for data. If `may_wait` is false, any amount of data completes the call.
pub(super) fn receive_some(
    cx: &mut Context<'_>,
    socket: Emulated,
    buffers: &Buffers,
    flags: i32,
    may_wait: bool,
    filled: &mut usize,
) -> Result<Option<Received>, Failure> {
    if flags & libc::MSG_ERRQUEUE != 0 {
        return receive_error(cx, socket, buffers).map(Some);
    }
    if let Some(Inet { id, protocol: Protocol::Tcp, .. }) = socket.inet {
        let length = receive_from_stream(cx, id, buffers, flags, may_wait, filled)?;
        return Ok(length.map(|length| Received { length, ..Received::default() }));
    }
    let peek = flags & libc::MSG_PEEK != 0;
    let (payload, name, control) = match socket.inet {
        Some(inet) => match cx.node.network.read_datagram(inet.id, peek) {
            Ok(Some(datagram)) => {
                let name = address::encode(datagram.source, inet.ipv6);
                let control = control::for_datagram(cx.node.network.options(inet.id), &datagram);
                (datagram.payload, name, control)
            }
            Ok(None) if may_wait => return Ok(Some(Received::default())),
            Ok(None) | Err(NetError::WouldBlock) => return Ok(None),
            Err(error) => return Err(error.into()),
        },
        None => match socket.netlink(cx)?.next_reply(peek) {
            Some(reply) => (reply, netlink::kernel_address(), Vec::new()),
            None => return Ok(None),
        },
    };
    let copied = payload.len().min(buffers.len());
    cx.tracee.scatter(buffers, 0, &payload[..copied])?;
    if !peek {
        cx.made_progress();
    }
    let length = if flags & libc::MSG_TRUNC != 0 { payload.len() } else { copied };
    let is_truncated = copied < payload.len();
    Ok(Some(Received { length, is_truncated, is_error: false, name, control }))
}

/// Handles `MSG_ERRQUEUE`, which never blocks.
fn receive_error(
    cx: &mut Context<'_>,
    socket: Emulated,
    buffers: &Buffers,
) -> Result<Received, Failure> {
    let inet = socket.inet.ok_or(Errno::AGAIN)?;
    let datagram = cx.node.network.take_undeliverable(inet.id).ok_or(Errno::AGAIN)?;
    let length = datagram.payload.len().min(buffers.len());
    cx.tracee.scatter(buffers, 0, &datagram.payload[..length])?;
    Ok(Received {
        length,
        is_truncated: length < datagram.payload.len(),
        is_error: true,
        name: address::encode(datagram.destination, inet.ipv6),
        control: vec![control::for_undeliverable(&datagram, inet.ipv6)],
    })
}

fn receive_from_stream(
    cx: &mut Context<'_>,
    id: SocketId,
    buffers: &Buffers,
    flags: i32,
    may_wait: bool,
    filled: &mut usize,
) -> Result<Option<usize>, Failure> {
    if flags & libc::MSG_OOB != 0 {
        return fail(Errno::INVAL);
    }
    let (capacity, peek) = (buffers.len(), flags & libc::MSG_PEEK != 0);
    let low_water = cx.node.network.options(id).receive_low_water;
    let wanted = if flags & libc::MSG_WAITALL != 0 { capacity } else { low_water.min(capacity) };
    loop {
        let network = &mut cx.node.network;
        let is_ending = network.readiness(id) & (ERR | RDHUP) != 0;
        // After a partial transfer, the syscall returns its byte count, and the next syscall
        // reports the socket's error.
        if *filled > 0 && is_ending && network.status(id).readable == 0 {
            return Ok(Some(*filled));
        }
        let bytes = match network.peek(id, capacity.saturating_sub(*filled)) {
            Ok(bytes) => bytes,
            Err(NetError::WouldBlock) if may_wait || *filled == 0 => return Ok(None),
            Err(_) if *filled > 0 => return Ok(Some(*filled)),
            Err(error) => return Err(error.into()),
        };
        if peek && bytes.len() < wanted && may_wait && !is_ending {
            return Ok(None);
        }
        if flags & libc::MSG_TRUNC == 0 {
            match cx.tracee.scatter(buffers, *filled, &bytes) {
                Err(Failure::Errno(_)) if *filled > 0 => return Ok(Some(*filled)),
                result => result?,
            }
        }
        if peek || bytes.is_empty() {
            return Ok(Some(*filled + bytes.len()));
        }
        cx.node.network.consume(id, bytes.len());
        cx.made_progress();
        *filled += bytes.len();
        if *filled >= wanted {
            return Ok(Some(*filled));
        }
    }
}

/// Receives one message from an emulated socket. May block, except with `O_NONBLOCK` or
/// `MSG_DONTWAIT`. `report` writes the source address and control data to the program.
pub(super) fn receive(
    cx: &mut Context<'_>,
    socket: Emulated,
    buffers: &Buffers,
    flags: i32,
    report: impl FnOnce(&Context<'_>, &Received) -> Result<(), Failure>,
) -> Handled {
    let blocking = socket.blocking(cx, flags, libc::SO_RCVTIMEO)?;
    let mut filled = cx.progress.transferred;
    match receive_some(cx, socket, buffers, flags, blocking.is_allowed, &mut filled)? {
        Some(received) => {
            report(cx, &received)?;
            ok(received.length)
        }
        None => {
            cx.progress.transferred = filled;
            blocking.wait(cx)
        }
    }
}

pub(in crate::syscall) fn read(cx: &mut Context<'_>, id: DescriptionId, to: &Buffers) -> Handled {
    if to.len() == 0 {
        return ok(0);
    }
    let socket = Emulated::of(cx, id)?;
    receive(cx, socket, to, 0, |_, _| Ok(()))
}

pub(in crate::syscall) fn write(
    cx: &mut Context<'_>,
    id: DescriptionId,
    from: &Buffers,
) -> Handled {
    let socket = Emulated::of(cx, id)?;
    send(cx, socket, &Outgoing { buffers: from, name: &[], control: &[], flags: 0 })
}

/// Sends as many bytes as fit into the socket's buffer, without blocking. `sendfile` and `splice`
/// use this function.
pub(in crate::syscall) fn try_send(
    cx: &mut Context<'_>,
    id: DescriptionId,
    bytes: &[u8],
) -> Result<usize, Failure> {
    let Inet { id, protocol, .. } = Emulated::of(cx, id)?.inet.ok_or(Errno::INVAL)?;
    if protocol == Protocol::Udp {
        let envelope = control::envelope(cx, id, None, &[])?;
        cx.node.network.send_datagram(id, bytes.to_vec(), envelope)?;
        return Ok(bytes.len());
    }
    let room = cx.node.network.write_room(id).map_err(|error| raise_sigpipe(cx, error, 0))?;
    let count = room.min(bytes.len());
    cx.node.network.write(id, &bytes[..count]);
    Ok(count)
}

/// Receives at most `limit` bytes from a TCP socket, without blocking. `splice` uses this function.
pub(in crate::syscall) fn try_receive(
    cx: &mut Context<'_>,
    id: DescriptionId,
    limit: usize,
    peek: bool,
) -> Result<Vec<u8>, Failure> {
    let Some(Inet { id, protocol: Protocol::Tcp, .. }) = Emulated::of(cx, id)?.inet else {
        return fail(Errno::INVAL);
    };
    let bytes = cx.node.network.peek(id, limit)?;
    if !peek {
        cx.node.network.consume(id, bytes.len());
    }
    Ok(bytes)
}
