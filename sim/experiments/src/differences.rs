//! Lists the fields in which two states differ, apart from masks and the order of lists.

use crate::masks::{MASKED, child_field};
use crate::trial::State;
use crate::{Masks, Reply};
use serde_json::Value;
use squall_engine::ids::EventId;
use std::collections::BTreeSet;

const TEXT_MAX: usize = 120;
/// Among how many of the other list's remaining items an item looks for its closest match.
const CANDIDATES_MAX: usize = 8;

#[derive(Clone, Debug)]
pub(crate) struct Difference {
    pub(crate) field: String,
    pub(crate) actual: String,
    pub(crate) expected: String,
    /// The read that shows the difference. Empty for the status of an experiment's own request.
    pub(crate) read: String,
    pub(crate) event: Option<EventId>,
}

impl Difference {
    pub(crate) fn new(field: &str, actual: String, expected: String) -> Difference {
        Difference { field: field.to_string(), actual, expected, read: String::new(), event: None }
    }

    /// Returns true if the statuses of the experiment's own requests differ, and not a read.
    pub(crate) fn is_status(&self) -> bool {
        self.read.is_empty()
    }

    /// Returns the part of the field that names the operation.
    pub(crate) fn operation(&self) -> &str {
        self.field.split('/').next().unwrap_or_default()
    }

    /// Returns the part of the field that is a JSON pointer.
    pub(crate) fn pointer(&self) -> &str {
        &self.field[self.operation().len()..]
    }

    /// Returns true if one of the two fields begins with the other.
    pub(crate) fn overlaps(&self, other: &Difference) -> bool {
        self.field.starts_with(&other.field) || other.field.starts_with(&self.field)
    }
}

/// Compares the observations of `actual`. Those that only `expected` has do not count: a request
/// without a response gives no id to read.
pub(crate) fn compare(masks: &Masks, actual: &State, expected: &State) -> Vec<Difference> {
    let mut all = Vec::new();
    for (key, reply) in actual.iter().filter(|it| !masks.is_skipped(&it.0.operation)) {
        let found = compare_replies(masks, &key.operation, reply, expected.get(key)).into_iter();
        all.extend(found.map(|it| Difference {
            read: reply.request.clone(),
            event: reply.event,
            ..it
        }));
    }
    all
}

fn compare_replies(
    masks: &Masks,
    field: &str,
    actual: &Reply,
    expected: Option<&Reply>,
) -> Vec<Difference> {
    let status = |expected| vec![Difference::new(field, actual.describe_status(), expected)];
    let Some(expected) = expected else {
        let is_empty = actual.value().is_null() && actual.status >= 400
            || actual.value().as_array().is_some_and(Vec::is_empty);
        return if actual.is_success() && !is_empty {
            status("no such resource".into())
        } else {
            Vec::new()
        };
    };
    if actual.class != expected.class {
        return status(expected.describe_status());
    }
    let values = [actual.value(), expected.value()];
    let [own, other] = values.map(|it| masks.normalize(field, it));
    if own != other {
        return compare_values(field, Some(&own), Some(&other));
    }
    let [own, other] = values.map(|it| masks.count_distinct(field, it));
    let fewer = own.iter().zip(other.values()).filter(|(own, other)| own.1 < other);
    let describe = |count: &usize| format_count(*count, "distinct value");
    fewer
        .map(|((field, own), other)| Difference::new(field, describe(own), describe(other)))
        .collect()
}

fn compare_values(
    field: &str,
    actual: Option<&Value>,
    expected: Option<&Value>,
) -> Vec<Difference> {
    let mut all = Vec::new();
    match (actual, expected) {
        _ if actual == expected => {}
        (Some(Value::Object(own)), Some(Value::Object(other))) => {
            for key in BTreeSet::from_iter(own.keys().chain(other.keys())) {
                all.extend(compare_values(&child_field(field, key), own.get(key), other.get(key)));
            }
        }
        (Some(Value::Array(own)), Some(Value::Array(other))) if own.len() == other.len() => {
            let (mut own, mut other) = (Vec::from_iter(own), Vec::from_iter(other));
            own.retain(|item| {
                other.iter().position(|it| it == item).map(|it| other.remove(it)).is_none()
            });
            for item in own {
                let candidates = other.iter().take(CANDIDATES_MAX);
                let results = candidates
                    .map(|it| compare_values(&child_field(field, "*"), Some(item), Some(it)));
                if let Some((index, closest)) = results.enumerate().min_by_key(|it| it.1.len()) {
                    other.remove(index);
                    all.extend(closest);
                }
            }
        }
        _ => all.push(Difference::new(field, describe(actual), describe(expected))),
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

pub(crate) fn shorten(text: &str) -> String {
    text.char_indices()
        .nth(TEXT_MAX)
        .map_or(text.to_string(), |(end, _)| format!("{}…", &text[..end]))
}
