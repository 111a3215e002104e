//! The syscalls that bind sockets, report their addresses, and open and shut down connections.

use super::address::{self, AddressRole};
use super::{CREATION_FLAGS, Emulated, Inet, Socket, Target, netlink, unix};
use crate::ipc::Warning;
use crate::net::NetError;
use crate::node::Object;
use crate::ptrace::{Address, Ptr};
use crate::syscall::{Action, Context, Fd, Handled, fail, ok};
use rustix::io::Errno;

pub(in crate::syscall) fn bind(cx: &mut Context<'_>, fd: Fd, name: Address, size: u32) -> Handled {
    let target = Target::of(cx, fd)?;
    let name = address::read(cx, name, size)?;
    let Target::Emulated(socket) = target else { return unix::bind(cx, &name) };
    let Some(inet) = socket.inet else { return netlink::bind(cx, socket, &name) };
    let local = address::decode(cx, inet, &name, AddressRole::Local)?;
    cx.node.network.bind(inet.id, local)?;
    if local.port() != 0 {
        cx.node.record_bind(cx.pid, inet.id, inet.protocol);
    }
    ok(0)
}

pub(in crate::syscall) fn listen(cx: &mut Context<'_>, fd: Fd, backlog: u32) -> Handled {
    let Target::Emulated(socket) = Target::of(cx, fd)? else {
        return unix::listen(cx, fd, backlog);
    };
    cx.node.network.listen(socket.inet.ok_or(Errno::OPNOTSUPP)?.id, backlog as usize)?;
    cx.node.report_go_server(cx.tid);
    ok(0)
}

pub(in crate::syscall) fn accept(
    cx: &mut Context<'_>,
    fd: Fd,
    name: Address,
    size: Ptr<i32>,
) -> Handled {
    accept4(cx, fd, name, size, 0)
}

pub(in crate::syscall) fn accept4(
    cx: &mut Context<'_>,
    fd: Fd,
    name: Address,
    size: Ptr<i32>,
    flags: i32,
) -> Handled {
    if flags & !CREATION_FLAGS != 0 {
        return fail(Errno::INVAL);
    }
    let target = Target::of(cx, fd)?;
    // Linux reserves the descriptor before it looks for a connection.
    if !cx.progress.has_blocked && cx.node.processes[&cx.pid].is_at_open_files_limit() {
        return cx.timed_out(-i64::from(libc::EMFILE));
    }
    let socket = match target {
        Target::Emulated(socket) => socket,
        Target::Unix { nonblocking } => return unix::accept(cx, fd, nonblocking),
    };
    let listener = socket.inet.ok_or(Errno::OPNOTSUPP)?;
    let peer = match cx.node.network.pending_peer(listener.id) {
        Err(NetError::WouldBlock) => return socket.blocking(cx, 0, libc::SO_RCVTIMEO)?.wait(cx),
        result => result?,
    };
    if !name.is_null() {
        let peer = cx.node.network.show_peer(peer);
        address::write(cx, name, size, &address::encode(peer, listener.ipv6))?;
    }
    // The descriptor is created first, so that the connection stays in the accept queue if the
    // process has no free descriptor.
    let handle = cx.create_handle(flags)?;
    let id = cx.node.network.accept(listener.id)?;
    cx.made_progress();
    cx.install(handle, Object::Socket(Socket::Inet(Inet { id, ..listener })))
}

pub(in crate::syscall) fn connect(
    cx: &mut Context<'_>,
    fd: Fd,
    name: Address,
    size: u32,
) -> Handled {
    let target = Target::of(cx, fd)?;
    let name = address::read(cx, name, size)?;
    let socket = match target {
        Target::Emulated(socket) => socket,
        Target::Unix { nonblocking } => return unix::connect(cx, fd, &name, nonblocking),
    };
    let Some(inet) = socket.inet else { return netlink::connect(cx, socket, &name) };
    if address::family(&name)? == libc::AF_UNSPEC {
        cx.node.network.disconnect(inet.id);
        return ok(0);
    }
    connect_inet(cx, socket, inet, &name)
}

fn connect_inet(cx: &mut Context<'_>, socket: Emulated, inet: Inet, name: &[u8]) -> Handled {
    let peer = address::decode(cx, inet, name, AddressRole::Peer)?;
    let blocking = socket.blocking(cx, 0, libc::SO_SNDTIMEO)?;
    cx.node.record_connect(cx.pid);
    if cx.node.network.is_closed_port(inet.id, peer) {
        cx.node.warn(Warning::ClosedPort(peer.port()));
    }
    let mut result = cx.node.network.connect(inet.id, peer);
    if result == Err(NetError::InProgress) && blocking.is_allowed {
        // A handshake over the loopback interface completes immediately, so check for its result
        // before blocking.
        result = cx.node.network.connect(inet.id, peer);
    }
    match result {
        Ok(()) => ok(0),
        // The handshake has succeeded, and another thread's `connect` has already reported that.
        Err(NetError::IsConnected) if cx.progress.has_blocked => ok(0),
        Err(NetError::Already) if blocking.is_allowed => blocking.wait(cx),
        Err(NetError::Already) if cx.progress.has_blocked => fail(Errno::INPROGRESS),
        Err(NetError::Already) => cx.timed_out(-i64::from(libc::EALREADY)),
        Err(error) => Err(error.into()),
    }
}

pub(in crate::syscall) fn shutdown(cx: &mut Context<'_>, fd: Fd, how: i32) -> Handled {
    let Target::Emulated(socket) = Target::of(cx, fd)? else { return Ok(Action::PassThrough) };
    let inet = socket.inet.ok_or(Errno::OPNOTSUPP)?;
    if !matches!(how, libc::SHUT_RD | libc::SHUT_WR | libc::SHUT_RDWR) {
        return fail(Errno::INVAL);
    }
    cx.node.network.shutdown(inet.id, how != libc::SHUT_WR, how != libc::SHUT_RD)?;
    ok(0)
}

pub(in crate::syscall) fn getsockname(
    cx: &mut Context<'_>,
    fd: Fd,
    name: Address,
    size: Ptr<i32>,
) -> Handled {
    let Target::Emulated(socket) = Target::of(cx, fd)? else { return Ok(Action::PassThrough) };
    let local = match socket.inet {
        Some(inet) => address::encode(cx.node.network.status(inet.id).local, inet.ipv6),
        None => socket.netlink(cx)?.address(),
    };
    address::write(cx, name, size, &local)?;
    ok(0)
}

pub(in crate::syscall) fn getpeername(
    cx: &mut Context<'_>,
    fd: Fd,
    name: Address,
    size: Ptr<i32>,
) -> Handled {
    let Target::Emulated(socket) = Target::of(cx, fd)? else { return Ok(Action::PassThrough) };
    let peer = match socket.inet {
        Some(inet) => {
            address::encode(cx.node.network.status(inet.id).peer.ok_or(Errno::NOTCONN)?, inet.ipv6)
        }
        None => netlink::kernel_address(),
    };
    address::write(cx, name, size, &peer)?;
    ok(0)
}
