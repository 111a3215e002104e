//! Checks metrics against the bounds that the scenario specifies.
//!
//! A counter that was never incremented is checked with the value 0. A distribution without samples
//! is not checked and is reported as unsampled.

use super::crossing::trace_crossing;
use crate::api::monitor::PropertyFailure;
use crate::base::ids::Time;
use crate::base::measure::Distribution;
use crate::config::derived::Formula;
use crate::config::scenario::bound::Unit;
use crate::config::scenario::tables::Bounds;
use crate::sim::core::Core;
use crate::sim::{BoundKey, BoundSeries, Crossing, MeasureKind, Tally, Totals};

/// The result of checking one metric against its bounds.
enum BoundResult {
    /// There was no data to check.
    Vacuous,
    Satisfied,
    /// A bound was violated. The series has no points yet.
    Violated(Box<BoundSeries>),
}

/// The data of one metric, or of one of its parts, in the window in which it is checked.
struct Measured<'a> {
    name: &'a str,
    part: Option<String>,
    kind: MeasureKind,
    unit: Unit,
    /// The count or the derived value.
    value: u64,
    samples: Distribution,
    from: Time,
}

/// Checks every bounded metric and records the first one that is out of bounds as a violation.
/// Returns the names of the metrics that had no data, and the evidence for that violation.
pub(in crate::sim) fn check_bounds(run: &mut Core) -> (Vec<String>, Option<Box<BoundSeries>>) {
    let bounds: Vec<(String, Bounds)> =
        run.plan.measures.iter().map(|(name, bounds)| (name.clone(), bounds.clone())).collect();
    let mut unsampled = Vec::new();
    for (name, bounds) in bounds.iter().filter(|(_, bounds)| !bounds.report) {
        let result = match run.ledger.formula(name) {
            Some(formula) => check_derived_measure(run, name, formula, bounds),
            None => check_reported_measure(run, name, bounds),
        };
        match result {
            BoundResult::Satisfied => {}
            BoundResult::Vacuous => unsampled.push(name.clone()),
            BoundResult::Violated(_) if run.violation.is_some() => break,
            BoundResult::Violated(mut series) => {
                let witnesses = trace_crossing(run, &mut series);
                let failure = PropertyFailure::new("out-of-bounds", describe_violation(&series));
                run.record_violation(name, failure.with_witnesses(witnesses), run.last_event);
                return (unsampled, Some(series));
            }
        }
    }
    (unsampled, None)
}

/// Checks a metric that is derived from counters.
fn check_derived_measure(run: &Core, name: &str, formula: Formula, bounds: &Bounds) -> BoundResult {
    let Some((totals, from)) = run.ledger.totals_since_window_opened(name, &run.stats) else {
        return BoundResult::Vacuous;
    };
    let end = Time::ZERO + run.plan.scenario.duration;
    let value = run.ledger.evaluate_formula(formula, &totals, [from, end.max(from)]);
    let Some(value) = value.filter(|_| !is_idle_client_rate(run, formula, &totals)) else {
        return BoundResult::Vacuous;
    };
    let (kind, samples) = (MeasureKind::Derived, Distribution::default());
    let measured =
        Measured { name, part: None, kind, unit: value.unit, value: value.raw, samples, from };
    find_violated_bound(run, measured, bounds).map_or(BoundResult::Satisfied, BoundResult::Violated)
}

/// Returns true if `formula` is an operation rate and the clients had no operations, so there is
/// nothing to check.
fn is_idle_client_rate(run: &Core, formula: Formula, totals: &Totals) -> bool {
    let client_counters = ["operations", "answered", "good", "unknown"];
    let operations =
        totals.called + totals.ok + totals.failed + totals.unknown + run.clients.outstanding();
    matches!(formula, Formula::PerSecond(count) if client_counters.contains(&count))
        && operations == 0
}

/// Checks a metric that is reported by nodes, monitors or clients.
fn check_reported_measure(run: &Core, name: &str, bounds: &Bounds) -> BoundResult {
    let ledger = &run.ledger;
    let (Some(window), Some((totals, from))) =
        (ledger.window(name), ledger.totals_since_window_opened(name, &run.stats))
    else {
        return BoundResult::Vacuous;
    };
    let count = totals.count_by_name(name, run.declared.measures).unwrap_or(0);
    let reported = run.stats.measures.iter().find(|reported| reported.name == name);
    let is_duration = reported.is_none_or(|reported| reported.time);
    let has_quantiles =
        [bounds.p50, bounds.p90, bounds.p99, bounds.p999].iter().any(Option::is_some);
    let is_sampled = run.declared.sampled.contains(&name);
    let is_distribution = is_sampled || is_duration || has_quantiles || window.samples.count() > 0;
    let mut parts: Vec<(Option<String>, Tally)> = Vec::new();
    if window.by.is_some() {
        let named = |(part, tally)| (Some(part), tally);
        parts.extend(window.breakdown(&run.roster).into_iter().map(named));
    }
    // If no node has incremented the counter, there are no per-node counts to check. Every node's
    // count would be 0, so check the total, which is also 0.
    if window.by.is_none() || (parts.is_empty() && count == 0 && !is_distribution) {
        parts.push((None, Tally { count, samples: window.samples.clone() }));
    }
    let mut result = BoundResult::Vacuous;
    for (part, Tally { count, samples }) in parts {
        let (kind, unit) = match (samples.count(), count) {
            (0, 0) if is_distribution => continue,
            (0, _) => (MeasureKind::Count, Unit::Number),
            _ if is_duration => (MeasureKind::Distribution, Unit::Span),
            _ => (MeasureKind::Distribution, Unit::Number),
        };
        let measured = Measured { name, part, kind, unit, value: count, samples, from };
        match find_violated_bound(run, measured, bounds) {
            Some(series) => return BoundResult::Violated(series),
            // A counter has no quantiles, so the quantile bounds remain unchecked.
            None if has_quantiles && kind == MeasureKind::Count => {}
            None => result = BoundResult::Satisfied,
        }
    }
    result
}

fn find_violated_bound(
    run: &Core,
    measured: Measured<'_>,
    bounds: &Bounds,
) -> Option<Box<BoundSeries>> {
    let Measured { name, part, kind, unit, value, samples, from } = measured;
    let (key, bound, value) = BoundKey::ALL.into_iter().find_map(|key| {
        let bound = key.bound(bounds)?;
        let value = match kind {
            MeasureKind::Distribution => key.statistic(&samples)?,
            _ if key.per_mille().is_some() => return None,
            _ => value,
        };
        (key.excess(i128::from(value) * kind.scale(unit), bound) > 0).then_some((key, bound, value))
    })?;
    Some(Box::new(BoundSeries {
        measure: name.to_string(),
        part,
        kind,
        unit,
        key,
        bound,
        value,
        samples,
        checked_from: from,
        until: Time::ZERO + run.plan.scenario.duration,
        measured_at_end: false,
        points: Vec::new(),
        crossing: None,
    }))
}

fn describe_violation(series: &BoundSeries) -> String {
    let article = if series.kind == MeasureKind::Distribution { "the " } else { "" };
    let limit = if series.key == BoundKey::Min { "at least" } else { "at most" };
    format!(
        "{article}{}{} is {}; it must be {limit} {}{}",
        series.title(),
        series.format_window(),
        series.format_value(series.value),
        series.format_bound(),
        describe_crossing(series)
    )
}

/// Returns the clause of the violation message that says when the bound was crossed.
fn describe_crossing(series: &BoundSeries) -> String {
    let is_lower = series.key == BoundKey::Min;
    let Some(Crossing { at, until, at_end, .. }) = series.crossing else {
        let is_unreached = is_lower && series.kind == MeasureKind::Count;
        return if is_unreached { ", and never reached that" } else { "" }.to_string();
    };
    let side = if is_lower { "below" } else { "above" };
    let from = BoundSeries::format_time(at);
    match until {
        _ if at_end => format!(", and was {side} that when measured at the end of the run"),
        None => format!(", and first went {side} that at {from}"),
        Some(until) => {
            let from =
                if at == Time::ZERO { "the start".to_string() } else { format!("about {from}") };
            let until = if until < series.until {
                BoundSeries::format_time(until)
            } else {
                "the end".to_string()
            };
            format!(", and was {side} that from {from} to {until}")
        }
    }
}
