//! The counters of `go build -cover`, from Go 1.20. The layouts are those of `internal/coverage`
//! and `runtime.moduledata`. No symbol is needed, so the binary may be stripped.

use super::{Cursor, Loaded, Problem, base_name, mark_function};
use crate::ipc::{CoveredBlock, CoveredFile};
use crate::node::sdk_detection::find;
use crate::sections::Sections;
use crate::stack::ProcessCode;
use elf::section::SectionHeader;
use std::ops::Range;

const UNKNOWN_FORMAT: Problem = "squall cannot read the coverage format of this version of Go";
/// The size of a `CovMetaBlob`, the record in which a package registers its metadata at startup.
const REGISTRATION_SIZE: u64 = 64;
const PACKAGES_MAX: u64 = 1 << 16;

pub(super) struct Counters {
    /// The section that contains `runtime.firstmoduledata`.
    module: SectionHeader,
    /// The section `.noptrbss`, which ends with the counters.
    variables: SectionHeader,
    /// The packages in the order of their registration, which is the same in every process.
    packages: Vec<Package>,
}

struct Package {
    /// The negative id by which the counters of a runtime package refer to it. Other packages are
    /// identified by their position in the registration order.
    fixed_id: i32,
    /// For each function, the index of its file and the range of its blocks within that file.
    functions: Vec<(usize, Range<usize>)>,
}

struct Module {
    bss: Range<u64>,
    counters: Range<u64>,
}

impl Module {
    /// Finds the `moduledata` fields from `bss` through `ecovctrs` in `words`. They are located by
    /// searching for the known value of the field `noptrbss`.
    fn find(words: &[u64], noptrbss: u64) -> Option<Module> {
        let fields = words.windows(6).find(|it| {
            it[2] == noptrbss && it[0] < it[1] && [it[2], it[4], it[5], it[3]].is_sorted()
        })?;
        Some(Module { bss: fields[0]..fields[1], counters: fields[4]..fields[5] })
    }
}

impl Counters {
    pub(super) fn find(elf: &Sections) -> Result<Option<Counters>, Problem> {
        let Some(info) = elf.read(".go.buildinfo") else { return Ok(None) };
        let is_declared = find(&info, b"\t-cover=true").is_some();
        let module = elf.header(".go.module").or_else(|| elf.header(".noptrdata"));
        let Some((module, variables)) = module.zip(elf.header(".noptrbss")) else {
            return if is_declared { Err(UNKNOWN_FORMAT) } else { Ok(None) };
        };
        // Older Go versions omit `-cover` from the build information, so also look for counters.
        let has_counters = || {
            let bytes = elf.read_at(module.sh_offset, module.sh_size).unwrap_or_default();
            let words = bytes.as_chunks().0.iter().map(|word| u64::from_le_bytes(*word));
            Module::find(&words.collect::<Vec<_>>(), variables.sh_addr)
                .is_some_and(|module| !module.counters.is_empty())
        };
        Ok((is_declared || has_counters()).then(|| Counters {
            module,
            variables,
            packages: vec![],
        }))
    }

    pub(super) fn read(
        &mut self,
        loaded: &Loaded<'_>,
        files: &mut Vec<CoveredFile>,
    ) -> Result<(), Problem> {
        // Ignore a failure before the runtime starts: the module data may not be relocated yet.
        let has_started = |variables: Vec<u64>| variables.iter().any(|word| *word != 0);
        if self.mark_blocks(loaded, files).is_none()
            && loaded.read_section(&self.variables).is_some_and(has_started)
        {
            return Err(UNKNOWN_FORMAT);
        }
        Ok(())
    }

    fn mark_blocks(&mut self, loaded: &Loaded<'_>, files: &mut Vec<CoveredFile>) -> Option<()> {
        let noptrbss = self.variables.sh_addr.wrapping_add(loaded.bias);
        let Module { bss, counters } = Module::find(&loaded.read_section(&self.module)?, noptrbss)?;
        self.add_packages(loaded, &loaded.read_words(bss.start, bss.end - bss.start)?, files)?;
        let mut counters = Cursor(&loaded.read(counters.start, counters.end - counters.start)?);
        while let Some(count) = counters.u32() {
            // Skip zeros: a function writes the header of its counters only when it is called.
            if count == 0 {
                continue;
            }
            let (id, function) = (counters.u32()?.cast_signed(), counters.u32()? as usize);
            let mut counts = Cursor(counters.take(4 * count as usize)?);
            let package = match id {
                1.. => Some(self.packages.get(id as usize - 1)?),
                _ => self.packages.iter().find(|package| package.fixed_id == id),
            };
            // The package may be unknown, because the runtime runs before it registers packages.
            let Some(package) = package else { continue };
            let (file, blocks) = package.functions.get(function)?;
            for block in &mut files[*file].blocks[blocks.clone()] {
                block.is_reached |= counts.u32()? != 0;
                block.is_confirmed = block.is_reached;
            }
        }
        Some(())
    }

    /// Searches the variables in `bss` for the slice of registrations, and parses the new ones.
    fn add_packages(
        &mut self,
        loaded: &Loaded<'_>,
        bss: &[u64],
        files: &mut Vec<CoveredFile>,
    ) -> Option<()> {
        let slice = bss.windows(3).find(|it| {
            [1, it[1], it[2], PACKAGES_MAX, it[0]].is_sorted()
                && read_registration(loaded, it[0]).is_some()
        });
        let Some(&[address, length, _]) = slice else { return Some(()) };
        let mut sources = None;
        for index in self.packages.len() as u64..length {
            let sources =
                sources.get_or_insert_with(|| ProcessCode::read(loaded.tracee.host_tid).go_files());
            let (fixed_id, metadata) =
                read_registration(loaded, address + index * REGISTRATION_SIZE)?;
            let functions = parse_functions(&metadata, sources, files)?;
            self.packages.push(Package { fixed_id, functions });
        }
        Some(())
    }
}

/// Returns the fixed id and the metadata of a package, if its registration is at `address`.
fn read_registration(loaded: &Loaded<'_>, address: u64) -> Option<(i32, Vec<u8>)> {
    let mut fields = Cursor(&loaded.read(address, REGISTRATION_SIZE)?);
    let (metadata, size, hash) = (fields.u64()?, fields.u32()?, fields.take(16)?);
    let (_padding_and_path, id) = (fields.take(20)?, fields.u32()?.cast_signed());
    let header = loaded.read(metadata, 32)?;
    if id >= 0 || header[..4] != size.to_le_bytes() || header[16..] != *hash {
        return None;
    }
    Some((id, loaded.read(metadata, size.into())?))
}

/// Adds the files of a package. `sources` is the result of [`ProcessCode::go_files`].
fn parse_functions(
    metadata: &[u8],
    sources: &[(String, String)],
    files: &mut Vec<CoveredFile>,
) -> Option<Vec<(usize, Range<usize>)>> {
    let mut table = Cursor(metadata);
    let (_size, name, path) = (table.u32()?, table.u32()? as usize, table.u32()? as usize);
    let (_module_and_hash, count) = (table.take(28)?, table.u32()?);
    let (mut offsets, string_count) = (Cursor(table.take(4 * count as usize)?), table.varint()?);
    let strings = table.strings(string_count)?;
    let package = if strings.get(name)? == "main" { "main" } else { strings.get(path)? };
    let directory = find_directory(package, &strings, sources);
    let (mut functions, mut last_file) = (Vec::new(), None);
    while let Some(offset) = offsets.u32() {
        let mut entry = Cursor(metadata.get(offset as usize..)?);
        let (count, _name, file) = (entry.varint()?, entry.varint()?, entry.varint()?);
        if last_file.replace(file) != Some(file) {
            let name = strings.get(file as usize)?.clone();
            let path = directory.map(|it| format!("{it}/{}", base_name(&name))).unwrap_or_default();
            files.push(CoveredFile { name, path, blocks: Vec::new() });
        }
        let (index, blocks) = (files.len() - 1, &mut files.last_mut()?.blocks);
        functions.push((index, blocks.len()..blocks.len() + count as usize));
        for _ in 0..count {
            let start = [entry.varint()?, entry.varint()?];
            let (end, statements) = ([entry.varint()?, entry.varint()?], entry.varint()?);
            blocks.push(CoveredBlock { start, end, statements, ..CoveredBlock::default() });
        }
        let first = blocks.len() - count as usize;
        mark_function(&mut blocks[first..]);
    }
    Some(functions)
}

/// Returns the directory in which a package was compiled. `names` includes its file names.
fn find_directory<'a>(
    package: &str,
    names: &[String],
    sources: &'a [(String, String)],
) -> Option<&'a str> {
    let prefix = format!("{package}.");
    let (_, path) = sources.iter().find(|(function, path)| {
        function.starts_with(&prefix) && names.iter().any(|it| base_name(it) == base_name(path))
    })?;
    Some(path.rsplit_once('/')?.0)
}
