//! The state of session endpoints: their send buffers, receive buffers and retransmission timers.
//!
//! Invariant: no state is allocated for a pair of participants until one sends to the other.
//! Messages that are undelivered when a session ends are discarded, so the delivered messages are a
//! prefix of those sent.

use super::faults::ResponseCut;
use super::orphans::Orphan;
use crate::base::ids::{EventId, NodeId, Time};
use crate::base::slab::Slab;
use crate::base::sorted::VecMap;
use crate::base::units::Span;
use crate::config::scenario::tables::Streams as Table;
use crate::env::send_buffers::SendBuffers;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

/// The sessions between all pairs of participants that have communicated.
#[derive(Debug)]
pub(in crate::sim) struct Sessions<M> {
    pub(super) config: Table,
    pub(super) endpoints: Vec<Endpoint<M>>,
    /// The index and the send buffer's fill level of each endpoint, shared with the nodes.
    pub(super) buffers: Rc<SendBuffers>,
    pub(super) packets: Slab<Packet<M>>,
    /// For each node, the endpoints that hold undelivered segments because the node's inbox was
    /// full.
    pub(super) backpressured: VecMap<NodeId, VecDeque<u32>>,
    pub(super) idle_timeout: Option<Span>,
    pub(super) cuts: Vec<ResponseCut>,
    pub(super) orphans: Vec<Orphan<M>>,
}

/// One participant's side of the connection to a peer.
#[derive(Debug)]
pub(super) struct Endpoint<M> {
    pub(super) owner: NodeId,
    pub(super) peer: NodeId,
    /// Index of the peer's endpoint.
    pub(super) peer_endpoint: u32,
    /// Number of the current session, starting at 1, or 0 if there is none.
    pub(super) session: u64,
    /// The highest session number that this endpoint has used.
    pub(super) latest: u64,
    /// Whether anything has been received from the peer in this session.
    pub(super) established: bool,
    /// Number of sessions that have ended but have not yet been reported to the owning node.
    pub(super) unreported_closes: u32,
    /// The event whose handler requested `on_writable`, while the send buffer has no room.
    pub(super) writable_request: Option<EventId>,
    /// Segments that were sent but not yet acknowledged. The next field is the sequence number of
    /// the first.
    pub(super) unacknowledged: VecDeque<Segment<M>>,
    pub(super) first_unacknowledged: u64,
    /// The time from which the session timeout is measured. This is when the oldest segment began
    /// waiting, or when the peer last reported a full inbox.
    pub(super) waiting_since: Time,
    /// The current retransmission timeout. The next field is the time at which it expires.
    pub(super) retransmit_timeout: Span,
    pub(super) due: Time,
    /// Time and sequence number of this endpoint's single timer entry in the event queue. An
    /// acknowledgement does not cancel the entry.
    pub(super) timer: Option<(Time, u64)>,
    /// Sequence number of the next segment to deliver. The next field holds the segments that have
    /// arrived, each with its corrupted replacement, if any.
    pub(super) expected: u64,
    pub(super) arrived: BTreeMap<u64, Option<M>>,
    /// The session in which a fault discards this endpoint's inbound packets, or 0 for none.
    pub(super) dropped_session: u64,
    /// The last time that this endpoint sent a segment, or that its peer sent it any packet.
    pub(super) last_packet: Time,
    /// Whether the endpoint has received a message in this session since it last sent a message.
    pub(super) owes_response: bool,
}

/// A message sent within a session.
#[derive(Debug)]
pub(super) struct Segment<M> {
    /// The message, or `None` once it has been delivered.
    pub(super) message: Option<M>,
    pub(super) random: [u32; 4],
    pub(super) attempts: u64,
    pub(super) sent_by: EventId,
    pub(super) sent_at: Time,
}

/// A packet in flight between two endpoints.
#[derive(Debug)]
pub(super) struct Packet<M> {
    /// Index of the destination endpoint.
    pub(super) to: u32,
    pub(super) session: u64,
    pub(super) payload: Payload<M>,
}

#[derive(Debug)]
pub(super) enum Payload<M> {
    /// The sender's segment with sequence number `number`. `replaced` holds the corrupted message,
    /// if any.
    Segment { number: u64, random: [u32; 4], replaced: Option<M> },
    /// Acknowledges all segments before `next`. If `full` is set, later segments are waiting for
    /// inbox space.
    Acknowledgement { next: u64, full: bool },
    /// The sender is no longer in this session.
    Reset,
    /// The sender's process has stopped.
    Close(Box<Closing<M>>),
    /// Not sent over a link: reminds the endpoint that gets it to send its `Close` again.
    RetryClose(Box<Closing<M>>),
}

/// What a machine still sends after its process has stopped.
#[derive(Debug)]
pub(super) struct Closing<M> {
    /// The unacknowledged segments. The next field is the sequence number of the first.
    pub(super) segments: VecDeque<Segment<M>>,
    pub(super) first: u64,
    pub(super) random: [u32; 4],
    pub(super) since: Time,
    pub(super) retransmit_timeout: Span,
    /// The sender's count of power losses when it stopped.
    pub(super) power_losses: u32,
}

impl<M> Sessions<M> {
    pub(in crate::sim) fn new(config: Table, idle_timeout: Option<Span>) -> Sessions<M> {
        Sessions {
            config,
            endpoints: Vec::new(),
            buffers: Rc::new(SendBuffers::new(config.buffer)),
            packets: Slab::new(),
            backpressured: VecMap::new(),
            idle_timeout,
            cuts: Vec::new(),
            orphans: Vec::new(),
        }
    }

    /// Returns the index of `owner`'s endpoint for `peer`, creating both endpoints on first use.
    pub(super) fn get_or_create_endpoint(&mut self, owner: NodeId, peer: NodeId) -> u32 {
        let mut by_pair = self.buffers.endpoints.borrow_mut();
        if let Some(endpoint) = by_pair.get(&(owner, peer)) {
            return *endpoint;
        }
        let at = self.endpoints.len() as u32;
        self.endpoints.push(Endpoint::new(owner, peer, at + 1));
        self.endpoints.push(Endpoint::new(peer, owner, at));
        by_pair.insert((owner, peer), at);
        by_pair.insert((peer, owner), at + 1);
        self.buffers.room.borrow_mut().extend([self.config.buffer; 2]);
        at
    }

    /// Returns the indices of all of a participant's endpoints.
    pub(super) fn endpoints_of(&self, owner: NodeId) -> Vec<u32> {
        let from = (owner, NodeId::node(0));
        let by_pair = self.buffers.endpoints.borrow();
        let own_only = by_pair.range(from..).take_while(|((other, _), _)| *other == owner);
        own_only.map(|(_, endpoint)| *endpoint).collect()
    }

    /// Returns true if the queue entry `entry` will trigger a retransmission from a node's
    /// endpoint.
    pub(in crate::sim) fn will_retransmit(&self, endpoint: u32, entry: u64) -> bool {
        let endpoint = &self.endpoints[endpoint as usize];
        let is_current = endpoint.timer.is_some_and(|(_, sequence)| sequence == entry);
        is_current && !endpoint.unacknowledged.is_empty() && !endpoint.owner.is_client()
    }

    /// Returns the sender and destination of a packet.
    pub(in crate::sim) fn packet_link(&self, packet: u32) -> (NodeId, NodeId) {
        let endpoint = &self.endpoints[self.packets.get(packet).to as usize];
        (endpoint.peer, endpoint.owner)
    }

    /// Opens a session on an endpoint that has none.
    pub(super) fn open_session(&mut self, endpoint: u32) {
        let peer_endpoint = self.endpoints[endpoint as usize].peer_endpoint;
        let (own_latest, other) =
            (self.endpoints[endpoint as usize].latest, &self.endpoints[peer_endpoint as usize]);
        let session = choose_session(own_latest, other.session, other.latest);
        let retransmit_timeout = self.config.retransmit;
        self.endpoints[endpoint as usize].enter_session(session, retransmit_timeout);
    }
}

impl<M> Endpoint<M> {
    fn new(owner: NodeId, peer: NodeId, peer_endpoint: u32) -> Endpoint<M> {
        Endpoint {
            owner,
            peer,
            peer_endpoint,
            session: 0,
            latest: 0,
            established: false,
            unreported_closes: 0,
            writable_request: None,
            unacknowledged: VecDeque::new(),
            first_unacknowledged: 0,
            waiting_since: Time::ZERO,
            retransmit_timeout: Span::ZERO,
            due: Time::ZERO,
            timer: None,
            expected: 0,
            arrived: BTreeMap::new(),
            dropped_session: 0,
            last_packet: Time::ZERO,
            owes_response: false,
        }
    }

    /// Enters a session with empty buffers.
    pub(super) fn enter_session(&mut self, session: u64, retransmit_timeout: Span) {
        self.leave_session();
        (self.session, self.latest, self.retransmit_timeout) =
            (session, session, retransmit_timeout);
    }

    /// Leaves the current session and discards all buffered segments.
    pub(super) fn leave_session(&mut self) {
        (self.session, self.established, self.owes_response) = (0, false, false);
        (self.first_unacknowledged, self.expected) = (0, 0);
        self.unacknowledged.clear();
        self.arrived.clear();
    }

    /// Returns true if the endpoint has sent a segment in the current session.
    pub(super) fn has_sent(&self) -> bool {
        self.first_unacknowledged > 0 || !self.unacknowledged.is_empty()
    }

    /// Returns the number of sent messages that have not been delivered.
    pub(super) fn undelivered_count(&self) -> u64 {
        self.unacknowledged.iter().filter(|segment| segment.message.is_some()).count() as u64
    }
}

/// Returns the number of the session for an endpoint to open. The endpoint joins its peer's current
/// session, unless it has been in that session before. Otherwise it starts a new session.
fn choose_session(own_latest: u64, peer_session: u64, peer_latest: u64) -> u64 {
    debug_assert!(
        peer_session == 0 || peer_session == peer_latest,
        "the peer is in session {peer_session} after it was in session {peer_latest}"
    );
    if peer_session > own_latest { peer_session } else { own_latest.max(peer_latest) + 1 }
}

/// Returns how many buffered segments a cumulative acknowledgement covers. The segments are
/// numbered from `first`, and the peer has acknowledged all before `next`.
#[cfg_attr(not(debug_assertions), inline)]
pub(super) fn count_acknowledged(first: u64, buffered: usize, next: u64) -> u64 {
    let count = next.saturating_sub(first);
    debug_assert!(count <= buffered as u64, "the peer acknowledged a segment that was never sent");
    count.min(buffered as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_are_created_on_first_use() {
        let [first, second, third] = [0, 1, 2].map(NodeId::node);
        let mut sessions: Sessions<()> = Sessions::new(Table::default(), None);
        assert_eq!(sessions.endpoints.capacity(), 0);
        let endpoint = sessions.get_or_create_endpoint(first, second);
        assert_eq!(sessions.endpoints.len(), 2);
        let other = sessions.get_or_create_endpoint(second, first);
        assert_eq!(sessions.endpoints[other as usize].peer_endpoint, endpoint);
        assert_eq!(sessions.endpoints.len(), 2, "the peer's endpoint already exists");
        assert!(sessions.endpoints_of(third).is_empty());
        assert_eq!(sessions.endpoints_of(first), [endpoint]);
    }
}
