//! Election of the failover leader. Sentinels ask each other whether the primary is down, and
//! request votes.
//!
//! Invariant: a Sentinel votes once per epoch, never in a past epoch, and persists its vote before
//! sending it.

use super::super::config::Bug;
use super::super::message::{Epoch, Inquiry, Message, Opinion, Vote};
use super::{Cx, Sentinel};
use squall::prelude::*;
use std::collections::BTreeMap;

/// The random delay that keeps Sentinels from starting failovers simultaneously
/// (`SENTINEL_MAX_DESYNC`).
pub(super) const DESYNC: SpanRange = SpanRange { low: Span::ZERO, high: Span::secs(1) };

impl Sentinel {
    /// Asks the other Sentinels whether the primary is down, and requests their votes during a
    /// failover.
    pub(super) fn ask_others(&mut self, cx: &mut Cx<'_>, now: WallTime) {
        if !self.is_primary_down() {
            return;
        }
        self.asked_at = Some(now);
        let (epoch, candidate) = match &self.failover {
            Some(failover) => (failover.epoch, Some(cx.id())),
            None => (self.durable.epoch, None),
        };
        let inquiry = Inquiry { primary: self.durable.primary, epoch, candidate };
        for other in self.others(cx) {
            cx.send(other, Message::AskDown(inquiry));
        }
    }

    pub(super) fn others(&self, cx: &Cx<'_>) -> Vec<NodeId> {
        let all = cx.members(super::SENTINEL).iter().copied();
        all.filter(|other| *other != cx.id()).collect()
    }

    pub(super) fn on_inquiry(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        inquiry: Inquiry,
        now: WallTime,
    ) {
        let Inquiry { primary, epoch, candidate } = inquiry;
        let same = primary == self.durable.primary;
        let down = same && self.is_primary_down() && self.tilt.is_none();
        let vote = match candidate {
            Some(candidate) if same => self.vote(cx, Vote { leader: candidate, epoch }, now),
            Some(_) | None => None,
        };
        cx.send(from, Message::Down(Opinion { primary, down, vote }));
    }

    /// Casts the requested vote if that is allowed, and returns this Sentinel's latest vote.
    fn vote(&mut self, cx: &mut Cx<'_>, wanted: Vote, now: WallTime) -> Option<Vote> {
        self.learn_epoch(cx, wanted.epoch);
        let voted = self.durable.vote.map_or(Epoch::default(), |vote| vote.epoch);
        let again = self.config.bug == Bug::VotesTwice && self.durable.vote != Some(wanted);
        let free = voted < wanted.epoch || (again && voted == wanted.epoch);
        if free && self.durable.epoch <= wanted.epoch {
            cx.mark("voted");
            self.durable.vote = Some(wanted);
            self.persist(cx);
            if wanted.leader != cx.id() {
                self.attempted_at = Some(now + cx.random_span(DESYNC));
            }
        }
        self.durable.vote
    }

    /// Returns the winner of an epoch's election, who needs both a majority and the quorum. This
    /// Sentinel first votes for the leading candidate, or for itself if there is none.
    pub(super) fn leader(
        &mut self,
        cx: &mut Cx<'_>,
        epoch: Epoch,
        now: WallTime,
    ) -> Option<NodeId> {
        let mut votes: BTreeMap<NodeId, u32> = BTreeMap::new();
        for (_, opinion) in self.opinions.values() {
            if let Some(vote) = opinion.vote.filter(|vote| vote.epoch == epoch) {
                *votes.entry(vote.leader).or_default() += 1;
            }
        }
        let ahead = |votes: &BTreeMap<NodeId, u32>| {
            votes
                .iter()
                .max_by_key(|(node, count)| (**count, std::cmp::Reverse(**node)))
                .map(|(node, count)| (*node, *count))
        };
        let leader = ahead(&votes).map_or(cx.id(), |(node, _)| node);
        if let Some(vote) = self.vote(cx, Vote { leader, epoch }, now)
            && vote.epoch == epoch
        {
            *votes.entry(vote.leader).or_default() += 1;
        }
        let all = self.others(cx).len() as u32 + 1;
        let needed = (all / 2 + 1).max(self.config.quorum.get());
        ahead(&votes).filter(|(_, count)| *count >= needed).map(|(node, _)| node)
    }
}
