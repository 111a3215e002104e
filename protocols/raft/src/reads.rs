//! Linearizable reads that bypass the log, using ReadIndex or leases (§6.4).
//!
//! Invariant: a read reflects every entry that was committed when the read arrived. The leader
//! ensures this with a later heartbeat round that a majority acknowledges, or with a lease.

use super::config::{Bug, Reads};
use super::leadership::LeaderState;
use super::log::Index;
use super::message::{Message, Round};
use super::replica::{ClientRequest, Cx, Replica, Role};
use super::service::Service;
use squall::prelude::*;
use std::collections::VecDeque;

/// The reads that a leader has not served yet.
#[derive(Debug, Default)]
pub(super) struct PendingReads<S: Service> {
    /// The latest heartbeat round.
    pub(super) round: Round,
    /// Reads that arrived before the leader committed an entry in its own term.
    early: Vec<ClientRequest<S>>,
    /// Reads that are waiting for a majority to acknowledge their round, oldest first.
    waiting: VecDeque<WaitingRead<S>>,
}

#[derive(Debug)]
struct WaitingRead<S: Service> {
    round: Round,
    /// The commit index when the read arrived.
    index: Index,
    request: ClientRequest<S>,
}

/// A leader's read lease. No other leader can be elected during the lease, because the majority
/// that acknowledged a heartbeat will not vote (§6.4.1).
#[derive(Debug, Default)]
pub(super) struct Lease {
    /// The heartbeat rounds that a majority has not acknowledged yet, with their start times.
    unconfirmed: VecDeque<(Round, LocalTime)>,
    /// The start time of the latest round that a majority acknowledged.
    since: Option<LocalTime>,
}

impl Lease {
    /// Extends the lease after a majority has acknowledged all rounds up to `confirmed`.
    fn renew(&mut self, confirmed: Round) {
        while let Some((_, began)) = self.unconfirmed.pop_front_if(|(round, _)| *round <= confirmed)
        {
            self.since = Some(began);
        }
    }
}

impl<S: Service> LeaderState<S> {
    /// Redirects waiting clients when the leader steps down. Their requests have had no effect.
    pub(super) fn redirect_clients(self, cx: &mut Cx<'_, S>, leader: Option<NodeId>) {
        let waiting = self.reads.waiting.into_iter().map(|waiting| waiting.request);
        for ClientRequest { client, request } in waiting.chain(self.reads.early).chain(self.batch) {
            cx.send(client, Message::Reply(request.redirect(leader)));
        }
    }
}

impl<S: Service> Replica<S> {
    pub(super) fn handle_read(&mut self, cx: &mut Cx<'_, S>, request: ClientRequest<S>) {
        if self.has_bug(Bug::ReadLocalLeader) {
            return self.reply_to_read(cx, request);
        }
        let Role::Leader(lead) = &mut self.role else { return };
        lead.reads.early.push(request);
        self.start_reads(cx);
    }

    /// Starts a heartbeat round that renews the lease once a majority acknowledges it.
    pub(super) fn start_lease_round(&mut self, cx: &mut Cx<'_, S>) {
        let Role::Leader(lead) = &mut self.role else { return };
        if self.config.reads == Reads::Lease {
            lead.reads.round = Round(lead.reads.round.0 + 1);
            lead.lease.unconfirmed.push_back((lead.reads.round, cx.now()));
        }
    }

    /// Returns true if the lease is still valid. The lease assumes the worst drift: a slow clock on
    /// the leader and fast clocks on the followers.
    fn holds_lease(&mut self, now: LocalTime) -> bool {
        const MILLION: u64 = 1_000_000;
        let drift = match self.config.bug {
            Bug::LeaseReadClockDrift => 0,
            _ => u64::from(self.config.clock_drift_max.as_ppm()),
        };
        let span = self.config.election_timeout.low * (MILLION - drift) / (MILLION + drift);
        let majority = self.majority();
        let Role::Leader(lead) = &mut self.role else { return false };
        let confirmed = lead.majority_round(majority);
        lead.lease.renew(confirmed);
        lead.lease.since.is_some_and(|since| now.since(since) < span)
    }

    /// Assigns the commit index to newly arrived reads and starts a heartbeat round for them. This
    /// requires a committed entry in the current term. With a valid lease, no round is needed.
    pub(super) fn start_reads(&mut self, cx: &mut Cx<'_, S>) {
        let committed_in_term = self.log().term(self.commit) == Some(self.term());
        let ready = committed_in_term || self.has_bug(Bug::ReadIndexBeforeOwnCommit);
        let index = self.commit;
        let Role::Leader(lead) = &mut self.role else { return };
        if !ready || lead.reads.early.is_empty() {
            return;
        }
        let leased = self.config.reads == Reads::Lease && self.holds_lease(cx.now());
        let Role::Leader(lead) = &mut self.role else { return };
        let PendingReads { round, early, waiting } = &mut lead.reads;
        if !leased {
            *round = Round(round.0 + 1);
        }
        let required_round = if leased { Round::default() } else { *round };
        waiting.extend(early.drain(..).map(|request| WaitingRead {
            round: required_round,
            index,
            request,
        }));
        if leased {
            cx.mark("lease-read");
        } else {
            self.send_heartbeat_round(cx);
        }
        self.serve_reads(cx);
    }

    /// Serves the reads whose heartbeat round a majority has acknowledged.
    pub(super) fn serve_reads(&mut self, cx: &mut Cx<'_, S>) {
        let (majority, applied) = (self.majority(), self.applied);
        let Role::Leader(lead) = &mut self.role else { return };
        if lead.reads.waiting.is_empty() {
            return;
        }
        let confirmed = lead.majority_round(majority);
        let ready = |read: &mut WaitingRead<S>| read.round <= confirmed && read.index <= applied;
        while let Role::Leader(lead) = &mut self.role
            && let Some(read) = lead.reads.waiting.pop_front_if(ready)
        {
            cx.mark("read-index");
            self.reply_to_read(cx, read.request);
        }
    }

    fn reply_to_read(
        &self,
        cx: &mut Cx<'_, S>,
        ClientRequest { client, request }: ClientRequest<S>,
    ) {
        let operation = request.operation();
        let result = self.service().read(operation);
        cx.note(format_args!(
            "serves {client}'s {operation} = {result} in term {}, applied to {}",
            self.term(),
            self.applied,
        ));
        cx.send(client, Message::Reply(request.reply(result)));
    }
}
