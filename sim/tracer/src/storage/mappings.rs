//! Detects stores to shared writable mappings, by comparing the mapped files with the disk model.
//!
//! `munmap` is not observed, so a file counts as mapped until it has been removed and closed, or
//! the node is killed.

use super::file::read_data;
use super::{FileKey, OpenFile, Storage};
use crate::disk::{InodeId, PAGE_SIZE};
use rustix::fs::OFlags;
use rustix::io::Result;
use std::collections::BTreeMap;
use std::ops::Range;
use std::os::fd::OwnedFd;

#[derive(Default)]
pub(super) struct Mappings {
    writable: BTreeMap<InodeId, OwnedFd>,
    /// The value of `Storage::elapsed` at which files with writable mappings are next written back.
    writeback_at: Option<u64>,
    /// The address ranges of read-only shared mappings in all of the node's processes, as a map
    /// from start to end.
    read_only: BTreeMap<u64, u64>,
}

impl Storage {
    pub(crate) fn record_writable_mapping(&mut self, file: &OpenFile) -> Result<()> {
        let id = self.id(file.key());
        if !self.is_modelled(file.stat.st_dev) || self.mappings.writable.contains_key(&id) {
            return Ok(());
        }
        if file.stat.st_nlink == 0 {
            if self.model.as_ref().is_some_and(|model| model.image().get(id).is_none()) {
                return Ok(());
            }
            self.awaiting_close.insert(file.key(), id);
        }
        self.mappings.writable.insert(id, file.reopen(OFlags::RDONLY)?);
        self.mappings.writeback_at = self.mappings.writeback_at.or(self.next_writeback());
        Ok(())
    }

    /// Whether a file has had a writable mapping.
    pub(crate) fn may_be_mapped(&self, key: FileKey) -> bool {
        self.identities.get(key).is_some_and(|id| self.mappings.writable.contains_key(&id))
    }

    fn next_writeback(&self) -> Option<u64> {
        self.elapsed.checked_add(self.settings.writeback?)
    }

    /// Records the addresses of a read-only shared mapping, which `mprotect` may later make
    /// writable.
    pub(crate) fn record_read_only_mapping(&mut self, addresses: Range<u64>) {
        let end = self.mappings.read_only.entry(addresses.start).or_default();
        *end = addresses.end.max(*end);
    }

    pub(crate) fn may_be_mapped_read_only(&self, addresses: &Range<u64>) -> bool {
        self.mappings.read_only.range(..addresses.end).any(|(_, &end)| end > addresses.start)
    }

    /// Compares the pages of a mapped file that overlap `bytes` with the disk model, and records
    /// each changed page as a write.
    pub(super) fn scan_mapping(&mut self, id: InodeId, bytes: Range<u64>) {
        let (Some(model), Some(fd)) = (&mut self.model, self.mappings.writable.get(&id)) else {
            return;
        };
        if model.image().get(id).is_none() {
            return;
        }
        let start = bytes.start - bytes.start % PAGE_SIZE;
        let end = bytes.end.checked_next_multiple_of(PAGE_SIZE).unwrap_or(u64::MAX);
        let mut has_changed = false;
        let result = read_data(fd, start..end, |offset, data| {
            for (index, page) in (offset / PAGE_SIZE..).zip(data.chunks(PAGE_SIZE as usize)) {
                if *page != model.cached_page(id, index)[..page.len()] {
                    model.store(id, index * PAGE_SIZE, page);
                    has_changed = true;
                }
            }
        });
        let stat = result.and_then(|()| rustix::fs::fstat(fd)).expect("tmpfs files are readable");
        if has_changed {
            self.touch(FileKey::of(&stat));
        }
    }

    pub(super) fn scan_all_mappings(&mut self) {
        for id in self.mappings.writable.keys().copied().collect::<Vec<_>>() {
            self.scan_mapping(id, 0..u64::MAX);
        }
    }

    /// Writes back the files that have writable mappings, if the writeback interval has passed. The
    /// interval is fixed, because the tracer does not know when a program stored to a mapping.
    pub(super) fn write_back_mappings(&mut self) {
        let Some(due) = self.mappings.writeback_at.filter(|&due| due <= self.elapsed) else {
            return;
        };
        let now = self.now();
        if let Some(model) = &mut self.model {
            model.advance(due, now);
        }
        self.scan_all_mappings();
        if let Some(model) = &mut self.model {
            self.mappings.writable.keys().for_each(|&id| model.write_back(id));
        }
        self.mappings.writeback_at = self.next_writeback();
    }

    pub(super) fn release_mappings(&mut self) {
        self.scan_all_mappings();
        self.mappings = Mappings::default();
    }

    /// Stops tracking a closed file that has no name. The tracer's descriptor would prevent the
    /// file's space from being freed.
    pub(super) fn release_if_unnamed(&mut self, id: InodeId) {
        let fd = self.mappings.writable.get(&id);
        if fd.is_some_and(|fd| rustix::fs::fstat(fd).is_ok_and(|stat| stat.st_nlink == 0)) {
            self.mappings.writable.remove(&id);
        }
    }
}
