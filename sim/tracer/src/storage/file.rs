//! Reads a node's files through the tracer's own descriptors.

use crate::disk::{Attributes, Kind, Times};
use rustix::fs::{self, FileType, Mode, OFlags, SeekFrom, Stat};
use rustix::io::{Errno, Result};
use std::collections::BTreeMap;
use std::ops::Range;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::path::Path;

/// The number of bytes that `read_data` reads at once. It must be a multiple of the page size.
const CHUNK_SIZE: u64 = 1 << 18;

/// Identifies a file by its device and inode numbers on the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FileKey {
    pub(crate) device: u64,
    pub(crate) inode: u64,
}

impl FileKey {
    pub(crate) fn of(stat: &Stat) -> FileKey {
        FileKey { device: stat.st_dev, inode: stat.st_ino }
    }

    /// Whether a file of an overlay originates in the lower layer. With `xino`, the highest bits of
    /// an inode number identify the layer.
    pub(crate) fn is_from_lower_layer(self) -> bool {
        self.inode >> 48 != 0
    }
}

/// A file that the tracer has opened, possibly with `O_PATH`, and the result of `fstat` at that
/// time.
pub(crate) struct OpenFile {
    pub(crate) fd: OwnedFd,
    pub(crate) stat: Stat,
}

impl OpenFile {
    pub(crate) fn new(fd: OwnedFd) -> Result<OpenFile> {
        Ok(OpenFile { stat: fs::fstat(&fd)?, fd })
    }

    /// Opens a path with `O_PATH`, without following a final symbolic link.
    pub(crate) fn at(directory: impl AsFd, path: impl rustix::path::Arg) -> Result<OpenFile> {
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        OpenFile::new(fs::openat(directory, path, flags, Mode::empty())?)
    }

    pub(crate) fn key(&self) -> FileKey {
        FileKey::of(&self.stat)
    }

    pub(crate) fn file_type(&self) -> FileType {
        FileType::from_raw_mode(self.stat.st_mode)
    }

    /// Returns a path through which the tracer can reach the file, even if it has no name.
    pub(crate) fn proc_path(&self) -> String {
        format!("/proc/self/fd/{}", self.fd.as_raw_fd())
    }

    /// Returns the file's path in the mount namespace in which the file was opened.
    pub(crate) fn path(&self) -> Result<Vec<u8>> {
        Ok(fs::readlink(self.proc_path(), [])?.into_bytes())
    }

    /// Opens a new file description for the file, with its own offset and access mode.
    pub(crate) fn reopen(&self, flags: OFlags) -> Result<OwnedFd> {
        fs::open(self.proc_path(), flags | OFlags::CLOEXEC, Mode::empty())
    }

    /// Returns the file's type for the disk model, or `None` for a device file. The only device
    /// file that a node can create is a whiteout.
    pub(super) fn kind(&self) -> Result<Option<Kind>> {
        Ok(Some(match self.file_type() {
            FileType::RegularFile => Kind::File,
            FileType::Directory => Kind::Directory,
            FileType::Symlink => Kind::Symlink(fs::readlinkat(&self.fd, "", [])?.into_bytes()),
            FileType::Fifo => Kind::Fifo,
            FileType::Socket => Kind::Socket,
            _ => return Ok(None),
        }))
    }

    pub(super) fn attributes(&self, times: Times) -> Result<Attributes> {
        let stat = fs::fstat(&self.fd)?;
        let extended = extended_attributes(Path::new(&self.proc_path()))?;
        let (mode, user, group) = (stat.st_mode & 0o7777, stat.st_uid, stat.st_gid);
        Ok(Attributes { mode, user, group, times, extended })
    }

    /// Returns the sorted names of this directory's entries, without `.` and `..`.
    pub(super) fn names(&self) -> Result<Vec<Vec<u8>>> {
        let mut names = Vec::new();
        for entry in fs::Dir::new(self.reopen(OFlags::DIRECTORY)?)? {
            names.push(entry?.file_name().to_bytes().to_vec());
        }
        names.retain(|name| name != b"." && name != b"..");
        names.sort();
        Ok(names)
    }
}

/// Reads a file's extended attributes, except the `security.*` ones, which come from the host's
/// security policy.
pub(super) fn extended_attributes(path: &Path) -> Result<BTreeMap<Vec<u8>, Vec<u8>>> {
    let mut attributes = BTreeMap::new();
    let names = match read_extended(|buffer| fs::listxattr(path, buffer)) {
        Err(Errno::OPNOTSUPP) => Vec::new(),
        names => names?,
    };
    for name in names.split(|&byte| byte == 0) {
        if !name.is_empty() && !name.starts_with(b"security.") {
            let value = read_extended(|buffer| fs::getxattr(path, name, buffer))?;
            attributes.insert(name.to_vec(), value);
        }
    }
    Ok(attributes)
}

/// Calls `listxattr` or `getxattr` through `read`. A small buffer is tried first, because most
/// files have no extended attributes.
fn read_extended(read: impl Fn(&mut [u8]) -> Result<usize>) -> Result<Vec<u8>> {
    const XATTR_SIZE_MAX: usize = 65_536;
    let attempt = |mut buffer: Vec<u8>| read(&mut buffer).map(|length| buffer[..length].to_vec());
    match attempt(vec![0; 256]) {
        Err(Errno::RANGE) => attempt(vec![0; XATTR_SIZE_MAX]),
        result => result,
    }
}

/// Calls `visit` with the offset and bytes of each chunk of data in a range of a file. Holes are
/// skipped.
pub(super) fn read_data(
    fd: &OwnedFd,
    range: Range<u64>,
    mut visit: impl FnMut(u64, &[u8]),
) -> Result<()> {
    let mut buffer = Vec::new();
    let mut offset = range.start;
    while offset < range.end {
        offset = match fs::seek(fd, SeekFrom::Data(offset)) {
            Err(Errno::NXIO) => break,
            start => start?,
        };
        // `SEEK_HOLE` is avoided for a short range, because it scans the whole extent, which may be
        // far longer.
        let is_short = range.end.saturating_sub(offset) <= CHUNK_SIZE;
        let end = if is_short { range.end } else { fs::seek(fd, SeekFrom::Hole(offset))? };
        while offset < end.min(range.end) {
            buffer.resize((end.min(range.end) - offset).min(CHUNK_SIZE) as usize, 0);
            let count = rustix::io::pread(fd, &mut buffer[..], offset)?;
            if count == 0 {
                return Ok(());
            }
            visit(offset, &buffer[..count]);
            offset += count as u64;
        }
    }
    Ok(())
}
