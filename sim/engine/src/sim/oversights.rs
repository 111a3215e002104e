//! What the author of a protocol has probably overlooked: messages to nobody, timers without a
//! handler, answers that no client understands. It is reported beside the verdict and changes
//! neither that nor the digest.

use super::core::Core;
use crate::ids::{EventId, NodeId, Time};
use crate::scenario::roster::Roster;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// How many different ones a run remembers.
const KEPT: usize = 16;

/// Something that a protocol's code does and that can hardly be meant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Oversight {
    /// What it is, in a word, such as `message-to-nobody`, `timer-unhandled` or `answers-unheard`.
    pub reason: String,
    /// Who did what, for the first time.
    pub sentence: String,
    /// At which event that was.
    pub event: EventId,
    /// At which instant.
    pub at: Time,
    /// How often it happened.
    pub times: u64,
}

/// What a run has found so far.
#[derive(Clone, Debug, Default)]
pub(super) struct Oversights {
    /// Each with the kind of message or timer that it is about.
    found: Vec<(String, Oversight)>,
    /// Whether a message was replaced by another: whom it names, nobody's code has said.
    pub(super) replaced: bool,
    /// How many messages to clients their protocol took for an answer.
    answers: u64,
}

impl Oversights {
    /// Notes one, and of those of one reason and kind the first in full.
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
    /// What the protocol's author seems to have overlooked, in the order of happening.
    pub(super) fn oversights(&self) -> Vec<Oversight> {
        let Oversights { found, answers, .. } = &self.oversights;
        let counts = |found: &&Oversight| found.reason != UNHEARD || *answers == 0;
        found.iter().map(|(_, found)| found).filter(counts).cloned().collect()
    }

    /// Warns that a check could not be made.
    pub(super) fn warn(&mut self, reason: &str, sentence: String) {
        self.oversights.note(sentence.clone(), (self.last, self.now), (reason, sentence));
    }

    /// A message of this kind was sent to whoever does not exist.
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
        let sentence = format!("{sender} sends {kind} to {to}, but there {there}");
        self.oversights.note(kind, (event, self.now), ("message-to-nobody", sentence));
    }

    /// A timer fired, and the node has no handler for timers.
    #[cold]
    pub(super) fn timer_unhandled(&mut self, node: NodeId, timer: &str, event: EventId) {
        let kind = timer.chars().take_while(|letter| letter.is_alphanumeric()).collect();
        let name = self.roster.name(node);
        let sentence = format!("{name}'s timer {timer} fires, but its node has no `on_timer`");
        self.oversights.note(kind, (event, self.now), ("timer-unhandled", sentence));
    }

    /// Whether no client has understood any message so far.
    pub(super) fn is_unheard(&self) -> bool {
        self.oversights.answers == 0
    }

    /// A client took a message for an answer.
    pub(super) fn understood(&mut self) {
        self.oversights.answers += 1;
    }

    /// A client did not understand a message of this kind, nor any before it.
    pub(super) fn not_understood(
        &mut self,
        (from, to): (NodeId, NodeId),
        kind: String,
        event: EventId,
    ) {
        let (node, client) = (self.roster.name(from), self.roster.name(to));
        let sentence =
            format!("{node} sends {client} {kind}, but `answer` takes nothing for an answer");
        self.oversights.note(kind, (event, self.now), (UNHEARD, sentence));
    }
}

/// Clients were told things, and understood none of them.
const UNHEARD: &str = "answers-unheard";

/// Who is there: `are n1 to n3`.
fn there(roster: &Roster, clients: bool) -> String {
    let (count, first) = match clients {
        true => (roster.client_count(), NodeId::client(0)),
        false => (roster.node_count(), NodeId::node(0)),
    };
    match count {
        0 => "is no client".to_string(),
        1 => format!("is {first} alone"),
        _ if clients => format!("are {first} to {}", NodeId::client(count - 1)),
        _ => format!("are {first} to {}", NodeId::node(count - 1)),
    }
}
