//! What a node keeps on disk: its term, its vote, its log (§3.8), and the snapshot before it (§5).
//!
//! The invariant: memory and disk agree. What is on disk is durable after [`Storage::flush`], or
//! when [`Storage::durable`] says so, and nothing that depends on it may be sent before. The log
//! drops entries only once a snapshot that holds them is durable.

use super::config::{Applied, Bug, Config, LogWrites};
use super::log::{Command, Entry, Index, Log, Position, Term};
use super::machine::Machine;
use super::membership::Configuration;
use super::service::Service;
use super::snapshot::Snapshot;
use super::store::Store;
use serde::de::DeserializeOwned;
use squall::prelude::*;
use std::borrow::Borrow;
use std::fmt::Display;
use std::rc::Rc;

/// The file of the log.
const LOG: &str = "log";
/// The file of the snapshot.
const SNAPSHOT: &str = "snapshot";
/// The file of term and vote.
const VOTE: &str = "vote";
/// The file of the applied state.
const STATE: &str = "state";

/// Term and vote: what no restart may forget.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct HardState {
    term: Term,
    vote: Option<NodeId>,
}

/// What the file of the log consists of.
#[derive(Serialize, Deserialize)]
enum Record<O> {
    /// The log begins behind this entry: the first record of a compacted log, and no other.
    Base(Position),
    /// The next entry.
    Entry(Entry<O>),
}

/// Term, vote, snapshot and log, in memory and on disk.
#[derive(Debug)]
pub(super) struct Storage<S: Service = Store> {
    hard: HardState,
    snapshot: Rc<Snapshot<S>>,
    log: Log<S::Operation>,
    configuration: Configuration,
    /// Whether term or vote were written and not flushed.
    hard_dirty: bool,
    /// Whether the log was written and not flushed.
    log_dirty: bool,
    /// The last entry that is durable with all before it.
    durable: Index,
    /// The write of the log that is in progress.
    writing: Option<Writing>,
    log_writes: LogWrites,
    /// How many entries before the snapshot stay in the log.
    keep_entries: u64,
    /// Whether a snapshot leaves the log alone until `keep_entries` entries can be dropped at once.
    pub(super) drops_in_batches: bool,
    applied: Applied,
    bug: Bug,
    /// Whether the server has lost its disk, and with it what it had voted for and acknowledged.
    disk_lost: bool,
}

/// A write of the log that is in progress.
#[derive(Clone, Copy, Debug)]
struct Writing {
    ticket: Ticket,
    /// The last entry that it makes durable.
    last: Index,
    since: LocalTime,
}

impl<S: Service> Storage<S> {
    /// Nothing, before the disk is read.
    pub(super) fn new(config: &Config, founders: Vec<NodeId>) -> Storage<S> {
        let configuration = Configuration::new(founders.clone());
        let snapshot = Snapshot { members: founders, ..Snapshot::default() };
        Storage {
            hard: HardState::default(),
            snapshot: Rc::new(snapshot),
            log: Log::default(),
            configuration,
            hard_dirty: false,
            log_dirty: false,
            durable: Index::ZERO,
            writing: None,
            log_writes: config.log_writes,
            keep_entries: config.keep_entries,
            drops_in_batches: false,
            applied: config.applied,
            bug: config.bug,
            disk_lost: false,
        }
    }

    /// The storage of a server that boots.
    pub(super) fn of(self, boot: &Boot) -> Storage<S> {
        Storage { disk_lost: boot.disk_lost, ..self }
    }

    /// Reads what the disk has. A log that survived a crash may be ahead of the term beside it:
    /// the node has heard of that term, and has not voted in it. It may be behind the snapshot
    /// beside it as well, if the crash came before it gave up what that holds.
    ///
    /// A server whose disk was lost ends its process: it may have promised what it does not know.
    pub(super) fn load(&mut self, cx: &mut Context<'_, impl Node>) {
        if self.disk_lost && self.bug != Bug::RejoinsWithEmptyDisk {
            cx.halt("it has lost its disk: another server has to take its place");
        }
        if let Some(snapshot) = cx.disk().log(SNAPSHOT).read().pop() {
            self.snapshot = Rc::new(snapshot);
        }
        self.log = log_of(cx.disk().log(LOG).read());
        if self.drop_beginning() {
            self.rewrite(cx);
            self.sync(cx);
        }
        self.durable = self.log.last().index;
        self.configuration = Configuration::new(self.snapshot.members.clone());
        let mut index = self.log.base().index;
        for entry in self.log.from(Index::ZERO, u64::MAX) {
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
        self.hard = cx.disk().slot(VOTE).read().unwrap_or_default();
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

    /// Who is in the cluster by the log.
    pub(super) fn configuration(&self) -> &Configuration {
        &self.configuration
    }

    pub(super) fn snapshot(&self) -> &Rc<Snapshot<S>> {
        &self.snapshot
    }

    /// The last entry that is durable with all before it.
    pub(super) fn durable(&self) -> Index {
        self.durable
    }

    /// Whether a write of the log is in progress.
    pub(super) fn is_writing(&self) -> bool {
        self.writing.is_some()
    }

    /// Since when it is.
    pub(super) fn writing_since(&self) -> Option<LocalTime> {
        self.writing.map(|writing| writing.since)
    }

    /// Enters a later term, with a vote in it or none yet.
    pub(super) fn enter(
        &mut self,
        cx: &mut Context<'_, impl Node>,
        term: Term,
        vote: Option<NodeId>,
    ) {
        assert!(term > self.hard.term, "a term is entered once");
        self.set(cx, HardState { term, vote });
    }

    /// Votes in the present term.
    pub(super) fn cast(&mut self, cx: &mut Context<'_, impl Node>, vote: NodeId) {
        if self.hard.vote != Some(vote) {
            self.set(cx, HardState { vote: Some(vote), ..self.hard });
        }
    }

    fn set(&mut self, cx: &mut Context<'_, impl Node>, hard: HardState) {
        self.hard = hard;
        if self.bug == Bug::VoteNotPersisted {
            return;
        }
        cx.disk().slot(VOTE).write(&hard);
        self.hard_dirty = true;
    }

    /// Adds an entry at the end of the log.
    pub(super) fn append(&mut self, cx: &mut Context<'_, impl Node>, entry: Entry<S::Operation>) {
        cx.disk().log(LOG).append(&Record::Entry(entry.clone()));
        if let Command::Change(change) = entry.command {
            self.configuration.push(self.log.last().index.next(), change);
        }
        self.log.push(entry);
        self.log_dirty = true;
    }

    /// Removes all entries from `first` on.
    pub(super) fn cut(&mut self, cx: &mut Context<'_, impl Node>, first: Index) {
        let base = self.log.base().index;
        let entries = first.previous().count() - base.count();
        let records = entries + u64::from(base > Index::ZERO);
        cx.disk().log::<Record<S::Operation>>(LOG).truncate(records);
        self.log.cut(first);
        self.configuration.cut(first);
        self.log_dirty = true;
        self.durable = self.durable.min(first.previous());
        if let Some(writing) = &mut self.writing {
            writing.last = first.previous().min(writing.last);
        }
    }

    /// Makes a snapshot durable, drops what it replaces from the log, and blocks until both are
    /// done.
    pub(super) fn compact(&mut self, cx: &mut Context<'_, impl Node>, snapshot: Rc<Snapshot<S>>) {
        self.save(cx, snapshot);
        let dropped = self.drop_beginning();
        self.configuration.compact(self.snapshot.last.index, &self.snapshot.members);
        self.configuration.cut(self.log.last().index.next());
        if dropped {
            self.rewrite(cx);
            self.sync(cx);
        }
    }

    /// Drops from the log in memory what the snapshot holds, but for the last `keep_entries`; or
    /// everything, if the log lacks the snapshot's last entry. Returns whether that was anything.
    fn drop_beginning(&mut self) -> bool {
        let (last, base) = (self.snapshot.last, self.log.base());
        let mut to = last;
        if self.log.term(last.index) == Some(last.term) {
            let first_kept = last.index.count().saturating_sub(self.keep_entries);
            // Dropping rewrites all that is kept, so small drops cost far more than the appends.
            if self.drops_in_batches && first_kept < base.index.count() + self.keep_entries {
                return false;
            }
            to = self.log.position(base.index.max(Index::ZERO + first_kept));
        }
        if to != base {
            self.log.compact(to);
        }
        to != base
    }

    /// Makes a snapshot durable, and leaves the log as it is.
    pub(super) fn save(&mut self, cx: &mut Context<'_, impl Node>, snapshot: Rc<Snapshot<S>>) {
        replace::<Snapshot<S>>(cx, (SNAPSHOT, "snapshot.new"), [&*snapshot]);
        self.sync(cx);
        self.snapshot = snapshot;
    }

    /// Keeps the applied state, in one write with its index. It need not be durable: the log can
    /// do it again.
    pub(super) fn keep(
        &mut self,
        cx: &mut Context<'_, impl Node>,
        applied: Index,
        machine: &Machine<S>,
    ) {
        match self.applied {
            Applied::Memory => (),
            Applied::Durable if self.bug == Bug::ConsistentIndexNotAtomic => {
                cx.disk().slot("applied").write(&applied);
                cx.disk().slot(STATE).write(machine);
            }
            Applied::Durable => cx.disk().slot(STATE).write(&(applied, machine)),
        }
    }

    /// The applied state that the disk has kept.
    pub(super) fn kept(&self, cx: &mut Context<'_, impl Node>) -> Option<(Index, Machine<S>)> {
        match self.applied {
            Applied::Memory => None,
            Applied::Durable if self.bug == Bug::ConsistentIndexNotAtomic => {
                Some((cx.disk().slot("applied").read()?, cx.disk().slot(STATE).read()?))
            }
            Applied::Durable => cx.disk().slot(STATE).read(),
        }
    }

    /// Writes the whole log anew.
    fn rewrite(&mut self, cx: &mut Context<'_, impl Node>) {
        let base = self.log.base();
        let entries = self.log.from(Index::ZERO, u64::MAX).iter();
        let records = entries.map(|entry| Record::Entry(entry.clone()));
        let records = std::iter::once(Record::Base(base)).chain(records);
        replace::<Record<S::Operation>>(cx, (LOG, "log.new"), records);
        self.log_dirty = true;
    }

    /// Makes everything durable, and blocks until it is; or only begins to, if nothing but the log
    /// has changed and its writes are not waited for.
    #[inline]
    pub(super) fn flush(&mut self, cx: &mut Context<'_, impl Node>) {
        let waits = self.log_dirty && self.log_writes == LogWrites::Blocking;
        if self.hard_dirty || waits {
            self.sync(cx);
        } else if self.log_dirty && self.writing.is_none() {
            self.begin_sync(cx);
        }
    }

    #[inline(never)]
    fn begin_sync(&mut self, cx: &mut Context<'_, impl Node>) {
        let (ticket, last) = (cx.disk().begin_sync(), self.log.last().index);
        self.writing = Some(Writing { ticket, last, since: cx.now() });
        self.log_dirty = false;
    }

    #[inline(never)]
    fn sync(&mut self, cx: &mut Context<'_, impl Node>) {
        cx.disk().sync();
        (self.hard_dirty, self.log_dirty) = (false, false);
        self.durable = self.log.last().index;
    }

    /// A write of the log is complete. One that failed may have lost anything, so the process ends
    /// and starts again from what is durable, as etcd does (`Fatal` in its write-ahead log).
    pub(super) fn written(
        &mut self,
        cx: &mut Context<'_, impl Node>,
        ticket: Ticket,
        result: Result<(), DiskError>,
    ) {
        let Some(writing) = self.writing.take_if(|writing| writing.ticket == ticket) else {
            return;
        };
        match result {
            Ok(()) => self.durable = self.durable.max(writing.last),
            Err(error) => cx.halt(error.words()),
        }
    }
}

/// Writes values into a new file, and once they are durable gives it the name of the old one, so
/// that a crash leaves the one or the other. The renaming is durable after the next sync.
fn replace<T: Serialize + DeserializeOwned>(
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

fn log_of<O: Display>(records: Vec<Record<O>>) -> Log<O> {
    let (mut base, mut entries) = (Position::default(), Vec::new());
    for record in records {
        match record {
            Record::Base(position) => base = position,
            Record::Entry(entry) => entries.push(entry),
        }
    }
    Log::of(base, entries)
}

/// What survives any crash of a disk: the log behind the snapshot.
pub(super) fn durable_log(disk: &Disk) -> Log {
    let mut log = log_of(disk.durable_log(LOG));
    if let Some(snapshot) = disk.durable_log::<Snapshot>(SNAPSHOT).pop() {
        log.compact(snapshot.last);
    }
    log
}
