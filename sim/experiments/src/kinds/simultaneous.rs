//! Sends two requests at the same moment. The result must be that of one of their orders.

use super::{Kind, Name, Order, Schedule};
use crate::experiment::Request;
use crate::judge::{Judge, Nearest};
use crate::planning::{Entry, Planning, Stage, Surveyed};
use crate::script::{Performance, ScriptCaller};
use crate::survey::Survey;
use crate::{Call, Experiment, Reason, Trial, Watch, pairing};
use serde::{Deserialize, Serialize};
use squall_engine::subject::PlanError;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Simultaneous;

impl Kind for Simultaneous {
    fn name() -> Name {
        Name { key: "pairs", noun: "pair" }
    }

    /// A write is paired with itself before its survey, so it gets every read.
    fn list_for_operation(planning: &Planning<'_>, write: &str) -> Vec<Entry> {
        let request = Request { operation: write.into(), succeeds: true, ..Request::default() };
        let pairs = pairing::list_pairs(planning, [&request; 2], &planning.list_all_reads());
        pairs.into_iter().map(|pair| Entry::new(Stage::Twins, 0, pair).screened_as(None)).collect()
    }

    fn list_for_pair(planning: &Planning<'_>, pair: [&Surveyed; 2]) -> Vec<Entry> {
        let [one, other] = pair.map(|surveyed| &surveyed.request);
        let Some(stage) = pairing::relate(planning, pair) else { return Vec::new() };
        if one == other && one.is_plain() {
            return Vec::new();
        }
        let reads = planning.list_reads(&pair);
        let pairs = pairing::list_pairs(planning, [one, other], &reads);
        pairs.into_iter().map(|pair| Entry::new(stage, 0, pair).screened_as(None)).collect()
    }

    fn request_count(&self) -> u32 {
        2
    }

    fn perform(&self, caller: &mut ScriptCaller<'_>, calls: &[Call]) -> Performance {
        caller.system.watch(Watch::default());
        for call in calls {
            caller.system.send(call);
        }
        let replies = calls.iter().map(|call| caller.finish(call.client)).collect();
        Performance { replies, reached: None, steps: caller.system.take_steps() }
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

    fn describe(&self, _: &Experiment, _: &Trial) -> Option<String> {
        Some("Both were sent at once.".to_string())
    }

    fn list_variants(&self, experiment: &Experiment, surveys: &[Survey]) -> Vec<Experiment> {
        let holds = super::hold::list([&surveys[0], &surveys[1]], false);
        let pair = experiment.with_schedule(Schedule::Simultaneous(Simultaneous));
        let held = Vec::from_iter(holds.iter().map(|hold| hold.rescheduling.apply(&pair)));
        [vec![pair], held].concat()
    }
}
