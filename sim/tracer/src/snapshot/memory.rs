//! Copies the address space of a process.

use super::descriptors::Channel;
use super::shared_memory::{is_segment, memfd_name, semaphore_path};
use super::{Copied, DELETED, Files, Refusal, TOO_LARGE, field, read_proc, refuse_if};
use crate::ptrace::{Address, Remote, Tracee};
use crate::sandbox::{CLOCK_PATH, Segment};
use crate::stack::{Mapping, read_mappings};
use crate::storage::FileKey;
use libc::{
    SYS_brk, SYS_close, SYS_madvise, SYS_mmap, SYS_mprotect, SYS_munmap, SYS_openat, SYS_prctl,
};
use rustix::fs::{OFlags, makedev};
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;

pub(super) const PAGE: u64 = 4096;
static ZERO_PAGE: [u8; PAGE as usize] = [0; _];
/// How many pages are looked up in `pagemap` at once, and how many are copied at once.
const LOOKUP_PAGES: u64 = 8192;
const COPY_PAGES: usize = 32;
/// The `VmFlags` that `madvise` sets, except the huge page flags, which affect only speed.
const ADVICE: [(&str, i32); 3] =
    [("dc", libc::MADV_DONTFORK), ("dd", libc::MADV_DONTDUMP), ("wf", libc::MADV_WIPEONFORK)];
/// The `VmFlags` of locked, sealed, droppable and hugetlb mappings, and of guard regions.
const REFUSED_FLAGS: [&str; 5] = ["lo", "sl", "dp", "ht", "gu"];

pub(super) struct Area {
    pub(super) mapping: Mapping,
    pub(super) key: FileKey,
    pub(super) has_swapped_pages: bool,
    flags: String,
    has_private_pages: bool,
}

impl Area {
    pub(super) fn has(&self, flag: &str) -> bool {
        self.flags.split(' ').any(|it| it == flag)
    }
}

/// Returns true for the mappings that a new process already has, at the same address.
fn is_fixed(mapping: &Mapping) -> bool {
    mapping.path.starts_with("[v") || mapping.path == CLOCK_PATH
}

/// Returns the file of the mapping whose entry in `smaps` is `lines`.
fn parse_key(lines: &str) -> Option<FileKey> {
    let mut words = lines.split_whitespace();
    let (major, minor) = words.nth(3)?.split_once(':')?;
    let [major, minor] = [major, minor].map(|hex| u32::from_str_radix(hex, 16).ok());
    Some(FileKey { device: makedev(major?, minor?), inode: words.next()?.parse().ok()? })
}

pub(super) fn read_areas(host_pid: i32) -> Copied<Vec<Area>> {
    let (text, mut areas) = (read_proc(host_pid, "smaps")?, Vec::new());
    let mut rest = &text[..];
    while let Some((lines, after)) = rest.split_once("\nVmFlags:") {
        let flags;
        (flags, rest) = after.split_once('\n').unwrap_or((after, ""));
        let mapping = lines.lines().next().and_then(Mapping::parse).ok_or("smaps is malformed")?;
        let key = parse_key(lines).ok_or("smaps is malformed")?;
        let has_swapped_pages = field(lines, "Swap")? != "0 kB";
        let has_private_pages =
            !mapping.is_shared && (field(lines, "Anonymous")? != "0 kB" || has_swapped_pages);
        let is_unnamed = mapping.is_shared && !mapping.path.starts_with('/');
        let is_removed = mapping.path.ends_with(DELETED) && memfd_name(&mapping.path).is_none();
        if is_unnamed || is_removed && !mapping.is_shared {
            return Err(Refusal(format!("{} is mapped", mapping.path)));
        }
        let area =
            Area { mapping, key, has_swapped_pages, flags: flags.to_string(), has_private_pages };
        refuse_if(REFUSED_FLAGS.iter().any(|it| area.has(it)), "memory is locked or special")?;
        areas.push(area);
    }
    Ok(areas)
}

pub(super) fn find_clock(areas: &[Area]) -> Copied<u64> {
    let clock = areas.iter().find(|it| it.mapping.path == CLOCK_PATH && it.mapping.is_executable);
    Ok(clock.ok_or("a process has no clock")?.mapping.range.start)
}

/// Replaces the memory of the new process `to` by that of `from`.
pub(super) fn copy(
    areas: &[Area],
    segments: &[Segment],
    from: &Remote,
    to: &Remote,
    files: &mut Files,
) -> Copied<()> {
    for mapping in read_mappings(to.host_tid()) {
        let Range { start, end } = mapping.range;
        if is_fixed(&mapping) {
            let is_same = |it: &Area| it.mapping.range == (start..end) && is_fixed(&it.mapping);
            refuse_if(!areas.iter().any(is_same), "the address space has another layout")?;
        } else {
            to.call(SYS_munmap, &[start, end - start])?;
        }
    }
    let is_same_file = |a: &Area, b: &Area| {
        (a.key, &a.mapping.path, a.has("sh")) == (b.key, &b.mapping.path, b.has("sh"))
    };
    for group in areas.chunk_by(is_same_file).filter(|group| !is_fixed(&group[0].mapping)) {
        if is_segment(&group[0].mapping.path) {
            group.iter().try_for_each(|it| files.shared_memory.attach(it, segments, from, to))?;
            continue;
        }
        let fd = open_mapped_file(group, from, to, files)?;
        group.iter().try_for_each(|area| map(area, fd, to))?;
        fd.map(|fd| to.call(SYS_close, &[fd])).transpose()?;
    }
    copy_pages(areas, from, to)?;
    copy_boundaries(from, to)
}

/// Opens the file that all of `areas` map in `to`. Returns `None` for private anonymous memory.
fn open_mapped_file(
    areas: &[Area],
    from: &Remote,
    to: &Remote,
    files: &mut Files,
) -> Copied<Option<u64>> {
    let Area { key, mapping: Mapping { path, .. }, .. } = &areas[0];
    let access = if areas[0].has("sh") { OFlags::RDWR } else { OFlags::RDONLY };
    let semaphore = semaphore_path(path);
    if let Some(path) = semaphore {
        files.create_semaphore(*key, path)?;
    }
    if let Some(name) = memfd_name(path).or(semaphore) {
        for area in areas {
            files.shared_memory.copy_mapped(area, name, from, &mut files.keys)?;
        }
        Channel::open(to, 2)?.pass(&files.shared_memory.open(*key, access)?, 0)?;
        return Ok(Some(0));
    } else if !path.starts_with('/') {
        return Ok(None);
    } else if path.ends_with(DELETED) {
        let copy = files.open_removed(&areas[0], access)?;
        Channel::open(to, 2)?.pass(&copy, 0)?;
        return Ok(Some(0));
    } else if access == OFlags::RDONLY && files.keys.rewritten.contains(key) {
        return Err(Refusal(format!("{path} is mapped, and differs from the image")));
    }
    let arguments = [libc::AT_FDCWD as u64, to.put_text(path)?, access.bits().into()];
    Ok(Some(to.call(SYS_openat, &arguments)?))
}

fn map(area: &Area, fd: Option<u64>, to: &Remote) -> Copied<()> {
    let Mapping { range: Range { start, end }, offset, is_shared, ref path, .. } = area.mapping;
    let select = |bits: &[(&str, i32)]| {
        bits.iter().filter(|(flag, _)| area.has(flag)).fold(0, |all, (_, bit)| all | *bit as u64)
    };
    let access =
        select(&[("rd", libc::PROT_READ), ("wr", libc::PROT_WRITE), ("ex", libc::PROT_EXEC)]);
    // Map the region as writable first to restore its `ac` flag, which affects how regions merge.
    let first_access = access | select(&[("ac", libc::PROT_WRITE)]);
    let flags = libc::MAP_FIXED
        | if is_shared { libc::MAP_SHARED } else { libc::MAP_PRIVATE }
        | if fd.is_none() { libc::MAP_ANONYMOUS } else { 0 };
    let flags = flags as u64 | select(&[("gd", libc::MAP_GROWSDOWN), ("nr", libc::MAP_NORESERVE)]);
    to.call(SYS_mmap, &[start, end - start, first_access, flags, fd.unwrap_or(u64::MAX), offset])?;
    if first_access != access {
        to.call(SYS_mprotect, &[start, end - start, access])?;
    }
    for (_, advice) in ADVICE.iter().filter(|(flag, _)| area.has(flag)) {
        to.call(SYS_madvise, &[start, end - start, *advice as u64])?;
    }
    if let Some(name) = path.strip_prefix("[anon:").and_then(|rest| rest.strip_suffix(']')) {
        to.call(SYS_prctl, &[libc::PR_SET_VMA as u64, 0, start, end - start, to.put_text(name)?])?;
    }
    Ok(())
}

/// Copies the pages in which `from` differs from new mappings.
fn copy_pages(areas: &[Area], from: &Remote, to: &Remote) -> Copied<()> {
    let target = File::options().write(true).open(format!("/proc/{}/mem", to.host_tid()))?;
    visit_changed_pages(areas, &from.tracee, &mut |mapping, address, bytes| {
        if mapping.is_readable && mapping.is_writable {
            to.tracee.write_array(Address::new(address), bytes)?;
        } else {
            target.write_all_at(bytes, address)?;
        }
        Ok(())
    })
}

/// Returns the bytes of private memory that a copy of a process needs. Refuses more than `limit`.
pub(crate) fn measure_private_memory(host_pid: i32, limit: u64) -> Copied<u64> {
    let mut size = 0;
    visit_changed_pages(&read_areas(host_pid)?, &Tracee::new(host_pid), &mut |_, _, bytes| {
        size += bytes.len() as u64;
        refuse_if(size > limit, TOO_LARGE)
    })?;
    Ok(size)
}

/// Receives adjacent pages of a mapping, as their address and their contents.
type PageVisitor<'v> = &'v mut dyn FnMut(&Mapping, u64, &[u8]) -> Copied<()>;

/// Visits the pages that belong to no file, except for anonymous pages of zeros.
fn visit_changed_pages(areas: &[Area], tracee: &Tracee, visit: PageVisitor<'_>) -> Copied<()> {
    // Bits 63, 62 and 61 of a `pagemap` entry mean present, swapped and file-backed.
    let is_private = |entry: &u64| entry >> 62 != 0 && entry >> 61 & 1 == 0;
    let pagemap = File::open(format!("/proc/{}/pagemap", tracee.host_tid))?;
    let source = File::open(format!("/proc/{}/mem", tracee.host_tid))?;
    let mut buffer = vec![0; COPY_PAGES * PAGE as usize];
    for Area { mapping, .. } in areas.iter().filter(|area| area.has_private_pages) {
        let mut address = mapping.range.start;
        // The first pages are always copied: whether a mapping has had any affects how it merges.
        let mut omits_zeros = false;
        while address < mapping.range.end {
            let count = ((mapping.range.end - address) / PAGE).min(LOOKUP_PAGES);
            let mut entries = vec![0_u64; count as usize];
            pagemap.read_exact_at(bytemuck::cast_slice_mut(&mut entries), address / PAGE * 8)?;
            let runs = entries.chunk_by(|a, b| is_private(a) == is_private(b));
            for pages in runs.flat_map(|run| run.chunks(COPY_PAGES)) {
                let bytes = &mut buffer[..pages.len() * PAGE as usize];
                if is_private(&pages[0]) {
                    if mapping.is_readable && mapping.is_writable {
                        tracee.read_into(&[[address, bytes.len() as u64]], bytes)?;
                    } else {
                        // `/proc/PID/mem` is slower, but works regardless of the pages' protection.
                        source.read_exact_at(bytes, address)?;
                    }
                    if omits_zeros {
                        visit_nonzero_pages(mapping, address, bytes, visit)?;
                    } else {
                        visit(mapping, address, bytes)?;
                    }
                    omits_zeros = !mapping.path.starts_with('/');
                }
                address += bytes.len() as u64;
            }
        }
    }
    Ok(())
}

fn visit_nonzero_pages(
    mapping: &Mapping,
    start: u64,
    bytes: &[u8],
    visit: PageVisitor<'_>,
) -> Copied<()> {
    let mut address = start;
    for pages in bytes.as_chunks::<{ PAGE as usize }>().0.split(|page| *page == ZERO_PAGE) {
        if !pages.is_empty() {
            visit(mapping, address, pages.as_flattened())?;
        }
        address += (pages.len() as u64 + 1) * PAGE;
    }
    Ok(())
}

/// Tells the kernel where the heap, the stack, the arguments and the environment are.
fn copy_boundaries(from: &Remote, to: &Remote) -> Copied<()> {
    /// The fields of `/proc/PID/stat`, in the order of `struct prctl_mm_map` without `brk`.
    const FIELDS: [usize; 10] = [26, 27, 45, 46, 47, 28, 48, 49, 50, 51];
    const MAP_SIZE: u64 = 104;
    let stat = super::attributes::read_stat(from.host_tid())?;
    let auxiliary = std::fs::read(format!("/proc/{}/auxv", from.host_tid()))?;
    let mut words = FIELDS.map(|number| stat[number] as u64).to_vec();
    words.insert(5, from.call(SYS_brk, &[0])?);
    // The upper half of the last word is `exe_fd`, where -1 keeps the current executable.
    words.extend([to.buffer() + MAP_SIZE, auxiliary.len() as u64 | u64::MAX << 32]);
    let map = to.put(&[bytemuck::cast_slice(&words), &auxiliary[..]].concat())?;
    to.call(SYS_prctl, &[libc::PR_SET_MM as u64, libc::PR_SET_MM_MAP as u64, map, MAP_SIZE])?;
    Ok(())
}
