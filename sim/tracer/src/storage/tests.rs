//! Tests of storage on a temporary directory, which stands in for the disk.

use super::*;
use rustix::fs::CWD;
use std::fs;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt, symlink};

struct Fixture {
    root: PathBuf,
    storage: Storage,
}

impl Fixture {
    fn new(test: &str) -> Fixture {
        let root = std::env::temp_dir().join(format!("squall-{test}-{}", std::process::id()));
        fs::create_dir_all(root.join("srv")).unwrap();
        fs::write(root.join("srv/a"), "old!").unwrap();
        fs::set_permissions(root.join("srv/a"), fs::Permissions::from_mode(0o640)).unwrap();
        fs::hard_link(root.join("srv/a"), root.join("srv/hard")).unwrap();
        symlink("a", root.join("srv/soft")).unwrap();
        let settings = DiskSettings { can_lose_power: true, ..DiskSettings::default() };
        // The tmpfs for `/run` must be on a different device than the disk. `/proc` can stand in
        // for it, because these tests never write there.
        let storage = Storage::new(&root, Path::new("/proc/sys/fs/inotify"), settings, at(0));
        Fixture { root, storage: storage.unwrap() }
    }

    fn open(&self, path: &str) -> OpenFile {
        OpenFile::at(CWD, self.root.join(path)).unwrap()
    }

    fn overwrite(&self, path: &str, bytes: &[u8]) {
        let file = fs::File::options().write(true).open(self.root.join(path)).unwrap();
        file.write_all_at(bytes, 0).unwrap();
    }

    fn read(&self, path: &str) -> String {
        fs::read_to_string(self.root.join(path)).unwrap()
    }

    fn begin_fsync(&mut self, path: &str) -> crate::ipc::SyncId {
        let key = self.open(path).key();
        self.storage.begin_sync(SyncRequest::File { key, bytes: 0..u64::MAX, data_only: false })
    }
}

impl Drop for Fixture {
    fn drop(&mut self) {
        fs::remove_dir_all(&self.root).unwrap();
    }
}

fn at(time: u64) -> Clock {
    Clock { monotonic: time, wall: time }
}

#[test]
fn power_loss_restores_links_mode_inode_number_and_times() {
    let mut fixture = Fixture::new("restore");
    let key = fixture.open("srv/a").key();
    let number = fixture.storage.virtual_inode(key.device, key.inode);
    fixture.storage.advance(at(7));
    fixture.overwrite("srv/a", b"data");
    fixture.storage.record_write(key, 0, b"data");
    assert_eq!(fixture.storage.virtual_times(key, 99).modified, 7);

    assert_eq!(
        fixture.storage.lose_power(Survival::None, 0).unwrap().summary(),
        ["write to /srv/a"]
    );
    assert_eq!(fixture.read("srv/soft"), "old!");
    let metadata = fs::metadata(fixture.root.join("srv/hard")).unwrap();
    assert_eq!((metadata.nlink(), metadata.mode() & 0o777), (2, 0o640));
    assert_eq!(fixture.storage.virtual_inode(metadata.dev(), metadata.ino()), number);
    assert_eq!(fixture.storage.virtual_times(fixture.open("srv/a").key(), 99).modified, 0);
}

#[test]
fn sync_finds_stores_to_mapped_file() {
    let mut fixture = Fixture::new("mapped");
    fixture.storage.record_writable_mapping(&fixture.open("srv/a")).unwrap();
    fixture.overwrite("srv/a", b"data");
    let sync = fixture.begin_fsync("srv/a");
    fixture.overwrite("srv/a", b"late");
    fixture.storage.complete_sync(sync, true);
    assert_eq!(
        fixture.storage.lose_power(Survival::None, 0).unwrap().summary(),
        ["write to /srv/a"]
    );
    assert_eq!(fixture.read("srv/a"), "data");
}

#[test]
fn failed_sync_fails_concurrent_syncs_of_same_file_only() {
    let mut fixture = Fixture::new("concurrent");
    let syncs = ["srv/a", "srv/hard", "srv"].map(|path| fixture.begin_fsync(path));
    assert_eq!(fixture.storage.take_started_syncs(), syncs);
    for (sync, ok) in syncs.into_iter().zip([false, true, true]) {
        fixture.storage.complete_sync(sync, ok);
    }
    let results = syncs.map(|sync| fixture.storage.take_sync_result(sync));
    assert_eq!(results, [Some(false), Some(false), Some(true)]);
}

#[test]
fn adopted_files_survive_power_loss() {
    let mut fixture = Fixture::new("adopt");
    fs::create_dir(fixture.root.join("srv/new")).unwrap();
    fs::write(fixture.root.join("srv/new/b"), "added").unwrap();
    fs::write(fixture.root.join("srv/a"), "ok").unwrap();
    fs::remove_file(fixture.root.join("srv/soft")).unwrap();
    let paths = ["srv/new/b", "srv/a", "srv/soft"].map(PathBuf::from);
    fixture.storage.adopt(&paths, Numbering::Sequential).unwrap();
    assert!(fixture.storage.lose_power(Survival::None, 0).unwrap().summary().is_empty());
    assert_eq!([fixture.read("srv/new/b"), fixture.read("srv/a")], ["added", "ok"]);
    assert!(!fixture.root.join("srv/soft").exists());
}

#[test]
fn synced_extended_attribute_survives_power_loss() {
    let mut fixture = Fixture::new("xattr");
    let path = fixture.root.join("srv/a");
    // Before Linux 6.6, tmpfs has no `user.*` extended attributes, and `getxattr` then fails in the
    // same way as `setxattr`.
    let set = rustix::fs::setxattr(&path, "user.a", &[7; 300], rustix::fs::XattrFlags::empty());
    fixture.storage.record_attributes(&fixture.open("srv/a"), None, None).unwrap();
    let sync = fixture.begin_fsync("srv/a");
    fixture.storage.complete_sync(sync, true);
    fixture.storage.lose_power(Survival::None, 0).unwrap();
    let mut value = [0; 300];
    let read = rustix::fs::getxattr(&path, "user.a", &mut value[..]);
    assert_eq!(read.map(|_| value), set.map(|()| [7; 300]));
}
