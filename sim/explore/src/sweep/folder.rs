//! The folder that a sweep writes to.
//!
//! The invariant: every file in it is whole at every instant; of a sweep that was killed it holds
//! all that was found, and the seeds that were in hand.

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

/// What the summary's file is called.
const SUMMARY: &str = "summary.json";
/// How a file of a plan ends.
const PLAN: &str = ".json";
/// How the stem of a shrunk repro ends that an earlier sweep has left.
pub const EARLIER: &str = "+earlier";
/// How a file with the seed in hand ends.
const IN_HAND: &str = ".seed";
/// How a file ends that is not yet whole.
const PART: &str = ".part";

/// A folder that a sweep writes to, and nobody else meanwhile.
#[derive(Debug)]
pub struct Folder {
    path: PathBuf,
    /// Locked until the process ends, however it does.
    _lock: File,
    /// The first of the files that could not be kept, and why.
    failed: Mutex<Option<String>>,
}

/// Why a folder cannot be written or read. Nothing in it was changed by what failed.
#[derive(Debug)]
pub struct FolderError {
    path: PathBuf,
    /// Line and column.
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

/// What a sweep has left in its folder.
#[derive(Clone, Debug)]
pub struct Remains {
    /// What it said of itself last.
    pub summary: Summary,
    /// The repros that it had kept, each with the stem of its file.
    pub repros: Vec<(String, Repro)>,
}

/// What a sweep that was killed has left.
#[derive(Debug, Default)]
pub struct Leftovers {
    /// What it had found; nothing if it ended by itself.
    pub remains: Option<Remains>,
    /// The runs that were in hand.
    pub in_hand: Vec<String>,
}

impl Folder {
    /// A folder that is there afterwards, and is not written to by anybody else.
    ///
    /// # Errors
    /// It cannot be made or written to, or another sweep writes to it.
    pub fn open(path: &Path) -> Result<Folder, FolderError> {
        fs::create_dir_all(path).map_err(failed(path))?;
        let file = File::create(path.join(".lock")).map_err(failed(path))?;
        match file.try_lock() {
            Ok(()) => {
                Ok(Folder { path: path.to_path_buf(), _lock: file, failed: Mutex::new(None) })
            }
            Err(TryLockError::WouldBlock) => {
                Err(FolderError::new(path, "another sweep is writing to it"))
            }
            Err(TryLockError::Error(error)) => Err(failed(path)(error)),
        }
    }

    /// Remembers that something could not be written, so that whoever writes can go on and tell
    /// what was found.
    pub fn note(&self, written: Result<(), FolderError>) {
        if let Err(error) = written {
            lock(&self.failed).get_or_insert(error.to_string());
        }
    }

    /// The first thing that could not be written, and why, if all was not.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        lock(&self.failed).clone()
    }

    /// Where a file of this name is.
    #[must_use]
    pub fn place(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// The repro of a group's shortest run.
    ///
    /// # Errors
    /// The file is not there, or is no repro.
    pub fn read_repro(&self, stem: &str) -> Result<Repro, FolderError> {
        read_repro(&self.place(&format!("{stem}{PLAN}")))
    }

    /// Where a thread keeps the seed in hand.
    #[must_use]
    pub fn seed_place(&self, thread: usize) -> PathBuf {
        self.place(&format!("in-hand-{thread}{IN_HAND}"))
    }

    /// Writes a file, whole or not at all.
    ///
    /// # Errors
    /// The host does not let us.
    pub fn write(&self, name: &str, contents: &[u8]) -> Result<(), FolderError> {
        let (part, place) = (self.place(&format!(".{name}{PART}")), self.place(name));
        let written = fs::write(&part, contents).and_then(|()| fs::rename(&part, &place));
        written.map_err(failed(&place))
    }

    /// Writes a repro. A shrunk one that an earlier sweep has left is put aside until there is
    /// another.
    ///
    /// # Errors
    /// The host does not let us.
    pub fn write_repro(&self, stem: &str, repro: &Repro) -> Result<(), FolderError> {
        let place = self.place(&format!("{stem}{PLAN}"));
        // Whatever else is there is written over.
        let is_shrunk = |repro: &Repro| repro.digest.is_some();
        if is_shrunk(repro) {
            self.remove_repro(&format!("{stem}{EARLIER}"))?;
        } else if read_repro(&place).is_ok_and(|old| is_shrunk(&old)) {
            let aside = self.place(&format!("{stem}{EARLIER}{PLAN}"));
            fs::rename(&place, &aside).map_err(failed(&aside))?;
        }
        self.write(&format!("{stem}{PLAN}"), repro.text().as_bytes())
    }

    /// Removes a repro, if it is there.
    ///
    /// # Errors
    /// The host does not let us.
    pub fn remove_repro(&self, stem: &str) -> Result<(), FolderError> {
        let place = self.place(&format!("{stem}{PLAN}"));
        match fs::remove_file(&place) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed(&place)(error)),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Writes what the sweep says of itself.
    ///
    /// # Errors
    /// The host does not let us.
    pub fn write_summary(&self, summary: &Summary) -> Result<(), FolderError> {
        self.write(SUMMARY, (crate::pretty(summary) + "\n").as_bytes())
    }

    /// What a sweep has left that was killed; the remains that are of no use are removed.
    ///
    /// # Errors
    /// A file cannot be read, or is of another version.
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

/// What a sweep has left in a folder.
///
/// # Errors
/// No sweep has written to it, or a file is missing, unreadable, invalid or of another version.
pub fn read_folder(path: &Path) -> Result<Remains, FolderError> {
    if !path.is_dir() {
        return Err(FolderError::new(path, "no such folder"));
    }
    let Some(file) = SummaryFile::read(path)? else {
        return Err(FolderError::new(path, "not the folder of a sweep: it has no summary.json"));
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

    /// Reads the repros beside it, and checks that everything is consistent.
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
            // From the text: a `Value` cannot hold the 128-bit sums.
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

/// The repros in a folder, each with the stem of its file.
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

/// The names of the files in a folder, sorted.
fn names(folder: &Path) -> Result<Vec<String>, FolderError> {
    let entries = fs::read_dir(folder).map_err(failed(folder))?;
    let name = |entry: fs::DirEntry| entry.file_name().into_string().ok();
    let mut names: Vec<String> = entries.filter_map(Result::ok).filter_map(name).collect();
    names.sort();
    Ok(names)
}
