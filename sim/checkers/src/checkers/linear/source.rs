//! A type-erased view of a history and its model, so that the search is compiled once for all
//! models.
//!
//! Queries about a step are forwarded to the model with the step's operation and, unless the step
//! is pending or relaxed, its result.

use super::partition::Step;
use crate::hashing::Interner;
use crate::history::{Completion, History, Operation, Process};
use crate::message::{HistoryPoint, escape_untrusted};
use crate::model::{Access, Growth, Model, RemovalOrder, Transfer};
use crate::verdict::OperationIndex;

/// The process of an operation, and the positions of its invocation and completion.
#[derive(Clone, Copy)]
pub(super) struct OperationTiming {
    index: u32,
    pub(super) process: Process,
    pub(super) invoked: u64,
    pub(super) completed: Option<u64>,
}

impl OperationTiming {
    /// Formats the invocation position for use in a violation message.
    pub(super) fn format_start(&self) -> String {
        self.format_position(false, self.invoked)
    }

    /// Formats the completion position for use in a violation message. Uses the invocation position
    /// if the operation never completed.
    pub(super) fn format_end(&self) -> String {
        self.completed.map_or_else(|| self.format_start(), |at| self.format_position(true, at))
    }

    fn format_position(&self, is_end: bool, position: u64) -> String {
        HistoryPoint { operation: OperationIndex(self.index), is_end, position }.to_placeholder()
    }
}

/// Type-erased access to the operations of a history and to their model.
pub(super) trait HistorySource {
    /// Returns the container's removal order ([`Model::SHELF`]).
    fn removal_order(&self) -> Option<RemovalOrder>;
    /// Calls [`Model::access`] for the step.
    fn access(&self, step: &Step) -> Access<'_>;
    /// Calls [`Model::transfer`] for the step.
    fn transfer(&self, step: &Step) -> Option<Transfer>;
    /// Calls [`Model::growth`] for the step.
    fn growth(&self, step: &Step) -> Option<Growth<'_>>;
    /// Calls [`Model::grows`] for the step.
    fn is_monotonic(&self, step: &Step) -> bool;
    /// Returns true if the state after the step is independent of the previous state.
    fn overwrites_state(&self, step: &Step) -> bool;
    /// Returns true if the history starts from the model's default initial state.
    fn has_default_initial_state(&self) -> bool;
    /// Returns true if the step's result is valid in the initial state.
    fn is_valid_in_initial_state(&self, step: &Step) -> bool;
    fn timing(&self, index: u32) -> OperationTiming;
    fn format_operation(&self, index: u32) -> String;
    fn format_result(&self, index: u32) -> Option<String>;
    /// Creates a state space that contains only the initial state, with id 0.
    fn new_state_space(&self) -> Box<dyn StateSpace + '_>;
}

/// The model states that a search has reached, identified by integer ids.
pub(super) trait StateSpace {
    /// Returns the state after applying `step` to `state`, or `None` if the step's result is
    /// impossible in that state.
    fn apply_step(&mut self, state: u32, step: &Step) -> Option<u32>;
    /// Calls [`Model::feasible`] for the read.
    fn is_feasible(&self, state: u32, read: &Step) -> bool;
    /// Returns the total weight of the states added since the previous call.
    fn take_added_weight(&mut self) -> u64;
    /// Formats the state with its `Debug` implementation.
    fn format_state(&self, state: u32) -> String;
    /// Returns the reason why `state` rejects the result of `step` ([`Model::refusal`]).
    fn rejection_reason(&self, state: u32, step: &Step) -> Option<String>;
}

/// The [`HistorySource`] implementation for model `M`.
pub(super) struct TypedSource<'h, M: Model> {
    pub(super) history: &'h History<M::Operation, M::Answer>,
    pub(super) initial_state: M::State,
    /// The maximum difference between any two clocks.
    pub(super) max_clock_skew: u64,
}

impl<'h, M: Model> TypedSource<'h, M> {
    fn operation(&self, index: u32) -> &'h Operation<M::Operation, M::Answer> {
        &self.history.operations[index as usize]
    }

    /// Returns the step's operation, and its result unless the step is pending or relaxed.
    fn operation_and_result(&self, step: &Step) -> (&'h M::Operation, Option<&'h M::Answer>) {
        let Operation { operation, completion, .. } = self.operation(step.index);
        match completion {
            Completion::Ok { answer: result, .. } if step.has_result => (operation, Some(result)),
            Completion::Ok { .. } | Completion::Failed { .. } | Completion::Unknown => {
                (operation, None)
            }
        }
    }
}

impl<M: Model> HistorySource for TypedSource<'_, M> {
    fn removal_order(&self) -> Option<RemovalOrder> {
        M::SHELF
    }

    fn access(&self, step: &Step) -> Access<'_> {
        let (operation, result) = self.operation_and_result(step);
        M::access(operation, result)
    }

    fn transfer(&self, step: &Step) -> Option<Transfer> {
        let (operation, result) = self.operation_and_result(step);
        M::transfer(operation, result)
    }

    fn growth(&self, step: &Step) -> Option<Growth<'_>> {
        let (operation, result) = self.operation_and_result(step);
        M::growth(operation, result)
    }

    fn is_monotonic(&self, step: &Step) -> bool {
        M::grows(self.operation_and_result(step).0)
    }

    fn overwrites_state(&self, step: &Step) -> bool {
        M::HOLDS_VALUES && matches!(self.access(step), Access::Write(_))
    }

    fn has_default_initial_state(&self) -> bool {
        self.initial_state == M::initial()
    }

    fn is_valid_in_initial_state(&self, step: &Step) -> bool {
        match self.operation_and_result(step) {
            (operation, Some(result)) if step.read_only => {
                M::allows(&self.initial_state, operation, result)
            }
            (operation, result) => M::step(&self.initial_state, operation, result).is_some(),
        }
    }

    fn timing(&self, index: u32) -> OperationTiming {
        let operation = self.operation(index);
        let Operation { process, invoked, .. } = *operation;
        OperationTiming { index, process, invoked, completed: operation.completed() }
    }

    fn format_operation(&self, index: u32) -> String {
        escape_untrusted(&self.operation(index).operation)
    }

    fn format_result(&self, index: u32) -> Option<String> {
        self.operation(index).answer().map(escape_untrusted)
    }

    fn new_state_space(&self) -> Box<dyn StateSpace + '_> {
        let mut states = Interner::with_capacity(self.history.operations.len().min(64));
        states.intern(self.initial_state.clone());
        Box::new(InternedStates { source: self, states, weight: 0 })
    }
}

/// The [`StateSpace`] implementation for model `M`, which interns each state that the search
/// reaches.
struct InternedStates<'s, 'h, M: Model> {
    source: &'s TypedSource<'h, M>,
    states: Interner<M::State>,
    weight: u64,
}

impl<M: Model> StateSpace for InternedStates<'_, '_, M> {
    fn apply_step(&mut self, state: u32, step: &Step) -> Option<u32> {
        let current = self.states.get(state);
        let next = match self.source.operation_and_result(step) {
            (operation, Some(result)) if step.read_only => {
                return M::allows(current, operation, result).then_some(state);
            }
            (operation, result) => M::step(current, operation, result)?,
        };
        let (previous_len, weight) = (self.states.len(), M::weight(&next));
        let next = self.states.intern(next);
        if next as usize == previous_len {
            self.weight += weight;
        }
        Some(next)
    }

    fn is_feasible(&self, state: u32, read: &Step) -> bool {
        match self.source.operation_and_result(read) {
            (operation, Some(result)) => M::feasible(self.states.get(state), operation, result),
            (_, None) => true,
        }
    }

    fn take_added_weight(&mut self) -> u64 {
        std::mem::take(&mut self.weight)
    }

    fn format_state(&self, state: u32) -> String {
        format!("{:?}", self.states.get(state))
    }

    fn rejection_reason(&self, state: u32, step: &Step) -> Option<String> {
        let (operation, result) = self.source.operation_and_result(step);
        M::refusal(self.states.get(state), operation, result?).map(escape_untrusted)
    }
}
