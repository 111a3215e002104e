//! Counts the acknowledged writes that are lost, using the fork point of each replication history.
//!
//! Only the end of a run decides that. A write that the primary lacks returns if a server that has
//! it is promoted, and a client that has timed out does not count on a late acknowledgement.

use super::data::{Offset, Position, ReplicationId};
use super::message::Epoch;
use super::{Member, Redis, Server, StoreOp};
use squall::prelude::*;
use squall::sorted::VecMap;
use std::collections::BTreeMap;

/// Tracks the acknowledged writes and the primary's replication history.
#[derive(Default)]
pub(super) struct LostWrites {
    parents: VecMap<ReplicationId, Option<Position>>,
    /// The epoch and primary of the newest configuration on any Sentinel.
    configured: Option<(Epoch, NodeId)>,
    /// The servers that act as primaries, each with its promotion epoch and replication id.
    primaries: VecMap<NodeId, (Epoch, ReplicationId)>,
    /// The replication id of the configured primary.
    primary_history: Option<ReplicationId>,
    /// The acknowledged writes of each replication history, in offset order.
    acknowledged: VecMap<ReplicationId, Vec<(Offset, StoreOp)>>,
    /// Whether the configured primary has ever lacked a write that a server had acknowledged.
    pub(super) has_missed_write: bool,
}

impl LostWrites {
    pub(super) fn observe(&mut self, id: NodeId, member: &Member) {
        let mut may_miss_write = false;
        match member {
            Member::Sentinel(sentinel) => {
                let (epoch, primary) = sentinel.configuration();
                if self.configured.is_none_or(|(latest, _)| epoch > latest) {
                    self.configured = Some((epoch, primary));
                }
            }
            Member::Server(server) => may_miss_write = self.observe_server(id, server),
        }
        let primary = match self.configured {
            Some((_, primary)) => self.primaries.get(&primary),
            None => self.primaries.values().next(),
        };
        let primary_history = primary.map(|(_, history)| *history).or(self.primary_history);
        may_miss_write |= primary_history != self.primary_history;
        self.primary_history = primary_history;
        if may_miss_write && !self.has_missed_write {
            let kept = self.kept_offsets();
            self.has_missed_write = self.acknowledged.iter().any(|(id, writes)| {
                writes.last().is_some_and(|(offset, _)| Some(offset) > kept.get(id))
            });
        }
    }

    /// Returns the number of writes that a client saw succeed but that the primary lacks.
    pub(super) fn count(&self, history: &HistoryOf<Redis>) -> u64 {
        let kept = self.kept_offsets();
        // A write that was retried can be in several histories.
        let mut is_lost: BTreeMap<StoreOp, bool> = BTreeMap::new();
        for (id, writes) in &self.acknowledged {
            for (offset, write) in writes {
                *is_lost.entry(*write).or_insert(true) &= Some(offset) > kept.get(id);
            }
        }
        let succeeded = history.operations.iter().filter(|call| call.answer().is_some());
        succeeded.filter(|call| is_lost.get(&call.operation) == Some(&true)).count() as u64
    }

    /// Records a server's history and role, and the writes that it has just acknowledged. Returns
    /// true if it was demoted, or acknowledged a write without being the configured primary.
    fn observe_server(&mut self, id: NodeId, server: &Server) -> bool {
        // Record replicas too: a replica starts a new history when it loads its append-only file.
        self.parents.entry(server.history.id).or_insert(server.history.parent);
        if !server.is_primary() {
            return self.primaries.remove(&id).is_some();
        }
        self.primaries.insert(id, (server.epoch, server.history.id));
        let writes = server.acknowledged_writes();
        for (position, write) in writes {
            self.acknowledged.entry(position.id).or_default().push((position.offset, *write));
        }
        !writes.is_empty() && Some(server.history.id) != self.primary_history
    }

    /// Returns, for each replication history, the offset up to which its writes are on the
    /// configured primary. A server promoted by an unfinished failover may become the primary, so
    /// all of its writes count as kept too.
    fn kept_offsets(&self) -> VecMap<ReplicationId, Offset> {
        let (mut kept, whole) = (VecMap::new(), Offset(u64::MAX));
        let mut next = self.primary_history.map(|id| Position { id, offset: whole });
        while let Some(Position { id, offset }) = next
            && !kept.contains_key(&id)
        {
            kept.insert(id, offset);
            // An ancestor is inherited only up to the lowest fork offset of its descendants.
            let parent = self.parents.get(&id).copied().flatten();
            next = parent.map(|parent| Position { offset: parent.offset.min(offset), ..parent });
        }
        let latest = self.configured.map_or(Epoch::default(), |(epoch, _)| epoch);
        for (_, id) in self.primaries.values().filter(|(epoch, _)| *epoch > latest) {
            kept.insert(*id, whole);
        }
        kept
    }
}
