//! Exports a recording in the file formats of other tools.

mod edn;
mod graph;
mod perfetto;
mod shiviz;

use crate::recording::Recording;
use serde_json::json;
use squall_engine::ids::EventId;
use std::io::{self, Write};

/// A file format that a recording can be exported to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// JSON Lines, with one object that describes each event.
    JsonLines,
    /// A ShiViz log with vector clocks.
    Shiviz,
    /// A Perfetto trace, with a slice per event and a flow per message.
    Perfetto,
    /// The client history in Jepsen's EDN format.
    JepsenEdn,
    /// A Mermaid sequence diagram of an event's causal past.
    Mermaid,
    /// A Graphviz graph of an event's causal past.
    Dot,
}

/// Writes a recording in the given format. Diagrams show the causal past of event `at`. If the run
/// is too long for a ShiViz log, the log ends at that event.
///
/// # Errors
/// Returns an error if writing fails, or if the format cannot represent the recording.
pub fn export(
    recording: &Recording,
    format: Format,
    at: EventId,
    out: &mut dyn Write,
) -> io::Result<()> {
    match format {
        Format::JsonLines => write_json_lines(recording, out),
        Format::Shiviz => shiviz::write_log(recording, at, out),
        Format::Perfetto => perfetto::write_trace(recording, out),
        Format::JepsenEdn => recording.write_history(None, out),
        Format::Mermaid => graph::write_mermaid(recording, at, out),
        Format::Dot => graph::write_dot(recording, at, out),
    }
}

fn write_json_lines(recording: &Recording, out: &mut dyn Write) -> io::Result<()> {
    for event in recording.events() {
        let line = json!({
            "version": 1,
            "event": event.id.0,
            "at_ns": event.at.as_nanos(),
            "place": recording.describe_location(&event),
            "kind": crate::tui::query::event_kind_name(event.kind),
            "words": recording.describe_event(&event),
            "cause": (event.cause.0 > 0).then_some(event.cause.0),
        });
        writeln!(out, "{line}")?;
    }
    Ok(())
}
