//! The packets that one node sends to another in one event, with their text and class.

use crate::labels::Label;
use squall::engine::class::{EventClass, Topic};
use squall_tracer::ipc::{Packet, SegmentKind};
use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};

/// The sizes of the IPv4 header with that of TCP, and with that of UDP, in bytes.
const TCP_HEADERS: u64 = 40;
const UDP_HEADERS: u64 = 28;

#[derive(Clone)]
pub(crate) struct Packets {
    pub(crate) packets: Vec<Packet>,
    /// One for each packet if the run is observed, and otherwise none. The digest omits them.
    pub(crate) labels: Vec<Label>,
}

impl Hash for Packets {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.packets.hash(state);
    }
}

impl Packets {
    pub(crate) fn size(&self) -> u64 {
        let size = |packet: &Packet| {
            let headers = if matches!(packet, Packet::Tcp(_)) { TCP_HEADERS } else { UDP_HEADERS };
            headers + packet.payload().len() as u64
        };
        self.packets.iter().map(size).sum()
    }

    pub(crate) fn kind(&self) -> &'static str {
        let kinds = self.packets.iter().map(|packet| match packet {
            Packet::Tcp(segment) => match segment.kind() {
                SegmentKind::Ack => "ack",
                SegmentKind::Syn => "connect",
                SegmentKind::SynAck => "accept",
                SegmentKind::Fin => "close",
                SegmentKind::Reset => "reset",
                _ => "data",
            },
            _ => "packet",
        });
        kinds.into_iter().find(|kind| *kind != "ack").unwrap_or("ack")
    }

    pub(crate) fn class(&self) -> EventClass {
        let classes = self.labels.iter().map(|label| label.class);
        classes.fold(Topic::Ack.into(), EventClass::followed_by)
    }
}

impl Debug for Packets {
    /// Omits ACKs and handshakes if there is anything more significant.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let least = self.class().topic.min(Topic::Reset);
        let shown = self.labels.iter().filter(|label| label.class.topic >= least);
        let mut texts = Vec::from_iter(shown.map(|label| label.text.as_str()));
        texts.dedup();
        if texts.is_empty() { f.write_str(self.kind()) } else { f.write_str(&texts.join("; ")) }
    }
}
