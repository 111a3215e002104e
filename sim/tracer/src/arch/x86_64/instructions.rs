//! Emulates `rdtsc`, `rdtscp` and `cpuid`, which expose the host's time or processor. Tracees are
//! configured so that these instructions raise SIGSEGV.

use super::cpu_model::cpuid;
use super::{Call, Registers};
use std::collections::BTreeMap;

/// The syscall `arch_prctl(ARCH_SET_CPUID, 0)`, which makes `cpuid` raise SIGSEGV. It fails on
/// processors without CPUID faulting.
pub(crate) const TRAP_CPUID: Call =
    Call { number: libc::SYS_arch_prctl, arguments: [0x1012, 0, 0, 0, 0, 0] };

/// The `int3` instruction, which raises SIGTRAP.
pub(crate) const BREAKPOINT: u8 = 0xcc;

/// Returns true if the tracer can replace the instruction at the start of `code` with a breakpoint,
/// and later execute it in a single step. That excludes the instructions that the tracer handles
/// itself, and `pushf`, which would save the trap flag.
pub(crate) fn can_have_breakpoint(code: &[u8]) -> bool {
    const PUSHF: u8 = 0x9c;
    !code.starts_with(&super::SYSCALL_INSTRUCTION)
        && !matches!(code.first(), Some(&(PUSHF | BREAKPOINT)))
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

    /// Emulates the instruction and returns the resulting registers. `cache` holds earlier results
    /// of `cpuid`, which is slow in a virtual machine.
    pub(crate) fn emulate(
        self,
        mut registers: Registers,
        monotonic: u64,
        cpu: u32,
        cache: &mut BTreeMap<(u32, u32), [u32; 4]>,
    ) -> Registers {
        if let Instruction::Cpuid = self {
            let key = (registers.get(libc::RAX) as u32, registers.get(libc::RCX) as u32);
            let values = *cache.entry(key).or_insert_with(|| cpuid(key.0, key.1));
            for (register, value) in [libc::RAX, libc::RBX, libc::RCX, libc::RDX].iter().zip(values)
            {
                registers.set(*register, value.into());
            }
            return registers.advanced(2);
        }
        let ticks = monotonic.wrapping_mul(TICKS);
        registers.set(libc::RAX, ticks & 0xffff_ffff);
        registers.set(libc::RDX, ticks >> 32);
        if let Instruction::Rdtsc = self {
            return registers.advanced(2);
        }
        registers.set(libc::RCX, cpu.into());
        registers.advanced(3)
    }
}
