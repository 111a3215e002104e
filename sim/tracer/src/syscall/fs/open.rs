//! `open` and its variants.

use super::resolve::{Location, resolve};
use super::{CWD, direct, or_end_run};
use crate::image::pack::is_placeholder;
use crate::ptrace::{Failure, Ptr, plain_struct};
use crate::storage::OpenFile;
use crate::syscall::{Action, Context, Fd, Handled, PathPtr, diagnostics, fail, fifo, ok, sdk};
use rustix::fs::{FileType, fstatfs};
use rustix::io::Errno;

const PIPEFS_MAGIC: i64 = 0x5049_5045;

plain_struct! {
    pub(in crate::syscall) struct OpenHow { flags: u64, mode: u64, resolve: u64 }
}

pub(in crate::syscall) fn creat(cx: &mut Context<'_>, path: PathPtr, _mode: u32) -> Handled {
    let flags = libc::O_CREAT | libc::O_WRONLY | libc::O_TRUNC;
    open_file(cx, CWD, path, flags, |cx| cx.execute_original())
}

pub(in crate::syscall) fn open(
    cx: &mut Context<'_>,
    path: PathPtr,
    flags: i32,
    _mode: u32,
) -> Handled {
    open_file(cx, CWD, path, flags, |cx| execute_buffered(cx, 1))
}

pub(in crate::syscall) fn openat(
    cx: &mut Context<'_>,
    dirfd: Fd,
    path: PathPtr,
    flags: i32,
    _mode: u32,
) -> Handled {
    open_file(cx, dirfd, path, flags, |cx| execute_buffered(cx, 2))
}

pub(in crate::syscall) fn openat2(
    cx: &mut Context<'_>,
    dirfd: Fd,
    path: PathPtr,
    how: Ptr<OpenHow>,
    size: usize,
) -> Handled {
    if size < size_of::<OpenHow>() {
        return fail(Errno::INVAL);
    }
    let how = cx.tracee.read(how)?;
    open_file(cx, dirfd, path, how.flags as i32, |cx| {
        let flags = how.flags & !(libc::O_DIRECT as u64);
        if flags == how.flags {
            return cx.execute_original();
        }
        let copy = cx.tracee.scratch().cast();
        cx.tracee.write(copy, &OpenHow { flags, ..how })?;
        cx.execute(cx.call.with(2, copy.raw()).with(3, size_of::<OpenHow>() as u64))
    })
}

/// Executes `open` or `openat` without `O_DIRECT`, so that the result does not depend on whether
/// the host's file system supports that flag.
fn execute_buffered(cx: &mut Context<'_>, flags_index: usize) -> Result<i64, Failure> {
    let flags = cx.call.arguments[flags_index] & !(libc::O_DIRECT as u64);
    cx.execute(cx.call.with(flags_index, flags))
}

/// Refuses to open a placeholder: a file that the run's archive lists without its contents. The
/// program would otherwise see an empty file.
fn refuse_placeholder(
    cx: &mut Context<'_>,
    dirfd: Fd,
    path: &[u8],
    flags: i32,
) -> Result<(), Failure> {
    if cx.node.shared.host.archive.is_some()
        && flags & libc::O_TRUNC == 0
        && resolve(cx, dirfd, path, true).is_ok_and(|file| is_placeholder(&file.stat))
    {
        let file = format!("a file that was not packed ({})", path.escape_ascii());
        return cx.refuse(file, Errno::NOENT);
    }
    Ok(())
}

fn open_file(
    cx: &mut Context<'_>,
    dirfd: Fd,
    path_pointer: PathPtr,
    flags: i32,
    execute: impl FnOnce(&mut Context<'_>) -> Result<i64, Failure>,
) -> Handled {
    if flags & libc::O_PATH != 0 {
        return Ok(Action::PassThrough);
    }
    let path = cx.tracee.read_string(path_pointer.0)?;
    sdk::before_open(cx, &path);
    if let Some(fd) = crate::procfs::open(cx, dirfd, &path, flags)? {
        return ok(fd.0);
    }
    let has = |bits: i32| flags & bits == bits;
    refuse_placeholder(cx, dirfd, &path, flags)?;
    let can_open_fifo = !has(libc::O_DIRECTORY) && !has(libc::O_CREAT | libc::O_EXCL);
    let may_have_fifos = cx.node.storage.has_fifos() || cx.node.volumes.has_mounted_directories();
    let is_writing = flags & libc::O_ACCMODE != libc::O_RDONLY;
    let mut existing = None;
    if can_open_fifo && (is_writing || may_have_fifos) {
        existing = resolve(cx, dirfd, &path, !has(libc::O_NOFOLLOW)).ok();
    }
    if is_writing && let Some(file) = &existing {
        cx.node.storage.pin(file);
        if let Some(path) = cx.node.redirect_init_output(file) {
            let name = cx.tracee.scratch();
            cx.tracee.write_array(name, format!("{path}\0").as_bytes())?;
            return cx.tracee.open(name, flags).and_then(ok);
        }
    }
    if let Some(file) = existing
        && file.file_type() == FileType::Fifo
        && fstatfs(&file.fd)?.f_type != PIPEFS_MAGIC
    {
        if !cx.node.storage.is_node_volume(file.stat.st_dev) {
            return fail(Errno::ACCESS);
        }
        cx.node.poll_if_shared(file.stat.st_dev);
        return fifo::open(cx, dirfd, path_pointer, flags, file.stat.st_ino);
    }
    if ![libc::O_CREAT, libc::O_TRUNC, libc::O_TMPFILE, libc::O_DIRECT].into_iter().any(has) {
        return Ok(Action::PassThrough);
    }
    let fd = match execute(cx) {
        Err(Failure::Errno(errno)) => return sdk::recover_open(cx, &path, flags, errno),
        result => result?,
    };
    let file = or_end_run(OpenFile::new(cx.copy(Fd(fd as i32))?))?;
    sdk::after_open(cx, &path, flags, file.key(), Fd(fd as i32));
    diagnostics::on_create(cx, &path, file.key());
    let storage = &mut cx.node.storage;
    if !storage.is_node_volume(file.stat.st_dev) || file.file_type() != FileType::RegularFile {
        return ok(fd);
    }
    if has(libc::O_TMPFILE) {
        or_end_run(storage.record_tmpfile(&file))?;
    } else if has(libc::O_CREAT) && !storage.has_inode_number(file.key()) {
        let location = or_end_run(locate_created(cx, dirfd, &path, &file))?;
        or_end_run(cx.node.storage.record_creation(&location.name, &file))?;
    } else if has(libc::O_TRUNC) {
        storage.record_truncation(file.key(), 0);
    }
    if has(libc::O_DIRECT) && cx.node.storage.is_disk(file.stat.st_dev) {
        direct::enable(cx, &file)?;
    }
    ok(fd)
}

/// Finds the directory entry of a file that `open` has created. The entry is not at `path` if
/// `path` is a symbolic link, or if `RESOLVE_IN_ROOT` was used.
fn locate_created(
    cx: &Context<'_>,
    dirfd: Fd,
    path: &[u8],
    file: &OpenFile,
) -> rustix::io::Result<Location> {
    if let Ok(location) = Location::find(cx, dirfd, path)
        && location.file().is_ok_and(|found| found.key() == file.key())
    {
        return Ok(location);
    }
    Location::find(cx, CWD, &file.path()?)
}
