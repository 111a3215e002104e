//! Copies the sources of bind mounts into the cache, using the same directory layout as images.
//!
//! An overlay on the host's own directory would show runs its owners and times, and every edit
//! during a sweep. A source has one copy, which is updated in place, and further ones only while
//! other processes are using an older state.

use super::cache::{DIRECTORIES, FILES, Ownership, Workspace};
use super::layers::{LATEST_SECONDS, Limits};
use super::source::{Hashing, hash};
use super::{HostCopy, about, invalid, root_of};
use crate::ipc;
use rustix::fs::{AtFlags, CWD, Timespec, Timestamps};
use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, Metadata, Permissions, TryLockError};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};

/// The name of the file that stores a copy's [`Index`]. It is written once the copy is complete.
const INDEX: &str = "index";

/// One `(stamp, digest)` pair per entry, sorted. The digest covers the path, mode and contents.
type Index = Vec<(String, String)>;

struct Entry {
    source: PathBuf,
    /// The path below the root of the copy.
    path: PathBuf,
    metadata: Metadata,
    /// A summary of the entry's path and metadata. If it changes, the entry must be copied again.
    stamp: String,
}

pub(super) fn load(
    source: &Path,
    owner: (u32, u32),
    cache: &Path,
    is_ignored: fn(&Path) -> bool,
) -> io::Result<HostCopy> {
    let copies = cache.join("mounts");
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&copies)
        .map_err(about(copies.display()))?;
    let (source, copies) = (source.canonicalize()?, copies.canonicalize()?);
    let key =
        hash(format!("{:?}", (&source, owner, crate::client::id_maps::describe())).as_bytes());
    let workspace = Workspace::lock(&copies.join(&key))?;
    let entries = list(source, &cache.canonicalize()?)?;
    let bytes = entries.iter().filter(|it| it.metadata.is_file()).map(|it| it.metadata.len()).sum();
    if bytes > Limits::DEFAULT.bytes {
        return invalid(format!("it has more than {} GiB", Limits::DEFAULT.bytes >> 30));
    }
    // Copies are not synced, so the index name includes the boot id: a host reboot invalidates it.
    let boot_id = fs::read_to_string("/proc/sys/kernel/random/boot_id")?;
    let index_name = format!("{INDEX}.{}", boot_id.trim());
    let mut slot = 0;
    loop {
        slot += 1;
        let directory = copies.join(format!("{key}.{slot}"));
        let lock = File::create(directory.with_added_extension("lock"))?;
        let index_path = directory.join(&index_name);
        let stored = File::open(&index_path).and_then(|mut file| ipc::receive(&mut file));
        let mut index: Index = stored.unwrap_or_default();
        if index.len() != entries.len() || entries.iter().any(|it| find(&index, it).is_none()) {
            match lock.try_lock() {
                Err(TryLockError::WouldBlock) => continue,
                result => result?,
            }
            let (old, new) = (workspace.path.join("old"), workspace.path.join("new"));
            if directory.exists() {
                fs::rename(&directory, &old)?;
            }
            index = write(&entries, &root_of(&new), &root_of(&old), &index)?;
            write_owners(&entries, owner, &new)?;
            fs::rename(new, &directory)?;
            ipc::send(&mut File::create(index_path)?, &index)?;
        }
        lock.lock_shared()?;
        let ignored = list_ignored(&entries, is_ignored);
        index.retain(|(stamp, _)| !ignored.contains(stamp));
        let digests: String = index.into_iter().map(|(_, digest)| digest).collect();
        let digest = format!("sha256:{}", hash(digests.as_bytes()));
        return Ok(HostCopy { directory, digest, entries: entries.len(), bytes, _lock: lock });
    }
}

/// Lists a tree with each directory before its entries. Omits special files, and the cache.
fn list(source: PathBuf, cache: &Path) -> io::Result<Vec<Entry>> {
    let (mut entries, mut pending) = (Vec::new(), vec![(source, PathBuf::from(HostCopy::PATH))]);
    while let Some((source, path)) = pending.pop() {
        let metadata = source.symlink_metadata().map_err(about(source.display()))?;
        let mut version = None;
        if metadata.is_file() || metadata.is_symlink() {
            version =
                Some((metadata.ino(), metadata.len(), metadata.ctime(), metadata.ctime_nsec()));
        } else if metadata.is_dir() && source != cache {
            for child in fs::read_dir(&source).map_err(about(source.display()))? {
                let name = child?.file_name();
                pending.push((source.join(&name), path.join(name)));
            }
        } else if entries.is_empty() {
            return invalid("it is not a regular file or a directory");
        } else {
            continue;
        }
        let stamp = format!("{:?}", (&path, metadata.mode(), version));
        entries.push(Entry { source, path, metadata, stamp });
        Limits::DEFAULT.check_entries(entries.len())?;
    }
    Ok(entries)
}

/// Returns the stamps of the entries that are ignored, or are in an ignored directory.
fn list_ignored(entries: &[Entry], is_ignored: fn(&Path) -> bool) -> BTreeSet<&String> {
    let (mut paths, mut stamps) = (BTreeSet::new(), BTreeSet::new());
    for Entry { source, stamp, .. } in entries.iter().skip(1) {
        if source.parent().is_some_and(|parent| paths.contains(parent)) || is_ignored(source) {
            paths.insert(source.as_path());
            stamps.insert(stamp);
        }
    }
    stamps
}

/// Returns an entry's digest from `index`, or `None` if the entry is new or has changed.
fn find<'a>(index: &'a Index, entry: &Entry) -> Option<&'a String> {
    Some(&index[index.binary_search_by(|it| it.0.cmp(&entry.stamp)).ok()?].1)
}

/// Creates the entries in `root`. Unchanged files are moved there from `old_root`.
fn write(entries: &[Entry], root: &Path, old_root: &Path, old: &Index) -> io::Result<Index> {
    fs::create_dir_all(root)?;
    let mut index = Index::new();
    for entry in entries {
        let to = root.join(&entry.path);
        let digest = match find(old, entry) {
            Some(digest) if !entry.metadata.is_dir() => {
                fs::rename(old_root.join(&entry.path), to)?;
                digest.clone()
            }
            _ => copy(entry, &to).map_err(about(entry.source.display()))?,
        };
        index.push((entry.stamp.clone(), digest));
    }
    for directory in entries.iter().filter(|entry| entry.metadata.is_dir()) {
        reset_times(&root.join(&directory.path))?;
    }
    index.sort();
    Ok(index)
}

/// Copies one entry, and returns its digest.
fn copy(Entry { source, path, metadata, .. }: &Entry, to: &Path) -> io::Result<String> {
    let mut contents = String::new();
    if metadata.is_dir() {
        fs::create_dir(to)?;
        fs::set_permissions(to, Permissions::from_mode(0o755))?;
    } else if metadata.is_symlink() {
        let target = source.read_link()?;
        symlink(&target, to)?;
        contents = target.display().to_string();
    } else {
        let (mut original, mut copy) = (File::open(source)?, File::create_new(to)?);
        let mut hashing = Hashing::new(&mut original);
        io::copy(&mut hashing, &mut copy)?;
        copy.set_permissions(Permissions::from_mode(metadata.mode() & 0o1777))?;
        contents = hashing.finish()?;
    }
    reset_times(to)?;
    Ok(hash(format!("{:?}", (path, metadata.mode(), contents)).as_bytes()))
}

/// Gives a file fixed timestamps, so that runs are the same in every checkout of a project.
fn reset_times(path: &Path) -> io::Result<()> {
    let time = Timespec { tv_sec: LATEST_SECONDS as i64, tv_nsec: 0 };
    let times = Timestamps { last_access: time, last_modification: time };
    Ok(rustix::fs::utimensat(CWD, path, &times, AtFlags::SYMLINK_NOFOLLOW)?)
}

/// Writes the lists of owners and directory modes that the tracer applies later.
fn write_owners(entries: &[Entry], (uid, gid): (u32, u32), directory: &Path) -> io::Result<()> {
    let (mut directories, mut files) = (Vec::new(), Vec::new());
    for Entry { path, metadata, .. } in entries {
        let mode = metadata.mode() & 0o7777;
        if (uid, gid) != (0, 0) || metadata.is_dir() && mode != 0o755 {
            let list = if metadata.is_dir() { &mut directories } else { &mut files };
            list.push(Ownership { path: path.as_os_str().as_bytes().to_vec(), mode, uid, gid });
        }
    }
    ipc::send(&mut File::create(directory.join(DIRECTORIES))?, &directories)?;
    ipc::send(&mut File::create(directory.join(FILES))?, &files)
}
