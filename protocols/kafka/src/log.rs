//! A replica's log for one partition, including leader epochs and idempotent producer state.
//!
//! Invariant: epochs never decrease within a log. If two logs have entries with the same epoch at
//! the same offset, the logs are identical up to that offset.

use squall::prelude::*;
use squall::sorted::VecMap;
use std::fmt;

/// Number of recent entries per producer that are checked for duplicates: `NUM_BATCHES_TO_RETAIN`
/// in Kafka's `ProducerStateEntry`.
const DEDUP_WINDOW: usize = 5;

/// A partition index. The last partition stores the consumer group's committed offsets.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Partition(pub u32);

/// The leader epoch of a partition. Epochs start at 1; 0 means that no leader has been elected yet.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Epoch(pub u32);

/// A position in a log, given by the next offset and the epoch of the preceding entry.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LogPosition {
    /// Offset of the next entry.
    pub offset: u64,
    /// Epoch of the preceding entry, or 0 at the start of the log.
    pub epoch: Epoch,
}

/// Identifies one run of a node. A producer, consumer or broker gets a new incarnation on every
/// restart.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Incarnation {
    /// The node's id.
    pub node: NodeId,
    /// Number of times the node has restarted.
    pub restarts: u32,
}

/// The sequence number of an idempotent producer's record, which brokers use to detect duplicates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Sequence {
    /// The producer that sent the record.
    pub producer: Incarnation,
    /// The producer epoch, which is incremented whenever the producer resets its sequence numbers.
    pub epoch: u32,
    /// Sequence number within the producer epoch, starting at 0.
    pub number: u32,
}

/// The payload of a log entry.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum EntryPayload {
    /// A client's record.
    Record {
        /// The record's key.
        key: u32,
        /// The record's value, which is unique across all records.
        value: u64,
    },
    /// A new consumer group generation and its members.
    Generation(u32, Vec<Incarnation>),
    /// The consumer group's committed position in a partition.
    Commit(Partition, LogPosition),
}

/// An entry in a partition log.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entry {
    /// Epoch of the leader that appended the entry.
    pub epoch: Epoch,
    /// The record's sequence number, if the producer is idempotent.
    pub sequence: Option<Sequence>,
    /// The entry's payload.
    pub content: EntryPayload,
}

/// Result of checking an incoming record's sequence number against the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SequenceCheck {
    /// The record has the next expected sequence number.
    Next,
    /// The record is already in the log at the given offset.
    Known(u64),
    /// Earlier records from the same producer are missing.
    Gap,
}

/// Sequence number and offset of an entry from an idempotent producer.
#[derive(Clone, Copy, Debug, PartialEq)]
struct ProducerEntry {
    epoch: u32,
    number: u32,
    offset: u64,
}

/// The in-memory log of one partition replica.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Log {
    entries: Vec<Entry>,
    /// All entries of each producer; no list is empty. Only the last few are needed for
    /// deduplication, but storing all of them makes truncation linear in the number of removed
    /// entries.
    producers: VecMap<Incarnation, Vec<ProducerEntry>>,
}

impl Log {
    /// Returns the log end offset, which is the offset of the next appended entry.
    pub(super) fn end_offset(&self) -> u64 {
        self.entries.len() as u64
    }

    /// Returns the position after the last entry.
    pub(super) fn end_position(&self) -> LogPosition {
        self.position_at(self.end_offset())
    }

    /// Returns the position at `offset`, including the epoch of the preceding entry.
    pub(super) fn position_at(&self, offset: u64) -> LogPosition {
        let before = offset.checked_sub(1).and_then(|before| self.entries.get(before as usize));
        LogPosition { offset, epoch: before.map_or(Epoch::default(), |entry| entry.epoch) }
    }

    /// Returns the entries in `from..to`, clamped to the end of the log.
    pub(super) fn range(&self, from: u64, to: u64) -> &[Entry] {
        let to = to.min(self.end_offset());
        &self.entries[from.min(to) as usize..to as usize]
    }

    pub(super) fn append(&mut self, entry: Entry) {
        if let Some(Sequence { producer, epoch, number }) = entry.sequence {
            let offset = self.end_offset();
            self.producers.entry(producer).or_default().push(ProducerEntry {
                epoch,
                number,
                offset,
            });
        }
        self.entries.push(entry);
    }

    /// Removes all entries at or after offset `to`.
    pub(super) fn truncate(&mut self, to: u64) {
        let kept = to.min(self.end_offset()) as usize;
        let removed = self.entries.drain(kept..);
        for Sequence { producer, .. } in removed.filter_map(|entry| entry.sequence) {
            let produced = self.producers.get_mut(&producer).expect("its entries were noted");
            produced.pop();
            if produced.is_empty() {
                self.producers.remove(&producer);
            }
        }
    }

    /// Classifies a record as next in sequence, a duplicate or out of order. Any sequence number is
    /// accepted from an unknown producer.
    pub(super) fn check_sequence(&self, sequence: Sequence) -> SequenceCheck {
        let produced = self.producers.get(&sequence.producer).map_or(&[][..], Vec::as_slice);
        let Some(last) = produced.last() else { return SequenceCheck::Next };
        if last.epoch != sequence.epoch {
            let starts_new_epoch = sequence.epoch > last.epoch && sequence.number == 0;
            return if starts_new_epoch { SequenceCheck::Next } else { SequenceCheck::Gap };
        }
        let recent = produced.iter().rev().take(DEDUP_WINDOW);
        let recent = recent.take_while(|entry| entry.epoch == last.epoch);
        match recent.filter(|entry| entry.number == sequence.number).last() {
            Some(duplicate) => SequenceCheck::Known(duplicate.offset),
            None if sequence.number == last.number + 1 => SequenceCheck::Next,
            None => SequenceCheck::Gap,
        }
    }

    /// Returns the position where a fetcher's log diverges from this log, or `None` if no
    /// divergence is detected. `other` is the end of the fetcher's log.
    pub(super) fn find_divergence(&self, other: LogPosition) -> Option<LogPosition> {
        let end = self.end_of_epoch(other.epoch);
        let diverges = end.epoch != other.epoch || end.offset < other.offset;
        diverges.then_some(end)
    }

    /// Returns the offset to truncate this log to, given the divergence point reported by the
    /// leader.
    pub(super) fn truncation_offset(&self, divergence: LogPosition) -> u64 {
        self.end_of_epoch(divergence.epoch).offset.min(divergence.offset)
    }

    /// Returns the position after the last entry whose epoch is at most `epoch`.
    fn end_of_epoch(&self, epoch: Epoch) -> LogPosition {
        self.position_at(self.entries.partition_point(|entry| entry.epoch <= epoch) as u64)
    }
}

impl LogPosition {
    /// Returns the position after `entry`, which must be the entry at this position.
    #[must_use]
    pub fn advance_past(self, entry: &Entry) -> LogPosition {
        LogPosition { offset: self.offset + 1, epoch: entry.epoch }
    }
}

impl fmt::Debug for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "p{}", self.0)
    }
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl fmt::Debug for LogPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of epoch {}", self.offset, self.epoch.0)
    }
}

impl fmt::Debug for Incarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.restarts {
            0 => write!(f, "{}", self.node),
            restarts => write!(f, "{}+{restarts}", self.node),
        }
    }
}

impl fmt::Debug for EntryPayload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            EntryPayload::Record { key, value } => write!(f, "{key}={value}"),
            EntryPayload::Generation(generation, members) => {
                write!(f, "generation {generation} of {members:?}")
            }
            EntryPayload::Commit(partition, position) => {
                write!(f, "{partition} up to {}", position.offset)
            }
        }
    }
}

impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.content.fmt(f)
    }
}
