//! The output directory of a sweep.
//!
//! Invariant: results are written atomically. If a sweep is killed, the directory holds all
//! failures found so far and the seeds that were running.

use super::summary::{SUMMARY_VERSION, Summary, SweepStatus};
use super::validate;
use crate::exec::threads::lock;
use crate::store::files::Temporary;
use crate::store::files::{BYTE_ORDER_MARK, describe_io_error};
use crate::store::json::InvalidValue;
use crate::store::repro::{Repro, ReproError, StoredRepro};
use std::collections::BTreeSet;
use std::fmt;
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

const SUMMARY_FILE: &str = "summary.json";
/// Lists the stems of the repros that a sweep has written but not reported, one per line. The other
/// repros in the directory are from sweeps that ended normally.
const UNREPORTED_FILE: &str = ".unreported";
/// File extension of a repro.
const REPRO_EXTENSION: &str = ".json";
/// Suffix added to the file stem of a shrunk repro left by an earlier sweep.
pub const EARLIER_SUFFIX: &str = "+earlier";
/// Extension of the file that records a thread's current seed.
const SEED_EXTENSION: &str = ".seed";
/// Extension of a partially written file.
const PARTIAL_EXTENSION: &str = ".part";

/// A sweep's output directory, locked for exclusive use.
#[derive(Debug)]
pub struct OutputDir {
    path: PathBuf,
    /// The lock file. The OS releases the lock when the process exits, even after a crash.
    _lock: File,
    /// The first write error, including the file's path.
    first_error: Mutex<Option<String>>,
    /// The contents of [`UNREPORTED_FILE`], while a sweep maintains it.
    unreported: Mutex<Option<BTreeSet<String>>>,
}

/// An error reading or writing an output directory. The failed operation left the directory
/// unchanged.
#[derive(Debug)]
pub struct OutputDirError {
    path: PathBuf,
    /// Line and column of a parse error.
    position: Option<(usize, usize)>,
    reason: String,
}

impl OutputDirError {
    fn new(path: &Path, reason: impl Into<String>) -> OutputDirError {
        OutputDirError { path: path.to_path_buf(), position: None, reason: reason.into() }
    }

    fn from_parse_error(path: &Path, error: ReproError) -> OutputDirError {
        OutputDirError { position: error.place, ..OutputDirError::new(path, error.message) }
    }
}

impl fmt::Display for OutputDirError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.path.display())?;
        if let Some((line, column)) = self.position {
            write!(f, ":{line}:{column}")?;
        }
        write!(f, ": {}", self.reason)
    }
}

impl std::error::Error for OutputDirError {}

fn io_error_at(path: &Path) -> impl Fn(io::Error) -> OutputDirError {
    let path = path.to_path_buf();
    move |error| OutputDirError::new(&path, describe_io_error(&error))
}

/// The summary and repros that a sweep stored in its output directory.
#[derive(Clone, Debug)]
pub struct StoredSweep {
    /// The last summary that the sweep wrote.
    pub summary: Summary,
    /// The stored repros, each with its file stem.
    pub repros: Vec<(String, Repro)>,
}

/// The state recovered from the output directory of a killed sweep.
#[derive(Debug, Default)]
pub struct RecoveredSweep {
    /// The results of the killed sweep, or `None` if the previous sweep exited normally.
    pub remains: Option<StoredSweep>,
    /// The names of the runs that were in progress.
    pub in_hand: Vec<String>,
}

impl OutputDir {
    /// Creates the directory if needed and locks it for exclusive use.
    ///
    /// # Errors
    /// Returns an error if the directory cannot be created or written, or if another sweep holds
    /// the lock.
    pub fn open(path: &Path) -> Result<OutputDir, OutputDirError> {
        fs::create_dir_all(path).map_err(io_error_at(path))?;
        let file = File::create(path.join(".lock")).map_err(io_error_at(path))?;
        match file.try_lock() {
            Ok(()) => Ok(OutputDir {
                path: path.to_path_buf(),
                _lock: file,
                first_error: Mutex::new(None),
                unreported: Mutex::new(None),
            }),
            Err(TryLockError::WouldBlock) => {
                Err(OutputDirError::new(path, "another sweep is writing to this directory"))
            }
            Err(TryLockError::Error(error)) => Err(io_error_at(path)(error)),
        }
    }

    /// Records the first write error, so that the caller can continue and still report its
    /// findings.
    pub fn record_error(&self, result: Result<(), OutputDirError>) {
        self.record_message(result.map_err(|error| error.to_string()));
    }

    /// Like [`OutputDir::record_error`], for an error that is already formatted.
    #[doc(hidden)]
    pub fn record_message(&self, result: Result<(), String>) {
        if let Err(message) = result {
            lock(&self.first_error).get_or_insert(message);
        }
    }

    /// Returns the first recorded write error, if any.
    #[must_use]
    pub fn first_write_error(&self) -> Option<String> {
        lock(&self.first_error).clone()
    }

    /// Returns the path of the file `name` in this directory.
    #[must_use]
    pub fn file_path(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// Reads the repro of a group's shortest run.
    ///
    /// # Errors
    /// Returns an error if the file is missing or is not a valid repro.
    pub fn read_repro(&self, stem: &str) -> Result<Repro, OutputDirError> {
        read_repro(&self.file_path(&format!("{stem}{REPRO_EXTENSION}")))
    }

    /// Returns the path of the file in which a thread records its current seed.
    #[must_use]
    pub fn seed_file_path(&self, thread: usize) -> PathBuf {
        self.file_path(&format!("in-hand-{thread}{SEED_EXTENSION}"))
    }

    /// Writes a file atomically.
    ///
    /// # Errors
    /// Returns an error if the file cannot be written or renamed.
    pub fn write(&self, name: &str, contents: &[u8]) -> Result<(), OutputDirError> {
        let partial = Temporary::new(self.file_path(&format!(".{name}{PARTIAL_EXTENSION}")));
        let path = self.file_path(name);
        let result =
            fs::write(&partial.path, contents).and_then(|()| fs::rename(&partial.path, &path));
        result.map_err(io_error_at(&path))
    }

    /// Writes a repro. A shrunk repro from an earlier sweep is kept under another name until a new
    /// shrunk repro replaces it. `repro` counts as shrunk if it has a digest, because a sweep
    /// stores the digest only after shrinking.
    ///
    /// # Errors
    /// Returns an error if a file cannot be written, renamed or removed.
    pub fn write_repro(&self, stem: &str, repro: &Repro) -> Result<(), OutputDirError> {
        let path = self.file_path(&format!("{stem}{REPRO_EXTENSION}"));
        if let Some(stems) = &mut *lock(&self.unreported)
            && stems.insert(stem.to_string())
        {
            self.write_unreported(stems)?;
        }
        // Any existing file that is not a shrunk repro is overwritten.
        let is_shrunk = |repro: &Repro| repro.digest.is_some();
        if is_shrunk(repro) {
            self.remove_repro(&format!("{stem}{EARLIER_SUFFIX}"))?;
        } else if read_repro(&path).is_ok_and(|old| is_shrunk(&old)) {
            let backup_path = self.file_path(&format!("{stem}{EARLIER_SUFFIX}{REPRO_EXTENSION}"));
            fs::rename(&path, &backup_path).map_err(io_error_at(&backup_path))?;
        }
        let stored = StoredRepro::new(repro.clone(), is_shrunk(repro));
        self.write(&format!("{stem}{REPRO_EXTENSION}"), stored.to_json().as_bytes())
    }

    /// Removes a repro if it exists.
    ///
    /// # Errors
    /// Returns an error if the file exists but cannot be removed.
    pub fn remove_repro(&self, stem: &str) -> Result<(), OutputDirError> {
        let path = self.file_path(&format!("{stem}{REPRO_EXTENSION}"));
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(io_error_at(&path)(error)),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Writes the sweep's summary to `summary.json`.
    ///
    /// # Errors
    /// Returns an error if the file cannot be written.
    pub fn write_summary(&self, summary: &Summary) -> Result<(), OutputDirError> {
        self.write(SUMMARY_FILE, (crate::pretty(summary) + "\n").as_bytes())
    }

    /// Returns the repros that killed sweeps wrote but never reported. Each repro written after
    /// this call also counts as unreported, until [`OutputDir::mark_reported`] is called.
    ///
    /// # Errors
    /// Returns an error if a file cannot be read or written.
    pub fn track_unreported(
        &self,
        recovered: &RecoveredSweep,
    ) -> Result<Vec<(String, Repro)>, OutputDirError> {
        let mut repros = Vec::new();
        if let Some(stems) = read_unreported(&self.path)? {
            for stem in stems {
                if self.file_path(&format!("{stem}{REPRO_EXTENSION}")).exists() {
                    let repro = self.read_repro(&stem)?;
                    repros.push((stem, repro));
                }
            }
        } else if let Some(remains) = &recovered.remains {
            // Earlier releases wrote no `UNREPORTED_FILE`, so use all of the killed sweep's repros.
            repros.clone_from(&remains.repros);
        }
        let stems = repros.iter().map(|(stem, _)| stem.clone()).collect();
        self.write_unreported(&stems)?;
        *lock(&self.unreported) = Some(stems);
        Ok(repros)
    }

    /// Stops the tracking that [`OutputDir::track_unreported`] began. Repros for which
    /// `is_reported` returns false stay listed, so that a later sweep resumes them.
    ///
    /// # Errors
    /// Returns an error if the list of unreported repros cannot be written or removed.
    pub fn mark_reported(
        &self,
        is_reported: &dyn Fn(&Repro) -> bool,
    ) -> Result<(), OutputDirError> {
        let Some(mut stems) = lock(&self.unreported).take() else { return Ok(()) };
        stems.retain(|stem| self.read_repro(stem).is_ok_and(|repro| !is_reported(&repro)));
        if !stems.is_empty() {
            return self.write_unreported(&stems);
        }
        let path = self.file_path(UNREPORTED_FILE);
        fs::remove_file(&path).map_err(io_error_at(&path))
    }

    fn write_unreported(&self, stems: &BTreeSet<String>) -> Result<(), OutputDirError> {
        let lines: String = stems.iter().flat_map(|stem| [stem.as_str(), "\n"]).collect();
        self.write(UNREPORTED_FILE, lines.as_bytes())
    }

    /// Recovers the state of a killed sweep and removes its temporary files.
    ///
    /// # Errors
    /// Returns an error if a file cannot be read or has an unsupported version.
    pub fn recover(&self) -> Result<RecoveredSweep, OutputDirError> {
        let killed = SummaryFile::read(&self.path)?
            .filter(|file| file.summary.state == SweepStatus::Running);
        let remains = killed.map(|file| file.load(&self.path)).transpose()?;
        let mut recovered = RecoveredSweep { remains, in_hand: Vec::new() };
        for name in sorted_file_names(&self.path)? {
            let path = self.file_path(&name);
            if name.ends_with(PARTIAL_EXTENSION) {
                fs::remove_file(&path).map_err(io_error_at(&path))?;
            } else if name.ends_with(SEED_EXTENSION) {
                let contents = fs::read_to_string(&path).map_err(io_error_at(&path))?;
                let lines = contents.lines().map(str::trim).filter(|line| !line.is_empty());
                recovered.in_hand.extend(lines.map(str::to_string));
                fs::remove_file(&path).map_err(io_error_at(&path))?;
            }
        }
        Ok(recovered)
    }
}

/// Reads the summary and repros from a sweep's output directory.
///
/// # Errors
/// Returns an error if the directory holds no sweep, or if a file is missing, unreadable, invalid
/// or has an unsupported version.
pub fn read_output_dir(path: &Path) -> Result<StoredSweep, OutputDirError> {
    require_summary(path)?.load(path)
}

/// Reads only the summary from a sweep's output directory. Its repros may be missing.
///
/// # Errors
/// Returns an error if the directory holds no sweep, or if the summary is unreadable, invalid or
/// has an unsupported version.
pub fn read_summary(path: &Path) -> Result<Summary, OutputDirError> {
    let SummaryFile { summary, text } = require_summary(path)?;
    validate::validate_summary(&summary).map_err(|error| locate_error(error, path, &text))?;
    Ok(summary)
}

fn locate_error(
    InvalidValue { path, message }: InvalidValue,
    dir: &Path,
    text: &str,
) -> OutputDirError {
    OutputDirError {
        position: Some(path.locate(text)),
        ..OutputDirError::new(&dir.join(SUMMARY_FILE), message)
    }
}

fn require_summary(path: &Path) -> Result<SummaryFile, OutputDirError> {
    if !path.is_dir() {
        return Err(OutputDirError::new(path, "no such directory"));
    }
    let Some(file) = SummaryFile::read(path)? else {
        return Err(OutputDirError::new(path, "not a sweep directory: it has no summary.json"));
    };
    Ok(file)
}

/// A summary that has been parsed but not validated.
struct SummaryFile {
    summary: Summary,
    text: String,
}

impl SummaryFile {
    fn read(dir: &Path) -> Result<Option<SummaryFile>, OutputDirError> {
        let path = dir.join(SUMMARY_FILE);
        let text = match read_text(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(io_error_at(&path)(error)),
        };
        let summary =
            parse_summary(&text).map_err(|error| OutputDirError::from_parse_error(&path, error))?;
        Ok(Some(SummaryFile { summary, text }))
    }

    /// Reads the repros in the same directory and validates the summary against them.
    fn load(self, dir: &Path) -> Result<StoredSweep, OutputDirError> {
        let mut stored = StoredSweep { summary: self.summary, repros: read_all_repros(dir)? };
        validate::validate_sweep(&stored).map_err(|error| locate_error(error, dir, &self.text))?;
        if stored.summary.state == SweepStatus::Running {
            // A killed sweep's summary is outdated, so select its repros by the unreported list.
            let (unreported, lanes) = (read_unreported(dir)?, &stored.summary.lanes);
            stored.repros.retain(|(stem, repro)| {
                lanes.iter().any(|lane| lane.scenario == repro.origin.scenario)
                    && unreported.as_ref().is_none_or(|stems| stems.contains(stem))
            });
        }
        Ok(stored)
    }
}

fn read_unreported(dir: &Path) -> Result<Option<BTreeSet<String>>, OutputDirError> {
    let path = dir.join(UNREPORTED_FILE);
    match read_text(&path) {
        Ok(text) => Ok(Some(text.lines().map(str::to_string).collect())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(io_error_at(&path)(error)),
    }
}

fn parse_summary(text: &str) -> Result<Summary, ReproError> {
    let value: serde_json::Value = serde_json::from_str(text)
        .map_err(|error| ReproError::from_json_error("not JSON", &error))?;
    let problem = match value["version"].as_u64() {
        Some(version) if version == u64::from(SUMMARY_VERSION) => {
            // Parse the text again, because a `Value` cannot hold the 128-bit sums.
            let summary = serde_json::from_str(text);
            return summary.map_err(|error| ReproError::from_json_error("not a summary", &error));
        }
        Some(version) => {
            format!("unsupported version {version}; this squall reads {SUMMARY_VERSION}")
        }
        None => "not a summary: it has no `version`".to_string(),
    };
    Err(ReproError::at_key("version", text, problem))
}

fn read_text(path: &Path) -> io::Result<String> {
    Ok(fs::read_to_string(path)?.trim_start_matches(BYTE_ORDER_MARK).to_string())
}

/// Reads all repros in a directory, each with its file stem.
fn read_all_repros(dir: &Path) -> Result<Vec<(String, Repro)>, OutputDirError> {
    let mut repros = Vec::new();
    for name in sorted_file_names(dir)? {
        let stem = name.strip_suffix(REPRO_EXTENSION).unwrap_or_default();
        if stem.contains('+') {
            repros.push((stem.to_string(), read_repro(&dir.join(&name))?));
        }
    }
    Ok(repros)
}

fn read_repro(path: &Path) -> Result<Repro, OutputDirError> {
    let text = read_text(path).map_err(io_error_at(path))?;
    Repro::parse(&text).map_err(|error| OutputDirError::from_parse_error(path, error))
}

fn sorted_file_names(dir: &Path) -> Result<Vec<String>, OutputDirError> {
    let entries = fs::read_dir(dir).map_err(io_error_at(dir))?;
    let name = |entry: fs::DirEntry| entry.file_name().into_string().ok();
    let mut names: Vec<String> = entries.filter_map(Result::ok).filter_map(name).collect();
    names.sort();
    Ok(names)
}
