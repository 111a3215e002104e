//! The control messages of UDP sockets. See cmsg(3).

use super::interfaces::Interface;
use super::option_table::is_enabled;
use crate::net::{Datagram, Options};
use crate::ptrace::{Failure, plain_struct};
use crate::syscall::{Context, fail};
use libc::{SOL_IP, SOL_IPV6};
use rustix::io::Errno;
use std::net::{Ipv4Addr, Ipv6Addr};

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

/// Returns the control messages for a received datagram that the socket's options request. They are
/// not padded.
pub(super) fn for_datagram(options: &Options, datagram: &Datagram) -> Vec<Vec<u8>> {
    let local = *datagram.destination.ip();
    let index = Interface::index_for(local).to_ne_bytes();
    let mut messages = Vec::new();
    if is_enabled(options, SOL_IPV6, libc::IPV6_RECVPKTINFO) {
        let mapped = local.to_ipv6_mapped().octets();
        messages.push(encode(SOL_IPV6, libc::IPV6_PKTINFO, &[&mapped, &index]));
    }
    if is_enabled(options, SOL_IP, libc::IP_PKTINFO) {
        let local = local.octets();
        messages.push(encode(SOL_IP, libc::IP_PKTINFO, &[&index, &local, &local]));
    }
    if is_enabled(options, SOL_IP, libc::IP_RECVTTL) {
        messages.push(encode(SOL_IP, libc::IP_TTL, &[&64_i32.to_ne_bytes()]));
    }
    if is_enabled(options, SOL_IP, libc::IP_RECVTOS) {
        messages.push(encode(SOL_IP, libc::IP_TOS, &[&[0]]));
    }
    messages
}

/// Returns the source address that the control messages of an outgoing datagram select.
pub(super) fn source_address(
    cx: &mut Context<'_>,
    mut control: &[u8],
) -> Result<Option<Ipv4Addr>, Failure> {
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
            (SOL_IP, libc::IP_TOS | libc::IP_TTL)
            | (SOL_IPV6, libc::IPV6_TCLASS | libc::IPV6_HOPLIMIT) => {}
            _ => {
                return cx.refuse(format!("control message {kind} of level {level}"), Errno::INVAL);
            }
        }
        control = control.get((length as usize).next_multiple_of(8)..).unwrap_or_default();
    }
    Ok(source.filter(|address| !address.is_unspecified()))
}
