//! Copies a node's volumes and their disk model, for a snapshot.

use super::file::{extended_attributes, read_data};
use super::reservations::Reservation;
use super::{FileKey, OpenFile, Storage, Volume};
use crate::snapshot::{Copied, Keys, refuse_if};
use rustix::fs::{self, CWD, FallocateFlags, FileType, Mode, Stat, XattrFlags};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::os::unix::fs::{FileExt, lchown};
use std::path::{Path, PathBuf};

/// The copies of the files in a node's volumes.
pub(crate) struct TreeCopy {
    /// For each file other than a directory: the original's key, and the path of the copy.
    paths: Vec<(FileKey, PathBuf)>,
    /// Whether tmpfs lists a directory's newest entry first. This depends on the kernel version.
    lists_newest_first: bool,
    disk: PathBuf,
    memory: PathBuf,
}

fn list(directory: &Path) -> std::io::Result<Vec<OsString>> {
    std::fs::read_dir(directory)?.map(|entry| Ok(entry?.file_name())).collect()
}

impl TreeCopy {
    /// Fills two empty volumes with the files of `storage`.
    pub(crate) fn new(
        storage: &Storage,
        disk: &Path,
        memory: &Path,
        keys: &mut Keys,
    ) -> Copied<TreeCopy> {
        let probes = ["old", "new"].map(|name| disk.join(name));
        probes.iter().try_for_each(std::fs::create_dir)?;
        let lists_newest_first = list(disk)?[0] == "new";
        probes.iter().try_for_each(std::fs::remove_dir)?;
        let mut tree = TreeCopy {
            paths: Vec::new(),
            lists_newest_first,
            disk: disk.into(),
            memory: memory.into(),
        };
        for (from, to) in [(&storage.disk, disk), (&storage.memory, memory)] {
            keys.volumes.push((from.device, fs::stat(to)?.st_dev));
            tree.complete(&from.path, &fs::stat(&from.path)?, to, keys)?;
        }
        Ok(tree)
    }

    fn copy_entry(&mut self, from: &Path, to: &Path, keys: &mut Keys) -> Copied<()> {
        let stat = fs::lstat(from)?;
        let (key, kind) = (FileKey::of(&stat), FileType::from_raw_mode(stat.st_mode));
        match kind {
            FileType::Directory => fs::mkdir(to, Mode::from_raw_mode(stat.st_mode))?,
            _ if keys.get(key).is_some() => return Ok(std::fs::hard_link(self.path_of(key)?, to)?),
            FileType::Symlink => fs::symlink(std::fs::read_link(from)?, to)?,
            FileType::RegularFile => copy_contents(from, &stat, to)?,
            _ => fs::mknodat(CWD, to, kind, Mode::RWXU, stat.st_rdev)?,
        }
        if kind != FileType::Directory {
            self.paths.push((key, to.to_owned()));
        }
        self.complete(from, &stat, to, keys)
    }

    /// Copies a directory's entries, and then the attributes of any kind of file. In the opposite
    /// order, the entries would inherit the directory's attributes.
    fn complete(&mut self, from: &Path, stat: &Stat, to: &Path, keys: &mut Keys) -> Copied<()> {
        let (kind, new) = (FileType::from_raw_mode(stat.st_mode), fs::lstat(to)?);
        keys.insert(FileKey::of(stat), FileKey::of(&new));
        // A tmpfs directory grows with its entries, so equal sizes mean that `from` is empty.
        if kind == FileType::Directory && stat.st_size != new.st_size {
            let mut names = list(from)?;
            if self.lists_newest_first {
                names.reverse();
            }
            for name in names {
                self.copy_entry(&from.join(&name), &to.join(&name), keys)?;
            }
        }
        if (stat.st_uid, stat.st_gid) != (new.st_uid, new.st_gid) {
            lchown(to, Some(stat.st_uid), Some(stat.st_gid))?;
        }
        if kind != FileType::Symlink {
            for (name, value) in extended_attributes(from)? {
                fs::lsetxattr(to, &name[..], &value, XattrFlags::empty())?;
            }
            if stat.st_mode != new.st_mode {
                fs::chmod(to, Mode::from_raw_mode(stat.st_mode))?;
            }
        }
        Ok(())
    }

    fn path_of(&self, original: FileKey) -> Copied<&Path> {
        Ok(&self.paths.iter().find(|it| it.0 == original).ok_or("a removed file is in use")?.1)
    }

    pub(super) fn open(&self, original: FileKey) -> Copied<OpenFile> {
        Ok(OpenFile::at(CWD, self.path_of(original)?)?)
    }
}

fn copy_contents(from: &Path, stat: &Stat, to: &Path) -> Copied<()> {
    let (file, size, mut is_complete) = (File::create_new(to)?, stat.st_size as u64, true);
    file.set_len(size)?;
    read_data(&File::open(from)?.into(), 0..u64::MAX, |offset, bytes| {
        is_complete &= file.write_all_at(bytes, offset).is_ok();
    })?;
    // Preallocated pages look like holes, so they can be restored only if there are no real holes.
    let allocated = stat.st_blocks as u64 * 512;
    if fs::fstat(&file)?.st_blocks < stat.st_blocks && allocated >= size {
        fs::fallocate(&file, FallocateFlags::KEEP_SIZE, 0, allocated)?;
    }
    is_complete &= fs::fstat(&file)?.st_blocks == stat.st_blocks;
    refuse_if(!is_complete, "a file is partly preallocated")
}

impl Storage {
    pub(crate) fn copy(&self, tree: &TreeCopy, keys: &Keys) -> Copied<Storage> {
        refuse_if(!self.aio.contexts.is_empty(), "asynchronous I/O")?;
        let (mut reservations, mut awaiting_close) = (BTreeMap::new(), BTreeMap::new());
        for (key, Reservation { pages, file }) in &self.reservations {
            let file = file.as_ref().map(|_| tree.open(*key)).transpose()?;
            let reservation = Reservation { pages: pages.clone(), file };
            reservations.extend(keys.get(*key).map(|key| (key, reservation)));
        }
        for (key, id) in &self.awaiting_close {
            awaiting_close.insert(keys.get(*key).ok_or("a removed file is open")?, *id);
        }
        Ok(Storage {
            disk: Volume::new(&tree.disk)?,
            memory: Volume::new(&tree.memory)?,
            mount_devices: Vec::new(),
            model: self.model.clone(),
            identities: self.identities.copy(keys),
            syncs: self.syncs.clone(),
            aio: Default::default(),
            mappings: self.mappings.copy(tree)?,
            reservations,
            awaiting_close,
            unopened: self.unopened.clone(),
            ..*self
        })
    }
}
