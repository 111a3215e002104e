//! Syncs and writeback: which changes become durable, and in which order.

use super::change::{Commit, Metadata};
use super::ext4::JOURNAL_INTERVAL;
use super::page_set::{ALL_PAGES, overlapping_pages};
use super::{Disk, FilesystemModel, InodeId, Sequence};
use std::ops::Range;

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
        let pages = overlapping_pages(bytes);
        match self.model {
            FilesystemModel::Ext4 => self.sync_ext4(*id, pages, *data_only, before),
            FilesystemModel::Posix => self.sync_posix(*id, pages, *data_only, before),
        }
    }

    /// Handles a failed sync. The data that it covered is marked as failed, and is not written
    /// back. Metadata changes stay in the journal.
    pub(crate) fn fail_sync(&mut self, scope: &SyncScope, before: Sequence) {
        let (files, pages) = match scope {
            SyncScope::Everything => (self.dirty.keys().copied().collect(), ALL_PAGES),
            SyncScope::Inode { id, bytes, .. } => (vec![*id], overlapping_pages(bytes)),
        };
        for id in files {
            if let Some(file) = self.dirty.get_mut(&id) {
                file.fail(pages.clone(), before);
                self.mark_if_clean(id);
            }
        }
    }

    pub(super) fn commit_journal(&mut self, before: Sequence) {
        self.expected = self.expected.max(before);
        while let Some((&sequence, _)) = self.journal.range(..before).next() {
            self.commit_change(sequence);
        }
    }

    pub(super) fn commit_change(&mut self, sequence: Sequence) {
        let Some(change) = self.take_change(sequence) else { return };
        let mut inodes = change.metadata.inodes();
        if let Some(id) = change.metadata.resized_file()
            && let Some(file) = self.dirty.get_mut(&id)
        {
            file.discard_unsynced(&change.metadata, sequence);
            self.mark_if_clean(id);
        }
        match change.metadata {
            Metadata::Writeback(writeback) => self.commit_writeback(writeback),
            _ => inodes.extend(self.apply(Commit::Metadata(change))),
        }
        for id in inodes {
            self.free_if_orphaned(id);
        }
    }

    pub(super) fn free_if_orphaned(&mut self, id: InodeId) {
        if id == InodeId::ROOT
            || self.image.get(id).is_none_or(|inode| inode.links > 0)
            || self.unnamed.contains(&id)
            || self.changes_involving(id, self.next).next().is_some()
        {
            return;
        }
        if let Some(since) = self.dirty.remove(&id).and_then(|file| file.since) {
            self.dirty_since.remove(&(since, id));
        }
        self.cached.remove(&id);
        self.apply(Commit::Free(id));
    }

    /// Commits a file's truncations, extensions and holes with sequence numbers below `before`.
    pub(super) fn commit_size_changes(&mut self, id: InodeId, before: Sequence) {
        loop {
            let Some(change) = self.size_changes(id, before).next() else { return };
            let sequence = change.sequence;
            if self.model == FilesystemModel::Ext4 && self.changes_extents(id, &change.metadata) {
                self.commit_journal(sequence.successor());
            } else {
                self.commit_change(sequence);
            }
        }
    }

    /// Commits the writes within `pages` whose sequence numbers are below `before`, and the
    /// metadata that they depend on.
    pub(super) fn commit_writes(&mut self, id: InodeId, pages: Range<u64>, before: Sequence) {
        let Some(file) = self.dirty.get(&id) else { return };
        let last = file.unsynced_before(pages.clone(), before).map(|write| write.sequence).max();
        let Some(last) = last else { return };
        self.commit_size_changes(id, last);
        if self.model == FilesystemModel::Ext4 {
            self.commit_allocations(id, pages.clone(), before);
        }
        self.apply_writes(id, pages, before);
    }

    /// Like [`Disk::commit_writes`], for writes whose metadata has already committed.
    pub(super) fn apply_writes(&mut self, id: InodeId, pages: Range<u64>, before: Sequence) {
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
