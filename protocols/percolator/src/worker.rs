//! The worker, which runs client transactions against the stores.
//!
//! Invariant: a commit is reported to the client only after it has become irreversible.

use super::config::{CommitMode, Config};
use super::message::{Claim, Message, PrewriteResult, Timestamp};
use super::resolution::LockResolver;
use super::{Member, Timer, store_for_key};
use squall::models::{Key, List, ListAppend, TransactAnswer, TransactStep};
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use squall_shared::requests::{RequestStatus, Requests};

type Cx<'a> = Context<'a, Member>;

/// The current phase of a transaction.
#[derive(Debug)]
enum TransactionPhase {
    /// Waiting for a start timestamp. Contains the id of the oracle request.
    Starting(u64),
    /// Waiting for the reads of the given keys.
    Reading(VecSet<Key>),
    /// Waiting for the prewrites of the given keys. Also contains the minimum commit timestamp so
    /// far.
    Locking(VecSet<Key>, Timestamp),
    /// Waiting for a commit timestamp. Contains the id of the oracle request.
    Stamping(u64),
    /// Waiting for the primary key to commit at the given timestamp.
    Committing(Timestamp),
}

/// A transaction in progress.
#[derive(Debug)]
struct Transaction {
    client: NodeId,
    request: Request<ListAppend>,
    attempt: u32,
    started_at: LocalTime,
    start: Timestamp,
    reads: VecMap<Key, Vec<u64>>,
    writes: VecMap<Key, Vec<u64>>,
    phase: TransactionPhase,
}

/// A worker, which runs transactions for clients.
#[derive(Debug)]
pub struct Worker {
    config: Config,
    requests: Requests<TransactAnswer<List>>,
    transactions: VecMap<u64, Transaction>,
    /// Maps each start timestamp to its transaction id.
    ids_by_start: VecMap<Timestamp, u64>,
    resolver: LockResolver,
    /// The last id assigned to a transaction or oracle request. Ids are unique across restarts.
    last_id: u64,
}

impl Worker {
    pub(super) fn new(config: &Config, boot: &Boot) -> Worker {
        Worker {
            config: config.clone(),
            requests: Requests::new(boot),
            transactions: VecMap::new(),
            ids_by_start: VecMap::new(),
            resolver: LockResolver::default(),
            last_id: u64::from(boot.restarts) << 32,
        }
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Ask(request) => match self.requests.receive(&request) {
                RequestStatus::New => self.begin_transaction(cx, from, request, 1),
                RequestStatus::Known => {}
                RequestStatus::Answered(reply) => cx.send(from, Message::Tell(reply)),
            },
            Message::Timed(request_id, now) => self.on_timestamp(cx, request_id, now),
            Message::Got(key, start, contents) => self.on_get_response(cx, start, key, contents),
            Message::Blocked(key, start, claim, expired) => {
                if self.find_transaction(start).is_some() {
                    self.resolver.resolve_lock(cx, key, &claim, expired);
                }
            }
            Message::Prewritten(key, start, result) => {
                self.on_prewrite_response(cx, start, key, result)
            }
            Message::Committed(_, start, committed) => {
                self.on_commit_response(cx, start, committed)
            }
            Message::Checked(key, start, status) => {
                if self.resolver.on_status_response(cx, start, key, status) {
                    cx.mark("lock-resolved");
                    self.retry_blocked_transactions(cx);
                }
            }
            Message::Tell(_)
            | Message::Time(_)
            | Message::Get(..)
            | Message::Prewrite(..)
            | Message::Commit(..)
            | Message::Rollback(..)
            | Message::Check(..) => {}
        }
    }

    /// Resends a transaction's outstanding requests, or gives up if the transaction has timed out.
    pub(super) fn on_retry_timeout(&mut self, cx: &mut Cx<'_>, txn_id: u64) {
        let Some(txn) = self.transactions.get_mut(&txn_id) else { return };
        if cx.now().since(txn.started_at) < self.config.patience {
            // Use a new request id, so that a delayed response to an earlier timestamp request is
            // ignored.
            if let TransactionPhase::Starting(request_id) | TransactionPhase::Stamping(request_id) =
                &mut txn.phase
            {
                self.last_id += 1;
                *request_id = self.last_id;
            }
            return self.send_phase_requests(cx, txn_id);
        }
        let txn = self.remove_transaction(cx, txn_id);
        let reply = match txn.phase {
            TransactionPhase::Starting(_) | TransactionPhase::Reading(_) => {
                self.requests.failure_reply(&txn.request)
            }
            TransactionPhase::Locking(..)
            | TransactionPhase::Stamping(_)
            | TransactionPhase::Committing(_) => txn.request.unknown(),
        };
        self.reply(cx, txn.client, reply);
    }

    pub(super) fn view(&self, view: &mut View) {
        view.role(if self.transactions.is_empty() { "idle" } else { "working" });
        view.field("transactions", self.transactions.len());
    }

    fn find_transaction(&mut self, start: Timestamp) -> Option<(u64, &mut Transaction)> {
        let txn_id = *self.ids_by_start.get(&start)?;
        Some((txn_id, self.transactions.get_mut(&txn_id)?))
    }

    fn begin_transaction(
        &mut self,
        cx: &mut Cx<'_>,
        client: NodeId,
        request: Request<ListAppend>,
        attempt: u32,
    ) {
        self.last_id += 2;
        let (txn_id, phase) = (self.last_id - 1, TransactionPhase::Starting(self.last_id));
        let txn = Transaction {
            client,
            request,
            attempt,
            started_at: cx.now(),
            start: Timestamp::default(),
            reads: VecMap::new(),
            writes: VecMap::new(),
            phase,
        };
        self.transactions.insert(txn_id, txn);
        self.send_phase_requests(cx, txn_id);
    }

    /// Sends the outstanding requests of a transaction's current phase.
    fn send_phase_requests(&self, cx: &mut Cx<'_>, txn_id: u64) {
        let txn = &self.transactions[&txn_id];
        let start = txn.start;
        match &txn.phase {
            TransactionPhase::Starting(request_id) | TransactionPhase::Stamping(request_id) => {
                cx.send(cx.members("oracle")[0], Message::Time(*request_id));
            }
            TransactionPhase::Reading(keys) => {
                for key in keys {
                    cx.send(store_for_key(cx, *key), Message::Get(*key, start));
                }
            }
            TransactionPhase::Locking(keys, _) => {
                for key in keys {
                    let claim = txn.lock_claim(*key, self.config.commit);
                    let contents = txn.writes[key].clone();
                    cx.send(store_for_key(cx, *key), Message::Prewrite(*key, claim, contents));
                }
            }
            TransactionPhase::Committing(commit) => {
                let primary = txn.primary_key();
                cx.send(store_for_key(cx, primary), Message::Commit(primary, start, *commit));
            }
        }
        cx.set_timer(Timer::Retry(txn_id), self.config.retry);
    }

    /// Resends the reads and prewrites of all transactions after a lock is resolved, since any of
    /// them may have been blocked.
    fn retry_blocked_transactions(&self, cx: &mut Cx<'_>) {
        let may_be_blocked = |txn: &&Transaction| {
            matches!(txn.phase, TransactionPhase::Reading(_) | TransactionPhase::Locking(..))
        };
        for (txn_id, _) in self.transactions.iter().filter(|(_, txn)| may_be_blocked(txn)) {
            self.send_phase_requests(cx, *txn_id);
        }
    }

    fn on_timestamp(&mut self, cx: &mut Cx<'_>, request_id: u64, now: Timestamp) {
        let is_requester = |txn: &Transaction| match txn.phase {
            TransactionPhase::Starting(pending_id) | TransactionPhase::Stamping(pending_id) => {
                pending_id == request_id
            }
            TransactionPhase::Reading(_)
            | TransactionPhase::Locking(..)
            | TransactionPhase::Committing(_) => false,
        };
        let Some((txn_id, txn)) = self.transactions.iter_mut().find(|(_, txn)| is_requester(txn))
        else {
            return;
        };
        let txn_id = *txn_id;
        if matches!(txn.phase, TransactionPhase::Stamping(_)) {
            txn.phase = TransactionPhase::Committing(now);
        } else {
            txn.start = now;
            txn.phase =
                TransactionPhase::Reading(txn.request.operation().keys().into_iter().collect());
            self.ids_by_start.insert(now, txn_id);
        }
        self.send_phase_requests(cx, txn_id);
    }

    fn on_get_response(&mut self, cx: &mut Cx<'_>, start: Timestamp, key: Key, contents: Vec<u64>) {
        let Some((txn_id, txn)) = self.find_transaction(start) else { return };
        let TransactionPhase::Reading(remaining) = &mut txn.phase else { return };
        if !remaining.remove(&key) {
            return;
        }
        txn.reads.insert(key, contents);
        if !remaining.is_empty() {
            return;
        }
        txn.compute_writes();
        if txn.writes.is_empty() {
            return self.reply_success(cx, txn_id);
        }
        let keys = txn.writes.keys().copied().collect();
        txn.phase = TransactionPhase::Locking(keys, start.next());
        self.send_phase_requests(cx, txn_id);
    }

    fn on_prewrite_response(
        &mut self,
        cx: &mut Cx<'_>,
        start: Timestamp,
        key: Key,
        result: PrewriteResult,
    ) {
        let mode = self.config.commit;
        let Some((txn_id, txn)) = self.find_transaction(start) else { return };
        let TransactionPhase::Locking(remaining, min_commit_ts) = &mut txn.phase else { return };
        match result {
            PrewriteResult::Locked(earliest) => {
                *min_commit_ts = earliest.max(*min_commit_ts);
                remaining.remove(&key);
            }
            PrewriteResult::Committed(commit) => {
                let keys = txn.writes.keys().copied().collect();
                return self.finish_commit(cx, txn_id, (commit, keys));
            }
            PrewriteResult::Conflict => return self.retry_after_conflict(cx, txn_id),
        }
        if !remaining.is_empty() {
            return;
        }
        let commit = *min_commit_ts;
        match mode {
            CommitMode::Async => {
                let keys = txn.writes.keys().copied().collect();
                self.finish_commit(cx, txn_id, (commit, keys));
            }
            CommitMode::Primary => {
                self.last_id += 1;
                let request_id = self.last_id;
                if let Some((_, txn)) = self.find_transaction(start) {
                    txn.phase = TransactionPhase::Stamping(request_id);
                }
                self.send_phase_requests(cx, txn_id);
            }
        }
    }

    /// Handles the primary's commit response. The commit fails if another worker found the lock
    /// expired and rolled it back.
    fn on_commit_response(&mut self, cx: &mut Cx<'_>, start: Timestamp, committed: bool) {
        let Some((txn_id, txn)) = self.find_transaction(start) else { return };
        let TransactionPhase::Committing(commit) = txn.phase else { return };
        let secondaries = txn.writes.keys().copied().skip(1).collect();
        match committed {
            true => self.finish_commit(cx, txn_id, (commit, secondaries)),
            false => self.retry_after_conflict(cx, txn_id),
        }
    }

    /// Sends commit requests for `keys` and replies to the client of a committed transaction. If a
    /// request is lost, lock resolution commits that key later.
    fn finish_commit(
        &mut self,
        cx: &mut Cx<'_>,
        txn_id: u64,
        (commit, keys): (Timestamp, Vec<Key>),
    ) {
        let start = self.transactions[&txn_id].start;
        for key in keys {
            cx.send(store_for_key(cx, key), Message::Commit(key, start, commit));
        }
        cx.mark("committed");
        self.reply_success(cx, txn_id);
    }

    fn reply_success(&mut self, cx: &mut Cx<'_>, txn_id: u64) {
        let txn = self.remove_transaction(cx, txn_id);
        cx.sample("attempts", u64::from(txn.attempt));
        let reply = txn.request.reply(txn.read_results());
        self.reply(cx, txn.client, reply);
    }

    /// Rolls back a conflicting transaction and restarts it with a new start timestamp, up to the
    /// attempt limit.
    fn retry_after_conflict(&mut self, cx: &mut Cx<'_>, txn_id: u64) {
        let Transaction { client, request, attempt, start, writes, .. } =
            self.remove_transaction(cx, txn_id);
        cx.mark("conflict");
        for key in writes.keys() {
            cx.send(store_for_key(cx, *key), Message::Rollback(*key, start));
        }
        if attempt < self.config.attempts.get() {
            return self.begin_transaction(cx, client, request, attempt + 1);
        }
        let reply = self.requests.failure_reply(&request);
        self.reply(cx, client, reply);
    }

    fn remove_transaction(&mut self, cx: &mut Cx<'_>, txn_id: u64) -> Transaction {
        cx.cancel_timer(Timer::Retry(txn_id));
        let txn = self.transactions.remove(&txn_id).expect("a transaction ends once");
        self.ids_by_start.remove(&txn.start);
        txn
    }

    fn reply(&mut self, cx: &mut Cx<'_>, client: NodeId, reply: Reply<ListAppend>) {
        self.requests.cache_reply(&reply);
        cx.send(client, Message::Tell(reply));
    }
}

impl Transaction {
    /// Returns the primary key, which is the lowest written key.
    fn primary_key(&self) -> Key {
        *self.writes.first_key_value().expect("who commits writes").0
    }

    fn lock_claim(&self, key: Key, mode: CommitMode) -> Claim {
        let (primary, asynchronous) = (self.primary_key(), mode == CommitMode::Async);
        let others = match asynchronous && key == primary {
            true => self.writes.keys().copied().skip(1).collect(),
            false => Vec::new(),
        };
        Claim { start: self.start, primary, others, asynchronous }
    }

    /// Computes the new value of each written key by applying the appends to the values read.
    fn compute_writes(&mut self) {
        for step in &self.request.operation().0 {
            if let TransactStep::Write { key, value } = step {
                let read_value = || self.reads.get(key).cloned().unwrap_or_default();
                self.writes.entry(*key).or_insert_with(read_value).push(*value);
            }
        }
    }

    /// Returns the result of each read step, including the transaction's own earlier writes.
    fn read_results(&self) -> TransactAnswer<List> {
        let (mut values, mut found) = (self.reads.clone(), Vec::new());
        for step in &self.request.operation().0 {
            match step {
                TransactStep::Read { key } => {
                    found.push(values.get(key).cloned().unwrap_or_default())
                }
                TransactStep::Write { key, value } => values.entry(*key).or_default().push(*value),
            }
        }
        TransactAnswer { found }
    }
}
