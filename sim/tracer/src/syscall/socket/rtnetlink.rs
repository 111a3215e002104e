//! Answers the queries of rtnetlink(7) for links, addresses and routes.

use super::interfaces::{Interface, NETMASK, PREFIX_LENGTH, QUEUE_LENGTH};
use crate::net::Stack;
use crate::ptrace::plain_struct;
use std::net::{Ipv4Addr, Ipv6Addr};

const HEADER: usize = size_of::<Header>();
/// The sizes of `struct ifinfomsg` and `struct rtmsg`.
const LINK_HEADER: usize = 16;
const ROUTE_HEADER: usize = 12;
const INET: u8 = libc::AF_INET as u8;
const INET6: u8 = libc::AF_INET6 as u8;

plain_struct! {
    /// `struct nlmsghdr`.
    struct Header { length: u32, kind: u16, flags: u16, sequence: u32, port: u32 }
}

/// The type and the payload of a netlink message.
type Message = (u16, Vec<u8>);

#[derive(Debug, Default)]
pub(super) struct Answer {
    pub(super) datagrams: Vec<Vec<u8>>,
    /// The message types of the requests that were refused because they are not simulated.
    pub(super) refused: Vec<u16>,
}

/// Answers the rtnetlink requests in one datagram. `port` is the port id of the sending socket.
pub(super) fn answer(stack: &Stack, port: u32, mut requests: &[u8]) -> Answer {
    let mut answer = Answer::default();
    while let Some(raw_header) = requests.get(..HEADER) {
        let header: Header = bytemuck::pod_read_unaligned(raw_header);
        let Some(payload) = requests.get(HEADER..header.length as usize) else { break };
        requests = requests.get((HEADER + payload.len()).next_multiple_of(4)..).unwrap_or_default();
        let flags = i32::from(header.flags);
        if flags & libc::NLM_F_REQUEST == 0 || header.kind < libc::RTM_NEWLINK {
            continue;
        }
        let frame = |(kind, payload): Message, flags: i32| {
            let length = (HEADER + payload.len()) as u32;
            let header = Header { length, kind, flags: flags as u16, port, ..header };
            [bytemuck::bytes_of(&header), &payload].concat()
        };
        // rtnetlink message types come in groups of four (new, delete, get, set), so this matches
        // every `RTM_GET*`.
        if header.kind % 4 == 2 && flags & libc::NLM_F_DUMP != 0 {
            let mut messages = dump(stack.address(), header.kind, payload);
            messages.push((libc::NLMSG_DONE as u16, vec![0; 4]));
            let frames = messages.into_iter().flat_map(|entry| frame(entry, libc::NLM_F_MULTI));
            answer.datagrams.push(frames.collect());
            continue;
        }
        let result = match header.kind {
            libc::RTM_GETLINK => get_link(stack.address(), payload),
            libc::RTM_GETROUTE => get_route(stack, payload),
            kind => {
                answer.refused.push(kind);
                Err(libc::EOPNOTSUPP)
            }
        };
        let errno = result.as_ref().err().copied().unwrap_or(0);
        answer.datagrams.extend(result.map(|message| frame(message, 0)));
        if errno != 0 || flags & libc::NLM_F_ACK != 0 {
            let echo = if errno == 0 { &[] } else { payload };
            let mut error = [&(-errno).to_ne_bytes(), raw_header, echo].concat();
            error.resize(error.len().next_multiple_of(4), 0);
            answer.datagrams.push(frame((libc::NLMSG_ERROR as u16, error), 0));
        }
    }
    answer
}

/// Returns the messages for an `NLM_F_DUMP` request. All tables other than links, addresses and
/// routes are empty.
fn dump(address: Ipv4Addr, kind: u16, payload: &[u8]) -> Vec<Message> {
    let interfaces = Interface::all(address);
    let includes_ipv4 = matches!(payload.first(), None | Some(&(0 | INET)));
    match kind {
        libc::RTM_GETLINK => interfaces.iter().map(link).collect(),
        libc::RTM_GETADDR => {
            let mut messages = Vec::new();
            if includes_ipv4 {
                messages.extend(interfaces.iter().map(interface_address));
            }
            if matches!(payload.first(), None | Some(&(0 | INET6))) {
                messages.push(ipv6_loopback_address(&interfaces[0]));
            }
            messages
        }
        libc::RTM_GETROUTE if includes_ipv4 => {
            let kind = [libc::RTPROT_KERNEL, libc::RT_SCOPE_LINK, libc::RTN_UNICAST];
            vec![route(address & NETMASK, PREFIX_LENGTH, kind, address, interfaces[1].index)]
        }
        _ => Vec::new(),
    }
}

fn with_attributes(mut payload: Vec<u8>, attributes: &[(u16, &[u8])]) -> Vec<u8> {
    for (kind, value) in attributes {
        payload.extend((4 + value.len() as u16).to_ne_bytes());
        payload.extend(kind.to_ne_bytes());
        payload.extend(*value);
        payload.resize(payload.len().next_multiple_of(4), 0);
    }
    payload
}

fn find_attribute(payload: &[u8], header_size: usize, wanted: u16) -> Option<&[u8]> {
    let mut rest = payload.get(header_size..)?;
    loop {
        let [length, kind]: [u16; 2] = bytemuck::pod_read_unaligned(rest.get(..4)?);
        let value = rest.get(4..length.into())?;
        if kind == wanted {
            return Some(value);
        }
        rest = rest.get(usize::from(length).next_multiple_of(4)..)?;
    }
}

fn link(interface: &Interface) -> Message {
    const OPERSTATE_UP: u8 = 6;
    let header = [
        &[0, 0][..],
        &interface.hardware_type.to_ne_bytes(),
        &interface.index.to_ne_bytes(),
        &interface.flags.to_ne_bytes(),
        &[0; 4],
    ];
    let is_ethernet = interface.broadcast.is_some();
    let attributes: [(u16, &[u8]); 9] = [
        (libc::IFLA_IFNAME, &interface.name_with_nul()),
        (libc::IFLA_TXQLEN, &QUEUE_LENGTH.to_ne_bytes()),
        (libc::IFLA_OPERSTATE, &[if is_ethernet { OPERSTATE_UP } else { 0 }]),
        (libc::IFLA_MTU, &interface.mtu.to_ne_bytes()),
        (libc::IFLA_GROUP, &[0; 4]),
        (libc::IFLA_QDISC, b"noqueue\0"),
        (libc::IFLA_ADDRESS, &interface.hardware_address),
        (libc::IFLA_BROADCAST, &[if is_ethernet { 0xff } else { 0 }; 6]),
        (libc::IFLA_STATS, &[0; 96]),
    ];
    (libc::RTM_NEWLINK, with_attributes(header.concat(), &attributes))
}

fn interface_address(interface: &Interface) -> Message {
    let is_loopback = interface.address.is_loopback();
    let scope = if is_loopback { libc::RT_SCOPE_HOST } else { libc::RT_SCOPE_UNIVERSE };
    let header =
        [[INET, PREFIX_LENGTH, libc::IFA_F_PERMANENT as u8, scope], interface.index.to_ne_bytes()];
    let (address, label) = (interface.address.octets(), interface.name_with_nul());
    let broadcast = interface.broadcast.map(|broadcast| broadcast.octets());
    let mut attributes = vec![(libc::IFA_ADDRESS, &address[..]), (libc::IFA_LOCAL, &address)];
    attributes.extend(broadcast.as_ref().map(|broadcast| (libc::IFA_BROADCAST, &broadcast[..])));
    attributes.push((libc::IFA_LABEL, &label));
    (libc::RTM_NEWADDR, with_attributes(header.concat(), &attributes))
}

fn ipv6_loopback_address(loopback: &Interface) -> Message {
    let kind = [INET6, 128, libc::IFA_F_PERMANENT as u8, libc::RT_SCOPE_HOST];
    let header = [kind, loopback.index.to_ne_bytes()].concat();
    let address = Ipv6Addr::LOCALHOST.octets();
    (libc::RTM_NEWADDR, with_attributes(header, &[(libc::IFA_ADDRESS, &address)]))
}

/// Builds an `RTM_NEWROUTE` message. `kind` holds the route's protocol, scope and type.
fn route(to: Ipv4Addr, prefix: u8, kind: [u8; 3], source: Ipv4Addr, interface: u32) -> Message {
    let header = [&[INET, prefix, 0, 0, libc::RT_TABLE_MAIN][..], &kind, &[0; 4]].concat();
    let attributes: [(u16, &[u8]); 4] = [
        (libc::RTA_TABLE, &u32::from(libc::RT_TABLE_MAIN).to_ne_bytes()),
        (libc::RTA_DST, &to.octets()),
        (libc::RTA_PREFSRC, &source.octets()),
        (libc::RTA_OIF, &interface.to_ne_bytes()),
    ];
    (libc::RTM_NEWROUTE, with_attributes(header, &attributes))
}

fn get_link(address: Ipv4Addr, payload: &[u8]) -> Result<Message, i32> {
    let index = payload.get(4..8).ok_or(libc::EINVAL)?;
    let name = find_attribute(payload, LINK_HEADER, libc::IFLA_IFNAME).unwrap_or_default();
    let is_requested = |it: &&Interface| index == it.index.to_ne_bytes() || it.has_name(name);
    Interface::all(address).iter().find(is_requested).map(link).ok_or(libc::ENODEV)
}

fn get_route(stack: &Stack, payload: &[u8]) -> Result<Message, i32> {
    let to = find_attribute(payload, ROUTE_HEADER, libc::RTA_DST).unwrap_or(&[0; 4]);
    let to = <[u8; 4]>::try_from(to).map_err(|_| libc::ENETUNREACH)?;
    let (source, to) =
        stack.route(Ipv4Addr::UNSPECIFIED, to.into()).map_err(|error| error as i32)?;
    let (kind, via) = if stack.is_own(to) {
        (libc::RTN_LOCAL, Ipv4Addr::LOCALHOST)
    } else {
        (libc::RTN_UNICAST, source)
    };
    let kind = [libc::RTPROT_UNSPEC, libc::RT_SCOPE_UNIVERSE, kind];
    Ok(route(to, 32, kind, source, Interface::index_for(via)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::TcpSettings;

    fn ask(kind: u16, flags: i32, payload: &[u8]) -> Vec<Message> {
        let stack = Stack::new(Ipv4Addr::new(10, 0, 0, 3), TcpSettings::default(), 0);
        let (length, flags) = ((HEADER + payload.len()) as u32, flags | libc::NLM_F_REQUEST);
        let header = Header { length, kind, flags: flags as u16, sequence: 7, port: 0 };
        let request = [bytemuck::bytes_of(&header), payload].concat();
        let bytes = answer(&stack, 42, &request).datagrams.concat();
        let (mut rest, mut messages) = (&bytes[..], Vec::new());
        while !rest.is_empty() {
            let header: Header = bytemuck::pod_read_unaligned(&rest[..HEADER]);
            assert_eq!((header.sequence, header.port), (7, 42));
            messages.push((header.kind, rest[HEADER..header.length as usize].to_vec()));
            rest = &rest[header.length as usize..];
        }
        messages
    }

    #[test]
    fn the_address_dump_has_both_interfaces_and_the_ipv6_loopback() {
        let messages = ask(libc::RTM_GETADDR, libc::NLM_F_DUMP, &[0]);
        let local = |index: usize| find_attribute(&messages[index].1, 8, libc::IFA_LOCAL).unwrap();
        assert_eq!([local(0), local(1)], [[127, 0, 0, 1], [10, 0, 0, 3]]);
        assert_eq!(messages[3].0, libc::NLMSG_DONE as u16);
        assert_eq!(ask(libc::RTM_GETADDR, libc::NLM_F_DUMP, &[INET6]).len(), 2);
    }

    #[test]
    fn a_link_is_found_by_name() {
        let request = with_attributes(vec![0; LINK_HEADER], &[(libc::IFLA_IFNAME, b"eth0\0")]);
        let messages = ask(libc::RTM_GETLINK, libc::NLM_F_ACK, &request);
        assert_eq!(messages[0].1[4..8], 2_u32.to_ne_bytes());
        assert_eq!((messages[1].0, &messages[1].1[..4]), (libc::NLMSG_ERROR as u16, &[0; 4][..]));
    }

    #[test]
    fn only_the_simulated_network_has_a_route() {
        let get = |to: [u8; 4]| {
            let request = with_attributes(vec![0; ROUTE_HEADER], &[(libc::RTA_DST, &to)]);
            ask(libc::RTM_GETROUTE, 0, &request).remove(0).1
        };
        let route = get([10, 0, 0, 9]);
        assert_eq!(find_attribute(&route, ROUTE_HEADER, libc::RTA_PREFSRC).unwrap(), [10, 0, 0, 3]);
        assert_eq!(get([192, 0, 2, 1])[..4], (-libc::ENETUNREACH).to_ne_bytes());
    }
}
