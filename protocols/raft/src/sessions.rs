//! Client sessions: the number and answer of each client's last command (§6.3).
//!
//! The invariant: the numbers of a session only grow, so a command that comes again is known by
//! its number. Sessions are part of the replicated state; they never expire here.

use super::table::Table;
use squall::prelude::*;

/// Whether a session has had a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Seen<A> {
    /// It is new.
    Now,
    /// It was the last one, and had this answer.
    Before(A),
    /// Its client has gone on: nobody waits for it, and it must not take effect any more.
    Passed,
}

/// The sessions of all clients.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Sessions<A> {
    last: Table<Process, (u64, A)>,
}

impl<A: Clone> Sessions<A> {
    /// No sessions yet.
    pub(super) fn none() -> Sessions<A> {
        Sessions { last: Table::default() }
    }

    /// Whether the session has had its command of this number.
    pub(super) fn seen(&self, session: Process, number: u64) -> Seen<A> {
        match self.last.get(&session) {
            Some((last, answer)) if *last == number => Seen::Before(answer.clone()),
            Some((last, _)) if *last > number => Seen::Passed,
            Some(_) | None => Seen::Now,
        }
    }

    /// Notes the last command of a session.
    pub(super) fn remember(&mut self, session: Process, number: u64, answer: A) {
        self.last.insert(session, (number, answer));
    }
}
