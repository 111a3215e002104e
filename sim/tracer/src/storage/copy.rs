//! Copies a node's volumes and their disk model, for a snapshot.

use super::file::{extended_attributes, read_data};
use super::reservations::Reservation;
use super::{FileKey, OpenFile, Storage, Volume};
use crate::snapshot::{Copied, Files, Keys, refuse_if};
use rustix::fs::{
    self, AtFlags, CWD, FallocateFlags, FileType, Mode, Stat, Timespec, Timestamps, XattrFlags,
};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::os::unix::fs::{FileExt, fchown, lchown};
use std::path::{Path, PathBuf};

/// The copies of the files in a node's volumes.
#[derive(Default)]
pub(crate) struct TreeCopy {
    /// For each file other than a directory: the original's key, and the path of the copy.
    paths: Vec<(FileKey, PathBuf)>,
    /// Whether tmpfs lists a directory's newest entry first. This depends on the kernel version.
    lists_newest_first: bool,
    /// Whether modification times are copied. Programs see the real ones only in an overlay.
    keeps_times: bool,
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
            keeps_times: false,
            disk: disk.into(),
            memory: memory.into(),
        };
        for (from, to) in [(&storage.disk, disk), (&storage.memory, memory)] {
            keys.volumes.push((from.device, fs::stat(to)?.st_dev));
            tree.complete(&from.path, &fs::stat(&from.path)?, to, keys)?;
        }
        Ok(tree)
    }

    /// Fills the upper layer of an overlay that is not mounted yet.
    pub(crate) fn copy_upper_layer(from: &Path, to: &Path, keys: &mut Keys) -> Copied<()> {
        let stat = fs::stat(from)?;
        keys.volumes.push((stat.st_dev, fs::stat(to)?.st_dev));
        TreeCopy { keeps_times: true, ..TreeCopy::default() }.complete(from, &stat, to, keys)
    }

    fn copy_entry(&mut self, from: &Path, to: &Path, keys: &mut Keys) -> Copied<()> {
        let stat = fs::lstat(from)?;
        let (key, kind) = (FileKey::of(&stat), FileType::from_raw_mode(stat.st_mode));
        match kind {
            FileType::Directory => fs::mkdir(to, Mode::from_raw_mode(stat.st_mode))?,
            _ if keys.get(key).is_some() => return Ok(std::fs::hard_link(self.path_of(key)?, to)?),
            FileType::Symlink => fs::symlink(std::fs::read_link(from)?, to)?,
            FileType::RegularFile => copy_contents(from, &stat, &File::create_new(to)?)?,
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
        if self.keeps_times {
            fs::utimensat(CWD, to, &times_of(stat), AtFlags::SYMLINK_NOFOLLOW)?;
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

fn times_of(stat: &Stat) -> Timestamps {
    let time = Timespec { tv_sec: stat.st_mtime, tv_nsec: stat.st_mtime_nsec as _ };
    Timestamps { last_access: time, last_modification: time }
}

/// Records the keys that the files at and below `upper` have in the overlays `old` and `new`.
pub(crate) fn match_overlay_files(
    upper: &Path,
    old: &Path,
    new: &Path,
    keys: &mut Keys,
) -> Copied<()> {
    let stat = match fs::lstat(old) {
        // The entry of the upper layer is a whiteout.
        Err(rustix::io::Errno::NOENT) => return Ok(()),
        stat => stat?,
    };
    let key = FileKey::of(&stat);
    refuse_if(!keys.is_on_overlay(key), "the inode numbers of the image cache are too large")?;
    keys.insert(key, FileKey::of(&fs::lstat(new)?));
    if FileType::from_raw_mode(stat.st_mode) == FileType::Directory {
        for name in list(upper)? {
            match_overlay_files(&upper.join(&name), &old.join(&name), &new.join(&name), keys)?;
        }
    } else if key.is_from_lower_layer() && stat.st_mtime_nsec != 0 {
        keys.rewritten.push(key);
    }
    Ok(())
}

/// Copies the contents and attributes of a removed file or a memfd.
pub(crate) fn copy_unnamed_file(from: &OpenFile, to: &File) -> Copied<()> {
    let (path, stat) = (PathBuf::from(from.proc_path()), &from.stat);
    refuse_if(!extended_attributes(&path)?.is_empty(), "a removed file has extended attributes")?;
    copy_contents(&path, stat, to)?;
    fchown(to, Some(stat.st_uid), Some(stat.st_gid))?;
    fs::fchmod(to, Mode::from_raw_mode(stat.st_mode))?;
    Ok(fs::futimens(to, &times_of(stat))?)
}

fn copy_contents(from: &Path, stat: &Stat, file: &File) -> Copied<()> {
    let (size, mut is_complete) = (stat.st_size as u64, true);
    file.set_len(size)?;
    read_data(&File::open(from)?.into(), 0..u64::MAX, |offset, bytes| {
        is_complete &= file.write_all_at(bytes, offset).is_ok();
    })?;
    // Preallocated pages look like holes, so they can be restored only if there are no real holes.
    let allocated = stat.st_blocks as u64 * 512;
    if fs::fstat(file)?.st_blocks < stat.st_blocks && allocated >= size {
        fs::fallocate(file, FallocateFlags::KEEP_SIZE, 0, allocated)?;
    }
    is_complete &= fs::fstat(file)?.st_blocks == stat.st_blocks;
    refuse_if(!is_complete, "a file is partly preallocated")
}

impl Storage {
    pub(crate) fn has_model(&self) -> bool {
        self.model.is_some()
    }

    pub(crate) fn copy(&self, tree: &TreeCopy, files: &Files) -> Copied<Storage> {
        let keys = &files.keys;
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
            image_device: self.image_device.map(|device| keys.device(device)),
            mount_devices: self.mount_devices.iter().map(|device| keys.device(*device)).collect(),
            model: self.model.clone(),
            identities: self.identities.copy(keys),
            syncs: self.syncs.clone(),
            aio: self.aio.copy()?,
            mappings: self.mappings.copy(tree, files)?,
            reservations,
            awaiting_close,
            unopened: self.unopened.clone(),
            ..*self
        })
    }
}
