//! A model of what is durable on a disk. It consists of the durable image, and a log of the changes
//! that have not been committed to the image.
//!
//! Every change has a sequence number. Metadata and file contents commit independently, with two
//! rules that keep the image consistent. A write commits only after the earlier truncations of its
//! file. When a truncation commits, it is also applied to the earlier writes that are still
//! uncommitted.
//!
//! Real ext4 is the oracle: `tests/recorded.rs` checks the model against recorded power losses.

mod change;
mod commit;
mod contents;
mod crash_states;
mod dirty;
mod ext4;
mod image;
mod losses;
mod outcome;
mod page_set;
mod posix;
mod power_loss;
mod tearing;
#[cfg(test)]
mod tests;

pub(crate) use change::{Entry, Metadata, NameOperation};
pub(crate) use commit::SyncScope;
pub use crash_states::CrashStates;
pub(crate) use image::{Attributes, Image, Inode, InodeId, Kind, PAGE_SIZE, Page, Times};
pub use losses::{Losses, UnsyncedWrite};
pub(crate) use page_set::{PageSet, contained_pages, overlapping_pages};

use change::{Change, Commit};
use contents::CachedFile;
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
    /// Every change is lost unless it was synced or written back.
    None,
    /// A random prefix of each file's unsynced writes survives. The last surviving write may be
    /// torn at a sector boundary.
    Prefix,
    /// In each file, the first unsynced write that the file system can tear is torn, and all later
    /// writes are lost.
    Tear,
    /// Each page and each file's size is written back independently. On ext4, only a prefix of
    /// appended data can survive, possibly followed by zeros.
    Reorder,
    /// Any outcome of the other variants. In addition, each sector of a page that is overwritten
    /// can survive independently.
    Any,
}

/// The sequence number of a change: its position in the order of all changes to a disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Sequence(u64);

impl Sequence {
    fn successor(self) -> Sequence {
        Sequence(self.0 + 1)
    }
}

#[derive(Clone)]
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
    /// On ext4, changes below this sequence number are expected to be durable. That is not
    /// guaranteed, because a journal transaction may have ended early. Only [`Survival::Reorder`]
    /// and [`Survival::Any`] can lose such a change, and only while it is still in `journal`.
    expected: Sequence,
    cached: BTreeMap<InodeId, CachedFile>,
    /// The open files that were created with `O_TMPFILE` and have no name yet.
    unnamed: BTreeSet<InodeId>,
    dirty: BTreeMap<InodeId, DirtyFile>,
    /// The files with unsynced writes, by the time at which they became dirty.
    dirty_since: BTreeSet<(u64, InodeId)>,
    /// Every commit and its time, from which backups are reconstructed. `None` if backups are
    /// disabled.
    history: Option<Vec<(u64, Commit)>>,
    has_written: bool,
    /// Whether a program has changed a file through a memory mapping.
    has_stored: bool,
    /// The inode, last page and sequence number of the latest append that crossed a block boundary.
    last_crossing: Option<(InodeId, u64, Sequence)>,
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
            expected: Sequence(0),
            cached: BTreeMap::new(),
            unnamed: BTreeSet::new(),
            dirty: BTreeMap::new(),
            dirty_since: BTreeSet::new(),
            history: has_backups.then(Vec::new),
            has_written: false,
            has_stored: false,
            last_crossing: None,
        }
    }

    /// Returns a copy that has no backups.
    pub(crate) fn fork(&self) -> Disk {
        Disk {
            image: self.image.clone(),
            journal: self.journal.clone(),
            involving: self.involving.clone(),
            cached: self.cached.clone(),
            unnamed: self.unnamed.clone(),
            dirty: self.dirty.clone(),
            dirty_since: self.dirty_since.clone(),
            history: None,
            ..*self
        }
    }

    pub(crate) fn has_written(&self) -> bool {
        self.has_written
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
        self.next = sequence.successor();
        sequence
    }

    /// Adds an inode to the image. The inode is unreachable until a directory entry for it commits.
    pub(crate) fn create(&mut self, id: InodeId, inode: Inode) {
        self.apply(Commit::Create(id, Box::new(inode)));
    }

    /// Keeps a new unnamed inode (`O_TMPFILE`) alive until it is linked or closed.
    pub(crate) fn keep_unnamed(&mut self, id: InodeId) {
        self.unnamed.insert(id);
    }

    pub(crate) fn log(&mut self, metadata: Metadata) {
        if let Some(id) = metadata.replacing_file() {
            self.flush_delayed_blocks(id);
        }
        for id in metadata.entries().iter().filter_map(|entry| entry.new) {
            self.unnamed.remove(&id);
        }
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

    /// Removes a change from the journal without committing it.
    fn take_change(&mut self, sequence: Sequence) -> Option<Change> {
        let change = self.journal.remove(&sequence)?;
        for id in change.metadata.inodes() {
            self.involving.remove(&(id, sequence));
        }
        Some(change)
    }

    fn changes_involving(
        &self,
        id: InodeId,
        before: Sequence,
    ) -> impl DoubleEndedIterator<Item = &Change> {
        let keys = self.involving.range((id, Sequence(0))..(id, before));
        keys.map(|(_, sequence)| &self.journal[sequence])
    }

    /// Returns a file's uncommitted truncations, extensions and holes.
    fn size_changes(
        &self,
        id: InodeId,
        before: Sequence,
    ) -> impl DoubleEndedIterator<Item = &Change> {
        self.changes_involving(id, before).filter(|it| it.metadata.resized_file().is_some())
    }

    fn is_directory(&self, id: InodeId) -> bool {
        self.image.get(id).is_some_and(|inode| inode.kind == Kind::Directory)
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
        self.cached.clear();
        self.unnamed.clear();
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
