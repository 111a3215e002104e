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
pub enum CausalOrder {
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
pub struct CausalCones {
    center: EventId,
    first: EventId,
    /// Whether each event in `first..=center` is in the causal past.
    before: Vec<bool>,
    /// Whether each event from `center` onwards is in the causal future.
    after: Vec<bool>,
}

impl CausalCones {
    /// Computes the causal past and future of `center` among the events in `first..=last`.
    #[must_use]
    pub fn new(
        recording: &Recording,
        center: EventId,
        first: EventId,
        last: EventId,
    ) -> CausalCones {
        let first = first.min(center);
        let before = mark_causal_past(recording, center, first);
        let after = mark_causal_future(recording, center, last);
        CausalCones { center, first, before, after }
    }

    /// Returns the happens-before relation of `event` to the reference event.
    #[must_use]
    pub fn causal_order(&self, event: EventId) -> CausalOrder {
        let inside = |list: &[bool], from: EventId| {
            let index = event.0.checked_sub(from.0);
            index.and_then(|index| list.get(index as usize)).copied().unwrap_or(false)
        };
        if event == self.center {
            CausalOrder::Here
        } else if inside(&self.before, self.first) {
            CausalOrder::Before
        } else if inside(&self.after, self.center) {
            CausalOrder::After
        } else {
            CausalOrder::Concurrent
        }
    }
}

fn mark_causal_past(recording: &Recording, center: EventId, first: EventId) -> Vec<bool> {
    let mut latest = vec![EventId::BEGINNING; recording.lanes.len()];
    let mut laneless_events = BTreeSet::from([center]);
    let events = recording.events_between(first, center);
    let mut in_cone = vec![false; events.len()];
    for (index, event) in events.enumerate().rev() {
        let event_lane = recording.event_lane(&event);
        let inside = laneless_events.contains(&event.id)
            || event_lane.is_some_and(|event_lane| event.id <= latest[event_lane]);
        if !inside {
            continue;
        }
        in_cone[index] = true;
        if let Some(event_lane) = event_lane {
            latest[event_lane] = latest[event_lane].max(event.id);
        }
        let Some(cause) = recording.event(event.cause) else { continue };
        match recording.event_lane(&cause) {
            Some(lane) => latest[lane] = latest[lane].max(cause.id),
            None => {
                laneless_events.insert(cause.id);
            }
        }
    }
    in_cone
}

fn mark_causal_future(recording: &Recording, center: EventId, last: EventId) -> Vec<bool> {
    let mut earliest = vec![EventId(u64::MAX); recording.lanes.len()];
    let mut laneless_events = BTreeSet::from([center]);
    let events = recording.events_between(center, last.max(center));
    let mut in_cone = vec![false; events.len()];
    for (index, event) in events.enumerate() {
        let event_lane = recording.event_lane(&event);
        let caused = laneless_events.contains(&event.cause)
            || recording.event(event.cause).is_some_and(|cause| {
                recording.event_lane(&cause).is_some_and(|lane| cause.id >= earliest[lane])
            });
        let inside = event.id == center
            || caused
            || event_lane.is_some_and(|event_lane| event.id >= earliest[event_lane]);
        if !inside {
            continue;
        }
        in_cone[index] = true;
        match event_lane {
            // A lost message never reaches its receiver, so it cannot affect later events on the
            // lane.
            Some(event_lane) if !matches!(event.kind, EventKind::Lost { .. }) => {
                earliest[event_lane] = earliest[event_lane].min(event.id);
            }
            Some(_) => {}
            None => {
                laneless_events.insert(event.id);
            }
        }
    }
    in_cone
}
