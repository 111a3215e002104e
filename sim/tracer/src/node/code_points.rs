//! Uses breakpoints to switch threads at points in their code that are not syscalls.
//!
//! At a *yield point*, a thread that spins on memory lets other threads run and time pass (see
//! `yielding.rs`). At a *preemption point*, it can be preempted or stalled as at a
//! syscall. A breakpoint is set when its file is mapped, and is therefore reached at the same
//! instructions in every run.

use super::Node;
use super::delay_script::Site;
use super::dispatch::Flow;
use super::process::Tid;
use super::run::Turn;
use crate::arch::{
    BREAKPOINT, BREAKPOINT_CODE, Call, CodeUnit, SPIN_HINT_SIZE, can_have_breakpoint,
};
use crate::error::{During, Error};
use crate::ipc::{Boot, CodePoint};
use crate::ptrace::{Failure, checked};
use crate::stack::{Mapping, ProcessCode};
use std::ops::Range;
use std::os::unix::fs::FileExt;

/// With several processors, the background sweeper of Go's runtime waits for other threads in a
/// loop that neither makes a syscall nor reads a clock. Each iteration calls this function.
const GO_SWEEPER: &str = "runtime.freeSomeWbufs";
/// Go's runtime calls this function at the start of each garbage collection.
const GO_COLLECTOR: &str = "runtime.gcBgMarkStartWorkers";
const PAGE_SIZE: u64 = 4096;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    Yield,
    Preempt,
    /// A built-in yield point, added if threads are interleaved. It is not reported to the
    /// simulator, and every pass through it counts as a poll.
    GoSweeper,
    /// A built-in point, added if `step_time` is set. It lets time pass in loops that do nothing
    /// but allocate memory.
    GoCollector,
}

impl Purpose {
    fn is_built_in(self) -> bool {
        matches!(self, Purpose::GoSweeper | Purpose::GoCollector)
    }
}

/// A yield point or a preemption point of a node.
#[derive(Clone, Debug)]
pub(super) struct Point {
    pub(super) code: CodePoint,
    purpose: Purpose,
    is_found: bool,
    is_reached: bool,
}

impl Point {
    pub(super) fn list(boot: &Boot) -> Vec<Point> {
        let new = |code: &CodePoint, purpose| Point {
            code: code.clone(),
            purpose,
            is_found: false,
            is_reached: false,
        };
        let mut points: Vec<_> = boot.yield_at.iter().map(|it| new(it, Purpose::Yield)).collect();
        points.extend(boot.preempt_at.iter().map(|it| new(it, Purpose::Preempt)));
        if super::interleaves_threads(boot) {
            points.push(new(&CodePoint::Function(GO_SWEEPER.to_string()), Purpose::GoSweeper));
        }
        if boot.preemption.step_time > 0 {
            points.push(new(&CodePoint::Function(GO_COLLECTOR.to_string()), Purpose::GoCollector));
        }
        points
    }

    pub(super) fn is_unmatched_yield_point(&self) -> bool {
        self.purpose == Purpose::Yield && !self.is_found
    }
}

/// The breakpoint for a `Point` in one process. Several breakpoints can have the same address.
#[derive(Clone, Copy, Debug)]
pub(super) struct Breakpoint {
    address: u64,
    /// The code that the breakpoint has replaced.
    original: CodeUnit,
    /// The index in `Node::points`.
    point: usize,
}

fn has_points(boot: &Boot) -> bool {
    !boot.yield_at.is_empty()
        || !boot.preempt_at.is_empty()
        || super::sync_sites::searches_all_files(boot)
}

/// Returns the point for the instruction at `offset` of a mapped file. The checksum covers the
/// file's length, the instruction's page, and the first page, which has the headers and the build
/// id.
pub(super) fn point_at_offset(host_tid: i32, mapping: &Mapping, offset: u64) -> Option<CodePoint> {
    let file = std::fs::File::open(format!("/proc/{host_tid}/root{}", mapping.path)).ok()?;
    let mut bytes = file.metadata().ok()?.len().to_le_bytes().to_vec();
    for start in [0, offset - offset % PAGE_SIZE] {
        let mut page = [0; PAGE_SIZE as usize];
        file.read_at(&mut page, start).ok()?;
        bytes.extend(page);
    }
    let fnv1a = |hash: u32, byte: &u8| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
    let checksum = bytes.iter().fold(0x811c_9dc5, fnv1a);
    Some(CodePoint::Offset { file: file_name(mapping)?.to_string(), offset, checksum })
}

fn file_name(mapping: &Mapping) -> Option<&str> {
    Some(mapping.path.rsplit_once('/')?.1)
}

impl Node {
    /// Returns true if the code that a process maps after its start may need breakpoints.
    pub(super) fn patches_libraries(&self) -> bool {
        has_points(&self.boot) || self.shared.settings.yields_at_spin_hints
    }

    /// Returns true if a pass-through syscall maps code that may need breakpoints.
    pub(super) fn maps_code_with_points(&self, call: Call) -> bool {
        call.number == libc::SYS_mmap
            && call.arguments[2] & libc::PROT_EXEC as u64 != 0
            && self.patches_libraries()
    }

    /// Executes an `mmap` of code, and sets the breakpoints in the new mapping.
    pub(super) fn map_code(&mut self, tid: Tid, call: Call) -> Result<Flow, Failure> {
        let result = self.thread_mut(tid).tracee.execute_raw(call)?;
        if let Ok(start) = checked(result) {
            let range = start as u64..start as u64 + call.arguments[1];
            if has_points(&self.boot) {
                self.set_breakpoints(tid, &range)?;
            }
            if call.arguments[3] & libc::MAP_ANONYMOUS as u64 == 0 {
                self.arm_spin_hints(tid, &range)?;
            }
        }
        self.finish(tid, result)
    }

    /// Sets the breakpoints in the code that has just been mapped at `range`.
    pub(super) fn set_breakpoints(&mut self, tid: Tid, range: &Range<u64>) -> Result<(), Failure> {
        let (pid, host_tid) = (self.threads[&tid].pid, self.threads[&tid].tracee.host_tid);
        self.process_mut(pid).breakpoints.retain(|it| !range.contains(&it.address));
        if self.points.is_empty() {
            return self.arm_sync_sites(tid, range);
        }
        let code = ProcessCode::read(host_tid).private_within(range);
        for point in 0..self.points.len() {
            let addresses = self.locate(&self.points[point], &code, host_tid)?;
            for address in addresses.into_iter().filter(|address| range.contains(address)) {
                self.set_breakpoint(tid, address, point)?;
            }
        }
        self.arm_sync_sites(tid, range)
    }

    fn locate(&self, point: &Point, code: &ProcessCode, host_tid: i32) -> Result<Vec<u64>, Error> {
        let (file, offset) = match &point.code {
            CodePoint::Function(name) if point.purpose.is_built_in() => {
                return Ok(code.find_go_function(name));
            }
            CodePoint::Function(name) => {
                return Ok(code.find_function(name).iter().map(|it| it.address).collect());
            }
            CodePoint::Offset { file, offset, .. } => (file, *offset),
        };
        // During an upgrade, a node has two builds of a file under one name. Each build has its own
        // points, so compare the checksums.
        let matches_build = |other: &Point, mapping: &Mapping| match other.code {
            CodePoint::Offset { offset, .. } => {
                point_at_offset(host_tid, mapping, offset).as_ref() == Some(&other.code)
            }
            CodePoint::Function(_) => false,
        };
        let mut addresses = Vec::new();
        for mapping in code.mappings().iter().filter(|it| file_name(it) == Some(file)) {
            if matches_build(point, mapping) {
                addresses.extend(mapping.address_of(offset));
            } else if !self.points.iter().any(|other| matches_build(other, mapping)) {
                let reason = format!(
                    "{} is not the build in which that offset was found; remove the point, and \
                     the next hang prints a new one",
                    mapping.path
                );
                return Err(reason).during(format_args!("cannot use the point `{}`", point.code));
            }
        }
        Ok(addresses)
    }

    fn set_breakpoint(&mut self, tid: Tid, address: u64, point: usize) -> Result<(), Failure> {
        let (pid, tracee) = (self.threads[&tid].pid, &self.threads[&tid].tracee);
        let original = if let Some(existing) = self.breakpoints_at(tid, address).first() {
            existing.original
        } else {
            if !can_have_breakpoint(&tracee.read_code(address)) {
                let operation = format!("cannot use the point `{}`", self.points[point].code);
                let reason = "squall cannot stop at its instruction; choose a caller".to_string();
                return Err(Error::Failed { operation, reason }.into());
            }
            tracee.replace_code(address, BREAKPOINT)?
        };
        self.process_mut(pid).breakpoints.push(Breakpoint { address, original, point });
        let Point { code, purpose, is_found, .. } = &mut self.points[point];
        if !std::mem::replace(is_found, true) && !purpose.is_built_in() {
            self.response.found_points.push(code.clone());
        }
        Ok(())
    }

    fn breakpoints_at(&self, tid: Tid, address: u64) -> Vec<Breakpoint> {
        let all = &self.processes[&self.threads[&tid].pid].breakpoints;
        all.iter().filter(|it| it.address == address).copied().collect()
    }

    /// Handles a SIGTRAP. Returns `None` if no breakpoint of the tracer has raised it.
    pub(super) fn handle_breakpoint(
        &mut self,
        tid: Tid,
        turn: &mut Turn,
    ) -> Result<Option<Flow>, Failure> {
        let tracee = &self.threads[&tid].tracee;
        let registers = tracee.registers()?.before_breakpoint();
        let address = registers.instruction_pointer();
        let breakpoints = self.breakpoints_at(tid, address);
        let site = self.find_sync_site(tid, address);
        if breakpoints.is_empty() && site.is_none() || tracee.signal_info()?.code != BREAKPOINT_CODE
        {
            return Ok(None);
        }
        if site.is_some_and(|index| self.is_plain_hint(tid, index)) {
            // A hint has no effect, and skipping it is far cheaper than a single step.
            tracee.set_registers(&registers.advanced(SPIN_HINT_SIZE.cast_signed()))?;
            self.charge_step();
            return Ok(Some(self.pass_poll_site(tid)));
        }
        tracee.set_registers(&registers)?;
        self.charge_step();
        if let Some(index) = site {
            return self.pass_sync_site(tid, index, turn).map(Some);
        }
        // A delayed thread resumes at the breakpoint, and so reaches it a second time.
        let was_delayed = self.thread_mut(tid).delayed_at.take() == Some(address);
        if !was_delayed && self.delay_at(tid, &breakpoints) {
            self.thread_mut(tid).delayed_at = Some(address);
            return Ok(Some(Flow::EndTurn));
        }
        let tracee = &mut self.thread_mut(tid).tracee;
        turn.unhandled_stop = tracee.step_over_breakpoint(address, breakpoints[0].original)?;
        let has = |purpose| breakpoints.iter().any(|it| self.points[it.point].purpose == purpose);
        let (is_yield_point, is_sweeper) = (has(Purpose::Yield), has(Purpose::GoSweeper));
        if turn.unhandled_stop.is_none() && has(Purpose::GoCollector) {
            return Ok(Some(self.pace_collection(tid)));
        }
        if turn.unhandled_stop.is_some() || !(is_yield_point || is_sweeper) {
            return Ok(Some(Flow::Continue));
        }
        if is_yield_point {
            return self.pass_yield_point(tid, &registers, turn).map(Some);
        }
        self.count_polls(tid, 1, true, turn).map(Some)
    }

    /// Returns true if the thread is preempted or stalled at a preemption point in `breakpoints`.
    fn delay_at(&mut self, tid: Tid, breakpoints: &[Breakpoint]) -> bool {
        let mut site = None;
        for breakpoint in breakpoints {
            let Point { code, purpose, is_reached, .. } = &mut self.points[breakpoint.point];
            if *purpose == Purpose::Preempt {
                site = Some(Site::Point(breakpoint.point));
                if !std::mem::replace(is_reached, true) {
                    self.response.reached_points.push(code.clone());
                }
            }
        }
        site.is_some_and(|at| self.preempt(tid, at) || self.inject_delay(tid, at) == Flow::EndTurn)
    }
}
