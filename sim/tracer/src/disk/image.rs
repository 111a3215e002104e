//! The durable contents of a disk.

use super::change::{Change, Commit, Entry, Metadata, Write};
use super::{PageSet, Sequence};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry::Vacant;
use std::rc::Rc;

pub(crate) const PAGE_SIZE: u64 = 4096;

pub(crate) type Page = [u8; PAGE_SIZE as usize];

/// The inode number that programs see.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct InodeId(pub(crate) u64);

impl InodeId {
    pub(crate) const ROOT: InodeId = InodeId(2);
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    File,
    Directory,
    Symlink(Vec<u8>),
    Fifo,
    Socket,
}

/// Timestamps, in nanoseconds since the epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Times {
    pub(crate) accessed: i128,
    pub(crate) modified: i128,
    pub(crate) changed: i128,
    pub(crate) born: i128,
}

impl Times {
    pub(crate) fn all(time: i128) -> Times {
        Times { accessed: time, modified: time, changed: time, born: time }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Attributes {
    /// The permission bits, without the file type.
    pub(crate) mode: u32,
    pub(crate) user: u32,
    pub(crate) group: u32,
    pub(crate) times: Times,
    pub(crate) extended: BTreeMap<Vec<u8>, Vec<u8>>,
}

#[derive(Clone, Debug)]
pub(crate) struct Inode {
    pub(crate) kind: Kind,
    pub(crate) attributes: Attributes,
    pub(crate) size: u64,
    /// The file's data, by page index. Missing pages are holes, and bytes beyond `size` are zero.
    pub(crate) pages: BTreeMap<u64, Rc<Page>>,
    /// The pages for which `fallocate` has allocated blocks.
    pub(crate) reserved: PageSet,
    pub(crate) entries: BTreeMap<Vec<u8>, InodeId>,
    pub(super) links: u32,
    /// The sequence number of the change that last set the modification time. An older change that
    /// commits later must not overwrite that time.
    stamped: Sequence,
}

impl Inode {
    pub(crate) fn new(kind: Kind, attributes: Attributes) -> Inode {
        let (pages, reserved, entries, stamped) = Default::default();
        Inode { kind, attributes, size: 0, pages, reserved, entries, links: 0, stamped }
    }

    pub(super) fn has_block(&self, page: u64) -> bool {
        self.pages.contains_key(&page) || self.reserved.overlaps(&(page..page + 1))
    }

    /// Sets part of a file's initial contents. `offset` must be a multiple of the page size.
    pub(crate) fn load(&mut self, offset: u64, bytes: &[u8]) {
        debug_assert!(offset.is_multiple_of(PAGE_SIZE), "offset {offset} is not page-aligned");
        for (index, chunk) in (offset / PAGE_SIZE..).zip(bytes.chunks(PAGE_SIZE as usize)) {
            let mut page: Page = [0; _];
            page[..chunk.len()].copy_from_slice(chunk);
            self.pages.insert(index, Rc::new(page));
        }
    }

    fn set_modified_time(&mut self, sequence: Sequence, wall: i128) {
        if sequence >= self.stamped {
            self.stamped = sequence;
            self.attributes.times.modified = wall;
            self.attributes.times.changed = wall;
        }
    }

    pub(super) fn write(&mut self, write: &Write) {
        if write.has_data() {
            self.pages.entry(write.page()).or_insert_with(|| Rc::new([0; _]));
        }
        if let Some(page) = self.pages.get_mut(&write.page()) {
            write.copy_to(Rc::make_mut(page));
        }
        self.size = self.size.max(write.implied_size());
        self.set_modified_time(write.sequence, write.wall);
    }

    /// Applies a truncation, an extension or a hole.
    fn resize(&mut self, change: &Change) {
        let freed = change.metadata.freed_pages();
        self.reserved.remove(&freed);
        self.pages.extract_if(freed, |_, _| true).for_each(drop);
        match &change.metadata {
            Metadata::Truncate(_, size) => {
                self.size = *size;
                if let Some(page) = self.pages.get_mut(&(size / PAGE_SIZE)) {
                    Rc::make_mut(page)[(size % PAGE_SIZE) as usize..].fill(0);
                }
            }
            Metadata::Extend { size, reserved, .. } => {
                self.size = self.size.max(*size);
                self.reserved.insert(reserved.clone());
            }
            _ => {}
        }
        self.set_modified_time(change.sequence, change.wall);
    }

    fn set_attributes(&mut self, sequence: Sequence, attributes: &Attributes) {
        let times = self.attributes.times;
        self.attributes = attributes.clone();
        if sequence < self.stamped {
            self.attributes.times = Times { accessed: attributes.times.accessed, ..times };
        }
        self.stamped = self.stamped.max(sequence);
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Image {
    inodes: BTreeMap<InodeId, Inode>,
}

impl Image {
    pub(crate) fn get(&self, id: InodeId) -> Option<&Inode> {
        self.inodes.get(&id)
    }

    pub(super) fn inodes(&self) -> impl Iterator<Item = (&InodeId, &Inode)> {
        self.inodes.iter()
    }

    pub(super) fn size(&self, id: InodeId) -> u64 {
        self.get(id).map_or(0, |inode| inode.size)
    }

    /// Whether the file has written data on disk for `page`.
    pub(super) fn has_page(&self, id: InodeId, page: u64) -> bool {
        self.get(id).is_some_and(|inode| inode.pages.contains_key(&page))
    }

    /// Applies a commit to the image, and returns the inodes that lost a directory entry.
    pub(super) fn apply(&mut self, commit: &Commit) -> Vec<InodeId> {
        match commit {
            Commit::Metadata(change) => return self.apply_metadata(change),
            Commit::Create(id, inode) => drop(self.inodes.insert(*id, (**inode).clone())),
            Commit::Free(id) => drop(self.inodes.remove(id)),
            Commit::Replace(image) => self.clone_from(image),
            Commit::Write(id, write) => {
                if let Some(inode) = self.inodes.get_mut(id) {
                    inode.write(write);
                }
            }
            Commit::Grow(id, size) => {
                if let Some(inode) = self.inodes.get_mut(id) {
                    inode.size = inode.size.max(*size);
                }
            }
        }
        Vec::new()
    }

    pub(super) fn apply_metadata(&mut self, change: &Change) -> Vec<InodeId> {
        if let Metadata::Attributes(id, attributes) = &change.metadata
            && let Some(inode) = self.inodes.get_mut(id)
        {
            inode.set_attributes(change.sequence, attributes);
        }
        if let Some(inode) = change.metadata.resized_file().and_then(|id| self.inodes.get_mut(&id))
        {
            inode.resize(change);
        }
        change.metadata.entries().iter().filter_map(|entry| self.set_entry(entry, change)).collect()
    }

    fn set_entry(&mut self, entry: &Entry, change: &Change) -> Option<InodeId> {
        let directory = self.inodes.get_mut(&entry.directory)?;
        directory.set_modified_time(change.sequence, change.wall);
        let old = match entry.new {
            Some(id) => directory.entries.insert(entry.name.clone(), id),
            None => directory.entries.remove(&entry.name),
        };
        for (id, difference) in [(entry.new, 1), (old, -1)] {
            if let Some(inode) = id.and_then(|id| self.inodes.get_mut(&id)) {
                inode.links = inode.links.saturating_add_signed(difference);
                if change.sequence >= inode.stamped {
                    inode.attributes.times.changed = change.wall;
                }
            }
        }
        old
    }

    /// Returns one absolute path for each reachable inode. The root directory's path is the empty
    /// string.
    pub(super) fn paths(&self) -> BTreeMap<InodeId, String> {
        let mut paths = BTreeMap::from([(InodeId::ROOT, String::new())]);
        let mut unvisited = vec![InodeId::ROOT];
        while let Some(id) = unvisited.pop() {
            let parent = paths[&id].clone();
            for (name, &child) in self.get(id).iter().flat_map(|inode| &inode.entries) {
                if let Vacant(slot) = paths.entry(child) {
                    slot.insert(format!("{parent}/{}", String::from_utf8_lossy(name)));
                    unvisited.push(child);
                }
            }
        }
        paths
    }

    /// Frees unreachable inodes and recomputes link counts, as `fsck` does.
    pub(super) fn remove_unreachable(&mut self) {
        let reachable = self.paths();
        self.inodes.retain(|id, _| reachable.contains_key(id));
        let mut links = BTreeMap::new();
        for &id in self.inodes.values().flat_map(|inode| inode.entries.values()) {
            *links.entry(id).or_default() += 1;
        }
        for (id, inode) in &mut self.inodes {
            inode.links = links.get(id).copied().unwrap_or(0);
        }
    }
}
