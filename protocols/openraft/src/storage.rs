//! Persistent storage for openraft. The Raft log, the vote and the snapshot are all rebuilt from a
//! single log of records on disk.
//!
//! Invariant: a write is reported to openraft as durable only after it has been synced.

use crate::network::Message;
use crate::server::ServerStatus;
use crate::state_machine::{ApplyResult, StateMachine};
use crate::{Command, Types};
use futures_util::{Stream, StreamExt};
use openraft::storage::{
    EntryResponder, IOFlushed, LogState, RaftLogStorage, RaftStateMachine, Snapshot, SnapshotMeta,
};
use openraft::type_config::alias::{
    EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf,
};
use openraft::{EntryPayload, RaftLogReader, RaftSnapshotBuilder, StoredMembership};
use squall::Handle;
use squall::prelude::*;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::rc::Rc;

/// A change to the persistent state, as written to disk.
#[derive(Clone, Serialize, Deserialize)]
enum StorageRecord {
    Vote(VoteOf<Types>),
    Entry(EntryOf<Types>),
    /// Discards all entries after the given log id.
    Truncate(Option<LogIdOf<Types>>),
    /// Discards all entries up to the given log id, which a snapshot covers.
    Purge(LogIdOf<Types>),
    Snapshot(StateMachine),
}

/// In-memory copy of the persistent state.
#[derive(Default)]
struct PersistentState {
    vote: Option<VoteOf<Types>>,
    entries: BTreeMap<u64, EntryOf<Types>>,
    purged: Option<LogIdOf<Types>>,
    snapshot: Option<StateMachine>,
}

impl PersistentState {
    fn apply_record(&mut self, record: StorageRecord) {
        match record {
            StorageRecord::Vote(vote) => self.vote = Some(vote),
            StorageRecord::Entry(entry) => drop(self.entries.insert(entry.log_id.index, entry)),
            StorageRecord::Truncate(last) => {
                drop(self.entries.split_off(&last.map_or(0, |last| last.index + 1)));
            }
            StorageRecord::Purge(last) => {
                self.entries = self.entries.split_off(&(last.index + 1));
                self.purged = Some(last);
            }
            StorageRecord::Snapshot(machine) => self.snapshot = Some(machine),
        }
    }
}

/// A server's log storage for openraft. Clones share the same state and disk.
#[derive(Clone)]
pub(crate) struct LogStore {
    cx: Handle<Message>,
    state: Rc<RefCell<PersistentState>>,
}

impl LogStore {
    /// Rebuilds the store from the records on disk.
    pub(crate) async fn load(cx: &Handle<Message>) -> LogStore {
        let records = cx.disk(|disk| disk.log::<StorageRecord>("raft").read()).await;
        let mut state = PersistentState::default();
        records.into_iter().for_each(|record| state.apply_record(record));
        LogStore { cx: cx.clone(), state: Rc::new(RefCell::new(state)) }
    }

    /// Returns the state in the latest snapshot, or the initial state if there is no snapshot.
    pub(crate) fn snapshot_state(&self) -> StateMachine {
        self.state.borrow().snapshot.clone().unwrap_or_default()
    }

    /// Appends records to the log on disk without syncing them.
    async fn write_records(&self, records: Vec<StorageRecord>) {
        records.iter().for_each(|record| self.state.borrow_mut().apply_record(record.clone()));
        self.cx
            .disk(move |disk| {
                let mut log = disk.log("raft");
                records.iter().for_each(|record| log.append(record));
            })
            .await;
    }

    async fn sync(&self) -> io::Result<()> {
        self.cx.sync().await.map_err(|error| io::Error::other(error.words()))
    }
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<EntryOf<Types>>> {
        Ok(self.state.borrow().entries.range(range).map(|(_, entry)| entry.clone()).collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(self.state.borrow().vote)
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = LogStore;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let state = self.state.borrow();
        let last = state.entries.last_key_value().map(|(_, entry)| entry.log_id);
        Ok(LogState { last_purged_log_id: state.purged, last_log_id: last.or(state.purged) })
    }

    async fn get_log_reader(&mut self) -> LogStore {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        self.write_records(vec![StorageRecord::Vote(*vote)]).await;
        self.sync().await
    }

    async fn append<I: IntoIterator<Item = EntryOf<Types>>>(
        &mut self,
        entries: I,
        callback: IOFlushed<Types>,
    ) -> io::Result<()> {
        self.write_records(entries.into_iter().map(StorageRecord::Entry).collect()).await;
        let store = self.clone();
        // Sync in the background so that openraft can continue in the meantime.
        self.cx.spawn(async move { callback.io_completed(store.sync().await) });
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        self.write_records(vec![StorageRecord::Truncate(last)]).await;
        self.sync().await
    }

    async fn purge(&mut self, last: LogIdOf<Types>) -> io::Result<()> {
        self.write_records(vec![StorageRecord::Purge(last)]).await;
        self.sync().await
    }
}

/// Adapter that applies committed entries to the state machine, and builds and installs snapshots.
#[derive(Clone)]
pub(crate) struct StateMachineStore {
    pub(crate) store: LogStore,
    pub(crate) status: Rc<ServerStatus>,
}

impl StateMachineStore {
    /// Persists `machine` as the latest snapshot.
    async fn save_snapshot(&self, machine: StateMachine) -> io::Result<()> {
        self.store.write_records(vec![StorageRecord::Snapshot(machine)]).await;
        self.store.sync().await
    }

    fn mark(&self, mark: &'static str) {
        self.store.cx.with_context(move |cx| cx.mark(mark));
    }
}

fn into_snapshot(machine: StateMachine) -> SnapshotOf<Types, StateMachine> {
    let (last_log_id, last_membership) = (machine.last, machine.members.clone());
    Snapshot { meta: SnapshotMeta { last_log_id, last_membership }, snapshot: machine }
}

impl RaftSnapshotBuilder<Types> for StateMachineStore {
    type SnapshotData = StateMachine;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, StateMachine>> {
        let machine = self.status.machine.borrow().clone();
        self.save_snapshot(machine.clone()).await?;
        self.mark("snapshot-taken");
        Ok(into_snapshot(machine))
    }
}

impl RaftStateMachine<Types> for StateMachineStore {
    type SnapshotData = StateMachine;
    type SnapshotBuilder = StateMachineStore;

    async fn applied_state(
        &mut self,
    ) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        let machine = self.status.machine.borrow();
        Ok((machine.last, machine.members.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin,
    {
        while let Some(next) = entries.next().await {
            let (entry, responder) = next?;
            let mut machine = self.status.machine.borrow_mut();
            machine.last = Some(entry.log_id);
            let response = match entry.payload {
                EntryPayload::Blank => None,
                EntryPayload::Normal(Command(request)) => match machine.apply(&request) {
                    ApplyResult::Applied(response) => Some(response),
                    ApplyResult::Duplicate(response) => {
                        self.mark("duplicate-suppressed");
                        Some(response)
                    }
                    ApplyResult::Stale => None,
                },
                EntryPayload::Membership(members) => {
                    machine.members = StoredMembership::new(Some(entry.log_id), members);
                    None
                }
            };
            if let Some(responder) = responder {
                responder.send(response);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> StateMachineStore {
        self.clone()
    }

    async fn install_snapshot(
        &mut self,
        _: &SnapshotMetaOf<Types>,
        machine: StateMachine,
    ) -> io::Result<()> {
        self.save_snapshot(machine.clone()).await?;
        self.status.machine.replace(machine);
        self.mark("snapshot-installed");
        Ok(())
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> io::Result<Option<SnapshotOf<Types, StateMachine>>> {
        Ok(self.store.state.borrow().snapshot.clone().map(into_snapshot))
    }
}
