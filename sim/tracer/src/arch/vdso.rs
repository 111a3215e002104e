//! Lets programs read virtual time without a syscall. The vDSO's functions are patched to jump to
//! code that reads the *clock page*, which the tracer shares with a node's processes.

#![expect(unsafe_code, reason = "assembly source and a shared mapping")]

use crate::error::{During, Error};
use crate::ipc::Clock;
use elf::ElfBytes;
use elf::endian::LittleEndian;
use procfs_core::FromRead;
use procfs_core::process::{MMapPath, MemoryMaps};
use rustix::mm::{MapFlags, ProtFlags, mmap, munmap};
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::ptr::NonNull;
use std::sync::atomic::AtomicI64;
use std::sync::atomic::Ordering::Relaxed;

const PAGE: usize = 4096;
/// The bytes reserved for each function in `vdso.s`.
const SLOT: usize = 128;
/// The vDSO functions that are replaced, in the order of their slots in `vdso.s`.
const FUNCTIONS: [&str; 5] = ["clock_gettime", "gettimeofday", "time", "getcpu", "getrandom"];
/// The number of clock reads that a node may make at one virtual instant. After that many, the
/// running thread is assumed to be busy-waiting.
const READ_BUDGET: i64 = 20_000;
const REDUCED_READ_BUDGET: i64 = 1_000;

// Indices of the 64-bit words in the clock page. Each clock takes two words: seconds, then
// nanoseconds.
const WALL: usize = 0;
const MONOTONIC: usize = 2;
const MICROSECONDS: usize = 4;
const BUDGET: usize = 5;
const CPU: usize = 6;
/// The virtual time that one `clock_gettime` takes, in nanoseconds. `READ_TIME` accumulates this
/// time until the tracer collects it.
const READ_COST: usize = 7;
const READ_TIME: usize = 8;
/// The last value of Arm's counter that a program has read.
const COUNTER: usize = 9;
const WORDS: usize = COUNTER + 1;

std::arch::global_asm!(
    include_str!(concat!(env!("SQUALL_ARCH"), "/vdso.s")),
    slot = const SLOT,
    wall = const WALL * 8,
    monotonic = const MONOTONIC * 8,
    microseconds = const MICROSECONDS * 8,
    budget = const BUDGET * 8,
    cpu = const CPU * 8,
    read_cost = const READ_COST * 8,
    read_time = const READ_TIME * 8,
    wall_clocks = const 1 << libc::CLOCK_REALTIME | 1 << libc::CLOCK_REALTIME_COARSE
        | 1 << libc::CLOCK_TAI,
    monotonic_clocks = const 1 << libc::CLOCK_MONOTONIC | 1 << libc::CLOCK_MONOTONIC_RAW
        | 1 << libc::CLOCK_MONOTONIC_COARSE | 1 << libc::CLOCK_BOOTTIME,
    clock_gettime = const libc::SYS_clock_gettime,
    gettimeofday = const libc::SYS_gettimeofday,
    time = const crate::syscall::table::nr::time,
    sched_yield = const libc::SYS_sched_yield,
    enosys = const libc::ENOSYS,
);

unsafe extern "C" {
    safe static squall_vdso_code: [u8; SLOT * (FUNCTIONS.len() + 1)];
}

/// The tracer's mapping of a node's clock page.
#[derive(Debug)]
pub(crate) struct ClockPage(NonNull<[AtomicI64; WORDS]>);

impl ClockPage {
    /// The size of the clock file that programs map: the clock page, then one page of code.
    pub(crate) const FILE_SIZE: u64 = 2 * PAGE as u64;
    /// The file offset of the code for injected syscalls. `ARGUMENTS` is the buffer for their data.
    pub(crate) const STUB: u64 = (PAGE + SLOT * FUNCTIONS.len()) as u64;
    pub(crate) const ARGUMENTS: Range<u64> = 128..PAGE as u64;

    pub(crate) fn new(file: &File) -> Result<ClockPage, Error> {
        file.write_all_at(&squall_vdso_code, PAGE as u64).during("write the clock page")?;
        let access = ProtFlags::READ | ProtFlags::WRITE;
        // SAFETY: With a null hint, `mmap` chooses an unused address and replaces no mapping.
        let page = unsafe { mmap(std::ptr::null_mut(), PAGE, access, MapFlags::SHARED, file, 0) };
        let page = NonNull::new(page.during("map the clock page")?.cast());
        Ok(ClockPage(page.expect("mmap does not return null")))
    }

    fn words(&self) -> &[AtomicI64; WORDS] {
        // SAFETY: The page is mapped until `drop`, and is accessed only through atomics.
        unsafe { self.0.as_ref() }
    }

    /// Prepares the page for a request. If `charges_reads`, each `clock_gettime` takes 1 ns.
    pub(crate) fn set(&self, clock: Clock, charges_reads: bool) {
        self.set_time(clock);
        self.words()[BUDGET].store(READ_BUDGET, Relaxed);
        self.words()[READ_COST].store(charges_reads.into(), Relaxed);
    }

    /// Returns the nanoseconds that clock reads have taken since the previous call.
    pub(crate) fn take_read_time(&self) -> u64 {
        self.words()[READ_TIME].swap(0, Relaxed).clamp(0, READ_BUDGET) as u64
    }

    pub(crate) fn set_time(&self, Clock { monotonic, wall }: Clock) {
        const SECOND: u64 = 1_000_000_000;
        let words = self.words();
        for (index, nanos) in [(WALL, wall), (MONOTONIC, monotonic)] {
            words[index].store((nanos / SECOND) as i64, Relaxed);
            words[index + 1].store((nanos % SECOND) as i64, Relaxed);
        }
        words[MICROSECONDS].store((wall % SECOND / 1000) as i64, Relaxed);
    }

    /// Returns `ticks`, raised if necessary so that the counter strictly increases.
    #[cfg(target_arch = "aarch64")]
    pub(super) fn advance_counter(&self, ticks: u64) -> u64 {
        let next = self.words()[COUNTER].load(Relaxed).saturating_add(1).max(ticks as i64);
        self.words()[COUNTER].store(next, Relaxed);
        next as u64
    }

    pub(crate) fn set_cpu(&self, cpu: u32) {
        self.words()[CPU].store(cpu.into(), Relaxed);
    }

    pub(crate) fn reduce_budget(&self) {
        self.words()[BUDGET].fetch_min(REDUCED_READ_BUDGET, Relaxed);
    }

    /// Subtracts `reads` from the node's budget of clock reads, which detects busy-waiting. If the
    /// budget is exceeded, resets it to `READ_BUDGET` and returns true.
    pub(crate) fn spend_reads(&self, reads: i64) -> bool {
        let budget = &self.words()[BUDGET];
        let left = budget.load(Relaxed).saturating_sub(reads);
        budget.store(if left < 0 { READ_BUDGET } else { left }, Relaxed);
        left < 0
    }
}

impl Drop for ClockPage {
    fn drop(&mut self) {
        // SAFETY: No reference to the page outlives `self`.
        let _ = unsafe { munmap(self.0.as_ptr().cast(), PAGE) };
    }
}

/// The vDSO functions to patch: for each, its offsets in the vDSO and its slot in `vdso.s`.
#[derive(Debug)]
pub(crate) struct Vdso(Vec<(Range<u64>, usize)>);

impl Vdso {
    /// Reads the tracer's own vDSO, which is the same as that of every other process.
    pub(crate) fn read() -> Result<Vdso, Error> {
        let operation = "read the vDSO";
        let maps = MemoryMaps::from_file("/proc/self/maps").during(operation)?;
        let Some(map) = maps.iter().find(|map| map.pathname == MMapPath::Vdso) else {
            return Ok(Vdso(Vec::new()));
        };
        let mut image = vec![0; (map.address.1 - map.address.0) as usize];
        let memory = File::open("/proc/self/mem").during(operation)?;
        memory.read_exact_at(&mut image, map.address.0).during(operation)?;
        let elf = ElfBytes::<LittleEndian>::minimal_parse(&image).during(operation)?;
        let tables = elf.dynamic_symbol_table().during(operation)?;
        let (symbols, names) = tables.ok_or("it has no symbols").during(operation)?;
        let functions = symbols.iter().filter_map(|symbol| {
            let name = names.get(symbol.st_name as usize).ok()?;
            let name = name.strip_prefix("__vdso_").or(name.strip_prefix("__kernel_"))?;
            let slot = FUNCTIONS.iter().position(|function| *function == name)?;
            Some((symbol.st_value..symbol.st_value + symbol.st_size, slot))
        });
        Ok(Vdso(functions.collect()))
    }

    /// Returns the jump instructions to write into a process's vDSO, each with its address. `vdso`
    /// and `clock` are the addresses at which the process has mapped the vDSO and the clock file.
    /// Returns `None` if they are too far apart for a jump.
    pub(crate) fn patches(&self, vdso: u64, clock: u64) -> Option<Vec<(u64, Vec<u8>)>> {
        let patch = |(Range { start, end }, slot): &(Range<u64>, usize)| {
            let target = clock + (PAGE + slot * SLOT) as u64;
            Some((vdso + start, super::encode_jump(vdso + start..vdso + end, target)?))
        };
        self.0.iter().map(patch).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_clock_functions_are_found_in_the_vdso() {
        let Vdso(functions) = Vdso::read().unwrap();
        let count = if cfg!(target_arch = "x86_64") { 4 } else { 2 };
        assert!((0..count).all(|slot| functions.iter().any(|(_, found)| *found == slot)));
    }
}
