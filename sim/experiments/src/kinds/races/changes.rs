//! What a round has changed, in a form that is equal for rounds with other data.

use crate::compare::masks::Masks;
use crate::data::child_field;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// How often each scalar has been added to a field, or removed if the count is negative.
type Counts = BTreeMap<String, i64>;

/// The unique arguments of a round in lower case, each with a name that all rounds share.
pub(super) type Symbols = Vec<(String, String)>;

#[derive(Clone, Debug, Default)]
pub(super) struct Changes(BTreeMap<String, Counts>);

fn replace_symbols(text: &str, symbols: &Symbols) -> String {
    let mut text = text.to_lowercase();
    for (value, name) in symbols {
        if text.contains(value) {
            text = text.replace(value, name);
        }
    }
    text
}

impl Changes {
    /// Adds the scalars of a value if `sign` is 1, and removes them if it is -1.
    pub(super) fn add(&mut self, field: &str, value: &Value, sign: i64) {
        match value {
            Value::Array(items) => {
                let field = child_field(field, "*");
                items.iter().for_each(|item| self.add(&field, item, sign));
            }
            Value::Object(members) => {
                for (key, member) in members {
                    self.add(&child_field(field, key), member, sign);
                }
            }
            // Without null, a time that is not set differs from any time that is.
            Value::Null => {}
            _ => self.count(field.to_string(), value.to_string(), sign),
        }
    }

    fn count(&mut self, field: String, scalar: String, count: i64) {
        *self.0.entry(field).or_default().entry(scalar).or_default() += count;
    }

    /// Removes what cancels out, and names the round's arguments. A key with a digit may be an id.
    pub(super) fn finish(self, symbols: &Symbols, ignored: &Masks) -> Changes {
        let mut finished = Changes::default();
        for (field, counts) in self.0 {
            let mut changed = counts.into_iter().filter(|(_, count)| *count != 0).peekable();
            if changed.peek().is_none() || ignored.is_skipped(&field) {
                continue;
            }
            let (source, pointer) = field.split_at(field.find('/').unwrap_or(field.len()));
            let pointer = replace_symbols(pointer, symbols);
            let keys = pointer
                .split('/')
                .map(|key| if key.contains(char::is_numeric) { "*" } else { key });
            let field = format!("{source}{}", Vec::from_iter(keys).join("/"));
            for (scalar, count) in changed {
                finished.count(field.clone(), replace_symbols(&scalar, symbols), count);
            }
        }
        finished
    }

    /// Returns the tables and the reads that have changed.
    pub(super) fn sources(&self) -> impl Iterator<Item = &str> {
        self.0.keys().filter_map(|field| field.split('/').next())
    }

    /// Returns the most exact level at which a field is equal in two rounds.
    fn compare(&self, other: &Changes, field: &str) -> Level {
        let none = Counts::new();
        let [counts, other] = [self, other].map(|changes| changes.0.get(field).unwrap_or(&none));
        let count = |counts: &Counts| counts.values().sum::<i64>();
        let sum = |counts: &Counts| {
            let terms =
                counts.iter().map(|(text, count)| Some(text.parse::<f64>().ok()? * *count as f64));
            terms.sum::<Option<f64>>()
        };
        if counts == other {
            Level::Values
        } else if count(counts) != count(other) {
            Level::Nothing
        } else if sum(counts).is_some() && sum(counts) == sum(other) {
            Level::Sum
        } else {
            Level::Distinct
        }
    }

    /// Returns true if a value has been added to a field more often than any has in `reference`.
    fn has_new_duplicate(&self, reference: &Changes, field: &str) -> bool {
        let most = |changes: &Changes| changes.0.get(field)?.values().copied().max();
        most(reference).is_some_and(|expected| expected > 0 && most(self) > Some(expected))
    }

    fn list_fields<'a>(&'a self, other: &'a Changes) -> BTreeSet<&'a String> {
        self.0.keys().chain(other.0.keys()).collect()
    }
}

/// What two rounds have in common at a field, from the most to the least.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    #[default]
    Values,
    /// The field is a counter that all rounds share.
    Sum,
    /// The field is an id or a serial number.
    Distinct,
    /// The field is a time, which two rows may share by chance.
    Count,
    Nothing,
}

/// The level at which each field repeats between sequential rounds.
#[derive(Default)]
pub(super) struct Tolerance(BTreeMap<String, Level>);

impl Tolerance {
    /// Learns from two rounds with the same order.
    pub(super) fn learn(&mut self, one: &Changes, other: &Changes) {
        for field in one.list_fields(other) {
            let level = self.0.entry(field.clone()).or_default();
            *level = one.compare(other, field).max(*level);
            if one.has_new_duplicate(other, field) || other.has_new_duplicate(one, field) {
                *level = Level::Count.max(*level);
            }
        }
    }

    /// Returns the fields at which `one` differs from a sequential round more than those do.
    pub(super) fn list_differences<'c>(
        &self,
        one: &'c Changes,
        other: &'c Changes,
    ) -> BTreeSet<&'c String> {
        let mut fields = one.list_fields(other);
        fields.retain(|field| {
            let level = self.0.get(*field).copied().unwrap_or_default();
            one.compare(other, field) > level
                || level == Level::Distinct && one.has_new_duplicate(other, field)
        });
        fields
    }
}
