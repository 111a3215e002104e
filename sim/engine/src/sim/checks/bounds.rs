//! Checks metrics against the bounds that the scenario specifies.
//!
//! A counter that was never incremented is checked with the value 0. A distribution without samples
//! is not checked and is reported as unsampled.

use crate::api::monitor::PropertyFailure;
use crate::base::ids::Time;
use crate::base::measure::Distribution;
use crate::base::units::Span;
use crate::config::derived::{Formula, Quantity};
use crate::config::scenario::bound::Bound;
use crate::config::scenario::tables::Bounds;
use crate::sim::core::Core;
use crate::sim::{Tally, Totals};

/// Scale factor for numeric bounds, which are stored in millionths.
const MILLION: i128 = 1_000_000;

/// The result of checking one metric against its bounds.
enum BoundResult {
    /// There was no data to check.
    Vacuous,
    Satisfied,
    /// A bound was violated, as described by the message.
    Violated(String),
}

/// Checks every bounded metric and records the first one that is out of bounds as a violation.
/// Returns the names of the metrics that had no data.
pub(in crate::sim) fn check_bounds(run: &mut Core) -> Vec<String> {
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
            BoundResult::Violated(message) => {
                let event = run.last_event;
                run.record_violation(name, PropertyFailure::new("out-of-bounds", message), event);
                break;
            }
        }
    }
    unsampled
}

/// Checks a metric that is derived from counters.
fn check_derived_measure(run: &Core, name: &str, formula: Formula, bounds: &Bounds) -> BoundResult {
    let Some((totals, window_start)) = run.ledger.totals_since_window_opened(name, &run.stats)
    else {
        return BoundResult::Vacuous;
    };
    let end = Time::ZERO + run.plan.scenario.duration;
    let value =
        run.ledger.evaluate_formula(formula, &totals, [window_start, end.max(window_start)]);
    let Some(value) = value.filter(|_| !is_idle_client_rate(run, formula, &totals)) else {
        return BoundResult::Vacuous;
    };
    let from = match window_start {
        Time::ZERO => String::new(),
        _ => format!(" from {} on", window_start.since(Time::ZERO)),
    };
    describe_violated_bound(value, bounds).map_or(BoundResult::Satisfied, |bound| {
        BoundResult::Violated(format!("{name}{from} is {value}; it must be {bound}"))
    })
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

fn describe_violated_bound(value: Quantity, bounds: &Bounds) -> Option<String> {
    let raw = i128::from(value.raw);
    let low = bounds.min.filter(|bound| raw < bound.raw());
    let high = bounds.max.filter(|bound| raw > bound.raw());
    let low = low.map(|bound| format!("at least {bound}"));
    low.or(high.map(|bound| format!("at most {bound}")))
}

/// Checks a metric that is reported by nodes, monitors or clients.
fn check_reported_measure(run: &Core, name: &str, bounds: &Bounds) -> BoundResult {
    let ledger = &run.ledger;
    let (Some(window), Some((totals, _))) =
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
    let mut parts: Vec<(String, Tally)> = Vec::new();
    if window.by.is_some() {
        let named = |(part, tally)| (format!("{name} of {part}"), tally);
        parts.extend(window.breakdown(&run.roster).into_iter().map(named));
    }
    // If no node has incremented the counter, there are no per-node counts to check. Every node's
    // count would be 0, so check the total, which is also 0.
    if window.by.is_none() || (parts.is_empty() && count == 0 && !is_distribution) {
        parts.push((name.to_string(), Tally { count, samples: window.samples.clone() }));
    }
    let mut result = BoundResult::Vacuous;
    for (part, tally) in parts {
        let violation = match (tally.samples.count(), tally.count) {
            (0, 0) if is_distribution => continue,
            (0, count) => check_counter(&part, count, bounds),
            _ => check_distribution(&part, &tally.samples, is_duration, bounds),
        };
        match violation {
            Some(message) => return BoundResult::Violated(message),
            // A counter has no quantiles, so the quantile bounds remain unchecked.
            None if has_quantiles && tally.samples.count() == 0 => {}
            None => result = BoundResult::Satisfied,
        }
    }
    result
}

fn check_counter(name: &str, count: u64, bounds: &Bounds) -> Option<String> {
    let value = i128::from(count) * MILLION;
    let low = bounds.min.filter(|bound| value < bound.raw());
    let high = bounds.max.filter(|bound| value > bound.raw());
    let bound = low.map(|bound| ("at least", bound)).or(high.map(|bound| ("at most", bound)))?;
    Some(format!("{name} is {count}; it must be {} {}", bound.0, bound.1))
}

fn check_distribution(
    name: &str,
    samples: &Distribution,
    is_duration: bool,
    bounds: &Bounds,
) -> Option<String> {
    let unit =
        |value: u64| if is_duration { i128::from(value) } else { i128::from(value) * MILLION };
    let format_value = |value: u64| match is_duration {
        true => Span::nanos(value).to_string(),
        false => value.to_string(),
    };
    if let (Some(bound), Some(min)) = (bounds.min, samples.min())
        && unit(min) < bound.raw()
    {
        return Some(format!(
            "the least {name} is {}; it must be at least {bound}",
            format_value(min)
        ));
    }
    let quantiles: [(&str, Option<Bound>, u64); 5] = [
        ("greatest", bounds.max, 1000),
        ("p50 of", bounds.p50, 500),
        ("p90 of", bounds.p90, 900),
        ("p99 of", bounds.p99, 990),
        ("p99.9 of", bounds.p999, 999),
    ];
    for (label, bound, per_mille) in quantiles {
        if let (Some(bound), Some(value)) = (bound, samples.quantile(per_mille))
            && unit(value) > bound.raw()
        {
            let value = format_value(value);
            return Some(format!("the {label} {name} is {value}; it must be at most {bound}"));
        }
    }
    None
}
