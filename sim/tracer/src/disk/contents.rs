//! Logs changes to the contents, size and blocks of regular files.
//!
//! These methods ignore a file that has been freed in the image, since no power loss could bring
//! the file back.

use super::change::{Metadata, Write};
use super::page_set::{contained_pages, overlapping_pages};
use super::{Disk, InodeId, PAGE_SIZE, Sequence};
use std::ops::Range;

/// The coarsest granularity of Linux's file timestamps, in nanoseconds: one tick at `HZ=100`.
const TIMESTAMP_TICK: u64 = 10_000_000;

/// The part of a file's state that the kernel keeps only in memory.
#[derive(Clone)]
pub(super) struct CachedFile {
    /// The size that programs see.
    size: u64,
    /// The sequence number and the time of the last write that changed the modification time.
    pub(super) stamp: Option<(Sequence, u64)>,
    /// Whether the file has been truncated to zero, and not been closed since.
    is_truncated: bool,
}

impl Disk {
    fn cached_file(&mut self, id: InodeId) -> Option<&mut CachedFile> {
        let size = self.image.get(id)?.size;
        Some(self.cached.entry(id).or_insert(CachedFile { size, stamp: None, is_truncated: false }))
    }

    pub(crate) fn write(&mut self, id: InodeId, offset: u64, bytes: &[u8]) {
        let (sequence, now) = (self.next, self.now);
        if let Some(file) = self.cached_file(id)
            && file.stamp.is_none_or(|(_, at)| now - at >= TIMESTAMP_TICK)
        {
            file.stamp = Some((sequence, now));
        }
        self.log_data(id, offset, bytes, false);
    }

    /// Logs stores to a mapping. Unlike a write, they may leave the modification time unchanged.
    pub(crate) fn store(&mut self, id: InodeId, offset: u64, bytes: &[u8]) {
        self.has_stored = true;
        self.log_data(id, offset, bytes, true);
    }

    fn log_data(&mut self, id: InodeId, mut offset: u64, mut bytes: &[u8], is_store: bool) {
        let Some(file) = self.cached_file(id).filter(|_| !bytes.is_empty()) else { return };
        let old_size = file.size;
        file.size = old_size.max(offset + bytes.len() as u64);
        let sequence = self.take_sequence();
        let last_page = (offset + bytes.len() as u64 - 1) / PAGE_SIZE;
        if last_page * PAGE_SIZE > offset.max(old_size) {
            self.last_crossing = Some((id, last_page, sequence));
        }
        while !bytes.is_empty() {
            let room = (PAGE_SIZE - offset % PAGE_SIZE) as usize;
            let (head, rest) = bytes.split_at(room.min(bytes.len()));
            let end = offset + head.len() as u64;
            let write = self.new_write(sequence, offset, head.to_vec());
            let new_size = (end > old_size).then_some(end);
            self.push_write(id, Write { new_size, is_store, ..write });
            (offset, bytes) = (end, rest);
        }
    }

    /// Whether the last append that crossed a block boundary is still unsynced. If so, a power loss
    /// can tear it.
    pub(crate) fn has_append_across_blocks(&self) -> bool {
        let Some((id, page, sequence)) = self.last_crossing else { return false };
        let Some(file) = self.dirty.get(&id) else { return false };
        file.unsynced_before(page..page + 1, self.next).any(|write| write.sequence == sequence)
    }

    /// Logs a truncation. `size` must not exceed the file's current size.
    pub(crate) fn truncate(&mut self, id: InodeId, size: u64) {
        let Some(file) = self.cached_file(id) else { return };
        let old_size = std::mem::replace(&mut file.size, size);
        file.is_truncated |= size == 0;
        self.log(Metadata::Truncate(id, size));
        self.zero_in_page(id, size..old_size.min(size.next_multiple_of(PAGE_SIZE)));
    }

    /// Logs that a file grows to at least `size` bytes, and gets blocks for the range `reserved`.
    pub(crate) fn extend(&mut self, id: InodeId, size: u64, reserved: Range<u64>) {
        let Some(file) = self.cached_file(id) else { return };
        file.size = file.size.max(size);
        self.log(Metadata::Extend { id, size, reserved: overlapping_pages(&reserved) });
    }

    pub(crate) fn punch_hole(&mut self, id: InodeId, bytes: Range<u64>) {
        let Some(file) = self.cached_file(id) else { return };
        // Before it punches the hole, ext4 raises the file's on-disk size to the end of the hole.
        let end = bytes.end.min(file.size);
        if bytes.start <= end && end > self.image.size(id) {
            let sequence = self.take_sequence();
            let write = self.new_write(sequence, end - 1, Vec::new());
            self.push_write(id, Write { new_size: Some(end), ..write });
        }
        let pages = contained_pages(&bytes);
        self.zero_in_page(id, bytes.start..bytes.end.min(pages.start * PAGE_SIZE));
        self.zero_in_page(id, pages.end * PAGE_SIZE..bytes.end);
        if !pages.is_empty() {
            self.log(Metadata::Hole(id, pages));
        }
    }

    /// Logs that the last descriptor of an open file description has been closed.
    pub(crate) fn close(&mut self, id: InodeId) {
        if self.cached.get_mut(&id).is_some_and(|file| std::mem::take(&mut file.is_truncated)) {
            self.flush_delayed_blocks(id);
        }
        if self.unnamed.remove(&id) {
            self.free_if_orphaned(id);
        }
    }

    /// Zeroes part of a page. Linux does that in the page cache, so the zeros reach the disk like
    /// any other write, independently of the journal.
    fn zero_in_page(&mut self, id: InodeId, bytes: Range<u64>) {
        let page = bytes.start / PAGE_SIZE;
        let is_dirty = self.dirty.get(&id).is_some_and(|file| file.has_page(page));
        if !bytes.is_empty() && (is_dirty || self.image.has_page(id, page)) {
            let (sequence, zeros) = (self.take_sequence(), vec![0; bytes.clone().count()]);
            let write = self.new_write(sequence, bytes.start, zeros);
            self.push_write(id, Write { is_zeroing: true, ..write });
        }
    }

    fn new_write(&self, sequence: Sequence, offset: u64, bytes: Vec<u8>) -> Write {
        let (at, wall) = (self.now, self.wall);
        Write {
            sequence,
            at,
            wall,
            offset,
            bytes,
            new_size: None,
            is_zeroing: false,
            is_store: false,
        }
    }

    fn push_write(&mut self, id: InodeId, write: Write) {
        self.has_written = true;
        let file = self.dirty.entry(id).or_default();
        if file.since.is_none() {
            file.since = Some(self.now);
            self.dirty_since.insert((self.now, id));
        }
        file.push(write);
    }

    /// Returns a page as the page cache would hold it, with all changes applied, whether durable or
    /// not.
    #[cfg(test)]
    pub(crate) fn cached_page(&self, id: InodeId, index: u64) -> super::Page {
        let freed = self.last_freeing(id, index);
        let durable = self.image.get(id).and_then(|inode| inode.pages.get(&index));
        let mut page = match (durable, freed) {
            (Some(page), None) => **page,
            _ => [0; _],
        };
        if let Some(file) = self.dirty.get(&id) {
            let unsynced = file.unsynced(index).iter().filter(|it| Some(it.sequence) > freed);
            unsynced.chain(file.failed(index)).for_each(|write| write.copy_to(&mut page));
        }
        page
    }

    /// Returns the sequence number of the last uncommitted change that frees a page of a file.
    #[cfg(test)]
    fn last_freeing(&self, id: InodeId, page: u64) -> Option<Sequence> {
        let mut changes = self.changes_involving(id, self.next);
        let freeing = changes.rfind(|change| change.metadata.freed_pages().contains(&page));
        freeing.map(|change| change.sequence)
    }
}
