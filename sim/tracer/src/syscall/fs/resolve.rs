//! Resolves paths in the tracer as the kernel would in the tracee, but without permission checks.

use super::CWD;
use crate::ptrace::{Address, Failure};
use crate::storage::{Name, OpenFile};
use crate::syscall::{Context, Fd, PathPtr};
use rustix::fs::{self, FileType, Mode, OFlags, ResolveFlags, Stat};
use rustix::io::{Errno, Result};
use std::os::fd::OwnedFd;

/// The maximum number of symbolic links in one path (`MAXSYMLINKS`).
const LINKS_MAX: u32 = 40;
const OPEN_FLAGS: OFlags = OFlags::PATH.union(OFlags::CLOEXEC);

/// The file that a syscall operates on.
#[derive(Clone, Copy)]
pub(super) struct Target {
    pub(super) dirfd: Fd,
    /// The path, relative to `dirfd`. If it is null or empty, the target is `dirfd` itself.
    pub(super) path: PathPtr,
    follow: bool,
}

impl Target {
    pub(super) fn at(dirfd: Fd, path: PathPtr, flags: i32) -> Target {
        Target { dirfd, path, follow: flags & libc::AT_SYMLINK_NOFOLLOW == 0 }
    }

    pub(super) fn path(path: PathPtr) -> Target {
        Target::at(CWD, path, 0)
    }

    pub(super) fn link(path: PathPtr) -> Target {
        Target::at(CWD, path, libc::AT_SYMLINK_NOFOLLOW)
    }

    pub(super) fn descriptor(fd: Fd) -> Target {
        Target::at(fd, PathPtr(Address::NULL), 0)
    }

    pub(super) fn open(self, cx: &Context<'_>) -> std::result::Result<OpenFile, Failure> {
        let path =
            if self.path.0.is_null() { Vec::new() } else { cx.tracee.read_string(self.path.0)? };
        Ok(resolve(cx, self.dirfd, &path, self.follow)?)
    }
}

/// The location of a directory entry, whether or not the entry exists.
pub(super) struct Location {
    pub(super) directory: OpenFile,
    pub(super) name: Name,
}

impl Location {
    pub(super) fn find(cx: &Context<'_>, dirfd: Fd, path: &[u8]) -> Result<Location> {
        let end = path.iter().rposition(|&byte| byte != b'/').map_or(0, |last| last + 1);
        let start = path[..end].iter().rposition(|&byte| byte == b'/').map_or(0, |it| it + 1);
        let directory = resolve(cx, dirfd, &path[..start], true)?;
        let name = Name { directory: directory.key(), name: path[start..end].to_vec() };
        Ok(Location { directory, name })
    }

    pub(super) fn file(&self) -> Result<OpenFile> {
        OpenFile::at(&self.directory.fd, &self.name.name[..])
    }
}

pub(in crate::syscall) fn stat_path(
    cx: &Context<'_>,
    dirfd: Fd,
    path: &[u8],
) -> std::result::Result<Stat, Failure> {
    Ok(resolve(cx, dirfd, path, true)?.stat)
}

/// Opens the file that `path` names in the tracee. `follow` says whether to follow a symbolic link
/// in the last component.
pub(super) fn resolve(cx: &Context<'_>, dirfd: Fd, path: &[u8], follow: bool) -> Result<OpenFile> {
    let is_absolute = path.starts_with(b"/");
    let start = match dirfd {
        _ if is_absolute => open_proc_link(cx, "root")?,
        CWD => open_proc_link(cx, "cwd")?,
        _ => cx.node.processes[&cx.pid].copy(dirfd)?,
    };
    if path.is_empty() {
        return OpenFile::new(start);
    }
    // The target of a symbolic link depends on the tracee's root directory and pid, so `openat2`
    // resolves only paths without links. `walk` resolves the others.
    let mut how = ResolveFlags::NO_SYMLINKS;
    how.set(ResolveFlags::IN_ROOT, is_absolute);
    let flags = if follow { OPEN_FLAGS } else { OPEN_FLAGS | OFlags::NOFOLLOW };
    match fs::openat2(&start, path, flags, Mode::empty(), how) {
        Err(Errno::LOOP | Errno::AGAIN) => walk(cx, OpenFile::new(start)?, path, follow),
        result => OpenFile::new(result?),
    }
}

fn open_proc_link(cx: &Context<'_>, name: &str) -> Result<OwnedFd> {
    fs::open(format!("/proc/{}/{name}", cx.tracee.host_tid), OPEN_FLAGS, Mode::empty())
}

fn reversed_components(path: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    path.rsplit(|&byte| byte == b'/').filter(|name| !name.is_empty()).map(<[u8]>::to_vec)
}

fn walk(cx: &Context<'_>, mut current: OpenFile, path: &[u8], follow: bool) -> Result<OpenFile> {
    let root = || OpenFile::new(open_proc_link(cx, "root")?);
    let follow = follow || path.ends_with(b"/");
    let mut remaining: Vec<_> = reversed_components(path).collect();
    let mut links = 0;
    while let Some(name) = remaining.pop() {
        if name == b".." && current.key() == root()?.key() {
            continue;
        }
        let next = OpenFile::at(&current.fd, &name[..])?;
        if next.file_type() != FileType::Symlink || (remaining.is_empty() && !follow) {
            current = next;
            continue;
        }
        links += 1;
        if links > LINKS_MAX {
            return Err(Errno::LOOP);
        }
        let is_in_proc = fs::fstatfs(&next.fd)?.f_type == fs::PROC_SUPER_MAGIC;
        let target = match &name[..] {
            b"self" if is_in_proc => cx.pid.0.to_string().into_bytes(),
            b"thread-self" if is_in_proc => format!("{}/task/{}", cx.pid.0, cx.tid.0).into_bytes(),
            _ => fs::readlinkat(&next.fd, "", [])?.into_bytes(),
        };
        if is_in_proc && !name.ends_with(b"self") && !target.starts_with(b"self/") {
            // The kernel must follow a magic link such as `/proc/1/fd/3`, because its target need
            // not be a valid path.
            let file = fs::openat(&current.fd, &name[..], OPEN_FLAGS, Mode::empty())?;
            current = OpenFile::new(file)?;
            continue;
        }
        if target.starts_with(b"/") {
            current = root()?;
        }
        remaining.extend(reversed_components(&target));
    }
    Ok(current)
}
