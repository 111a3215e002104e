//! An on-disk log of typed values. Reading stops at the first torn record.
//!
//! Invariant: after a crash, the log contains a prefix of the appended values. A torn tail is never
//! decoded as a value.

use super::{Bytes, Disk, DiskAccess, DiskError, FileName, frame};
use crate::base::reused::PooledVec;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::marker::PhantomData;

/// The in-memory index of a log file: the end offset of each record, in bytes.
#[derive(Debug)]
pub(super) struct LogIndex {
    file: FileName,
    ends: PooledVec<u64>,
    /// Whether a crash left a partial record after the last complete one.
    torn: bool,
}

impl LogIndex {
    /// Returns the end offset of the last complete record.
    fn end(&self) -> u64 {
        self.ends.last().copied().unwrap_or(0)
    }
}

/// A log of values stored in one file. Values are indexed from 0.
#[derive(Debug)]
pub struct Log<'a, T> {
    pub(super) disk: DiskAccess<'a>,
    pub(super) file: FileName,
    value: PhantomData<fn() -> T>,
}

impl<'a, T> Log<'a, T> {
    pub(super) fn new(disk: DiskAccess<'a>, file: FileName) -> Log<'a, T> {
        Log { disk, file, value: PhantomData }
    }

    /// Returns the number of values in the log. Halts the node if the log is corrupt.
    #[must_use]
    pub fn len(&mut self) -> u64 {
        let count = self.index().map(|index| index.ends.len() as u64);
        self.disk.unwrap_or_halt(count)
    }

    /// Returns true if the log contains no values.
    #[must_use]
    pub fn is_empty(&mut self) -> bool {
        self.len() == 0
    }

    /// Returns the log's index, which is built by scanning the file once after each boot.
    pub(super) fn index(&mut self) -> Result<&mut LogIndex, DiskError> {
        let disk = self.disk.disk();
        let position = disk.find_log(&self.file)?;
        Ok(&mut disk.logs[position])
    }
}

impl<T: DeserializeOwned> Log<'_, T> {
    /// Returns all values in order, ignoring a torn last record. Halts the node if the read fails
    /// or the log is corrupt.
    #[must_use]
    pub fn read(&mut self) -> Vec<T> {
        let values = self.try_read();
        self.disk.unwrap_or_halt(values)
    }

    /// Like [`Log::read`], but returns disk errors instead of halting the node.
    ///
    /// # Errors
    /// Returns an error if the read fails or a record is corrupt.
    pub fn try_read(&mut self) -> Result<Vec<T>, DiskError> {
        let contents = self.disk.try_read(&self.file)?.unwrap_or_default();
        let (values, end) = decode_values(contents);
        if !frame::is_torn(&contents[end as usize..], values.len()) {
            return Err(DiskError::Corrupt);
        }
        // Build the index now, while the log is known to be intact. If a record is corrupted later,
        // an append could otherwise mistake it for the end of the log.
        self.index()?;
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
        let result = self.try_append(value);
        self.disk.unwrap_or_halt(result)
    }

    /// Like [`Log::append`], but returns disk errors instead of halting the node.
    ///
    /// # Errors
    /// Returns an error if the write fails or the log is corrupt. The log is then unchanged.
    ///
    /// # Panics
    /// Panics if the value cannot be serialised.
    pub fn try_append(&mut self, value: &T) -> Result<(), DiskError> {
        self.disk.append_record(self.file.clone(), frame::encode_with_empty_header(value))
    }
}

impl<T> Log<'_, T> {
    /// Keeps only the first `length` values. The change is not durable until the next sync. Halts
    /// the node if the write fails or the log is corrupt.
    pub fn truncate(&mut self, length: u64) {
        let result = self.try_truncate(length);
        self.disk.unwrap_or_halt(result)
    }

    /// Like [`Log::truncate`], but returns disk errors instead of halting the node.
    ///
    /// # Errors
    /// Returns an error if the write fails or the log is corrupt. The log is then unchanged.
    pub fn try_truncate(&mut self, length: u64) -> Result<(), DiskError> {
        let index = self.index()?;
        if (index.ends.len() as u64) <= length {
            return Ok(());
        }
        let at = index.ends[..length as usize].last().copied().unwrap_or(0);
        let file = index.file.clone();
        self.disk.truncate_raw(file, at)?;
        let index = self.index()?;
        index.ends.truncate(length as usize);
        index.torn = false;
        Ok(())
    }
}

impl DiskAccess<'_> {
    /// Assigns the next record number to `record` and appends it, first removing any torn tail.
    fn append_record(&mut self, file: FileName, mut record: Bytes) -> Result<(), DiskError> {
        let position = self.disk().find_log(&file)?;
        let index = &self.disk().logs[position];
        let (number, at) = (index.ends.len() as u64, index.end());
        if index.torn {
            self.truncate_raw(file.clone(), at)?;
            self.disk().logs[position].torn = false;
        }
        frame::seal(&mut record, number);
        let end = at + record.len() as u64;
        self.write_raw(file, at, record)?;
        self.disk().logs[position].ends.push(end);
        Ok(())
    }
}

impl Disk {
    /// Returns the position of the file's log index in `self.logs`, building the index if
    /// necessary.
    #[inline]
    fn find_log(&mut self, file: &FileName) -> Result<usize, DiskError> {
        // In a segmented log, the newest segment is the busiest.
        let position = self.logs.iter().rposition(|index| index.file == *file);
        position.map_or_else(|| self.build_log_index(file), Ok)
    }

    /// Scans a log file, caches its index, and returns the position of the index in `self.logs`.
    #[cold]
    fn build_log_index(&mut self, file: &FileName) -> Result<usize, DiskError> {
        let contents = self.live.get(file).unwrap_or_default();
        let ends = scan_record_ends(contents, self.verified_ends(file, contents));
        let mut index = LogIndex { file: file.clone(), ends, torn: false };
        let rest = &contents[index.end() as usize..];
        if self.refuses_reads || !frame::is_torn(rest, index.ends.len()) {
            return Err(DiskError::Corrupt);
        }
        index.torn = !rest.is_empty();
        // The index of a file that is empty or missing is not worth the memory.
        self.logs.retain(|index| index.torn || !index.ends.is_empty());
        self.logs.push(index);
        Ok(self.logs.len() - 1)
    }

    /// Discards the cached log index of `file`, if there is one.
    pub(super) fn invalidate_log_index(&mut self, file: &FileName) {
        if let Some(position) = self.logs.iter().position(|index| index.file == *file) {
            self.logs.swap_remove(position);
        }
    }
}

/// Returns the end offset of each record, stopping at the first torn record.
fn scan_record_ends(contents: &[u8], verified: &[u64]) -> PooledVec<u64> {
    let mut ends = PooledVec::<u64>::default();
    ends.extend_from_slice(verified);
    let mut at = verified.last().map_or(0, |end| *end as usize);
    while let Some((number, payload)) = frame::decode_record(&contents[at..]) {
        if number != ends.len() as u64 {
            break;
        }
        at += frame::HEADER_LEN + payload.len();
        ends.push(at as u64);
    }
    ends
}

/// Decodes all values before the first torn record, and returns them with their end offset.
pub(super) fn decode_values<T: DeserializeOwned>(contents: &[u8]) -> (Vec<T>, u64) {
    let (mut values, mut at) = (Vec::new(), 0);
    while let Some((number, payload)) = frame::decode_record(&contents[at..]) {
        let value = postcard::from_bytes(payload);
        let (true, Ok(value)) = (number == values.len() as u64, value) else { break };
        values.push(value);
        at += frame::HEADER_LEN + payload.len();
    }
    (values, at as u64)
}
