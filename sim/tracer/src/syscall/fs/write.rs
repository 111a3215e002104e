//! Syscalls that change the contents or the size of a regular file.

use super::resolve::Target;
use super::{direct, key_of, or_end_run, sync};
use crate::node::{Access, File, RegularFile};
use crate::ptrace::{Buffers, Failure, Ptr};
use crate::storage::{OpenFile, SyncRequest};
use crate::syscall::{Action, Context, Fd, Handled, PathPtr, fail, ok};
use rustix::fs::{FileType, OFlags, fstat, tell};
use rustix::io::Errno;
use std::ops::Range;

const RWF_NOAPPEND: i32 = 0x20;

pub(super) fn is_writable(file: RegularFile) -> bool {
    file.flags.intersects(OFlags::WRONLY | OFlags::RDWR)
}

/// Returns `Some(true)` if a write must sync only its data (`O_DSYNC`), `Some(false)` if it must
/// also sync metadata (`O_SYNC`), and `None` if it need not sync.
fn sync_mode(cx: &Context<'_>, file: RegularFile, rwf_flags: i32) -> Option<bool> {
    // The libc constants are used because rustix gives `OFlags::DSYNC` the value of `O_SYNC`.
    let has = |bits: i32| file.flags.bits() as i32 & bits == bits;
    if !cx.node.storage.is_disk(file.device) {
        None
    } else if has(libc::O_SYNC) || rwf_flags & libc::RWF_SYNC != 0 {
        Some(false)
    } else {
        (has(libc::O_DSYNC) || rwf_flags & libc::RWF_DSYNC != 0).then_some(true)
    }
}

fn sync_after_write(
    cx: &Context<'_>,
    file: RegularFile,
    bytes: Range<u64>,
    rwf_flags: i32,
) -> Option<SyncRequest> {
    let data_only = sync_mode(cx, file, rwf_flags)?;
    Some(SyncRequest::File { key: key_of(file), bytes, data_only })
}

/// The arguments of a write to a regular file.
pub(super) struct FileWrite<'a> {
    pub(super) fd: Fd,
    pub(super) file: RegularFile,
    pub(super) buffers: &'a Buffers,
    /// The position to write at, or `None` for the current file offset.
    pub(super) offset: Option<u64>,
    pub(super) rwf_flags: i32,
}

impl FileWrite<'_> {
    fn appends(&self) -> bool {
        self.rwf_flags & libc::RWF_APPEND != 0
            || (self.file.flags.contains(OFlags::APPEND) && self.rwf_flags & RWF_NOAPPEND == 0)
    }

    /// Fails with `EINVAL` if the write is direct and misaligned.
    pub(super) fn check_alignment(&self, cx: &Context<'_>) -> Result<(), Failure> {
        if !direct::is_direct(cx, self.file) || self.buffers.len() == 0 {
            return Ok(());
        }
        let offset = match self.offset {
            _ if self.appends() => fstat(cx.copy(self.fd)?)?.st_size as u64,
            Some(offset) => offset,
            None => tell(cx.copy(self.fd)?)?,
        };
        direct::check_alignment(self.buffers, offset)
    }

    /// Records that `count` bytes have been written. Returns the sync that `O_SYNC` or `O_DSYNC`
    /// requires, if any.
    pub(super) fn record(
        &self,
        cx: &mut Context<'_>,
        count: u64,
    ) -> Result<Option<SyncRequest>, Failure> {
        let FileWrite { fd, file, buffers, offset, rwf_flags } = *self;
        if count == 0 || !cx.node.storage.is_node_volume(file.device) {
            return Ok(None);
        }
        if !cx.node.storage.tracks_contents(key_of(file)) {
            cx.node.storage.touch(key_of(file));
            return Ok(sync_after_write(cx, file, 0..u64::MAX, rwf_flags));
        }
        let end = match offset {
            None => or_end_run(tell(cx.copy(fd)?))?,
            Some(_) if self.appends() => or_end_run(fstat(cx.copy(fd)?))?.st_size as u64,
            Some(offset) => offset + count,
        };
        let bytes = cx.tracee.gather(buffers, 0, count as usize)?;
        cx.node.storage.record_write(key_of(file), end - count, &bytes);
        if direct::is_direct(cx, file) {
            cx.node.storage.record_writeback(key_of(file), end - count..end, true);
        }
        Ok(sync_after_write(cx, file, end - count..end, rwf_flags))
    }
}

/// Handles `write` and its variants on a regular file.
pub(in crate::syscall) fn write_file(
    cx: &mut Context<'_>,
    fd: Fd,
    file: RegularFile,
    buffers: &Buffers,
    offset: Option<u64>,
    rwf_flags: i32,
) -> Handled {
    if let Some(handled) = sync::resume(cx) {
        return handled;
    }
    cx.made_progress();
    if !cx.node.storage.is_node_volume(file.device) || !is_writable(file) || buffers.len() == 0 {
        return Ok(Action::PassThrough);
    }
    let write = FileWrite { fd, file, buffers, offset, rwf_flags };
    write.check_alignment(cx)?;
    // `O_SYNC` includes the bit of `O_DSYNC`.
    if file.flags.bits() as i32 & libc::O_DSYNC != 0
        || rwf_flags & (libc::RWF_SYNC | libc::RWF_DSYNC) != 0
    {
        sync::warn_if_in_image(cx, fd, file)?;
    }
    cx.node.inject_io_error(cx.pid, fd, Access::Write)?;
    // Injecting a delay needs a ptrace-stop after the write, so every write stops if delays are on.
    // If only writes to tracked files stopped, `inspect` and pinned plans could change the run,
    // because they can change which files are tracked.
    let needs_result = cx.node.storage.tracks_contents(key_of(file)) || cx.node.injects_delays();
    if !needs_result && sync_mode(cx, file, rwf_flags).is_none() {
        // Updating the times before the write avoids a second ptrace-stop. Linux also updates them
        // if the write then fails with `ENOSPC`.
        cx.node.storage.touch(key_of(file));
        return Ok(Action::PassThrough);
    }
    let count = cx.execute_original()?;
    let request = write.record(cx, count as u64)?;
    sync::begin(cx, request.into_iter().collect(), count)
}

/// Handles a `sendfile`, `splice` or `copy_file_range` into the regular file `fd`. The source must
/// be ready, so that the syscall cannot block.
pub(in crate::syscall) fn copy_into(
    cx: &mut Context<'_>,
    fd: Fd,
    file: RegularFile,
    offset: Ptr<i64>,
) -> Handled {
    if let Some(handled) = sync::resume(cx) {
        return handled;
    }
    if cx.node.sdk_files.contains(key_of(file)) {
        // The tracer captures the output file of the Antithesis SDKs only in `write`. Fail with
        // `EINVAL`, which makes programs fall back to `write`.
        return fail(Errno::INVAL);
    }
    let count = cx.execute_original()?;
    if count == 0 || !cx.node.storage.is_node_volume(file.device) {
        return ok(count);
    }
    cx.made_progress();
    let copy = or_end_run(OpenFile::new(cx.copy(fd)?))?;
    let end = match cx.tracee.read_optional(offset)? {
        Some(offset) => offset as u64,
        None => or_end_run(tell(&copy.fd))?,
    };
    let bytes = end - count as u64..end;
    or_end_run(cx.node.storage.record_written_range(&copy, bytes.clone()))?;
    if direct::is_direct(cx, file) {
        cx.node.storage.record_writeback(key_of(file), bytes.clone(), true);
    }
    let request = sync_after_write(cx, file, bytes, 0);
    sync::begin(cx, request.into_iter().collect(), count)
}

pub(in crate::syscall) fn truncate(cx: &mut Context<'_>, path: PathPtr, length: i64) -> Handled {
    let action = resize(cx, Target::path(path), length)?;
    if length == 0 {
        let key = Target::path(path).open(cx)?.key();
        cx.node.storage.mark_unopened(key);
    }
    Ok(action)
}

pub(in crate::syscall) fn ftruncate(cx: &mut Context<'_>, fd: Fd, length: i64) -> Handled {
    resize(cx, Target::descriptor(fd), length)
}

fn resize(cx: &mut Context<'_>, target: Target, length: i64) -> Handled {
    let file = target.open(cx);
    cx.execute_original()?;
    let (file, storage) = (file?, &mut cx.node.storage);
    if !storage.is_node_volume(file.stat.st_dev) {
        return ok(0);
    }
    storage.pin(&file);
    if length > file.stat.st_size {
        storage.record_extension(file.key(), length as u64, 0..0);
    } else {
        storage.record_truncation(file.key(), length as u64);
    }
    ok(0)
}

pub(in crate::syscall) fn fallocate(
    cx: &mut Context<'_>,
    fd: Fd,
    mode: i32,
    offset: i64,
    length: i64,
) -> Handled {
    const PUNCH: i32 = libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_KEEP_SIZE;
    let File::Regular(file) = cx.file(fd)? else { return Ok(Action::PassThrough) };
    let copy = OpenFile::new(cx.copy(fd)?)?;
    let keep_size = mode & libc::FALLOC_FL_KEEP_SIZE;
    let zeroes = mode == PUNCH || mode == libc::FALLOC_FL_ZERO_RANGE | keep_size;
    let is_valid = (zeroes || mode == keep_size)
        && is_writable(file)
        && copy.file_type() == FileType::RegularFile
        && offset >= 0
        && length > 0
        && offset.checked_add(length).is_some();
    if !is_valid || !cx.node.storage.is_node_volume(file.device) {
        return Ok(Action::PassThrough);
    }
    let bytes = offset as u64..(offset + length) as u64;
    if mode != PUNCH && length as u64 > cx.node.boot.limits.disk {
        return fail(Errno::NOSPC);
    }
    // tmpfs lacks `FALLOC_FL_ZERO_RANGE`, which ext4 has, so a hole is punched instead.
    if zeroes {
        cx.execute(cx.call.with(1, PUNCH as u64))?;
        cx.node.storage.record_hole(key_of(file), bytes.clone());
    }
    if mode == PUNCH {
        return ok(0);
    }
    let size = if keep_size == 0 { bytes.end } else { 0 };
    if cx.node.storage.can_fill() {
        cx.execute(cx.call.with(1, keep_size as u64))?;
    } else {
        cx.node.storage.reserve(&copy, &bytes)?;
        if size > copy.stat.st_size as u64 {
            cx.tracee.execute(libc::SYS_ftruncate, &[fd.0 as u64, size])?;
        }
    }
    cx.node.storage.record_extension(key_of(file), size, bytes);
    ok(0)
}
