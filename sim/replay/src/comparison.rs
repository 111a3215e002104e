//! Formats a [`Comparison`] as columns of text, for the command line and the terminal UI.

use squall_engine::sim::Comparison;
use squall_explore::text::{to_single_line, truncate_end};

fn format_cells(cells: &[&str], width: usize) -> String {
    let width = ((width + 3) / cells.len().max(1)).saturating_sub(3);
    let cells =
        cells.iter().map(|it| format!("{:width$}", truncate_end(&to_single_line(it), width)));
    Vec::from_iter(cells).join(" | ").trim_end().to_string()
}

/// Returns a column for each request. A step whose request is unknown spans all columns.
#[must_use]
pub fn format_steps(comparison: &Comparison, width: usize) -> Vec<String> {
    let headings = Vec::from_iter(comparison.requests.iter().map(String::as_str));
    let mut lines = Vec::from_iter((!headings.is_empty()).then(|| format_cells(&headings, width)));
    for (request, text) in &comparison.steps {
        let cells = (0..headings.len()).map(|it| if Some(it) == *request { text } else { "" });
        let cells = if request.is_some() { cells.collect() } else { vec![text.as_str()] };
        lines.push(format_cells(&cells, width));
    }
    lines
}

/// Returns a table of the fields that differ.
#[must_use]
pub fn format_differences(
    Comparison { sides, differences, .. }: &Comparison,
    width: usize,
) -> Vec<String> {
    let headings = differences.first().map(|_| ["field", &sides[0], &sides[1]]);
    let rows = differences.iter().map(|row| row.each_ref().map(String::as_str));
    headings.into_iter().chain(rows).map(|row| format_cells(&row, width)).collect()
}
