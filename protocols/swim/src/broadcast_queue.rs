//! The queue of updates to gossip. The least transmitted updates are sent first, and ties go to the
//! newest.
//!
//! Invariant: only the latest update about each member is sent, and no update is sent more often
//! than the retransmit limit.

use super::message::Update;

/// The updates that are waiting to be gossiped.
#[derive(Debug, Default)]
pub(super) struct BroadcastQueue {
    /// Queued updates, bucketed by transmit count. The newest update in each bucket is last.
    buckets: Vec<Vec<QueuedUpdate>>,
    /// Number of queued updates, including superseded ones.
    count: u32,
    /// Version of the latest update about each member, indexed by node.
    latest: Vec<u32>,
    /// Scratch buffer for the updates that are being added to the current packet.
    sending: Vec<(u32, QueuedUpdate)>,
}

#[derive(Clone, Copy, Debug)]
struct QueuedUpdate {
    update: Update,
    version: u32,
}

impl BroadcastQueue {
    /// Queues an update, superseding any earlier update about the same member.
    pub(super) fn push(&mut self, update: Update) {
        let index = update.node.index();
        if self.latest.len() <= index {
            self.latest.resize(index + 1, 0);
        }
        self.latest[index] += 1;
        let queued = QueuedUpdate { update, version: self.latest[index] };
        self.enqueue(0, queued);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Appends queued updates to `updates` until it holds `capacity` entries. An update is removed
    /// from the queue once it has been sent `limit` times.
    pub(super) fn fill_packet(&mut self, updates: &mut Vec<Update>, capacity: usize, limit: u32) {
        if self.count == 0 {
            return;
        }
        updates.reserve(capacity.saturating_sub(updates.len()).min(self.count as usize));
        for transmits in 0..self.buckets.len() {
            while updates.len() < capacity
                && let Some(queued) = self.buckets[transmits].pop()
            {
                self.count -= 1;
                if self.latest[queued.update.node.index()] == queued.version {
                    updates.push(queued.update);
                    self.sending.push((transmits as u32 + 1, queued));
                }
            }
        }
        while let Some((transmits, queued)) = self.sending.pop() {
            if transmits < limit {
                self.enqueue(transmits as usize, queued);
            }
        }
    }

    fn enqueue(&mut self, transmits: usize, queued: QueuedUpdate) {
        if self.buckets.len() <= transmits {
            self.buckets.resize_with(transmits + 1, Vec::new);
        }
        self.buckets[transmits].push(queued);
        self.count += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::{Claim, Incarnation};
    use squall::prelude::*;

    fn alive_update(node: u32, incarnation: u32) -> Update {
        let (node, incarnation) = (NodeId::node(node), Incarnation(incarnation));
        Update { node, incarnation, claim: Claim::Alive { boot: 0 } }
    }

    #[track_caller]
    fn assert_next_packet(queue: &mut BroadcastQueue, capacity: usize, expected: &[Update]) {
        let mut updates = Vec::new();
        queue.fill_packet(&mut updates, capacity, 2);
        assert_eq!(updates, expected);
    }

    #[test]
    fn sends_least_transmitted_updates_first_until_limit() {
        let mut queue = BroadcastQueue::default();
        queue.push(alive_update(0, 1));
        queue.push(alive_update(1, 1));
        assert_next_packet(&mut queue, 1, &[alive_update(1, 1)]);
        assert_next_packet(&mut queue, 2, &[alive_update(0, 1), alive_update(1, 1)]);
        assert_next_packet(&mut queue, 2, &[alive_update(0, 1)]);
        assert!(queue.is_empty());
        assert_next_packet(&mut queue, 2, &[]);
    }

    #[test]
    fn newer_update_supersedes_queued_update() {
        let mut queue = BroadcastQueue::default();
        queue.push(alive_update(0, 1));
        queue.push(alive_update(0, 2));
        assert_next_packet(&mut queue, 9, &[alive_update(0, 2)]);
        assert_next_packet(&mut queue, 9, &[alive_update(0, 2)]);
        assert_next_packet(&mut queue, 9, &[]);
    }
}
