//! A node's data directory: one file of checksummed records, each with a batch of disk changes.
//!
//! Invariant: a record is synced before the next is written, so only the last can be torn. A crash
//! thus keeps a prefix of the changes, which the simulated disk allows too. Separate real files
//! could reach states that no simulation tests.

mod format;

pub(crate) use format::{Contents, Metadata};

use crate::warnings::print_warning;
use format::{Corruption, MAGIC, Watermark};
use squall_engine::disk::Disk;
use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Seek, Write};
use std::path::{Path, PathBuf};

const JOURNAL_FILE: &str = "journal";
const WATERMARK_FILE: &str = "journal.synced";
const TORN_PREFIX: &str = "journal.torn-";
/// The journal is rewritten when it exceeds twice its initial size by this many bytes.
const SLACK_BYTES: usize = 4 << 20;

#[derive(Debug, thiserror::Error)]
pub(crate) enum OpenError {
    #[error("no journal is here, and --require-data forbids creating one; check --data")]
    Missing,
    #[error(
        "the journal is missing, but {0} shows that there was one. Nothing was changed; `squall \
         guide deploying` says how to recover"
    )]
    Lost(String),
    #[error("another process uses this directory")]
    Locked,
    #[error("{0}. Nothing was changed; `squall guide deploying` says how to recover")]
    Corrupt(#[from] Corruption),
    #[error(transparent)]
    Io(#[from] io::Error),
}

pub(crate) struct Journal {
    /// The absolute path of the data directory.
    path: PathBuf,
    /// Holds the lock.
    directory: File,
    is_new: bool,
    torn_offset: Option<usize>,
    /// `None` until the first rewrite. What a boot reads may be torn, or only in the page cache.
    writer: Option<Writer>,
}

/// The open files of a journal since its last rewrite.
struct Writer {
    file: File,
    watermark_file: File,
    watermark: Watermark,
    length_max: usize,
}

impl Journal {
    /// Locks a directory, and returns its last metadata and all of its changes.
    pub(crate) fn open(path: &Path, must_exist: bool) -> Result<(Journal, Contents), OpenError> {
        if must_exist && !path.join(JOURNAL_FILE).try_exists()? {
            return Err(OpenError::Missing);
        }
        fs::create_dir_all(path)?;
        let directory = File::open(path)?;
        directory.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => OpenError::Locked,
            TryLockError::Error(error) => error.into(),
        })?;
        let path = path.canonicalize()?;
        let bytes = read_if_present(&path.join(JOURNAL_FILE))?;
        let contents = if let Some(bytes) = &bytes {
            let watermark = read_if_present(&path.join(WATERMARK_FILE))?.unwrap_or_default();
            format::parse(bytes, Watermark::decode(&watermark))?
        } else if let Some(name) = find_companion(&path)? {
            return Err(OpenError::Lost(name));
        } else {
            sync_ancestors(&path)?;
            Contents::default()
        };
        let journal = Journal {
            path,
            directory,
            is_new: bytes.is_none(),
            torn_offset: contents.torn_offset,
            writer: None,
        };
        Ok((journal, contents))
    }

    /// Says where the data directory is, and whether `open` created it.
    pub(crate) fn describe(&self) -> String {
        let verb = if self.is_new { "created" } else { "opened" };
        format!("{verb} the data directory {}", self.path.display())
    }

    /// Copies a journal with a torn record, and warns. The first `commit` drops that record.
    pub(crate) fn back_up_if_torn(&self) -> io::Result<()> {
        let Some(offset) = self.torn_offset else { return Ok(()) };
        let original = self.path.join(JOURNAL_FILE);
        let bytes = fs::read(&original)?;
        // The checksum keeps earlier copies, but lets a boot that fails repeatedly reuse its copy.
        let copy = self.path.join(format!("{TORN_PREFIX}{:08x}", crc32fast::hash(&bytes)));
        let mut file = File::create(&copy)?;
        file.write_all(&bytes)?;
        file.sync_all()?;
        self.directory.sync_all()?;
        print_warning(&format!(
            "dropped an incomplete record of {} bytes at offset {offset} of {}. Unless a crash \
             interrupted its write, acknowledged data may be lost. The old journal is in {}",
            bytes.len() - offset,
            original.display(),
            copy.display(),
        ));
        Ok(())
    }

    /// Makes `changes` durable, or else a new journal with all files of `disk`.
    pub(crate) fn commit(
        &mut self,
        head: &Metadata,
        changes: &[u8],
        disk: &Disk,
    ) -> io::Result<()> {
        let mut payload = crate::encode(head);
        if let Some(writer) = &mut self.writer
            && writer.watermark.length < writer.length_max
        {
            payload.extend_from_slice(changes);
            return writer.append(&payload);
        }
        disk.export_files(&mut payload);
        self.writer = Some(self.rewrite(&payload)?);
        Ok(())
    }

    fn rewrite(&self, payload: &[u8]) -> io::Result<Writer> {
        let path = self.path.join(JOURNAL_FILE);
        let temporary = path.with_extension("new");
        let record = format::record(MAGIC.len(), payload);
        let mut file = File::create(&temporary)?;
        file.write_all(MAGIC)?;
        file.write_all(&record)?;
        file.sync_data()?;
        fs::rename(temporary, path)?;
        self.directory.sync_all()?;
        let length = MAGIC.len() + record.len();
        let mut writer = Writer {
            file,
            watermark_file: File::create(self.path.join(WATERMARK_FILE))?,
            watermark: Watermark { journal_id: format::journal_id(payload), length },
            length_max: 2 * length + SLACK_BYTES,
        };
        writer.write_watermark()?;
        Ok(writer)
    }
}

impl Writer {
    fn append(&mut self, payload: &[u8]) -> io::Result<()> {
        let record = format::record(self.watermark.length, payload);
        self.file.write_all(&record)?;
        self.file.sync_data()?;
        self.watermark.length += record.len();
        self.write_watermark()
    }

    fn write_watermark(&mut self) -> io::Result<()> {
        self.watermark_file.rewind()?;
        self.watermark_file.write_all(&self.watermark.encode())
    }
}

/// Returns the name of a file that is written only once a journal is durable. `journal.new` is not
/// one, since a crash during the first boot can leave it.
fn find_companion(directory: &Path) -> io::Result<Option<String>> {
    for entry in fs::read_dir(directory)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        if name == WATERMARK_FILE || name.starts_with(TORN_PREFIX) {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

fn read_if_present(path: &Path) -> io::Result<Option<Vec<u8>>> {
    match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Syncs the entries that lead to a new data directory. An earlier boot may have created any of
/// them, except in a directory that is unreadable or read-only.
fn sync_ancestors(directory: &Path) -> io::Result<()> {
    use ErrorKind::{InvalidInput, PermissionDenied, ReadOnlyFilesystem};
    for ancestor in directory.ancestors().skip(1) {
        if let Err(error) = File::open(ancestor).and_then(|file| file.sync_all())
            && !matches!(error.kind(), InvalidInput | PermissionDenied | ReadOnlyFilesystem)
        {
            return Err(error);
        }
    }
    Ok(())
}
