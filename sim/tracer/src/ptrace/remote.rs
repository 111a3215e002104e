//! Injects syscalls into a thread in any kind of stop, using a code stub in the mapped clock file.
//! Unlike [`Tracee::execute`], this uses none of the program's memory and is fully reversible.

use super::{Address, Failure, Position, SignalSet, Stop, Tracee, checked};
use crate::arch::{Call, ClockPage, Registers, VECTOR_REGISTER_SET};
use rustix::io::Errno;

const REGISTER_SET_SIZE_MAX: usize = 16 << 10;

/// A thread whose registers and signal mask may be overwritten.
#[derive(Clone)]
pub(crate) struct Remote {
    pub(crate) tracee: Tracee,
    /// The address at which the process has mapped the clock file.
    pub(crate) clock: u64,
    registers: Registers,
}

/// A program's thread, borrowed for injected syscalls. Dropping this restores its previous stop.
pub(crate) struct Borrowed {
    pub(crate) remote: Remote,
    mask: SignalSet,
}

impl Remote {
    pub(crate) fn new(tracee: Tracee, clock: u64) -> Result<Remote, Failure> {
        let registers = tracee.registers()?;
        tracee.set_signal_mask(SignalSet::ALL)?;
        Ok(Remote { tracee, clock, registers })
    }

    pub(crate) fn host_tid(&self) -> i32 {
        self.tracee.host_tid
    }

    /// Returns the address of the buffer for a syscall's arguments and results.
    pub(crate) fn buffer(&self) -> u64 {
        self.clock + ClockPage::ARGUMENTS.start
    }

    /// Fills the buffer, and returns its address.
    pub(crate) fn put(&self, bytes: &[u8]) -> Result<u64, Failure> {
        if bytes.len() > ClockPage::ARGUMENTS.count() {
            return Err(Errno::NAMETOOLONG.into());
        }
        self.tracee.write_array(Address::new(self.buffer()), bytes).map(|()| self.buffer())
    }

    pub(crate) fn put_words(&self, words: &[u64]) -> Result<u64, Failure> {
        self.put(bytemuck::cast_slice(words))
    }

    pub(crate) fn put_text(&self, text: &str) -> Result<u64, Failure> {
        self.put(format!("{text}\0").as_bytes())
    }

    /// Returns the first words of the buffer.
    pub(crate) fn words(&self) -> Result<[u64; 4], Failure> {
        self.tracee.read(Address::new(self.buffer()).cast())
    }

    pub(crate) fn call(&self, number: i64, arguments: &[u64]) -> Result<u64, Failure> {
        self.begin(number, arguments)?;
        self.result()
    }

    /// Runs a syscall until it returns, has created a thread, or has executed a program.
    pub(crate) fn begin(&self, number: i64, arguments: &[u64]) -> Result<Stop, Failure> {
        let registers = self.registers.repeating_syscall(Call::new(number, arguments));
        let stub = self.clock + ClockPage::STUB;
        self.tracee.set_registers(&registers.with_instruction_pointer(stub))?;
        self.proceed()
    }

    /// Continues a syscall after [`Remote::begin`].
    #[expect(unsafe_code, reason = "the request takes no pointer into the tracer")]
    pub(crate) fn proceed(&self) -> Result<Stop, Failure> {
        loop {
            unsafe { self.tracee.request(libc::PTRACE_CONT, 0, 0) }?;
            match self.tracee.wait()? {
                Stop::Seccomp
                    if self.tracee.registers()?.call().number != libc::SYS_sched_yield => {}
                stop @ (Stop::Seccomp | Stop::Clone { .. } | Stop::Exec) => return Ok(stop),
                _ => return Err(Errno::INTR.into()),
            }
        }
    }

    fn result(&self) -> Result<u64, Failure> {
        Ok(checked(self.tracee.registers()?.call().arguments[0] as i64)? as u64)
    }

    /// Copies the registers and signal mask of `original`, and puts this thread in the same stop.
    pub(crate) fn imitate(&self, original: &Borrowed) -> Result<Tracee, Failure> {
        let mut bytes = vec![0_u8; REGISTER_SET_SIZE_MAX];
        let size = original.remote.tracee.read_register_set(VECTOR_REGISTER_SET, &mut bytes)?;
        self.tracee.write_register_set(VECTOR_REGISTER_SET, &bytes[..size])?;
        self.stop_like(original)
    }

    /// Moves this thread from the end of an injected syscall to the same stop as `original`.
    fn stop_like(&self, original: &Borrowed) -> Result<Tracee, Failure> {
        let Remote { tracee: ref model, registers, .. } = original.remote;
        let mut tracee = self.tracee.clone();
        if model.position == Position::Entry {
            tracee.set_registers(&registers.repeating_syscall(registers.call()))?;
            tracee.resume(0, false)?;
            if tracee.wait()? != Stop::Seccomp {
                return Err(Errno::INTR.into());
            }
        } else {
            tracee.set_registers(&registers.skipping_syscall())?;
            tracee.run_to_syscall_stop()?;
        }
        tracee.set_registers(&registers)?;
        tracee.set_signal_mask(original.mask)?;
        Ok(Tracee { host_tid: tracee.host_tid, ..*model })
    }
}

impl Borrowed {
    /// Fails with `EBUSY` if the kernel has yet to finish the thread's syscall, as in a `clone`.
    pub(crate) fn new(tracee: &Tracee, clock: u64) -> Result<Borrowed, Failure> {
        let is_unfinished = tracee.registers()?.result() == -i64::from(libc::ENOSYS);
        if is_unfinished && tracee.position != Position::Entry {
            return Err(Errno::BUSY.into());
        }
        let mask = tracee.signal_mask()?;
        let borrowed = Borrowed { remote: Remote::new(tracee.clone(), clock)?, mask };
        if tracee.position != Position::Entry {
            borrowed.remote.call(libc::SYS_getpid, &[])?;
        }
        Ok(borrowed)
    }
}

impl Drop for Borrowed {
    fn drop(&mut self) {
        // This fails only if the thread has been killed, which its node notices later.
        let _ = self.remote.stop_like(self);
    }
}
