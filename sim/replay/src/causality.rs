//! Computes the causal past and future (the causal cones) of an event.
//!
//! Invariant: on each lane, the causal past is a prefix and the causal future is a suffix, so one
//! boundary event per lane describes each cone. Fault events without a lane have causes, but no
//! order among themselves.

use crate::recording::Recording;
use squall_engine::event::EventKind;
use squall_engine::ids::EventId;
use std::collections::BTreeSet;

/// The happens-before relation of an event to a reference event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cone {
    /// The event happens before the reference event.
    Before,
    /// The event is the reference event itself.
    Here,
    /// The event happens after the reference event.
    After,
    /// The two events are concurrent: neither happens before the other.
    Concurrent,
}

/// The causal past and future of one event, limited to a range of the run's events.
#[derive(Clone, Debug)]
pub struct Cones {
    center: EventId,
    first: EventId,
    /// Whether each event in `first..=center` is in the causal past.
    before: Vec<bool>,
    /// Whether each event from `center` onwards is in the causal future.
    after: Vec<bool>,
}

impl Cones {
    /// Computes the causal past and future of `center` among the events in `first..=last`.
    #[must_use]
    pub fn of(recording: &Recording, center: EventId, first: EventId, last: EventId) -> Cones {
        let first = first.min(center);
        let before = past(recording, center, first);
        let after = future(recording, center, last);
        Cones { center, first, before, after }
    }

    /// Returns the happens-before relation of `event` to the reference event.
    #[must_use]
    pub fn stands(&self, event: EventId) -> Cone {
        let inside = |list: &[bool], from: EventId| {
            let index = event.0.checked_sub(from.0);
            index.and_then(|index| list.get(index as usize)).copied().unwrap_or(false)
        };
        if event == self.center {
            Cone::Here
        } else if inside(&self.before, self.first) {
            Cone::Before
        } else if inside(&self.after, self.center) {
            Cone::After
        } else {
            Cone::Concurrent
        }
    }
}

fn past(recording: &Recording, center: EventId, first: EventId) -> Vec<bool> {
    let mut latest = vec![EventId::BEGINNING; recording.lanes.len()];
    let mut storm = BTreeSet::from([center]);
    let events = recording.between(first, center);
    let mut found = vec![false; events.len()];
    for (index, event) in events.enumerate().rev() {
        let own = recording.lane(&event);
        let inside = storm.contains(&event.id) || own.is_some_and(|own| event.id <= latest[own]);
        if !inside {
            continue;
        }
        found[index] = true;
        if let Some(own) = own {
            latest[own] = latest[own].max(event.id);
        }
        let Some(cause) = recording.event(event.cause) else { continue };
        match recording.lane(&cause) {
            Some(lane) => latest[lane] = latest[lane].max(cause.id),
            None => {
                storm.insert(cause.id);
            }
        }
    }
    found
}

fn future(recording: &Recording, center: EventId, last: EventId) -> Vec<bool> {
    let mut earliest = vec![EventId(u64::MAX); recording.lanes.len()];
    let mut storm = BTreeSet::from([center]);
    let events = recording.between(center, last.max(center));
    let mut found = vec![false; events.len()];
    for (index, event) in events.enumerate() {
        let own = recording.lane(&event);
        let caused = storm.contains(&event.cause)
            || recording.event(event.cause).is_some_and(|cause| {
                recording.lane(&cause).is_some_and(|lane| cause.id >= earliest[lane])
            });
        let inside =
            event.id == center || caused || own.is_some_and(|own| event.id >= earliest[own]);
        if !inside {
            continue;
        }
        found[index] = true;
        match own {
            // A lost message never reaches its receiver, so it cannot affect later events on the
            // lane.
            Some(own) if !matches!(event.kind, EventKind::Lost { .. }) => {
                earliest[own] = earliest[own].min(event.id);
            }
            Some(_) => {}
            None => {
                storm.insert(event.id);
            }
        }
    }
    found
}
