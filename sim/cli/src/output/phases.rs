//! Formats the table of a run's statistics by phase.

use crate::host::console::OutputStyle;
use crate::output::formatting::format_duration;
use crate::output::table::{LABEL_WIDTH, align_columns, remove_empty_columns};
use squall_engine::sim::{PhaseStats, Stats};

/// The columns that every phase table has, after the phase name.
const FIXED_COLUMNS: [&str; 6] = ["from", "p50", "p90", "p99", "p99.9", "max"];

/// A built-in metric that is hidden unless the scenario requests it.
pub(super) const PER_NODE_MESSAGE_RATE: &str = "messages-per-node-per-second";

/// The columns to drop, in this order, if the terminal is too narrow.
const OPTIONAL_COLUMNS: [&str; 3] = ["p99.9", "p90", "throughput"];

/// Formats the per-phase statistics table with its row label.
pub(super) fn format_phases(stats: &Stats, paint: OutputStyle) -> Vec<String> {
    let width = paint.max_width().saturating_sub(LABEL_WIDTH + 2);
    let label = |index: usize| if index == 0 { "phases" } else { "" };
    let line = |(index, line): (usize, &String)| {
        let label = format!("{:<LABEL_WIDTH$}", label(index));
        let line = if index == 0 { paint.dim(line) } else { line.clone() };
        format!("  {}{line}", paint.dim(&label))
    };
    format_phase_table(stats, width).iter().enumerate().map(line).collect()
}

/// Formats the per-phase statistics table. Returns no lines if the run has no phases.
fn format_phase_table(stats: &Stats, max_width: usize) -> Vec<String> {
    if stats.phases.is_empty() {
        return Vec::new();
    }
    let [from, latencies @ ..] = FIXED_COLUMNS;
    let is_shown = |index: &usize| {
        let measure = &stats.derived[*index];
        let is_relevant = (is_client_measure(&measure.name) && stats.called > 0)
            || has_nonzero_value(stats, *index);
        measure.asked || (is_relevant && measure.name != PER_NODE_MESSAGE_RATE)
    };
    let measure_indices: Vec<usize> = (0..stats.derived.len()).filter(is_shown).collect();
    let names = measure_indices.iter().map(|index| stats.derived[*index].name.as_str());
    let header: Vec<String> =
        ["phase", from].into_iter().chain(names).chain(latencies).map(str::to_string).collect();
    let mut rows = vec![header];
    rows.extend(stats.phases.iter().map(|phase| format_phase_row(phase, &measure_indices)));
    remove_empty_columns(&mut rows);
    // The names and start times of the phases alone say nothing about the run.
    if rows[0].len() <= 2 {
        return Vec::new();
    }
    fit_table_to_width(rows, max_width)
}

/// Formats a table, dropping optional columns while the table is wider than `max_width`.
fn fit_table_to_width(mut rows: Vec<Vec<String>>, max_width: usize) -> Vec<String> {
    let mut lines = align_columns(&rows, &|column| column == 0);
    for optional in OPTIONAL_COLUMNS {
        let column = rows[0].iter().position(|name| name == optional);
        if let Some(column) = column.filter(|_| lines[0].chars().count() > max_width) {
            rows.iter_mut().for_each(|row| drop(row.remove(column)));
            lines = align_columns(&rows, &|column| column == 0);
        }
    }
    lines
}

pub(super) fn is_client_measure(name: &str) -> bool {
    ["throughput", "goodput"].contains(&name)
}

fn has_nonzero_value(stats: &Stats, index: usize) -> bool {
    stats.phases.iter().any(|phase| phase.derived[index].is_some_and(|value| value.raw > 0))
}

fn format_phase_row(phase: &PhaseStats, measure_indices: &[usize]) -> Vec<String> {
    let placeholder = || "-".to_string();
    let mut cells = vec![phase.name.clone(), format_duration(phase.from.as_nanos())];
    let value =
        |index: &usize| phase.derived[*index].map_or_else(placeholder, |value| value.to_string());
    cells.extend(measure_indices.iter().map(value));
    let quantiles = [500, 900, 990, 999, 1000];
    let latency =
        |per_mille| phase.latency.quantile(per_mille).map_or_else(placeholder, format_duration);
    cells.extend(quantiles.map(latency));
    cells
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn narrow_table_drops_optional_columns() {
        let row = |cells: [&str; 5]| cells.map(str::to_string).to_vec();
        let rows = vec![
            row(["phase", "throughput", "p90", "p99", "p99.9"]),
            row(["calm", "9.5/s", "16 ms", "25 ms", "30 ms"]),
        ];
        let columns =
            |max_width| fit_table_to_width(rows.clone(), max_width)[0].split_whitespace().count();
        assert_eq!([columns(usize::MAX), columns(37), columns(30), columns(0)], [5, 4, 3, 2]);
    }
}
