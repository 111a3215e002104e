//! Lightweight transactions, implemented with one Paxos instance per row
//! (service/StorageProxy.java, service/paxos).
//!
//! Invariant: a serial read or a failed condition also goes through the propose phase, so that no
//! older proposal can be decided after it.

use super::config::{Bug, Level};
use super::message::{Call, Message};
use super::node::{Cx, FinalRead, PendingCall, Server};
use super::table::{Cell, Stamp, Table, TableOp};
use super::{Timer, node};
use squall::prelude::*;
use std::collections::BTreeMap;
use std::fmt;

/// The maximum backoff before a coordinator retries after contention.
const BACKOFF: Span = Span::millis(100);

/// A Paxos ballot: a timestamp and the id of the coordinator that issued it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Ballot(pub Stamp, pub NodeId);

/// A Paxos proposal to update a row.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Proposal {
    /// The ballot under which the update is proposed.
    pub ballot: Ballot,
    /// The ballot under which the update was first proposed. A later ballot may complete it.
    pub born: Ballot,
    /// The new cell, or `None` if the proposal leaves the row unchanged.
    pub cell: Option<Cell>,
}

/// A replica's Paxos state for one row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Paxos {
    promised: Option<Ballot>,
    accepted: Option<Proposal>,
    committed: Option<Proposal>,
}

impl Paxos {
    /// Returns the cell of the proposal that this replica has accepted but not seen committed.
    pub(super) fn undecided_cell(&self) -> Option<Cell> {
        self.accepted?.cell
    }

    /// Combines this state with the state handed over by the replica that this node replaces.
    pub(super) fn merge(self, other: Paxos) -> Paxos {
        let later = |first: Option<Proposal>, second: Option<Proposal>| {
            first.into_iter().chain(second).max_by_key(|proposal| proposal.ballot)
        };
        let committed = later(self.committed, other.committed);
        let is_open =
            |accepted: &Proposal| committed.is_none_or(|last| accepted.ballot > last.ballot);
        Paxos {
            promised: self.promised.max(other.promised),
            accepted: later(self.accepted, other.accepted).filter(is_open),
            committed,
        }
    }
}

/// A replica's response to a Paxos prepare request.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Promise {
    /// The highest ballot that the replica has promised: the requested ballot or a later one.
    pub promised: Ballot,
    /// The replica's most recently accepted proposal, unless it is known to be decided.
    pub accepted: Option<Proposal>,
    /// The replica's most recently committed proposal.
    pub committed: Option<Proposal>,
    /// The replica's current cell for the row.
    pub row: Option<Cell>,
}

/// The coordinator's state for one lightweight transaction.
#[derive(Debug)]
pub(super) struct PaxosRound {
    client: NodeId,
    request: Request<Table>,
    ballot: Ballot,
    /// The row's replicas, including joining nodes.
    voters: Vec<NodeId>,
    phase: Phase,
    /// Whether the client's update has been proposed and may therefore take effect.
    proposed: bool,
}

impl PaxosRound {
    /// Returns the number of voters that form a majority.
    fn majority(&self) -> usize {
        Level::Serial.required_responses(self.voters.len())
    }
}

#[derive(Debug)]
enum Phase {
    Preparing(BTreeMap<NodeId, Promise>),
    Proposing(Proposal, usize, AfterDecision),
    Committing(usize, usize, AfterDecision),
    /// The coordinator is backing off before it retries.
    Resting,
}

/// The coordinator's next step after a proposal is decided.
#[derive(Clone, Copy, Debug)]
enum AfterDecision {
    Answer(KvAnswer),
    /// The proposal came from an earlier round, so restart from the prepare phase.
    Again,
}

impl Server {
    /// Promises to reject ballots lower than `ballot`, unless a higher ballot was already promised.
    pub(super) fn on_prepare(&mut self, cx: &mut Cx<'_>, key: Key, ballot: Ballot) -> Promise {
        let row = self.rows.get(&key).copied();
        let paxos = self.paxos.entry(key).or_default();
        paxos.promised = paxos.promised.max(Some(ballot));
        let Paxos { promised, accepted, committed } = *paxos;
        self.persist_paxos(cx, key);
        Promise { promised: promised.unwrap_or(ballot), accepted, committed, row }
    }

    /// Accepts a proposal, unless this replica has promised a higher ballot.
    pub(super) fn on_propose(
        &mut self,
        cx: &mut Cx<'_>,
        key: Key,
        proposal: Proposal,
    ) -> Result<(), Ballot> {
        let paxos = self.paxos.entry(key).or_default();
        if let Some(promised) = paxos.promised.filter(|promised| *promised > proposal.ballot) {
            return Err(promised);
        }
        (paxos.promised, paxos.accepted) = (Some(proposal.ballot), Some(proposal));
        self.observed.accepted = proposal.cell.map(|_| (key, proposal.born));
        self.persist_paxos(cx, key);
        Ok(())
    }

    /// Records a decided proposal and applies its update to the row.
    pub(super) fn on_commit(&mut self, cx: &mut Cx<'_>, key: Key, proposal: Proposal) {
        let paxos = self.paxos.entry(key).or_default();
        if paxos.committed.is_none_or(|committed| committed.ballot < proposal.ballot) {
            paxos.committed = Some(proposal);
        }
        paxos.accepted = paxos.accepted.filter(|accepted| accepted.ballot > proposal.ballot);
        self.persist_paxos(cx, key);
        if let Some(cell) = proposal.cell {
            self.apply_mutation(cx, key, cell);
        }
    }

    /// Starts a Paxos round for a lightweight transaction or a serial read.
    pub(super) fn begin_round(&mut self, cx: &mut Cx<'_>, client: NodeId, request: Request<Table>) {
        let call = self.next_call_id();
        let ballot = Ballot(self.next_timestamp(cx), cx.id());
        let (voters, phase) = (Vec::new(), Phase::Resting);
        let round = PaxosRound { client, request, ballot, voters, phase, proposed: false };
        cx.set_timer(Timer::Call(call), self.config.cas_contention_timeout);
        self.calls.insert(call, PendingCall::Round(round));
        self.send_prepare(cx, call);
    }

    /// Starts the prepare phase with a new ballot. Joining replicas also vote. If more than one is
    /// joining, the round fails, because each could replace a different voter.
    pub(super) fn send_prepare(&mut self, cx: &mut Cx<'_>, call: Call) {
        let ballot = Ballot(self.next_timestamp(cx), cx.id());
        let Some(PendingCall::Round(round)) = self.calls.get_mut(&call) else { return };
        let key = round.request.operation().key();
        let (mut voters, pending) = (self.ring.replicas(key), self.ring.pending(key));
        if pending.len() > 1 {
            cx.mark("unavailable");
            cx.cancel_timer(Timer::Call(call));
            return self.on_call_timeout(cx, call);
        }
        voters.extend(pending);
        self.gossip.send_to_live_nodes(cx, &voters, &Message::Prepare(call, key, ballot));
        (round.ballot, round.voters) = (ballot, voters);
        round.phase = Phase::Preparing(BTreeMap::new());
    }

    fn back_off(&mut self, cx: &mut Cx<'_>, call: Call, conflicting: Ballot) {
        // The next ballot must be higher than the conflicting ballot.
        self.latest_timestamp = self.latest_timestamp.max(conflicting.0);
        if let Some(PendingCall::Round(round)) = self.calls.get_mut(&call) {
            round.phase = Phase::Resting;
            cx.mark("contention");
            let wait = cx.random_span(SpanRange::new(Span::ZERO, BACKOFF));
            cx.set_timer(Timer::Again(call), wait);
        }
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
        if promise.promised < round.ballot {
            return;
        }
        promises.insert(from, promise);
        if promises.len() == majority {
            let promises = std::mem::take(promises);
            self.on_promise_quorum(cx, call, &promises);
        }
    }

    /// Continues after a majority has promised: completes any unfinished earlier proposal first,
    /// then proposes the client's operation.
    fn on_promise_quorum(
        &mut self,
        cx: &mut Cx<'_>,
        call: Call,
        promises: &BTreeMap<NodeId, Promise>,
    ) {
        let Some(PendingCall::Round(round)) = self.calls.get_mut(&call) else { return };
        let (ballot, operation) = (round.ballot, *round.request.operation());
        let key = operation.key();
        let newest = |proposals: &mut dyn Iterator<Item = Proposal>| {
            proposals.max_by_key(|proposal| proposal.ballot)
        };
        let committed = newest(&mut promises.values().filter_map(|promise| promise.committed));
        if let Some(last) = committed {
            let behind = promises.iter().filter(|(_, promise)| promise.committed != committed);
            let behind: Vec<NodeId> = behind.map(|(node, _)| *node).collect();
            if !behind.is_empty() {
                round.phase = Phase::Committing(behind.len(), 0, AfterDecision::Again);
                for node in behind {
                    cx.send(node, Message::Commit(call, key, last));
                }
                return;
            }
        }
        let accepted = newest(&mut promises.values().filter_map(|promise| promise.accepted));
        if let Some(Proposal { born, cell: Some(cell), .. }) = accepted {
            cx.mark("completes-another");
            let cell = Some(Cell { stamp: ballot.0, ..cell });
            return self.send_proposal(
                cx,
                call,
                Proposal { ballot, born, cell },
                AfterDecision::Again,
            );
        }
        let row = promises.values().filter_map(|promise| promise.row).max();
        let current = row.and_then(Cell::live_value);
        let (cell, answer) = match operation {
            TableOp::Cas { expected, new, .. } if current == expected => {
                round.proposed = true;
                (Some(Cell::new(ballot.0, Some(new))), KvAnswer::Swapped(true))
            }
            TableOp::Cas { .. } => (None, KvAnswer::Swapped(false)),
            _ => (None, KvAnswer::Value(current)),
        };
        if cell.is_none() && self.config.bug == Bug::SerialReadDoesNotPropose {
            return self.finish_round(cx, call, answer);
        }
        self.send_proposal(
            cx,
            call,
            Proposal { ballot, born: ballot, cell },
            AfterDecision::Answer(answer),
        );
    }

    fn send_proposal(
        &mut self,
        cx: &mut Cx<'_>,
        call: Call,
        proposal: Proposal,
        then: AfterDecision,
    ) {
        let Some(PendingCall::Round(round)) = self.calls.get_mut(&call) else { return };
        round.phase = Phase::Proposing(proposal, 0, then);
        let key = round.request.operation().key();
        self.gossip.send_to_live_nodes(cx, &round.voters, &Message::Propose(call, key, proposal));
    }

    pub(super) fn on_accepted(
        &mut self,
        cx: &mut Cx<'_>,
        call: Call,
        accepted: Result<(), Ballot>,
    ) {
        let Some(PendingCall::Round(round)) = self.calls.get_mut(&call) else { return };
        let majority = round.majority();
        let Phase::Proposing(proposal, count, then) = &mut round.phase else { return };
        if let Err(promised) = accepted {
            return self.back_off(cx, call, promised);
        }
        *count += 1;
        if *count < majority {
            return;
        }
        let (proposal, then) = (*proposal, *then);
        match (proposal.cell, then) {
            (None, AfterDecision::Answer(answer)) => self.finish_round(cx, call, answer),
            _ => {
                let key = round.request.operation().key();
                round.phase = Phase::Committing(majority, 0, then);
                self.observed.decided.push((key, proposal.born));
                self.last_completed = proposal.cell.map(|cell| (key, cell));
                self.gossip.send_to_live_nodes(
                    cx,
                    &round.voters,
                    &Message::Commit(call, key, proposal),
                );
            }
        }
    }

    /// Counts a replica's commit acknowledgement and continues once enough have arrived.
    pub(super) fn on_committed(&mut self, cx: &mut Cx<'_>, call: Call) {
        let Some(PendingCall::Round(round)) = self.calls.get_mut(&call) else { return };
        let Phase::Committing(needed, count, then) = &mut round.phase else { return };
        *count += 1;
        if count == needed {
            match *then {
                AfterDecision::Answer(answer) => self.finish_round(cx, call, answer),
                AfterDecision::Again => self.send_prepare(cx, call),
            }
        }
    }

    fn finish_round(&mut self, cx: &mut Cx<'_>, call: Call, answer: KvAnswer) {
        let Some(PendingCall::Round(round)) = self.calls.remove(&call) else { return };
        cx.cancel_timer(Timer::Call(call));
        if answer == KvAnswer::Swapped(true) {
            self.observed.applied += 1;
        } else {
            let (key, ballot) = (round.request.operation().key(), round.ballot);
            let proposed = !matches!(round.phase, Phase::Preparing(_));
            self.observed.final_reads.push(FinalRead { key, ballot, proposed });
        }
        // Another coordinator may have completed this round's earlier proposal.
        let reply = match answer {
            KvAnswer::Swapped(false) if round.proposed => round.request.unknown(),
            answer => round.request.reply(answer),
        };
        node::reply_to_client(cx, round.client, reply);
    }

    /// Replies to the client of a lightweight transaction that timed out.
    pub(super) fn abort_round(cx: &mut Cx<'_>, round: &PaxosRound) {
        let PaxosRound { request, proposed, .. } = round;
        let reply = if *proposed { request.unknown() } else { request.failed() };
        node::reply_to_client(cx, round.client, reply);
    }
}

impl fmt::Display for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.0, self.1)
    }
}

impl fmt::Debug for Promise {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "to {}", self.promised)?;
        match self.accepted {
            Some(accepted) => write!(f, ", accepted {accepted:?}"),
            None => Ok(()),
        }
    }
}

impl fmt::Debug for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.cell {
            Some(cell) => write!(f, "{cell}, ballot {}", self.ballot),
            None => write!(f, "no change, ballot {}", self.ballot),
        }
    }
}
