//! A multi-version row store. Each row has Percolator's data, lock and write columns, and each
//! single-row change is atomic and durable.
//!
//! Invariant: a transaction either commits or rolls back at a key, never both, and the outcome is
//! persisted before it is reported.

use super::config::{Bug, Config};
use super::message::{Claim, Message, PrewriteResult, Timestamp, TransactionStatus};
use super::{Member, Timer};
use squall::engine::disk::Replay;
use squall::models::Key;
use squall::prelude::*;
use squall::sorted::VecMap;
use std::rc::Rc;

type Cx<'a> = Context<'a, Member>;

/// Name of the file that logs row changes.
const LOG: &str = "log";

/// A change to one row, as recorded in the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum RowChange {
    /// The row was locked. Includes the new value and the minimum commit timestamp for an async
    /// commit.
    Locked(Claim, Vec<u64>, Timestamp),
    /// A transaction committed. Contains its start and commit timestamps.
    Committed(Timestamp, Timestamp),
    /// The transaction with the given start timestamp was rolled back.
    RolledBack(Timestamp),
}

/// A summary of a change to a row, for views and monitors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RowStep {
    pub(super) key: Key,
    /// The start timestamp of the transaction.
    pub(super) start: Timestamp,
    pub(super) action: RowAction,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RowAction {
    Locked { is_primary: bool },
    Committed(Timestamp),
    RolledBack,
}

#[derive(Clone, Debug, PartialEq)]
struct Lock {
    claim: Claim,
    min_commit_ts: Timestamp,
    acquired_at: LocalTime,
}

impl Lock {
    fn is_expired(&self, now: LocalTime, ttl: Span) -> bool {
        now.since(self.acquired_at) >= ttl
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
struct Row {
    /// Values, keyed by the start timestamp of the transaction that wrote them.
    data: VecMap<Timestamp, Rc<[u64]>>,
    lock: Option<Lock>,
    /// Maps each commit timestamp to the transaction's start timestamp.
    writes: VecMap<Timestamp, Timestamp>,
    /// Maps the start timestamp of each finished transaction to its commit timestamp, or to `None`
    /// after a rollback.
    outcomes: VecMap<Timestamp, Option<Timestamp>>,
}

/// A store's durable state, rebuilt by replaying its log.
#[derive(Clone, Debug, Default, PartialEq)]
struct Table {
    /// Rows are copy-on-write, because the replay cache shares them.
    rows: VecMap<Key, Rc<Row>>,
    /// Start timestamp of each transaction that finished at a key of this store, in order, and
    /// whether it committed.
    outcomes: Vec<(Timestamp, bool)>,
}

/// A store, which holds a subset of the rows.
#[derive(Debug)]
pub struct Store {
    config: Config,
    table: Table,
    /// The highest read timestamp known since the last boot.
    max_read_ts: Timestamp,
    /// Whether the oracle has supplied an upper bound for reads that were served before the last
    /// boot.
    has_read_bound: bool,
    request_id: u64,
    /// The latest change since the last boot.
    pub(super) last_step: Option<RowStep>,
}

impl Store {
    pub(super) fn new(config: &Config, boot: &Boot) -> Store {
        Store {
            config: config.clone(),
            table: Table::default(),
            max_read_ts: Timestamp::default(),
            has_read_bound: false,
            request_id: u64::from(boot.restarts),
            last_step: None,
        }
    }

    /// Returns the start timestamp of each transaction that finished at a key of this store, in
    /// order, and whether it committed.
    pub(super) fn transaction_outcomes(&self) -> &[(Timestamp, bool)] {
        &self.table.outcomes
    }

    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.table = cx.disk().log(LOG).replay(Table::default());
        // A recovered lock gets its full time to live again.
        for row in self.table.rows.values_mut().filter(|row| row.lock.is_some()) {
            if let Some(lock) = &mut Rc::make_mut(row).lock {
                lock.acquired_at = cx.now();
            }
        }
        self.request_read_bound(cx);
    }

    /// Requests a fresh timestamp from the oracle as an upper bound for reads that were served
    /// before the last boot.
    pub(super) fn request_read_bound(&mut self, cx: &mut Cx<'_>) {
        if !self.has_read_bound {
            cx.send(cx.members("oracle")[0], Message::Time(self.request_id));
            cx.set_timer(Timer::LearnTime, self.config.retry);
        }
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Timed(request_id, now) if request_id == self.request_id => {
                (self.max_read_ts, self.has_read_bound) = (self.max_read_ts.max(now), true);
                cx.cancel_timer(Timer::LearnTime);
            }
            Message::Get(key, at) => self.handle_get(cx, from, key, at),
            Message::Prewrite(key, claim, contents) => {
                self.handle_prewrite(cx, from, key, claim, contents)
            }
            Message::Commit(key, start, commit) => {
                self.handle_commit(cx, from, key, (start, commit))
            }
            Message::Rollback(key, start) => self.roll_back(cx, key, start),
            Message::Check(key, start, expired) => {
                let status = self.check_transaction_status(cx, key, start, expired);
                cx.send(from, Message::Checked(key, start, status));
            }
            Message::Ask(_)
            | Message::Tell(_)
            | Message::Time(_)
            | Message::Timed(..)
            | Message::Got(..)
            | Message::Blocked(..)
            | Message::Prewritten(..)
            | Message::Committed(..)
            | Message::Checked(..) => {}
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        let locks = self.table.rows.values().filter(|row| row.lock.is_some()).count();
        view.field("locks", locks);
        view.field("writes", self.table.rows.values().map(|row| row.writes.len()).sum::<usize>());
        view.field("max-read", self.max_read_ts);
        let Some(RowStep { key, start, action }) = self.last_step else {
            return view.field("last", "none");
        };
        match action {
            RowAction::Locked { .. } => view.field("last", format_args!("{start} locked {key}")),
            RowAction::Committed(at) => {
                view.field("last", format_args!("{start} committed {key} at {at}"));
            }
            RowAction::RolledBack => view.field("last", format_args!("{start} rolled back {key}")),
        }
    }

    /// Responds with the latest value committed at or before `at`, unless the row is locked by a
    /// transaction that could still commit by then.
    fn handle_get(&mut self, cx: &mut Cx<'_>, from: NodeId, key: Key, at: Timestamp) {
        if self.config.bug != Bug::AsyncCommitIgnoresReads {
            self.max_read_ts = self.max_read_ts.max(at);
        }
        let row = self.table.rows.entry(key).or_default();
        if let Some(lock) = &row.lock
            && lock.claim.start <= at
            && !(lock.claim.asynchronous && lock.min_commit_ts > at)
        {
            let expired = lock.is_expired(cx.now(), self.config.lock_ttl);
            return cx.send(from, Message::Blocked(key, at, lock.claim.clone(), expired));
        }
        let write = row.writes.range(..=at).next_back();
        let contents = write.and_then(|(_, start)| row.data.get(start)).map(|list| list.to_vec());
        cx.send(from, Message::Got(key, at, contents.unwrap_or_default()));
    }

    /// Locks a row, unless another transaction holds its lock or has written it since this
    /// transaction started.
    fn handle_prewrite(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        key: Key,
        claim: Claim,
        contents: Vec<u64>,
    ) {
        let start = claim.start;
        let row = self.table.rows.entry(key).or_default();
        let newer = row.writes.last_key_value().is_some_and(|(commit, _)| *commit > start);
        let result = match (row.outcomes.get(&start), &row.lock) {
            (Some(Some(commit)), _) => PrewriteResult::Committed(*commit),
            (Some(None), _) => PrewriteResult::Conflict,
            (None, Some(lock)) if lock.claim.start == start => {
                PrewriteResult::Locked(lock.min_commit_ts)
            }
            // Never wait for a younger transaction. This prevents deadlock, as in TiKV's client.
            (None, Some(lock)) if lock.claim.start > start => PrewriteResult::Conflict,
            (None, Some(lock)) => {
                let expired = lock.is_expired(cx.now(), self.config.lock_ttl);
                return cx.send(from, Message::Blocked(key, start, lock.claim.clone(), expired));
            }
            (None, None) if newer => PrewriteResult::Conflict,
            // Reads from before the boot are still unknown, so drop the request. The worker will
            // retry.
            (None, None) if claim.asynchronous && !self.has_read_bound => return,
            (None, None) => {
                let lower_bound = match self.config.bug {
                    Bug::AsyncCommitIgnoresReads => start,
                    Bug::None | Bug::NoPrimaryCheck => self.max_read_ts.max(start),
                };
                self.persist_change(
                    cx,
                    key,
                    RowChange::Locked(claim, contents, lower_bound.next()),
                );
                PrewriteResult::Locked(lower_bound.next())
            }
        };
        cx.send(from, Message::Prewritten(key, start, result));
    }

    fn handle_commit(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        key: Key,
        (start, commit): (Timestamp, Timestamp),
    ) {
        let row = self.table.rows.entry(key).or_default();
        let held = row.lock.as_ref().is_some_and(|lock| lock.claim.start == start);
        let unchecked = self.config.bug == Bug::NoPrimaryCheck && row.data.contains_key(&start);
        let committed = match row.outcomes.get(&start) {
            Some(Some(_)) => true,
            Some(None) if !unchecked => false,
            None if !held => false,
            Some(None) | None => {
                self.persist_change(cx, key, RowChange::Committed(start, commit));
                true
            }
        };
        cx.send(from, Message::Committed(key, start, committed));
    }

    /// Rolls back a transaction at `key` unless it has already finished there, even if its prewrite
    /// has not arrived yet.
    fn roll_back(&mut self, cx: &mut Cx<'_>, key: Key, start: Timestamp) {
        if !self.table.rows.entry(key).or_default().outcomes.contains_key(&start) {
            self.persist_change(cx, key, RowChange::RolledBack(start));
        }
    }

    /// Returns a transaction's status at `key`. Rolls the transaction back if its lock has expired,
    /// or if the lock is missing and the caller found another of its locks `expired`. An existing
    /// async-commit lock is never rolled back here, because the outcome depends on all locks.
    fn check_transaction_status(
        &mut self,
        cx: &mut Cx<'_>,
        key: Key,
        start: Timestamp,
        expired: bool,
    ) -> TransactionStatus {
        let row = self.table.rows.entry(key).or_default();
        match (row.outcomes.get(&start), &row.lock) {
            (Some(Some(commit)), _) => return TransactionStatus::Committed(*commit),
            (Some(None), _) => return TransactionStatus::RolledBack,
            (None, Some(lock)) if lock.claim.start == start => {
                let is_live = !lock.is_expired(cx.now(), self.config.lock_ttl);
                if is_live && lock.claim.primary == key {
                    return TransactionStatus::Alive;
                }
                if lock.claim.asynchronous {
                    return TransactionStatus::Held(lock.min_commit_ts, lock.claim.others.clone());
                }
            }
            // The transaction's prewrite may still be in flight.
            (None, Some(_) | None) if !expired => return TransactionStatus::Alive,
            (None, Some(_) | None) => {}
        }
        cx.mark("rolled-back");
        self.roll_back(cx, key, start);
        TransactionStatus::RolledBack
    }

    /// Persists a row change and applies it in memory.
    fn persist_change(&mut self, cx: &mut Cx<'_>, key: Key, change: RowChange) {
        cx.disk().log(LOG).append(&(key, change.clone()));
        cx.disk().sync();
        let (start, action) = match &change {
            RowChange::Locked(claim, ..) => {
                (claim.start, RowAction::Locked { is_primary: claim.primary == key })
            }
            RowChange::Committed(start, commit) => (*start, RowAction::Committed(*commit)),
            RowChange::RolledBack(start) => (*start, RowAction::RolledBack),
        };
        self.last_step = Some(RowStep { key, start, action });
        self.table.apply_change(key, change, cx.now());
    }
}

impl Replay for Table {
    type Record = (Key, RowChange);

    fn apply(&mut self, (key, change): (Key, RowChange)) {
        self.apply_change(key, change, LocalTime::default());
    }
}

impl Table {
    fn apply_change(&mut self, key: Key, change: RowChange, now: LocalTime) {
        let row = Rc::make_mut(self.rows.entry(key).or_default());
        let (start, commit) = match change {
            RowChange::Locked(claim, contents, min_commit_ts) => {
                row.data.insert(claim.start, contents.into());
                row.lock = Some(Lock { claim, min_commit_ts, acquired_at: now });
                return;
            }
            RowChange::Committed(start, commit) => {
                row.writes.insert(commit, start);
                (start, Some(commit))
            }
            RowChange::RolledBack(start) => (start, None),
        };
        row.lock.take_if(|lock| lock.claim.start == start);
        row.outcomes.insert(start, commit);
        self.outcomes.push((start, commit.is_some()));
    }
}
