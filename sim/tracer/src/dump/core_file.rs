//! Writes an ELF core file like the kernel's; see core(5). Untouched memory becomes holes.
//! Unmodified file mappings are omitted, because a debugger can read them from the files.

use super::Writer;
use super::process::StoppedThread;
use crate::arch::{CORE_REGISTER_SETS, ELF_MACHINE, cpu_model};
use crate::stack::Mapping;
use elf::abi::{
    ET_CORE, NT_AUXV, NT_FILE, NT_PRPSINFO, NT_PRSTATUS, PF_R, PF_W, PF_X, PT_LOAD, PT_NOTE,
};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;

const PAGE: u64 = 4096;
const HEADER_SIZE: u16 = 64;
const SEGMENT_HEADER_SIZE: u16 = 56;
/// Larger mappings are omitted. They are the terabytes of shadow memory that sanitizers reserve.
const MAPPING_SIZE_MAX: u64 = 1 << 38;
const PAGES_PER_READ: u64 = 256;

// The bits of an entry of `/proc/PID/pagemap`.
const PRESENT_OR_SWAPPED: u64 = 0b11 << 62;
const FILE_OR_SHARED: u64 = 1 << 61;

pub(super) struct CoreProcess<'a> {
    pub(super) host_tid: i32,
    /// The process's id on its node.
    pub(super) pid: i32,
    pub(super) signal: i32,
    pub(super) arguments: &'a str,
    pub(super) threads: Vec<StoppedThread>,
    pub(super) mappings: Vec<Mapping>,
}

/// How much of a mapping goes into the core.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Extent {
    Nothing,
    /// Only the first page. It has the build id by which a debugger recognises the file.
    ElfHeader,
    /// Only the pages that the process has touched. Reading an untouched page of a shared mapping
    /// would allocate it on the node's volume.
    TouchedPages,
    AllPages,
}

struct Memory {
    contents: File,
    pagemap: File,
}

pub(super) fn write(process: &CoreProcess<'_>, core: &File, writer: &mut Writer) -> io::Result<()> {
    let open = |name: &str| File::open(format!("/proc/{}/{name}", process.host_tid));
    let memory = Memory { contents: open("mem")?, pagemap: open("pagemap")? };
    let count = u16::try_from(process.mappings.len() + 1).map_err(io::Error::other)?;
    let notes = notes(process)?;
    let notes_offset = u64::from(HEADER_SIZE) + u64::from(SEGMENT_HEADER_SIZE) * u64::from(count);
    let mut headers = file_header(count);
    push_segment(&mut headers, [PT_NOTE, 0], [notes_offset, 0, 0, notes.len() as u64, 0, 4]);
    let mut offset = (notes_offset + notes.len() as u64).next_multiple_of(PAGE);
    writer.reserve(offset)?;
    for mapping in &process.mappings {
        let (start, size) = (mapping.range.start, mapping.range.end - mapping.range.start);
        let extent = memory.extent_of(mapping);
        let stored = match extent {
            Extent::Nothing => 0,
            Extent::ElfHeader => PAGE,
            Extent::TouchedPages | Extent::AllPages => size,
        };
        for at in (0..stored).step_by((PAGES_PER_READ * PAGE) as usize) {
            let pages = PAGES_PER_READ.min((stored - at) / PAGE);
            let bytes = memory.read(start + at, pages, extent == Extent::TouchedPages);
            write_sparse(core, &bytes, offset + at, writer)?;
        }
        let flags = u32::from(mapping.is_readable) * PF_R
            + u32::from(mapping.is_writable) * PF_W
            + u32::from(mapping.is_executable) * PF_X;
        push_segment(&mut headers, [PT_LOAD, flags], [offset, start, 0, stored, size, PAGE]);
        offset += stored;
    }
    core.write_all_at(&[headers, notes].concat(), 0)?;
    core.set_len(offset)
}

fn write_sparse(core: &File, bytes: &[u8], offset: u64, writer: &mut Writer) -> io::Result<()> {
    for (at, page) in (offset..).step_by(PAGE as usize).zip(bytes.chunks(PAGE as usize)) {
        if page != [0; PAGE as usize] {
            writer.reserve(PAGE)?;
            core.write_all_at(page, at)?;
        }
    }
    Ok(())
}

impl Memory {
    fn page_entries(&self, address: u64, pages: u64) -> Vec<u64> {
        let mut entries = vec![0; pages as usize];
        // The page of `[vsyscall]` has no entry, and so counts as untouched.
        let _ = self.pagemap.read_at(bytemuck::cast_slice_mut(&mut entries), address / PAGE * 8);
        entries
    }

    fn extent_of(&self, mapping: &Mapping) -> Extent {
        let (start, size) = (mapping.range.start, mapping.range.end - mapping.range.start);
        let is_changed =
            |entry: &u64| entry & PRESENT_OR_SWAPPED != 0 && entry & FILE_OR_SHARED == 0;
        if !mapping.is_readable || size > MAPPING_SIZE_MAX || mapping.path.starts_with("[vvar") {
            Extent::Nothing
        } else if mapping.is_clock() {
            Extent::AllPages
        } else if !mapping.has_file() || mapping.is_shared && mapping.is_writable {
            Extent::TouchedPages
        } else if self.page_entries(start, size / PAGE).iter().any(is_changed) {
            Extent::AllPages
        } else if mapping.offset == 0 {
            Extent::ElfHeader
        } else {
            Extent::Nothing
        }
    }

    /// Reads pages. Skipped or unreadable pages are zeros. If all are skipped, the result is empty.
    fn read(&self, address: u64, pages: u64, only_touched: bool) -> Vec<u8> {
        let entries = self.page_entries(address, pages);
        let is_wanted = |entry: &u64| !only_touched || entry & PRESENT_OR_SWAPPED != 0;
        let (mut bytes, mut start) = (Vec::new(), 0);
        for run in entries.chunk_by(|a, b| is_wanted(a) == is_wanted(b)) {
            let end = start + run.len() * PAGE as usize;
            if is_wanted(&run[0]) {
                if bytes.is_empty() {
                    bytes = vec![0; (pages * PAGE) as usize];
                }
                // Ignore errors, because a mapping may extend past the end of its file.
                let _ = self.contents.read_exact_at(&mut bytes[start..end], address + start as u64);
            }
            start = end;
        }
        bytes
    }
}

fn file_header(segments: u16) -> Vec<u8> {
    // 64 bits, little-endian, version 1.
    let mut header = b"\x7fELF\x02\x01\x01\0\0\0\0\0\0\0\0\0".to_vec();
    header.extend(bytemuck::bytes_of(&[ET_CORE, ELF_MACHINE, 1, 0]));
    // The entry point, and the offsets of the program headers and the section headers.
    header.extend(bytemuck::bytes_of(&[0, u64::from(HEADER_SIZE), 0]));
    header.extend(bytemuck::bytes_of(&[0, 0, HEADER_SIZE, SEGMENT_HEADER_SIZE, segments, 0, 0, 0]));
    header
}

/// Appends an `Elf64_Phdr`: its type and flags, then its offset, virtual and physical address, size
/// in the file and in memory, and alignment.
fn push_segment(headers: &mut Vec<u8>, kind_and_flags: [u32; 2], fields: [u64; 6]) {
    headers.extend(bytemuck::bytes_of(&kind_and_flags));
    headers.extend(bytemuck::bytes_of(&fields));
}

fn notes(process: &CoreProcess<'_>) -> io::Result<Vec<u8>> {
    let mut notes = Vec::new();
    let mut push = |kind: u64, contents: &[u8]| {
        let owner = if kind == elf::abi::NT_ARM_TLS { "LINUX\0" } else { "CORE\0" };
        notes.extend(bytemuck::bytes_of(&[owner.len() as u32, contents.len() as u32, kind as u32]));
        notes.extend(format!("{owner:\0<8}").bytes());
        notes.extend(contents);
        notes.resize(notes.len().next_multiple_of(4), 0);
    };
    push(NT_PRPSINFO, &process_info(process));
    for thread in &process.threads {
        push(NT_PRSTATUS, &thread_status(thread, process.signal));
        let mut registers = [0; 1024];
        for kind in CORE_REGISTER_SETS {
            if let Ok(size) = thread.tracee.read_register_set(kind, &mut registers) {
                push(kind, &registers[..size]);
            }
        }
    }
    // The kernel's auxiliary vector lists the host's CPU features, so a debugger would expect the
    // matching registers in the core. Report the features of the emulated CPU instead.
    let mut auxiliary = fs::read(format!("/proc/{}/auxv", process.host_tid))?;
    for [key, value] in auxiliary.as_chunks_mut::<8>().0.as_chunks_mut::<2>().0 {
        let fixed = cpu_model::auxiliary_values().into_iter().find(|it| it.0.to_le_bytes() == *key);
        *value = fixed.map_or(*value, |it| it.1.to_le_bytes());
    }
    push(NT_AUXV, &auxiliary);
    push(NT_FILE, &mapped_files(&process.mappings));
    Ok(notes)
}

/// Copies at most `size_max` bytes of `value` into the C struct `target`, at `offset`.
fn set_field(target: &mut [u8], offset: usize, size_max: usize, value: &[u8]) {
    let size = value.len().min(size_max);
    target[offset..offset + size].copy_from_slice(&value[..size]);
}

/// Returns a `struct elf_prpsinfo` with `pr_pid`, `pr_fname` and `pr_psargs`.
fn process_info(process: &CoreProcess<'_>) -> [u8; 136] {
    let mut info = [0; _];
    let name = fs::read_link(format!("/proc/{}/exe", process.host_tid)).unwrap_or_default();
    set_field(&mut info, 24, 4, &process.pid.to_le_bytes());
    set_field(&mut info, 40, 15, name.file_name().unwrap_or_default().as_encoded_bytes());
    set_field(&mut info, 56, 79, process.arguments.as_bytes());
    info
}

/// Returns a `struct elf_prstatus` with `pr_info.si_signo`, `pr_cursig`, `pr_pid` and `pr_reg`.
fn thread_status(thread: &StoppedThread, signal: i32) -> Vec<u8> {
    let mut status = [0; 112];
    let registers = thread.tracee.registers().unwrap_or_default();
    set_field(&mut status, 0, 4, &signal.to_le_bytes());
    set_field(&mut status, 12, 2, &signal.to_le_bytes());
    set_field(&mut status, 32, 4, &thread.tid.to_le_bytes());
    [&status[..], bytemuck::cast_slice(&registers.0), &[0; 8]].concat()
}

/// Returns the contents of `NT_FILE`: the count and the page size, then the addresses and the page
/// offset of each mapping, then their paths.
fn mapped_files(mappings: &[Mapping]) -> Vec<u8> {
    let (mut words, mut paths) = (vec![0, PAGE], Vec::new());
    for mapping in mappings.iter().filter(|mapping| mapping.has_file()) {
        words[0] += 1;
        words.extend([mapping.range.start, mapping.range.end, mapping.offset / PAGE]);
        paths.extend(mapping.path.bytes().chain([0]));
    }
    [bytemuck::cast_slice(&words), &paths[..]].concat()
}
