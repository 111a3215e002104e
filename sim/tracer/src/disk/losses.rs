//! Reports what a power loss did to each unsynced change.

use super::change::{Metadata, NameOperation, Write};
use super::outcome::FileOutcome;
use super::page_set::ALL_PAGES;
use super::tearing::{SECTOR_SIZE, SectorWrite};
use super::{Disk, InodeId, Sequence};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

pub(super) type Paths = BTreeMap<InodeId, String>;

/// What a power loss did to the unsynced changes of a disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Losses {
    /// The unsynced writes that changed a file's contents, grouped by file and in write order.
    pub writes: Vec<UnsyncedWrite>,
    /// The other changes that were lost, such as `rename of /srv/wal`.
    pub others: Vec<String>,
}

/// An unsynced write, or several adjacent ones that all survived or were all lost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct UnsyncedWrite {
    /// The file's path.
    pub path: String,
    /// The offsets that were written.
    pub bytes: Range<u64>,
    /// The offsets that hold the written data after the power loss.
    pub survived: Vec<Range<u64>>,
    /// Whether the file's new size survived without the data, which therefore reads as zeros.
    pub leaves_zeros: bool,
}

impl UnsyncedWrite {
    /// Returns true if all of the write survived.
    #[must_use]
    pub fn is_intact(&self) -> bool {
        self.survived.first() == Some(&self.bytes)
    }

    /// Returns true if only a part of the write survived.
    #[must_use]
    pub fn is_torn(&self) -> bool {
        !self.survived.is_empty() && !self.is_intact()
    }

    fn is_continued_by(&self, next: &UnsyncedWrite) -> bool {
        let fate = |write: &UnsyncedWrite| (write.is_intact(), write.leaves_zeros);
        self.bytes.end == next.bytes.start
            && !(self.is_torn() || next.is_torn())
            && fate(self) == fate(next)
    }
}

impl Losses {
    /// Describes the lost or torn changes, with one entry for all writes to a file.
    pub(crate) fn summary(&self) -> Vec<String> {
        let damaged = self.writes.iter().filter(|write| !write.is_intact());
        let mut lost: Vec<_> = damaged.map(|write| format!("write to {}", write.path)).collect();
        lost.extend_from_slice(&self.others);
        remove_duplicates(&mut lost);
        lost
    }
}

pub(super) fn remove_duplicates(descriptions: &mut Vec<String>) {
    let mut seen = BTreeSet::new();
    descriptions.retain(|description| seen.insert(description.clone()));
}

impl Disk {
    /// Compares the unsynced writes of a file with `outcome`, which must not be committed yet.
    pub(super) fn report_writes(
        &self,
        id: InodeId,
        path: &str,
        outcome: &FileOutcome,
    ) -> Vec<UnsyncedWrite> {
        let unsynced = self.dirty[&id].unsynced_before(ALL_PAGES, self.next);
        let mut writes: Vec<Write> = unsynced.cloned().collect();
        writes.sort_by_key(|write| write.sequence);
        let mut parts = self.split_into_sectors(id, &writes);
        parts.retain(|part| part.write.has_data());
        let survivors = Survivors::new(outcome);
        let mut report: Vec<UnsyncedWrite> = Vec::new();
        for call in parts.chunk_by(|a, b| a.write.sequence == b.write.sequence) {
            let start = call.iter().map(|part| part.write.offset).min().unwrap_or(0);
            let end = call.iter().map(|part| part.write.end()).max().unwrap_or(0);
            let (bytes, survived) = (start..end, survivors.ranges_of(call));
            let mut write =
                UnsyncedWrite { path: path.to_string(), bytes, survived, leaves_zeros: false };
            let kept_end = write.survived.last().map_or(start, |range| range.end);
            let visible_end = end.min(survivors.size);
            write.leaves_zeros = !write.is_intact()
                && visible_end > self.image.size(id)
                && (visible_end == end || visible_end > kept_end);
            match report.last_mut() {
                Some(last) if last.is_continued_by(&write) => {
                    last.bytes.end = end;
                    last.survived.iter_mut().for_each(|range| range.end = end);
                }
                _ => report.push(write),
            }
        }
        report
    }
}

/// A lookup table of the data that survived in a [`FileOutcome`].
struct Survivors {
    size: u64,
    /// The offset at which the surviving data ends, by write and sector.
    ends: BTreeMap<(Sequence, u64), u64>,
}

impl Survivors {
    fn new(outcome: &FileOutcome) -> Survivors {
        let mut survivors = Survivors { size: outcome.size, ends: BTreeMap::new() };
        for write in &outcome.writes {
            survivors.size = survivors.size.max(write.implied_size());
            for sector in write.offset / SECTOR_SIZE..write.end().div_ceil(SECTOR_SIZE) {
                let end = survivors.ends.entry((write.sequence, sector)).or_default();
                *end = write.end().max(*end);
            }
        }
        survivors
    }

    /// Returns the byte ranges of one `write` call that survived. The write counts as lost if the
    /// only sectors that survived already held the same data.
    fn ranges_of(&self, call: &[SectorWrite]) -> Vec<Range<u64>> {
        let mut ranges: Vec<Range<u64>> = Vec::new();
        let (mut has_kept_change, mut has_loss) = (false, false);
        for SectorWrite { write, is_change } in call {
            let kept = self.ends.get(&(write.sequence, write.offset / SECTOR_SIZE));
            let end = if *is_change { kept.copied().unwrap_or(0) } else { self.size };
            let end = end.min(write.end());
            has_loss |= end < write.end();
            if end <= write.offset {
                continue;
            }
            has_kept_change |= is_change;
            match ranges.last_mut() {
                Some(last) if last.end == write.offset => last.end = end,
                _ => ranges.push(write.offset..end),
            }
        }
        if !has_loss {
            // Return one range. After a failed sync, the parts of one call may not be adjacent.
            let start = ranges.iter().map(|range| range.start).min();
            let end = ranges.iter().map(|range| range.end).max();
            return start.zip(end).map(|(start, end)| start..end).into_iter().collect();
        }
        if has_kept_change { ranges } else { Vec::new() }
    }
}

pub(super) fn describe(metadata: &Metadata, paths: &Paths) -> Option<String> {
    let (what, id) = match metadata {
        Metadata::Names(operation, entries) => {
            let what = match operation {
                NameOperation::Create => "creation",
                NameOperation::Link => "link",
                NameOperation::Remove => "removal",
                NameOperation::Rename => "rename",
            };
            let entry = entries.last()?;
            let name = String::from_utf8_lossy(&entry.name);
            return Some(format!("{what} of {}/{name}", paths.get(&entry.directory)?));
        }
        Metadata::Attributes(id, _) => ("change to the attributes of", id),
        Metadata::Extend { id, size: 0, .. } => ("preallocation of", id),
        Metadata::Truncate(id, _) | Metadata::Extend { id, .. } => ("change to the size of", id),
        Metadata::Hole(id, _) => ("hole in", id),
        Metadata::Writeback(_) => return None,
    };
    Some(format!("{what} {}", paths.get(id)?))
}
