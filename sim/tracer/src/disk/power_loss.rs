//! Decides which unsynced changes survive a power loss, and describes those that are lost.

use super::change::{Commit, Metadata, NameOperation, Write};
use super::dirty::ALL_PAGES;
use super::image::{InodeId, PAGE_SIZE};
use super::{Disk, FilesystemModel, Sequence, Survival};
use crate::random::Random;
use std::collections::{BTreeMap, BTreeSet};

const SECTOR_SIZE: u64 = 512;

type Paths = BTreeMap<InodeId, String>;

impl Disk {
    /// Simulates a power loss: commits the unsynced changes that survive, and discards the rest.
    /// Returns descriptions of the lost or torn changes, without duplicates.
    pub(crate) fn lose_power(&mut self, survival: Survival, seed: u64) -> Vec<String> {
        let mut random = Random::new(seed);
        let paths = self.latest_paths();
        if survival != Survival::None {
            self.commit_random_metadata(&mut random);
        }
        let mut lost = Vec::new();
        for (id, mut file) in std::mem::take(&mut self.dirty) {
            let mut writes = file.take(ALL_PAGES, self.next);
            writes.sort_by_key(|write| write.sequence);
            let unsynced = byte_count(&writes);
            let size = self.image.get(id).map_or(0, |inode| inode.size);
            self.drop_dependent_writes(id, size, &mut writes);
            match survival {
                Survival::None => writes.clear(),
                Survival::Prefix => keep_prefix(&mut writes, &mut random),
                Survival::Tear => tear_first_write(&mut writes, &mut random),
                Survival::Reorder => {
                    let ordered_from = (self.model == FilesystemModel::Ext4).then_some(size);
                    writes = keep_prefix_per_page(writes, ordered_from, &mut random);
                }
            }
            if (byte_count(&writes) < unsynced || file.has_failed())
                && let Some(path) = paths.get(&id)
            {
                lost.push(format!("write to {path}"));
            }
            for write in writes {
                self.apply(Commit::Write(id, write));
            }
        }
        lost.extend(self.journal.values().filter_map(|it| describe(&it.metadata, &paths)));
        self.discard_unsynced();
        self.image.remove_unreachable();
        let mut seen = BTreeSet::new();
        lost.retain(|description| seen.insert(description.clone()));
        lost
    }

    /// Returns a path for each inode: its current path as programs see it, or its durable path if
    /// it has been unlinked.
    fn latest_paths(&self) -> Paths {
        let mut latest = self.image.clone();
        for change in self.journal.values() {
            latest.apply_metadata(change);
        }
        let mut paths = self.image.paths();
        paths.extend(latest.paths());
        paths
    }

    fn commit_random_metadata(&mut self, random: &mut Random) {
        let mut sequences: Vec<Sequence> = self.journal.keys().copied().collect();
        if self.model == FilesystemModel::Ext4 {
            let count = random.below(sequences.len() as u64 + 1) as usize;
            self.commit_journal(sequences.get(count).copied().unwrap_or(self.next));
        } else {
            sequences.retain(|_| random.below(2) == 0);
            self.commit_with_dependencies(sequences, None);
        }
    }

    /// Finds the first of a file's writes that depends on a lost metadata change. Drops that write
    /// and all later ones.
    fn drop_dependent_writes(&self, id: InodeId, size: u64, writes: &mut Vec<Write>) {
        let mut changes = self.changes_involving(id, self.next);
        let resize = changes.find(|change| change.metadata.resized_file().is_some());
        let mut limit = resize.map_or(self.next, |change| change.sequence);
        // On ext4, an append updates the file size through the journal, so it cannot survive if an
        // earlier journal entry is lost.
        if self.model == FilesystemModel::Ext4
            && let Some(&lost) = self.journal.keys().next()
            && let Some(append) = writes.iter().find(|it| it.sequence > lost && it.end() > size)
        {
            limit = limit.min(append.sequence);
        }
        writes.retain(|write| write.sequence < limit);
    }
}

fn byte_count(writes: &[Write]) -> usize {
    writes.iter().map(|write| write.bytes.len()).sum()
}

/// Groups per-page writes by the `write` call that they belong to.
fn group_by_call(writes: &[Write]) -> impl Iterator<Item = &[Write]> {
    writes.chunk_by(|a, b| a.sequence == b.sequence)
}

/// Returns a random sector boundary strictly inside a write, or `None` if the write lies within one
/// sector.
fn random_inner_sector_boundary(parts: &[Write], random: &mut Random) -> Option<u64> {
    let first = parts.iter().map(|part| part.offset).min()? / SECTOR_SIZE;
    let last = (parts.iter().map(Write::end).max()? - 1) / SECTOR_SIZE;
    (first < last).then(|| (first + 1 + random.below(last - first)) * SECTOR_SIZE)
}

/// Truncates the write with the number `sequence` at the file offset `end`, and drops all later
/// writes.
fn truncate_writes(writes: &mut Vec<Write>, sequence: Sequence, end: u64) {
    writes.retain_mut(|write| {
        if write.sequence == sequence {
            write.clip(end);
        }
        write.sequence <= sequence && !write.bytes.is_empty()
    });
}

fn keep_prefix(writes: &mut Vec<Write>, random: &mut Random) {
    let count = random.below(group_by_call(writes).count() as u64 + 1);
    let Some(parts) = group_by_call(writes).nth(count as usize) else { return };
    let end = if random.below(2) == 0 { random_inner_sector_boundary(parts, random) } else { None };
    let sequence = parts[0].sequence;
    truncate_writes(writes, sequence, end.unwrap_or(0));
}

fn tear_first_write(writes: &mut Vec<Write>, random: &mut Random) {
    let torn = group_by_call(writes)
        .find_map(|parts| Some((parts[0].sequence, random_inner_sector_boundary(parts, random)?)));
    if let Some((sequence, end)) = torn {
        truncate_writes(writes, sequence, end);
    }
}

/// Keeps a random prefix of the writes to each page, since the page cache writes back whole pages
/// independently. Appends are the exception: if a write ends beyond the offset `ordered_from`, all
/// pages from that offset onwards are treated as one page.
fn keep_prefix_per_page(
    writes: Vec<Write>,
    ordered_from: Option<u64>,
    random: &mut Random,
) -> Vec<Write> {
    let grown_from = ordered_from.filter(|&size| writes.iter().any(|write| write.end() > size));
    let last_group = grown_from.map_or(u64::MAX, |size| size / PAGE_SIZE);
    let mut groups: BTreeMap<u64, Vec<Write>> = BTreeMap::new();
    for write in writes {
        groups.entry(write.page().min(last_group)).or_default().push(write);
    }
    let mut kept = Vec::new();
    for group in groups.into_values() {
        let count = random.below(group.len() as u64 + 1);
        kept.extend(group.into_iter().take(count as usize));
    }
    kept
}

fn describe(metadata: &Metadata, paths: &Paths) -> Option<String> {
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
        Metadata::Resize(id, _) => ("change to the size of", id),
        Metadata::Hole(id, _) => ("hole in", id),
        Metadata::Allocate(_) => return None,
    };
    Some(format!("{what} {}", paths.get(id)?))
}
