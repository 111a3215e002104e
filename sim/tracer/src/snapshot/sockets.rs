//! Creates the Unix sockets of a copy, in its network and mount namespaces.

use super::credentials::call_as;
use super::{Copied, Files, read_link, refuse_if};
use crate::node::Node;
use crate::ptrace::{Remote, from_libc};
use crate::storage::OpenFile;
use rustix::fs::{self, AtFlags, Mode};
use rustix::net::{self, sockopt};
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};

const SIOCUNIXFILE: libc::Ioctl = 0x89e0;

/// A process of the copy that creates the sockets which it is the first to hold.
pub(super) struct Creator<'r> {
    pub(super) remote: &'r Remote,
    /// The original node, and the host's id of the original process.
    pub(super) node: &'r Node,
    pub(super) original_pid: i32,
}

fn borrow_descriptor(process: &Remote, fd: u64) -> Copied<OwnedFd> {
    let pid = Pid::from_raw(process.host_tid()).expect("process ids are positive");
    Ok(pidfd_getfd(pidfd_open(pid, PidfdFlags::empty())?, fd as i32, PidfdGetfdFlags::empty())?)
}

/// Moves a descriptor from a process to the tracer.
pub(super) fn take_descriptor(process: &Remote, fd: u64) -> Copied<OwnedFd> {
    let taken = borrow_descriptor(process, fd)?;
    process.call(libc::SYS_close, &[fd])?;
    Ok(taken)
}

/// Returns `SO_PEERCRED`. For a listener or a pair, that is the caller of `listen` or `socketpair`.
#[expect(unsafe_code, reason = "the kernel writes at most `size` bytes; rustix rejects the pid 0")]
fn peer_of(socket: &OwnedFd) -> Copied<libc::ucred> {
    let mut peer = libc::ucred { pid: 0, uid: 0, gid: 0 };
    let (fd, mut size) = (socket.as_raw_fd(), size_of_val(&peer) as u32);
    let (value, size) = ((&raw mut peer).cast(), &raw mut size);
    let result = unsafe { libc::getsockopt(fd, libc::SOL_SOCKET, libc::SO_PEERCRED, value, size) };
    from_libc(result.into())?;
    Ok(peer)
}

/// Opens the file to which a socket is bound.
#[expect(unsafe_code, reason = "the request has no argument, and returns a new descriptor")]
fn file_of(socket: &OwnedFd) -> Copied<OpenFile> {
    let fd = from_libc(unsafe { libc::ioctl(socket.as_raw_fd(), SIOCUNIXFILE, 0) }.into())?;
    Ok(OpenFile::new(unsafe { OwnedFd::from_raw_fd(fd as i32) })?)
}

/// Gives a socket, or the file to which it is bound, the owner and the mode of `original`.
pub(super) fn copy_permissions(original: &OpenFile, copy: &OpenFile) -> Copied<()> {
    let fs::Stat { st_uid, st_gid, st_mode, .. } = original.stat;
    if (st_uid, st_gid, st_mode) != (copy.stat.st_uid, copy.stat.st_gid, copy.stat.st_mode) {
        std::os::unix::fs::chown(copy.proc_path(), Some(st_uid), Some(st_gid))?;
        fs::chmod(copy.proc_path(), Mode::from_raw_mode(st_mode))?;
    }
    Ok(())
}

impl Creator<'_> {
    pub(super) fn unconnected_socket(
        &self,
        original: &OpenFile,
        files: &mut Files,
    ) -> Copied<OwnedFd> {
        let name = net::SocketAddrUnix::try_from(net::getsockname(&original.fd)?)?;
        let kind = sockopt::socket_type(&original.fd)?.as_raw();
        let fd = self.remote.call(libc::SYS_socket, &[libc::AF_UNIX as u64, kind.into()])?;
        if let Some(path) = name.path_bytes() {
            self.bind_to_path(fd, path, &file_of(&original.fd)?, files)?;
        } else if name.abstract_name().is_some() {
            net::bind(borrow_descriptor(self.remote, fd)?, &name)?;
        }
        if sockopt::socket_acceptconn(&original.fd)? {
            let libc::ucred { pid, uid, gid } = peer_of(&original.fd)?;
            refuse_if(pid != self.original_pid, "a listening Unix socket has left its process")?;
            let backlog = self.node.unix_backlogs.get(&original.key());
            let backlog = *backlog.ok_or("a Unix socket has an unknown backlog")?;
            call_as(self.remote, (uid, gid), libc::SYS_listen, &[fd, backlog.into()])?;
        }
        take_descriptor(self.remote, fd)
    }

    /// Binds `fd` to `name`. That always creates a file, which replaces the copy of `old`.
    fn bind_to_path(&self, fd: u64, name: &[u8], old: &OpenFile, files: &mut Files) -> Copied<()> {
        const MOVED: &str = "the file of a Unix socket has been moved, linked or removed";
        refuse_if(old.stat.st_nlink != 1, MOVED)?;
        let path = read_link(&old.proc_path())?;
        let (directory, entry) = files.open_parent(&path)?;
        fs::unlinkat(directory, entry, AtFlags::empty())?;
        let address = [&(libc::AF_UNIX as u16).to_ne_bytes(), name].concat();
        let arguments = [fd, self.remote.put(&address)?, address.len() as u64];
        self.remote.call(libc::SYS_bind, &arguments).map_err(|_| MOVED)?;
        let new = file_of(&borrow_descriptor(self.remote, fd)?)?;
        refuse_if(read_link(&new.proc_path())? != path, MOVED)?;
        files.keys.insert(old.key(), new.key());
        copy_permissions(old, &new)
    }

    /// Creates a pair of the type of `original`. No program sees the peer of an emulated file.
    pub(super) fn socket_pair(
        &self,
        original: &OwnedFd,
        is_emulated: bool,
    ) -> Copied<[OwnedFd; 2]> {
        let (remote, kind) = (self.remote, sockopt::socket_type(original)?.as_raw());
        let arguments = [libc::AF_UNIX as u64, kind.into(), 0, remote.buffer()];
        if is_emulated {
            remote.call(libc::SYS_socketpair, &arguments)?;
        } else {
            let peer = peer_of(original)?;
            call_as(remote, (peer.uid, peer.gid), libc::SYS_socketpair, &arguments)?;
        }
        let [fds, ..] = remote.words()?;
        Ok([take_descriptor(remote, fds & 0xffff_ffff)?, take_descriptor(remote, fds >> 32)?])
    }
}
