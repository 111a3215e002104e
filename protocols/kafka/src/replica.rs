//! A broker's replica of a partition, including the leader's view of its followers
//! (core/src/main/scala/kafka/cluster/Partition.scala).
//!
//! Invariant: the leader's high watermark never exceeds the log end of any current or proposed ISR
//! member, so the next leader elected from the ISR has every committed entry.

use super::config::Config;
use super::log::{Epoch, Log, Partition};
use super::message::{AlterIsr, FetchRequest, Leadership, Metadata};
use squall::prelude::*;
use squall::sorted::VecMap;

/// A replica of a partition.
#[derive(Debug)]
pub(super) struct Replica {
    pub(super) partition: Partition,
    pub(super) log: Log,
    /// Offset below which all entries are committed.
    pub(super) high_watermark: u64,
    /// The partition state that the broker last received from the controller.
    pub(super) state: Leadership,
    /// Leader-only state, or `None` on a follower.
    pub(super) leader_state: Option<LeaderState>,
}

/// State that a replica maintains only while it is the leader.
#[derive(Debug)]
pub(super) struct LeaderState {
    /// Log offset at which the current leader epoch starts.
    pub(super) epoch_start_offset: u64,
    followers: VecMap<NodeId, FollowerProgress>,
    /// The ISR that was proposed to the controller, which has not responded yet.
    proposed_isr: Option<Vec<NodeId>>,
    /// Produce requests that are waiting for their record to be committed.
    pub(super) delayed_produces: Vec<DelayedProduce>,
    /// Fetch requests that are waiting for new data.
    pub(super) delayed_fetches: VecMap<NodeId, FetchRequest>,
}

/// A produce request that is waiting for its record to be committed.
#[derive(Clone, Copy, Debug)]
pub(super) struct DelayedProduce {
    pub(super) offset: u64,
    pub(super) producer: NodeId,
    pub(super) ticket: u64,
}

/// The leader's view of a follower's replication progress.
#[derive(Debug, Default)]
struct FollowerProgress {
    /// The follower's log end offset.
    end: u64,
    /// Time of the follower's last fetch, and the leader's log end offset at that time.
    last_fetch: Option<(LocalTime, u64)>,
    /// The last time at which the follower was fully caught up.
    caught_up_at: Option<LocalTime>,
}

impl Replica {
    pub(super) fn new(partition: Partition) -> Replica {
        let (replicas, isr) = (Vec::new(), Vec::new());
        let state = Leadership { leader: None, epoch: Epoch::default(), replicas, isr, version: 0 };
        Replica { partition, log: Log::default(), high_watermark: 0, state, leader_state: None }
    }

    /// Initialises the leader state. Followers in the ISR are treated as caught up.
    pub(super) fn become_leader(&mut self, now: LocalTime) {
        let new_follower = |id: &NodeId| {
            let caught_up_at = self.state.isr.contains(id).then_some(now);
            (*id, FollowerProgress { caught_up_at, ..FollowerProgress::default() })
        };
        let others = self.state.replicas.iter().filter(|id| Some(**id) != self.state.leader);
        self.leader_state = Some(LeaderState {
            epoch_start_offset: self.log.end_offset(),
            followers: others.map(new_follower).collect(),
            proposed_isr: None,
            delayed_produces: Vec::new(),
            delayed_fetches: VecMap::new(),
        });
    }

    /// Records a follower's fetch, which implies that the follower has all entries before `offset`.
    pub(super) fn record_follower_fetch(&mut self, follower: NodeId, offset: u64, now: LocalTime) {
        let end = self.log.end_offset();
        let Some(leader_state) = &mut self.leader_state else { return };
        let Some(follower) = leader_state.followers.get_mut(&follower) else { return };
        match follower.last_fetch {
            _ if offset >= end => follower.caught_up_at = Some(now),
            Some((fetched_at, end_at_fetch)) if offset >= end_at_fetch => {
                follower.caught_up_at = follower.caught_up_at.max(Some(fetched_at));
            }
            _ => {}
        }
        (follower.end, follower.last_fetch) = (offset, Some((now, end)));
    }

    /// Discards the progress of a follower that was fenced, since it may return with a shorter log.
    pub(super) fn forget_follower(&mut self, follower: NodeId) {
        let Some(leader_state) = &mut self.leader_state else { return };
        if let Some(progress) = leader_state.followers.get_mut(&follower) {
            *progress = FollowerProgress::default();
        }
    }

    /// Returns true if the ISR is smaller than `min_insync_replicas`, which is capped at the number
    /// of replicas (`effectiveMinIsr`).
    pub(super) fn is_under_min_isr(&self, config: &Config) -> bool {
        let configured = config.min_insync_replicas.get() as usize;
        self.state.isr.len() < configured.min(self.state.replicas.len())
    }

    /// Advances the high watermark to the lowest log end among replicas that are in the ISR,
    /// proposed for it, or recently caught up and not fenced (`isReplicaIsrEligible`). Does nothing
    /// while the ISR is too small.
    pub(super) fn advance_high_watermark(
        &mut self,
        config: &Config,
        metadata: &Metadata,
        now: LocalTime,
    ) {
        let Some(leader_state) = &self.leader_state else { return };
        if self.is_under_min_isr(config) {
            return;
        }
        let is_required = |(id, follower): &(&NodeId, &FollowerProgress)| {
            let is_proposed =
                leader_state.proposed_isr.as_ref().is_some_and(|isr| isr.contains(id));
            let may_join = metadata.live.contains_key(id) && follower.is_caught_up(config, now);
            self.state.isr.contains(id) || is_proposed || may_join
        };
        let ends =
            leader_state.followers.iter().filter(is_required).map(|(_, follower)| follower.end);
        let min_end = ends.min().unwrap_or(u64::MAX).min(self.log.end_offset());
        self.high_watermark = self.high_watermark.max(min_end);
    }

    /// Returns a request for the controller if the ISR should change and no proposal is pending.
    pub(super) fn propose_isr_change(
        &mut self,
        config: &Config,
        metadata: &Metadata,
        now: LocalTime,
    ) -> Option<AlterIsr> {
        let (high_watermark, state) = (self.high_watermark, &self.state);
        let leader_state = self
            .leader_state
            .as_mut()
            .filter(|leader_state| leader_state.proposed_isr.is_none())?;
        let epoch_start_offset = leader_state.epoch_start_offset;
        let in_sync = |id: &NodeId| match leader_state.followers.get(id) {
            None => true,
            Some(follower) if state.isr.contains(id) => follower.is_caught_up(config, now),
            Some(follower) => {
                metadata.live.contains_key(id)
                    && follower.last_fetch.is_some()
                    && follower.end >= high_watermark.max(epoch_start_offset)
            }
        };
        let isr: Vec<NodeId> = state.replicas.iter().copied().filter(in_sync).collect();
        if isr.len() == state.isr.len() && isr.iter().all(|id| state.isr.contains(id)) {
            return None;
        }
        leader_state.proposed_isr = Some(isr);
        self.pending_isr_change()
    }

    /// Returns the request to which the controller has not responded yet. It may still be accepted,
    /// so the leader repeats it instead of giving up on it.
    pub(super) fn pending_isr_change(&self) -> Option<AlterIsr> {
        let isr = self.leader_state.as_ref()?.proposed_isr.clone()?;
        let (partition, epoch, version) = (self.partition, self.state.epoch, self.state.version);
        Some(AlterIsr { partition, epoch, version, isr })
    }

    /// Clears the pending ISR proposal after the controller has responded.
    pub(super) fn clear_isr_proposal(&mut self) {
        if let Some(leader_state) = &mut self.leader_state {
            leader_state.proposed_isr = None;
        }
    }
}

impl FollowerProgress {
    fn is_caught_up(&self, config: &Config, now: LocalTime) -> bool {
        self.caught_up_at.is_some_and(|at| now.since(at) <= config.replica_lag_time_max)
    }
}
