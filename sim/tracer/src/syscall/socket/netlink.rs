//! `NETLINK_ROUTE` sockets, whose only peer is the emulated kernel.

use super::{Emulated, Socket, address, rtnetlink};
use crate::ipc::Warning;
use crate::net::{Options, Protocol};
use crate::node::{Object, READABLE, WRITABLE};
use crate::ptrace::{Failure, plain_struct};
use crate::syscall::{Context, Handled, fail, ok};
use rustix::io::Errno;
use std::collections::VecDeque;

/// The maximum number of unread replies on a netlink socket. Further requests fail with `ENOBUFS`.
const QUEUE_MAX: usize = 256;

plain_struct! {
    /// `struct sockaddr_nl`.
    struct NetlinkAddress { family: u16, padding: u16, port: u32, groups: u32 }
}

impl NetlinkAddress {
    fn encode(port: u32, groups: u32) -> Vec<u8> {
        let address = NetlinkAddress { family: libc::AF_NETLINK as u16, padding: 0, port, groups };
        bytemuck::bytes_of(&address).to_vec()
    }

    fn decode(name: &[u8]) -> Result<NetlinkAddress, Errno> {
        let name = name.get(..size_of::<NetlinkAddress>()).ok_or(Errno::INVAL)?;
        if address::family(name)? != libc::AF_NETLINK {
            return Err(Errno::INVAL);
        }
        Ok(bytemuck::pod_read_unaligned(name))
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Netlink {
    /// The socket type: `SOCK_RAW` or `SOCK_DGRAM`.
    pub(super) kind: i32,
    pub(super) options: Options,
    /// The socket's netlink port id, or 0 until the socket is bound.
    port: u32,
    groups: u32,
    replies: VecDeque<Vec<u8>>,
}

impl Netlink {
    pub(super) fn new(kind: i32) -> Netlink {
        let options = Options::new(Protocol::Udp);
        Netlink { kind, options, port: 0, groups: 0, replies: VecDeque::new() }
    }

    pub(super) fn readiness(&self) -> u32 {
        if self.replies.is_empty() { WRITABLE } else { READABLE | WRITABLE }
    }

    pub(super) fn address(&self) -> Vec<u8> {
        NetlinkAddress::encode(self.port, self.groups)
    }

    pub(super) fn next_reply(&mut self, peek: bool) -> Option<Vec<u8>> {
        if peek { self.replies.front().cloned() } else { self.replies.pop_front() }
    }
}

pub(super) fn kernel_address() -> Vec<u8> {
    NetlinkAddress::encode(0, 0)
}

fn is_in_use(cx: &Context<'_>, port: u32) -> bool {
    cx.node.descriptions.all.values().any(|description| {
        matches!(&description.object, Object::Socket(Socket::Netlink(other)) if other.port == port)
    })
}

/// Binds a netlink socket if it is unbound, and returns its port id. As in Linux, the port id is
/// the process id, or a negative number if that id is in use.
fn autobind(cx: &mut Context<'_>, socket: Emulated) -> Result<u32, Failure> {
    if socket.netlink(cx)?.port == 0 {
        let mut candidates = [cx.pid.0].into_iter().chain((i32::MIN..-4096).rev());
        let port = candidates.find(|port| !is_in_use(cx, *port as u32)).ok_or(Errno::ADDRINUSE)?;
        socket.netlink(cx)?.port = port as u32;
    }
    Ok(socket.netlink(cx)?.port)
}

pub(super) fn bind(cx: &mut Context<'_>, socket: Emulated, name: &[u8]) -> Handled {
    let NetlinkAddress { port, groups, .. } = NetlinkAddress::decode(name)?;
    let bound = socket.netlink(cx)?.port;
    match bound {
        0 if port == 0 => drop(autobind(cx, socket)?),
        0 if is_in_use(cx, port) => return fail(Errno::ADDRINUSE),
        0 => socket.netlink(cx)?.port = port,
        _ if bound != port => return fail(Errno::INVAL),
        _ => {}
    }
    socket.netlink(cx)?.groups = groups;
    ok(0)
}

fn check_destination(name: &[u8]) -> Result<(), Errno> {
    let NetlinkAddress { port, groups, .. } = NetlinkAddress::decode(name)?;
    if (port, groups) == (0, 0) { Ok(()) } else { Err(Errno::PERM) }
}

pub(super) fn connect(cx: &mut Context<'_>, socket: Emulated, name: &[u8]) -> Handled {
    if address::family(name)? != libc::AF_UNSPEC {
        check_destination(name)?;
        autobind(cx, socket)?;
    }
    ok(0)
}

pub(super) fn send(
    cx: &mut Context<'_>,
    socket: Emulated,
    name: &[u8],
    requests: &[u8],
) -> Result<(), Failure> {
    if !name.is_empty() {
        check_destination(name)?;
    }
    let port = autobind(cx, socket)?;
    if socket.netlink(cx)?.replies.len() >= QUEUE_MAX {
        return fail(Errno::NOBUFS);
    }
    let answer = rtnetlink::answer(&cx.node.network, port, requests);
    for kind in answer.refused {
        cx.node.warn(Warning::Refused(format!("rtnetlink request {kind}")));
    }
    socket.netlink(cx)?.replies.extend(answer.datagrams);
    cx.node.notify(socket.description, READABLE);
    Ok(())
}
