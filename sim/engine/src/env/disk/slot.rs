//! An on-disk slot: a single value that is replaced atomically by rotating between several copies.
//!
//! Invariant: after a crash, the slot contains the last synced value or a newer one. A write never
//! overwrites the copy with the newest durable value, or a copy that a pending sync will make
//! durable.

use super::image::MAX_INLINE_LEN;
use super::{Bytes, Change, Disk, DiskAccess, DiskError, DiskImage, FileName, frame};
use crate::base::sorted::VecSet;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::marker::PhantomData;

/// The metadata of slots whose files are gone is discarded each time this many more are cached.
const METADATA_SWEEP_INTERVAL: usize = 64;

/// The cached metadata of a slot.
#[derive(Debug)]
pub(super) struct SlotMetadata {
    file: FileName,
    /// The file name of each copy, indexed by copy number.
    names: Vec<FileName>,
    /// The copies that must not be overwritten, oldest first. Each one holds the newest durable
    /// value, or a value that may still become durable.
    in_use: Vec<SlotCopy>,
}

#[derive(Clone, Copy, Debug)]
struct SlotCopy {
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
    file: FileName,
    value: PhantomData<fn() -> T>,
}

impl SlotMetadata {
    pub(super) fn has_name(&self, file: &str) -> bool {
        self.file.is(file)
    }

    /// Returns the file name of the copy with the given number.
    fn copy_name(&mut self, number: usize) -> FileName {
        while self.names.len() <= number {
            self.names.push(format!("{}.{}", &*self.file, self.names.len()).as_str().into());
        }
        self.names[number].clone()
    }
}

impl<'a, T> Slot<'a, T> {
    pub(super) fn new(disk: DiskAccess<'a>, file: FileName) -> Slot<'a, T> {
        Slot { disk, file, value: PhantomData }
    }

    /// Removes the slot atomically, if it exists. The change is not durable until the next sync.
    /// Halts the node on a disk error.
    pub fn remove(&mut self) {
        let result = self.try_remove();
        self.disk.unwrap_or_halt(result)
    }

    /// Like [`Slot::remove`], but returns disk errors instead of halting the node.
    ///
    /// # Errors
    /// Returns an error if the write fails. The slot is then unchanged.
    pub fn try_remove(&mut self) -> Result<(), DiskError> {
        let version = newest_version(&self.disk.disk().live, &self.file);
        self.disk.stage_change(Change::RemoveSlot { file: self.file.clone() })?;
        self.disk.disk().retire_slot(&self.file, version);
        Ok(())
    }

    /// Moves the value to the slot `to` atomically, replacing its value. Does nothing if this slot
    /// does not exist. The change is not durable until the next sync. Halts the node on a disk
    /// error.
    pub fn rename(&mut self, to: &str) {
        let result = self.try_rename(to);
        self.disk.unwrap_or_halt(result)
    }

    /// Like [`Slot::rename`], but returns disk errors instead of halting the node.
    ///
    /// # Errors
    /// Returns an error if the write fails. Both slots are then unchanged.
    pub fn try_rename(&mut self, to: &str) -> Result<(), DiskError> {
        let (live, to) = (&self.disk.disk().live, FileName::from(to));
        if to == self.file || copy_names(live, &self.file).is_empty() {
            return Ok(());
        }
        let version = newest_version(live, &self.file).max(newest_version(live, &to));
        self.disk.stage_change(Change::RenameSlot { file: self.file.clone(), to: to.clone() })?;
        self.disk.disk().retire_slot(&self.file, version);
        self.disk.disk().retire_slot(&to, version);
        Ok(())
    }
}

impl<T: DeserializeOwned> Slot<'_, T> {
    /// Returns the newest intact value, or `None` if there is none. Halts the node if the read
    /// fails or the slot is corrupt.
    #[must_use]
    pub fn read(&mut self) -> Option<T> {
        let value = self.try_read();
        self.disk.unwrap_or_halt(value)
    }

    /// Like [`Slot::read`], but returns disk errors instead of halting the node.
    ///
    /// # Errors
    /// Returns an error if the read fails, if there are several copies and none is intact, or if
    /// the first sector of a copy is corrupt.
    pub fn try_read(&mut self) -> Result<Option<T>, DiskError> {
        let (disk, file) = (self.disk.disk(), &*self.file);
        let copies = copy_names(&disk.live, file);
        let misread = disk.apply_read_faults(&copies)?;
        let image = misread.as_ref().unwrap_or(&disk.live);
        let value = decode_value(image, file);
        let corrupt = copies.iter().filter_map(|copy| image.get(copy)).any(frame::is_corrupt);
        match corrupt || value.is_none() && copies.len() > 1 {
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
        let result = self.try_write(value);
        self.disk.unwrap_or_halt(result)
    }

    /// Like [`Slot::write`], but returns disk errors instead of halting the node.
    ///
    /// # Errors
    /// Returns an error if the write fails. The value is then unchanged.
    ///
    /// # Panics
    /// Panics if the value cannot be serialised.
    pub fn try_write(&mut self, value: &T) -> Result<(), DiskError> {
        self.disk.write_copy(&self.file, frame::encode_with_empty_header(value))
    }
}

impl DiskAccess<'_> {
    /// Assigns the next version to `record` and writes it to a free copy of the slot.
    fn write_copy(&mut self, file: &FileName, mut record: Bytes) -> Result<(), DiskError> {
        let disk = self.disk();
        let index = disk.slots.iter().rposition(|slot| slot.file == *file);
        let index = index.unwrap_or_else(|| disk.load_slot_metadata(file));
        disk.release_old_copies(index);
        let (slot, issued) = (&mut disk.slots[index], disk.issued);
        let newest = slot.in_use.last().map_or(0, |newest| newest.version);
        let version = newest.max(disk.retired_slot_version) + 1;
        // The latest copy can be overwritten if no sync has been issued since it was written.
        let replaces = |last: &SlotCopy| last.change.is_some_and(|change| change >= issued);
        let kept = slot.in_use.len() - usize::from(slot.in_use.last().is_some_and(replaces));
        let taken = |number: u64| slot.in_use[..kept].iter().any(|copy| copy.number == number);
        let number = (0..).find(|number| !taken(*number)).expect("some copy number is always free");
        debug_assert!(
            slot.in_use[kept..]
                .iter()
                .filter_map(|replaced| replaced.change)
                .all(|change| { disk.syncs.back().is_none_or(|sync| sync.covered <= change) }),
            "a slot replaces a copy that a pending sync covers"
        );
        let name = slot.copy_name(number as usize);
        frame::seal(&mut record, version);
        self.write_raw(name, 0, record)?;
        let disk = self.disk();
        let in_use = &mut disk.slots[index].in_use;
        in_use.truncate(kept);
        in_use.push(SlotCopy { number, version, change: Some(disk.staged - 1) });
        Ok(())
    }
}

impl Disk {
    /// Converts the name of a slot. A long name is shared with the slot's metadata if there is any,
    /// so that writing to a slot does not allocate.
    #[inline]
    pub(super) fn slot_file_name(&self, file: &str) -> FileName {
        if file.len() > MAX_INLINE_LEN
            && let Some(slot) = self.slots.iter().rfind(|slot| slot.has_name(file))
        {
            return slot.file.clone();
        }
        file.into()
    }

    /// Discards the metadata of a slot that was removed or renamed at the given version.
    fn retire_slot(&mut self, file: &FileName, version: u64) {
        self.slots.retain(|slot| slot.file != *file);
        self.retired_slot_version = self.retired_slot_version.max(version);
    }

    /// Discards the metadata of the slots whose copies were removed one by one, as files.
    fn sweep_slot_metadata(&mut self) {
        let Disk { slots, live, durable, retired_slot_version, .. } = self;
        slots.retain(|slot| {
            let exists = |name| live.get(name).is_some() || durable.get(name).is_some();
            let is_kept = slot.names.iter().any(exists);
            if !is_kept && let Some(newest) = slot.in_use.last() {
                *retired_slot_version = newest.version.max(*retired_slot_version);
            }
            is_kept
        });
    }

    /// Finds the newest copy of a slot, caches its metadata, and returns the index in `self.slots`.
    #[cold]
    fn load_slot_metadata(&mut self, file: &FileName) -> usize {
        if self.slots.len() % METADATA_SWEEP_INTERVAL == METADATA_SWEEP_INTERVAL - 1 {
            self.sweep_slot_metadata();
        }
        let newest = find_newest_copy(&self.live, file);
        let copy = newest.map(|(number, version, _)| SlotCopy { number, version, change: None });
        let in_use = copy.into_iter().collect();
        self.slots.push(SlotMetadata { file: file.clone(), names: Vec::new(), in_use });
        self.slots.len() - 1
    }

    /// Frees the copies of a slot that are older than its newest durable copy.
    fn release_old_copies(&mut self, index: usize) {
        let Disk { changes, failed, slots, .. } = self;
        let in_use = &mut slots[index].in_use;
        let find = |change| changes.binary_search_by_key(&change, |(number, _)| *number);
        let settled = |change| find(change).is_err() && !failed.contains(&change);
        let durable = |copy: &SlotCopy| copy.change.is_none_or(settled);
        if let Some(newest) = in_use.iter().rposition(durable) {
            in_use.drain(..newest);
        }
    }
}

/// Returns true if `name` is one of the copies of the slot `file`.
pub(super) fn is_copy(name: &str, file: &str) -> bool {
    copy_number(name, file).is_some()
}

/// Returns the name of the slot that a file named `{slot}.{number}` is a copy of.
pub(super) fn slot_name(copy: &str) -> Option<&str> {
    let (slot, _) = copy.rsplit_once('.')?;
    is_copy(copy, slot).then_some(slot)
}

/// Returns the names of the slots in `image`, in sorted order.
pub(super) fn slot_names(image: &DiskImage) -> impl Iterator<Item = &str> {
    image.names().filter_map(|name| slot_name(name)).collect::<VecSet<&str>>().into_iter()
}

/// Returns the names of the copies of the slot `file`, in sorted order.
fn copy_names(image: &DiskImage, file: &str) -> Vec<FileName> {
    image.files(file).map(|(name, _)| name).filter(|name| is_copy(name, file)).cloned().collect()
}

#[cold]
pub(super) fn remove_copies(image: &mut DiskImage, file: &str) {
    for copy in copy_names(image, file) {
        image.remove(&copy);
    }
}

/// Replaces the copies of the slot `to` with those of the slot `file`, if that has any.
#[cold]
pub(super) fn rename_copies(image: &mut DiskImage, file: &str, to: &str) {
    let copies = copy_names(image, file);
    if !copies.is_empty() {
        remove_copies(image, to);
    }
    for copy in copies {
        let name = format!("{to}{}", &copy[file.len()..]);
        *image.open(&name.as_str().into()) = image.remove(&copy).unwrap_or_default();
    }
}

/// Returns the version of the newest intact copy of a slot, or 0 if there is none.
pub(super) fn newest_version(image: &DiskImage, file: &str) -> u64 {
    find_newest_copy(image, file).map_or(0, |(_, version, _)| version)
}

/// Parses the copy number from a file name of the form `{file}.{number}`.
fn copy_number(name: &str, file: &str) -> Option<u64> {
    name.strip_prefix(file)?.strip_prefix('.')?.parse().ok()
}

/// Returns the copy number, version and payload of the newest intact copy.
fn find_newest_copy<'a>(image: &'a DiskImage, file: &str) -> Option<(u64, u64, &'a [u8])> {
    let copies = image.files(file).filter_map(|(name, contents)| {
        let number = copy_number(name, file)?;
        let (version, payload) = frame::decode_record(contents)?;
        Some((number, version, payload))
    });
    copies.max_by_key(|(_, version, _)| *version)
}

/// Decodes the newest intact value of the slot `file` in `image`.
pub(super) fn decode_value<T: DeserializeOwned>(image: &DiskImage, file: &str) -> Option<T> {
    postcard::from_bytes(find_newest_copy(image, file)?.2).ok()
}
