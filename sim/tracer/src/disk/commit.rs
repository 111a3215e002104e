//! Syncs and writeback: which changes become durable, and in which order.

use super::change::{Change, Commit, Entry, Metadata, NameOperation};
use super::dirty::ALL_PAGES;
use super::image::{InodeId, Kind, PAGE_SIZE};
use super::{Disk, FilesystemModel, Sequence};
use std::collections::BTreeSet;
use std::ops::Range;

/// The interval at which ext4 commits its journal, in nanoseconds: the default of the `commit`
/// mount option.
const JOURNAL_INTERVAL: u64 = 5_000_000_000;

/// The files and byte ranges that a sync makes durable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SyncScope {
    Everything,
    Inode {
        id: InodeId,
        /// The byte range to sync. Every page that overlaps the range is written.
        bytes: Range<u64>,
        /// Whether to skip metadata that is not needed to read the data, as `fdatasync` does.
        data_only: bool,
    },
}

fn pages(bytes: &Range<u64>) -> Range<u64> {
    bytes.start / PAGE_SIZE..bytes.end.div_ceil(PAGE_SIZE)
}

impl Disk {
    /// Advances the disk's clocks, and performs the writeback that has become due. Each commit is
    /// dated at the time when it was due.
    pub(crate) fn advance(&mut self, now: u64, wall: i128) {
        let metadata_age = match self.model {
            FilesystemModel::Ext4 => Some(self.writeback.unwrap_or(u64::MAX).min(JOURNAL_INTERVAL)),
            FilesystemModel::Posix => self.writeback,
        };
        let due = |since: u64, age: Option<u64>| since.checked_add(age?).filter(|&at| at <= now);
        loop {
            let change = self.journal.values().next();
            let change = change.and_then(|it| Some((due(it.at, metadata_age)?, it.sequence)));
            let file = self.dirty_since.first();
            let file = file.and_then(|&(since, id)| Some((due(since, self.writeback)?, id)));
            match (change, file) {
                (Some((at, sequence)), _) if file.is_none_or(|(file_at, _)| at <= file_at) => {
                    self.now = self.now.max(at);
                    self.commit_change(sequence);
                }
                (_, Some((at, id))) => {
                    self.now = self.now.max(at);
                    self.write_back(id);
                }
                _ => break,
            }
        }
        self.now = now;
        self.wall = wall;
    }

    /// Commits all unsynced writes to a file. As in Linux, writeback covers the whole file,
    /// regardless of the age of individual pages.
    pub(crate) fn write_back(&mut self, id: InodeId) {
        self.commit_writes(id, ALL_PAGES, self.next);
    }

    /// Completes a sync, which commits the changes in `scope` with sequence numbers below `before`.
    pub(crate) fn sync(&mut self, scope: &SyncScope, before: Sequence) {
        let SyncScope::Inode { id, bytes, data_only } = scope else {
            self.commit_journal(before);
            for id in self.dirty.keys().copied().collect::<Vec<_>>() {
                self.commit_writes(id, ALL_PAGES, before);
            }
            return;
        };
        let is_needed =
            |change: &&Change| !(*data_only && matches!(change.metadata, Metadata::Attributes(..)));
        let mut changes = self.changes_involving(*id, before).filter(is_needed);
        if self.model == FilesystemModel::Ext4 {
            let has_changes = changes.next().is_some();
            drop(changes);
            // Every write changes the modification time, so `fsync` commits the journal after any
            // write. `fdatasync` does so only after a write that allocates blocks.
            let has_written_metadata = if *data_only {
                self.last_allocation(*id, pages(bytes), before).is_some()
            } else {
                let file = self.dirty.get(id);
                file.is_some_and(|file| file.unsynced_before(ALL_PAGES, before).next().is_some())
            };
            if has_changes || has_written_metadata {
                self.commit_journal(before);
            }
        } else {
            let is_own = |change: &&Change| {
                let entries = change.metadata.entries();
                entries.is_empty() || entries.iter().any(|entry| entry.directory == *id)
            };
            let own = changes.filter(is_own).map(|change| change.sequence).collect();
            self.commit_with_dependencies(own, Some(*id));
        }
        self.commit_writes(*id, pages(bytes), before);
    }

    /// Handles a failed sync. The data that it covered is marked as failed, and is not written
    /// back. Metadata changes stay in the journal.
    pub(crate) fn fail_sync(&mut self, scope: &SyncScope, before: Sequence) {
        let (files, pages) = match scope {
            SyncScope::Everything => (self.dirty.keys().copied().collect(), ALL_PAGES),
            SyncScope::Inode { id, bytes, .. } => (vec![*id], pages(bytes)),
        };
        for id in files {
            if let Some(file) = self.dirty.get_mut(&id) {
                file.fail(pages.clone(), before);
                self.mark_if_clean(id);
            }
        }
    }

    pub(super) fn commit_journal(&mut self, before: Sequence) {
        while let Some((&sequence, _)) = self.journal.range(..before).next() {
            self.commit_change(sequence);
        }
    }

    /// Commits the journal entries in `unvisited`, and the earlier entries that they depend on. The
    /// search for dependencies skips the directory entries of `synced_directory`. The caller must
    /// put the changes to that directory in `unvisited`.
    pub(super) fn commit_with_dependencies(
        &mut self,
        mut unvisited: Vec<Sequence>,
        synced_directory: Option<InodeId>,
    ) {
        let mut chosen = BTreeSet::new();
        while let Some(sequence) = unvisited.pop() {
            if chosen.insert(sequence) {
                unvisited.extend(self.dependencies(&self.journal[&sequence], synced_directory));
            }
        }
        for sequence in chosen {
            self.commit_change(sequence);
        }
    }

    /// Returns the earlier journal entries that must commit before `change`. Every file system
    /// needs this order to stay consistent.
    fn dependencies(&self, change: &Change, synced_directory: Option<InodeId>) -> Vec<Sequence> {
        let earlier = |id| self.changes_involving(id, change.sequence);
        let mut needed: Vec<&Change> = Vec::new();
        match &change.metadata {
            Metadata::Attributes(id, _) => {
                let is_attributes = |it: &&Change| matches!(it.metadata, Metadata::Attributes(..));
                needed.extend(self.latest_involving(*id, change.sequence, is_attributes));
            }
            Metadata::Resize(id, _) | Metadata::Hole(id, _) => {
                let is_resize = |it: &&Change| it.metadata.resized_file().is_some();
                needed.extend(self.latest_involving(*id, change.sequence, is_resize));
            }
            Metadata::Names(..) | Metadata::Allocate(_) => {}
        }
        for entry in change.metadata.entries() {
            if Some(entry.directory) != synced_directory {
                let is_same = |it: &Entry| it.directory == entry.directory && it.name == entry.name;
                let has_name = |it: &&Change| it.metadata.entries().iter().any(is_same);
                needed.extend(self.latest_involving(entry.directory, change.sequence, has_name));
            }
            // A directory must be empty before it is removed.
            if let Some(old) = entry.old.filter(|&old| self.is_directory(old))
                && change.metadata.entries().iter().all(|it| it.new != Some(old))
            {
                needed.extend(earlier(old));
            }
        }
        // Moves of directories commit in order, because reordering them could create a directory
        // cycle.
        if self.moves_directory(change) {
            let mut journal = self.journal.range(..change.sequence).map(|(_, it)| it);
            needed.extend(journal.rfind(|it| self.moves_directory(it)));
        }
        needed.iter().map(|it| it.sequence).collect()
    }

    fn latest_involving(
        &self,
        id: InodeId,
        before: Sequence,
        predicate: impl FnMut(&&Change) -> bool,
    ) -> Option<&Change> {
        let keys = self.involving.range((id, Sequence(0))..(id, before));
        keys.map(|(_, sequence)| &self.journal[sequence]).rfind(predicate)
    }

    fn is_directory(&self, id: InodeId) -> bool {
        self.image.get(id).is_some_and(|inode| inode.kind == Kind::Directory)
    }

    fn moves_directory(&self, change: &Change) -> bool {
        let Metadata::Names(NameOperation::Rename, entries) = &change.metadata else {
            return false;
        };
        entries[0].directory != entries[1].directory
            && entries.iter().filter_map(|entry| entry.new).any(|id| self.is_directory(id))
    }

    fn commit_change(&mut self, sequence: Sequence) {
        let Some(change) = self.journal.remove(&sequence) else { return };
        let mut inodes = change.metadata.inodes();
        for &id in &inodes {
            self.involving.remove(&(id, sequence));
        }
        if self.model == FilesystemModel::Ext4
            && let Some(id) = change.metadata.allocated_file()
        {
            self.commit_writes(id, ALL_PAGES, sequence);
        }
        if let Some(id) = change.metadata.resized_file()
            && let Some(file) = self.dirty.get_mut(&id)
        {
            file.discard_unsynced(&change.metadata, sequence);
            self.mark_if_clean(id);
        }
        inodes.extend(self.apply(Commit::Metadata(change)));
        for id in inodes {
            self.free_if_orphaned(id);
        }
    }

    fn free_if_orphaned(&mut self, id: InodeId) {
        if id == InodeId::ROOT
            || self.image.get(id).is_none_or(|inode| inode.links > 0)
            || self.changes_involving(id, self.next).next().is_some()
        {
            return;
        }
        if let Some(since) = self.dirty.remove(&id).and_then(|file| file.since) {
            self.dirty_since.remove(&(since, id));
        }
        self.apply(Commit::Free(id));
    }

    /// Returns the sequence number of the last unsynced write that extends the file or fills a
    /// hole. Such a write also changes metadata. Only writes within `pages` and with a sequence
    /// number below `before` are considered.
    fn last_allocation(
        &self,
        id: InodeId,
        pages: Range<u64>,
        before: Sequence,
    ) -> Option<Sequence> {
        let inode = self.image.get(id)?;
        let writes = self.dirty.get(&id)?.unsynced_before(pages, before);
        let allocating =
            writes.filter(|it| it.end() > inode.size || !inode.pages.contains_key(&it.page()));
        allocating.map(|write| write.sequence).max()
    }

    fn commit_writes(&mut self, id: InodeId, pages: Range<u64>, before: Sequence) {
        let Some(file) = self.dirty.get(&id) else { return };
        let last = file.unsynced_before(pages.clone(), before).map(|write| write.sequence).max();
        let Some(last) = last else { return };
        let is_resize = |change: &&Change| change.metadata.resized_file().is_some();
        let resize = self.latest_involving(id, last, is_resize).map(|change| change.sequence);
        if self.model == FilesystemModel::Ext4 {
            if let Some(resize) = resize {
                self.commit_journal(Sequence(resize.0 + 1));
            }
            if let Some(allocation) = self.last_allocation(id, pages.clone(), before) {
                self.commit_journal(allocation);
            }
        } else {
            self.commit_with_dependencies(resize.into_iter().collect(), None);
        }
        let Some(file) = self.dirty.get_mut(&id) else { return };
        for write in file.take(pages, before) {
            self.apply(Commit::Write(id, write));
        }
        self.mark_if_clean(id);
    }

    fn mark_if_clean(&mut self, id: InodeId) {
        debug_assert!(
            self.dirty.get(&id).is_none_or(|file| match file.since {
                Some(since) => self.dirty_since.contains(&(since, id)),
                None => !file.has_unsynced(),
            }),
            "{id:?} is dirty but not queued for writeback"
        );
        let Some(file) = self.dirty.get_mut(&id).filter(|file| !file.has_unsynced()) else {
            return;
        };
        if let Some(since) = file.since.take() {
            self.dirty_since.remove(&(since, id));
        }
        if !file.has_failed() {
            self.dirty.remove(&id);
        }
    }
}
