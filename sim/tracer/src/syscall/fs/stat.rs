//! The `stat` and `statfs` families of syscalls. Fields that depend on the host are replaced with
//! virtual values.

use super::resolve::Target;
use super::{NANOS_PER_SECOND, direct};
use crate::arch::Stat;
use crate::disk::{PAGE_SIZE, Times};
use crate::node::Object;
use crate::ptrace::{Failure, Ptr, plain_struct};
use crate::storage::{BLOCK_SIZE, FileKey};
use crate::syscall::{Context, Fd, Handled, PathPtr, Timespec, ok, sdk};
use rustix::fs::{major, makedev, minor};

const EXT4_MAGIC: i64 = 0xef53;
/// The magic numbers of file systems whose timestamps reveal when the host booted or when the run
/// began: tmpfs, ramfs, proc, sysfs, devpts, pipefs, sockfs, anonymous inodes, pidfs, nsfs, mqueue,
/// cgroup and cgroup2.
const VOLATILE_MAGICS: [i64; 13] = [
    0x0102_1994,
    0x8584_58f6,
    0x9fa0,
    0x6265_6572,
    0x1cd1,
    0x5049_5045,
    0x534f_434b,
    0x0904_1934,
    0x5049_4446,
    0x6e73_6673,
    0x1980_0202,
    0x0027_e0eb,
    0x6367_7270,
];
/// The default ratio of disk bytes to inodes in `mkfs.ext4`.
const BYTES_PER_INODE: u64 = 16_384;
/// The major number of `/dev/pts/N`, by which glibc recognises a terminal.
const PTS_MAJOR: u32 = 136;
const ST_VALID: u64 = 0x20;

plain_struct! {
    // The timestamps are declared as `Timespec`, which has the same layout as `statx_timestamp` for
    // valid nanosecond values.
    pub(in crate::syscall) struct Statx {
        mask: u32, block_size: u32, attributes: u64, links: u32, owner: [u32; 2], mode: u32,
        inode: u64, size: u64, blocks: u64, attributes_mask: u64,
        accessed: Timespec, born: Timespec, changed: Timespec, modified: Timespec,
        special_device: [u32; 2], device: [u32; 2], mount: u64,
        direct_alignment: [u32; 2], extensions: [u64; 12],
    }
}

plain_struct! {
    pub(in crate::syscall) struct Statfs {
        magic: i64, block_size: u64, blocks: u64, free: u64, available: u64,
        inodes: u64, free_inodes: u64, id: u64, name_max: u64, fragment_size: u64, flags: u64,
        unused: [u64; 4],
    }
}

/// The fields of `stat` and `statx` that can depend on the host.
struct Status {
    device: u64,
    inode: u64,
    mode: u32,
    links: u64,
    size: u64,
    blocks: u64,
    times: Times,
}

fn to_nanos(time: Timespec) -> i128 {
    i128::from(time.seconds) * NANOS_PER_SECOND + i128::from(time.nanoseconds)
}

fn to_timespec(nanos: i128) -> Timespec {
    let seconds = nanos.div_euclid(NANOS_PER_SECOND) as i64;
    Timespec { seconds, nanoseconds: nanos.rem_euclid(NANOS_PER_SECOND) as i64 }
}

fn virtual_device(cx: &mut Context<'_>, target: Target, device: u64) -> Result<u64, Failure> {
    if let Some(number) = cx.node.storage.virtual_device(device) {
        return Ok(number);
    }
    let magic = rustix::fs::fstatfs(target.open(cx)?.fd)?.f_type;
    let is_persistent =
        !VOLATILE_MAGICS.contains(&magic) || cx.node.shared.host.source_devices.contains(&device);
    Ok(cx.node.storage.add_device(device, is_persistent))
}

fn virtualize(cx: &mut Context<'_>, target: Target, host: Status) -> Result<Status, Failure> {
    let device = virtual_device(cx, target, host.device)?;
    let storage = &mut cx.node.storage;
    let key = FileKey { device: host.device, inode: host.inode };
    let inode = storage.virtual_inode(host.device, host.inode);
    let times = storage.virtual_times(key, host.times.modified);
    let mut status = Status { device, inode, times, ..host };
    let is_directory = host.mode & libc::S_IFMT == libc::S_IFDIR;
    // Image files are excluded: their link and block counts depend on the cache's file system.
    let is_owned = storage.is_node_volume(host.device) && !storage.is_image(host.device);
    if is_directory {
        status.size = PAGE_SIZE;
        // Directories of the host report a link count of 1, which means unknown. The real count of
        // `/proc` includes the host's processes.
        status.links = if is_owned { host.links } else { 1 };
    }
    if is_directory || !is_owned {
        status.blocks = status.size.next_multiple_of(PAGE_SIZE) / BLOCK_SIZE;
    }
    if storage.has_reservation(key) {
        status.blocks = cx.node.storage.count_blocks(&target.open(cx)?)?;
    }
    let description = cx.node.descriptions.of_handle((host.device, host.inode));
    if description.is_some_and(|it| !matches!(it.object, Object::Socket(_))) {
        // On Linux, an epoll instance, a timerfd or a signalfd is an anonymous inode, whose mode
        // has no file type.
        status.mode = 0o600;
    }
    Ok(status)
}

pub(in crate::syscall) fn stat(cx: &mut Context<'_>, path: PathPtr, buffer: Ptr<Stat>) -> Handled {
    stat_target(cx, Target::path(path), buffer)
}

pub(in crate::syscall) fn lstat(cx: &mut Context<'_>, path: PathPtr, buffer: Ptr<Stat>) -> Handled {
    stat_target(cx, Target::link(path), buffer)
}

pub(in crate::syscall) fn fstat(cx: &mut Context<'_>, fd: Fd, buffer: Ptr<Stat>) -> Handled {
    stat_target(cx, Target::descriptor(fd), buffer)
}

pub(in crate::syscall) fn newfstatat(
    cx: &mut Context<'_>,
    dirfd: Fd,
    path: PathPtr,
    buffer: Ptr<Stat>,
    flags: i32,
) -> Handled {
    stat_target(cx, Target::at(dirfd, path, flags), buffer)
}

fn stat_target(cx: &mut Context<'_>, target: Target, buffer: Ptr<Stat>) -> Handled {
    cx.execute_original().inspect_err(|_| sdk::after_failed_stat(cx, target.path))?;
    let mut host = cx.tracee.read(buffer)?;
    let file = FileKey { device: host.device, inode: host.inode };
    if target.dirfd != super::CWD && cx.node.sdk_files.is_terminal(file, target.dirfd) {
        host.mode = libc::S_IFCHR | host.mode & !libc::S_IFMT;
        host.special_device = makedev(PTS_MAJOR, 0);
    }
    let Stat { device, inode, mode, size, blocks, .. } = host;
    let (links, times) = (host.links as _, Times::all(to_nanos(host.modified)));
    let Status { device, inode, mode, links, size, blocks, times } =
        virtualize(cx, target, Status { device, inode, mode, links, size, blocks, times })?;
    let stat = Stat {
        device,
        inode,
        mode,
        links: links as _,
        size,
        blocks,
        block_size: PAGE_SIZE,
        accessed: to_timespec(times.accessed),
        modified: to_timespec(times.modified),
        changed: to_timespec(times.changed),
        ..host
    };
    cx.tracee.write(buffer, &stat)?;
    ok(0)
}

pub(in crate::syscall) fn statx(
    cx: &mut Context<'_>,
    dirfd: Fd,
    path: PathPtr,
    flags: i32,
    mask: u32,
    buffer: Ptr<Statx>,
) -> Handled {
    // Request all basic fields, because the kernel may omit fields that were not requested.
    cx.execute(cx.call.with(3, u64::from(mask | libc::STATX_BASIC_STATS)))?;
    let host = cx.tracee.read(buffer)?;
    let Statx { inode, mode, size, blocks, .. } = host;
    let (device, links) = (makedev(host.device[0], host.device[1]), host.links.into());
    let times = Times::all(to_nanos(host.modified));
    let status = Status { device, inode, mode, links, size, blocks, times };
    let has_alignment = mask & libc::STATX_DIOALIGN != 0
        && cx.node.storage.is_disk(device)
        && mode & libc::S_IFMT == libc::S_IFREG;
    let (alignment_mask, alignment) =
        if has_alignment { (libc::STATX_DIOALIGN, direct::ALIGNMENT as u32) } else { (0, 0) };
    let Status { device, inode, mode, links, size, blocks, times } =
        virtualize(cx, Target::at(dirfd, path, flags), status)?;
    let statx = Statx {
        mask: libc::STATX_BASIC_STATS | libc::STATX_BTIME | alignment_mask,
        device: [major(device), minor(device)],
        inode,
        mode,
        links: links as u32,
        size,
        blocks,
        block_size: PAGE_SIZE as u32,
        accessed: to_timespec(times.accessed),
        born: to_timespec(times.born),
        changed: to_timespec(times.changed),
        modified: to_timespec(times.modified),
        mount: 0,
        direct_alignment: [alignment; 2],
        extensions: [0; 12],
        ..host
    };
    cx.tracee.write(buffer, &statx)?;
    ok(0)
}

pub(in crate::syscall) fn statfs(
    cx: &mut Context<'_>,
    path: PathPtr,
    buffer: Ptr<Statfs>,
) -> Handled {
    statfs_target(cx, Target::path(path), buffer)
}

pub(in crate::syscall) fn fstatfs(cx: &mut Context<'_>, fd: Fd, buffer: Ptr<Statfs>) -> Handled {
    statfs_target(cx, Target::descriptor(fd), buffer)
}

fn statfs_target(cx: &mut Context<'_>, target: Target, buffer: Ptr<Statfs>) -> Handled {
    cx.execute_original()?;
    let host = cx.tracee.read(buffer)?;
    let device = target.open(cx)?.stat.st_dev;
    let is_ext4 = cx.node.storage.is_disk(device) || !VOLATILE_MAGICS.contains(&host.magic);
    let size = if is_ext4 || host.blocks > 0 { cx.node.boot.limits.disk } else { 0 };
    let (blocks, inodes) = (size / PAGE_SIZE, size / BYTES_PER_INODE);
    let mut free = blocks;
    if cx.node.storage.is_node_volume(device) {
        free = host.free.min(blocks).saturating_sub(cx.node.storage.count_sparse_reserved(device)?);
    }
    let statfs = Statfs {
        magic: if is_ext4 { EXT4_MAGIC } else { host.magic },
        block_size: PAGE_SIZE,
        blocks,
        free,
        available: free,
        inodes,
        free_inodes: inodes,
        id: virtual_device(cx, target, device)?,
        name_max: 255,
        fragment_size: PAGE_SIZE,
        flags: ST_VALID | host.flags & libc::ST_RDONLY,
        unused: [0; 4],
    };
    cx.tracee.write(buffer, &statfs)?;
    ok(0)
}
