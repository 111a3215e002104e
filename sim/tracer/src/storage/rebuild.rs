//! Replaces the contents of the disk's tmpfs with the durable image.

use super::identity::{Identities, Identity};
use super::reservations::Reservation;
use super::{FileKey, OpenFile, Storage};
use crate::disk::{Attributes, Image, Inode, InodeId, Kind, PAGE_SIZE};
use crate::error::{During, Error};
use rustix::fs::{
    self, AtFlags, CWD, FallocateFlags, FileType, Gid, Mode, OFlags, Uid, XattrFlags,
};
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

impl Storage {
    pub(super) fn rebuild(&mut self) -> Result<(), Error> {
        self.identities.forget_files([self.disk.device, self.memory.device]);
        self.reservations.clear();
        remove_children(&self.disk.path).during("empty the disk")?;
        if let Some(model) = &self.model {
            let (image, identities) = (model.image(), &mut self.identities);
            let mut builder = Builder { image, identities, built: BTreeMap::new() };
            builder.build(InodeId::ROOT, &self.disk.path).during("rebuild the disk")?;
            let built = builder.built;
            self.restore_reservations(built).during("preallocate the disk's files")?;
        }
        self.import_memory().during("read the node's /run")
    }

    fn restore_reservations(&mut self, paths: BTreeMap<InodeId, PathBuf>) -> io::Result<()> {
        for (id, path) in paths {
            let inode = self.model.as_ref().and_then(|model| model.image().get(id));
            let Some(pages) = inode.map(|it| it.reserved.clone()).filter(|it| it.count() > 0)
            else {
                continue;
            };
            let file = OpenFile::at(CWD, path)?;
            if !self.can_fill() {
                self.reservations.insert(file.key(), Reservation { pages, file: Some(file) });
                continue;
            }
            let fd = file.reopen(OFlags::WRONLY)?;
            for range in pages.ranges() {
                let (offset, length) =
                    (range.start * PAGE_SIZE, (range.end - range.start) * PAGE_SIZE);
                fs::fallocate(&fd, FallocateFlags::KEEP_SIZE, offset, length)?;
            }
        }
        Ok(())
    }
}

fn remove_children(directory: &Path) -> io::Result<()> {
    for entry in std::fs::read_dir(directory)?.collect::<io::Result<Vec<_>>>()? {
        if entry.file_type()?.is_dir() {
            std::fs::remove_dir_all(entry.path())?;
        } else {
            std::fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

struct Builder<'a> {
    image: &'a Image,
    identities: &'a mut Identities,
    /// The path at which each inode was first created. Its further names become hard links to that
    /// path.
    built: BTreeMap<InodeId, PathBuf>,
}

impl Builder<'_> {
    fn build(&mut self, id: InodeId, path: &Path) -> io::Result<()> {
        let Some(inode) = self.image.get(id) else { return Ok(()) };
        if let Some(first) = self.built.get(&id) {
            return std::fs::hard_link(first, path);
        }
        self.built.insert(id, path.to_owned());
        if id != InodeId::ROOT {
            create(inode, path)?;
        }
        for (name, &child) in &inode.entries {
            self.build(child, &path.join(OsStr::from_bytes(name)))?;
        }
        // Set a directory's attributes after creating its entries. Otherwise the entries would
        // inherit its default ACL or set-group-ID bit.
        set_attributes(&inode.attributes, &inode.kind, path)?;
        let identity = Identity { id, times: inode.attributes.times };
        self.identities.insert(FileKey::of(&fs::lstat(path)?), identity);
        Ok(())
    }
}

fn create(inode: &Inode, path: &Path) -> io::Result<()> {
    match &inode.kind {
        Kind::Directory => fs::mkdir(path, Mode::RWXU)?,
        Kind::Symlink(target) => fs::symlink(&target[..], path)?,
        Kind::Fifo => fs::mknodat(CWD, path, FileType::Fifo, Mode::RWXU, 0)?,
        Kind::Socket => fs::mknodat(CWD, path, FileType::Socket, Mode::RWXU, 0)?,
        Kind::File => {
            let file = std::fs::File::create_new(path)?;
            file.set_len(inode.size)?;
            for (index, page) in &inode.pages {
                let offset = index * PAGE_SIZE;
                let length = inode.size.saturating_sub(offset).min(PAGE_SIZE);
                file.write_all_at(&page[..length as usize], offset)?;
            }
        }
    }
    Ok(())
}

fn set_attributes(attributes: &Attributes, kind: &Kind, path: &Path) -> io::Result<()> {
    let stat = fs::lstat(path)?;
    if (stat.st_uid, stat.st_gid) != (attributes.user, attributes.group) {
        let (user, group) = (Uid::from_raw(attributes.user), Gid::from_raw(attributes.group));
        fs::chownat(CWD, path, Some(user), Some(group), AtFlags::SYMLINK_NOFOLLOW)?;
    }
    for (name, value) in &attributes.extended {
        fs::lsetxattr(path, &name[..], value, XattrFlags::empty())?;
    }
    if !matches!(kind, Kind::Symlink(_)) {
        fs::chmod(path, Mode::from_raw_mode(attributes.mode))?;
    }
    Ok(())
}
