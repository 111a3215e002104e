//! The layout of stack frames and signal frames, for unwinding.

// DWARF register numbers.
pub(crate) const FP: usize = 29;
pub(crate) const LINK: Option<usize> = Some(30);
pub(crate) const SP: usize = 31;
pub(crate) const PC: usize = 32;

/// DWARF, ptrace and `struct sigcontext` have the registers in the same order.
pub(crate) const IN_PTRACE: [i32; 33] = [
    0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25,
    26, 27, 28, 29, 30, 31, 32,
];
pub(crate) const IN_SIGCONTEXT: [i32; 33] = IN_PTRACE;
/// The offset of the registers in `struct rt_sigframe`.
pub(crate) const SIGCONTEXT_OFFSET: u64 = 312;
/// The code to which a signal handler returns: `mov x8, SYS_rt_sigreturn; svc #0`.
pub(crate) const SIGRETURN: [u8; 8] = 0xd400_0001_d280_1168_u64.to_le_bytes();
/// The machine code of Go's `runtime.osyield`: `orr x8, xzr, SYS_sched_yield; svc #0`.
pub(crate) const GO_OSYIELD: [u8; 8] = 0xd400_0001_b27e_13e8_u64.to_le_bytes();
