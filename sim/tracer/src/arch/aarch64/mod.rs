//! Everything that depends on 64-bit Arm: registers, trapped instructions and the vDSO.

pub(crate) mod cpu_model;
mod decoder;
pub(crate) mod frames;
mod instructions;

pub(crate) use decoder::{
    SPIN_HINT_SIZE, decode_operations, find_spin_hint_bytes, is_spin_hint, loaded_addresses,
};
pub(crate) use instructions::*;

use super::Call;
use crate::ptrace::{Failure, Tracee, plain_struct};
use crate::syscall::Timespec;
use frames::{PC, SP};

/// `svc #0`.
pub(crate) const SYSCALL_INSTRUCTION: CodeUnit = 0xd400_0001_u32.to_le_bytes();
pub(crate) const SECCOMP_ARCH: seccompiler::TargetArch = seccompiler::TargetArch::aarch64;
pub(crate) const SYSCALL_COLUMN: usize = 1;
/// A syscall's result overwrites its first argument, so the kernel saves the argument for restarts.
/// The saved value comes from the last syscall, even if the tracer injected that syscall.
pub(crate) const RESTARTS_WITH_SAVED_ARGUMENT: bool = true;
pub(crate) const ELF_MACHINE: u16 = elf::abi::EM_AARCH64;
pub(crate) const CORE_REGISTER_SETS: [u64; 2] = [elf::abi::NT_PRFPREG, elf::abi::NT_ARM_TLS];
/// Snapshots are unsupported on Arm, because they would miss two values: the first argument that
/// the kernel saves for a syscall restart, and x7, which is hidden at a syscall-exit-stop.
pub(crate) const HAS_SNAPSHOTS: bool = false;
pub(crate) const VECTOR_REGISTER_SET: u64 = elf::abi::NT_PRFPREG;
pub(crate) const EPOLL_PADDING: usize = 4;
/// The `smaps` field under which resident pages are reported. Redis needs `Shared_Dirty`: it tests
/// for a bug in old Arm kernels, and exits unless a page has that state after a `fork`.
pub(crate) const RESIDENT_PAGES_KEY: &str = "Shared_Dirty:";
const NT_ARM_SYSTEM_CALL: u64 = 0x404;
/// The register from which `svc` takes the syscall's number.
const NUMBER: usize = 8;

plain_struct! {
    pub(crate) struct Stat {
        device: u64, inode: u64, mode: u32, links: u32, owner: [u32; 2], special_device: u64,
        padding: u64, size: u64, block_size: u64, blocks: u64,
        accessed: Timespec, modified: Timespec, changed: Timespec, unused: u64,
    }
}

impl Tracee {
    pub(crate) fn set_registers(&self, registers: &Registers) -> Result<(), Failure> {
        if let Some(number) = registers.1 {
            self.write_register_set(NT_ARM_SYSTEM_CALL, &number.to_le_bytes())?;
        }
        self.write_register_set(elf::abi::NT_PRSTATUS, bytemuck::cast_slice(&registers.0))
    }

    /// Reads the syscall's return value at a syscall-exit-stop.
    pub(crate) fn result(&self) -> Result<i64, Failure> {
        Ok(self.registers()?.result())
    }
}

/// The array holds x0 to x30, sp, pc and pstate. The second field is a new number for the current
/// syscall, if any; the kernel keeps that number in a separate register set.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Registers(pub(crate) [u64; 34], Option<i32>);

impl Default for Registers {
    fn default() -> Registers {
        Registers([0; _], None)
    }
}

impl Registers {
    fn with(mut self, register: usize, value: u64) -> Registers {
        self.0[register] = value;
        self
    }

    pub(crate) fn call(&self) -> Call {
        Call::new((self.0[NUMBER] as u32).into(), &self.0[..6])
    }

    pub(crate) fn instruction_pointer(&self) -> u64 {
        self.0[PC]
    }

    pub(crate) fn stack_pointer(&self) -> u64 {
        self.0[SP]
    }

    pub(crate) fn with_stack_pointer(self, address: u64) -> Registers {
        self.with(SP, address)
    }

    pub(crate) fn replacing_syscall(mut self, call: Call) -> Registers {
        self.0[..6].copy_from_slice(&call.arguments);
        Registers(self.0, Some(call.number as i32)).with(NUMBER, call.number as u64)
    }

    pub(crate) fn skipping_syscall(self) -> Registers {
        Registers(self.0, Some(-1))
    }

    pub(crate) fn repeating_syscall(self, call: Call) -> Registers {
        self.replacing_syscall(call).skipping_syscall().advanced(-4)
    }

    pub(crate) fn result(&self) -> i64 {
        self.0[0] as i64
    }

    pub(crate) fn with_result(self, result: i64) -> Registers {
        self.with(0, result as u64)
    }

    pub(crate) fn with_instruction_pointer(self, address: u64) -> Registers {
        self.with(PC, address)
    }

    /// `brk` does not advance the program counter.
    pub(crate) fn before_breakpoint(self) -> Registers {
        self
    }

    pub(crate) fn advanced(self, bytes: i64) -> Registers {
        self.with(PC, self.0[PC].wrapping_add_signed(bytes))
    }
}
