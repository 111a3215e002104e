//! Sets breakpoints in a tracee, and executes its instructions one at a time.

use super::{Address, Failure, Position, Stop, Tracee};
use crate::arch::{BREAKPOINT, CODE_BYTES, CodeUnit, STEP_CODES, exclusive_sequence_exits};

impl Tracee {
    /// Returns up to `CODE_BYTES` bytes of code at `address`, or fewer if the mapping ends sooner.
    pub(crate) fn read_code(&self, address: u64) -> Vec<u8> {
        let read = |count| self.read_array(Address::new(address), count);
        read(CODE_BYTES).or_else(|_| read(4096 - address as usize % 4096)).unwrap_or_default()
    }

    /// Overwrites one breakpoint-sized unit of code, and returns the old bytes.
    #[expect(unsafe_code, reason = "the request takes no pointer into the tracer")]
    pub(crate) fn replace_code(&self, address: u64, code: CodeUnit) -> Result<CodeUnit, Failure> {
        // An aligned word never extends past the end of the mapping.
        let (start, index) = (address & !7, (address & 7) as usize / code.len());
        let mut word = self.request_word(libc::PTRACE_PEEKTEXT, start)?.to_le_bytes();
        let old = std::mem::replace(&mut word.as_chunks_mut().0[index], code);
        unsafe { self.request(libc::PTRACE_POKETEXT, start, u64::from_le_bytes(word)) }?;
        Ok(old)
    }

    /// Makes the running thread stop, with [`Stop::Trap`] unless another stop comes first.
    #[expect(unsafe_code, reason = "the request takes no pointer into the tracer")]
    pub(super) fn request_stop(&self) -> Result<(), Failure> {
        unsafe { self.request(libc::PTRACE_INTERRUPT, 0, 0) }.map(drop)
    }

    /// Runs the thread until it reaches one of `addresses`. If it stops for another reason first,
    /// returns that stop. Does nothing if no breakpoint can be set.
    pub(crate) fn run_to(&mut self, addresses: &[u64]) -> Result<Option<Stop>, Failure> {
        let arm = |at: &u64| Some((*at, self.replace_code(*at, BREAKPOINT).ok()?));
        let originals: Vec<_> = addresses.iter().filter_map(arm).collect();
        if originals.is_empty() {
            return Ok(None);
        }
        // Stop at every syscall. Otherwise a `fork` could copy the breakpoint into a child.
        self.resume(0, true)?;
        let stop = self.wait()?;
        for (address, original) in originals.into_iter().rev() {
            self.replace_code(address, original)?;
        }
        let registers = self.registers()?.before_breakpoint();
        let has_arrived = addresses.contains(&registers.instruction_pointer());
        if stop == Stop::Signal(libc::SIGTRAP) && has_arrived {
            return self.set_registers(&registers).map(|()| None);
        }
        Ok(Some(stop))
    }

    /// Like [`Tracee::step`], for the instruction that a breakpoint has replaced.
    pub(crate) fn step_over_breakpoint(
        &mut self,
        address: u64,
        original: CodeUnit,
    ) -> Result<Option<Stop>, Failure> {
        self.replace_code(address, original)?;
        let stop = self.step()?;
        self.replace_code(address, BREAKPOINT)?;
        Ok(stop)
    }

    /// Executes one instruction, or a whole LL/SC sequence. If another stop occurs first, such as a
    /// trapped syscall or a fault, returns that stop.
    #[expect(unsafe_code, reason = "the request takes no pointer into the tracer")]
    pub(crate) fn step(&mut self) -> Result<Option<Stop>, Failure> {
        if let Some(exits) = exclusive_sequence_exits(self) {
            return self.run_to(&exits);
        }
        self.position = Position::Elsewhere;
        unsafe { self.request(libc::PTRACE_SINGLESTEP, 0, 0) }?;
        let stop = self.wait()?;
        let has_stepped =
            stop == Stop::Signal(libc::SIGTRAP) && STEP_CODES.contains(&self.signal_info()?.code);
        Ok(if has_stepped { None } else { Some(stop) })
    }
}
