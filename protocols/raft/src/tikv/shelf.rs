//! Adapts [`Storage`] to the library's storage trait.
//!
//! The library only reads from the storage. All writes are made by the host.

use crate::log::{Command, Entry, Index, Log, Term};
use crate::storage::Storage;
use raft::StorageError;
use raft::eraftpb::{self, ConfState, HardState};
use squall::prelude::*;

/// Implements `raft::Storage` on top of the in-memory copy of the disk.
pub(super) struct Shelf {
    pub(super) storage: Storage,
    pub(super) founders: Vec<NodeId>,
}

/// Converts a node id to the library's peer id, which starts at 1.
pub(super) fn number(node: NodeId) -> u64 {
    node.index() as u64 + 1
}

pub(super) fn node(number: u64) -> Option<NodeId> {
    Some(NodeId::node(u32::try_from(number.checked_sub(1)?).ok()?))
}

pub(super) fn index(number: u64) -> Index {
    Index::ZERO + number
}

fn encoded(log: &Log, place: Index) -> eraftpb::Entry {
    let entry = log.entry(place).expect("entries are asked for within the log");
    let mut made = eraftpb::Entry { term: entry.term.number(), ..Default::default() };
    made.index = place.count();
    if entry.command != Command::Noop {
        made.data = bytes_of(&entry.command).into();
    }
    made
}

pub(super) fn decoded(entry: &eraftpb::Entry) -> Entry {
    let command = match &entry.data[..] {
        [] => Command::Noop,
        data => postcard::from_bytes(data).expect("the log has what was put into it"),
    };
    Entry { term: Term::of(entry.term), command }
}

pub(super) fn bytes_of(value: &impl Serialize) -> Vec<u8> {
    postcard::to_allocvec(value).expect("what is plain data can be encoded")
}

impl raft::Storage for Shelf {
    fn initial_state(&self) -> raft::Result<raft::RaftState> {
        let hard = HardState {
            term: self.storage.term().number(),
            vote: self.storage.vote().map_or(0, number),
            commit: self.storage.snapshot().last.index.count(),
            ..Default::default()
        };
        Ok(raft::RaftState::new(hard, self.members()))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        limit: impl Into<Option<u64>>,
        _: raft::GetEntriesContext,
    ) -> raft::Result<Vec<eraftpb::Entry>> {
        let log = self.storage.log();
        if index(low) <= log.base().index {
            return Err(raft::Error::Store(StorageError::Compacted));
        }
        let mut entries: Vec<_> = (low..high).map(|at| encoded(log, index(at))).collect();
        raft::util::limit_size(&mut entries, limit.into());
        Ok(entries)
    }

    fn term(&self, at: u64) -> raft::Result<u64> {
        let log = self.storage.log();
        let missing = match index(at) < log.base().index {
            true => StorageError::Compacted,
            false => StorageError::Unavailable,
        };
        log.term(index(at)).map(Term::number).ok_or(raft::Error::Store(missing))
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.storage.log().base().index.next().count())
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.storage.log().last().index.count())
    }

    fn snapshot(&self, at_least: u64, _: u64) -> raft::Result<eraftpb::Snapshot> {
        let snapshot = self.storage.snapshot();
        if snapshot.last.index < index(at_least) {
            return Err(raft::Error::Store(StorageError::SnapshotTemporarilyUnavailable));
        }
        let mut made =
            eraftpb::Snapshot { data: bytes_of(&**snapshot).into(), ..Default::default() };
        let about = made.mut_metadata();
        about.index = snapshot.last.index.count();
        about.term = snapshot.last.term.number();
        about.set_conf_state(self.members());
        Ok(made)
    }
}

impl Shelf {
    fn members(&self) -> ConfState {
        let voters: Vec<u64> = self.founders.iter().map(|member| number(*member)).collect();
        ConfState::from((voters, Vec::new()))
    }
}
