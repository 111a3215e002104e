//! Groups the packets for other nodes into messages, each of which the simulator delivers as one
//! event.

use super::Packet;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;

/// The maximum payload of one message, in bytes.
pub(super) const MAX_MESSAGE: usize = 64 << 10;

#[derive(Clone, Debug)]
struct OpenMessage {
    index: usize,
    payload: usize,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Outbox {
    messages: Vec<Vec<Packet>>,
    /// For each destination host, the message to which the next TCP segment is appended.
    open: BTreeMap<Ipv4Addr, OpenMessage>,
}

impl Outbox {
    pub(super) fn push(&mut self, packet: Packet) {
        if !matches!(packet, Packet::Tcp(_)) {
            self.messages.push(vec![packet]);
            return;
        }
        let (host, length) = (*packet.destination().ip(), packet.payload().len());
        match self.open.get_mut(&host) {
            Some(open) if open.payload + length <= MAX_MESSAGE => {
                open.payload += length;
                self.messages[open.index].push(packet);
            }
            _ => {
                self.open.insert(host, OpenMessage { index: self.messages.len(), payload: length });
                self.messages.push(vec![packet]);
            }
        }
    }

    /// Makes the next segment for `host` start a new message.
    pub(super) fn close_message(&mut self, host: Ipv4Addr) {
        self.open.remove(&host);
    }

    /// Returns the hosts that have an open message, to which more TCP segments can be appended.
    pub(super) fn tcp_hosts(&self) -> Vec<Ipv4Addr> {
        self.open.keys().copied().collect()
    }

    pub(super) fn take(&mut self) -> Vec<Vec<Packet>> {
        self.open.clear();
        std::mem::take(&mut self.messages)
    }
}
