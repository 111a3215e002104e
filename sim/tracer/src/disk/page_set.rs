//! Sets of page indices, and conversions from byte ranges to page ranges.

use super::PAGE_SIZE;
use std::ops::Range;

pub(super) const ALL_PAGES: Range<u64> = 0..u64::MAX;

/// Returns the indices of the pages that overlap a byte range.
pub(crate) fn overlapping_pages(bytes: &Range<u64>) -> Range<u64> {
    bytes.start / PAGE_SIZE..bytes.end.div_ceil(PAGE_SIZE)
}

/// Returns the indices of the pages that lie entirely within a byte range.
pub(crate) fn contained_pages(bytes: &Range<u64>) -> Range<u64> {
    let start = bytes.start.div_ceil(PAGE_SIZE);
    start..start.max(bytes.end / PAGE_SIZE)
}

/// A set of page indices, stored as sorted ranges that neither overlap nor touch.
#[derive(Clone, Debug, Default)]
pub(crate) struct PageSet(Vec<Range<u64>>);

impl PageSet {
    pub(crate) fn ranges(&self) -> &[Range<u64>] {
        &self.0
    }

    pub(crate) fn count(&self) -> u64 {
        self.0.iter().map(|range| range.end - range.start).sum()
    }

    pub(super) fn overlaps(&self, pages: &Range<u64>) -> bool {
        self.0.iter().any(|range| range.start.max(pages.start) < range.end.min(pages.end))
    }

    pub(crate) fn insert(&mut self, mut pages: Range<u64>) {
        if pages.is_empty() {
            return;
        }
        let first = self.0.partition_point(|range| range.end < pages.start);
        let end = self.0.partition_point(|range| range.start <= pages.end);
        for merged in self.0.drain(first..end) {
            pages = pages.start.min(merged.start)..pages.end.max(merged.end);
        }
        self.0.insert(first, pages);
    }

    pub(crate) fn remove(&mut self, pages: &Range<u64>) {
        for range in std::mem::take(&mut self.0) {
            self.insert(range.start..range.end.min(pages.start));
            self.insert(range.start.max(pages.end)..range.end);
        }
    }
}
