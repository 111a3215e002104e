//! Renders the log records of an event, and the log pane.

use super::RenderContext;
use super::canvas::{Canvas, Row, TextStyle, plain_span};
use crate::recording::Recording;
use crate::recording::programs::OUTPUT_TARGET;
use crate::tui::log_pane::{LogPane, LogRow};
use ratatui::layout::Rect;
use squall_check::markup::format_count;
use squall_engine::ids::EventId;
use squall_engine::logs::Level;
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

/// Draws the log pane from row `top` down to the status line.
pub(super) fn draw_log_pane(
    canvas: &mut Canvas<'_>,
    scene: &RenderContext<'_>,
    pane: &LogPane,
    top: u16,
) {
    let (rows, selected) = (pane.rows(), pane.selected(scene.view.cursor));
    let area = Rect::new(0, top + 1, canvas.width(), canvas.height() - top - 2);
    let height = usize::from(area.height).min(rows.len());
    let first = selected.saturating_sub(height * 2 / 3).min(rows.len() - height);
    let name = if pane.is_following { "Logs" } else { "[Logs]" };
    let mut heading = format!("{name}  {} of {}", rows.len().min(selected + 1), rows.len());
    if !pane.filter.text.is_empty() {
        heading += &format!("  filter: {}", pane.filter.text);
    }
    if rows[first..][..height].iter().any(|row| scene.recording.log_lines()[row.line].is_novel) {
        heading += "  * in no passing run";
    }
    canvas.draw_rule(top, 0, area.width, &heading);
    let render = |at: usize| render_log_row(scene.recording, rows[at], pane, at == selected);
    canvas.draw_rows(area, &(first..first + height).map(render).collect::<Vec<_>>());
}

fn render_log_row(recording: &Recording, row: LogRow, pane: &LogPane, is_selected: bool) -> Row {
    let line = &recording.log_lines()[row.line];
    let time = recording.event(row.event).map(|event| event.at.to_string()).unwrap_or_default();
    let times = recording.end_time().to_string().len();
    let names = recording.header.nodes.iter().map(String::len).max().unwrap_or(0);
    let (mark, node) = (if is_selected { '▌' } else { ' ' }, recording.name(line.node));
    let level = line.level.map(|level| level.to_string()).unwrap_or_default();
    let level_tone = match line.level {
        Some(Level::Error) => TextStyle::Violation,
        Some(Level::Warn) => TextStyle::Fault,
        _ => TextStyle::Dim,
    };
    let (novel, tone) =
        if line.is_novel { ('*', TextStyle::Changed) } else { (' ', TextStyle::Plain) };
    let count = if row.count > 1 { format!("{}x ", row.count) } else { String::new() };
    let start = line.text.char_indices().nth(pane.left).map_or(line.text.len(), |(at, _)| at);
    let (message, fields) = line.text[start..].split_at(line.message_len.saturating_sub(start));
    vec![
        (format!("{mark}{time:>times$} {node:<names$} "), TextStyle::Dim),
        (format!("{level:1.1}"), level_tone),
        (format!("{novel} {count}"), TextStyle::Bold),
        (
            message.to_string(),
            if is_selected && !pane.is_following { TextStyle::Cursor } else { tone },
        ),
        (fields.to_string(), TextStyle::Dim),
    ]
}

pub(super) fn format_status(pane: &LogPane) -> (String, TextStyle) {
    let hints = match &pane.input {
        Some(text) => return (format!("node:NAME level:warn REGEX: {text}▌"), TextStyle::Bold),
        None if pane.is_following => "j/k step  [ ] fault  Tab logs  L close  ? help",
        None => "/ filter  n/N next *  r repeats  Enter whole line  z zoom  Tab events  L close",
    };
    (hints.to_string(), TextStyle::Dim)
}
