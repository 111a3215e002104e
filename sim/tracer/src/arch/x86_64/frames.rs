//! The layout of stack frames and signal frames, for unwinding.

use libc::{R8, R9, R10, R11, R12, R13, R14, R15, RAX, RBP, RBX, RCX, RDI, RDX, RIP, RSI, RSP};

// DWARF register numbers.
pub(crate) const FP: usize = 6;
pub(crate) const SP: usize = 7;
pub(crate) const PC: usize = 16;
/// The link register. x86-64 has none, because a call pushes its return address.
pub(crate) const LINK: Option<usize> = None;

/// For each DWARF register, its index in `Registers`.
pub(crate) const IN_PTRACE: [i32; 17] =
    [RAX, RDX, RCX, RBX, RSI, RDI, RBP, RSP, R8, R9, R10, R11, R12, R13, R14, R15, RIP];
/// For each DWARF register, its index in `struct sigcontext`.
pub(crate) const IN_SIGCONTEXT: [i32; 17] =
    [13, 12, 14, 11, 9, 8, 10, 15, 0, 1, 2, 3, 4, 5, 6, 7, 16];
/// The offset of `struct sigcontext` in `struct ucontext`.
pub(crate) const SIGCONTEXT_OFFSET: u64 = 40;
/// The code to which a signal handler returns: `mov rax, SYS_rt_sigreturn; syscall`.
pub(crate) const SIGRETURN: [u8; 9] = [0x48, 0xc7, 0xc0, 0x0f, 0, 0, 0, 0x0f, 0x05];
/// The machine code of Go's `runtime.osyield`.
pub(crate) const GO_OSYIELD: [u8; 8] = [0xb8, 0x18, 0, 0, 0, 0x0f, 0x05, 0xc3];
