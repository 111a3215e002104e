//! Draws an experiment: its message, its tree of calls, and its differences.

use super::RenderContext;
use super::canvas::{Canvas, Row, TextStyle};
use crate::call_tree::{describe_marks, format_row};
use crate::comparison::{format_difference, wrap};
use crate::tui::experiment_pane::ExperimentPane;
use ratatui::layout::Rect;
use squall_engine::sim::CallRow;

pub(super) const HINTS: &str =
    "j/k move  n/N next mark  Enter expand  a expand all  x events  ? help  q quit";

/// Draws the items that fit, with the `selected` one in view. Returns how many rows are above and
/// below those.
fn draw_items(
    canvas: &mut Canvas<'_>,
    area: Rect,
    items: Vec<(Vec<String>, TextStyle)>,
    selected: Option<usize>,
) -> [usize; 2] {
    let (mut rows, mut range) = (Vec::<Row>::new(), 0..0);
    for (index, (lines, style)) in items.into_iter().enumerate() {
        let mark = if selected == Some(index) { "▌" } else { " " };
        if selected == Some(index) {
            range = rows.len()..rows.len() + lines.len();
        }
        let to_row = |line| vec![(mark.to_string(), TextStyle::Bold), (line, style)];
        rows.extend(lines.into_iter().map(to_row));
    }
    let height = usize::from(area.height).min(rows.len());
    let margin = height.saturating_sub(range.len()).min(height / 4);
    let first = range.start.saturating_sub(margin).min(rows.len() - height);
    canvas.draw_rows(area, &rows[first..]);
    [first, rows.len() - first - height]
}

fn describe_hidden([above, below]: [usize; 2]) -> String {
    let parts = [(above, "above"), (below, "below")].into_iter().filter(|(count, _)| *count > 0);
    parts.map(|(count, side)| format!("  {count} more {side}")).collect()
}

pub(super) fn draw_experiment(
    canvas: &mut Canvas<'_>,
    scene: &RenderContext<'_>,
    pane: &ExperimentPane,
) {
    let ExperimentPane { comparison, rows: calls, selected, expanded } = pane;
    let (width, height) = (canvas.width(), canvas.height());
    let (room, step_count) = (usize::from(width - 2), calls.len());
    let message = scene.recording.violation().map(|violation| wrap(&violation.sentence, room));
    let mut message = message.unwrap_or_default();
    let shown = usize::from(height / 4);
    if message.len() > shown {
        let rest = message.split_off(shown - 1);
        message.push(rest.join(" "));
    }
    let top = 1 + message.len() as u16;
    let message = Vec::from_iter(message.into_iter().map(|line| vec![(line, TextStyle::Plain)]));
    canvas.draw_rows(Rect::new(1, 1, width - 2, top - 1), &message);

    let mut differences = Vec::new();
    for (index, row) in (step_count..).zip(&comparison.differences) {
        let lines =
            format_difference(row.each_ref().map(String::as_str), room, expanded.contains(&index));
        differences.push((lines, TextStyle::Violation));
    }
    let rows: usize = differences.iter().map(|(lines, _)| lines.len()).sum();
    let share = if *selected < step_count { height / 8 } else { height / 3 };
    let rows = rows.min(share.into()) as u16;
    let bottom = if rows == 0 { height - 1 } else { height - 3 - rows };

    let to_item = |(index, row): (usize, &CallRow)| {
        let style = match row.only_in {
            _ if row.detail.collides || row.is_fault => TextStyle::Violation,
            Some(_) => TextStyle::Bold,
            None => TextStyle::Plain,
        };
        (format_row(row, room, expanded.contains(&index)), style)
    };
    let area = Rect::new(0, top + 1, width - 1, bottom - top - 1);
    let items = Vec::from_iter(calls.iter().enumerate().map(to_item));
    let hidden =
        draw_items(canvas, area, items, Some(*selected).filter(|index| *index < step_count));
    let name = if comparison.requests.is_empty() { "Links" } else { "Calls" };
    let title = format!("{name}  {}", describe_marks(comparison, calls));
    canvas.draw_rule(top, 0, width, &(title.trim_end().to_string() + &describe_hidden(hidden)));
    if rows > 0 {
        let area = Rect::new(0, bottom + 2, width - 1, rows);
        let hidden = draw_items(canvas, area, differences, selected.checked_sub(step_count));
        let [own, other] = &comparison.sides;
        canvas.draw_rule(bottom, 0, width, &format!("Differences{}", describe_hidden(hidden)));
        let headings = format_difference(["field", own, other], room, false).concat();
        canvas.draw_text(1, bottom + 1, &headings, TextStyle::Bold);
    }
}
