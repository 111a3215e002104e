//! Adapts [`Storage`] to the library's storage trait.
//!
//! The library only reads from the storage. All writes are made by the host.

use crate::log::{Command, Entry, Index, Log, Term};
use crate::storage::Storage;
use raft::StorageError;
use raft::eraftpb::{self, ConfState, HardState};
use squall::prelude::*;

/// Implements `raft::Storage` on top of the in-memory copy of the disk.
pub(super) struct StorageAdapter {
    pub(super) storage: Storage,
    pub(super) initial_members: Vec<NodeId>,
}

/// Converts a node id to the library's peer id, which starts at 1.
pub(super) fn to_peer_id(node: NodeId) -> u64 {
    node.index() as u64 + 1
}

pub(super) fn to_node_id(peer_id: u64) -> Option<NodeId> {
    Some(NodeId::node(u32::try_from(peer_id.checked_sub(1)?).ok()?))
}

pub(super) fn to_index(number: u64) -> Index {
    Index::ZERO + number
}

fn encode_entry(log: &Log, index: Index) -> eraftpb::Entry {
    let entry = log.entry(index).expect("entries are asked for within the log");
    let mut encoded = eraftpb::Entry { term: entry.term.number(), ..Default::default() };
    encoded.index = index.count();
    if entry.command != Command::Noop {
        encoded.data = to_bytes(&entry.command).into();
    }
    encoded
}

pub(super) fn decode_entry(entry: &eraftpb::Entry) -> Entry {
    let command = match &entry.data[..] {
        [] => Command::Noop,
        data => postcard::from_bytes(data).expect("the log has what was put into it"),
    };
    Entry { term: Term::new(entry.term), command }
}

pub(super) fn to_bytes(value: &impl Serialize) -> Vec<u8> {
    postcard::to_allocvec(value).expect("what is plain data can be encoded")
}

impl raft::Storage for StorageAdapter {
    fn initial_state(&self) -> raft::Result<raft::RaftState> {
        let hard = HardState {
            term: self.storage.term().number(),
            vote: self.storage.vote().map_or(0, to_peer_id),
            commit: self.storage.snapshot().last.index.count(),
            ..Default::default()
        };
        Ok(raft::RaftState::new(hard, self.conf_state()))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        limit: impl Into<Option<u64>>,
        _: raft::GetEntriesContext,
    ) -> raft::Result<Vec<eraftpb::Entry>> {
        let log = self.storage.log();
        if to_index(low) <= log.base().index {
            return Err(raft::Error::Store(StorageError::Compacted));
        }
        let mut entries: Vec<_> = (low..high).map(|at| encode_entry(log, to_index(at))).collect();
        raft::util::limit_size(&mut entries, limit.into());
        Ok(entries)
    }

    fn term(&self, at: u64) -> raft::Result<u64> {
        let log = self.storage.log();
        let missing = match to_index(at) < log.base().index {
            true => StorageError::Compacted,
            false => StorageError::Unavailable,
        };
        log.term(to_index(at)).map(Term::number).ok_or(raft::Error::Store(missing))
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.storage.log().base().index.next().count())
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.storage.log().last().index.count())
    }

    fn snapshot(&self, min_index: u64, _: u64) -> raft::Result<eraftpb::Snapshot> {
        let snapshot = self.storage.snapshot();
        if snapshot.last.index < to_index(min_index) {
            return Err(raft::Error::Store(StorageError::SnapshotTemporarilyUnavailable));
        }
        let mut encoded =
            eraftpb::Snapshot { data: to_bytes(&**snapshot).into(), ..Default::default() };
        let metadata = encoded.mut_metadata();
        metadata.index = snapshot.last.index.count();
        metadata.term = snapshot.last.term.number();
        metadata.set_conf_state(self.conf_state());
        Ok(encoded)
    }
}

impl StorageAdapter {
    fn conf_state(&self) -> ConfState {
        let voters: Vec<u64> =
            self.initial_members.iter().map(|member| to_peer_id(*member)).collect();
        ConfState::from((voters, Vec::new()))
    }
}
