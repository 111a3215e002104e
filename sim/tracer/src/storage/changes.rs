//! Records the changes that programs make to files. Syscall handlers call these methods after the
//! syscall has succeeded.

use super::file::read_data;
use super::{FileKey, OpenFile, Storage};
use crate::disk::{Entry, Inode, InodeId, Kind, Metadata, NameOperation, Times};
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

    /// Records a file created with `O_TMPFILE`.
    pub(crate) fn record_tmpfile(&mut self, file: &OpenFile) -> Result<()> {
        self.identities.get_or_assign(file.key()).times = Times::all(self.now());
        self.add_inode(file, true)?;
        let id = self.id(file.key());
        if let Some(model) = self.model_for(file.stat.st_dev) {
            model.keep_unnamed(id);
            self.awaiting_close.insert(file.key(), id);
        }
        Ok(())
    }

    pub(crate) fn record_link(&mut self, name: &Name, file: &OpenFile) -> Result<()> {
        let id = self.id(file.key());
        // The model frees an unnamed file if its only descriptor is in transit on a socket. In that
        // case, add the file again.
        if self.model_for(file.stat.st_dev).is_some_and(|model| model.image().get(id).is_none()) {
            self.add_inode(file, false)?;
        }
        self.pin(file);
        self.track_reservation(file)?;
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
        self.pin(file);
        self.scan_if_stale(file.key());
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
        self.mappings.record_write(id, offset, bytes);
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
        if self.tracks_contents(file.key()) && !range.is_empty() {
            let mut bytes = vec![0; (range.end - range.start) as usize];
            read_data(&file.reopen(OFlags::RDONLY)?, range.clone(), |offset, data| {
                bytes[(offset - range.start) as usize..][..data.len()].copy_from_slice(data);
            })?;
            self.record_write(file.key(), range.start, &bytes);
        }
        Ok(())
    }

    /// Records a truncation to at most the file's previous size.
    pub(crate) fn record_truncation(&mut self, key: FileKey, size: u64) {
        let id = self.touch(key);
        self.free_reserved(key, &(size..u64::MAX));
        self.mappings.record_zeroing(id, &(size..u64::MAX));
        if let Some(model) = self.model_for(key.device) {
            model.truncate(id, size);
            if size == 0 {
                self.awaiting_close.insert(key, id);
            }
        }
    }

    /// Records that a file has grown to at least `size` bytes, and that `reserved` is preallocated.
    pub(crate) fn record_extension(&mut self, key: FileKey, size: u64, reserved: Range<u64>) {
        let id = self.touch(key);
        if let Some(model) = self.model_for(key.device) {
            model.extend(id, size, reserved);
        }
    }

    pub(crate) fn record_hole(&mut self, key: FileKey, bytes: Range<u64>) {
        let id = self.touch(key);
        self.free_reserved(key, &bytes);
        self.mappings.record_zeroing(id, &bytes);
        if let Some(model) = self.model_for(key.device) {
            model.punch_hole(id, bytes);
        }
    }

    /// Records writeback that is not a sync, as by `sync_file_range` or `O_DIRECT`.
    pub(crate) fn record_writeback(&mut self, key: FileKey, bytes: Range<u64>, is_awaited: bool) {
        let id = self.id(key);
        self.clean_mapping(id, bytes.clone());
        if let Some(model) = self.model_for(key.device) {
            model.start_writeback(id, bytes, is_awaited);
        }
    }

    pub(crate) fn awaits_any_close(&self) -> bool {
        !self.awaiting_close.is_empty()
    }

    /// Whether the last `close` of one of a file's open file descriptions must be recorded.
    pub(crate) fn awaits_close(&self, key: FileKey) -> bool {
        self.awaiting_close.contains_key(&key)
    }

    /// Records that a file has just been truncated without being opened.
    pub(crate) fn mark_unopened(&mut self, key: FileKey) {
        self.unopened.extend(self.awaiting_close.get(&key));
    }

    /// Returns the files in `awaiting_close`, except those that were only truncated by path.
    pub(crate) fn opened_files_awaiting_close(&self) -> Vec<FileKey> {
        // The host's inode numbers must not decide the order.
        let files = self.awaiting_close.iter().filter(|(_, id)| !self.unopened.contains(id));
        let mut files: Vec<_> = files.map(|(key, id)| (*id, *key)).collect();
        files.sort();
        files.into_iter().map(|(_, key)| key).collect()
    }

    pub(crate) fn record_close(&mut self, key: FileKey) {
        let Some(id) = self.awaiting_close.remove(&key) else { return };
        self.scan_mapping(id, 0..u64::MAX);
        if let Some(model) = &mut self.model {
            model.close(id);
        }
        self.release_if_unnamed(id);
    }

    pub(super) fn close_all(&mut self) {
        // The host's inode numbers must not decide the order.
        let mut ids: Vec<_> = std::mem::take(&mut self.awaiting_close).into_values().collect();
        ids.sort();
        if let Some(model) = &mut self.model {
            ids.into_iter().for_each(|id| model.close(id));
        }
    }

    /// If a file's last name is being removed, closes the descriptor that the file's reservation
    /// holds, so that the space can be freed. A mapped file stays tracked until it is closed,
    /// because a power loss can undo the removal.
    fn release_if_last_name(&mut self, file: &OpenFile) {
        let key = file.key();
        if file.stat.st_nlink <= 1 {
            self.reservations.entry(key).and_modify(|it| it.file = None);
            if self.may_be_mapped(key) {
                let id = self.id(key);
                self.awaiting_close.insert(key, id);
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
            model.extend(identity.id, size, 0..0);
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
