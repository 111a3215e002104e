//! Persistent storage for openraft. The Raft log, the vote and the snapshot are all rebuilt from a
//! single log of records on disk.
//!
//! Invariant: a write is reported to openraft as durable only after it has been synced.

use crate::machine::{Applied, Machine};
use crate::network::Message;
use crate::server::Standing;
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
enum Record {
    Vote(VoteOf<Types>),
    Entry(EntryOf<Types>),
    /// Discards all entries after the given log id.
    Truncate(Option<LogIdOf<Types>>),
    /// Discards all entries up to the given log id, which a snapshot covers.
    Purge(LogIdOf<Types>),
    Snapshot(Machine),
}

/// In-memory copy of the persistent state.
#[derive(Default)]
struct Kept {
    vote: Option<VoteOf<Types>>,
    entries: BTreeMap<u64, EntryOf<Types>>,
    purged: Option<LogIdOf<Types>>,
    snapshot: Option<Machine>,
}

impl Kept {
    fn change(&mut self, record: Record) {
        match record {
            Record::Vote(vote) => self.vote = Some(vote),
            Record::Entry(entry) => drop(self.entries.insert(entry.log_id.index, entry)),
            Record::Truncate(last) => {
                drop(self.entries.split_off(&last.map_or(0, |last| last.index + 1)));
            }
            Record::Purge(last) => {
                self.entries = self.entries.split_off(&(last.index + 1));
                self.purged = Some(last);
            }
            Record::Snapshot(machine) => self.snapshot = Some(machine),
        }
    }
}

/// A server's log storage for openraft. Clones share the same state and disk.
#[derive(Clone)]
pub(crate) struct Shelf {
    cx: Handle<Message>,
    kept: Rc<RefCell<Kept>>,
}

impl Shelf {
    /// Rebuilds the store from the records on disk.
    pub(crate) async fn load(cx: &Handle<Message>) -> Shelf {
        let records = cx.disk(|disk| disk.log::<Record>("raft").read()).await;
        let mut kept = Kept::default();
        records.into_iter().for_each(|record| kept.change(record));
        Shelf { cx: cx.clone(), kept: Rc::new(RefCell::new(kept)) }
    }

    /// Returns the state in the latest snapshot, or the initial state if there is no snapshot.
    pub(crate) fn snapshot(&self) -> Machine {
        self.kept.borrow().snapshot.clone().unwrap_or_default()
    }

    /// Appends records to the log on disk without syncing them.
    async fn write(&self, records: Vec<Record>) {
        records.iter().for_each(|record| self.kept.borrow_mut().change(record.clone()));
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

impl RaftLogReader<Types> for Shelf {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<EntryOf<Types>>> {
        Ok(self.kept.borrow().entries.range(range).map(|(_, entry)| entry.clone()).collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(self.kept.borrow().vote)
    }
}

impl RaftLogStorage<Types> for Shelf {
    type LogReader = Shelf;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let kept = self.kept.borrow();
        let last = kept.entries.last_key_value().map(|(_, entry)| entry.log_id);
        Ok(LogState { last_purged_log_id: kept.purged, last_log_id: last.or(kept.purged) })
    }

    async fn get_log_reader(&mut self) -> Shelf {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        self.write(vec![Record::Vote(*vote)]).await;
        self.sync().await
    }

    async fn append<I: IntoIterator<Item = EntryOf<Types>>>(
        &mut self,
        entries: I,
        callback: IOFlushed<Types>,
    ) -> io::Result<()> {
        self.write(entries.into_iter().map(Record::Entry).collect()).await;
        let shelf = self.clone();
        // Sync in the background so that openraft can continue in the meantime.
        self.cx.spawn(async move { callback.io_completed(shelf.sync().await) });
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        self.write(vec![Record::Truncate(last)]).await;
        self.sync().await
    }

    async fn purge(&mut self, last: LogIdOf<Types>) -> io::Result<()> {
        self.write(vec![Record::Purge(last)]).await;
        self.sync().await
    }
}

/// Adapter that applies committed entries to the state machine, and builds and installs snapshots.
#[derive(Clone)]
pub(crate) struct Applier {
    pub(crate) shelf: Shelf,
    pub(crate) standing: Rc<Standing>,
}

impl Applier {
    /// Persists `machine` as the latest snapshot.
    async fn keep(&self, machine: Machine) -> io::Result<()> {
        self.shelf.write(vec![Record::Snapshot(machine)]).await;
        self.shelf.sync().await
    }

    fn mark(&self, mark: &'static str) {
        self.shelf.cx.with_context(move |cx| cx.mark(mark));
    }
}

fn snapshot(machine: Machine) -> SnapshotOf<Types, Machine> {
    let (last_log_id, last_membership) = (machine.last, machine.members.clone());
    Snapshot { meta: SnapshotMeta { last_log_id, last_membership }, snapshot: machine }
}

impl RaftSnapshotBuilder<Types> for Applier {
    type SnapshotData = Machine;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, Machine>> {
        let machine = self.standing.machine.borrow().clone();
        self.keep(machine.clone()).await?;
        self.mark("snapshot-taken");
        Ok(snapshot(machine))
    }
}

impl RaftStateMachine<Types> for Applier {
    type SnapshotData = Machine;
    type SnapshotBuilder = Applier;

    async fn applied_state(
        &mut self,
    ) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        let machine = self.standing.machine.borrow();
        Ok((machine.last, machine.members.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin,
    {
        while let Some(next) = entries.next().await {
            let (entry, waiting) = next?;
            let mut machine = self.standing.machine.borrow_mut();
            machine.last = Some(entry.log_id);
            let answer = match entry.payload {
                EntryPayload::Blank => None,
                EntryPayload::Normal(Command(request)) => match machine.apply(&request) {
                    Applied::Now(answer) => Some(answer),
                    Applied::Before(answer) => {
                        self.mark("duplicate-suppressed");
                        Some(answer)
                    }
                    Applied::Passed => None,
                },
                EntryPayload::Membership(members) => {
                    machine.members = StoredMembership::new(Some(entry.log_id), members);
                    None
                }
            };
            if let Some(waiting) = waiting {
                waiting.send(answer);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Applier {
        self.clone()
    }

    async fn install_snapshot(
        &mut self,
        _: &SnapshotMetaOf<Types>,
        machine: Machine,
    ) -> io::Result<()> {
        self.keep(machine.clone()).await?;
        self.standing.machine.replace(machine);
        self.mark("snapshot-installed");
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, Machine>>> {
        Ok(self.shelf.kept.borrow().snapshot.clone().map(snapshot))
    }
}
