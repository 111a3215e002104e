//! Captures the records of the Antithesis SDKs in `open` and `write`, and notices when an SDK
//! starts.

use super::{Context, Fd, Handled, PathPtr, fail, fs, ok};
use crate::ipc::Stream;
use crate::node::File;
use crate::node::sdk::{Destination, HEAD_SIZE, PLATFORM_LIBRARY, record_kind};
use crate::node::sdk_detection::ProcessImage;
use crate::ptrace::{Buffers, Failure};
use crate::sandbox::SDK_FILE;
use crate::storage::FileKey;
use rustix::fs::{OFlags, Stat, fcntl_getfl, fstat};
use rustix::io::Errno;
use std::os::unix::ffi::OsStrExt;

/// The length of the shortest text that [`record_kind`] accepts.
const RECORD_MIN: usize = r#"{"antithesis_"#.len();

fn key_of(stat: &Stat) -> FileKey {
    FileKey { device: stat.st_dev, inode: stat.st_ino }
}

/// Detects the start of the Python and Rust SDKs, which try to load `PLATFORM_LIBRARY`. Coverage
/// instrumentation loads it too, so a program that has only that instrumentation is ignored.
pub(super) fn before_open(cx: &mut Context<'_>, path: &[u8]) {
    notice_sdk(cx, path, |image| !image.has_only_coverage());
}

/// Detects the start of the C++ SDK, which tests whether `PLATFORM_LIBRARY` exists. Start scripts
/// test that too, so the program must also contain a native SDK.
pub(super) fn after_failed_stat(cx: &mut Context<'_>, path: PathPtr) {
    let path = cx.tracee.read_string(path.0).unwrap_or_default();
    notice_sdk(cx, &path, |image| image.has_native_sdk());
}

fn notice_sdk(cx: &mut Context<'_>, path: &[u8], is_sdk: fn(&ProcessImage<'_>) -> bool) {
    let program = cx.node.processes[&cx.pid].address_space;
    if path == PLATFORM_LIBRARY
        && !cx.node.sdk_files.has_sdk(program)
        && is_sdk(&ProcessImage::new(&cx.tracee))
    {
        cx.node.sdk_files.on_sdk_start(program, cx.node.clock.monotonic);
    }
}

pub(super) fn after_open(cx: &mut Context<'_>, path: &[u8], flags: i32, file: FileKey, fd: Fd) {
    let writer = (flags & libc::O_ACCMODE == libc::O_WRONLY).then_some(fd);
    cx.node.sdk_files.on_open(cx.node.processes[&cx.pid].address_space, path, file, writer);
}

/// Handles an `open` that has failed with `errno`. If `path` is an SDK's output file, opens the
/// default output file instead. Otherwise the SDK would continue without any output.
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
    match cx.tracee.open(default, flags) {
        Err(Failure::Errno(_)) => {
            cx.node.sdk_files.has_lost_records = true;
            fail(errno)
        }
        result => {
            let fd = Fd(result? as i32);
            let file = key_of(&fstat(cx.copy(fd)?)?);
            after_open(cx, path, flags, file, fd);
            ok(fd.0)
        }
    }
}

/// Reports an assertion that an SDK writes to a stale descriptor, which the program has closed or
/// reused, as daemons do. Returns true if the write is such an assertion.
pub(super) fn capture_stale_write(cx: &mut Context<'_>, fd: Fd, buffers: &Buffers) -> bool {
    if cx.progress.has_blocked || !cx.node.sdk_files.may_write_to(fd) {
        return false;
    }
    let head = cx.tracee.gather(buffers, 0, HEAD_SIZE).unwrap_or_default();
    if !record_kind(&head).is_some_and(|kind| kind.starts_with(b"assert\"")) {
        return false;
    }
    let file = cx.copy(fd).ok().and_then(|copy| fstat(copy).ok()).map(|stat| key_of(&stat));
    let files = &cx.node.sdk_files;
    let is_known =
        |it| files.is_named(it) || files.is_detected(Destination::File(it)) || is_assigned(cx, it);
    if file.is_some_and(is_known) || files.streaming_jobs.contains(&cx.node.job_of(cx.pid)) {
        return false;
    }
    let mut bytes = cx.tracee.gather(buffers, 0, usize::MAX).unwrap_or_default();
    // Some SDKs send the line break in a write of its own.
    if !bytes.ends_with(b"\n") {
        bytes.push(b'\n');
    }
    // A program without an SDK may be writing test data to the same descriptor number.
    let is_sdk = file.is_none() || may_have_sdk(cx);
    let stream = if is_sdk { Stream::DetectedSdk } else { Stream::StraySdk };
    cx.node.add_sdk_output(cx.tid, stream, &bytes);
    true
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
            // On a full disk, skip the write: the SDK would raise an error or repeat half a record.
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
    let files = &cx.node.sdk_files;
    if !files.is_detected(destination) || files.stray.contains(&destination) {
        match detect(cx, fd, destination, buffers)? {
            Some(Stream::StraySdk) => _ = cx.node.sdk_files.stray.insert(destination),
            Some(_) => _ = cx.node.sdk_files.stray.remove(&destination),
            None if cx.node.sdk_files.is_detected(destination) => {}
            None => return Ok(false),
        }
    }
    let is_stray = cx.node.sdk_files.stray.contains(&destination);
    let bytes = cx.tracee.gather(buffers, 0, usize::MAX)?;
    let records = cx.node.sdk_files.extract_records(destination, &bytes);
    let stream = if is_stray { Stream::StraySdk } else { Stream::DetectedSdk };
    cx.node.add_sdk_output(cx.tid, stream, &records);
    Ok(is_disk_full && !is_stray)
}

/// If a write begins with an SDK record, returns the stream on which to report the record. Writes
/// to a pipe or device are normally ignored, because scripts pass unfinished records through pipes.
/// There are two exceptions: the pipe or device was opened for appending, or the command's SDK has
/// written its version to a pipe or device.
fn detect(
    cx: &mut Context<'_>,
    fd: Fd,
    destination: Destination,
    buffers: &Buffers,
) -> Result<Option<Stream>, Failure> {
    if buffers.len() < RECORD_MIN {
        return Ok(None);
    }
    // Ignore a bad address here. Whether the write reports it depends on the file.
    let head = cx.tracee.gather(buffers, 0, HEAD_SIZE).unwrap_or_default();
    let Some(kind) = record_kind(&head) else { return Ok(None) };
    let (job, copy) = (cx.node.job_of(cx.pid), cx.copy(fd)?);
    let (file, is_file) = (key_of(&fstat(&copy)?), matches!(destination, Destination::File(_)));
    let is_version = kind.starts_with(b"sdk\"");
    let is_sdk = is_version && (may_have_sdk(cx) || cx.node.sdk_files.is_named(file));
    if is_sdk && !is_file {
        cx.node.sdk_files.streaming_jobs.insert(job);
    }
    if is_sdk || !is_file && cx.node.sdk_files.streaming_jobs.contains(&job) {
        Ok(Some(Stream::DetectedSdk))
    } else if !is_file && !fcntl_getfl(copy)?.contains(OFlags::APPEND) {
        Ok(None)
    } else if cx.node.sdk_files.is_named(file) || is_assigned(cx, file) {
        Ok(Some(Stream::DetectedSdk))
    } else {
        Ok(Some(Stream::StraySdk))
    }
}

/// Whether the process may have an SDK. Any JVM counts: the Java SDK's start cannot be detected.
fn may_have_sdk(cx: &Context<'_>) -> bool {
    cx.node.sdk_files.has_sdk(cx.node.processes[&cx.pid].address_space)
        || ProcessImage::new(&cx.tracee).has_library("libjvm")
}

/// Returns true if the calling process has set one of the SDKs' variables to `file`.
fn is_assigned(cx: &Context<'_>, file: FileKey) -> bool {
    ProcessImage::new(&cx.tracee).assigned_paths().iter().any(|path| {
        let stat = fs::stat_path(cx, Fd(libc::AT_FDCWD), path.as_os_str().as_bytes());
        stat.is_ok_and(|stat| key_of(&stat) == file)
    })
}
