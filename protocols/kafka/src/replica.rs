//! A broker's replica of a partition, including the leader's view of its followers
//! (core/src/main/scala/kafka/cluster/Partition.scala).
//!
//! Invariant: the leader's high watermark never exceeds the log end of any current or proposed ISR
//! member, so the next leader elected from the ISR has every committed entry.

use super::config::Config;
use super::log::{Epoch, Log, Partition};
use super::message::{AlterIsr, Fetch, Leadership};
use squall::prelude::*;
use std::collections::BTreeMap;

/// A replica of a partition.
#[derive(Debug)]
pub(super) struct Replica {
    pub(super) partition: Partition,
    pub(super) log: Log,
    /// Offset below which all entries are committed.
    pub(super) high_watermark: u64,
    /// The partition state that the broker last received from the controller.
    pub(super) known: Leadership,
    /// Leader-only state, or `None` on a follower.
    pub(super) leading: Option<Leading>,
}

/// State that a replica maintains only while it is the leader.
#[derive(Debug)]
pub(super) struct Leading {
    /// Log offset at which the current leader epoch starts.
    pub(super) since: u64,
    followers: BTreeMap<NodeId, Follower>,
    /// The ISR that was proposed to the controller and is not confirmed yet.
    proposed: Option<Vec<NodeId>>,
    /// Produce requests that are waiting for their record to be committed.
    pub(super) waiting: Vec<Waiting>,
    /// Fetch requests that are waiting for new data.
    pub(super) held: BTreeMap<NodeId, Fetch>,
}

/// A produce request that is waiting for its record to be committed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Waiting {
    pub(super) offset: u64,
    pub(super) producer: NodeId,
    pub(super) ticket: u64,
}

/// The leader's view of a follower's replication progress.
#[derive(Debug, Default)]
struct Follower {
    /// The follower's log end offset.
    end: u64,
    /// Time of the follower's last fetch, and the leader's log end offset at that time.
    fetched: Option<(LocalTime, u64)>,
    /// The last time at which the follower was fully caught up.
    caught_up_at: Option<LocalTime>,
}

impl Replica {
    pub(super) fn new(partition: Partition) -> Replica {
        let (replicas, isr) = (Vec::new(), Vec::new());
        let known = Leadership { leader: None, epoch: Epoch::default(), replicas, isr, version: 0 };
        Replica { partition, log: Log::default(), high_watermark: 0, known, leading: None }
    }

    /// Initialises the leader state. Followers in the ISR are treated as caught up.
    pub(super) fn lead(&mut self, now: LocalTime) {
        let known = |id: &NodeId| {
            let caught_up_at = self.known.isr.contains(id).then_some(now);
            (*id, Follower { caught_up_at, ..Follower::default() })
        };
        let others = self.known.replicas.iter().filter(|id| Some(**id) != self.known.leader);
        self.leading = Some(Leading {
            since: self.log.end(),
            followers: others.map(known).collect(),
            proposed: None,
            waiting: Vec::new(),
            held: BTreeMap::new(),
        });
    }

    /// Records a follower's fetch, which implies that the follower has all entries before `offset`.
    pub(super) fn heard(&mut self, follower: NodeId, offset: u64, now: LocalTime) {
        let end = self.log.end();
        let Some(leading) = &mut self.leading else { return };
        let Some(follower) = leading.followers.get_mut(&follower) else { return };
        match follower.fetched {
            _ if offset >= end => follower.caught_up_at = Some(now),
            Some((before, end_then)) if offset >= end_then => {
                follower.caught_up_at = follower.caught_up_at.max(Some(before));
            }
            _ => {}
        }
        (follower.end, follower.fetched) = (offset, Some((now, end)));
    }

    /// Advances the high watermark to the lowest log end among replicas that are in the ISR,
    /// proposed for it or recently caught up. Does nothing while the ISR is smaller than
    /// `min_insync_replicas`.
    pub(super) fn advance(&mut self, config: &Config, now: LocalTime) {
        let Some(leading) = &self.leading else { return };
        if self.known.isr.len() < config.min_insync_replicas.get() as usize {
            return;
        }
        let counts = |(id, follower): &(&NodeId, &Follower)| {
            let proposed = leading.proposed.as_ref().is_some_and(|isr| isr.contains(id));
            self.known.isr.contains(id) || proposed || follower.keeps_up(config, now)
        };
        let ends = leading.followers.iter().filter(counts).map(|(_, follower)| follower.end);
        let least = ends.min().unwrap_or(u64::MAX).min(self.log.end());
        self.high_watermark = self.high_watermark.max(least);
    }

    /// Returns a request for the controller if the ISR should change and no proposal is pending.
    pub(super) fn alter(&mut self, config: &Config, now: LocalTime) -> Option<AlterIsr> {
        let (high_watermark, known) = (self.high_watermark, &self.known);
        let leading = self.leading.as_mut().filter(|leading| leading.proposed.is_none())?;
        let since = leading.since;
        let in_sync = |id: &NodeId| match leading.followers.get(id) {
            None => true,
            Some(follower) if known.isr.contains(id) => follower.keeps_up(config, now),
            Some(follower) => {
                follower.fetched.is_some() && follower.end >= high_watermark.max(since)
            }
        };
        let isr: Vec<NodeId> = known.replicas.iter().copied().filter(in_sync).collect();
        if isr.len() == known.isr.len() && isr.iter().all(|id| known.isr.contains(id)) {
            return None;
        }
        leading.proposed = Some(isr.clone());
        let (partition, epoch, version) = (self.partition, known.epoch, known.version);
        Some(AlterIsr { partition, epoch, version, isr })
    }

    /// Clears the pending ISR proposal after the controller has responded or the request has timed
    /// out.
    pub(super) fn forget_proposal(&mut self) {
        if let Some(leading) = &mut self.leading {
            leading.proposed = None;
        }
    }
}

impl Follower {
    fn keeps_up(&self, config: &Config, now: LocalTime) -> bool {
        self.caught_up_at.is_some_and(|at| now.since(at) <= config.replica_lag_time_max)
    }
}
