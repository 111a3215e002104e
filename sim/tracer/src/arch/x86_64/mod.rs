//! Everything that depends on x86-64: registers, trapped instructions and the vDSO.

pub(crate) mod cpu_model;
mod decoder;
mod instructions;
mod vdso;

pub(crate) use decoder::{decode_operations, loaded_addresses};
pub(crate) use instructions::{
    BREAKPOINT, Instruction, TRAP_CPUID, can_have_breakpoint, is_atomic,
};
pub(crate) use vdso::{ClockPage, Vdso};

/// The `syscall` instruction.
pub(crate) const SYSCALL_INSTRUCTION: [u8; 2] = [0x0f, 0x05];
pub(crate) const SECCOMP_ARCH: seccompiler::TargetArch = seccompiler::TargetArch::x86_64;
/// The offset of a syscall's result for `PTRACE_PEEKUSER`.
pub(crate) const RESULT_OFFSET: u64 = libc::RAX as u64 * 8;
/// The code segment selector of a 64-bit process.
const USER_CS: u64 = 0x33;

/// A syscall with its arguments.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Call {
    pub(crate) number: i64,
    pub(crate) arguments: [u64; 6],
}

impl Call {
    pub(crate) fn new(number: i64, given: &[u64]) -> Call {
        let mut arguments = [0; 6];
        arguments[..given.len()].copy_from_slice(given);
        Call { number, arguments }
    }

    /// Returns the same call with one argument replaced.
    pub(crate) fn with(mut self, index: usize, value: u64) -> Call {
        self.arguments[index] = value;
        self
    }
}

/// The general registers, in the layout of `PTRACE_GETREGS`.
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

    pub(crate) fn is_64_bit(&self) -> bool {
        self.get(libc::CS) == USER_CS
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
