//! Warnings about likely mistakes in a protocol, such as messages to nonexistent nodes, timers
//! without a handler and responses that no client recognises. Warnings are reported with the
//! verdict, and affect neither the ending of a run nor its digest.

use crate::base::ids::{EventId, NodeId, Time};
use crate::base::warning_codes::{Severity, Waiver};
use crate::config::scenario::roster::Roster;
use crate::config::scenario::tables::Checks;
use crate::sim::core::Core;
use serde::{Deserialize, Serialize};
use squall_check::Process;
use std::borrow::Cow;

/// Maximum number of distinct test-failing warnings recorded per run and reason.
const MAX_WARNINGS: usize = 16;
/// Maximum number of distinct advisory warnings recorded per run and reason.
const MAX_ADVISORY_WARNINGS: usize = 3;

/// A warning about protocol behaviour that is almost certainly unintended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProtocolWarning {
    /// The reason code, such as `message-to-nobody`, `timer-unhandled` or `answers-unheard`.
    pub reason: String,
    /// A description of the first occurrence.
    pub sentence: String,
    /// The event of the first occurrence.
    pub event: EventId,
    /// The time of the first occurrence.
    pub at: Time,
    /// The number of occurrences.
    pub times: u64,
}

impl ProtocolWarning {
    /// Returns true if the warning describes something that a correct protocol may do, such as
    /// `stream-overflow`. Tests print such a warning, but do not fail.
    #[must_use]
    pub fn is_advisory(&self) -> bool {
        Severity::of(&self.reason) != Severity::Mistake
    }

    /// Returns true if this is only a note about what the run did not check, not a sign of a
    /// mistake. Only files from earlier releases contain notes.
    #[must_use]
    pub fn is_note(&self) -> bool {
        ProtocolWarning::is_note_reason(&self.reason)
    }

    /// Formats the code and the sentence, and the first event if the warning has one.
    #[doc(hidden)]
    #[must_use]
    pub fn message(&self) -> String {
        let ProtocolWarning { reason, sentence, event, .. } = self;
        if *event == EventId::BEGINNING {
            format!("{reason}: {sentence}")
        } else {
            format!("{reason}: {sentence} ({event})")
        }
    }

    #[doc(hidden)]
    #[must_use]
    pub fn is_note_reason(reason: &str) -> bool {
        Severity::of(reason) == Severity::RetiredNote
    }
}

impl Checks {
    /// Removes the warnings that `checks.allow` covers. Every warning passes through this filter,
    /// so the code that raises a warning need not check `allow`.
    #[doc(hidden)]
    pub fn remove_allowed(&self, warnings: &mut Vec<ProtocolWarning>) {
        warnings.retain(|ProtocolWarning { reason, .. }| {
            debug_assert!(Waiver::from_name(reason).is_some(), "`{reason}` is not registered");
            !self.allows(reason)
        });
    }
}

/// The warnings collected during a run.
#[derive(Clone, Debug, Default)]
pub(in crate::sim) struct Warnings {
    /// Each warning, paired with the kind of message or timer that caused it.
    entries: Vec<(String, ProtocolWarning)>,
    /// Whether any message has been replaced, for example by corruption. An invalid destination may
    /// then come from the replacement and not from a protocol bug.
    pub(in crate::sim) message_replaced: bool,
    /// Whether any message has been duplicated. A request may then have been executed twice.
    pub(in crate::sim) message_duplicated: bool,
    /// Number of messages that clients have recognised as responses.
    responses: u64,
}

impl Warnings {
    /// Records a warning. Repeats with the same reason and kind only increment its count.
    fn record(&mut self, kind: String, occurrence: (EventId, Time), details: (&str, String)) {
        let ((event, at), (reason, sentence)) = (occurrence, details);
        let is_same = |(other, warning): &&mut (String, ProtocolWarning)| {
            *other == kind && warning.reason == reason
        };
        if let Some((_, warning)) = self.entries.iter_mut().find(is_same) {
            warning.times += 1;
        } else if self.has_room_for(reason) {
            let reason = reason.to_string();
            self.entries.push((kind, ProtocolWarning { reason, sentence, event, at, times: 1 }));
        }
    }

    fn has_room_for(&self, reason: &str) -> bool {
        let is_mistake = Severity::of(reason) == Severity::Mistake;
        let limit = if is_mistake { MAX_WARNINGS } else { MAX_ADVISORY_WARNINGS };
        self.entries.iter().filter(|(_, warning)| warning.reason == reason).count() < limit
    }
}

impl Core {
    /// Returns the warnings to report, in order of first occurrence.
    pub(in crate::sim) fn collect_warnings(&self) -> Vec<ProtocolWarning> {
        let Warnings { entries, responses, .. } = &self.warnings;
        let is_reportable = |warning: &&ProtocolWarning| {
            warning.reason != UNRECOGNISED_RESPONSES || *responses == 0
        };
        let mut warnings =
            entries.iter().map(|(_, it)| it).filter(is_reportable).cloned().collect();
        self.plan.checks.remove_allowed(&mut warnings);
        // Add this warning even if it is allowed: it distinguishes a discarded run from a pass.
        warnings.extend(self.false_assumption.map(|name| ProtocolWarning {
            reason: Waiver::DiscardedRuns.name().to_string(),
            sentence: format!("the assumption `{name}` is false"),
            event: self.last_event,
            at: self.now,
            times: 1,
        }));
        warnings
    }

    /// Warns that a check could not be performed.
    pub(in crate::sim) fn warn(&mut self, reason: &str, message: String) {
        self.warnings.record(message.clone(), (self.last_event, self.now), (reason, message));
    }

    /// Records an advisory warning about `subject`, which is a node or a link.
    pub(in crate::sim) fn advise(
        &mut self,
        reason: &str,
        subject: String,
        event: EventId,
        message: String,
    ) {
        self.warnings.record(subject, (event, self.now), (reason, message));
    }

    pub(in crate::sim) fn has_warning(&self, reason: &str, subject: &str) -> bool {
        self.warnings.entries.iter().any(|(other, it)| other == subject && it.reason == reason)
    }

    /// Warns that a message was sent to a node or client that does not exist.
    pub(in crate::sim) fn warn_unknown_destination(
        &mut self,
        (from, to): (NodeId, NodeId),
        kind: &dyn Fn() -> Cow<'static, str>,
        event: EventId,
    ) {
        if self.warnings.message_replaced {
            return;
        }
        let kind = kind().into_owned();
        let (sender, existing) =
            (self.roster.name(from), describe_valid_ids(&self.roster, to.is_client()));
        let message = format!("{sender} sends {kind} to {to}, but {existing}");
        self.warnings.record(kind, (event, self.now), ("message-to-nobody", message));
    }

    /// Warns that a timer fired on a node that has no timer handler.
    #[cold]
    pub(in crate::sim) fn warn_unhandled_timer(
        &mut self,
        node: NodeId,
        timer: &str,
        event: EventId,
    ) {
        let kind = timer.chars().take_while(|ch| ch.is_alphanumeric()).collect();
        let name = self.roster.name(node);
        let message = format!("{name}'s timer {timer} fires, but its node has no `on_timer`");
        self.warnings.record(kind, (event, self.now), ("timer-unhandled", message));
    }

    /// Warns if a late `failed` reply contradicts an `ok` reply to the same request. Had the two
    /// arrived in the other order, the history would deny an operation that took effect.
    #[cold]
    pub(in crate::sim) fn warn_if_failure_contradicts_success(
        &mut self,
        from: NodeId,
        (process, number): (Process, u64),
        event: EventId,
    ) {
        if self.warnings.message_replaced || self.warnings.message_duplicated {
            return;
        }
        let Some(settled) = self.clients.first_try_success(process, number) else { return };
        let node = self.roster.name(from);
        let message = format!(
            "{node} answers {process}#{number} with `failed`, but it was answered `ok` at {settled}"
        );
        self.warnings.record(String::new(), (event, self.now), ("answers-conflict", message));
    }

    /// Returns true until a client first recognises a message as a response.
    pub(in crate::sim) fn no_response_recognised(&self) -> bool {
        self.warnings.responses == 0
    }

    /// Records that a client recognised a message as a response.
    pub(in crate::sim) fn count_recognised_response(&mut self) {
        self.warnings.responses += 1;
    }

    /// Warns that a client received a message that it did not recognise as a response. Called only
    /// until the first response of the run is recognised.
    pub(in crate::sim) fn warn_unrecognised_response(
        &mut self,
        (from, to): (NodeId, NodeId),
        kind: String,
        event: EventId,
    ) {
        let (node, client) = (self.roster.name(from), self.roster.name(to));
        let message = format!("{node} sends {client} {kind}, but `answer` never returns a reply");
        self.warnings.record(kind, (event, self.now), (UNRECOGNISED_RESPONSES, message));
    }
}

/// Reason code for a run in which clients received messages but recognised none as a response.
const UNRECOGNISED_RESPONSES: &str = "answers-unheard";

/// Describes which nodes or clients exist, for example `only n1 to n3 exist`.
fn describe_valid_ids(roster: &Roster, clients: bool) -> String {
    let (count, first) = match clients {
        true => (roster.client_count(), NodeId::client(0)),
        false => (roster.node_count(), NodeId::node(0)),
    };
    let (first, name) = (roster.name(first), |id| roster.name(id));
    match count {
        0 => "there are no clients".to_string(),
        1 => format!("only {first} exists"),
        _ if clients => format!("only {first} to {} exist", name(NodeId::client(count - 1))),
        _ if roster.kinds().count() > 1 => format!("only {} exist", roster.summary()),
        _ => format!("only {first} to {} exist", name(NodeId::node(count - 1))),
    }
}

#[cfg(all(test, debug_assertions))]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "`new-code` is not registered")]
    fn unregistered_code_is_a_bug() {
        let (reason, sentence, event) = ("new-code".to_string(), String::new(), EventId::BEGINNING);
        let warning = ProtocolWarning { reason, sentence, event, at: Time::ZERO, times: 1 };
        Checks::default().remove_allowed(&mut vec![warning]);
    }
}
