//! Tables of the socket options that are stored without being simulated, and of those that are
//! refused.

use crate::net::{MSS, Options};
use libc::{SOL_IP, SOL_IPV6, SOL_SOCKET, SOL_TCP, SOL_UDP};
use rustix::io::Errno;

const SO_INCOMING_NAPI_ID: i32 = 56;
const SO_ZEROCOPY: i32 = 60;
const TCP_INQ: i32 = 36;

/// A socket option that a program can set and read back, but that the network stack does not read.
/// Either the syscall handlers apply it, or it has no effect that a simulated node could observe.
#[derive(Clone, Copy, Debug)]
pub(super) enum Stored {
    Flag { default: bool },
    Number { default: i32 },
}

pub(super) fn stored(level: i32, name: i32) -> Option<Stored> {
    use libc::*;
    let (off, on) = (Stored::Flag { default: false }, Stored::Flag { default: true });
    let number = |default| Stored::Number { default };
    Some(match (level, name) {
        (SOL_SOCKET, SO_BROADCAST | SO_DEBUG | SO_DONTROUTE | SO_NO_CHECK | SO_OOBINLINE) => off,
        (SOL_SOCKET, SO_PASSCRED) => off,
        (SOL_SOCKET, SO_BUSY_POLL | SO_MARK | SO_PRIORITY | self::SO_INCOMING_NAPI_ID) => number(0),
        (SOL_SOCKET, SO_INCOMING_CPU) => number(-1),
        (SOL_IP, IP_PKTINFO | IP_RECVTOS | IP_RECVTTL) => off,
        (SOL_IP, IP_MULTICAST_ALL | IP_MULTICAST_LOOP) => on,
        (SOL_IP, IP_TOS | IP_MULTICAST_IF) => number(0),
        (SOL_IP, IP_MTU_DISCOVER | IP_MULTICAST_TTL) => number(1),
        (SOL_IP, IP_TTL) | (SOL_IPV6, IPV6_UNICAST_HOPS) => number(64),
        (SOL_IPV6, IPV6_RECVPKTINFO | IPV6_RECVHOPLIMIT | IPV6_RECVTCLASS) => off,
        (SOL_IPV6, IPV6_DONTFRAG | IPV6_FLOWINFO_SEND) => off,
        (SOL_IPV6, IPV6_MULTICAST_ALL | IPV6_MULTICAST_LOOP) => on,
        (SOL_IPV6, IPV6_TCLASS | IPV6_MULTICAST_IF) => number(0),
        (SOL_IPV6, IPV6_MTU_DISCOVER | IPV6_MULTICAST_HOPS) => number(1),
        (SOL_IPV6, IPV6_MTU) => number(1500),
        (SOL_TCP, TCP_FASTOPEN) => number(0),
        (SOL_UDP, UDP_GRO) => off,
        // Joining a netlink multicast group needs no emulation: the interfaces never change, so
        // there are no notifications.
        (SOL_NETLINK, NETLINK_ADD_MEMBERSHIP..=NETLINK_GET_STRICT_CHK) => off,
        _ => return None,
    })
}

/// Returns the default of an unsupported option. Setting any other value is refused.
pub(super) fn fixed_value(level: i32, name: i32) -> i32 {
    match (level, name) {
        (SOL_SOCKET, libc::SO_PEEK_OFF | libc::SO_MAX_PACING_RATE) => -1,
        (SOL_TCP, libc::TCP_LINGER2) => 60,
        (SOL_TCP, libc::TCP_MAXSEG) => MSS as i32,
        _ => 0,
    }
}

/// Returns the name of a socket option if the tracer refuses to enable it. These options are off by
/// default, and their effects are not simulated.
pub(super) fn refused(level: i32, name: i32) -> Option<&'static str> {
    Some(match (level, name) {
        (SOL_SOCKET, libc::SO_ATTACH_FILTER) => "SO_ATTACH_FILTER",
        (SOL_SOCKET, libc::SO_ATTACH_REUSEPORT_CBPF) => "SO_ATTACH_REUSEPORT_CBPF",
        (SOL_SOCKET, libc::SO_MAX_PACING_RATE) => "SO_MAX_PACING_RATE",
        (SOL_SOCKET, libc::SO_PEEK_OFF) => "SO_PEEK_OFF",
        (SOL_SOCKET, libc::SO_RXQ_OVFL) => "SO_RXQ_OVFL",
        (SOL_SOCKET, SO_ZEROCOPY) => "SO_ZEROCOPY",
        (SOL_IP, libc::IP_ADD_MEMBERSHIP | libc::IP_ADD_SOURCE_MEMBERSHIP)
        | (SOL_IP | SOL_IPV6, libc::MCAST_JOIN_GROUP | libc::MCAST_JOIN_SOURCE_GROUP)
        | (SOL_IPV6, libc::IPV6_ADD_MEMBERSHIP) => "multicast and broadcast",
        (SOL_IP, libc::IP_MINTTL) | (SOL_IPV6, libc::IPV6_MINHOPCOUNT) => "IP_MINTTL",
        (SOL_IP, libc::IP_OPTIONS) => "IP_OPTIONS",
        (SOL_IP, libc::IP_RECVORIGDSTADDR) => "IP_RECVORIGDSTADDR",
        (SOL_IP, libc::IP_TRANSPARENT) | (SOL_IPV6, libc::IPV6_TRANSPARENT) => "IP_TRANSPARENT",
        (SOL_TCP, libc::TCP_FASTOPEN_CONNECT) => "TCP_FASTOPEN_CONNECT",
        (SOL_TCP, TCP_INQ) => "TCP_INQ",
        (SOL_TCP, libc::TCP_LINGER2) => "TCP_LINGER2",
        (SOL_TCP, libc::TCP_MAXSEG) => "TCP_MAXSEG",
        (SOL_TCP, libc::TCP_MD5SIG) => "TCP_MD5SIG",
        (SOL_TCP, libc::TCP_REPAIR) => "TCP_REPAIR",
        (SOL_TCP, libc::TCP_THIN_LINEAR_TIMEOUTS) => "TCP_THIN_LINEAR_TIMEOUTS",
        (SOL_TCP, libc::TCP_ULP) => "TCP_ULP",
        (SOL_TCP, libc::TCP_WINDOW_CLAMP) => "TCP_WINDOW_CLAMP",
        (SOL_UDP, libc::UDP_CORK) => "UDP_CORK",
        (SOL_UDP, libc::UDP_SEGMENT) => "UDP_SEGMENT",
        _ => return exposes_host(level, name),
    })
}

/// Returns the name of a socket option that would expose the host's clock or counters. Such options
/// are refused for Unix sockets too.
pub(super) fn exposes_host(level: i32, name: i32) -> Option<&'static str> {
    // Options 63 to 65 are the `_NEW` variants of the timestamp options, which use 64-bit times.
    Some(match (level, name) {
        (SOL_SOCKET, libc::SO_TIMESTAMP | 63) => "SO_TIMESTAMP",
        (SOL_SOCKET, libc::SO_TIMESTAMPNS | 64) => "SO_TIMESTAMPNS",
        (SOL_SOCKET, libc::SO_TIMESTAMPING | 65) => "SO_TIMESTAMPING",
        (SOL_SOCKET, 57) => "SO_COOKIE",
        (SOL_SOCKET, 71) => "SO_NETNS_COOKIE",
        _ => return None,
    })
}

/// If only root may set an option to `value`, returns the error that other users get.
pub(super) fn privileged(level: i32, name: i32, value: i32) -> Option<Errno> {
    match (level, name) {
        (SOL_SOCKET, libc::SO_SNDBUFFORCE | libc::SO_RCVBUFFORCE | libc::SO_MARK) => {
            Some(Errno::PERM)
        }
        (SOL_SOCKET, libc::SO_PRIORITY) if !(0..=6).contains(&value) => Some(Errno::PERM),
        (SOL_SOCKET, libc::SO_DEBUG) if value != 0 => Some(Errno::ACCESS),
        _ => None,
    }
}

/// Returns the value of a stored option, if the program has set it.
pub(super) fn number(options: &Options, level: i32, name: i32) -> Option<i32> {
    Some(i32::from_ne_bytes(*options.stored.get(&(level, name))?.first_chunk()?))
}

pub(super) fn is_enabled(options: &Options, level: i32, name: i32) -> bool {
    options.stored.get(&(level, name)).is_some_and(|value| value.iter().any(|byte| *byte != 0))
}
