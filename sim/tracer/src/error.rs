//! Why the tracer cannot start or continue. None of these is a verdict on a program.

use serde::{Deserialize, Serialize};
use std::fmt::Display;

/// An error that ends a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The host is not Linux on x86-64.
    #[error("they need Linux on x86-64")]
    Platform,
    /// The host's kernel lacks a feature.
    #[error("they need Linux 5.12 or later: {0}")]
    OldKernel(String),
    /// The host forbids user namespaces, or mounts in them.
    #[error("namespaces: {0}")]
    Namespaces(String),
    /// The host forbids ptrace, seccomp or fixed addresses.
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
        /// The reason that the kernel gave.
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
        /// What the tracer tried to do.
        operation: String,
        /// Why it failed.
        reason: String,
    },
}

/// Converts any error to [`Error::Failed`].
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
