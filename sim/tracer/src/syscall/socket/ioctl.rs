//! The ioctls of sockets: queue lengths, and the interface requests of netdevice(7).

use super::interfaces::{Interface, NETMASK, QUEUE_LENGTH};
use super::{Target, address};
use crate::ptrace::{Address, Ptr, plain_struct};
use crate::syscall::{Action, Context, Fd, Handled, fail, ok};
use rustix::io::Errno;
use std::net::{Ipv4Addr, SocketAddrV4};

const FIOSETOWN: u64 = 0x8901;
const SIOCATMARK: u64 = 0x8905;
const SIOCOUTQ: u64 = libc::TIOCOUTQ;
const SIOCOUTQNSD: u64 = 0x894b;

plain_struct! {
    /// `struct ifreq`.
    struct InterfaceRequest { name: [u8; 16], value: [u8; 24] }
}

plain_struct! {
    /// `struct ifconf`.
    struct InterfaceList { length: i32, padding: u32, requests: u64 }
}

impl InterfaceRequest {
    fn new(interface: &Interface, value: &[u8]) -> InterfaceRequest {
        let mut request = InterfaceRequest { name: [0; 16], value: [0; 24] };
        request.name[..interface.name.len()].copy_from_slice(interface.name.as_bytes());
        request.value[..value.len()].copy_from_slice(value);
        request
    }
}

pub(in crate::syscall) fn ioctl(
    cx: &mut Context<'_>,
    fd: Fd,
    request: u32,
    argument: Address,
) -> Handled {
    let request = u64::from(request);
    let socket = match (request, Target::of(cx, fd)?) {
        (libc::SIOCGIFCONF, _) => return list_interfaces(cx, argument.cast()),
        (FIOSETOWN..=SIOCATMARK, Target::Unix { .. }) => return Ok(Action::PassThrough),
        (libc::FIONREAD | SIOCOUTQ | SIOCOUTQNSD | SIOCATMARK, Target::Emulated(socket)) => socket,
        (libc::FIOASYNC, _) if cx.tracee.read(argument.cast::<i32>())? == 0 => return ok(0),
        (libc::FIOASYNC | FIOSETOWN..SIOCATMARK, _) => {
            return cx.refuse("signal-driven I/O on a network socket", Errno::INVAL);
        }
        (0x8900..=0x89ff, _) => return query_interface(cx, request, argument.cast()),
        _ => return fail(Errno::NOTTY),
    };
    let status = cx.node.network.status(socket.inet.ok_or(Errno::NOTTY)?.id);
    let count = match request {
        SIOCATMARK => 0,
        _ if status.listening => return fail(Errno::INVAL),
        libc::FIONREAD => status.readable,
        SIOCOUTQ => status.unacknowledged,
        _ => status.unsent,
    };
    cx.tracee.write(argument.cast(), &(count as i32))?;
    // Programs repeat these ioctls until data arrives or drains, so each counts as a poll, which
    // lets time pass.
    Ok(Action::Polled { result: 0, polls: 1 })
}

fn socket_address(address: Ipv4Addr) -> Vec<u8> {
    address::encode(SocketAddrV4::new(address, 0), false)
}

fn list_interfaces(cx: &mut Context<'_>, at: Ptr<InterfaceList>) -> Handled {
    let list = cx.tracee.read(at)?;
    let entries = Interface::all(cx.node.network.address())
        .map(|interface| InterfaceRequest::new(&interface, &socket_address(interface.address)));
    let mut count = entries.len();
    if list.requests != 0 {
        count = count.min(list.length.max(0) as usize / size_of::<InterfaceRequest>());
        cx.tracee.write_array(Ptr::new(list.requests), &entries[..count])?;
    }
    let length = size_of_val(&entries[..count]) as i32;
    cx.tracee.write(at, &InterfaceList { length, ..list })?;
    ok(0)
}

fn query_interface(cx: &mut Context<'_>, request: u64, at: Ptr<InterfaceRequest>) -> Handled {
    let interfaces = Interface::all(cx.node.network.address());
    if interface_property(&interfaces[0], request).is_none() {
        return cx.refuse(format!("socket ioctl {request:#x}"), Errno::OPNOTSUPP);
    }
    let given = cx.tracee.read(at)?;
    let is_requested = |interface: &&Interface| match request {
        libc::SIOCGIFNAME => given.value[..4] == interface.index.to_ne_bytes(),
        _ => interface.has_name(&given.name),
    };
    let interface = interfaces.iter().find(is_requested).ok_or(Errno::NODEV)?;
    let value = interface_property(interface, request).unwrap_or_default();
    cx.tracee.write(at, &InterfaceRequest::new(interface, &value))?;
    ok(0)
}

fn interface_property(interface: &Interface, request: u64) -> Option<Vec<u8>> {
    let number = |number: u32| number.to_ne_bytes().to_vec();
    Some(match request {
        libc::SIOCGIFNAME | libc::SIOCGIFINDEX => number(interface.index),
        libc::SIOCGIFFLAGS => (interface.flags as u16).to_ne_bytes().to_vec(),
        libc::SIOCGIFADDR | libc::SIOCGIFDSTADDR => socket_address(interface.address),
        libc::SIOCGIFBRDADDR => {
            socket_address(interface.broadcast.unwrap_or(Ipv4Addr::UNSPECIFIED))
        }
        libc::SIOCGIFNETMASK => socket_address(NETMASK),
        libc::SIOCGIFHWADDR => {
            [&interface.hardware_type.to_ne_bytes()[..], &interface.hardware_address].concat()
        }
        libc::SIOCGIFMTU => number(interface.mtu),
        libc::SIOCGIFTXQLEN => number(QUEUE_LENGTH),
        libc::SIOCGIFMETRIC | libc::SIOCGIFMAP => Vec::new(),
        _ => return None,
    })
}
