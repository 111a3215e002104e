//! Copies the descriptor table of a process, with its file locks.

use super::files::Creator;
use super::{Copied, Files, field, read_proc, refuse_if};
use crate::node::Process;
use crate::ptrace::Remote;
use crate::sandbox::send_descriptors;
use libc::{SYS_close, SYS_dup3, SYS_fcntl};
use std::os::fd::AsFd;

/// The size of `struct msghdr` followed by a `struct iovec`.
const HEADER_SIZE: u64 = 72;
const CONTROL_SIZE: u64 = 24;

pub(super) fn copy(process: &Process, to: &Remote, files: &mut Files) -> Copied<()> {
    let (fds, creator) = (process.descriptors(), Creator::new(to)?);
    to.call(libc::SYS_close_range, &[0, u32::MAX.into()])?;
    // The descriptors are passed over a socket. Give it a higher number than any of them.
    let channel = fds.last().map_or(0, |fd| fd.0 as u64) + 2;
    to.call(
        libc::SYS_socketpair,
        &[libc::AF_UNIX as u64, libc::SOCK_DGRAM as u64, 0, to.buffer()],
    )?;
    to.call(SYS_dup3, &[0, channel])?;
    to.call(SYS_close, &[0])?;
    let (sender, mut locks, mut lowest_free) = (creator.take(1)?, Vec::new(), 0);
    for fd in fds {
        let info = read_proc(process.host_pid, &format!("fdinfo/{}", fd.0))?;
        let close_on_exec =
            u64::from_str_radix(field(&info, "flags")?, 8)? & libc::O_CLOEXEC as u64;
        let copy = files.copy_with(&process.copy(fd)?, Some(&creator))?;
        send_descriptors(sender.as_fd(), &[copy.as_fd()])?;
        let (vector, control) = (to.buffer() + HEADER_SIZE - 16, to.buffer() + HEADER_SIZE);
        let header = [0, 0, vector, 1, control, CONTROL_SIZE, 0, control + CONTROL_SIZE, 1];
        let flags = if close_on_exec == 0 { 0 } else { libc::MSG_CMSG_CLOEXEC as u64 };
        to.call(libc::SYS_recvmsg, &[channel, to.put_words(&header)?, flags])?;
        let fd = fd.0 as u64;
        if fd == lowest_free {
            lowest_free += 1;
        } else {
            to.call(SYS_dup3, &[lowest_free, fd, close_on_exec])?;
            to.call(SYS_close, &[lowest_free])?;
        }
        locks.extend(
            info.lines().filter(|it| it.starts_with("lock:")).map(|it| (fd, it.to_owned())),
        );
    }
    to.call(SYS_close, &[channel])?;
    locks.iter().try_for_each(|(fd, line)| take_lock(to, *fd, line))
}

/// Takes the lock that a line of `fdinfo` describes.
fn take_lock(to: &Remote, fd: u64, line: &str) -> Copied<()> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let [_, _, class, _, access, _, _, first, last] = words[..] else { return Err(line.into()) };
    let is_exclusive = access == "WRITE";
    if class == "FLOCK" {
        let operation = if is_exclusive { libc::LOCK_EX } else { libc::LOCK_SH };
        to.call(libc::SYS_flock, &[fd, (operation | libc::LOCK_NB) as u64])?;
        return Ok(());
    }
    refuse_if(class != "POSIX" && class != "OFDLCK", "a file has a lease")?;
    let command = if class == "POSIX" { libc::F_SETLK } else { libc::F_OFD_SETLK };
    let kind = if is_exclusive { libc::F_WRLCK } else { libc::F_RDLCK };
    let first: u64 = first.parse()?;
    let length = if last == "EOF" { 0 } else { last.parse::<u64>()? + 1 - first };
    to.call(SYS_fcntl, &[fd, command as u64, to.put_words(&[kind as u64, first, length, 0])?])?;
    Ok(())
}
