//! `O_DIRECT`, which tmpfs accepts from Linux 6.6 on but does not enforce.

use crate::ipc::Warning;
use crate::node::{File, RegularFile};
use crate::ptrace::{Buffers, Failure, Ptr};
use crate::storage::OpenFile;
use crate::syscall::{Context, Fd, fail};
use rustix::fs::{OFlags, SeekFrom, fcntl_getfl, fcntl_setfl, fstat, seek, tell};
use rustix::io::{Errno, ioctl_fionread};

/// The alignment that direct I/O needs for offsets, lengths and addresses: the disk's sector size.
pub(super) const ALIGNMENT: u64 = 512;

/// The size of the pieces in which Linux copies between files: the capacity of a pipe.
const COPY_CHUNK: u64 = 1 << 16;

/// Sets `O_DIRECT` on a file of the node's disk that was opened without it.
pub(super) fn enable(cx: &mut Context<'_>, file: &OpenFile) -> Result<(), Failure> {
    if fcntl_setfl(&file.fd, fcntl_getfl(&file.fd)? | OFlags::DIRECT).is_err() {
        cx.node.warn(Warning::Refused("O_DIRECT on a host before Linux 6.6".to_string()));
    }
    Ok(())
}

pub(super) fn is_direct(cx: &Context<'_>, file: RegularFile) -> bool {
    file.flags.contains(OFlags::DIRECT) && cx.node.storage.is_disk(file.device)
}

/// Fails with `EINVAL` unless a direct transfer at `offset` is aligned.
pub(super) fn check_alignment(buffers: &Buffers, offset: u64) -> Result<(), Failure> {
    if offset.is_multiple_of(ALIGNMENT) && buffers.is_aligned(ALIGNMENT) {
        Ok(())
    } else {
        fail(Errno::INVAL)
    }
}

/// Fails with `EINVAL` if a read is direct and misaligned. As on ext4, a read that reaches no block
/// is exempt. `offset` is `None` for the current file offset.
pub(in crate::syscall) fn check_read(
    cx: &Context<'_>,
    fd: Fd,
    file: RegularFile,
    buffers: &Buffers,
    offset: Option<u64>,
) -> Result<(), Failure> {
    if !is_direct(cx, file) || file.flags.contains(OFlags::WRONLY) || buffers.len() == 0 {
        return Ok(());
    }
    let copy = cx.copy(fd)?;
    let position = tell(&copy)?;
    let offset = offset.unwrap_or(position);
    let aligned = check_alignment(buffers, offset);
    if aligned.is_ok() || offset >= fstat(&copy)?.st_size as u64 {
        return Ok(());
    }
    let data = seek(&copy, SeekFrom::Data(offset));
    seek(&copy, SeekFrom::Start(position))?;
    if data.is_ok_and(|start| start < offset + buffers.len() as u64) { aligned } else { Ok(()) }
}

/// The source or the target of `sendfile`, `splice` or `copy_file_range`.
#[derive(Clone, Copy)]
pub(in crate::syscall) struct CopyEnd {
    pub(in crate::syscall) fd: Fd,
    /// A pointer to the offset to use, or null for the current file offset.
    pub(in crate::syscall) offset: Ptr<i64>,
}

impl CopyEnd {
    /// Returns the offset at which the syscall began.
    fn start(self, cx: &Context<'_>) -> Result<u64, Failure> {
        let current = match cx.tracee.read_optional(self.offset)? {
            Some(offset) => offset as u64,
            None => tell(cx.copy(self.fd)?)?,
        };
        Ok(current.saturating_sub(cx.progress.transferred as u64))
    }
}

/// Returns how many of `count` bytes a copy may transfer. If either file has `O_DIRECT`, the copy
/// ends before its first misaligned chunk. Fails with `EINVAL` if that is the first chunk.
pub(in crate::syscall) fn limit_copy(
    cx: &mut Context<'_>,
    from: CopyEnd,
    to: CopyEnd,
    count: usize,
) -> Result<usize, Failure> {
    let (source, target) = (cx.file(from.fd)?, cx.file(to.fd)?);
    let [reads_directly, writes_directly] =
        [source, target].map(|file| matches!(file, File::Regular(file) if is_direct(cx, file)));
    if !reads_directly && !writes_directly {
        return Ok(count);
    }
    let (start, available) = if let File::Regular(_) = source {
        let start = from.start(cx)?;
        (start, (fstat(cx.copy(from.fd)?)?.st_size as u64).saturating_sub(start))
    } else {
        (0, ioctl_fionread(cx.copy(from.fd)?).unwrap_or(0))
    };
    let moved = available.min(count as u64);
    if moved == 0 {
        return Ok(count);
    }
    if !start.is_multiple_of(ALIGNMENT)
        || writes_directly && !to.start(cx)?.is_multiple_of(ALIGNMENT)
    {
        return fail(Errno::INVAL);
    }
    // Only `copy_file_range` shortens its last read to the end of the source.
    let is_shortened = writes_directly || cx.call.number == libc::SYS_copy_file_range;
    let last_piece = (moved - 1) / COPY_CHUNK * COPY_CHUNK;
    let end = if is_shortened { moved } else { count as u64 };
    if (end - last_piece).min(COPY_CHUNK).is_multiple_of(ALIGNMENT) {
        Ok(count)
    } else if last_piece > 0 {
        Ok(last_piece as usize)
    } else {
        fail(Errno::INVAL)
    }
}
