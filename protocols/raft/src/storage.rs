//! A server's persistent state: term, vote, log (§3.8) and snapshot (§5).
//!
//! Every change is made both in memory and on disk. A change is durable after [`Storage::flush`],
//! or once [`Storage::durable_index`] covers it; messages that depend on it must wait until then.
//! The log is compacted only after the snapshot is durable.

use super::config::{Applied, Bug, Config, LogWrites};
use super::log::{Command, Entry, Index, Log, Position, Term};
use super::membership::Configuration;
use super::service::Service;
use super::snapshot::Snapshot;
use super::state_machine::StateMachine;
use super::store::Store;
use serde::de::DeserializeOwned;
use squall::prelude::*;
use std::borrow::Borrow;
use std::fmt::Display;
use std::rc::Rc;

const LOG_FILE: &str = "log";
const SNAPSHOT_FILE: &str = "snapshot";
/// The file that stores the term and vote.
const VOTE_FILE: &str = "vote";
/// The file that stores the applied state.
const STATE_FILE: &str = "state";

/// The term and vote, which must survive a restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct HardState {
    term: Term,
    vote: Option<NodeId>,
}

/// A record in the log file.
#[derive(Serialize, Deserialize)]
enum Record<O> {
    /// The position of the last compacted entry. Appears only as the first record of the file.
    Base(Position),
    /// A log entry.
    Entry(Entry<O>),
}

/// The term, vote, snapshot and log, stored on disk and cached in memory.
#[derive(Debug)]
pub(super) struct Storage<S: Service = Store> {
    hard: HardState,
    snapshot: Rc<Snapshot<S>>,
    log: Log<S::Operation>,
    configuration: Configuration,
    /// Whether the term or vote has unflushed changes.
    hard_dirty: bool,
    /// Whether the log has unflushed changes.
    log_dirty: bool,
    /// The index up to which the log is durable.
    durable: Index,
    /// The log sync in progress, if any.
    pending_sync: Option<PendingSync>,
    log_writes: LogWrites,
    /// The number of entries to retain before the snapshot.
    keep_entries: u64,
    /// Whether compaction is deferred until `keep_entries` entries can be dropped at a time.
    pub(super) batched_compaction: bool,
    applied: Applied,
    bug: Bug,
    /// Whether the server has lost its disk, including its vote and acknowledged entries.
    disk_lost: bool,
}

/// A log sync in progress.
#[derive(Clone, Copy, Debug)]
struct PendingSync {
    ticket: Ticket,
    /// The last index that the sync makes durable.
    last: Index,
    since: LocalTime,
}

impl<S: Service> Storage<S> {
    /// Creates empty storage. Call `load` to read the disk.
    pub(super) fn new(config: &Config, initial_members: Vec<NodeId>) -> Storage<S> {
        let configuration = Configuration::new(initial_members.clone());
        let snapshot = Snapshot { members: initial_members, ..Snapshot::default() };
        Storage {
            hard: HardState::default(),
            snapshot: Rc::new(snapshot),
            log: Log::default(),
            configuration,
            hard_dirty: false,
            log_dirty: false,
            durable: Index::ZERO,
            pending_sync: None,
            log_writes: config.log_writes,
            keep_entries: config.keep_entries,
            batched_compaction: false,
            applied: config.applied,
            bug: config.bug,
            disk_lost: false,
        }
    }

    /// Records whether the disk was lost before this boot.
    pub(super) fn with_boot(self, boot: &Boot) -> Storage<S> {
        Storage { disk_lost: boot.disk_lost, ..self }
    }

    /// Loads the state from disk. After a crash, the log may have a higher term than the hard
    /// state, in which case the server has not voted in that term. The log may also still contain
    /// entries that the snapshot covers.
    ///
    /// A server that lost its disk halts, because it may have forgotten votes and acknowledgements.
    pub(super) fn load(&mut self, cx: &mut Context<'_, impl Node>) {
        if self.disk_lost && self.bug != Bug::RejoinsWithEmptyDisk {
            cx.halt("it has lost its disk: another server has to take its place");
        }
        if let Some(snapshot) = cx.disk().log(SNAPSHOT_FILE).read().pop() {
            self.snapshot = Rc::new(snapshot);
        }
        self.log = log_from_records(cx.disk().log(LOG_FILE).read());
        if self.drop_log_prefix() {
            self.rewrite_log(cx);
            self.sync(cx);
        }
        self.durable = self.log.last().index;
        self.configuration = Configuration::new(self.snapshot.members.clone());
        let mut index = self.log.base().index;
        for entry in self.log.entries_from(Index::ZERO, u64::MAX) {
            index = index.next();
            if let Command::Change(change) = entry.command
                && index > self.snapshot.last.index
            {
                self.configuration.push(index, change);
            }
        }
        if self.bug == Bug::VoteNotPersisted {
            return;
        }
        self.hard = cx.disk().slot(VOTE_FILE).read().unwrap_or_default();
        let last = self.log.last().term;
        if last > self.hard.term {
            self.hard = HardState { term: last, vote: None };
        }
    }

    pub(super) fn term(&self) -> Term {
        self.hard.term
    }

    pub(super) fn vote(&self) -> Option<NodeId> {
        self.hard.vote
    }

    pub(super) fn log(&self) -> &Log<S::Operation> {
        &self.log
    }

    /// Returns the cluster membership according to the log.
    pub(super) fn configuration(&self) -> &Configuration {
        &self.configuration
    }

    pub(super) fn snapshot(&self) -> &Rc<Snapshot<S>> {
        &self.snapshot
    }

    /// Returns the index up to which the log is durable.
    pub(super) fn durable_index(&self) -> Index {
        self.durable
    }

    /// Returns true if a log sync is in progress.
    pub(super) fn is_writing(&self) -> bool {
        self.pending_sync.is_some()
    }

    /// Returns the start time of the log sync in progress.
    pub(super) fn write_started_at(&self) -> Option<LocalTime> {
        self.pending_sync.map(|pending_sync| pending_sync.since)
    }

    /// Advances to a higher term, optionally with a vote in that term.
    pub(super) fn enter_term(
        &mut self,
        cx: &mut Context<'_, impl Node>,
        term: Term,
        vote: Option<NodeId>,
    ) {
        assert!(term > self.hard.term, "a term is entered once");
        self.set_hard_state(cx, HardState { term, vote });
    }

    /// Records a vote in the current term.
    pub(super) fn cast_vote(&mut self, cx: &mut Context<'_, impl Node>, vote: NodeId) {
        if self.hard.vote != Some(vote) {
            self.set_hard_state(cx, HardState { vote: Some(vote), ..self.hard });
        }
    }

    fn set_hard_state(&mut self, cx: &mut Context<'_, impl Node>, hard: HardState) {
        self.hard = hard;
        if self.bug == Bug::VoteNotPersisted {
            return;
        }
        cx.disk().slot(VOTE_FILE).write(&hard);
        self.hard_dirty = true;
    }

    pub(super) fn append(&mut self, cx: &mut Context<'_, impl Node>, entry: Entry<S::Operation>) {
        cx.disk().log(LOG_FILE).append(&Record::Entry(entry.clone()));
        if let Command::Change(change) = entry.command {
            self.configuration.push(self.log.last().index.next(), change);
        }
        self.log.push(entry);
        self.log_dirty = true;
    }

    /// Removes the entry at `first` and all later entries.
    pub(super) fn truncate(&mut self, cx: &mut Context<'_, impl Node>, first: Index) {
        let base = self.log.base().index;
        let entries = first.previous().count() - base.count();
        let records = entries + u64::from(base > Index::ZERO);
        cx.disk().log::<Record<S::Operation>>(LOG_FILE).truncate(records);
        self.log.truncate(first);
        self.configuration.truncate(first);
        self.log_dirty = true;
        self.durable = self.durable.min(first.previous());
        if let Some(pending_sync) = &mut self.pending_sync {
            pending_sync.last = first.previous().min(pending_sync.last);
        }
    }

    /// Persists a snapshot and compacts the log. Blocks until both are durable.
    pub(super) fn compact(&mut self, cx: &mut Context<'_, impl Node>, snapshot: Rc<Snapshot<S>>) {
        self.save_snapshot(cx, snapshot);
        let dropped = self.drop_log_prefix();
        self.configuration.compact(self.snapshot.last.index, &self.snapshot.members);
        self.configuration.truncate(self.log.last().index.next());
        if dropped {
            self.rewrite_log(cx);
            self.sync(cx);
        }
    }

    /// Drops the in-memory entries that the snapshot covers, except for the last `keep_entries`.
    /// Drops all entries if the log lacks the snapshot's last entry. Returns true if the log
    /// changed.
    fn drop_log_prefix(&mut self) -> bool {
        let (last, base) = (self.snapshot.last, self.log.base());
        let mut to = last;
        if self.log.term(last.index) == Some(last.term) {
            let first_kept = last.index.count().saturating_sub(self.keep_entries);
            // Compaction rewrites all retained entries, so frequent small compactions cost far more
            // than the appends.
            if self.batched_compaction && first_kept < base.index.count() + self.keep_entries {
                return false;
            }
            to = self.log.position(base.index.max(Index::ZERO + first_kept));
        }
        if to != base {
            self.log.compact(to);
        }
        to != base
    }

    /// Persists a snapshot without compacting the log.
    pub(super) fn save_snapshot(
        &mut self,
        cx: &mut Context<'_, impl Node>,
        snapshot: Rc<Snapshot<S>>,
    ) {
        replace_file::<Snapshot<S>>(cx, (SNAPSHOT_FILE, "snapshot.new"), [&*snapshot]);
        self.sync(cx);
        self.snapshot = snapshot;
    }

    /// Writes the applied state atomically with its index. No sync is needed, because the log can
    /// be replayed.
    pub(super) fn save_applied_state(
        &mut self,
        cx: &mut Context<'_, impl Node>,
        applied: Index,
        machine: &StateMachine<S>,
    ) {
        match self.applied {
            Applied::Memory => (),
            Applied::Durable if self.bug == Bug::ConsistentIndexNotAtomic => {
                cx.disk().slot("applied").write(&applied);
                cx.disk().slot(STATE_FILE).write(machine);
            }
            Applied::Durable => cx.disk().slot(STATE_FILE).write(&(applied, machine)),
        }
    }

    /// Reads the applied state and its index from disk.
    pub(super) fn load_applied_state(
        &self,
        cx: &mut Context<'_, impl Node>,
    ) -> Option<(Index, StateMachine<S>)> {
        match self.applied {
            Applied::Memory => None,
            Applied::Durable if self.bug == Bug::ConsistentIndexNotAtomic => {
                Some((cx.disk().slot("applied").read()?, cx.disk().slot(STATE_FILE).read()?))
            }
            Applied::Durable => cx.disk().slot(STATE_FILE).read(),
        }
    }

    /// Rewrites the whole log file.
    fn rewrite_log(&mut self, cx: &mut Context<'_, impl Node>) {
        let base = self.log.base();
        let entries = self.log.entries_from(Index::ZERO, u64::MAX).iter();
        let records = entries.map(|entry| Record::Entry(entry.clone()));
        let records = std::iter::once(Record::Base(base)).chain(records);
        replace_file::<Record<S::Operation>>(cx, (LOG_FILE, "log.new"), records);
        self.log_dirty = true;
    }

    /// Syncs all changes to disk. Blocks, unless only the log has changed and log writes are
    /// asynchronous.
    #[inline]
    pub(super) fn flush(&mut self, cx: &mut Context<'_, impl Node>) {
        let must_block = self.log_dirty && self.log_writes == LogWrites::Blocking;
        if self.hard_dirty || must_block {
            self.sync(cx);
        } else if self.log_dirty && self.pending_sync.is_none() {
            self.begin_sync(cx);
        }
    }

    #[inline(never)]
    fn begin_sync(&mut self, cx: &mut Context<'_, impl Node>) {
        let (ticket, last) = (cx.disk().begin_sync(), self.log.last().index);
        self.pending_sync = Some(PendingSync { ticket, last, since: cx.now() });
        self.log_dirty = false;
    }

    #[inline(never)]
    fn sync(&mut self, cx: &mut Context<'_, impl Node>) {
        cx.disk().sync();
        (self.hard_dirty, self.log_dirty) = (false, false);
        self.durable = self.log.last().index;
    }

    /// Handles the completion of a log sync. A failed sync may have lost any data, so the process
    /// exits and recovers from the durable state, as etcd does (`Fatal` in its write-ahead log).
    pub(super) fn on_sync_done(
        &mut self,
        cx: &mut Context<'_, impl Node>,
        ticket: Ticket,
        result: Result<(), DiskError>,
    ) {
        let Some(pending_sync) =
            self.pending_sync.take_if(|pending_sync| pending_sync.ticket == ticket)
        else {
            return;
        };
        match result {
            Ok(()) => self.durable = self.durable.max(pending_sync.last),
            Err(error) => cx.halt(error.words()),
        }
    }
}

/// Replaces a file atomically by writing, syncing and renaming a temporary file. The rename is
/// durable after the next sync.
fn replace_file<T: Serialize + DeserializeOwned>(
    cx: &mut Context<'_, impl Node>,
    (file, new): (&'static str, &'static str),
    values: impl IntoIterator<Item: Borrow<T>>,
) {
    cx.disk().remove(new);
    for value in values {
        cx.disk().log(new).append(value.borrow());
    }
    cx.disk().sync();
    cx.disk().rename(new, file);
}

fn log_from_records<O: Display>(records: Vec<Record<O>>) -> Log<O> {
    let (mut base, mut entries) = (Position::default(), Vec::new());
    for record in records {
        match record {
            Record::Base(position) => base = position,
            Record::Entry(entry) => entries.push(entry),
        }
    }
    Log::new(base, entries)
}

/// Returns the durable log entries after the snapshot, which survive any crash.
pub(super) fn durable_log(disk: &Disk) -> Log {
    let mut log = log_from_records(disk.durable_log(LOG_FILE));
    if let Some(snapshot) = disk.durable_log::<Snapshot>(SNAPSHOT_FILE).pop() {
        log.compact(snapshot.last);
    }
    log
}
