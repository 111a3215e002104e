//! Prints the stack of a thread that hangs in a loop without syscalls, and suggests a yield point.
//!
//! The host's clock decides when a hang is diagnosed, and how many instructions are sampled. The
//! result is therefore only advice: the tracer never sets the point in the current run.

use super::Node;
use super::code_points::point_at_offset;
use super::process::Tid;
use super::run::Turn;
use crate::arch::can_have_breakpoint;
use crate::ipc::CodePoint;
use crate::ptrace::{Failure, Stop, interrupts};
use crate::stack::{ProcessCode, stack_of};

/// Sampling a loop stops after this many instructions, or after `TICKS_MAX` ticks of 100 ms.
const STEPS_MAX: usize = 30_000;
const TICKS_MAX: u32 = 100;
const FRAMES_MAX: usize = 16;
/// Frames are truncated, because the name of a C++ template can have thousands of characters.
const FRAME_CHARS_MAX: usize = 240;
/// An instruction belongs to the loop if it is executed at least this often.
const ITERATIONS_MIN: usize = 3;

const GENERATED_CODE_ADVICE: [&str; 4] = [
    "this loop is in code from a JIT compiler or a VM, which can have no yield point",
    "if it waits for another thread, make it yield, sleep or read the clock, for example with",
    "  `Thread.yield()` in Java (not `Thread.onSpinWait()`), or `Atomics.wait` in Node.js",
    "if it only computes, raise --handler-timeout",
];

/// An executed instruction: the stack pointer, and then the instruction's address.
type Step = [u64; 2];

/// Returns the candidates for a yield point, best first: the addresses of the repeated instructions
/// in the loop's outermost function.
///
/// A point in a callee, such as `pthread_mutex_lock`, would also slow down its other callers. The
/// best instruction is the first one of the outermost loop, where a lock is least likely to be
/// held.
fn rank_candidates(mut steps: Vec<Step>) -> Vec<u64> {
    steps.sort_unstable();
    let mut repeated: Vec<&[Step]> = steps.chunk_by(|one, next| one == next).collect();
    repeated.retain(|same| same.len() >= ITERATIONS_MIN);
    let Some(outermost) = repeated.last().map(|same| same[0][0]) else { return Vec::new() };
    repeated.retain(|same| same[0][0] == outermost);
    let fewest = repeated.iter().map(|same| same.len()).min().unwrap_or_default();
    // A sample can start and end mid-iteration, so counts within one loop can differ by 1.
    let (outer, inner): (Vec<&[Step]>, _) = repeated.iter().partition(|it| it.len() <= fewest + 1);
    outer.iter().chain(&inner).map(|same| same[0][1]).collect()
}

impl Node {
    /// Finishes the hang diagnosis once the thread has stopped: prints its stack and any advice.
    /// Returns true if `stop` needs no further handling.
    pub(super) fn complete_diagnosis(
        &mut self,
        tid: Tid,
        stop: Stop,
        turn: &mut Turn,
    ) -> Result<bool, Failure> {
        for frame in stack_of(&self.threads[&tid].tracee).iter().take(FRAMES_MAX) {
            let text = frame.to_string();
            let ellipsis = if text.chars().count() > FRAME_CHARS_MAX { "…" } else { "" };
            eprint!("\n  {text:.FRAME_CHARS_MAX$}{ellipsis}");
        }
        let core = crate::dump::write_hang_core(self.threads[&tid].tracee.host_tid);
        let is_handled = self.handle_transparent_stop(tid, stop)?;
        if is_handled {
            self.advise_on_spin(tid, turn)?.iter().for_each(|line| eprint!("\n{line}"));
        }
        core.iter().for_each(|line| eprint!("\n{line}"));
        eprint!("\0");
        Ok(is_handled)
    }

    /// Handles a trap or an instruction that needs emulation, after which the thread can keep
    /// spinning. Returns false for any other stop.
    fn handle_transparent_stop(&self, tid: Tid, stop: Stop) -> Result<bool, Failure> {
        match stop {
            Stop::Signal(libc::SIGSEGV) => self.emulate_instruction(tid),
            _ => Ok(stop == Stop::Trap),
        }
    }

    /// Samples a thread that has been interrupted outside a syscall, and returns lines that say how
    /// to keep it from spinning.
    fn advise_on_spin(&mut self, tid: Tid, turn: &mut Turn) -> Result<Vec<String>, Failure> {
        let mut lines = Vec::new();
        for point in self.points.iter().filter(|point| point.is_unmatched_yield_point()) {
            let code = &point.code;
            lines.push(format!("`{code}` in `limits.yield_at` is in no loaded program or library"));
        }
        let candidates = rank_candidates(self.sample_instructions(tid, turn)?);
        let point = candidates.iter().find_map(|address| self.point_at(tid, *address));
        match (point, &self.boot.settings_table) {
            (Some(point), Some(table)) => {
                let points = self.boot.yield_at.iter().chain([&point]);
                let list: Vec<String> = points.map(|it| format!("{:?}", it.to_string())).collect();
                lines.push(format!("if this loop waits for another thread, set this in {table}:"));
                lines.push(format!("  limits.yield_at = [{}]", list.join(", ")));
            }
            _ if candidates.is_empty() => {}
            (None, _) if self.is_generated_code(tid, candidates[0]) => {
                lines.extend(GENERATED_CODE_ADVICE.map(String::from));
            }
            _ => lines.push(
                "squall cannot set a yield point in this loop; if it waits for another thread, \
                 make it call `sched_yield`"
                    .to_string(),
            ),
        }
        Ok(lines)
    }

    /// Single-steps a thread, and returns the executed instructions. Returns an empty list if a
    /// stop such as a syscall interrupts the stepping.
    fn sample_instructions(&mut self, tid: Tid, turn: &mut Turn) -> Result<Vec<Step>, Failure> {
        let (mut steps, mut ticks) = (Vec::new(), 0);
        while steps.len() < STEPS_MAX && ticks < TICKS_MAX {
            if let Some(stop) = self.thread_mut(tid).tracee.step()?
                && !self.handle_transparent_stop(tid, stop)?
            {
                turn.unhandled_stop = Some(stop);
                return Ok(Vec::new());
            }
            let registers = self.threads[&tid].tracee.registers()?;
            steps.push([registers.stack_pointer(), registers.instruction_pointer()]);
            ticks += u32::from(interrupts::take_tick());
        }
        Ok(steps)
    }

    fn is_generated_code(&self, tid: Tid, address: u64) -> bool {
        let code = ProcessCode::read(self.threads[&tid].tracee.host_tid);
        code.mappings().iter().any(|it| it.range.contains(&address) && !it.has_file())
    }

    /// Returns a yield point for `address`, unless its code is generated or cannot be trapped.
    fn point_at(&self, tid: Tid, address: u64) -> Option<CodePoint> {
        let tracee = &self.threads[&tid].tracee;
        if !can_have_breakpoint(&tracee.read_code(address)) {
            return None;
        }
        let code = ProcessCode::read(tracee.host_tid).private_within(&(address..address + 1));
        let mapping = code.mappings().first()?;
        point_at_offset(tracee.host_tid, mapping, mapping.offset_of(address))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn head_of_the_outermost_loop_ranks_first() {
        let (inner_loop, callee) = ([[100, 21], [100, 22]].repeat(5), [[92, 7], [84, 8]]);
        let iteration = [&[[100, 20]], &inner_loop[..], &callee, &[[100, 23]]].concat();
        let once = vec![[200, 1]];
        let steps = [once, iteration[3..].to_vec(), iteration.repeat(4)].concat();
        assert_eq!(rank_candidates(steps), [20, 23, 21, 22]);
    }

    #[test]
    fn code_that_does_not_repeat_has_no_candidate() {
        assert_eq!(rank_candidates((0..50).map(|address| [100, address]).collect()), [0_u64; 0]);
    }
}
