//! Exports a recording as Perfetto trace JSON, with a track per participant, a slice per event and
//! a flow per message.
//!
//! Invariant: slices on the same track never overlap. Perfetto nests overlapping slices, and binds
//! each end of a flow to the enclosing slice.

use crate::recording::Recording;
use serde_json::{Value, json};
use squall_engine::event::{Event, EventKind};
use squall_explore::text::one_line;
use std::io::{self, Write};

/// Duration of a slice, in nanoseconds. Simultaneous events on a track are laid out back to back.
const SLICE: u64 = 100;
/// Id of the first track. Perfetto treats thread 0 as the idle thread and hides it.
const FIRST: usize = 1;

pub(super) fn write(recording: &Recording, out: &mut dyn Write) -> io::Result<()> {
    write!(out, "{{\"displayTimeUnit\":\"ms\",\"traceEvents\":[")?;
    let plan = &recording.header.plan;
    let process = json!({
        "ph": "M", "pid": 1, "name": "process_name",
        "args": {"name": format!("{} seed {}", one_line(&plan.name), plan.seed)},
    });
    write!(out, "\n{process}")?;
    let storm = recording.lanes.len();
    let names = recording.lanes.iter().map(|lane| lane.name.as_str()).chain(["storm"]);
    for (lane, name) in names.enumerate() {
        let track = lane + FIRST;
        let named = json!({
            "ph": "M", "pid": 1, "tid": track, "name": "thread_name", "args": {"name": name},
        });
        let placed = json!({
            "ph": "M", "pid": 1, "tid": track, "name": "thread_sort_index",
            "args": {"sort_index": track},
        });
        write!(out, ",\n{named},\n{placed}")?;
    }
    // Record the track and start time of each event's slice, indexed by event id, and the time at
    // which each track becomes free.
    let mut places: Vec<(usize, u64)> = vec![(storm + FIRST, 0)];
    let mut free = vec![0; storm + 1];
    for event in recording.events() {
        let lane = recording.lane(&event).unwrap_or(storm);
        let begins = event.at.as_nanos().max(free[lane]);
        free[lane] = begins + SLICE;
        let here = (lane + FIRST, begins);
        places.push(here);
        write!(out, ",\n{}", slice(recording, &event, here))?;
        let is_message = matches!(event.kind, EventKind::Deliver { .. } | EventKind::Lost { .. });
        if is_message && event.cause.0 > 0 {
            let there = places[event.cause.0 as usize];
            write!(out, ",\n{}", flow("s", event.id.0, there))?;
            write!(out, ",\n{}", flow("f", event.id.0, here))?;
        }
    }
    writeln!(out, "\n]}}")
}

fn micros(nanos: u64) -> f64 {
    nanos as f64 / 1_000.0
}

/// Returns the JSON for one end of a flow arrow, placed in the middle of its slice.
fn flow(phase: &str, id: u64, (track, begins): (usize, u64)) -> Value {
    json!({
        "ph": phase, "pid": 1, "tid": track, "ts": micros(begins + SLICE / 2), "id": id,
        "bp": "e", "cat": "message", "name": "message",
    })
}

fn slice(recording: &Recording, event: &Event, (track, begins): (usize, u64)) -> Value {
    json!({
        "ph": "X", "pid": 1, "tid": track, "ts": micros(begins), "dur": micros(SLICE),
        "cat": crate::query::kind_of(event.kind),
        "name": recording.words(event),
        "args": {
            "event": event.id.to_string(),
            "cause": event.cause.to_string(),
            "place": recording.place(event),
        },
    })
}
