//! Finds the spin hints of an executable or a library, cheaply enough to do so for every file.
//!
//! The code is searched for the bytes of a hint, and only the functions with a match are decoded.
//! As in `sync_sites.rs`, they must be in `.eh_frame`. That leaves out Go's runtime, which spins
//! only briefly before it makes a syscall.
//!
//! A `Binary` is not used, because it would keep a copy of each file of an image in memory.

use super::binary::host_path;
use super::sync_sites::list_functions;
use super::{Mapping, OperationKind, ProcessCode};
use crate::arch::{SPIN_HINT_SIZE, can_have_breakpoint, decode_operations, find_spin_hint_bytes};
use crate::sections::Sections;
use crate::storage::FileKey;
use addr2line::gimli::{BaseAddresses, EhFrame, EhFrameHdr, LittleEndian, UnwindSection};
use elf::abi::SHF_EXECINSTR;
use elf::section::SectionHeader;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;

const CHUNK_SIZE: u64 = 1 << 16;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct FileVersion {
    key: FileKey,
    size: u64,
    /// The `ctime`, in seconds and nanoseconds.
    changed: [i64; 2],
}

thread_local! {
    static SEARCHED: RefCell<BTreeMap<FileVersion, Vec<u64>>> = RefCell::default();
}

impl FileVersion {
    fn read(path: &str) -> Option<FileVersion> {
        let file = std::fs::metadata(path).ok().filter(std::fs::Metadata::is_file)?;
        let mut key = FileKey { device: file.dev(), inode: file.ino() };
        // Each copy of a node mounts its image under another device number.
        if key.is_from_lower_layer() {
            key.device = 0;
        }
        Some(FileVersion { key, size: file.size(), changed: [file.ctime(), file.ctime_nsec()] })
    }
}

impl ProcessCode {
    /// Returns the offsets of the hints in the file of `mapping`. A tracer searches each file once.
    pub(crate) fn spin_hints(&self, mapping: &Mapping) -> Vec<u64> {
        let Some(path) = host_path(self.host_pid, mapping) else { return Vec::new() };
        let Some(version) = FileVersion::read(&path) else { return Vec::new() };
        let search = || find_hints(&path).unwrap_or_default();
        SEARCHED.with_borrow_mut(|searched| searched.entry(version).or_insert_with(search).clone())
    }
}

fn find_hints(path: &str) -> Option<Vec<u64>> {
    let file = Sections::open(path)?;
    let frames = file.header(".eh_frame")?;
    let mut offsets = Vec::new();
    for section in file.headers() {
        if section.sh_flags & u64::from(SHF_EXECINSTR) == 0 {
            continue;
        }
        let candidates = find_candidates(&file, &section)?;
        if candidates.is_empty() {
            continue;
        }
        for function in find_functions(&file, &frames, &candidates)? {
            offsets.extend(decode_hints(&file, &section, function).unwrap_or_default());
        }
    }
    Some(offsets)
}

/// Returns the addresses at which a section has the bytes of a hint. They may also be data, or a
/// part of another instruction.
fn find_candidates(file: &Sections, section: &SectionHeader) -> Option<Vec<u64>> {
    let mut addresses = Vec::new();
    for start in (0..section.sh_size).step_by(CHUNK_SIZE as usize) {
        let size = (section.sh_size - start).min(CHUNK_SIZE + SPIN_HINT_SIZE - 1);
        let code = file.read_at(section.sh_offset.checked_add(start)?, size)?;
        for index in find_spin_hint_bytes(&code) {
            addresses.push(section.sh_addr.checked_add(start + index as u64)?);
        }
    }
    Some(addresses)
}

/// Returns the functions that contain any of the sorted `addresses`.
fn find_functions(
    file: &Sections,
    frames: &SectionHeader,
    addresses: &[u64],
) -> Option<Vec<Range<u64>>> {
    let data = file.read_at(frames.sh_offset, frames.sh_size)?;
    let Some(index) = file.header(".eh_frame_hdr") else {
        // A statically linked program may have no index.
        let mut functions = list_functions(frames.sh_addr, &data);
        functions.retain(|function| addresses.iter().any(|address| function.contains(address)));
        return Some(functions);
    };
    let bases =
        BaseAddresses::default().set_eh_frame(frames.sh_addr).set_eh_frame_hdr(index.sh_addr);
    let index = file.read_at(index.sh_offset, index.sh_size)?;
    let index = EhFrameHdr::new(&index, LittleEndian).parse(&bases, 8).ok()?;
    let (table, frames) = (index.table()?, EhFrame::new(&data, LittleEndian));
    let mut functions = Vec::new();
    for &address in addresses {
        if let Ok(entry) = table.fde_for_address(&frames, &bases, address, EhFrame::cie_from_offset)
            && !entry.is_signal_trampoline()
        {
            functions.push(entry.initial_address()..entry.end_address());
        }
    }
    functions.dedup();
    Some(functions)
}

/// Returns the file offsets of a function's hints, or `None` if the function contains data.
fn decode_hints(
    file: &Sections,
    section: &SectionHeader,
    function: Range<u64>,
) -> Option<Vec<u64>> {
    let start = section.sh_offset + function.start.checked_sub(section.sh_addr)?;
    let code = file.read_at(start, function.end.checked_sub(function.start)?)?;
    let mut offsets = Vec::new();
    for operation in decode_operations(&code, 0)? {
        // `operation.address` can be that of a preceding landing pad.
        if matches!(operation.kind, OperationKind::SpinHint)
            && let index = operation.next - SPIN_HINT_SIZE
            && can_have_breakpoint(&code[index as usize..])
        {
            offsets.push(start + index);
        }
    }
    Some(offsets)
}
