//! The writes to one file that are not durable.

use super::Sequence;
use super::change::{Metadata, Write};
use super::image::{PAGE_SIZE, zero};
use std::collections::BTreeMap;
use std::ops::Range;

/// Writes by page index, each list in order.
type Pages = BTreeMap<u64, Vec<Write>>;

pub(super) const ALL_PAGES: Range<u64> = 0..u64::MAX;

/// No page has both unsynced and failed writes.
#[derive(Default)]
pub(super) struct DirtyFile {
    /// When the file became dirty, if it has unsynced writes.
    pub(super) since: Option<u64>,
    unsynced: Pages,
    /// Writes whose sync failed. Linux marks their pages clean, so it does not try again.
    failed: Pages,
}

impl DirtyFile {
    pub(super) fn has_unsynced(&self) -> bool {
        !self.unsynced.is_empty()
    }

    pub(super) fn has_failed(&self) -> bool {
        !self.failed.is_empty()
    }

    pub(super) fn unsynced(&self, page: u64) -> &[Write] {
        self.unsynced.get(&page).map_or(&[], Vec::as_slice)
    }

    pub(super) fn failed(&self, page: u64) -> &[Write] {
        self.failed.get(&page).map_or(&[], Vec::as_slice)
    }

    pub(super) fn push(&mut self, write: Write) {
        let writes = self.unsynced.entry(write.page()).or_default();
        for failed in self.failed.remove(&write.page()).unwrap_or_default() {
            writes.push(Write { sequence: write.sequence, ..failed });
        }
        writes.push(write);
    }

    pub(super) fn covered(
        &self,
        pages: Range<u64>,
        before: Sequence,
    ) -> impl Iterator<Item = &Write> {
        let writes = self.unsynced.range(pages).flat_map(|(_, writes)| writes);
        writes.filter(move |write| write.sequence < before)
    }

    /// Removes the covered writes, and returns them by page and then in order.
    pub(super) fn take(&mut self, pages: Range<u64>, before: Sequence) -> Vec<Write> {
        let mut taken = Vec::new();
        let emptied = self.unsynced.extract_if(pages, |_, writes| {
            let count = writes.partition_point(|write| write.sequence < before);
            taken.extend(writes.drain(..count));
            writes.is_empty()
        });
        emptied.for_each(drop);
        taken
    }

    /// Marks the covered writes as failed, except in pages that have been dirtied again.
    pub(super) fn fail(&mut self, pages: Range<u64>, before: Sequence) {
        let is_covered = |write: &Write| write.sequence < before;
        let clean = self.unsynced.extract_if(pages, |_, writes| writes.iter().all(is_covered));
        for (page, writes) in clean {
            let earlier = self.failed.insert(page, writes);
            debug_assert!(earlier.is_none(), "page {page} had both unsynced and failed writes");
        }
    }

    /// Applies a truncation or a hole to the unsynced writes that preceded it.
    pub(super) fn discard_unsynced(&mut self, metadata: &Metadata, before: Sequence) {
        discard(&mut self.unsynced, metadata, before);
    }

    /// Applies a truncation or a hole to the failed writes.
    pub(super) fn discard_failed(&mut self, metadata: &Metadata) {
        discard(&mut self.failed, metadata, Sequence(u64::MAX));
    }
}

fn discard(pages: &mut Pages, metadata: &Metadata, before: Sequence) {
    let Some(range) = metadata.zeroed() else { return };
    let indices = range.start / PAGE_SIZE..range.end.div_ceil(PAGE_SIZE);
    let emptied = pages.extract_if(indices, |_, writes| {
        for write in writes.iter_mut().filter(|write| write.sequence < before) {
            if let Metadata::Resize(_, size) = metadata {
                write.clip(*size);
            } else {
                // The write keeps its length, because it may have extended the file.
                zero(&mut write.bytes, write.offset, &range);
            }
        }
        writes.retain(|write| !write.bytes.is_empty());
        writes.is_empty()
    });
    emptied.for_each(drop);
}
