//! A coordinator, which runs transactions and decides whether they commit.
//!
//! Invariant: a commit decision is on disk before it is sent to any node, and an unknown
//! transaction is presumed to have aborted.

use super::config::{Bug, CommitMode, Config};
use super::locks::{Age, Mode};
use super::message::{Message, Stamp, TxnId, Vote};
use super::termination::{Acceptor, Attempt, Ballot, members};
use super::{Member, Timer};
use squall::engine::disk::Replay;
use squall::models::{AuditedBankAnswer, AuditedBankOp, Balance};
use squall::prelude::*;
use squall_shared::accounts::{ACCOUNTS, Accounts, Balances, keeper};
use squall_shared::requests::{Received, Requests};
use std::collections::{BTreeMap, BTreeSet};

type Cx<'a> = Context<'a, Member>;

/// Name of the log file for commit decisions.
const DECISIONS: &str = "decisions";

/// Name of the log file for promised and accepted ballots (three-phase commit only).
const BALLOTS: &str = "ballots";

/// A record in the coordinator's decision log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Record {
    /// The transaction commits, and the listed managers must be notified.
    Commit(TxnId, Vec<NodeId>),
    /// All managers have acknowledged the commit.
    Ended(TxnId),
}

/// The state recovered from the decision log. The fields match those of `Coordinator`.
#[derive(Clone, Default, PartialEq)]
struct Decisions {
    commits: Vec<(TxnId, bool)>,
    deciding: BTreeMap<TxnId, BTreeSet<NodeId>>,
}

impl Replay for Decisions {
    type Record = Record;

    fn apply(&mut self, record: Record) {
        match record {
            Record::Commit(txn, writers) => {
                self.commits.push((txn, true));
                self.deciding.insert(txn, writers.into_iter().collect());
            }
            Record::Ended(txn) => {
                self.deciding.remove(&txn);
            }
        }
    }
}

/// A client request, with the number of its current attempt.
#[derive(Clone, Debug)]
struct Task {
    client: NodeId,
    request: Request<Accounts>,
    age: Age,
    since: LocalTime,
    attempt: u32,
}

/// The phase of an undecided transaction.
#[derive(Debug)]
enum Phase {
    /// Waiting for the managers to lock and read. Holds the results received so far.
    Executing(BTreeMap<NodeId, (Stamp, Balances)>),
    /// Waiting for votes. Holds the managers that have not voted, the managers that write, and the
    /// result for the client.
    Preparing(BTreeSet<NodeId>, Vec<NodeId>, AuditedBankAnswer),
    /// Waiting for a majority to accept the commit (three-phase commit only).
    Proposing(Attempt, Vec<NodeId>, AuditedBankAnswer),
}

#[derive(Debug)]
struct Open {
    task: Task,
    /// The participating managers, with the accounts accessed at each.
    parts: BTreeMap<NodeId, Vec<u32>>,
    phase: Phase,
}

/// A node that runs transactions and decides their outcomes.
#[derive(Debug)]
pub struct Coordinator {
    config: Config,
    boot: u32,
    /// Number of transactions started since the last restart.
    begun: u32,
    open: BTreeMap<TxnId, Open>,
    /// Promised and accepted ballots of each transaction (three-phase commit only).
    ballots: BTreeMap<TxnId, Acceptor>,
    /// Committed transactions, with the managers that have not acknowledged the commit yet.
    deciding: BTreeMap<TxnId, BTreeSet<NodeId>>,
    requests: Requests<AuditedBankAnswer>,
    /// Requests that lost a lock conflict and are waiting to be retried.
    waiting: BTreeMap<u32, Task>,
    /// Committed transactions in order. The flag is always `true`; it is there to match the format
    /// of a manager's outcomes.
    commits: Vec<(TxnId, bool)>,
}

impl Coordinator {
    pub(super) fn new(config: &Config, boot: &Boot) -> Coordinator {
        Coordinator {
            config: config.clone(),
            boot: boot.restarts,
            begun: 0,
            open: BTreeMap::new(),
            ballots: BTreeMap::new(),
            deciding: BTreeMap::new(),
            requests: Requests::new(boot),
            waiting: BTreeMap::new(),
            commits: Vec::new(),
        }
    }

    /// Returns the transactions that the coordinator is known to have committed, in order.
    pub(super) fn commits(&self) -> &[(TxnId, bool)] {
        &self.commits
    }

    /// Replays the logs and resends every commit decision that has not been fully acknowledged.
    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        let decisions = cx.disk().log(DECISIONS).replay(Decisions::default());
        (self.commits, self.deciding) = (decisions.commits, decisions.deciding);
        self.ballots = cx.disk().log(BALLOTS).replay(BTreeMap::new());
        let deciding: Vec<TxnId> = self.deciding.keys().copied().collect();
        for txn in deciding {
            cx.mark("decision-recovered");
            self.tell_commit(cx, txn);
        }
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Ask(request) => self.take(cx, from, request),
            Message::Executed { txn, stamp, found } => self.executed(cx, from, txn, (stamp, found)),
            Message::GaveWay(txn) => self.give_way(cx, txn),
            Message::Repeated(txn) => {
                if let Some(Open { task, .. }) = self.give_up(cx, txn) {
                    self.reply(cx, task.client, task.request.unknown());
                }
            }
            Message::Voted { txn, vote } => self.voted(cx, from, txn, vote),
            Message::Acknowledge(txn) => self.acknowledged(cx, from, txn),
            Message::Inquire(txn) => self.answer(cx, from, txn),
            Message::Gather(txn, ballot) => self.gather(cx, from, txn, ballot),
            Message::Propose(txn, ballot, commit) => {
                if self.ballots.entry(txn).or_default().accept(ballot, commit) {
                    self.keep(cx, txn);
                    cx.send(from, Message::Accepted(txn, ballot));
                }
            }
            Message::Accepted(txn, ballot) => self.accepted(cx, from, txn, ballot),
            Message::Commit(txn) => self.commit(cx, txn),
            Message::Abort(txn) => self.abort(cx, txn),
            Message::Tell(_)
            | Message::Execute { .. }
            | Message::Prepare { .. }
            | Message::Gathered(..) => {}
        }
    }

    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Answers(txn) => match self.open.get(&txn) {
                Some(Open { phase: Phase::Proposing(..), .. }) => self.propose(cx, txn),
                Some(_) | None => self.abort(cx, txn),
            },
            Timer::Acknowledgements(txn) => self.tell_commit(cx, txn),
            Timer::Again(number) => {
                if let Some(task) = self.waiting.remove(&number) {
                    self.begin(cx, task);
                }
            }
            Timer::Work(_) | Timer::Decision(_) => {}
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        view.role(match (self.deciding.is_empty(), self.open.is_empty()) {
            (false, _) => "deciding",
            (true, false) => "collecting",
            (true, true) => "idle",
        });
        view.field("open", self.open.len());
        view.field("deciding", self.deciding.len());
        view.field("committed", self.commits.len());
    }

    fn take(&mut self, cx: &mut Cx<'_>, client: NodeId, request: Request<Accounts>) {
        match self.requests.receive(&request) {
            Received::New => {}
            Received::Known => return,
            Received::Answered(reply) => return cx.send(client, Message::Tell(reply)),
        }
        let age = Age { began: cx.wall_clock(), coordinator: cx.id(), number: self.begun };
        self.begin(cx, Task { client, request, age, since: cx.now(), attempt: 1 });
    }

    fn begin(&mut self, cx: &mut Cx<'_>, task: Task) {
        let txn = TxnId { coordinator: cx.id(), boot: self.boot, number: self.begun };
        self.begun += 1;
        let (mode, transfer, accounts) = match *task.request.operation() {
            AuditedBankOp::Audit => (Mode::Shared, None, (0..ACCOUNTS).collect()),
            AuditedBankOp::Transfer { number, from, to, .. } => {
                (Mode::Exclusive, Some(number), vec![from, to])
            }
        };
        let mut parts: BTreeMap<NodeId, Vec<u32>> = BTreeMap::new();
        for account in accounts {
            let manager = keeper(cx.members("manager"), account);
            parts.entry(manager).or_default().push(account);
        }
        for (manager, accounts) in &parts {
            let (age, accounts) = (task.age, accounts.clone());
            cx.send(*manager, Message::Execute { txn, age, mode, accounts, transfer });
        }
        cx.set_timer(Timer::Answers(txn), self.config.vote_timeout);
        self.open.insert(txn, Open { task, parts, phase: Phase::Executing(BTreeMap::new()) });
    }

    fn executed(&mut self, cx: &mut Cx<'_>, from: NodeId, txn: TxnId, found: (Stamp, Balances)) {
        let Some(open) = self.open.get_mut(&txn) else { return };
        let Phase::Executing(so_far) = &mut open.phase else { return };
        so_far.entry(from).or_insert(found);
        if so_far.len() < open.parts.len() {
            return;
        }
        let balances: BTreeMap<u32, Balance> =
            so_far.values().flat_map(|(_, found)| found.iter().copied()).collect();
        let (answer, writes) = done(open.task.request.operation(), &balances);
        let own = |accounts: &[u32]| -> Balances {
            let own = writes.iter().filter(|(account, _)| accounts.contains(account));
            own.copied().collect()
        };
        let parts = open.parts.iter().map(|(manager, accounts)| (*manager, own(accounts)));
        let parts: Vec<(NodeId, Balances)> = parts.collect();
        let writers = parts.iter().filter(|(_, writes)| !writes.is_empty());
        let writers: Vec<NodeId> = writers.map(|(manager, _)| *manager).collect();
        for (manager, writes) in parts {
            let (stamp, writers) = (so_far[&manager].0, writers.clone());
            cx.send(manager, Message::Prepare { txn, stamp, writes, writers });
        }
        cx.set_timer(Timer::Answers(txn), self.config.vote_timeout);
        open.phase = Phase::Preparing(open.parts.keys().copied().collect(), writers, answer);
    }

    fn voted(&mut self, cx: &mut Cx<'_>, from: NodeId, txn: TxnId, vote: Vote) {
        let Some(open) = self.open.get_mut(&txn) else { return };
        let Phase::Preparing(waiting, ..) = &mut open.phase else { return };
        match vote {
            Vote::No => return self.abort(cx, txn),
            Vote::Yes | Vote::ReadOnly => waiting.remove(&from),
        };
        let all = waiting.is_empty();
        let three = self.config.commit == CommitMode::ThreePhase;
        match &open.phase {
            Phase::Preparing(_, writers, answer) if all && three && !writers.is_empty() => {
                let attempt = Attempt::first(cx.id(), members(txn, writers).len());
                open.phase = Phase::Proposing(attempt, writers.clone(), answer.clone());
                self.propose(cx, txn);
            }
            _ if all => self.commit(cx, txn),
            _ => {}
        }
    }

    /// Asks the managers to accept the commit (three-phase commit only). Aborts instead if the
    /// coordinator promised a later ballot before it first proposed.
    fn propose(&mut self, cx: &mut Cx<'_>, txn: TxnId) {
        let Some(open) = self.open.get_mut(&txn) else { return };
        let Phase::Proposing(attempt, writers, _) = &mut open.phase else { return };
        let (ballot, writers) = (attempt.ballot, writers.clone());
        let acceptor = self.ballots.entry(txn).or_default();
        let proposed = acceptor.accepted.is_some();
        if acceptor.accept(ballot, true) {
            if members(txn, &writers).contains(&cx.id()) {
                attempt.accepted(cx.id(), ballot);
            }
            self.keep(cx, txn);
        } else if !proposed {
            return self.abort(cx, txn);
        }
        for manager in writers {
            cx.send(manager, Message::Propose(txn, ballot, true));
        }
        cx.set_timer(Timer::Answers(txn), self.config.vote_timeout);
    }

    /// Writes the transaction's promised and accepted ballots to disk and syncs.
    fn keep(&mut self, cx: &mut Cx<'_>, txn: TxnId) {
        let acceptor = self.ballots.get(&txn).copied().unwrap_or_default();
        cx.disk().log(BALLOTS).append(&(txn, acceptor));
        cx.disk().sync();
    }

    fn accepted(&mut self, cx: &mut Cx<'_>, from: NodeId, txn: TxnId, ballot: Ballot) {
        let Some(open) = self.open.get_mut(&txn) else { return };
        let Phase::Proposing(attempt, ..) = &mut open.phase else { return };
        if attempt.accepted(from, ballot).is_some() {
            self.commit(cx, txn);
        }
    }

    /// Handles the first phase of a manager's ballot. Replies with the commit decision if there is
    /// one, or else with the outcome that the coordinator has accepted.
    fn gather(&mut self, cx: &mut Cx<'_>, from: NodeId, txn: TxnId, ballot: Ballot) {
        if self.deciding.contains_key(&txn) {
            return cx.send(from, Message::Commit(txn));
        }
        let acceptor = self.ballots.entry(txn).or_default();
        let accepted = acceptor.accepted;
        if acceptor.promise(ballot) {
            self.keep(cx, txn);
            cx.send(from, Message::Gathered(txn, ballot, accepted));
        }
    }

    /// Commits a transaction that has all the required votes, and replies to the client.
    fn commit(&mut self, cx: &mut Cx<'_>, txn: TxnId) {
        let Some(Open { task, phase, .. }) = self.open.remove(&txn) else { return };
        let (Phase::Preparing(_, writers, answer) | Phase::Proposing(_, writers, answer)) = phase
        else {
            return;
        };
        cx.cancel_timer(Timer::Answers(txn));
        if !writers.is_empty() {
            self.decide(cx, txn, writers);
        }
        cx.sample("attempts", u64::from(task.attempt));
        cx.sample("commit-latency", cx.now().since(task.since).as_nanos());
        self.reply(cx, task.client, task.request.reply(answer));
    }

    fn reply(&mut self, cx: &mut Cx<'_>, client: NodeId, reply: Reply<Accounts>) {
        self.requests.remember(&reply);
        cx.send(client, Message::Tell(reply));
    }

    fn failed(&mut self, cx: &mut Cx<'_>, task: Task) {
        let reply = self.requests.failed(&task.request);
        self.reply(cx, task.client, reply);
    }

    /// Logs the commit decision durably and then sends it to the managers that write.
    fn decide(&mut self, cx: &mut Cx<'_>, txn: TxnId, writers: Vec<NodeId>) {
        let told_first = self.config.bug == Bug::DecisionNotLogged;
        self.deciding.insert(txn, writers.iter().copied().collect());
        self.commits.push((txn, true));
        if told_first {
            self.tell_commit(cx, txn);
        }
        cx.disk().log(DECISIONS).append(&Record::Commit(txn, writers));
        cx.disk().sync();
        if !told_first {
            self.tell_commit(cx, txn);
        }
        cx.mark("committed");
    }

    fn tell_commit(&mut self, cx: &mut Cx<'_>, txn: TxnId) {
        let Some(waiting) = self.deciding.get(&txn) else { return };
        for manager in waiting {
            cx.send(*manager, Message::Commit(txn));
        }
        cx.set_timer(Timer::Acknowledgements(txn), self.config.resend);
    }

    /// Records an acknowledgement. The final `Ended` record needs no sync, because losing it only
    /// causes the commit to be resent.
    fn acknowledged(&mut self, cx: &mut Cx<'_>, from: NodeId, txn: TxnId) {
        let Some(waiting) = self.deciding.get_mut(&txn) else { return };
        waiting.remove(&from);
        if waiting.is_empty() {
            self.deciding.remove(&txn);
            cx.cancel_timer(Timer::Acknowledgements(txn));
            cx.disk().log(DECISIONS).append(&Record::Ended(txn));
        }
    }

    /// Responds to a manager that asks for the decision. A transaction that is neither active nor
    /// committed is presumed aborted. In three-phase commit, this only applies if the coordinator
    /// has accepted no proposal, since a majority could otherwise have decided without it.
    fn answer(&mut self, cx: &mut Cx<'_>, from: NodeId, txn: TxnId) {
        let proposed = self.ballots.get(&txn).is_some_and(|own| own.accepted.is_some());
        if self.deciding.contains_key(&txn) {
            cx.send(from, Message::Commit(txn));
        } else if !self.open.contains_key(&txn) && !proposed {
            cx.send(from, Message::Abort(txn));
        }
    }

    /// Aborts a transaction that conflicted with an older one and schedules a retry, unless the
    /// attempt limit has been reached.
    fn give_way(&mut self, cx: &mut Cx<'_>, txn: TxnId) {
        let Some(Open { task, .. }) = self.give_up(cx, txn) else { return };
        cx.mark("gave-way");
        if task.attempt >= self.config.attempts.get() {
            return self.failed(cx, task);
        }
        let pause = cx.random_span(self.config.backoff);
        cx.set_timer(Timer::Again(txn.number), pause);
        self.waiting.insert(txn.number, Task { attempt: task.attempt + 1, ..task });
    }

    fn abort(&mut self, cx: &mut Cx<'_>, txn: TxnId) {
        if let Some(Open { task, .. }) = self.give_up(cx, txn) {
            self.failed(cx, task);
        }
    }

    /// Aborts an undecided transaction and notifies its managers.
    fn give_up(&mut self, cx: &mut Cx<'_>, txn: TxnId) -> Option<Open> {
        let open = self.open.remove(&txn)?;
        cx.mark("aborted");
        cx.cancel_timer(Timer::Answers(txn));
        for manager in open.parts.keys() {
            cx.send(*manager, Message::Abort(txn));
        }
        Some(open)
    }
}

/// Computes an operation's result and writes from the balances that were read.
fn done(
    operation: &AuditedBankOp,
    found: &BTreeMap<u32, Balance>,
) -> (AuditedBankAnswer, Vec<(u32, Balance)>) {
    let AuditedBankOp::Transfer { number, from, to, amount } = *operation else {
        return (AuditedBankAnswer::Balances(found.values().copied().collect()), Vec::new());
    };
    let (paying, paid) = (found[&from], found[&to]);
    if paying.amount < amount {
        return (AuditedBankAnswer::Refused { from: paying }, Vec::new());
    }
    let by = Some(number);
    let less = Balance { amount: paying.amount - amount, by };
    let more = Balance { amount: paid.amount + amount, by };
    (AuditedBankAnswer::Moved { from: paying, to: paid }, vec![(from, less), (to, more)])
}
