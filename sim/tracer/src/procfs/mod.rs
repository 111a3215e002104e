//! Generates the files of `/proc` that depend on the host or on time.
//!
//! A node has a real procfs, which provides directories, symlinks and static files. Opening any
//! other file returns a sealed memfd with a snapshot of the generated contents.

mod maps;
mod mounts;
mod net;
mod path;
mod process;
mod system;

use crate::error::During;
use crate::node::Node;
use crate::ptrace::Failure;
use crate::syscall::{Context, Fd, fail};
use path::Target;
use rustix::fs::{AtFlags, FileType, SealFlags};
use rustix::io::Errno;
use std::fs::File;
use std::io::Read;
use std::os::unix::fs::FileExt;

/// Nanoseconds per clock tick (`USER_HZ` is 100).
const TICK: u64 = 10_000_000;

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
    let contents = match Target::of(&path) {
        Target::Net(name) => net::contents(cx.node, name),
        Target::Process(name) => process::contents(name),
        Target::System(name) => system::contents(cx.node, name),
    };
    let text = match contents {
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
            let real = read_kernel_file(cx)?;
            rewrite(cx.node, &real).ok_or(Errno::IO)?
        }
    };
    open_memfd(cx, &text, flags).map(Some)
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
    let mut bytes = Vec::new();
    File::from(copy?)
        .read_to_end(&mut bytes)
        .map_err(|error| Errno::from_io_error(&error).unwrap_or(Errno::IO))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn open_memfd(cx: &mut Context<'_>, text: &str, flags: i32) -> Result<Fd, Failure> {
    let name = cx.tracee.scratch();
    cx.tracee.write_array(name, b"proc\0")?;
    let close_on_exec = if flags & libc::O_CLOEXEC != 0 { libc::MFD_CLOEXEC } else { 0 };
    let arguments = [name.raw(), (libc::MFD_ALLOW_SEALING | close_on_exec).into()];
    let fd = Fd(cx.tracee.execute(libc::SYS_memfd_create, &arguments)? as i32);
    let file = File::from(cx.copy(fd)?);
    file.write_all_at(text.as_bytes(), 0).during("generate a file of /proc")?;
    rustix::fs::fcntl_add_seals(&file, SealFlags::WRITE | SealFlags::GROW | SealFlags::SHRINK)?;
    Ok(fd)
}

/// Returns the virtual inode number of the file that has these device and inode numbers on the
/// host.
fn virtual_inode(node: &mut Node, device: u64, inode: u64) -> u64 {
    node.storage.virtual_inode(device, inode)
}
