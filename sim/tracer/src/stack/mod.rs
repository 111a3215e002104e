//! Unwinds and symbolises the stacks of stopped threads, and finds functions by name. Nothing here
//! changes a tracee.

mod binary;
mod go;
mod goroutines;
mod maps;
mod own_code;
mod sites;
mod spin_hints;
mod sync_sites;
mod unwind;

#[cfg(test)]
mod tests;

pub(crate) use maps::{Mapping, read_mappings};
pub(crate) use own_code::Client;
pub(crate) use sites::KnownStacks;
pub(crate) use sync_sites::{Operation, OperationKind, SpinRole, SyncSite};

use crate::arch::Registers;
use crate::frame::Frame;
use crate::ptrace::Tracee;
use binary::Binary;
use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;

/// The maximum number of frames that are unwound, not counting inlined calls.
const DEPTH_MAX: usize = 128;

/// Returns the stack of a thread that is in a ptrace-stop, innermost frame first. The stack is
/// empty if the thread is running or has exited.
pub(crate) fn stack_of(tracee: &Tracee) -> Vec<Frame> {
    ProcessCode::read(tracee.host_tid).stack_of(tracee)
}

/// The first instruction of a function.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CodeLocation {
    /// The path of the executable or library on the node.
    pub(crate) file: String,
    /// The offset in `file`.
    pub(crate) offset: u64,
    /// The address in the process.
    pub(crate) address: u64,
}

/// The executable mappings that a process had when they were read.
pub(crate) struct ProcessCode {
    host_pid: i32,
    mappings: Vec<Mapping>,
    /// The file that was looked up last, with the address of its mapping.
    latest: RefCell<Option<(u64, Rc<Binary>)>>,
}

impl ProcessCode {
    /// Reads the mappings of a process. `host_pid` may be the id of any of its live threads.
    pub(crate) fn read(host_pid: i32) -> ProcessCode {
        let mut mappings = read_mappings(host_pid);
        mappings.retain(|mapping| mapping.is_executable);
        ProcessCode { host_pid, mappings, latest: RefCell::default() }
    }

    /// Keeps only the private mappings that overlap `range`.
    pub(crate) fn private_within(mut self, range: &Range<u64>) -> ProcessCode {
        let overlaps = |other: &Range<u64>| other.start < range.end && range.start < other.end;
        self.mappings.retain(|mapping| !mapping.is_shared && overlaps(&mapping.range));
        self
    }

    pub(crate) fn mappings(&self) -> &[Mapping] {
        &self.mappings
    }

    /// Lists the source files of a Go program, as pairs of a function in the file and its path.
    pub(crate) fn go_files(&self) -> Vec<(String, String)> {
        let mut files = Vec::new();
        for binary in self.mappings.iter().filter_map(|it| Binary::load(self.host_pid, it)) {
            binary.go.iter().for_each(|table| table.list_files(&mut files));
        }
        files
    }

    /// Returns true if the section `.rodata` of a mapped file contains `text`.
    pub(crate) fn has_constant(&self, text: &[u8]) -> bool {
        let binaries = self.mappings.iter().filter_map(|it| Binary::load(self.host_pid, it));
        let mut sections = binaries.filter_map(|binary| binary.section(".rodata"));
        sections.any(|(_, bytes)| memchr::memmem::find(bytes, text).is_some())
    }

    /// See [`stack_of`].
    pub(crate) fn stack_of(&self, tracee: &Tracee) -> Vec<Frame> {
        let Ok(registers) = tracee.registers() else { return Vec::new() };
        let mut stack = self.stack_at(tracee, &registers);
        if let Some(frame) = stack.first_mut()
            && frame.file.is_empty()
            && self.mapping_at(frame.offset).is_none()
        {
            let kind = if frame.offset == 0 { "null function pointer" } else { "invalid address" };
            frame.function = Some(format!("[{kind}]"));
        }
        stack
    }

    /// Returns the stack that begins at `registers`, in the memory of `tracee`.
    pub(crate) fn stack_at(&self, tracee: &Tracee, registers: &Registers) -> Vec<Frame> {
        self.symbolise_all(&self.unwind(tracee, registers))
    }

    /// Returns the address in each frame, and whether that is a return address.
    fn unwind(&self, tracee: &Tracee, registers: &Registers) -> Vec<(u64, bool)> {
        let first = unwind::Cursor::new(registers);
        let cursors = std::iter::successors(Some(first), |cursor| {
            cursor.caller(self, tracee).filter(|caller| self.mapping_at(caller.pc()).is_some())
        });
        cursors.take(DEPTH_MAX).map(|cursor| (cursor.pc(), cursor.is_after_call)).collect()
    }

    fn symbolise_all(&self, addresses: &[(u64, bool)]) -> Vec<Frame> {
        let mut frames = Vec::new();
        for (address, is_after_call) in addresses {
            frames.extend(self.symbolise(*address, *is_after_call));
        }
        frames
    }

    /// Returns every function of this name in the mapped files. `name` is a linker symbol, or a
    /// demangled name with or without its parameters, such as `main.(*Store).Put` or `db::flush`.
    pub(crate) fn find_function(&self, name: &str) -> Vec<CodeLocation> {
        let mut found = Vec::new();
        for mapping in &self.mappings {
            let Some(binary) = Binary::load(self.host_pid, mapping) else { continue };
            for offset in binary.find_function(name) {
                let location =
                    |address| CodeLocation { file: mapping.path.clone(), offset, address };
                found.extend(mapping.address_of(offset).map(location));
            }
        }
        found
    }

    /// Returns the addresses of a Go function. Unlike [`ProcessCode::find_function`], this searches
    /// only Go's function table, and no ELF symbols.
    pub(crate) fn find_go_function(&self, name: &str) -> Vec<u64> {
        let find = |mapping: &Mapping| {
            let binary = Binary::load(self.host_pid, mapping)?;
            mapping.address_of(binary.offset_of(binary.go.as_ref()?.entry_of(name)?)?)
        };
        self.mappings.iter().filter_map(find).collect()
    }

    /// Returns the frames for one address: the inlined calls, and then the function itself.
    pub(crate) fn symbolise(&self, address: u64, is_after_call: bool) -> Vec<Frame> {
        let mut frame = Frame { offset: address, ..Frame::default() };
        if let Some(mapping) = self.mapping_at(address).filter(|it| !it.path.is_empty()) {
            (frame.file, frame.offset) = (mapping.path.clone(), mapping.offset_of(address));
            if mapping.is_clock() {
                frame.function = Some("[reading the clock]".to_string());
            }
        }
        // A return address may belong to the next line or function, so look up the byte before it.
        match self.binary_at(address.wrapping_sub(is_after_call.into())) {
            Some((binary, address)) => binary.symbolise(address, &frame),
            None => vec![frame],
        }
    }

    fn mapping_at(&self, address: u64) -> Option<&Mapping> {
        self.mappings.iter().find(|mapping| mapping.range.contains(&address))
    }

    /// Returns the file that is mapped at an address, and the address within that file.
    fn binary_at(&self, address: u64) -> Option<(Rc<Binary>, u64)> {
        let mapping = self.mapping_at(address)?;
        let latest = self.latest.take().filter(|(start, _)| *start == mapping.range.start);
        let binary = match latest {
            Some((_, binary)) => binary,
            None => Binary::load(self.host_pid, mapping)?,
        };
        self.latest.replace(Some((mapping.range.start, binary.clone())));
        let address = binary.address_of(mapping.offset_of(address))?;
        Some((binary, address))
    }
}
