//! Go's function table (`pclntab`), which even a stripped Go program has. The layout follows
//! `pcHeader`, `functab` and `_func` in Go's runtime, from Go 1.18.

use super::binary::{Binary, Elf, section};
use crate::arch::CodeUnit;
use crate::arch::frames::GO_OSYIELD;
use crate::frame::{Frame, SourceLine};
use crate::node::sdk_detection::find;
use std::ops::Range;

/// The table's magic bytes on 64-bit systems, and the offset of the flags in a function's entry.
/// The first format is that of Go 1.20 and later, the second that of Go 1.18 and 1.19.
const FORMATS: [([u8; 8], usize); 2] = [
    ([0xf1, 0xff, 0xff, 0xff, 0, 0, QUANTUM, 8], 41),
    ([0xf0, 0xff, 0xff, 0xff, 0, 0, QUANTUM, 8], 37),
];
/// The sections that can contain the table, depending on the linker and the build mode.
const SECTIONS: [&str; 3] = [".gopclntab", ".data.rel.ro.gopclntab", ".data.rel.ro"];
/// The unit of the code lengths in the table, in bytes.
const QUANTUM: u8 = size_of::<CodeUnit>() as u8;

// The offsets of the header's fields. All but the first hold the offset of a part of the table.
const COUNT: usize = 8;
const NAMES: usize = 32;
const UNITS: usize = 40;
const FILES: usize = 48;
const PC_VALUES: usize = 56;
const FUNCTIONS: usize = 64;

// The offsets of the fields of a function's entry.
const NAME: usize = 4;
const PC_TO_SP: usize = 16;
const PC_TO_FILE: usize = 20;
const PC_TO_LINE: usize = 24;
const PC_TABLE_COUNT: usize = 28;
const UNIT: usize = 32;
/// From Go 1.20, a function's entry ends with its `pcdata` offsets, then its `funcdata` offsets.
const PC_TABLES: usize = 44;
const INLINING_TABLE: usize = 2;
const INLINING_DATA: usize = 3;
const INLINED_CALLS_MAX: usize = 32;
/// The word index in `runtime.moduledata` of the base address for `funcdata` offsets.
const MODULE_DATA_BASE: usize = 40;

// The flags of a function.
const TOP_FRAME: u8 = 1;
const WRITES_SP: u8 = 2;
const ASSEMBLY: u8 = 4;

pub(super) struct GoTable {
    data: &'static [u8],
    flags_offset: usize,
    /// The address of the first Go function.
    pub(super) text: u64,
}

#[derive(Clone, Copy)]
pub(super) struct GoFunction<'t> {
    table: &'t GoTable,
    /// The offset of the function's entry in the table.
    at: usize,
}

impl GoTable {
    pub(super) fn find(elf: &Elf) -> Option<GoTable> {
        section(elf, ".go.buildinfo")?;
        let (_, data) = SECTIONS.into_iter().find_map(|name| section(elf, name))?;
        let locate = |(magic, flags): ([u8; 8], usize)| Some((&data[find(data, &magic)?..], flags));
        let (data, flags_offset) = FORMATS.into_iter().find_map(locate)?;
        let mut table = GoTable { data, flags_offset, text: 0 };
        // An external linker puts Go code after C code. Find its start from the bytes of `osyield`.
        let osyield = table.entry_of("runtime.osyield")? as usize;
        let (address, code) = section(elf, ".text")?;
        table.text = address.checked_add(find(code.get(osyield..)?, &GO_OSYIELD)? as u64)?;
        Some(table)
    }

    fn word(&self, at: usize) -> Option<usize> {
        Some(u32::from_le_bytes(*self.data.get(at..)?.first_chunk()?) as usize)
    }

    fn string(&self, part: usize, offset: usize) -> Option<&'static str> {
        let bytes = self.data.get(self.word(part)? + offset..)?;
        std::ffi::CStr::from_bytes_until_nul(bytes).ok()?.to_str().ok()
    }

    fn function(&self, index: usize) -> Option<GoFunction<'_>> {
        let functions = self.word(FUNCTIONS)?;
        Some(GoFunction { table: self, at: functions + self.word(functions + 8 * index + 4)? })
    }

    /// Returns the address of a function. An assembly function is preferred to its wrapper, which
    /// has the same name.
    pub(super) fn entry_of(&self, name: &str) -> Option<u64> {
        let functions = (0..self.word(COUNT)?).map_while(|index| self.function(index));
        let (names, wanted) = (self.data.get(self.word(NAMES)?..)?, format!("{name}\0"));
        let is_wanted = |at| names.get(at..).is_some_and(|it| it.starts_with(wanted.as_bytes()));
        let named = functions.filter(|function| function.field(NAME).is_some_and(is_wanted));
        named.min_by_key(|function| !function.has_flag(ASSEMBLY))?.entry()
    }

    /// Appends one function name and source path per group of adjacent functions from one file.
    pub(super) fn list_files(&self, files: &mut Vec<(String, String)>) {
        for function in (0..self.word(COUNT).unwrap_or(0)).map_while(|index| self.function(index)) {
            if let Some(source) = function.entry().and_then(|entry| function.source_line(entry))
                && files.last().is_none_or(|(_, path)| *path != source.path)
            {
                // The linker escapes the dots in the last element of an import path.
                files.push((function.name().unwrap_or_default().replace("%2e", "."), source.path));
            }
        }
    }

    /// Returns each function's name and addresses, and whether it is written in assembly.
    pub(super) fn list_functions(&self) -> impl Iterator<Item = (&'static str, Range<u64>, bool)> {
        (0..self.word(COUNT).unwrap_or(0)).map_while(|index| {
            let function = self.function(index)?;
            let end = self.text + self.word(self.word(FUNCTIONS)? + 8 * (index + 1))? as u64;
            Some((function.name()?, function.entry()?..end, function.has_flag(ASSEMBLY)))
        })
    }

    pub(super) fn function_at(&self, address: u64) -> Option<GoFunction<'_>> {
        let offset = address.checked_sub(self.text)? as usize;
        let (functions, count) = (self.word(FUNCTIONS)?, self.word(COUNT)?);
        // The list has one more element, for the end of the last function.
        let (list, _) = self.data.get(functions..)?.as_chunks::<4>().0.as_chunks::<2>();
        let list = list.get(..=count)?;
        let next = list.partition_point(|[start, _]| u32::from_le_bytes(*start) as usize <= offset);
        if next > count { None } else { self.function(next.checked_sub(1)?) }
    }
}

impl GoFunction<'_> {
    fn field(self, offset: usize) -> Option<usize> {
        self.table.word(self.at + offset)
    }

    fn entry(self) -> Option<u64> {
        self.table.text.checked_add(self.field(0)? as u64)
    }

    fn has_flag(self, flag: u8) -> bool {
        self.table.data.get(self.at + self.table.flags_offset).is_some_and(|it| it & flag != 0)
    }

    pub(super) fn name(self) -> Option<&'static str> {
        self.table.string(NAMES, self.field(NAME)?)
    }

    /// Whether unwinding stops at this function. It stops at `runtime.mcall`, because the calling
    /// goroutine may already be running on another thread.
    pub(super) fn is_outermost(self) -> bool {
        self.has_flag(TOP_FRAME) || self.name() == Some("runtime.mcall")
    }

    /// Returns the function's frame size at `address`, or `None` if the function switches stacks.
    pub(super) fn frame_size(self, address: u64) -> Option<u64> {
        if self.has_flag(WRITES_SP) { None } else { self.value(PC_TO_SP, address).map(u64::from) }
    }

    pub(super) fn source_line(self, address: u64) -> Option<SourceLine> {
        let index = self.field(UNIT)? + self.value(PC_TO_FILE, address)? as usize;
        let file = self.table.word(self.table.word(UNITS)? + 4 * index)?;
        let path = self.table.string(FILES, file)?.to_string();
        Some(SourceLine { path, line: self.value(PC_TO_LINE, address)? })
    }

    /// Returns a frame for each inlined call at `address`, and the address of the outermost call
    /// site. Each frame starts as a copy of `base`. Returns `None` unless the table has the layout
    /// of Go 1.20.
    pub(super) fn inlined_calls(
        self,
        binary: &Binary,
        mut address: u64,
        base: &Frame,
    ) -> Option<(Vec<Frame>, u64)> {
        let tables = self.field(PC_TABLE_COUNT)?;
        if tables <= INLINING_TABLE || self.table.flags_offset != FORMATS[0].1 {
            return None;
        }
        // `runtime.moduledata` begins with the address of the function table.
        let (_, data) = binary.section(".go.module").or_else(|| binary.section(".noptrdata"))?;
        let module = &data[find(data, &binary.section(SECTIONS[0])?.0.to_le_bytes())?..];
        let start = u64::from_le_bytes(*module.as_chunks().0.get(MODULE_DATA_BASE)?);
        let offset = self.field(PC_TABLES + 4 * (tables + INLINING_DATA))?;
        let tree = binary.bytes_at(start.checked_add(offset as u64)?)?;
        let (calls, mut frames) = (tree.as_chunks::<4>().0.as_chunks::<4>().0, Vec::new());
        while let Some(index) = self.value(PC_TABLES + 4 * INLINING_TABLE, address) {
            let [_, name, parent, _] = calls.get(index as usize)?.map(u32::from_le_bytes);
            let function = Some(self.table.string(NAMES, name as usize)?.to_string());
            let source = self.source_line(address);
            frames.push(Frame { function, source, is_inlined: true, ..base.clone() });
            address = self.entry()? + u64::from(parent);
            if frames.len() > INLINED_CALLS_MAX || self.table.function_at(address)?.at != self.at {
                return None;
            }
        }
        Some((frames, address))
    }

    /// Looks up an address in one of the function's tables. A table is a list of varint pairs: a
    /// zigzag-encoded change of the value, and the length of code for which the new value holds.
    fn value(self, field: usize, address: u64) -> Option<u32> {
        let offset = self.field(field).filter(|offset| *offset != 0)?;
        let mut bytes = self.table.data.get(self.table.word(PC_VALUES)? + offset..)?;
        let (mut value, mut end) = (-1_i64, self.entry()?);
        while end <= address {
            let (change, length): (u32, u32);
            ((change, length), bytes) = postcard::take_from_bytes(bytes).ok()?;
            if change == 0 && end != self.entry()? {
                return None;
            }
            value += i64::from(change >> 1) ^ -i64::from(change & 1);
            end = end.checked_add(u64::from(length) * u64::from(QUANTUM))?;
        }
        u32::try_from(value).ok()
    }
}
