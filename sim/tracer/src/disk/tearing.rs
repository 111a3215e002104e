//! Refines the choices of a power loss to sectors, the unit that a disk writes atomically.
//!
//! Each sector of a torn page holds one of the versions that it has had since its last sync,
//! independently of the other sectors. Data that ext4 appends still survives as a prefix. A file
//! can end at a sector boundary within an append, which POSIX allows; ext4 itself leaves zeros
//! there.
//!
//! In every choice, 0 keeps the least and the last alternative keeps the most. If a tear is
//! possible, it is alternative 1, and the next choice selects its shape.

use super::change::Write;
use super::outcome::{Choose, FileChoices, FileOutcome};
use super::{Disk, InodeId, Page};
use std::collections::BTreeMap;

pub(super) const SECTOR_SIZE: u64 = 512;

/// The part of a write that falls into one sector.
pub(super) struct SectorWrite {
    pub(super) write: Write,
    /// Whether the bytes differ from those that the sector had before.
    pub(super) is_change: bool,
}

impl Disk {
    /// Returns the dirty files that still have a name if all uncommitted metadata is lost.
    pub(super) fn reachable_dirty_files(&self) -> Vec<InodeId> {
        let paths = self.image.paths();
        self.dirty.keys().copied().filter(|id| paths.contains_key(id)).collect()
    }

    /// Selects any outcome for a dirty file, given that all uncommitted metadata is lost.
    pub(super) fn select_with_tears(&self, id: InodeId, choose: Choose<'_>) -> FileOutcome {
        let choices = self.file_choices(id);
        let size = select_size(&choices, choose);
        let mut writes = Vec::new();
        for group in &choices.groups {
            let parts = self.split_into_sectors(id, group).into_iter();
            let visible = parts.filter(|part| part.is_change && part.write.offset < size);
            let mut parts: Vec<Write> = visible.map(|part| part.write).collect();
            select_parts(&mut parts, group[0].page() >= choices.first_ordered_page, choose);
            writes.append(&mut parts);
        }
        writes.iter_mut().for_each(|write| write.clip(size));
        FileOutcome { size, writes }
    }

    /// Splits writes, which must be sorted by sequence number, at sector boundaries.
    pub(super) fn split_into_sectors(&self, id: InodeId, writes: &[Write]) -> Vec<SectorWrite> {
        let mut pages: BTreeMap<u64, Page> = BTreeMap::new();
        let mut parts = Vec::new();
        for write in writes {
            let durable = self.image.get(id).and_then(|inode| inode.pages.get(&write.page()));
            let page =
                pages.entry(write.page()).or_insert_with(|| durable.map_or([0; _], |page| **page));
            let mut offset = write.offset;
            while offset < write.end() {
                let end = write.end().min((offset + 1).next_multiple_of(SECTOR_SIZE));
                let part = write.slice(offset..end);
                offset = end;
                parts.push(SectorWrite { is_change: !part.is_in(page), write: part });
            }
            write.copy_to(page);
        }
        parts
    }
}

/// Selects one of `count` alternatives without a tear, or `None` for a tear.
fn select_whole(count: usize, can_tear: bool, choose: Choose<'_>) -> Option<usize> {
    if !can_tear {
        return Some(if count > 1 { choose(count) } else { 0 });
    }
    match choose(count + 1) {
        1 => None,
        index => Some(index.saturating_sub(1)),
    }
}

fn select_size(choices: &FileChoices, choose: Choose<'_>) -> u64 {
    let sizes = &choices.sizes;
    let appended = sizes[0]..sizes[sizes.len() - 1];
    let mut boundaries = Vec::new();
    for write in choices.groups.iter().flatten() {
        let first = (write.offset + 1).next_multiple_of(SECTOR_SIZE);
        let inside = (first..write.end()).step_by(SECTOR_SIZE as usize);
        boundaries.extend(
            inside.filter(|end| appended.contains(end) && sizes.binary_search(end).is_err()),
        );
    }
    boundaries.sort();
    boundaries.dedup();
    match select_whole(sizes.len(), !boundaries.is_empty(), choose) {
        Some(index) => sizes[index],
        None => boundaries[choose(boundaries.len())],
    }
}

/// Removes the lost parts from the sector writes of one group. If `is_ordered` is set, a prefix
/// survives.
fn select_parts(parts: &mut Vec<Write>, is_ordered: bool, choose: Choose<'_>) {
    let key = |index: usize| parts.get(index).map(|part| (part.sequence, part.page()));
    let (whole, torn): (Vec<usize>, Vec<usize>) =
        (0..=parts.len()).partition(|&length| length == 0 || key(length - 1) != key(length));
    let sector = |part: &Write| part.offset / SECTOR_SIZE;
    let mut versions: BTreeMap<u64, usize> = BTreeMap::new();
    for part in &*parts {
        *versions.entry(sector(part)).or_default() += 1;
    }
    let can_tear = if is_ordered { !torn.is_empty() } else { versions.len() > 1 };
    if let Some(index) = select_whole(whole.len(), can_tear, choose) {
        return parts.truncate(whole[index]);
    }
    if is_ordered {
        return parts.truncate(torn[choose(torn.len())]);
    }
    // One choice covers all sectors, as the digits of a mixed-radix number.
    let mut digits = choose(versions.values().fold(1, |all, count| all.saturating_mul(count + 1)));
    for count in versions.values_mut() {
        (*count, digits) = (digits % (*count + 1), digits / (*count + 1));
    }
    parts.retain(|part| {
        let remaining = versions.entry(sector(part)).or_default();
        std::mem::replace(remaining, remaining.saturating_sub(1)) > 0
    });
}
