//! Leader election: pre-vote (§9.6), voting (§3.4, §3.6.1), protection against disruptive servers
//! (§4.2.3) and check-quorum (§6.2).
//!
//! Invariant: a server votes at most once per term, and persists its vote before sending it.

use super::config::Bug;
use super::leadership::LeaderState;
use super::log::{Command, Entry, Term};
use super::membership::Configuration;
use super::message::{Ballot, Message, Vote};
use super::replica::{Cx, Replica, Role, Timer};
use super::service::Service;
use squall::prelude::*;
use std::fmt;

/// The servers that voted for a candidate, including the candidate itself.
#[derive(Debug)]
pub(super) struct Votes(Vec<NodeId>);

impl Votes {
    fn new(candidate: NodeId) -> Votes {
        Votes(vec![candidate])
    }

    fn add(&mut self, voter: NodeId) {
        if !self.0.contains(&voter) {
            self.0.push(voter);
        }
    }

    /// Returns true if a majority of the members voted. Non-members do not count, even the
    /// candidate.
    fn has_majority(&self, configuration: &Configuration) -> bool {
        let members = self.0.iter().filter(|voter| configuration.contains(**voter));
        members.count() >= configuration.majority()
    }
}

impl fmt::Display for Votes {
    /// Lists the voters, omitting the candidate.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, voter) in self.0.iter().skip(1).enumerate() {
            write!(f, "{}{voter}", if i > 0 { ", " } else { "" })?;
        }
        Ok(())
    }
}

impl<S: Service> Replica<S> {
    /// Starts a pre-vote after an election timeout. A pre-vote does not change any server's term.
    pub(super) fn start_pre_vote(&mut self, cx: &mut Cx<'_, S>) {
        if self.is_removed() {
            return self.reset_election_timer(cx);
        }
        if self.has_bug(Bug::NoPrevoteNoCheckquorum) {
            self.leader = None;
            return self.become_candidate(cx);
        }
        self.role = Role::PreCandidate(Votes::new(self.id));
        self.leader = None;
        self.reset_election_timer(cx);
        let ballot = Ballot { term: self.term().next(), last: self.log().last() };
        cx.note(format_args!("would campaign in term {}", ballot.term));
        self.send_to_members(cx, &Message::PreVote(ballot));
        self.count_pre_votes(cx);
    }

    /// Grants a pre-vote if the real vote would be granted. Pre-votes are not binding.
    pub(super) fn on_pre_vote(&mut self, cx: &mut Cx<'_, S>, from: NodeId, ballot: Ballot) {
        if ballot.term >= self.term() && self.has_recent_leader(cx.now()) {
            return cx.mark("vote-withheld");
        }
        let may_vote = ballot.term > self.term() || self.may_vote_for(from, ballot.term);
        let granted = may_vote && ballot.last >= self.log().last();
        let term = if granted { ballot.term } else { self.term() };
        cx.send(from, Message::PreVoteReply(Vote { term, granted }));
    }

    pub(super) fn on_pre_vote_reply(&mut self, cx: &mut Cx<'_, S>, from: NodeId, vote: Vote) {
        if !vote.granted {
            return self.step_down_if_newer_term(cx, vote.term);
        }
        let requested_term = self.term().next();
        let Role::PreCandidate(votes) = &mut self.role else { return };
        if vote.term == requested_term {
            votes.add(from);
            self.count_pre_votes(cx);
        }
    }

    fn count_pre_votes(&mut self, cx: &mut Cx<'_, S>) {
        let Role::PreCandidate(votes) = &self.role else { return };
        if votes.has_majority(self.storage.configuration()) {
            self.become_candidate(cx);
        }
    }

    fn send_to_members(&self, cx: &mut Cx<'_, S>, message: &Message<S>) {
        let members = self.storage.configuration().members().iter();
        for member in members.filter(|member| **member != self.id) {
            cx.send(*member, message.clone());
        }
    }

    /// Increments the term, votes for this server and requests votes from the other members.
    pub(super) fn become_candidate(&mut self, cx: &mut Cx<'_, S>) {
        self.role = Role::Candidate(Votes::new(self.id));
        self.enter_term(cx, self.term().next(), Some(self.id));
        self.reset_election_timer(cx);
        cx.count("elections", 1);
        let ballot = Ballot { term: self.term(), last: self.log().last() };
        cx.note(format_args!(
            "stands for election in term {} with last entry {:?}",
            ballot.term, ballot.last
        ));
        self.storage.flush(cx);
        self.send_to_members(cx, &Message::RequestVote(ballot));
        self.count_votes(cx);
    }

    pub(super) fn on_request_vote(&mut self, cx: &mut Cx<'_, S>, from: NodeId, ballot: Ballot) {
        if ballot.term >= self.term() && self.has_recent_leader(cx.now()) {
            return cx.mark("vote-withheld");
        }
        self.step_down_if_newer_term(cx, ballot.term);
        let may_vote = self.may_vote_for(from, ballot.term);
        let granted = may_vote && ballot.last >= self.log().last();
        if granted {
            self.storage.cast_vote(cx, from);
            self.reset_election_timer(cx);
        }
        self.storage.flush(cx);
        cx.send(from, Message::VoteReply(Vote { term: self.term(), granted }));
    }

    pub(super) fn on_vote_reply(&mut self, cx: &mut Cx<'_, S>, from: NodeId, vote: Vote) {
        self.step_down_if_newer_term(cx, vote.term);
        let current = vote.term == self.term() || self.has_bug(Bug::CountStaleVotes);
        let Role::Candidate(votes) = &mut self.role else { return };
        if vote.granted && current {
            votes.add(from);
            self.count_votes(cx);
        }
    }

    fn count_votes(&mut self, cx: &mut Cx<'_, S>) {
        let Role::Candidate(votes) = &self.role else { return };
        if votes.has_majority(self.storage.configuration()) {
            cx.note(format_args!("wins term {} with votes from {votes}", self.term()));
            self.become_leader(cx);
        }
    }

    /// Becomes leader and appends a no-op, whose commit also commits all earlier entries (§6.4).
    /// The local disk write runs in parallel with replication (§10.2.1).
    fn become_leader(&mut self, cx: &mut Cx<'_, S>) {
        let next = self.log().last().index.next();
        let members = self.storage.configuration().members();
        let lead = LeaderState::new(self.term(), self.id, members, next);
        self.role = Role::Leader(Box::new(lead));
        self.leader = Some(self.id);
        cx.mark("leader-elected");
        cx.cancel_timer(Timer::Election);
        cx.set_timer(Timer::Quorum, self.config.election_timeout.high);
        let entry = Entry { term: self.term(), command: Command::Noop };
        self.storage.append(cx, entry);
        self.on_heartbeat(cx);
        self.flush_leader_log(cx);
    }

    /// Returns true if a leader may still be active. A vote would then be disruptive (§4.2.3) and
    /// could invalidate a read lease (§6.4.1). Neither a higher term nor a restart shortens this
    /// period.
    fn has_recent_leader(&self, now: LocalTime) -> bool {
        let fresh = now.since(self.last_leader_contact) < self.config.election_timeout.low;
        let is_following = self.votes_after_own_timeout && self.leader.is_some();
        (self.is_leader() || fresh || is_following) && !self.has_bug(Bug::NoPrevoteNoCheckquorum)
    }

    fn may_vote_for(&self, candidate: NodeId, term: Term) -> bool {
        let vote = self.storage.vote();
        term == self.term() && vote.is_none_or(|vote| vote == candidate)
    }

    /// Adopts `term` and becomes a follower if `term` is higher than the current term (§3.3).
    pub(super) fn step_down_if_newer_term(&mut self, cx: &mut Cx<'_, S>, term: Term) {
        if term > self.term() {
            self.enter_term(cx, term, None);
            self.become_follower(cx, None);
        }
    }

    /// Advances to `term` and discards any pending acknowledgement to the previous leader.
    pub(super) fn enter_term(&mut self, cx: &mut Cx<'_, S>, term: Term, vote: Option<NodeId>) {
        self.storage.enter_term(cx, term, vote);
        self.pending_ack = None;
    }

    /// Becomes a follower of `leader` after a message from it, and resets the election timer.
    pub(super) fn follow_leader(&mut self, cx: &mut Cx<'_, S>, term: Term, leader: NodeId) {
        self.step_down_if_newer_term(cx, term);
        self.become_follower(cx, Some(leader));
        self.last_leader_contact = cx.now();
        self.reset_election_timer(cx);
    }

    /// Becomes a follower, keeping the current term and vote.
    pub(super) fn become_follower(&mut self, cx: &mut Cx<'_, S>, leader: Option<NodeId>) {
        self.leader = leader;
        let before = std::mem::replace(&mut self.role, Role::Follower);
        if let Role::Leader(lead) = before {
            cx.mark("leader-stepped-down");
            cx.note(format_args!("steps down, now in term {}", self.term()));
            cx.cancel_timer(Timer::Heartbeat);
            cx.cancel_timer(Timer::Quorum);
            self.reset_election_timer(cx);
            lead.redirect_clients(cx, leader);
        }
    }

    /// Steps down if no majority has responded since the last check (§6.2). A leader with a stalled
    /// disk also steps down, because its heartbeats prevent an election while it commits nothing.
    pub(super) fn on_quorum_check(&mut self, cx: &mut Cx<'_, S>) {
        let (majority, timeout) = (self.majority(), self.config.election_timeout.high);
        let stalled =
            self.storage.write_started_at().is_some_and(|at| cx.now().since(at) >= timeout);
        if stalled && !self.has_bug(Bug::LeadsWithStalledDisk) {
            cx.mark("disk-stalled");
            return self.become_follower(cx, None);
        }
        let Role::Leader(lead) = &mut self.role else { return };
        let joiner_unresponsive = lead.joining.as_ref().is_some_and(|joining| {
            cx.now().since(joining.since) >= timeout && !lead.is_follower_active(joining.server)
        });
        let has_quorum = lead.count_active() >= majority;
        if joiner_unresponsive {
            self.abort_catch_up(cx);
        }
        if has_quorum || self.has_bug(Bug::NoPrevoteNoCheckquorum) {
            return cx.set_timer(Timer::Quorum, self.config.election_timeout.high);
        }
        cx.mark("quorum-lost");
        self.become_follower(cx, None);
    }
}
