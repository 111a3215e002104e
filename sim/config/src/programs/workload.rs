//! The values of `config.workload`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The operations that `lines` clients receive, and the checks of their results.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Workload {
    /// Transactions that read and append to lists, checked against `checks.isolation`.
    ListAppend,
    /// Transactions that read and write registers, checked against `checks.isolation`.
    RwRegister,
    /// Transfers between 8 accounts that start with 10 each. The total never changes.
    Bank,
    /// A queue that is drained at the end of the run.
    Queue,
    /// An append-only log.
    Log,
    /// A grow-only set that is read as a whole.
    Set,
    /// A counter that starts at 0.
    Counter,
    /// A generator that never returns the same id twice.
    UniqueIds,
}

impl fmt::Display for Workload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}
