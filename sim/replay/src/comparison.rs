//! Formats a [`Comparison`] as columns of text, for the command line and the terminal UI.

use squall_engine::sim::{Comparison, StepDetail};
use squall_explore::text::{to_single_line, truncate_end, wrap_words};

/// How many lines a colliding step gets, unless it is shown whole.
const COLLIDING_LINES_MAX: usize = 3;

/// Returns the width of each of `count` columns.
fn column_width(count: usize, width: usize) -> usize {
    ((width + 3) / count.max(1)).saturating_sub(3).max(1)
}

fn format_cells(cells: &[&str], width: usize) -> String {
    let width = column_width(cells.len(), width);
    let pad = |cell: &&str| format!("{:width$}", truncate_end(&to_single_line(cell), width));
    Vec::from_iter(cells.iter().map(pad)).join(" | ").trim_end().to_string()
}

/// Wraps a text, and also splits the words that are longer than a line.
pub(crate) fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines = Vec::new();
    for line in wrap_words(&to_single_line(text), width) {
        lines.extend(Vec::from_iter(line.chars()).chunks(width.max(1)).map(String::from_iter));
    }
    lines
}

/// Returns the details of a step, which are empty in the trace of an earlier release.
#[must_use]
pub fn detail_of(comparison: &Comparison, index: usize) -> StepDetail {
    comparison.details.get(index).cloned().unwrap_or_default()
}

/// Returns the source lines of the steps that collide, which identify a race in the code.
#[must_use]
pub fn list_colliding_lines(comparison: &Comparison) -> Vec<String> {
    let colliding = comparison.details.iter().filter(|detail| detail.collides);
    let mut lines = Vec::from_iter(colliding.filter_map(|detail| detail.lines.first().cloned()));
    lines.sort();
    lines.dedup();
    lines
}

pub(crate) fn format_headings(comparison: &Comparison, width: usize) -> String {
    format_cells(&Vec::from_iter(comparison.requests.iter().map(String::as_str)), width)
}

/// Formats a step in the column of its request, or across all if that is unknown. A step that
/// collides has a `*`, and its source line. A whole one also has the lines of the callers.
pub(crate) fn format_step(
    comparison: &Comparison,
    index: usize,
    width: usize,
    is_whole: bool,
) -> Vec<String> {
    let ((request, text), detail) = (&comparison.steps[index], detail_of(comparison, index));
    let count = if request.is_some() { comparison.requests.len() } else { 1 };
    let room = column_width(count, width).saturating_sub(2);
    let mut lines = vec![text.clone()];
    if is_whole || detail.collides {
        lines = wrap(detail.whole.as_ref().filter(|_| is_whole).unwrap_or(text), room);
        if !is_whole && lines.len() > COLLIDING_LINES_MAX {
            let rest = lines.split_off(COLLIDING_LINES_MAX - 1);
            lines.push(rest.join(" "));
        }
        for (depth, line) in
            detail.lines.iter().enumerate().filter(|(depth, _)| is_whole || *depth == 0)
        {
            lines.extend(wrap(&format!("{} {line}", if depth == 0 { "at" } else { "from" }), room));
        }
    }
    let format_line = |(number, line): (usize, &String)| {
        let line = match number {
            0 if detail.collides => format!("* {line}"),
            0 => line.clone(),
            _ => format!("  {line}"),
        };
        let cell = |column| if column == request.unwrap_or(0) { line.as_str() } else { "" };
        format_cells(&Vec::from_iter((0..count).map(cell)), width)
    };
    lines.iter().enumerate().map(format_line).collect()
}

/// Returns a column for each request.
#[must_use]
pub fn format_steps(comparison: &Comparison, width: usize) -> Vec<String> {
    let headings = comparison.requests.first().map(|_| format_headings(comparison, width));
    let steps =
        (0..comparison.steps.len()).flat_map(|index| format_step(comparison, index, width, false));
    headings.into_iter().chain(steps).collect()
}

/// Formats a row of the table of differences.
pub(crate) fn format_difference(row: [&str; 3], width: usize, is_whole: bool) -> Vec<String> {
    if !is_whole {
        return vec![format_cells(&row, width)];
    }
    let cells = row.map(|cell| wrap(cell, column_width(row.len(), width)));
    let height = cells.iter().map(Vec::len).max().unwrap_or(0);
    let get_line =
        |line: usize| cells.each_ref().map(|cell| cell.get(line).map_or("", String::as_str));
    (0..height).map(|line| format_cells(&get_line(line), width)).collect()
}

/// Returns a table of the fields that differ.
#[must_use]
pub fn format_differences(
    Comparison { sides, differences, .. }: &Comparison,
    width: usize,
) -> Vec<String> {
    let headings = differences.first().map(|_| ["field", &sides[0], &sides[1]]);
    let rows = differences.iter().map(|row| row.each_ref().map(String::as_str));
    headings.into_iter().chain(rows).flat_map(|row| format_difference(row, width, false)).collect()
}
