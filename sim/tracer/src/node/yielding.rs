//! Decides whether a thread at a yield point is spinning, and where exactly it then stops.
//!
//! A point can be shared by a loop that waits and by code that computes, as in an interpreter.
//! Only a pass that repeats the registers of a recent one therefore counts as a poll. Any other
//! pass counts as work, like a syscall that makes progress.
//!
//! If a point lies within a spin lock, other threads would never find that lock free. Some polls
//! therefore stop a little after the point, and some before an atomic instruction of the loop,
//! which may be the one that takes the lock.

use super::Node;
use super::dispatch::Flow;
use super::process::Tid;
use super::run::Turn;
use crate::arch::{Registers, can_have_breakpoint, is_atomic};
use crate::ipc::Warning;
use crate::ptrace::{Failure, Tracee};

/// To detect spinning, a thread's registers are compared with those of this many earlier passes.
const RECENT_PASSES: usize = 4;
/// Once per this many polls, the thread *overruns* the yield point: it executes up to `OVERRUN_MAX`
/// more instructions before it yields.
const OVERRUN_PERIOD: u64 = 8;
const OVERRUN_MAX: u64 = 256;
/// The overrun length grows by this stride, modulo `OVERRUN_MAX`. An odd stride hits every length.
const OVERRUN_STRIDE: u64 = 37;
/// At the poll with this number, the tracer single-steps one iteration to find the loop's atomic
/// instructions. From then on, one in `OVERRUN_PERIOD` polls stops before such an instruction.
const SEARCH_POLL: u64 = 60;
const SEARCH_STEPS: u64 = 50_000;

/// Where a thread that polls lets the other threads run.
#[derive(Clone, Copy)]
enum Target {
    /// The thread yields after this many more instructions.
    Overrun(u64),
    /// The thread single-steps one loop iteration to find the atomic instructions, then yields.
    Search,
    /// The thread yields just before the atomic instruction at this address.
    Atomic(u64),
}

/// A thread's passes through yield points since it last blocked.
#[derive(Clone, Debug, Default)]
pub(super) struct Passes {
    recent: Vec<Registers>,
    polls: u64,
    /// The addresses of the loop's atomic instructions.
    atomics: Vec<u64>,
}

impl Passes {
    pub(super) fn is_empty(&self) -> bool {
        self.recent.is_empty()
    }

    /// Records a visit to a yield point. If the thread is spinning, returns where to stop it.
    fn record(&mut self, registers: &Registers) -> Option<Target> {
        if !self.recent.iter().any(|earlier| earlier.0 == registers.0) {
            self.recent.truncate(RECENT_PASSES - 1);
            self.recent.insert(0, *registers);
            return None;
        }
        self.polls += 1;
        let (round, phase) = (self.polls / OVERRUN_PERIOD, self.polls % OVERRUN_PERIOD);
        Some(if phase == 0 {
            Target::Overrun(round * OVERRUN_STRIDE % OVERRUN_MAX)
        } else if self.polls == SEARCH_POLL {
            Target::Search
        } else if phase == SEARCH_POLL % OVERRUN_PERIOD && !self.atomics.is_empty() {
            Target::Atomic(self.atomics[round as usize % self.atomics.len()])
        } else {
            Target::Overrun(0)
        })
    }
}

/// Executes up to `limit` instructions, and passes the address and the code of each to `visit`.
/// Returns false if a breakpoint, a syscall or another stop ends the stepping early.
fn step_through(
    tracee: &mut Tracee,
    limit: u64,
    turn: &mut Turn,
    visit: &mut dyn FnMut(u64, &[u8]),
) -> Result<bool, Failure> {
    for _ in 0..limit {
        let address = tracee.registers()?.instruction_pointer();
        let code = tracee.read_code(address);
        if code.is_empty() || !can_have_breakpoint(&code) {
            return Ok(false);
        }
        visit(address, &code);
        turn.unhandled_stop = tracee.step()?;
        if turn.unhandled_stop.is_some() {
            return Ok(false);
        }
    }
    Ok(true)
}

impl Node {
    /// Ends the turn of a thread that has executed the instruction at a yield point. `registers`
    /// holds the values from before that instruction.
    pub(super) fn pass_yield_point(
        &mut self,
        tid: Tid,
        registers: &Registers,
        turn: &mut Turn,
    ) -> Result<Flow, Failure> {
        let Some(target) = self.thread_mut(tid).passes.record(registers) else {
            self.reset_polling(tid);
            if !self.sleep_if_overworked(tid) {
                self.poll_kernel();
                self.scheduler.enqueue(tid);
            }
            return Ok(Flow::EndTurn);
        };
        let thread = self.thread_mut(tid);
        let (tracee, atomics) = (&mut thread.tracee, &mut thread.passes.atomics);
        match target {
            Target::Overrun(steps) => {
                step_through(tracee, steps, turn, &mut |_, _| {})?;
            }
            Target::Search => {
                let mut collect = |address, code: &[u8]| {
                    if is_atomic(code) && !atomics.contains(&address) {
                        atomics.push(address);
                    }
                };
                if step_through(tracee, SEARCH_STEPS, turn, &mut collect)? {
                    self.warn(Warning::LongLoop);
                }
            }
            // Check again: another thread may have replaced JIT-compiled code since the search.
            Target::Atomic(address) if is_atomic(&tracee.read_code(address)) => {
                turn.unhandled_stop = tracee.run_to(&[address])?;
            }
            Target::Atomic(_) => {}
        }
        if turn.unhandled_stop.is_some() {
            return Ok(Flow::Continue);
        }
        self.count_polls(tid, 1, true, turn)
    }
}
