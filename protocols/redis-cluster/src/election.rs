//! Failover elections, in which a replica replaces a failed master (`clusterHandleSlaveFailover`,
//! `clusterSendFailoverAuthIfNeeded`).
//!
//! Invariant: a master votes once per epoch, so each epoch has at most one winner.

use super::config::Bug;
use super::master_link::MasterLink;
use super::message::{Header, Message};
use super::node::{Cx, Server};
use super::slots::Epoch;
use squall::prelude::*;
use squall::sorted::VecSet;

/// The delay before a replica starts an election, which lets the FAIL message propagate. A random
/// delay of up to the same length is added.
const ELECTION_DELAY: Span = Span::millis(500);
/// The additional election delay for each sibling replica with a higher replication offset.
const DELAY_PER_RANK: Span = Span::secs(1);
/// How often a master pings its replicas (`repl-ping-replica-period`).
const REPL_PING: Span = Span::secs(10);

/// A replica's attempt to replace its master.
#[derive(Debug)]
pub(super) struct FailoverAttempt {
    /// The time at which the replica requests votes.
    starts_at: LocalTime,
    /// The time after which the replica may start a new attempt.
    retry_at: LocalTime,
    /// The election epoch, once votes have been requested.
    epoch: Option<Epoch>,
    votes: VecSet<NodeId>,
}

impl Server {
    /// Starts or advances an election if this replica's master has failed. Runs ten times per
    /// second.
    pub(super) fn handle_replica_failover(&mut self, cx: &mut Cx<'_>) {
        let now = cx.now();
        let Some(master) = self.conf.master else { return };
        let master_failed = self.peers.get(&master).is_some_and(|peer| peer.failed_at.is_some());
        if !master_failed || self.conf.slots.owned_by(master).is_empty() {
            self.failover_attempt = None;
            return;
        }
        let factor = u64::from(self.config.replica_validity_factor);
        // The one `node_timeout` that it takes to detect the failure does not count.
        let max_age = self.config.node_timeout * (factor + 1) + REPL_PING;
        if factor > 0 && self.master_link.is_down_for_longer_than(max_age, now) {
            return;
        }
        match &mut self.failover_attempt {
            Some(attempt) if now < attempt.retry_at => {
                if attempt.epoch.is_none() && now >= attempt.starts_at {
                    self.conf.current.0 += 1;
                    attempt.epoch = Some(self.conf.current);
                    self.save_conf(cx);
                    cx.broadcast(Message::AskVote(self.build_header()));
                }
            }
            _ => {
                let siblings = self.peers.values().filter(|peer| peer.master == Some(master));
                let rank = siblings.filter(|peer| peer.offset > self.offset).count() as u64;
                let jitter = cx.random_span(SpanRange::new(Span::ZERO, ELECTION_DELAY));
                let starts_at = now + ELECTION_DELAY + jitter + DELAY_PER_RANK * rank;
                let timeout = (self.config.node_timeout * 2).max(Span::secs(2));
                let (retry_at, votes) = (starts_at + timeout * 2, VecSet::new());
                self.failover_attempt =
                    Some(FailoverAttempt { starts_at, retry_at, epoch: None, votes });
            }
        }
    }

    /// Handles a replica's vote request.
    pub(super) fn on_vote_request(&mut self, cx: &mut Cx<'_>, candidate: NodeId, header: &Header) {
        let (now, epoch) = (cx.now(), header.current);
        self.on_header(cx, candidate, header);
        let valid = self.config.node_timeout * 2;
        let owns = self.conf.master.is_none() && !self.conf.slots.owned_by(self.id).is_empty();
        let Some(master) = header.master.filter(|_| owns) else { return };
        let Some(peer) = self.peers.get_mut(&master) else { return };
        let has_vote =
            self.conf.voted < epoch && peer.voted_at.is_none_or(|at| now.since(at) >= valid);
        let may_vote = epoch >= self.conf.current
            && peer.failed_at.is_some()
            && (has_vote || self.config.bug == Bug::VotesTwice);
        let is_newest =
            header.slots.iter().all(|slot| self.conf.slots.epoch(slot) <= header.config);
        if !may_vote || !is_newest {
            return;
        }
        peer.voted_at = Some(now);
        self.conf.voted = epoch;
        self.save_conf(cx);
        cx.mark("voted");
        self.last_actions.voted = Some((candidate, epoch));
        self.last_vote = Some((candidate, epoch));
        cx.send(candidate, Message::Vote(epoch));
    }

    /// Counts a master's vote, and promotes this replica once it has a majority.
    pub(super) fn on_vote(&mut self, cx: &mut Cx<'_>, voter: NodeId, epoch: Epoch) {
        let majority = self.majority();
        let Some(attempt) =
            self.failover_attempt.as_mut().filter(|attempt| attempt.epoch == Some(epoch))
        else {
            return;
        };
        attempt.votes.insert(voter);
        if attempt.votes.len() < majority {
            return;
        }
        let Some(master) = self.conf.master.take() else { return };
        cx.mark("promoted");
        self.failover_attempt = None;
        self.master_link = MasterLink::NeverUp;
        self.last_actions.promoted = true;
        self.claim_slots(cx, epoch, self.conf.slots.owned_by(master));
        cx.broadcast(Message::Pong(self.build_header()));
    }
}
