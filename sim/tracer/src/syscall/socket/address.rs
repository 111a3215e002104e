//! Reads and writes socket addresses in a program's memory.

use super::Inet;
use crate::net::{IPV6_LOOPBACK, Protocol, is_group_address};
use crate::ptrace::{Address, Failure, Ptr};
use crate::syscall::{Context, fail};
use rustix::io::Errno;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddrV4};

/// The size of `struct sockaddr_storage`.
pub(super) const MAX_LENGTH: u32 = 128;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AddressRole {
    Local,
    Peer,
}

pub(super) fn read(cx: &Context<'_>, from: Address, length: u32) -> Result<Vec<u8>, Failure> {
    if length > MAX_LENGTH {
        return fail(Errno::INVAL);
    }
    cx.tracee.read_array(from, length as usize)
}

/// Writes a socket address to the program's buffer, truncated if necessary, and stores its full
/// length in `length`.
pub(super) fn write(
    cx: &Context<'_>,
    to: Address,
    length: Ptr<i32>,
    address: &[u8],
) -> Result<(), Failure> {
    let room = usize::try_from(cx.tracee.read(length)?).map_err(|_| Errno::INVAL)?;
    cx.tracee.write_array(to, &address[..room.min(address.len())])?;
    cx.tracee.write(length, &(address.len() as i32))
}

pub(super) fn family(address: &[u8]) -> Result<i32, Errno> {
    Ok(u16::from_ne_bytes(*address.first_chunk().ok_or(Errno::INVAL)?).into())
}

/// Encodes an address as a `sockaddr_in`. With `ipv6`, encodes it as a `sockaddr_in6` that holds
/// `::`, `::1` or an IPv4-mapped address.
pub(super) fn encode(address: SocketAddrV4, ipv6: bool) -> Vec<u8> {
    let (ip, port) = (address.ip(), address.port().to_be_bytes());
    if !ipv6 {
        return [&(libc::AF_INET as u16).to_ne_bytes()[..], &port, &ip.octets(), &[0; 8]].concat();
    }
    let ip = to_ipv6(*ip);
    [&(libc::AF_INET6 as u16).to_ne_bytes()[..], &port, &[0; 4], &ip.octets(), &[0; 4]].concat()
}

pub(super) fn to_ipv6(ip: Ipv4Addr) -> Ipv6Addr {
    match ip {
        Ipv4Addr::UNSPECIFIED => Ipv6Addr::UNSPECIFIED,
        IPV6_LOOPBACK => Ipv6Addr::LOCALHOST,
        _ => ip.to_ipv6_mapped(),
    }
}

/// Decodes a `sockaddr` argument for an IPv4 or IPv6 socket. Multicast and broadcast addresses are
/// refused.
pub(super) fn decode(
    cx: &mut Context<'_>,
    socket: Inet,
    address: &[u8],
    role: AddressRole,
) -> Result<SocketAddrV4, Failure> {
    let v6_only = cx.node.network.options(socket.id).v6_only;
    let is_udp_peer = socket.protocol == Protocol::Udp && role == AddressRole::Peer;
    let is_v4 = !socket.ipv6 || (is_udp_peer && !v6_only && family(address)? == libc::AF_INET);
    let address = if is_v4 { decode_v4(address)? } else { decode_v6(address, role, v6_only)? };
    if is_group_address(*address.ip()) || is_v4 && *address.ip() == IPV6_LOOPBACK {
        let errno =
            if role == AddressRole::Local { Errno::ADDRNOTAVAIL } else { Errno::NETUNREACH };
        return cx.refuse("multicast and broadcast", errno);
    }
    Ok(address)
}

fn decode_v4(address: &[u8]) -> Result<SocketAddrV4, Errno> {
    let &[_, _, high, low, a, b, c, d, ..] = address.first_chunk::<16>().ok_or(Errno::INVAL)?;
    let ip = Ipv4Addr::new(a, b, c, d);
    match family(address)? {
        libc::AF_INET => {}
        libc::AF_UNSPEC if ip.is_unspecified() => {}
        _ => return Err(Errno::AFNOSUPPORT),
    }
    Ok(SocketAddrV4::new(ip, u16::from_be_bytes([high, low])))
}

fn decode_v6(address: &[u8], role: AddressRole, v6_only: bool) -> Result<SocketAddrV4, Errno> {
    let &[_, _, high, low, _, _, _, _, ip @ ..] =
        address.first_chunk::<24>().ok_or(Errno::INVAL)?;
    if family(address)? != libc::AF_INET6 {
        return Err(Errno::AFNOSUPPORT);
    }
    let ip = Ipv6Addr::from(ip);
    let ip = match (ip.to_ipv4_mapped(), role) {
        (Some(_), AddressRole::Local) if v6_only => return Err(Errno::INVAL),
        (Some(_), AddressRole::Peer) if v6_only => return Err(Errno::NETUNREACH),
        (Some(mapped), _) if mapped != IPV6_LOOPBACK => mapped,
        (None, AddressRole::Local) if ip.is_unspecified() => Ipv4Addr::UNSPECIFIED,
        _ if ip.is_loopback() || ip.is_unspecified() => IPV6_LOOPBACK,
        (_, AddressRole::Peer) => return Err(Errno::NETUNREACH),
        (_, AddressRole::Local) => return Err(Errno::ADDRNOTAVAIL),
    };
    Ok(SocketAddrV4::new(ip, u16::from_be_bytes([high, low])))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ADDRESS: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(10, 0, 0, 7), 0x1234);

    #[test]
    fn ipv4_addresses_are_validated() {
        let bytes = encode(ADDRESS, false);
        assert_eq!(bytes[..8], [2, 0, 0x12, 0x34, 10, 0, 0, 7]);
        assert_eq!(decode_v4(&bytes), Ok(ADDRESS));
        assert_eq!(decode_v4(&bytes[..15]), Err(Errno::INVAL));
        assert_eq!(decode_v4(&encode(ADDRESS, true)), Err(Errno::AFNOSUPPORT));
    }

    #[test]
    fn ipv6_sockets_reach_mapped_addresses_and_loopback() {
        let mut bytes = encode(ADDRESS, true);
        assert_eq!(decode_v6(&bytes, AddressRole::Peer, false), Ok(ADDRESS));
        assert_eq!(decode_v6(&bytes, AddressRole::Peer, true), Err(Errno::NETUNREACH));
        assert_eq!(decode_v6(&bytes, AddressRole::Local, true), Err(Errno::INVAL));
        bytes[8..24].copy_from_slice(&Ipv6Addr::LOCALHOST.octets());
        assert_eq!(encode(decode_v6(&bytes, AddressRole::Local, false).unwrap(), true), bytes);
        bytes[23] = 2;
        assert_eq!(decode_v6(&bytes, AddressRole::Local, false), Err(Errno::ADDRNOTAVAIL));
        bytes[23] = 0;
        assert!(decode_v6(&bytes, AddressRole::Local, true).unwrap().ip().is_unspecified());
    }
}
