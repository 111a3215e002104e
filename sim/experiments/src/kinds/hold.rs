//! Holds one request at a point while another runs. The result must be that of one of their orders.

use super::{Kind, Name, Order, Schedule, Simultaneous};
use crate::conflicts::{Promise, RankedHold};
use crate::differences::shorten;
use crate::judge::{Judge, Nearest};
use crate::planning::{Entry, Planning, Rescheduling, Stage, Surveyed};
use crate::script::{HOLD, Performance, ScriptCaller};
use crate::survey::Survey;
use crate::verdict::letter;
use crate::{Action, Call, Experiment, Point, Reason, Step, Trial, Watch, pairing};
use serde::{Deserialize, Serialize};
use squall_engine::subject::PlanError;
use std::sync::Arc;

/// How many tries a related pair gets before every pair has had one. The first is simultaneous.
const EARLY_TRIES: usize = 5;

/// The point at which the experiment's first request is held.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Hold(pub(crate) Point);

/// A hold of one of a pair's requests.
pub(super) struct PairHold {
    pub(super) rescheduling: Rescheduling,
    promise: Promise,
    /// The key of the held step.
    step: u64,
}

/// Returns the holds of a pair, the most promising first. Equally promising ones alternate between
/// the requests. Of twins, only the first is held.
pub(super) fn list(surveys: [&Survey; 2], are_twins: bool) -> Vec<PairHold> {
    let mut ranked = Vec::new();
    for first in 0..if are_twins { 1 } else { 2 } {
        let holds = surveys[first].rank_holds(surveys[1 - first]);
        for equals in holds.chunk_by(|one, other| one.promise == other.promise) {
            for (rank, RankedHold { access, promise }) in equals.iter().enumerate() {
                let rescheduling =
                    Rescheduling { first, schedule: Schedule::Hold(Hold(access.point.clone())) };
                ranked.push((rank, PairHold { rescheduling, promise: *promise, step: access.key }));
            }
        }
    }
    ranked.sort_by_key(|(rank, hold)| (hold.promise, *rank));
    ranked.into_iter().map(|(_, hold)| hold).collect()
}

/// Returns the stage of the hold at `rank`, given the stage of its pair's first try.
fn choose_stage(first_stage: Stage, promise: Promise, rank: usize) -> Stage {
    let is_early = rank < EARLY_TRIES;
    match (promise, first_stage) {
        (Promise::Redundant, _) => Stage::RedundantHolds,
        (Promise::StaleRead, Stage::Unrelated) if is_early => Stage::Conflicting,
        (_, Stage::Unrelated) => Stage::UnrelatedHolds,
        (Promise::Unlikely, _) => Stage::UnlikelyHolds,
        _ if is_early => first_stage,
        _ => first_stage.max(Stage::MoreHolds),
    }
}

/// Holds the first call at the watched point, while the second one runs.
pub(super) fn hold_first(
    caller: &mut ScriptCaller<'_>,
    calls: &[Call],
    watch: Watch,
) -> Performance {
    let (held, other) = (&calls[0], &calls[1]);
    let reached = caller.send_until(held, Watch { holds: true, ..watch });
    caller.system.send(other);
    caller.wait_while(HOLD, &|system| system.is_busy(other.client));
    caller.system.apply(Action::Release);
    let replies = calls.iter().map(|call| caller.finish(call.client)).collect();
    Performance { replies, reached, steps: caller.system.take_steps() }
}

/// Names the steps around the point that a trial has reached.
pub(super) fn describe_place(trial: &Trial) -> Option<String> {
    let is_named = |step: &&Step| {
        step.is_reached
            || step.file.is_some()
            || step.point.is_some() && !step.call.as_ref().is_some_and(|call| call.is_upkeep())
    };
    let points = Vec::from_iter(trial.steps.iter().filter(is_named));
    let quote = |index: usize| format!("`{}`", shorten(&points[index].text));
    Some(match points.iter().position(|step| step.is_reached)? {
        0 => format!("before {}", quote(0)),
        index => format!("between {} and {}", quote(index - 1), quote(index)),
    })
}

impl Kind for Hold {
    fn name() -> Name {
        Name { key: "holds", noun: "hold" }
    }

    fn list_for_pair(planning: &Planning<'_>, pair @ [one, other]: [&Surveyed; 2]) -> Vec<Entry> {
        let Some(first_stage) = pairing::relate(planning, pair) else { return Vec::new() };
        let requests = [&one.request, &other.request];
        let holds = list([&one.survey, &other.survey], one.request == other.request);
        let reads = planning.list_reads(&pair);
        let mut entries = Vec::new();
        for pair in pairing::list_pairs(planning, requests, &reads).into_iter().map(Arc::new) {
            for (rank, hold) in (1..).zip(&holds) {
                let stage = choose_stage(first_stage, hold.promise, rank);
                let entry = Entry::rescheduled(stage, rank, &pair, hold.rescheduling.clone());
                entries.push(entry.screened_as(Some(hold.step)));
            }
        }
        entries
    }

    fn request_count(&self) -> u32 {
        2
    }

    fn point(&self) -> Option<&Point> {
        Some(&self.0)
    }

    fn perform(&self, caller: &mut ScriptCaller<'_>, calls: &[Call]) -> Performance {
        hold_first(caller, calls, Watch { point: Some(self.0.clone()), ..Watch::default() })
    }

    fn allowed_orders(&self, clients: Order, trial: &Trial) -> Vec<Order> {
        if trial.reached.is_some() {
            return trial.keep_possible(pairing::list_orders());
        }
        // The first request had ended before the second began.
        trial.keep_possible(vec![clients, vec![0], vec![1], Vec::new()])
    }

    fn list_excused(
        &self,
        judge: &Judge<'_>,
        trial: &Trial,
        nearest: &Trial,
    ) -> Result<Vec<String>, PlanError> {
        pairing::list_excused(judge, trial, nearest)
    }

    fn classify(&self, _: &Judge<'_>, _: &Trial, _: &mut Nearest) -> Result<Reason, PlanError> {
        Ok(pairing::NO_SERIAL_ORDER)
    }

    fn describe(&self, experiment: &Experiment, trial: &Trial) -> Option<String> {
        Some(format!(
            "{} was held {}.",
            letter(experiment.requests[0].client),
            describe_place(trial)?
        ))
    }

    fn list_variants(&self, experiment: &Experiment, surveys: &[Survey]) -> Vec<Experiment> {
        Simultaneous.list_variants(experiment, surveys)
    }
}
