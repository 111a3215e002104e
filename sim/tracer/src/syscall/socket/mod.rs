//! The socket syscalls. TCP, UDP and netlink sockets are emulated; Unix sockets are real.

mod address;
mod connection;
mod control;
mod interfaces;
mod ioctl;
mod linger;
mod message;
mod netlink;
mod option_table;
mod options;
mod rtnetlink;
mod transfer;
mod unix;

pub(in crate::syscall) use connection::{
    accept, accept4, bind, connect, getpeername, getsockname, listen, shutdown,
};
pub(in crate::syscall) use ioctl::ioctl;
pub(in crate::syscall) use linger::{close_lingering, find_lingering, resume_close};
pub(in crate::syscall) use message::{recvfrom, recvmmsg, recvmsg, sendmmsg, sendmsg, sendto};
pub(in crate::syscall) use options::{getsockopt, setsockopt};
pub(in crate::syscall) use transfer::{read, try_receive, try_send, write};

use super::{Action, Context, Fd, Handled, fail};
use crate::net::{NetError, Options, Protocol, SocketId, Stack};
use crate::node::{Deadline, DescriptionId, File, Interruption, Object, Wait, WaitKey};
use crate::ptrace::Failure;
use netlink::Netlink;
use rustix::io::Errno;

/// The flags that `socket` and `accept4` accept.
const CREATION_FLAGS: i32 = libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC;

/// An emulated socket.
#[derive(Clone, Debug)]
pub(crate) enum Socket {
    Inet(Inet),
    Netlink(Box<Netlink>),
}

/// A socket of the node's network stack.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Inet {
    id: SocketId,
    protocol: Protocol,
    ipv6: bool,
}

impl Socket {
    pub(crate) fn id(&self) -> Option<SocketId> {
        match self {
            Socket::Inet(inet) => Some(inet.id),
            Socket::Netlink(_) => None,
        }
    }

    pub(crate) fn readiness(&self, stack: &Stack) -> u32 {
        match self {
            Socket::Inet(inet) => stack.readiness(inet.id),
            Socket::Netlink(netlink) => netlink.readiness(),
        }
    }
}

impl From<NetError> for Failure {
    fn from(error: NetError) -> Failure {
        Failure::Errno(Errno::from_raw_os_error(error as i32))
    }
}

/// The socket that a syscall operates on.
#[derive(Clone, Copy, Debug)]
enum Target {
    Emulated(Emulated),
    Unix { nonblocking: bool },
}

#[derive(Clone, Copy, Debug)]
struct Emulated {
    description: DescriptionId,
    nonblocking: bool,
    /// The TCP or UDP socket in the network stack, or `None` for a netlink socket.
    inet: Option<Inet>,
}

impl Target {
    fn of(cx: &mut Context<'_>, fd: Fd) -> Result<Target, Failure> {
        match cx.target_file(fd)? {
            File::Emulated(id) => Ok(Target::Emulated(Emulated::of(cx, id)?)),
            File::Stream { nonblocking, is_socket: true, .. } => Ok(Target::Unix { nonblocking }),
            _ => fail(Errno::NOTSOCK),
        }
    }
}

impl Emulated {
    fn of(cx: &mut Context<'_>, id: DescriptionId) -> Result<Emulated, Failure> {
        let description = cx.description(id)?;
        let inet = match &description.object {
            Object::Socket(Socket::Inet(inet)) => Some(*inet),
            Object::Socket(Socket::Netlink(_)) => None,
            _ => return fail(Errno::NOTSOCK),
        };
        Ok(Emulated { description: id, nonblocking: description.nonblocking, inet })
    }

    fn protocol(self) -> Option<Protocol> {
        self.inet.map(|inet| inet.protocol)
    }

    fn netlink<'a>(self, cx: &'a mut Context<'_>) -> Result<&'a mut Netlink, Failure> {
        match &mut cx.description(self.description)?.object {
            Object::Socket(Socket::Netlink(netlink)) => Ok(netlink),
            _ => unreachable!("an emulated socket outside the stack is a netlink socket"),
        }
    }

    fn options<'a>(self, cx: &'a mut Context<'_>) -> Result<&'a Options, Failure> {
        match self.inet {
            Some(inet) => Ok(cx.node.network.options(inet.id)),
            None => Ok(&self.netlink(cx)?.options),
        }
    }

    /// Determines whether the current syscall may block, and until when. `timeout` is the option
    /// that applies: `SO_RCVTIMEO` or `SO_SNDTIMEO`.
    fn blocking(
        self,
        cx: &mut Context<'_>,
        flags: i32,
        timeout: i32,
    ) -> Result<BlockingMode, Failure> {
        let description = self.description;
        if self.nonblocking || flags & libc::MSG_DONTWAIT != 0 {
            return Ok(BlockingMode { description, deadline: None, is_allowed: false });
        }
        let timeout = options::timeout(self.options(cx)?, timeout);
        let deadline = cx.deadline_after(timeout);
        Ok(BlockingMode { description, deadline, is_allowed: !cx.has_expired(deadline) })
    }
}

#[derive(Clone, Copy, Debug)]
struct BlockingMode {
    description: DescriptionId,
    deadline: Option<Deadline>,
    is_allowed: bool,
}

impl BlockingMode {
    /// Blocks the thread on the socket, if blocking is allowed. Otherwise the syscall returns the
    /// amount transferred so far, or fails with `EAGAIN`.
    fn wait(self, cx: &Context<'_>) -> Handled {
        if !self.is_allowed {
            return cx.would_block();
        }
        Ok(Action::Block(wait_until(self.deadline).on(WaitKey::Description(self.description))))
    }
}

/// Returns the wake-up conditions for a blocking socket syscall. If the socket has a timeout, the
/// syscall is not restarted after a signal handler; see signal(7).
fn wait_until(deadline: Option<Deadline>) -> Wait {
    let interruption =
        if deadline.is_some() { Interruption::Fails } else { Interruption::Restartable };
    Wait::new(interruption).until(deadline)
}

pub(in crate::syscall) fn socket(
    cx: &mut Context<'_>,
    domain: i32,
    kind: i32,
    protocol: i32,
) -> Handled {
    const TYPE_MASK: i32 = 0xf;
    let (flags, kind) = (kind & !TYPE_MASK, kind & TYPE_MASK);
    if flags & !CREATION_FLAGS != 0 {
        return fail(Errno::INVAL);
    }
    match domain {
        libc::AF_UNIX => Ok(Action::PassThrough),
        libc::AF_INET | libc::AF_INET6 => {
            let (protocol, ipv6) = (inet_protocol(cx, kind, protocol)?, domain == libc::AF_INET6);
            let handle = cx.create_handle(flags)?;
            let id = cx.node.network.open(protocol, ipv6);
            cx.install(handle, Object::Socket(Socket::Inet(Inet { id, protocol, ipv6 })))
        }
        libc::AF_NETLINK if !matches!(kind, libc::SOCK_RAW | libc::SOCK_DGRAM) => {
            fail(Errno::SOCKTNOSUPPORT)
        }
        libc::AF_NETLINK if protocol == libc::NETLINK_ROUTE => {
            let handle = cx.create_handle(flags)?;
            cx.install(handle, Object::Socket(Socket::Netlink(Box::new(Netlink::new(kind)))))
        }
        libc::AF_NETLINK => {
            cx.refuse(format!("netlink protocol {protocol}"), Errno::PROTONOSUPPORT)
        }
        libc::AF_PACKET => cx.refuse("packet sockets", Errno::PERM),
        libc::AF_UNSPEC => fail(Errno::AFNOSUPPORT),
        _ => cx.refuse(format!("sockets of address family {domain}"), Errno::AFNOSUPPORT),
    }
}

fn inet_protocol(cx: &mut Context<'_>, kind: i32, protocol: i32) -> Result<Protocol, Failure> {
    match (kind, protocol) {
        (libc::SOCK_STREAM, 0 | libc::IPPROTO_TCP) => Ok(Protocol::Tcp),
        (libc::SOCK_DGRAM, 0 | libc::IPPROTO_UDP) => Ok(Protocol::Udp),
        (libc::SOCK_RAW, _) => cx.refuse("raw sockets", Errno::PERM),
        // These protocols fail without a warning, because Go tries MPTCP for every listener and
        // falls back to TCP.
        (_, libc::IPPROTO_MPTCP | libc::IPPROTO_TCP | libc::IPPROTO_UDP) => {
            fail(Errno::PROTONOSUPPORT)
        }
        (_, 0) => fail(Errno::SOCKTNOSUPPORT),
        _ => cx.refuse(format!("IP protocol {protocol}"), Errno::PROTONOSUPPORT),
    }
}
