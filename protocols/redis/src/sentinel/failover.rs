//! The stages of a failover: leader election, replica selection, promotion, and reconfiguration of
//! the other replicas.
//!
//! Invariant: only the winner of an epoch's election promotes a replica, and only in that epoch.

use super::super::REDIS;
use super::super::config::Bug;
use super::super::data::Offset;
use super::super::message::{Epoch, Info, Message};
use super::monitoring::{INFO_PERIOD, PING_PERIOD};
use super::votes::DESYNC;
use super::{Cx, Sentinel};
use squall::prelude::*;
use squall::sorted::VecMap;
use std::cmp::Reverse;

/// The time limit for an election, capped by `failover_timeout`.
const ELECTION_TIMEOUT: Span = Span::secs(10);
/// The time limit for a replica to connect to the new primary.
const RECONFIGURE_TIMEOUT: Span = Span::secs(10);

/// A failover attempt.
#[derive(Debug)]
pub(super) struct Failover {
    pub(super) epoch: Epoch,
    stage: Stage,
    /// The start time of the attempt.
    started_at: WallTime,
    /// The start time of the current stage.
    stage_started_at: WallTime,
    /// The maximum time that the selected replica may have been disconnected.
    link_down_limit: Span,
}

/// The stage of a failover attempt.
#[derive(Debug)]
enum Stage {
    /// The Sentinel is requesting votes.
    Election,
    /// The election is won. A replica is selected on the next tick, using fresh INFO replies.
    Selection,
    /// The selected replica has been told to become the primary.
    Promotion(NodeId),
    /// The promotion is confirmed, and the other replicas are being reconfigured.
    Others(NodeId, VecMap<NodeId, ReconfigureState>),
}

/// The progress of pointing one replica at the new primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReconfigureState {
    At(WallTime),
    Done,
}

impl Failover {
    /// Returns the new primary once its promotion is confirmed.
    pub(super) fn promoted_replica(&self) -> Option<NodeId> {
        match self.stage {
            Stage::Others(node, _) => Some(node),
            Stage::Election | Stage::Selection | Stage::Promotion(_) => None,
        }
    }

    /// Returns the epoch, the selected replica and its link-down limit, or `None` until the
    /// election is won.
    pub(super) fn leader_state(&self) -> Option<(Epoch, Option<NodeId>, Span)> {
        match self.stage {
            Stage::Election => None,
            Stage::Selection => Some((self.epoch, None, self.link_down_limit)),
            Stage::Promotion(node) | Stage::Others(node, _) => {
                Some((self.epoch, Some(node), self.link_down_limit))
            }
        }
    }

    pub(super) fn stage_description(&self) -> &'static str {
        match self.stage {
            Stage::Election => "asks for votes",
            Stage::Selection => "chooses",
            Stage::Promotion(_) => "promotes",
            Stage::Others(..) => "reconfigures",
        }
    }

    fn enter_stage(&mut self, stage: Stage, now: WallTime) {
        (self.stage, self.stage_started_at) = (stage, now);
    }
}

impl Sentinel {
    /// Starts a failover if the primary is objectively down and there was no recent attempt.
    /// Returns true if a failover started.
    pub(super) fn try_start_failover(&mut self, cx: &mut Cx<'_>, now: WallTime) -> bool {
        let pause = self.config.failover_timeout + self.config.failover_timeout;
        let recent = self.attempted_at.is_some_and(|at| now.since(at) <= pause);
        if !self.objectively_down || self.failover.is_some() || recent {
            return false;
        }
        cx.mark("failover-attempted");
        self.durable.epoch = Epoch(self.durable.epoch.0 + 1);
        self.persist(cx);
        let started_at = now + cx.random_span(DESYNC);
        self.attempted_at = Some(started_at);
        let (epoch, stage) = (self.durable.epoch, Stage::Election);
        self.failover = Some(Failover {
            epoch,
            stage,
            started_at,
            stage_started_at: now,
            link_down_limit: Span::ZERO,
        });
        true
    }

    /// Advances the current failover by one step.
    pub(super) fn advance_failover(&mut self, cx: &mut Cx<'_>, now: WallTime) {
        let Some(failover) = &self.failover else { return };
        let (epoch, started_at, since) =
            (failover.epoch, failover.started_at, failover.stage_started_at);
        let timeout = self.config.failover_timeout;
        match &failover.stage {
            Stage::Election => {
                if self.tally_votes(cx, epoch, now) == Some(cx.id()) {
                    if let Some(failover) = &mut self.failover {
                        failover.enter_stage(Stage::Selection, now);
                    }
                } else if now.since(started_at) > ELECTION_TIMEOUT.min(timeout) {
                    self.abort_failover(cx);
                }
            }
            Stage::Selection => self.promote_replica(cx, epoch, now),
            Stage::Promotion(_) if now.since(since) > timeout => self.abort_failover(cx),
            Stage::Promotion(_) => {}
            Stage::Others(promoted, _) => {
                let promoted = *promoted;
                self.reconfigure_replicas(cx, promoted, now);
            }
        }
    }

    fn abort_failover(&mut self, cx: &mut Cx<'_>) {
        cx.mark("failover-aborted");
        self.failover = None;
    }

    fn promote_replica(&mut self, cx: &mut Cx<'_>, epoch: Epoch, now: WallTime) {
        let limit = self.link_down_limit(now);
        let Some(chosen) = self.select_replica(cx, now, limit) else {
            cx.mark("no-good-replica");
            return self.abort_failover(cx);
        };
        if let Some(failover) = &mut self.failover {
            failover.link_down_limit = limit;
            failover.enter_stage(Stage::Promotion(chosen), now);
        }
        cx.send(chosen, Message::ReplicaOf(None, epoch));
    }

    /// Returns the maximum time that a promotable replica may have been disconnected from the
    /// primary.
    fn link_down_limit(&self, now: WallTime) -> Span {
        let primary = self.instances.get(&self.durable.primary);
        let down = primary.and_then(|instance| instance.down_since).map(|since| now.since(since));
        let tenfold = Span::nanos(self.config.down_after.as_nanos() * 10);
        down.unwrap_or_default() + tenfold
    }

    /// Selects the replica to promote. It must be up, have replied recently and not have been
    /// disconnected for too long. The highest offset wins, then the smallest run id.
    fn select_replica(&self, cx: &Cx<'_>, now: WallTime, limit: Span) -> Option<NodeId> {
        let recent = Span::nanos(PING_PERIOD.as_nanos() * 5);
        let valid = if self.is_primary_down() { recent } else { INFO_PERIOD * 3 };
        let stale = self.config.bug == Bug::StaleReplicaPromoted;
        let good = |node: &NodeId| -> Option<(Reverse<Offset>, u64, NodeId)> {
            let instance = self.instances.get(node)?;
            let (at, info) = instance.report?;
            let alive = instance.down_since.is_none()
                && instance.last_pong_at.is_some_and(|at| now.since(at) <= recent)
                && now.since(at) <= valid;
            let linked = stale || info.link_down_for.is_none_or(|down| down <= limit);
            (alive && linked).then_some((Reverse(info.offset), info.run, *node))
        };
        let replicas = cx.members(REDIS).iter().filter(|node| **node != self.durable.primary);
        replicas.filter_map(good).min().map(|(_, _, node)| node)
    }

    /// Advances the failover using an INFO reply. Returns true if the reply concerned the failover.
    pub(super) fn on_failover_info(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        info: Info,
        now: WallTime,
    ) -> bool {
        let Some(failover) = &mut self.failover else { return false };
        match &mut failover.stage {
            Stage::Promotion(chosen) if *chosen == from && info.primary.is_none() => {
                failover.enter_stage(Stage::Others(from, VecMap::new()), now);
                self.durable.config_epoch = failover.epoch;
                cx.mark("failover");
                self.persist(cx);
                self.publish_hello(cx, now);
                true
            }
            Stage::Others(promoted, states) if info.primary == Some(*promoted) => {
                if info.link_down_for.is_none()
                    && let Some(state) = states.get_mut(&from)
                {
                    *state = ReconfigureState::Done;
                }
                true
            }
            Stage::Others(promoted, _) => *promoted == from,
            Stage::Election | Stage::Selection | Stage::Promotion(_) => false,
        }
    }

    /// Points the other replicas at the new primary, `parallel_syncs` at a time. Switches to the
    /// new primary when all are done or the failover times out.
    fn reconfigure_replicas(&mut self, cx: &mut Cx<'_>, promoted: NodeId, now: WallTime) {
        let old = self.durable.primary;
        let servers = cx.members(REDIS).iter().copied();
        let others: Vec<NodeId> =
            servers.filter(|server| *server != promoted && *server != old).collect();
        let up = |node: &NodeId| {
            self.instances.get(node).is_some_and(|instance| instance.down_since.is_none())
        };
        let up: Vec<NodeId> = others.iter().copied().filter(up).collect();
        let epoch = self.durable.config_epoch;
        let Some(Failover { stage: Stage::Others(_, states), stage_started_at: since, .. }) =
            &mut self.failover
        else {
            return;
        };
        for state in states.values_mut() {
            if matches!(state, ReconfigureState::At(at) if now.since(*at) > RECONFIGURE_TIMEOUT) {
                *state = ReconfigureState::Done;
            }
        }
        let timed_out = now.since(*since) > self.config.failover_timeout;
        let mut in_progress =
            states.values().filter(|state| **state != ReconfigureState::Done).count();
        for node in &others {
            let has_capacity = timed_out || in_progress < self.config.parallel_syncs.get() as usize;
            if (up.contains(node) || timed_out) && has_capacity && !states.contains_key(node) {
                states.insert(*node, ReconfigureState::At(now));
                in_progress += 1;
                cx.send(*node, Message::ReplicaOf(Some(promoted), epoch));
            }
        }
        let all_done = up.iter().all(|node| states.get(node) == Some(&ReconfigureState::Done));
        if all_done || timed_out {
            self.switch_primary(cx, promoted);
        }
    }
}
