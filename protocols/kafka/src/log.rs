//! A replica's log of one partition: its entries, the leader epochs in which they were written, and
//! what it knows of the producers that wrote them.
//!
//! The invariant: epochs never fall along a log, so two logs that have an entry of one epoch at one
//! offset are equal up to there.

use squall::prelude::*;
use std::collections::BTreeMap;
use std::fmt;

/// Of how many entries of each producer a replica remembers the offsets: `NUM_BATCHES_TO_RETAIN` of
/// `ProducerStateEntry`.
const REMEMBERED: usize = 5;

/// The number of a partition. The last one holds the offsets that the group has committed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Partition(pub u32);

/// The number of a leadership over a partition, from 1; 0 stands for none.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Epoch(pub u32);

/// A place in a log: the next offset, and the epoch of the entry before it.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Place {
    /// The offset.
    pub offset: u64,
    /// The epoch; 0 at the beginning.
    pub epoch: Epoch,
}

/// A node between two crashes: a producer, consumer or broker is another one when it has restarted.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Incarnation {
    /// The node.
    pub node: NodeId,
    /// How often it had booted before.
    pub restarts: u32,
}

/// What a producer numbers its records with, so that a broker knows one that comes again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Sequence {
    /// Who wrote it.
    pub producer: Incarnation,
    /// Rises when the producer begins to count anew.
    pub epoch: u32,
    /// The number within the epoch, from 0.
    pub number: u32,
}

/// What an entry says.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Content {
    /// A client's record.
    Record {
        /// Its key.
        key: u32,
        /// Its value, which no other record has.
        value: u64,
    },
    /// The group begins a generation with these members.
    Generation(u32, Vec<Incarnation>),
    /// The group has worked on a partition up to this place.
    Commit(Partition, Place),
}

/// An entry of a log.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entry {
    /// The epoch of the leader that wrote it.
    pub epoch: Epoch,
    /// How its producer numbered it, if that is idempotent.
    pub sequence: Option<Sequence>,
    /// What it says.
    pub content: Content,
}

/// What a log knows of a record that arrives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Arrival {
    /// It comes next.
    Next,
    /// It is in the log already, at this offset.
    Known(u64),
    /// Others are missing before it.
    Gap,
}

/// An idempotent producer's entry.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Produced {
    epoch: u32,
    number: u32,
    offset: u64,
}

/// A log.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Log {
    entries: Vec<Entry>,
    /// All entries of each producer, although only the last few are consulted: truncation then
    /// costs as much as it removes. No list is empty.
    producers: BTreeMap<Incarnation, Vec<Produced>>,
}

impl Log {
    /// The offset that the next entry gets.
    pub(super) fn end(&self) -> u64 {
        self.entries.len() as u64
    }

    /// The place after the last entry.
    pub(super) fn place(&self) -> Place {
        self.place_at(self.end())
    }

    /// The place at an offset of this log.
    pub(super) fn place_at(&self, offset: u64) -> Place {
        let before = offset.checked_sub(1).and_then(|before| self.entries.get(before as usize));
        Place { offset, epoch: before.map_or(Epoch::default(), |entry| entry.epoch) }
    }

    /// The entries from one offset up to another.
    pub(super) fn range(&self, from: u64, to: u64) -> &[Entry] {
        let to = to.min(self.end());
        &self.entries[from.min(to) as usize..to as usize]
    }

    pub(super) fn append(&mut self, entry: Entry) {
        if let Some(Sequence { producer, epoch, number }) = entry.sequence {
            let offset = self.end();
            self.producers.entry(producer).or_default().push(Produced { epoch, number, offset });
        }
        self.entries.push(entry);
    }

    /// Forgets all entries from an offset on.
    pub(super) fn truncate(&mut self, to: u64) {
        let kept = to.min(self.end()) as usize;
        let removed = self.entries.drain(kept..);
        for Sequence { producer, .. } in removed.filter_map(|entry| entry.sequence) {
            let produced = self.producers.get_mut(&producer).expect("its entries were noted");
            produced.pop();
            if produced.is_empty() {
                self.producers.remove(&producer);
            }
        }
    }

    /// Whether a numbered record comes next. Any number will do of a producer that is not known.
    pub(super) fn arrival(&self, sequence: Sequence) -> Arrival {
        let produced = self.producers.get(&sequence.producer).map_or(&[][..], Vec::as_slice);
        let Some(last) = produced.last() else { return Arrival::Next };
        if last.epoch != sequence.epoch {
            let begins = sequence.epoch > last.epoch && sequence.number == 0;
            return if begins { Arrival::Next } else { Arrival::Gap };
        }
        let recent = produced.iter().rev().take(REMEMBERED);
        let recent = recent.take_while(|entry| entry.epoch == last.epoch);
        match recent.filter(|entry| entry.number == sequence.number).last() {
            Some(known) => Arrival::Known(known.offset),
            None if sequence.number == last.number + 1 => Arrival::Next,
            None => Arrival::Gap,
        }
    }

    /// Where the log of somebody who stands at `other` parts from this one, as far as this one can
    /// tell; `None` if it does not.
    pub(super) fn parting(&self, other: Place) -> Option<Place> {
        let end = self.end_of(other.epoch);
        let parts = end.epoch != other.epoch || end.offset < other.offset;
        parts.then_some(end)
    }

    /// How much of this log is left if it parts there from that of a leader.
    pub(super) fn shared(&self, parting: Place) -> u64 {
        self.end_of(parting.epoch).offset.min(parting.offset)
    }

    /// Where the entries end that are of an epoch or of one before it.
    fn end_of(&self, epoch: Epoch) -> Place {
        self.place_at(self.entries.partition_point(|entry| entry.epoch <= epoch) as u64)
    }
}

impl Place {
    /// The place after this entry, which stands here.
    #[must_use]
    pub fn after(self, entry: &Entry) -> Place {
        Place { offset: self.offset + 1, epoch: entry.epoch }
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

impl fmt::Debug for Place {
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

impl fmt::Debug for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Content::Record { key, value } => write!(f, "{key}={value}"),
            Content::Generation(generation, members) => {
                write!(f, "generation {generation} of {members:?}")
            }
            Content::Commit(partition, place) => write!(f, "{partition} up to {}", place.offset),
        }
    }
}

impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.content.fmt(f)
    }
}
