//! Where in a program's own code a send or a file operation comes from. Like frames, this must
//! never enter a digest or a fingerprint.

#![allow(missing_docs, reason = "the items are public only for the other crates of squall")]

use serde::{Deserialize, Serialize};

/// A send or a file operation, with the code that may have caused it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallSite {
    pub target: CallTarget,
    /// The thread or goroutine that made the syscall. If that one only works for a library, these
    /// are the goroutines that wait for such a library.
    pub callers: Vec<Caller>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CallTarget {
    /// A send on the socket with this local port.
    Socket(u16),
    File {
        path: String,
        access: FileAccess,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileAccess {
    /// Takes a shared lock, with which SQLite begins a transaction.
    ReadLock,
    Read,
    Write,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Caller {
    /// The id of the process, and that of its thread or goroutine.
    pub task: (i32, u64),
    /// The innermost frames in the project's own code, such as `db/users.go:44`.
    pub lines: Vec<String>,
}
