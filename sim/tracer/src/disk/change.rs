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
    /// Sets a file's size, and frees the blocks beyond it.
    Truncate(InodeId, u64),
    /// Raises a file's size to at least `size`, and allocates blocks for the pages `reserved`.
    Extend {
        id: InodeId,
        size: u64,
        reserved: Range<u64>,
    },
    /// Frees a range of pages.
    Hole(InodeId, Range<u64>),
    Writeback(Writeback),
}

/// Writeback that ext4 has started without committing its journal.
#[derive(Clone, Debug)]
pub(crate) struct Writeback {
    pub(super) id: InodeId,
    pub(super) pages: Range<u64>,
    /// The writeback covers the writes whose sequence numbers are below `before`.
    pub(super) before: Sequence,
    /// The time by which the data has reached the disk's cache.
    pub(super) ends_at: u64,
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
            | Metadata::Truncate(id, _)
            | Metadata::Extend { id, .. }
            | Metadata::Hole(id, _)
            | Metadata::Writeback(Writeback { id, .. }) => vec![*id],
        }
    }

    /// Returns the file that this change truncates, extends or punches a hole in.
    pub(super) fn resized_file(&self) -> Option<InodeId> {
        match self {
            Metadata::Truncate(id, _) | Metadata::Extend { id, .. } | Metadata::Hole(id, _) => {
                Some(*id)
            }
            _ => None,
        }
    }

    /// Returns the pages that a truncation or a punched hole discards entirely.
    pub(super) fn freed_pages(&self) -> Range<u64> {
        match self {
            Metadata::Truncate(_, size) => size.div_ceil(PAGE_SIZE)..u64::MAX,
            Metadata::Hole(_, pages) => pages.clone(),
            _ => 0..0,
        }
    }

    /// Returns the file that a rename moves over another. An exchange replaces no file.
    pub(super) fn replacing_file(&self) -> Option<InodeId> {
        match self {
            Metadata::Names(NameOperation::Rename, entries) if entries[0].new.is_none() => {
                entries[1].old.and(entries[1].new)
            }
            _ => None,
        }
    }

    pub(super) fn writeback(&self) -> Option<&Writeback> {
        match self {
            Metadata::Writeback(writeback) => Some(writeback),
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

impl Change {
    /// Whether this is a writeback that was logged again, because it was still in progress when its
    /// first journal entry committed.
    pub(super) fn is_repeated_writeback(&self) -> bool {
        self.metadata.writeback().is_some_and(|writeback| writeback.before < self.sequence)
    }
}

/// The part of a `write` call that falls into one page. All parts of one call have the same
/// sequence number.
#[derive(Clone, Debug)]
pub(super) struct Write {
    pub(super) sequence: Sequence,
    /// The time of the write, in nanoseconds since the disk was created.
    pub(super) at: u64,
    pub(super) wall: i128,
    pub(super) offset: u64,
    /// The written data. If a punched hole has cleared it, only `new_size` matters.
    pub(super) bytes: Vec<u8>,
    /// The size to which this part extended the file, if it did.
    pub(super) new_size: Option<u64>,
    /// Whether this write zeroes part of a page for a truncation or a punched hole. Such a write
    /// neither allocates a block nor extends the file.
    pub(super) is_zeroing: bool,
    /// Whether this write represents any number of stores to a mapping, rather than one syscall.
    pub(super) is_store: bool,
}

impl Write {
    pub(super) fn page(&self) -> u64 {
        self.offset / PAGE_SIZE
    }

    pub(super) fn end(&self) -> u64 {
        self.offset + self.bytes.len() as u64
    }

    pub(super) fn has_data(&self) -> bool {
        !self.is_zeroing && !self.bytes.is_empty()
    }

    /// Returns the minimum size of the file after this write has committed.
    pub(super) fn implied_size(&self) -> u64 {
        if self.has_data() { self.end() } else { self.new_size.unwrap_or(0) }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.bytes.is_empty() && self.new_size.is_none()
    }

    pub(super) fn copy_to(&self, page: &mut Page) {
        let start = (self.offset % PAGE_SIZE) as usize;
        page[start..start + self.bytes.len()].copy_from_slice(&self.bytes);
    }

    /// Whether `page` already holds the write's data.
    pub(super) fn is_in(&self, page: &Page) -> bool {
        page[(self.offset % PAGE_SIZE) as usize..].starts_with(&self.bytes)
    }

    /// Returns the part of this write within a range of file offsets, with `new_size` cleared.
    pub(super) fn slice(&self, range: Range<u64>) -> Write {
        let within = (range.start - self.offset) as usize..(range.end - self.offset) as usize;
        Write { offset: range.start, bytes: self.bytes[within].to_vec(), new_size: None, ..*self }
    }

    /// Truncates this write at the file offset `end`.
    pub(super) fn clip(&mut self, end: u64) {
        self.bytes.truncate(end.saturating_sub(self.offset).min(PAGE_SIZE) as usize);
        self.new_size = self.new_size.filter(|_| end > self.offset).map(|size| size.min(end));
    }
}

/// A change that is applied to the durable image.
#[derive(Clone)]
pub(super) enum Commit {
    Create(InodeId, Box<Inode>),
    Metadata(Change),
    Write(InodeId, Write),
    /// Raises a file's size to at least this value.
    Grow(InodeId, u64),
    Free(InodeId),
    Replace(Image),
}
