//! Attributes the messages between real programs to client operations.
//!
//! A program is opaque, so this is an estimate. A message belongs to the operation whose event
//! caused it, at once or after a short wake-up. A retry comes later, and maybe over another
//! connection, so it is recognised by its sender and its text. Any other late message, such as a
//! slow response, belongs to the operation that last reached its sender, if that is still pending.

use super::folding::{HANDOVER, RETRANSMITS};
use super::record::BufferedEvent;
use squall_engine::class::Topic;
use squall_engine::event::EventKind;
use squall_engine::ids::{EventId, NodeId, Time};
use squall_engine::trace::OperationRecord;
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of events to walk back from a retry when looking for its TCP handshake.
const HANDSHAKE_EVENTS_MAX: usize = 24;

/// A message between programs that belongs to an operation.
#[derive(Clone, Copy, Debug)]
pub(super) struct OperationMessage {
    pub(super) event: EventId,
    /// If this is a duplicate, the first delivery of the same message for the same operation.
    pub(super) repeats: Option<EventId>,
    /// Whether the message only opens or closes a connection.
    pub(super) is_control: bool,
}

/// The messages of each operation, by the event that invoked it.
pub(super) type OperationMessages = BTreeMap<EventId, Vec<OperationMessage>>;

/// The sender and the text of a message.
type Content<'a> = (NodeId, &'a str);

struct Attribution<'a> {
    events: &'a BTreeMap<EventId, BufferedEvent>,
    /// Maps an event to (its operation, the time of the latest input that led to the event).
    owners: BTreeMap<EventId, (EventId, Time)>,
    /// The event that completed each operation.
    completions: BTreeMap<EventId, EventId>,
    /// Maps a message's content, then an operation that sent it, to the first delivery.
    sent: BTreeMap<Content<'a>, BTreeMap<EventId, Option<EventId>>>,
    /// The nodes that have sent a payload for each operation.
    senders: BTreeSet<(EventId, NodeId)>,
    /// The contents of messages that belong to no operation, such as heartbeats.
    background: BTreeSet<Content<'a>>,
    /// For each node, the operation for which it most recently received a payload.
    last_received: BTreeMap<NodeId, EventId>,
    messages: OperationMessages,
}

pub(super) fn attribute_messages(
    events: &BTreeMap<EventId, BufferedEvent>,
    history: &[OperationRecord],
) -> OperationMessages {
    let completions = history.iter().filter_map(|call| Some((call.invoked, call.completed?)));
    let mut state = Attribution {
        events,
        owners: BTreeMap::new(),
        completions: completions.collect(),
        sent: BTreeMap::new(),
        senders: BTreeSet::new(),
        background: BTreeSet::new(),
        last_received: BTreeMap::new(),
        messages: BTreeMap::new(),
    };
    for (id, event) in events {
        state.add(*id, event);
    }
    state.messages
}

/// Returns the sender and the payload's text of a message between two programs.
pub(super) fn content(event: &BufferedEvent) -> Option<Content<'_>> {
    let (from, to, prefix) = match event.kind {
        EventKind::Deliver { from, .. } => (from, event.place?, 0),
        EventKind::Lost { from, to, loss } => (from, to, loss.describe().len() + ": ".len()),
        _ => return None,
    };
    let text = event.text.get(prefix..)?.split(" · ").next()?;
    let text = if event.class.is_retransmission { text.get(RETRANSMITS.len()..)? } else { text };
    (!from.is_client() && !to.is_client() && event.class.topic != Topic::Ack)
        .then_some((from, text))
}

/// Like [`content`], but omits the segments that only open or close connections.
pub(super) fn payload(event: &BufferedEvent) -> Option<Content<'_>> {
    if is_control(event) { None } else { content(event) }
}

fn is_control(event: &BufferedEvent) -> bool {
    matches!(event.class.topic, Topic::Connect | Topic::Handshake | Topic::Reset)
}

impl<'a> Attribution<'a> {
    fn add(&mut self, id: EventId, event: &'a BufferedEvent) {
        let inherited = self.owners.get(&event.cause).copied();
        let inherited = inherited.filter(|(operation, _)| self.is_pending(*operation, id));
        let caused_by = inherited.map(|(operation, _)| operation);
        let owner = match (event.kind, content(event)) {
            (EventKind::Invoke, _) => Some((id, event.at)),
            (EventKind::Timer, _) => inherited.filter(|(_, at)| event.at.since(*at) <= HANDOVER),
            (_, Some(content)) => {
                self.add_message(id, event, content, caused_by).map(|owner| (owner, event.at))
            }
            (EventKind::Effect | EventKind::Idle, _) => inherited,
            (EventKind::Synced, _) => caused_by.map(|owner| (owner, event.at)),
            (EventKind::Deliver { from, .. }, _) if from.is_client() => {
                caused_by.map(|owner| (owner, event.at))
            }
            _ => None,
        };
        if matches!(event.kind, EventKind::Deliver { .. }) && !is_control(event) {
            self.last_received.extend(event.place.zip(owner.map(|(operation, _)| operation)));
        }
        self.owners.extend(owner.map(|owner| (id, owner)));
    }

    fn is_pending(&self, operation: EventId, now: EventId) -> bool {
        self.completions.get(&operation).is_none_or(|end| now < *end)
    }

    /// Records a message, and returns its operation.
    fn add_message(
        &mut self,
        id: EventId,
        event: &BufferedEvent,
        content: Content<'a>,
        caused_by: Option<EventId>,
    ) -> Option<EventId> {
        let is_control = is_control(event);
        let owner = if is_control { caused_by } else { self.find_owner(id, content, caused_by) };
        let Some(owner) = owner else {
            self.background.insert(content);
            return None;
        };
        if caused_by.is_none() {
            self.add_handshake(owner, event);
        }
        let mut repeats = None;
        if !is_control {
            self.senders.insert((owner, content.0));
            let first = self.sent.entry(content).or_default().entry(owner).or_default();
            if matches!(event.kind, EventKind::Deliver { .. }) {
                // Copies of a broadcast are not retries. Their `kind` and send time are equal.
                let is_retry = |first: &EventId| self.events[first].kind != event.kind;
                if !event.class.is_retransmission {
                    repeats = first.filter(is_retry);
                }
                first.get_or_insert(id);
            }
        }
        let message = OperationMessage { event: id, repeats, is_control };
        self.messages.entry(owner).or_default().push(message);
        Some(owner)
    }

    /// Records the messages that opened a connection just before `retry` was sent over it.
    fn add_handshake(&mut self, owner: EventId, retry: &BufferedEvent) {
        let (mut handshake, mut later) = (Vec::new(), retry);
        for _ in 0..HANDSHAKE_EVENTS_MAX {
            let id = later.cause;
            let Some(event) = self.events.get(&id) else { return };
            let has_waited = later.kind == EventKind::Timer && later.at.since(event.at) > HANDOVER;
            if has_waited || self.owners.contains_key(&id) {
                return;
            }
            if content(event).is_some() {
                // Mark the handshake as control traffic, which ranks below payloads in a story.
                handshake.push(OperationMessage { event: id, repeats: None, is_control: true });
                if event.class.topic == Topic::Connect {
                    return self.messages.entry(owner).or_default().extend(handshake);
                }
            }
            later = event;
        }
    }

    /// Returns true if an operation has had no message for a while, as before a retry.
    fn is_waiting(&self, operation: EventId, now: EventId) -> bool {
        let last = self.messages.get(&operation).and_then(|messages| messages.last());
        last.is_none_or(|it| self.events[&now].at.since(self.events[&it.event].at) > HANDOVER)
    }

    /// Returns the operation that a payload belongs to. This is usually the operation that caused
    /// it. For a retry, it is the pending operation that sent the same content earlier.
    fn find_owner(
        &self,
        id: EventId,
        content: Content<'a>,
        caused_by: Option<EventId>,
    ) -> Option<EventId> {
        if self.background.contains(&content) {
            return caused_by;
        }
        let current = self.last_received.get(&content.0).copied();
        let current = current.filter(|operation| self.is_pending(*operation, id));
        let Some(earlier) = self.sent.get(&content) else { return caused_by.or(current) };
        let is_own = |operation: &EventId| {
            earlier.contains_key(operation) || !self.senders.contains(&(*operation, content.0))
        };
        let can_retry = |operation: &EventId| {
            self.is_pending(*operation, id)
                && (caused_by.is_none() || self.is_waiting(*operation, id))
        };
        let retried = || earlier.keys().rev().copied().find(can_retry);
        caused_by.filter(is_own).or_else(retried).or(caused_by).or(current)
    }
}
