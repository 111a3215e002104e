//! The references of an experiment: runs that send its requests one at a time.

use crate::caller::PAUSE;
use crate::kinds::Schedule;
use crate::script::{HOLD, Performance, ScriptCaller};
use crate::{Action, Call, Experiment, Point, Trial, Watch, background};
use serde::{Deserialize, Serialize};
use squall_engine::plan::Plan;
use squall_engine::subject::PlanError;
use squall_engine::units::Span;
use std::sync::Arc;

/// Added to the seed of a reseeded reference. It exceeds the number of seeds that share a boot.
const SEED_STEP: u64 = 1_024;
/// Added to the clocks of a reseeded reference: a day, an hour, a minute and a second, in ns.
const CLOCK_STEP: i64 = 90_061_000_000_000;

/// The time in which a server handles a call.
const DELIVERY: Span = Span::millis(100);

/// Runs a plan as a control. The result is `None` if the run has ended before its script did. The
/// judge asks for the same plans again and again, so a runner should cache its results.
pub type Runner<'a> = &'a dyn Fn(&Plan) -> Result<Option<Arc<Trial>>, PlanError>;

/// How a reference differs from the others of its order.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Variation {
    Plain,
    /// A pause precedes the requests, which changes timestamps.
    Later,
    /// The experiment is repeated with new data, which changes sequential ids.
    Twice,
    /// This node is killed before the setup, which changes terms and instance ids.
    Restarted(String),
    /// A pause separates the requests, in which workers can finish.
    Paused,
    /// The boot has another seed and date, which changes random values.
    Reseeded,
    /// The run ends by repeating a write, as experiments do.
    RepeatedWrite,
    /// Every replica is read.
    Replicas,
    /// The run only records the calls that the programs make without requests.
    Idle,
    /// The reads do not wait for the request's background work. They follow the reply, or run while
    /// that work is held at a point: before its call, or if the flag is set, after it.
    Unfinished(Option<(Point, bool)>),
}

impl Variation {
    /// Returns the plan of the reference that sends the requests of the clients in `order`.
    pub(crate) fn to_plan(&self, experiment: &Experiment, order: &[u32], base: &Plan) -> Plan {
        let find = |client: &u32| experiment.requests.iter().find(|own| own.client == *client);
        let requests = order.iter().filter_map(find).cloned().collect();
        let schedule = Schedule::Reference(self.clone());
        let mut plan =
            Experiment { requests, schedule, failure: None, ..experiment.clone() }.to_plan(base);
        if *self == Variation::Reseeded {
            plan.seed = plan.seed.wrapping_add(SEED_STEP);
            plan.clocks.offset.low += CLOCK_STEP;
            plan.clocks.offset.high += CLOCK_STEP;
        }
        plan
    }

    pub(crate) fn perform(&self, caller: &mut ScriptCaller<'_>, calls: &[Call]) -> Performance {
        match (self, calls) {
            (Variation::Later, _) => caller.wait(PAUSE),
            (Variation::Idle, _) => {
                caller.system.watch(Watch { follows: true, ..Watch::default() });
                caller.wait(background::IDLE);
            }
            (Variation::Unfinished(Some((point, is_delivered))), [call]) => {
                let (point, holds_response) = (Some(point.clone()), *is_delivered);
                let watch = Watch {
                    point,
                    holds: !holds_response,
                    holds_response,
                    follows: true,
                    ..Watch::default()
                };
                caller.send_until(call, watch);
                if caller.system.is_busy(call.client) {
                    caller.system.apply(Action::Release);
                }
                caller.wait(DELIVERY);
                let replies = vec![caller.finish(call.client)];
                return Performance { replies, reached: None, steps: Vec::new() };
            }
            _ => {}
        }
        let mut replies = Vec::new();
        for call in calls {
            if *self == Variation::Paused && !replies.is_empty() {
                caller.wait(HOLD);
            }
            replies.push(caller.send(call));
        }
        Performance { replies, reached: None, steps: caller.system.take_steps() }
    }
}

/// Returns the trial of a plan, unless the run or its setup has failed.
pub(crate) fn run_control(plan: &Plan, run: Runner<'_>) -> Result<Option<Arc<Trial>>, PlanError> {
    Ok(run(plan)?.filter(|trial| trial.setup_error.is_none()))
}
