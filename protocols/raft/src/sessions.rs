//! Client sessions, which store the sequence number and result of each client's last command
//! (§6.3).
//!
//! Sequence numbers only increase, so they identify duplicate commands. Sessions are part of the
//! replicated state, and never expire in this implementation.

use super::sorted_map::SortedMap;
use squall::prelude::*;

/// Whether a session has already executed a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CommandStatus<A> {
    /// The command has not been executed.
    Now,
    /// The command is the session's latest. Contains the cached result.
    Before(A),
    /// The client has since sent a later command, so this command must not take effect.
    Passed,
}

/// The sessions of all clients.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Sessions<A> {
    last: SortedMap<Process, (u64, A)>,
}

impl<A: Clone> Sessions<A> {
    pub(super) fn new() -> Sessions<A> {
        Sessions { last: SortedMap::default() }
    }

    pub(super) fn command_status(&self, session: Process, number: u64) -> CommandStatus<A> {
        match self.last.get(&session) {
            Some((last, result)) if *last == number => CommandStatus::Before(result.clone()),
            Some((last, _)) if *last > number => CommandStatus::Passed,
            Some(_) | None => CommandStatus::Now,
        }
    }

    /// Records the latest command of a session and its result.
    pub(super) fn record(&mut self, session: Process, number: u64, result: A) {
        self.last.insert(session, (number, result));
    }
}
