//! Connects a node's real files to the disk model: reports their changes to the model, and rebuilds
//! the files from the model after a power loss.
//!
//! The files are on two tmpfs volumes. This module keeps virtual inode numbers and timestamps for
//! them, because those of tmpfs depend on the host.

mod aio;
mod changes;
mod copy;
mod damage;
mod file;
mod identity;
mod import;
mod mappings;
mod rebuild;
mod reservations;
mod survey;
mod syncs;
#[cfg(test)]
mod tests;

pub(crate) use aio::{AioContext, AioContextId, AioEvent};
pub(crate) use changes::Name;
pub(crate) use copy::{TreeCopy, copy_unnamed_file, match_overlay_files};
pub(crate) use file::{FileKey, OpenFile};
pub(crate) use identity::FileTable;
pub(crate) use import::Numbering;
pub(crate) use reservations::BLOCK_SIZE;
pub(crate) use syncs::SyncRequest;

use crate::disk::{Disk, InodeId, Losses, Survival};
use crate::error::{During, Error};
use crate::ipc::{Clock, DiskSettings};
use aio::Aio;
use identity::Identities;
use mappings::Mappings;
use reservations::Reservations;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use syncs::Syncs;

/// A tmpfs in the tracer's mount namespace.
struct Volume {
    path: PathBuf,
    device: u64,
}

impl Volume {
    fn new(path: &Path) -> Result<Volume, Error> {
        let stat = rustix::fs::stat(path).during(format_args!("stat {}", path.display()))?;
        Ok(Volume { path: path.to_owned(), device: stat.st_dev })
    }
}

/// The storage of one node, which persists across kills and boots.
pub(crate) struct Storage {
    disk: Volume,
    memory: Volume,
    /// The device of the root file system, if the node has an image.
    pub(crate) image_device: Option<u64>,
    /// The devices of a container's bind mounts and named volumes.
    mount_devices: Vec<u64>,
    settings: DiskSettings,
    clock: Clock,
    /// Nanoseconds since the storage was created.
    elapsed: u64,
    /// The model of what is durable, or `None` if the node can neither lose power nor restore a
    /// backup.
    model: Option<Disk>,
    identities: Identities,
    syncs: Syncs,
    pub(crate) aio: Aio,
    has_fifos: bool,
    mappings: Mappings,
    reservations: Reservations,
    /// The files for which the last `close` of an open file description must be recorded. These are
    /// files truncated to zero, and unnamed files that are mapped or come from `O_TMPFILE`.
    awaiting_close: BTreeMap<FileKey, InodeId>,
    /// The files in `awaiting_close` that were truncated by path, and have not changed since.
    unopened: BTreeSet<InodeId>,
}

impl Storage {
    /// Creates the storage for two existing volumes. All files that are already on `disk` count as
    /// durable.
    pub(crate) fn new(
        disk: &Path,
        memory: &Path,
        settings: DiskSettings,
        clock: Clock,
    ) -> Result<Storage, Error> {
        let mut model = (settings.can_lose_power || settings.has_backups)
            .then(|| Disk::new(settings.model, settings.writeback, settings.has_backups));
        if let Some(model) = &mut model {
            model.advance(0, clock.wall.into());
        }
        let mut storage = Storage {
            disk: Volume::new(disk)?,
            memory: Volume::new(memory)?,
            image_device: None,
            mount_devices: Vec::new(),
            settings,
            clock,
            elapsed: 0,
            model,
            identities: Identities::new(clock.wall.into()),
            syncs: Syncs::default(),
            aio: Aio::default(),
            has_fifos: false,
            mappings: Mappings::new(clock.wall),
            reservations: Reservations::new(),
            awaiting_close: BTreeMap::new(),
            unopened: BTreeSet::new(),
        };
        storage.import_disk().during("read the node's disk")?;
        storage.import_memory().during("read the node's /run")?;
        Ok(storage)
    }

    /// Advances the storage's clocks, and writes back the dirty data that has become due.
    pub(crate) fn advance(&mut self, clock: Clock) {
        self.elapsed += clock.monotonic.saturating_sub(self.clock.monotonic);
        self.clock = clock;
        self.write_back_mappings();
        if let Some(model) = &mut self.model {
            model.advance(self.elapsed, clock.wall.into());
        }
    }

    /// Discards the state that belonged to the node's killed processes, such as mappings and syncs
    /// in flight.
    pub(crate) fn on_kill(&mut self) {
        self.release_mappings();
        self.close_all();
        self.syncs.clear();
        self.aio.contexts.clear();
        let volumes = [self.disk.device, self.memory.device];
        let kept = [&volumes, self.image_device.as_slice(), &self.mount_devices].concat();
        self.identities.forget_devices(&|device| !kept.contains(&device));
        self.reservations.retain(|key, it| it.file.is_some() && volumes.contains(&key.device));
    }

    /// Discards the state of a container's root file system, which no later boot uses.
    pub(crate) fn forget_image(&mut self) {
        if let Some(image) = self.image_device.take() {
            self.identities.forget_devices(&|device| device == image);
        }
    }

    /// Rebuilds the disk in its state after a power loss.
    pub(crate) fn lose_power(&mut self, survival: Survival, seed: u64) -> Result<Losses, Error> {
        let losses = self.stop_for_rebuild()?.lose_power(survival, seed);
        self.rebuild()?;
        Ok(losses)
    }

    /// Rebuilds the disk in its state after the power loss that `choices` select.
    pub(crate) fn lose_power_as(&mut self, choices: &[u64]) -> Result<Losses, Error> {
        let losses = self.stop_for_rebuild()?.lose_power_as(choices);
        self.rebuild()?;
        Ok(losses)
    }

    /// Rebuilds the disk from what was durable `age` nanoseconds ago.
    pub(crate) fn restore_backup(&mut self, age: u64) -> Result<(), Error> {
        if !self.settings.has_backups {
            return Err("the settings have no backups").during("restore a backup");
        }
        self.stop_for_rebuild()?.restore_backup(age);
        self.rebuild()
    }

    fn stop_for_rebuild(&mut self) -> Result<&mut Disk, Error> {
        self.on_kill();
        self.model.as_mut().ok_or("the settings exclude power loss").during("rebuild the disk")
    }

    /// Whether a host device is one of the node's two volumes, or an overlay of its container.
    pub(crate) fn is_node_volume(&self, device: u64) -> bool {
        self.is_disk(device) || device == self.memory.device || self.is_image(device)
    }

    /// Whether a host device is an overlay on the image cache: a container's root or another mount.
    pub(crate) fn is_image(&self, device: u64) -> bool {
        self.image_device == Some(device) || self.mount_devices.contains(&device)
    }

    pub(crate) fn is_disk(&self, device: u64) -> bool {
        device == self.disk.device
    }

    /// Whether the node may have a FIFO, which can make `open` block.
    pub(crate) fn has_fifos(&self) -> bool {
        self.has_fifos || !self.shared_devices().is_empty()
    }

    pub(crate) fn can_fill(&self) -> bool {
        self.settings.can_fill
    }

    /// Returns true if the data written to a file must be recorded. The disk model needs that data,
    /// and so does the scan of a mapped file, to distinguish writes from stores.
    pub(crate) fn tracks_contents(&self, key: FileKey) -> bool {
        self.is_disk(key.device) && (self.model.is_some() || self.may_be_mapped(key))
    }

    fn model_for(&mut self, device: u64) -> Option<&mut Disk> {
        if self.is_disk(device) { self.model.as_mut() } else { None }
    }

    pub(crate) fn now(&self) -> i128 {
        self.clock.wall.into()
    }
}
