//! The name server that `/etc/resolv.conf` names (RFC 1035). It knows the names in `/etc/hosts`,
//! and answers that no other name exists.

use super::{Datagram, IpHeader};
use std::net::{Ipv4Addr, SocketAddrV4};

pub(super) const PORT: u16 = 53;

const HEADER_SIZE: usize = 12;
/// The size limit of a message without EDNS.
const MESSAGE_MAX: usize = 512;
const LABEL_MAX: usize = 63;
/// The flags QR, AA and RA of the header.
const ANSWER_FLAGS: u16 = 0x8480;
const RECURSION_DESIRED: u16 = 0x0100;
const NXDOMAIN: u16 = 3;
/// The type A and the class IN.
const ADDRESS_QUESTION: [u8; 4] = [0, 1, 0, 1];
/// An A record up to its address: a pointer to the question's name, the type, the class, a TTL of
/// 60 s and the length of the address.
const RECORD_START: [u8; 12] = [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4];

#[derive(Debug, Default)]
pub(super) struct NameServer {
    /// The contents of `/etc/hosts`.
    pub(super) hosts: String,
    /// Whether a program has bound the port of DNS. While such a program is down, lookups must
    /// fail as temporary errors.
    pub(super) is_replaced: bool,
}

impl NameServer {
    /// Returns the answer if `query` is a standard query for this server.
    pub(super) fn answer(&self, query: &Datagram) -> Option<Datagram> {
        if self.is_replaced || query.destination != SocketAddrV4::new(Ipv4Addr::LOCALHOST, PORT) {
            return None;
        }
        let (header, body) = query.payload.split_first_chunk::<HEADER_SIZE>()?;
        let flags = u16::from_be_bytes([header[2], header[3]]);
        // QR and the opcode must be 0, and there must be one question.
        if flags >> 11 != 0 || header[4..6] != [0, 1] {
            return None;
        }
        let (name, name_size) = parse_name(body)?;
        let question = body.get(..name_size + ADDRESS_QUESTION.len())?;
        let mut addresses = self.look_up(&name);
        let code = if addresses.is_empty() { NXDOMAIN } else { 0 };
        let room = MESSAGE_MAX.saturating_sub(HEADER_SIZE + question.len());
        let fitting = room / (RECORD_START.len() + size_of::<Ipv4Addr>());
        addresses.truncate(if question.ends_with(&ADDRESS_QUESTION) { fitting } else { 0 });

        let mut payload = header[..2].to_vec();
        let flags = ANSWER_FLAGS | flags & RECURSION_DESIRED | code;
        for field in [flags, 1, addresses.len() as u16, 0, 0] {
            payload.extend(field.to_be_bytes());
        }
        payload.extend(question);
        for address in addresses {
            payload.extend(RECORD_START);
            payload.extend(address.octets());
        }
        let (source, destination) = (query.destination, query.source);
        Some(Datagram { source, destination, header: IpHeader::default(), payload })
    }

    fn look_up(&self, name: &[u8]) -> Vec<Ipv4Addr> {
        let address_of = |line: &str| {
            let mut words = line.split_whitespace();
            let address = words.next()?.parse().ok()?;
            words.any(|word| word.as_bytes().eq_ignore_ascii_case(name)).then_some(address)
        };
        self.hosts.lines().filter_map(address_of).collect()
    }
}

/// Returns the name at the start of `bytes` with dots between its labels, and its encoded size.
fn parse_name(bytes: &[u8]) -> Option<(Vec<u8>, usize)> {
    let (mut labels, mut offset) = (Vec::new(), 0);
    loop {
        let length = usize::from(*bytes.get(offset)?);
        offset += 1;
        match length {
            0 => return Some((labels.join(&b'.'), offset)),
            1..=LABEL_MAX => labels.push(bytes.get(offset..offset + length)?),
            _ => return None,
        }
        offset += length;
    }
}
