//! Checks that leases and sessions last for their full TTL, measured from the owner's last renewal.

use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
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
    leases: VecMap<NodeId, (HeldLease<K>, Time, EventId)>,
    /// The owners whose current lease has been seen on a server.
    granted: VecSet<NodeId>,
    /// The highest number of log entries that any server has applied.
    max_applied: u64,
    servers: VecMap<NodeId, ServerRecord>,
    /// The latest decision to expire each lease, by the lease's name.
    expiries: BTreeMap<String, Expiry>,
}

#[derive(Clone, Copy, Debug, Default)]
struct ServerRecord {
    is_leader: bool,
    /// When the server last gained or lost the leadership.
    role_changed: Option<(Time, EventId)>,
    /// The number of the server's expiries that have been recorded.
    expiry_count: usize,
}

/// A server's decision that a lease has expired.
#[derive(Clone, Copy, Debug)]
struct Expiry {
    server: NodeId,
    record: ServerRecord,
    at: Time,
    event: EventId,
}

impl<K: Copy + Display> LeaseMonitor<K> {
    /// Creates an empty monitor. Violation messages refer to a lease as `noun`.
    #[must_use]
    pub const fn new(noun: &'static str) -> LeaseMonitor<K> {
        LeaseMonitor {
            noun,
            leases: VecMap::new(),
            granted: VecSet::new(),
            max_applied: 0,
            servers: VecMap::new(),
            expiries: BTreeMap::new(),
        }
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
            let entry = (lease, Time::from_nanos(requested_at), world.event());
            let before = self.leases.insert(owner, entry);
            if before.is_none_or(|(before, ..)| before.key.to_string() != lease.key.to_string()) {
                self.granted.remove(&owner);
            }
        }
    }

    /// Stops checking the lease of `owner`, which has given it up.
    pub fn forget_owner(&mut self, owner: NodeId) {
        self.leases.remove(&owner);
    }

    /// Records a server's role, and the leases that it has declared expired since it booted, in
    /// order. Call this whenever the server becomes idle, so that a violation can cite the expiry.
    pub fn observe_server<P: Protocol>(
        &mut self,
        world: &dyn World<P>,
        server: NodeId,
        is_leader: bool,
        expired: &[K],
    ) {
        let record = self.servers.entry(server).or_default();
        if std::mem::replace(&mut record.is_leader, is_leader) != is_leader {
            record.role_changed = Some((world.time(), world.event()));
        }
        let recorded = std::mem::replace(&mut record.expiry_count, expired.len());
        for lease in expired.iter().skip(recorded) {
            let expiry = Expiry { server, record: *record, at: world.time(), event: world.event() };
            self.expiries.insert(lease.to_string(), expiry);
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
        for (owner, (lease, ..)) in &self.leases {
            if !self.granted.contains(owner) && exists(lease.key) {
                self.granted.insert(*owner);
            }
        }
        // A busy leader is not observed, so this server may not have applied the grant yet.
        let was_granted = |owner: &NodeId, key: K| {
            self.granted.contains(owner) || self.expiries.contains_key(&key.to_string())
        };
        let ended_early =
            |(owner, (lease, since, _)): &(&NodeId, &(HeldLease<K>, Time, EventId))| {
                now < *since + ttl && !exists(lease.key) && was_granted(owner, lease.key)
            };
        let Some((owner, (lease, since, event))) = self.leases.iter().find(ended_early) else {
            return Ok(());
        };
        let mut message = format!(
            "{} {} of {} ended at {}, {} after its renewal (confirmed at {event}), but should last \
             {ttl}.",
            self.noun,
            lease.key,
            world.name(*owner),
            world.event(),
            now.since(*since),
        );
        let mut witnesses = VecSet::from([*event, world.event()]);
        if let Some(Expiry { server, record, at, event }) =
            self.expiries.get(&lease.key.to_string())
        {
            message += &format!(" {} asked to end it as expired at {event}", world.name(*server));
            witnesses.insert(*event);
            if let Some((changed_at, changed)) = record.role_changed {
                let change = if record.is_leader { "became" } else { "ceased to be" };
                message +=
                    &format!(", {} after it {change} leader at {changed}", at.since(changed_at));
                witnesses.insert(changed);
            }
            message.push('.');
        }
        Err(PropertyFailure::new("ended-early", message).with_witnesses(witnesses))
    }
}
