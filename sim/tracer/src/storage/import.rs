//! Tells the disk model about the files that the tracer itself has written. These files are durable
//! immediately.

use super::identity::Identity;
use super::{Name, OpenFile, Storage};
use crate::disk::{InodeId, NameOperation, Times};
use crate::error::{During, Error};
use rustix::fs::{CWD, FileType};
use rustix::io::{Errno, Result};
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path, PathBuf};

/// How a file that the tracer has written gets its virtual inode number.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Numbering {
    /// The file gets the next number, as if a program had created it.
    Sequential,
    /// The file's inode number is a hash of its path, so the numbers of later files stay the same.
    ByPath,
}

impl Storage {
    pub(super) fn import_disk(&mut self) -> Result<()> {
        let root = OpenFile::at(CWD, &self.disk.path)?;
        let identity = Identity { id: InodeId::ROOT, times: Times::all(self.now()) };
        self.identities.insert(root.key(), identity);
        self.add_inode(&root, true)?;
        self.import_children(&root, b"disk")?;
        self.sync_everything();
        Ok(())
    }

    pub(super) fn import_memory(&mut self) -> Result<()> {
        self.import_children(&OpenFile::at(CWD, &self.memory.path)?, b"memory")
    }

    fn import_children(&mut self, directory: &OpenFile, path: &[u8]) -> Result<()> {
        for name in directory.names()? {
            let file = OpenFile::at(&directory.fd, &name[..])?;
            let path = [path, b"/", &name].concat();
            if !self.has_inode_number(file.key()) {
                self.identities.assign_by_path(file.key(), &path);
                self.add_inode(&file, true)?;
            }
            let name = Name { directory: directory.key(), name };
            self.change_names(NameOperation::Create, &[(&name, None, Some(file.key()))]);
            if file.file_type() == FileType::Directory {
                self.import_children(&file, &path)?;
            }
        }
        Ok(())
    }

    /// Records the files that the tracer has written or removed before a node boots again. Makes
    /// these files and their parent directories durable. The paths are relative to the disk.
    pub(crate) fn adopt(
        &mut self,
        paths: &[PathBuf],
        numbering: Numbering,
    ) -> std::result::Result<(), Error> {
        for path in paths {
            self.adopt_path(path, numbering).during(format_args!("read /{}", path.display()))?;
        }
        Ok(())
    }

    fn adopt_path(&mut self, path: &Path, numbering: Numbering) -> Result<()> {
        let mut directory = OpenFile::at(CWD, &self.disk.path)?;
        for component in path.components().filter(|it| *it != Component::CurDir) {
            let name = component.as_os_str().as_bytes().to_vec();
            let name = Name { directory: directory.key(), name };
            let file = match OpenFile::at(&directory.fd, &name.name[..]) {
                Err(Errno::NOENT) => {
                    self.change_names(NameOperation::Remove, &[(&name, None, None)]);
                    self.sync_now(directory.key());
                    return Ok(());
                }
                file => file?,
            };
            if !self.has_inode_number(file.key()) {
                if numbering == Numbering::ByPath {
                    let path = [b"disk/", path.as_os_str().as_bytes()].concat();
                    self.identities.assign_by_path(file.key(), &path);
                }
                self.record_creation(&name, &file)?;
            } else if file.file_type() == FileType::RegularFile {
                self.record_truncation(file.key(), 0);
                self.record_written_range(&file, 0..file.stat.st_size as u64)?;
                self.record_attributes(&file, None, None)?;
                self.sync_now(file.key());
                self.record_close(file.key());
            }
            self.sync_now(directory.key());
            if file.file_type() != FileType::Directory {
                break;
            }
            directory = file;
        }
        Ok(())
    }
}
