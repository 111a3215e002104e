//! The transmission of TCP segments, and delayed ACKs.

use super::outbox::MAX_MESSAGE;
use super::socket::State;
use super::{MSS, Packet, SegmentKind, SocketId, Stack};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

const MAX_SEGMENT: usize = MAX_MESSAGE / MSS * MSS;

/// A transmission that exceeds the MSS is split into two messages with probability `1 /
/// SPLIT_ODDS`, so that the receiving program sees short reads.
const SPLIT_ODDS: u64 = 4;

#[derive(Clone, Debug)]
struct OwedAcks {
    deadline: u64,
    sockets: BTreeSet<SocketId>,
}

/// The sockets that have a delayed ACK pending, grouped by their peer's IP address.
#[derive(Clone, Debug, Default)]
pub(super) struct DelayedAcks(BTreeMap<Ipv4Addr, OwedAcks>);

impl DelayedAcks {
    fn add(&mut self, host: Ipv4Addr, id: SocketId, deadline: u64) {
        let owed = self.0.entry(host).or_insert(OwedAcks { deadline, sockets: BTreeSet::new() });
        owed.deadline = owed.deadline.min(deadline);
        owed.sockets.insert(id);
    }

    pub(super) fn cancel(&mut self, host: Ipv4Addr, id: SocketId) {
        if let Some(owed) = self.0.get_mut(&host)
            && owed.sockets.remove(&id)
            && owed.sockets.is_empty()
        {
            self.0.remove(&host);
        }
    }

    pub(super) fn next_deadline(&self) -> Option<u64> {
        self.0.values().map(|owed| owed.deadline).min()
    }
}

impl Stack {
    /// Sends a segment without payload.
    pub(super) fn send_control(&mut self, id: SocketId, kind: SegmentKind) {
        let segment = self.sockets[id].segment(kind, self.now);
        self.delayed_acks.cancel(*segment.destination.ip(), id);
        self.schedule(id);
        self.emit(Packet::Tcp(segment));
    }

    pub(super) fn send_probe(&mut self, id: SocketId) {
        let mut segment = self.sockets[id].segment(SegmentKind::Ack, self.now);
        segment.probe = true;
        self.delayed_acks.cancel(*segment.destination.ip(), id);
        self.emit(Packet::Tcp(segment));
    }

    /// Sends or retransmits the SYN or SYN-ACK.
    pub(super) fn send_handshake(&mut self, id: SocketId) {
        let socket = &mut self.sockets[id];
        socket.sender.stalled_since.get_or_insert(self.now);
        socket.sender.retransmit_at = Some(self.now + socket.sender.rto(0));
        let kind = if socket.outgoing { SegmentKind::Syn } else { SegmentKind::SynAck };
        self.send_control(id, kind);
    }

    /// Schedules an ACK. An urgent ACK is sent at the end of the simulator's current request. Any
    /// other ACK waits for the delayed-ACK timeout.
    pub(super) fn request_ack(&mut self, id: SocketId, urgent: bool) {
        let socket = &self.sockets[id];
        if socket.loopback {
            return self.send_control(id, SegmentKind::Ack);
        }
        let delay = if urgent { 0 } else { self.settings.retransmit / 5 * 3 };
        self.delayed_acks.add(*socket.remote().ip(), id, self.now + delay);
    }

    /// Sends the delayed ACKs that are due. Also sends a delayed ACK early if a message to the same
    /// host is about to leave.
    pub(super) fn send_delayed_acks(&mut self) {
        if self.delayed_acks.0.is_empty() {
            return;
        }
        let (hosts, now) = (self.outbox.tcp_hosts(), self.now);
        let is_due = |host: &Ipv4Addr, owed: &mut OwedAcks| {
            owed.deadline <= now || hosts.binary_search(host).is_ok()
        };
        let due = self.delayed_acks.0.extract_if(.., is_due).flat_map(|(_, owed)| owed.sockets);
        for id in due.collect::<Vec<_>>() {
            self.send_control(id, SegmentKind::Ack);
        }
    }

    /// Schedules transmission of a socket's buffered data. Loopback data is sent at once. Other
    /// data waits until the end of the simulator's current request, so that writes are coalesced.
    pub(super) fn request_output(&mut self, id: SocketId) {
        if self.sockets[id].loopback {
            self.transmit(id);
        } else {
            self.pending_output.insert(id);
        }
    }

    /// Sends as much of a socket's buffered data as the receive and congestion windows allow, and
    /// then the FIN if it is due.
    pub(super) fn transmit(&mut self, id: SocketId) {
        let socket = &self.sockets[id];
        if socket.state != State::Open {
            return;
        }
        let (loopback, host) = (socket.loopback, *socket.remote().ip());
        let mut length = socket.sender.sendable(loopback);
        if !loopback && length > MSS && self.random.below(SPLIT_ODDS) == 0 {
            let first = MSS * (1 + self.random.below(((length - 1) / MSS) as u64) as usize);
            self.send_data(id, first);
            length -= first;
            if self.may_send_segment(id) {
                self.outbox.close_message(host);
            }
        }
        self.send_data(id, length);
        if self.sockets[id].sender.is_fin_due() && self.may_send_segment(id) {
            self.send_control(id, SegmentKind::Fin);
            self.sockets[id].sender.advance(1, self.now);
        }
        let socket = &mut self.sockets[id];
        if !socket.is_reliable() {
            socket.sender.start_timer(self.now, self.settings.retransmit);
        }
        self.schedule(id);
    }

    fn may_send_segment(&self, id: SocketId) -> bool {
        let socket = &self.sockets[id];
        socket.loopback || socket.sender.in_flight() < self.settings.max_in_flight as usize
    }

    fn send_data(&mut self, id: SocketId, mut length: usize) {
        while length > 0 && self.may_send_segment(id) {
            let socket = &mut self.sockets[id];
            let mut segment = socket.segment(SegmentKind::Data, self.now);
            segment.payload = socket.sender.take_data(length.min(MAX_SEGMENT), self.now);
            length -= segment.payload.len();
            if std::mem::take(&mut socket.owes_response) {
                self.intercept_response(id, &segment);
            }
            self.delayed_acks.cancel(*segment.destination.ip(), id);
            self.emit(Packet::Tcp(segment));
        }
    }
}
