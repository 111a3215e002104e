//! A type-erased view of a history and its model. The checkers for consistency models weaker than
//! linearizability use this view, so they are compiled once instead of once per model.

use crate::hashing::Interner;
use crate::history::{Completion, History, Process};
use crate::message::{HistoryPoint, escape_untrusted};
use crate::model::{Access, Growth, Model};
use crate::verdict::OperationIndex;

/// The process, timing and outcome of one operation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CallInfo {
    pub(crate) process: Process,
    pub(crate) invoked: u64,
    /// The history position of the response, if the operation succeeded.
    pub(crate) completed: Option<u64>,
    pub(crate) failed: bool,
}

/// Type-erased access to the operations of a history, by index.
pub(crate) trait ErasedHistory<'h> {
    fn len(&self) -> usize;
    fn call_info(&self, index: usize) -> CallInfo;
    /// Returns the partition of the state that the operation accesses.
    fn partition(&self, index: usize) -> u64;
    fn partition_name(&self, index: usize) -> Option<String>;
    /// Describes the operation as a register access.
    fn access(&self, index: usize) -> Access<'h>;
    /// Returns what the operation adds to or reads from a grow-only state.
    fn growth(&self, index: usize) -> Option<Growth<'h>>;
    /// Returns true if the model accepts the operation and its result in the initial state.
    fn is_valid_in_initial_state(&self, index: usize) -> bool;
    /// Formats the operation for a violation message, including its result and invocation time.
    fn describe_operation(&self, index: OperationIndex) -> String;
    /// Creates an empty state table for a search.
    fn new_state_table(&self) -> Box<dyn ErasedStates + 'h>;
}

/// Type-erased model states, identified by integer ids.
pub(crate) trait ErasedStates {
    fn initial_state(&mut self) -> u32;
    /// Returns the state after the operation at `index`, or `None` if the model rejects it. The
    /// operation's result is ignored unless `check_result` is true.
    fn next_state(&mut self, state: u32, index: usize, check_result: bool) -> Option<u32>;
    /// Returns true if the operation completed and is read-only given its result.
    fn is_read_only(&self, index: usize) -> bool;
}

/// Adapts a history of the model `M` to [`ErasedHistory`].
pub(crate) struct ModelHistory<'h, M: Model>(pub(crate) &'h History<M::Operation, M::Answer>);

impl<'h, M: Model> ErasedHistory<'h> for ModelHistory<'h, M> {
    fn len(&self) -> usize {
        self.0.operations.len()
    }

    fn call_info(&self, index: usize) -> CallInfo {
        let operation = &self.0.operations[index];
        CallInfo {
            process: operation.process,
            invoked: operation.invoked,
            completed: operation.completed(),
            failed: matches!(operation.completion, Completion::Failed { .. }),
        }
    }

    fn partition(&self, index: usize) -> u64 {
        M::partition(&self.0.operations[index].operation)
    }

    fn partition_name(&self, index: usize) -> Option<String> {
        M::partition_name(&self.0.operations[index].operation)
    }

    fn access(&self, index: usize) -> Access<'h> {
        let operation = &self.0.operations[index];
        M::access(&operation.operation, operation.answer())
    }

    fn growth(&self, index: usize) -> Option<Growth<'h>> {
        let operation = &self.0.operations[index];
        M::growth(&operation.operation, operation.answer())
    }

    fn is_valid_in_initial_state(&self, index: usize) -> bool {
        let operation = &self.0.operations[index];
        M::step(&M::initial(), &operation.operation, operation.answer()).is_some()
    }

    fn describe_operation(&self, index: OperationIndex) -> String {
        describe_operation::<M>(self.0, index)
    }

    fn new_state_table(&self) -> Box<dyn ErasedStates + 'h> {
        Box::new(InternedStates::<M> { history: self.0, states: Interner::default() })
    }
}

/// Interns the model states that a search visits.
struct InternedStates<'h, M: Model> {
    history: &'h History<M::Operation, M::Answer>,
    states: Interner<M::State>,
}

impl<M: Model> ErasedStates for InternedStates<'_, M> {
    fn initial_state(&mut self) -> u32 {
        self.states.intern(M::initial())
    }

    fn next_state(&mut self, state: u32, index: usize, check_result: bool) -> Option<u32> {
        let operation = &self.history.operations[index];
        let answer = if check_result { operation.answer() } else { None };
        let next = M::step(self.states.get(state), &operation.operation, answer)?;
        Some(self.states.intern(next))
    }

    fn is_read_only(&self, index: usize) -> bool {
        let operation = &self.history.operations[index];
        operation.answer().is_some_and(|answer| M::read_only(&operation.operation, answer))
    }
}

/// Formats an operation for a violation message, including its result and invocation time.
pub(crate) fn describe_operation<M: Model>(
    history: &History<M::Operation, M::Answer>,
    index: OperationIndex,
) -> String {
    let operation = &history.operations[index.get()];
    let answer = operation
        .answer()
        .map_or_else(String::new, |answer| format!(" = {}", escape_untrusted(answer)));
    let invoked = HistoryPoint { operation: index, is_end: false, position: operation.invoked }
        .to_placeholder();
    format!(
        "{}'s `{}`{answer} ({invoked})",
        operation.process,
        escape_untrusted(&operation.operation)
    )
}
