//! The control messages of UDP sockets. See cmsg(3).

use super::address;
use super::interfaces::Interface;
use super::option_table::{is_enabled, number};
use crate::net::{Datagram, Envelope, IPV6_LOOPBACK, Options, SocketId};
use crate::ptrace::{Failure, plain_struct};
use crate::syscall::{Context, fail};
use libc::{SOL_IP, SOL_IPV6};
use rustix::io::Errno;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddrV4};

const HEADER: usize = size_of::<ControlHeader>();

plain_struct! {
    /// `struct cmsghdr`.
    struct ControlHeader { length: u64, level: i32, kind: i32 }
}

fn encode(level: i32, kind: i32, parts: &[&[u8]]) -> Vec<u8> {
    let data = parts.concat();
    let header = ControlHeader { length: (HEADER + data.len()) as u64, level, kind };
    [bytemuck::bytes_of(&header), &data].concat()
}

/// Returns the control messages to attach to a received datagram, according to the socket's
/// options. The messages are not padded.
pub(super) fn for_datagram(options: &Options, datagram: &Datagram) -> Vec<Vec<u8>> {
    let local = *datagram.destination.ip();
    let index = Interface::index_for(local).to_ne_bytes();
    let mut messages = Vec::new();
    if is_enabled(options, SOL_IPV6, libc::IPV6_RECVPKTINFO) {
        let mapped = address::to_ipv6(local).octets();
        messages.push(encode(SOL_IPV6, libc::IPV6_PKTINFO, &[&mapped, &index]));
    }
    let [ttl, tos] =
        [datagram.header.ttl, datagram.header.tos].map(|it| i32::from(it).to_ne_bytes());
    if local == IPV6_LOOPBACK {
        if is_enabled(options, SOL_IPV6, libc::IPV6_RECVHOPLIMIT) {
            messages.push(encode(SOL_IPV6, libc::IPV6_HOPLIMIT, &[&ttl]));
        }
        if is_enabled(options, SOL_IPV6, libc::IPV6_RECVTCLASS) {
            messages.push(encode(SOL_IPV6, libc::IPV6_TCLASS, &[&tos]));
        }
        return messages;
    }
    if is_enabled(options, SOL_IP, libc::IP_PKTINFO) {
        let local = local.octets();
        messages.push(encode(SOL_IP, libc::IP_PKTINFO, &[&index, &local, &local]));
    }
    if is_enabled(options, SOL_IP, libc::IP_RECVTTL) {
        messages.push(encode(SOL_IP, libc::IP_TTL, &[&ttl]));
    }
    if is_enabled(options, SOL_IP, libc::IP_RECVTOS) {
        messages.push(encode(SOL_IP, libc::IP_TOS, &[&[datagram.header.tos]]));
    }
    messages
}

/// Returns the `MSG_ERRQUEUE` control message for a datagram whose destination port is unreachable.
/// It holds a `struct sock_extended_err` and the address of the reporting host.
pub(super) fn for_undeliverable(datagram: &Datagram, ipv6: bool) -> Vec<u8> {
    let host = *datagram.destination.ip();
    let origin_type_code = if host == IPV6_LOOPBACK {
        [libc::SO_EE_ORIGIN_ICMP6, 1, 4]
    } else {
        [libc::SO_EE_ORIGIN_ICMP, 3, 3]
    };
    let (level, kind) =
        if ipv6 { (SOL_IPV6, libc::IPV6_RECVERR) } else { (SOL_IP, libc::IP_RECVERR) };
    let offender = address::encode(SocketAddrV4::new(host, 0), ipv6);
    encode(level, kind, &[&libc::ECONNREFUSED.to_ne_bytes(), &origin_type_code, &[0; 9], &offender])
}

/// Returns how a datagram is sent, according to its socket's options and its control messages.
pub(super) fn envelope(
    cx: &mut Context<'_>,
    socket: SocketId,
    to: Option<SocketAddrV4>,
    mut control: &[u8],
) -> Result<Envelope, Failure> {
    let (options, peer) = (cx.node.network.options(socket), cx.node.network.status(socket).peer);
    let (level, ttl, tos) = if to.or(peer).is_some_and(|to| *to.ip() == IPV6_LOOPBACK) {
        (SOL_IPV6, libc::IPV6_UNICAST_HOPS, libc::IPV6_TCLASS)
    } else {
        (SOL_IP, libc::IP_TTL, libc::IP_TOS)
    };
    let byte = |name| u8::try_from(number(options, level, name)?).ok();
    let mut envelope = Envelope { to, ..Envelope::default() };
    envelope.header.ttl = byte(ttl).unwrap_or(envelope.header.ttl);
    envelope.header.tos = byte(tos).unwrap_or(envelope.header.tos);
    envelope.forbids_fragments = matches!(
        number(options, SOL_IP, libc::IP_MTU_DISCOVER),
        Some(libc::IP_PMTUDISC_DO | libc::IP_PMTUDISC_PROBE)
    );
    let mut source = None;
    while let Some(header) = control.get(..HEADER) {
        let ControlHeader { length, level, kind } = bytemuck::pod_read_unaligned(header);
        let data = control.get(HEADER..length as usize).ok_or(Errno::INVAL)?;
        match (level, kind) {
            (SOL_IP, libc::IP_PKTINFO) => {
                let &[_, _, _, _, a, b, c, d, _, _, _, _] = data else { return fail(Errno::INVAL) };
                source = Some(Ipv4Addr::new(a, b, c, d));
            }
            (SOL_IPV6, libc::IPV6_PKTINFO) => {
                let address: [u8; 16] = *data.first_chunk().ok_or(Errno::INVAL)?;
                source = Ipv6Addr::from(address).to_ipv4_mapped();
            }
            (SOL_IP, libc::IP_TOS) | (SOL_IPV6, libc::IPV6_TCLASS) => {
                envelope.header.tos = *data.first().ok_or(Errno::INVAL)?;
            }
            (SOL_IP, libc::IP_TTL) | (SOL_IPV6, libc::IPV6_HOPLIMIT) => {
                envelope.header.ttl = *data.first().ok_or(Errno::INVAL)?;
            }
            _ => {
                return cx.refuse(format!("control message {kind} of level {level}"), Errno::INVAL);
            }
        }
        control = control.get((length as usize).next_multiple_of(8)..).unwrap_or_default();
    }
    Ok(Envelope { from: source.filter(|address| !address.is_unspecified()), ..envelope })
}
