//! Labels for the contributing factors of a failure: the faults, operations and messages it may
//! depend on.

use squall_explore::explain::{IngredientKind, RemovalResult};

pub(crate) fn ingredient_kind_name(kind: IngredientKind) -> &'static str {
    match kind {
        IngredientKind::Fault => "fault",
        IngredientKind::Operation => "operation",
        IngredientKind::Delivery => "delivery",
        IngredientKind::Override => "message",
    }
}

/// Describes the outcome of rerunning with one contributing factor removed.
pub(crate) fn describe_removal_outcome(without: &RemovalResult) -> String {
    match without {
        RemovalResult::Same => "not needed".to_string(),
        RemovalResult::SameAtOtherTimes => "only affects timing".to_string(),
        RemovalResult::Passes => "needed".to_string(),
        RemovalResult::Other(signature) => format!("needed; without it, {signature}"),
        RemovalResult::Undecided => "undecided without it".to_string(),
        RemovalResult::Untried => "not tried".to_string(),
    }
}
