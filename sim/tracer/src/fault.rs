//! The faults that the tracer injects into a node's files and syscalls.

use crate::ipc::JobId;
use serde::{Deserialize, Serialize};

/// A fault that lasts until [`Input::EndFault`](crate::ipc::Input::EndFault).
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum SyscallFault {
    /// Creating a descriptor fails with `EMFILE`. This affects the command's current processes and
    /// the children that they fork.
    Exhaust(JobId),
    /// One thread of a command stops before a syscall.
    Stall {
        /// The command whose threads can stall.
        job: JobId,
        /// The syscalls at which the thread can stall.
        class: SyscallClass,
        /// The number of matching syscalls to skip before the stall.
        skip: u32,
    },
    /// Reads and writes of files on the node's disk fail with `EIO`.
    IoErrors {
        /// The probability that a read fails, in parts per million.
        read_ppm: u32,
        /// The probability that a write fails, in parts per million.
        write_ppm: u32,
        /// The seed for choosing the syscalls that fail.
        seed: u64,
    },
}

/// A class of syscalls.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum SyscallClass {
    /// All trapped syscalls, except for sleeping, yielding and reading a clock.
    Any,
    /// Opening, reading, writing, syncing, renaming or removing a file.
    Disk,
    /// `fsync` and the other syncs.
    Sync,
    /// Connecting, accepting, sending or receiving on a network socket.
    Network,
    /// No syscall, but a synchronisation site in the main module of a Go program. The stall ends by
    /// itself.
    #[doc(hidden)]
    Lock,
}

/// Damage to one file of a node that is down.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Damage {
    /// A pattern with `*`, `?` and `**`. A relative pattern starts at `/srv`.
    pub files: String,
    /// What happens to the file.
    pub action: DamageAction,
    /// The position of the damage, or `None` for a random one.
    pub offset: Option<u64>,
    /// The seed for choosing the file and the position.
    pub seed: u64,
}

impl Damage {
    /// Creates damage at a random position.
    #[must_use]
    pub fn new(files: String, action: DamageAction, seed: u64) -> Damage {
        Damage { files, action, offset: None, seed }
    }
}

/// What happens to a damaged file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DamageAction {
    /// Flips this many distinct bits.
    Flip(u32),
    /// The file is truncated at the position of the damage.
    Truncate,
    /// The block that contains the position becomes zeros.
    Zero,
    /// The file is removed.
    Delete,
}

impl SyscallFault {
    /// A `Stall` with this id reports each matching syscall, up to the one at which it stalls.
    #[doc(hidden)]
    pub const LISTING_ID: u32 = u32::MAX;
}
