//! Exports a recording as Perfetto trace JSON, with a track per participant, a slice per event and
//! a flow per message.
//!
//! Invariant: slices on the same track never overlap. Perfetto nests overlapping slices, and binds
//! each end of a flow to the enclosing slice.

use crate::recording::Recording;
use serde_json::{Value, json};
use squall_engine::event::{Event, EventKind};
use squall_explore::text::to_single_line;
use std::io::{self, Write};

/// Duration of a slice, in nanoseconds. Simultaneous events on a track are laid out back to back.
const SLICE_NANOS: u64 = 100;
/// Id of the first track. Perfetto treats thread 0 as the idle thread and hides it.
const FIRST_TRACK: usize = 1;

pub(super) fn write_trace(recording: &Recording, out: &mut dyn Write) -> io::Result<()> {
    write!(out, "{{\"displayTimeUnit\":\"ms\",\"traceEvents\":[")?;
    let plan = &recording.header.plan;
    let process = json!({
        "ph": "M", "pid": 1, "name": "process_name",
        "args": {"name": format!("{} seed {}", to_single_line(&plan.name), plan.seed)},
    });
    write!(out, "\n{process}")?;
    let storm = recording.lanes.len();
    let names = recording.lanes.iter().map(|lane| lane.name.as_str()).chain(["storm"]);
    for (lane, name) in names.enumerate() {
        let track = lane + FIRST_TRACK;
        let name_metadata = json!({
            "ph": "M", "pid": 1, "tid": track, "name": "thread_name", "args": {"name": name},
        });
        let sort_metadata = json!({
            "ph": "M", "pid": 1, "tid": track, "name": "thread_sort_index",
            "args": {"sort_index": track},
        });
        write!(out, ",\n{name_metadata},\n{sort_metadata}")?;
    }
    // Record the track and start time of each event's slice, indexed by event id, and the time at
    // which each track becomes free.
    let mut positions: Vec<(usize, u64)> = vec![(storm + FIRST_TRACK, 0)];
    let mut free = vec![0; storm + 1];
    for event in recording.events() {
        let lane = recording.event_lane(&event).unwrap_or(storm);
        let start = event.at.as_nanos().max(free[lane]);
        free[lane] = start + SLICE_NANOS;
        let here = (lane + FIRST_TRACK, start);
        positions.push(here);
        write!(out, ",\n{}", slice_event(recording, &event, here))?;
        let is_message = matches!(event.kind, EventKind::Deliver { .. } | EventKind::Lost { .. });
        if is_message && event.cause.0 > 0 {
            let there = positions[event.cause.0 as usize];
            write!(out, ",\n{}", flow_event("s", event.id.0, there))?;
            write!(out, ",\n{}", flow_event("f", event.id.0, here))?;
        }
    }
    writeln!(out, "\n]}}")
}

fn nanos_to_micros(nanos: u64) -> f64 {
    nanos as f64 / 1_000.0
}

/// Returns the JSON for one end of a flow arrow, placed in the middle of its slice.
fn flow_event(phase: &str, id: u64, (track, start): (usize, u64)) -> Value {
    json!({
        "ph": phase, "pid": 1, "tid": track, "ts": nanos_to_micros(start + SLICE_NANOS / 2), "id": id,
        "bp": "e", "cat": "message", "name": "message",
    })
}

fn slice_event(recording: &Recording, event: &Event, (track, start): (usize, u64)) -> Value {
    json!({
        "ph": "X", "pid": 1, "tid": track, "ts": nanos_to_micros(start), "dur": nanos_to_micros(SLICE_NANOS),
        "cat": crate::tui::query::event_kind_name(event.kind),
        "name": recording.describe_event(event),
        "args": {
            "event": event.id.to_string(),
            "cause": event.cause.to_string(),
            "place": recording.describe_location(event),
        },
    })
}
