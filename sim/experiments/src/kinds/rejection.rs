//! Sends an invalid request, and then a valid one. The first must have no effect.

use super::Kind;
use super::planning::Planning;
use super::work::{Entry, Pass, Priority, Work};
use crate::compare::judge::{Allowed, Errors, Judge, Nearest};
use crate::data::{Call, Class, Experiment, Order, Reason, Request, Schedule, Trial};
use crate::run::script::ScriptCaller;
use crate::run::system::Watch;
use crate::run::watching::Performance;
use squall_engine::scenario::Waiver;
use squall_engine::subject::PlanError;

const PRIORITY: Priority = Pass::Second.faults(1);

pub(super) struct Rejection;

pub(super) fn plan(planning: &Planning) -> Vec<Work> {
    let plan_operation = |name: &String| {
        let requests = planning.list_requests(name);
        Work::after(planning.list_surveys(PRIORITY, &requests), move |planning| {
            plan_surveyed(planning, &requests)
        })
    };
    planning.writes.iter().map(plan_operation).collect()
}

fn plan_surveyed(planning: &Planning, requests: &[Request]) -> Vec<Work> {
    let all = Vec::from_iter(requests.iter().filter_map(|request| planning.surveyed(request)));
    let Some(valid) = all.iter().find(|surveyed| !surveyed.survey.changed.is_empty()) else {
        return Vec::new();
    };
    let mut work = Vec::new();
    for invalid in all.iter().filter(|surveyed| surveyed.survey.class == Class::Rejected) {
        let requests =
            vec![invalid.request.clone(), Request { client: 1, ..valid.request.clone() }];
        let experiment =
            planning.new_comparison(requests, Schedule::Rejection, planning.list_reads(&[valid]));
        work.push(Work::Run(Entry::new(Pass::Second.faults(0), experiment)));
    }
    work
}

impl Kind for Rejection {
    fn perform(&self, caller: &mut ScriptCaller<'_>, calls: &[Call]) -> Performance {
        caller.send_in_turn(calls, Watch::default())
    }

    fn find_vacuity(&self, trial: &Trial) -> Option<&'static str> {
        (trial.replies[&0].class != Class::Rejected).then_some("the first request was not rejected")
    }

    fn allowed(&self, clients: Order, trial: &Trial) -> Allowed {
        Allowed { errors: Errors::None, ..Allowed::new(vec![vec![clients[1]]], trial) }
    }

    fn classify(&self, _: &Judge<'_>, _: &Trial, _: &mut Nearest) -> Result<Reason, PlanError> {
        Ok(Reason::Warning(Waiver::RejectedEffect))
    }

    fn describe(&self, _: &Experiment, _: &Trial) -> Option<String> {
        None
    }
}
