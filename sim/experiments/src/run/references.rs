//! The references of an experiment: runs that send its requests one at a time.

use super::caller::PAUSE;
use super::script::{HOLD, Script, ScriptCaller};
use super::system::{Action, Watch};
use super::watching::{Performance, count_calls};
use crate::data::{
    Call, Delays, Experiment, Hold, Point, Request, RequestHold, Schedule, Stall, State, Trial,
    Variation, is_write,
};
use squall_engine::plan::Plan;
use squall_engine::subject::PlanError;
use squall_engine::units::Span;
use std::sync::Arc;

/// Added to the seed of a reseeded reference. It exceeds the number of seeds that share a boot.
const SEED_STEP: u64 = 1_024;
/// Added to the clocks of a reseeded reference: a day, an hour, a minute and a second, in ns.
const CLOCK_STEP: i64 = 90_061_000_000_000;

/// How long the idle run lasts. Workers often have a sweep once a minute.
const IDLE: Span = Span::secs(120);
/// Bounds the wait of [`Variation::Aged`], which each write gets.
pub(crate) const AGEING_STEPS_MAX: u64 = 20_000;
/// The time in which a server handles a call.
const DELIVERY: Span = Span::millis(100);

/// Runs a plan as a control. The result is `None` if the run has ended before its script began. The
/// judge asks for the same plans again and again, so a runner should cache its results.
pub type Runner<'a> = &'a dyn Fn(&Plan) -> Result<Option<Arc<Trial>>, PlanError>;

impl Variation {
    /// Returns the plan of the reference that sends the requests of the clients in `order`.
    pub(crate) fn to_plan(&self, experiment: &Experiment, order: &[u32], base: &Plan) -> Plan {
        let find =
            |client: &u32| experiment.requests.iter().find(|request| request.client == *client);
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

    pub(crate) fn run(&self, script: &mut Script<'_, '_>, trial: &mut Trial) -> Result<(), String> {
        if let Variation::Restarted(node) = self {
            script.caller.system.apply(Action::Restart(node));
            script.caller.recover();
        }
        let has_fault = script.experiment.has_fault;
        let perform = |caller: &mut ScriptCaller<'_>, calls: &[Call]| {
            if has_fault {
                caller.system.watch(Watch { follows: true, ..Watch::default() });
            }
            self.perform(caller, calls)
        };
        script.send_requests(&perform, trial)?;
        let steps = std::mem::take(&mut trial.steps);
        match self {
            Variation::Unfinished(_) => {
                script.read(&mut trial.state, false);
                return Ok(());
            }
            Variation::TwiceSoon if has_fault => {
                script.wait = script.wait.saturating_sub(script.recovers_within)
            }
            Variation::Delayed(delays) => script.wait += delays.reads,
            Variation::RestartedLater(node) => {
                script.caller.wait(script.wait);
                script.caller.system.apply(Action::Restart(node));
            }
            Variation::DoubleReads { at_once } => send_double_reads(script, *at_once),
            Variation::Aged(age) => {
                let (start, mut steps_left) = (script.caller.system.now(), AGEING_STEPS_MAX);
                script.caller.idle(*age, &mut steps_left);
                trial.idle_time = script.caller.system.now().since(start);
            }
            _ => {}
        }
        script.observe(trial);
        match self {
            Variation::Plain if has_fault => script.repeat_write(trial)?,
            Variation::RepeatedWrite => script.repeat_write(trial)?,
            Variation::Idle => count_calls(&steps, &mut trial.calls),
            Variation::Twice | Variation::TwiceSoon => {
                let mut second = Trial::default();
                script.caller.keys += 1;
                script.send_requests(&perform, &mut second)?;
                script.observe(&mut second);
                trial.add_repetition(second);
            }
            Variation::Replicas => {
                script.caller.wait(script.wait);
                trial.other_states = read_replicas(script.caller);
            }
            _ => {}
        }
        Ok(())
    }

    fn perform(&self, caller: &mut ScriptCaller<'_>, calls: &[Call]) -> Performance {
        match (self, calls) {
            (Variation::Later, _) => caller.wait(PAUSE),
            (Variation::Delayed(delays), _) => return delays.perform(caller, calls),
            (Variation::Idle, _) => {
                caller.system.watch(Watch { follows: true, ..Watch::default() });
                caller.wait(IDLE);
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

impl Delays {
    /// Returns the delays of a trial. A race holds each request, which may wait for the other.
    pub(crate) fn of_trial(experiment: &Experiment, trial: &Trial) -> Delays {
        let has_calls = trial
            .steps
            .iter()
            .any(|step| !step.is_background && matches!(step.point, Some(Point::Call(_))));
        let mut holds = Vec::new();
        // A hold can cause a timeout and a retry, whose harm would excuse the same harm of a fault.
        let held = if experiment.has_fault { &[] } else { &experiment.requests[..] };
        for (index, Request { client, .. }) in held.iter().enumerate() {
            let Some(arrival) = trial.steps.iter().find(|step| step.client == Some(*client)) else {
                continue;
            };
            let is_lock = matches!(experiment.schedule, Schedule::Stall(_));
            let point = match &experiment.schedule {
                Schedule::Hold(Hold(point)) | Schedule::Stall(Stall(point)) if index == 0 => {
                    point.clone()
                }
                _ if has_calls && !is_lock => Point::Call(0),
                _ => Point::File { node: arrival.node.clone(), index: 0 },
            };
            holds.push(RequestHold { client: *client, point, is_lock });
        }
        // Whole seconds let experiments share their references.
        let seconds = trial.extra_age.as_nanos().div_ceil(Span::secs(1).as_nanos());
        Delays { holds, reads: Span::secs(seconds) }
    }

    fn perform(&self, caller: &mut ScriptCaller<'_>, calls: &[Call]) -> Performance {
        let (mut replies, mut steps) = (Vec::new(), caller.system.take_steps());
        for call in calls {
            let hold = self.holds.iter().find(|hold| hold.client == call.client);
            let watch = Watch {
                point: hold.map(|hold| hold.point.clone()),
                has_locks: hold.is_some_and(|hold| hold.is_lock),
                holds: true,
                ..Watch::default()
            };
            if caller.send_until(call, watch).is_some() {
                caller.wait(HOLD);
                caller.system.apply(Action::Release);
            }
            replies.push(caller.finish(call.client));
            steps.extend(caller.system.take_steps());
        }
        Performance { replies, reached: None, steps }
    }
}

fn send_double_reads(script: &mut Script<'_, '_>, at_once: bool) {
    let caller = &mut *script.caller;
    for name in script.experiment.reads.iter().filter(|name| !is_write(caller.config, name)) {
        let Some((_, call)) = caller.list_calls(name).pop() else { continue };
        caller.system.send(&call);
        if !at_once {
            caller.finish(0);
        }
        caller.system.send(&Call { client: 1, ..call });
        caller.finish(0);
        caller.finish(1);
    }
}

/// Returns the trial of a plan, unless the run or its setup has failed.
pub(crate) fn run_control(plan: &Plan, run: Runner<'_>) -> Result<Option<Arc<Trial>>, PlanError> {
    Ok(run(plan)?.filter(|trial| trial.setup_error.is_none() && !trial.is_interrupted))
}

pub(crate) fn read_replica(caller: &mut ScriptCaller<'_>, name: &str, replica: usize) -> State {
    let calls = caller.list_calls(name).into_iter();
    calls.map(|(key, call)| (key, caller.send(&Call { replica, ..call }))).collect()
}

/// Returns a state for each read and replica. Pauses make the fields with a time differ.
fn read_replicas(caller: &mut ScriptCaller<'_>) -> Vec<State> {
    let (config, mut states) = (caller.config, Vec::new());
    for name in &config.compare.replicas {
        for (replica, _) in caller.system.replicas(config.server_kind(name)) {
            states.push(read_replica(caller, name, replica));
            caller.wait(PAUSE);
        }
    }
    states
}
