//! The failed assertions of a run. The run's violation is the first one that is not in
//! `checks.allow_assertions`, even if the run continues and fails again. Shrinking stops at that
//! assertion, and a sweep reruns the plan for each later failure.

use super::failure::FirstFailure;
use squall::engine::run::{Ending, Outcome};
use squall::engine::scenario::protocol_info::ASSERTIONS;
use squall::engine::sim::ObservedFailure;
use squall::engine::subject::PlanError;
use squall::prelude::*;
use squall::sorted::VecSet;
use std::cell::{OnceCell, RefCell};

#[derive(Default)]
pub(crate) struct FailedAssertions {
    allowed: Vec<String>,
    /// Whether the run continues after a failure.
    continues: bool,
    first: FirstFailure,
    /// The event at which `first` was detected, if the run continued past it.
    deferred_at: OnceCell<(EventId, Time)>,
    ids: RefCell<VecSet<String>>,
    /// The first failure of each assertion in `ids`, in chronological order.
    list: RefCell<Vec<ObservedFailure>>,
}

impl FailedAssertions {
    pub(crate) fn new(allowed: Vec<String>, continues: bool) -> FailedAssertions {
        FailedAssertions { allowed, continues, ..FailedAssertions::default() }
    }

    pub(super) fn record(&self, id: &str, failure: PropertyFailure) {
        let cause = id.to_string();
        if !self.ids.borrow_mut().insert(cause.clone()) {
            return;
        }
        let (property, sentence) = (ASSERTIONS.name.to_string(), failure.sentence.clone());
        let is_allowed = self.allowed.contains(&cause);
        let entry = ObservedFailure { property, cause, sentence, is_allowed, runs: 1 };
        self.list.borrow_mut().push(entry);
        if !is_allowed {
            self.first.record(id, failure);
        }
    }

    pub(super) fn check(&self, event: EventId, at: Time) -> Result<(), PropertyFailure> {
        if self.continues && self.first.is_recorded() {
            self.deferred_at.get_or_init(|| (event, at));
            return Ok(());
        }
        self.first.check()
    }

    /// Sets the violation and lists the failures. Call this after all other checks.
    pub(crate) fn conclude(&self, outcome: &mut Outcome) {
        let mut observations = outcome.stats.observations();
        observations.failures = self.list.take();
        let deferred_at = self.deferred_at.get().copied();
        if deferred_at.is_some() {
            observations.failures.extend(take_failure(outcome));
        }
        self.first.update_outcome(ASSERTIONS.name, outcome);
        if let (Some(moment), Ending::Violated(violation)) = (deferred_at, &mut outcome.ending) {
            (violation.event, violation.at) = moment;
        }
        outcome.stats.set_observations(&observations);
    }

    /// Returns `error`, unless an assertion failed earlier. In that case, stores the error in
    /// `outcome` instead.
    pub(crate) fn absorb_error(
        &self,
        error: PlanError,
        outcome: &mut Outcome,
    ) -> Result<(), PlanError> {
        if self.deferred_at.get().is_none() {
            return Err(error);
        }
        outcome.ending = Ending::Undecided(error.0);
        Ok(())
    }
}

/// Resets `outcome` to a pass, and returns its previous failure, if any.
fn take_failure(outcome: &mut Outcome) -> Option<ObservedFailure> {
    let (property, sentence) = match std::mem::replace(&mut outcome.ending, Ending::Passed) {
        Ending::Passed => return None,
        Ending::Violated(violation) => (violation.property, violation.sentence),
        Ending::Undecided(reason) | Ending::OutOfSteps(reason) => ("undecided".to_string(), reason),
    };
    (outcome.detected_late, outcome.bound_series) = (false, None);
    let cause = outcome.cause.take().unwrap_or_default();
    Some(ObservedFailure { property, cause, sentence, is_allowed: false, runs: 1 })
}
