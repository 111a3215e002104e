//! Gives readers access to the log records of the last step.

use super::Sim;
use crate::api::current::RunScope;
use crate::api::decider::Decider;
use crate::api::host::Host;
use crate::api::logs::{LogBuffer, LogFilter, LogRecord};
use crate::api::protocol::Protocol;
use crate::base::ids::EventId;

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Makes this the run that `current` and log records refer to, until the scope is dropped.
    pub(crate) fn enter_scope(&self) -> RunScope {
        RunScope::enter(&self.core.context)
    }

    /// Collects the records that pass `filter`. They accumulate until [`Sim::clear_logs`].
    pub(crate) fn enable_logs(&mut self, filter: LogFilter) {
        self.core.context.logs.replace(Some(LogBuffer::new(filter)));
    }

    pub(crate) fn log_records(&self, event: EventId) -> Vec<LogRecord> {
        self.core.context.logs.borrow().as_ref().map_or_else(Vec::new, |logs| logs.records(event))
    }

    pub(crate) fn clear_logs(&mut self) {
        if let Some(logs) = self.core.context.logs.borrow_mut().as_mut() {
            logs.clear();
        }
    }
}
