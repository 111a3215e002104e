//! Detects stores to shared writable mappings, by comparing the mapped files with copies of their
//! pages.
//!
//! The kernel can write a dirty page back at any time, so a power loss can keep any version of it.
//! The files are therefore scanned at each syscall of a process that has mapped one. A scan takes
//! time in proportion to the size of the files. Once a boot has used up [`SCAN_BUDGET`], large
//! files are scanned only at a random sample of the syscalls, and whenever a sync or `stat` needs
//! them.
//!
//! `munmap` is not observed, so a file counts as mapped until it has been removed and closed, or
//! the node is killed.

use super::file::read_data;
use super::{FileKey, OpenFile, Storage, TreeCopy};
use crate::disk::{Disk, InodeId, PAGE_SIZE, Page, overlapping_pages};
use crate::random::Random;
use crate::snapshot::{Copied, Files};
use rustix::fs::OFlags;
use rustix::io::Result;
use std::collections::BTreeMap;
use std::ops::Range;
use std::os::fd::OwnedFd;

/// The initial and maximum scan budget: how many pages the scans at syscalls may compare.
const SCAN_BUDGET: u64 = 1 << 18;
/// The number of pages that each syscall adds to the budget.
const PAGES_PER_SYSCALL: u64 = 32;
/// Replaces `PAGES_PER_SYSCALL` if there is no disk model. Scans then only update timestamps.
const PAGES_PER_SYSCALL_FOR_TIMES: u64 = 1;

#[derive(Clone)]
struct SeenPage {
    bytes: Box<Page>,
    /// The value of `Storage::elapsed` at the first store since the page was last synced.
    dirty_since: Option<u64>,
}

impl Default for SeenPage {
    fn default() -> SeenPage {
        SeenPage { bytes: Box::new([0; _]), dirty_since: None }
    }
}

struct MappedFile {
    key: FileKey,
    fd: OwnedFd,
    /// Copies of the pages that held data at the last scan, by page index. Changes that syscalls
    /// have made since then are applied to the copies.
    pages: BTreeMap<u64, SeenPage>,
    /// The value of `Storage::elapsed` when a syscall first skipped its scan. A scan of the whole
    /// file resets this to `None`.
    stale_since: Option<u64>,
}

impl MappedFile {
    /// Finds the stores since the last scan, and records them in `copy`, a copy of the disk model.
    fn record_stores(&self, id: InodeId, copy: &mut Disk) {
        let zeros: Page = [0; _];
        let result = read_data(&self.fd, 0..u64::MAX, |offset, data| {
            for (index, new) in (offset / PAGE_SIZE..).zip(data.chunks(PAGE_SIZE as usize)) {
                let old = &self.pages.get(&index).map_or(&zeros, |page| &page.bytes)[..new.len()];
                if old != new {
                    let range = differing_range(old, new);
                    copy.store(id, index * PAGE_SIZE + range.start as u64, &new[range]);
                }
            }
        });
        result.expect("tmpfs files are readable");
    }

    fn copy_in(&mut self, mut offset: u64, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let page = self.pages.entry(offset / PAGE_SIZE).or_default();
            let room = &mut page.bytes[(offset % PAGE_SIZE) as usize..];
            let (head, rest) = bytes.split_at(room.len().min(bytes.len()));
            room[..head.len()].copy_from_slice(head);
            (offset, bytes) = (offset + head.len() as u64, rest);
        }
    }
}

pub(super) struct Mappings {
    writable: BTreeMap<InodeId, MappedFile>,
    /// The address ranges of read-only shared mappings in all of the node's processes, as a map
    /// from start to end.
    read_only: BTreeMap<u64, u64>,
    budget: u64,
    random: Random,
    /// Whether stores have been found in a file whose scan was skipped at an earlier syscall.
    has_missed_versions: bool,
}

impl Mappings {
    pub(super) fn new(seed: u64) -> Mappings {
        let (writable, read_only) = Default::default();
        let (budget, random) = (SCAN_BUDGET, Random::new(seed));
        Mappings { writable, read_only, budget, random, has_missed_versions: false }
    }

    pub(super) fn copy(&self, tree: &TreeCopy, files: &Files) -> Copied<Mappings> {
        let mut writable = BTreeMap::new();
        for (id, mapped) in &self.writable {
            let file = tree.open(mapped.key).or_else(|_| files.find_removed_copy(mapped.key))?;
            let pages = mapped.pages.clone();
            let fd = file.reopen(rustix::fs::fcntl_getfl(&mapped.fd)?)?;
            writable.insert(*id, MappedFile { key: file.key(), fd, pages, ..*mapped });
        }
        let (read_only, random) = (self.read_only.clone(), self.random.clone());
        Ok(Mappings { writable, read_only, random, ..*self })
    }

    /// Advances `copy` to the time `elapsed`, and adds all stores to mapped files. This mirrors
    /// what [`Storage::advance`] followed by a kill would do to the real disk model.
    pub(super) fn advance_copy(&self, copy: &mut Disk, age: Option<u64>, elapsed: u64, wall: i128) {
        let due = |(id, file): (&InodeId, &MappedFile)| {
            Some((file.stale_since?.checked_add(age?).filter(|&at| at <= elapsed)?, *id))
        };
        let mut written_back: Vec<_> = self.writable.iter().filter_map(due).collect();
        written_back.sort();
        for &(at, id) in &written_back {
            copy.advance(at, wall);
            self.writable[&id].record_stores(id, copy);
            copy.write_back(id);
        }
        copy.advance(elapsed, wall);
        for (&id, file) in &self.writable {
            if written_back.iter().all(|(_, other)| *other != id) {
                file.record_stores(id, copy);
            }
        }
    }

    /// Records a syscall's write, so that the next scan does not take it for a store.
    pub(super) fn record_write(&mut self, id: InodeId, offset: u64, bytes: &[u8]) {
        if let Some(file) = self.writable.get_mut(&id) {
            file.copy_in(offset, bytes);
        }
    }

    /// Records a truncation or a hole, so that the next scan does not take it for a store.
    pub(super) fn record_zeroing(&mut self, id: InodeId, bytes: &Range<u64>) {
        let Some(file) = self.writable.get_mut(&id) else { return };
        let freed = file.pages.extract_if(overlapping_pages(bytes), |index, page| {
            let within = |offset: u64| offset.saturating_sub(index * PAGE_SIZE).min(PAGE_SIZE);
            let range = within(bytes.start) as usize..within(bytes.end) as usize;
            page.bytes[range.clone()].fill(0);
            range.len() == page.bytes.len()
        });
        freed.for_each(drop);
    }
}

/// Returns the smallest range outside of which two different slices are equal.
fn differing_range(old: &[u8], new: &[u8]) -> Range<usize> {
    let differs = |(old, new): (&u8, &u8)| old != new;
    let start = old.iter().zip(new).position(differs).unwrap_or(0);
    start..old.iter().zip(new).rposition(differs).map_or(start, |last| last + 1)
}

impl Storage {
    pub(crate) fn record_writable_mapping(&mut self, file: &OpenFile) -> Result<()> {
        let (key, id) = (file.key(), self.id(file.key()));
        if let Some(mapped) = self.mappings.writable.get_mut(&id) {
            // Mark the pages clean, since the first store through a new mapping updates the times.
            mapped.pages.values_mut().for_each(|page| page.dirty_since = None);
            return Ok(());
        }
        if file.stat.st_nlink == 0 {
            if self.model.as_ref().is_none_or(|model| model.image().get(id).is_none()) {
                return Ok(());
            }
            self.awaiting_close.insert(key, id);
        }
        let fd = file.reopen(OFlags::RDONLY)?;
        let mut mapped = MappedFile { key, fd, pages: BTreeMap::new(), stale_since: None };
        let copy = file.reopen(OFlags::RDONLY)?;
        read_data(&copy, 0..u64::MAX, |offset, data| mapped.copy_in(offset, data))?;
        self.mappings.writable.insert(id, mapped);
        Ok(())
    }

    /// Whether a file has had a writable mapping.
    pub(crate) fn may_be_mapped(&self, key: FileKey) -> bool {
        self.identities.get(key).is_some_and(|id| self.mappings.writable.contains_key(&id))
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

    /// Scans for stores if the budget allows. Called when a process that has mapped a file enters a
    /// syscall or dies.
    pub(crate) fn observe_stores(&mut self) {
        let rate =
            if self.model.is_some() { PAGES_PER_SYSCALL } else { PAGES_PER_SYSCALL_FOR_TIMES };
        let mappings = &mut self.mappings;
        let cost: u64 = mappings.writable.values().map(|file| file.pages.len() as u64 + 1).sum();
        if cost <= mappings.budget + rate {
            mappings.budget = (mappings.budget + rate - cost).min(SCAN_BUDGET);
        } else if mappings.random.below(cost) >= rate {
            for file in mappings.writable.values_mut() {
                file.stale_since.get_or_insert(self.elapsed);
            }
            return;
        }
        self.scan_all_mappings();
    }

    /// Makes a file's times reflect all stores so far.
    pub(super) fn scan_if_stale(&mut self, key: FileKey) {
        if let Some(id) = self.identities.get(key)
            && self.mappings.writable.get(&id).is_some_and(|file| file.stale_since.is_some())
        {
            self.scan_mapping(id, 0..u64::MAX);
        }
    }

    /// Whether the disk model may have missed versions of mapped pages since the last call. That
    /// can happen when the budget allows a scan at only some syscalls.
    pub(crate) fn take_missed_versions(&mut self) -> bool {
        std::mem::take(&mut self.mappings.has_missed_versions)
    }

    /// Compares the pages of a mapped file that overlap `bytes` with their copies, and records each
    /// change as a write.
    pub(super) fn scan_mapping(&mut self, id: InodeId, bytes: Range<u64>) {
        let Some(file) = self.mappings.writable.get_mut(&id) else { return };
        let start = bytes.start - bytes.start % PAGE_SIZE;
        let end = bytes.end.checked_next_multiple_of(PAGE_SIZE).unwrap_or(u64::MAX);
        let (now, writeback) = (self.elapsed, self.settings.writeback.unwrap_or(u64::MAX));
        let mut has_faulted = false;
        let result = read_data(&file.fd, start..end, |offset, data| {
            for (index, new) in (offset / PAGE_SIZE..).zip(data.chunks(PAGE_SIZE as usize)) {
                let page = file.pages.entry(index).or_default();
                let old = &mut page.bytes[..new.len()];
                if old == new {
                    continue;
                }
                if let Some(model) = &mut self.model {
                    let range = differing_range(old, new);
                    model.store(id, index * PAGE_SIZE + range.start as u64, &new[range]);
                }
                old.copy_from_slice(new);
                self.mappings.has_missed_versions |= file.stale_since.is_some();
                // Linux updates the times only at a store to a clean, write-protected page.
                if page.dirty_since.is_none_or(|since| now - since >= writeback) {
                    (page.dirty_since, has_faulted) = (Some(now), true);
                }
            }
        });
        result.expect("tmpfs files are readable");
        file.stale_since.take_if(|_| bytes == (0..u64::MAX));
        if has_faulted {
            let key = file.key;
            self.touch(key);
        }
    }

    /// Records the stores to a range of a file, and marks its pages clean for a sync or writeback.
    pub(super) fn clean_mapping(&mut self, id: InodeId, bytes: Range<u64>) {
        self.scan_mapping(id, bytes.clone());
        if let Some(file) = self.mappings.writable.get_mut(&id) {
            let pages = file.pages.range_mut(overlapping_pages(&bytes));
            pages.for_each(|(_, page)| page.dirty_since = None);
        }
    }

    fn mapped_files(&self) -> Vec<InodeId> {
        self.mappings.writable.keys().copied().collect()
    }

    fn scan_all_mappings(&mut self) {
        self.mapped_files().into_iter().for_each(|id| self.scan_mapping(id, 0..u64::MAX));
    }

    pub(super) fn clean_all_mappings(&mut self) {
        self.mapped_files().into_iter().for_each(|id| self.clean_mapping(id, 0..u64::MAX));
    }

    /// Writes back each mapped file whose scan has been overdue for the whole writeback interval.
    /// For all other files, the disk model has seen every store and does the writeback itself.
    pub(super) fn write_back_mappings(&mut self) {
        let Some(age) = self.settings.writeback else { return };
        let due =
            |(id, file): (&InodeId, &MappedFile)| Some((file.stale_since?.checked_add(age)?, *id));
        while let Some((at, id)) = self.mappings.writable.iter().filter_map(due).min()
            && at <= self.elapsed
        {
            let now = self.now();
            if let Some(model) = &mut self.model {
                model.advance(at, now);
            }
            self.clean_mapping(id, 0..u64::MAX);
            if let Some(model) = &mut self.model {
                model.write_back(id);
            }
        }
    }

    pub(super) fn release_mappings(&mut self) {
        self.scan_all_mappings();
        let has_missed_versions = self.mappings.has_missed_versions;
        self.mappings = Mappings { has_missed_versions, ..Mappings::new(self.clock.wall) };
    }

    /// Stops tracking a closed file that has no name. The tracer's descriptor would prevent the
    /// file's space from being freed.
    pub(super) fn release_if_unnamed(&mut self, id: InodeId) {
        let file = self.mappings.writable.get(&id);
        if file.is_some_and(|it| rustix::fs::fstat(&it.fd).is_ok_and(|stat| stat.st_nlink == 0)) {
            self.mappings.writable.remove(&id);
        }
    }
}
