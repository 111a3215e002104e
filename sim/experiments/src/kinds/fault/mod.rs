//! Disturbs a request, or the background work that it causes, with one fault at one point.

mod listing;
mod rules;

pub(crate) use listing::list_for_calls;

use super::{Kind, Name, Order, Schedule};
use crate::background;
use crate::differences::shorten;
use crate::judge::{Judge, Nearest};
use crate::planning::{Entry, Planning, Surveyed};
use crate::references::Variation;
use crate::script::{HOLD, Performance, ScriptCaller};
use crate::survey::Survey;
use crate::{
    Action, Call, Class, Experiment, Point, Reason, Reply, Trial, Verdict, Watch, pairing,
};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use squall_engine::subject::PlanError;
use squall_engine::units::Span;

/// The longest delay of a response. It exceeds ordinary timeouts.
const DELAY_MAX: Span = Span::secs(15);
/// The length of a pause. It exceeds ordinary leases.
pub(crate) const PAUSE: Span = Span::secs(65);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Fault {
    at: Point,
    #[serde(rename = "cuts", serialize_with = "store", deserialize_with = "load")]
    disruption: Disruption,
    /// Whether the request is sent again after the fault, because it is `idempotent`.
    repeats: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Disruption {
    /// The node that has reached the point is killed.
    Kill,
    /// The connections to the server of the call at the point are reset.
    Reset,
    /// The call is not delivered, and its node is killed.
    KillBefore,
    /// The call is not delivered, and its connection is reset. gRPC reports `UNAVAILABLE` for that.
    ResetBefore,
    /// The call is not delivered, and gets the HTTP status 503.
    Refuse,
    /// The call takes effect, but its response is withheld until the caller stops waiting.
    Delay,
    /// The request's client closes its connection.
    HangUp,
    /// The node is paused before the call, while another replica continues.
    Pause,
    /// The same, and the other replica gets a second request.
    PauseAndSend,
}

/// Stores a kill as `false` and a reset as `true`, as release 0.1.5 does.
fn store<S: Serializer>(disruption: &Disruption, serializer: S) -> Result<S::Ok, S::Error> {
    match disruption {
        Disruption::Kill => false.serialize(serializer),
        Disruption::Reset => true.serialize(serializer),
        _ => disruption.serialize(serializer),
    }
}

fn load<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Disruption, D::Error> {
    match serde_json::Value::deserialize(deserializer)? {
        serde_json::Value::Bool(false) => Ok(Disruption::Kill),
        serde_json::Value::Bool(true) => Ok(Disruption::Reset),
        name => Disruption::deserialize(name).map_err(serde::de::Error::custom),
    }
}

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
    fn name() -> Name {
        Name { key: "faults", noun: "fault" }
    }

    fn list_for_request(planning: &Planning<'_>, surveyed: &Surveyed) -> Vec<Entry> {
        let mut entries = listing::list_for_points(planning, surveyed);
        entries.extend(background::list_survey(planning, surveyed));
        entries
    }

    fn request_count(&self) -> u32 {
        if self.disruption == Disruption::PauseAndSend { 2 } else { 1 }
    }

    fn point(&self) -> Option<&Point> {
        Some(&self.at)
    }

    fn perform(&self, caller: &mut ScriptCaller<'_>, calls: &[Call]) -> Performance {
        let watch = Watch {
            point: Some(self.at.clone()),
            holds: self.disruption.holds_call(),
            holds_response: self.disruption == Disruption::Delay,
            follows: caller.is_revised,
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
        if self.repeats {
            replies[0] = repeat(caller, &calls[0], replies[0].clone());
        }
        Performance { replies, reached, steps }
    }

    fn allowed_orders(&self, clients: Order, trial: &Trial) -> Vec<Order> {
        let is_pair = clients.len() == 2;
        trial.keep_possible(if is_pair {
            pairing::list_orders()
        } else {
            vec![Vec::new(), clients]
        })
    }

    fn variation(&self, trial: &Trial) -> Variation {
        match (self.disruption, &trial.reached) {
            (Disruption::Kill | Disruption::KillBefore, Some(node)) => {
                Variation::Restarted(node.clone())
            }
            _ => Variation::Paused,
        }
    }

    fn classify(
        &self,
        judge: &Judge<'_>,
        trial: &Trial,
        nearest: &mut Nearest,
    ) -> Result<Reason, PlanError> {
        rules::classify(self, judge, trial, nearest)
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
            Disruption::KillBefore => format!("{node} was killed before {call}"),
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
        let text = if is_background { format!("After the reply, {text}") } else { text };
        Some(format!("{text}{}.", if self.repeats { ", and A was repeated" } else { "" }))
    }

    fn survey_schedule(&self, experiment: &Experiment) -> Schedule {
        if experiment.settles { Schedule::Background } else { Schedule::Survey }
    }

    fn list_variants(&self, experiment: &Experiment, surveys: &[Survey]) -> Vec<Experiment> {
        listing::list_variants(self, experiment, &surveys[0])
    }
}
