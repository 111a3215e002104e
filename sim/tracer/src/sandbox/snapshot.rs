//! A cache of the host files that are copied or mounted into nodes. Each file is read once per run.
//! All nodes and boots thus get the same files, even if the host's files change meanwhile.

use super::tree::sorted_entries;
use crate::image::root_of;
use crate::portability::Archive;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::rc::Rc;

/// The result of `lstat` for a host file.
#[derive(Clone)]
pub(super) enum HostFile {
    Directory {
        mode: u32,
    },
    Symlink {
        target: PathBuf,
    },
    Regular {
        mode: u32,
        size: u64,
    },
    /// A socket, a FIFO or a device.
    Special,
}

type Cache<T> = RefCell<BTreeMap<PathBuf, T>>;

#[derive(Default)]
pub(super) struct Snapshot {
    /// The root directory of the archive that replaces the host's files.
    root: Option<PathBuf>,
    /// See [`Archive::mounted`].
    pub(super) mounted: Vec<PathBuf>,
    files: Cache<Option<HostFile>>,
    children: Cache<Rc<[PathBuf]>>,
    contents: Cache<Option<Rc<[u8]>>>,
}

fn cached<T: Clone>(cache: &Cache<T>, path: &Path, read: impl FnOnce() -> T) -> T {
    cache.borrow_mut().entry(path.to_owned()).or_insert_with(read).clone()
}

impl Snapshot {
    pub(super) fn new(archive: Option<&Archive>) -> Snapshot {
        let mounted = archive.map(|it| it.mounted.clone()).unwrap_or_default();
        Snapshot { root: archive.map(|it| root_of(&it.host)), mounted, ..Snapshot::default() }
    }

    /// Returns where the tracer finds the absolute host `path`. Its parent must have no symlinks.
    pub(super) fn locate(&self, path: &Path) -> PathBuf {
        let Some(root) = &self.root else { return path.to_owned() };
        root.iter().chain(path.iter().skip(1)).collect()
    }

    pub(super) fn file(&self, path: &Path) -> Option<HostFile> {
        cached(&self.files, path, || {
            let path = self.locate(path);
            let metadata = path.symlink_metadata().ok()?;
            Some(if metadata.is_dir() {
                HostFile::Directory { mode: metadata.mode() }
            } else if metadata.is_symlink() {
                HostFile::Symlink { target: fs::read_link(path).ok()? }
            } else if metadata.is_file() {
                HostFile::Regular { mode: metadata.mode(), size: metadata.len() }
            } else {
                HostFile::Special
            })
        })
    }

    /// Returns the paths of a directory's entries, sorted by name.
    pub(super) fn children(&self, directory: &Path) -> Rc<[PathBuf]> {
        cached(&self.children, directory, || {
            sorted_entries(&self.locate(directory))
                .into_iter()
                .map(|(name, _)| directory.join(name))
                .collect()
        })
    }

    /// Returns the first `size` bytes of a regular file, or `None` if the file cannot be read.
    pub(super) fn contents(&self, path: &Path, size: u64) -> Option<Rc<[u8]>> {
        cached(&self.contents, path, || {
            // Without `O_NONBLOCK`, `open` would block if a FIFO has just replaced the file.
            let flags = libc::O_NONBLOCK | libc::O_NOFOLLOW;
            let file =
                File::options().read(true).custom_flags(flags).open(self.locate(path)).ok()?;
            let mut bytes = Vec::new();
            file.take(size).read_to_end(&mut bytes).ok()?;
            Some(bytes.into())
        })
    }
}
