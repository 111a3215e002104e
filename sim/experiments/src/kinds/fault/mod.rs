//! Disturbs a request, or the background work that it causes, with one fault at one point.

pub(crate) mod background;
pub(crate) mod caches;
pub(crate) mod listing;
pub(crate) mod lost_setup;
mod messages;
mod partial;
mod resumption;
pub(crate) mod rules;

use super::Kind;
use crate::compare::judge::{Allowed, Errors, Judge, Nearest, Reading};
use crate::data::{
    Call, Class, Disruption, Experiment, Fault, Order, Point, Reason, Reply, Schedule, Survey,
    Trial, Variation, Verdict, shorten,
};
use crate::explain::wording::describe_new_field;
use crate::run::script::{HOLD, ScriptCaller};
use crate::run::system::{Action, Watch};
use crate::run::watching::Performance;
use squall_engine::subject::PlanError;
use squall_engine::units::Span;

/// The longest delay of a response. It exceeds ordinary timeouts.
const DELAY_MAX: Span = Span::secs(15);
/// The length of a pause. It exceeds ordinary leases.
pub(crate) const PAUSE: Span = Span::secs(65);

impl Disruption {
    /// Returns true if the server never gets the call.
    fn discards_call(self) -> bool {
        matches!(self, Disruption::KillBefore | Disruption::ResetBefore | Disruption::Refuse)
    }

    fn holds_call(self) -> bool {
        !matches!(self, Disruption::Kill | Disruption::Reset | Disruption::Delay)
    }
}

/// Sends a call again after a fault. Returns the first reply if it succeeded or the retry was
/// rejected, and otherwise the retry's.
fn repeat(caller: &mut ScriptCaller<'_>, call: &Call, first: Reply) -> Reply {
    caller.recover();
    let retry = caller.send(call);
    if first.is_success() || retry.class == Class::Rejected { first } else { retry }
}

impl Fault {
    /// Injects the fault at `node`, which has reached the point. Sends any further `calls`.
    fn inject(&self, caller: &mut ScriptCaller<'_>, node: &str, calls: &[Call]) {
        match self.disruption {
            Disruption::Kill => return caller.system.apply(Action::Restart(node)),
            Disruption::Reset => return caller.system.apply(Action::Reset),
            Disruption::KillBefore => {
                caller.system.apply(Action::Discard);
                caller.system.apply(Action::Restart(node));
                if let Some(broker) = &self.broker {
                    caller.system.apply(Action::Restart(broker));
                }
            }
            Disruption::ResetBefore => caller.system.apply(Action::Discard),
            Disruption::Refuse => caller.system.apply(Action::Refuse),
            Disruption::Delay => caller.wait_while(DELAY_MAX, &|system| !system.has_given_up()),
            Disruption::HangUp => {
                caller.system.apply(Action::HangUp(calls[0].client));
                caller.wait(HOLD);
            }
            Disruption::Pause | Disruption::PauseAndSend => {
                caller.system.apply(Action::Pause(node));
                caller.wait(PAUSE);
                for call in &calls[1..] {
                    caller.system.send(call);
                    caller.finish(call.client);
                }
                caller.system.apply(Action::Resume(node));
            }
        }
        caller.system.apply(Action::Release);
    }
}

impl Kind for Fault {
    fn perform(&self, caller: &mut ScriptCaller<'_>, calls: &[Call]) -> Performance {
        let watch = Watch {
            point: Some(self.at.clone()),
            holds: self.disruption.holds_call(),
            holds_response: self.disruption == Disruption::Delay,
            follows: true,
            ..Watch::default()
        };
        let reached = caller.send_until(&calls[0], watch);
        if let Some(node) = &reached {
            self.inject(caller, node, calls);
        }
        let mut replies = vec![caller.finish(calls[0].client)];
        for call in &calls[1..] {
            let was_sent = reached.is_some();
            replies.push(if was_sent { caller.finish(call.client) } else { caller.send(call) });
        }
        let mut steps = caller.system.take_steps();
        if self.disruption.discards_call() {
            steps.iter_mut().filter(|step| step.is_reached).for_each(|step| step.call = None);
        }
        if let Some(node) = &reached {
            messages::await_acknowledgements(caller, node, &mut steps);
        }
        if self.repeats {
            replies[0] = repeat(caller, &calls[0], replies[0].clone());
        }
        Performance { replies, reached, steps }
    }

    fn allowed(&self, clients: Order, trial: &Trial) -> Allowed {
        let mut allowed = if clients.len() == 2 {
            Allowed::either_order(trial)
        } else {
            Allowed::new(vec![Vec::new(), clients], trial)
        };
        if let Some(node) = &trial.reached
            && self.disruption.is_kill()
        {
            allowed.variation = Variation::Restarted(node.clone());
        }
        Allowed { errors: Errors::AlsoInBody, ..allowed }
    }

    fn find_nearest(
        &self,
        judge: &mut Judge<'_>,
        allowed: &Allowed,
        trial: &Trial,
    ) -> Result<Option<Nearest>, PlanError> {
        if judge.reading == Reading::Early {
            judge.skip_work_in_progress()?;
        }
        let mut nearest = judge.find_nearest(allowed, trial)?;
        if nearest.as_ref().is_some_and(|nearest| !nearest.differences.is_empty()) {
            // The run without a request has the ids of what the request deletes.
            judge.learn(&[], &Variation::Twice)?;
            nearest = judge.find_nearest(allowed, trial)?;
        }
        // Stale reads can equal the run without a request.
        Ok(caches::find_stale(self, judge, trial)?.or(nearest))
    }

    fn classify(
        &self,
        judge: &Judge<'_>,
        trial: &Trial,
        nearest: &mut Nearest,
    ) -> Result<Reason, PlanError> {
        let reason = rules::classify(self, judge, trial, nearest)?;
        if let Some(remark) = describe_new_field(&trial.replies, &nearest.reference.replies) {
            nearest.add_remark(&remark);
        }
        Ok(reason)
    }

    fn review(
        &self,
        judge: &Judge<'_>,
        trial: &Trial,
        nearest: &Nearest,
        verdict: &mut Verdict,
    ) -> Result<(), PlanError> {
        rules::review(self, judge, trial, nearest, verdict)
    }

    fn describe(&self, _: &Experiment, trial: &Trial) -> Option<String> {
        let node = trial.reached.as_ref()?;
        let step = trial.steps.iter().find(|step| step.is_reached);
        let call =
            step.map_or("the reply".to_string(), |step| format!("`{}`", shorten(&step.text)));
        let server = step.map_or("", |step| &step.node);
        let side = if matches!(self.at, Point::File { .. }) { "before" } else { "after" };
        let text = match self.disruption {
            Disruption::Kill => format!("{node} was killed {side} {call}"),
            Disruption::Reset => format!("{node} lost its connection {side} {call}"),
            Disruption::KillBefore => match &self.broker {
                Some(broker) => format!("{node} was killed before {call}, and so was {broker}"),
                None => format!("{node} was killed before {call}"),
            },
            Disruption::ResetBefore => format!("{node} lost its connection before {call} arrived"),
            Disruption::Refuse => {
                format!("{node} got status 503 for {call}, which {server} never saw")
            }
            Disruption::Delay => {
                format!("{server} handled {call}, but {node} got the response late")
            }
            Disruption::HangUp => format!("A's client hung up while {node} waited for {call}"),
            Disruption::Pause => format!("{node} was paused for {PAUSE} before {call}"),
            Disruption::PauseAndSend => {
                format!("{node} was paused for {PAUSE} before {call}, while another replica got B")
            }
        };
        let is_background = step.is_some_and(|step| step.is_background);
        let mut earlier = trial.steps.iter().take_while(|step| !step.is_reached);
        let text = if !is_background {
            text
        } else if earlier.any(|step| step.client.is_some()) {
            format!("After the reply, {text}")
        } else {
            format!("Before the request, {text}")
        };
        Some(format!("{text}{}.", if self.repeats { ", and A was repeated" } else { "" }))
    }

    fn survey_schedule(&self, experiment: &Experiment) -> Schedule {
        if experiment.settles { Schedule::Background } else { Schedule::Survey }
    }

    fn list_variants(&self, experiment: &Experiment, surveys: &[Survey]) -> Vec<Experiment> {
        listing::list_variants(self, experiment, &surveys[0])
    }
}
