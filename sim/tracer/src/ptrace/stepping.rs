//! Sets breakpoints in a tracee, and executes its instructions one at a time.

use super::{Failure, Position, Stop, Tracee};
use crate::arch::BREAKPOINT;

impl Tracee {
    /// Overwrites one byte of code, and returns the old one.
    #[expect(unsafe_code, reason = "the request takes no pointer into the tracer")]
    pub(crate) fn replace_code_byte(&self, address: u64, byte: u8) -> Result<u8, Failure> {
        // An aligned word never extends past the end of the mapping.
        let (start, index) = (address & !7, (address & 7) as usize);
        let mut word = self.request_word(libc::PTRACE_PEEKTEXT, start)?.to_le_bytes();
        let old = std::mem::replace(&mut word[index], byte);
        unsafe { self.request(libc::PTRACE_POKETEXT, start, u64::from_le_bytes(word)) }?;
        Ok(old)
    }

    /// Makes the running thread stop, with [`Stop::Trap`] unless another stop comes first.
    #[expect(unsafe_code, reason = "the request takes no pointer into the tracer")]
    pub(super) fn request_stop(&self) -> Result<(), Failure> {
        unsafe { self.request(libc::PTRACE_INTERRUPT, 0, 0) }.map(drop)
    }

    /// Runs the thread until it is about to execute the instruction at `address`. Returns the stop
    /// that the thread came to instead, if any. The thread stays if the code cannot be changed.
    pub(crate) fn run_to(&mut self, address: u64) -> Result<Option<Stop>, Failure> {
        let Ok(original) = self.replace_code_byte(address, BREAKPOINT) else { return Ok(None) };
        // Every syscall must stop the thread, or the child of a `fork` would keep the breakpoint.
        self.resume(0, true)?;
        let stop = self.wait()?;
        self.replace_code_byte(address, original)?;
        let registers = self.registers()?.before_breakpoint();
        if stop == Stop::Signal(libc::SIGTRAP) && registers.instruction_pointer() == address {
            return self.set_registers(&registers).map(|()| None);
        }
        Ok(Some(stop))
    }

    /// Like [`Tracee::step`], for the instruction that a breakpoint has replaced.
    pub(crate) fn step_over_breakpoint(
        &mut self,
        address: u64,
        original: u8,
    ) -> Result<Option<Stop>, Failure> {
        self.replace_code_byte(address, original)?;
        let stop = self.step()?;
        self.replace_code_byte(address, BREAKPOINT)?;
        Ok(stop)
    }

    /// Executes one instruction. Returns the stop that the thread came to instead, if any, such as
    /// a trapped syscall or a fault.
    #[expect(unsafe_code, reason = "the request takes no pointer into the tracer")]
    pub(crate) fn step(&mut self) -> Result<Option<Stop>, Failure> {
        self.position = Position::Elsewhere;
        unsafe { self.request(libc::PTRACE_SINGLESTEP, 0, 0) }?;
        let stop = self.wait()?;
        // The kernel reports a step over a `syscall` instruction as `TRAP_BRKPT`.
        let has_stepped = stop == Stop::Signal(libc::SIGTRAP)
            && matches!(self.signal_info()?.code, libc::TRAP_TRACE | libc::TRAP_BRKPT);
        Ok(if has_stepped { None } else { Some(stop) })
    }
}
