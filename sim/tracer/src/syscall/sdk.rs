//! Captures the records of the Antithesis SDKs in `open` and `write`.

use super::{Context, Fd, Handled, fail, ok};
use crate::ipc::Stream;
use crate::node::File;
use crate::node::sdk::{Destination, HEAD_SIZE, record_kind};
use crate::ptrace::{Buffers, Failure};
use crate::sandbox::SDK_FILE;
use crate::storage::FileKey;
use rustix::fs::{OFlags, fcntl_getfl};
use rustix::io::Errno;

/// The length of the shortest text that [`record_kind`] accepts.
const RECORD_MIN: usize = r#"{"antithesis_"#.len();

/// Handles an `open` that has failed with `errno`. An SDK would continue without output, so if
/// `path` is an SDK's file, the default file is opened instead.
pub(super) fn recover_open(cx: &mut Context<'_>, path: &[u8], flags: i32, errno: Errno) -> Handled {
    if flags & (libc::O_CREAT | libc::O_EXCL) != libc::O_CREAT {
        return fail(errno);
    }
    if !cx.node.sdk_files.is_declared(path) {
        if flags & libc::O_APPEND != 0 {
            cx.node.sdk_files.on_failed_append(path);
        }
        return fail(errno);
    }
    let default = cx.tracee.scratch();
    cx.tracee.write_array(default, format!("{SDK_FILE}\0").as_bytes())?;
    let flags = flags & (libc::O_ACCMODE | libc::O_APPEND | libc::O_CLOEXEC);
    match cx.tracee.execute(libc::SYS_open, &[default.raw(), flags as u64]) {
        Err(Failure::Errno(_)) => {
            cx.node.sdk_files.has_lost_records = true;
            fail(errno)
        }
        result => result.and_then(ok),
    }
}

/// Reports the records in a write. Returns true if the write is complete and must not be executed.
pub(super) fn capture_write(
    cx: &mut Context<'_>,
    fd: Fd,
    file: File,
    buffers: &Buffers,
) -> Result<bool, Failure> {
    if cx.progress.has_blocked {
        return Ok(false);
    }
    let (destination, is_disk_full) = match file {
        File::Regular(file) if file.flags.intersects(OFlags::WRONLY | OFlags::RDWR) => {
            let key = FileKey { device: file.device, inode: file.inode };
            // On a full disk, an SDK would raise an error in the program, or repeat half a record.
            let is_disk_full = cx.node.disk_full && cx.node.storage.is_disk(file.device);
            if cx.node.sdk_files.contains(key) {
                let bytes = cx.tracee.gather(buffers, 0, usize::MAX)?;
                cx.node.add_sdk_output(cx.tid, Stream::Sdk, &bytes);
                return Ok(is_disk_full || cx.node.sdk_files.is_provided(key));
            }
            (Destination::File(key), is_disk_full)
        }
        File::Output(..) | File::Other | File::Stream { is_socket: false, .. } => {
            (Destination::Descriptor(cx.pid, fd), false)
        }
        _ => return Ok(false),
    };
    if !cx.node.sdk_files.is_detected(destination) && !detect(cx, destination, buffers)? {
        return Ok(false);
    }
    let bytes = cx.tracee.gather(buffers, 0, usize::MAX)?;
    let records = cx.node.sdk_files.extract_records(destination, &bytes);
    cx.node.add_sdk_output(cx.tid, Stream::DetectedSdk, &records);
    Ok(is_disk_full)
}

/// Returns true if a write begins with a record for its final destination. Scripts pass unfinished
/// records through pipes, so a pipe or device counts only if an SDK uses it: if it was opened for
/// appending, or if the command has written an SDK's version to one.
fn detect(
    cx: &mut Context<'_>,
    destination: Destination,
    buffers: &Buffers,
) -> Result<bool, Failure> {
    if buffers.len() < RECORD_MIN {
        return Ok(false);
    }
    // A bad address is left to the write, which reports it or not, depending on the file.
    let head = cx.tracee.gather(buffers, 0, HEAD_SIZE).unwrap_or_default();
    let Some(kind) = record_kind(&head) else { return Ok(false) };
    let Destination::Descriptor(pid, fd) = destination else { return Ok(true) };
    let job = cx.node.job_of(pid);
    if kind.starts_with(b"sdk\"") {
        cx.node.sdk_files.streaming_jobs.insert(job);
    }
    Ok(cx.node.sdk_files.streaming_jobs.contains(&job)
        || fcntl_getfl(cx.copy(fd)?)?.contains(OFlags::APPEND))
}
