//! The files that `squall exec` uses on the host: the program, the repros and requested outputs.

use crate::host::console::Console;
use crate::host::exit::CliError;
use crate::ops::junit_results::TestResults;
use crate::ops::test_harness::TestCounts;
use squall_explore::files::{Temporary, format_write_error};
use std::cell::OnceCell;
use std::fs;
use std::hash::{DefaultHasher, Hasher};
use std::io;
use std::path::{Component, Path, PathBuf};

fn write_error(path: &Path) -> impl Fn(io::Error) -> CliError {
    move |error| CliError::Usage(format_write_error(path, &error))
}

/// Returns a file name that resembles `text`, and differs for different texts.
pub(super) fn file_stem(text: &str) -> String {
    let is_plain = |char: char| char.is_ascii_alphanumeric() || "_.".contains(char);
    let plain = text.replace(|char| !is_plain(char), "-");
    let tail = plain[plain.len().saturating_sub(60)..].trim_start_matches('-');
    if tail == text {
        return plain;
    }
    let fnv1a = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    format!("{tail}-{:08x}", text.bytes().fold(0x811c_9dc5, fnv1a))
}

/// Returns the absolute path of a program, as a shell finds it.
pub(super) fn locate(program: &str, console: &Console<'_>) -> Result<PathBuf, CliError> {
    let search = if program.contains('/') { None } else { (console.environment)("PATH") };
    let search = search.unwrap_or_default();
    let found = std::env::split_paths(&search).map(|it| it.join(program)).find(|it| it.is_file());
    let found = found.and_then(|path| std::path::absolute(path).ok());
    found.ok_or_else(|| CliError::Usage(format!("there is no program {program}")))
}

/// The directory that stores the repros for one working directory. The default is in the user's
/// cache, because adding a file to the working directory can change a run.
pub(super) struct Store {
    directory: PathBuf,
    /// The name of the tests' node.
    node: &'static str,
    /// The copy of a temporary test binary, which is removed unless a repro needs it.
    program: Option<PathBuf>,
    /// The result of [`Store::keep_failing`], which all failures share.
    failing_copy: OnceCell<String>,
    /// Each output's path below the node's kept files, and its path on the host.
    pub(super) outputs: Vec<(PathBuf, PathBuf)>,
}

impl Store {
    pub(super) fn new(
        out: Option<&str>,
        node: &'static str,
        working_dir: &Path,
        console: &Console<'_>,
    ) -> Result<Store, CliError> {
        let variable = |name| (console.environment)(name).filter(|it| !it.is_empty());
        let cache = variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")? + "/.cache"));
        let top = out.map(String::from).or_else(|| Some(cache? + "/squall/exec"));
        let top = top.ok_or_else(|| CliError::Usage("HOME is not set; pass --out DIR".into()))?;
        let directory = working_dir.join(top).join(file_stem(&working_dir.to_string_lossy()));
        fs::create_dir_all(&directory).map_err(write_error(&directory))?;
        Ok(Store {
            directory,
            node,
            program: None,
            failing_copy: OnceCell::new(),
            outputs: Vec::new(),
        })
    }

    /// Returns a lasting path for `program`. Copies it if `go test` would delete it on exit.
    pub(super) fn preserve(&mut self, program: PathBuf) -> Result<PathBuf, CliError> {
        if !program.iter().any(|part| part.to_string_lossy().starts_with("go-build")) {
            return Ok(program);
        }
        let copy = self.directory.join(program.file_name().unwrap_or_default());
        copy_atomically(&program, &copy).map_err(write_error(&copy))?;
        Ok(self.program.insert(copy).clone())
    }

    /// Copies a binary that has failed to a path that no later build replaces.
    pub(super) fn keep_failing(&self, program: &Path) -> Result<String, CliError> {
        if let Some(copy) = self.failing_copy.get() {
            return Ok(copy.clone());
        }
        let mut hasher = DefaultHasher::new();
        hasher.write(&fs::read(program).map_err(write_error(&self.directory))?);
        let directory = self.directory.join(format!("failing/{:016x}", hasher.finish()));
        let copy = directory.join(program.file_name().unwrap_or_default());
        if !copy.exists() {
            fs::create_dir_all(&directory).map_err(write_error(&directory))?;
            copy_atomically(program, &copy).map_err(write_error(&copy))?;
        }
        Ok(self.failing_copy.get_or_init(|| copy.to_string_lossy().into_owned()).clone())
    }

    /// Returns the outputs that have a JUnit report of a failure, and the tests that failed.
    pub(super) fn find_reports(&self, seed: u64) -> (Vec<String>, Vec<String>) {
        let (mut reports, mut tests) = (Vec::new(), Vec::new());
        for (source, _) in &self.outputs {
            let failed = TestResults::read(&self.kept_path(seed, source)).failed;
            reports.extend(failed.first().map(|_| source.to_string_lossy().into_owned()));
            tests.extend(failed);
        }
        (reports, tests)
    }

    /// Counts the tests in the JUnit reports of a seed, if it has any.
    pub(super) fn count_reported_tests(&self, seed: u64) -> Option<TestCounts> {
        let mut counts = TestCounts::default();
        for (source, _) in &self.outputs {
            let results = TestResults::read(&self.kept_path(seed, source));
            counts.ran += (results.passed.len() + results.failed.len()) as u64;
            counts.skipped += results.skipped;
        }
        (counts.ran + counts.skipped > 0).then_some(counts)
    }

    fn kept_files(&self) -> PathBuf {
        self.directory.join(format!("files.{}", std::process::id()))
    }

    fn kept_path(&self, seed: u64, source: &Path) -> PathBuf {
        self.kept_files().join(seed.to_string()).join(self.node).join(source)
    }

    pub(super) fn add_output(&mut self, path: &str, working_dir: &Path) -> Result<(), CliError> {
        let target = working_dir.join(path);
        match target.strip_prefix(working_dir) {
            Ok(inner) if !inner.components().any(|part| part == Component::ParentDir) => {
                self.outputs.push((Path::new("working_dir").join(inner), target));
                Ok(())
            }
            _ => Err(CliError::Usage(format!("--output {path}: not in the working directory"))),
        }
    }

    /// Returns the directory in which a run must keep the node's files, if there are outputs.
    pub(super) fn keep_directory(&self, seed: u64) -> Option<String> {
        let path = self.kept_files().join(seed.to_string());
        (!self.outputs.is_empty()).then(|| path.to_string_lossy().into_owned())
    }

    /// Copies the outputs of a seed to their host paths. Returns a warning for each missing one.
    pub(super) fn deliver_outputs(&self, seed: Option<u64>) -> Result<Vec<String>, CliError> {
        let mut warnings = Vec::new();
        for (source, target) in &self.outputs {
            match seed.map(|seed| self.kept_path(seed, source)).filter(|it| it.exists()) {
                Some(source) => copy_tree(&source, target).map_err(write_error(target))?,
                None => {
                    let target = target.display();
                    warnings.push(format!("squall: warning: the command did not write {target}"));
                }
            }
        }
        Ok(warnings)
    }

    pub(super) fn repro_path(&self, name: &str, seed: u64) -> Result<String, CliError> {
        // Recreate the directory: a concurrent `squall exec` removes it if it is empty.
        fs::create_dir_all(&self.directory).map_err(write_error(&self.directory))?;
        Ok(format!("{}/{}-{seed}.json", self.directory.display(), file_stem(name)))
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(self.kept_files());
        if let Some(program) = &self.program
            && fs::read_dir(&self.directory).is_ok_and(|entries| entries.count() == 1)
        {
            let _ = fs::remove_file(program);
        }
        let _ = fs::remove_dir(&self.directory);
    }
}

fn copy_atomically(source: &Path, target: &Path) -> io::Result<()> {
    let partial = Temporary::beside(target);
    fs::copy(source, &partial.path)?;
    fs::rename(&partial.path, target)
}

fn copy_tree(source: &Path, target: &Path) -> io::Result<()> {
    if source.is_file() {
        target.parent().map_or(Ok(()), fs::create_dir_all)?;
        return fs::write(target, fs::read(source)?);
    }
    for entry in fs::read_dir(source)? {
        let name = entry?.file_name();
        copy_tree(&source.join(&name), &target.join(name))?;
    }
    Ok(())
}
