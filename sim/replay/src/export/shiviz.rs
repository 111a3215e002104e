//! Exports a recording as a ShiViz log, in which each event carries its host's vector clock.
//!
//! Invariant: every host's clock starts at 1, even if the log starts in the middle of the run.

use crate::recording::Recording;
use serde_json::{Map, Value};
use squall_engine::event::Event;
use squall_engine::ids::EventId;
use std::collections::BTreeMap;
use std::io::{self, Write};

/// A vector clock that maps each known host to its event count.
type VectorClock = BTreeMap<usize, u64>;

/// Maximum number of events in the log. ShiViz renders the whole log in the browser.
const MAX_EVENTS: u64 = 2_000;

/// Writes the whole run or, if the run is too long, the last `MAX_EVENTS` events up to `at`.
pub(super) fn write_log(recording: &Recording, at: EventId, out: &mut dyn Write) -> io::Result<()> {
    let all = recording.last_event_id().0 <= MAX_EVENTS;
    let until = if all { recording.last_event_id() } else { at };
    let from = if all { 1 } else { (until.0 + 1).saturating_sub(MAX_EVENTS).max(1) };
    writeln!(out, "(?<event>.*)\\n(?<host>\\S*) (?<clock>\\{{.*\\}})")?;
    writeln!(out)?;
    let storm = recording.lanes.len();
    let mut hosts: Vec<VectorClock> = vec![VectorClock::new(); storm + 1];
    // Vector clocks of the events whose effects have not all been written yet.
    let mut sent: BTreeMap<EventId, VectorClock> = BTreeMap::new();
    for event in recording.events_between(EventId(from), until) {
        let host = recording.event_lane(&event).unwrap_or(storm);
        let cause_clock = sent.get(&event.cause).cloned().unwrap_or_default();
        for (other, count) in cause_clock {
            let known = hosts[host].entry(other).or_default();
            *known = (*known).max(count);
        }
        *hosts[host].entry(host).or_default() += 1;
        if recording.effects(event.cause).last() == Some(event.id) {
            sent.remove(&event.cause);
        }
        if recording.effects(event.id).next().is_some() {
            sent.insert(event.id, hosts[host].clone());
        }
        write_entry(recording, &event, &hosts[host], host, out)?;
    }
    Ok(())
}

fn write_entry(
    recording: &Recording,
    event: &Event,
    clock: &VectorClock,
    host: usize,
    out: &mut dyn Write,
) -> io::Result<()> {
    let name = |lane: usize| recording.lanes.get(lane).map_or("storm", |lane| &lane.name);
    let counts = clock.iter().map(|(lane, count)| (name(*lane).to_string(), Value::from(*count)));
    let clock = Value::Object(counts.collect::<Map<String, Value>>());
    writeln!(
        out,
        "{} {} {}",
        event.id,
        recording.describe_location(event),
        recording.describe_event(event)
    )?;
    writeln!(out, "{} {clock}", name(host))
}
