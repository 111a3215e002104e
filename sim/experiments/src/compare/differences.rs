//! Lists the fields in which two states differ, apart from masks and the order of lists.

use super::masks::{MASKED, Masks};
use crate::data::{Class, Reply, State, child_field, shorten};
use serde_json::Value;
use squall_engine::ids::EventId;
use std::collections::BTreeSet;

/// Among how many of the other list's remaining items an item looks for its closest match.
const CANDIDATES_MAX: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Change {
    Value,
    /// A resource, a field or an item of a list is absent.
    Missing,
    /// A read gets a server error, or no response.
    Error,
}

#[derive(Clone, Debug)]
pub(crate) struct Difference {
    pub(crate) field: String,
    pub(crate) actual: String,
    pub(crate) expected: String,
    pub(crate) change: Change,
    /// Whether a resource, an item or a row exists that the sequential run lacks.
    pub(crate) is_extra: bool,
    /// The read or the row that shows the difference. Empty for the status of an experiment's own
    /// request.
    pub(crate) read: String,
    /// The name of the table, if the difference is in its rows.
    pub(crate) table: Option<String>,
    pub(crate) event: Option<EventId>,
}

impl Difference {
    pub(crate) fn new(field: &str, actual: String, expected: String) -> Difference {
        let (field, change) = (field.to_string(), Change::Value);
        Difference {
            field,
            actual,
            expected,
            change,
            is_extra: false,
            read: String::new(),
            table: None,
            event: None,
        }
    }

    pub(crate) fn of_counts(field: &str, actual: usize, expected: usize) -> Difference {
        let describe = |count| format_count(count, "distinct value");
        Difference::new(field, describe(actual), describe(expected))
    }

    fn seen_in(self, read: &Reply) -> Difference {
        Difference { read: read.request.clone(), event: read.event, ..self }
    }

    /// Returns true if the statuses of the experiment's own requests differ, and not a read.
    pub(crate) fn is_status(&self) -> bool {
        self.read.is_empty()
    }

    /// Returns true if one of `others` has the same value in the same field.
    pub(crate) fn is_among(&self, others: &[Difference]) -> bool {
        others.iter().any(|other| other.field == self.field && other.actual == self.actual)
    }

    /// Returns the part of the field that names the operation.
    pub(crate) fn operation(&self) -> &str {
        self.field.split('/').next().unwrap_or_default()
    }

    /// Returns the part of the field that is a JSON pointer.
    pub(crate) fn pointer(&self) -> &str {
        &self.field[self.operation().len()..]
    }

    /// Returns true if this difference's field begins with `field`, or the other way round.
    pub(crate) fn overlaps(&self, field: &str) -> bool {
        self.field.starts_with(field) || field.starts_with(&self.field)
    }
}

/// Compares the observations of `actual`. Those that only `expected` has do not count: a request
/// without a response gives no id to read.
pub(crate) fn compare(masks: &Masks, actual: &State, expected: &State) -> Vec<Difference> {
    let mut all = Vec::new();
    for (key, reply) in actual.iter().filter(|(key, _)| !masks.is_skipped(&key.operation)) {
        let found = compare_replies(masks, &key.operation, reply, expected.get(key));
        all.extend(found.into_iter().map(|difference| difference.seen_in(reply)));
    }
    // Missing data also lowers the numbers of distinct values.
    if all.iter().all(|difference| difference.change == Change::Value) {
        let mut counts = compare_across_reads(masks, actual, expected);
        counts.retain(|count| all.iter().all(|difference| difference.field != count.field));
        all.append(&mut counts);
    }
    all
}

/// Lists the fields that have fewer distinct values in all responses together.
fn compare_across_reads(masks: &Masks, actual: &State, expected: &State) -> Vec<Difference> {
    let has_succeeded = |state: &State, key| state.get(key).is_some_and(Reply::is_success);
    let shared =
        actual.keys().filter(|key| has_succeeded(actual, key) && has_succeeded(expected, key));
    let shared = Vec::from_iter(shared);
    let [found, other] = [actual, expected].map(|state| {
        masks.count_distinct(shared.iter().map(|key| (key.operation.as_str(), state[*key].value())))
    });
    let mut all = Vec::new();
    for (field, count) in &found {
        if let Some(expected) = other.get(field).filter(|expected| count < expected) {
            let difference = Difference::of_counts(field, *count, *expected);
            let last_read = shared.iter().rfind(|key| key.operation == difference.operation());
            all.extend(last_read.map(|key| difference.seen_in(&actual[*key])));
        }
    }
    all
}

fn compare_replies(
    masks: &Masks,
    field: &str,
    actual: &Reply,
    expected: Option<&Reply>,
) -> Vec<Difference> {
    let Some(expected) = expected else {
        let is_empty = actual.value().is_null() && actual.status >= 400
            || actual.value().as_array().is_some_and(Vec::is_empty);
        return if actual.is_success() && !is_empty {
            let difference =
                Difference::new(field, actual.describe_status(), "no such resource".into());
            vec![Difference { is_extra: true, ..difference }]
        } else {
            Vec::new()
        };
    };
    if actual.class != expected.class {
        let change = match actual.class {
            Class::Unknown => Change::Error,
            Class::Rejected if expected.is_success() => Change::Missing,
            Class::Rejected | Class::Succeeded => Change::Value,
        };
        let difference =
            Difference::new(field, actual.describe_status(), expected.describe_status());
        let is_extra = actual.is_success() && expected.class == Class::Rejected;
        return vec![Difference { change, is_extra, ..difference }];
    }
    if actual.value() == expected.value() {
        return Vec::new();
    }
    let values = [actual.value(), expected.value()];
    let [found, other] = values.map(|value| masks.normalize(field, value));
    if found != other {
        return compare_values(field, Some(&found), Some(&other));
    }
    let [found, other] = values.map(|value| masks.count_distinct([(field, value)].into_iter()));
    let counts = found.iter().zip(other.values());
    let fewer = counts.filter(|((_, count), expected)| count < expected);
    fewer
        .map(|((field, count), expected)| Difference::of_counts(field, *count, *expected))
        .collect()
}

pub(crate) fn compare_values(
    field: &str,
    actual: Option<&Value>,
    expected: Option<&Value>,
) -> Vec<Difference> {
    let mut all = Vec::new();
    match (actual, expected) {
        _ if actual == expected => {}
        (Some(Value::Object(found)), Some(Value::Object(other))) => {
            for key in BTreeSet::from_iter(found.keys().chain(other.keys())) {
                all.extend(compare_values(
                    &child_field(field, key),
                    found.get(key),
                    other.get(key),
                ));
            }
        }
        (Some(Value::Array(found)), Some(Value::Array(other))) if found.len() == other.len() => {
            let (mut found, mut other) = (Vec::from_iter(found), Vec::from_iter(other));
            found.retain(|item| {
                other
                    .iter()
                    .position(|candidate| candidate == item)
                    .map(|index| other.remove(index))
                    .is_none()
            });
            for item in found {
                let candidates = other.iter().take(CANDIDATES_MAX);
                let results = candidates.map(|candidate| {
                    compare_values(&child_field(field, "*"), Some(item), Some(candidate))
                });
                if let Some((index, closest)) =
                    results.enumerate().min_by_key(|(_, found)| found.len())
                {
                    other.remove(index);
                    all.extend(closest);
                }
            }
        }
        _ => {
            let change = match (actual, expected) {
                (Some(Value::Array(found)), Some(Value::Array(other)))
                    if found.len() < other.len() =>
                {
                    Change::Missing
                }
                (None | Some(Value::Null), Some(Value::Array(_) | Value::Object(_))) => {
                    Change::Missing
                }
                _ => Change::Value,
            };
            let lengths =
                [actual, expected].map(|side| side.and_then(Value::as_array).map(Vec::len));
            all.push(Difference {
                change,
                is_extra: matches!(lengths, [Some(found), Some(other)] if found > other),
                ..Difference::new(field, describe(actual), describe(expected))
            });
        }
    }
    all
}

fn format_count(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

fn describe(value: Option<&Value>) -> String {
    match value {
        None => "nothing".to_string(),
        Some(Value::Array(items)) => format_count(items.len(), "item"),
        Some(value) if value == MASKED => "another value".to_string(),
        Some(value) => shorten(&value.to_string()),
    }
}
