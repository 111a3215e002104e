//! An on-disk slot: a single value that is replaced atomically by rotating between several copies.
//!
//! Invariant: after a crash, the slot contains the last synced value or a newer one. A write never
//! overwrites the copy with the newest durable value, or a copy that a pending sync will make
//! durable.

use super::{Bytes, Disk, DiskAccess, DiskError, Image, Name, frame};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::marker::PhantomData;

/// The cached metadata of a slot.
#[derive(Debug)]
pub(super) struct Known {
    file: &'static str,
    /// The file name of each copy, indexed by copy number.
    names: Vec<Name>,
    /// The copies that contain the newest durable value or may do so later, oldest first.
    held: Vec<Copy>,
}

#[derive(Clone, Copy, Debug)]
struct Copy {
    number: u64,
    version: u64,
    /// The sequence number of the change that wrote this copy, or `None` if it predates the last
    /// boot.
    change: Option<u64>,
}

/// A single value that is replaced atomically. It is stored in at least two files: one for the
/// durable value, and one for each write that a pending sync covers.
#[derive(Debug)]
pub struct Slot<'a, T> {
    disk: DiskAccess<'a>,
    file: &'static str,
    value: PhantomData<T>,
}

impl Known {
    pub(super) fn is_of(&self, file: &str) -> bool {
        self.file == file
    }

    /// Returns the file name of the copy with the given number.
    fn name(&mut self, number: usize) -> Name {
        while self.names.len() <= number {
            self.names.push(format!("{}.{}", self.file, self.names.len()).as_str().into());
        }
        self.names[number].clone()
    }
}

impl<'a, T> Slot<'a, T> {
    pub(super) fn new(disk: DiskAccess<'a>, file: &'static str) -> Slot<'a, T> {
        Slot { disk, file, value: PhantomData }
    }
}

impl<T: DeserializeOwned> Slot<'_, T> {
    /// Returns the newest intact value, or `None` if there is none. Halts the node if the read
    /// fails or the slot is corrupt.
    #[must_use]
    pub fn read(&mut self) -> Option<T> {
        let value = self.try_read();
        self.disk.or_halt(value)
    }

    /// Like [`Slot::read`], but returns disk errors instead of halting the node.
    ///
    /// # Errors
    /// Returns an error if the read fails, if there are several copies and none is intact, or if
    /// the first sector of a copy is corrupt.
    pub fn try_read(&mut self) -> Result<Option<T>, DiskError> {
        let (disk, file) = (self.disk.disk(), self.file);
        let copies = disk.live.names().filter(|name| is_copy(name, file)).cloned();
        let copies: Vec<Name> = copies.collect();
        let mistaken = disk.seen(&copies)?;
        let image = mistaken.as_ref().unwrap_or(&disk.live);
        let value = read(image, file);
        let spoilt = copies.iter().filter_map(|copy| image.get(copy)).any(frame::is_spoilt);
        match spoilt || value.is_none() && copies.len() > 1 {
            true => Err(DiskError::Corrupt),
            false => Ok(value),
        }
    }
}

impl<T: Serialize> Slot<'_, T> {
    /// Replaces the value. The new value is not durable until the next sync. Halts the node on a
    /// disk error.
    ///
    /// # Panics
    /// Panics if the value cannot be serialised, which is a bug in its type.
    pub fn write(&mut self, value: &T) {
        let done = self.try_write(value);
        self.disk.or_halt(done)
    }

    /// Like [`Slot::write`], but returns disk errors instead of halting the node.
    ///
    /// # Errors
    /// Returns an error if the write fails. The value is then unchanged.
    ///
    /// # Panics
    /// Panics if the value cannot be serialised.
    pub fn try_write(&mut self, value: &T) -> Result<(), DiskError> {
        self.disk.write_copy(self.file, frame::unsealed(value))
    }
}

impl DiskAccess<'_> {
    /// Assigns the next version to `record` and writes it to a free copy of the slot.
    fn write_copy(&mut self, file: &'static str, mut record: Bytes) -> Result<(), DiskError> {
        let disk = self.disk();
        let place = disk.slots.iter().position(|known| known.is_of(file));
        let place = place.unwrap_or_else(|| disk.survey_slot(file));
        disk.let_go(place);
        let (known, issued) = (&mut disk.slots[place], disk.issued);
        let version = known.held.last().map_or(0, |newest| newest.version) + 1;
        // The latest copy can be overwritten if no sync has been issued since it was written.
        let replaces = |last: &Copy| last.change.is_some_and(|change| change >= issued);
        let kept = known.held.len() - usize::from(known.held.last().is_some_and(replaces));
        let taken = |number: u64| known.held[..kept].iter().any(|copy| copy.number == number);
        let number = (0..).find(|number| !taken(*number)).expect("some copy number is always free");
        let name = known.name(number as usize);
        frame::seal(&mut record, version);
        self.put(name, 0, record)?;
        let disk = self.disk();
        let held = &mut disk.slots[place].held;
        held.truncate(kept);
        held.push(Copy { number, version, change: Some(disk.staged - 1) });
        Ok(())
    }
}

impl Disk {
    /// Finds the newest copy of a slot, caches its metadata, and returns the index in `self.slots`.
    #[cold]
    fn survey_slot(&mut self, file: &'static str) -> usize {
        let newest = newest(&self.live, file);
        let copy = newest.map(|(number, version, _)| Copy { number, version, change: None });
        let held = copy.into_iter().collect();
        self.slots.push(Known { file, names: Vec::new(), held });
        self.slots.len() - 1
    }

    /// Frees the copies of a slot that are older than its newest durable copy.
    fn let_go(&mut self, place: usize) {
        let Disk { changes, failed, slots, .. } = self;
        let held = &mut slots[place].held;
        let find = |change| changes.binary_search_by_key(&change, |(number, _)| *number);
        let settled = |change| find(change).is_err() && !failed.contains(&change);
        let durable = |copy: &Copy| copy.change.is_none_or(settled);
        if let Some(newest) = held.iter().rposition(durable) {
            held.drain(..newest);
        }
    }
}

/// Returns true if `name` is one of the copies of the slot `file`.
pub(super) fn is_copy(name: &str, file: &str) -> bool {
    copy_number(name, file).is_some()
}

/// Parses the copy number from a file name of the form `{file}.{number}`.
fn copy_number(name: &str, file: &str) -> Option<u64> {
    name.strip_prefix(file)?.strip_prefix('.')?.parse().ok()
}

/// Returns the copy number, version and payload of the newest intact copy.
fn newest<'a>(image: &'a Image, file: &str) -> Option<(u64, u64, &'a [u8])> {
    let copies = image.files(file).filter_map(|(name, contents)| {
        let number = copy_number(name, file)?;
        let (version, payload) = frame::take(contents)?;
        Some((number, version, payload))
    });
    copies.max_by_key(|(_, version, _)| *version)
}

/// Decodes the newest intact value of the slot `file` in `image`.
pub(super) fn read<T: DeserializeOwned>(image: &Image, file: &str) -> Option<T> {
    postcard::from_bytes(newest(image, file)?.2).ok()
}
