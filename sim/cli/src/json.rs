//! Builds the JSON objects that `--json` prints.
//!
//! Every object has `version` and `kind` keys. Seeds and digests are strings, because some JSON
//! parsers cannot represent 64-bit integers.

use crate::exit::Exit;
use serde_json::{Map, Value, json};
use squall_engine::derived::Quantity;
use squall_engine::measure::Distribution;
use squall_engine::run::Ending;
use squall_engine::sim::{
    Brief, Made, OverTime, PhaseStats, Progress, Reported, Standing, Stats, Tally, Track,
};
use squall_explore::Ran;
use squall_explore::judgement::ending_word;

/// The version of the JSON output format.
pub(crate) const VERSION: u32 = 1;

/// Serializes a run together with its time series, for commands that execute a single run.
pub(crate) fn alone(called: &str, ran: &Ran, again: &str) -> Value {
    let mut value = run(called, ran, again);
    value["over_time"] = over_time(&ran.report.outcome.stats.over_time);
    value
}

pub(crate) fn run(called: &str, ran: &Ran, again: &str) -> Value {
    let outcome = &ran.report.outcome;
    let stats = &outcome.stats;
    let heading = &ran.plan.scenario;
    let measures: Map<String, Value> = stats
        .measures
        .iter()
        .map(|measure| (measure.name.clone(), reported(measure)))
        .chain(stats.derived.iter().map(|made| (made.name.clone(), derived(made))))
        .collect();
    let phases: Vec<Value> = stats.phases.iter().map(|one| phase(stats, one)).collect();
    let varied: Map<String, Value> =
        ran.plan.varied.iter().map(|(key, value)| (key.clone(), value.clone().into())).collect();
    json!({
        "version": VERSION,
        "kind": "run",
        "scenario": called,
        "protocol": heading.protocol,
        "seed": ran.plan.seed.to_string(),
        "outcome": ending_word(&outcome.ending),
        "expected": heading.expect.as_ref().map(|expect| &expect.violated),
        "exit": Exit::from(ran.judgement).code(),
        "violation": violation(ran),
        "reason": reason(&outcome.ending),
        "events": outcome.events,
        "simulated_ns": outcome.simulated.as_nanos(),
        "wall_ns": ran.wall_ns,
        "digest": outcome.digest.to_string(),
        "operations": {
            "called": stats.called,
            "ok": stats.ok,
            "good": stats.good,
            "retries": stats.retries,
            "unknown": stats.unknown,
            "failed": stats.failed,
            "latency_ns": distribution(&stats.latency),
        },
        "messages": { "sent": stats.sent, "delivered": stats.delivered, "lost": stats.lost },
        "faults": outcome.strikes,
        "chances": outcome.chances,
        "properties": outcome.standings.iter().map(standing).collect::<Vec<Value>>(),
        "varied": varied,
        "measures": measures,
        "phases": phases,
        "unfired": outcome.unfired,
        "unsampled": outcome.unsampled,
        "again": again,
    })
}

fn violation(ran: &Ran) -> Value {
    let Ending::Violated(violation) = &ran.report.outcome.ending else { return Value::Null };
    json!({
        "property": violation.property,
        "reason": violation.reason,
        "signature": violation.signature(),
        "sentence": violation.sentence,
        "event": violation.event,
        "at_ns": violation.at.as_nanos(),
        "witnesses": violation.witnesses,
        "panicked_at": ran.panicked_at,
    })
}

/// Returns the reason why a run ended without a verdict, or `None` if it passed or failed.
fn reason(ending: &Ending) -> Option<&str> {
    match ending {
        Ending::Passed | Ending::Violated(_) => None,
        Ending::Undecided(why) | Ending::OutOfSteps(why) => Some(why),
    }
}

fn standing(standing: &Standing) -> Value {
    let (progress, event, looks) = match standing.progress {
        Progress::Held(looks) => ("held", None, Some(looks)),
        Progress::Reached(event) => ("reached", Some(event), None),
        Progress::NotReached => ("not_reached", None, None),
        Progress::NotDue => ("not_due", None, None),
        Progress::Failed => ("failed", None, None),
    };
    json!({
        "name": standing.name,
        "form": standing.form,
        "progress": progress,
        "event": event,
        "looks": looks,
    })
}

fn reported(measure: &Reported) -> Value {
    let unit = if measure.time { "ns" } else { "number" };
    let samples = distribution(&measure.samples);
    let part = |(name, tally): &(String, Tally)| {
        let samples = distribution(&tally.samples);
        (name.clone(), json!({ "count": tally.count, "samples": samples }))
    };
    let by: Map<String, Value> = measure.by.iter().map(part).collect();
    json!({ "unit": unit, "count": measure.count, "samples": samples, "by": by })
}

fn derived(made: &Made) -> Value {
    let value = |quantity: Option<Quantity>| quantity.map(Quantity::as_f64);
    json!({ "value": value(made.whole), "judged": value(made.judged) })
}

fn phase(stats: &Stats, phase: &PhaseStats) -> Value {
    let names = || stats.measures.iter().map(|measure| measure.name.clone());
    let counts: Map<String, Value> =
        names().zip(phase.sums.counts.iter().map(|count| Value::from(*count))).collect();
    let samples: Map<String, Value> = names().zip(phase.samples.iter().map(distribution)).collect();
    let derived: Map<String, Value> = stats
        .derived
        .iter()
        .zip(&phase.derived)
        .map(|(made, value)| (made.name.clone(), value.map(Quantity::as_f64).into()))
        .collect();
    json!({
        "name": phase.name,
        "from_ns": phase.from.as_nanos(),
        "until_ns": phase.until.as_nanos(),
        "called": phase.sums.called,
        "ok": phase.sums.ok,
        "good": phase.sums.good,
        "failed": phase.sums.failed,
        "unknown": phase.sums.unknown,
        "retries": phase.sums.retries,
        "messages": phase.sums.sent,
        "latency_ns": distribution(&phase.latency),
        "counts": counts,
        "samples": samples,
        "derived": derived,
    })
}

/// Serializes a run's time series. Each array has one element per time window.
fn over_time(over_time: &OverTime) -> Value {
    let latency = |index: usize| over_time.latency.iter().map(|one| one[index]).collect::<Vec<_>>();
    let track = |track: &Track| {
        let mean = |brief: &Brief| brief.sum.checked_div(brief.count);
        let told = json!({
            "unit": if track.time { "ns" } else { "number" },
            "count": track.counts,
            "samples": track.samples.iter().map(|brief| brief.count).collect::<Vec<_>>(),
            "mean": track.samples.iter().map(mean).collect::<Vec<_>>(),
            "max": track.samples.iter().map(|brief| brief.max).collect::<Vec<_>>(),
        });
        (track.name.clone(), told)
    };
    json!({
        "window_ns": over_time.window.as_nanos(),
        "called": over_time.called,
        "ok": over_time.ok,
        "good": over_time.good,
        "failed": over_time.failed,
        "unknown": over_time.unknown,
        "retries": over_time.retries,
        "messages": over_time.sent,
        "latency_ns": { "p50": latency(1), "p99": latency(2), "max": latency(3) },
        "measures": over_time.measures.iter().map(track).collect::<Map<String, Value>>(),
    })
}

/// Serializes the summary statistics of a distribution, or returns null if it has no samples.
pub(crate) fn distribution(samples: &Distribution) -> Value {
    let Some(max) = samples.max() else { return Value::Null };
    json!({
        "count": samples.count(),
        "min": samples.min(),
        "mean": samples.mean(),
        "p50": samples.quantile(500),
        "p90": samples.quantile(900),
        "p99": samples.quantile(990),
        "p999": samples.quantile(999),
        "max": max,
    })
}
