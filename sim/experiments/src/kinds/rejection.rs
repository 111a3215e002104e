//! Sends an invalid request, and then a valid one. The first must have no effect.

use super::{Kind, Name, Order, Schedule};
use crate::experiment::Request;
use crate::judge::{Judge, Nearest};
use crate::planning::{Entry, Planning, Stage, Surveyed};
use crate::script::{Performance, ScriptCaller};
use crate::{Call, Class, Experiment, Reason, Trial, Watch};
use serde::{Deserialize, Serialize};
use squall_engine::scenario::Waiver;
use squall_engine::subject::PlanError;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Rejection;

impl Kind for Rejection {
    fn name() -> Name {
        Name { key: "rejections", noun: "rejection" }
    }

    fn list_for_request(planning: &Planning<'_>, invalid: &Surveyed) -> Vec<Entry> {
        if invalid.survey.class != Class::Rejected {
            return Vec::new();
        }
        let operation = &invalid.request.operation;
        let surveys = planning.surveys_of(operation).filter(|own| !own.survey.changed.is_empty());
        let Some(valid) = surveys.min_by_key(|valid| &valid.position) else {
            return Vec::new();
        };
        let requests =
            vec![invalid.request.clone(), Request { client: 1, ..valid.request.clone() }];
        let (schedule, reads) = (Schedule::Rejection(Rejection), planning.list_reads(&[valid]));
        vec![Entry::new(Stage::FirstFaults, 0, planning.new_experiment(requests, schedule, reads))]
    }

    fn request_count(&self) -> u32 {
        2
    }

    fn perform(&self, caller: &mut ScriptCaller<'_>, calls: &[Call]) -> Performance {
        caller.send_in_turn(calls, Watch::default())
    }

    fn find_vacuity(&self, trial: &Trial) -> Option<&'static str> {
        (trial.replies[&0].class != Class::Rejected).then_some("the first request was not rejected")
    }

    fn allowed_orders(&self, clients: Order, _: &Trial) -> Vec<Order> {
        vec![vec![clients[1]]]
    }

    fn allows_errors(&self) -> bool {
        false
    }

    fn classify(&self, _: &Judge<'_>, _: &Trial, _: &mut Nearest) -> Result<Reason, PlanError> {
        Ok(Reason::Warning(Waiver::RejectedEffect))
    }

    fn describe(&self, _: &Experiment, _: &Trial) -> Option<String> {
        None
    }
}
