//! The states that a power loss can leave, as a finite set of choices.
//!
//! First comes the choice among the uncommitted metadata changes: on ext4 the length of a prefix,
//! and otherwise a yes or no for each. Given that, the files are independent of each other, and
//! each has its [`FileChoices`]. Different choices can lead to equal states. `tearing.rs` adds
//! the choices that tear a write.

use super::change::{Change, Commit, Metadata, Write};
use super::page_set::ALL_PAGES;
use super::{Disk, FilesystemModel, InodeId, PAGE_SIZE, Sequence};

/// A callback that takes the number of alternatives and returns the index of the chosen one.
pub(super) type Choose<'a> = &'a mut dyn FnMut(usize) -> usize;

/// The ways in which the unsynced writes of one file can survive.
pub(super) struct FileChoices {
    /// The possible sizes, in ascending order.
    pub(super) sizes: Vec<u64>,
    /// Groups of writes. Any prefix of a group can survive, independently of the file's size and of
    /// the other groups.
    pub(super) groups: Vec<Vec<Write>>,
    /// The writes from this page on form one group. Each earlier page has a group of its own.
    pub(super) first_ordered_page: u64,
}

/// What survives of the unsynced writes of one file.
pub(super) struct FileOutcome {
    pub(super) size: u64,
    pub(super) writes: Vec<Write>,
}

impl FileChoices {
    pub(super) fn select(&self, choose: Choose<'_>) -> FileOutcome {
        let size = self.sizes[choose(self.sizes.len())];
        let mut writes = Vec::new();
        for group in &self.groups {
            writes.extend_from_slice(&group[..choose(group.len() + 1)]);
        }
        writes.iter_mut().for_each(|write| write.clip(size));
        FileOutcome { size, writes }
    }
}

impl Disk {
    /// Returns the uncommitted changes that a power loss can either keep or lose.
    pub(super) fn optional_changes(&self) -> impl Iterator<Item = &Change> {
        self.journal.values().filter(|change| !change.is_repeated_writeback())
    }

    pub(super) fn commit_chosen_metadata(&mut self, choose: Choose<'_>) {
        let mut sequences: Vec<_> = self.optional_changes().map(|it| it.sequence).collect();
        if self.model == FilesystemModel::Posix {
            sequences.retain(|_| choose(2) == 1);
            return self.commit_with_dependencies(sequences, None);
        }
        let Some(&last) = sequences[..choose(sequences.len() + 1)].last() else { return };
        // Assume that the journal committed as early as possible, right after the last surviving
        // change. Treat any writeback that ended later as unfinished.
        let committed_at = self.journal[&last].at;
        self.reschedule_writeback(|ends_at| if ends_at > committed_at { u64::MAX } else { 0 });
        self.commit_journal(last.successor());
    }

    /// Replaces the end time of every writeback in the journal.
    pub(super) fn reschedule_writeback(&mut self, new_end: impl Fn(u64) -> u64) {
        for change in self.journal.values_mut() {
            if let Metadata::Writeback(writeback) = &mut change.metadata {
                writeback.ends_at = new_end(writeback.ends_at);
            }
        }
    }

    /// Returns the sequence number at or after which no write can grow the file. The new size from
    /// such a write would follow a lost change in the journal, so it would be lost too.
    pub(super) fn growth_limit(&self, id: InodeId) -> Sequence {
        let lost = match self.model {
            FilesystemModel::Ext4 => self.optional_changes().next(),
            FilesystemModel::Posix => self.size_changes(id, self.next).next(),
        };
        lost.map_or(self.next, |change| change.sequence)
    }

    /// Returns the choices for a dirty file, given that all uncommitted metadata is lost.
    pub(super) fn file_choices(&self, id: InodeId) -> FileChoices {
        let (size, limit) = (self.image.size(id), self.growth_limit(id));
        let writes = || self.dirty[&id].unsynced_before(ALL_PAGES, self.next);
        let earlier = || writes().filter(|write| write.sequence < limit);
        let largest = earlier().filter_map(|write| write.new_size).fold(size, u64::max);
        let mut sizes = vec![size, size.next_multiple_of(PAGE_SIZE).min(largest)];
        for write in earlier() {
            // Writeback can stop after any page.
            let page_end = (write.page() + 1) * PAGE_SIZE;
            let ends = write.new_size.into_iter().chain([page_end.min(largest)]);
            sizes.extend(ends.filter(|&end| end > size));
        }
        sizes.sort();
        sizes.dedup();

        // ext4 writes appended pages in one request, so they form one group.
        let is_ordered = self.model == FilesystemModel::Ext4 && largest > size;
        let last_group = if is_ordered { size / PAGE_SIZE } else { u64::MAX };
        let mut groups: Vec<Vec<Write>> = Vec::new();
        for write in writes().filter(|write| self.can_reach_block(id, write, limit)) {
            match groups.last_mut() {
                Some(group) if group[0].page().min(last_group) == write.page().min(last_group) => {
                    group.push(write.clone());
                }
                _ => groups.push(vec![write.clone()]),
            }
        }
        groups.iter_mut().for_each(|group| group.sort_by_key(|write| write.sequence));
        FileChoices { sizes, groups, first_ordered_page: last_group }
    }

    /// Whether a write can land in a block that belongs to the file after the power loss. `limit`
    /// is the file's [`Disk::growth_limit`].
    fn can_reach_block(&self, id: InodeId, write: &Write, limit: Sequence) -> bool {
        let page = write.page();
        let mut earlier = self.changes_involving(id, write.sequence);
        let is_freed = earlier.any(|change| change.metadata.freed_pages().contains(&page));
        let is_allocated =
            self.image.has_page(id, page) || self.dirty[&id].unsynced(page)[0].sequence < limit;
        is_allocated && !is_freed
    }

    pub(super) fn commit_file_outcome(&mut self, id: InodeId, outcome: FileOutcome) {
        for write in outcome.writes {
            self.apply(Commit::Write(id, write));
        }
        self.apply(Commit::Grow(id, outcome.size));
    }
}
