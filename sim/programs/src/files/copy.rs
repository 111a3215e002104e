//! Lists the host files that the `copy` setting puts on a node's disk.

use super::executable::is_executable;
use super::project::{host_path, real_path};
use crate::config::Program;
use crate::config::build::is_output_directory;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The size limit for one `copy` entry, in bytes. The files are read again at every boot.
pub(crate) const MAX_BYTES: u64 = 256 << 20;
/// The limit on the number of files and directories in one `copy` entry.
pub(crate) const MAX_ENTRIES: usize = 50_000;

/// A regular file or an empty directory.
pub(crate) struct HostFile {
    /// The file's path relative to the source directory, with a leading slash. Empty if the source
    /// is a single file. A directory's path also ends with a slash.
    pub(crate) suffix: String,
    pub(crate) path: PathBuf,
    pub(crate) is_executable: bool,
}

impl HostFile {
    pub(crate) fn is_directory(&self) -> bool {
        self.suffix.ends_with('/')
    }
}

/// Returns the regular files and empty directories at or below `source`, sorted by name. Symlinks
/// are followed, and squall's output directories are left out.
pub(crate) fn list_files(source: &Path) -> io::Result<Vec<HostFile>> {
    let source = &real_path(source);
    let (mut files, mut bytes, mut entries) = (Vec::new(), 0, 0);
    let mut pending = vec![(String::new(), source.to_path_buf())];
    while let Some((suffix, real)) = pending.pop() {
        let path = host_path(&real);
        let locate = |error: io::Error| io::Error::other(format!("{}: {error}", path.display()));
        let metadata = path.metadata().map_err(locate)?;
        (bytes, entries) = (bytes + metadata.len(), entries + 1);
        if bytes > MAX_BYTES || entries > MAX_ENTRIES {
            let (source, limit) = (source.display(), MAX_BYTES >> 20);
            let message = format!("{source} has more than {limit} MiB or {MAX_ENTRIES} files");
            return Err(io::Error::other(message));
        }
        if metadata.is_dir() {
            let earlier = pending.len();
            for entry in fs::read_dir(&path).map_err(locate)? {
                let entry = entry.map_err(locate)?;
                if is_output_directory(&entry.path()) {
                    continue;
                }
                pending.push((
                    format!("{suffix}/{}", entry.file_name().display()),
                    real.join(entry.file_name()),
                ));
            }
            if pending.len() == earlier {
                files.push(HostFile { suffix: suffix + "/", path, is_executable: false });
            }
        } else if metadata.is_file() {
            files.push(HostFile { suffix, is_executable: is_executable(&path), path });
        } else {
            return Err(locate(io::Error::other("not a regular file or a directory")));
        }
    }
    if files.iter().all(HostFile::is_directory) {
        return Err(io::Error::other(format!("{} contains no file", source.display())));
    }
    files.sort_by(|left, right| left.suffix.cmp(&right.suffix));
    Ok(files)
}

/// Returns true if `files` or `copy` puts `path` into the node's directory.
pub(crate) fn provides(program: &Program, path: &str) -> bool {
    fn relative(path: &str) -> &Path {
        Path::new(path).strip_prefix(".").unwrap_or(Path::new(path))
    }
    let is_copied = |(name, source): (&String, &String)| {
        relative(path).strip_prefix(relative(name)).is_ok_and(|rest| {
            rest.as_os_str().is_empty()
                || crate::files::project::host_path(Path::new(source).join(rest)).is_file()
        })
    };
    program.files.keys().any(|name| relative(name) == relative(path))
        || program.copy.iter().any(is_copied)
}
