//! Captures the raw output and exit code of a run of real programs, and can abort a hung run.

use super::lock;
use std::sync::{Arc, Mutex, MutexGuard};

/// Consecutive bytes on standard output or standard error.
#[derive(Clone, Debug)]
pub struct Chunk {
    /// False for standard output.
    pub is_stderr: bool,
    /// The bytes, which may end within a line or a character.
    pub bytes: Vec<u8>,
}

/// What a tap has collected during one run.
#[derive(Default)]
#[non_exhaustive]
pub struct TapState {
    /// The output of all commands, in the order in which it was written.
    pub output: Vec<Chunk>,
    /// The exit code of the first command that ended, as a shell reports it.
    pub exit_code: Option<u8>,
    /// The argument of [`ConsoleTap::abort`], if that was called.
    pub hang: Option<String>,
    /// Whether a command has started, which happens after the services have booted.
    pub has_started: bool,
    /// Set this to end the run with an error at its next step. Unlike [`ConsoleTap::abort`], that
    /// keeps the snapshots.
    pub is_cancelled: bool,
    /// The loopback ports that had no listener when a command connected to them.
    pub refused_ports: Vec<u16>,
    /// The ports on which a command has listened.
    pub listening_ports: Vec<u16>,
    /// Whether a command has tried to connect to Docker's socket.
    pub wants_docker: bool,
    /// Ends the run's programs, after which the run returns an error.
    pub terminate: Option<Box<dyn Fn() + Send>>,
}

/// Collects what the commands of a run print. Clones share their state.
#[derive(Clone, Default)]
pub struct ConsoleTap(Arc<Mutex<TapState>>);

impl ConsoleTap {
    /// Locks what the tap has collected so far.
    pub fn state(&self) -> MutexGuard<'_, TapState> {
        lock(&self.0)
    }

    /// Returns what the tap has collected, and resets it.
    #[must_use]
    pub fn take(&self) -> TapState {
        std::mem::take(&mut self.state())
    }

    /// Ends a run that hangs, from another thread.
    pub fn abort(&self, diagnosis: String) {
        let mut state = self.state();
        state.hang.get_or_insert(diagnosis);
        state.terminate.iter().for_each(|terminate| terminate());
    }
}
