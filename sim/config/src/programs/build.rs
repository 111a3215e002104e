//! What identifies a build of the programs: their plan, and the files that they have read.
//!
//! The files are recorded for the whole process, like the checksums in plans and the copies of bind
//! mounts. No run depends on that record.

use serde::{Deserialize, Serialize};
use squall_engine::plan::Plan;
use squall_engine::subject::{PlanKey, ProgramPlan};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Begins the key of a bind mount's digest in the checksums of a plan.
pub const MOUNT_PREFIX: &str = "mount:";
/// The file extensions that identify a command argument as a script, rather than a server's data
/// file.
const SCRIPT_EXTENSIONS: [&str; 8] = ["jar", "js", "mjs", "php", "pl", "py", "rb", "sh"];
/// The entry for the listing of the project's own directory.
const PROJECT_LISTING: &str = "./";
/// A longer record gains no missing files, since temporary files can have new names in each run.
const MISSING_MAX: usize = 20_000;

/// `None` until [`ReadFiles::start_recording`].
static RECORDED: Mutex<Option<ReadFiles>> = Mutex::new(None);

/// Removes from a plan what can differ for the same build. [`ReadFiles`] takes the place of the
/// digests of bind mounts, which also cover logs and notes.
pub fn remove_incidentals(plan: &mut Plan) {
    ProgramPlan(&mut *plan).remove(&[PlanKey::Host, PlanKey::FilesFrom]);
    let checksums = plan.config.get_mut(PlanKey::Checksums.name());
    if let Some(checksums) = checksums.and_then(|checksums| checksums.as_object_mut()) {
        checksums.retain(|key, _| !key.starts_with(MOUNT_PREFIX));
    }
}

pub fn is_output_directory(path: &Path) -> bool {
    let has = |name: &str| path.join(name).is_file();
    // An earlier pass is removed from `summary.json` before the programs are hashed.
    let results = ["summary.json", "coverage.json", "tried.json", "trial.json"];
    path.ends_with("squall-out") || has(".lock") && results.into_iter().any(has)
}

/// Returns true for `.git` and for squall's output directories, which are no part of a build.
pub fn is_ignored(path: &Path) -> bool {
    path.ends_with(".git") || is_output_directory(path)
}

pub fn has_script_extension(word: &str) -> bool {
    let extension = Path::new(word).extension().and_then(|extension| extension.to_str());
    extension.is_some_and(|extension| SCRIPT_EXTENSIONS.contains(&extension))
}

/// The checksums of the files that programs have read, by their paths from the project's directory.
/// A path that ends with `/` stands for a directory's listing. A missing file has no checksum.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ReadFiles(BTreeMap<String, String>);

fn recorded() -> MutexGuard<'static, Option<ReadFiles>> {
    RECORDED.lock().unwrap_or_else(PoisonError::into_inner)
}

impl ReadFiles {
    pub fn start_recording() {
        recorded().get_or_insert_default();
    }

    pub fn is_recording() -> bool {
        recorded().is_some()
    }

    /// Returns the files of this process's runs, and those of the records that it has resumed.
    pub fn current() -> ReadFiles {
        recorded().clone().unwrap_or_default()
    }

    /// Records the file `path` when it is first read. Runs see the contents of `copy` in its place.
    pub fn record(path: String, copy: &Path) {
        let Some(ReadFiles(files)) = &mut *recorded() else { return };
        let mut parents = Path::new(&path).ancestors().filter(|path| path.file_name().is_some());
        if files.contains_key(&path) || parents.any(is_ignored) {
            return;
        }
        // A copy may belong to the user of a container.
        let checksum = checksum(&path, copy).or_else(|_| checksum(&path, path.as_ref()));
        if checksum.is_ok() || files.len() < MISSING_MAX {
            files.insert(path, checksum.unwrap_or_default());
        }
    }

    /// Adds these files to those of this process, or returns false if one of them has changed.
    pub fn resume(&self) -> bool {
        let mut files = self.0.iter();
        if files.any(|(path, old)| checksum(path, path.as_ref()).unwrap_or_default() != *old) {
            return false;
        }
        let mut recorded = recorded();
        for (path, checksum) in self.0.clone() {
            recorded.get_or_insert_default().0.entry(path).or_insert(checksum);
        }
        true
    }
}

/// Returns the checksum of the entry `key` of [`ReadFiles`], whose contents are at `path`.
fn checksum(key: &str, path: &Path) -> io::Result<String> {
    let mut hasher = crc32fast::Hasher::new();
    let length = if key.ends_with('/') {
        let mut names = Vec::new();
        for entry in path.read_dir()? {
            names.push(entry?.file_name().to_string_lossy().into_owned());
        }
        names.retain(|name| !is_ignored(&Path::new(key).join(name)));
        // Interpreters list the project's directory, to which logs and reports are written too.
        names.retain(|name| key != PROJECT_LISTING || has_script_extension(name));
        names.sort();
        hasher.update(names.join("/").as_bytes());
        names.len()
    } else if let Ok(target) = path.read_link() {
        return Ok(format!("link:{}", target.display()));
    } else if path.is_dir() {
        return Ok("directory".to_string());
    } else {
        hash_file(path, &mut hasher)?
    };
    Ok(format!("crc32:{:08x}:{length}", hasher.finalize()))
}

/// Feeds a regular file to `hasher`, and returns its length in bytes.
pub fn hash_file(path: &Path, hasher: &mut crc32fast::Hasher) -> io::Result<usize> {
    // Reject special files: opening a FIFO would block, and a device may never reach end of file.
    if !path.is_file() {
        return Err(io::ErrorKind::NotFound.into());
    }
    let (mut reader, mut length) = (BufReader::with_capacity(1 << 16, File::open(path)?), 0);
    loop {
        let chunk = reader.fill_buf()?;
        let count = chunk.len();
        if count == 0 {
            return Ok(length);
        }
        hasher.update(chunk);
        length += count;
        reader.consume(count);
    }
}
