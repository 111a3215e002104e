//! What-if experiments: derives a new plan from a run by making one change at a chosen event.
//!
//! Invariant: the new run is identical to the original up to that event, or up to the send of the
//! changed message.

use crate::executor::decisions_of_rerun;
use crate::explain::anew::{drawn_anew, storm};
use crate::explain::need::{arrival, with_fate};
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::NodeId;
use squall_engine::plan::{NamedFate, Plan};
use squall_engine::run::Outcome;
use squall_engine::scenario::Roster;
use squall_engine::scenario::fault::{Crash, Fault, Target};
use squall_engine::sim::Sent;
use squall_engine::subject::{Planner, Subject};
use squall_engine::units::{Span, SpanRange};

/// A plan with one what-if change applied.
#[derive(Clone, Debug, PartialEq)]
pub struct Changed {
    /// The modified plan.
    pub plan: Plan,
    /// A user-facing description of the change.
    pub what: String,
}

/// Name prefix of the crash faults that what-if experiments add.
const CRASH: &str = "what-if";

/// Drops the message of a delivery or loss event or, if `delay` is given, delays it by that amount.
///
/// # Errors
/// Returns an error if the event is not a message, or if a plan cannot override the message.
pub fn message(
    subject: &dyn Subject,
    plan: &Plan,
    event: &Event,
    later: Option<Span>,
) -> Result<Changed, String> {
    let (from, to) = match (event.kind, event.place) {
        (EventKind::Deliver { from, .. }, Some(to)) => (from, to),
        (EventKind::Lost { from, to, .. }, _) => (from, to),
        _ => return Err(format!("{} is not a message", event.id)),
    };
    if let Some(reseed) = plan.reseed.as_ref().filter(|reseed| reseed.event <= event.cause.0) {
        let after = reseed.event;
        return Err(format!(
            "messages after #{after} are random in this run, so none can be changed"
        ));
    }
    let sends = decisions_of_rerun(subject, plan).map(|decided| decided.sends).unwrap_or_default();
    let sent = sent(&sends, event, (from, to));
    let sent = sent.ok_or_else(|| format!("cannot find how {} was sent", event.id))?;
    let roster = Roster::new(&plan.cluster, &subject.facts().kinds);
    let took = Span::nanos(sent.arrival.unwrap_or(0));
    let fate = later.map_or(NamedFate::Drop, |later| NamedFate::After(took + later));
    let (plan, what) = with_fate(plan, sent, fate, &roster);
    let what = match later {
        None => format!("{what} is lost"),
        Some(later) if sent.arrival.is_ok() => format!("{what} arrives {later} later"),
        Some(later) => format!("{what} arrives after {later}"),
    };
    Ok(Changed { plan, what })
}

/// Finds the send that corresponds to a message event. Among the messages sent on `link` by the
/// event's cause, prefers a matching kind and then the latest possible arrival.
fn sent<'a>(sends: &'a [Sent], event: &Event, link: (NodeId, NodeId)) -> Option<&'a Sent> {
    let lost = matches!(event.kind, EventKind::Lost { .. });
    let text = event.text.as_deref().unwrap_or_default();
    let of_it = |sent: &&Sent| {
        let arrived = sent.arrival.is_ok() && arrival(sent) <= event.at;
        sent.event == event.cause && (sent.from, sent.to) == link && (lost || arrived)
    };
    sends.iter().filter(of_it).max_by_key(|sent| {
        let named = text.starts_with(sent.kind.as_str());
        (named, sent.arrival.is_err() == lost, sent.arrival.map_or(0, |_| arrival(sent).as_nanos()))
    })
}

/// Crashes `node` right after `event`. The node restarts after `down`, or at the start of the calm
/// if `down` is `None`.
#[must_use]
pub fn crash(plan: &Plan, event: &Event, node: &str, down: Option<Span>) -> Changed {
    let mut plan = plan.clone();
    let others = plan.faults.iter().filter(|fault| fault.name.starts_with(CRASH)).count();
    plan.faults.push(Fault {
        name: format!("{CRASH}-{}", others + 1),
        at: Some(SpanRange::exactly(event.at.since(squall_engine::ids::Time::ZERO))),
        past: Some(event.id.0),
        nodes: Some(Target::One(node.to_string())),
        crash: Some(Crash { down: down.map(SpanRange::exactly), ..Crash::default() }),
        ..Fault::default()
    });
    let until = down.map_or("until the calm".to_string(), |down| format!("for {down}"));
    Changed { plan, what: format!("{node} crashes after {}, down {until}", event.id) }
}

/// Reseeds all randomness after `event`, with a different seed for each `attempt`. If the
/// scenario's planner is given, later faults are regenerated too.
///
/// # Errors
/// Returns an error if the plan is already reseeded at an earlier event.
pub fn anew(
    subject: &dyn Subject,
    (plan, outcome): (&Plan, &Outcome),
    planner: Option<&Planner<'_>>,
    event: &Event,
    draw: u64,
) -> Result<Changed, String> {
    if let Some(reseed) = plan.reseed.as_ref().filter(|reseed| reseed.event < event.id.0) {
        let after = reseed.event;
        return Err(format!("everything after #{after} is random already; go there, or press b"));
    }
    let faults = planner.map(|planner| storm(planner, draw));
    let place = (event.id.0, event.at);
    let plan = drawn_anew(subject, plan, outcome, place, draw, faults.as_ref());
    Ok(Changed { plan, what: format!("everything after {} is random ({draw})", event.id) })
}
