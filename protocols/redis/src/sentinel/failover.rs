//! The stages of a failover: leader election, replica selection, promotion, and reconfiguration of
//! the other replicas.
//!
//! Invariant: only the winner of an epoch's election promotes a replica, and only in that epoch.

use super::super::REDIS;
use super::super::config::Bug;
use super::super::data::Offset;
use super::super::message::{Epoch, Info, Message};
use super::votes::DESYNC;
use super::watching::{INFO, PING};
use super::{Cx, Sentinel};
use squall::prelude::*;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The time limit for an election, capped by `failover_timeout`.
const ELECTION: Span = Span::secs(10);
/// The time limit for a replica to connect to the new primary.
const RECONFIGURED: Span = Span::secs(10);

/// A failover attempt.
#[derive(Debug)]
pub(super) struct Failover {
    pub(super) epoch: Epoch,
    stage: Stage,
    /// The start time of the attempt.
    began: WallTime,
    /// The start time of the current stage.
    since: WallTime,
    /// The maximum time that the selected replica may have been disconnected.
    limit: Span,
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
    Others(NodeId, BTreeMap<NodeId, Told>),
}

/// The progress of pointing one replica at the new primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Told {
    At(WallTime),
    Done,
}

impl Failover {
    /// Returns the new primary once its promotion is confirmed.
    pub(super) fn promoted_now(&self) -> Option<NodeId> {
        match self.stage {
            Stage::Others(node, _) => Some(node),
            Stage::Election | Stage::Selection | Stage::Promotion(_) => None,
        }
    }

    /// Returns the epoch, the selected replica and its link-down limit, or `None` until the
    /// election is won.
    pub(super) fn led(&self) -> Option<(Epoch, Option<NodeId>, Span)> {
        match self.stage {
            Stage::Election => None,
            Stage::Selection => Some((self.epoch, None, self.limit)),
            Stage::Promotion(node) | Stage::Others(node, _) => {
                Some((self.epoch, Some(node), self.limit))
            }
        }
    }

    pub(super) fn words(&self) -> &'static str {
        match self.stage {
            Stage::Election => "asks for votes",
            Stage::Selection => "chooses",
            Stage::Promotion(_) => "promotes",
            Stage::Others(..) => "reconfigures",
        }
    }

    fn enter(&mut self, stage: Stage, now: WallTime) {
        (self.stage, self.since) = (stage, now);
    }
}

impl Sentinel {
    /// Starts a failover if the primary is objectively down and there was no recent attempt.
    /// Returns true if a failover started.
    pub(super) fn begin_failover(&mut self, cx: &mut Cx<'_>, now: WallTime) -> bool {
        let pause = self.config.failover_timeout + self.config.failover_timeout;
        let recent = self.attempted_at.is_some_and(|at| now.since(at) <= pause);
        if !self.objectively_down || self.failover.is_some() || recent {
            return false;
        }
        cx.mark("failover-attempted");
        self.durable.epoch = Epoch(self.durable.epoch.0 + 1);
        self.persist(cx);
        let began = now + cx.random_span(DESYNC);
        self.attempted_at = Some(began);
        let (epoch, stage) = (self.durable.epoch, Stage::Election);
        self.failover = Some(Failover { epoch, stage, began, since: now, limit: Span::ZERO });
        true
    }

    /// Advances the current failover by one step.
    pub(super) fn go_on(&mut self, cx: &mut Cx<'_>, now: WallTime) {
        let Some(failover) = &self.failover else { return };
        let (epoch, began, since) = (failover.epoch, failover.began, failover.since);
        let timeout = self.config.failover_timeout;
        match &failover.stage {
            Stage::Election => {
                if self.leader(cx, epoch, now) == Some(cx.id()) {
                    if let Some(failover) = &mut self.failover {
                        failover.enter(Stage::Selection, now);
                    }
                } else if now.since(began) > ELECTION.min(timeout) {
                    self.abort(cx);
                }
            }
            Stage::Selection => self.promote(cx, epoch, now),
            Stage::Promotion(_) if now.since(since) > timeout => self.abort(cx),
            Stage::Promotion(_) => {}
            Stage::Others(promoted, _) => {
                let promoted = *promoted;
                self.tell_others(cx, promoted, now);
            }
        }
    }

    fn abort(&mut self, cx: &mut Cx<'_>) {
        cx.mark("failover-aborted");
        self.failover = None;
    }

    fn promote(&mut self, cx: &mut Cx<'_>, epoch: Epoch, now: WallTime) {
        let limit = self.link_down_limit(now);
        let Some(chosen) = self.choose(cx, now, limit) else {
            cx.mark("no-good-replica");
            return self.abort(cx);
        };
        if let Some(failover) = &mut self.failover {
            failover.limit = limit;
            failover.enter(Stage::Promotion(chosen), now);
        }
        cx.send(chosen, Message::ReplicaOf(None, epoch));
    }

    /// Returns the maximum time that a promotable replica may have been disconnected from the
    /// primary.
    fn link_down_limit(&self, now: WallTime) -> Span {
        let primary = self.watched.get(&self.durable.primary);
        let down = primary.and_then(|one| one.down_since).map(|since| now.since(since));
        let tenfold = Span::nanos(self.config.down_after.as_nanos() * 10);
        down.unwrap_or_default() + tenfold
    }

    /// Selects the replica to promote. It must be up, have replied recently and not have been
    /// disconnected for too long. The highest offset wins, then the smallest run id.
    fn choose(&self, cx: &Cx<'_>, now: WallTime, limit: Span) -> Option<NodeId> {
        let recent = Span::nanos(PING.as_nanos() * 5);
        let valid = if self.is_primary_down() { recent } else { INFO * 3 };
        let stale = self.config.bug == Bug::StaleReplicaPromoted;
        let good = |node: &NodeId| -> Option<(Reverse<Offset>, u64, NodeId)> {
            let watched = self.watched.get(node)?;
            let (at, info) = watched.report?;
            let alive = watched.down_since.is_none()
                && watched.answered_at.is_some_and(|at| now.since(at) <= recent)
                && now.since(at) <= valid;
            let linked = stale || info.link_down_for.is_none_or(|down| down <= limit);
            (alive && linked).then_some((Reverse(info.offset), info.run, *node))
        };
        let replicas = cx.members(REDIS).iter().filter(|node| **node != self.durable.primary);
        replicas.filter_map(good).min().map(|(_, _, node)| node)
    }

    /// Advances the failover using an INFO reply. Returns true if the reply concerned the failover.
    pub(super) fn confirm(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        info: Info,
        now: WallTime,
    ) -> bool {
        let Some(failover) = &mut self.failover else { return false };
        match &mut failover.stage {
            Stage::Promotion(chosen) if *chosen == from && info.primary.is_none() => {
                failover.enter(Stage::Others(from, BTreeMap::new()), now);
                self.durable.config_epoch = failover.epoch;
                cx.mark("failover");
                self.persist(cx);
                self.publish(cx, now);
                true
            }
            Stage::Others(promoted, told) if info.primary == Some(*promoted) => {
                if info.link_down_for.is_none()
                    && let Some(told) = told.get_mut(&from)
                {
                    *told = Told::Done;
                }
                true
            }
            Stage::Others(promoted, _) => *promoted == from,
            Stage::Election | Stage::Selection | Stage::Promotion(_) => false,
        }
    }

    /// Points the other replicas at the new primary, `parallel_syncs` at a time. Switches to the
    /// new primary when all are done or the failover times out.
    fn tell_others(&mut self, cx: &mut Cx<'_>, promoted: NodeId, now: WallTime) {
        let old = self.durable.primary;
        let servers = cx.members(REDIS).iter().copied();
        let others: Vec<NodeId> = servers.filter(|one| *one != promoted && *one != old).collect();
        let up = |node: &NodeId| self.watched.get(node).is_some_and(|one| one.down_since.is_none());
        let up: Vec<NodeId> = others.iter().copied().filter(up).collect();
        let epoch = self.durable.config_epoch;
        let Some(Failover { stage: Stage::Others(_, told), since, .. }) = &mut self.failover else {
            return;
        };
        for told in told.values_mut() {
            if matches!(told, Told::At(at) if now.since(*at) > RECONFIGURED) {
                *told = Told::Done;
            }
        }
        let late = now.since(*since) > self.config.failover_timeout;
        let mut under_way = told.values().filter(|told| **told != Told::Done).count();
        for node in &others {
            let room = late || under_way < self.config.parallel_syncs.get() as usize;
            if (up.contains(node) || late) && room && !told.contains_key(node) {
                told.insert(*node, Told::At(now));
                under_way += 1;
                cx.send(*node, Message::ReplicaOf(Some(promoted), epoch));
            }
        }
        let all = up.iter().all(|node| told.get(node) == Some(&Told::Done));
        if all || late {
            self.switch(cx, promoted);
        }
    }
}
