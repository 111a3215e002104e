//! Everything that depends on the processor's architecture. Each architecture has a directory that
//! defines the same items.

#[cfg_attr(target_arch = "x86_64", path = "x86_64/mod.rs")]
#[cfg_attr(target_arch = "aarch64", path = "aarch64/mod.rs")]
mod native;
mod vdso;

pub(crate) use native::*;
pub(crate) use vdso::{ClockPage, Vdso};

/// The option of `arch_prctl` that controls CPUID faulting.
pub(crate) const ARCH_SET_CPUID: u64 = 0x1012;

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
