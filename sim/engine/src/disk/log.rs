//! A log on disk: values appended one after another, read back up to the first torn one.
//!
//! The invariant: after a crash a log holds a prefix of what was appended; a torn tail is never
//! read as a value.

use super::{Bytes, Disk, DiskAccess, DiskError, Name, frame};
use crate::reused::Reused;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::marker::PhantomData;

/// What is known of a log: its file, and where each value ends, in bytes.
#[derive(Debug)]
pub(super) struct Known {
    file: Name,
    ends: Reused<u64>,
    /// Whether a crash has left something behind the last value.
    torn: bool,
}

impl Known {
    /// Where the last value ends.
    fn end(&self) -> u64 {
        self.ends.last().copied().unwrap_or(0)
    }
}

/// A log of values in one file. Values are numbered from 0.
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

    /// How many values the log holds. A node that finds it spoilt halts.
    #[must_use]
    pub fn len(&mut self) -> u64 {
        let count = self.known().map(|known| known.ends.len() as u64);
        self.disk.or_halt(count)
    }

    /// Whether the log holds no values.
    #[must_use]
    pub fn is_empty(&mut self) -> bool {
        self.len() == 0
    }

    /// What is known of the log, found by reading the file once after a boot.
    pub(super) fn known(&mut self) -> Result<&mut Known, DiskError> {
        let disk = self.disk.disk();
        let place = disk.find_log(&self.file.into())?;
        Ok(&mut disk.logs[place])
    }
}

impl<T: DeserializeOwned> Log<'_, T> {
    /// All values, in order, without one that a crash has torn at the end. A node that cannot read
    /// them halts; so does one that finds what no crash leaves.
    #[must_use]
    pub fn read(&mut self) -> Vec<T> {
        let values = self.try_read();
        self.disk.or_halt(values)
    }

    /// As [`Log::read`].
    ///
    /// # Errors
    /// The drive cannot read, or a value is spoilt.
    pub fn try_read(&mut self) -> Result<Vec<T>, DiskError> {
        let contents = self.disk.try_read(self.file)?.unwrap_or_default();
        let (values, end) = read(contents);
        if !frame::is_torn(&contents[end as usize..], values.len()) {
            return Err(DiskError::Corrupt);
        }
        // What is spoilt from now on is not taken for the end by whoever appends.
        self.known()?;
        Ok(values)
    }
}

impl<T: Serialize> Log<'_, T> {
    /// Adds a value at the end. Not durable before a sync. A node that cannot write halts, as does
    /// one whose log is spoilt.
    ///
    /// # Panics
    /// If the value cannot be serialised: a bug in its type.
    pub fn append(&mut self, value: &T) {
        let done = self.try_append(value);
        self.disk.or_halt(done)
    }

    /// As [`Log::append`].
    ///
    /// # Errors
    /// The drive cannot, or the log is spoilt; it is as it was.
    ///
    /// # Panics
    /// As [`Log::append`].
    pub fn try_append(&mut self, value: &T) -> Result<(), DiskError> {
        self.disk.append_record(self.file.into(), frame::unsealed(value))
    }
}

impl<T> Log<'_, T> {
    /// Forgets all values from number `length` on. Not durable before a sync. A node that cannot
    /// write halts, as does one whose log is spoilt.
    pub fn truncate(&mut self, length: u64) {
        let done = self.try_truncate(length);
        self.disk.or_halt(done)
    }

    /// As [`Log::truncate`].
    ///
    /// # Errors
    /// The drive cannot, or the log is spoilt; it is as it was.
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
    /// Numbers a record and adds it to a log.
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
    /// The place of a log among those that are known.
    #[inline]
    fn find_log(&mut self, file: &Name) -> Result<usize, DiskError> {
        let place = self.logs.iter().position(|known| known.file == *file);
        place.map_or_else(|| self.survey(file), Ok)
    }

    /// Finds out what there is to know of a log. Returns its place among those that are known.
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

    /// Forgets what is known of a log in this file.
    pub(super) fn forget_log(&mut self, file: &Name) {
        if let Some(place) = self.logs.iter().position(|known| known.file == *file) {
            self.logs.swap_remove(place);
        }
    }
}

/// Where each value ends, up to the first that is torn.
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

/// The values up to the first torn one, and the byte where they end.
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
