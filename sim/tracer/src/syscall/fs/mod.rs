//! File system syscalls. The kernel executes them on a tmpfs. The handlers report changes to the
//! node's storage, wait for syncs, and replace results that depend on the host.

mod across_mounts;
mod aio;
mod attributes;
mod close;
mod direct;
mod directory;
mod mapping;
mod names;
mod open;
mod resolve;
mod stat;
mod sync;
mod write;

pub(super) use aio::{io_cancel, io_destroy, io_getevents, io_pgetevents, io_setup, io_submit};
pub(super) use attributes::{
    chmod, chown, fchmod, fchmodat, fchmodat2, fchown, fchownat, fremovexattr, fsetxattr,
    futimesat, lchown, lremovexattr, lsetxattr, removexattr, setxattr, utime, utimensat, utimes,
};
pub(crate) use close::{
    Closing, HeldFile, OpenMapping, after_exit as close_after_exit, close_unmapped,
};
pub(super) use direct::{CopyEnd, check_read as check_direct_read, limit_copy};
pub(super) use directory::{getdents, getdents64, readlink, readlinkat};
pub(super) use mapping::{mmap, mprotect, mremap, msync};
pub(super) use names::{
    link, linkat, mkdir, mkdirat, mknod, mknodat, record_created, rename, renameat, renameat2,
    rmdir, symlink, symlinkat, unlink, unlinkat,
};
pub(super) use open::{creat, open, openat, openat2};
pub(super) use resolve::stat_path;
pub(super) use stat::{fstat, fstatfs, lstat, newfstatat, stat, statfs, statx};
pub(super) use sync::{
    copy_syncing, fdatasync, fsync, is_syncing, resume as resume_sync, sync, sync_file_range,
    syncfs,
};
pub(super) use write::{copy_into, fallocate, ftruncate, truncate, write_file};

use super::Fd;
use crate::error::During;
use crate::node::RegularFile;
use crate::ptrace::Failure;
use crate::storage::FileKey;

const CWD: Fd = Fd(libc::AT_FDCWD);
const NANOS_PER_SECOND: i128 = 1_000_000_000;

fn key_of(file: RegularFile) -> FileKey {
    FileKey { device: file.device, inode: file.inode }
}

/// Makes a failure to record a file change end the run. The program's syscall has already
/// succeeded, so the error must not reach the program as an `errno`.
fn or_end_run<T>(result: rustix::io::Result<T>) -> Result<T, Failure> {
    Ok(result.during("record a change to a file")?)
}
