//! Renders the log records of an event.

use super::RenderContext;
use super::canvas::{Row, TextStyle, plain_span};
use crate::recording::Recording;
use crate::recording::programs::OUTPUT_TARGET;
use squall_check::markup::format_count;
use squall_engine::ids::EventId;
use squall_explore::text::wrap_words;

/// Returns the text that follows an event's description in the diagram: its most severe record,
/// and the number of others.
pub(super) fn summarize_logs(recording: &Recording, event: EventId) -> String {
    let mut records = recording.logs(event);
    // The description already quotes a program's output.
    records.retain(|record| record.target != OUTPUT_TARGET);
    let Some(record) = records.iter().min_by_key(|record| record.level) else {
        return String::new();
    };
    match records.len() - 1 {
        0 => format!(" · {record}"),
        others => format!(" · {record} (+{others})"),
    }
}

/// Renders the latest records of an event with their times, in at most `height` rows.
pub(super) fn render_logs(
    scene: &RenderContext<'_>,
    event: EventId,
    width: usize,
    height: usize,
) -> Vec<Row> {
    let records = scene.recording.logs(event);
    let lines = records.iter().map(|record| format!("{} ms {record}", record.time));
    let lines = lines.flat_map(|line| wrap_words(&line, width));
    let mut rows: Vec<Row> = lines.map(|line| vec![plain_span(line)]).collect();
    if rows.len() > height {
        let omitted = rows.len() - height.saturating_sub(1);
        let count = format_count(omitted as u64, "earlier log line");
        let hint =
            if scene.view.alone { "`run --events` prints all" } else { "Enter z shows more" };
        rows.splice(..omitted, [vec![(format!("{count}; {hint}"), TextStyle::Dim)]]);
    }
    rows
}
