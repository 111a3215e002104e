//! Regenerates the original run of a repro: the scenario and seed that it was created from.

use super::{Origin, Repro};
use squall_engine::plan::Plan;
use squall_engine::run::{Ending, Outcome};
use squall_engine::scenario::Document;
use squall_engine::subject::{PlanKey, Planner, ProgramPlan, Subject};

/// Replaces the checksums of a plan's programs with those of the current build.
pub fn update_checksums(subject: &dyn Subject, plan: &mut Plan, origin: &Origin) {
    if subject.starts_programs()
        && ProgramPlan(&*plan).has(PlanKey::Checksums)
        && let Some(current) = regenerate_plan(subject, origin)
    {
        ProgramPlan(plan).copy(PlanKey::Checksums, &current);
    }
}

/// Rebuilds the planner from the scenario text stored in `origin`. Returns `None` if the text is
/// missing or no longer valid.
#[must_use]
pub fn planner_from_origin<'a>(subject: &'a dyn Subject, origin: &Origin) -> Option<Planner<'a>> {
    let Origin { scenario, sets, text, .. } = origin;
    if text.is_empty() {
        return None;
    }
    let build = |mut document: Document| {
        sets.iter().try_for_each(|set| document.set(set)).ok()?;
        Planner::new(subject, document).ok()
    };
    // Scenarios embedded in tests may omit keys that a scenario file requires.
    let in_test = || Document::parse_in_test(scenario, text, subject.facts().protocol).ok();
    let planner = Document::parse(scenario, text).ok().and_then(build);
    planner.or_else(|| in_test().and_then(build))
}

/// Regenerates the plan from the scenario and seed in `origin`.
#[must_use]
pub fn regenerate_plan(subject: &dyn Subject, origin: &Origin) -> Option<Plan> {
    planner_from_origin(subject, origin)?.plan(origin.seed.parse().ok()?).ok()
}

/// Returns true if the repro passes but its run differs from the recorded failing run. This means
/// that a code change altered the run, so the pass does not show that the bug is fixed.
#[must_use]
pub fn is_stale(repro: &Repro, outcome: &Outcome) -> bool {
    // For real programs, equal digests prove nothing: they omit output and exit statuses.
    let is_recorded = repro.digest.as_ref() == Some(&outcome.digest.to_string())
        && !ProgramPlan(&repro.plan).has(PlanKey::Checksums);
    repro.signature.is_some() && matches!(outcome.ending, Ending::Passed) && !is_recorded
}

/// Returns the plan of the run that the repro was created from, if it can be regenerated.
#[must_use]
pub fn original_plan(subject: &dyn Subject, repro: &Repro) -> Option<Plan> {
    let plan = regenerate_plan(subject, &repro.origin)?;
    // A sweep may have added faults that the scenario does not generate. In that case the original
    // plan cannot be regenerated.
    let mut faults = repro.plan.faults.iter();
    let is_generated = |name: &str| plan.faults.iter().any(|fault| fault.name == name);
    faults.all(|fault| is_generated(&fault.name)).then_some(plan)
}
