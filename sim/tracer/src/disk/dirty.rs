//! Tracks the writes to one file that are not yet durable.

use super::Sequence;
use super::change::{Metadata, Write};
use super::image::PAGE_SIZE;
use std::collections::BTreeMap;
use std::ops::Range;

/// The writes to each page of a file, by page index and in sequence order.
type Pages = BTreeMap<u64, Vec<Write>>;

/// The unsynced and the failed writes of one file. No page has writes of both kinds.
#[derive(Clone, Default)]
pub(super) struct DirtyFile {
    /// The time at which the file became dirty, or `None` if it has no unsynced writes.
    pub(super) since: Option<u64>,
    unsynced: Pages,
    /// The writes whose sync failed. Linux marks their pages clean, so a later sync does not retry
    /// them.
    failed: Pages,
}

impl DirtyFile {
    pub(super) fn has_unsynced(&self) -> bool {
        !self.unsynced.is_empty()
    }

    pub(super) fn has_failed(&self) -> bool {
        !self.failed.is_empty()
    }

    pub(super) fn has_page(&self, page: u64) -> bool {
        self.unsynced.contains_key(&page) || self.failed.contains_key(&page)
    }

    pub(super) fn unsynced(&self, page: u64) -> &[Write] {
        self.unsynced.get(&page).map_or(&[], Vec::as_slice)
    }

    #[cfg(test)]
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

    pub(super) fn unsynced_before(
        &self,
        pages: Range<u64>,
        before: Sequence,
    ) -> impl Iterator<Item = &Write> {
        let writes = self.unsynced.range(pages).flat_map(|(_, writes)| writes);
        writes.filter(move |write| write.sequence < before)
    }

    /// Removes the unsynced writes within `pages` whose sequence numbers are below `before`.
    /// Returns them sorted by page, then by sequence number.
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

    /// Marks the unsynced writes within `pages` as failed. `before` is the sequence number at which
    /// the failed sync began. Pages that have been written again since then are skipped.
    pub(super) fn fail(&mut self, pages: Range<u64>, before: Sequence) {
        let is_covered = |write: &Write| write.sequence < before;
        let clean = self.unsynced.extract_if(pages, |_, writes| writes.iter().all(is_covered));
        for (page, writes) in clean {
            let earlier = self.failed.insert(page, writes);
            debug_assert!(earlier.is_none(), "page {page} had both unsynced and failed writes");
        }
    }

    /// Applies a truncation or a punched hole to the earlier unsynced writes, which lose the bytes
    /// in the affected range.
    pub(super) fn discard_unsynced(&mut self, metadata: &Metadata, before: Sequence) {
        discard(&mut self.unsynced, metadata, before);
    }

    /// Applies a truncation or a punched hole to the writes whose sync failed, which lose the bytes
    /// in the affected range.
    pub(super) fn discard_failed(&mut self, metadata: &Metadata) {
        discard(&mut self.failed, metadata, Sequence(u64::MAX));
    }
}

fn discard(pages: &mut Pages, metadata: &Metadata, before: Sequence) {
    let indices = match metadata {
        Metadata::Truncate(_, size) => size / PAGE_SIZE..u64::MAX,
        _ => metadata.freed_pages(),
    };
    let emptied = pages.extract_if(indices, |_, writes| {
        for write in writes.iter_mut().filter(|write| write.sequence < before) {
            match metadata {
                Metadata::Truncate(_, size) => write.clip(*size),
                // A hole clears the data, but does not undo the write's extension of the file.
                _ => write.bytes.clear(),
            }
        }
        writes.retain(|write| !write.is_empty());
        writes.is_empty()
    });
    emptied.for_each(drop);
}
