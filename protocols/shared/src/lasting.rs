//! Checks that leases and sessions last for their full TTL, measured from the owner's last renewal.

use squall::prelude::*;
use std::collections::BTreeMap;
use std::fmt::Display;

/// A lease or session that a node holds for as long as the node keeps renewing it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Held<K> {
    /// The id of the lease or session.
    pub key: K,
    /// Local time at which the node requested the latest successful grant or renewal.
    pub since: LocalTime,
    /// Round-trip time of the latest successful grant or renewal.
    pub took: Span,
}

impl<K> Held<K> {
    /// Creates a lease that was requested at `since` and granted at `now`.
    #[must_use]
    pub fn new(key: K, since: LocalTime, now: LocalTime) -> Held<K> {
        Held { key, since, took: now.since(since) }
    }
}

/// Tracks each node's lease and the global simulated time of its last renewal request.
#[derive(Debug)]
pub struct Lasting<K> {
    /// The noun used in violation messages, such as "lease" or "session".
    what: &'static str,
    held: BTreeMap<NodeId, (Held<K>, Time, EventId)>,
    /// The highest number of log entries that any server has applied.
    furthest: u64,
}

impl<K: Copy + Display> Lasting<K> {
    /// Creates an empty monitor. Violation messages refer to a lease as `noun`.
    #[must_use]
    pub const fn of(what: &'static str) -> Lasting<K> {
        Lasting { what, held: BTreeMap::new(), furthest: 0 }
    }

    /// Records the lease held by `owner`. Call this whenever the owner becomes idle, so that a
    /// renewal is recorded in the same event that delivered the response.
    pub fn look_at_owner<P: Protocol>(
        &mut self,
        world: &dyn World<P>,
        owner: NodeId,
        held: Held<K>,
    ) {
        if self.held.get(&owner).is_none_or(|(before, ..)| before.since != held.since) {
            let asked = world.time().as_nanos().saturating_sub(held.took.as_nanos());
            self.held.insert(owner, (held, Time::from_nanos(asked), world.event()));
        }
    }

    /// Checks the recorded leases against an idle server that has applied `applied` log entries.
    /// `exists` reports whether a lease still exists on that server.
    ///
    /// # Errors
    /// Returns an error if a lease ended less than `ttl` after its owner last requested a renewal.
    pub fn look_at_server<P: Protocol>(
        &mut self,
        world: &dyn World<P>,
        (applied, ttl): (u64, Span),
        is_there: impl Fn(K) -> bool,
    ) -> Result<(), Breach> {
        if applied < self.furthest {
            return Ok(());
        }
        self.furthest = applied;
        let now = world.time();
        let early = |(_, (held, since, _)): &(&NodeId, &(Held<K>, Time, EventId))| {
            now < *since + ttl && !is_there(held.key)
        };
        let Some((owner, (held, since, event))) = self.held.iter().find(early) else {
            return Ok(());
        };
        let sentence = format!(
            "{} {} of {} ended {} after it was renewed, but should last {ttl}.",
            self.what,
            held.key,
            world.name(*owner),
            now.since(*since),
        );
        Err(Breach::new("ended-early", sentence).witnessed([*event]))
    }
}
