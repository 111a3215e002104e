//! A server's persistent state: its replication configuration, and an append-only file or snapshot.
//!
//! A change of primary is durable before it takes effect, as with `CONFIG REWRITE`. The durability
//! of commands depends on `append_fsync`.

use super::config::{Config, Fsync, SavePoint};
use super::data::{Command, Data, History, KeyName, Position, ReplicationId, StoredValue};
use super::message::Epoch;
use super::server::Cx;
use squall::prelude::*;
use std::collections::VecDeque;

const AOF_FILE: &str = "appendonly.aof";
const SNAPSHOT_FILE: &str = "dump.rdb";
const CONFIG_FILE: &str = "redis.conf";

/// The replication settings that Sentinel writes to a server's configuration file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ReplicationConfig {
    pub(super) primary: Option<NodeId>,
    pub(super) epoch: Epoch,
}

/// A record in the append-only file. The positions are stored only for monitors; Redis omits them.
#[derive(Clone, Debug, Serialize, Deserialize)]
enum Record {
    /// A complete data set, which replaces all earlier records.
    Base(Vec<(KeyName, StoredValue)>, Position),
    /// A command to apply.
    Command(Command, Position),
}

#[derive(Debug)]
pub(super) struct AppendOnlyFile {
    enabled: bool,
    fsync: Fsync,
    /// Whether the file has unsynced changes.
    dirty: bool,
    /// The sync in progress, if any.
    syncing: Option<Ticket>,
    /// Whether the last sync failed.
    sync_failed: bool,
    /// Commands that a primary has executed but could not write to disk yet.
    unwritten: VecDeque<Record>,
}

impl AppendOnlyFile {
    pub(super) fn new(config: &Config) -> AppendOnlyFile {
        let (enabled, fsync) = (config.append_only, config.append_fsync);
        let (dirty, syncing, sync_failed) = (false, None, false);
        AppendOnlyFile { enabled, fsync, dirty, syncing, sync_failed, unwritten: VecDeque::new() }
    }

    /// Replays the append-only file and returns its data as the start of a new history.
    pub(super) fn load(&self, cx: &mut Cx<'_>, id: ReplicationId) -> History {
        let mut loaded = History::new(id, Data::new(), None);
        if !self.enabled {
            return loaded;
        }
        for record in cx.disk().log::<Record>(AOF_FILE).read() {
            let position = match record {
                Record::Base(data, position) => {
                    loaded = History::new(id, data.into_iter().collect(), None);
                    position
                }
                Record::Command(command, position) => {
                    loaded.apply(command);
                    position
                }
            };
            loaded.parent = Some(position);
        }
        loaded.offset = loaded.parent.map_or(loaded.offset, |parent| parent.offset);
        loaded
    }

    /// Appends an executed command. A write error terminates the process, except on a primary
    /// without `append_fsync = "always"`, which retries later.
    pub(super) fn append(
        &mut self,
        cx: &mut Cx<'_>,
        command: Command,
        at: Position,
        is_primary: bool,
    ) {
        if !self.enabled || command == Command::Ping {
            return;
        }
        self.dirty = true;
        let record = Record::Command(command, at);
        if !is_primary || self.fsync == Fsync::Always {
            cx.disk().log(AOF_FILE).append(&record);
        } else {
            self.unwritten.push_back(record);
            self.write_buffered(cx);
        }
    }

    /// Writes the buffered records, stopping at the first error.
    fn write_buffered(&mut self, cx: &mut Cx<'_>) {
        while let Some(record) = self.unwritten.front()
            && cx.disk().log(AOF_FILE).try_append(record).is_ok()
        {
            self.unwritten.pop_front();
        }
    }

    /// Returns true if writes or syncs are currently failing.
    pub(super) fn has_error(&self) -> bool {
        self.sync_failed || !self.unwritten.is_empty()
    }

    /// Replaces the file's contents with the data from a full resynchronisation.
    pub(super) fn rewrite(&mut self, cx: &mut Cx<'_>, history: &History) {
        if self.enabled {
            let data = history.data.iter().map(|(name, stored)| (*name, *stored)).collect();
            cx.disk().log::<Record>(AOF_FILE).truncate(0);
            cx.disk().log(AOF_FILE).append(&Record::Base(data, history.position()));
            cx.disk().sync();
            (self.dirty, self.sync_failed) = (false, false);
            self.unwritten.clear();
        }
    }

    /// Syncs the file before a reply if `append_fsync` is `always`.
    pub(super) fn sync_before_reply(&mut self, cx: &mut Cx<'_>) {
        if self.dirty && self.fsync == Fsync::Always {
            cx.disk().sync();
            self.dirty = false;
        }
    }

    /// Retries failed writes and, with `everysec`, starts a background sync. Runs once per second.
    pub(super) fn flush_periodically(&mut self, cx: &mut Cx<'_>) {
        self.write_buffered(cx);
        if self.dirty && self.fsync == Fsync::Everysec && self.syncing.is_none() {
            self.syncing = Some(cx.disk().begin_sync());
            self.dirty = false;
        }
    }

    /// Writes and syncs what it can. Errors do not prevent a shutdown.
    pub(super) fn flush_at_shutdown(&mut self, cx: &mut Cx<'_>) {
        if self.enabled {
            self.write_buffered(cx);
            self.sync_failed = cx.disk().try_sync().is_err();
        }
    }

    /// Handles the completion of a sync. A failed sync is retried, as in Redis.
    pub(super) fn on_disk(&mut self, ticket: Ticket, result: Result<(), DiskError>) {
        if self.syncing == Some(ticket) {
            self.syncing = None;
            self.sync_failed = result.is_err();
            self.dirty |= self.sync_failed;
        }
    }
}

/// An RDB snapshot: the data set and its replication position.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct RdbSnapshot {
    data: Vec<(KeyName, StoredValue)>,
    at: Position,
    /// The hash of all commands up to `at`. Used only by monitors.
    print: u64,
}

/// Writes periodic snapshots for a server without an append-only file.
#[derive(Debug)]
pub(super) struct SnapshotWriter {
    enabled: bool,
    points: Vec<SavePoint>,
    /// The number of changes since the last snapshot.
    changes: u64,
    saved_at: LocalTime,
    /// The time of the last snapshot attempt, if it failed.
    failed_at: Option<LocalTime>,
}

/// How long a primary waits before it retries a failed snapshot (`CONFIG_BGSAVE_RETRY_DELAY`).
const RETRY_DELAY: Span = Span::secs(5);

impl SnapshotWriter {
    pub(super) fn new(config: &Config) -> SnapshotWriter {
        let (enabled, points) = (!config.append_only, config.save.clone());
        SnapshotWriter { enabled, points, changes: 0, saved_at: LocalTime::ZERO, failed_at: None }
    }

    /// Returns true if the last snapshot failed.
    pub(super) fn has_error(&self) -> bool {
        self.failed_at.is_some()
    }

    /// Loads the last snapshot, if any. A replica keeps its replication id. A primary starts a new
    /// history and remembers the previous id.
    pub(super) fn load(&mut self, cx: &mut Cx<'_>, history: &mut History, is_primary: bool) {
        self.saved_at = cx.now();
        if !self.enabled {
            return;
        }
        let Some(RdbSnapshot { data, at, print: checksum }) = cx.disk().slot(SNAPSHOT_FILE).read()
        else {
            return;
        };
        let id = if is_primary { history.id } else { at.id };
        *history = History::new(id, data.into_iter().collect(), Some(at));
        history.checksum = checksum;
        if is_primary {
            history.previous = Some(at);
        }
    }

    pub(super) fn record_change(&mut self) {
        self.changes += 1;
    }

    /// Writes a snapshot if one is due. Runs once per second. After a failure, a primary keeps
    /// running but a replica exits.
    pub(super) fn save_if_due(&mut self, cx: &mut Cx<'_>, history: &History, is_primary: bool) {
        let (now, changes) = (cx.now(), self.changes);
        let age = now.since(self.saved_at);
        let due = |point: &SavePoint| age >= point.after && changes >= point.changes.max(1);
        let backing_off = self.failed_at.is_some_and(|failed| now.since(failed) < RETRY_DELAY);
        if self.enabled && !backing_off && self.points.iter().any(due) {
            match self.try_save(cx, history) {
                Err(error) if !is_primary => cx.halt(error.describe()),
                written => self.failed_at = written.is_err().then_some(now),
            }
        }
    }

    /// Writes a snapshot, and terminates the process on failure.
    pub(super) fn save_or_exit(&mut self, cx: &mut Cx<'_>, history: &History) {
        if self.enabled
            && let Err(error) = self.try_save(cx, history)
        {
            cx.halt(error.describe());
        }
    }

    /// Writes a snapshot if any save point is configured.
    pub(super) fn save_at_shutdown(
        &mut self,
        cx: &mut Cx<'_>,
        history: &History,
    ) -> Result<(), DiskError> {
        if !self.enabled || self.points.is_empty() {
            return Ok(());
        }
        self.try_save(cx, history)
    }

    fn try_save(&mut self, cx: &mut Cx<'_>, history: &History) -> Result<(), DiskError> {
        let data = history.data.iter().map(|(name, stored)| (*name, *stored)).collect();
        let dump = RdbSnapshot { data, at: history.position(), print: history.checksum };
        cx.disk().slot(SNAPSHOT_FILE).try_write(&dump)?;
        cx.disk().try_sync()?;
        (self.changes, self.saved_at) = (0, cx.now());
        Ok(())
    }
}

/// Reads the replication settings. Returns `None` if they have never been written.
pub(super) fn read_config(cx: &mut Cx<'_>) -> Option<ReplicationConfig> {
    cx.disk().slot(CONFIG_FILE).read()
}

/// Writes the replication settings and syncs them.
pub(super) fn write_config(cx: &mut Cx<'_>, config: ReplicationConfig) {
    cx.disk().slot(CONFIG_FILE).write(&config);
    cx.disk().sync();
}
