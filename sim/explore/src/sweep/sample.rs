//! Shrinks one run of a failure group. Also looks the run up in the baseline, using the
//! fingerprints that earlier versions of squall would have given it.

use super::Sample;
use super::substitution::replace_partitions;
use super::variants::Circumstances;
use crate::RunHandles;
use crate::results::causal_history::CausalHistoryReader;
use crate::results::fingerprint::Fingerprint;
use crate::results::fingerprint::legacy::LegacyCandidates;
use crate::shrink::{
    Obstacle, Run, ShrinkLimits, ShrinkResult, TriggerCounts, has_counting_trigger,
    shrink_with_trigger_counts,
};
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::sim::Violation;
use squall_engine::sorted::VecSet;
use squall_engine::subject::{PlanError, Subject};
use squall_engine::trace::Reader;

/// How many of the shrinker's intermediate plans are rerun to see at which step they fail.
const INTERMEDIATE_RUNS: usize = 12;

/// A run of a failure group after shrinking.
pub(super) struct ShrunkSample {
    pub(super) shrunk: ShrinkResult,
    pub(super) obstacles: Vec<Obstacle>,
    /// Whether the baseline has this run under a fingerprint from an earlier version of squall.
    pub(super) has_legacy_entry: bool,
    /// The plans that reproduced the failure during shrinking, beginning with the original.
    failing_plans: Vec<Plan>,
}

impl ShrunkSample {
    /// Reruns the shrunk plan and a few larger plans, to collect data for comparing failures.
    pub(super) fn examine(
        &self,
        subject: &dyn Subject,
        run: &mut Run<'_>,
    ) -> Option<Circumstances> {
        let mut record = |plan: &Plan| {
            let mut events = CausalHistoryReader::default();
            Some((run(plan, Some(&mut events)).ok()?, events))
        };
        let shrunk = record(&self.shrunk.plan)?;
        let mut circumstances = Circumstances::from_shrunk_run(&shrunk.0, &shrunk.1);
        if let Some((replaced, events)) = replace_partitions(subject, &shrunk, &mut record) {
            circumstances.set_equivalent_faults(&replaced, &events);
        }
        let count = if subject.capabilities().expensive_runs { 1 } else { INTERMEDIATE_RUNS };
        for plan in self.failing_plans.iter().step_by(self.failing_plans.len() / count + 1) {
            let (larger, events) = record(plan)?;
            circumstances.add_last_step(&larger, &events);
        }
        Some(circumstances)
    }

    fn is_known(&self, known: &VecSet<Fingerprint>) -> bool {
        self.has_legacy_entry || known.contains(&self.shrunk.fingerprints.1)
    }
}

/// Shrinks a run, or returns `None` if it no longer reproduces its failure. `known` holds the
/// baseline's fingerprints for the run's symptom.
pub(super) fn shrink_sample(
    subject: &dyn Subject,
    sample: &Sample,
    known: &VecSet<Fingerprint>,
    limits: ShrinkLimits<'_>,
    handles: &RunHandles,
    run: &mut Run<'_>,
) -> Option<ShrunkSample> {
    let mut shrink =
        |counts| shrink_and_try_unmerged(subject, sample, known, limits, counts, handles, run);
    let mut shrunk = shrink(TriggerCounts::Lower)?;
    // The shrinker for real programs does not depend on `TriggerCounts`.
    let may_differ =
        has_counting_trigger(&sample.repro.plan) && !subject.capabilities().expensive_runs;
    if may_differ && !known.is_empty() && !shrunk.is_known(known) {
        shrunk.has_legacy_entry =
            shrink(TriggerCounts::Keep).is_some_and(|earlier| earlier.is_known(known));
    }
    Some(shrunk)
}

/// Shrinks a run. If the result is not in the baseline, shrinks it again without merging
/// signatures, as older versions did, and looks that result up too.
fn shrink_and_try_unmerged(
    subject: &dyn Subject,
    sample: &Sample,
    known: &VecSet<Fingerprint>,
    limits: ShrinkLimits<'_>,
    counts: TriggerCounts,
    handles: &RunHandles,
    run: &mut Run<'_>,
) -> Option<ShrunkSample> {
    let mut seen = VecSet::new();
    let mut shrunk = shrink_and_look_up(
        subject,
        sample,
        known,
        limits,
        counts,
        handles,
        &mut |plan, reader| {
            let finished = run(plan, reader)?;
            if sample.finding.is_reproduced_by(&finished) {
                seen.extend(finished.report.outcome.violation().map(Violation::signature));
            }
            Ok(finished)
        },
    )?;
    if seen.len() > 1 && !known.is_empty() && !shrunk.is_known(known) {
        // Imitate older versions, which shrank only to runs with exactly the original signature.
        let mut first = None;
        let strict = shrink_and_look_up(
            subject,
            sample,
            known,
            limits,
            counts,
            handles,
            &mut |plan, reader| {
                let mut finished = run(plan, reader)?;
                let own = finished.report.outcome.violation().map(Violation::signature);
                if own.is_some() && *first.get_or_insert_with(|| own.clone()) != own {
                    finished.report.outcome.ending = Ending::Passed;
                }
                Ok(finished)
            },
        );
        shrunk.has_legacy_entry = strict.is_some_and(|strict| strict.has_legacy_entry);
    }
    Some(shrunk)
}

fn shrink_and_look_up(
    subject: &dyn Subject,
    Sample { finding, repro }: &Sample,
    known: &VecSet<Fingerprint>,
    limits: ShrinkLimits<'_>,
    counts: TriggerCounts,
    handles: &RunHandles,
    run: &mut Run<'_>,
) -> Option<ShrunkSample> {
    let (mut variants, mut is_first) = (LegacyCandidates::default(), true);
    let mut failing_plans = Vec::new();
    let mut observed_run = |plan: &Plan, reader: Option<&mut dyn Reader>| {
        let finished = run(plan, reader)?;
        let is_reproduced = finding.is_reproduced_by(&finished);
        if std::mem::take(&mut is_first) && !is_reproduced {
            return Err(PlanError("the run has changed".to_string()));
        }
        failing_plans.extend(is_reproduced.then(|| plan.clone()));
        if is_reproduced && !known.is_empty() {
            let mut history = CausalHistoryReader::default();
            let finished = run(plan, Some(&mut history))?;
            variants.add_run(plan, &finished.report.outcome, &history);
        }
        Ok(finished)
    };
    let outcome = shrink_with_trigger_counts(
        subject,
        &repro.plan,
        limits,
        counts,
        handles,
        &mut observed_run,
        &mut |_, _, _| {},
    )
    .ok()?;
    let (obstacles, shrunk) = (outcome.notable_obstacles(), outcome.result);
    let mut has_legacy_entry = false;
    if !known.is_empty() {
        let mut history = CausalHistoryReader::default();
        let finished = run(&shrunk.plan, Some(&mut history)).ok()?;
        if let Ending::Violated(violation) = &finished.report.outcome.ending {
            let possible = variants.fingerprints(&shrunk.plan, violation, &history);
            let signature = violation.signature();
            let unmerged =
                Fingerprint::with_signature(&signature, &shrunk.plan, violation, &history);
            has_legacy_entry = !possible.is_disjoint(known) || known.contains(&unmerged);
        }
    }
    Some(ShrunkSample { shrunk, obstacles, has_legacy_entry, failing_plans })
}
