//! The symbols, line tables and unwind tables of an executable or a library. All addresses here
//! are those of the ELF file, before it is relocated.

use super::go::GoTable;
use super::maps::Mapping;
use crate::frame::{Frame, SourceLine};
use addr2line::gimli::{self, EndianSlice};
use elf::ElfBytes;
use elf::abi::{PT_LOAD, STT_FUNC, STT_GNU_IFUNC};
use elf::endian::LittleEndian;
use rustix::mm::{MapFlags, ProtFlags, mmap};
use std::cell::{OnceCell, RefCell};
use std::fmt::Write;
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::rc::Rc;

pub(super) type Elf = ElfBytes<'static, LittleEndian>;
pub(super) type Slice = EndianSlice<'static, gimli::LittleEndian>;

/// A file's device, inode number, size and modification time.
type FileId = [u64; 5];

thread_local! {
    /// The files that have been read. Their bytes are leaked, since a tracer does not live long.
    static LOADED: RefCell<Vec<(FileId, Option<Rc<Binary>>)>> = const { RefCell::new(Vec::new()) };
}

pub(super) struct Binary {
    elf: Elf,
    /// The separate debug file of a stripped binary, as distributions install it.
    debug: Option<Elf>,
    pub(super) go: Option<GoTable>,
    lines: OnceCell<Option<addr2line::Context<Slice>>>,
    pub(super) sync_sites: OnceCell<Vec<super::SyncSite>>,
}

struct Symbol {
    name: &'static str,
    address: u64,
    size: u64,
}

impl Binary {
    /// Returns the ELF file behind a process's mapping, if there is one.
    pub(super) fn load(host_pid: i32, mapping: &Mapping) -> Option<Rc<Binary>> {
        let path = host_path(host_pid, mapping)?;
        let file = std::fs::metadata(&path).ok().filter(std::fs::Metadata::is_file)?;
        let [seconds, nanos] = [file.mtime(), file.mtime_nsec()].map(i64::cast_unsigned);
        let id = [file.dev(), file.ino(), file.size(), seconds, nanos];
        LOADED.with_borrow_mut(|loaded| {
            if let Some((_, binary)) = loaded.iter().find(|(known, _)| *known == id) {
                return binary.clone();
            }
            let binary = read_elf(&path).map(|elf| Rc::new(Binary::new(elf)));
            loaded.push((id, binary.clone()));
            binary
        })
    }

    fn new(elf: Elf) -> Binary {
        let has_lines = section(&elf, ".debug_info").is_some();
        let debug = if has_lines { None } else { read_debug_file(&elf) };
        Binary {
            go: GoTable::find(&elf),
            elf,
            debug,
            lines: OnceCell::new(),
            sync_sites: OnceCell::new(),
        }
    }

    /// Returns the address and the contents of a section.
    pub(super) fn section(&self, name: &str) -> Option<(u64, &'static [u8])> {
        section(&self.elf, name)
    }

    /// Returns the contents of the file from `address` to the end of its segment.
    pub(super) fn bytes_at(&self, address: u64) -> Option<&'static [u8]> {
        let mut segments = self.elf.segments()?.iter().filter(|it| it.p_type == PT_LOAD);
        let segment = segments.find(|it| address.wrapping_sub(it.p_vaddr) < it.p_filesz)?;
        self.elf.segment_data(&segment).ok()?.get((address - segment.p_vaddr) as usize..)
    }

    pub(super) fn address_of(&self, offset: u64) -> Option<u64> {
        let mut segments = self.elf.segments()?.iter().filter(|it| it.p_type == PT_LOAD);
        let segment = segments.find(|it| offset.wrapping_sub(it.p_offset) < it.p_filesz)?;
        segment.p_vaddr.checked_add(offset - segment.p_offset)
    }

    pub(super) fn offset_of(&self, address: u64) -> Option<u64> {
        let mut segments = self.elf.segments()?.iter().filter(|it| it.p_type == PT_LOAD);
        let segment = segments.find(|it| address.wrapping_sub(it.p_vaddr) < it.p_filesz)?;
        segment.p_offset.checked_add(address - segment.p_vaddr)
    }

    /// Returns the file offsets of the functions with this name.
    pub(super) fn find_function(&self, name: &str) -> Vec<u64> {
        let mut addresses: Vec<u64> = self.go.iter().filter_map(|go| go.entry_of(name)).collect();
        // Demangling is slow, so it is tried only on symbols that contain the last identifier.
        let path = name.split(['(', '<']).find(|part| !part.is_empty()).unwrap_or(name);
        let mut identifiers = path.split(|it: char| !it.is_alphanumeric() && it != '_');
        let identifier = identifiers.next_back().unwrap_or(name);
        let is_match = |symbol: &str| {
            let demangled = demangle(symbol);
            let rest = demangled.strip_prefix(name);
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('('))
        };
        // Prefer Go's table: for a Go assembly function, the ELF symbol points to a wrapper.
        if addresses.is_empty() {
            self.visit_symbols(&mut |Symbol { name: symbol, address, .. }| {
                let is_named = symbol == name || symbol.contains(identifier) && is_match(symbol);
                if is_named && !addresses.contains(&address) {
                    addresses.push(address);
                }
            });
        }
        addresses.into_iter().filter_map(|address| self.offset_of(address)).collect()
    }

    /// Returns the addresses of the wanted functions and of their GOT entries. `is_wanted` tests a
    /// symbol name. A separate debug file is ignored, because its presence must not change a run.
    pub(super) fn find_callees(&self, is_wanted: &dyn Fn(&str) -> bool) -> Vec<u64> {
        let mut functions = Vec::new();
        if let Ok(Some((symbols, names))) = self.elf.symbol_table() {
            for symbol in symbols.iter().filter(|it| it.st_symtype() == STT_FUNC) {
                if !symbol.is_undefined() && names.get(symbol.st_name as usize).is_ok_and(is_wanted)
                {
                    functions.push(symbol.st_value);
                }
            }
        }
        functions.sort_unstable();
        let Ok(Some((symbols, names))) = self.elf.dynamic_symbol_table() else { return functions };
        let mut callees = functions.clone();
        for header in self.elf.section_headers().into_iter().flatten() {
            for entry in self.elf.section_data_as_relas(&header).into_iter().flatten() {
                let symbol = symbols.get(entry.r_sym as usize);
                if symbol.and_then(|it| names.get(it.st_name as usize)).is_ok_and(is_wanted)
                    || functions.binary_search(&entry.r_addend.cast_unsigned()).is_ok()
                {
                    callees.push(entry.r_offset);
                }
            }
        }
        callees
    }

    /// Returns the addresses of the functions whose symbols begin with one of `prefixes`. Ignores a
    /// separate debug file, because installing one must not change a run.
    pub(super) fn find_entries(&self, prefixes: &[&str]) -> Vec<u64> {
        let tables = [self.elf.dynamic_symbol_table(), self.elf.symbol_table()];
        let mut entries = Vec::new();
        for (symbols, names) in tables.iter().flatten().flatten() {
            for symbol in symbols.iter().filter(|it| !it.is_undefined()) {
                let name = names.get(symbol.st_name as usize).unwrap_or_default();
                if prefixes.iter().any(|prefix| name.starts_with(prefix)) {
                    entries.push(symbol.st_value);
                }
            }
        }
        entries
    }

    pub(super) fn find_variable(&self, name: &str) -> Option<u64> {
        let (symbols, names) = self.elf.symbol_table().ok()??;
        let mut symbols = symbols.iter();
        Some(symbols.find(|it| names.get(it.st_name as usize).ok() == Some(name))?.st_value)
    }

    /// Returns a frame for each inlined call at `address`, then one for the enclosing function.
    /// Each frame starts as a copy of `base`.
    pub(super) fn symbolise(&self, address: u64, base: &Frame) -> Vec<Frame> {
        let mut frames = self.dwarf_frames(address, base).unwrap_or_default();
        if frames.last().is_none_or(|outer| outer.source.is_none())
            && let Some(frames) = self.go_frames(address, base)
        {
            return frames;
        }
        let mut outer = frames.pop().unwrap_or_else(|| base.clone());
        outer.is_inlined = false;
        if let Some(function) = self.go.as_ref().and_then(|go| go.function_at(address)) {
            outer.function = function.name().map(str::to_string);
        }
        if outer.function.is_none() {
            let mut name = None;
            self.visit_symbols(&mut |symbol| {
                if address.wrapping_sub(symbol.address) < symbol.size {
                    name.get_or_insert(symbol.name);
                }
            });
            outer.function = name.map(demangle);
        }
        frames.push(outer);
        frames
    }

    /// Like [`Binary::symbolise`], from Go's function table alone.
    pub(super) fn go_frames(&self, address: u64, base: &Frame) -> Option<Vec<Frame>> {
        let function = self.go.as_ref()?.function_at(address)?;
        let (mut frames, call_site) =
            function.inlined_calls(self, address, base).unwrap_or((Vec::new(), address));
        let (source, function) = (function.source_line(call_site), function.name()?.to_string());
        frames.push(Frame { function: Some(function), source, is_inlined: false, ..base.clone() });
        Some(frames)
    }

    pub(super) fn has_dwarf(&self) -> bool {
        self.debug.is_some() || self.section(".debug_info").is_some()
    }

    fn dwarf_frames(&self, address: u64, base: &Frame) -> Option<Vec<Frame>> {
        let lines = self.lines.get_or_init(|| read_dwarf(self.debug.as_ref().unwrap_or(&self.elf)));
        let mut calls = lines.as_ref()?.find_frames(address).skip_all_loads().ok()?;
        let mut frames = Vec::new();
        while let Some(call) = calls.next().ok()? {
            let function = call.function.map(|it| demangle(&String::from_utf8_lossy(&it.name)));
            let source = call
                .location
                .and_then(|it| Some(SourceLine { path: it.file?.to_string(), line: it.line? }));
            frames.push(Frame { function, source, is_inlined: true, ..base.clone() });
        }
        Some(frames)
    }

    fn visit_symbols(&self, visit: &mut dyn FnMut(Symbol)) {
        let full = self.debug.as_ref().unwrap_or(&self.elf).symbol_table();
        for (symbols, names) in [self.elf.dynamic_symbol_table(), full].iter().flatten().flatten() {
            for symbol in symbols.iter() {
                if matches!(symbol.st_symtype(), STT_FUNC | STT_GNU_IFUNC)
                    && !symbol.is_undefined()
                    && let Ok(name) = names.get(symbol.st_name as usize)
                {
                    visit(Symbol { name, address: symbol.st_value, size: symbol.st_size });
                }
            }
        }
    }
}

/// Returns the path at which the tracer can open the file behind a process's mapping.
pub(super) fn host_path(host_pid: i32, mapping: &Mapping) -> Option<String> {
    if !mapping.path.starts_with('/') || mapping.is_clock() {
        return None;
    }
    // `exe` leads to the executable even after that has been deleted.
    let mut path = format!("/proc/{host_pid}/exe");
    if !std::fs::read_link(&path).is_ok_and(|target| target.as_os_str() == &*mapping.path) {
        path = format!("/proc/{host_pid}/root{}", mapping.path);
    }
    Some(path)
}

fn demangle(symbol: &str) -> String {
    // Short C names such as `f` or `i` are also valid manglings of C++ types.
    if symbol.starts_with("_Z") || symbol.starts_with("_R") {
        addr2line::demangle_auto(symbol.into(), None).into_owned()
    } else {
        symbol.to_string()
    }
}

fn read_elf(path: &str) -> Option<Elf> {
    let mut file = std::fs::File::open(path).ok()?;
    let mut bytes = vec![0; elf::abi::ELFMAGIC.len()];
    file.read_exact(&mut bytes).ok()?;
    if bytes != elf::abi::ELFMAGIC {
        return None;
    }
    if let Some(mapped) = map_host_file(&file) {
        return Elf::minimal_parse(mapped).ok();
    }
    file.read_to_end(&mut bytes).ok()?;
    Elf::minimal_parse(bytes.leak()).ok()
}

/// Maps a file permanently. Skips files that may be on a node's disk, because the mapping would
/// keep their blocks allocated.
#[expect(unsafe_code, reason = "the mapping is never removed, and no node can write to the file")]
fn map_host_file(file: &std::fs::File) -> Option<&'static [u8]> {
    let mount = rustix::fs::fstatfs(file).ok()?;
    if mount.f_flags as u64 & libc::ST_RDONLY == 0 || mount.f_type == libc::TMPFS_MAGIC {
        return None;
    }
    let size = file.metadata().ok()?.len() as usize;
    unsafe {
        let start = mmap(std::ptr::null_mut(), size, ProtFlags::READ, MapFlags::PRIVATE, file, 0);
        Some(std::slice::from_raw_parts(start.ok()?.cast(), size))
    }
}

fn read_debug_file(elf: &Elf) -> Option<Elf> {
    const NOTE_HEADER_SIZE: usize = 16;
    let (_, note) = section(elf, ".note.gnu.build-id")?;
    let (first, rest) = note.get(NOTE_HEADER_SIZE..)?.split_first()?;
    let mut path = format!("/usr/lib/debug/.build-id/{first:02x}/");
    for byte in rest {
        write!(path, "{byte:02x}").ok()?;
    }
    read_elf(&(path + ".debug"))
}

/// Returns the address and the contents of a section, which may be compressed.
pub(super) fn section(elf: &Elf, name: &str) -> Option<(u64, &'static [u8])> {
    let header = elf.section_header_by_name(name).ok()??;
    Some((header.sh_addr, elf.section_data(&header).ok()?.0))
}

fn decompressed_section(elf: &Elf, name: &str) -> Option<&'static [u8]> {
    let header = elf.section_header_by_name(name).ok()??;
    let (data, compression) = elf.section_data(&header).ok()?;
    let Some(compression) = compression else { return Some(data) };
    let mut bytes = Vec::new();
    flate2::bufread::ZlibDecoder::new(data)
        .take(compression.ch_size)
        .read_to_end(&mut bytes)
        .ok()?;
    Some(bytes.leak())
}

fn read_dwarf(elf: &Elf) -> Option<addr2line::Context<Slice>> {
    use gimli::SectionId::{DebugLoc, DebugLocLists, DebugMacro};
    let dwarf = gimli::Dwarf::load(|id| {
        let is_needed = !matches!(id, DebugLoc | DebugLocLists | DebugMacro);
        let data = if is_needed { decompressed_section(elf, id.name()) } else { None };
        Ok::<_, ()>(Slice::new(data.unwrap_or_default(), gimli::LittleEndian))
    });
    addr2line::Context::from_dwarf(dwarf.ok()?).ok()
}
