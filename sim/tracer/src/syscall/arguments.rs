//! Typed arguments of syscalls, and their conversion from registers.

use super::{Context, Handled};
use crate::ptrace::{Address, Ptr, plain_struct};
use rustix::io::Errno;

const SECOND: u64 = 1_000_000_000;

/// A file descriptor number in a traced program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Fd(pub(crate) i32);

/// A pointer to a path or another string. The syscall log shows the string rather than the address.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PathPtr(pub(crate) Address);

plain_struct! {
    pub(crate) struct Timespec { seconds: i64, nanoseconds: i64 }
}

plain_struct! {
    pub(crate) struct Timeval { seconds: i64, microseconds: i64 }
}

impl Timespec {
    pub(crate) fn from_nanos(nanos: u64) -> Timespec {
        Timespec { seconds: (nanos / SECOND) as i64, nanoseconds: (nanos % SECOND) as i64 }
    }

    /// Converts a valid `timespec` to nanoseconds. The result saturates, so that a very long
    /// timeout never expires.
    pub(crate) fn to_nanos(self) -> Result<u64, Errno> {
        if self.seconds < 0 || !(0..SECOND as i64).contains(&self.nanoseconds) {
            return Err(Errno::INVAL);
        }
        Ok((self.seconds as u64).saturating_mul(SECOND).saturating_add(self.nanoseconds as u64))
    }
}

impl Timeval {
    pub(crate) fn from_nanos(nanos: u64) -> Timeval {
        Timeval { seconds: (nanos / SECOND) as i64, microseconds: (nanos % SECOND / 1000) as i64 }
    }

    pub(crate) fn to_nanos(self) -> Result<u64, Errno> {
        let nanoseconds = self.microseconds.saturating_mul(1000);
        Timespec { seconds: self.seconds, nanoseconds }.to_nanos()
    }
}

/// How the syscall log shows an argument.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Int,
    Long,
    Hex,
    String,
}

pub(super) trait Argument {
    const FORMAT: Format;

    fn from_register(value: u64) -> Self;
}

macro_rules! arguments {
    ($($type:ty: $format:ident, $convert:expr;)*) => {$(
        impl Argument for $type {
            const FORMAT: Format = Format::$format;

            fn from_register(value: u64) -> Self {
                $convert(value)
            }
        }
    )*};
}

arguments! {
    i32: Int, |value| value as i32;
    u32: Int, |value| value as u32;
    i64: Long, |value| value as i64;
    u64: Hex, |value| value;
    usize: Long, |value| value as usize;
    Fd: Int, |value| Fd(value as i32);
    PathPtr: String, |value| PathPtr(Ptr::new(value));
}

impl<T> Argument for Ptr<T> {
    const FORMAT: Format = Format::Hex;

    fn from_register(value: u64) -> Self {
        Ptr::new(value)
    }
}

/// A syscall handler: a function that takes the [`Context`] and the syscall's first few arguments.
pub(super) trait Handler<Arguments> {
    fn call(&self, cx: &mut Context<'_>) -> Handled;

    fn formats(&self) -> Vec<Format>;
}

macro_rules! handlers {
    ($([$($type:ident $index:tt),*])*) => {$(
        impl<Function, $($type: Argument),*> Handler<($($type,)*)> for Function
        where
            Function: Fn(&mut Context<'_>, $($type),*) -> Handled,
        {
            fn call(&self, cx: &mut Context<'_>) -> Handled {
                let _registers = cx.call.arguments;
                self(cx, $($type::from_register(_registers[$index])),*)
            }

            fn formats(&self) -> Vec<Format> {
                vec![$($type::FORMAT),*]
            }
        }
    )*};
}

handlers! {
    []
    [A 0]
    [A 0, B 1]
    [A 0, B 1, C 2]
    [A 0, B 1, C 2, D 3]
    [A 0, B 1, C 2, D 3, E 4]
    [A 0, B 1, C 2, D 3, E 4, F 5]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_validated_and_saturate() {
        let nanos = |seconds, nanoseconds| Timespec { seconds, nanoseconds }.to_nanos();
        assert_eq!(nanos(2, 5), Ok(2_000_000_005));
        assert_eq!(nanos(i64::MAX, 0), Ok(u64::MAX));
        assert_eq!([nanos(-1, 0), nanos(0, 1_000_000_000)], [Err(Errno::INVAL); 2]);
    }
}
