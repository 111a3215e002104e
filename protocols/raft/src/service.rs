//! The interface for deterministic state machines that Raft replicates.

use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::{Debug, Display};
use std::hash::Hash;

/// A deterministic state machine that Raft replicates.
///
/// A [`Replica`](crate::Replica) handles requests for any service in the same way as for
/// [`Store`](crate::Store). To add unreplicated behaviour, such as timers on the leader, embed a
/// [`Server`](crate::Server) in a larger node and check
/// [`Replica::service`](crate::Replica::service) for changes after each handler.
pub trait Service:
    Clone + Debug + Default + Eq + Hash + Serialize + DeserializeOwned + 'static
{
    /// The operation type, used in requests and log entries.
    type Operation: Clone + Debug + Display + Eq + Hash + Serialize + DeserializeOwned + 'static;
    /// The result of an operation.
    type Answer: Clone + Debug + Display + Eq + Hash + Serialize + DeserializeOwned + 'static;

    /// Returns true if the operation never changes the state, and so needs no log entry.
    fn is_read(operation: &Self::Operation) -> bool;

    /// Executes a read-only operation.
    fn read(&self, operation: &Self::Operation) -> Self::Answer;

    /// Applies a committed operation.
    fn apply(&mut self, operation: &Self::Operation) -> Self::Answer;
}

/// Concatenates two slices at compile time. A protocol that embeds a replica uses this to combine
/// its own marks and measures with those of [`Raft`](crate::Raft).
///
/// # Panics
/// Panics if the combined length is not `N`.
#[must_use]
pub const fn concat_slices<T: Copy, const N: usize>(one: &[T], other: &[T]) -> [T; N] {
    assert!(one.len() + other.len() == N);
    let mut all = [one[0]; N];
    let mut i = 0;
    while i < N {
        all[i] = if i < one.len() { one[i] } else { other[i - one.len()] };
        i += 1;
    }
    all
}
