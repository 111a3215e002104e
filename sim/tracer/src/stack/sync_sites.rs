//! Finds the synchronisation sites of an executable or a library: atomic instructions, spin hints,
//! and calls of functions such as mutex or channel operations.
//!
//! A breakpoint in data would corrupt the program, so only the functions in Go's function table or
//! in `.eh_frame` are searched, and only if all of their bytes are instructions.

use super::binary::Binary;
use super::go::GoTable;
use super::own_code::MainModule;
use super::{Mapping, ProcessCode};
use crate::arch::{can_have_breakpoint, decode_operations};
use addr2line::gimli::{BaseAddresses, CieOrFde, EhFrame, LittleEndian, UnwindSection};
use std::ops::Range;

/// A call of a Go function is a site if the function's name has one of these prefixes.
const GO_CALLEES: [&str; 9] = [
    "runtime.chansend",
    "runtime.chanrecv",
    "runtime.closechan",
    "runtime.select",
    "runtime.newproc",
    "sync.(",
    "sync/atomic.",
    "time.Sleep",
    "internal/poll.(*FD).",
];
/// The Go packages that are not searched for sites. A breakpoint in `crypto` would break FIPS mode,
/// in which that package verifies a hash of its own code.
const GO_EXCLUDED: [&str; 10] = [
    "runtime.",
    "runtime/",
    "internal/",
    "crypto/",
    "reflect.",
    "syscall.",
    "testing.",
    "fmt.",
    "log.",
    "sync.",
];
/// A call of a C or Rust function is a site if its symbol contains one of these strings. Atomic
/// operations are calls in unoptimised Rust, and on Arm, where compilers use helper functions.
const NATIVE_CALLEES: [&str; 6] =
    ["__aarch64_", "pthread_", "sem_post", "sem_wait", "3std4sync", "4sync6atomic"];
/// The functions that the JVM's interpreter and its first compiler call after every 1,024 and 8,192
/// iterations of a loop. Their entries are the only fixed code that a spinning Java thread passes.
const JVM_LOOP_COUNTERS: [&str; 2] =
    ["_ZN18InterpreterRuntime26frequency_counter_overflowE", "_ZN8Runtime116counter_overflowE"];
/// The functions of glibc and of Go whose sites are [`SpinRole::Awaited`].
const AWAITED: [&str; 2] = ["pthread_rwlock_", "sync/atomic.(*Value)."];

/// An instruction that may be a site or form a loop.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Operation {
    pub(crate) address: u64,
    /// The address of the following instruction.
    pub(crate) next: u64,
    pub(crate) kind: OperationKind,
}

/// `Call` and `Jump` hold the target's address, or the address of the target's GOT entry.
#[derive(Clone, Copy, Debug)]
pub(crate) enum OperationKind {
    Atomic,
    SpinHint,
    Call(u64),
    Jump(u64),
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct SyncSite {
    /// The instruction's offset in its file.
    pub(crate) offset: u64,
    /// Whether the site is a spin hint, or a `select` with a `default` in a loop.
    pub(crate) is_poll: bool,
    pub(crate) spin_role: Option<SpinRole>,
    /// Whether the site is in the main module of a Go program, and not in its dependencies.
    pub(crate) is_own: bool,
}

/// How a site takes part in a spin loop that has no spin hint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SpinRole {
    /// An atomic instruction in a short loop, which may acquire a spin lock.
    Retry,
    /// The entry of one of [`JVM_LOOP_COUNTERS`].
    JvmCounter,
    /// Other threads may wait for this site's function in a loop of loads, which has no site.
    Awaited,
}

/// The functions to search in a file, and the calls to look for.
#[derive(Default)]
struct Targets {
    functions: Vec<Range<u64>>,
    /// The sorted addresses of the functions for which every call is a site.
    callees: Vec<u64>,
    /// The callees that never block: channel operations in a `select` with a `default`.
    polls: Vec<u64>,
    /// The callees that start or wake a goroutine. The instruction after such a call is a site too.
    wakers: Vec<u64>,
    /// The addresses of [`JVM_LOOP_COUNTERS`].
    loop_counters: Vec<u64>,
    /// The addresses of [`AWAITED`].
    awaited: Vec<u64>,
    /// The sorted addresses of the functions in a Go program's main module.
    own: Vec<u64>,
}

impl ProcessCode {
    /// Returns the sites in the file of `mapping`. A tracer searches each file once.
    pub(crate) fn sync_sites(&self, mapping: &Mapping, only_go: bool) -> Vec<SyncSite> {
        match Binary::load(self.host_pid, mapping) {
            Some(binary) if binary.go.is_some() || !only_go => {
                binary.sync_sites.get_or_init(|| find_sites(&binary)).clone()
            }
            _ => Vec::new(),
        }
    }
}

fn find_sites(binary: &Binary) -> Vec<SyncSite> {
    let Some((start, text)) = binary.section(".text") else { return Vec::new() };
    let Some(text_offset) = binary.offset_of(start) else { return Vec::new() };
    let code = |from: u64, to: u64| {
        text.get(from.checked_sub(start)? as usize..to.checked_sub(start)? as usize)
    };
    let targets = match &binary.go {
        Some(table) => go_targets(table, &MainModule::of(binary)),
        None => native_targets(binary),
    };
    let mut sites: Vec<SyncSite> = Vec::new();
    for &Range { start: entry, end } in &targets.functions {
        let operations = code(entry, end).and_then(|code| decode_operations(code, entry));
        let operations = operations.unwrap_or_default();
        let awaited = targets.awaited.contains(&entry).then_some(SpinRole::Awaited);
        let is_own = targets.own.binary_search(&entry).is_ok();
        let mut add = |address: u64, is_poll, role| {
            if address < end && code(address, end).is_some_and(can_have_breakpoint) {
                let offset = address - start + text_offset;
                sites.pop_if(|last| last.offset == offset);
                sites.push(SyncSite { offset, is_poll, spin_role: awaited.or(role), is_own });
            }
        };
        if targets.loop_counters.contains(&entry) {
            add(entry, true, Some(SpinRole::JvmCounter));
        }
        for (index, &Operation { address, next, kind }) in operations.iter().enumerate() {
            // Go jumps back to a function's entry after growing the stack, which is no loop.
            let closes_loop = |later: &Operation| match later.kind {
                OperationKind::Jump(to) => entry < to && to <= address,
                _ => false,
            };
            match kind {
                OperationKind::Atomic => {
                    // A retry loop ends with the next jump, or has its exit there.
                    let is_retried = operations[index + 1..].iter().take(2).any(closes_loop);
                    add(address, false, is_retried.then_some(SpinRole::Retry));
                }
                OperationKind::SpinHint => add(address, true, None),
                OperationKind::Call(callee) if targets.callees.binary_search(&callee).is_ok() => {
                    let is_poll = targets.polls.contains(&callee);
                    add(address, is_poll && operations[index..].iter().any(closes_loop), None);
                    if targets.wakers.contains(&callee) {
                        add(next, false, None);
                    }
                }
                OperationKind::Call(_) | OperationKind::Jump(_) => {}
            }
        }
    }
    sites
}

fn go_targets(table: &GoTable, module: &MainModule) -> Targets {
    let mut targets = Targets::default();
    for (name, range, is_assembly) in table.list_functions() {
        let has_prefix = |prefixes: &[&str]| prefixes.iter().any(|it| name.starts_with(it));
        if has_prefix(&GO_CALLEES) && !name.starts_with("sync.(*Pool)") {
            targets.callees.push(range.start);
        }
        if module.has_function(name) {
            targets.own.push(range.start);
        }
        if has_prefix(&AWAITED) {
            targets.awaited.push(range.start);
        }
        match name {
            "runtime.selectnbrecv" | "runtime.selectnbsend" => targets.polls.push(range.start),
            "runtime.newproc" | "runtime.closechan" | "runtime.chansend1" => {
                targets.wakers.push(range.start);
            }
            _ => {}
        }
        if !is_assembly && !has_prefix(&GO_EXCLUDED) {
            targets.functions.push(range);
        }
    }
    targets
}

fn native_targets(binary: &Binary) -> Targets {
    let mut callees =
        binary.find_callees(&|name| NATIVE_CALLEES.iter().any(|it| name.contains(it)));
    for (start, code) in [".plt", ".plt.sec", ".plt.got"].iter().filter_map(|it| binary.section(it))
    {
        for stub in decode_operations(code, start).unwrap_or_default() {
            if matches!(stub.kind, OperationKind::Jump(slot) if callees.contains(&slot)) {
                callees.push(stub.address);
            }
        }
    }
    callees.sort_unstable();
    let (start, data) = binary.section(".eh_frame").unwrap_or_default();
    let functions = list_functions(start, data);
    let loop_counters = binary.find_entries(&JVM_LOOP_COUNTERS);
    let awaited = binary.find_entries(&AWAITED);
    Targets { functions, callees, loop_counters, awaited, ..Targets::default() }
}

/// Returns the functions in the section `.eh_frame`, whose address is `start`.
pub(super) fn list_functions(start: u64, data: &[u8]) -> Vec<Range<u64>> {
    let frames = EhFrame::new(data, LittleEndian);
    let bases = BaseAddresses::default().set_eh_frame(start);
    let (mut entries, mut functions) = (frames.entries(&bases), Vec::new());
    while let Ok(Some(entry)) = entries.next() {
        if let CieOrFde::Fde(partial) = entry
            && let Ok(function) = partial.parse(EhFrame::cie_from_offset)
            && !function.is_signal_trampoline()
        {
            functions.push(function.initial_address()..function.end_address());
        }
    }
    functions
}
