//! The replicated state machine, which consists of a service and the client sessions.
//!
//! Invariant: the state depends only on the applied entries, so equal logs give equal states.

use super::log::Command;
use super::service::Service;
use super::sessions::{Seen, Sessions};
use super::store::Store;
use squall::engine::digest::FixedHasher;
use squall::prelude::*;
use std::hash::{Hash, Hasher};

/// The result of applying a log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Applied<A> {
    /// The command was executed and returned this result.
    Done(A),
    /// The command is a duplicate. Contains the cached result.
    Again(A),
    /// No reply is needed: the entry is a no-op, a membership change or an outdated command.
    Nothing,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(bound = "")]
pub(super) struct Machine<S: Service = Store> {
    pub(super) service: S,
    sessions: Sessions<S::Answer>,
}

impl<S: Service> Default for Machine<S> {
    fn default() -> Machine<S> {
        Machine { service: S::default(), sessions: Sessions::none() }
    }
}

impl<S: Service> Machine<S> {
    /// Applies the next command. If `deduplicate` is set, commands that the session has already
    /// executed are skipped.
    pub(super) fn apply(
        &mut self,
        command: &Command<S::Operation>,
        suppress: bool,
    ) -> Applied<S::Answer> {
        let (session, number, operation) = match command {
            Command::Operate { session, number, operation } => (*session, *number, operation),
            Command::Noop | Command::Change(_) => return Applied::Nothing,
        };
        if suppress {
            match self.sessions.seen(session, number) {
                Seen::Now => (),
                Seen::Before(answer) => return Applied::Again(answer),
                Seen::Passed => return Applied::Nothing,
            }
        }
        let answer = self.service.apply(operation);
        self.sessions.remember(session, number, answer.clone());
        Applied::Done(answer)
    }

    /// Returns a hash of the state.
    pub(super) fn fingerprint(&self) -> u64 {
        let mut hasher = FixedHasher::new();
        self.hash(&mut hasher);
        hasher.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(number: u64, value: u64) -> Command {
        let operation = KvOp::Write { key: Key(0), value };
        Command::Operate { session: Process::of_client(1), number, operation }
    }

    /// Reads key 0, the only key that these tests use.
    fn value(machine: &Machine) -> KvAnswer {
        machine.service.read(&KvOp::Read { key: Key(0) })
    }

    #[test]
    fn a_command_that_comes_again_is_answered_and_not_applied() {
        let mut machine = Machine::<Store>::default();
        assert_eq!(machine.apply(&write(1, 7), true), Applied::Done(KvAnswer::Written));
        assert_eq!(machine.apply(&write(2, 8), true), Applied::Done(KvAnswer::Written));
        assert_eq!(machine.apply(&write(2, 8), true), Applied::Again(KvAnswer::Written));
        assert_eq!(machine.apply(&write(1, 7), true), Applied::Nothing);
        assert_eq!(value(&machine), KvAnswer::Value(Some(8)));
    }

    #[test]
    fn without_suppression_it_is_applied_again() {
        let mut machine = Machine::<Store>::default();
        machine.apply(&write(1, 7), false);
        machine.apply(&write(2, 8), false);
        machine.apply(&write(1, 7), false);
        assert_eq!(value(&machine), KvAnswer::Value(Some(7)));
    }

    #[test]
    fn a_swap_needs_the_expected_value() {
        let mut machine = Machine::<Store>::default();
        let cas = |number, expected, new| {
            let operation = KvOp::Cas { key: Key(0), expected, new };
            Command::Operate { session: Process::of_client(1), number, operation }
        };
        assert_eq!(machine.apply(&cas(1, 0, 5), true), Applied::Done(KvAnswer::Swapped(false)));
        machine.apply(&write(2, 7), true);
        assert_eq!(machine.apply(&cas(3, 7, 5), true), Applied::Done(KvAnswer::Swapped(true)));
        assert_eq!(value(&machine), KvAnswer::Value(Some(5)));
    }
}
