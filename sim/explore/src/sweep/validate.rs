//! Checks that a sweep's summary is internally consistent and matches the repros in its directory.
//!
//! Merging summaries adds up their counts and derives the verdict from their failure groups. A
//! summary with a missing group could look like a pass, so it must be rejected.

use super::{StoredSweep, Summary, SweepStatus, VariantSummary};
use crate::store::json::{InvalidValue, JsonPath};
use crate::{RunVerdict, Tally};
use serde_json::Value;
use std::collections::BTreeSet;

/// Upper limit on a count: far beyond any real sweep, yet small enough to sum thousands of counts
/// without overflow.
const COUNT_MAX: u64 = 1 << 50;
/// Upper limit on wall time, about 36 years.
const WALL_NS_MAX: u64 = 1 << 60;
/// The highest bucket index in a distribution of 64-bit samples.
const BUCKET_MAX: u64 = 3_775;

pub(super) fn validate_sweep(stored: &StoredSweep) -> Result<(), InvalidValue> {
    validate_summary(&stored.summary)?;
    validate_groups_have_repros(stored)
}

pub(super) fn validate_summary(summary: &Summary) -> Result<(), InvalidValue> {
    validate_header(summary)?;
    for (index, variant) in summary.lanes.iter().enumerate() {
        let path = JsonPath::parse("lanes").join(index).join("tally");
        validate_tally(&variant.tally, &path)?;
        // A summary written during the sweep may count failures that have no group yet.
        if summary.state != SweepStatus::Running {
            validate_failures_have_groups(summary, variant, &path)?;
        }
    }
    validate_groups(summary)
}

fn validate_header(summary: &Summary) -> Result<(), InvalidValue> {
    let key = JsonPath::parse;
    if summary.kind != "sweep" {
        return Err(InvalidValue::new(key("kind"), "`sweep`", format!("`{}`", summary.kind)));
    }
    let (first, last) = (summary.swept.first_seed, summary.swept.last_seed);
    if last < first {
        return Err(InvalidValue::new(key("swept.last_seed"), format!("at least {first}"), last));
    }
    check_at_most(summary.runs, COUNT_MAX, key("runs"))?;
    if summary.lanes.is_empty() {
        return Err(InvalidValue::new(key("lanes"), "at least one scenario", "none"));
    }
    let Some(count) = summary.shards.first().map(|shard| shard.count()) else {
        return Err(InvalidValue::new(key("shards"), "at least one shard", "none"));
    };
    let mut seen = BTreeSet::new();
    for (index, shard) in summary.shards.iter().enumerate() {
        if shard.count() != count || !seen.insert(shard) {
            let expected = format!("another of {count} shards");
            return Err(InvalidValue::new(key("shards").join(index), expected, shard));
        }
    }
    Ok(())
}

fn validate_tally(tally: &Tally, path: &JsonPath) -> Result<(), InvalidValue> {
    check_at_most(tally.wall_ns, WALL_NS_MAX, path.join("wall_ns"))?;
    let latency = &tally.latency;
    check_at_most(latency.count(), COUNT_MAX, path.join("latency").join("count"))?;
    if latency.min() > latency.max() || latency.mean() > latency.max() {
        let expected = "`min` and the mean to be at most `max`";
        return Err(InvalidValue::new(path.join("latency"), expected, "more"));
    }
    // Validate the tally as JSON, so that new counters are covered automatically. Serialize to text
    // first, because the sum may be too large for a `Value`.
    let text = serde_json::to_string(tally).expect("a tally is always serializable");
    let mut value: Value = serde_json::from_str(&text).expect("serialized JSON is valid");
    for bucket in value["latency"]["buckets"].as_object().iter().flat_map(|all| all.keys()) {
        let path = path.join("latency").join("buckets").join(bucket);
        check_at_most(bucket.parse().unwrap_or(u64::MAX), BUCKET_MAX, path)?;
    }
    for time in ["/simulated_ns", "/wall_ns", "/latency/sum", "/latency/min", "/latency/max"] {
        value.pointer_mut(time).map(Value::take);
    }
    validate_counts(&value, path)?;

    let failures = tally.failures.values();
    let failed = failures.fold(0, |sum: u64, failures| sum.saturating_add(failures.runs));
    // A run continues after a failed assertion, so it can count for several failures.
    let least =
        tally.failures.values().map(|it| it.runs).fold(tally.as_expected.min(failed), u64::max);
    if !tally.runs.checked_sub(tally.passed).is_some_and(|it| (least..=failed).contains(&it)) {
        let expected = format!("the sum of {} passed and {failed} failed runs", tally.passed);
        return Err(InvalidValue::new(path.join("runs"), expected, tally.runs));
    }
    check_at_most(tally.as_expected, failed, path.join("as_expected"))
}

/// Checks that every number in `value` is at most `COUNT_MAX`.
fn validate_counts(value: &Value, path: &JsonPath) -> Result<(), InvalidValue> {
    match value {
        Value::Object(fields) => {
            fields.iter().try_for_each(|(key, value)| validate_counts(value, &path.join(key)))
        }
        Value::Array(items) => {
            let mut items = items.iter().enumerate();
            items.try_for_each(|(index, value)| validate_counts(value, &path.join(index)))
        }
        _ => value.as_u64().map_or(Ok(()), |count| check_at_most(count, COUNT_MAX, path.clone())),
    }
}

fn validate_failures_have_groups(
    summary: &Summary,
    variant: &VariantSummary,
    path: &JsonPath,
) -> Result<(), InvalidValue> {
    for (symptom, failures) in &variant.tally.failures {
        let wanted = (variant.scenario.as_str(), failures.signature(symptom), &failures.cause);
        let mut groups = summary.groups.iter();
        if !groups.any(|group| (&*group.scenario, &*group.signature, &group.cause) == wanted) {
            let path = path.join("failures").join(symptom);
            return Err(InvalidValue::new(path, "a group of these failures in `groups`", "none"));
        }
    }
    Ok(())
}

fn validate_groups(summary: &Summary) -> Result<(), InvalidValue> {
    for (index, group) in summary.groups.iter().enumerate() {
        let path = JsonPath::parse("groups").join(index);
        check_at_most(group.runs, COUNT_MAX, path.join("runs"))?;
        if matches!(group.judgement, RunVerdict::Passed | RunVerdict::NotCome) {
            return Err(InvalidValue::new(
                path.join("judgement"),
                "a failure",
                "a run that passed",
            ));
        }
    }
    Ok(())
}

fn validate_groups_have_repros(
    StoredSweep { summary, repros }: &StoredSweep,
) -> Result<(), InvalidValue> {
    for (index, group) in summary.groups.iter().enumerate() {
        let path = JsonPath::parse("groups").join(index);
        let stem = &group.stem;
        // The groups of a killed sweep are rebuilt from its repros, so a repro may be missing.
        if summary.state != SweepStatus::Running && !repros.iter().any(|(other, _)| other == stem) {
            let expected = format!("the repro {stem}.json in the same directory");
            return Err(InvalidValue::new(path.join("stem"), expected, "none"));
        }
    }
    Ok(())
}

fn check_at_most(number: u64, limit: u64, path: JsonPath) -> Result<(), InvalidValue> {
    if number > limit {
        return Err(InvalidValue::new(path, format!("at most {limit}"), number));
    }
    Ok(())
}
