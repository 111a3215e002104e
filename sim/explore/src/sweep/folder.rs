//! The output directory of a sweep.
//!
//! Invariant: results are written atomically. If a sweep is killed, the directory holds all
//! failures found so far and the seeds that were running.

use super::summary::{SUMMARY_VERSION, State, Summary};
use super::validate;
use crate::files::{BYTE_ORDER_MARK, reason};
use crate::json::Invalid;
use crate::repro::{Repro, ReproError};
use crate::threads::lock;
use std::fmt;
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

const SUMMARY: &str = "summary.json";
/// File extension of a repro.
const PLAN: &str = ".json";
/// Suffix added to the file stem of a shrunk repro left by an earlier sweep.
pub const EARLIER: &str = "+earlier";
/// Extension of the file that records a thread's current seed.
const IN_HAND: &str = ".seed";
/// Extension of a partially written file.
const PART: &str = ".part";

/// A sweep's output directory, locked for exclusive use.
#[derive(Debug)]
pub struct Folder {
    path: PathBuf,
    /// The lock file. The OS releases the lock when the process exits, even after a crash.
    _lock: File,
    /// The first write error, including the file's path.
    failed: Mutex<Option<String>>,
}

/// An error reading or writing an output directory. The failed operation left the directory
/// unchanged.
#[derive(Debug)]
pub struct FolderError {
    path: PathBuf,
    /// Line and column of a parse error.
    position: Option<(usize, usize)>,
    reason: String,
}

impl FolderError {
    fn new(path: &Path, reason: impl Into<String>) -> FolderError {
        FolderError { path: path.to_path_buf(), position: None, reason: reason.into() }
    }

    fn in_text(path: &Path, error: ReproError) -> FolderError {
        FolderError { position: error.place, ..FolderError::new(path, error.message) }
    }
}

impl fmt::Display for FolderError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.path.display())?;
        if let Some((line, column)) = self.position {
            write!(f, ":{line}:{column}")?;
        }
        write!(f, ": {}", self.reason)
    }
}

impl std::error::Error for FolderError {}

fn failed(path: &Path) -> impl Fn(io::Error) -> FolderError {
    let path = path.to_path_buf();
    move |error| FolderError::new(&path, reason(&error))
}

/// The summary and repros that a sweep stored in its output directory.
#[derive(Clone, Debug)]
pub struct Remains {
    /// The last summary that the sweep wrote.
    pub summary: Summary,
    /// The stored repros, each with its file stem.
    pub repros: Vec<(String, Repro)>,
}

/// The state recovered from the output directory of a killed sweep.
#[derive(Debug, Default)]
pub struct Leftovers {
    /// The results of the killed sweep, or `None` if the previous sweep exited normally.
    pub remains: Option<Remains>,
    /// The names of the runs that were in progress.
    pub in_hand: Vec<String>,
}

impl Folder {
    /// Creates the directory if needed and locks it for exclusive use.
    ///
    /// # Errors
    /// Returns an error if the directory cannot be created or written, or if another sweep holds
    /// the lock.
    pub fn open(path: &Path) -> Result<Folder, FolderError> {
        fs::create_dir_all(path).map_err(failed(path))?;
        let file = File::create(path.join(".lock")).map_err(failed(path))?;
        match file.try_lock() {
            Ok(()) => {
                Ok(Folder { path: path.to_path_buf(), _lock: file, failed: Mutex::new(None) })
            }
            Err(TryLockError::WouldBlock) => {
                Err(FolderError::new(path, "another sweep is writing to this directory"))
            }
            Err(TryLockError::Error(error)) => Err(failed(path)(error)),
        }
    }

    /// Records the first write error, so that the caller can continue and still report its
    /// findings.
    pub fn note(&self, written: Result<(), FolderError>) {
        if let Err(error) = written {
            lock(&self.failed).get_or_insert(error.to_string());
        }
    }

    /// Returns the first recorded write error, if any.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        lock(&self.failed).clone()
    }

    /// Returns the path of the file `name` in this directory.
    #[must_use]
    pub fn place(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// Reads the repro of a group's shortest run.
    ///
    /// # Errors
    /// Returns an error if the file is missing or is not a valid repro.
    pub fn read_repro(&self, stem: &str) -> Result<Repro, FolderError> {
        read_repro(&self.place(&format!("{stem}{PLAN}")))
    }

    /// Returns the path of the file in which a thread records its current seed.
    #[must_use]
    pub fn seed_place(&self, thread: usize) -> PathBuf {
        self.place(&format!("in-hand-{thread}{IN_HAND}"))
    }

    /// Writes a file atomically.
    ///
    /// # Errors
    /// Returns an error if the file cannot be written or renamed.
    pub fn write(&self, name: &str, contents: &[u8]) -> Result<(), FolderError> {
        let (part, place) = (self.place(&format!(".{name}{PART}")), self.place(name));
        let written = fs::write(&part, contents).and_then(|()| fs::rename(&part, &place));
        written.map_err(failed(&place))
    }

    /// Writes a repro. A shrunk repro from an earlier sweep is kept under another name until a new
    /// shrunk repro replaces it.
    ///
    /// # Errors
    /// Returns an error if a file cannot be written, renamed or removed.
    pub fn write_repro(&self, stem: &str, repro: &Repro) -> Result<(), FolderError> {
        let place = self.place(&format!("{stem}{PLAN}"));
        // Any existing file that is not a shrunk repro is overwritten.
        let is_shrunk = |repro: &Repro| repro.digest.is_some();
        if is_shrunk(repro) {
            self.remove_repro(&format!("{stem}{EARLIER}"))?;
        } else if read_repro(&place).is_ok_and(|old| is_shrunk(&old)) {
            let aside = self.place(&format!("{stem}{EARLIER}{PLAN}"));
            fs::rename(&place, &aside).map_err(failed(&aside))?;
        }
        self.write(&format!("{stem}{PLAN}"), repro.text().as_bytes())
    }

    /// Removes a repro if it exists.
    ///
    /// # Errors
    /// Returns an error if the file exists but cannot be removed.
    pub fn remove_repro(&self, stem: &str) -> Result<(), FolderError> {
        let place = self.place(&format!("{stem}{PLAN}"));
        match fs::remove_file(&place) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed(&place)(error)),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Writes the sweep's summary to `summary.json`.
    ///
    /// # Errors
    /// Returns an error if the file cannot be written.
    pub fn write_summary(&self, summary: &Summary) -> Result<(), FolderError> {
        self.write(SUMMARY, (crate::pretty(summary) + "\n").as_bytes())
    }

    /// Recovers the state of a killed sweep and removes its temporary files.
    ///
    /// # Errors
    /// Returns an error if a file cannot be read or has an unsupported version.
    pub fn leftovers(&self) -> Result<Leftovers, FolderError> {
        let killed =
            SummaryFile::read(&self.path)?.filter(|file| file.summary.state == State::Running);
        let remains = killed.map(|file| file.load(&self.path)).transpose()?;
        let mut leftovers = Leftovers { remains, in_hand: Vec::new() };
        for name in names(&self.path)? {
            let place = self.place(&name);
            if name.ends_with(PART) {
                fs::remove_file(&place).map_err(failed(&place))?;
            } else if name.ends_with(IN_HAND) {
                let words = fs::read_to_string(&place).map_err(failed(&place))?;
                let lines = words.lines().map(str::trim).filter(|line| !line.is_empty());
                leftovers.in_hand.extend(lines.map(str::to_string));
                fs::remove_file(&place).map_err(failed(&place))?;
            }
        }
        Ok(leftovers)
    }
}

/// Reads the summary and repros from a sweep's output directory.
///
/// # Errors
/// Returns an error if the directory holds no sweep, or if a file is missing, unreadable, invalid
/// or has an unsupported version.
pub fn read_folder(path: &Path) -> Result<Remains, FolderError> {
    if !path.is_dir() {
        return Err(FolderError::new(path, "no such directory"));
    }
    let Some(file) = SummaryFile::read(path)? else {
        return Err(FolderError::new(path, "not a sweep directory: it has no summary.json"));
    };
    file.load(path)
}

/// A summary that has been parsed but not validated.
struct SummaryFile {
    summary: Summary,
    text: String,
}

impl SummaryFile {
    fn read(folder: &Path) -> Result<Option<SummaryFile>, FolderError> {
        let path = folder.join(SUMMARY);
        let text = match read_text(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(failed(&path)(error)),
        };
        let summary = parse_summary(&text).map_err(|error| FolderError::in_text(&path, error))?;
        Ok(Some(SummaryFile { summary, text }))
    }

    /// Reads the repros in the same directory and validates the summary against them.
    fn load(self, folder: &Path) -> Result<Remains, FolderError> {
        let remains = Remains { summary: self.summary, repros: repros(folder)? };
        validate::sweep(&remains).map_err(|Invalid { path, message }| FolderError {
            position: Some(path.locate(&self.text)),
            ..FolderError::new(&folder.join(SUMMARY), message)
        })?;
        Ok(remains)
    }
}

fn parse_summary(text: &str) -> Result<Summary, ReproError> {
    let value: serde_json::Value =
        serde_json::from_str(text).map_err(|error| ReproError::of("not JSON", &error))?;
    let problem = match value["version"].as_u64() {
        Some(version) if version == u64::from(SUMMARY_VERSION) => {
            // Parse the text again, because a `Value` cannot hold the 128-bit sums.
            let summary = serde_json::from_str(text);
            return summary.map_err(|error| ReproError::of("not a summary", &error));
        }
        Some(version) => {
            format!("unsupported version {version}; this squall reads {SUMMARY_VERSION}")
        }
        None => "not a summary: it has no `version`".to_string(),
    };
    Err(ReproError::at("version", text, problem))
}

fn read_text(path: &Path) -> io::Result<String> {
    Ok(fs::read_to_string(path)?.trim_start_matches(BYTE_ORDER_MARK).to_string())
}

/// Reads all repros in a directory, each with its file stem.
fn repros(folder: &Path) -> Result<Vec<(String, Repro)>, FolderError> {
    let mut repros = Vec::new();
    for name in names(folder)? {
        let stem = name.strip_suffix(PLAN).unwrap_or_default();
        if stem.contains('+') {
            repros.push((stem.to_string(), read_repro(&folder.join(&name))?));
        }
    }
    Ok(repros)
}

fn read_repro(place: &Path) -> Result<Repro, FolderError> {
    let text = read_text(place).map_err(failed(place))?;
    Repro::parse(&text).map_err(|error| FolderError::in_text(place, error))
}

fn names(folder: &Path) -> Result<Vec<String>, FolderError> {
    let entries = fs::read_dir(folder).map_err(failed(folder))?;
    let name = |entry: fs::DirEntry| entry.file_name().into_string().ok();
    let mut names: Vec<String> = entries.filter_map(Result::ok).filter_map(name).collect();
    names.sort();
    Ok(names)
}
