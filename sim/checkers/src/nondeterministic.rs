//! Models with several possible initial states, or several possible outcomes per operation.

use crate::model::Model;
use std::fmt::{self, Debug, Display};
use std::hash::Hash;
use std::marker::PhantomData;

/// A specification that allows several initial states and several successor states. Its operation
/// and result types do not need to implement `Display`.
///
/// To check a history, wrap the model in [`AnyOf`], a [`Model`] that tracks the set of all possible
/// states. Wrap operations and results in [`Plain`], which implements `Display` using `Debug`.
///
/// ```
/// # use squall_checkers as squall_check;
/// use squall_check::{AnyOf, Budget, History, NondeterministicModel, Plain, is_linearizable};
///
/// /// A cache that may evict its value at any time.
/// struct Cache;
///
/// #[derive(Clone, Debug, PartialEq, Eq, Hash)]
/// enum CacheOp { Put(u32), Get }
///
/// impl NondeterministicModel for Cache {
///     type Operation = CacheOp;
///     type Answer = Option<u32>;
///     type State = Option<u32>;
///
///     fn initial() -> Vec<Option<u32>> {
///         vec![None]
///     }
///
///     fn step(cached: &Option<u32>, op: &CacheOp, result: Option<&Option<u32>>)
///         -> Vec<Option<u32>>
///     {
///         match (op, result) {
///             (CacheOp::Put(value), _) => vec![Some(*value), None],
///             (CacheOp::Get, Some(result)) if result != cached => Vec::new(), // impossible result
///             (CacheOp::Get, _) => vec![*cached, None],
///         }
///     }
/// }
///
/// let mut history = History::default();
/// history.complete(1, Plain(CacheOp::Put(7)), Plain(None), 1, 2);
/// history.complete(1, Plain(CacheOp::Get), Plain(None), 3, 4); // evicted
/// assert_eq!(is_linearizable::<AnyOf<Cache>>(&history, Budget::default()), Some(true));
/// history.complete(1, Plain(CacheOp::Get), Plain(Some(7)), 5, 6); // cannot reappear
/// assert_eq!(is_linearizable::<AnyOf<Cache>>(&history, Budget::default()), Some(false));
/// ```
pub trait NondeterministicModel: 'static {
    /// A request from a client.
    type Operation: Clone + Debug + Eq + Hash + 'static;
    /// The result of an operation.
    type Answer: Clone + Debug + Eq + Hash + 'static;
    /// The abstract state of the service.
    type State: Clone + Debug + Eq + Hash;

    /// Returns all possible initial states.
    fn initial() -> Vec<Self::State>;

    /// Returns all possible states after `operation`, or an empty list if the service cannot return
    /// `answer` in `state`. `answer` is `None` if the client never received a response, so any
    /// result is acceptable.
    fn step(
        state: &Self::State,
        operation: &Self::Operation,
        answer: Option<&Self::Answer>,
    ) -> Vec<Self::State>;

    /// Returns the partition of the state that `operation` accesses. See [`Model::partition`].
    fn partition(operation: &Self::Operation) -> u64 {
        let _ = operation;
        0
    }

    /// Returns a display name for the partition. See [`Model::partition_name`].
    fn partition_name(operation: &Self::Operation) -> Option<String> {
        let _ = operation;
        None
    }

    /// Explains why `answer` is impossible in `state`. See [`Model::refusal`].
    fn refusal(
        state: &Self::State,
        operation: &Self::Operation,
        answer: &Self::Answer,
    ) -> Option<String> {
        let _ = (state, operation, answer);
        None
    }
}

/// A wrapper that implements `Display` using the inner value's `Debug` output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Plain<T>(pub T);

impl<T: Debug> Display for Plain<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Adapts the nondeterministic model `N` to [`Model`] by tracking the set of all possible states.
#[derive(Clone, Copy, Debug)]
pub struct AnyOf<N>(PhantomData<N>);

/// Sorts states by hash and removes duplicates, so that the result does not depend on discovery
/// order.
fn sort_and_dedup<S: Eq + Hash>(mut states: Vec<S>) -> Vec<S> {
    states.sort_by_key(|state| crate::hashing::hash_value(state));
    states.dedup();
    states
}

impl<N: NondeterministicModel> Model for AnyOf<N> {
    type Operation = Plain<N::Operation>;
    type Answer = Plain<N::Answer>;
    type State = Vec<N::State>;

    fn initial() -> Vec<N::State> {
        sort_and_dedup(N::initial())
    }

    fn step(
        states: &Vec<N::State>,
        operation: &Plain<N::Operation>,
        answer: Option<&Plain<N::Answer>>,
    ) -> Option<Vec<N::State>> {
        let answer = answer.map(|answer| &answer.0);
        let next = states.iter().flat_map(|state| N::step(state, &operation.0, answer));
        Some(sort_and_dedup(next.collect())).filter(|next| !next.is_empty())
    }

    fn refusal(
        states: &Vec<N::State>,
        operation: &Plain<N::Operation>,
        answer: &Plain<N::Answer>,
    ) -> Option<String> {
        let reasons = states.iter().filter_map(|state| N::refusal(state, &operation.0, &answer.0));
        let mut reasons: Vec<String> = reasons.collect();
        reasons.dedup();
        (!reasons.is_empty()).then(|| reasons.join(", or "))
    }

    fn weight(states: &Vec<N::State>) -> u64 {
        states.len() as u64 / 2
    }

    fn partition(operation: &Plain<N::Operation>) -> u64 {
        N::partition(&operation.0)
    }

    fn partition_name(operation: &Plain<N::Operation>) -> Option<String> {
        N::partition_name(&operation.0)
    }
}
