//! The errors that prevent the tracer from starting or continuing. None of them is a verdict on a
//! traced program.

use serde::{Deserialize, Serialize};
use std::fmt::Display;

/// An error that ends a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The host has an unsupported operating system, architecture or page size.
    #[error("they need Linux on x86-64, or on 64-bit Arm with pages of 4 KiB")]
    Platform,
    /// The host's kernel lacks a feature.
    #[error("they need Linux {version} or later: {0}", version = crate::portability::OLDEST_LINUX)]
    OldKernel(String),
    /// The host forbids user namespaces, or mounts in them.
    #[error("namespaces: {0}")]
    Namespaces(String),
    /// The host forbids ptrace, seccomp filters or disabling address space layout randomization.
    #[error("ptrace: {0}")]
    Ptrace(String),
    /// The host has no user with this name.
    #[error("there is no user `{0}`")]
    UnknownUser(String),
    /// A program cannot be executed.
    #[error("cannot execute {program}: {reason}")]
    Exec {
        /// The first word of the command.
        program: String,
        /// The error message of the failed `execve`.
        reason: String,
    },
    /// A node exceeded its memory limit, given in bytes.
    #[error("it uses more than {} MB of memory", .0 / 1_000_000)]
    Memory(u64),
    /// The tracer was asked to exit.
    #[error("the tracer was terminated")]
    Terminated,
    /// An operation of the tracer failed.
    #[error("{operation}: {reason}")]
    Failed {
        /// The operation that the tracer attempted.
        operation: String,
        /// The reason why the operation failed.
        reason: String,
    },
    /// A loop has kept a node busy for too long.
    #[doc(hidden)]
    #[error("a loop has run for {} s of simulated time without blocking", .nanos / 1_000_000_000)]
    StepLimit { nanos: u64, stack: Vec<crate::frame::Frame> },
}

/// Converts the error of a `Result` to [`Error::Failed`], with the name of the failed operation.
pub(crate) trait During<T> {
    fn during(self, operation: impl Display) -> Result<T, Error>;
}

impl<T, E: Display> During<T> for Result<T, E> {
    fn during(self, operation: impl Display) -> Result<T, Error> {
        self.map_err(|error| Error::Failed {
            operation: operation.to_string(),
            reason: error.to_string(),
        })
    }
}
