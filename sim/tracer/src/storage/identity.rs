//! The inode numbers, device numbers and timestamps that programs see.

use super::{FileKey, OpenFile, Storage};
use crate::disk::{InodeId, Times};
use crate::ipc::Mount;
use crate::snapshot::Keys;
use rustix::fs::{FileType, OFlags, makedev};
use rustix::process::{Resource, getrlimit};
use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::OwnedFd;

/// The first sequential inode number. A file gets the next number when a program creates it or
/// first observes it.
const FIRST_NUMBER: u64 = 1000;
/// The files that a node starts with get this inode number plus a hash of their path. The sum is
/// exactly representable as a `double`.
const FIRST_HASH: u64 = 1 << 40;
/// The minor device numbers that programs see, with major number 0. `MEMORY_MINOR` is for the tmpfs
/// of `/run` and `/dev/shm`. File systems outside the node's volumes are numbered from
/// `FIRST_OTHER_MINOR`.
const MEMORY_MINOR: u32 = 20;
const FIRST_OTHER_MINOR: u32 = 21;
/// The minor device number of the root file system of a node with an image.
const IMAGE_MINOR: u32 = 19;
/// The major device number of a container's mounts, whose minor numbers are their indices.
const MOUNT_MAJOR: u32 = 253;
/// In each table, [`Storage::pin`] holds at most `RLIMIT_NOFILE / PINNED_SHARE` descriptors.
const PINNED_SHARE: u64 = 16;

#[derive(Clone, Copy)]
pub(super) struct Identity {
    pub(super) id: InodeId,
    pub(super) times: Times,
}

#[derive(Clone)]
struct Device {
    number: u64,
    /// Whether the file system keeps its timestamps across host reboots. Such timestamps are the
    /// same whenever the run takes place.
    is_persistent: bool,
}

/// The virtual inode numbers and timestamps of the files on a set of devices.
#[derive(Default)]
pub(crate) struct FileTable {
    files: BTreeMap<FileKey, Identity>,
    /// The next sequential inode number of each device. The counters are separate, so that
    /// observing host files does not affect the numbers of the node's own files.
    next_numbers: BTreeMap<u64, u64>,
    /// Descriptors of the image files that programs may have changed; see [`Storage::pin`].
    pinned: BTreeMap<FileKey, OwnedFd>,
}

#[derive(Default)]
pub(super) struct Identities {
    own: FileTable,
    /// The files on `shared_devices`. The node borrows the run's table while its threads run.
    shared: FileTable,
    shared_devices: Vec<u64>,
    hashes: BTreeSet<u64>,
    devices: BTreeMap<u64, Device>,
    /// The timestamp for files that already existed when the node's storage was created.
    epoch: i128,
}

impl Identities {
    pub(super) fn new(epoch: i128) -> Identities {
        Identities { epoch, ..Identities::default() }
    }

    pub(super) fn copy(&self, keys: &Keys) -> Identities {
        let mut copy = Identities { hashes: self.hashes.clone(), ..Identities::new(self.epoch) };
        let FileTable { files, next_numbers, .. } = &self.own;
        copy.own.files.extend(files.iter().filter_map(|(key, it)| Some((keys.get(*key)?, *it))));
        copy.own.next_numbers.extend(next_numbers.iter().map(|(id, it)| (keys.device(*id), *it)));
        copy.devices.extend(self.devices.iter().map(|(id, it)| (keys.device(*id), it.clone())));
        copy
    }

    /// Forgets the identities of the files on the node's volumes, because rebuilding a volume
    /// changes their host inode numbers.
    pub(super) fn forget_files(&mut self, volumes: [u64; 2]) {
        self.own.files.retain(|key, _| !volumes.contains(&key.device));
        self.hashes.clear();
    }

    /// Forgets unmounted devices, because the host may reuse their numbers at the next boot.
    pub(super) fn forget_devices(&mut self, is_unmounted: &dyn Fn(u64) -> bool) {
        self.own.files.retain(|key, _| !is_unmounted(key.device));
        self.own.next_numbers.retain(|device, _| !is_unmounted(*device));
        self.own.pinned.retain(|key, _| !is_unmounted(key.device));
        self.devices.clear();
    }

    fn table_for(&mut self, device: u64) -> &mut FileTable {
        if self.shared_devices.contains(&device) { &mut self.shared } else { &mut self.own }
    }

    pub(super) fn get(&self, key: FileKey) -> Option<InodeId> {
        self.own.files.get(&key).or_else(|| self.shared.files.get(&key)).map(|it| it.id)
    }

    pub(super) fn get_or_assign(&mut self, key: FileKey) -> &mut Identity {
        let (epoch, table) = (self.epoch, self.table_for(key.device));
        table.files.entry(key).or_insert_with(|| {
            let next = table.next_numbers.entry(key.device).or_insert(FIRST_NUMBER);
            *next += 1;
            Identity { id: InodeId(*next - 1), times: Times::all(epoch) }
        })
    }

    pub(super) fn insert(&mut self, key: FileKey, identity: Identity) {
        self.own.files.insert(key, identity);
    }

    /// Assigns an inode number from a hash of the file's path, so that the number does not depend
    /// on which other files exist.
    pub(super) fn assign_by_path(&mut self, key: FileKey, path: &[u8]) {
        let fnv1a = |hash: u64, &byte: &u8| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
        let mut number = FIRST_HASH + path.iter().fold(0xcbf2_9ce4_8422_2325, fnv1a) % FIRST_HASH;
        while !self.hashes.insert(number) {
            number += 1;
        }
        self.insert(key, Identity { id: InodeId(number), times: Times::all(self.epoch) });
    }
}

impl Storage {
    /// Records the host device numbers of a container's `mounts`, one for each mount.
    pub(crate) fn set_mounts(&mut self, mounts: &[Mount], devices: Vec<u64>) {
        let shared = mounts.iter().zip(&devices).filter(|(mount, _)| mount.shared_name.is_some());
        self.identities.shared_devices = shared.map(|(_, device)| *device).collect();
        self.mount_devices = devices;
    }

    /// Returns the devices that other nodes have mounted too.
    pub(crate) fn shared_devices(&self) -> &[u64] {
        &self.identities.shared_devices
    }

    /// Borrows the run's table of shared files. A second call gives the table back.
    pub(crate) fn swap_shared_files(&mut self, table: &mut FileTable) {
        std::mem::swap(&mut self.identities.shared, table);
    }

    pub(crate) fn virtual_inode(&mut self, device: u64, inode: u64) -> u64 {
        self.id(FileKey { device, inode }).0
    }

    pub(super) fn id(&mut self, key: FileKey) -> InodeId {
        self.identities.get_or_assign(key).id
    }

    /// Holds a changed image file open, so that its host inode number stays the same. Otherwise
    /// overlayfs would renumber the copied-up file once the host evicts it from its caches.
    pub(crate) fn pin(&mut self, file: &OpenFile) {
        let is_from_image = self.is_image(file.stat.st_dev) && file.key().is_from_lower_layer();
        if !is_from_image || file.file_type() == FileType::Directory {
            return;
        }
        let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX) / PINNED_SHARE;
        let pinned = &mut self.identities.table_for(file.stat.st_dev).pinned;
        // Use `O_PATH`: keeping the program's open file description would keep its locks held.
        if (pinned.len() as u64) < limit
            && let Ok(fd) = file.reopen(OFlags::PATH)
        {
            pinned.insert(file.key(), fd);
        }
    }

    /// Whether the file has been given an inode number.
    pub(crate) fn has_inode_number(&self, key: FileKey) -> bool {
        self.identities.get(key).is_some()
    }

    /// Returns the virtual number of a host device. Returns `None` for a device outside the node's
    /// volumes until [`Storage::add_device`] has registered it.
    pub(crate) fn virtual_device(&self, device: u64) -> Option<u64> {
        if self.is_disk(device) {
            Some(makedev(8, 1))
        } else if let Some(index) = self.mount_devices.iter().position(|it| *it == device) {
            Some(makedev(MOUNT_MAJOR, index as u32))
        } else if self.is_image(device) {
            Some(makedev(0, IMAGE_MINOR))
        } else if self.is_node_volume(device) {
            Some(makedev(0, MEMORY_MINOR))
        } else {
            self.identities.devices.get(&device).map(|device| device.number)
        }
    }

    /// Assigns a virtual device number to a host device that is not one of the node's volumes.
    pub(crate) fn add_device(&mut self, device: u64, is_persistent: bool) -> u64 {
        let devices = &mut self.identities.devices;
        let number = makedev(0, FIRST_OTHER_MINOR + devices.len() as u32);
        devices.entry(device).or_insert(Device { number, is_persistent }).number
    }

    /// Returns the timestamps that programs see for a file. Files on the host's persistent file
    /// systems keep their modification time, since caches such as `.pyc` files depend on it.
    pub(crate) fn virtual_times(&mut self, key: FileKey, host_modified: i128) -> Times {
        if self.identities.devices.get(&key.device).is_some_and(|device| device.is_persistent) {
            return Times::all(host_modified);
        }
        // A whole-second time was set when the image was unpacked. The file is therefore unchanged,
        // and keeps that time.
        if self.is_image(key.device) && host_modified % 1_000_000_000 == 0 {
            return Times::all(host_modified);
        }
        self.scan_if_stale(key);
        self.identities.get_or_assign(key).times
    }

    /// Sets a file's modification and change times to the current virtual time.
    pub(crate) fn touch(&mut self, key: FileKey) -> InodeId {
        let now = self.now();
        let identity = self.identities.get_or_assign(key);
        identity.times.modified = now;
        identity.times.changed = now;
        self.unopened.remove(&identity.id);
        identity.id
    }
}
