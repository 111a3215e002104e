//! The directories and symlinks of the host's `/var` and `/run`, with which a node's own begin.

use super::tree::{Tree, sorted_entries};
use super::user::Owner;
use std::collections::VecDeque;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// Every node pays for each entry. The scan is breadth-first, so the deepest ones are left out.
const MAX_ENTRIES: usize = 2048;

/// A larger directory below the second level holds data, such as a cache, and is left empty.
const MAX_WIDTH: usize = 64;

/// The contents of these directories change whenever the host runs something.
const VOLATILE: [&str; 7] = [
    "/run/containerd",
    "/run/docker",
    "/run/systemd",
    "/run/udev",
    "/run/user",
    "/var/lib/docker",
    "/var/tmp",
];

struct Entry {
    /// Relative to the root directory.
    path: PathBuf,
    mode: u32,
    owner: Owner,
    link: Option<PathBuf>,
}

/// A directory tree without its files. Parents precede their children.
pub(super) struct Skeleton(Vec<Entry>);

impl Skeleton {
    /// Scans what is below a top-level directory.
    pub(super) fn scan(top: &Path) -> Skeleton {
        let mut entries = Vec::new();
        let mut queue = VecDeque::from([(top.to_owned(), 0)]);
        while let Some((directory, depth)) = queue.pop_front() {
            let mut children = sorted_entries(&directory);
            children.retain(|(_, kind)| kind.is_dir() || kind.is_symlink());
            if depth >= 2 && children.len() > MAX_WIDTH {
                continue;
            }
            for (name, kind) in children {
                if entries.len() == MAX_ENTRIES {
                    return Skeleton(entries);
                }
                let path = directory.join(name);
                let Ok(metadata) = path.symlink_metadata() else { continue };
                entries.push(Entry {
                    path: path.components().skip(1).collect(),
                    mode: metadata.mode() & 0o7777,
                    owner: Owner { uid: metadata.uid(), gid: metadata.gid() },
                    link: if kind.is_symlink() { fs::read_link(&path).ok() } else { None },
                });
                if kind.is_dir() && !VOLATILE.iter().any(|volatile| path == Path::new(volatile)) {
                    queue.push_back((path, depth + 1));
                }
            }
        }
        Skeleton(entries)
    }

    /// Creates the entries in a tree that has the empty top-level directory.
    pub(super) fn create_in(&self, tree: &Tree) -> io::Result<()> {
        self.0.iter().try_for_each(|entry| match &entry.link {
            Some(target) => tree.create_symlink(&entry.path, target, entry.owner),
            None => tree.create_directory(&entry.path, entry.mode, entry.owner),
        })
    }
}
