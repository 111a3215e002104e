//! Checks that leases and sessions last for their full TTL, measured from the owner's last renewal.

use squall::prelude::*;
use std::collections::BTreeMap;
use std::fmt::Display;

#[doc(hidden)]
pub use crate::compat::lease_monitor::*;

/// A lease or session that a node holds for as long as the node keeps renewing it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeldLease<K> {
    /// The id of the lease or session.
    pub key: K,
    /// Local time at which the node requested the latest successful grant or renewal.
    pub since: LocalTime,
    /// Round-trip time of the latest successful grant or renewal.
    pub took: Span,
}

impl<K> HeldLease<K> {
    /// Creates a lease that was requested at `since` and granted at `now`.
    #[must_use]
    pub fn new(key: K, since: LocalTime, now: LocalTime) -> HeldLease<K> {
        HeldLease { key, since, took: now.since(since) }
    }
}

/// Tracks each node's lease and the global simulated time of its last renewal request.
#[derive(Debug)]
pub struct LeaseMonitor<K> {
    /// The noun used in violation messages, such as "lease" or "session".
    noun: &'static str,
    leases: BTreeMap<NodeId, (HeldLease<K>, Time, EventId)>,
    /// The highest number of log entries that any server has applied.
    max_applied: u64,
}

impl<K: Copy + Display> LeaseMonitor<K> {
    /// Creates an empty monitor. Violation messages refer to a lease as `noun`.
    #[must_use]
    pub const fn new(noun: &'static str) -> LeaseMonitor<K> {
        LeaseMonitor { noun, leases: BTreeMap::new(), max_applied: 0 }
    }

    /// Records the lease held by `owner`. Call this whenever the owner becomes idle, so that a
    /// renewal is recorded in the same event that delivered the response.
    pub fn observe_owner<P: Protocol>(
        &mut self,
        world: &dyn World<P>,
        owner: NodeId,
        lease: HeldLease<K>,
    ) {
        if self.leases.get(&owner).is_none_or(|(before, ..)| before.since != lease.since) {
            let requested_at = world.time().as_nanos().saturating_sub(lease.took.as_nanos());
            self.leases.insert(owner, (lease, Time::from_nanos(requested_at), world.event()));
        }
    }

    /// Checks the recorded leases against an idle server that has applied `applied` log entries.
    /// `exists` reports whether a lease still exists on that server.
    ///
    /// # Errors
    /// Returns an error if a lease ended less than `ttl` after its owner last requested a renewal.
    pub fn check_server<P: Protocol>(
        &mut self,
        world: &dyn World<P>,
        (applied, ttl): (u64, Span),
        exists: impl Fn(K) -> bool,
    ) -> Result<(), PropertyFailure> {
        if applied < self.max_applied {
            return Ok(());
        }
        self.max_applied = applied;
        let now = world.time();
        let ended_early = |(_, (lease, since, _)): &(&NodeId, &(HeldLease<K>, Time, EventId))| {
            now < *since + ttl && !exists(lease.key)
        };
        let Some((owner, (lease, since, event))) = self.leases.iter().find(ended_early) else {
            return Ok(());
        };
        let message = format!(
            "{} {} of {} ended {} after it was renewed, but should last {ttl}.",
            self.noun,
            lease.key,
            world.name(*owner),
            now.since(*since),
        );
        Err(PropertyFailure::new("ended-early", message).with_witnesses([*event]))
    }
}
