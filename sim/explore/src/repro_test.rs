//! Judges a repro against a protocol that may have changed since it was recorded. Tests and all
//! commands use this module.
//!
//! A changed run that passes proves little by itself, for three reasons:
//!
//! * Shrinking ends a run just after its violation, so a fix that only adds a delay would pass. The
//!   plan therefore also runs with more time.
//! * Different timing can hide a bug that is still present, so the original run is repeated too,
//!   followed by a bounded number of variants.
//! * Parts of the plan may no longer apply to the protocol. These are reported.

use crate::repro::{Repro, StoredRepro, is_stale, original_plan};
use crate::symptom::{group_signature, is_same_cause};
use crate::verify::{self, Recheck};
use crate::{Executor, FinishedRun};
use squall_engine::plan::Plan;
use squall_engine::run::{Ending, Outcome};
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
    /// Variants of the repro, which are run only if no other run shows the recorded failure.
    #[doc(hidden)]
    pub variants: Recheck,
    /// Why variants did not pass. Other failures come first.
    #[doc(hidden)]
    pub reasons: Vec<String>,
}

/// Extra runs for a repro that now passes with different events than it recorded. They show whether
/// that pass is meaningful. Empty if the run matches the recording, or does not pass.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct ReproReruns {
    /// See [`ReproTest::delayed_failure`].
    pub delayed_failure: Option<FinishedRun>,
    /// See [`ReproTest::original`]. This run is skipped if `delayed_failure` is set.
    pub original: Option<FinishedRun>,
    /// See [`ReproTest::unexercised`].
    pub unexercised: Vec<String>,
    /// Variants of the repro, which are run only if no other run shows the recorded failure.
    #[doc(hidden)]
    pub variants: Recheck,
    /// Why variants did not pass. Other failures come first.
    #[doc(hidden)]
    pub reasons: Vec<String>,
}

impl ReproReruns {
    /// Returns the extra run, if any, whose verdict overrides the verdict of the stored plan.
    #[must_use]
    pub fn deciding_run(&self) -> Option<&FinishedRun> {
        self.delayed_failure.as_ref().or(self.variants.failure.as_ref()).or(self.original.as_ref())
    }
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

impl StoredRepro {
    /// Returns true if `run` has the recorded signature, and the recorded cause if there is one.
    #[doc(hidden)]
    #[must_use]
    pub fn has_symptom_of(&self, run: &FinishedRun) -> bool {
        let Some(symptom) = run.symptom() else { return false };
        let cause = symptom.cause.unwrap_or_default();
        self.signature.as_deref().map(group_signature) == Some(&symptom.signature)
            && self.cause.as_ref().is_none_or(|stored| is_same_cause(stored, &cause))
    }
}

impl Executor<'_> {
    /// Runs a repro. If its run has changed and passes, also finds out whether the pass is
    /// meaningful.
    ///
    /// # Errors
    /// See [`Executor`].
    pub fn test_repro(&mut self, repro: &Repro) -> Result<ReproTest, PlanError> {
        self.test_stored_repro(&repro.clone().into())
    }

    /// Like [`Executor::test_repro`], but uses all keys of the repro's file.
    ///
    /// # Errors
    /// See [`Executor`].
    pub fn test_stored_repro(&mut self, repro: &StoredRepro) -> Result<ReproTest, PlanError> {
        let run = self.run_without_history(repro.plan.clone(), None)?;
        let ReproReruns { delayed_failure, original, unexercised, variants, reasons } =
            self.recheck_repro(repro, &run.report.outcome, &mut |_| {})?;
        Ok(ReproTest { run, delayed_failure, original, unexercised, variants, reasons })
    }

    /// Like [`Executor::test_stored_repro`], for a caller that has already run the stored plan and
    /// has its `outcome`. Calls `on_original` before the original run starts.
    ///
    /// # Errors
    /// See [`Executor`].
    pub fn recheck_repro(
        &mut self,
        repro: &StoredRepro,
        outcome: &Outcome,
        on_original: &mut dyn FnMut(&Plan),
    ) -> Result<ReproReruns, PlanError> {
        let mut reruns = self.rerun_changed_repro(repro, outcome, on_original)?;
        // Skip variants if the scenario has `expect`, which the plan itself must satisfy.
        if is_stale(repro, outcome)
            && repro.plan.scenario.expect.is_none()
            && !reruns.deciding_run().is_some_and(|run| repro.is_reproduced_by(run))
        {
            reruns.variants = verify::recheck(self, repro, &mut reruns.reasons);
        }
        Ok(reruns)
    }

    /// Like [`Executor::recheck_repro`], but runs no variants.
    pub(crate) fn rerun_changed_repro(
        &mut self,
        repro: &StoredRepro,
        outcome: &Outcome,
        on_original: &mut dyn FnMut(&Plan),
    ) -> Result<ReproReruns, PlanError> {
        let mut reruns = ReproReruns::default();
        let is_recorded = repro.digest.as_ref() == Some(&outcome.digest.to_string());
        if (is_recorded && !is_stale(repro, outcome))
            || outcome.ending != Ending::Passed
            || verify::is_experiment(repro)
        {
            return Ok(reruns);
        }
        let longer = self.run_without_history(with_more_time(&repro.plan), None)?;
        if repro.is_reproduced_by(&longer) {
            reruns.delayed_failure = Some(longer);
            return Ok(reruns);
        }
        let original = original_plan(self.subject(), repro);
        let is_copy = repro.plan.overrides.is_empty() && !repro.is_shrunk(Some(self.subject()));
        let copied_from = if is_copy { original.as_ref() } else { None };
        reruns.unexercised = describe_unexercised(&longer.report, &repro.plan, copied_from);
        if let Some(mut plan) = original
            && is_stale(repro, outcome)
        {
            copy_config(self.subject(), &repro.plan, &mut plan);
            on_original(&plan);
            let original = self.run_without_history(plan, None)?;
            if is_unserved(&original.report) && is_unserved(&longer.report) {
                let message = "no operation succeeds, in the repro or in the original run";
                reruns.unexercised.push(message.to_string());
            }
            reruns.original = Some(original);
        }
        Ok(reruns)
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

/// Applies the repro's configuration to the original plan, so that an edit of the file affects both
/// runs. Keys that shrinking may have changed keep their original values.
pub(crate) fn copy_config(subject: &dyn Subject, repro: &Plan, original: &mut Plan) {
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

pub(crate) fn is_unserved(report: &Report) -> bool {
    report.outcome.stats.called > 0 && report.outcome.stats.ok == 0
}

/// Describes the parts of a plan that its run did not exercise.
///
/// A repro does not record which of its faults took effect. All did if the plan was shrunk, and all
/// began if it was pinned. A plain copy of the original plan guarantees neither.
/// `copied_from` is the original plan if `plan` is a plain or a pinned copy of it.
pub(crate) fn describe_unexercised(
    report: &Report,
    plan: &Plan,
    copied_from: Option<&Plan>,
) -> Vec<String> {
    let outcome = &report.outcome;
    let took_effect = |it: &Injection| it.skipped.is_none() && it.no_effect.is_none();
    let has_effect = outcome.strikes.iter().any(took_effect);
    let is_unfired = |fault: &Fault| outcome.unfired.contains(&fault.name);
    if has_effect && copied_from.is_some_and(|original| original.faults == plan.faults) {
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
                if copied_from.is_none() || !has_effect =>
            {
                messages.push(format!("{name} had no effect: {reason}"));
            }
            Some(_) => {}
        }
    }
    messages
}
