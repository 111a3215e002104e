//! Generates the files of `/proc` that depend on the host or on time.
//!
//! A node has a real procfs, which provides directories, symlinks and static files. Opening any
//! other file returns a memfd with the generated contents. As on Linux, a read at offset 0
//! generates them again.

mod maps;
mod mounts;
mod net;
mod path;
mod process;
mod system;

use crate::error::{During, Error};
use crate::node::Node;
use crate::ptrace::Failure;
use crate::syscall::{Context, Fd, fail};
use path::Target;
use rustix::fs::{AtFlags, FileType, Mode, OFlags, openat};
use rustix::io::Errno;
use std::fs::File;
use std::io::Read;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::FileExt;

/// The kernel that nodes see in `uname` and `/proc`.
pub(crate) const KERNEL_RELEASE: &str = "6.1.0";
pub(crate) const KERNEL_VERSION: &str = "#1 SMP";
/// Nanoseconds per clock tick (`USER_HZ` is 100).
const TICK: u64 = 10_000_000;
/// A memfd that stands in for `/proc/PATH` is named with this prefix, followed by `PATH`.
const MEMFD_PREFIX: &str = "squall:/proc/";

/// The source of the contents that a program gets when it opens a file in `/proc`.
enum Contents {
    /// The kernel's own file, unchanged.
    Real,
    Generated(String),
    /// The kernel's file, rewritten by this function. Opening the real file first lets the kernel
    /// check its existence and permissions.
    Rewritten(fn(&mut Node, &str) -> Option<String>),
    /// The file is hidden: opening it fails with `ENOENT`.
    Hidden,
}

/// If `path` is a generated file of `/proc`, opens it in the calling thread. Returns `None` if the
/// kernel should handle the `open`.
pub(crate) fn open(
    cx: &mut Context<'_>,
    dirfd: Fd,
    path: &[u8],
    flags: i32,
) -> Result<Option<Fd>, Failure> {
    if flags & (libc::O_DIRECTORY | libc::O_PATH) != 0 || flags & libc::O_ACCMODE == libc::O_WRONLY
    {
        return Ok(None);
    }
    let Some(path) = path::relative_to_proc(cx.tracee.host_tid, dirfd.0, path) else {
        return Ok(None);
    };
    let text = match contents(cx.node, &path) {
        Contents::Real => return Ok(None),
        Contents::Hidden if is_directory(cx, &path) => return Ok(None),
        Contents::Hidden => return fail(Errno::NOENT),
        Contents::Generated(text) => {
            // Open the real file first, so that the syscall fails if the process in the path does
            // not exist.
            if path.starts_with(|first: char| first.is_ascii_digit()) {
                let fd = cx.execute_original()?;
                cx.tracee.execute(libc::SYS_close, &[fd as u64])?;
            }
            text
        }
        Contents::Rewritten(rewrite) => {
            // Files in `/proc/self` need no permission check, so the tracer reads them directly.
            // Servers poll them, and opening one in the thread costs five more ptrace-stops.
            let is_plain_read = flags & (libc::O_ACCMODE | libc::O_CREAT | libc::O_TRUNC) == 0;
            let real = match path.strip_prefix("self/") {
                Some(name) if is_plain_read => read_as_tracer(cx, &format!("{}/{name}", cx.pid.0))?,
                _ => read_kernel_file(cx)?,
            };
            rewrite(cx.node, &real).ok_or(Errno::IO)?
        }
    };
    open_memfd(cx, &path, &text, flags).map(Some)
}

fn contents(node: &mut Node, path: &str) -> Contents {
    match Target::of(path) {
        Target::Net(name) => net::contents(node, name),
        Target::Process(name) => process::contents(name),
        Target::System(name) => system::contents(node, name),
    }
}

fn is_directory(cx: &Context<'_>, path: &str) -> bool {
    let Some(sandbox) = &cx.node.sandbox else { return false };
    // `self` and `net` do not resolve for the tracer, which is outside the node's pid namespace, so
    // look in init's directory instead.
    let path = match Target::of(path) {
        Target::Net(name) => format!("proc/1/net/{name}"),
        Target::Process(name) => format!("proc/1/{name}"),
        Target::System(name) => format!("proc/{name}"),
    };
    rustix::fs::statat(sandbox.root(), path, AtFlags::empty())
        .is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode) == FileType::Directory)
}

/// Reads the kernel's version of a `/proc` file. The traced thread opens it, because the contents
/// depend on the opener's namespaces.
fn read_kernel_file(cx: &mut Context<'_>) -> Result<String, Failure> {
    let fd = Fd(cx.execute_original()? as i32);
    let copy = cx.copy(fd);
    cx.tracee.execute(libc::SYS_close, &[fd.0 as u64])?;
    read_text(copy?)
}

fn read_as_tracer(cx: &Context<'_>, path: &str) -> Result<String, Failure> {
    let root = cx.node.sandbox.as_ref().ok_or(Errno::IO)?.root();
    let flags = OFlags::RDONLY | OFlags::CLOEXEC;
    read_text(openat(root, format!("proc/{path}"), flags, Mode::empty())?)
}

fn read_text(file: OwnedFd) -> Result<String, Failure> {
    let mut bytes = Vec::with_capacity(1000);
    // `take` keeps `read_to_end` from asking for the file's size, which `/proc` does not know.
    File::from(file)
        .take(u64::MAX)
        .read_to_end(&mut bytes)
        .map_err(|error| Errno::from_io_error(&error).unwrap_or(Errno::IO))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Opens a memfd with the contents of the file at `path`, which is relative to `/proc`.
fn open_memfd(cx: &mut Context<'_>, path: &str, text: &str, flags: i32) -> Result<Fd, Failure> {
    let (pid, tid) = (cx.pid.0, cx.tid.0);
    let path = match path.split_once('/') {
        Some(("self", rest)) => format!("{pid}/{rest}"),
        Some(("thread-self", rest)) => format!("{pid}/task/{tid}/{rest}"),
        _ if path == "mounts" || path.starts_with("net/") => format!("1/{path}"),
        _ => path.to_string(),
    };
    let name = cx.tracee.scratch();
    cx.tracee.write_array(name, format!("{MEMFD_PREFIX}{path:.200}\0").as_bytes())?;
    let close_on_exec = if flags & libc::O_CLOEXEC != 0 { libc::MFD_CLOEXEC } else { 0 };
    let arguments = [name.raw(), close_on_exec.into()];
    let fd = Fd(cx.tracee.execute(libc::SYS_memfd_create, &arguments)? as i32);
    fill(&File::from(cx.copy(fd)?), text)?;
    Ok(fd)
}

fn fill(memfd: &File, text: &str) -> Result<(), Error> {
    let result = memfd.write_all_at(text.as_bytes(), 0);
    result.and_then(|()| memfd.set_len(text.len() as u64)).during("generate a file of /proc")
}

/// If a descriptor stands in for a file of `/proc`, returns that file's path relative to `/proc`.
pub(crate) fn path_of(copy: &impl AsRawFd) -> Option<String> {
    let link = std::fs::read_link(format!("/proc/self/fd/{}", copy.as_raw_fd())).ok()?;
    let name = link.to_str()?.strip_prefix("/memfd:")?.strip_suffix(" (deleted)")?;
    name.strip_prefix(MEMFD_PREFIX).map(String::from)
}

/// Regenerates an open file's contents if the next read starts at its beginning. `offset` is `None`
/// if the read uses the current file offset.
pub(crate) fn refresh(cx: &mut Context<'_>, fd: Fd, offset: Option<u64>) -> Result<(), Failure> {
    let memfd = File::from(cx.copy(fd)?);
    let is_at_start = offset.map_or_else(|| rustix::fs::tell(&memfd), Ok)? == 0;
    let Some(path) = path_of(&memfd).filter(|_| is_at_start) else { return Ok(()) };
    let text = match contents(cx.node, &path) {
        Contents::Generated(text) => text,
        Contents::Rewritten(rewrite) => {
            // The tracer opens the file, because the program may have no free descriptor.
            let real = match read_as_tracer(cx, &path) {
                Err(Failure::Errno(Errno::NOENT)) => return fail(Errno::SRCH),
                real => real?,
            };
            rewrite(cx.node, &real).ok_or(Errno::IO)?
        }
        Contents::Real | Contents::Hidden => return Ok(()),
    };
    Ok(fill(&memfd, &text)?)
}

/// Returns the virtual inode number of the file that has these device and inode numbers on the
/// host.
fn virtual_inode(node: &mut Node, device: u64, inode: u64) -> u64 {
    node.storage.virtual_inode(device, inode)
}
