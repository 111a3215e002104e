//! Emulates `rdtsc`, `rdtscp` and `cpuid`, which expose the host's time or processor. Tracees are
//! configured so that these instructions raise SIGSEGV.

use super::Registers;
use super::cpu_model::cpuid;
use crate::node::{Node, Tid};
use crate::ptrace::Tracee;
use std::cell::RefCell;
use std::collections::BTreeMap;

/// A byte array with the size of the shortest instruction.
pub(crate) type CodeUnit = [u8; 1];

const INT3: u8 = 0xcc;
pub(crate) const BREAKPOINT: CodeUnit = [INT3];
/// The `si_code` of a breakpoint's SIGTRAP.
pub(crate) const BREAKPOINT_CODE: i32 = libc::SI_KERNEL;
/// The `si_code` values after a single step: over an ordinary instruction, and over a syscall.
pub(crate) const STEP_CODES: [i32; 2] = [libc::TRAP_TRACE, libc::TRAP_BRKPT];
/// The number of bytes that the functions of this module examine.
pub(crate) const CODE_BYTES: usize = 5;

thread_local! {
    /// Earlier results of `cpuid`, which is slow in a virtual machine, by leaf and subleaf.
    static CPUID: RefCell<BTreeMap<(u32, u32), [u32; 4]>> = RefCell::default();
}

/// Returns the code that makes the function of the vDSO at `_function` jump to `target`.
pub(crate) fn encode_jump(_function: std::ops::Range<u64>, target: u64) -> Option<Vec<u8>> {
    const MOV_RAX: [u8; 2] = [0x48, 0xb8];
    const JMP_RAX: [u8; 2] = [0xff, 0xe0];
    Some([&MOV_RAX[..], &target.to_le_bytes(), &JMP_RAX].concat())
}

/// x86-64 has no LL/SC sequences.
pub(crate) fn exclusive_sequence_exits(_: &Tracee) -> Option<Vec<u64>> {
    None
}

/// Returns true if the tracer can replace the instruction at the start of `code` with a breakpoint,
/// and later execute it in a single step. That excludes the instructions that the tracer handles
/// itself, and `pushf`, which would save the trap flag.
pub(crate) fn can_have_breakpoint(code: &[u8]) -> bool {
    const PUSHF: u8 = 0x9c;
    !code.starts_with(&super::SYSCALL_INSTRUCTION)
        && !matches!(code.first(), Some(&(PUSHF | INT3)))
        && Instruction::decode(code).is_none()
}

/// Returns true if `code` starts with an atomic read-modify-write: an instruction with the `lock`
/// prefix, or an `xchg` with memory.
pub(crate) fn is_atomic(code: &[u8]) -> bool {
    match code {
        [0xf0, ..] => true,
        // The prefixes for operand size, address size, segments and REX.
        [0x66 | 0x67 | 0x64 | 0x65 | 0x40..=0x4f, rest @ ..] => is_atomic(rest),
        [0x86 | 0x87, mod_rm, ..] => mod_rm >> 6 != 0b11,
        _ => false,
    }
}

/// Time-stamp counter ticks per nanosecond.
const TICKS: u64 = 2;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Instruction {
    Rdtsc,
    Rdtscp,
    Cpuid,
}

impl Instruction {
    pub(crate) fn decode(code: &[u8]) -> Option<Instruction> {
        match code {
            [0x0f, 0x31, ..] => Some(Instruction::Rdtsc),
            [0x0f, 0x01, 0xf9, ..] => Some(Instruction::Rdtscp),
            [0x0f, 0xa2, ..] => Some(Instruction::Cpuid),
            _ => None,
        }
    }

    /// Emulates the instruction and returns the resulting registers.
    pub(crate) fn emulate(self, mut registers: Registers, node: &Node, tid: Tid) -> Registers {
        if let Instruction::Cpuid = self {
            let key = (registers.get(libc::RAX) as u32, registers.get(libc::RCX) as u32);
            let values =
                CPUID.with_borrow_mut(|it| *it.entry(key).or_insert_with(|| cpuid(key.0, key.1)));
            for (register, value) in [libc::RAX, libc::RBX, libc::RCX, libc::RDX].iter().zip(values)
            {
                registers.set(*register, value.into());
            }
            return registers.advanced(2);
        }
        let ticks = node.clock.monotonic.wrapping_mul(TICKS);
        registers.set(libc::RAX, ticks & 0xffff_ffff);
        registers.set(libc::RDX, ticks >> 32);
        if let Instruction::Rdtsc = self {
            return registers.advanced(2);
        }
        registers.set(libc::RCX, node.cpu_of(tid).into());
        registers.advanced(3)
    }
}
