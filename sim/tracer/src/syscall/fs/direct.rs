//! `O_DIRECT`, which tmpfs accepts from Linux 6.6 on but does not enforce.

use crate::ipc::Warning;
use crate::node::RegularFile;
use crate::ptrace::{Buffers, Failure};
use crate::storage::OpenFile;
use crate::syscall::{Context, Fd, fail};
use rustix::fs::{OFlags, SeekFrom, fcntl_getfl, fcntl_setfl, fstat, seek, tell};
use rustix::io::Errno;

/// The alignment that direct I/O needs for offsets, lengths and addresses: the disk's sector size.
pub(super) const ALIGNMENT: u64 = 512;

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
