//! Fingerprints distinguish different bugs that violate the same property.
//!
//! Users store fingerprints in baselines, so the hash and its inputs are a stable file format. The
//! inputs exclude participant names, numbers and squall's own message text.

pub(crate) mod legacy;

use crate::results::causal_history::CausalHistoryReader;
use crate::results::symptom::{group_signature, panic_message};
use crate::shrink::Run;
use serde::{Deserialize, Serialize};
use squall_engine::digest::FixedHasher;
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::{EventId, NodeId};
use squall_engine::plan::Plan;
use squall_engine::scenario::fault::Fault;
use squall_engine::sim::Violation;
use squall_engine::sorted::{VecMap, VecSet};
use squall_engine::subject::PlanError;
use squall_engine::trace::RunState;
use squall_engine::violation_class::is_missed_deadline;
use std::fmt;
use std::hash::Hasher;

#[doc(hidden)]
pub use crate::compat::fingerprint::*;

/// A hash of a violation's signature, the kinds of fault that preceded it, and the step at which it
/// was detected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Fingerprint(pub u64);

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl From<Fingerprint> for String {
    fn from(fingerprint: Fingerprint) -> String {
        fingerprint.to_string()
    }
}

impl TryFrom<String> for Fingerprint {
    type Error = String;

    fn try_from(text: String) -> Result<Fingerprint, String> {
        let number = u64::from_str_radix(&text, 16);
        number.map(Fingerprint).map_err(|_| format!("`{text}` is not a valid fingerprint"))
    }
}

/// Runs `plan` and returns the fingerprint of its violation.
///
/// # Errors
/// Returns an error if the plan is invalid for the protocol.
pub fn compute_fingerprint(
    plan: &Plan,
    violation: &Violation,
    run: &mut Run<'_>,
) -> Result<Fingerprint, PlanError> {
    let mut reader = CausalHistoryReader::default();
    run(plan, Some(&mut reader))?;
    Ok(Fingerprint::from_run(plan, violation, &reader))
}

impl Fingerprint {
    /// Computes the fingerprint of a violation from the events of `plan` recorded in `run`.
    ///
    /// A shrunk run contains only the faults that it needs, so their kinds characterise the bug.
    /// Apart from those faults, only the last step is hashed, because earlier steps vary between
    /// runs of the same bug.
    #[must_use]
    pub fn from_run(plan: &Plan, violation: &Violation, run: &CausalHistoryReader) -> Fingerprint {
        Fingerprint::with_signature(group_signature(&violation.signature()), plan, violation, run)
    }

    /// Like [`Fingerprint::from_run`], but hashes `signature` instead of the group's signature.
    pub(crate) fn with_signature(
        signature: &str,
        plan: &Plan,
        violation: &Violation,
        run: &CausalHistoryReader,
    ) -> Fingerprint {
        let faults = fault_kinds(plan, violation, run);
        let mut hasher = FixedHasher::new();
        hasher.write(signature.as_bytes());
        hasher.write_usize(faults.len());
        faults.iter().for_each(|kind| hasher.write(kind.as_bytes()));
        for part in last_step(violation, run).into_iter().flatten() {
            hasher.write(part.as_bytes());
        }
        if let Some(message) = panic_message(violation) {
            hasher.write(strip_numbers(message).as_bytes());
        }
        Fingerprint(hasher.finish())
    }
}

/// Returns the kinds of fault that preceded a violation.
pub(crate) fn fault_kinds(
    plan: &Plan,
    violation: &Violation,
    run: &CausalHistoryReader,
) -> VecSet<&'static str> {
    faults_before_violation(plan, violation, run).map(|(fault, _)| fault.kind().name()).collect()
}

/// Describes the step at which a violation appears, as (step kind, message kind, node's new role).
/// Returns `None` for a missed deadline, which has no such step.
pub(crate) fn last_step<'a>(
    violation: &Violation,
    run: &'a CausalHistoryReader,
) -> Option<[&'a str; 3]> {
    let (event, role) = run.event_and_role(violation.event)?;
    (!is_missed_deadline(violation)).then(|| [step_kind(event), message_kind(run, event), role])
}

/// Returns the faults that began or changed up to the violation or its last witness, each paired
/// with the corresponding event.
fn faults_before_violation<'a>(
    plan: &'a Plan,
    violation: &Violation,
    run: &'a CausalHistoryReader,
) -> impl Iterator<Item = (&'a Fault, &'a Event)> {
    let last = violation.witnesses.iter().copied().fold(violation.event, Ord::max);
    let events = run.events_and_roles().take_while(move |(event, _)| event.id <= last);
    events.filter_map(|(event, _)| match event.kind {
        EventKind::Begin { fault } | EventKind::Turn { fault } => {
            Some((plan.faults.get(fault as usize)?, event))
        }
        _ => None,
    })
}

/// Returns the label under which an event's kind is hashed. Changing a label invalidates stored
/// baselines.
fn step_kind(event: &Event) -> &'static str {
    match event.kind {
        EventKind::Deliver { .. } if event.place.is_some_and(NodeId::is_client) => "answer",
        EventKind::Deliver { .. } => "delivery",
        EventKind::Lost { .. } => "loss",
        EventKind::Timer => "timer",
        // These events are a handler's deferred effects. Monitors see the node's state after the
        // last effect.
        EventKind::Effect | EventKind::Idle => "effect",
        EventKind::Synced => "synced",
        EventKind::Session { .. } => "session",
        EventKind::Resend { .. } => "resend",
        EventKind::Invoke | EventKind::Retry | EventKind::Operate => "call",
        EventKind::TimedOut => "timeout",
        EventKind::Begin { .. } | EventKind::Turn { .. } | EventKind::Skip { .. } => "fault",
        EventKind::End { .. } | EventKind::Calm => "recovery",
        EventKind::Start { .. } => "boot",
        EventKind::Crash => "crash",
        EventKind::Pause => "pause",
        EventKind::Resume => "resume",
    }
}

/// Returns the variant or type name of a message or timer, taken from its `Debug` output.
fn message_kind<'a>(run: &'a CausalHistoryReader, event: &'a Event) -> &'a str {
    match event.kind {
        EventKind::Deliver { .. } | EventKind::Lost { .. } | EventKind::Timer => {
            run.first_words.get(event)
        }
        _ => "",
    }
}

/// The first words of events as protocol code formats them. They differ from the text of an event
/// if that starts with a node name or a duration, and are stored only then.
#[derive(Debug, Default)]
pub(crate) struct FirstWords(VecMap<EventId, String>);

impl FirstWords {
    pub(crate) fn record(&mut self, event: &Event, state: &dyn RunState) {
        let Some(word) = state.plain_text(event.id).map(leading_letters) else { return };
        if word != self.get(event) {
            self.0.insert(event.id, word.to_string());
        }
    }

    pub(crate) fn get<'a>(&'a self, event: &'a Event) -> &'a str {
        let shown = || leading_letters(event.text.as_deref().unwrap_or_default());
        self.0.get(&event.id).map_or_else(shown, String::as_str)
    }
}

fn leading_letters(text: &str) -> &str {
    text.split(|c: char| !c.is_alphabetic()).next().unwrap_or_default()
}

/// Removes all words that contain digits, such as numbers and node names like `n3`.
fn strip_numbers(text: &str) -> String {
    let words = text.split_whitespace();
    let kept = words.filter(|word| !word.bytes().any(|byte| byte.is_ascii_digit()));
    kept.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests;
