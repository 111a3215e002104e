//! Emulates reads of the timer counter (`CNTVCT_EL0`), and decides where a thread can stop.
//!
//! Any stop between a load-exclusive and its store-exclusive (LL/SC) makes the store fail. So does
//! an interrupt of the host, and the retries must not be visible. A whole sequence with its retry
//! loop therefore counts as one instruction.

use super::decoder::{BTI_C, Kind, decode, words};
use super::{Registers, SYSCALL_INSTRUCTION};
use crate::node::{Node, Tid};
use crate::ptrace::Tracee;
use std::ops::Range;

pub(crate) type CodeUnit = [u8; 4];

/// `brk #0`.
pub(crate) const BREAKPOINT: CodeUnit = 0xd420_0000_u32.to_le_bytes();
/// The `si_code` of a breakpoint's SIGTRAP.
pub(crate) const BREAKPOINT_CODE: i32 = libc::TRAP_BRKPT;
/// The `si_code` values after a single step: over an ordinary instruction, and over a syscall.
pub(crate) const STEP_CODES: [i32; 2] = [libc::TRAP_TRACE, libc::SI_USER];
/// The length of the longest LL/SC sequence that is recognised.
pub(crate) const CODE_BYTES: usize = 128;
/// The counter runs at 25 MHz. At that frequency, Go's short delay loops do not read it.
const NANOS_PER_TICK: u64 = 40;

/// Returns the code that makes a function of the vDSO jump to `target`, if that is within reach.
pub(crate) fn encode_jump(function: Range<u64>, target: u64) -> Option<Vec<u8>> {
    // Start with a landing pad if there is room. A one-instruction function does not need one.
    let mut code = if function.end - function.start > 4 { vec![BTI_C] } else { Vec::new() };
    let distance = target.wrapping_sub(function.start) as i64 / 4 - code.len() as i64;
    code.push(0x1400_0000 | distance as u32 & 0x03ff_ffff);
    (distance.abs() < 1 << 25).then(|| bytemuck::cast_slice(&code).to_vec())
}

/// The part of an LL/SC sequence from a given instruction to its end.
struct Sequence {
    /// The offsets at which execution leaves the sequence.
    exits: Vec<i64>,
    /// Whether this part is a complete retry loop: it begins with the exclusive load, and a failed
    /// store branches straight back to that load.
    is_whole_loop: bool,
}

/// Finds the LL/SC sequence that contains the first instruction of `code`, if any.
fn find_sequence(code: &[u8]) -> Option<Sequence> {
    let mut kinds = (0..).step_by(4).zip(words(code).take(CODE_BYTES / 4).map(decode)).peekable();
    let has_load = kinds.next_if(|(_, kind)| *kind == Kind::LoadExclusive).is_some();
    let mut exits = Vec::new();
    loop {
        match kinds.next()? {
            (at, Kind::StoreExclusive) => {
                let retries = kinds.next().is_some_and(|(at, next)| next == Kind::Branch(-at));
                let end = at + if retries { 8 } else { 4 };
                exits.retain(|exit| !(1..end).contains(exit));
                let is_whole_loop = has_load && retries && !exits.contains(&0);
                exits.push(end);
                return Some(Sequence { exits, is_whole_loop });
            }
            (at, Kind::Branch(offset)) => exits.push(at + offset),
            (_, Kind::LoadExclusive | Kind::Jump(_) | Kind::Call(_) | Kind::Indirect) => {
                return None;
            }
            _ => {}
        }
    }
}

/// Returns the addresses at which a thread can leave the LL/SC sequence that it is in.
pub(crate) fn exclusive_sequence_exits(tracee: &Tracee) -> Option<Vec<u64>> {
    let start = tracee.registers().ok()?.instruction_pointer();
    let exits = find_sequence(&tracee.read_code(start))?.exits;
    Some(exits.into_iter().map(|offset| start.wrapping_add_signed(offset)).collect())
}

/// Returns true if the tracer can replace the instruction at the start of `code` with a breakpoint,
/// and later execute it in a single step.
pub(crate) fn can_have_breakpoint(code: &[u8]) -> bool {
    if let Some(sequence) = find_sequence(code) {
        return sequence.is_whole_loop;
    }
    words(code).next().is_some_and(|word| decode(word) != Kind::LoadExclusive)
        && !code.starts_with(&SYSCALL_INSTRUCTION)
        && !code.starts_with(&BREAKPOINT)
        && Instruction::decode(code).is_none()
}

/// Returns true if `code` starts with an atomic read-modify-write.
pub(crate) fn is_atomic(code: &[u8]) -> bool {
    matches!(words(code).next().map(decode), Some(Kind::Atomic | Kind::LoadExclusive))
}

/// An `mrs` that raises SIGSEGV in tracees, with the register that it writes.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Instruction {
    Frequency(usize),
    Counter(usize),
}

impl Instruction {
    pub(crate) fn decode(code: &[u8]) -> Option<Instruction> {
        let word = words(code).next()? as usize;
        match word & !31 {
            0xd53b_e000 => Some(Instruction::Frequency(word & 31)),
            // CNTVCT_EL0 and CNTVCTSS_EL0.
            0xd53b_e040 | 0xd53b_e0c0 => Some(Instruction::Counter(word & 31)),
            _ => None,
        }
    }

    /// Emulates the instruction and returns the resulting registers. Delay loops on Arm wait for
    /// the counter, so each read advances it.
    pub(crate) fn emulate(self, registers: Registers, node: &Node, _: Tid) -> Registers {
        const XZR: usize = 31;
        let page = node.clock_page.as_ref().expect("a running node has a clock page");
        let (register, value) = match self {
            Instruction::Frequency(register) => (register, 1_000_000_000 / NANOS_PER_TICK),
            Instruction::Counter(register) => {
                (register, page.advance_counter(node.clock.monotonic / NANOS_PER_TICK))
            }
        };
        if register == XZR { registers } else { registers.with(register, value) }.advanced(4)
    }
}
