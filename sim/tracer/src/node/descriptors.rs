//! Maps the file descriptors of a node's processes to kernel files and emulated files.
//!
//! For each emulated open file description, programs hold a *handle*: a Unix socket whose peer
//! belongs to the tracer. The kernel thus implements `dup`, `fork`, `execve` and `SCM_RIGHTS` for
//! it. The socket's inode identifies the description, and the tracer's end hangs up after the last
//! `close`.

use super::Node;
use super::epoll::Epoll;
use super::process::Tid;
use super::scheduler::WaitKey;
use super::timers::TimerKey;
use super::watch::{Watch, WatchToken};
use crate::error::{During, Error};
use crate::ipc::{JobId, Stream, Warning};
use crate::net::SocketId;
use crate::ptrace::{Failure, SignalSet, Tracee};
use crate::snapshot::{Copied, Files};
use crate::storage::FileKey;
use crate::syscall::Fd;
use crate::syscall::socket::Socket;
use rustix::fs::{FileType, OFlags, fcntl_getfl, fstat, major, minor};
use rustix::net::{SocketAddrUnix, SocketFlags, accept_with, connect};
use std::collections::BTreeMap;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::net::UnixListener;
use std::path::Path;

pub(crate) const READABLE: u32 = libc::EPOLLIN as u32;
pub(crate) const WRITABLE: u32 = libc::EPOLLOUT as u32;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DescriptionId(pub(super) u64);

/// The kind of file that a descriptor refers to.
#[derive(Clone, Copy, Debug)]
pub(crate) enum File {
    Emulated(DescriptionId),
    /// A regular file or a directory, on any file system.
    Regular(RegularFile),
    /// A kernel file on which I/O can block, such as a pipe, a Unix socket, an eventfd or a
    /// terminal.
    Stream {
        nonblocking: bool,
        is_socket: bool,
        is_inotify: bool,
    },
    /// The standard output or error of a command.
    Output(JobId, Stream),
    /// `/dev/random` or `/dev/urandom`.
    Random,
    /// A device that never blocks, or an `O_PATH` descriptor.
    Other,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct RegularFile {
    /// The file's device and inode numbers on the host.
    pub(crate) device: u64,
    pub(crate) inode: u64,
    pub(crate) flags: OFlags,
    /// Whether the file is a memfd that stands in for a file of `/proc`.
    pub(crate) is_generated: bool,
    /// Whether the tracer must scan the file for PEM certificates before the program's next read.
    pub(crate) may_be_pem: bool,
}

/// An emulated open file description.
#[derive(Debug)]
pub(crate) struct Description {
    pub(crate) object: Object,
    pub(crate) nonblocking: bool,
    /// The epoll instances that watch this description, each with the descriptor that was passed to
    /// `epoll_ctl`.
    pub(crate) watchers: Vec<(DescriptionId, Fd)>,
    /// Programs hold a Unix socket in place of this emulated file. These are that socket's device
    /// and inode numbers on the host.
    pub(crate) identity: (u64, u64),
    _peer: OwnedFd,
}

#[derive(Debug)]
pub(crate) enum Object {
    Socket(Socket),
    Epoll(Epoll),
    /// A timerfd. Its state is in `Node::timers`.
    Timer,
    /// A signalfd, with the set of signals that it accepts.
    Signal(SignalSet),
}

/// A Unix socket that a program holds as the descriptor of an emulated file. A `Handle` is newly
/// created, and has no emulated file attached yet.
#[derive(Debug)]
pub(crate) struct Handle {
    pub(crate) fd: Fd,
    nonblocking: bool,
    identity: (u64, u64),
    peer: OwnedFd,
}

/// The tracer's listening Unix socket. Each new [`Handle`] is connected to it, which gives the
/// tracer the other end of the handle's socket.
#[derive(Debug)]
pub(crate) struct HandleListener(UnixListener, SocketAddrUnix);

impl HandleListener {
    pub(crate) fn bind(path: &Path) -> Result<HandleListener, Error> {
        let operation = "listen for handles";
        let listener = UnixListener::bind(path).during(operation)?;
        Ok(HandleListener(listener, SocketAddrUnix::new(path).during(operation)?))
    }

    /// Connects a program's new Unix socket to the tracer, so that the socket can stand in for an
    /// emulated file.
    pub(crate) fn connect(
        &self,
        fd: Fd,
        copy: &OwnedFd,
        nonblocking: bool,
    ) -> Result<Handle, Error> {
        let operation = "create a handle";
        let stat = fstat(copy).during(operation)?;
        connect(copy, &self.1).during(operation)?;
        let peer = accept_with(&self.0, SocketFlags::CLOEXEC).during(operation)?;
        Ok(Handle { fd, nonblocking, identity: (stat.st_dev, stat.st_ino), peer })
    }
}

#[derive(Debug, Default)]
pub(crate) struct Descriptions {
    pub(crate) all: BTreeMap<DescriptionId, Description>,
    /// The emulated files and the commands' output pipes, by device and inode number on the host.
    pub(super) known: BTreeMap<(u64, u64), File>,
    sockets: BTreeMap<SocketId, DescriptionId>,
    pub(super) signalfds: Vec<DescriptionId>,
    /// Open file descriptions whose descriptors are all closed, but that a blocked syscall still
    /// uses.
    lingering: Vec<DescriptionId>,
    next_id: u64,
}

impl Descriptions {
    pub(super) fn copy(&self, files: &mut Files, watch: &Watch) -> Copied<Descriptions> {
        let (mut all, mut known) = (BTreeMap::new(), BTreeMap::new());
        for (&id, old) in &self.all {
            let (device, inode) = old.identity;
            let peer =
                files.take_peer(FileKey { device, inode }).ok_or("a file is being closed")?;
            watch.add(&peer, WatchToken::Handle(id), 0)?;
            let object = match &old.object {
                Object::Socket(socket) => Object::Socket(socket.clone()),
                Object::Epoll(epoll) => Object::Epoll(epoll.copy(files)?),
                Object::Timer => Object::Timer,
                Object::Signal(mask) => Object::Signal(*mask),
            };
            if let Object::Epoll(Epoll { kernel: Some(kernel), .. }) = &object {
                watch.add(kernel, WatchToken::Epoll(id), READABLE)?;
            }
            let (watchers, identity) = (old.watchers.clone(), files.keys.pair(old.identity)?);
            all.insert(id, Description { object, watchers, identity, _peer: peer, ..*old });
        }
        for (identity, file) in &self.known {
            known.insert(files.keys.pair(*identity)?, *file);
        }
        let (sockets, signalfds) = (self.sockets.clone(), self.signalfds.clone());
        Ok(Descriptions { all, known, sockets, signalfds, lingering: Vec::new(), ..*self })
    }

    /// Returns the emulated file that a program's Unix socket stands in for. `identity` is the
    /// socket's device and inode numbers on the host.
    pub(crate) fn of_handle(&self, identity: (u64, u64)) -> Option<&Description> {
        match self.known.get(&identity)? {
            File::Emulated(id) => self.all.get(id),
            _ => None,
        }
    }

    pub(crate) fn of_socket(&self, socket: SocketId) -> Option<&Description> {
        self.all.get(self.sockets.get(&socket)?)
    }
}

impl Node {
    /// Looks up what a descriptor of a process refers to.
    pub(crate) fn file(&mut self, pid: Tid, fd: Fd) -> Result<File, Failure> {
        let process = &self.processes[&pid];
        if let Some(file) = process.files.get(&fd) {
            return Ok(*file);
        }
        let copy = process.copy(fd)?;
        let file = self.classify(&copy)?;
        self.process_mut(pid).files.insert(fd, file);
        Ok(file)
    }

    fn classify(&mut self, copy: &OwnedFd) -> Result<File, Failure> {
        const MEMORY_DEVICES: u32 = 1;
        let (stat, flags) = (fstat(copy)?, fcntl_getfl(copy)?);
        let nonblocking = flags.contains(OFlags::NONBLOCK);
        let kind = FileType::from_raw_mode(stat.st_mode);
        if flags.contains(OFlags::PATH) {
            return Ok(File::Other);
        }
        if let Some(file) = self.descriptions.known.get(&(stat.st_dev, stat.st_ino)) {
            if let File::Emulated(id) = file
                && let Some(description) = self.descriptions.all.get_mut(id)
            {
                description.nonblocking = nonblocking;
            }
            return Ok(*file);
        }
        Ok(match kind {
            FileType::RegularFile | FileType::Directory
                if !is_pollable(copy, stat.st_nlink as _) =>
            {
                let (device, inode) = (stat.st_dev, stat.st_ino);
                let is_generated = stat.st_nlink == 0 && crate::procfs::path_of(copy).is_some();
                let may_be_pem = !is_generated
                    && crate::syscall::certificates::FILE_SIZES.contains(&stat.st_size);
                File::Regular(RegularFile { device, inode, flags, is_generated, may_be_pem })
            }
            FileType::CharacterDevice if major(stat.st_rdev) == MEMORY_DEVICES => {
                if matches!(minor(stat.st_rdev), 8 | 9) { File::Random } else { File::Other }
            }
            FileType::CharacterDevice => {
                self.warn(Warning::NotRepeatable("a pseudo-terminal".to_string()));
                File::Stream { nonblocking, is_socket: false, is_inotify: false }
            }
            FileType::Socket | FileType::Fifo => {
                File::Stream { nonblocking, is_socket: kind == FileType::Socket, is_inotify: false }
            }
            _ => File::Stream { nonblocking, is_socket: false, is_inotify: is_inotify(copy) },
        })
    }

    /// Removes descriptors from the file cache, because they are about to be closed or replaced.
    pub(crate) fn forget_descriptors(&mut self, pid: Tid, fds: std::ops::RangeInclusive<Fd>) {
        let forget = |files: &mut BTreeMap<Fd, File>| {
            let known: Vec<Fd> = files.range(fds.clone()).map(|(fd, _)| *fd).collect();
            known.iter().for_each(|fd| _ = files.remove(fd));
        };
        if self.shares_descriptor_tables {
            self.processes.values_mut().for_each(|process| forget(&mut process.files));
        } else {
            forget(&mut self.process_mut(pid).files);
        }
        self.handle_closed_descriptors();
    }

    pub(super) fn handle_closed_descriptors(&mut self) {
        self.must_poll_kernel = true;
        self.scheduler.wake(WaitKey::Locks);
    }

    /// Creates an emulated open file description for `object`, and attaches it to a process's new
    /// handle.
    pub(crate) fn add_description(
        &mut self,
        pid: Tid,
        handle: Handle,
        object: Object,
    ) -> Result<DescriptionId, Error> {
        let Handle { fd, nonblocking, identity, peer } = handle;
        let descriptions = &mut self.descriptions;
        descriptions.next_id += 1;
        let id = DescriptionId(descriptions.next_id);
        self.watch.add(&peer, WatchToken::Handle(id), 0)?;
        match &object {
            Object::Socket(socket) => descriptions.sockets.extend(socket.id().map(|it| (it, id))),
            Object::Signal(_) => descriptions.signalfds.push(id),
            Object::Epoll(_) | Object::Timer => {}
        }
        let watchers = Vec::new();
        let description = Description { object, nonblocking, watchers, identity, _peer: peer };
        descriptions.all.insert(id, description);
        descriptions.known.insert(identity, File::Emulated(id));
        self.process_mut(pid).files.insert(fd, File::Emulated(id));
        Ok(id)
    }

    /// Handles the last `close` of an open file description. As on Linux, a blocked syscall keeps
    /// the description open.
    pub(super) fn release_description(&mut self, id: DescriptionId) {
        let waiters = self.scheduler.waiting_for(WaitKey::Description(id));
        if waiters.iter().any(|tid| self.threads[tid].progress.description == Some(id)) {
            return self.descriptions.lingering.push(id);
        }
        let Some(description) = self.descriptions.all.remove(&id) else { return };
        self.descriptions.known.remove(&description.identity);
        for (epoll, fd) in description.watchers {
            if let Some(epoll) = self.epoll_mut(epoll) {
                epoll.interests.remove(&(fd, id));
            }
        }
        match description.object {
            Object::Socket(socket) => {
                if let Some(socket) = socket.id() {
                    self.descriptions.sockets.remove(&socket);
                    self.network.close(socket);
                }
            }
            Object::Epoll(epoll) => {
                for (_, target) in epoll.interests.keys() {
                    if let Some(target) = self.descriptions.all.get_mut(target) {
                        target.watchers.retain(|(watcher, _)| *watcher != id);
                    }
                }
            }
            Object::Timer => self.timers.remove(TimerKey::Descriptor(id)),
            Object::Signal(_) => self.descriptions.signalfds.retain(|other| *other != id),
        }
    }

    pub(super) fn release_lingering_descriptions(&mut self) {
        for id in std::mem::take(&mut self.descriptions.lingering) {
            self.release_description(id);
        }
    }

    /// Returns the epoll events for which an emulated file is ready. The readiness of a signalfd
    /// depends on the calling `thread`.
    pub(crate) fn readiness(&self, id: DescriptionId, thread: &Tracee) -> u32 {
        let Some(description) = self.descriptions.all.get(&id) else { return 0 };
        let is_readable = match &description.object {
            Object::Socket(socket) => return socket.readiness(&self.network),
            Object::Epoll(epoll) => self.has_events(epoll, thread),
            Object::Timer => self.timers.expirations(TimerKey::Descriptor(id)) > 0,
            Object::Signal(mask) => thread.pending_signals().is_ok_and(|it| it.intersects(*mask)),
        };
        if is_readable { READABLE } else { 0 }
    }

    /// Wakes the threads and the epoll instances that wait for `events` on an emulated file.
    pub(crate) fn notify(&mut self, id: DescriptionId, events: u32) {
        self.scheduler.wake(WaitKey::Description(id));
        let Some(description) = self.descriptions.all.get(&id) else { return };
        for (epoll, fd) in description.watchers.clone() {
            if self.epoll_mut(epoll).is_some_and(|epoll| epoll.trigger((fd, id), events)) {
                self.notify(epoll, READABLE);
            }
        }
    }

    /// Forwards the network stack's readiness events to the threads and epoll instances that wait
    /// for sockets.
    pub(super) fn notify_sockets(&mut self) {
        for (socket, events) in self.network.take_events() {
            if let Some(id) = self.descriptions.sockets.get(&socket) {
                self.notify(*id, events);
            }
        }
    }
}

fn is_inotify(copy: &OwnedFd) -> bool {
    let link = std::fs::read_link(format!("/proc/self/fd/{}", copy.as_raw_fd()));
    link.is_ok_and(|link| link == Path::new("anon_inode:inotify"))
}

/// Returns true for message queues, pidfds and anonymous inodes, which can block although `fstat`
/// may report them as regular files.
fn is_pollable(copy: &OwnedFd, links: u64) -> bool {
    const MQUEUE: i64 = 0x1980_0202;
    const ANONYMOUS_INODE: i64 = 0x0904_1934;
    const PIDFS: i64 = 0x5049_4446;
    links <= 1
        && rustix::fs::fstatfs(copy)
            .is_ok_and(|stat| matches!(stat.f_type, MQUEUE | ANONYMOUS_INODE | PIDFS))
}
