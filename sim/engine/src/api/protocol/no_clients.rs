//! The model for protocols without client operations, such as gossip and failure detectors.

use serde::Serialize;
use squall_check::{Generate, Kind, Model, OperationSource};
use std::fmt::Display;

/// The model of a protocol that has no clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct NoClients;

/// The uninhabited operation type of [`NoClients`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, serde::Deserialize)]
pub enum NoOperation {}

impl Display for NoOperation {
    fn fmt(&self, _: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match *self {}
    }
}

impl Model for NoClients {
    type Operation = NoOperation;
    type Answer = NoOperation;
    type State = ();

    fn initial() {}

    fn step((): &(), operation: &NoOperation, _: Option<&NoOperation>) -> Option<()> {
        match *operation {}
    }
}

impl Generate for NoClients {
    const KINDS: &'static [Kind] = &[];

    fn generate(_: usize, _: &mut OperationSource<'_>) -> NoOperation {
        unreachable!("`generate` is never called for a model without operation kinds")
    }
}

pub(super) const fn has_clients<M: Generate>() -> bool {
    !M::KINDS.is_empty()
}
