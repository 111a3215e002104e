//! The IPC types for thread interleaving: the points between syscalls at which threads can be
//! switched, and the preemptions and stalls of a run.

use crate::frame::Frame;
use crate::ipc::JobId;
use serde::{Deserialize, Serialize};
use std::fmt::{self, Display};
use std::str::FromStr;

/// A place in the code of a node's programs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum CodePoint {
    /// The first instruction of every function with this name, in any executable or library.
    Function(String),
    /// One instruction of an executable or library, written as `FILE+0xOFFSET@CHECKSUM`.
    Offset {
        /// The file's name, without its directory.
        file: String,
        /// The instruction's offset in the file.
        offset: u64,
        /// Identifies the build of the file in which the offset is valid.
        checksum: u32,
    },
}

/// The error for a string that cannot be parsed as a [`CodePoint`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a function's name, or `FILE+0xOFFSET@CHECKSUM` as a hang prints it, found `{0}`")]
#[non_exhaustive]
pub struct InvalidCodePoint(String);

impl FromStr for CodePoint {
    type Err = InvalidCodePoint;

    fn from_str(text: &str) -> Result<CodePoint, InvalidCodePoint> {
        let parse_offset = |file: &str, rest: &str| {
            let (offset, checksum) = rest.split_once('@')?;
            let offset = u64::from_str_radix(offset, 16).ok()?;
            let checksum = u32::from_str_radix(checksum, 16).ok()?;
            let is_name = !file.is_empty() && !file.contains('/');
            is_name.then(|| CodePoint::Offset { file: file.to_string(), offset, checksum })
        };
        let point = match text.rsplit_once("+0x") {
            _ if text.contains(char::is_control) => None,
            Some((file, rest)) => parse_offset(file, rest),
            None if text.is_empty() || text.starts_with("0x") || text != text.trim() => None,
            None => Some(CodePoint::Function(text.to_string())),
        };
        point.ok_or_else(|| InvalidCodePoint(text.to_string()))
    }
}

impl Display for CodePoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CodePoint::Function(name) => f.write_str(name),
            CodePoint::Offset { file, offset, checksum } => {
                write!(f, "{file}+{offset:#x}@{checksum:08x}")
            }
        }
    }
}

/// Makes a thread stall at any site that its process has not reached recently. A site is either a
/// syscall with its call stack, or the template of an output line.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RareSites {
    /// The command whose threads stall.
    pub job: JobId,
    /// A site is rare if it was not reached for this many nanoseconds. `None` means no rare sites.
    pub interval: Option<u64>,
    /// The longest stall, in nanoseconds.
    pub max_stall: u64,
    /// The longest stall for the scenario's `limits.stall_even`, in nanoseconds. That setting
    /// stalls threads equally often before each kind of syscall.
    pub even_stall: Option<u64>,
}

impl RareSites {
    /// Creates the settings from their fields.
    #[must_use]
    pub fn new(
        job: JobId,
        interval: Option<u64>,
        max_stall: u64,
        even_stall: Option<u64>,
    ) -> RareSites {
        RareSites { job, interval, max_stall, even_stall }
    }
}

/// Makes a node report its preemptions and stalls. Can replace random delays with a fixed list.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DelayScript {
    /// The only delays to inject until the next boot. With `None`, delays are random.
    pub only: Option<Vec<ThreadDelay>>,
    /// Whether delays in `only` match by `thread` and `nth_in_thread`, not by `nth_in_node`.
    pub counts_per_thread: bool,
    /// Whether the reported delays have a thread name and a stack.
    pub has_stacks: bool,
}

/// One preemption or stall of a thread.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ThreadDelay {
    /// Where the thread was delayed, such as `before write` or `at main.flush`.
    pub place: String,
    /// The thread's id on its node.
    pub thread: i32,
    /// The total number of visits to `place` by all threads since the boot, including this visit.
    pub nth_in_node: u64,
    /// The number of visits to `place` by this thread since the boot, including this visit.
    pub nth_in_thread: u64,
    /// The length of a random stall, in nanoseconds.
    pub stall: Option<u64>,
    /// The id of the fault that stalls the thread, if the delay is not a random one.
    pub fault: Option<u32>,
    /// See [`DelayScript::has_stacks`].
    pub thread_name: String,
    /// See [`DelayScript::has_stacks`].
    pub stack: Vec<Frame>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn code_points_are_written_as_they_are_read() {
        for text in ["flush", "main.(*Store).Put", "db::operator+", "libstdc++.so+0x1f@0000beef"] {
            assert_eq!(text.parse::<CodePoint>().unwrap().to_string(), text);
        }
        let offset = CodePoint::Offset { file: "a.out".to_string(), offset: 16, checksum: 255 };
        assert_eq!("a.out+0x10@ff".parse(), Ok(offset));
    }

    #[test]
    fn malformed_code_points_are_rejected() {
        for text in ["", " f", "0x10", "a+0x10", "+0x10@ff", "/bin/a+0x10@ff", "a+0xg@1", "a+0x1@"]
        {
            assert!(text.parse::<CodePoint>().is_err(), "{text}");
        }
    }
}
