//! A resource manager: keeps accounts, does the work of transactions under locks, votes, and
//! carries out the decision.
//!
//! The invariant: once a yes is durable, the transaction keeps its locks until its outcome is
//! known, even over restarts. Replaying the log gives all that has committed.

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

/// The file of what was prepared and what became of it.
const LOG: &str = "log";

/// What is being done for a transaction.
#[derive(Debug)]
enum Work {
    /// It waits for locks.
    Waiting(Task),
    /// It has them, and has read.
    Executed(Task, Stamp),
    /// It voted yes at this instant.
    Prepared(Prepared, LocalTime),
}

/// What a coordinator wants.
#[derive(Clone, Debug)]
struct Task {
    age: Age,
    mode: Mode,
    accounts: Vec<u32>,
    transfer: Option<u64>,
    since: LocalTime,
}

/// Keeps accounts.
#[derive(Debug)]
pub struct Manager {
    config: Config,
    boot: u32,
    ledger: Ledger,
    locks: Locks,
    work: BTreeMap<TxnId, Work>,
    executions: u64,
    /// Transactions that were aborted: their work may arrive later, or once more.
    barred: BTreeSet<TxnId>,
    /// With three phases: what it has promised and accepted, and the ballots that it leads.
    ballots: BTreeMap<TxnId, Acceptor>,
    attempts: BTreeMap<TxnId, Attempt>,
    /// What became of transactions that it voted yes on, or that it ended by itself, in order.
    ended: Vec<(TxnId, bool)>,
    outcomes: BTreeMap<TxnId, bool>,
    /// The transfers that were done.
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

    /// What became of transactions here, in the order in which that was known.
    pub(super) fn ended(&self) -> &[(TxnId, bool)] {
        &self.ended
    }

    /// The transactions that hold locks.
    pub(super) fn holders(&self) -> impl Iterator<Item = TxnId> {
        self.locks.holders()
    }

    /// What is in its accounts together.
    pub(super) fn total(&self) -> u64 {
        self.ledger.total()
    }

    /// Reads the log: what committed is done again, what is in doubt gets its locks back.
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

    /// A transaction that has not been voted on takes its time: its coordinator may have aborted
    /// it, or be gone.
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

    /// Does what locks make possible, and what that makes possible in turn.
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

    /// A transaction has its locks.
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

    /// Votes. What only reads has nothing to be decided on.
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
            // It only read here, and voted; this is a late copy of its work.
            Some(Work::Waiting(_) | Work::Executed(..)) => self.drop_work(cx, txn),
            None => {}
        }
        if self.outcomes.contains_key(&txn) {
            cx.send(txn.coordinator, Message::Acknowledge(txn));
        }
    }

    /// Ends a transaction without effect; whether it was there.
    fn abort(&mut self, cx: &mut Cx<'_>, txn: TxnId) -> bool {
        self.barred.insert(txn);
        match self.work.get(&txn) {
            Some(Work::Prepared(..)) => self.end(cx, txn, false),
            Some(Work::Waiting(_) | Work::Executed(..)) => self.drop_work(cx, txn),
            None => return false,
        }
        true
    }

    /// What was decided is done. An abort need not be durable: who has lost it asks again, and is
    /// told the same.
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

    /// Gives up a transaction that it has not voted on.
    fn drop_work(&mut self, cx: &mut Cx<'_>, txn: TxnId) {
        self.work.remove(&txn);
        cx.cancel_timer(Timer::Work(txn));
        let events = self.locks.release(txn);
        self.happened(cx, events);
    }

    /// Asks everybody who may know.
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

    /// The others that have a say in a transaction with three phases.
    fn members(&self, cx: &Cx<'_>, txn: TxnId) -> Vec<NodeId> {
        let Some(Work::Prepared(prepared, _)) = self.work.get(&txn) else { return Vec::new() };
        let all = members(txn, &prepared.writers);
        all.into_iter().filter(|id| *id != cx.id()).collect()
    }

    /// Tries to end a transaction with whoever can be reached. Who leads at the same time as others
    /// waits for as long as it likes before it tries again.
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

    /// Makes durable what it has promised and accepted.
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

    /// Another manager asks. If this one has not voted yes it never will, and that is an answer.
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
