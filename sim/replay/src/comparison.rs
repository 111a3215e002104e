//! Formats the differences of a [`Comparison`] as columns of text.

use squall_engine::sim::{Comparison, StepDetail};
use squall_explore::text::{to_single_line, truncate_end, wrap_words};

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
