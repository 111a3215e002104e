//! Decides what passing a yield point costs a thread, and where exactly the thread stops.
//!
//! A point can be shared by a loop that waits and by code that computes, as in an interpreter.
//! Only a pass that repeats the registers of a recent one therefore counts as a poll. Any other
//! pass counts as work, like a syscall that makes progress.

use super::Node;
use super::dispatch::Flow;
use super::process::Tid;
use super::run::Turn;
use crate::arch::{Registers, can_have_breakpoint};
use crate::ptrace::{Address, Failure};

/// The number of earlier passes with which a pass is compared.
const RECENT_PASSES: usize = 4;
/// One in this many polls stops up to `OVERRUN_MAX` instructions after the point. If the point lies
/// within a spin lock, other threads would otherwise never find that lock free.
const OVERRUN_PERIOD: u64 = 8;
const OVERRUN_MAX: u64 = 256;
/// The difference between consecutive overruns. It is odd, so that every length occurs.
const OVERRUN_STRIDE: u64 = 37;

/// A thread's passes through yield points since it last blocked.
#[derive(Debug, Default)]
pub(super) struct Passes {
    recent: Vec<Registers>,
    polls: u64,
}

impl Passes {
    pub(super) fn is_empty(&self) -> bool {
        self.recent.is_empty()
    }

    /// Records a pass. If it is a poll, returns the number of instructions to run past the point.
    fn record(&mut self, registers: &Registers) -> Option<u64> {
        if !self.recent.iter().any(|earlier| earlier.0 == registers.0) {
            self.recent.truncate(RECENT_PASSES - 1);
            self.recent.insert(0, *registers);
            return None;
        }
        self.polls += 1;
        let overruns = self.polls.is_multiple_of(OVERRUN_PERIOD);
        Some(if overruns { self.polls / OVERRUN_PERIOD * OVERRUN_STRIDE % OVERRUN_MAX } else { 0 })
    }
}

impl Node {
    /// Ends the turn of a thread that has executed the instruction at a yield point. `registers`
    /// are those before that instruction.
    pub(super) fn pass_yield_point(
        &mut self,
        tid: Tid,
        registers: &Registers,
        turn: &mut Turn,
    ) -> Result<Flow, Failure> {
        let Some(overrun) = self.thread_mut(tid).passes.record(registers) else {
            self.reset_polling(tid);
            if !self.sleep_if_overworked(tid) {
                self.poll_kernel();
                self.scheduler.enqueue(tid);
            }
            return Ok(Flow::EndTurn);
        };
        let tracee = &mut self.thread_mut(tid).tracee;
        for _ in 0..overrun {
            let next = Address::new(tracee.registers()?.instruction_pointer());
            if !tracee.read_array(next, 3).is_ok_and(|code| can_have_breakpoint(&code)) {
                break;
            }
            turn.unhandled_stop = tracee.step()?;
            if turn.unhandled_stop.is_some() {
                return Ok(Flow::Continue);
            }
        }
        self.count_polls(tid, 1, true, turn)
    }
}
