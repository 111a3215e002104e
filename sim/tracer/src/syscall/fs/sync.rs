//! `fsync` and related syscalls, which block until the simulator completes the sync.

use super::key_of;
use crate::ipc::{SyncId, Warning};
use crate::node::{File, Interruption, RegularFile, Wait, WaitKey};
use crate::ptrace::Failure;
use crate::storage::{OpenFile, SyncRequest};
use crate::syscall::{Action, Context, Fd, Handled, Progress, fail, ok};
use rustix::io::Errno;
use std::any::Any;

/// The state of a syscall that waits for a sync.
struct Syncing {
    id: SyncId,
    /// The syncs to perform after the current one, in reverse order.
    remaining: Vec<SyncRequest>,
    result: i64,
}

/// Performs the syncs in `requests`, last one first, and then makes the syscall return `result`. A
/// handler that uses this function must first call [`resume`].
pub(super) fn begin(cx: &mut Context<'_>, mut requests: Vec<SyncRequest>, result: i64) -> Handled {
    let Some(request) = requests.pop() else { return ok(result) };
    let id = cx.node.storage.begin_sync(request);
    cx.progress.state = Some(Box::new(Syncing { id, remaining: requests, result }));
    cx.made_progress();
    wait_for(id)
}

/// Continues a syscall that is waiting for a sync. Returns `None` if the syscall has not begun one.
pub(in crate::syscall) fn resume(cx: &mut Context<'_>) -> Option<Handled> {
    let syncing: &mut Syncing = cx.progress.state.as_mut()?.downcast_mut()?;
    Some(match cx.node.storage.take_sync_result(syncing.id) {
        None => wait_for(syncing.id),
        Some(false) => fail(Errno::IO),
        Some(true) => {
            let (remaining, result) = (std::mem::take(&mut syncing.remaining), syncing.result);
            begin(cx, remaining, result)
        }
    })
}

/// Whether the syscall is waiting for a sync.
pub(in crate::syscall) fn is_syncing(progress: &Progress) -> bool {
    progress.state.as_ref().is_some_and(|state| state.is::<Syncing>())
}

fn wait_for(id: SyncId) -> Handled {
    Ok(Action::Block(Wait::new(Interruption::Never).on(WaitKey::Sync(id))))
}

pub(in crate::syscall) fn sync(cx: &mut Context<'_>) -> Handled {
    resume(cx).unwrap_or_else(|| begin(cx, vec![SyncRequest::Everything], 0))
}

pub(in crate::syscall) fn fsync(cx: &mut Context<'_>, fd: Fd) -> Handled {
    sync_file(cx, fd, false)
}

pub(in crate::syscall) fn fdatasync(cx: &mut Context<'_>, fd: Fd) -> Handled {
    sync_file(cx, fd, true)
}

fn sync_file(cx: &mut Context<'_>, fd: Fd, data_only: bool) -> Handled {
    if let Some(handled) = resume(cx) {
        return handled;
    }
    let File::Regular(file) = cx.file(fd)? else { return Ok(Action::PassThrough) };
    if !cx.node.storage.is_disk(file.device) {
        warn_if_in_image(cx, fd, file)?;
        return ok(0);
    }
    begin(cx, vec![SyncRequest::File { key: key_of(file), bytes: 0..u64::MAX, data_only }], 0)
}

/// Warns if a program syncs a file on a container's overlay, which is not on the node's disk.
pub(super) fn warn_if_in_image(
    cx: &mut Context<'_>,
    fd: Fd,
    file: RegularFile,
) -> Result<(), Failure> {
    if !cx.node.storage.is_image(file.device) {
        return Ok(());
    }
    let file = OpenFile::new(cx.copy(fd)?)?;
    // Do not warn about directories, since a server may sync the parent of its volume.
    if file.file_type() != rustix::fs::FileType::RegularFile {
        return Ok(());
    }
    let path = file.path()?;
    // Do not warn about lock files and pid files, which need not survive the server.
    if path.starts_with(b"/run/") || path.ends_with(b".lock") || path.ends_with(b".pid") {
        return Ok(());
    }
    let end = path.iter().rposition(|byte| *byte == b'/').unwrap_or(0).max(1);
    let directory = String::from_utf8_lossy(&path[..end]).into();
    let is_reset = cx.node.storage.image_device == Some(file.stat.st_dev) && !cx.node.may_restart();
    let warning = if is_reset { Warning::SyncOutsideVolume } else { Warning::SyncOutsideDisk };
    cx.node.warn(warning(directory));
    Ok(())
}

pub(in crate::syscall) fn syncfs(cx: &mut Context<'_>, fd: Fd) -> Handled {
    if let Some(handled) = resume(cx) {
        return handled;
    }
    match cx.file(fd)? {
        File::Regular(file) if cx.node.storage.is_disk(file.device) => {
            begin(cx, vec![SyncRequest::Filesystem], 0)
        }
        // Passing `syncfs` through could sync one of the host's file systems.
        _ => ok(0),
    }
}

/// Handles `sync_file_range`, which by itself makes nothing durable, because it flushes neither
/// metadata nor the disk's write cache.
pub(in crate::syscall) fn sync_file_range(
    cx: &mut Context<'_>,
    fd: Fd,
    offset: i64,
    length: i64,
    flags: u32,
) -> Handled {
    const WAIT: u32 = libc::SYNC_FILE_RANGE_WAIT_BEFORE | libc::SYNC_FILE_RANGE_WAIT_AFTER;
    if let Some(handled) = resume(cx) {
        return handled;
    }
    let File::Regular(file) = cx.file(fd)? else { return Ok(Action::PassThrough) };
    let is_valid_range = offset >= 0 && length >= 0 && offset.checked_add(length).is_some();
    if !is_valid_range || flags & !(WAIT | libc::SYNC_FILE_RANGE_WRITE) != 0 {
        return fail(Errno::INVAL);
    }
    if !cx.node.storage.is_disk(file.device) {
        return ok(0);
    }
    if flags & libc::SYNC_FILE_RANGE_WRITE != 0 {
        let end = if length == 0 { u64::MAX } else { (offset + length) as u64 };
        let is_awaited = flags & libc::SYNC_FILE_RANGE_WAIT_AFTER != 0;
        cx.node.storage.record_writeback(key_of(file), offset as u64..end, is_awaited);
    }
    if flags & WAIT == 0 {
        return ok(0);
    }
    begin(cx, vec![SyncRequest::Wait], 0)
}

/// Copies [`Progress::state`] for a snapshot, if it is a `Syncing` with no further syncs queued.
pub(in crate::syscall) fn copy_syncing(state: &dyn Any) -> Option<Box<dyn Any>> {
    let syncing = state.downcast_ref::<Syncing>().filter(|it| it.remaining.is_empty())?;
    Some(Box::new(Syncing { remaining: Vec::new(), ..*syncing }))
}
