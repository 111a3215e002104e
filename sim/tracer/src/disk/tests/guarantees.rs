//! What POSIX guarantees after a power loss, stated without any of the model's machinery.
//!
//! Each directory entry, mode, size and byte has the value that its last sync covered, or one that
//! it had later.

use crate::disk::*;
use std::ops::Range;

/// The successive values of one item on the disk since its last sync. The last value is current.
type History<T> = Vec<T>;

fn keep_last<T>(history: &mut History<T>) {
    history.drain(..history.len() - 1);
}

struct File {
    modes: History<u32>,
    sizes: History<u64>,
    /// A page reads as zeros beyond the file's size.
    pages: [History<Vec<u8>>; 4],
    /// For each page, the file offset at which the page's unsynced data ends.
    data_ends: [u64; 4],
}

#[derive(Default)]
pub(super) struct Guarantees {
    entries: BTreeMap<(InodeId, Vec<u8>), History<Option<InodeId>>>,
    files: BTreeMap<InodeId, File>,
}

impl Guarantees {
    pub(super) fn create(&mut self, id: InodeId) {
        let pages = std::array::from_fn(|_| vec![vec![0; PAGE_SIZE as usize]]);
        self.files
            .insert(id, File { modes: vec![0o644], sizes: vec![0], pages, data_ends: [0; 4] });
    }

    fn file(&mut self, id: InodeId) -> &mut File {
        self.files.get_mut(&id).unwrap()
    }

    pub(super) fn lookup(&self, directory: InodeId, name: &[u8]) -> Option<InodeId> {
        *self.entries.get(&(directory, name.to_vec()))?.last()?
    }

    pub(super) fn size(&self, id: InodeId) -> u64 {
        *self.files[&id].sizes.last().unwrap()
    }

    pub(super) fn set_entry(&mut self, entry: &Entry) {
        let history = self.entries.entry((entry.directory, entry.name.clone()));
        history.or_insert(vec![None]).push(entry.new);
    }

    pub(super) fn set_mode(&mut self, id: InodeId, mode: u32) {
        self.file(id).modes.push(mode);
    }

    pub(super) fn fill(&mut self, id: InodeId, bytes: &Range<u64>, byte: u8) {
        let size = self.size(id).max(bytes.end);
        let file = self.file(id);
        file.sizes.push(size);
        for index in overlapping_pages(bytes) {
            let within = |offset: u64| offset.saturating_sub(index * PAGE_SIZE).min(PAGE_SIZE);
            let history = &mut file.pages[index as usize];
            let mut page = history.last().unwrap().clone();
            page[within(bytes.start) as usize..within(bytes.end) as usize].fill(byte);
            history.push(page);
            let (end, data_end) =
                (index * PAGE_SIZE + within(bytes.end), &mut file.data_ends[index as usize]);
            if end >= *data_end {
                *data_end = if byte == 0 { 0 } else { end };
            }
        }
    }

    pub(super) fn resize(&mut self, id: InodeId, size: u64) {
        if size < self.size(id) {
            self.fill(id, &(size..self.size(id)), 0);
        }
        self.file(id).sizes.push(size);
    }

    pub(super) fn sync(&mut self, scope: &SyncScope) {
        let SyncScope::Inode { id, bytes, data_only } = scope else {
            for id in self.files.keys().copied().collect::<Vec<_>>() {
                self.sync(&SyncScope::Inode { id, bytes: 0..u64::MAX, data_only: false });
            }
            return;
        };
        let own_entries = self.entries.iter_mut().filter(|((directory, _), _)| directory == id);
        own_entries.for_each(|(_, history)| keep_last(history));
        let file = self.file(*id);
        if !data_only {
            keep_last(&mut file.modes);
        }
        if bytes.end == u64::MAX {
            keep_last(&mut file.sizes);
        }
        for (index, history) in (0..).zip(&mut file.pages) {
            if overlapping_pages(bytes).contains(&index) {
                // A range sync guarantees only a size large enough to read the data that it covers.
                let end = std::mem::take(&mut file.data_ends[index as usize]);
                file.sizes.iter_mut().for_each(|size| *size = end.max(*size));
                keep_last(history);
            }
        }
    }

    /// Whether POSIX allows every entry of every reachable directory in `image`.
    pub(super) fn allows_names(&self, image: &Image) -> bool {
        let reachable = image.paths();
        let mut entries = self.entries.iter().filter(|(key, _)| reachable.contains_key(&key.0));
        entries.all(|((directory, name), history)| {
            history.contains(&image.get(*directory).unwrap().entries.get(name).copied())
        })
    }

    pub(super) fn allows_file(&self, id: InodeId, mode: u32, contents: &[u8]) -> bool {
        let File { modes, sizes, pages, .. } = &self.files[&id];
        let is_page_allowed = |(page, history): (&[u8], &History<Vec<u8>>)| {
            history.iter().any(|old| old.starts_with(page))
                || (0..page.len()).all(|at| history.iter().any(|old| old[at] == page[at]))
        };
        modes.contains(&mode)
            && (sizes.iter().min()..=sizes.iter().max()).contains(&Some(&(contents.len() as u64)))
            && contents.chunks(PAGE_SIZE as usize).zip(pages).all(is_page_allowed)
    }
}
