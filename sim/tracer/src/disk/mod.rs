//! A model of what is durable on a disk. It consists of the durable image, and a log of the changes
//! that have not been committed to the image.
//!
//! Every change has a sequence number. Metadata and file contents commit independently, with two
//! rules that keep the image consistent. A write commits only after the earlier truncations of its
//! file. When a truncation commits, it is also applied to the earlier writes that are still
//! uncommitted.

mod change;
mod commit;
mod dirty;
mod image;
mod power_loss;
#[cfg(test)]
mod tests;

pub(crate) use change::{Entry, Metadata, NameOperation};
pub(crate) use commit::SyncScope;
pub(crate) use image::{Attributes, Image, Inode, InodeId, Kind, PAGE_SIZE, Page, Times};

use change::{Change, Commit, Write};
use dirty::DirtyFile;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The file system's rules for which changes a sync makes durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum FilesystemModel {
    /// ext4 with `data=ordered`. Metadata commits in order, so syncing a new file also persists
    /// its name.
    #[default]
    Ext4,
    /// A file system that guarantees only what POSIX requires: a sync covers the data and
    /// attributes of one file, or the entries of one directory.
    Posix,
}

/// Which unsynced changes survive a power loss.
///
/// With every variant except `None`, a random prefix of the metadata changes survives as well. With
/// [`FilesystemModel::Posix`], a random subset survives instead of a prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Survival {
    /// All unsynced changes are lost.
    None,
    /// A random prefix of each file's unsynced writes survives. The last surviving write may be
    /// torn at a sector boundary.
    Prefix,
    /// In each file, the first unsynced write that crosses a sector boundary is torn, and all later
    /// writes are lost.
    Tear,
    /// Each page is written back independently. On ext4, appends still survive as a prefix.
    Reorder,
}

/// The sequence number of a change: its position in the order of all changes to a disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Sequence(u64);

pub(crate) struct Disk {
    model: FilesystemModel,
    /// The age in nanoseconds at which dirty data is written back.
    writeback: Option<u64>,
    /// Nanoseconds since the disk was created.
    now: u64,
    /// The wall-clock time, for timestamps.
    wall: i128,
    next: Sequence,
    image: Image,
    /// The metadata changes that have not been committed, by sequence number.
    journal: BTreeMap<Sequence, Change>,
    /// An index of `journal`: the sequence numbers of the changes that involve each inode.
    involving: BTreeSet<(InodeId, Sequence)>,
    dirty: BTreeMap<InodeId, DirtyFile>,
    /// The files with unsynced writes, by the time at which they became dirty.
    dirty_since: BTreeSet<(u64, InodeId)>,
    /// Every commit and its time, from which backups are reconstructed. `None` if backups are
    /// disabled.
    history: Option<Vec<(u64, Commit)>>,
}

impl Disk {
    /// Creates a disk without inodes. The caller must create the root directory, [`InodeId::ROOT`].
    pub(crate) fn new(model: FilesystemModel, writeback: Option<u64>, has_backups: bool) -> Disk {
        Disk {
            model,
            writeback,
            now: 0,
            wall: 0,
            next: Sequence(1),
            image: Image::default(),
            journal: BTreeMap::new(),
            involving: BTreeSet::new(),
            dirty: BTreeMap::new(),
            dirty_since: BTreeSet::new(),
            history: has_backups.then(Vec::new),
        }
    }

    pub(crate) fn image(&self) -> &Image {
        &self.image
    }

    /// Returns the sequence number of the next change. A sync that begins now covers all changes
    /// with lower numbers.
    pub(crate) fn next_sequence(&self) -> Sequence {
        self.next
    }

    fn take_sequence(&mut self) -> Sequence {
        let sequence = self.next;
        self.next.0 += 1;
        sequence
    }

    /// Adds an inode to the image. The inode is unreachable until a directory entry for it commits.
    pub(crate) fn create(&mut self, id: InodeId, inode: Inode) {
        self.apply(Commit::Create(id, Box::new(inode)));
    }

    pub(crate) fn log(&mut self, metadata: Metadata) {
        let sequence = self.take_sequence();
        if let Some(id) = metadata.resized_file()
            && let Some(file) = self.dirty.get_mut(&id)
        {
            file.discard_failed(&metadata);
        }
        debug_assert_eq!(self.journal.is_empty(), self.involving.is_empty(), "the index is stale");
        self.involving.extend(metadata.inodes().into_iter().map(|id| (id, sequence)));
        self.journal.insert(sequence, Change { sequence, at: self.now, wall: self.wall, metadata });
    }

    /// Logs a write to a file. The write is ignored if the file has been freed in the image, since
    /// no power loss could bring the file back.
    pub(crate) fn write(&mut self, id: InodeId, mut offset: u64, mut bytes: &[u8]) {
        if bytes.is_empty() || self.image.get(id).is_none() {
            return;
        }
        let sequence = self.take_sequence();
        let file = self.dirty.entry(id).or_default();
        if file.since.is_none() {
            file.since = Some(self.now);
            self.dirty_since.insert((self.now, id));
        }
        while !bytes.is_empty() {
            let room = (PAGE_SIZE - offset % PAGE_SIZE) as usize;
            let (head, rest) = bytes.split_at(room.min(bytes.len()));
            file.push(Write { sequence, wall: self.wall, offset, bytes: head.to_vec() });
            offset += head.len() as u64;
            bytes = rest;
        }
    }

    /// Returns a page as the page cache would hold it, with all changes applied, whether durable or
    /// not.
    pub(crate) fn cached_page(&self, id: InodeId, index: u64) -> Page {
        let durable = self.image.get(id).and_then(|inode| inode.pages.get(&index));
        let mut page = durable.map_or([0; PAGE_SIZE as usize], |page| **page);
        let file = self.dirty.get(&id);
        let mut writes = file.map_or(&[][..], |file| file.unsynced(index)).iter().peekable();
        for change in self.changes_involving(id, self.next) {
            while let Some(write) = writes.next_if(|write| write.sequence < change.sequence) {
                write.copy_to(&mut page);
            }
            if let Some(range) = change.metadata.zeroed() {
                image::zero(&mut page, index * PAGE_SIZE, &range);
            }
        }
        for write in writes.chain(file.map_or(&[][..], |file| file.failed(index))) {
            write.copy_to(&mut page);
        }
        page
    }

    fn changes_involving(&self, id: InodeId, before: Sequence) -> impl Iterator<Item = &Change> {
        let keys = self.involving.range((id, Sequence(0))..(id, before));
        keys.map(|(_, sequence)| &self.journal[sequence])
    }

    /// Applies a commit to the image and records it for backups. Returns the inodes that lost a
    /// directory entry.
    fn apply(&mut self, commit: Commit) -> Vec<InodeId> {
        let unlinked = self.image.apply(&commit);
        if let Some(history) = &mut self.history {
            history.push((self.now, commit));
        }
        unlinked
    }

    fn discard_unsynced(&mut self) {
        self.journal.clear();
        self.involving.clear();
        self.dirty.clear();
        self.dirty_since.clear();
    }

    /// Replaces the disk with the state that was durable `age` nanoseconds ago. If the disk is
    /// younger than that, its initial state is used.
    pub(crate) fn restore_backup(&mut self, age: u64) {
        let history = self.history.as_ref().expect("backups are enabled in the settings");
        let taken = self.now.saturating_sub(age);
        let mut backup = Image::default();
        for (_, commit) in history.iter().take_while(|(at, _)| *at <= taken) {
            backup.apply(commit);
        }
        backup.remove_unreachable();
        self.discard_unsynced();
        self.apply(Commit::Replace(backup));
    }
}
