//! The replicated state machine: a key-value store, plus the last response of each client session
//! for deduplication.

use crate::Types;
use openraft::type_config::alias::{LogIdOf, StoredMembershipOf};
use squall::check_histories::Serve;
use squall::prelude::*;
use std::collections::BTreeMap;

/// The replicated state, including the id of the last applied log entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateMachine {
    values: <Kv as Model>::State,
    sessions: BTreeMap<Process, (u64, KvAnswer)>,
    pub(crate) last: Option<LogIdOf<Types>>,
    pub(crate) members: StoredMembershipOf<Types>,
}

/// The result of applying a command to the state machine.
pub(crate) enum ApplyResult {
    /// The command was applied and produced this response.
    Applied(KvAnswer),
    /// The command was already applied; this is the cached response.
    Duplicate(KvAnswer),
    /// The session has moved on to a later request, so no client is waiting for this command.
    Stale,
}

impl StateMachine {
    /// Applies a command unless it is a duplicate or stale.
    pub(crate) fn apply(&mut self, request: &Request<Kv>) -> ApplyResult {
        match self.sessions.get(&request.process) {
            Some((last, response)) if *last == request.number => {
                return ApplyResult::Duplicate(*response);
            }
            Some((last, _)) if *last > request.number => return ApplyResult::Stale,
            _ => {}
        }
        let response = Kv::serve(&mut self.values, request.operation());
        self.sessions.insert(request.process, (request.number, response));
        ApplyResult::Applied(response)
    }

    /// Executes a read-only operation.
    pub(crate) fn read(&self, operation: &KvOp) -> KvAnswer {
        Kv::serve(&mut self.values.clone(), operation)
    }
}
