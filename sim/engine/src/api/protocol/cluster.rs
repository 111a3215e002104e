//! The client's view of the cluster, from which it chooses the node for a request.

use crate::api::decider::Decider;
use crate::api::node_env::Membership;
use crate::base::ids::{NodeId, WallTime};
use crate::base::misuse::blame_protocol;
use crate::base::units::Span;
use std::cell::{Cell, RefCell};
use std::fmt::Debug;

/// The information available to a client when it chooses a node for a request.
pub struct Cluster<'a> {
    pub(crate) membership: &'a Membership,
    /// Whether each node is currently a member, as service discovery would report it.
    pub(crate) present: &'a [bool],
    pub(crate) decider: RefCell<&'a mut dyn Decider>,
    pub(crate) stream_id: u64,
    /// A number that uniquely identifies this attempt among all of the client's attempts.
    pub(crate) attempt: u64,
    pub(crate) random_count: Cell<u32>,
    pub(crate) last: Option<NodeId>,
    pub(crate) wall_clock: WallTime,
    /// The last timestamp issued to the client.
    pub(crate) last_timestamp: Cell<WallTime>,
}

impl Debug for Cluster<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Cluster").field("membership", self.membership).finish_non_exhaustive()
    }
}

impl Cluster<'_> {
    /// Returns a random node that the operator considers a member, or the first node if there is
    /// none.
    #[must_use]
    pub fn any(&self) -> NodeId {
        let present = || (0..self.present.len()).filter(|node| self.present[*node]);
        let index = self.random_below(present().count() as u32) as usize;
        NodeId::node(present().nth(index).unwrap_or_default() as u32)
    }

    /// Returns a random node of the given kind.
    ///
    /// # Panics
    /// Panics if the cluster has no node of that kind, which is a bug in the protocol.
    #[must_use]
    pub fn any_of(&self, kind: &str) -> NodeId {
        let members = self.membership.members(kind);
        blame_protocol(|| assert!(!members.is_empty(), "the cluster has no `{kind}`"));
        members[self.random_below(members.len() as u32) as usize]
    }

    /// Returns all nodes of the given kind, in order.
    #[must_use]
    pub fn members(&self, kind: &str) -> &[NodeId] {
        self.membership.members(kind)
    }

    /// Returns the node that last replied to this client, or that the client was redirected to.
    /// Falls back to a random node if there is no such node or if the last attempt got no reply.
    #[must_use]
    pub fn last(&self) -> NodeId {
        self.last.unwrap_or_else(|| self.any())
    }

    /// Returns the node that last replied to this client, or that the client was redirected to, if
    /// any.
    #[must_use]
    pub fn last_responder(&self) -> Option<NodeId> {
        self.last
    }

    /// Returns the time on the client's wall clock, which may be skewed and may jump.
    #[must_use]
    pub fn wall_clock(&self) -> WallTime {
        self.wall_clock
    }

    /// Returns a strictly increasing timestamp, like those that database drivers attach to writes.
    /// It is the client's wall-clock time, raised if necessary to one microsecond after the
    /// previous timestamp.
    #[must_use]
    pub fn timestamp(&self) -> WallTime {
        let timestamp = self.wall_clock.max(self.last_timestamp.get() + Span::micros(1));
        self.last_timestamp.set(timestamp);
        timestamp
    }

    fn random_below(&self, bound: u32) -> u32 {
        let used = self.random_count.get();
        self.random_count.set(used + 1);
        let count = self.attempt << 8 | u64::from(used / 4);
        let bits = self.decider.borrow_mut().client_words(self.stream_id, count);
        ((u64::from(bits[used as usize % 4]) * u64::from(bound)) >> 32) as u32
    }
}
