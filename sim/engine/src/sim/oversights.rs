//! Warnings about likely mistakes in a protocol, such as messages to nonexistent nodes, timers
//! without a handler and responses that no client recognises. Warnings are reported with the
//! verdict and affect neither the verdict nor the digest.

use super::core::Core;
use crate::ids::{EventId, NodeId, Time};
use crate::scenario::roster::Roster;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// Maximum number of distinct warnings recorded per run.
const KEPT: usize = 16;

/// A warning about protocol behaviour that is almost certainly unintended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Oversight {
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

/// The warnings collected during a run.
#[derive(Clone, Debug, Default)]
pub(super) struct Oversights {
    /// Each warning, paired with the kind of message or timer that caused it.
    found: Vec<(String, Oversight)>,
    /// Whether any message has been replaced, for example by corruption. An invalid destination may
    /// then come from the replacement and not from a protocol bug.
    pub(super) replaced: bool,
    /// Number of messages that clients have recognised as responses.
    answers: u64,
}

impl Oversights {
    /// Records a warning. Repeats with the same reason and kind only increment its count.
    fn note(&mut self, kind: String, moment: (EventId, Time), said: (&str, String)) {
        let ((event, at), (reason, sentence)) = (moment, said);
        let known =
            |(other, found): &&mut (String, Oversight)| *other == kind && found.reason == reason;
        if let Some((_, found)) = self.found.iter_mut().find(known) {
            found.times += 1;
        } else if self.found.len() < KEPT {
            let reason = reason.to_string();
            self.found.push((kind, Oversight { reason, sentence, event, at, times: 1 }));
        }
    }
}

impl Core {
    /// Returns the warnings to report, in order of first occurrence.
    pub(super) fn oversights(&self) -> Vec<Oversight> {
        let Oversights { found, answers, .. } = &self.oversights;
        let counts = |found: &&Oversight| found.reason != UNHEARD || *answers == 0;
        found.iter().map(|(_, found)| found).filter(counts).cloned().collect()
    }

    /// Warns that a check could not be performed.
    pub(super) fn warn(&mut self, reason: &str, sentence: String) {
        self.oversights.note(sentence.clone(), (self.last, self.now), (reason, sentence));
    }

    /// Warns that a message was sent to a node or client that does not exist.
    pub(super) fn sent_to_nobody(
        &mut self,
        (from, to): (NodeId, NodeId),
        kind: &dyn Fn() -> Cow<'static, str>,
        event: EventId,
    ) {
        if self.oversights.replaced {
            return;
        }
        let kind = kind().into_owned();
        let (sender, there) = (self.roster.name(from), there(&self.roster, to.is_client()));
        let sentence = format!("{sender} sends {kind} to {to}, but {there}");
        self.oversights.note(kind, (event, self.now), ("message-to-nobody", sentence));
    }

    /// Warns that a timer fired on a node that has no timer handler.
    #[cold]
    pub(super) fn timer_unhandled(&mut self, node: NodeId, timer: &str, event: EventId) {
        let kind = timer.chars().take_while(|letter| letter.is_alphanumeric()).collect();
        let name = self.roster.name(node);
        let sentence = format!("{name}'s timer {timer} fires, but its node has no `on_timer`");
        self.oversights.note(kind, (event, self.now), ("timer-unhandled", sentence));
    }

    /// Returns true if no client has recognised any message as a response yet.
    pub(super) fn is_unheard(&self) -> bool {
        self.oversights.answers == 0
    }

    /// Records that a client recognised a message as a response.
    pub(super) fn understood(&mut self) {
        self.oversights.answers += 1;
    }

    /// Warns that a client did not recognise a message. Called only while no response has been
    /// recognised.
    pub(super) fn not_understood(
        &mut self,
        (from, to): (NodeId, NodeId),
        kind: String,
        event: EventId,
    ) {
        let (node, client) = (self.roster.name(from), self.roster.name(to));
        let sentence =
            format!("{node} sends {client} {kind}, but `answer` never returns a reply");
        self.oversights.note(kind, (event, self.now), (UNHEARD, sentence));
    }
}

/// Reason code for a run in which clients received messages but recognised none as a response.
const UNHEARD: &str = "answers-unheard";

/// Describes which nodes or clients exist, for example `only n1 to n3 exist`.
fn there(roster: &Roster, clients: bool) -> String {
    let (count, first) = match clients {
        true => (roster.client_count(), NodeId::client(0)),
        false => (roster.node_count(), NodeId::node(0)),
    };
    match count {
        0 => "there are no clients".to_string(),
        1 => format!("only {first} exists"),
        _ if clients => format!("only {first} to {} exist", NodeId::client(count - 1)),
        _ => format!("only {first} to {} exist", NodeId::node(count - 1)),
    }
}
