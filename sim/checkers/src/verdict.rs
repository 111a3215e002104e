//! Checker verdicts and their supporting evidence.
//!
//! Invariant: `Ok` carries a witness order and `Violated` carries the offending operations, so both
//! can be verified independently. A check that exhausts its budget returns `Undecided`.

use crate::message::{HistoryPoint, MessageTemplate};
use serde::Serialize;
use std::fmt;

/// The maximum number of steps that a checker may take. The limit counts steps rather than time, so
/// the verdict is the same on every machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(transparent)]
pub struct Budget(pub u64);

impl Default for Budget {
    /// Returns a budget of ten million steps, which takes seconds and at most a few hundred
    /// megabytes.
    fn default() -> Self {
        Budget(10_000_000)
    }
}

/// The zero-based index of an operation in its history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(transparent)]
pub struct OperationIndex(pub u32);

impl OperationIndex {
    /// Returns the index as a `usize`.
    #[must_use]
    pub fn get(self) -> usize {
        self.0 as usize
    }
}

/// The result of checking a history against a consistency model.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// The history satisfies the consistency model, as proved by the witness order.
    Ok(Order),
    /// The history violates the consistency model, as proved by the evidence.
    Violated(Evidence),
    /// The checker could not reach a verdict within its budget.
    Undecided,
}

impl Verdict {
    /// Returns the witness order, if the history satisfies the consistency model.
    #[must_use]
    pub fn order(&self) -> Option<&Order> {
        match self {
            Verdict::Ok(order) => Some(order),
            Verdict::Violated(_) | Verdict::Undecided => None,
        }
    }

    /// Returns the evidence, if the history violates the consistency model.
    #[must_use]
    pub fn evidence(&self) -> Option<&Evidence> {
        match self {
            Verdict::Violated(evidence) => Some(evidence),
            Verdict::Ok(_) | Verdict::Undecided => None,
        }
    }
}

/// A witness order of the operations that took effect, given separately for each partition of the
/// state. The per-partition orders can always be merged into a total order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Order {
    /// The order of each partition, sorted by partition number.
    pub parts: Vec<PartitionOrder>,
}

/// The order of the operations on one partition of the state. Operations that are not listed never
/// took effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PartitionOrder {
    /// The display name of the partition, such as the key `x`.
    pub part: Option<String>,
    /// The operations, in the order in which they took effect.
    pub operations: Vec<OperationIndex>,
}

/// Evidence that a history violates a consistency model.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Evidence {
    /// A stable reason code that contains no names or numbers, such as `stale-read`.
    pub reason: &'static str,
    /// The partition in which the violation occurs, such as the key `x`.
    pub part: Option<String>,
    /// The operations that cannot be ordered.
    pub window: Vec<OperationIndex>,
    /// The operation whose result no valid order can explain.
    pub unexplained: OperationIndex,
    /// The operation that contradicts `unexplained`, if a single operation does.
    pub contradicted_by: Option<OperationIndex>,
    /// The ordering constraints that form a cycle, for models weaker than linearizability. Each
    /// constraint is listed after the constraints from which it is derived.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<Link>,
    /// The model's explanations of why it rejects the result in each possible state (see
    /// [`crate::Model::refusal`]).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub refusals: Vec<String>,
    /// Whether the search for the first unexplained operation stopped early. If so, an earlier
    /// operation may already violate the model.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub cut_short: bool,
    pub(crate) sentence: MessageTemplate,
}

/// An ordering constraint between two operations, and the reason for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Link {
    /// The operation that must come first.
    pub from: OperationIndex,
    /// The operation that must come second.
    pub to: OperationIndex,
    /// The reason why `from` must precede `to`.
    pub why: OrderReason,
}

/// The reason why the first operation of a [`Link`] must precede the second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum OrderReason {
    /// The same process issued both operations, in this order.
    Session,
    /// The second operation read the value that the first wrote.
    ReadsFrom,
    /// The given read observed the first operation's write and precedes the second operation in the
    /// same process.
    Follows(OperationIndex),
    /// The first write was visible to the given read, but the read returned the value of the second
    /// write.
    Visible(OperationIndex),
    /// The first operation must be visible to the second.
    Seen,
    /// The first operation read the initial value, which the second overwrote.
    Initial,
    /// The first operation read a value that is known to have been written before the second
    /// operation.
    Later,
}

impl Evidence {
    /// Returns a human-readable description of the violation.
    #[must_use]
    pub fn message(&self) -> &str {
        self.sentence.as_str()
    }

    /// Returns the description of the violation, using `name` to format each invocation or
    /// completion, for example as a line number or a time instead of a history position.
    #[must_use]
    pub fn message_with(&self, name: &dyn Fn(HistoryPoint) -> String) -> String {
        self.sentence.render_with(name)
    }
}

impl fmt::Display for Evidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.reason, self.message())
    }
}
