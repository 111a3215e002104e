//! Stalls one request at a lock in a Go server's own code, while another runs. That opens the races
//! in its memory. The result must be that of one of the orders.

use super::hold::{describe_place, hold_first};
use super::pairing::{are_related, combine, list_pairs};
use super::rules;
use crate::compare::differences::Difference;
use crate::compare::judge::{Allowed, Judge, Nearest};
use crate::data::{
    Call, Discovery, Experiment, Order, Reason, Schedule, Stall, Survey, Trial, Verdict,
};
use crate::explain::wording::{describe_replies, letter};
use crate::kinds::planning::{Planning, Surveyed};
use crate::kinds::work::{Entry, Pass, Work};
use crate::kinds::{Kind, Standalone};
use crate::run::script::{Script, ScriptCaller};
use crate::run::system::Watch;
use crate::run::watching::Performance;
use squall_engine::plan::Plan;
use squall_engine::scenario::Waiver;
use squall_engine::subject::PlanError;
use std::sync::Arc;

/// At how many of its last locks a request is stalled.
const LOCKS_MAX: usize = 12;
/// A stalled goroutine keeps its processor, so the others need more of them.
const CPUS: u32 = 4;

/// Gives a server several CPUs, unless the scenario sets their number.
pub(crate) fn add_cpus(kind: &str, plan: &mut Plan) {
    let limits = &mut plan.config["programs"][kind]["limits"];
    if limits["cpus"].is_null() && limits["stall_sync"].is_null() {
        limits["cpus"] = CPUS.into();
    }
}

/// Finds the locks that a request passes in its server, the last one first.
pub(crate) struct LockSurvey;

impl Standalone for LockSurvey {
    fn run(&self, script: &mut Script<'_, '_>, trial: &mut Trial) -> Result<(), String> {
        let watch = Watch { lists_files: true, has_locks: true, ..Watch::default() };
        script.send_requests(&|caller, calls| caller.send_in_turn(calls, watch.clone()), trial)
    }

    fn decide(
        &self,
        _: &mut Judge<'_>,
        trial: &Trial,
        verdict: &mut Verdict,
    ) -> Result<(), PlanError> {
        let server = trial.steps.first().map(|arrival| &arrival.node);
        let locks =
            trial.steps.iter().filter(|step| step.syscall.is_some() && Some(&step.node) == server);
        let holds = locks.filter_map(|step| step.point.clone()).rev().take(LOCKS_MAX).collect();
        verdict.result.discovery = Some(Discovery::Survey(Survey { holds, ..Survey::default() }));
        Ok(())
    }
}

fn list_stalls(locks: &Survey) -> impl Iterator<Item = Schedule> {
    locks.holds.iter().map(|point| Schedule::Stall(Stall(point.clone())))
}

pub(crate) fn plan(planning: &Planning) -> Vec<Work> {
    let typical = planning.list_typical();
    vec![Work::after(planning.list_surveys(super::STALLS, &typical), move |planning| {
        let all = Vec::from_iter(typical.iter().filter_map(|request| planning.surveyed(request)));
        combine(&all).flat_map(|pair| plan_pair(planning, pair)).collect()
    })]
}

fn plan_pair(planning: &Planning, pair: [&Surveyed<'_>; 2]) -> Vec<Work> {
    let ([one, other], mut work) = (pair.map(|surveyed| &surveyed.request), Vec::new());
    let [server, other_server] =
        [one, other].map(|request| planning.config.server_kind(&request.operation));
    if !pair[0].survey.has_go_server
        || server != other_server
        || !are_related(&planning.config, pair)
    {
        return work;
    }
    for requests in
        list_pairs(planning, [one, other]).into_iter().filter(|pair| pair[1].replica == 0)
    {
        let mut experiment =
            planning.new_comparison(requests, Schedule::Simultaneous, planning.list_reads(&pair));
        for _ in 0..if one == other { 1 } else { 2 } {
            work.push(plan_first_request(planning, Arc::new(experiment.clone())));
            experiment.requests.reverse();
        }
    }
    work
}

/// Plans the survey and the stalls of a pair's first request.
fn plan_first_request(planning: &Planning, pair: Arc<Experiment>) -> Work {
    let survey =
        planning.new_experiment(vec![pair.requests[0].alone()], Schedule::Locks, Vec::new());
    Work::after(vec![Entry::new(super::STALLS, survey)], move |planning| {
        let locks = planning.find_survey(&pair.requests[0], &Schedule::Locks);
        let stalls = (super::STALLS.rank..).zip(locks.into_iter().flat_map(list_stalls));
        stalls
            .map(|(rank, stall)| {
                Work::Run(Entry::with_schedule(Pass::Second.races(rank), stall, &pair))
            })
            .collect()
    })
}

impl Kind for Stall {
    fn perform(&self, caller: &mut ScriptCaller<'_>, calls: &[Call]) -> Performance {
        hold_first(
            caller,
            calls,
            Watch { point: Some(self.0.clone()), has_locks: true, ..Watch::default() },
        )
    }

    fn allowed(&self, _: Order, trial: &Trial) -> Allowed {
        Allowed::either_order(trial)
    }

    fn list_excused(
        &self,
        judge: &Judge<'_>,
        trial: &Trial,
        nearest: &Trial,
    ) -> Result<Vec<String>, PlanError> {
        rules::list_excused(judge, trial, nearest)
    }

    fn classify(&self, _: &Judge<'_>, _: &Trial, _: &mut Nearest) -> Result<Reason, PlanError> {
        Ok(rules::NO_SERIAL_ORDER)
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
        if let Some(client) = rules::list_new_errors(judge, trial, &nearest.reference)?.first() {
            let request =
                judge.experiment.requests.iter().find(|request| request.client == *client);
            let operation = &request.expect("each reply has a request").operation;
            let (replies, place) =
                (describe_replies(trial), self.describe(&judge.experiment, trial));
            let sentence = format!(
                "{replies}. No sequential run has this error. {}",
                place.unwrap_or_default()
            );
            let actual = trial.replies[client].describe_status();
            let reason = Reason::Warning(Waiver::ConcurrentError);
            verdict.comparison.operations.clone_from(operation);
            let difference = Difference::new(operation, actual, "no error".into());
            verdict.fail_without_field(reason, sentence, difference, "in sequence");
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
        let mut variants = vec![pair.with_schedule(Schedule::Simultaneous)];
        for survey in surveys {
            variants.extend(list_stalls(survey).map(|stall| pair.with_schedule(stall)));
            pair.requests.reverse();
        }
        variants
    }
}
