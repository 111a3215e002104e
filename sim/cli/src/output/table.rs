//! Lays out the labelled rows and the aligned columns of reports.

use crate::host::console::OutputStyle;
use crate::output::formatting::wrap_list;
use squall_explore::text::wrap_words;

/// Width of the label column, in characters.
pub(super) const LABEL_WIDTH: usize = 12;

/// Formats a labelled list, wrapping long lists so that they align with the first item.
pub(crate) fn format_row(label: &str, items: &[String], paint: OutputStyle) -> Vec<String> {
    prefix_with_label(label, &wrap_list(items, paint.wrap_width() - LABEL_WIDTH - 2), paint)
}

/// Formats a labelled paragraph of wrapped text.
pub(crate) fn format_paragraph(label: &str, text: &str, paint: OutputStyle) -> Vec<String> {
    prefix_with_label(
        label,
        &wrap_words(text, paint.max_width().saturating_sub(LABEL_WIDTH + 2)),
        paint,
    )
}

pub(super) fn prefix_with_label(label: &str, lines: &[String], paint: OutputStyle) -> Vec<String> {
    let label = |index: usize| if index == 0 { label } else { "" };
    let line = |(index, line): (usize, &String)| {
        let label = format!("{:<LABEL_WIDTH$}", label(index));
        format!("  {}{line}", paint.dim(&label))
    };
    lines.iter().enumerate().map(line).collect()
}

/// Removes the columns that have only placeholders below their heading.
pub(super) fn remove_empty_columns(rows: &mut [Vec<String>]) {
    for column in (0..rows[0].len()).rev() {
        if rows[1..].iter().all(|row| row[column] == "-") {
            rows.iter_mut().for_each(|row| drop(row.remove(column)));
        }
    }
}

/// Aligns cells in columns: to the left if `is_text` holds for the column, and else to the right.
pub(super) fn align_columns(rows: &[Vec<String>], is_text: &dyn Fn(usize) -> bool) -> Vec<String> {
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    let widths: Vec<usize> = (0..rows[0].len()).map(|column| width(column).unwrap_or(0)).collect();
    let line = |row: &Vec<String>| {
        let cells = row.iter().zip(&widths).enumerate().map(|(column, (cell, width))| {
            if is_text(column) { format!("{cell:<width$}") } else { format!("{cell:>width$}") }
        });
        cells.collect::<Vec<String>>().join("  ")
    };
    rows.iter().map(line).collect()
}
