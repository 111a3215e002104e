//! Failover elections, in which a replica replaces a failed master (`clusterHandleSlaveFailover`,
//! `clusterSendFailoverAuthIfNeeded`).
//!
//! Invariant: a master votes once per epoch, so each epoch has at most one winner.

use super::config::Bug;
use super::message::{Header, Message};
use super::node::{Cx, Server};
use super::slots::Epoch;
use squall::prelude::*;
use std::collections::BTreeSet;

/// The delay before a replica starts an election, which lets the FAIL message propagate. A random
/// delay of up to the same length is added.
const DELAY: Span = Span::millis(500);
/// The additional election delay for each sibling replica with a higher replication offset.
const RANK: Span = Span::secs(1);
/// How often a master pings its replicas (`repl-ping-replica-period`).
const REPL_PING: Span = Span::secs(10);

/// A replica's attempt to replace its master.
#[derive(Debug)]
pub(super) struct Candidacy {
    /// The time at which the replica requests votes.
    asks_at: LocalTime,
    /// The time after which the replica may start a new attempt.
    over_at: LocalTime,
    /// The election epoch, once votes have been requested.
    epoch: Option<Epoch>,
    votes: BTreeSet<NodeId>,
}

impl Server {
    /// Starts or advances an election if this replica's master has failed. Runs ten times per
    /// second.
    pub(super) fn stand(&mut self, cx: &mut Cx<'_>) {
        let now = cx.now();
        let Some(master) = self.conf.master else { return };
        let fails = self.peers.get(&master).is_some_and(|peer| peer.failed_at.is_some());
        if !fails || self.conf.slots.of(master).is_empty() {
            self.candidacy = None;
            return;
        }
        let factor = u64::from(self.config.replica_validity_factor);
        let oldest = self.config.node_timeout * factor + REPL_PING;
        let age = self.unlinked_since.map_or(Span::ZERO, |since| now.since(since));
        if factor > 0 && age.saturating_sub(self.config.node_timeout) > oldest {
            return;
        }
        match &mut self.candidacy {
            Some(one) if now < one.over_at => {
                if one.epoch.is_none() && now >= one.asks_at {
                    self.conf.current.0 += 1;
                    one.epoch = Some(self.conf.current);
                    self.save(cx);
                    cx.broadcast(Message::AskVote(self.header()));
                }
            }
            _ => {
                let fellows = self.peers.values().filter(|peer| peer.master == Some(master));
                let rank = fellows.filter(|peer| peer.offset > self.offset).count() as u64;
                let drawn = cx.random_span(SpanRange::new(Span::ZERO, DELAY));
                let asks_at = now + DELAY + drawn + RANK * rank;
                let patience = (self.config.node_timeout * 2).max(Span::secs(2));
                let (over_at, votes) = (asks_at + patience * 2, BTreeSet::new());
                self.candidacy = Some(Candidacy { asks_at, over_at, epoch: None, votes });
            }
        }
    }

    /// Handles a replica's vote request.
    pub(super) fn on_ask_vote(&mut self, cx: &mut Cx<'_>, candidate: NodeId, header: &Header) {
        let (now, epoch) = (cx.now(), header.current);
        self.on_header(cx, candidate, header);
        let valid = self.config.node_timeout * 2;
        let owns = self.conf.master.is_none() && !self.conf.slots.of(self.id).is_empty();
        let Some(master) = header.master.filter(|_| owns) else { return };
        let Some(peer) = self.peers.get_mut(&master) else { return };
        let has_vote =
            self.conf.voted < epoch && peer.voted_at.is_none_or(|at| now.since(at) >= valid);
        let is_free = epoch >= self.conf.current
            && peer.failed_at.is_some()
            && (has_vote || self.config.bug == Bug::VotesTwice);
        let is_newest =
            header.slots.iter().all(|slot| self.conf.slots.epoch(slot) <= header.config);
        if !is_free || !is_newest {
            return;
        }
        peer.voted_at = Some(now);
        self.conf.voted = epoch;
        self.save(cx);
        cx.mark("voted");
        self.seen.voted = Some((candidate, epoch));
        cx.send(candidate, Message::Vote(epoch));
    }

    /// Counts a master's vote, and promotes this replica once it has a majority.
    pub(super) fn on_vote(&mut self, cx: &mut Cx<'_>, voter: NodeId, epoch: Epoch) {
        let majority = self.majority();
        let Some(one) = self.candidacy.as_mut().filter(|one| one.epoch == Some(epoch)) else {
            return;
        };
        one.votes.insert(voter);
        if one.votes.len() < majority {
            return;
        }
        let Some(master) = self.conf.master.take() else { return };
        cx.mark("promoted");
        self.candidacy = None;
        self.unlinked_since = None;
        self.seen.replaced = Some(master);
        self.claim(cx, epoch, self.conf.slots.of(master));
        cx.broadcast(Message::Pong(self.header()));
    }
}
