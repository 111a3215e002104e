//! Traits for the sequential specification of a service and for generating its operations.

use crate::format::Datum;
use crate::txn::TxnOp;
use std::collections::BTreeSet;
use std::fmt::{self, Debug, Display};
use std::hash::Hash;

/// A sequential specification, which defines how a correct service responds to one client at a
/// time.
///
/// Only `initial` and `step` are required, and `step` must be a pure function. The other methods
/// are optional hooks. They never change a verdict, but make checking faster or explanations
/// clearer.
///
/// If an operation can have several outcomes, implement [`crate::NondeterministicModel`] instead.
pub trait Model: 'static {
    /// A request from a client.
    type Operation: Clone + Debug + Display + Eq + Hash + 'static;
    /// The result of an operation.
    type Answer: Clone + Debug + Display + Eq + Hash + 'static;
    /// The abstract state of the service.
    type State: Clone + Debug + Eq + Hash;

    /// Returns the state before the first operation.
    fn initial() -> Self::State;

    /// Returns the state after `operation`, or `None` if the service cannot return `answer` in
    /// `state`.
    ///
    /// `answer` is `None` if the client never received a response, so any result is acceptable. In
    /// that case, return either the state that all possible results lead to, or the unchanged
    /// state.
    fn step(
        state: &Self::State,
        operation: &Self::Operation,
        answer: Option<&Self::Answer>,
    ) -> Option<Self::State>;

    /// Explains why [`Model::step`] rejects `answer` in `state`, for example *the account holds
    /// 30*. The text is shown for violations that have no more specific diagnosis.
    fn refusal(
        state: &Self::State,
        operation: &Self::Operation,
        answer: &Self::Answer,
    ) -> Option<String> {
        let _ = (state, operation, answer);
        None
    }

    /// Estimates the extra memory that `state` uses, in units of about 100 bytes, not counting the
    /// first 100. Searches charge this weight to their budget.
    fn weight(state: &Self::State) -> u64 {
        let _ = state;
        0
    }

    /// Returns the partition of the state that `operation` accesses. Each partition is checked
    /// independently. By default, all operations are in the same partition.
    fn partition(operation: &Self::Operation) -> u64 {
        let _ = operation;
        0
    }

    /// Returns a display name for the partition that `operation` accesses, such as the key `x`.
    fn partition_name(operation: &Self::Operation) -> Option<String> {
        let _ = operation;
        None
    }

    /// Returns true if `operation` with this result never changes the state.
    fn read_only(operation: &Self::Operation, answer: &Self::Answer) -> bool {
        let _ = (operation, answer);
        false
    }

    /// Returns true if `operation` can return `answer` in `state`. Only called for read-only
    /// operations.
    fn allows(state: &Self::State, operation: &Self::Operation, answer: &Self::Answer) -> bool {
        Self::step(state, operation, Some(answer)).is_some()
    }

    /// Describes `operation` as a register access, for models that store one value per partition.
    /// `answer` is `None` if the result is unknown. The default is [`Access::Opaque`].
    fn access<'o>(operation: &'o Self::Operation, answer: Option<&'o Self::Answer>) -> Access<'o> {
        let _ = (operation, answer);
        Access::Opaque
    }

    /// Whether each partition is a single register whose operations [`Model::access`] describes.
    /// This is required to check consistency models weaker than sequential consistency.
    const HOLDS_VALUES: bool = false;

    /// Whether [`Model::growth`] describes a set or a counter, whose convergence can be checked.
    const ACCUMULATES: bool = false;

    /// The order in which values are removed, if the model is a container. Values must be
    /// independent of each other: a valid history must remain valid when all operations on one
    /// value are deleted.
    const SHELF: Option<RemovalOrder> = None;

    /// Returns the value that `operation` inserts or removes, for models that set [`Model::SHELF`].
    /// `answer` is `None` if the result is unknown.
    fn transfer(operation: &Self::Operation, answer: Option<&Self::Answer>) -> Option<Transfer> {
        let _ = (operation, answer);
        None
    }

    /// Describes what `operation` adds or observes, for models whose state only accumulates
    /// additions (a set, a log or a counter). `answer` is `None` if the result is unknown.
    ///
    /// With this hook, set and log histories are checked in roughly linear time, and
    /// [`crate::check_convergence`] can be used. The default returns `None`.
    fn growth<'o>(
        operation: &'o Self::Operation,
        answer: Option<&'o Self::Answer>,
    ) -> Option<Growth<'o>> {
        let _ = (operation, answer);
        None
    }

    /// Returns true if `operation` never removes or overwrites existing state. [`Model::feasible`]
    /// only has to be correct for sequences of such operations.
    fn grows(operation: &Self::Operation) -> bool {
        let _ = operation;
        false
    }

    /// Returns whether `operation` could return `answer` in some state that is reachable from
    /// `state` by operations for which [`Model::grows`] is true. Returning false prunes the search.
    /// Returning true is always safe.
    fn feasible(state: &Self::State, operation: &Self::Operation, answer: &Self::Answer) -> bool {
        let _ = (state, operation, answer);
        true
    }

    /// Returns `operation` without labels, such as an id, that do not affect the model. The search
    /// tries only one order of operations that are then equal.
    #[doc(hidden)]
    fn without_labels(operation: &Self::Operation) -> &Self::Operation {
        operation
    }

    /// Whether operations are transactions that can be checked for isolation anomalies. If true,
    /// the model must implement [`Model::transaction`].
    const TRANSACTIONS: bool = false;

    /// Returns the micro-operations of the transaction: either list reads and appends, or register
    /// reads and writes.
    ///
    /// `answer` is `None` if the transaction failed or its result is unknown. In that case, report
    /// the values read as unknown and include every write that was attempted. No two operations in
    /// a run may write the same value to the same key.
    fn transaction(
        operation: &Self::Operation,
        answer: Option<&Self::Answer>,
    ) -> Vec<TxnOp<Datum>> {
        let _ = (operation, answer);
        Vec::new()
    }
}

/// The value stored in a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Content<'o> {
    /// An integer value.
    Number(u64),
    /// A string value.
    Text(&'o str),
}

impl Display for Content<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Content::Number(number) => write!(f, "{number}"),
            Content::Text(text) => f.write_str(text),
        }
    }
}

/// How an operation accesses a single register. `None` means that the register is empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access<'o> {
    /// The model does not describe this operation.
    Opaque,
    /// The operation did not change the register, and the value that it observed is unknown.
    Look,
    /// The operation returned this value without changing the register.
    Read(Option<Content<'o>>),
    /// The operation overwrote the register unconditionally.
    Write(Option<Content<'o>>),
    /// A compare-and-set that replaced `expected` with `new`.
    Swap {
        /// The value before the swap.
        expected: Option<Content<'o>>,
        /// The value after the swap.
        new: Option<Content<'o>>,
    },
}

/// The order in which values are removed from a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemovalOrder {
    /// First in, first out.
    Queue,
    /// Last in, first out.
    Stack,
    /// Largest value first.
    Greatest,
    /// Any other order.
    Other,
}

/// What an operation adds to or reads from a grow-only state, such as a set, log or counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Growth<'o> {
    /// Adds and observes nothing, for example a read that never completed.
    Nothing,
    /// Adds an element to a set that may already contain it.
    Element(u64),
    /// Adds an element to a set that did not contain it.
    NewElement(u64),
    /// Reads a set and observes exactly these elements.
    Elements(&'o BTreeSet<u64>),
    /// Appends an entry to a log.
    Entry {
        /// The appended entry.
        entry: u64,
        /// The zero-based offset of the entry, if the response included it.
        offset: Option<u64>,
    },
    /// Reads a log from an offset to the end and observes exactly these entries.
    Entries {
        /// The offset of the first entry read.
        from: u64,
        /// The entries read.
        entries: &'o [u64],
    },
    /// Adds this amount to a counter.
    Amount(i64),
    /// Reads a counter and observes this value.
    Sum(i64),
}

/// The value that an operation inserts into or removes from a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transfer {
    /// Inserts this value.
    Put(u64),
    /// Removes this value. `None` means that the container was empty.
    Take(Option<u64>),
    /// A removal whose result is unknown.
    TakeAny,
}

impl Transfer {
    /// Returns the inserted or removed value, if there is one and it is known.
    #[must_use]
    pub fn value(self) -> Option<u64> {
        match self {
            Transfer::Put(value) | Transfer::Take(Some(value)) => Some(value),
            Transfer::Take(None) | Transfer::TakeAny => None,
        }
    }
}

/// A kind of operation in a workload, with its name in the scenario's `mix` and its default weight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kind {
    /// The name, such as `write`.
    pub name: &'static str,
    /// The relative frequency to use if the scenario does not specify one.
    pub weight: u32,
}

/// A model that can generate random operations.
pub trait Generate: Model {
    /// The kinds of operation. [`Generate::generate`] takes an index into this list.
    const KINDS: &'static [Kind];

    /// Names of the operation kinds that never change the state, regardless of their result.
    const READS: &'static [&'static str] = &[];

    /// Generates a random operation of the kind at index `kind` in [`Generate::KINDS`].
    ///
    /// # Panics
    /// Panics if `kind` is out of range.
    fn generate(kind: usize, draws: &mut OperationSource<'_>) -> Self::Operation;

    /// Like [`Generate::generate`], but also receives the client's earlier results, newest first,
    /// so that an operation can use a token or lease that the client was granted. The simulator
    /// calls this method. The default implementation ignores the results.
    fn generate_after<'a>(
        kind: usize,
        draws: &mut OperationSource<'_>,
        answers: impl Iterator<Item = &'a Self::Answer>,
    ) -> Self::Operation
    where
        Self::Answer: 'a,
    {
        let _ = answers;
        Self::generate(kind, draws)
    }

    /// Whether the model implements [`Generate::final_reads`], so that a scenario may set
    /// `checks.final_reads`.
    const FINAL_READS: bool = false;

    /// Returns the reads to issue at the end of a run to detect whether `operation` was lost. The
    /// list is empty if `operation` writes nothing. Duplicate reads are issued only once.
    fn final_reads(operation: &Self::Operation) -> Vec<Self::Operation> {
        let _ = operation;
        Vec::new()
    }

    /// Returns true if a final read with this result should be repeated, for example to drain a
    /// queue.
    fn repeats_final_read(answer: &Self::Answer) -> bool {
        let _ = answer;
        false
    }
}

/// Implements [`Model::step`] by executing the operation with [`Serve::serve`] and comparing the
/// results.
pub(crate) fn step_by_serving<M: Serve>(
    state: &M::State,
    operation: &M::Operation,
    answer: Option<&M::Answer>,
) -> Option<M::State> {
    let mut next = state.clone();
    let expected = M::serve(&mut next, operation);
    answer.is_none_or(|answer| *answer == expected).then_some(next)
}

/// Implements [`Model::refusal`] by reporting the result that [`Serve::serve`] returns.
pub(crate) fn describe_expected_result<M: Serve>(
    state: &M::State,
    operation: &M::Operation,
) -> Option<String> {
    Some(format!("expected {}", M::serve(&mut state.clone(), operation)))
}

/// A model that can execute operations as a reference implementation. Used to generate synthetic
/// histories.
pub trait Serve: Generate {
    /// Applies `operation` to `state` and returns the result.
    fn serve(state: &mut Self::State, operation: &Self::Operation) -> Self::Answer;
}

/// The random stream and client information used to generate an operation.
pub struct OperationSource<'a> {
    /// Returns the next 32 random bits from the client's stream.
    pub word: &'a mut dyn FnMut() -> u32,
    /// The client id, starting at 1.
    pub client: u32,
    /// The number of operations that this client has already generated.
    pub index: u64,
    /// The number of keys in the workload.
    pub keys: u32,
}

impl OperationSource<'_> {
    /// Returns a random number in `0..bound`, treating a bound of 0 as 1. Uses multiply-shift range
    /// reduction, so results are the same on all platforms and in all releases.
    pub fn below(&mut self, bound: u32) -> u32 {
        ((u64::from((self.word)()) * u64::from(bound.max(1))) >> 32) as u32
    }

    /// Returns a value that is unique within the run, provided that there are fewer than 1,000
    /// clients. For example, the 7th operation of client 2 gets 7002.
    #[must_use]
    pub fn unique_value(&self) -> u64 {
        (self.index + 1) * 1000 + u64::from(self.client)
    }

    /// Returns the unique value of one of this client's last three operations, chosen at random.
    /// Returns 0 if the chosen operation would precede the client's first.
    pub fn recent_value(&mut self) -> u64 {
        let back = u64::from(self.below(3));
        match self.index.checked_sub(back) {
            Some(0) | None => 0,
            Some(nth) => nth * 1000 + u64::from(self.client),
        }
    }

    /// Returns a random key. To create contention, 75% of calls return a hot key that all clients
    /// share and that changes every eight operations.
    pub fn key(&mut self) -> u32 {
        let keys = self.keys.max(1);
        match self.below(4) {
            0 => self.below(keys),
            _ => ((self.index / 8) % u64::from(keys)) as u32,
        }
    }
}
