//! Runs a repro as a regression test, for a protocol that may have changed since it was recorded.
//!
//! A changed run that passes proves little by itself, for three reasons:
//!
//! * Shrinking ends a run just after its violation, so a fix that only adds a delay would pass. The
//!   plan therefore also runs with more time.
//! * Different timing can hide a bug that is still present, so the original run is repeated too.
//! * Parts of the plan may no longer apply to the protocol. These are reported.

use crate::repro::{Repro, is_stale, original_plan};
use crate::{Executor, FinishedRun};
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::scenario::fault::Fault;
use squall_engine::sim::Injection;
use squall_engine::subject::{PlanError, Report, Subject};
use squall_engine::units::Span;

/// The minimum time that is added to a plan whose run has changed.
const EXTRA_TIME_MIN: Span = Span::secs(10);

/// The result of testing a protocol against a repro.
#[derive(Debug)]
#[non_exhaustive]
pub struct ReproTest {
    /// The run of the stored plan.
    pub run: FinishedRun,
    /// The run of the stored plan with more time, if only that run violates the recorded property.
    pub delayed_failure: Option<FinishedRun>,
    /// The run that the repro was created from. Present if the stored plan's run has changed and
    /// passes, and the original plan can be regenerated.
    pub original: Option<FinishedRun>,
    /// One message for each part of the plan that the protocol no longer exercises.
    pub unexercised: Vec<String>,
}

impl Repro {
    /// Returns true if `run` violates the property that this repro recorded.
    #[must_use]
    pub fn is_reproduced_by(&self, run: &FinishedRun) -> bool {
        let Some((violation, signature)) =
            run.report.outcome.violation().zip(self.signature.as_ref())
        else {
            return false;
        };
        signature.strip_prefix(&violation.property).is_some_and(|rest| rest.starts_with('/'))
    }
}

impl Executor<'_> {
    /// Runs a repro. If its run has changed and passes, also finds out whether the pass is
    /// meaningful.
    ///
    /// # Errors
    /// See [`Executor`].
    pub fn test_repro(&mut self, repro: &Repro) -> Result<ReproTest, PlanError> {
        let run = self.run_without_history(repro.plan.clone(), None)?;
        let mut test =
            ReproTest { run, delayed_failure: None, original: None, unexercised: Vec::new() };
        let outcome = &test.run.report.outcome;
        let is_recorded = repro.digest.as_ref() == Some(&outcome.digest.to_string());
        if is_recorded || outcome.ending != Ending::Passed {
            return Ok(test);
        }
        let is_stale = is_stale(repro, outcome);
        let longer = self.run_without_history(with_more_time(&repro.plan), None)?;
        if repro.is_reproduced_by(&longer) {
            test.delayed_failure = Some(longer);
            return Ok(test);
        }
        let original = original_plan(self.subject(), repro);
        test.unexercised = describe_unexercised(&longer.report, &repro.plan, original.as_ref());
        if let Some(mut plan) = original
            && is_stale
        {
            copy_config(self.subject(), &repro.plan, &mut plan);
            let original = self.run_without_history(plan, None)?;
            if is_unserved(&original.report) && is_unserved(&longer.report) {
                let message = "no operation succeeds, in the repro or in the original run";
                test.unexercised.push(message.to_string());
            }
            test.original = Some(original);
        }
        Ok(test)
    }
}

/// Returns the plan with a later end. If the plan has a fault-free final phase, that phase still
/// begins at the same time.
fn with_more_time(plan: &Plan) -> Plan {
    let mut plan = plan.clone();
    let scenario = &mut plan.scenario;
    let extra = scenario.duration.max(EXTRA_TIME_MIN);
    scenario.duration += extra;
    if scenario.calm > Span::ZERO {
        scenario.calm += extra;
    }
    // Bounds on measures, such as a rate, are meant for the recorded duration.
    plan.measures.clear();
    plan
}

/// Returns true if `plan` was shrunk from `original`, rather than copied or pinned.
fn is_shrunk(plan: &Plan, original: &Plan) -> bool {
    plan.operations.is_some()
        || !plan.overrides.is_empty()
        || plan.scenario != original.scenario
        || plan.cluster != original.cluster
}

/// Applies the repro's configuration to the original plan, so that an edit of the file affects both
/// runs. Keys that shrinking may have changed keep their original values.
fn copy_config(subject: &dyn Subject, repro: &Plan, original: &mut Plan) {
    let (Some(from), Some(to)) = (repro.config.as_object(), original.config.as_object_mut()) else {
        return;
    };
    for (key, value) in from {
        let is_below_key = |path: &&str| path.split('.').next() == Some(key);
        if !subject.shrinkable_keys().iter().any(is_below_key) {
            to.insert(key.clone(), value.clone());
        }
    }
}

fn is_unserved(report: &Report) -> bool {
    report.outcome.stats.called > 0 && report.outcome.stats.ok == 0
}

/// Describes the parts of a plan that its run did not exercise.
///
/// A repro does not record which of its faults took effect. All did if the plan was shrunk, and all
/// began if it was pinned. A plain copy of the original plan guarantees neither.
fn describe_unexercised(report: &Report, plan: &Plan, original: Option<&Plan>) -> Vec<String> {
    let outcome = &report.outcome;
    let took_effect = |it: &Injection| it.skipped.is_none() && it.no_effect.is_none();
    let has_effect = outcome.strikes.iter().any(took_effect);
    let unshrunk = original.filter(|original| !is_shrunk(plan, original));
    let is_unfired = |fault: &Fault| outcome.unfired.contains(&fault.name);
    if has_effect && unshrunk.is_some_and(|original| original.faults == plan.faults) {
        let is_required = |fault: &Fault| fault.when.as_ref().is_some_and(|when| when.required);
        let missing = plan.faults.iter().filter(|fault| is_required(fault) && is_unfired(fault));
        return missing.map(|fault| format!("nothing triggered {}", fault.name)).collect();
    }
    let mut messages = report.unapplied.clone();
    for fault in plan.faults.iter().filter(|fault| !is_unfired(fault)) {
        let name = &fault.name;
        match outcome.strikes.iter().find(|injection| injection.fault == *name) {
            None => messages.push(format!("{name} did not begin: the run never reached its start")),
            Some(Injection { no_effect: Some(reason), .. })
                if unshrunk.is_none() || !has_effect =>
            {
                messages.push(format!("{name} had no effect: {reason}"));
            }
            Some(_) => {}
        }
    }
    messages
}
