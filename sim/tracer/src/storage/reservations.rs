//! Accounts for the blocks that `fallocate` has reserved.
//!
//! Blocks on tmpfs take host memory, so preallocated files stay sparse unless the run can make the
//! disk full. `stat`, `statfs` and later calls of `fallocate` count the reserved blocks anyway.

use super::{FileKey, OpenFile, Storage};
use crate::disk::{PAGE_SIZE, PageSet, contained_pages, overlapping_pages};
use rustix::fs::{self, OFlags, SeekFrom};
use rustix::io::{Errno, Result};
use std::collections::BTreeMap;
use std::ops::Range;

/// The unit of `st_blocks`, in bytes.
pub(crate) const BLOCK_SIZE: u64 = 512;

#[derive(Default)]
pub(super) struct Reservation {
    pub(super) pages: PageSet,
    /// `None` if the file has no name, because a descriptor would keep its space allocated.
    pub(super) file: Option<OpenFile>,
}

pub(super) type Reservations = BTreeMap<FileKey, Reservation>;

/// Counts the pages of a file that are reserved or hold data.
fn count_pages(file: &OpenFile, reserved: &PageSet) -> Result<u64> {
    let (fd, mut pages, mut offset) = (file.reopen(OFlags::RDONLY)?, reserved.clone(), 0);
    loop {
        let start = match fs::seek(&fd, SeekFrom::Data(offset)) {
            Err(Errno::NXIO) => return Ok(pages.count()),
            start => start?,
        };
        // `SEEK_HOLE` scans every page, so reserved ranges are skipped.
        offset = match reserved.ranges().iter().find(|it| it.contains(&(start / PAGE_SIZE))) {
            Some(range) => range.end * PAGE_SIZE,
            None => fs::seek(&fd, SeekFrom::Hole(start))?,
        };
        pages.insert(overlapping_pages(&(start..offset)));
    }
}

/// Counts the pages in `reserved` that take no space on the tmpfs.
fn count_sparse_pages(file: &OpenFile, reserved: &PageSet) -> Result<u64> {
    let used = fs::fstat(&file.fd)?.st_blocks as u64 * BLOCK_SIZE / PAGE_SIZE;
    Ok(count_pages(file, reserved)?.saturating_sub(used))
}

impl Storage {
    /// Reserves blocks for a range of a file without allocating them on the tmpfs. Fails with
    /// `ENOSPC` if the volume has no room for them.
    pub(crate) fn reserve(&mut self, file: &OpenFile, bytes: &Range<u64>) -> Result<()> {
        let (key, free) = (file.key(), fs::fstatfs(&file.fd)?.f_bfree);
        let mut pages = self.reservations.get(&key).map(|it| it.pages.clone()).unwrap_or_default();
        pages.insert(overlapping_pages(bytes));
        let others = || self.named_reservations(key.device).filter(|(it, _)| it.key() != key);
        // The exact count reads every reserved file, so an upper bound is tried first.
        if others().map(|(_, pages)| pages.count()).sum::<u64>() + pages.count() > free {
            let all = others().chain([(file, &pages)]);
            if all.map(|(file, pages)| count_sparse_pages(file, pages)).sum::<Result<u64>>()? > free
            {
                return Err(Errno::NOSPC);
            }
        }
        self.reservations.entry(key).or_default().pages = pages;
        if file.stat.st_nlink > 0 { self.track_reservation(file) } else { Ok(()) }
    }

    /// Makes a named file's reserved blocks, if it has any, count against the free space.
    pub(super) fn track_reservation(&mut self, file: &OpenFile) -> Result<()> {
        if let Some(reservation) = self.reservations.get_mut(&file.key()) {
            reservation.file = Some(OpenFile::new(file.reopen(OFlags::PATH)?)?);
        }
        Ok(())
    }

    /// Frees the reserved blocks that lie entirely within a range of a file.
    pub(super) fn free_reserved(&mut self, key: FileKey, bytes: &Range<u64>) {
        if let Some(reservation) = self.reservations.get_mut(&key) {
            reservation.pages.remove(&contained_pages(bytes));
            if reservation.pages.ranges().is_empty() {
                self.reservations.remove(&key);
            }
        }
    }

    fn named_reservations(&self, device: u64) -> impl Iterator<Item = (&OpenFile, &PageSet)> {
        let on_device = self.reservations.iter().filter(move |(key, _)| key.device == device);
        on_device.filter_map(|(_, it)| Some((it.file.as_ref()?, &it.pages)))
    }

    pub(crate) fn has_reservation(&self, key: FileKey) -> bool {
        self.reservations.contains_key(&key)
    }

    /// Returns `st_blocks` for a file that [has a reservation](Storage::has_reservation).
    pub(crate) fn count_blocks(&self, file: &OpenFile) -> Result<u64> {
        Ok(count_pages(file, &self.reservations[&file.key()].pages)? * (PAGE_SIZE / BLOCK_SIZE))
    }

    /// Counts the reserved pages of a volume that its tmpfs reports as free.
    pub(crate) fn count_sparse_reserved(&self, device: u64) -> Result<u64> {
        self.named_reservations(device).map(|(file, pages)| count_sparse_pages(file, pages)).sum()
    }
}
