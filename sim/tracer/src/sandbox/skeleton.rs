//! Copies the directories and symlinks of the host's `/var` and `/run`, but not their files, into a
//! node.

use super::snapshot::Snapshot;
use super::tree::{Tree, sorted_entries};
use super::user::Owner;
use crate::image::cache::Ownership;
use std::collections::VecDeque;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The maximum number of directories and symlinks in a [`Skeleton`], since each is recreated for
/// every node. [`Skeleton::scan`] is breadth-first, so it omits the deepest ones.
const MAX_ENTRIES: usize = 2048;

/// The maximum number of subdirectories and symlinks in a copied directory at depth 2 or more. A
/// larger directory stays empty in the node, because it probably holds data such as a cache.
const MAX_WIDTH: usize = 64;

/// Directories that stay empty in a node, because their contents change with the host's activity.
const VOLATILE: [&str; 11] = [
    "/run/containerd",
    "/run/containers",
    "/run/docker",
    "/run/systemd",
    "/run/udev",
    "/run/user",
    "/var/cache/man",
    "/var/lib/containerd",
    "/var/lib/containers",
    "/var/lib/docker",
    "/var/tmp",
];

struct Entry {
    /// The entry's path, relative to the root directory.
    path: PathBuf,
    mode: u32,
    owner: Owner,
    link: Option<PathBuf>,
}

/// A directory tree without its regular files. A directory precedes its entries.
pub(super) struct Skeleton(Vec<Entry>);

impl Skeleton {
    /// Scans the host's directories and symlinks below a top-level directory such as `/var`. The
    /// tracer's user owns every entry unless `keeps_owners` is set. If the files come from an
    /// archive, `listed` gives their owners and modes.
    pub(super) fn scan(
        top: &Path,
        host: &Snapshot,
        listed: &[Ownership],
        keeps_owners: bool,
    ) -> Skeleton {
        let mut entries = Vec::new();
        let mut queue = VecDeque::from([(top.to_owned(), 0)]);
        while let Some((directory, depth)) = queue.pop_front() {
            let mut children = sorted_entries(&host.locate(&directory));
            children.retain(|(_, kind)| kind.is_dir() || kind.is_symlink());
            if depth >= 2 && children.len() > MAX_WIDTH {
                continue;
            }
            for (name, kind) in children {
                if entries.len() == MAX_ENTRIES {
                    return Skeleton(entries);
                }
                let path = directory.join(name);
                let Ok(metadata) = host.locate(&path).symlink_metadata() else { continue };
                let relative: PathBuf = path.components().skip(1).collect();
                let (mode, uid, gid) = match listed.iter().find(|it| it.path() == relative) {
                    Some(it) => (it.mode, it.uid, it.gid),
                    None => (metadata.mode() & 0o7777, metadata.uid(), metadata.gid()),
                };
                entries.push(Entry {
                    path: relative,
                    mode,
                    owner: if keeps_owners { Owner { uid, gid } } else { Owner::default() },
                    link: if kind.is_symlink() {
                        fs::read_link(host.locate(&path)).ok()
                    } else {
                        None
                    },
                });
                if kind.is_dir() && !VOLATILE.iter().any(|volatile| path == Path::new(volatile)) {
                    queue.push_back((path, depth + 1));
                }
            }
        }
        Skeleton(entries)
    }

    pub(super) fn contains(&self, path: &Path) -> bool {
        self.0.iter().any(|entry| entry.path == path)
    }

    /// Creates the scanned directories and symlinks in `tree`. The top-level directory, such as
    /// `/var`, must already exist there.
    pub(super) fn create_in(&self, tree: &Tree) -> io::Result<()> {
        self.0.iter().try_for_each(|entry| match &entry.link {
            Some(target) => tree.create_symlink(&entry.path, target, entry.owner),
            None => tree.create_directory(&entry.path, entry.mode, entry.owner),
        })
    }
}
