//! A resource manager, which stores accounts, executes transactions under locks, votes, and applies
//! the decision.
//!
//! Invariant: once a yes vote is durable, the transaction holds its locks until its outcome is
//! known, even across restarts. Replaying the log restores all committed writes.

use super::config::{Bug, CommitMode, Config};
use super::locks::{Age, LockEvent, LockTable, Mode};
use super::message::{Message, Stamp, TxnId, Vote};
use super::recovery::{PreparedTxn, Record, RecoveredState};
use super::termination::{AcceptedProposal, Acceptor, Ballot, BallotState, acceptors};
use super::{Member, Timer};
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use squall_shared::accounts::{Balances, Ledger};
use std::collections::{BTreeMap, BTreeSet};

type Cx<'a> = Context<'a, Member>;

/// Name of the log file for prepared transactions and their outcomes.
const LOG: &str = "log";

/// The state of an unfinished transaction at a manager.
#[derive(Debug)]
enum TxnState {
    /// The transaction is waiting for locks.
    Waiting(ExecuteRequest),
    /// The transaction holds its locks and has read the accounts.
    Executed(ExecuteRequest, Stamp),
    /// The manager voted yes at the given time.
    Prepared(PreparedTxn, LocalTime),
}

/// A coordinator's request to lock and read accounts.
#[derive(Clone, Debug)]
struct ExecuteRequest {
    age: Age,
    mode: Mode,
    accounts: Vec<u32>,
    transfer: Option<u64>,
    received_at: LocalTime,
}

/// A resource manager: a node that stores accounts and takes part in transactions.
#[derive(Debug)]
pub struct Manager {
    config: Config,
    boot: u32,
    ledger: Ledger,
    locks: LockTable,
    active: VecMap<TxnId, TxnState>,
    executions: u64,
    /// Aborted transactions, remembered so that a late or duplicate `Execute` message is ignored.
    aborted: BTreeSet<TxnId>,
    /// Promised and accepted ballots of each transaction (three-phase commit only).
    ballots: BTreeMap<TxnId, Acceptor>,
    led_ballots: VecMap<TxnId, BallotState>,
    /// Outcomes of the transactions that the manager voted yes on or finished itself, in order.
    outcome_history: Vec<(TxnId, bool)>,
    outcomes: BTreeMap<TxnId, bool>,
    /// The numbers of the transfers that have been applied.
    transfers: BTreeSet<u64>,
    /// The transaction that was prepared last. Used only by monitors.
    pub(super) last_yes_vote: Option<TxnId>,
}

impl Manager {
    pub(super) fn new(config: &Config, boot: &Boot) -> Manager {
        Manager {
            config: config.clone(),
            boot: boot.restarts,
            ledger: Ledger::new(boot),
            locks: LockTable::default(),
            active: VecMap::new(),
            executions: 0,
            aborted: BTreeSet::new(),
            ballots: BTreeMap::new(),
            led_ballots: VecMap::new(),
            outcome_history: Vec::new(),
            outcomes: BTreeMap::new(),
            transfers: BTreeSet::new(),
            last_yes_vote: None,
        }
    }

    /// Returns the transaction outcomes in the order in which the manager learnt them.
    pub(super) fn outcome_history(&self) -> &[(TxnId, bool)] {
        &self.outcome_history
    }

    pub(super) fn lock_holders(&self) -> impl Iterator<Item = TxnId> {
        self.locks.holders()
    }

    /// Returns the prepared transaction that performs a transfer.
    pub(super) fn prepared_for(&self, transfer: u64) -> Option<TxnId> {
        self.active.iter().find_map(|(txn, state)| match state {
            TxnState::Prepared(prepared, _) if prepared.transfer == Some(transfer) => Some(*txn),
            _ => None,
        })
    }

    /// Returns true if the manager has accepted an outcome for `txn` in any ballot.
    pub(super) fn has_accepted_proposal(&self, txn: TxnId) -> bool {
        self.ballots.get(&txn).is_some_and(|acceptor| acceptor.accepted.is_some())
    }

    pub(super) fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    /// Returns the sum of the manager's account balances.
    pub(super) fn total_balance(&self) -> u64 {
        self.ledger.total()
    }

    /// Replays the log, which redoes committed writes, and reacquires the locks of in-doubt
    /// transactions.
    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        let recovery = cx.disk().log(LOG).replay(RecoveredState::new(self.ledger.clone()));
        let RecoveredState {
            ledger,
            ballots,
            outcome_history: ended,
            outcomes,
            transfers,
            in_doubt,
        } = recovery;
        (self.ledger, self.ballots, self.transfers) = (ledger, ballots, transfers);
        (self.outcome_history, self.outcomes) = (ended, outcomes);
        for (txn, prepared) in in_doubt {
            cx.mark("doubt-recovered");
            let accounts = prepared.writes.iter().map(|(account, _)| *account);
            self.locks.restore_exclusive(txn, prepared.age, accounts);
            self.active.insert(txn, TxnState::Prepared(prepared, cx.now()));
            self.request_decision(cx, txn);
        }
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Execute { txn, age, mode, accounts, transfer } => {
                let since = cx.now();
                self.on_execute(
                    cx,
                    txn,
                    ExecuteRequest { age, mode, accounts, transfer, received_at: since },
                );
            }
            Message::Prepare { txn, stamp, writes, writers } => {
                self.on_prepare(cx, txn, stamp, (writes, writers));
            }
            Message::Commit(txn) => self.on_commit(cx, from, txn),
            Message::Abort(txn) => {
                if self.abort(cx, txn) && from != txn.coordinator {
                    cx.mark("learned-from-peer");
                }
            }
            Message::Inquire(txn) => self.on_inquiry(cx, from, txn),
            Message::Gather(txn, ballot) => self.on_gather(cx, from, txn, ballot),
            Message::Gathered(txn, ballot, accepted) => {
                self.on_promise(cx, from, txn, (ballot, accepted));
            }
            Message::Propose(txn, ballot, commit) => {
                self.on_propose(cx, from, txn, (ballot, commit))
            }
            Message::Accepted(txn, ballot) => self.on_accepted(cx, from, txn, ballot),
            Message::Ask(_)
            | Message::Tell(_)
            | Message::Executed { .. }
            | Message::GaveWay(_)
            | Message::Repeated(_)
            | Message::Voted { .. }
            | Message::Acknowledge(_) => {}
        }
    }

    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Work(txn) => self.on_work_timeout(cx, txn),
            Timer::Decision(txn) if self.config.bug == Bug::UnilateralAbortAfterYes => {
                self.abort(cx, txn);
            }
            Timer::Decision(txn) if self.config.bug == Bug::ThreePhaseDecidesAlone => {
                let accepted = self.ballots.get(&txn).and_then(|acceptor| acceptor.accepted);
                self.apply_decision(cx, txn, accepted.is_some_and(|(_, commit)| commit));
            }
            Timer::Decision(txn) => self.request_decision(cx, txn),
            Timer::Answers(_) | Timer::Acknowledgements(_) | Timer::Again(_) => {}
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        let in_doubt = self.active.values().filter(|state| matches!(state, TxnState::Prepared(..)));
        let in_doubt = in_doubt.count();
        view.role(match (in_doubt, self.active.len()) {
            (0, 0) => "idle",
            (0, _) => "working",
            (_, _) => "in-doubt",
        });
        view.field("accounts", self.ledger.format_balances());
        view.field("work", self.active.len());
        view.field("in-doubt", in_doubt);
        view.field("lock-holders", self.lock_holders().collect::<VecSet<_>>().len());
        match self.outcome_history.last() {
            Some((txn, true)) => view.field("last", format_args!("{txn} committed")),
            Some((txn, false)) => view.field("last", format_args!("{txn} aborted")),
            None => view.field("last", "none"),
        }
    }

    fn on_execute(&mut self, cx: &mut Cx<'_>, txn: TxnId, task: ExecuteRequest) {
        let is_duplicate = self.outcomes.contains_key(&txn) || self.active.contains_key(&txn);
        if is_duplicate || self.aborted.contains(&txn) {
            return;
        }
        let events = self.locks.request(txn, task.age, task.mode, &task.accounts);
        self.active.insert(txn, TxnState::Waiting(task));
        cx.set_timer(Timer::Work(txn), self.config.doubt_timeout);
        self.handle_lock_events(cx, events);
    }

    /// Handles a timeout before the vote, when the coordinator may have aborted or crashed. Queries
    /// the coordinator, or aborts once `work_timeout` has passed.
    fn on_work_timeout(&mut self, cx: &mut Cx<'_>, txn: TxnId) {
        let Some(TxnState::Waiting(task) | TxnState::Executed(task, _)) = self.active.get(&txn)
        else {
            return;
        };
        if cx.now().since(task.received_at) >= self.config.work_timeout {
            return self.discard_unprepared(cx, txn);
        }
        cx.send(txn.coordinator, Message::Inquire(txn));
        cx.set_timer(Timer::Work(txn), self.config.doubt_timeout);
    }

    /// Continues the transactions that were granted their locks, and aborts those that lost a
    /// conflict.
    fn handle_lock_events(&mut self, cx: &mut Cx<'_>, events: Vec<LockEvent>) {
        for event in events {
            match event {
                LockEvent::Granted(txn) => self.read_accounts(cx, txn),
                LockEvent::Died(txn) => {
                    self.active.remove(&txn);
                    cx.cancel_timer(Timer::Work(txn));
                    cx.send(txn.coordinator, Message::GaveWay(txn));
                }
            }
        }
    }

    /// Reads the accounts of a transaction that has acquired its locks, and sends the balances to
    /// the coordinator.
    fn read_accounts(&mut self, cx: &mut Cx<'_>, txn: TxnId) {
        let Some(TxnState::Waiting(task)) = self.active.get(&txn) else { return };
        let task = task.clone();
        if task.transfer.is_some_and(|transfer| self.transfers.contains(&transfer)) {
            cx.mark("transfer-repeated");
            self.discard_unprepared(cx, txn);
            return cx.send(txn.coordinator, Message::Repeated(txn));
        }
        let balances = task.accounts.iter().map(|account| (*account, self.ledger.get(*account)));
        let balances = balances.collect();
        let stamp = Stamp { boot: self.boot, count: self.executions };
        self.executions += 1;
        let release_early =
            self.config.bug == Bug::ReadLocksReleasedEarly && task.mode == Mode::Shared;
        self.active.insert(txn, TxnState::Executed(task, stamp));
        cx.send(txn.coordinator, Message::Executed { txn, stamp, found: balances });
        if release_early {
            let events = self.locks.release(txn);
            self.handle_lock_events(cx, events);
        }
    }

    /// Votes on a transaction. A manager that only reads releases its locks and needs no decision.
    fn on_prepare(
        &mut self,
        cx: &mut Cx<'_>,
        txn: TxnId,
        stamp: Stamp,
        (writes, writers): (Balances, Vec<NodeId>),
    ) {
        let vote = match self.active.get(&txn) {
            Some(TxnState::Executed(_, executed_stamp))
                if *executed_stamp == stamp && writes.is_empty() =>
            {
                self.discard_unprepared(cx, txn);
                Vote::ReadOnly
            }
            Some(TxnState::Executed(task, executed_stamp))
                if *executed_stamp == stamp && !cx.chance("vote-no") =>
            {
                let (age, transfer) = (task.age, task.transfer);
                let prepared = PreparedTxn { txn, age, writes, writers, transfer };
                cx.disk().log(LOG).append(&Record::Prepared(prepared.clone()));
                cx.disk().sync();
                cx.cancel_timer(Timer::Work(txn));
                cx.set_timer(Timer::Decision(txn), self.config.doubt_timeout);
                self.active.insert(txn, TxnState::Prepared(prepared, cx.now()));
                self.last_yes_vote = Some(txn);
                Vote::Yes
            }
            Some(TxnState::Prepared(..)) => Vote::Yes,
            Some(TxnState::Waiting(_) | TxnState::Executed(..)) => {
                self.discard_unprepared(cx, txn);
                Vote::No
            }
            None if self.outcomes.contains_key(&txn) => return,
            None => Vote::No,
        };
        cx.send(txn.coordinator, Message::Voted { txn, vote });
    }

    fn on_commit(&mut self, cx: &mut Cx<'_>, from: NodeId, txn: TxnId) {
        match self.active.get(&txn) {
            Some(TxnState::Prepared(..)) => {
                if from != txn.coordinator {
                    cx.mark("learned-from-peer");
                }
                self.apply_decision(cx, txn, true);
            }
            // The manager only read and has already voted, so this state comes from a late
            // duplicate `Execute`.
            Some(TxnState::Waiting(_) | TxnState::Executed(..)) => self.discard_unprepared(cx, txn),
            None => {}
        }
        if self.outcomes.contains_key(&txn) {
            cx.send(txn.coordinator, Message::Acknowledge(txn));
        }
    }

    /// Aborts a transaction. Returns true if the transaction was active on this manager.
    fn abort(&mut self, cx: &mut Cx<'_>, txn: TxnId) -> bool {
        self.aborted.insert(txn);
        match self.active.get(&txn) {
            Some(TxnState::Prepared(..)) => self.apply_decision(cx, txn, false),
            Some(TxnState::Waiting(_) | TxnState::Executed(..)) => self.discard_unprepared(cx, txn),
            None => return false,
        }
        true
    }

    /// Applies the decision to a prepared transaction. An abort needs no sync, because a manager
    /// that loses the record retries and receives the same decision.
    fn apply_decision(&mut self, cx: &mut Cx<'_>, txn: TxnId, committed: bool) {
        let Some(TxnState::Prepared(prepared, since)) = self.active.remove(&txn) else { return };
        cx.disk().log(LOG).append(&Record::Ended(txn, committed));
        if committed {
            cx.disk().sync();
            prepared.apply(&mut self.ledger, &mut self.transfers);
        }
        self.record_outcome(txn, committed);
        self.led_ballots.remove(&txn);
        cx.sample("in-doubt", cx.now().since(since).as_nanos());
        cx.cancel_timer(Timer::Decision(txn));
        let events = self.locks.release(txn);
        self.handle_lock_events(cx, events);
    }

    fn record_outcome(&mut self, txn: TxnId, committed: bool) {
        self.outcome_history.push((txn, committed));
        self.outcomes.insert(txn, committed);
    }

    /// Discards a transaction that is not prepared and releases its locks.
    fn discard_unprepared(&mut self, cx: &mut Cx<'_>, txn: TxnId) {
        self.active.remove(&txn);
        cx.cancel_timer(Timer::Work(txn));
        let events = self.locks.release(txn);
        self.handle_lock_events(cx, events);
    }

    /// Asks the coordinator and the other writing managers for the decision.
    fn request_decision(&mut self, cx: &mut Cx<'_>, txn: TxnId) {
        let Some(TxnState::Prepared(prepared, _)) = self.active.get(&txn) else { return };
        cx.mark("asked");
        let others = prepared.writers.iter().filter(|id| **id != cx.id()).copied();
        let others: Vec<NodeId> = match self.config.bug {
            Bug::NoCooperativeTermination => Vec::new(),
            _ => others.collect(),
        };
        for id in std::iter::once(txn.coordinator).chain(others) {
            cx.send(id, Message::Inquire(txn));
        }
        cx.set_timer(Timer::Decision(txn), self.config.doubt_timeout);
        if self.config.commit == CommitMode::ThreePhase {
            self.start_ballot(cx, txn);
        }
    }

    /// Returns the other nodes that take part in the transaction's ballots (three-phase commit
    /// only).
    fn other_acceptors(&self, cx: &Cx<'_>, txn: TxnId) -> Vec<NodeId> {
        let Some(TxnState::Prepared(prepared, _)) = self.active.get(&txn) else {
            return Vec::new();
        };
        let all = acceptors(txn, &prepared.writers);
        all.into_iter().filter(|id| *id != cx.id()).collect()
    }

    /// Starts a ballot to finish the transaction with any reachable majority. The retry delay is
    /// random, so that competing leaders do not keep pre-empting each other.
    fn start_ballot(&mut self, cx: &mut Cx<'_>, txn: TxnId) {
        let acceptor = self.ballots.entry(txn).or_default();
        let ballot = acceptor.next_ballot(cx.id());
        acceptor.promise(ballot);
        let accepted = acceptor.accepted;
        self.persist_acceptor(cx, txn);
        let others = self.other_acceptors(cx, txn);
        self.led_ballots.insert(txn, BallotState::new(ballot, others.len() + 1));
        for id in &others {
            cx.send(*id, Message::Gather(txn, ballot));
        }
        let delay = self.config.doubt_timeout;
        let delay = cx.random_span(SpanRange::new(delay, delay * 2));
        cx.set_timer(Timer::Decision(txn), delay);
        self.on_promise(cx, cx.id(), txn, (ballot, accepted));
    }

    /// Writes the transaction's promised and accepted ballots to disk and syncs.
    fn persist_acceptor(&mut self, cx: &mut Cx<'_>, txn: TxnId) {
        let acceptor = self.ballots.get(&txn).copied().unwrap_or_default();
        cx.disk().log(LOG).append(&Record::Ballot(txn, acceptor));
        cx.disk().sync();
    }

    fn on_gather(&mut self, cx: &mut Cx<'_>, from: NodeId, txn: TxnId, ballot: Ballot) {
        if !matches!(self.active.get(&txn), Some(TxnState::Prepared(..))) {
            return self.on_inquiry(cx, from, txn);
        }
        let acceptor = self.ballots.entry(txn).or_default();
        let accepted = acceptor.accepted;
        if acceptor.promise(ballot) {
            self.persist_acceptor(cx, txn);
            cx.send(from, Message::Gathered(txn, ballot, accepted));
        }
    }

    fn on_promise(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        txn: TxnId,
        (ballot, accepted): (Ballot, AcceptedProposal),
    ) {
        let Some(attempt) = self.led_ballots.get_mut(&txn) else { return };
        let Some(commit) = attempt.record_promise(from, ballot, accepted) else { return };
        if !self.ballots.entry(txn).or_default().accept(ballot, commit) {
            return;
        }
        self.persist_acceptor(cx, txn);
        for id in self.other_acceptors(cx, txn) {
            cx.send(id, Message::Propose(txn, ballot, commit));
        }
        self.on_accepted(cx, cx.id(), txn, ballot);
    }

    fn on_propose(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        txn: TxnId,
        (ballot, commit): (Ballot, bool),
    ) {
        if !matches!(self.active.get(&txn), Some(TxnState::Prepared(..))) {
            return self.on_inquiry(cx, from, txn);
        }
        if self.ballots.entry(txn).or_default().accept(ballot, commit) {
            self.persist_acceptor(cx, txn);
            cx.send(from, Message::Accepted(txn, ballot));
        }
    }

    fn on_accepted(&mut self, cx: &mut Cx<'_>, from: NodeId, txn: TxnId, ballot: Ballot) {
        let Some(attempt) = self.led_ballots.get_mut(&txn) else { return };
        let Some(commit) = attempt.record_acceptance(from, ballot) else { return };
        cx.mark("ended-by-majority");
        for id in self.other_acceptors(cx, txn) {
            cx.send(id, if commit { Message::Commit(txn) } else { Message::Abort(txn) });
        }
        self.apply_decision(cx, txn, commit);
    }

    /// Tells another manager the outcome of a transaction. If this manager has not voted yes, it
    /// aborts the transaction and reports the abort.
    fn on_inquiry(&mut self, cx: &mut Cx<'_>, from: NodeId, txn: TxnId) {
        let committed = match (self.outcomes.get(&txn), self.active.get(&txn)) {
            (Some(committed), _) => *committed,
            (None, Some(TxnState::Prepared(..))) => return,
            (None, Some(TxnState::Waiting(_) | TxnState::Executed(..)) | None) => {
                cx.mark("refused-for-peer");
                self.discard_unprepared(cx, txn);
                false
            }
        };
        cx.send(from, if committed { Message::Commit(txn) } else { Message::Abort(txn) });
    }
}
