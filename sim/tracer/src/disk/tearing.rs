//! Adds torn writes to the outcomes of a power loss. A disk writes only single sectors atomically.
//!
//! Each sector of a torn page holds one of the versions that it has had since its last sync,
//! independently of the other sectors. POSIX also lets a file end at a sector boundary within an
//! append. ext4 is stricter:
//!
//! * The size on disk is the end of a write (`ext4_da_do_write_end`) or of a page
//!   (`mpage_map_and_submit_extent`), so zeros follow a tear inside a page.
//! * A new block becomes part of the file only with a commit that follows its data, so the first
//!   write to it is never torn.
//! * Appended data survives as a prefix.
//!
//! In every choice, 0 keeps the least and the last alternative keeps the most. If a tear is
//! possible, it is alternative 1, and the next choice selects its shape.

use super::change::Write;
use super::outcome::{Choose, FileChoices, FileOutcome};
use super::{Disk, FilesystemModel, InodeId, Page};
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

    /// Selects an outcome, possibly torn, for a dirty file. Assumes uncommitted metadata is lost.
    pub(super) fn select_with_tears(&self, id: InodeId, choose: Choose<'_>) -> FileOutcome {
        let choices = self.file_choices(id);
        let size = select_size(&choices, self.model, choose);
        let mut writes = Vec::new();
        for group in &choices.groups {
            let parts = self.split_into_sectors(id, group).into_iter();
            let visible = parts.filter(|part| part.is_change && part.write.offset < size);
            let mut parts: Vec<Write> = visible.map(|part| part.write).collect();
            let is_ordered = group[0].page() >= choices.first_ordered_page;
            select_parts(&mut parts, is_ordered, &|part| self.is_atomic(id, part), choose);
            writes.append(&mut parts);
        }
        writes.iter_mut().for_each(|write| write.clip(size));
        FileOutcome { size, writes }
    }

    /// Whether `part`, the part of a write within one page, cannot be torn.
    pub(super) fn is_atomic(&self, id: InodeId, part: &Write) -> bool {
        self.model == FilesystemModel::Ext4
            && !part.is_store
            && !self.image.has_page(id, part.page())
            && self.dirty[&id].unsynced(part.page())[0].sequence == part.sequence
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

/// Chooses one of `count` untorn outcomes, and returns its index. If `can_tear` is set, the choice
/// can also be a torn outcome, which is returned as `None`.
fn select_whole(count: usize, can_tear: bool, choose: Choose<'_>) -> Option<usize> {
    if !can_tear {
        return Some(if count > 1 { choose(count) } else { 0 });
    }
    match choose(count + 1) {
        1 => None,
        index => Some(index.saturating_sub(1)),
    }
}

fn select_size(choices: &FileChoices, model: FilesystemModel, choose: Choose<'_>) -> u64 {
    let sizes = &choices.sizes;
    if model == FilesystemModel::Ext4 {
        return sizes[select_whole(sizes.len(), false, choose).unwrap_or_default()];
    }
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
fn select_parts(
    parts: &mut Vec<Write>,
    is_ordered: bool,
    is_atomic: &dyn Fn(&Write) -> bool,
    choose: Choose<'_>,
) {
    let key = |index: usize| parts.get(index).map(|part| (part.sequence, part.page()));
    let (whole, mut torn): (Vec<usize>, Vec<usize>) =
        (0..=parts.len()).partition(|&length| length == 0 || key(length - 1) != key(length));
    torn.retain(|&length| !is_atomic(&parts[length]));
    let sector = |part: &Write| part.offset / SECTOR_SIZE;
    let mut versions: BTreeMap<u64, usize> = BTreeMap::new();
    for part in parts.iter().filter(|part| !is_atomic(part)) {
        *versions.entry(sector(part)).or_default() += 1;
    }
    let can_tear = if is_ordered { !torn.is_empty() } else { versions.len() > 1 };
    if let Some(index) = select_whole(whole.len(), can_tear, choose) {
        return parts.truncate(whole[index]);
    }
    if is_ordered {
        return parts.truncate(torn[choose(torn.len())]);
    }
    // One choice covers all sectors. It is a mixed-radix number with one digit per sector.
    let mut digits = choose(versions.values().fold(1, |all, count| all.saturating_mul(count + 1)));
    for count in versions.values_mut() {
        (*count, digits) = (digits % (*count + 1), digits / (*count + 1));
    }
    parts.retain(|part| {
        if is_atomic(part) {
            return true;
        }
        let remaining = versions.entry(sector(part)).or_default();
        std::mem::replace(remaining, remaining.saturating_sub(1)) > 0
    });
}
