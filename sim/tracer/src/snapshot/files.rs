//! Copies open file descriptions. Descriptors that share a description also share its copy.

use super::memory::Area;
use super::shared_memory::{SharedMemory, memfd_name};
use super::sockets::{Creator, copy_permissions};
use super::{Copied, DELETED, Keys, Refusal, field, refuse_if};
use crate::node::{Node, READABLE, poll_now, take_events};
use crate::ptrace::from_libc;
use crate::storage::{FileKey, OpenFile, copy_unnamed_file};
use rustix::event::epoll::{self, CreateFlags, EventData, EventFlags};
use rustix::event::{EventfdFlags, eventfd};
use rustix::fs::{self, AtFlags, FileType, Mode, OFlags, ResolveFlags, SeekFrom};
use rustix::io::{fcntl_dupfd_cloexec, ioctl_fionread};
use rustix::net::{self, sockopt};
use rustix::pipe::{self, PipeFlags};
use std::os::fd::{AsRawFd, OwnedFd};

const KCMP_FILE: u64 = 0;
const KCMP_EPOLL_TFD: u64 = 7;
const MEMORY_DEVICES: u32 = 1;
const ALL_EVENTS: u32 = (libc::POLLIN | libc::POLLOUT | libc::POLLPRI | libc::POLLRDHUP) as u32;

pub(crate) struct Files {
    pub(crate) keys: Keys,
    pub(crate) shared_memory: SharedMemory,
    /// The root directory of the copied node, or `None` if that node has not booted.
    pub(crate) root: Option<OwnedFd>,
    /// Each original description with its copy.
    copies: Vec<(OpenFile, OwnedFd)>,
    /// The open regular files that have lost their last name.
    removed: Vec<OpenFile>,
    /// The read and write ends of each new pipe, by the key of the original pipe.
    pipes: Vec<(FileKey, [OwnedFd; 2])>,
    /// The sockets that stand in for emulated files.
    handles: Vec<FileKey>,
    /// The real sockets whose peer is open, sorted. The ends of a pair have consecutive inodes.
    paired: Vec<FileKey>,
    /// The unclaimed end of each new socket pair. The key is the original socket whose copy is the
    /// pair's other end.
    peers: Vec<(FileKey, OwnedFd)>,
}

/// Calls `kcmp` on one of the tracer's descriptors. `other` is a descriptor or an epoll slot.
#[expect(unsafe_code, reason = "the kernel only reads through `other`")]
fn is_same(kind: u64, fd: &OwnedFd, other: u64) -> Copied<bool> {
    let (pid, fd) = (u64::from(std::process::id()), fd.as_raw_fd() as u64);
    Ok(from_libc(unsafe { libc::syscall(libc::SYS_kcmp, pid, pid, kind, fd, other) })? == 0)
}

fn read_info(fd: &OwnedFd) -> Copied<String> {
    Ok(std::fs::read_to_string(format!("/proc/self/fdinfo/{}", fd.as_raw_fd()))?)
}

fn path_of(file: &OpenFile) -> Copied<String> {
    Ok(String::from_utf8(file.path()?).map_err(|_| "a path is not UTF-8")?)
}

impl Files {
    /// `room` limits the bytes of shared memory that are copied.
    pub(crate) fn new(node: &Node, room: u64) -> Copied<Files> {
        let identities = node.descriptions.all.values().map(|it| it.identity);
        let handles: Vec<_> = identities.map(|(device, inode)| FileKey { device, inode }).collect();
        let (mut paired, mut keys) = (Vec::new(), Keys::default());
        let (mut shared_memory, mut removed) = (SharedMemory::new(room), Vec::new());
        for process in node.processes.values() {
            for fd in process.descriptors() {
                let file = OpenFile::new(process.copy(fd)?)?;
                if file.stat.st_nlink == 0
                    && let Some(name) = memfd_name(&path_of(&file)?)
                {
                    shared_memory.copy_open(&file, name, &mut keys)?;
                }
                if file.file_type() == FileType::Socket
                    && !handles.contains(&file.key())
                    && poll_now(&file.fd, 0) == 0
                    && net::getpeername(&file.fd).is_ok()
                    && let Err(index) = paired.binary_search(&file.key())
                {
                    paired.insert(index, file.key());
                }
                if file.stat.st_nlink == 0 && file.file_type() == FileType::RegularFile {
                    removed.push(file);
                }
            }
        }
        let is_pair = |keys: &[FileKey]| matches!(keys, [a, b] if a.inode + 1 == b.inode);
        refuse_if(!paired.chunks(2).all(is_pair), "a Unix socket is not one of a pair")?;
        let (copies, pipes, peers) = Default::default();
        Ok(Files {
            keys,
            shared_memory,
            root: None,
            copies,
            removed,
            pipes,
            handles,
            paired,
            peers,
        })
    }

    /// Returns true if `original` is one end of a socket pair whose other end is open too.
    pub(super) fn is_paired(&self, original: &OwnedFd) -> Copied<bool> {
        Ok(self.paired.contains(&FileKey::of(&fs::fstat(original)?)))
    }

    /// Returns a new descriptor for the copy of `original`. Each description is copied only once.
    pub(crate) fn copy(&mut self, original: &OwnedFd) -> Copied<OwnedFd> {
        self.copy_with(original, None)
    }

    pub(super) fn copy_with(
        &mut self,
        fd: &OwnedFd,
        creator: Option<&Creator<'_>>,
    ) -> Copied<OwnedFd> {
        let original = OpenFile::new(fd.try_clone()?)?;
        for (known, copy) in self.copies.iter().filter(|it| it.0.key() == original.key()) {
            if is_same(KCMP_FILE, &known.fd, fd.as_raw_fd() as u64)? {
                return Ok(copy.try_clone()?);
            }
        }
        let (path, flags) = (path_of(&original)?, fs::fcntl_getfl(fd)?);
        let copy = if path.starts_with('/') {
            let copy = match path.strip_suffix(DELETED) {
                _ if memfd_name(&path).is_some() => {
                    self.shared_memory.open(original.key(), flags)?
                }
                Some(path) => self.copy_removed(&original, path, flags)?,
                None => self.open(&original, &path, flags)?,
            };
            if let Ok(offset @ 1..) = fs::tell(fd) {
                fs::seek(&copy, SeekFrom::Start(offset))?;
            }
            copy
        } else {
            let copy = match (original.file_type(), creator) {
                (FileType::Fifo, _) => self.copy_pipe(&original, flags)?,
                (FileType::Socket, Some(creator)) => self.copy_socket(&original, creator)?,
                _ if path == "anon_inode:[eventfd]" => copy_eventfd(fd)?,
                _ => return Err(Refusal(format!("{path} is open"))),
            };
            fs::fcntl_setfl(&copy, flags)?;
            self.keys.insert(original.key(), FileKey::of(&fs::fstat(&copy)?));
            copy
        };
        self.copies.push((original, copy.try_clone()?));
        Ok(copy)
    }

    fn open(&self, original: &OpenFile, path: &str, flags: OFlags) -> Copied<OwnedFd> {
        let is_plain = match original.file_type() {
            FileType::RegularFile | FileType::Directory => !path.starts_with("/proc"),
            FileType::CharacterDevice => fs::major(original.stat.st_rdev) == MEMORY_DEVICES,
            _ => false,
        };
        let root = self.root.as_ref().filter(|_| is_plain);
        let root = root.ok_or_else(|| Refusal(format!("{path} is open")))?;
        let resolve = ResolveFlags::IN_ROOT | ResolveFlags::NO_SYMLINKS;
        let copy = fs::openat2(root, path, flags | OFlags::CLOEXEC, Mode::empty(), resolve)?;
        let is_same_file = self.keys.get(original.key()) == Some(FileKey::of(&fs::fstat(&copy)?));
        refuse_if(!is_same_file, "an open file has been replaced")?;
        Ok(copy)
    }

    /// Opens the directory of `path` in the copy. Also returns the last component of `path`.
    pub(super) fn open_parent<'p>(&self, path: &'p str) -> Copied<(OwnedFd, &'p str)> {
        let root = self.root.as_ref().ok_or("the node is down")?;
        let (parent, name) = path.split_at(path.rfind('/').map_or(0, |slash| slash + 1));
        let resolve = ResolveFlags::IN_ROOT | ResolveFlags::NO_SYMLINKS;
        let parent = fs::openat2(root, parent, OFlags::CLOEXEC, Mode::empty(), resolve);
        Ok((parent.map_err(|_| "the directory of an open file has been removed")?, name))
    }

    /// Copies an open file that has lost its last name, `path`, or that comes from `O_TMPFILE`.
    fn copy_removed(&mut self, original: &OpenFile, path: &str, flags: OFlags) -> Copied<OwnedFd> {
        let refusal = || Refusal(format!("{path} is open, and has been removed"));
        // A file that already has a key is in the image, or has another name or description.
        if original.file_type() != FileType::RegularFile || self.keys.get(original.key()).is_some()
        {
            return Err(refusal());
        }
        let (directory, name) = self.open_parent(path)?;
        let create = |name, flags| {
            fs::openat(&directory, name, flags | OFlags::CLOEXEC, Mode::RWXU).map_err(|_| refusal())
        };
        let copy = OpenFile::new(if flags.contains(OFlags::TMPFILE) {
            create(".", flags)?
        } else {
            let copy = create(name, flags | OFlags::CREATE | OFlags::EXCL)?;
            fs::unlinkat(&directory, name, AtFlags::empty())?;
            copy
        })?;
        copy_unnamed_file(original, &copy.reopen(OFlags::WRONLY)?.into())?;
        self.keys.insert(original.key(), copy.key());
        Ok(copy.fd)
    }

    /// Opens the copy of a mapped file that has been removed. Without root, the tracer can read
    /// such a file only if a process also has it open.
    pub(super) fn open_removed(&mut self, area: &Area, access: OFlags) -> Copied<OwnedFd> {
        let original = self.removed.iter().find(|file| file.key() == area.key);
        let original =
            original.ok_or_else(|| Refusal(format!("{} is mapped", area.mapping.path)))?;
        let copy = self.copy(&original.fd.try_clone()?)?;
        Ok(OpenFile::new(copy)?.reopen(access)?)
    }

    /// Returns the copy of an open file that has been removed.
    pub(crate) fn find_removed_copy(&self, original: FileKey) -> Copied<OpenFile> {
        let known = self.copies.iter().find(|(file, _)| file.key() == original);
        let (_, copy) = known.ok_or("a removed file is in use")?;
        Ok(OpenFile::new(copy.try_clone()?)?)
    }

    /// Creates and removes the file of a mapped semaphore, unless another mapping has done that.
    pub(super) fn create_semaphore(&mut self, original: FileKey, path: &str) -> Copied<()> {
        if self.shared_memory.has(original) {
            return Ok(());
        }
        // The C library maps a semaphore under a temporary name, so it may still have another.
        refuse_if(self.keys.get(original).is_some(), "a named semaphore is mapped")?;
        let (directory, name) = self.open_parent(path)?;
        let flags = OFlags::RDWR | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        let copy = fs::openat(&directory, name, flags, Mode::RWXU)?;
        fs::unlinkat(&directory, name, AtFlags::empty())?;
        self.shared_memory.add(original, copy, &mut self.keys)
    }

    fn copy_pipe(&mut self, original: &OpenFile, flags: OFlags) -> Copied<OwnedFd> {
        // libuv, and thus Node.js, keeps one byte in a pipe as a lock. For more data, a copy would
        // need the layout of the pipe's buffers, which decides when a writer blocks.
        let unread = ioctl_fionread(&original.fd)?;
        refuse_if(unread > 1, "a pipe has unread data")?;
        let index = self.pipes.iter().position(|it| it.0 == original.key());
        if index.is_none() {
            let (reader, writer) = pipe::pipe_with(PipeFlags::CLOEXEC)?;
            pipe::fcntl_setpipe_size(&reader, pipe::fcntl_getpipe_size(&original.fd)?)?;
            let fs::Stat { st_mode, st_uid, st_gid, .. } = original.stat;
            fs::fchmod(&reader, Mode::from_raw_mode(st_mode))?;
            std::os::unix::fs::fchown(&reader, Some(st_uid), Some(st_gid))?;
            self.pipes.push((original.key(), [reader, writer]));
        }
        let (_, ends) = &self.pipes[index.unwrap_or(self.pipes.len() - 1)];
        if !flags.contains(OFlags::WRONLY) && ioctl_fionread(&ends[0])? < unread {
            // No write can extend the buffer that `tee` creates, so write its byte again.
            let mut byte = [0];
            pipe::tee(&original.fd, &ends[1], 1, pipe::SpliceFlags::NONBLOCK)?;
            rustix::io::read(&ends[0], &mut byte)?;
            rustix::io::write(&ends[1], &byte)?;
        }
        let end = ends[usize::from(flags.contains(OFlags::WRONLY))].try_clone()?;
        // `O_LARGEFILE` means that the pipe was opened by path, e.g. `/dev/stdout`. Reopen it too.
        if flags.contains(OFlags::LARGEFILE) {
            return Ok(OpenFile::new(end)?.reopen(flags)?);
        }
        Ok(end)
    }

    fn copy_socket(&mut self, original: &OpenFile, creator: &Creator<'_>) -> Copied<OwnedFd> {
        let (fd, key) = (&original.fd, original.key());
        let partner = self.paired.binary_search(&key).ok().map(|index| self.paired[index ^ 1]);
        let copy = if let Some(copy) = partner.and_then(|partner| self.take_peer(partner)) {
            copy
        } else if net::getpeername(fd).is_err() {
            creator.unconnected_socket(original, self)?
        } else {
            let [mut copy, mut peer] = creator.socket_pair(fd, self.handles.contains(&key))?;
            if partner.is_some_and(|partner| partner < key) {
                std::mem::swap(&mut copy, &mut peer);
            }
            self.peers.push((key, peer));
            copy
        };
        if !self.handles.contains(&key) {
            refuse_if(describe_socket(fd)? != describe_socket(&copy)?, "a Unix socket is in use")?;
        }
        let copy = OpenFile::new(copy)?;
        copy_permissions(original, &copy)?;
        Ok(copy.fd)
    }

    /// Takes the peer end of the socket pair that was created to copy the socket `original`.
    pub(crate) fn take_peer(&mut self, original: FileKey) -> Option<OwnedFd> {
        let index = self.peers.iter().position(|it| it.0 == original)?;
        Some(self.peers.swap_remove(index).1)
    }

    /// Closes the copied pipe and socket ends whose originals are closed. Then checks that each
    /// copy has the same poll events as its original. No new description can be copied afterwards.
    pub(crate) fn close_unused_ends(&mut self) -> Copied<()> {
        self.pipes.clear();
        self.peers.retain(|(key, _)| self.handles.contains(key));
        let differs = |(original, copy): &(OpenFile, OwnedFd)| {
            poll_now(&original.fd, ALL_EVENTS) != poll_now(copy, ALL_EVENTS)
        };
        refuse_if(self.copies.iter().any(differs), "a file has other poll events")
    }

    /// Copies an epoll instance of the tracer, which watches the programs' kernel files.
    pub(crate) fn copy_epoll(&self, original: &OwnedFd) -> Copied<OwnedFd> {
        refuse_if(poll_now(original, READABLE) != 0, "an epoll instance has events")?;
        let (copy, mut numbers) = (epoll::create(CreateFlags::CLOEXEC)?, Vec::new());
        for line in read_info(original)?.lines() {
            let words: Vec<&str> = line.split_whitespace().collect();
            let ["tfd:", number, _, events, _, data, ..] = words[..] else { continue };
            let number: i32 = number.parse()?;
            let earlier = numbers.iter().filter(|it| **it == number).count();
            numbers.push(number);
            let slot = [original.as_raw_fd(), number, earlier as i32];
            let is_watched =
                |fd| is_same(KCMP_EPOLL_TFD, fd, slot.as_ptr() as u64).unwrap_or(false);
            let watched = self.copies.iter().find(|it| is_watched(&it.0.fd));
            // Epoll identifies an entry by file and descriptor number, so preserve the number.
            let watched =
                fcntl_dupfd_cloexec(&watched.ok_or("a closed file is watched")?.1, number)?;
            let events = EventFlags::from_bits_retain(u32::from_str_radix(events, 16)?);
            epoll::add(
                &copy,
                &watched,
                EventData::new_u64(u64::from_str_radix(data, 16)?),
                events,
            )?;
        }
        // Discard the events that adding the files triggered. The original already reported them.
        take_events(&copy, numbers.len() + 1);
        Ok(copy)
    }
}

fn copy_eventfd(original: &OwnedFd) -> Copied<OwnedFd> {
    let (info, mut flags) = (read_info(original)?, EventfdFlags::CLOEXEC);
    flags.set(EventfdFlags::SEMAPHORE, field(&info, "eventfd-semaphore")? != "0");
    let (copy, count) =
        (eventfd(0, flags)?, u64::from_str_radix(field(&info, "eventfd-count")?, 16)?);
    rustix::io::write(&copy, &count.to_ne_bytes())?;
    Ok(copy)
}

/// Returns the properties in which a Unix socket can differ from a new one.
fn describe_socket(fd: &OwnedFd) -> Copied<[u64; 8]> {
    let has_timeout = |kind| sockopt::socket_timeout(fd, kind).map(|it| it.is_some().into());
    Ok([
        if sockopt::socket_acceptconn(fd)? { 0 } else { ioctl_fionread(fd)? },
        net::getsockname(fd)?.addr_len().into(),
        net::getpeername(fd).ok().flatten().map_or(0, |name| name.addr_len().into()),
        sockopt::socket_send_buffer_size(fd)? as u64,
        sockopt::socket_recv_buffer_size(fd)? as u64,
        sockopt::socket_passcred(fd)?.into(),
        has_timeout(sockopt::Timeout::Recv)?,
        has_timeout(sockopt::Timeout::Send)?,
    ])
}
