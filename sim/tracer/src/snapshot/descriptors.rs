//! Copies the descriptor table of a process, with its file locks and the owners of its signals.

use super::sockets::{Creator, take_descriptor};
use super::{Copied, Files, field, read_proc, refuse_if};
use crate::node::Process;
use crate::ptrace::Remote;
use crate::sandbox::send_descriptors;
use libc::{SYS_close, SYS_dup3, SYS_fcntl};
use std::os::fd::{AsFd, OwnedFd};

/// The size of `struct msghdr` followed by a `struct iovec`.
const HEADER_SIZE: u64 = 72;
const CONTROL_SIZE: u64 = 24;
const F_GETSIG: u64 = 11;
const F_SETOWN_EX: u64 = 15;
const F_GETOWN_EX: u64 = 16;
const SIGNAL_DRIVEN: &str = "signal-driven I/O, other than SIGIO from a socket pair";

/// A socket pair over which the tracer passes descriptors to a process.
pub(super) struct Channel<'r> {
    to: &'r Remote,
    receiver: u64,
    sender: OwnedFd,
}

impl Channel<'_> {
    /// Replaces all descriptors of the process by `receiver`, which must be at least 2.
    pub(super) fn open(to: &Remote, receiver: u64) -> Copied<Channel<'_>> {
        to.call(libc::SYS_close_range, &[0, u32::MAX.into()])?;
        let arguments = [libc::AF_UNIX as u64, libc::SOCK_DGRAM as u64, 0, to.buffer()];
        to.call(libc::SYS_socketpair, &arguments)?;
        to.call(SYS_dup3, &[0, receiver])?;
        to.call(SYS_close, &[0])?;
        Ok(Channel { to, receiver, sender: take_descriptor(to, 1)? })
    }

    /// Makes `fd` the process's lowest free descriptor. `flags` are those of `recvmsg`.
    pub(super) fn pass(&self, fd: &OwnedFd, flags: i32) -> Copied<()> {
        send_descriptors(self.sender.as_fd(), &[fd.as_fd()])?;
        let control = self.to.buffer() + HEADER_SIZE;
        let header = [0, 0, control - 16, 1, control, CONTROL_SIZE, 0, control + CONTROL_SIZE, 1];
        let arguments = [self.receiver, self.to.put_words(&header)?, flags as u64];
        self.to.call(libc::SYS_recvmsg, &arguments)?;
        Ok(())
    }
}

pub(super) fn copy(
    process: &Process,
    from: &Remote,
    creator: &Creator<'_>,
    files: &mut Files,
) -> Copied<()> {
    let (fds, to) = (process.descriptors(), creator.remote);
    let channel = Channel::open(to, fds.last().map_or(0, |fd| fd.0 as u64) + 2)?;
    let (mut locks, mut lowest_free) = (Vec::new(), 0);
    for fd in fds {
        let info = read_proc(process.host_pid, &format!("fdinfo/{}", fd.0))?;
        let flags = u64::from_str_radix(field(&info, "flags")?, 8)?;
        let (original, close_on_exec) = (process.copy(fd)?, flags & libc::O_CLOEXEC as u64);
        let copy = files.copy_with(&original, Some(creator))?;
        channel.pass(&copy, if close_on_exec == 0 { 0 } else { libc::MSG_CMSG_CLOEXEC })?;
        let fd = fd.0 as u64;
        if fd == lowest_free {
            lowest_free += 1;
        } else {
            to.call(SYS_dup3, &[lowest_free, fd, close_on_exec])?;
            to.call(SYS_close, &[lowest_free])?;
        }
        if flags & libc::O_ASYNC as u64 != 0 {
            // Closing the unused end of a pipe or a socket would send a signal to the copy.
            refuse_if(!files.is_paired(&original)?, SIGNAL_DRIVEN)?;
            copy_owner(fd, from, to)?;
        }
        locks.extend(
            info.lines().filter(|it| it.starts_with("lock:")).map(|it| (fd, it.to_owned())),
        );
    }
    to.call(SYS_close, &[channel.receiver])?;
    locks.iter().try_for_each(|(fd, line)| take_lock(to, *fd, line))
}

/// Copies the recipient of a descriptor's `SIGIO`.
fn copy_owner(fd: u64, from: &Remote, to: &Remote) -> Copied<()> {
    // Any other signal would carry the number that the descriptor has in the tracer.
    refuse_if(from.call(SYS_fcntl, &[fd, F_GETSIG])? != 0, SIGNAL_DRIVEN)?;
    from.call(SYS_fcntl, &[fd, F_GETOWN_EX, from.buffer()])?;
    let [owner, ..] = from.words()?;
    to.call(SYS_fcntl, &[fd, F_SETOWN_EX, to.put_words(&[owner])?])?;
    Ok(())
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
