//! Reads the coverage counters of Go and LLVM from the memory of stopped processes.
//!
//! Only whether a block was reached is recorded. So reading a process twice, or reading the counts
//! that a child has inherited, counts nothing twice. Nothing here changes a tracee.

mod go;
mod llvm;

use crate::ipc::{CoverageReport, CoveredFile};
use crate::node::sdk_detection::find;
use crate::ptrace::{Ptr, Tracee};
use crate::sections::{SECTION_SIZE_MAX, Sections};
use crate::stack::{Mapping, read_mappings};
use elf::section::SectionHeader;
use std::os::unix::fs::MetadataExt;

/// Why the counters of a binary cannot be read.
type Problem = &'static str;

const SANCOV_SECTIONS: [&str; 3] = ["__sancov_cntrs", "__sancov_guards", "__sancov_bools"];
/// gcov has no section of its own, so it is detected by a string in its runtime. That runtime is
/// linked last, so only this many bytes at the end of `.rodata` are searched.
const GCOV_TAIL_SIZE: u64 = 4096;

/// The coverage of all nodes of a run.
#[derive(Default)]
pub(crate) struct Coverage {
    binaries: Vec<Binary>,
    report: CoverageReport,
}

struct Binary {
    /// The file's device, inode number, size and modification time.
    id: [u64; 5],
    /// The `.text` section header, used to locate the binary in memory, and the binary's counters.
    /// `None` if it has no readable counters.
    counters: Option<(SectionHeader, Counters)>,
    files: Vec<CoveredFile>,
}

enum Counters {
    Go(go::Counters),
    Llvm(llvm::Counters),
}

/// A binary in the memory of a process.
struct Loaded<'a> {
    tracee: &'a Tracee,
    mappings: &'a [Mapping],
    threads: usize,
    /// The difference between addresses in memory and in the ELF file.
    bias: u64,
}

impl Loaded<'_> {
    fn read(&self, address: u64, size: u64) -> Option<Vec<u8>> {
        if size > SECTION_SIZE_MAX {
            return None;
        }
        self.tracee.read_array(Ptr::new(address), size as usize).ok()
    }

    fn read_words(&self, address: u64, size: u64) -> Option<Vec<u64>> {
        if size > SECTION_SIZE_MAX {
            return None;
        }
        self.tracee.read_array(Ptr::new(address), size as usize / 8).ok()
    }

    fn read_section(&self, section: &SectionHeader) -> Option<Vec<u64>> {
        self.read_words(section.sh_addr.wrapping_add(self.bias), section.sh_size)
    }
}

impl Coverage {
    /// Returns true if the executable of a process has counters that can be read.
    pub(crate) fn is_instrumented(&mut self, host_pid: i32) -> bool {
        let (path, name) = executable(host_pid);
        self.load(&path, &name).is_some_and(|index| self.binaries[index].counters.is_some())
    }

    /// Reads the counters of a process's executable and libraries.
    pub(crate) fn read(&mut self, tracee: &Tracee, threads: usize, is_instrumented: bool) {
        let (mappings, (link, target)) =
            (&read_mappings(tracee.host_tid), executable(tracee.host_tid));
        for mapping in mappings.iter().filter(|it| it.is_executable && !it.is_shared) {
            let name = &mapping.path;
            let path = format!("/proc/{}/root{name}", tracee.host_tid);
            if let Some(index) = self.load(if *name == target { &link } else { &path }, name)
                && let Binary { counters: Some((text, counters)), files, .. } =
                    &mut self.binaries[index]
                && let Some(address) = mapping.address_of(text.sh_offset)
            {
                let bias = address.wrapping_sub(text.sh_addr);
                let loaded = Loaded { tracee, mappings, threads, bias };
                let result = match counters {
                    Counters::Go(counters) => counters.read(&loaded, files),
                    Counters::Llvm(counters) => counters.read(&loaded, files),
                };
                if let Err(problem) = result {
                    self.binaries[index].counters = None;
                    self.add_problem(name, problem);
                } else if !is_instrumented {
                    let problem = "its counters are read only at the end of a run, because the \
                                   executable that loads it has none";
                    self.add_problem(name, problem);
                }
            }
        }
    }

    pub(crate) fn into_report(mut self) -> CoverageReport {
        for binary in self.binaries.iter_mut().filter(|it| it.counters.is_some()) {
            self.report.files.append(&mut binary.files);
        }
        self.report.files.retain(|file| !file.blocks.is_empty());
        self.report
    }

    /// Returns a file's index in `binaries`. The file is at `path` on the host, `name` on its node.
    fn load(&mut self, path: &str, name: &str) -> Option<usize> {
        let file = std::fs::metadata(path).ok().filter(std::fs::Metadata::is_file)?;
        let [seconds, nanos] = [file.mtime(), file.mtime_nsec()].map(i64::cast_unsigned);
        let id = [file.dev(), file.ino(), file.size(), seconds, nanos];
        if let Some(index) = self.binaries.iter().position(|binary| binary.id == id) {
            return Some(index);
        }
        let (mut counters, mut files) = (None, Vec::new());
        if let Some(elf) = Sections::open(path) {
            match find_counters(&elf, &mut files) {
                Ok(found) => counters = elf.header(".text").zip(found),
                Err(problem) => self.add_problem(name, problem),
            }
            if matches!(counters, Some((_, Counters::Go(_)))) && llvm::has_counters(&elf) {
                self.add_problem(name, "it has counters of Go and of LLVM, and only Go's are read");
            }
        }
        self.binaries.push(Binary { id, counters, files });
        Some(self.binaries.len() - 1)
    }

    fn add_problem(&mut self, name: &str, problem: Problem) {
        let problem = format!("{}: {problem}", base_name(name));
        if !self.report.problems.contains(&problem) {
            self.report.problems.push(problem);
        }
    }
}

/// Returns the path `/proc/PID/exe`, and the target of that symlink.
fn executable(host_pid: i32) -> (String, String) {
    let link = format!("/proc/{host_pid}/exe");
    let target = std::fs::read_link(&link).unwrap_or_default();
    (link, target.to_string_lossy().into_owned())
}

/// Stores a function's line count in its first block.
fn mark_function(blocks: &mut [crate::ipc::CoveredBlock]) {
    let last_line = blocks.iter().map(|block| block.end[0]).max().unwrap_or_default();
    if let Some(first) = blocks.iter_mut().min_by_key(|block| block.start) {
        first.function_lines = last_line.saturating_sub(first.start[0]).saturating_add(1);
    }
}

fn base_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

fn find_counters(
    elf: &Sections,
    files: &mut Vec<CoveredFile>,
) -> Result<Option<Counters>, Problem> {
    if let Some(counters) = go::Counters::find(elf)? {
        Ok(Some(Counters::Go(counters)))
    } else if llvm::has_counters(elf) {
        Ok(Some(Counters::Llvm(llvm::Counters::parse(elf, files)?)))
    } else if SANCOV_SECTIONS.iter().any(|name| elf.header(name).is_some()) {
        Err("squall cannot read the counters of SanitizerCoverage")
    } else if has_gcov(elf) {
        Err("squall cannot read the counters of gcov")
    } else {
        Ok(None)
    }
}

fn has_gcov(elf: &Sections) -> bool {
    let Some(data) = elf.header(".rodata") else { return false };
    let size = data.sh_size.min(GCOV_TAIL_SIZE);
    let tail = elf.read_at(data.sh_offset.wrapping_add(data.sh_size - size), size);
    tail.is_some_and(|tail| find(&tail, b"GCOV_PREFIX_STRIP\0").is_some())
}

/// The unread part of a table. Each method returns `None` if the table ends too early.
struct Cursor<'a>(&'a [u8]);

impl<'a> Cursor<'a> {
    fn take(&mut self, size: usize) -> Option<&'a [u8]> {
        self.0.split_off(..size)
    }

    fn u32(&mut self) -> Option<u32> {
        Some(u32::from_le_bytes(*self.take(4)?.first_chunk()?))
    }

    fn u64(&mut self) -> Option<u64> {
        Some(u64::from_le_bytes(*self.take(8)?.first_chunk()?))
    }

    /// Reads an unsigned LEB128 number.
    fn varint(&mut self) -> Option<u32> {
        let value;
        (value, self.0) = postcard::take_from_bytes(self.0).ok()?;
        Some(value)
    }

    /// Reads strings that are each preceded by their length.
    fn strings(&mut self, count: u32) -> Option<Vec<String>> {
        let mut strings = Vec::new();
        for _ in 0..count {
            let size = self.varint()? as usize;
            strings.push(String::from_utf8_lossy(self.take(size)?).into_owned());
        }
        Some(strings)
    }
}
