//! Decides which unsynced changes survive a power loss.

use super::change::Write;
use super::image::InodeId;
use super::losses::{Paths, describe, remove_duplicates};
use super::outcome::{Choose, FileOutcome};
use super::page_set::ALL_PAGES;
use super::tearing::SECTOR_SIZE;
use super::{Disk, FilesystemModel, Losses, Sequence, Survival};
use crate::random::Random;

impl Disk {
    /// Simulates a power loss: commits the unsynced changes that survive, and discards the rest.
    pub(crate) fn lose_power(&mut self, survival: Survival, seed: u64) -> Losses {
        let mut random = Random::new(seed);
        self.lose_power_with(survival, &mut |count| random.below(count as u64) as usize)
    }

    /// Simulates the power loss that `choices` select. After shrinking, the choices may not fit the
    /// disk, so a choice that is too large is clamped. A missing choice counts as 0, which selects
    /// the outcome that keeps the least.
    pub(crate) fn lose_power_as(&mut self, choices: &[u64]) -> Losses {
        let mut choices = choices.iter();
        self.lose_power_with(Survival::Any, &mut |count| {
            choices.next().map_or(0, |&choice| choice.min(count as u64 - 1) as usize)
        })
    }

    pub(super) fn lose_power_with(&mut self, survival: Survival, choose: Choose<'_>) -> Losses {
        let (paths, expected) = (self.latest_paths(), self.expected);
        if !matches!(survival, Survival::Reorder | Survival::Any) {
            self.commit_expected();
        }
        if survival != Survival::None {
            self.commit_chosen_metadata(choose);
        }
        let (mut losses, reachable) = (Losses::default(), self.reachable_dirty_files());
        for id in self.dirty.keys().copied().collect::<Vec<_>>() {
            let is_reachable = reachable.binary_search(&id).is_ok();
            let outcome = match survival {
                Survival::Any if is_reachable => self.select_with_tears(id, choose),
                Survival::Any => FileOutcome { size: 0, writes: Vec::new() },
                Survival::Reorder => self.file_choices(id).select(choose),
                _ => self.select_in_order(id, survival, expected, choose),
            };
            if let Some(path) = paths.get(&id) {
                let nothing = FileOutcome { size: 0, writes: Vec::new() };
                let visible = if is_reachable { &outcome } else { &nothing };
                losses.writes.extend(self.report_writes(id, path, visible));
                if self.dirty[&id].has_failed() {
                    losses.others.push(format!("write to {path}"));
                }
            }
            self.commit_file_outcome(id, outcome);
        }
        losses.others.extend(self.journal.values().filter_map(|it| describe(&it.metadata, &paths)));
        remove_duplicates(&mut losses.others);
        self.discard_unsynced();
        self.image.remove_unreachable();
        losses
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

    /// Commits the changes that are normally durable. Assumes that no journal transaction ended
    /// early, and that every writeback finished before the next commit.
    fn commit_expected(&mut self) {
        self.reschedule_writeback(|_| 0);
        self.commit_journal(self.expected);
        let repeated = self.journal.values().filter(|change| change.is_repeated_writeback());
        for sequence in repeated.map(|change| change.sequence).collect::<Vec<_>>() {
            self.commit_change(sequence);
        }
    }

    /// Selects an outcome in which a prefix of a file's writes survives. The prefix ends before the
    /// first write that depends on a lost metadata change.
    fn select_in_order(
        &self,
        id: InodeId,
        survival: Survival,
        expected: Sequence,
        choose: Choose<'_>,
    ) -> FileOutcome {
        let (size, limit) = (self.expected_size(id, expected), self.growth_limit(id));
        let resize = self.size_changes(id, self.next).next().map_or(self.next, |it| it.sequence);
        let mut writes: Vec<_> =
            self.dirty[&id].unsynced_before(ALL_PAGES, resize).cloned().collect();
        writes.sort_by_key(|write| write.sequence);
        let needs_journal = |it: &Write| it.implied_size() > size || self.needs_block(id, it);
        let dependent = writes.iter().position(|it| it.sequence > limit && needs_journal(it));
        writes.truncate(dependent.unwrap_or(writes.len()));
        let cut = match survival {
            Survival::Prefix => self.select_prefix(id, &writes, choose),
            Survival::Tear => group_by_call(&writes)
                .find_map(|parts| Some((parts[0].sequence, self.select_tear(id, parts, choose)?))),
            _ => Some((Sequence::default(), 0)),
        };
        let Some((sequence, end)) = cut else { return FileOutcome { size, writes } };
        // On ext4, the file size can extend past the tear. The size covers the torn write up to the
        // end of the last page that survives, even if only part of that page does.
        let started = writes.iter().filter(|it| it.sequence == sequence && it.offset < end);
        let size = match self.model {
            FilesystemModel::Ext4 => started.map(Write::implied_size).fold(size, u64::max),
            FilesystemModel::Posix => size,
        };
        truncate_writes(&mut writes, sequence, end);
        FileOutcome { size, writes }
    }

    /// Selects the first write that does not survive intact, and the offset at which it is cut.
    fn select_prefix(
        &self,
        id: InodeId,
        writes: &[Write],
        choose: Choose<'_>,
    ) -> Option<(Sequence, u64)> {
        let parts = group_by_call(writes).nth(choose(group_by_call(writes).count() + 1))?;
        let end = if choose(2) == 0 { self.select_tear(id, parts, choose) } else { None };
        Some((parts[0].sequence, end.unwrap_or(0)))
    }

    /// Selects the sector boundary at which a write is torn, or `None` if it cannot be torn.
    fn select_tear(&self, id: InodeId, parts: &[Write], choose: Choose<'_>) -> Option<u64> {
        let first = parts.iter().map(|part| part.offset).min()? / SECTOR_SIZE;
        let last = parts.iter().map(Write::end).max()?.saturating_sub(1) / SECTOR_SIZE;
        let is_inside_atomic = |end: u64| {
            let index = parts.partition_point(|part| part.end() <= end);
            parts.get(index).is_some_and(|part| part.offset < end && self.is_atomic(id, part))
        };
        let ends = (first + 1..=last).map(|sector| sector * SECTOR_SIZE);
        let ends: Vec<u64> = ends.filter(|end| !is_inside_atomic(*end)).collect();
        (!ends.is_empty()).then(|| ends[choose(ends.len())])
    }
}

/// Groups per-page writes by the `write` call that they belong to.
fn group_by_call(writes: &[Write]) -> impl Iterator<Item = &[Write]> {
    writes.chunk_by(|a, b| a.sequence == b.sequence)
}

/// Truncates the write with the number `sequence` at the file offset `end`, and drops all later
/// writes.
fn truncate_writes(writes: &mut Vec<Write>, sequence: Sequence, end: u64) {
    writes.retain_mut(|write| {
        if write.sequence == sequence {
            write.clip(end);
        }
        write.sequence <= sequence && !write.is_empty()
    });
}
