//! A resource manager, which stores accounts, executes transactions under locks, votes, and applies
//! the decision.
//!
//! Invariant: once a yes vote is durable, the transaction holds its locks until its outcome is
//! known, even across restarts. Replaying the log restores all committed writes.

use super::config::{Bug, CommitMode, Config};
use super::locks::{Age, Event, Locks, Mode};
use super::message::{Message, Stamp, TxnId, Vote};
use super::recovery::{Prepared, Record, Recovery};
use super::termination::{Accepted, Acceptor, Attempt, Ballot, members};
use super::{Member, Timer};
use squall::prelude::*;
use squall_shared::accounts::{Balances, Ledger};
use std::collections::{BTreeMap, BTreeSet};

type Cx<'a> = Context<'a, Member>;

/// Name of the log file for prepared transactions and their outcomes.
const LOG: &str = "log";

/// The state of an unfinished transaction at a manager.
#[derive(Debug)]
enum Work {
    /// The transaction is waiting for locks.
    Waiting(Task),
    /// The transaction holds its locks and has read the accounts.
    Executed(Task, Stamp),
    /// The manager voted yes at the given time.
    Prepared(Prepared, LocalTime),
}

/// A coordinator's request to lock and read accounts.
#[derive(Clone, Debug)]
struct Task {
    age: Age,
    mode: Mode,
    accounts: Vec<u32>,
    transfer: Option<u64>,
    since: LocalTime,
}

/// A resource manager: a node that stores accounts and takes part in transactions.
#[derive(Debug)]
pub struct Manager {
    config: Config,
    boot: u32,
    ledger: Ledger,
    locks: Locks,
    work: BTreeMap<TxnId, Work>,
    executions: u64,
    /// Aborted transactions, remembered so that a late or duplicate `Execute` message is ignored.
    barred: BTreeSet<TxnId>,
    /// Promised and accepted ballots of each transaction (three-phase commit only).
    ballots: BTreeMap<TxnId, Acceptor>,
    attempts: BTreeMap<TxnId, Attempt>,
    /// Outcomes of the transactions that the manager voted yes on or finished itself, in order.
    ended: Vec<(TxnId, bool)>,
    outcomes: BTreeMap<TxnId, bool>,
    /// The numbers of the transfers that have been applied.
    transfers: BTreeSet<u64>,
}

impl Manager {
    pub(super) fn new(config: &Config, boot: &Boot) -> Manager {
        Manager {
            config: config.clone(),
            boot: boot.restarts,
            ledger: Ledger::new(boot),
            locks: Locks::default(),
            work: BTreeMap::new(),
            executions: 0,
            barred: BTreeSet::new(),
            ballots: BTreeMap::new(),
            attempts: BTreeMap::new(),
            ended: Vec::new(),
            outcomes: BTreeMap::new(),
            transfers: BTreeSet::new(),
        }
    }

    /// Returns the transaction outcomes in the order in which the manager learnt them.
    pub(super) fn ended(&self) -> &[(TxnId, bool)] {
        &self.ended
    }

    pub(super) fn holders(&self) -> impl Iterator<Item = TxnId> {
        self.locks.holders()
    }

    /// Returns the sum of the manager's account balances.
    pub(super) fn total(&self) -> u64 {
        self.ledger.total()
    }

    /// Replays the log, which redoes committed writes, and reacquires the locks of in-doubt
    /// transactions.
    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        let recovery = cx.disk().log(LOG).replay(Recovery::new(self.ledger.clone()));
        let Recovery { ledger, ballots, ended, outcomes, transfers, in_doubt } = recovery;
        (self.ledger, self.ballots, self.transfers) = (ledger, ballots, transfers);
        (self.ended, self.outcomes) = (ended, outcomes);
        for (txn, prepared) in in_doubt {
            cx.mark("doubt-recovered");
            let accounts = prepared.writes.iter().map(|(account, _)| *account);
            self.locks.hold(txn, prepared.age, accounts);
            self.work.insert(txn, Work::Prepared(prepared, cx.now()));
            self.ask(cx, txn);
        }
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Execute { txn, age, mode, accounts, transfer } => {
                let since = cx.now();
                self.execute(cx, txn, Task { age, mode, accounts, transfer, since });
            }
            Message::Prepare { txn, stamp, writes, writers } => {
                self.prepare(cx, txn, stamp, (writes, writers));
            }
            Message::Commit(txn) => self.commit(cx, from, txn),
            Message::Abort(txn) => {
                if self.abort(cx, txn) && from != txn.coordinator {
                    cx.mark("learned-from-peer");
                }
            }
            Message::Inquire(txn) => self.tell(cx, from, txn),
            Message::Gather(txn, ballot) => self.gather(cx, from, txn, ballot),
            Message::Gathered(txn, ballot, accepted) => {
                self.gathered(cx, from, txn, (ballot, accepted));
            }
            Message::Propose(txn, ballot, commit) => self.proposed(cx, from, txn, (ballot, commit)),
            Message::Accepted(txn, ballot) => self.accepted(cx, from, txn, ballot),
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
            Timer::Work(txn) => self.look_after(cx, txn),
            Timer::Decision(txn) if self.config.bug == Bug::UnilateralAbortAfterYes => {
                self.abort(cx, txn);
            }
            Timer::Decision(txn) if self.config.bug == Bug::ThreePhaseDecidesAlone => {
                let accepted = self.ballots.get(&txn).and_then(|acceptor| acceptor.accepted);
                self.end(cx, txn, accepted.is_some_and(|(_, commit)| commit));
            }
            Timer::Decision(txn) => self.ask(cx, txn),
            Timer::Answers(_) | Timer::Acknowledgements(_) | Timer::Again(_) => {}
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        let in_doubt = self.work.values().filter(|work| matches!(work, Work::Prepared(..)));
        let in_doubt = in_doubt.count();
        view.role(match (in_doubt, self.work.len()) {
            (0, 0) => "idle",
            (0, _) => "working",
            (_, _) => "in-doubt",
        });
        view.field("accounts", self.ledger.shown());
        view.field("work", self.work.len());
        view.field("in-doubt", in_doubt);
    }

    fn execute(&mut self, cx: &mut Cx<'_>, txn: TxnId, task: Task) {
        let known = self.outcomes.contains_key(&txn) || self.work.contains_key(&txn);
        if known || self.barred.contains(&txn) {
            return;
        }
        let events = self.locks.request(txn, task.age, task.mode, &task.accounts);
        self.work.insert(txn, Work::Waiting(task));
        cx.set_timer(Timer::Work(txn), self.config.doubt_timeout);
        self.happened(cx, events);
    }

    /// Handles a timeout before the vote, when the coordinator may have aborted or crashed. Queries
    /// the coordinator, or aborts once `work_timeout` has passed.
    fn look_after(&mut self, cx: &mut Cx<'_>, txn: TxnId) {
        let Some(Work::Waiting(task) | Work::Executed(task, _)) = self.work.get(&txn) else {
            return;
        };
        if cx.now().since(task.since) >= self.config.work_timeout {
            return self.drop_work(cx, txn);
        }
        cx.send(txn.coordinator, Message::Inquire(txn));
        cx.set_timer(Timer::Work(txn), self.config.doubt_timeout);
    }

    /// Continues the transactions that were granted their locks, and aborts those that lost a
    /// conflict.
    fn happened(&mut self, cx: &mut Cx<'_>, events: Vec<Event>) {
        for event in events {
            match event {
                Event::Granted(txn) => self.read(cx, txn),
                Event::Died(txn) => {
                    self.work.remove(&txn);
                    cx.cancel_timer(Timer::Work(txn));
                    cx.send(txn.coordinator, Message::GaveWay(txn));
                }
            }
        }
    }

    /// Reads the accounts of a transaction that has acquired its locks, and sends the balances to
    /// the coordinator.
    fn read(&mut self, cx: &mut Cx<'_>, txn: TxnId) {
        let Some(Work::Waiting(task)) = self.work.get(&txn) else { return };
        let task = task.clone();
        if task.transfer.is_some_and(|transfer| self.transfers.contains(&transfer)) {
            cx.mark("transfer-repeated");
            self.drop_work(cx, txn);
            return cx.send(txn.coordinator, Message::Repeated(txn));
        }
        let found = task.accounts.iter().map(|account| (*account, self.ledger.get(*account)));
        let found = found.collect();
        let stamp = Stamp { boot: self.boot, count: self.executions };
        self.executions += 1;
        let early = self.config.bug == Bug::ReadLocksReleasedEarly && task.mode == Mode::Shared;
        self.work.insert(txn, Work::Executed(task, stamp));
        cx.send(txn.coordinator, Message::Executed { txn, stamp, found });
        if early {
            let events = self.locks.release(txn);
            self.happened(cx, events);
        }
    }

    /// Votes on a transaction. A manager that only reads releases its locks and needs no decision.
    fn prepare(
        &mut self,
        cx: &mut Cx<'_>,
        txn: TxnId,
        stamp: Stamp,
        (writes, writers): (Balances, Vec<NodeId>),
    ) {
        let vote = match self.work.get(&txn) {
            Some(Work::Executed(_, own)) if *own == stamp && writes.is_empty() => {
                self.drop_work(cx, txn);
                Vote::ReadOnly
            }
            Some(Work::Executed(task, own)) if *own == stamp && !cx.chance("vote-no") => {
                let (age, transfer) = (task.age, task.transfer);
                let prepared = Prepared { txn, age, writes, writers, transfer };
                cx.disk().log(LOG).append(&Record::Prepared(prepared.clone()));
                cx.disk().sync();
                cx.cancel_timer(Timer::Work(txn));
                cx.set_timer(Timer::Decision(txn), self.config.doubt_timeout);
                self.work.insert(txn, Work::Prepared(prepared, cx.now()));
                Vote::Yes
            }
            Some(Work::Prepared(..)) => Vote::Yes,
            Some(Work::Waiting(_) | Work::Executed(..)) => {
                self.drop_work(cx, txn);
                Vote::No
            }
            None if self.outcomes.contains_key(&txn) => return,
            None => Vote::No,
        };
        cx.send(txn.coordinator, Message::Voted { txn, vote });
    }

    fn commit(&mut self, cx: &mut Cx<'_>, from: NodeId, txn: TxnId) {
        match self.work.get(&txn) {
            Some(Work::Prepared(..)) => {
                if from != txn.coordinator {
                    cx.mark("learned-from-peer");
                }
                self.end(cx, txn, true);
            }
            // The manager only read and has already voted, so this state comes from a late
            // duplicate `Execute`.
            Some(Work::Waiting(_) | Work::Executed(..)) => self.drop_work(cx, txn),
            None => {}
        }
        if self.outcomes.contains_key(&txn) {
            cx.send(txn.coordinator, Message::Acknowledge(txn));
        }
    }

    /// Aborts a transaction. Returns true if the transaction was active on this manager.
    fn abort(&mut self, cx: &mut Cx<'_>, txn: TxnId) -> bool {
        self.barred.insert(txn);
        match self.work.get(&txn) {
            Some(Work::Prepared(..)) => self.end(cx, txn, false),
            Some(Work::Waiting(_) | Work::Executed(..)) => self.drop_work(cx, txn),
            None => return false,
        }
        true
    }

    /// Applies the decision to a prepared transaction. An abort needs no sync, because a manager
    /// that loses the record asks again and receives the same decision.
    fn end(&mut self, cx: &mut Cx<'_>, txn: TxnId, committed: bool) {
        let Some(Work::Prepared(prepared, since)) = self.work.remove(&txn) else { return };
        cx.disk().log(LOG).append(&Record::Ended(txn, committed));
        if committed {
            cx.disk().sync();
            prepared.apply(&mut self.ledger, &mut self.transfers);
        }
        self.note_end(txn, committed);
        self.attempts.remove(&txn);
        cx.sample("in-doubt", cx.now().since(since).as_nanos());
        cx.cancel_timer(Timer::Decision(txn));
        let events = self.locks.release(txn);
        self.happened(cx, events);
    }

    fn note_end(&mut self, txn: TxnId, committed: bool) {
        self.ended.push((txn, committed));
        self.outcomes.insert(txn, committed);
    }

    /// Discards a transaction that is not prepared and releases its locks.
    fn drop_work(&mut self, cx: &mut Cx<'_>, txn: TxnId) {
        self.work.remove(&txn);
        cx.cancel_timer(Timer::Work(txn));
        let events = self.locks.release(txn);
        self.happened(cx, events);
    }

    /// Asks the coordinator and the other writing managers for the decision.
    fn ask(&mut self, cx: &mut Cx<'_>, txn: TxnId) {
        let Some(Work::Prepared(prepared, _)) = self.work.get(&txn) else { return };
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
            self.lead(cx, txn);
        }
    }

    /// Returns the other nodes that take part in the transaction's ballots (three-phase commit
    /// only).
    fn members(&self, cx: &Cx<'_>, txn: TxnId) -> Vec<NodeId> {
        let Some(Work::Prepared(prepared, _)) = self.work.get(&txn) else { return Vec::new() };
        let all = members(txn, &prepared.writers);
        all.into_iter().filter(|id| *id != cx.id()).collect()
    }

    /// Starts a ballot to finish the transaction with any reachable majority. The retry delay is
    /// random, so that competing leaders do not keep pre-empting each other.
    fn lead(&mut self, cx: &mut Cx<'_>, txn: TxnId) {
        let acceptor = self.ballots.entry(txn).or_default();
        let ballot = acceptor.next(cx.id());
        acceptor.promise(ballot);
        let accepted = acceptor.accepted;
        self.keep(cx, txn);
        let others = self.members(cx, txn);
        self.attempts.insert(txn, Attempt::new(ballot, others.len() + 1));
        for id in &others {
            cx.send(*id, Message::Gather(txn, ballot));
        }
        let pause = self.config.doubt_timeout;
        let pause = cx.random_span(SpanRange::new(pause, pause * 2));
        cx.set_timer(Timer::Decision(txn), pause);
        self.gathered(cx, cx.id(), txn, (ballot, accepted));
    }

    /// Writes the transaction's promised and accepted ballots to disk and syncs.
    fn keep(&mut self, cx: &mut Cx<'_>, txn: TxnId) {
        let acceptor = self.ballots.get(&txn).copied().unwrap_or_default();
        cx.disk().log(LOG).append(&Record::Ballot(txn, acceptor));
        cx.disk().sync();
    }

    fn gather(&mut self, cx: &mut Cx<'_>, from: NodeId, txn: TxnId, ballot: Ballot) {
        if !matches!(self.work.get(&txn), Some(Work::Prepared(..))) {
            return self.tell(cx, from, txn);
        }
        let acceptor = self.ballots.entry(txn).or_default();
        let accepted = acceptor.accepted;
        if acceptor.promise(ballot) {
            self.keep(cx, txn);
            cx.send(from, Message::Gathered(txn, ballot, accepted));
        }
    }

    fn gathered(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        txn: TxnId,
        (ballot, accepted): (Ballot, Accepted),
    ) {
        let Some(attempt) = self.attempts.get_mut(&txn) else { return };
        let Some(commit) = attempt.gathered(from, ballot, accepted) else { return };
        if !self.ballots.entry(txn).or_default().accept(ballot, commit) {
            return;
        }
        self.keep(cx, txn);
        for id in self.members(cx, txn) {
            cx.send(id, Message::Propose(txn, ballot, commit));
        }
        self.accepted(cx, cx.id(), txn, ballot);
    }

    fn proposed(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        txn: TxnId,
        (ballot, commit): (Ballot, bool),
    ) {
        if !matches!(self.work.get(&txn), Some(Work::Prepared(..))) {
            return self.tell(cx, from, txn);
        }
        if self.ballots.entry(txn).or_default().accept(ballot, commit) {
            self.keep(cx, txn);
            cx.send(from, Message::Accepted(txn, ballot));
        }
    }

    fn accepted(&mut self, cx: &mut Cx<'_>, from: NodeId, txn: TxnId, ballot: Ballot) {
        let Some(attempt) = self.attempts.get_mut(&txn) else { return };
        let Some(commit) = attempt.accepted(from, ballot) else { return };
        cx.mark("ended-by-majority");
        for id in self.members(cx, txn) {
            cx.send(id, if commit { Message::Commit(txn) } else { Message::Abort(txn) });
        }
        self.end(cx, txn, commit);
    }

    /// Tells another manager the outcome of a transaction. If this manager has not voted yes, it
    /// aborts the transaction and reports the abort.
    fn tell(&mut self, cx: &mut Cx<'_>, from: NodeId, txn: TxnId) {
        let committed = match (self.outcomes.get(&txn), self.work.get(&txn)) {
            (Some(committed), _) => *committed,
            (None, Some(Work::Prepared(..))) => return,
            (None, Some(Work::Waiting(_) | Work::Executed(..)) | None) => {
                cx.mark("refused-for-peer");
                self.drop_work(cx, txn);
                false
            }
        };
        cx.send(from, if committed { Message::Commit(txn) } else { Message::Abort(txn) });
    }
}
