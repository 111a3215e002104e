//! Follows a request into the calls that workers make after its reply. Those are the calls whose
//! shape an idle run lacks: workers also poll, with new arguments each time.

use crate::conflicts::name_by_shape;
use crate::differences::Difference;
use crate::judge::Judge;
use crate::kinds::Schedule;
use crate::operations::is_read;
use crate::planning::{Entry, Planning, Stage, Surveyed};
use crate::recorded_failure::RecordedFailure;
use crate::references::Variation;
use crate::survey::{POINTS_MAX, Survey};
use crate::traffic::Status;
use crate::{Class, Experiment, Point, Reason, Step, Trial, Verdict};
use serde::{Deserialize, Serialize};
use squall_config::programs::Config;
use squall_engine::scenario::Waiver;
use squall_engine::subject::PlanError;
use squall_engine::units::Span;
use std::collections::{BTreeMap, BTreeSet};

/// How long the steps of a request continue after its reply, unless `compare.wait` is longer.
const FOLLOW_MIN: Span = Span::secs(10);
/// How long the idle run lasts. Workers often have a sweep once a minute.
pub(crate) const IDLE: Span = Span::secs(120);
/// How many calls after the reply get faults.
const CALLS_MAX: usize = 30;

pub(crate) fn follow_time(config: &Config) -> Span {
    config.compare.wait.map_or(FOLLOW_MIN, |wait| wait.max(FOLLOW_MIN))
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Transport {
    /// HTTP/1, in which squall can respond for the server.
    Http,
    Grpc,
    Other,
}

/// A call that a request has caused.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct DownstreamCall {
    pub(crate) point: Point,
    /// The node that makes the call.
    pub(crate) caller: String,
    pub(crate) transport: Transport,
    /// Whether the call follows the reply.
    pub(crate) is_background: bool,
}

/// Returns the survey that follows a write, if the write has succeeded alone.
pub(crate) fn list_survey(planning: &Planning<'_>, surveyed: &Surveyed) -> Option<Entry> {
    let Surveyed { request, survey, .. } = surveyed;
    if survey.class != Class::Succeeded
        || is_read(&planning.config, &request.operation)
        || request.body.is_some()
        || request.swaps
        || planning.roster.node_count() == 1
    {
        return None;
    }
    let single = planning.new_experiment(vec![request.clone()], Schedule::Background, Vec::new());
    let rank = usize::from(!request.is_plain());
    Some(Entry::new(Stage::Background, rank, Experiment { settles: true, ..single }))
}

/// Returns the shapes of the calls that the programs make without any request.
fn list_idle_shapes(judge: &Judge<'_>) -> Result<Option<BTreeSet<String>>, PlanError> {
    let schedule = Schedule::Reference(Variation::Idle);
    let idle = Experiment::new(Vec::new(), Vec::new(), schedule, Vec::new());
    Ok(judge.run_control(&idle)?.map(|trial| trial.calls.keys().cloned().collect()))
}

/// Counts the calls of each shape.
#[derive(Clone, Debug, Default)]
pub(crate) struct CallCount {
    pub(crate) server: String,
    /// How many were HTTP calls that can have an effect, and got no error.
    pub(crate) accepted: usize,
}

pub(crate) fn count_calls(steps: &[Step], counts: &mut BTreeMap<String, CallCount>) {
    for step in steps {
        let Some(call) = &step.call else { continue };
        let count = counts.entry(call.shape()).or_default();
        count.server.clone_from(&step.node);
        count.accepted += usize::from(
            call.is_http()
                && !["GET", "HEAD", "OPTIONS"].contains(&call.verb.as_str())
                && step.response.as_ref().is_none_or(|own| own.status == Status::Succeeded),
        );
    }
}

/// Removes the steps after the last reply that also occur without a request.
pub(crate) fn remove_polls(judge: &Judge<'_>, steps: &mut Vec<Step>) -> Result<(), PlanError> {
    if steps.iter().any(|step| step.is_background) {
        let idle = list_idle_shapes(judge)?;
        steps.retain(|step| {
            let is_new = |shape| idle.as_ref().is_some_and(|idle| !idle.contains(&shape));
            let call = step.call.as_ref().filter(|call| !call.is_upkeep());
            !step.is_background || step.is_reached || call.is_some_and(|call| is_new(call.shape()))
        });
    }
    Ok(())
}

/// Adds the calls of a request and of its background work to its verdict.
pub(crate) fn evaluate(trial: &Trial, verdict: &mut Verdict) {
    let mut calls = Vec::new();
    for (step, by_shape) in name_by_shape(&trial.steps) {
        let transport = match step.call.as_ref().map(|call| &*call.protocol) {
            Some("http1") => Transport::Http,
            Some("grpc") => Transport::Grpc,
            _ => Transport::Other,
        };
        if step.call.as_ref().is_none_or(|call| !call.is_upkeep()) {
            let point = by_shape.or(step.point.clone()).expect("the step has a point");
            let (caller, is_background) = (step.caller.clone(), step.is_background);
            calls.push(DownstreamCall { point, caller, transport, is_background });
        }
    }
    let (mut later, own): (Vec<_>, Vec<_>) = calls.into_iter().partition(|call| call.is_background);
    later.truncate(CALLS_MAX);
    if !later.is_empty() {
        let note =
            format!("`{}` has background steps, which get faults", verdict.comparison.operations);
        verdict.comparison.notes.push(note);
    }
    let calls = [&own[own.len().saturating_sub(POINTS_MAX)..], &later].concat();
    let class = trial.replies[&0].class;
    verdict.result.survey = Some(Survey { class, calls, ..Survey::default() });
}

/// Warns if another service has accepted fewer calls on a route than in the reference. `context`
/// completes the sentence.
pub(crate) fn compare_calls(
    judge: &Judge<'_>,
    trial: &Trial,
    reference: &Trial,
    context: &dyn Fn(String) -> String,
    verdict: &mut Verdict,
) -> Result<(), PlanError> {
    for (route, CallCount { server, accepted: expected }) in &reference.calls {
        let actual = trial.calls.get(route).map_or(0, |count| count.accepted);
        if actual == *expected || list_idle_shapes(judge)?.is_none_or(|idle| idle.contains(route)) {
            continue;
        }
        if actual > *expected {
            verdict
                .comparison
                .notes
                .push(format!("{server} can get `{route}` again after a fault"));
            continue;
        }
        let sentence = context(format!(
            "{server} has accepted `{route}` {actual} times, against {expected} without the fault"
        ));
        let reason = Reason::Warning(Waiver::MissingCalls);
        RecordedFailure::new(reason, Vec::new()).store_in(verdict);
        verdict.comparison.sides = ["this run".to_string(), "without the fault".to_string()];
        let difference = Difference::new(route, actual.to_string(), expected.to_string());
        verdict.fail(reason, sentence, &[difference]);
        break;
    }
    Ok(())
}
