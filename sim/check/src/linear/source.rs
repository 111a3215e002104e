//! A type-erased view of a history and its model, so that the search is compiled once for all
//! models.
//!
//! Queries about a step are forwarded to the model with the step's operation and, unless the step
//! is pending or relaxed, its result.

use super::part::Step;
use crate::fixed::Interner;
use crate::history::{Completion, History, Operation, Process};
use crate::model::{Access, Growth, Model, Shelf, Transfer};
use crate::sentence::{Moment, foreign};
use crate::verdict::OperationIndex;

/// The process of an operation, and the positions of its invocation and completion.
#[derive(Clone, Copy)]
pub(super) struct Record {
    index: u32,
    pub(super) process: Process,
    pub(super) invoked: u64,
    pub(super) completed: Option<u64>,
}

impl Record {
    /// Formats the invocation position for use in a violation message.
    pub(super) fn began(&self) -> String {
        self.moment(false, self.invoked)
    }

    /// Formats the completion position for use in a violation message. Uses the invocation position
    /// if the operation never completed.
    pub(super) fn ended(&self) -> String {
        self.completed.map_or_else(|| self.began(), |at| self.moment(true, at))
    }

    fn moment(&self, is_end: bool, position: u64) -> String {
        Moment { operation: OperationIndex(self.index), is_end, position }.marked()
    }
}

/// Type-erased access to the operations of a history and to their model.
pub(super) trait Source {
    /// Returns the container's removal order ([`Model::SHELF`]).
    fn shelf(&self) -> Option<Shelf>;
    /// Calls [`Model::access`] for the step.
    fn access(&self, step: &Step) -> Access<'_>;
    /// Calls [`Model::transfer`] for the step.
    fn transfer(&self, step: &Step) -> Option<Transfer>;
    /// Calls [`Model::growth`] for the step.
    fn growth(&self, step: &Step) -> Option<Growth<'_>>;
    /// Calls [`Model::grows`] for the step.
    fn grows(&self, step: &Step) -> bool;
    /// Returns true if the state after the step is independent of the previous state.
    fn overwrites(&self, step: &Step) -> bool;
    /// Returns true if the history starts from the model's default initial state.
    fn has_own_first(&self) -> bool;
    /// Returns true if the step's result is valid in the initial state.
    fn fits_first(&self, step: &Step) -> bool;
    fn record(&self, index: u32) -> Record;
    fn asked(&self, index: u32) -> String;
    fn told(&self, index: u32) -> Option<String>;
    /// Creates a state space that contains only the initial state, with id 0.
    fn space(&self) -> Box<dyn Space + '_>;
}

/// The model states that a search has reached, identified by integer ids.
pub(super) trait Space {
    /// Returns the state after applying `step` to `state`, or `None` if the step's result is
    /// impossible in that state.
    fn after(&mut self, state: u32, step: &Step) -> Option<u32>;
    /// Calls [`Model::feasible`] for the read.
    fn feasible(&self, state: u32, read: &Step) -> bool;
    /// Returns the total weight of the states added since the previous call.
    fn weighed(&mut self) -> u64;
    /// Formats the state with its `Debug` implementation.
    fn show(&self, state: u32) -> String;
    /// Returns the reason why `state` rejects the result of `step` ([`Model::refusal`]).
    fn refusal(&self, state: u32, step: &Step) -> Option<String>;
}

/// The [`HistorySource`] implementation for model `M`.
pub(super) struct Typed<'h, M: Model> {
    pub(super) history: &'h History<M::Operation, M::Answer>,
    pub(super) first: M::State,
    /// The maximum difference between any two clocks.
    pub(super) clock_gap: u64,
}

impl<'h, M: Model> Typed<'h, M> {
    fn operation(&self, index: u32) -> &'h Operation<M::Operation, M::Answer> {
        &self.history.operations[index as usize]
    }

    /// Returns the step's operation, and its result unless the step is pending or relaxed.
    fn known(&self, step: &Step) -> (&'h M::Operation, Option<&'h M::Answer>) {
        let Operation { operation, completion, .. } = self.operation(step.index);
        match completion {
            Completion::Ok { answer, .. } if step.answered => (operation, Some(answer)),
            Completion::Ok { .. } | Completion::Failed { .. } | Completion::Unknown => {
                (operation, None)
            }
        }
    }
}

impl<M: Model> Source for Typed<'_, M> {
    fn shelf(&self) -> Option<Shelf> {
        M::SHELF
    }

    fn access(&self, step: &Step) -> Access<'_> {
        let (operation, answer) = self.known(step);
        M::access(operation, answer)
    }

    fn transfer(&self, step: &Step) -> Option<Transfer> {
        let (operation, answer) = self.known(step);
        M::transfer(operation, answer)
    }

    fn growth(&self, step: &Step) -> Option<Growth<'_>> {
        let (operation, answer) = self.known(step);
        M::growth(operation, answer)
    }

    fn grows(&self, step: &Step) -> bool {
        M::grows(self.known(step).0)
    }

    fn overwrites(&self, step: &Step) -> bool {
        M::HOLDS_VALUES && matches!(self.access(step), Access::Write(_))
    }

    fn has_own_first(&self) -> bool {
        self.first == M::initial()
    }

    fn fits_first(&self, step: &Step) -> bool {
        match self.known(step) {
            (operation, Some(answer)) if step.read_only => {
                M::allows(&self.first, operation, answer)
            }
            (operation, answer) => M::step(&self.first, operation, answer).is_some(),
        }
    }

    fn record(&self, index: u32) -> Record {
        let operation = self.operation(index);
        let Operation { process, invoked, .. } = *operation;
        Record { index, process, invoked, completed: operation.completed() }
    }

    fn asked(&self, index: u32) -> String {
        foreign(&self.operation(index).operation)
    }

    fn told(&self, index: u32) -> Option<String> {
        self.operation(index).answer().map(foreign)
    }

    fn space(&self) -> Box<dyn Space + '_> {
        let mut met = Interner::with_room(self.history.operations.len().min(64));
        met.intern(self.first.clone());
        Box::new(Met { source: self, met, weight: 0 })
    }
}

/// The [`StateSpace`] implementation for model `M`, which interns each state that the search
/// reaches.
struct Met<'s, 'h, M: Model> {
    source: &'s Typed<'h, M>,
    met: Interner<M::State>,
    weight: u64,
}

impl<M: Model> Space for Met<'_, '_, M> {
    fn after(&mut self, state: u32, step: &Step) -> Option<u32> {
        let now = self.met.get(state);
        let next = match self.source.known(step) {
            (operation, Some(answer)) if step.read_only => {
                return M::allows(now, operation, answer).then_some(state);
            }
            (operation, answer) => M::step(now, operation, answer)?,
        };
        let (known, weight) = (self.met.len(), M::weight(&next));
        let next = self.met.intern(next);
        if next as usize == known {
            self.weight += weight;
        }
        Some(next)
    }

    fn feasible(&self, state: u32, read: &Step) -> bool {
        match self.source.known(read) {
            (operation, Some(answer)) => M::feasible(self.met.get(state), operation, answer),
            (_, None) => true,
        }
    }

    fn weighed(&mut self) -> u64 {
        std::mem::take(&mut self.weight)
    }

    fn show(&self, state: u32) -> String {
        format!("{:?}", self.met.get(state))
    }

    fn refusal(&self, state: u32, step: &Step) -> Option<String> {
        let (operation, answer) = self.source.known(step);
        M::refusal(self.met.get(state), operation, answer?).map(foreign)
    }
}
