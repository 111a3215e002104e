//! The replicated state machine, which consists of a service and the client sessions.
//!
//! Invariant: the state depends only on the applied entries, so equal logs give equal states.

use super::log::Command;
use super::service::Service;
use super::sessions::{CommandStatus, Sessions};
use super::store::Store;
use squall::engine::digest::FixedHasher;
use squall::prelude::*;
use std::hash::{Hash, Hasher};

/// The result of applying a log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ApplyResult<A> {
    /// The command was executed and returned this result.
    Done(A),
    /// The command is a duplicate. Contains the cached result.
    Again(A),
    /// No reply is needed: the entry is a no-op, a membership change or an outdated command.
    Nothing,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(bound = "")]
pub(super) struct StateMachine<S: Service = Store> {
    pub(super) service: S,
    sessions: Sessions<S::Answer>,
}

impl<S: Service> Default for StateMachine<S> {
    fn default() -> StateMachine<S> {
        StateMachine { service: S::default(), sessions: Sessions::new() }
    }
}

impl<S: Service> StateMachine<S> {
    /// Applies the next command. If `deduplicate` is set, commands that the session has already
    /// executed are skipped.
    pub(super) fn apply(
        &mut self,
        command: &Command<S::Operation>,
        deduplicate: bool,
    ) -> ApplyResult<S::Answer> {
        let (session, number, operation) = match command {
            Command::Operate { session, number, operation } => (*session, *number, operation),
            Command::Noop | Command::Change(_) => return ApplyResult::Nothing,
        };
        if deduplicate {
            match self.sessions.command_status(session, number) {
                CommandStatus::Now => (),
                CommandStatus::Before(result) => return ApplyResult::Again(result),
                CommandStatus::Passed => return ApplyResult::Nothing,
            }
        }
        let result = self.service.apply(operation);
        self.sessions.record(session, number, result.clone());
        ApplyResult::Done(result)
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

    fn write_command(number: u64, value: u64) -> Command {
        let operation = KvOp::Write { key: Key(0), value };
        Command::Operate { session: Process::for_client(1), number, operation }
    }

    /// Reads key 0, the only key that these tests use.
    fn read_value(machine: &StateMachine) -> KvAnswer {
        machine.service.read(&KvOp::Read { key: Key(0) })
    }

    #[test]
    fn duplicate_command_returns_cached_result() {
        let mut machine = StateMachine::<Store>::default();
        assert_eq!(machine.apply(&write_command(1, 7), true), ApplyResult::Done(KvAnswer::Written));
        assert_eq!(machine.apply(&write_command(2, 8), true), ApplyResult::Done(KvAnswer::Written));
        assert_eq!(
            machine.apply(&write_command(2, 8), true),
            ApplyResult::Again(KvAnswer::Written)
        );
        assert_eq!(machine.apply(&write_command(1, 7), true), ApplyResult::Nothing);
        assert_eq!(read_value(&machine), KvAnswer::Value(Some(8)));
    }

    #[test]
    fn duplicate_is_reapplied_without_deduplication() {
        let mut machine = StateMachine::<Store>::default();
        machine.apply(&write_command(1, 7), false);
        machine.apply(&write_command(2, 8), false);
        machine.apply(&write_command(1, 7), false);
        assert_eq!(read_value(&machine), KvAnswer::Value(Some(7)));
    }

    #[test]
    fn cas_succeeds_only_with_expected_value() {
        let mut machine = StateMachine::<Store>::default();
        let cas = |number, expected, new| {
            let operation = KvOp::Cas { key: Key(0), expected, new };
            Command::Operate { session: Process::for_client(1), number, operation }
        };
        assert_eq!(machine.apply(&cas(1, 0, 5), true), ApplyResult::Done(KvAnswer::Swapped(false)));
        machine.apply(&write_command(2, 7), true);
        assert_eq!(machine.apply(&cas(3, 7, 5), true), ApplyResult::Done(KvAnswer::Swapped(true)));
        assert_eq!(read_value(&machine), KvAnswer::Value(Some(5)));
    }
}
