//! Exports the causal past of an event as a Mermaid sequence diagram or a Graphviz graph.

use crate::causality::{CausalCones, CausalOrder};
use crate::recording::Recording;
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::EventId;
use squall_explore::text::to_single_line;
use std::io::{self, Write};

/// Maximum number of events in a diagram. Larger diagrams are unreadable.
const MAX_EVENTS: usize = 40;

/// Returns the most recent events in the causal past of `at`, and the number of earlier events
/// omitted.
fn recent_causal_past(recording: &Recording, at: EventId) -> (Vec<Event>, usize) {
    let cones = CausalCones::new(recording, at, EventId(1), at);
    let inside = |event: &Event| {
        matches!(cones.causal_order(event.id), CausalOrder::Before | CausalOrder::Here)
    };
    let is_relevant = |event: &Event| event.kind != EventKind::Idle || event.id == at;
    let mut events: Vec<Event> = recording.events().filter(inside).filter(is_relevant).collect();
    let omitted = events.len().saturating_sub(MAX_EVENTS);
    (events.split_off(omitted), omitted)
}

pub(super) fn write_mermaid(
    recording: &Recording,
    at: EventId,
    out: &mut dyn Write,
) -> io::Result<()> {
    let (events, omitted) = recent_causal_past(recording, at);
    writeln!(out, "sequenceDiagram")?;
    let storm = events.iter().any(|event| recording.event_lane(event).is_none());
    for lane in &recording.lanes {
        writeln!(out, "    participant {}", escape_mermaid(&lane.name))?;
    }
    if storm {
        writeln!(out, "    participant storm")?;
    }
    let first = recording.lanes.first().map_or("storm", |lane| &lane.name);
    if omitted > 0 {
        writeln!(out, "    Note over {first}: {}", format_omitted_note(omitted))?;
    }
    for event in events {
        let (id, description) = (
            escape_mermaid(&event.id.to_string()),
            escape_mermaid(&recording.describe_event(&event)),
        );
        let line = match (event.kind, event.place) {
            (EventKind::Deliver { from, .. }, Some(to)) => {
                format!("{}->>{}: {id} {description}", recording.name(from), recording.name(to))
            }
            (EventKind::Lost { from, to, .. }, _) => {
                format!("{}-x{}: {id} {description}", recording.name(from), recording.name(to))
            }
            (_, Some(participant)) => {
                format!("Note over {}: {id} {description}", recording.name(participant))
            }
            (_, None) => format!("Note over storm: {id} {description}"),
        };
        writeln!(out, "    {line}")?;
    }
    Ok(())
}

fn format_omitted_note(omitted: usize) -> String {
    match omitted {
        1 => "1 event before these is left out".to_string(),
        _ => format!("{omitted} events before these are left out"),
    }
}

/// Escapes text for Mermaid, which treats `;` and `#` as syntax, renders HTML, and ends a label at
/// a newline.
fn escape_mermaid(text: &str) -> String {
    let escape = |ch: char| match ch {
        '#' => "#35;".to_string(),
        ';' => "#59;".to_string(),
        '<' => "#lt;".to_string(),
        '>' => "#gt;".to_string(),
        other => other.to_string(),
    };
    to_single_line(text).chars().map(escape).collect()
}

pub(super) fn write_dot(recording: &Recording, at: EventId, out: &mut dyn Write) -> io::Result<()> {
    let (events, omitted) = recent_causal_past(recording, at);
    writeln!(out, "digraph past {{")?;
    writeln!(out, "    rankdir=TB; node [shape=box, fontname=monospace];")?;
    if omitted > 0 {
        writeln!(out, "    // {}", format_omitted_note(omitted))?;
    }
    let is_included = |id: EventId| events.iter().any(|event| event.id == id);
    for event in &events {
        let label = format!(
            "{} {}\n{}",
            event.id,
            recording.describe_location(event),
            recording.describe_event(event)
        );
        let bold = if event.id == at { ", penwidth=3" } else { "" };
        writeln!(out, "    e{} [label={label:?}{bold}];", event.id.0)?;
        let before = recording.event_lane(event);
        let before = before.and_then(|lane| recording.previous_on_lane(lane, event.id));
        if let Some(before) = before.filter(|before| is_included(*before) && *before != event.cause)
        {
            writeln!(out, "    e{} -> e{} [style=dotted];", before.0, event.id.0)?;
        }
        if is_included(event.cause) {
            writeln!(out, "    e{} -> e{};", event.cause.0, event.id.0)?;
        }
    }
    writeln!(out, "}}")
}
