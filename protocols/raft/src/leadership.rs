//! Leader state: the replication progress of each follower, and the pending requests.
//!
//! Invariant: only members count towards a majority. This also applies to the leader itself.

use super::log::{Conflict, Index, Term};
use super::membership::{JoiningServer, PendingChange};
use super::message::Round;
use super::reads::{Lease, PendingReads};
use super::replica::ClientRequest;
use super::service::Service;
use squall::prelude::*;
use std::collections::VecDeque;

/// The volatile state of a leader.
#[derive(Debug)]
pub(super) struct LeaderState<S: Service> {
    /// The term in which this leader was elected.
    pub(super) term: Term,
    /// The replication progress of each follower, sorted by id.
    pub(super) followers: Vec<Progress>,
    is_member: bool,
    /// Commands that are queued until the current log write completes.
    pub(super) batch: VecDeque<ClientRequest<S>>,
    /// Requests whose entries have not been applied yet, in log order.
    pub(super) proposals: VecDeque<Proposal<S>>,
    /// The server that is catching up before it becomes a member.
    pub(super) joining: Option<JoiningServer>,
    /// The membership change that is in the log but not yet committed.
    pub(super) pending_change: Option<PendingChange>,
    pub(super) reads: PendingReads<S>,
    pub(super) lease: Lease,
    /// A reusable buffer for sorting.
    scratch: Vec<u64>,
}

/// The leader's view of a follower's replication progress.
#[derive(Debug)]
pub(super) struct Progress {
    pub(super) id: NodeId,
    /// Whether the follower is a voting member, rather than a new server that is catching up
    /// (§4.2.1).
    is_member: bool,
    /// The highest index known to be durable on the follower.
    matched: Index,
    /// The index of the next entry to send.
    pub(super) next: Index,
    /// Whether `next` is only a guess. If so, the leader sends no more entries until the next reply
    /// or heartbeat.
    pub(super) probing: bool,
    /// Whether the follower has responded since the last quorum check.
    active: bool,
    /// The latest heartbeat round that the follower acknowledged.
    round: Round,
}

/// A client command whose log entry has not been applied yet.
#[derive(Debug)]
pub(super) struct Proposal<S: Service> {
    pub(super) index: Index,
    pub(super) request: ClientRequest<S>,
    pub(super) since: LocalTime,
}

impl<S: Service> LeaderState<S> {
    /// Creates the state of a new leader, with `next` as the next index of every follower.
    pub(super) fn new(
        term: Term,
        own_id: NodeId,
        members: &[NodeId],
        next: Index,
    ) -> LeaderState<S> {
        let mut lead = LeaderState {
            term,
            followers: Vec::new(),
            is_member: false,
            batch: VecDeque::new(),
            proposals: VecDeque::new(),
            joining: None,
            pending_change: None,
            reads: PendingReads::default(),
            lease: Lease::default(),
            scratch: Vec::new(),
        };
        lead.set_members(members, own_id, next);
        lead
    }

    /// Updates the list of followers after a membership change.
    pub(super) fn set_members(&mut self, members: &[NodeId], own_id: NodeId, next: Index) {
        self.is_member = members.contains(&own_id);
        self.followers.retain(|follower| members.contains(&follower.id));
        for member in members.iter().filter(|member| **member != own_id) {
            let position = self.find_or_add_follower(*member, next);
            self.followers[position].is_member = true;
        }
    }

    /// Returns the position of a follower in `followers`, inserting it as a non-member if
    /// necessary.
    pub(super) fn find_or_add_follower(&mut self, id: NodeId, next: Index) -> usize {
        self.find_follower(id).unwrap_or_else(|position| {
            self.followers.insert(position, Progress::new(id, next));
            position
        })
    }

    /// Binary-searches `followers` for `id`.
    pub(super) fn find_follower(&self, id: NodeId) -> Result<usize, usize> {
        self.followers.binary_search_by_key(&id, |follower| follower.id)
    }

    /// Stops replicating to a server, unless it is a member.
    pub(super) fn remove_learner(&mut self, id: NodeId) {
        self.followers.retain(|follower| follower.is_member || follower.id != id);
    }

    /// Returns true if the follower has responded since the last quorum check.
    pub(super) fn is_follower_active(&self, id: NodeId) -> bool {
        self.find_follower(id).is_ok_and(|position| self.followers[position].active)
    }

    /// Returns the voting followers whose logs are known to reach `index`.
    pub(super) fn followers_matching(&self, index: Index) -> impl Iterator<Item = NodeId> {
        let matching = self.followers.iter().filter(move |it| it.is_member && it.matched >= index);
        matching.map(|follower| follower.id)
    }

    /// Counts the members that have responded since the last call, including the leader.
    pub(super) fn count_active(&mut self) -> usize {
        let followers = self.followers.iter_mut();
        let active = followers.filter_map(|follower| {
            std::mem::take(&mut follower.active).then_some(follower.is_member)
        });
        usize::from(self.is_member) + active.filter(|is_member| *is_member).count()
    }

    /// Returns true if a majority has entries beyond `commit`. This is cheaper than
    /// `majority_index`.
    pub(super) fn has_majority_beyond(
        &self,
        commit: Index,
        durable: Index,
        majority: usize,
    ) -> bool {
        let beyond = self.followers.iter().filter(|it| it.is_member & (it.matched > commit));
        beyond.count() + usize::from(self.is_member && durable > commit) >= majority
    }

    /// Returns the highest index that is durable on a majority.
    pub(super) fn majority_index(&mut self, durable: Index, majority: usize) -> Index {
        let own = self.is_member.then_some(durable.count());
        let members = self.followers.iter().filter(|follower| follower.is_member);
        let others = members.map(|follower| follower.matched.count());
        Index::ZERO + majority_value(&mut self.scratch, others.chain(own), majority)
    }

    /// Returns the latest heartbeat round that a majority has acknowledged.
    pub(super) fn majority_round(&mut self, majority: usize) -> Round {
        let own = self.is_member.then_some(self.reads.round.0);
        let members = self.followers.iter().filter(|follower| follower.is_member);
        let others = members.map(|follower| follower.round.0);
        Round(majority_value(&mut self.scratch, others.chain(own), majority))
    }
}

/// Returns the largest value that at least `majority` of `numbers` have reached.
fn majority_value(
    scratch: &mut Vec<u64>,
    numbers: impl Iterator<Item = u64>,
    majority: usize,
) -> u64 {
    scratch.clear();
    scratch.extend(numbers);
    scratch.sort_unstable();
    scratch[scratch.len() - majority]
}

impl Progress {
    fn new(id: NodeId, next: Index) -> Progress {
        Progress {
            id,
            is_member: false,
            matched: Index::ZERO,
            next,
            probing: true,
            active: false,
            round: Round::default(),
        }
    }

    /// Marks the follower as active and records the heartbeat round that it acknowledged.
    pub(super) fn record_reply(&mut self, round: Round) {
        self.active = true;
        self.round = self.round.max(round);
    }

    /// Records that the follower's log matches up to `matched`. Returns false for a stale or
    /// duplicate reply, which must be ignored so that duplicated messages do not multiply.
    pub(super) fn update_matched(&mut self, matched: Index) -> bool {
        let probe_succeeded = self.probing && matched == self.next.previous();
        if matched <= self.matched && !probe_succeeded {
            return false;
        }
        self.matched = self.matched.max(matched);
        self.next = self.next.max(self.matched.next());
        self.probing = false;
        true
    }

    /// Returns false if a rejection is stale: the entries after `previous` have since been matched
    /// or resent, or the follower's log has grown.
    pub(super) fn is_fresh_rejection(&self, previous: Index, conflict: Conflict) -> bool {
        let grown = conflict.term.is_none() && conflict.first <= self.matched;
        let outstanding = match self.probing {
            true => previous == self.next.previous(),
            false => previous > self.matched,
        };
        outstanding && !grown
    }

    /// Moves `next` back after a rejection, but never below `matched + 1`. Returns false if `next`
    /// did not change, in which case there is nothing to send until the next heartbeat.
    pub(super) fn back_off(&mut self, to: Index, previous: Index) -> bool {
        let next = to.min(previous).max(self.matched.next());
        let moved = next != self.next;
        (self.next, self.probing) = (next, true);
        moved
    }
}
