//! Everything that depends on x86-64: registers, trapped instructions and the vDSO.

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

/// The `syscall` instruction.
pub(crate) const SYSCALL_INSTRUCTION: [u8; 2] = [0x0f, 0x05];
pub(crate) const SECCOMP_ARCH: seccompiler::TargetArch = seccompiler::TargetArch::x86_64;
/// The column of the syscall table that has this architecture's numbers.
pub(crate) const SYSCALL_COLUMN: usize = 0;
pub(crate) const RESTARTS_WITH_SAVED_ARGUMENT: bool = false;
pub(crate) const ELF_MACHINE: u16 = elf::abi::EM_X86_64;
/// The register sets in a core file, besides the general registers.
pub(crate) const CORE_REGISTER_SETS: [u64; 1] = [elf::abi::NT_PRFPREG];
pub(crate) const HAS_SNAPSHOTS: bool = true;
/// `NT_X86_XSTATE`.
pub(crate) const VECTOR_REGISTER_SET: u64 = 0x202;
/// The bytes between the fields of `struct epoll_event`.
pub(crate) const EPOLL_PADDING: usize = 0;
/// The line of `smaps` that counts the resident pages of every mapping.
pub(crate) const RESIDENT_PAGES_KEY: &str = "Private_Clean:";

plain_struct! {
    pub(crate) struct Stat {
        device: u64, inode: u64, links: u64, mode: u32, owner: [u32; 3], special_device: u64,
        size: u64, block_size: u64, blocks: u64,
        accessed: Timespec, modified: Timespec, changed: Timespec, unused: [u64; 3],
    }
}

impl Tracee {
    pub(crate) fn set_registers(&self, registers: &Registers) -> Result<(), Failure> {
        self.write_register_set(elf::abi::NT_PRSTATUS, bytemuck::bytes_of(&registers.0))
    }

    /// Reads the syscall's return value at a syscall-exit-stop.
    pub(crate) fn result(&self) -> Result<i64, Failure> {
        Ok(self.request_word(libc::PTRACE_PEEKUSER, libc::RAX as u64 * 8)? as i64)
    }
}

/// The general registers, in the layout of `NT_PRSTATUS`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Registers(pub(crate) [u64; 27]);

const ARGUMENTS: [i32; 6] = [libc::RDI, libc::RSI, libc::RDX, libc::R10, libc::R8, libc::R9];

impl Registers {
    fn get(&self, register: i32) -> u64 {
        self.0[register as usize]
    }

    fn set(&mut self, register: i32, value: u64) {
        self.0[register as usize] = value;
    }

    pub(crate) fn call(&self) -> Call {
        let arguments = ARGUMENTS.map(|register| self.get(register));
        Call { number: self.get(libc::ORIG_RAX) as i64, arguments }
    }

    pub(crate) fn instruction_pointer(&self) -> u64 {
        self.get(libc::RIP)
    }

    pub(crate) fn stack_pointer(&self) -> u64 {
        self.get(libc::RSP)
    }

    pub(crate) fn with_stack_pointer(mut self, address: u64) -> Registers {
        self.set(libc::RSP, address);
        self
    }

    /// Returns registers that make the kernel execute `call` instead of the syscall that the thread
    /// is entering.
    pub(crate) fn replacing_syscall(mut self, call: Call) -> Registers {
        self.set(libc::ORIG_RAX, call.number as u64);
        for (register, value) in ARGUMENTS.into_iter().zip(call.arguments) {
            self.set(register, value);
        }
        self
    }

    /// Returns registers that make the kernel skip the syscall that the thread is entering.
    pub(crate) fn skipping_syscall(mut self) -> Registers {
        self.set(libc::ORIG_RAX, u64::MAX);
        self
    }

    pub(crate) fn with_result(mut self, result: i64) -> Registers {
        self.set(libc::RAX, result as u64);
        self
    }

    /// Returns registers that make a thread in a syscall-exit-stop execute its `syscall`
    /// instruction again, this time for `call`.
    pub(crate) fn repeating_syscall(self, call: Call) -> Registers {
        let length = SYSCALL_INSTRUCTION.len() as i64;
        self.replacing_syscall(call).skipping_syscall().with_result(call.number).advanced(-length)
    }

    pub(crate) fn result(&self) -> i64 {
        self.get(libc::RAX) as i64
    }

    pub(crate) fn with_instruction_pointer(mut self, address: u64) -> Registers {
        self.set(libc::RIP, address);
        self
    }

    /// Returns the registers from before the breakpoint that has just stopped the thread.
    pub(crate) fn before_breakpoint(self) -> Registers {
        self.advanced(-1)
    }

    pub(crate) fn advanced(mut self, bytes: i64) -> Registers {
        self.set(libc::RIP, self.instruction_pointer().wrapping_add_signed(bytes));
        self
    }
}
