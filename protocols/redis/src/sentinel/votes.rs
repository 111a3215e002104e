//! Election of the failover leader. Sentinels ask each other whether the primary is down, and
//! request votes.
//!
//! Invariant: a Sentinel votes once per epoch, never in a past epoch, and persists its vote before
//! sending it.

use super::super::config::Bug;
use super::super::message::{DownQuery, DownReply, Epoch, Message, Vote};
use super::{Cx, Sentinel};
use squall::prelude::*;
use squall::sorted::VecMap;

/// The random delay that keeps Sentinels from starting failovers simultaneously
/// (`SENTINEL_MAX_DESYNC`).
pub(super) const DESYNC: SpanRange = SpanRange { low: Span::ZERO, high: Span::secs(1) };

impl Sentinel {
    /// Asks the other Sentinels whether the primary is down, and requests their votes during a
    /// failover.
    pub(super) fn query_other_sentinels(&mut self, cx: &mut Cx<'_>, now: WallTime) {
        if !self.is_primary_down() {
            return;
        }
        self.last_query_at = Some(now);
        let (epoch, candidate) = match &self.failover {
            Some(failover) => (failover.epoch, Some(cx.id())),
            None => (self.durable.epoch, None),
        };
        let query = DownQuery { primary: self.durable.primary, epoch, candidate };
        for other in self.other_sentinels(cx) {
            cx.send(other, Message::AskDown(query));
        }
    }

    pub(super) fn other_sentinels(&self, cx: &Cx<'_>) -> Vec<NodeId> {
        let all = cx.members(super::SENTINEL).iter().copied();
        all.filter(|other| *other != cx.id()).collect()
    }

    pub(super) fn on_down_query(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        query: DownQuery,
        now: WallTime,
    ) {
        let DownQuery { primary, epoch, candidate } = query;
        let same = primary == self.durable.primary;
        let down = same && self.is_primary_down() && self.tilt_since.is_none();
        let vote = match candidate {
            Some(candidate) if same => self.try_vote(cx, Vote { leader: candidate, epoch }, now),
            Some(_) | None => None,
        };
        cx.send(from, Message::Down(DownReply { primary, down, vote }));
    }

    /// Casts the requested vote if that is allowed, and returns this Sentinel's latest vote.
    fn try_vote(&mut self, cx: &mut Cx<'_>, requested: Vote, now: WallTime) -> Option<Vote> {
        self.update_epoch(cx, requested.epoch);
        let voted = self.durable.vote.map_or(Epoch::default(), |vote| vote.epoch);
        let again = self.config.bug == Bug::VotesTwice && self.durable.vote != Some(requested);
        let may_vote = voted < requested.epoch || (again && voted == requested.epoch);
        if may_vote && self.durable.epoch <= requested.epoch {
            cx.mark("voted");
            self.durable.vote = Some(requested);
            self.persist(cx);
            if requested.leader != cx.id() {
                self.attempted_at = Some(now + cx.random_span(DESYNC));
            }
        }
        self.durable.vote
    }

    /// Returns the winner of an epoch's election, who needs both a majority and the quorum. This
    /// Sentinel first votes for the leading candidate, or for itself if there is none.
    pub(super) fn tally_votes(
        &mut self,
        cx: &mut Cx<'_>,
        epoch: Epoch,
        now: WallTime,
    ) -> Option<NodeId> {
        let mut votes: VecMap<NodeId, u32> = VecMap::new();
        for (_, reply) in self.down_replies.values() {
            if let Some(vote) = reply.vote.filter(|vote| vote.epoch == epoch) {
                *votes.entry(vote.leader).or_default() += 1;
            }
        }
        let front_runner = |votes: &VecMap<NodeId, u32>| {
            votes
                .iter()
                .max_by_key(|(node, count)| (**count, std::cmp::Reverse(**node)))
                .map(|(node, count)| (*node, *count))
        };
        let leader = front_runner(&votes).map_or(cx.id(), |(node, _)| node);
        if let Some(vote) = self.try_vote(cx, Vote { leader, epoch }, now)
            && vote.epoch == epoch
        {
            *votes.entry(vote.leader).or_default() += 1;
        }
        let all = self.other_sentinels(cx).len() as u32 + 1;
        let needed = (all / 2 + 1).max(self.config.quorum.get());
        front_runner(&votes).filter(|(_, count)| *count >= needed).map(|(node, _)| node)
    }
}
