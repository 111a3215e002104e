//! The coordinator's side of lightweight transactions (`doPaxos` in service/StorageProxy.java).
//!
//! Invariant: a serial read or a failed condition also goes through the propose phase, so that no
//! older proposal can be decided after it.

use super::config::{Bug, Level};
use super::message::{Call, Message};
use super::node::{Cx, FinalRead, PendingCall, Server};
use super::paxos::{Ballot, Promise, Proposal};
use super::table::{Cell, Table, TableOp};
use super::{Timer, node};
use squall::prelude::*;
use squall::sorted::VecMap;

/// The maximum backoff before a coordinator retries after contention.
const BACKOFF: Span = Span::millis(100);

/// The coordinator's state for one lightweight transaction.
#[derive(Debug)]
pub(super) struct PaxosRound {
    client: NodeId,
    request: Request<Table>,
    started_at: LocalTime,
    ballot: Ballot,
    /// The row's replicas, including joining nodes.
    voters: Vec<NodeId>,
    phase: Phase,
    /// Whether the client's update has been proposed and may therefore take effect.
    proposed: bool,
}

impl PaxosRound {
    fn key(&self) -> Key {
        self.request.operation().key()
    }

    /// Returns the number of voters that form a majority.
    fn majority(&self) -> usize {
        Level::Serial.required_responses(self.voters.len())
    }
}

#[derive(Debug)]
enum Phase {
    Preparing(VecMap<NodeId, Promise>),
    Proposing {
        proposal: Proposal,
        accepts: usize,
        /// The client's answer, or `None` if the proposal comes from an earlier round.
        answer: Option<KvAnswer>,
    },
    /// The coordinator commits the proposal of an earlier round, and then prepares again.
    Committing {
        needed: usize,
    },
    /// The coordinator is backing off before it retries.
    Resting,
}

impl Server {
    /// Starts a Paxos round for a lightweight transaction or a serial read.
    pub(super) fn begin_round(&mut self, cx: &mut Cx<'_>, client: NodeId, request: Request<Table>) {
        let round = PaxosRound {
            client,
            request,
            started_at: cx.now(),
            ballot: Ballot(self.latest_timestamp, cx.id()),
            voters: Vec::new(),
            phase: Phase::Resting,
            proposed: false,
        };
        self.prepare(cx, round);
    }

    /// Returns the time until the round times out.
    fn time_left(&self, cx: &Cx<'_>, round: &PaxosRound) -> Span {
        self.config.write_request_timeout.saturating_sub(cx.now().since(round.started_at))
    }

    /// Enters a phase under a new call id, so that late responses to earlier phases do not count.
    fn enter_phase(&mut self, cx: &mut Cx<'_>, round: PaxosRound, phase: Phase) -> Call {
        let call = self.next_call_id();
        let timeout = self.time_left(cx, &round);
        cx.set_timer(Timer::Call(call), timeout);
        self.calls.insert(call, PendingCall::Round(PaxosRound { phase, ..round }));
        call
    }

    /// Ends the phase that `call` identifies, unless it has ended already.
    fn leave_phase(&mut self, cx: &mut Cx<'_>, call: Call) -> Option<PaxosRound> {
        let PendingCall::Round(round) = self.calls.remove(&call)? else {
            unreachable!("{call:?} is a phase of a Paxos round")
        };
        cx.cancel_timer(Timer::Call(call));
        Some(round)
    }

    /// Ends the current phase and starts over with a new ballot.
    pub(super) fn retry_round(&mut self, cx: &mut Cx<'_>, call: Call) {
        if let Some(round) = self.leave_phase(cx, call) {
            self.prepare(cx, round);
        }
    }

    /// Starts the prepare phase with a new ballot. Joining replicas also vote. If more than one is
    /// joining, the round fails, because each could replace a different voter.
    fn prepare(&mut self, cx: &mut Cx<'_>, mut round: PaxosRound) {
        if cx.now().since(round.started_at) >= self.config.cas_contention_timeout {
            return Server::abort_round(cx, &round);
        }
        let key = round.key();
        let pending = self.ring.pending(key);
        round.voters = self.ring.replicas(key);
        round.voters.extend(&pending);
        let (up, _) = self.partition_by_liveness(cx, round.voters.clone());
        if pending.len() > 1 || up.len() < round.majority() {
            cx.mark("unavailable");
            return Server::abort_round(cx, &round);
        }
        let ballot = Ballot(self.next_timestamp(cx), cx.id());
        round.ballot = ballot;
        let call = self.enter_phase(cx, round, Phase::Preparing(VecMap::new()));
        for node in up {
            cx.send(node, Message::Prepare(call, key, ballot));
        }
    }

    fn back_off(&mut self, cx: &mut Cx<'_>, call: Call, conflicting: Ballot) {
        // The next ballot must be higher than the conflicting ballot.
        self.latest_timestamp = self.latest_timestamp.max(conflicting.0);
        let Some(round) = self.leave_phase(cx, call) else { return };
        cx.mark("contention");
        let call = self.enter_phase(cx, round, Phase::Resting);
        let wait = cx.random_span(SpanRange::new(Span::ZERO, BACKOFF));
        cx.set_timer(Timer::Again(call), wait);
    }

    pub(super) fn on_promise(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        call: Call,
        promise: Promise,
    ) {
        let Some(PendingCall::Round(round)) = self.calls.get_mut(&call) else { return };
        let majority = round.majority();
        let Phase::Preparing(promises) = &mut round.phase else { return };
        if promise.promised > round.ballot {
            return self.back_off(cx, call, promise.promised);
        }
        promises.insert(from, promise);
        if promises.len() == majority {
            let promises = std::mem::take(promises);
            let Some(round) = self.leave_phase(cx, call) else { return };
            self.on_promise_quorum(cx, round, &promises);
        }
    }

    /// Continues after a majority has promised: completes any unfinished earlier proposal first,
    /// then proposes the client's operation.
    fn on_promise_quorum(
        &mut self,
        cx: &mut Cx<'_>,
        mut round: PaxosRound,
        promises: &VecMap<NodeId, Promise>,
    ) {
        let (key, ballot) = (round.key(), round.ballot);
        let committed = newest(promises.values().filter_map(|promise| promise.committed));
        if let Some(last) = committed {
            let behind = promises.iter().filter(|(_, promise)| promise.committed != committed);
            let behind: Vec<NodeId> = behind.map(|(node, _)| *node).collect();
            if !behind.is_empty() {
                let call = self.enter_phase(cx, round, Phase::Committing { needed: behind.len() });
                for node in behind {
                    cx.send(node, Message::Commit(call, key, last));
                }
                return;
            }
        }
        let unfinished = newest(promises.values().filter_map(|promise| promise.accepted))
            .filter(|accepted| committed.is_none_or(|last| accepted.ballot > last.ballot));
        if let Some(Proposal { born, cell: Some(cell), .. }) = unfinished {
            cx.mark("completes-another");
            let cell = Some(Cell { stamp: ballot.0, ..cell });
            return self.propose(cx, round, Proposal { ballot, born, cell }, None);
        }
        let row = promises.values().filter_map(|promise| promise.row).max();
        let current = row.and_then(Cell::live_value);
        let (cell, answer) = match *round.request.operation() {
            TableOp::Cas { expected, new, .. } if current == expected => {
                round.proposed = true;
                (Some(Cell::new(ballot.0, Some(new))), KvAnswer::Swapped(true))
            }
            TableOp::Cas { .. } => (None, KvAnswer::Swapped(false)),
            _ => (None, KvAnswer::Value(current)),
        };
        if cell.is_none() && self.config.bug == Bug::SerialReadDoesNotPropose {
            return self.finish_without_update(cx, &round, answer);
        }
        self.propose(cx, round, Proposal { ballot, born: ballot, cell }, Some(answer));
    }

    fn propose(
        &mut self,
        cx: &mut Cx<'_>,
        round: PaxosRound,
        proposal: Proposal,
        answer: Option<KvAnswer>,
    ) {
        let (key, voters) = (round.key(), round.voters.clone());
        let call = self.enter_phase(cx, round, Phase::Proposing { proposal, accepts: 0, answer });
        self.gossip.send_to_live_nodes(cx, &voters, &Message::Propose(call, key, proposal));
    }

    pub(super) fn on_accepted(
        &mut self,
        cx: &mut Cx<'_>,
        call: Call,
        accepted: Result<(), Ballot>,
    ) {
        let Some(PendingCall::Round(round)) = self.calls.get_mut(&call) else { return };
        let majority = round.majority();
        let Phase::Proposing { proposal, accepts, answer } = &mut round.phase else { return };
        if let Err(promised) = accepted {
            return self.back_off(cx, call, promised);
        }
        *accepts += 1;
        if *accepts < majority {
            return;
        }
        let (proposal, answer) = (*proposal, *answer);
        let Some(round) = self.leave_phase(cx, call) else { return };
        if let Some(cell) = proposal.cell {
            self.observed.decided.push((round.key(), proposal.born));
            self.last_completed = Some((round.key(), cell));
        }
        match (answer, proposal.cell) {
            (Some(answer), None) => self.finish_without_update(cx, &round, answer),
            (Some(_), Some(cell)) => {
                let timeout = self.time_left(cx, &round);
                self.coordinate_commit(cx, round.client, &round.request, (proposal, cell), timeout);
            }
            (None, _) => self.commit_earlier_proposal(cx, round, proposal),
        }
    }

    /// Commits another round's proposal: at the write's level, or at `quorum` for a serial read.
    fn commit_earlier_proposal(&mut self, cx: &mut Cx<'_>, round: PaxosRound, proposal: Proposal) {
        let level = match round.request.operation() {
            TableOp::Cas { .. } => self.config.write_level(round.request.process.client),
            _ => Level::Quorum,
        };
        let (key, voters) = (round.key(), round.voters.clone());
        let needed = self.commit_acks_required(key, level);
        let call = self.enter_phase(cx, round, Phase::Committing { needed });
        self.gossip.send_to_live_nodes(cx, &voters, &Message::Commit(call, key, proposal));
        if needed == 0 {
            self.retry_round(cx, call);
        }
    }

    /// Counts a replica's commit acknowledgement and continues once enough have arrived.
    pub(super) fn on_committed(&mut self, cx: &mut Cx<'_>, call: Call) {
        let Some(PendingCall::Round(round)) = self.calls.get_mut(&call) else { return };
        let Phase::Committing { needed } = &mut round.phase else { return };
        *needed -= 1;
        if *needed == 0 {
            self.retry_round(cx, call);
        }
    }

    /// Answers a serial read, or a conditional write whose condition failed.
    fn finish_without_update(&mut self, cx: &mut Cx<'_>, round: &PaxosRound, answer: KvAnswer) {
        let proposed = !matches!(round.phase, Phase::Preparing(_));
        let read = FinalRead { key: round.key(), ballot: round.ballot, proposed };
        self.observed.final_reads.push(read);
        // Another coordinator may have completed this round's earlier proposal.
        let reply =
            if round.proposed { round.request.unknown() } else { round.request.reply(answer) };
        node::reply_to_client(cx, round.client, reply);
    }

    /// Replies to the client of a lightweight transaction that timed out or found no majority.
    pub(super) fn abort_round(cx: &mut Cx<'_>, round: &PaxosRound) {
        let PaxosRound { request, proposed, .. } = round;
        let reply = if *proposed { request.unknown() } else { request.failed() };
        node::reply_to_client(cx, round.client, reply);
    }
}

fn newest(proposals: impl Iterator<Item = Proposal>) -> Option<Proposal> {
    proposals.max_by_key(|proposal| proposal.ballot)
}
