//! The changes that the disk model logs and later commits to its durable image.

use super::Sequence;
use super::image::{Attributes, Image, Inode, InodeId, PAGE_SIZE, Page};
use std::ops::Range;

/// A change that sets or removes one directory entry.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) directory: InodeId,
    pub(crate) name: Vec<u8>,
    /// The inode that the entry named before the change, if any.
    pub(crate) old: Option<InodeId>,
    pub(crate) new: Option<InodeId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NameOperation {
    Create,
    Link,
    Remove,
    /// A rename, which changes two entries: first the source, then the destination.
    Rename,
}

/// An atomic change to metadata.
#[derive(Clone, Debug)]
pub(crate) enum Metadata {
    Names(NameOperation, Vec<Entry>),
    Attributes(InodeId, Attributes),
    Resize(InodeId, u64),
    Hole(InodeId, Range<u64>),
    /// ext4 allocates blocks for this file. The file's earlier writes commit together with the
    /// allocation.
    Allocate(InodeId),
}

impl Metadata {
    pub(super) fn entries(&self) -> &[Entry] {
        match self {
            Metadata::Names(_, entries) => entries,
            _ => &[],
        }
    }

    pub(super) fn inodes(&self) -> Vec<InodeId> {
        match self {
            Metadata::Names(_, entries) => {
                let involved = |entry: &Entry| [Some(entry.directory), entry.old, entry.new];
                entries.iter().flat_map(involved).flatten().collect()
            }
            Metadata::Attributes(id, _)
            | Metadata::Resize(id, _)
            | Metadata::Hole(id, _)
            | Metadata::Allocate(id) => vec![*id],
        }
    }

    /// Returns the file that this change truncates, extends or punches a hole in.
    pub(super) fn resized_file(&self) -> Option<InodeId> {
        match self {
            Metadata::Resize(id, _) | Metadata::Hole(id, _) => Some(*id),
            _ => None,
        }
    }

    /// Returns the byte range that a truncation or a punched hole discards.
    pub(super) fn zeroed(&self) -> Option<Range<u64>> {
        match self {
            Metadata::Resize(_, size) => Some(*size..u64::MAX),
            Metadata::Hole(_, range) => Some(range.clone()),
            _ => None,
        }
    }

    /// Returns the file whose data ext4 writes before it commits this change (`auto_da_alloc`).
    pub(super) fn allocated_file(&self) -> Option<InodeId> {
        match self {
            Metadata::Allocate(id) => Some(*id),
            Metadata::Names(NameOperation::Rename, entries) => entries[1].old.and(entries[1].new),
            _ => None,
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Change {
    pub(super) sequence: Sequence,
    /// The time of the change, in nanoseconds since the disk was created.
    pub(super) at: u64,
    pub(super) wall: i128,
    pub(super) metadata: Metadata,
}

/// The part of a `write` call that falls into one page. All parts of one call have the same
/// sequence number.
#[derive(Clone, Debug)]
pub(super) struct Write {
    pub(super) sequence: Sequence,
    pub(super) wall: i128,
    pub(super) offset: u64,
    pub(super) bytes: Vec<u8>,
}

impl Write {
    pub(super) fn page(&self) -> u64 {
        self.offset / PAGE_SIZE
    }

    pub(super) fn end(&self) -> u64 {
        self.offset + self.bytes.len() as u64
    }

    pub(super) fn copy_to(&self, page: &mut Page) {
        let start = (self.offset % PAGE_SIZE) as usize;
        page[start..start + self.bytes.len()].copy_from_slice(&self.bytes);
    }

    /// Truncates this write at the file offset `end`.
    pub(super) fn clip(&mut self, end: u64) {
        self.bytes.truncate(end.saturating_sub(self.offset).min(PAGE_SIZE) as usize);
    }
}

/// A change that is applied to the durable image.
pub(super) enum Commit {
    Create(InodeId, Box<Inode>),
    Metadata(Change),
    Write(InodeId, Write),
    Free(InodeId),
    Replace(Image),
}
