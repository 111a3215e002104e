//! A node's data directory: one file of checksummed records, each with a batch of disk changes.
//!
//! Invariant: a record is synced before the next is written, so only the last can be torn. A crash
//! thus keeps a prefix of the changes, which the simulated disk allows too. Separate real files
//! could reach states that no simulation tests.

use serde::{Deserialize, Serialize};
use squall_engine::disk::Disk;
use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

const MAGIC: &[u8] = b"squall journal 1\n";
const HEADER_BYTES: usize = 16;
/// The journal is rewritten when it exceeds twice its initial size by this many bytes.
const SLACK_BYTES: usize = 4 << 20;

/// The state of the runtime, which begins each record.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Metadata {
    pub(crate) owner: String,
    pub(crate) boots: u32,
    pub(crate) disk_lost: bool,
    /// The monotonic clock, in nanoseconds.
    pub(crate) clock: u64,
}

pub(crate) struct Journal {
    path: PathBuf,
    /// Holds the lock.
    directory: File,
    /// `None` until the first rewrite. What a boot reads may be torn, or only in the page cache.
    file: Option<File>,
    length: usize,
    limit: usize,
}

impl Journal {
    /// Locks a directory, and returns its last metadata and all of its changes.
    pub(crate) fn open(path: &Path) -> io::Result<(Journal, Metadata, Vec<u8>)> {
        fs::create_dir_all(path)?;
        let directory = File::open(path)?;
        directory.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => io::Error::other("another process uses this directory"),
            TryLockError::Error(error) => error,
        })?;
        let path = path.canonicalize()?.join("journal");
        let (metadata, changes) = match fs::read(&path) {
            Ok(bytes) => parse(&bytes).ok_or_else(|| io::Error::other("the journal is corrupt"))?,
            Err(error) if error.kind() == ErrorKind::NotFound => {
                sync_ancestors(&path)?;
                Default::default()
            }
            Err(error) => return Err(error),
        };
        Ok((Journal { path, directory, file: None, length: 0, limit: 0 }, metadata, changes))
    }

    /// Makes `changes` durable, or else a new journal with all files of `disk`.
    pub(crate) fn commit(
        &mut self,
        head: &Metadata,
        changes: &[u8],
        disk: &Disk,
    ) -> io::Result<()> {
        let mut payload = crate::encode(head);
        if let Some(file) = &mut self.file
            && self.length < self.limit
        {
            payload.extend_from_slice(changes);
            file.write_all(&record(self.length, &payload))?;
            self.length += HEADER_BYTES + payload.len();
            return file.sync_data();
        }
        disk.export_files(&mut payload);
        let temporary = self.path.with_extension("new");
        let file = self.file.insert(File::create(&temporary)?);
        file.write_all(MAGIC)?;
        file.write_all(&record(MAGIC.len(), &payload))?;
        file.sync_data()?;
        fs::rename(temporary, &self.path)?;
        self.length = MAGIC.len() + HEADER_BYTES + payload.len();
        self.limit = 2 * self.length + SLACK_BYTES;
        self.directory.sync_all()
    }
}

/// Syncs the entries that lead to a new journal. An earlier boot may have created any of them,
/// except in a directory that is unreadable or read-only.
fn sync_ancestors(journal: &Path) -> io::Result<()> {
    use ErrorKind::{InvalidInput, PermissionDenied, ReadOnlyFilesystem};
    for ancestor in journal.ancestors().skip(2) {
        if let Err(error) = File::open(ancestor).and_then(|it| it.sync_all())
            && !matches!(error.kind(), InvalidInput | PermissionDenied | ReadOnlyFilesystem)
        {
            return Err(error);
        }
    }
    Ok(())
}

/// A record contains its offset, so that a search for records rejects other positions cheaply.
fn record(offset: usize, payload: &[u8]) -> Vec<u8> {
    let [offset, checksum] = [offset as u32, crc32fast::hash(payload)].map(u32::to_le_bytes);
    [&offset[..], &checksum, &(payload.len() as u64).to_le_bytes(), payload].concat()
}

fn payload_at(bytes: &[u8], offset: usize) -> Option<&[u8]> {
    let rest = bytes[offset..].strip_prefix(&(offset as u32).to_le_bytes())?;
    let (checksum, rest) = rest.split_first_chunk()?;
    let (length, rest) = rest.split_first_chunk()?;
    let payload = rest.get(..u64::from_le_bytes(*length) as usize)?;
    (!payload.is_empty() && crc32fast::hash(payload).to_le_bytes() == *checksum).then_some(payload)
}

fn parse(bytes: &[u8]) -> Option<(Metadata, Vec<u8>)> {
    bytes.strip_prefix(MAGIC)?;
    let (mut offset, mut last, mut changes) = (MAGIC.len(), None, Vec::new());
    while let Some(payload) = payload_at(bytes, offset) {
        let (metadata, batch) = postcard::take_from_bytes(payload).ok()?;
        last = Some(metadata);
        changes.extend_from_slice(batch);
        offset += HEADER_BYTES + payload.len();
    }
    let is_tail = (offset..bytes.len()).all(|later| payload_at(bytes, later).is_none());
    is_tail.then_some((last?, changes))
}
