//! Records the changes that programs make to files. Syscall handlers call these methods after the
//! syscall has succeeded.

use super::file::read_data;
use super::{FileKey, OpenFile, Storage};
use crate::disk::{Entry, FilesystemModel, Inode, InodeId, Kind, Metadata, NameOperation, Times};
use rustix::fs::{FileType, OFlags};
use rustix::io::Result;
use std::ops::Range;

/// A directory entry's name, and its directory on one of the node's volumes.
pub(crate) struct Name {
    pub(crate) directory: FileKey,
    pub(crate) name: Vec<u8>,
}

impl Storage {
    pub(crate) fn record_creation(&mut self, name: &Name, file: &OpenFile) -> Result<()> {
        self.identities.get_or_assign(file.key()).times = Times::all(self.now());
        self.add_inode(file, true)?;
        self.change_names(NameOperation::Create, &[(name, None, Some(file.key()))]);
        Ok(())
    }

    /// Records a file created with `O_TMPFILE`. The file enters the disk model only if `linkat`
    /// gives it a name.
    pub(crate) fn record_tmpfile(&mut self, key: FileKey) {
        self.identities.get_or_assign(key).times = Times::all(self.now());
        if self.is_modelled(key.device) {
            let id = self.id(key);
            self.unnamed.insert(id, false);
        }
    }

    pub(crate) fn record_link(&mut self, name: &Name, file: &OpenFile) -> Result<()> {
        let id = self.id(file.key());
        if let Some(is_synced) = self.unnamed.remove(&id) {
            self.add_inode(file, is_synced)?;
            self.watch_if_mapped(id, file)?;
        }
        self.change_names(NameOperation::Link, &[(name, None, Some(file.key()))]);
        Ok(())
    }

    /// Records an `unlink` or `rmdir`. `file` must have been opened before its name was removed.
    pub(crate) fn record_removal(&mut self, name: &Name, file: &OpenFile) {
        self.release_if_last_name(file);
        self.change_names(NameOperation::Remove, &[(name, Some(file.key()), None)]);
    }

    /// Records a rename. `replaced` is the file that had the destination name, opened before the
    /// rename. With `RENAME_EXCHANGE`, that file takes the source name.
    pub(crate) fn record_rename(
        &mut self,
        [from, to]: [&Name; 2],
        moved: FileKey,
        replaced: Option<&OpenFile>,
        is_exchange: bool,
    ) {
        let old = replaced.map(OpenFile::key);
        if old == Some(moved) {
            return;
        }
        if let Some(replaced) = replaced {
            let id = self.id(moved);
            self.scan_mapping(id, 0..u64::MAX);
            if !is_exchange {
                self.release_if_last_name(replaced);
            }
        }
        let left = if is_exchange { old } else { None };
        let names = [(from, Some(moved), left), (to, old, Some(moved))];
        self.change_names(NameOperation::Rename, &names);
    }

    /// Records a change of mode, owner or extended attributes, and sets the given times.
    pub(crate) fn record_attributes(
        &mut self,
        file: &OpenFile,
        accessed: Option<i128>,
        modified: Option<i128>,
    ) -> Result<()> {
        let now = self.now();
        let identity = self.identities.get_or_assign(file.key());
        let times = &mut identity.times;
        times.accessed = accessed.unwrap_or(times.accessed);
        times.modified = modified.unwrap_or(times.modified);
        times.changed = now;
        let (id, times) = (identity.id, identity.times);
        if let Some(model) = self.model_for(file.stat.st_dev) {
            model.log(Metadata::Attributes(id, file.attributes(times)?));
        }
        Ok(())
    }

    pub(crate) fn record_write(&mut self, key: FileKey, offset: u64, bytes: &[u8]) {
        let id = self.touch(key);
        if let Some(model) = self.model_for(key.device) {
            model.write(id, offset, bytes);
        }
    }

    /// Records a write whose data the tracer has not seen, by reading `range` back from the file.
    pub(crate) fn record_written_range(
        &mut self,
        file: &OpenFile,
        range: Range<u64>,
    ) -> Result<()> {
        self.touch(file.key());
        if self.is_modelled(file.stat.st_dev) && !range.is_empty() {
            let mut bytes = vec![0; (range.end - range.start) as usize];
            read_data(&file.reopen(OFlags::RDONLY)?, range.clone(), |offset, data| {
                bytes[(offset - range.start) as usize..][..data.len()].copy_from_slice(data);
            })?;
            self.record_write(file.key(), range.start, &bytes);
        }
        Ok(())
    }

    pub(crate) fn record_resize(&mut self, key: FileKey, size: u64) {
        let id = self.touch(key);
        let is_ext4 = self.settings.model == FilesystemModel::Ext4;
        if let Some(model) = self.model_for(key.device) {
            model.log(Metadata::Resize(id, size));
            if size == 0 && is_ext4 {
                self.truncated.insert(id);
            }
        }
    }

    pub(crate) fn record_hole(&mut self, key: FileKey, range: Range<u64>) {
        let id = self.touch(key);
        if let Some(model) = self.model_for(key.device) {
            model.log(Metadata::Hole(id, range));
        }
    }

    /// Records a `close`. ext4 allocates blocks when a file that was truncated to zero is closed
    /// (`auto_da_alloc`).
    pub(crate) fn record_close(&mut self, key: FileKey) {
        if self.is_disk(key.device)
            && let Some(id) = self.identities.get(key)
            && let Some(model) = &mut self.model
            && self.truncated.remove(&id)
        {
            model.log(Metadata::Allocate(id));
        }
    }

    pub(super) fn close_truncated(&mut self) {
        if let Some(model) = &mut self.model {
            while let Some(id) = self.truncated.pop_first() {
                model.log(Metadata::Allocate(id));
            }
        }
    }

    /// Adds a file and its current contents to the disk model. The contents are durable if
    /// `is_synced` is set.
    pub(super) fn add_inode(&mut self, file: &OpenFile, is_synced: bool) -> Result<()> {
        self.has_fifos |= file.file_type() == FileType::Fifo;
        let identity = *self.identities.get_or_assign(file.key());
        let Some(model) = self.model_for(file.stat.st_dev) else { return Ok(()) };
        let Some(kind) = file.kind()? else { return Ok(()) };
        let size = if kind == Kind::File { file.stat.st_size as u64 } else { 0 };
        let mut inode = Inode::new(kind, file.attributes(identity.times)?);
        if size == 0 {
            model.create(identity.id, inode);
            return Ok(());
        }
        let fd = file.reopen(OFlags::RDONLY)?;
        if is_synced {
            inode.size = size;
            read_data(&fd, 0..size, |offset, data| inode.load(offset, data))?;
            model.create(identity.id, inode);
        } else {
            model.create(identity.id, inode);
            read_data(&fd, 0..size, |offset, data| model.write(identity.id, offset, data))?;
            model.log(Metadata::Resize(identity.id, size));
        }
        Ok(())
    }

    /// Records an atomic change to directory entries. Each element of `names` is an entry, the file
    /// that it named before, and the file that it names now.
    pub(super) fn change_names(
        &mut self,
        operation: NameOperation,
        names: &[(&Name, Option<FileKey>, Option<FileKey>)],
    ) {
        let mut entries = Vec::new();
        for &(name, old, new) in names {
            let directory = self.touch(name.directory);
            let [old, new] = [old, new].map(|key| key.map(|key| self.mark_changed(key)));
            entries.push(Entry { directory, name: name.name.clone(), old, new });
        }
        if let Some(model) = self.model_for(names[0].0.directory.device) {
            model.log(Metadata::Names(operation, entries));
        }
    }

    fn mark_changed(&mut self, key: FileKey) -> InodeId {
        let now = self.now();
        let identity = self.identities.get_or_assign(key);
        identity.times.changed = now;
        identity.id
    }
}
