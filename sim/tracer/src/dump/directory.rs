//! The directory of a dump. It is private to the user, has a size limit, and appears atomically.

use crate::ipc::CoreSettings;
use crate::ptrace::interrupts;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// The name and header of the marker file, which identifies a directory as a dump. The marker also
/// makes Git ignore the dump, which may contain secrets. After the header, the marker has one
/// comment line for each file and directory in the dump.
const MARKER: (&str, &str) =
    (".gitignore", "# A dump of squall, which the next one replaces.\n*\n");

/// Creates files below a directory, within a size limit.
pub(crate) struct Writer {
    root: PathBuf,
    /// The number of bytes that may still be written.
    remaining: u64,
    omissions: Vec<String>,
}

impl Writer {
    pub(crate) fn new(root: PathBuf, size_limit: u64) -> Writer {
        Writer { root, remaining: size_limit, omissions: Vec::new() }
    }

    pub(crate) fn has(&self, path: &Path) -> bool {
        self.root.join(path).exists()
    }

    /// Creates a directory and its parents, and returns its full path.
    pub(super) fn create_directory(&self, path: &Path) -> io::Result<PathBuf> {
        let path = self.root.join(path);
        DirBuilder::new().recursive(true).mode(0o700).create(&path).map(|()| path)
    }

    /// Creates the parents of a file, and returns the file's full path.
    pub(super) fn prepare(&self, path: &Path) -> io::Result<PathBuf> {
        self.create_directory(path.parent().unwrap_or(path))?;
        Ok(self.root.join(path))
    }

    /// Creates a file and fills it with `write`, which must call [`Writer::reserve`] for its bytes.
    /// If the file exceeds the size limit, removes it and returns false.
    pub(super) fn write_file(
        &mut self,
        path: &Path,
        write: &mut dyn FnMut(&mut File, &mut Writer) -> io::Result<()>,
    ) -> io::Result<bool> {
        let (full_path, remaining) = (self.prepare(path)?, self.remaining);
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(&full_path)?;
        match write(&mut file, self) {
            Err(error) if error.kind() == ErrorKind::QuotaExceeded && error.get_ref().is_some() => {
                self.remaining = remaining;
                self.omissions.push(format!("{}: it exceeds --dump-limit", path.display()));
                fs::remove_file(full_path).map(|()| false)
            }
            result => result.map(|()| true),
        }
    }

    pub(super) fn reserve(&mut self, bytes: u64) -> io::Result<()> {
        if interrupts::interruptible(interrupts::is_terminated) {
            return Err(io::Error::other("the tracer was terminated"));
        }
        let exceeded = || io::Error::new(ErrorKind::QuotaExceeded, "the size limit is reached");
        self.remaining = self.remaining.checked_sub(bytes).ok_or_else(exceeded)?;
        Ok(())
    }

    /// Returns the files that were omitted since the last call. A long list is truncated.
    pub(crate) fn take_omissions(&mut self) -> Vec<String> {
        const MAX_LISTED: usize = 5;
        let mut omissions = std::mem::take(&mut self.omissions);
        if omissions.len() > MAX_LISTED {
            let rest = omissions.split_off(MAX_LISTED - 1).len();
            omissions.push(format!("{rest} more files"));
        }
        omissions
    }
}

/// A dump in a temporary directory beside its final path. It is deleted on drop unless published.
pub(crate) struct Directory {
    target: PathBuf,
    pub(crate) writer: Writer,
}

impl Directory {
    pub(crate) fn create(settings: &CoreSettings) -> io::Result<Directory> {
        let path = &settings.directory;
        let target = path.canonicalize().or_else(|_| std::path::absolute(path))?;
        check_replaceable(&target)?;
        let parent = target.parent().ok_or(ErrorKind::InvalidInput)?;
        fs::create_dir_all(parent)?;
        let partial = parent.join(format!(".squall-dump-{}", std::process::id()));
        DirBuilder::new().mode(0o700).create(&partial)?;
        let mut directory = Directory { target, writer: Writer::new(partial, settings.size_limit) };
        let (name, text) = MARKER;
        directory
            .writer
            .write_file(name.as_ref(), &mut |file, _| file.write_all(text.as_bytes()))?;
        Ok(directory)
    }

    pub(crate) fn publish(self) -> io::Result<()> {
        let mut marker = File::options().append(true).open(self.writer.root.join(MARKER.0))?;
        let mut entries = String::new();
        for name in list_names(&self.writer.root)? {
            entries += &(format_entry(&name) + "\n");
        }
        marker.write_all(entries.as_bytes())?;
        if self.target.exists() {
            check_replaceable(&self.target)?;
            fs::remove_dir_all(&self.target)?;
        }
        fs::rename(&self.writer.root, &self.target)
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.writer.root);
    }
}

/// Returns the sorted relative paths of everything below `path`, or none if `path` is missing.
fn list_names(path: &Path) -> io::Result<Vec<String>> {
    let entries = match fs::read_dir(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut names = Vec::new();
    for entry in entries {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if entry.file_type()?.is_dir() {
            names.extend(list_names(&entry.path())?.iter().map(|child| format!("{name}/{child}")));
        }
        names.push(name);
    }
    names.sort_unstable();
    Ok(names)
}

fn format_entry(name: &str) -> String {
    format!("# wrote {}", name.escape_debug())
}

/// Returns an error if a directory has an entry that no earlier dump wrote.
fn check_replaceable(path: &Path) -> io::Result<()> {
    let marker = fs::read_to_string(path.join(MARKER.0)).unwrap_or_default();
    if marker.is_empty() && fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_some()) {
        // Fail without listing the directory, which could be as large as a home directory.
        return Err(io::Error::other("it has files that are not from an earlier dump"));
    }
    let entries = marker.strip_prefix(MARKER.1).unwrap_or_default();
    // The marker's entries and the directory listing are both sorted, so one pass suffices.
    let mut entries = entries.lines();
    let is_foreign = |name: &String| !entries.any(|line| line == format_entry(name));
    let Some(name) = list_names(path)?.into_iter().find(is_foreign) else { return Ok(()) };
    Err(io::Error::other(format!("it has files that are not from an earlier dump, such as {name}")))
}
