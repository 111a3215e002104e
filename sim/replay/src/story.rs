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
const CAUSES: usize = 6;
/// Maximum number of events to include from each category, such as role changes or faults.
const TURNS: usize = 6;

/// Returns the events that explain the run's violation, in order. The list is empty if there is no
/// violation.
#[must_use]
pub fn story(recording: &Recording) -> Vec<EventId> {
    let Some(violation) = recording.violation() else { return Vec::new() };
    let mut ends: BTreeSet<EventId> = violation.witnesses.iter().copied().collect();
    ends.insert(violation.event);
    let last = ends.last().copied().unwrap_or(violation.event);
    let mut told = ends.clone();
    told.extend(ends.iter().flat_map(|end| led_to(recording, *end).take(CAUSES)));
    let nodes = 0..recording.header.nodes.len();
    let roles = nodes.clone().flat_map(|node| recording.roles(node).skip(1));
    told.extend(latest(roles.map(|(event, _)| event), last));
    if violation.witnesses.is_empty() {
        // Without witnesses, fall back to the events that last changed the nodes' fields.
        let fields =
            nodes.flat_map(|node| recording.field_names(node).map(move |name| (node, name)));
        let after = EventId(last.0 + 1);
        let set = |(node, name)| recording.change(node, Some(name), after, false);
        told.extend(latest(fields.filter_map(set), last));
    }
    let struck = |id: &EventId| recording.event(*id).filter(|event| tells(recording, event));
    let struck: Vec<Event> = recording.strikes().iter().filter_map(struck).collect();
    told.extend(latest(struck.iter().map(|event| event.id), last));
    // A node may have lost state between two key events, so also include the faults on those nodes,
    // however old.
    let places: Vec<_> = ends.iter().filter_map(|end| recording.event(*end)?.place).collect();
    let own = struck.iter().filter(|event| event.place.is_some_and(|at| places.contains(&at)));
    let own = own.map(|event| event.id).filter(|event| ends.first() < Some(event));
    told.extend(latest(own, last));
    told.into_iter().collect()
}

/// Returns the chain of causes of an event, latest first, stopping at a client invocation.
fn led_to(recording: &Recording, end: EventId) -> impl Iterator<Item = EventId> {
    let cause = |event: &Event| match event.kind {
        EventKind::Invoke => None,
        _ => recording.event(event.cause),
    };
    let causes = successors(recording.event(end), cause).skip(1);
    causes.filter(|event| tells(recording, event)).map(|event| event.id)
}

/// Returns true if `event` is worth including in the story. Excludes timers that change no state,
/// and fault starts that are already represented by a crash or pause event.
fn tells(recording: &Recording, event: &Event) -> bool {
    let brings = |id| recording.event(id).is_some_and(|effect| is_down(effect.kind));
    match event.kind {
        EventKind::Timer | EventKind::Effect | EventKind::Synced | EventKind::Idle => {
            recording.changed(event).next().is_some()
        }
        EventKind::Begin { .. } => !recording.effects(event.id).any(brings),
        EventKind::End { .. } | EventKind::Calm => false,
        _ => true,
    }
}

fn is_down(kind: EventKind) -> bool {
    matches!(kind, EventKind::Crash | EventKind::Pause)
}

/// Returns the latest `MAX_PER_CATEGORY` events at or before `last`.
fn latest(events: impl Iterator<Item = EventId>, last: EventId) -> impl Iterator<Item = EventId> {
    let events: BTreeSet<EventId> = events.filter(|event| *event <= last).collect();
    events.into_iter().rev().take(TURNS)
}
