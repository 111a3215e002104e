//! Copies memory that processes share without a named file.
//!
//! Only `fork` can pass on an anonymous shared mapping, and a copy's processes begin with `execve`.
//! They map a memfd instead, which [`original_path`] hides.

use super::memory::{Area, PAGE, read_areas};
use super::{Copied, DELETED, Keys, TOO_LARGE, refuse_if, segments};
use crate::ptrace::{Address, Remote};
use crate::sandbox::Segment;
use crate::storage::{FileKey, OpenFile, copy_unnamed_file};
use rustix::fs::{self, MemfdFlags, OFlags};
use std::fs::File;
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;

const ANONYMOUS_PATH: &str = "/dev/zero (deleted)";
const STAND_IN_NAME: &str = "squall:/dev/zero";
/// How many pages `mincore` looks up at once. The result must fit into [`Remote::buffer`].
const LOOKUP_PAGES: u64 = 2048;
const COPY_PAGES: usize = 32;

/// Returns the path that a mapping would have in a node that has never been copied.
pub(crate) fn original_path(path: &str) -> &str {
    if memfd_name(path) == Some(STAND_IN_NAME) { ANONYMOUS_PATH } else { path }
}

/// If `path` in `/proc` denotes a memfd or anonymous shared memory, returns the name of its copy.
pub(super) fn memfd_name(path: &str) -> Option<&str> {
    if path == ANONYMOUS_PATH {
        return Some(STAND_IN_NAME);
    }
    path.strip_prefix("/memfd:")?.strip_suffix(DELETED)
}

pub(super) fn is_segment(path: &str) -> bool {
    path.starts_with("/SYSV") && path.ends_with(DELETED)
}

/// If `path` in `/proc` denotes a POSIX semaphore, returns the path of the file that has held it.
/// Python's `multiprocessing` removes each of its semaphores as soon as it is mapped.
pub(super) fn semaphore_path(path: &str) -> Option<&str> {
    path.strip_suffix(DELETED).filter(|path| path.starts_with("/dev/shm/sem."))
}

/// The copy of a memfd, of anonymous memory or of a removed semaphore.
struct Memfd {
    original: FileKey,
    copy: File,
    /// The ranges of offsets that have been copied.
    filled: Vec<Range<u64>>,
}

pub(crate) struct SharedMemory {
    /// How many more bytes the copy may use.
    pub(crate) room: u64,
    memfds: Vec<Memfd>,
    filled_segments: Vec<u64>,
}

impl SharedMemory {
    pub(super) fn new(room: u64) -> SharedMemory {
        SharedMemory { room, memfds: Vec::new(), filled_segments: Vec::new() }
    }

    fn find_or_create(&mut self, original: FileKey, name: &str, keys: &mut Keys) -> Copied<usize> {
        if let Some(index) = self.memfds.iter().position(|it| it.original == original) {
            return Ok(index);
        }
        let copy = fs::memfd_create(name, MemfdFlags::CLOEXEC | MemfdFlags::ALLOW_SEALING)?;
        self.add(original, copy, keys)?;
        Ok(self.memfds.len() - 1)
    }

    pub(super) fn has(&self, original: FileKey) -> bool {
        self.memfds.iter().any(|memfd| memfd.original == original)
    }

    /// Makes an empty file the copy of `original`.
    pub(super) fn add(&mut self, original: FileKey, copy: OwnedFd, keys: &mut Keys) -> Copied<()> {
        keys.insert(original, FileKey::of(&fs::fstat(&copy)?));
        self.memfds.push(Memfd { original, copy: copy.into(), filled: Vec::new() });
        Ok(())
    }

    /// Copies a memfd that has a descriptor. This must precede the copies of its mappings.
    pub(super) fn copy_open(&mut self, file: &OpenFile, name: &str, keys: &mut Keys) -> Copied<()> {
        let index = self.find_or_create(file.key(), name, keys)?;
        let Memfd { copy, filled, .. } = &mut self.memfds[index];
        if filled.is_empty() {
            self.room = self.room.checked_sub(file.stat.st_blocks as u64 * 512).ok_or(TOO_LARGE)?;
            copy_unnamed_file(file, copy)?;
            fs::fcntl_add_seals(&*copy, fs::fcntl_get_seals(&file.fd)?)?;
            filled.push(0..u64::MAX);
        }
        Ok(())
    }

    /// Copies the part of a memfd or of anonymous memory that `area` maps.
    pub(super) fn copy_mapped(
        &mut self,
        area: &Area,
        name: &str,
        from: &Remote,
        keys: &mut Keys,
    ) -> Copied<()> {
        let index = self.find_or_create(area.key, name, keys)?;
        let (Memfd { copy, filled, .. }, mapping) = (&mut self.memfds[index], &area.mapping);
        let (start, end) = (mapping.offset, mapping.offset_of(mapping.range.end));
        if filled.iter().any(|it| it.start <= start && end <= it.end) {
            return Ok(());
        }
        refuse_if(!mapping.is_shared, "a closed memfd has a private mapping")?;
        copy.set_len(copy.metadata()?.len().max(end))?;
        filled.push(start..end);
        read_pages(area, from, &mut self.room, &|address, bytes| {
            Ok(copy.write_all_at(bytes, mapping.offset_of(address))?)
        })
    }

    /// Opens the copy of a memfd or of anonymous memory.
    pub(super) fn open(&self, original: FileKey, flags: OFlags) -> Copied<OwnedFd> {
        let memfd = self.memfds.iter().find(|it| it.original == original);
        let copy = memfd.ok_or("a file is being closed")?.copy.try_clone()?;
        Ok(OpenFile::new(copy.into())?.reopen(flags)?)
    }

    /// Attaches the copy of the System V segment that `area` maps, and fills it the first time.
    pub(super) fn attach(
        &mut self,
        area: &Area,
        segments: &[Segment],
        from: &Remote,
        to: &Remote,
    ) -> Copied<()> {
        let Range { start, end } = area.mapping.range;
        // The kernel reports a segment's id as its inode number, and its first key in its path.
        let segment = segments.iter().find(|it| {
            it.id == area.key.inode
                && it.size.next_multiple_of(PAGE) == end - start
                && area.mapping.path == format!("/SYSV{:08x}{DELETED}", it.key)
        });
        let segment = segment.ok_or("a System V segment is removed or partly mapped")?;
        segments::attach(segment, to, start)?;
        let is_plain = area.has("rd") && area.has("wr") && !area.has("ex") && !area.has("dc");
        refuse_if(!is_plain, "a System V segment is read-only or special")?;
        if self.filled_segments.contains(&segment.id) {
            return Ok(());
        }
        self.filled_segments.push(segment.id);
        read_pages(area, from, &mut self.room, &|address, bytes| {
            Ok(to.tracee.write_array(Address::new(address), bytes)?)
        })
    }
}

/// Receives the address and the contents of some pages.
type PageWriter<'a> = &'a dyn Fn(u64, &[u8]) -> Copied<()>;

/// Reads the pages of `area` that exist, and subtracts their size from `room`. Reading any other
/// page would allocate it.
fn read_pages(area: &Area, from: &Remote, room: &mut u64, write: PageWriter<'_>) -> Copied<()> {
    let (Range { start, end }, mut states) = (area.mapping.range.clone(), Vec::new());
    for address in (start..end).step_by((LOOKUP_PAGES * PAGE) as usize) {
        let count = ((end - address) / PAGE).min(LOOKUP_PAGES);
        from.call(libc::SYS_mincore, &[address, count * PAGE, from.buffer()])?;
        states.extend(from.tracee.read_array(Address::new(from.buffer()), count as usize)?);
    }
    // `mincore` does not distinguish a swapped page from a missing one.
    let is_swapped = |it: &Area| it.key == area.key && it.has_swapped_pages;
    refuse_if(read_areas(from.host_tid())?.iter().any(is_swapped), "shared memory is swapped out")?;
    let source = File::open(format!("/proc/{}/mem", from.host_tid()))?;
    let (mut address, mut buffer) = (start, vec![0; COPY_PAGES * PAGE as usize]);
    for pages in states.chunk_by(|a, b| a == b).flat_map(|run| run.chunks(COPY_PAGES)) {
        let bytes = &mut buffer[..pages.len() * PAGE as usize];
        if pages[0] & 1 == 1 {
            *room = room.checked_sub(bytes.len() as u64).ok_or(TOO_LARGE)?;
            source.read_exact_at(bytes, address)?;
            write(address, bytes)?;
        }
        address += bytes.len() as u64;
    }
    Ok(())
}
