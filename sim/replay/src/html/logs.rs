//! Renders the log records of a run in the HTML report.

use crate::recording::Recording;
use crate::recording::programs::OUTPUT_TARGET;
use squall_check::markup::{escape_markup, format_count, is_unsafe_char};
use squall_engine::event::EventKind;
use squall_engine::ids::EventId;
use squall_engine::logs::LogRecord;
use std::fmt::Write;

/// Maximum number of records in the table of the whole run.
const MAX_TABLE_RECORDS: usize = 2_000;
/// Maximum number of records that are shown with one event.
const MAX_EVENT_RECORDS: usize = 20;
/// Maximum number of a program's lines in one step of the story.
const MAX_STEP_LINES: usize = 5;

/// Renders the latest records of the run, or returns `None` if it has none. Records link to their
/// event if it is among the sorted events of the `diagram`.
pub(super) fn render_log_table(recording: &Recording, diagram: &[EventId]) -> Option<String> {
    let mut latest_first =
        recording.events().rev().flat_map(|event| recording.logs(event.id).into_iter().rev());
    let shown: Vec<LogRecord> = latest_first.by_ref().take(MAX_TABLE_RECORDS).collect();
    if shown.is_empty() {
        return None;
    }
    let mut table = match latest_first.count() {
        0 => String::new(),
        omitted => format!("<p class=\"quiet\">{}</p>\n", describe_omitted(omitted)),
    };
    table += "<div class=\"wide logs\" style=\"max-height: 34rem\"><table>\n";
    for record in shown.iter().rev() {
        let event = match diagram.binary_search(&record.event) {
            Ok(_) => format!("<a href=\"#e{}\">{}</a>", record.event.0, record.event),
            Err(_) => record.event.to_string(),
        };
        let _ = writeln!(
            table,
            "<tr><td>{event}</td><td>{}</td><td>{}</td><td>{}</td></tr>",
            record.time,
            escape_markup(recording.name(record.node)),
            escape_markup(&format_record(record))
        );
    }
    Some(table + "</table></div>\n")
}

/// Returns the latest records of an event as lines of plain text.
pub(super) fn event_log_lines(recording: &Recording, event: EventId) -> Vec<String> {
    let records = recording.logs(event);
    let omitted = records.len().saturating_sub(MAX_EVENT_RECORDS);
    let notice = (omitted > 0).then(|| describe_omitted(omitted));
    notice.into_iter().chain(records[omitted..].iter().map(format_record)).collect()
}

/// Renders an event's log records as lines to append to its description. If the event has a stack
/// trace, renders only that, in full.
pub(super) fn render_event_logs(recording: &Recording, event: EventId) -> String {
    if let Some(trace) = recording.story().and_then(|story| story.stack_traces.get(&event)) {
        let lines: Vec<String> = trace.iter().map(|line| escape_markup(line)).collect();
        return format!("<pre class=\"quiet\">{}</pre>", lines.join("\n"));
    }
    if recording.has_programs() {
        return render_step_lines(recording, event);
    }
    let render =
        |line: &String| format!("<br><span class=\"quiet\">{}</span>", escape_markup(line));
    event_log_lines(recording, event).iter().map(render).collect()
}

/// Renders a program's last lines of output at an event. Routine startup output is omitted.
fn render_step_lines(recording: &Recording, event: EventId) -> String {
    let is_boot =
        recording.event(event).is_some_and(|it| matches!(it.kind, EventKind::Start { .. }));
    let (all, is_banner) = (recording.lines_at(event), is_boot && !recording.is_evidence(event));
    let shown: Vec<_> = all.iter().filter(|line| line.is_novel || !is_banner).collect();
    let shown = &shown[shown.len().saturating_sub(MAX_STEP_LINES)..];
    let mut html = String::new();
    for line in shown {
        let class = if line.is_novel { "novel\" title=\"in no passing run" } else { "quiet" };
        html += &format!("<br><span class=\"{class}\">{}</span>", escape_markup(&line.text));
    }
    if shown.len() < all.len() {
        let others = format_count((all.len() - shown.len()) as u64, "more line");
        html += &format!(" <span class=\"quiet\">({others} under Logs)</span>");
    }
    html
}

/// A program's line has no level or target of its own.
fn format_record(record: &LogRecord) -> String {
    if record.target == OUTPUT_TARGET {
        record.message.replace(is_unsafe_char, " ")
    } else {
        record.to_string()
    }
}

fn describe_omitted(count: usize) -> String {
    format!("{} left out", format_count(count as u64, "earlier log record"))
}
