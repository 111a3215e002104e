//! Selects the events that explain a violation: the violation and its witnesses, their causes, and
//! the preceding faults and role changes.
//!
//! Invariant: the story always includes the violation and its witnesses, and no later event. Every
//! story event exists in the recording.

use crate::recording::Recording;
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::EventId;
use std::collections::BTreeSet;
use std::iter::successors;

/// Maximum number of causes to include for the violation and for each witness.
const MAX_CAUSES: usize = 6;
/// Maximum number of events to include from each category, such as role changes or faults.
const MAX_PER_CATEGORY: usize = 6;

/// Returns the events that explain the run's violation, in order. The list is empty if there is no
/// violation.
#[must_use]
pub fn build_story(recording: &Recording) -> Vec<EventId> {
    let Some(violation) = recording.violation() else { return Vec::new() };
    let mut key_events: BTreeSet<EventId> = violation.witnesses.iter().copied().collect();
    key_events.insert(violation.event);
    let last = key_events.last().copied().unwrap_or(violation.event);
    let mut selected = key_events.clone();
    selected
        .extend(key_events.iter().flat_map(|end| cause_chain(recording, *end).take(MAX_CAUSES)));
    let nodes = 0..recording.header.nodes.len();
    let roles = nodes.clone().flat_map(|node| recording.role_changes(node).skip(1));
    selected.extend(take_latest(roles.map(|(event, _)| event), last));
    if violation.witnesses.is_empty() {
        // Without witnesses, fall back to the events that last changed the nodes' fields.
        let fields =
            nodes.flat_map(|node| recording.field_names(node).map(move |name| (node, name)));
        let after = EventId(last.0 + 1);
        let last_change = |(node, name)| recording.find_change(node, Some(name), after, false);
        selected.extend(take_latest(fields.filter_map(last_change), last));
    }
    let relevant_fault =
        |id: &EventId| recording.event(*id).filter(|event| is_relevant_event(recording, event));
    let faults: Vec<Event> = recording.fault_events().iter().filter_map(relevant_fault).collect();
    selected.extend(take_latest(faults.iter().map(|event| event.id), last));
    // A node may have lost state between two key events, so also include the faults on those nodes,
    // however old.
    let participants: Vec<_> =
        key_events.iter().filter_map(|end| recording.event(*end)?.place).collect();
    let local_faults =
        faults.iter().filter(|event| event.place.is_some_and(|at| participants.contains(&at)));
    let local_faults =
        local_faults.map(|event| event.id).filter(|event| key_events.first() < Some(event));
    selected.extend(take_latest(local_faults, last));
    selected.into_iter().collect()
}

/// Returns the chain of causes of an event, latest first, stopping at a client invocation.
fn cause_chain(recording: &Recording, end: EventId) -> impl Iterator<Item = EventId> {
    let cause = |event: &Event| match event.kind {
        EventKind::Invoke => None,
        _ => recording.event(event.cause),
    };
    let causes = successors(recording.event(end), cause).skip(1);
    causes.filter(|event| is_relevant_event(recording, event)).map(|event| event.id)
}

/// Returns true if `event` is worth including in the story. Excludes timers that change no state,
/// and fault starts that are already represented by a crash or pause event.
fn is_relevant_event(recording: &Recording, event: &Event) -> bool {
    let stops_node = |id| recording.event(id).is_some_and(|effect| is_crash_or_pause(effect.kind));
    match event.kind {
        EventKind::Timer | EventKind::Effect | EventKind::Synced | EventKind::Idle => {
            recording.changed_fields(event).next().is_some()
        }
        EventKind::Begin { .. } => !recording.effects(event.id).any(stops_node),
        EventKind::End { .. } | EventKind::Calm => false,
        _ => true,
    }
}

fn is_crash_or_pause(kind: EventKind) -> bool {
    matches!(kind, EventKind::Crash | EventKind::Pause)
}

/// Returns the latest `MAX_PER_CATEGORY` events at or before `last`.
fn take_latest(
    events: impl Iterator<Item = EventId>,
    last: EventId,
) -> impl Iterator<Item = EventId> {
    let events: BTreeSet<EventId> = events.filter(|event| *event <= last).collect();
    events.into_iter().rev().take(MAX_PER_CATEGORY)
}
