//! Creates files in a directory tree that a node can modify.
//!
//! The tracer can write to the host, so a node's symlinks must never lead it out of the tree.

use super::user::Owner;
use rustix::fs::{self as at, AtFlags, Gid, Mode, OFlags, ResolveFlags, Uid};
use rustix::io::Errno;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, FileType};
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

/// Returns the entries of a host directory, sorted by name. An unreadable directory has none.
pub(super) fn sorted_entries(directory: &Path) -> Vec<(OsString, FileType)> {
    let entries = fs::read_dir(directory).into_iter().flatten().map_while(Result::ok);
    let mut entries: Vec<_> =
        entries.filter_map(|entry| Some((entry.file_name(), entry.file_type().ok()?))).collect();
    entries.sort_by(|a, b| a.0.cmp(&b.0));
    entries
}

/// A directory tree in which paths are resolved as if its top were the root directory
/// (`RESOLVE_IN_ROOT`).
pub(super) struct Tree {
    path: PathBuf,
    root: OwnedFd,
}

impl Tree {
    pub(super) fn open(path: PathBuf) -> io::Result<Tree> {
        Ok(Tree { root: File::open(&path)?.into(), path })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Removes everything in the tree.
    pub(super) fn clear(&self) -> io::Result<()> {
        for (name, kind) in sorted_entries(&self.path) {
            let path = self.path.join(name);
            if kind.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }?;
        }
        Ok(())
    }

    fn parent<'a>(&self, path: &'a Path) -> io::Result<(OwnedFd, &'a OsStr)> {
        let (parent, name) = path.parent().zip(path.file_name()).ok_or(Errno::INVAL)?;
        let parent = Path::new(".").join(parent);
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
        loop {
            match at::openat2(&self.root, &parent, flags, Mode::empty(), ResolveFlags::IN_ROOT) {
                // `openat2` fails with `EAGAIN` if a rename or mount anywhere on the host races
                // with the resolution of `..`.
                Err(Errno::AGAIN) => {}
                result => return Ok((result?, name)),
            }
        }
    }

    pub(super) fn create_directory(&self, path: &Path, mode: u32, owner: Owner) -> io::Result<()> {
        let (parent, name) = self.parent(path)?;
        at::mkdirat(&parent, name, mode.into())?;
        set_owner(&parent, name, owner)?;
        // `mkdir` applies the umask and ignores the set-group-ID bit.
        if mode & !0o755 != 0 {
            at::chmodat(&parent, name, mode.into(), AtFlags::empty())?;
        }
        Ok(())
    }

    /// Creates the missing directories above `path`.
    pub(super) fn create_parents(&self, path: &Path) -> io::Result<()> {
        let mut parent = PathBuf::new();
        for component in path.parent().into_iter().flat_map(Path::components) {
            parent.push(component);
            match self.create_directory(&parent, 0o755, Owner::default()) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                result => result?,
            }
        }
        Ok(())
    }

    /// Creates an empty directory or file with its parents. Returns false if `path` exists.
    pub(super) fn create_if_missing(
        &self,
        path: &Path,
        is_directory: bool,
        owner: Owner,
    ) -> io::Result<bool> {
        self.create_parents(path)?;
        let created = if is_directory {
            self.create_directory(path, 0o755, owner)
        } else {
            self.create_file(path, 0o755, owner).map(drop)
        };
        match created {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(false),
            result => result.map(|()| true),
        }
    }

    pub(super) fn create_symlink(&self, path: &Path, to: &Path, owner: Owner) -> io::Result<()> {
        let (parent, name) = self.parent(path)?;
        at::symlinkat(to, &parent, name)?;
        set_owner(&parent, name, owner)
    }

    pub(super) fn create_file(&self, path: &Path, mode: u32, owner: Owner) -> io::Result<File> {
        let (parent, name) = self.parent(path)?;
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        let file = at::openat(&parent, name, flags, mode.into())?;
        set_owner(&parent, name, owner)?;
        Ok(file.into())
    }

    /// Unlinks a file that is not a directory. Returns true if it was removed.
    pub(super) fn remove_file(&self, path: &Path) -> bool {
        self.parent(path)
            .is_ok_and(|(parent, name)| at::unlinkat(parent, name, AtFlags::empty()).is_ok())
    }
}

fn set_owner(parent: &OwnedFd, name: &OsStr, owner: Owner) -> io::Result<()> {
    if owner == Owner::default() {
        return Ok(());
    }
    let (uid, gid) = (Uid::from_raw(owner.uid), Gid::from_raw(owner.gid));
    match at::chownat(parent, name, Some(uid), Some(gid), AtFlags::SYMLINK_NOFOLLOW) {
        // The uid or gid is not mapped in the user namespace, so the tracer's user remains the
        // owner.
        Err(Errno::INVAL) => Ok(()),
        result => Ok(result?),
    }
}
