//! An on-disk log of typed values. Reading stops at the first torn record.
//!
//! Invariant: after a crash, the log contains a prefix of the appended values. A torn tail is never
//! decoded as a value.

use super::{Bytes, Disk, DiskAccess, DiskError, Name, frame};
use crate::reused::Reused;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::marker::PhantomData;

/// The in-memory index of a log file: the end offset of each record, in bytes.
#[derive(Debug)]
pub(super) struct Known {
    file: Name,
    ends: Reused<u64>,
    /// Whether a crash left a partial record after the last complete one.
    torn: bool,
}

impl Known {
    /// Returns the end offset of the last complete record.
    fn end(&self) -> u64 {
        self.ends.last().copied().unwrap_or(0)
    }
}

/// A log of values stored in one file. Values are indexed from 0.
#[derive(Debug)]
pub struct Log<'a, T> {
    pub(super) disk: DiskAccess<'a>,
    pub(super) file: &'static str,
    value: PhantomData<T>,
}

impl<'a, T> Log<'a, T> {
    pub(super) fn new(disk: DiskAccess<'a>, file: &'static str) -> Log<'a, T> {
        Log { disk, file, value: PhantomData }
    }

    /// Returns the number of values in the log. Halts the node if the log is corrupt.
    #[must_use]
    pub fn len(&mut self) -> u64 {
        let count = self.known().map(|known| known.ends.len() as u64);
        self.disk.or_halt(count)
    }

    /// Returns true if the log contains no values.
    #[must_use]
    pub fn is_empty(&mut self) -> bool {
        self.len() == 0
    }

    /// Returns the log's index, which is built by scanning the file once after each boot.
    pub(super) fn known(&mut self) -> Result<&mut Known, DiskError> {
        let disk = self.disk.disk();
        let place = disk.find_log(&self.file.into())?;
        Ok(&mut disk.logs[place])
    }
}

impl<T: DeserializeOwned> Log<'_, T> {
    /// Returns all values in order, ignoring a torn last record. Halts the node if the read fails
    /// or the log is corrupt.
    #[must_use]
    pub fn read(&mut self) -> Vec<T> {
        let values = self.try_read();
        self.disk.or_halt(values)
    }

    /// Like [`Log::read`], but returns disk errors instead of halting the node.
    ///
    /// # Errors
    /// Returns an error if the read fails or a record is corrupt.
    pub fn try_read(&mut self) -> Result<Vec<T>, DiskError> {
        let contents = self.disk.try_read(self.file)?.unwrap_or_default();
        let (values, end) = read(contents);
        if !frame::is_torn(&contents[end as usize..], values.len()) {
            return Err(DiskError::Corrupt);
        }
        // Build the index now, so that an append cannot mistake later corruption for the end of the
        // log.
        self.known()?;
        Ok(values)
    }
}

impl<T: Serialize> Log<'_, T> {
    /// Appends a value, which is not durable until the next sync. Halts the node if the write fails
    /// or the log is corrupt.
    ///
    /// # Panics
    /// Panics if the value cannot be serialised, which is a bug in its type.
    pub fn append(&mut self, value: &T) {
        let done = self.try_append(value);
        self.disk.or_halt(done)
    }

    /// Like [`Log::append`], but returns disk errors instead of halting the node.
    ///
    /// # Errors
    /// Returns an error if the write fails or the log is corrupt. The log is then unchanged.
    ///
    /// # Panics
    /// Panics if the value cannot be serialised.
    pub fn try_append(&mut self, value: &T) -> Result<(), DiskError> {
        self.disk.append_record(self.file.into(), frame::unsealed(value))
    }
}

impl<T> Log<'_, T> {
    /// Keeps only the first `length` values. The change is not durable until the next sync. Halts
    /// the node if the write fails or the log is corrupt.
    pub fn truncate(&mut self, length: u64) {
        let done = self.try_truncate(length);
        self.disk.or_halt(done)
    }

    /// Like [`Log::truncate`], but returns disk errors instead of halting the node.
    ///
    /// # Errors
    /// Returns an error if the write fails or the log is corrupt. The log is then unchanged.
    pub fn try_truncate(&mut self, length: u64) -> Result<(), DiskError> {
        let known = self.known()?;
        if (known.ends.len() as u64) <= length {
            return Ok(());
        }
        let at = known.ends[..length as usize].last().copied().unwrap_or(0);
        let file = known.file.clone();
        self.disk.cut(file, at)?;
        let known = self.known()?;
        known.ends.truncate(length as usize);
        known.torn = false;
        Ok(())
    }
}

impl DiskAccess<'_> {
    /// Assigns the next record number to `record` and appends it, first removing any torn tail.
    fn append_record(&mut self, file: Name, mut record: Bytes) -> Result<(), DiskError> {
        let place = self.disk().find_log(&file)?;
        let known = &self.disk().logs[place];
        let (number, at) = (known.ends.len() as u64, known.end());
        if known.torn {
            self.cut(file.clone(), at)?;
            self.disk().logs[place].torn = false;
        }
        frame::seal(&mut record, number);
        let end = at + record.len() as u64;
        self.put(file, at, record)?;
        self.disk().logs[place].ends.push(end);
        Ok(())
    }
}

impl Disk {
    /// Returns the position of the file's log index in `self.logs`, building the index if
    /// necessary.
    #[inline]
    fn find_log(&mut self, file: &Name) -> Result<usize, DiskError> {
        let place = self.logs.iter().position(|known| known.file == *file);
        place.map_or_else(|| self.survey(file), Ok)
    }

    /// Scans a log file, caches its index, and returns the position of the index in `self.logs`.
    #[cold]
    fn survey(&mut self, file: &Name) -> Result<usize, DiskError> {
        let contents = self.live.get(file).unwrap_or_default();
        let ends = ends(contents, self.verified_ends(file, contents));
        let mut known = Known { file: file.clone(), ends, torn: false };
        let rest = &contents[known.end() as usize..];
        if self.refuses_reads || !frame::is_torn(rest, known.ends.len()) {
            return Err(DiskError::Corrupt);
        }
        known.torn = !rest.is_empty();
        self.logs.push(known);
        Ok(self.logs.len() - 1)
    }

    /// Discards the cached log index of `file`, if there is one.
    pub(super) fn forget_log(&mut self, file: &Name) {
        if let Some(place) = self.logs.iter().position(|known| known.file == *file) {
            self.logs.swap_remove(place);
        }
    }
}

/// Returns the end offset of each record, stopping at the first torn record.
fn ends(contents: &[u8], verified: &[u64]) -> Reused<u64> {
    let mut ends = Reused::<u64>::default();
    ends.extend_from_slice(verified);
    let mut at = verified.last().map_or(0, |end| *end as usize);
    while let Some((number, payload)) = frame::take(&contents[at..]) {
        if number != ends.len() as u64 {
            break;
        }
        at += frame::HEADER + payload.len();
        ends.push(at as u64);
    }
    ends
}

/// Decodes all values before the first torn record, and returns them with their end offset.
pub(super) fn read<T: DeserializeOwned>(contents: &[u8]) -> (Vec<T>, u64) {
    let (mut values, mut at) = (Vec::new(), 0);
    while let Some((number, payload)) = frame::take(&contents[at..]) {
        let value = postcard::from_bytes(payload);
        let (true, Ok(value)) = (number == values.len() as u64, value) else { break };
        values.push(value);
        at += frame::HEADER + payload.len();
    }
    (values, at as u64)
}
