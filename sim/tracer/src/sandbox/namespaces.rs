//! Reads and sets namespace-wide state, such as the last assigned pid. Only init can do so.

use super::mounts;
use super::tree::sorted_entries;
use rustix::fs::{Mode, OFlags};
use rustix::mount::{FsMountFlags, FsOpenFlags, MountAttrFlags, fsconfig_create, fsmount, fsopen};
use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// The request codes for init. A positive code sets the namespace's last assigned pid.
pub(super) const FORK: i32 = 0;
pub(super) const DESCRIBE: i32 = -1;
const LAST_ID: &str = "sys/kernel/ns_last_pid";

/// Opens `ns_last_pid` through a cloned mount, so it stays writable after `proc` becomes read-only.
pub(super) fn open_last_id(proc: &Path) -> Option<File> {
    let (mount, flags) = (mounts::clone_tree(proc).ok()?, OFlags::WRONLY | OFlags::CLOEXEC);
    rustix::fs::openat(mount, LAST_ID, flags, Mode::empty()).ok().map(File::from)
}

/// Handles a request in init. Returns the last pid and, for [`DESCRIBE`], a listing of the
/// processes and IPC objects.
pub(super) fn answer(request: i32, last_id: Option<&File>) -> Option<(i32, String)> {
    if request != DESCRIBE {
        last_id?.write_all_at(request.to_string().as_bytes(), 0).ok()?;
        return Some((request, String::new()));
    }
    let read = |name: &str| fs::read_to_string(format!("/proc/{name}")).unwrap_or_default();
    let mut text = ["sysvipc/shm", "sysvipc/sem", "sysvipc/msg"].map(read).concat();
    let queues = fsopen("mqueue", FsOpenFlags::FSOPEN_CLOEXEC).and_then(|context| {
        fsconfig_create(&context)?;
        fsmount(context, FsMountFlags::FSMOUNT_CLOEXEC, MountAttrFlags::empty())
    });
    let queue_directory = queues.iter().map(|mount| format!("/proc/1/fd/{}", mount.as_raw_fd()));
    for directory in queue_directory.chain(["/proc".to_string()]) {
        for (name, _) in sorted_entries(directory.as_ref()) {
            text += &(name.to_string_lossy() + "/");
        }
    }
    Some((read(LAST_ID).trim().parse().ok()?, text))
}
