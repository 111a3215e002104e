//! SVG figures for the HTML report: the space-time diagram and the operation history.

use crate::recording::Recording;
use squall_check::markup::escape_markup;
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::EventId;
use squall_engine::trace::OperationRecord;
use std::fmt::Write;

const ROW_HEIGHT: usize = 18;
const MIN_LANE_WIDTH: usize = 46;
/// The total width of the lanes, in pixels. In a 1,300 px window, this leaves room for 65
/// characters of text beside them.
const LANES_WIDTH: usize = 330;
/// Lanes are never closer than this, so that an arrow between neighbours can be seen.
const NARROWEST_LANE: usize = 16;
const FIRST_LANE_X: usize = 160;
/// Width of a character, in pixels.
const CHAR_WIDTH: usize = 8;
/// Maximum number of operations in the history figure.
const MAX_BARS: usize = 40;

/// The horizontal layout of the lanes.
#[derive(Clone, Copy)]
struct LaneSpacing {
    /// The distance between two lanes, in pixels.
    pitch: usize,
    /// The number of header rows. Names that are wider than a lane are staggered across them.
    label_rows: usize,
}

impl LaneSpacing {
    fn from_recording(recording: &Recording) -> LaneSpacing {
        let names = recording.lanes.iter().map(|lane| lane.name.chars().count());
        let label_width = names.max().unwrap_or(0) * CHAR_WIDTH + 6;
        let available = (LANES_WIDTH / recording.lanes.len().max(1)).max(NARROWEST_LANE);
        let pitch = label_width.max(MIN_LANE_WIDTH).min(available);
        LaneSpacing { pitch, label_rows: label_width.div_ceil(pitch) }
    }

    fn lane_x(self, lane: usize) -> usize {
        FIRST_LANE_X + lane * self.pitch
    }
}

/// Renders the space-time diagram as two SVGs: a sticky header with the lane names, and the event
/// rows.
pub(super) fn render_diagram(recording: &Recording, events: &[EventId], cursor: EventId) -> String {
    let height = (events.len() + 1) * ROW_HEIGHT;
    let spacing = LaneSpacing::from_recording(recording);
    let text = spacing.lane_x(recording.lanes.len().saturating_sub(1)) + 3 * CHAR_WIDTH;
    let events = events.iter().filter_map(|id| recording.event(*id));
    let max_chars = events
        .clone()
        .map(|event| recording.describe_row(&event).chars().count())
        .max()
        .unwrap_or(0);
    let width = text + (max_chars + 2) * CHAR_WIDTH;
    let svg = |class: &str, height: usize| {
        format!(
            "<svg class=\"{class}\" viewBox=\"0 0 {width} {height}\" width=\"{width}\" \
             height=\"{height}\" role=\"img\">\n"
        )
    };
    let header = spacing.label_rows * ROW_HEIGHT;
    let (mut names, mut rows) = (svg("lanes", header), svg("diagram", height));
    for (index, lane) in recording.lanes.iter().enumerate() {
        let (x, name) = (spacing.lane_x(index), escape_markup(&lane.name));
        let y = index % spacing.label_rows * ROW_HEIGHT + 13;
        let _ = writeln!(
            names,
            "<line class=\"lane\" x1=\"{x}\" y1=\"{}\" x2=\"{x}\" y2=\"{header}\"/>\
             <text x=\"{x}\" y=\"{y}\" text-anchor=\"middle\">{name}</text>",
            y + 3
        );
        let _ =
            writeln!(rows, "<line class=\"lane\" x1=\"{x}\" y1=\"0\" x2=\"{x}\" y2=\"{height}\"/>");
    }
    for (index, event) in events.enumerate() {
        rows += &render_event_row(
            recording,
            &event,
            (index + 1) * ROW_HEIGHT,
            (text, width),
            event.id == cursor,
        );
    }
    format!("{names}</svg>\n{rows}</svg>\n")
}

fn render_event_row(
    recording: &Recording,
    event: &Event,
    y: usize,
    (text, width): (usize, usize),
    is_cursor: bool,
) -> String {
    let violation = recording.focus() == Some(event.id);
    let class = match (is_cursor, violation) {
        (true, true) => "event here violation",
        (true, false) => "event here",
        (false, true) => "event violation",
        (false, false) => "event",
    };
    let description = escape_markup(&recording.describe_row(event));
    let mut row = format!(
        "<g class=\"{class}\" id=\"e{}\"><rect class=\"back\" x=\"0\" y=\"{}\" width=\"{width}\" \
         height=\"{ROW_HEIGHT}\"/><text x=\"4\" y=\"{y}\">{}</text><text x=\"64\" \
         y=\"{y}\">{}</text>",
        event.id.0,
        y - 13,
        event.id,
        event.at
    );
    row += &render_event_marker(recording, event, y - 4);
    let _ = writeln!(row, "<text x=\"{text}\" y=\"{y}\">{description}</text></g>");
    row
}

/// Renders an event's marker on its lane, or an arrow between two lanes for a message.
fn render_event_marker(recording: &Recording, event: &Event, y: usize) -> String {
    let spacing = LaneSpacing::from_recording(recording);
    let lane = |id| recording.lane_of(id).map(|lane| spacing.lane_x(lane));
    let [from, to] = recording.row_ends(event).map(|end| end.and_then(lane));
    let class = if matches!(event.kind, EventKind::Lost { .. }) { "lost" } else { "arrow" };
    let Some(to) = to else { return String::new() };
    let Some(from) = from.filter(|from| *from != to) else {
        let (x, y) = (to - 4, y - 4);
        return format!("<rect x=\"{x}\" y=\"{y}\" width=\"8\" height=\"8\"/>");
    };
    let tip = if from < to { to - 8 } else { to + 8 };
    let (up, down) = (y - 4, y + 4);
    format!(
        "<line class=\"{class}\" x1=\"{from}\" y1=\"{y}\" x2=\"{to}\" y2=\"{y}\"/>\
         <circle cx=\"{from}\" cy=\"{y}\" r=\"3\"/>\
         <path d=\"M{to} {y}L{tip} {up}L{tip} {down}Z\"/>"
    )
}

/// Renders the most recent operations invoked up to event `at` as bars. The x axis is event order,
/// not time.
pub(super) fn render_history(recording: &Recording, at: EventId) -> String {
    let is_invoked = |operation: &&OperationRecord| operation.invoked <= at;
    let before: Vec<&OperationRecord> = recording.operations.iter().filter(is_invoked).collect();
    let shown = &before[before.len().saturating_sub(MAX_BARS)..];
    let (Some(first), Some(last)) = (shown.first(), shown.last()) else {
        return "<p>no client operations</p>\n".to_string();
    };
    let ends = shown.iter().filter_map(|operation| operation.completed);
    let end = ends.max().unwrap_or(last.invoked).max(last.invoked).max(at);
    let (first, width) = (first.invoked.0, 1200);
    let event_x = |id: EventId| 60 + (id.0 - first) * (width - 260) / (end.0 - first).max(1);
    let height = (shown.len() + 1) * ROW_HEIGHT;
    let mut svg = format!(
        "<div class=\"wide\"><svg viewBox=\"0 0 {width} {height}\" width=\"{width}\" \
         height=\"{height}\">\n"
    );
    for (index, operation) in shown.iter().enumerate() {
        let y = index * ROW_HEIGHT + 2;
        let from = event_x(operation.invoked);
        let until = operation.completed.map_or(width - 200, event_x).max(from + 3);
        let in_violation = recording.violation().is_some_and(|violation| {
            let is_witness = |id| id == violation.event || violation.witnesses.contains(&id);
            operation.completed.is_some_and(is_witness)
        });
        let class = if in_violation { "bar guilty" } else { "bar" };
        let result = operation.answer.as_deref().unwrap_or(&operation.ended);
        let _ = writeln!(
            svg,
            "<text x=\"2\" y=\"{}\">{}</text><rect class=\"{class}\" x=\"{from}\" y=\"{y}\" \
             width=\"{}\" height=\"13\"/><text x=\"{}\" y=\"{}\">{} = {}</text>",
            y + 11,
            escape_markup(&operation.process),
            until - from,
            until + 5,
            y + 11,
            escape_markup(&operation.operation),
            escape_markup(result)
        );
    }
    svg + "</svg></div>\n"
}
