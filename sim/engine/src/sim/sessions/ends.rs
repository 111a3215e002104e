//! The state of session endpoints: their send buffers, receive buffers and retransmission timers.
//!
//! Invariant: no state is allocated for a pair of participants until one sends to the other.
//! Messages that are undelivered when a session ends are discarded, so the delivered messages are a
//! prefix of those sent.

use crate::ids::{EventId, NodeId, Time};
use crate::scenario::tables::Streams as Table;
use crate::slab::Slab;
use crate::units::Span;
use std::collections::{BTreeMap, VecDeque};

/// The sessions between all pairs of participants that have communicated.
#[derive(Debug)]
pub(in crate::sim) struct Sessions<M> {
    pub(super) table: Table,
    pub(super) ends: Vec<End<M>>,
    /// Endpoint index for each (owner, peer) pair.
    known: BTreeMap<(NodeId, NodeId), u32>,
    pub(super) flights: Slab<Flight<M>>,
    /// For each node, the endpoints that hold undelivered segments because the node's inbox was
    /// full.
    pub(super) pushed_back: BTreeMap<NodeId, VecDeque<u32>>,
}

/// One participant's side of the connection to a peer.
#[derive(Debug)]
pub(super) struct End<M> {
    pub(super) own: NodeId,
    pub(super) peer: NodeId,
    /// Index of the peer's endpoint.
    pub(super) mate: u32,
    /// Number of the current session, starting at 1, or 0 if there is none.
    pub(super) session: u64,
    /// The highest session number that this endpoint has used.
    pub(super) latest: u64,
    /// Whether anything has been received from the peer in this session.
    pub(super) heard: bool,
    /// Number of sessions that have ended but have not yet been reported to the owning node.
    pub(super) untold: u32,
    /// Segments that were sent but not yet acknowledged. The next field is the sequence number of
    /// the first.
    pub(super) unacknowledged: VecDeque<Segment<M>>,
    pub(super) first: u64,
    /// Start of the session timeout: when the oldest segment began waiting, or when the peer last
    /// reported a full inbox.
    pub(super) since: Time,
    /// The current retransmission timeout. The next field is the time at which it expires.
    pub(super) wait: Span,
    pub(super) due: Time,
    /// Time and sequence number of this endpoint's single timer entry in the event queue. An
    /// acknowledgement does not cancel the entry.
    pub(super) alarm: Option<(Time, u64)>,
    /// Sequence number of the next segment to deliver. The next field holds the segments that have
    /// arrived, each with its corrupted replacement, if any.
    pub(super) expected: u64,
    pub(super) arrived: BTreeMap<u64, Option<M>>,
}

/// A message sent within a session.
#[derive(Debug)]
pub(super) struct Segment<M> {
    /// The message, or `None` once it has been delivered.
    pub(super) message: Option<M>,
    pub(super) words: [u32; 4],
    pub(super) attempts: u64,
    pub(super) sent_by: EventId,
    pub(super) sent_at: Time,
}

/// A packet in flight between two endpoints.
#[derive(Debug)]
pub(super) struct Flight<M> {
    /// Index of the destination endpoint.
    pub(super) to: u32,
    pub(super) session: u64,
    pub(super) load: Load<M>,
}

#[derive(Debug)]
pub(super) enum Load<M> {
    /// The sender's segment with sequence number `number`. `replaced` holds the corrupted message,
    /// if any.
    Segment { number: u64, words: [u32; 4], replaced: Option<M> },
    /// Acknowledges all segments before `next`. If `full` is set, later segments are waiting for
    /// inbox space.
    Acknowledgement { next: u64, full: bool },
    /// The sender is no longer in this session.
    Reset,
}

impl<M> Sessions<M> {
    pub(in crate::sim) fn new(table: Table) -> Sessions<M> {
        Sessions {
            table,
            ends: Vec::new(),
            known: BTreeMap::new(),
            flights: Slab::new(),
            pushed_back: BTreeMap::new(),
        }
    }

    /// Returns the index of `owner`'s endpoint for `peer`, creating both endpoints on first use.
    pub(super) fn end(&mut self, own: NodeId, peer: NodeId) -> u32 {
        if let Some(end) = self.known.get(&(own, peer)) {
            return *end;
        }
        let at = self.ends.len() as u32;
        self.ends.push(End::new(own, peer, at + 1));
        self.ends.push(End::new(peer, own, at));
        self.known.insert((own, peer), at);
        self.known.insert((peer, own), at + 1);
        at
    }

    /// Returns the indices of all of a participant's endpoints.
    pub(super) fn ends_of(&self, own: NodeId) -> Vec<u32> {
        let from = (own, NodeId::node(0));
        let own_only = self.known.range(from..).take_while(|((other, _), _)| *other == own);
        own_only.map(|(_, end)| *end).collect()
    }

    /// Returns true if the queue entry `entry` will trigger a retransmission from a node's
    /// endpoint.
    pub(in crate::sim) fn resends(&self, end: u32, entry: u64) -> bool {
        let end = &self.ends[end as usize];
        let awake = end.alarm.is_some_and(|(_, alarm)| alarm == entry);
        awake && !end.unacknowledged.is_empty() && !end.own.is_client()
    }

    /// Returns the sender and destination of a packet.
    pub(in crate::sim) fn passage(&self, flight: u32) -> (NodeId, NodeId) {
        let end = &self.ends[self.flights.get(flight).to as usize];
        (end.peer, end.own)
    }

    /// Opens a session on an endpoint. Joins the peer's current session if this endpoint has not
    /// been in it yet, and otherwise starts a new one.
    pub(super) fn open(&mut self, end: u32) {
        let mate = self.ends[end as usize].mate;
        let (own, other) = (self.ends[end as usize].latest, &self.ends[mate as usize]);
        let new = own.max(other.latest) + 1;
        let session = if other.session > own { other.session } else { new };
        let wait = self.table.retransmit;
        self.ends[end as usize].enter(session, wait);
    }
}

impl<M> End<M> {
    fn new(own: NodeId, peer: NodeId, mate: u32) -> End<M> {
        End {
            own,
            peer,
            mate,
            session: 0,
            latest: 0,
            heard: false,
            untold: 0,
            unacknowledged: VecDeque::new(),
            first: 0,
            since: Time::ZERO,
            wait: Span::ZERO,
            due: Time::ZERO,
            alarm: None,
            expected: 0,
            arrived: BTreeMap::new(),
        }
    }

    /// Enters a session with empty buffers.
    pub(super) fn enter(&mut self, session: u64, wait: Span) {
        self.leave();
        (self.session, self.latest, self.wait) = (session, session, wait);
    }

    /// Leaves the current session and discards all buffered segments.
    pub(super) fn leave(&mut self) {
        (self.session, self.heard) = (0, false);
        (self.first, self.expected) = (0, 0);
        self.unacknowledged.clear();
        self.arrived.clear();
    }

    /// Returns true if the endpoint has sent a segment in the current session.
    pub(super) fn has_sent(&self) -> bool {
        self.first > 0 || !self.unacknowledged.is_empty()
    }

    /// Returns the number of sent messages that have not been delivered.
    pub(super) fn undelivered(&self) -> u64 {
        self.unacknowledged.iter().filter(|segment| segment.message.is_some()).count() as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_kept_for_a_pair_until_one_speaks_to_the_other() {
        let [first, second, third] = [0, 1, 2].map(NodeId::node);
        let mut sessions: Sessions<()> = Sessions::new(Table::default());
        assert_eq!(sessions.ends.capacity(), 0);
        let end = sessions.end(first, second);
        assert_eq!(sessions.ends.len(), 2);
        let other = sessions.end(second, first);
        assert_eq!(sessions.ends[other as usize].mate, end);
        assert_eq!(sessions.ends.len(), 2, "the peer's endpoint already exists");
        assert!(sessions.ends_of(third).is_empty());
        assert_eq!(sessions.ends_of(first), [end]);
    }
}
