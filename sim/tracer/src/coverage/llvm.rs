//! The counters of LLVM's source-based code coverage, from LLVM 14, and the coverage mapping that
//! assigns them to regions of source code.

use super::{Cursor, Loaded, Problem, mark_function};
use crate::ipc::{CoveredBlock, CoveredFile};
use crate::sections::Sections;
use elf::section::SectionHeader;
use std::io::Read;
use std::ops::{Range, RangeInclusive};
use std::path::{Path, PathBuf};

const UNKNOWN_FORMAT: Problem = "squall cannot read this version or variant of LLVM's counters";
const COUNTERS: &str = "__llvm_prf_cnts";
/// Versions 6 and 7 of the coverage mapping, which are stored as 5 and 6.
const VERSIONS: RangeInclusive<u32> = 5..=6;
/// The layouts of a `__llvm_prf_data` record, as (size, offset of the counter count). The first is
/// for LLVM 18 and later, the second for older versions.
const RECORD_LAYOUTS: [(usize, usize); 2] = [(64, 48), (48, 40)];
const RAW_PROFILE_MAGIC: &[u8] = b"\x81rforpl\xff";
/// The flag in a region's last column that marks a gap.
const GAP: u32 = 1 << 31;
const EXPRESSION_DEPTH_MAX: u32 = 10_000;

// A term is an encoded count. Its two low bits are one of these tags, and its other bits are the
// index of a counter or of an expression.
const ZERO: u32 = 0;
const COUNTER: u32 = 1;
const DIFFERENCE: u32 = 2;

// The headers of regions that do not begin with a term.
const EXPANSION: u32 = 4;
const SKIPPED: u32 = 2 << 3;
const BRANCH: u32 = 4 << 3;
const MCDC_DECISION: u32 = 5 << 3;
const MCDC_BRANCH: u32 = 6 << 3;

pub(super) struct Counters {
    section: SectionHeader,
    functions: Vec<Function>,
}

/// A record of `__llvm_prf_data`: the hashes of a function's name and structure, and the start and
/// end of its counters.
type Record = [u64; 4];

/// A translation unit: the hash of its file list, and its range in the binary's list of files.
type Unit = (u64, Range<usize>);

#[derive(Default)]
struct Function {
    /// The counters of each copy of the function. An unused function has none.
    counters: Vec<Range<usize>>,
    /// The two terms of each expression.
    expressions: Vec<[u32; 2]>,
    regions: Vec<Region>,
}

struct Region {
    file: usize,
    block: usize,
    term: u32,
}

pub(super) fn has_counters(elf: &Sections) -> bool {
    elf.header(COUNTERS).is_some_and(|section| section.sh_size > 0)
}

impl Counters {
    pub(super) fn parse(elf: &Sections, files: &mut Vec<CoveredFile>) -> Result<Counters, Problem> {
        let mapping = elf.read("__llvm_covmap").zip(elf.read("__llvm_covfun"));
        let (units, functions) =
            mapping.ok_or("it has LLVM's counters, but no coverage mapping")?;
        let mut parse = || {
            let (section, units) = (elf.header(COUNTERS)?, parse_units(&units, files)?);
            let records = RECORD_LAYOUTS.iter().find_map(|it| parse_records(elf, &section, *it))?;
            let functions = parse_functions(&functions, &units, &records, files)?;
            Some(Counters { section, functions })
        };
        parse().ok_or(UNKNOWN_FORMAT)
    }

    pub(super) fn read(
        &self,
        loaded: &Loaded<'_>,
        files: &mut [CoveredFile],
    ) -> Result<(), Problem> {
        // The counters may not be mapped yet: the loader maps a library's code before its data.
        let address = self.section.sh_addr.wrapping_add(loaded.bias);
        if !loaded.mappings.iter().any(|it| it.is_writable && it.range.contains(&address)) {
            return Ok(());
        }
        let all = loaded.read_section(&self.section).ok_or("its counters are not in memory")?;
        if is_zero(&all) && maps_raw_profile(loaded) {
            return Err("its counters have been relocated to a file (LLVM's continuous mode)");
        }
        for function in &self.functions {
            for range in &function.counters {
                let counters = &all[range.clone()];
                if !is_zero(counters) {
                    function.mark_blocks(counters, loaded.threads, files).ok_or(UNKNOWN_FORMAT)?;
                }
            }
        }
        Ok(())
    }
}

fn is_zero(counters: &[u64]) -> bool {
    counters.iter().all(|count| *count == 0)
}

fn maps_raw_profile(loaded: &Loaded<'_>) -> bool {
    let has_magic = |address| loaded.read(address, 8).as_deref() == Some(RAW_PROFILE_MAGIC);
    loaded.mappings.iter().any(|it| it.is_shared && has_magic(it.range.start))
}

/// Returns the sorted records, or `None` if they do not have this layout.
fn parse_records(
    elf: &Sections,
    counters: &SectionHeader,
    (size, count_offset): (usize, usize),
) -> Option<Vec<Record>> {
    let mut address = elf.header("__llvm_prf_data")?.sh_addr;
    let (mut table, mut records) = (Cursor(&elf.read("__llvm_prf_data")?), Vec::new());
    while !table.0.is_empty() {
        let mut fields = Cursor(table.take(size)?);
        let count = u64::from(Cursor(&fields.0[count_offset..]).u32()?);
        let (name, hash) = (fields.u64()?, fields.u64()?);
        let offset = address.wrapping_add(fields.u64()?).checked_sub(counters.sh_addr)?;
        if count == 0 || !offset.is_multiple_of(8) || offset / 8 + count > counters.sh_size / 8 {
            return None;
        }
        records.push([name, hash, offset / 8, offset / 8 + count]);
        address = address.wrapping_add(size as u64);
    }
    records.sort_unstable();
    Some(records)
}

/// Skips the padding after an entry of `section`.
fn align(table: &mut Cursor<'_>, section: &[u8]) {
    let offset = (section.len() - table.0.len()).next_multiple_of(8);
    table.take((offset + table.0.len() - section.len()).min(table.0.len()));
}

fn parse_units(section: &[u8], files: &mut Vec<CoveredFile>) -> Option<Vec<Unit>> {
    let (mut table, mut units) = (Cursor(section), Vec::new());
    while !table.0.is_empty() {
        let [_, size, _, version] = [table.u32()?, table.u32()?, table.u32()?, table.u32()?];
        if !VERSIONS.contains(&version) {
            return None;
        }
        let mut list = Cursor(table.take(size as usize)?);
        let hash = Cursor(&md5::compute(list.0).0).u64()?;
        let (count, size, compressed_size) = (list.varint()?, list.varint()?, list.varint()?);
        let mut bytes = Vec::new();
        if compressed_size > 0 {
            let decoder = flate2::bufread::ZlibDecoder::new(list.0);
            decoder.take(size.into()).read_to_end(&mut bytes).ok()?;
            list = Cursor(&bytes);
        }
        let paths = list.strings(count)?;
        units.push((hash, files.len()..files.len() + paths.len()));
        for path in &paths {
            // The first entry is the compiler's working directory.
            let name = normalise(&Path::new(&paths[0]).join(path));
            let path = normalise(Path::new(path).strip_prefix(&paths[0]).unwrap_or(path.as_ref()));
            files.push(CoveredFile { name, path, blocks: Vec::new() });
        }
        align(&mut table, section);
    }
    Some(units)
}

/// Removes `..`, so that a header has the same name in all translation units.
fn normalise(path: &Path) -> String {
    let mut result = PathBuf::new();
    for part in path {
        if part == ".." && result.file_name().is_some() {
            result.pop();
        } else {
            result.push(part);
        }
    }
    result.to_string_lossy().into_owned()
}

fn parse_functions(
    section: &[u8],
    units: &[Unit],
    records: &[Record],
    files: &mut [CoveredFile],
) -> Option<Vec<Function>> {
    let (mut table, mut functions) = (Cursor(section), Vec::new());
    while !table.0.is_empty() {
        let (name, size, hash, unit) = (table.u64()?, table.u32()?, table.u64()?, table.u64()?);
        let mut mapping = Cursor(table.take(size as usize)?);
        align(&mut table, section);
        let (mut function, mut is_linked) = (Function::default(), false);
        let first = records.partition_point(|record| record[0] < name);
        for &[_, other, start, end] in records[first..].iter().take_while(|it| it[0] == name) {
            is_linked = true;
            if other == hash {
                function.counters.push(start as usize..end as usize);
            }
        }
        // Skip placeholders. A translation unit emits one, with a different hash, for each inline
        // function that it does not use.
        if !is_linked || !function.counters.is_empty() {
            let (_, unit) = units.iter().find(|(hash, _)| *hash == unit)?;
            function.parse(&mut mapping, unit, files)?;
            functions.push(function);
        }
    }
    Some(functions)
}

impl Function {
    fn parse(
        &mut self,
        mapping: &mut Cursor<'_>,
        unit: &Range<usize>,
        files: &mut [CoveredFile],
    ) -> Option<()> {
        // There is one list of regions for the function, and one for each macro expansion in it.
        let (mut lists, mut first_regions) = (Vec::new(), Vec::new());
        for _ in 0..mapping.varint()? {
            lists.push(unit.clone().nth(mapping.varint()? as usize)?);
        }
        for _ in 0..mapping.varint()? {
            self.expressions.push([mapping.varint()?, mapping.varint()?]);
        }
        for file in lists {
            first_regions.push(self.regions.len());
            let first = files[file].blocks.len();
            self.parse_regions(mapping, file, &mut files[file].blocks)?;
            if first_regions.len() == 1 {
                mark_function(&mut files[file].blocks[first..]);
            }
        }
        // A macro expansion takes the count of its first region. That region is in a later list, so
        // iterate backwards.
        for index in (0..self.regions.len()).rev() {
            let header = self.regions[index].term;
            if header & 7 == EXPANSION {
                let first = self.regions.get(*first_regions.get(header as usize >> 3)?);
                self.regions[index].term = first.map_or(ZERO, |region| region.term);
            }
        }
        mapping.0.is_empty().then_some(())
    }

    fn parse_regions(
        &mut self,
        mapping: &mut Cursor<'_>,
        file: usize,
        blocks: &mut Vec<CoveredBlock>,
    ) -> Option<()> {
        let mut line = 0_u32;
        for _ in 0..mapping.varint()? {
            let term = mapping.varint()?;
            let branch_fields = match term {
                BRANCH | MCDC_DECISION => 2,
                MCDC_BRANCH => 5,
                ZERO | SKIPPED => 0,
                _ if term & 7 != 0 => 0,
                _ => return None,
            };
            for _ in 0..branch_fields {
                mapping.varint()?;
            }
            line = line.checked_add(mapping.varint()?)?;
            let (column, lines, last) = (mapping.varint()?, mapping.varint()?, mapping.varint()?);
            if branch_fields == 0 {
                self.regions.push(Region { file, block: blocks.len(), term });
                let (start, end) = ([line, column], [line.checked_add(lines)?, last & !GAP]);
                let (is_gap, is_skipped) = (last & GAP != 0, term == SKIPPED);
                blocks.push(CoveredBlock { start, end, is_gap, is_skipped, ..Default::default() });
            }
        }
        Some(())
    }

    fn mark_blocks(
        &self,
        counters: &[u64],
        threads: usize,
        files: &mut [CoveredFile],
    ) -> Option<()> {
        let mut known = vec![None; self.expressions.len()];
        let mut is_used = vec![false; counters.len()];
        for regions in self.regions.chunk_by(|left, right| left.term == right.term) {
            let term = regions[0].term;
            let count = self.evaluate(term, counters, &mut known, 0)?;
            // LLVM derives some counts from others, assuming that every call has returned. Each
            // thread still in the function can thus add 1 to the count of a branch it never took.
            let has_own_counter =
                term & 3 == COUNTER && !std::mem::replace(&mut is_used[term as usize >> 2], true);
            let excess = if has_own_counter { 0 } else { threads as i64 };
            for region in regions {
                let block = &mut files[region.file].blocks[region.block];
                block.is_reached |= count > 0;
                block.is_confirmed |= count > excess;
            }
        }
        Some(())
    }

    fn evaluate(
        &self,
        term: u32,
        counters: &[u64],
        known: &mut [Option<i64>],
        depth: u32,
    ) -> Option<i64> {
        let (tag, index) = (term & 3, term as usize >> 2);
        if tag == ZERO || tag == COUNTER {
            return Some(if tag == ZERO { 0 } else { counters.get(index)?.cast_signed() });
        }
        if known.get(index)?.is_none() && depth < EXPRESSION_DEPTH_MAX {
            let left = self.evaluate(self.expressions[index][0], counters, known, depth + 1)?;
            let right = self.evaluate(self.expressions[index][1], counters, known, depth + 1)?;
            let addend = if tag == DIFFERENCE { right.wrapping_neg() } else { right };
            known[index] = Some(left.wrapping_add(addend));
        }
        known[index]
    }
}
