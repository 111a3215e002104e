//! The workloads that `config.workload` selects, and the operations that a scenario declares.
//!
//! All workloads share one model type, because the engine's generic code is compiled once per
//! model. To add a workload, add a variant to [`Workload`], its model to `model.rs`, and its JSON
//! encoding to `wire.rs`.

pub(crate) mod declared;
mod generator;
mod judge;
mod model;
mod pool;
mod protocol;
mod settings;
mod wire;

pub(crate) use declared::DeclaredWorkload;
pub(crate) use generator::Generator;
pub(crate) use model::WorkloadModel;
pub(crate) use pool::KeyPool;
pub(crate) use protocol::SUBJECT;
pub(crate) use settings::{apply_defaults, validate};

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

impl Workload {
    fn has_transactions(self) -> bool {
        matches!(self, Workload::ListAppend | Workload::RwRegister)
    }
}

impl fmt::Display for Workload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}
