//! Stalls one request at a lock in a Go server's own code, while another runs. That opens the races
//! in its memory. The result must be that of one of the orders.

use super::hold::{describe_place, hold_first};
use super::{Kind, Name, Order, Schedule};
use crate::differences::Difference;
use crate::experiment::Request;
use crate::judge::{Judge, Nearest};
use crate::operations::is_write;
use crate::planning::{Entry, Planning, Stage, Surveyed};
use crate::recorded_failure::RecordedFailure;
use crate::script::{Performance, ScriptCaller};
use crate::survey::Survey;
use crate::verdict::{describe_replies, letter};
use crate::{Call, Experiment, Point, Reason, Trial, Verdict, Watch, pairing};
use serde::{Deserialize, Serialize};
use squall_engine::plan::Plan;
use squall_engine::scenario::Waiver;
use squall_engine::subject::PlanError;

/// At how many of its last locks a request is stalled.
const LOCKS_MAX: usize = 12;
/// How many of those come before the other pairs' first ones.
const EARLY_LOCKS: usize = 4;
/// A stalled goroutine keeps its processor, so the others need more of them.
const CPUS: u32 = 4;

/// The lock at which the experiment's first request stalls. It counts like a file operation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Stall(Point);

/// Gives a server several CPUs, unless the scenario sets their number.
pub(crate) fn add_cpus(kind: &str, plan: &mut Plan) {
    let limits = &mut plan.config["programs"][kind]["limits"];
    if limits["cpus"].is_null() && limits["stall_sync"].is_null() {
        limits["cpus"] = CPUS.into();
    }
}

fn to_survey(planning: &Planning<'_>, request: &Request) -> Entry {
    let request = Request { client: 0, values: 0, ..request.clone() };
    Entry::new(Stage::Locks, 0, planning.new_experiment(vec![request], Schedule::Locks, Vec::new()))
}

/// Adds the locks that a request has passed in its server to its verdict, the last one first.
pub(crate) fn evaluate_survey(trial: &Trial, verdict: &mut Verdict) {
    let server = trial.steps.first().map(|arrival| &arrival.node);
    let locks =
        trial.steps.iter().filter(|step| step.syscall.is_some() && Some(&step.node) == server);
    let points = locks.filter_map(|step| step.point.clone()).rev().take(LOCKS_MAX).collect();
    verdict.result.survey = Some(Survey { points, ..Survey::default() });
}

/// Lists the stalls of a pair, given the locks of its first request.
pub(crate) fn list_for_locks(pair: &Experiment, survey: &Survey) -> Vec<Entry> {
    let to_entry = |(rank, point): (usize, &Point)| {
        let stage = if rank < EARLY_LOCKS { Stage::Stalls } else { Stage::MoreStalls };
        Entry::new(stage, rank, pair.with_schedule(Schedule::Stall(Stall(point.clone()))))
    };
    survey.points.iter().enumerate().map(to_entry).collect()
}

impl Kind for Stall {
    fn name() -> Name {
        Name { key: "stalls", noun: "stall" }
    }

    fn list_for_request(planning: &Planning<'_>, surveyed: &Surveyed) -> Vec<Entry> {
        let is_wanted = surveyed.survey.has_go_server && surveyed.request.is_plain();
        Vec::from_iter(is_wanted.then(|| to_survey(planning, &surveyed.request)))
    }

    fn list_for_pair(planning: &Planning<'_>, pair: [&Surveyed; 2]) -> Vec<Entry> {
        let [one, other] = pair.map(|surveyed| &surveyed.request);
        let [server, other_server] =
            [one, other].map(|own| planning.config.server_kind(&own.operation));
        let is_related = match pairing::relate(planning, pair) {
            // A read can fill a cache in memory, and needs no call for that.
            Some(stage) => {
                stage <= Stage::SameRead || !is_write(&planning.config, &other.operation)
            }
            None => false,
        };
        let mut entries = Vec::new();
        if !(is_related
            && one.is_plain()
            && other.is_plain()
            && server == other_server
            && pair[0].survey.has_go_server)
        {
            return entries;
        }
        let experiments = pairing::list_pairs(planning, [one, other], &planning.list_reads(&pair));
        for mut experiment in experiments.into_iter().filter(|own| own.requests[1].replica == 0) {
            for _ in 0..if one == other { 1 } else { 2 } {
                let survey = to_survey(planning, &experiment.requests[0]).identity();
                entries.push(Entry::new(Stage::Stalls, 0, experiment.clone()).awaiting(survey));
                experiment.requests.reverse();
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
        hold_first(
            caller,
            calls,
            Watch { point: Some(self.0.clone()), has_locks: true, ..Watch::default() },
        )
    }

    fn allowed_orders(&self, _: Order, trial: &Trial) -> Vec<Order> {
        trial.keep_possible(pairing::list_orders())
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

    fn review(
        &self,
        judge: &Judge<'_>,
        trial: &Trial,
        nearest: &Nearest,
        verdict: &mut Verdict,
    ) -> Result<(), PlanError> {
        if verdict.failure.is_some() {
            return Ok(());
        }
        if let Some(client) = pairing::list_new_errors(judge, trial, &nearest.reference)?.first() {
            let request = judge.experiment.requests.iter().find(|own| own.client == *client);
            let operation = &request.expect("each reply has a request").operation;
            let (replies, place) =
                (describe_replies(trial), self.describe(&judge.experiment, trial));
            let sentence = format!(
                "{replies}. No sequential run has this error. {}",
                place.unwrap_or_default()
            );
            let actual = trial.replies[client].describe_status();
            let reason = Reason::Warning(Waiver::ConcurrentError);
            RecordedFailure::new(reason, Vec::new()).store_in(verdict);
            verdict.comparison.sides = ["this run".to_string(), "in sequence".to_string()];
            verdict.comparison.operations.clone_from(operation);
            verdict.fail(
                reason,
                sentence,
                &[Difference::new(operation, actual, "no error".into())],
            );
        }
        Ok(())
    }

    fn describe(&self, experiment: &Experiment, trial: &Trial) -> Option<String> {
        Some(format!(
            "{} stalled {}.",
            letter(experiment.requests[0].client),
            describe_place(trial)?
        ))
    }

    fn survey_schedule(&self, _: &Experiment) -> Schedule {
        Schedule::Locks
    }

    fn list_variants(&self, experiment: &Experiment, surveys: &[Survey]) -> Vec<Experiment> {
        let mut pair = experiment.clone();
        let mut variants = vec![pair.with_schedule(Schedule::Simultaneous(super::Simultaneous))];
        for survey in surveys {
            variants.extend(list_for_locks(&pair, survey).iter().map(Entry::experiment));
            pair.requests.reverse();
        }
        variants
    }
}
