//! Renders the log records of an event.

use super::canvas::{Row, TextStyle, plain_span};
use crate::recording::Recording;
use squall_check::markup::format_count;
use squall_engine::ids::EventId;
use squall_explore::text::wrap_words;

/// Returns the text that follows an event's description in the diagram: its most severe record,
/// and the number of others.
pub(super) fn summarize_logs(recording: &Recording, event: EventId) -> String {
    let records = recording.logs(event);
    let Some(record) = records.iter().min_by_key(|record| record.level) else {
        return String::new();
    };
    match records.len() - 1 {
        0 => format!(" · {record}"),
        others => format!(" · {record} (+{others})"),
    }
}

/// Renders the records of an event with their times, in at most `height` rows.
pub(super) fn render_logs(
    recording: &Recording,
    event: EventId,
    width: usize,
    height: usize,
) -> Vec<Row> {
    let records = recording.logs(event);
    let lines = records.iter().map(|record| format!("{} ms {record}", record.time));
    let lines = lines.flat_map(|line| wrap_words(&line, width));
    let mut rows: Vec<Row> = lines.map(|line| vec![plain_span(line)]).collect();
    if rows.len() > height {
        let shown = height.saturating_sub(1);
        let omitted = format_count((rows.len() - shown) as u64, "more line");
        rows.truncate(shown);
        rows.push(vec![(format!("{omitted} of logs; `run --events` prints all"), TextStyle::Dim)]);
    }
    rows
}
