//! Formats the figures of a measure whose bound was violated.
//!
//! With `after` or `by`, a bound is checked on part of the data. The verdict then shows the figures
//! of that part, under its name, so that they agree with the violation message.

use crate::output::formatting::format_distribution;
use squall_engine::measure::Distribution;
use squall_engine::run::Outcome;
use squall_engine::scenario::bound::Unit;

/// Returns the label and the distribution of the operations' latency.
pub(super) fn checked_latency(outcome: &Outcome) -> (String, &Distribution) {
    let is_built_in = outcome.stats.measures.iter().all(|measure| measure.name != "latency");
    match &outcome.bound_series {
        Some(series) if series.measure == "latency" && is_built_in => {
            (label(&series.measure, series.scope()), &series.samples)
        }
        _ => ("latency".to_string(), &outcome.stats.latency),
    }
}

/// Formats a measure as a list item, such as `goodput from 8 s on: 0/s`, if its bound was violated.
pub(super) fn checked_item(outcome: &Outcome, measure: &str) -> Option<String> {
    let series = outcome.bound_series.as_ref().filter(|series| series.measure == measure)?;
    let figures = format_distribution(&series.samples, series.unit == Unit::Span);
    let figures = figures.unwrap_or_else(|| series.format_value(series.value));
    Some(format!("{} {figures}", label(measure, series.scope())))
}

fn label(measure: &str, scope: String) -> String {
    if scope == measure { scope } else { scope + ":" }
}
