//! Finds stale reads: those that keep their old value after a write only if they were sent before
//! it too.

use crate::compare::differences::{Difference, compare};
use crate::compare::judge::{Judge, Nearest};
use crate::compare::masks::Masks;
use crate::data::{
    Delay, Discovery, Disruption, Experiment, Extension, Fault, Point, Reason, RecordedFailure,
    Request, Schedule, State, Step, Survey, Trial, Variation, Verdict, is_source, is_write,
};
use crate::explain::wording::{capitalize, describe_replies};
use crate::kinds::Standalone;
use crate::kinds::planning::Planning;
use crate::kinds::recovery::{self, SHORT_WAIT};
use crate::run::script::Script;
use crate::run::system::Watch;
use squall_engine::scenario::Waiver;
use squall_engine::subject::PlanError;
use std::collections::BTreeSet;

const STALE_CACHE: Reason = Reason::Violation("stale-cache");
const STALE_READ: Reason = Reason::Warning(Waiver::StaleRead);
const EXPLANATION: &str =
    "That value is from a cache: the read has the new one if it is not also sent before A.";

/// Returns the differences of `state` from `fresh` that the reads had before the request too.
fn list_unchanged(masks: &Masks, trial: &Trial, state: &State, fresh: &State) -> Vec<Difference> {
    let old = compare(masks, &trial.warmed, fresh);
    let mut differences = compare(masks, state, fresh);
    differences.retain(|difference| difference.is_among(&old));
    differences
}

/// Makes an experiment send the reads that its request changes first. The reads at the end of the
/// setup move there, so that a run without warming has cold caches.
pub(super) fn add_warming(planning: &Planning, cold: &Survey, experiment: &mut Experiment) {
    let config = &planning.config;
    let reads = Vec::from_iter(planning.observers.iter().filter(|read| !is_write(config, read)));
    let mut warmed = cold.changed.clone();
    let is_moved = |name: &mut String| reads.contains(&&*name) && !is_source(config, name);
    while let Some(read) = experiment.setup.pop_if(is_moved) {
        warmed.insert(read);
    }
    experiment.warming = reads.into_iter().filter(|read| warmed.contains(*read)).cloned().collect();
}

/// Returns the survey of a request with warm caches, if it has any read to warm.
pub(super) fn plan_survey(
    planning: &Planning,
    request: &Request,
    cold: &Survey,
) -> Option<Experiment> {
    let mut survey = planning.new_experiment(vec![request.alone()], Schedule::Warming, Vec::new());
    add_warming(planning, cold, &mut survey);
    let is_read = |read: &&String| cold.changed.contains(*read) || survey.warming.contains(read);
    let reads = planning.observers.iter().filter(is_read).cloned().collect();
    (!survey.warming.is_empty()).then_some(Experiment { reads, ..survey })
}

pub(crate) struct WarmSurvey;

/// Compares a trial with the run without warming, if it has stale reads without any fault.
fn find_always_stale(judge: &mut Judge<'_>, trial: &Trial) -> Result<Option<Nearest>, PlanError> {
    let is_unchanged = |name: &String| {
        let mut reads = trial.state.iter().filter(|(key, _)| key.operation == *name);
        reads
            .all(|(key, read)| trial.warmed.get(key).is_some_and(|old| old.value() == read.value()))
    };
    if !trial.has_cache && !judge.experiment.warming.iter().any(is_unchanged) {
        return Ok(None);
    }
    let experiment = judge.experiment.without_warming();
    let mut cold = Judge::new(judge.plan, judge.config.clone(), &experiment, judge.run);
    let Some(fresh) = cold.learn(&[0], &Variation::Plain)? else { return Ok(None) };
    for variation in [Variation::Later, Variation::Reseeded] {
        if list_unchanged(&cold.masks, trial, &trial.state, &fresh.state).is_empty() {
            return Ok(None);
        }
        cold.learn(&[0], &variation)?;
    }
    let stale = list_unchanged(&cold.masks, trial, &trial.state, &fresh.state);
    judge.masks = cold.masks;
    Ok((!stale.is_empty()).then(|| Nearest { differences: stale, ..Nearest::new(vec![0], fresh) }))
}

impl Standalone for WarmSurvey {
    fn run(&self, script: &mut Script<'_, '_>, trial: &mut Trial) -> Result<(), String> {
        let watch = Watch { lists_files: true, ..Watch::default() };
        script.send_requests(&|caller, calls| caller.send_in_turn(calls, watch.clone()), trial)?;
        script.observe(trial);
        if let Some(Extension::Reads(limit)) = script.experiment.extension {
            script.repeat_reads(limit, trial);
        }
        Ok(())
    }

    fn decide(
        &self,
        judge: &mut Judge<'_>,
        trial: &Trial,
        verdict: &mut Verdict,
    ) -> Result<(), PlanError> {
        let reply = &trial.replies[&0];
        let found = if reply.is_success() { find_always_stale(judge, trial)? } else { None };
        let differences = found.iter().flat_map(|nearest| &nearest.differences);
        let always_stale =
            BTreeSet::from_iter(differences.map(|difference| difference.operation().to_string()));
        let has_fresh_read =
            judge.experiment.warming.iter().any(|read| !always_stale.contains(read));
        let has_cache = trial.has_cache && reply.is_success() && has_fresh_read;
        let survey = Survey {
            class: reply.class,
            has_cache,
            always_stale,
            ..Survey::of_steps(&trial.steps)
        };
        verdict.result.discovery = Some(Discovery::Survey(survey));
        let Some(Nearest { differences: stale, reference: fresh, .. }) = found else {
            return Ok(());
        };

        let delay = recovery::repeat_reads(judge, SHORT_WAIT)?.map_or(Delay::Unknown, |longer| {
            let is_fresh =
                |state: &State| !stale[0].is_among(&compare(&judge.masks, state, &fresh.state));
            longer.find_recovery(&is_fresh).map_or(longer.delay, Delay::Recovered)
        });
        let sentence = format!(
            "A read is stale without any fault. {}, but then {}, where it should have {}. \
             {EXPLANATION} {}",
            capitalize(&describe_replies(trial)),
            stale[0].describe(),
            stale[0].expected,
            delay.describe_wait(SHORT_WAIT)
        );
        verdict.result.failure = Some(RecordedFailure::new(STALE_READ, Vec::new()));
        verdict.comparison.sides = ["this run", "without the earlier read"].map(String::from);
        verdict.fail(STALE_READ, sentence, &stale);
        Ok(())
    }
}

/// Returns the step of `cold` that corresponds to the last of `warm`.
fn find_counterpart<'a>(warm: &[Step], cold: &'a [Step]) -> Option<&'a Step> {
    let (last, earlier) = warm.split_last()?;
    let is_alike = |step: &&Step| step.point.is_some() && step.signature() == last.signature();
    cold.iter().filter(is_alike).nth(earlier.iter().filter(is_alike).count())
}

/// Returns the fault that has the effect of `fault` if the caches are cold, which moves the steps.
fn to_cold_fault(fault: &Fault, judge: &Judge<'_>) -> Result<Option<Fault>, PlanError> {
    if matches!(fault.at, Point::Reply { .. } | Point::Shape { .. }) {
        return Ok(Some(fault.clone()));
    }
    let survey =
        Experiment { reads: Vec::new(), ..judge.experiment.with_schedule(Schedule::Survey) };
    let surveys = judge.run_control(&survey)?.zip(judge.run_control(&survey.without_warming())?);
    let Some((warm, cold)) = surveys else { return Ok(None) };
    let Some(index) = warm.steps.iter().position(|step| step.point.as_ref() == Some(&fault.at))
    else {
        return Ok(None);
    };
    let mut counterpart = find_counterpart(&warm.steps[..=index], &cold.steps);
    if fault.disruption == Disruption::Kill && matches!(fault.at, Point::Call(_)) {
        // Only a warm cache has entries to delete. An earlier kill leaves at most the same data.
        let caller = &warm.steps[index].caller;
        let mut earlier = (0..=index).rev().filter(|other| warm.steps[*other].caller == *caller);
        counterpart =
            earlier.find_map(|other| find_counterpart(&warm.steps[..=other], &cold.steps));
    }
    Ok(counterpart.and_then(|step| Some(Fault { at: step.point.clone()?, ..fault.clone() })))
}

/// Compares a trial with the run without its fault, if it has stale reads. Those come first.
pub(super) fn find_stale(
    fault: &Fault,
    judge: &Judge<'_>,
    trial: &Trial,
) -> Result<Option<Nearest>, PlanError> {
    if trial.warmed.is_empty() || trial.reached.is_none() || trial.replies.len() > 1 {
        return Ok(None);
    }
    let [without, with] = [&[][..], &[0]].map(|order| judge.reference(order, &Variation::Plain));
    let Some((without, with)) = without?.zip(with?) else { return Ok(None) };
    let mut stale = list_unchanged(&judge.masks, trial, &trial.state, &with.state);
    let has_old_rows = trial.tables == without.tables && with.tables != without.tables;
    if stale.is_empty() || has_old_rows {
        return Ok(None);
    }
    let Some(fault) = to_cold_fault(fault, judge)? else { return Ok(None) };
    let experiment = judge.experiment.without_warming().with_schedule(Schedule::Fault(fault));
    let Some(cold) = judge.run_control(&experiment)?.filter(|cold| cold.reached.is_some()) else {
        return Ok(None);
    };
    let also_cold = compare(&judge.masks, &cold.state, &with.state);
    stale.retain(|difference| {
        cold.limited_reads == 0 && also_cold.iter().all(|other| !other.overlaps(&difference.field))
    });
    if stale.is_empty() {
        return Ok(None);
    }
    let mut differences = compare(&judge.masks, &trial.state, &with.state);
    differences.sort_by_key(|difference| !difference.is_among(&stale));
    let remark = Some(EXPLANATION.to_string());
    Ok(Some(Nearest { differences, remark, is_stale: true, ..Nearest::new(vec![0], with) }))
}

/// Decides how long the reads of [`find_stale`] stay stale.
pub(super) fn classify(judge: &Judge<'_>, nearest: &mut Nearest) -> Result<Reason, PlanError> {
    let delay = recovery::wait_for_reads(judge, nearest)?;
    nearest.add_remark(&delay.describe());
    Ok(if let Delay::Recovered(_) = delay { STALE_READ } else { STALE_CACHE })
}
