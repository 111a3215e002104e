//! A type-erased view of a history and its model. The checkers for consistency models weaker than
//! linearizability use this view, so they are compiled once instead of once per model.

use crate::fixed::Interner;
use crate::history::{Completion, History, Process};
use crate::model::{Access, Growth, Model};
use crate::sentence::{Moment, foreign};
use crate::verdict::OperationIndex;

/// The process, timing and outcome of one operation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Call {
    pub(crate) process: Process,
    pub(crate) invoked: u64,
    /// The history position of the response, if the operation succeeded.
    pub(crate) completed: Option<u64>,
    pub(crate) failed: bool,
}

/// Type-erased access to the operations of a history, by index.
pub(crate) trait Said<'h> {
    fn len(&self) -> usize;
    fn call(&self, index: usize) -> Call;
    /// Returns the partition of the state that the operation accesses.
    fn partition(&self, index: usize) -> u64;
    fn partition_name(&self, index: usize) -> Option<String>;
    /// Describes the operation as a register access.
    fn access(&self, index: usize) -> Access<'h>;
    /// Returns what the operation adds to or reads from a grow-only state.
    fn growth(&self, index: usize) -> Option<Growth<'h>>;
    /// Returns true if the model accepts the operation and its result in the initial state.
    fn fits_first(&self, index: usize) -> bool;
    /// Formats the operation for a violation message, including its result and invocation time.
    fn spoken(&self, index: OperationIndex) -> String;
    /// Creates an empty state table for a search.
    fn states(&self) -> Box<dyn States + 'h>;
}

/// Type-erased model states, identified by integer ids.
pub(crate) trait States {
    fn first(&mut self) -> u32;
    /// Returns the state after the operation at `index`, or `None` if the model rejects it. The
    /// operation's result is ignored unless `check_result` is true.
    fn after(&mut self, state: u32, index: usize, told: bool) -> Option<u32>;
    /// Returns true if the operation completed and is read-only given its result.
    fn looks(&self, index: usize) -> bool;
}

/// Adapts a history of the model `M` to [`ErasedHistory`].
pub(crate) struct Of<'h, M: Model>(pub(crate) &'h History<M::Operation, M::Answer>);

impl<'h, M: Model> Said<'h> for Of<'h, M> {
    fn len(&self) -> usize {
        self.0.operations.len()
    }

    fn call(&self, index: usize) -> Call {
        let operation = &self.0.operations[index];
        Call {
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

    fn fits_first(&self, index: usize) -> bool {
        let operation = &self.0.operations[index];
        M::step(&M::initial(), &operation.operation, operation.answer()).is_some()
    }

    fn spoken(&self, index: OperationIndex) -> String {
        spoken::<M>(self.0, index)
    }

    fn states(&self) -> Box<dyn States + 'h> {
        Box::new(Met::<M> { history: self.0, states: Interner::default() })
    }
}

/// Interns the model states that a search visits.
struct Met<'h, M: Model> {
    history: &'h History<M::Operation, M::Answer>,
    states: Interner<M::State>,
}

impl<M: Model> States for Met<'_, M> {
    fn first(&mut self) -> u32 {
        self.states.intern(M::initial())
    }

    fn after(&mut self, state: u32, index: usize, told: bool) -> Option<u32> {
        let operation = &self.history.operations[index];
        let answer = if told { operation.answer() } else { None };
        let next = M::step(self.states.get(state), &operation.operation, answer)?;
        Some(self.states.intern(next))
    }

    fn looks(&self, index: usize) -> bool {
        let operation = &self.history.operations[index];
        operation.answer().is_some_and(|answer| M::read_only(&operation.operation, answer))
    }
}

/// Formats an operation for a violation message, including its result and invocation time.
pub(crate) fn spoken<M: Model>(
    history: &History<M::Operation, M::Answer>,
    index: OperationIndex,
) -> String {
    let operation = &history.operations[index.get()];
    let answer =
        operation.answer().map_or_else(String::new, |answer| format!(" = {}", foreign(answer)));
    let began = Moment { operation: index, is_end: false, position: operation.invoked }.marked();
    format!("{}'s `{}`{answer} ({began})", operation.process, foreign(&operation.operation))
}
