//! A slot on disk: one value, replaced as a whole, kept in several copies.
//!
//! The invariant: a crash leaves the last synced value or a later one, never less: a write goes to
//! a copy that holds neither the newest durable value nor one that a sync under way will make so.

use super::{Bytes, Disk, DiskAccess, DiskError, Image, Name, frame};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::marker::PhantomData;

/// What is known of a slot.
#[derive(Debug)]
pub(super) struct Known {
    file: &'static str,
    /// The names of its copies, by number.
    names: Vec<Name>,
    /// The copies that may hold the newest durable value at some instant from now on, oldest first.
    held: Vec<Copy>,
}

#[derive(Clone, Copy, Debug)]
struct Copy {
    number: u64,
    version: u64,
    /// The change that wrote it; `None` if that was before the node booted.
    change: Option<u64>,
}

/// One value in two or more files: one more than there are syncs under way that cover a write.
#[derive(Debug)]
pub struct Slot<'a, T> {
    disk: DiskAccess<'a>,
    file: &'static str,
    value: PhantomData<T>,
}

impl Known {
    /// Whether it is the slot of this name.
    pub(super) fn is_of(&self, file: &str) -> bool {
        self.file == file
    }

    /// The name of a copy.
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
    /// The newest whole value, or `None` if there is none. A node that cannot read it halts; so
    /// does one that finds what no crash leaves.
    #[must_use]
    pub fn read(&mut self) -> Option<T> {
        let value = self.try_read();
        self.disk.or_halt(value)
    }

    /// As [`Slot::read`].
    ///
    /// # Errors
    /// The drive cannot read, no copy of several is whole, or one is spoilt in its first sector.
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
    /// Replaces the value. Not durable before a sync. A node that cannot write halts.
    ///
    /// # Panics
    /// If the value cannot be serialised: a bug in its type.
    pub fn write(&mut self, value: &T) {
        let done = self.try_write(value);
        self.disk.or_halt(done)
    }

    /// As [`Slot::write`].
    ///
    /// # Errors
    /// The drive cannot; the value is as it was.
    ///
    /// # Panics
    /// As [`Slot::write`].
    pub fn try_write(&mut self, value: &T) -> Result<(), DiskError> {
        self.disk.write_copy(self.file, frame::unsealed(value))
    }
}

impl DiskAccess<'_> {
    /// Numbers a record and makes it the newest copy of a slot.
    fn write_copy(&mut self, file: &'static str, mut record: Bytes) -> Result<(), DiskError> {
        let disk = self.disk();
        let place = disk.slots.iter().position(|known| known.is_of(file));
        let place = place.unwrap_or_else(|| disk.survey_slot(file));
        disk.let_go(place);
        let (known, issued) = (&mut disk.slots[place], disk.issued);
        let version = known.held.last().map_or(0, |newest| newest.version) + 1;
        // No sync tells a value from one that replaces it before the next sync is issued.
        let replaces = |last: &Copy| last.change.is_some_and(|change| change >= issued);
        let kept = known.held.len() - usize::from(known.held.last().is_some_and(replaces));
        let taken = |number: u64| known.held[..kept].iter().any(|copy| copy.number == number);
        let number = (0..).find(|number| !taken(*number)).expect("copies are few");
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
    /// Finds out which copy of a slot is the newest. Returns its place among the slots known.
    #[cold]
    fn survey_slot(&mut self, file: &'static str) -> usize {
        let newest = newest(&self.live, file);
        let copy = newest.map(|(number, version, _)| Copy { number, version, change: None });
        let held = copy.into_iter().collect();
        self.slots.push(Known { file, names: Vec::new(), held });
        self.slots.len() - 1
    }

    /// Lets go of the copies of a slot that are older than the newest durable one.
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

/// Whether a file is a copy of this slot.
pub(super) fn is_copy(name: &str, file: &str) -> bool {
    copy_number(name, file).is_some()
}

/// Which copy of this slot a file is.
fn copy_number(name: &str, file: &str) -> Option<u64> {
    name.strip_prefix(file)?.strip_prefix('.')?.parse().ok()
}

/// Number, version and payload of the newest whole copy.
fn newest<'a>(image: &'a Image, file: &str) -> Option<(u64, u64, &'a [u8])> {
    let copies = image.files(file).filter_map(|(name, contents)| {
        let number = copy_number(name, file)?;
        let (version, payload) = frame::take(contents)?;
        Some((number, version, payload))
    });
    copies.max_by_key(|(_, version, _)| *version)
}

/// The newest whole value in an image.
pub(super) fn read<T: DeserializeOwned>(image: &Image, file: &str) -> Option<T> {
    postcard::from_bytes(newest(image, file)?.2).ok()
}
