//! What-if experiments: derives a new plan from a run by making one change at a chosen event.
//!
//! Invariant: the new run is identical to the original up to that event, or up to the send of the
//! changed message.

use crate::RunHandles;
use crate::exec::executor::rerun_for_decisions;
use crate::explain::ablation::{arrival_time, with_delivery_override};
use crate::explain::reseed::{generate_faults_for_seed, reseeded_plan};
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::NodeId;
use squall_engine::plan::{NamedDelivery, Plan};
use squall_engine::run::Outcome;
use squall_engine::scenario::Roster;
use squall_engine::scenario::fault::{Crash, Fault, Target};
use squall_engine::sim::SentMessage;
use squall_engine::subject::{Planner, Subject};
use squall_engine::units::{Span, SpanRange};

#[doc(hidden)]
pub use crate::compat::what_if::*;

/// A plan with one what-if change applied.
#[derive(Clone, Debug, PartialEq)]
pub struct ModifiedPlan {
    /// The modified plan.
    pub plan: Plan,
    /// A user-facing description of the change.
    pub what: String,
}

/// Name prefix of the crash faults that what-if experiments add.
const CRASH_FAULT_PREFIX: &str = "what-if";

/// Drops the message of a delivery or loss event or, if `delay` is given, delays it by that amount.
///
/// # Errors
/// Returns an error if the event is not a message, or if a plan cannot override the message.
pub fn drop_or_delay_message(
    subject: &dyn Subject,
    plan: &Plan,
    event: &Event,
    delay: Option<Span>,
) -> Result<ModifiedPlan, String> {
    override_message(subject, plan, event, delay, &RunHandles::default())
}

/// Like [`drop_or_delay_message`], and passes `handles` to the run that finds the message.
#[doc(hidden)]
pub fn override_message(
    subject: &dyn Subject,
    plan: &Plan,
    event: &Event,
    delay: Option<Span>,
    handles: &RunHandles,
) -> Result<ModifiedPlan, String> {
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
    let sends = rerun_for_decisions(subject, plan, handles)
        .map(|decisions| decisions.sends)
        .unwrap_or_default();
    let sent = find_send(&sends, event, (from, to));
    let sent = sent.ok_or_else(|| format!("cannot find how {} was sent", event.id))?;
    let roster = Roster::new(&plan.cluster, &subject.facts().kinds);
    let latency = Span::nanos(sent.arrival.unwrap_or(0));
    let delivery = delay.map_or(NamedDelivery::Drop, |delay| NamedDelivery::After(latency + delay));
    let (plan, description) = with_delivery_override(plan, sent, delivery, &roster);
    let description = match delay.map(Span::to_rounded_string) {
        None => format!("{description} is lost"),
        Some(delay) if sent.arrival.is_ok() => format!("{description} arrives {delay} later"),
        Some(delay) => format!("{description} arrives after {delay}"),
    };
    Ok(ModifiedPlan { plan, what: description })
}

/// Finds the send that corresponds to a message event. The candidates are the messages that the
/// event's cause sent on `link`. Prefers a message of the same kind, and then the one with the
/// latest possible arrival.
fn find_send<'a>(
    sends: &'a [SentMessage],
    event: &Event,
    link: (NodeId, NodeId),
) -> Option<&'a SentMessage> {
    let lost = matches!(event.kind, EventKind::Lost { .. });
    let text = event.text.as_deref().unwrap_or_default();
    let is_candidate = |sent: &&SentMessage| {
        let arrived = sent.arrival.is_ok() && arrival_time(sent) <= event.at;
        sent.event == event.cause && (sent.from, sent.to) == link && (lost || arrived)
    };
    sends.iter().filter(is_candidate).max_by_key(|sent| {
        let kind_matches = text.starts_with(sent.kind.as_str());
        (
            kind_matches,
            sent.arrival.is_err() == lost,
            sent.arrival.map_or(0, |_| arrival_time(sent).as_nanos()),
        )
    })
}

/// Crashes `node` right after `event`. The node restarts after `down`, or at the start of the
/// fault-free final phase if `down` is `None`.
#[must_use]
pub fn crash_after_event(
    plan: &Plan,
    event: &Event,
    node: &str,
    down: Option<Span>,
) -> ModifiedPlan {
    let mut plan = plan.clone();
    let others =
        plan.faults.iter().filter(|fault| fault.name.starts_with(CRASH_FAULT_PREFIX)).count();
    plan.faults.push(Fault {
        name: format!("{CRASH_FAULT_PREFIX}-{}", others + 1),
        at: Some(SpanRange::exactly(event.at.since(squall_engine::ids::Time::ZERO))),
        past: Some(event.id.0),
        nodes: Some(Target::One(node.to_string())),
        crash: Some(Crash { down: down.map(SpanRange::exactly), ..Crash::default() }),
        ..Fault::default()
    });
    let until = down
        .map_or("until the calm".to_string(), |down| format!("for {}", down.to_rounded_string()));
    ModifiedPlan { plan, what: format!("{node} crashes after {}, down {until}", event.id) }
}

/// Reseeds all randomness after `event`, with a different seed for each `attempt`. If the
/// scenario's planner is given, later faults are regenerated too.
///
/// # Errors
/// Returns an error if the plan is already reseeded at an earlier event.
pub fn reseed_after_event(
    subject: &dyn Subject,
    (plan, outcome): (&Plan, &Outcome),
    planner: Option<&Planner<'_>>,
    event: &Event,
    attempt: u64,
) -> Result<ModifiedPlan, String> {
    if let Some(reseed) = plan.reseed.as_ref().filter(|reseed| reseed.event < event.id.0) {
        let after = reseed.event;
        return Err(format!("everything after #{after} is random already; go there, or press b"));
    }
    let faults = planner.map(|planner| generate_faults_for_seed(planner, attempt));
    let position = (event.id.0, event.at);
    let plan = reseeded_plan(subject, plan, outcome, position, attempt, faults.as_ref());
    Ok(ModifiedPlan { plan, what: format!("everything after {} is random ({attempt})", event.id) })
}
