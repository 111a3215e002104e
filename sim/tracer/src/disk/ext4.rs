//! The rules of ext4 with `data=ordered` and the default mount options.
//!
//! ext4 commits its whole running transaction whenever a sync needs a part of it. But another
//! process or the periodic commit can end a transaction at any moment, so a sync *guarantees* only
//! the journal up to the last change that it needs. The changes between that one and the sync are
//! merely *expected* to be durable: see `Disk::expected`.

use super::change::{Change, Commit, Metadata, NameOperation, Write, Writeback};
use super::page_set::{ALL_PAGES, overlapping_pages};
use super::{Disk, FilesystemModel, InodeId, PAGE_SIZE, Sequence};
use std::ops::Range;

/// The interval at which ext4 commits its journal, in nanoseconds: the default of the `commit`
/// mount option.
pub(super) const JOURNAL_INTERVAL: u64 = 5_000_000_000;
/// The maximum duration of asynchronous writeback, in nanoseconds.
const WRITEBACK_TIME: u64 = 100_000_000;

impl Disk {
    /// Completes a sync of one inode, as `ext4_sync_file` does.
    pub(super) fn sync_ext4(
        &mut self,
        id: InodeId,
        pages: Range<u64>,
        data_only: bool,
        before: Sequence,
    ) {
        if self.is_directory(id) {
            return self.commit_journal(before);
        }
        let expected = self.expected;
        let is_needed = |change: &&Change| match change.metadata {
            Metadata::Names(NameOperation::Create, _) => true,
            Metadata::Names(..) | Metadata::Attributes(..) | Metadata::Truncate(..) => !data_only,
            Metadata::Extend { .. } | Metadata::Hole(..) | Metadata::Writeback(_) => false,
        };
        let last_needed = self.changes_involving(id, before).rfind(is_needed);
        if let Some(sequence) = last_needed.map(|change| change.sequence) {
            self.commit_journal(sequence.successor());
        }
        self.commit_size_changes(id, before);
        let stamp = self.cached.get(&id).and_then(|file| file.stamp);
        let has_new_time = stamp.is_some_and(|(sequence, at)| {
            (expected..before).contains(&sequence) && self.now - at < JOURNAL_INTERVAL
        });
        let allocates = self.last_new_page(id, pages.clone(), before).is_some();
        self.forget_writeback(id, &pages, before);
        self.commit_writes(id, pages, before);
        if self.expected > expected || allocates || (has_new_time && !data_only) {
            self.expected = self.expected.max(before);
        }
    }

    /// Removes the journal entries for writeback that a sync supersedes.
    fn forget_writeback(&mut self, id: InodeId, pages: &Range<u64>, before: Sequence) {
        let is_superseded = |change: &&Change| {
            let writeback = change.metadata.writeback();
            writeback.is_some_and(|it| pages.start <= it.pages.start && it.pages.end <= pages.end)
        };
        let superseded = self.changes_involving(id, before).filter(is_superseded);
        for sequence in superseded.map(|change| change.sequence).collect::<Vec<_>>() {
            self.take_change(sequence);
        }
    }

    /// Whether a truncation, extension or hole changes the size or the blocks of the durable inode.
    /// If not, `fdatasync` has no reason to commit the journal.
    pub(super) fn changes_extents(&self, id: InodeId, metadata: &Metadata) -> bool {
        let Some(inode) = self.image.get(id) else { return false };
        let freed = metadata.freed_pages();
        let frees = inode.reserved.overlaps(&freed) || inode.pages.range(freed).next().is_some();
        match metadata {
            Metadata::Truncate(_, size) => frees || *size != inode.size,
            Metadata::Extend { size, reserved, .. } => {
                *size > inode.size || reserved.clone().any(|page| !inode.has_block(page))
            }
            _ => frees,
        }
    }

    /// Commits the journal up to the last write in `pages` that changes metadata. A write does so
    /// if it extends the file, or if it needs a new block.
    pub(super) fn commit_allocations(&mut self, id: InodeId, pages: Range<u64>, before: Sequence) {
        let (Some(inode), Some(file)) = (self.image.get(id), self.dirty.get(&id)) else { return };
        let (mut last, mut last_new_page) = (None, None);
        for write in file.unsynced_before(pages.clone(), before) {
            let is_new = self.needs_block(id, write) && last_new_page != Some(write.page());
            if is_new {
                last_new_page = Some(write.page());
            }
            if is_new || write.new_size > Some(inode.size) {
                last = last.max(Some(write.sequence));
            }
        }
        if let Some(last) = last {
            self.commit_journal(last.successor());
            self.commit_allocated_size(id, pages, before);
        }
    }

    pub(super) fn needs_block(&self, id: InodeId, write: &Write) -> bool {
        write.has_data() && !self.image.has_page(id, write.page())
    }

    fn last_new_page(&self, id: InodeId, pages: Range<u64>, before: Sequence) -> Option<u64> {
        let writes = self.dirty.get(&id)?.unsynced_before(pages, before);
        writes.filter(|write| self.needs_block(id, write)).last().map(Write::page)
    }

    /// Commits the size that ext4 journals when it allocates blocks for `pages`: the end of the
    /// last new block, or the end of the file if that comes first.
    fn commit_allocated_size(&mut self, id: InodeId, pages: Range<u64>, before: Sequence) {
        let Some(page) = self.last_new_page(id, pages, before) else { return };
        let (page_end, mut size) = ((page + 1) * PAGE_SIZE, self.image.size(id));
        let mut writes = self.dirty[&id].unsynced_before(page..u64::MAX, before);
        while size < page_end
            && let Some(write) = writes.next()
        {
            size = size.max(write.new_size.unwrap_or(0).min(page_end));
        }
        drop(writes);
        self.apply(Commit::Grow(id, size));
    }

    /// Logs writeback without a journal commit or a cache flush, as by `sync_file_range` or
    /// `O_DIRECT`. The data becomes durable with the first commit after the writeback has ended.
    pub(crate) fn start_writeback(&mut self, id: InodeId, bytes: Range<u64>, is_awaited: bool) {
        let (pages, before) = (overlapping_pages(&bytes), self.next);
        let Some(file) = self.dirty.get(&id) else { return };
        if self.model == FilesystemModel::Ext4
            && file.unsynced_before(pages.clone(), before).next().is_some()
        {
            let ends_at = if is_awaited { self.now } else { self.now + WRITEBACK_TIME };
            self.log(Metadata::Writeback(Writeback { id, pages, before, ends_at }));
        }
    }

    /// Starts the writeback that `auto_da_alloc` triggers, but only if some data is waiting for
    /// block allocation. A file that was preallocated or overwritten in place has no such data.
    pub(super) fn flush_delayed_blocks(&mut self, id: InodeId) {
        let Some(file) = self.dirty.get(&id) else { return };
        if file.unsynced_before(ALL_PAGES, self.next).any(|write| self.is_delayed(id, write)) {
            self.start_writeback(id, 0..u64::MAX, false);
        }
    }

    /// Whether a write is waiting for delayed allocation.
    fn is_delayed(&self, id: InodeId, write: &Write) -> bool {
        let page = write.page();
        let mut has_block = false;
        // Scan backwards, and stop at the last change that freed the page. Earlier changes do not
        // matter, and a file that is rewritten in a loop has many.
        for Change { sequence, metadata, .. } in self.changes_involving(id, self.next).rev() {
            match metadata {
                Metadata::Extend { reserved, .. } => has_block |= reserved.contains(&page),
                Metadata::Writeback(it) if it.pages.contains(&page) => {
                    has_block |= self.dirty[&id].unsynced(page)[0].sequence < it.before;
                }
                _ if !metadata.freed_pages().contains(&page) => {}
                _ => return *sequence <= write.sequence && write.has_data() && !has_block,
            }
        }
        has_block |= self.image.get(id).is_some_and(|inode| inode.has_block(page));
        write.has_data() && !has_block
    }

    /// Commits the journal entry of a writeback. ext4 allocates unwritten extents, which read as
    /// zeros, and converts them in a later transaction once the data has arrived
    /// (`dioread_nolock`). A commit in between persists the file's size without its data.
    pub(super) fn commit_writeback(&mut self, writeback: Writeback) {
        let Writeback { id, ref pages, before, ends_at } = writeback;
        self.commit_allocated_size(id, pages.clone(), before);
        if ends_at <= self.now {
            self.apply_writes(id, pages.clone(), before);
        } else {
            self.log(Metadata::Writeback(writeback));
        }
    }

    /// Returns the size that a file is expected to have on disk. If an append lands in an existing
    /// block, ext4 journals the new size at once, and can commit that size without the data.
    pub(super) fn expected_size(&self, id: InodeId, expected: Sequence) -> u64 {
        let writes = self.dirty[&id].unsynced_before(ALL_PAGES, self.next);
        let journaled = writes.filter(|write| {
            self.model == FilesystemModel::Ext4
                && self.image.has_page(id, write.page())
                && (write.sequence < expected || self.now - write.at >= JOURNAL_INTERVAL)
        });
        journaled.filter_map(|write| write.new_size).fold(self.image.size(id), u64::max)
    }
}
