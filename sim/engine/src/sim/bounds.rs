//! Checks measures against the bounds that the scenario specifies.
//!
//! A counter that was never incremented is checked with the value 0. A distribution without samples
//! is not checked and is reported as unsampled.

use super::core::Core;
use super::{Sums, Tally};
use crate::derived::{Formula, Quantity};
use crate::ids::Time;
use crate::measure::Distribution;
use crate::monitor::Breach;
use crate::scenario::bound::Bound;
use crate::scenario::tables::Bounds;
use crate::units::Span;

/// Scale factor for numeric bounds, which are stored in millionths.
const MILLION: i128 = 1_000_000;

/// The result of checking one measure against its bounds.
enum Judged {
    /// There was no data to check.
    Vacuous,
    Kept,
    /// A bound was violated, as described by the message.
    Broken(String),
}

/// Checks every bounded measure and records the first one that is out of bounds as a violation.
/// Returns the names of the measures that had no data.
pub(super) fn judge(run: &mut Core) -> Vec<String> {
    let bounds: Vec<(String, Bounds)> =
        run.plan.measures.iter().map(|(name, bounds)| (name.clone(), bounds.clone())).collect();
    let mut unsampled = Vec::new();
    for (name, bounds) in bounds.iter().filter(|(_, bounds)| !bounds.report) {
        let judged = match run.ledger.formula(name) {
            Some(formula) => made(run, name, formula, bounds),
            None => reported(run, name, bounds),
        };
        match judged {
            Judged::Kept => {}
            Judged::Vacuous => unsampled.push(name.clone()),
            Judged::Broken(sentence) => {
                let event = run.last;
                run.violated(name, Breach::new("out-of-bounds", sentence), event);
                break;
            }
        }
    }
    unsampled
}

/// Checks a measure that is derived from counters.
fn made(run: &Core, name: &str, formula: Formula, bounds: &Bounds) -> Judged {
    let Some((sums, opens)) = run.ledger.since_open(name, &run.stats) else {
        return Judged::Vacuous;
    };
    let end = Time::ZERO + run.plan.scenario.duration;
    let value = run.ledger.value(formula, &sums, [opens, end.max(opens)]);
    let Some(value) = value.filter(|_| !is_idle(run, formula, &sums)) else {
        return Judged::Vacuous;
    };
    let from = match opens {
        Time::ZERO => String::new(),
        _ => format!(" from {} on", opens.since(Time::ZERO)),
    };
    out_of(value, bounds).map_or(Judged::Kept, |bound| {
        Judged::Broken(format!("{name}{from} is {value}; it must be {bound}"))
    })
}

/// Returns true if `formula` is an operation rate and the clients had no operations, so there is
/// nothing to check.
fn is_idle(run: &Core, formula: Formula, sums: &Sums) -> bool {
    let of_clients = ["operations", "answered", "good", "unknown"];
    let asked = sums.called + sums.ok + sums.failed + sums.unknown + run.clients.outstanding();
    matches!(formula, Formula::PerSecond(count) if of_clients.contains(&count)) && asked == 0
}

fn out_of(value: Quantity, bounds: &Bounds) -> Option<String> {
    let raw = i128::from(value.raw);
    let low = bounds.min.filter(|bound| raw < bound.raw());
    let high = bounds.max.filter(|bound| raw > bound.raw());
    let low = low.map(|bound| format!("at least {bound}"));
    low.or(high.map(|bound| format!("at most {bound}")))
}

/// Checks a measure that is reported by nodes, monitors or clients.
fn reported(run: &Core, name: &str, bounds: &Bounds) -> Judged {
    let ledger = &run.ledger;
    let (Some(window), Some((sums, _))) =
        (ledger.window(name), ledger.since_open(name, &run.stats))
    else {
        return Judged::Vacuous;
    };
    let count = sums.named(name, run.declared.measures).unwrap_or(0);
    let reported = run.stats.measures.iter().find(|reported| reported.name == name);
    let time = reported.is_none_or(|reported| reported.time);
    let has_quantiles =
        [bounds.p50, bounds.p90, bounds.p99, bounds.p999].iter().any(Option::is_some);
    let is_sampled = run.declared.sampled.contains(&name);
    let is_distribution = is_sampled || time || has_quantiles || window.samples.count() > 0;
    let mut parts: Vec<(String, Tally)> = Vec::new();
    if window.by.is_some() {
        let named = |(part, tally)| (format!("{name} of {part}"), tally);
        parts.extend(window.parts(&run.roster).into_iter().map(named));
    }
    // If no node has incremented the counter, check the total instead, which is 0 like every
    // per-node count.
    if window.by.is_none() || (parts.is_empty() && count == 0 && !is_distribution) {
        parts.push((name.to_string(), Tally { count, samples: window.samples.clone() }));
    }
    let mut all = Judged::Vacuous;
    for (part, tally) in parts {
        let broken = match (tally.samples.count(), tally.count) {
            (0, 0) if is_distribution => continue,
            (0, count) => counted(&part, count, bounds),
            _ => sampled(&part, &tally.samples, time, bounds),
        };
        match broken {
            Some(sentence) => return Judged::Broken(sentence),
            // A counter has no quantiles, so the quantile bounds remain unchecked.
            None if has_quantiles && tally.samples.count() == 0 => {}
            None => all = Judged::Kept,
        }
    }
    all
}

fn counted(name: &str, count: u64, bounds: &Bounds) -> Option<String> {
    let value = i128::from(count) * MILLION;
    let low = bounds.min.filter(|bound| value < bound.raw());
    let high = bounds.max.filter(|bound| value > bound.raw());
    let bound = low.map(|bound| ("at least", bound)).or(high.map(|bound| ("at most", bound)))?;
    Some(format!("{name} is {count}; it must be {} {}", bound.0, bound.1))
}

fn sampled(name: &str, samples: &Distribution, time: bool, bounds: &Bounds) -> Option<String> {
    let unit = |value: u64| if time { i128::from(value) } else { i128::from(value) * MILLION };
    let shown = |value: u64| match time {
        true => Span::nanos(value).to_string(),
        false => value.to_string(),
    };
    if let (Some(bound), Some(least)) = (bounds.min, samples.min())
        && unit(least) < bound.raw()
    {
        return Some(format!("the least {name} is {}; it must be at least {bound}", shown(least)));
    }
    let quantiles: [(&str, Option<Bound>, u64); 5] = [
        ("greatest", bounds.max, 1000),
        ("p50 of", bounds.p50, 500),
        ("p90 of", bounds.p90, 900),
        ("p99 of", bounds.p99, 990),
        ("p99.9 of", bounds.p999, 999),
    ];
    for (what, bound, per_mille) in quantiles {
        if let (Some(bound), Some(value)) = (bound, samples.quantile(per_mille))
            && unit(value) > bound.raw()
        {
            let value = shown(value);
            return Some(format!("the {what} {name} is {value}; it must be at most {bound}"));
        }
    }
    None
}
