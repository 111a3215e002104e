//! Keeps the background sweeper of Go's runtime from spinning forever.
//!
//! With several Go processors, the sweeper waits for other threads in a loop that neither makes a
//! syscall nor reads a clock. Each iteration calls `runtime.freeSomeWbufs`, so a trap replaces that
//! function's first instruction, and the tracer treats the trap like `sched_yield`.

use super::sdk_detection::find;
use crate::ptrace::{Address, Failure, Ptr, Tracee};
use elf::ElfBytes;
use elf::endian::LittleEndian;

/// The first instruction of a Go function: `cmp rsp, [r14 + 16]`, which checks the goroutine's
/// stack limit. A `jbe` follows it.
const PROLOGUE: [u8; 4] = [0x49, 0x3b, 0x66, 0x10];
const STACK_LIMIT_OFFSET: u64 = 16;
/// The `hlt` instruction, which raises SIGSEGV in user mode.
const TRAP: u8 = 0xf4;
/// The machine code of `runtime.osyield`. Searching for it locates the start of the Go code, which
/// an external linker puts after C code.
const OSYIELD: [u8; 8] = [0xb8, 0x18, 0, 0, 0, 0x0f, 0x05, 0xc3];
/// The formats of Go's function table (`pclntab`) on 64-bit systems: its magic bytes, and the
/// offset of the flags in a function's entry. The first is for Go 1.20 and later, the second for Go
/// 1.18 and 1.19.
const TABLE_FORMATS: [([u8; 8], usize); 2] =
    [([0xf1, 0xff, 0xff, 0xff, 0, 0, 1, 8], 41), ([0xf0, 0xff, 0xff, 0xff, 0, 0, 1, 8], 37)];
/// The ELF sections that can contain Go's function table, depending on the linker and the build
/// mode.
const TABLE_SECTIONS: [&str; 3] = [".gopclntab", ".data.rel.ro.gopclntab", ".data.rel.ro"];

/// Sets a trap in `runtime.freeSomeWbufs` if a newly executed program has that function, and
/// returns the trap's address. `entry` is the address of the program's entry point.
pub(super) fn set_trap(tracee: &Tracee, entry: u64) -> Result<Option<u64>, Failure> {
    let executable = std::fs::read(format!("/proc/{}/exe", tracee.host_tid)).unwrap_or_default();
    let Some(distance) = trap_offset_from_entry(&executable) else {
        return Ok(None);
    };
    let address = entry.wrapping_add(distance);
    if tracee.read_array(Address::new(address), PROLOGUE.len()).unwrap_or_default() != PROLOGUE {
        return Ok(None);
    }
    tracee.write_code(address, &[TRAP])?;
    Ok(Some(address))
}

/// Emulates the `cmp` instruction that the trap has replaced, and advances past it.
pub(super) fn step_over_trap(tracee: &Tracee) -> Result<(), Failure> {
    let registers = tracee.registers()?;
    let limit = tracee.read(Ptr::new(registers.goroutine().wrapping_add(STACK_LIMIT_OFFSET)))?;
    let compared = registers.with_unsigned_comparison(registers.stack_pointer(), limit);
    tracee.set_registers(&compared.advanced(PROLOGUE.len() as i64))
}

fn trap_offset_from_entry(executable: &[u8]) -> Option<u64> {
    let elf = ElfBytes::<LittleEndian>::minimal_parse(executable).ok()?;
    let section = |name: &str| elf.section_header_by_name(name).ok().flatten();
    section(".go.buildinfo")?;
    let (data, _) = elf.section_data(&TABLE_SECTIONS.into_iter().find_map(section)?).ok()?;
    let locate = |(magic, flags): ([u8; 8], usize)| Some((&data[find(data, &magic)?..], flags));
    let (table, flags) = TABLE_FORMATS.into_iter().find_map(locate)?;
    let target = function_offset(table, flags, b"runtime.freeSomeWbufs\0", false)?;
    let osyield = function_offset(table, flags, b"runtime.osyield\0", true)?;
    let text = section(".text")?;
    let (code, _) = elf.section_data(&text).ok()?;
    let go_start = find(code.get(osyield..)?, &OSYIELD)?;
    Some(text.sh_addr.wrapping_add((go_start + target) as u64).wrapping_sub(elf.ehdr.e_entry))
}

/// Looks up a function in Go's function table, and returns its offset from the start of the Go
/// code. `is_assembly` distinguishes an assembly function from its wrapper of the same name. The
/// layout follows `pcHeader`, `functab` and `_func` in Go's runtime.
fn function_offset(table: &[u8], flags: usize, name: &[u8], is_assembly: bool) -> Option<usize> {
    const COUNT: usize = 8;
    const NAMES: usize = 32;
    const FUNCTIONS: usize = 64;
    const NAME: usize = 4;
    const ASSEMBLY: u8 = 4;
    let word = |at: usize| Some(u32::from_le_bytes(*table.get(at..)?.first_chunk()?) as usize);
    let (names, functions) = (word(NAMES)?, word(FUNCTIONS)?);
    for index in 0..word(COUNT)? {
        let function = functions + word(functions + 8 * index + 4)?;
        if table.get(names + word(function + NAME)?..)?.starts_with(name)
            && (table.get(function + flags)? & ASSEMBLY != 0) == is_assembly
        {
            return word(function);
        }
    }
    None
}
