//! Finds the messages that Rust nodes keep exchanging while a client makes no progress, and the
//! redirects that the client gets.

use super::index::{EventIndex, input_kind, tokens};
use super::record::BufferedEvent;
use super::stuck::find_outage;
use squall_check::markup::format_number;
use squall_engine::event::EventKind;
use squall_engine::ids::{EventId, NodeId};
use squall_engine::sorted::sort_small_by_key;
use squall_engine::trace::OperationRecord;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// A kind of message repeats if at least this many arrive in the second half of a stall.
const REPEATS_MIN: usize = 3;
/// The most kinds of repeating message that an excerpt shows.
const KINDS_MAX: usize = 4;
/// The most events that an excerpt shows of each kind, each from another sender.
const SENDERS_MAX: usize = 2;
/// The number of redirects that a client follows in one attempt.
const LOOP_REDIRECTS_MIN: usize = 16;

/// The messages that repeat until a liveness check fails.
pub(super) struct Stall<'a> {
    /// The key of the stalled operation, if the repeating messages mention it.
    key: Option<&'a str>,
    /// The most frequent kinds first.
    repeats: Vec<Repeat<'a>>,
    /// Whether the nodes keep working on the operation or on others, and do not merely wait.
    pub(super) is_busy: bool,
    /// The messages and timers that belong to other work, which a story leaves out.
    unrelated: BTreeSet<EventId>,
}

struct Repeat<'a> {
    kind: &'a str,
    events: Vec<EventId>,
}

impl<'a> Stall<'a> {
    /// Returns `None` unless a client of Rust nodes is stalled, and messages repeat meanwhile.
    pub(super) fn find(index: &EventIndex<'a>) -> Option<Stall<'a>> {
        if index.has_programs || !index.is_late {
            return None;
        }
        let is_invocation = |id: &EventId| index.get(*id).kind == EventKind::Invoke;
        let witness = index.witnesses().into_iter().find(is_invocation)?;
        let outage = find_outage(index, witness)?;
        let start = index.events.range(outage.first_failure..).next()?.1.at;
        let middle = start + index.violation.at.since(start) / 2;
        let is_late_message = |(id, event): &(EventId, &BufferedEvent)| {
            *id <= index.violation.event && event.at >= middle && sender(event).is_some()
        };
        let mut messages: Vec<_> = index.handlers().filter(is_late_message).collect();
        let stalled = index.operation(witness)?;
        let redirects = find_redirects(index, stalled);
        let is_loop = redirects.as_ref().is_some_and(|redirects| redirects.is_loop);
        let mut key = find_key(index, stalled);
        if is_loop {
            key = key.or(list_words(stalled).next());
        }
        let mut repeats = group_repeats(&messages, key);
        if repeats.is_empty() && !is_loop {
            // Messages without any key, such as those of an election, can stall every operation.
            let keys: BTreeSet<&str> = index.history.iter().flat_map(list_words).collect();
            messages.retain(|(_, event)| !tokens(&event.text).any(|word| keys.contains(word)));
            (key, repeats) = (None, group_repeats(&messages, None));
        }
        let mut events = repeats.iter().flat_map(|repeat| &repeat.events);
        let is_busy = is_loop || key.is_some() || events.any(|id| index.get(*id).changes_state());
        repeats.extend(redirects.map(|redirects| redirects.repeat));
        let unrelated = key.map(|key| find_unrelated(index, key, is_loop)).unwrap_or_default();
        (!repeats.is_empty()).then_some(Stall { key, repeats, is_busy, unrelated })
    }

    pub(super) fn is_unrelated(&self, id: EventId) -> bool {
        self.unrelated.contains(&id)
    }

    /// Returns the latest events of each repeating kind, with the most telling first.
    pub(super) fn examples(&self, index: &EventIndex<'_>) -> Vec<EventId> {
        let mut examples: Vec<EventId> = Vec::new();
        for _ in 0..SENDERS_MAX {
            for repeat in &self.repeats {
                let shown = examples.iter().filter(|id| repeat.events.contains(id));
                let sender_of = |id: &EventId| find_ends(index.get(*id)).map(|(from, _)| from);
                let senders: Vec<_> = shown.map(sender_of).collect();
                let is_new = |id: &&EventId| !senders.contains(&sender_of(id));
                examples.extend(repeat.events.iter().rev().find(is_new));
            }
        }
        examples
    }

    /// Describes the repetitions that an event stands for.
    pub(super) fn describe_repeats_of(&self, id: EventId) -> Option<String> {
        let repeat = self.repeats.iter().find(|repeat| repeat.events.contains(&id))?;
        Some(format!("repeats ×{}", format_number(repeat.events.len() as u64)))
    }

    /// Lists the repeating kinds, such as `messages for x repeat (Prepare ×82, Conflict ×55)`.
    pub(super) fn describe(&self) -> String {
        let format = |Repeat { kind, events }: &Repeat<'_>| {
            format!("{kind} ×{}", format_number(events.len() as u64))
        };
        let kinds: Vec<String> = self.repeats.iter().map(format).collect();
        let key = self.key.map(|key| format!(" for {key}")).unwrap_or_default();
        format!("messages{key} repeat ({})", kinds.join(", "))
    }
}

/// Returns the sender of a message from one node to another, or `None` for any other event.
fn sender(event: &BufferedEvent) -> Option<NodeId> {
    let (from, to) = find_ends(event)?;
    (from != to && !from.is_client() && !to.is_client()).then_some(from)
}

/// Returns the sender and the recipient of a message that is delivered or lost.
fn find_ends(event: &BufferedEvent) -> Option<(NodeId, NodeId)> {
    match (event.kind, event.place) {
        (EventKind::Deliver { from, .. }, Some(to)) | (EventKind::Lost { from, to, .. }, _) => {
            Some((from, to))
        }
        _ => None,
    }
}

/// Returns the timers and the messages between nodes that mention other keys than `key`. A loop of
/// redirects involves no other node, so there it also returns every kind that keeps repeating.
fn find_unrelated(index: &EventIndex<'_>, key: &str, is_loop: bool) -> BTreeSet<EventId> {
    let keys: BTreeSet<&str> = index.history.iter().flat_map(list_words).collect();
    let mut by_kind: BTreeMap<&str, Vec<EventId>> = BTreeMap::new();
    for (id, event) in index.handlers() {
        let is_internal = sender(event).is_some() || event.kind == EventKind::Timer;
        let mentions_key = tokens(&event.text).any(|word| word == key);
        if is_internal && !mentions_key && event.role_change.is_none() {
            by_kind.entry(input_kind(event)).or_default().push(id);
        }
    }
    let mut unrelated = BTreeSet::new();
    for events in by_kind.into_values() {
        let is_background = is_loop && events.len() >= REPEATS_MIN;
        let has_key = |id: &EventId| tokens(&index.get(*id).text).any(|word| keys.contains(word));
        unrelated.extend(events.into_iter().filter(|id| is_background || has_key(id)));
    }
    unrelated
}

/// The replies that a stalled operation has got. None has completed it, so they are redirects.
struct Redirects<'a> {
    repeat: Repeat<'a>,
    /// Whether nodes have sent the client to each other for as long as it follows them.
    is_loop: bool,
}

fn find_redirects<'a>(index: &EventIndex<'a>, stalled: &OperationRecord) -> Option<Redirects<'a>> {
    let client = index.get(stalled.invoked).place?;
    let completions: BTreeSet<_> = index.history.iter().filter_map(|call| call.completed).collect();
    let (mut events, mut followed, mut last_reply) = (Vec::new(), 0, None);
    let later =
        index.events.range(stalled.invoked..).filter(|(_, event)| event.place == Some(client));
    for (id, event) in later.take_while(|(id, _)| **id <= index.violation.event) {
        match event.kind {
            EventKind::Deliver { .. } if !completions.contains(id) => {
                events.push(*id);
                last_reply = Some(event.at);
            }
            EventKind::Retry if last_reply == Some(event.at) => followed += 1,
            _ => {}
        }
    }
    if events.len() < REPEATS_MIN {
        return None;
    }
    let is_loop = followed >= LOOP_REDIRECTS_MIN;
    Some(Redirects { repeat: Repeat { kind: "redirect", events }, is_loop })
}

/// Returns the arguments of an operation that are words, such as the `x` of `Write x=5`.
fn list_words(call: &OperationRecord) -> impl Iterator<Item = &str> {
    tokens(&call.operation).skip(1).filter(|word| word.starts_with(char::is_alphabetic))
}

/// Returns the first argument of an operation that is a word and that another operation has too,
/// such as the `x` of `Write x=5`.
fn find_key<'a>(index: &EventIndex<'a>, stalled: &'a OperationRecord) -> Option<&'a str> {
    let is_shared = |word: &&str| {
        let mut others = index.history.iter().filter(|call| call.invoked != stalled.invoked);
        others.any(|call| list_words(call).any(|other| other == *word))
    };
    list_words(stalled).find(is_shared)
}

fn group_repeats<'a>(
    messages: &[(EventId, &'a BufferedEvent)],
    key: Option<&str>,
) -> Vec<Repeat<'a>> {
    let mut by_kind: BTreeMap<&str, Vec<EventId>> = BTreeMap::new();
    for (id, event) in messages {
        if key.is_none_or(|key| tokens(&event.text).any(|word| word == key)) {
            by_kind.entry(input_kind(event)).or_default().push(*id);
        }
    }
    let frequent = by_kind.into_iter().filter(|(_, events)| events.len() >= REPEATS_MIN);
    let mut repeats: Vec<Repeat<'a>> =
        frequent.map(|(kind, events)| Repeat { kind, events }).collect();
    sort_small_by_key(&mut repeats, |repeat| Reverse(repeat.events.len()));
    repeats.truncate(KINDS_MAX);
    repeats
}
