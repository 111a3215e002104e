//! A coordinator, which runs transactions and decides whether they commit.
//!
//! Invariant: a commit decision is on disk before it is sent to any node, and an unknown
//! transaction is presumed to have aborted.

use super::config::{Bug, CommitMode, Config};
use super::locks::{Age, Mode};
use super::message::{Message, Stamp, TxnId, Vote};
use super::termination::{Acceptor, Ballot, BallotState, acceptors};
use super::{Member, Timer};
use squall::engine::disk::Replay;
use squall::models::{AuditedBankAnswer, AuditedBankOp, Balance};
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use squall_shared::accounts::{ACCOUNTS, Accounts, Balances, account_owner};
use squall_shared::requests::{RequestStatus, Requests};
use std::collections::BTreeMap;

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
struct RecoveredDecisions {
    commits: Vec<(TxnId, bool)>,
    unacknowledged: VecMap<TxnId, VecSet<NodeId>>,
}

impl Replay for RecoveredDecisions {
    type Record = Record;

    fn apply(&mut self, record: Record) {
        match record {
            Record::Commit(txn, writers) => {
                self.commits.push((txn, true));
                self.unacknowledged.insert(txn, writers.into_iter().collect());
            }
            Record::Ended(txn) => {
                self.unacknowledged.remove(&txn);
            }
        }
    }
}

/// A client request, with the number of its current attempt.
#[derive(Clone, Debug)]
struct ClientRequest {
    client: NodeId,
    request: Request<Accounts>,
    age: Age,
    received_at: LocalTime,
    attempt: u32,
}

/// The phase of an undecided transaction.
#[derive(Debug)]
enum Phase {
    /// Waiting for the managers to lock and read. Holds the results received so far.
    Executing(VecMap<NodeId, (Stamp, Balances)>),
    /// Waiting for votes. Holds the managers that have not voted, the managers that write, and the
    /// result for the client.
    Preparing(VecSet<NodeId>, Vec<NodeId>, AuditedBankAnswer),
    /// Waiting for a majority to accept the commit (three-phase commit only).
    Proposing(BallotState, Vec<NodeId>, AuditedBankAnswer),
}

#[derive(Debug)]
struct ActiveTxn {
    task: ClientRequest,
    /// The participating managers, with the accounts accessed at each.
    participants: VecMap<NodeId, Vec<u32>>,
    phase: Phase,
}

/// A node that runs transactions and decides their outcomes.
#[derive(Debug)]
pub struct Coordinator {
    config: Config,
    boot: u32,
    /// Number of transactions started since the last restart.
    txns_started: u32,
    active: VecMap<TxnId, ActiveTxn>,
    /// Promised and accepted ballots of each transaction (three-phase commit only).
    ballots: BTreeMap<TxnId, Acceptor>,
    /// Committed transactions, with the managers that have not acknowledged the commit yet.
    unacknowledged: VecMap<TxnId, VecSet<NodeId>>,
    requests: Requests<AuditedBankAnswer>,
    /// Requests that lost a lock conflict and are waiting to be retried.
    retries: VecMap<u32, ClientRequest>,
    /// Committed transactions in order. The flag is always `true`; it is there to match the format
    /// of a manager's outcomes.
    commits: Vec<(TxnId, bool)>,
}

impl Coordinator {
    pub(super) fn new(config: &Config, boot: &Boot) -> Coordinator {
        Coordinator {
            config: config.clone(),
            boot: boot.restarts,
            txns_started: 0,
            active: VecMap::new(),
            ballots: BTreeMap::new(),
            unacknowledged: VecMap::new(),
            requests: Requests::new(boot),
            retries: VecMap::new(),
            commits: Vec::new(),
        }
    }

    /// Returns the transactions that the coordinator is known to have committed, in order.
    pub(super) fn commits(&self) -> &[(TxnId, bool)] {
        &self.commits
    }

    /// Replays the logs and resends every commit decision that has not been fully acknowledged.
    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        let decisions = cx.disk().log(DECISIONS).replay(RecoveredDecisions::default());
        (self.commits, self.unacknowledged) = (decisions.commits, decisions.unacknowledged);
        self.ballots = cx.disk().log(BALLOTS).replay(BTreeMap::new());
        let unacknowledged: Vec<TxnId> = self.unacknowledged.keys().copied().collect();
        for txn in unacknowledged {
            cx.mark("decision-recovered");
            self.send_commit(cx, txn);
        }
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Ask(request) => self.on_client_request(cx, from, request),
            Message::Executed { txn, stamp, found } => {
                self.on_executed(cx, from, txn, (stamp, found))
            }
            Message::GaveWay(txn) => self.on_lock_conflict(cx, txn),
            Message::Repeated(txn) => {
                if let Some(ActiveTxn { task, .. }) = self.abort_txn(cx, txn) {
                    self.send_reply(cx, task.client, task.request.unknown());
                }
            }
            Message::Voted { txn, vote } => self.on_vote(cx, from, txn, vote),
            Message::Acknowledge(txn) => self.on_acknowledgement(cx, from, txn),
            Message::Inquire(txn) => self.on_inquiry(cx, from, txn),
            Message::Gather(txn, ballot) => self.on_gather(cx, from, txn, ballot),
            Message::Propose(txn, ballot, commit) => {
                if self.ballots.entry(txn).or_default().accept(ballot, commit) {
                    self.persist_acceptor(cx, txn);
                    cx.send(from, Message::Accepted(txn, ballot));
                }
            }
            Message::Accepted(txn, ballot) => self.on_accepted(cx, from, txn, ballot),
            Message::Commit(txn) => self.commit(cx, txn),
            Message::Abort(txn) => self.abort_and_reply(cx, txn),
            Message::Tell(_)
            | Message::Execute { .. }
            | Message::Prepare { .. }
            | Message::Gathered(..) => {}
        }
    }

    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Answers(txn) => match self.active.get(&txn) {
                Some(ActiveTxn { phase: Phase::Proposing(..), .. }) => self.propose_commit(cx, txn),
                Some(_) | None => self.abort_and_reply(cx, txn),
            },
            Timer::Acknowledgements(txn) => self.send_commit(cx, txn),
            Timer::Again(number) => {
                if let Some(task) = self.retries.remove(&number) {
                    self.begin_txn(cx, task);
                }
            }
            Timer::Work(_) | Timer::Decision(_) => {}
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        view.role(match (self.unacknowledged.is_empty(), self.active.is_empty()) {
            (false, _) => "deciding",
            (true, false) => "collecting",
            (true, true) => "idle",
        });
        view.field("open", self.active.len());
        view.field("deciding", self.unacknowledged.len());
        view.field("committed", self.commits.len());
    }

    fn on_client_request(&mut self, cx: &mut Cx<'_>, client: NodeId, request: Request<Accounts>) {
        match self.requests.receive(&request) {
            RequestStatus::New => {}
            RequestStatus::Known => return,
            RequestStatus::Answered(reply) => return cx.send(client, Message::Tell(reply)),
        }
        let age = Age { began: cx.wall_clock(), coordinator: cx.id(), number: self.txns_started };
        self.begin_txn(
            cx,
            ClientRequest { client, request, age, received_at: cx.now(), attempt: 1 },
        );
    }

    fn begin_txn(&mut self, cx: &mut Cx<'_>, task: ClientRequest) {
        let txn = TxnId { coordinator: cx.id(), boot: self.boot, number: self.txns_started };
        self.txns_started += 1;
        let (mode, transfer, accounts) = match *task.request.operation() {
            AuditedBankOp::Audit => (Mode::Shared, None, (0..ACCOUNTS).collect()),
            AuditedBankOp::Transfer { number, from, to, .. } => {
                (Mode::Exclusive, Some(number), vec![from, to])
            }
        };
        let mut participants: VecMap<NodeId, Vec<u32>> = VecMap::new();
        for account in accounts {
            let manager = account_owner(cx.members("manager"), account);
            participants.entry(manager).or_default().push(account);
        }
        for (manager, accounts) in &participants {
            let (age, accounts) = (task.age, accounts.clone());
            cx.send(*manager, Message::Execute { txn, age, mode, accounts, transfer });
        }
        cx.set_timer(Timer::Answers(txn), self.config.vote_timeout);
        self.active
            .insert(txn, ActiveTxn { task, participants, phase: Phase::Executing(VecMap::new()) });
    }

    fn on_executed(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        txn: TxnId,
        result: (Stamp, Balances),
    ) {
        let Some(open) = self.active.get_mut(&txn) else { return };
        let Phase::Executing(results) = &mut open.phase else { return };
        results.entry(from).or_insert(result);
        if results.len() < open.participants.len() {
            return;
        }
        let balances: VecMap<u32, Balance> =
            results.values().flat_map(|(_, balances)| balances.iter().copied()).collect();
        let (result, writes) = evaluate_operation(open.task.request.operation(), &balances);
        let writes_to = |accounts: &[u32]| -> Balances {
            let matching = writes.iter().filter(|(account, _)| accounts.contains(account));
            matching.copied().collect()
        };
        let participants =
            open.participants.iter().map(|(manager, accounts)| (*manager, writes_to(accounts)));
        let participants: Vec<(NodeId, Balances)> = participants.collect();
        let writers = participants.iter().filter(|(_, writes)| !writes.is_empty());
        let writers: Vec<NodeId> = writers.map(|(manager, _)| *manager).collect();
        for (manager, writes) in participants {
            let (stamp, writers) = (results[&manager].0, writers.clone());
            cx.send(manager, Message::Prepare { txn, stamp, writes, writers });
        }
        cx.set_timer(Timer::Answers(txn), self.config.vote_timeout);
        open.phase = Phase::Preparing(open.participants.keys().copied().collect(), writers, result);
    }

    fn on_vote(&mut self, cx: &mut Cx<'_>, from: NodeId, txn: TxnId, vote: Vote) {
        let Some(open) = self.active.get_mut(&txn) else { return };
        let Phase::Preparing(waiting, ..) = &mut open.phase else { return };
        match vote {
            Vote::No => return self.abort_and_reply(cx, txn),
            Vote::Yes | Vote::ReadOnly => waiting.remove(&from),
        };
        let all_voted = waiting.is_empty();
        let three_phase = self.config.commit == CommitMode::ThreePhase;
        match &open.phase {
            Phase::Preparing(_, writers, result)
                if all_voted && three_phase && !writers.is_empty() =>
            {
                let attempt = BallotState::initial(cx.id(), acceptors(txn, writers).len());
                open.phase = Phase::Proposing(attempt, writers.clone(), result.clone());
                self.propose_commit(cx, txn);
            }
            _ if all_voted => self.commit(cx, txn),
            _ => {}
        }
    }

    /// Asks the managers to accept the commit (three-phase commit only). Aborts instead if the
    /// coordinator promised a later ballot before it first proposed.
    fn propose_commit(&mut self, cx: &mut Cx<'_>, txn: TxnId) {
        let Some(open) = self.active.get_mut(&txn) else { return };
        let Phase::Proposing(attempt, writers, _) = &mut open.phase else { return };
        let (ballot, writers) = (attempt.ballot, writers.clone());
        let acceptor = self.ballots.entry(txn).or_default();
        let proposed = acceptor.accepted.is_some();
        if acceptor.accept(ballot, true) {
            if acceptors(txn, &writers).contains(&cx.id()) {
                attempt.record_acceptance(cx.id(), ballot);
            }
            self.persist_acceptor(cx, txn);
        } else if !proposed {
            return self.abort_and_reply(cx, txn);
        }
        for manager in writers {
            cx.send(manager, Message::Propose(txn, ballot, true));
        }
        cx.set_timer(Timer::Answers(txn), self.config.vote_timeout);
    }

    /// Writes the transaction's promised and accepted ballots to disk and syncs.
    fn persist_acceptor(&mut self, cx: &mut Cx<'_>, txn: TxnId) {
        let acceptor = self.ballots.get(&txn).copied().unwrap_or_default();
        cx.disk().log(BALLOTS).append(&(txn, acceptor));
        cx.disk().sync();
    }

    fn on_accepted(&mut self, cx: &mut Cx<'_>, from: NodeId, txn: TxnId, ballot: Ballot) {
        let Some(open) = self.active.get_mut(&txn) else { return };
        let Phase::Proposing(attempt, ..) = &mut open.phase else { return };
        if attempt.record_acceptance(from, ballot).is_some() {
            self.commit(cx, txn);
        }
    }

    /// Handles the first phase of a manager's ballot. Replies with the commit decision if there is
    /// one, or else with the outcome that the coordinator has accepted.
    fn on_gather(&mut self, cx: &mut Cx<'_>, from: NodeId, txn: TxnId, ballot: Ballot) {
        if self.unacknowledged.contains_key(&txn) {
            return cx.send(from, Message::Commit(txn));
        }
        let acceptor = self.ballots.entry(txn).or_default();
        let accepted = acceptor.accepted;
        if acceptor.promise(ballot) {
            self.persist_acceptor(cx, txn);
            cx.send(from, Message::Gathered(txn, ballot, accepted));
        }
    }

    /// Commits a transaction that has all the required votes, and replies to the client.
    fn commit(&mut self, cx: &mut Cx<'_>, txn: TxnId) {
        let Some(ActiveTxn { task, phase, .. }) = self.active.remove(&txn) else { return };
        let (Phase::Preparing(_, writers, result) | Phase::Proposing(_, writers, result)) = phase
        else {
            return;
        };
        cx.cancel_timer(Timer::Answers(txn));
        if !writers.is_empty() {
            self.log_and_send_commit(cx, txn, writers);
        }
        cx.sample("attempts", u64::from(task.attempt));
        cx.sample("commit-latency", cx.now().since(task.received_at).as_nanos());
        self.send_reply(cx, task.client, task.request.reply(result));
    }

    fn send_reply(&mut self, cx: &mut Cx<'_>, client: NodeId, reply: Reply<Accounts>) {
        self.requests.cache_reply(&reply);
        cx.send(client, Message::Tell(reply));
    }

    fn send_failure(&mut self, cx: &mut Cx<'_>, task: ClientRequest) {
        let reply = self.requests.failure_reply(&task.request);
        self.send_reply(cx, task.client, reply);
    }

    /// Logs the commit decision durably and then sends it to the managers that write.
    fn log_and_send_commit(&mut self, cx: &mut Cx<'_>, txn: TxnId, writers: Vec<NodeId>) {
        let send_before_logging = self.config.bug == Bug::DecisionNotLogged;
        self.unacknowledged.insert(txn, writers.iter().copied().collect());
        self.commits.push((txn, true));
        if send_before_logging {
            self.send_commit(cx, txn);
        }
        cx.disk().log(DECISIONS).append(&Record::Commit(txn, writers));
        cx.disk().sync();
        if !send_before_logging {
            self.send_commit(cx, txn);
        }
        cx.mark("committed");
    }

    fn send_commit(&mut self, cx: &mut Cx<'_>, txn: TxnId) {
        let Some(waiting) = self.unacknowledged.get(&txn) else { return };
        for manager in waiting {
            cx.send(*manager, Message::Commit(txn));
        }
        cx.set_timer(Timer::Acknowledgements(txn), self.config.resend);
    }

    /// Records an acknowledgement. The final `Ended` record needs no sync, because losing it only
    /// causes the commit to be resent.
    fn on_acknowledgement(&mut self, cx: &mut Cx<'_>, from: NodeId, txn: TxnId) {
        let Some(waiting) = self.unacknowledged.get_mut(&txn) else { return };
        waiting.remove(&from);
        if waiting.is_empty() {
            self.unacknowledged.remove(&txn);
            cx.cancel_timer(Timer::Acknowledgements(txn));
            cx.disk().log(DECISIONS).append(&Record::Ended(txn));
        }
    }

    /// Responds to a manager that asks for the decision. A transaction that is neither active nor
    /// committed is presumed aborted. In three-phase commit, this only applies if the coordinator
    /// has accepted no proposal, since a majority could otherwise have decided without it.
    fn on_inquiry(&mut self, cx: &mut Cx<'_>, from: NodeId, txn: TxnId) {
        let proposed = self.ballots.get(&txn).is_some_and(|own| own.accepted.is_some());
        if self.unacknowledged.contains_key(&txn) {
            cx.send(from, Message::Commit(txn));
        } else if !self.active.contains_key(&txn) && !proposed {
            cx.send(from, Message::Abort(txn));
        }
    }

    /// Aborts a transaction that conflicted with an older one and schedules a retry, unless the
    /// attempt limit has been reached.
    fn on_lock_conflict(&mut self, cx: &mut Cx<'_>, txn: TxnId) {
        let Some(ActiveTxn { task, .. }) = self.abort_txn(cx, txn) else { return };
        cx.mark("gave-way");
        if task.attempt >= self.config.attempts.get() {
            return self.send_failure(cx, task);
        }
        let backoff = cx.random_span(self.config.backoff);
        cx.set_timer(Timer::Again(txn.number), backoff);
        self.retries.insert(txn.number, ClientRequest { attempt: task.attempt + 1, ..task });
    }

    fn abort_and_reply(&mut self, cx: &mut Cx<'_>, txn: TxnId) {
        if let Some(ActiveTxn { task, .. }) = self.abort_txn(cx, txn) {
            self.send_failure(cx, task);
        }
    }

    /// Aborts an undecided transaction and notifies its managers.
    fn abort_txn(&mut self, cx: &mut Cx<'_>, txn: TxnId) -> Option<ActiveTxn> {
        let open = self.active.remove(&txn)?;
        cx.mark("aborted");
        cx.cancel_timer(Timer::Answers(txn));
        for manager in open.participants.keys() {
            cx.send(*manager, Message::Abort(txn));
        }
        Some(open)
    }
}

/// Computes an operation's result and writes from the balances that were read.
fn evaluate_operation(
    operation: &AuditedBankOp,
    balances: &VecMap<u32, Balance>,
) -> (AuditedBankAnswer, Vec<(u32, Balance)>) {
    let AuditedBankOp::Transfer { number, from, to, amount } = *operation else {
        return (AuditedBankAnswer::Balances(balances.values().copied().collect()), Vec::new());
    };
    let (source, destination) = (balances[&from], balances[&to]);
    if source.amount < amount {
        return (AuditedBankAnswer::Refused { from: source }, Vec::new());
    }
    let by = Some(number);
    let debited = Balance { amount: source.amount - amount, by };
    let credited = Balance { amount: destination.amount + amount, by };
    (
        AuditedBankAnswer::Moved { from: source, to: destination },
        vec![(from, debited), (to, credited)],
    )
}
