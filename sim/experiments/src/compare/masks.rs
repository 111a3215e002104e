//! Learns which fields vary between sequential runs, and removes those from responses.
//!
//! A field is the name of an operation and a JSON pointer, with `*` for every item of a list.

use crate::data::{Class, Key, Reply, State, child_field};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// An argument that is shorter than this can occur in any text by chance.
const DISTINCTIVE_LENGTH: usize = 6;

pub(crate) const MASKED: &str = "<masked>";

/// How two states are related.
#[derive(Clone, Debug)]
pub(crate) enum Relation {
    /// They follow the same calls.
    Repetition,
    /// The second also has new data, which was created with these arguments.
    Extension(BTreeSet<String>),
    /// They are those of two replicas. Missing data is no reason for a mask.
    Replica,
}

/// How often each text occurs at each field.
type Counts = BTreeMap<String, BTreeMap<String, usize>>;

#[derive(Default)]
struct Contents {
    /// The scalars, as JSON.
    values: Counts,
    /// The keys of objects.
    keys: Counts,
    /// The classes of responses, the types of containers and the lengths of lists.
    shapes: Counts,
}

fn count(counts: &mut Counts, field: &str, text: String) {
    *counts.entry(field.to_string()).or_default().entry(text).or_default() += 1;
}

/// Returns true if `field` is `pattern`, or is inside it.
fn covers(pattern: &str, field: &str) -> bool {
    let mut parts = field.split('/');
    pattern
        .split('/')
        .all(|wanted| parts.next().is_some_and(|part| wanted == "*" || wanted == part))
}

/// Returns true if all texts of `old` remain in `new`, and one was added that is no argument.
fn has_generated(
    old: &BTreeMap<String, usize>,
    new: &BTreeMap<String, usize>,
    arguments: &BTreeSet<String>,
) -> bool {
    let is_argument = |text: &str| {
        let text = text.trim_matches('"').to_lowercase();
        arguments.iter().any(|argument| {
            text == *argument || argument.len() >= DISTINCTIVE_LENGTH && text.contains(argument)
        })
    };
    old.iter().all(|(text, count)| new.get(text) >= Some(count))
        && new.keys().any(|text| !old.contains_key(text) && !is_argument(text))
}

#[derive(Clone, Debug, Default)]
pub struct Masks {
    /// The entries of `compare.ignore`.
    ignored: Vec<String>,
    /// The fields that concurrency changes without any write, such as a count of connections.
    pub(crate) gauges: BTreeSet<String>,
    /// The operations whose responses differ within a sample. The others need no masks.
    differing: BTreeSet<String>,
    samples: Vec<(Relation, State, State)>,
    /// The objects whose keys vary, and which are thus compared as lists.
    keyed: BTreeSet<String>,
    /// The fields whose shape varies, and which are not compared at all.
    unstable: BTreeSet<String>,
    /// The scalars that differ between runs, such as timestamps.
    varying: BTreeSet<String>,
    /// The scalars that differ between resources, such as sequential ids.
    generated: BTreeSet<String>,
    /// For each value of a field, whether it has never differed. Such a value is not masked.
    is_stable: BTreeMap<(String, String), bool>,
}

impl Masks {
    pub(crate) fn new(ignored: &[String]) -> Masks {
        Masks { ignored: ignored.to_vec(), ..Masks::default() }
    }

    pub(crate) fn learn(&mut self, relation: Relation, one: &State, other: &State) {
        for key in one.keys().chain(other.keys()) {
            let [old, new] =
                [one, other].map(|state| state.get(key).map(|reply| (reply.class, reply.value())));
            if old != new {
                self.differing.insert(key.operation.clone());
            }
        }
        let (mut one, mut other) = (one.clone(), other.clone());
        if matches!(relation, Relation::Extension(_)) {
            // Two reads can return the same list, whose values would seem to occur twice.
            for state in [&mut one, &mut other] {
                state.retain(|key, _| self.differing.contains(&key.operation));
                let mut seen = BTreeSet::new();
                state.retain(|key, reply| {
                    let sorted = Masks::default().normalize("", reply.value()).to_string();
                    seen.insert((key.is_final, sorted, key.operation.clone()))
                });
            }
        } else {
            one.retain(|key, _| other.contains_key(key));
            other.retain(|key, _| one.contains_key(key));
        }
        let mut samples = std::mem::take(&mut self.samples);
        samples.push((relation, one, other));
        // Comparing an object as a list renames the fields inside it, so start again.
        *self = Masks {
            differing: std::mem::take(&mut self.differing),
            gauges: std::mem::take(&mut self.gauges),
            ..Masks::new(&self.ignored)
        };
        while samples.iter().any(|(relation, one, other)| self.learn_keys(relation, one, other)) {}
        for (relation, one, other) in &samples {
            self.learn_values(relation, one, other);
        }
        self.samples = samples;
    }

    /// Returns true if it has found another object whose keys vary.
    fn learn_keys(&mut self, relation: &Relation, one: &State, other: &State) -> bool {
        let (one, other) = (self.list_differing(one).keys, self.list_differing(other).keys);
        let found = one.into_iter().find(|(field, old)| {
            other.get(field).is_some_and(|new| match relation {
                Relation::Repetition => !old.keys().eq(new.keys()),
                // An object whose keys recur is a record, even if it has an optional field.
                Relation::Extension(arguments) => {
                    has_generated(old, new, arguments)
                        && old.iter().all(|(key, count)| new[key] == *count)
                }
                Relation::Replica => false,
            })
        });
        found.is_some_and(|(field, _)| self.keyed.insert(field))
    }

    fn learn_values(&mut self, relation: &Relation, one: &State, other: &State) {
        let (one, other) = (self.list_differing(one), self.list_differing(other));
        for (field, old) in &one.shapes {
            if matches!(relation, Relation::Repetition)
                && other.shapes.get(field).is_some_and(|new| new != old)
                && !self.is_skipped(field)
            {
                self.unstable.insert(field.clone());
            }
        }
        for (field, old) in &one.values {
            let Some(new) = other.values.get(field) else { continue };
            let is_extension = matches!(relation, Relation::Extension(_));
            if let Relation::Extension(arguments) = relation {
                if !has_generated(old, new, arguments) {
                    continue;
                }
                self.generated.insert(field.clone());
            } else if old != new {
                self.varying.insert(field.clone());
            }
            for value in old.keys().chain(new.keys()) {
                let counts = old.get(value).zip(new.get(value));
                *self.is_stable.entry((field.clone(), value.clone())).or_insert(true) &= counts
                    .is_some_and(|(old, new)| if is_extension { old < new } else { old == new });
            }
        }
    }

    fn list_differing(&self, state: &State) -> Contents {
        self.list_contents(state.iter().filter(|(key, _)| self.differing.contains(&key.operation)))
    }

    fn list_contents<'s>(&self, replies: impl Iterator<Item = (&'s Key, &'s Reply)>) -> Contents {
        let mut contents = Contents::default();
        for (key, reply) in replies {
            count(&mut contents.shapes, &key.operation, format!("{:?}", reply.class));
            if reply.is_success() {
                self.add_contents(&key.operation, reply.value(), &mut contents);
            }
        }
        contents
    }

    fn add_contents(&self, field: &str, value: &Value, contents: &mut Contents) {
        if let Some(items) = self.items(field, value) {
            count(&mut contents.shapes, field, items.len().to_string());
            items
                .iter()
                .for_each(|item| self.add_contents(&child_field(field, "*"), item, contents));
        } else if let Value::Object(members) = value {
            count(&mut contents.shapes, field, "object".to_string());
            for (key, member) in members {
                count(&mut contents.keys, field, key.clone());
                self.add_contents(&child_field(field, key), member, contents);
            }
        } else {
            count(&mut contents.shapes, field, "scalar".to_string());
            count(&mut contents.values, field, value.to_string());
        }
    }

    /// Returns the items of a list, or of an object that is compared as one.
    pub(crate) fn items<'v>(&self, field: &str, value: &'v Value) -> Option<Vec<&'v Value>> {
        match value {
            Value::Array(items) => Some(items.iter().collect()),
            Value::Object(members) if self.keyed.contains(field) => {
                Some(members.values().collect())
            }
            _ => None,
        }
    }

    pub(crate) fn is_skipped(&self, field: &str) -> bool {
        self.ignored
            .iter()
            .chain(&self.unstable)
            .chain(&self.gauges)
            .any(|pattern| covers(pattern, field))
    }

    pub(crate) fn is_varying(&self, field: &str) -> bool {
        self.varying.contains(field)
    }

    /// Returns the operations that have got a result, and all fields of their responses.
    pub(crate) fn list_fields(&self, state: &State) -> BTreeSet<String> {
        let answered = state.iter().filter(|(_, reply)| reply.class != Class::Unknown);
        self.list_contents(answered).shapes.into_keys().collect()
    }

    /// Counts the scalars of each field by their JSON, apart from null.
    pub(crate) fn count_values(&self, state: &State) -> Counts {
        let mut counts = self.list_contents(state.iter()).values;
        for values in counts.values_mut() {
            values.remove(&Value::Null.to_string());
        }
        counts
    }

    /// Counts how often each field occurs.
    pub(crate) fn count_occurrences(&self, state: &State) -> BTreeMap<String, usize> {
        let successes = state.iter().filter(|(_, reply)| reply.is_success());
        let shapes = self.list_contents(successes).shapes.into_iter();
        shapes.map(|(field, counts)| (field, counts.values().sum())).collect()
    }

    pub(crate) fn is_masked(&self, field: &str) -> bool {
        self.varying.contains(field) || self.generated.contains(field)
    }

    /// Returns a value without what varies, and with sorted lists.
    pub(crate) fn normalize(&self, field: &str, value: &Value) -> Value {
        if let Some(items) = self.items(field, value) {
            let field = child_field(field, "*");
            let kept = if self.is_skipped(&field) { &[] } else { &items[..] };
            let mut items = Vec::from_iter(kept.iter().map(|item| self.normalize(&field, item)));
            items.sort_by_cached_key(Value::to_string);
            return items.into();
        }
        if let Value::Object(members) = value {
            let members =
                members.iter().map(|(key, member)| (key, child_field(field, key), member));
            let members = members.filter(|(_, field, _)| !self.is_skipped(field));
            return members
                .map(|(key, field, member)| (key.clone(), self.normalize(&field, member)))
                .collect();
        }
        let is_stable = || {
            let known = self.is_stable.get(&(field.to_string(), value.to_string()));
            known.copied().unwrap_or(value.is_null())
        };
        if self.is_masked(field) && !is_stable() { MASKED.into() } else { value.clone() }
    }

    /// Counts the different values of each generated field that does not depend on time or chance.
    /// Its mask would otherwise hide that two resources got the same number.
    /// Each response comes with the name of its operation.
    pub(crate) fn count_distinct<'v>(
        &self,
        responses: impl Iterator<Item = (&'v str, &'v Value)>,
    ) -> BTreeMap<String, usize> {
        let mut contents = Contents::default();
        for (operation, value) in responses.filter(|(name, _)| self.differing.contains(*name)) {
            self.add_contents(operation, value, &mut contents);
        }
        contents.values.retain(|field, _| {
            self.generated.contains(field)
                && !self.varying.contains(field)
                && !self.is_skipped(field)
        });
        contents.values.into_iter().map(|(field, values)| (field, values.len())).collect()
    }

    /// Returns the fields that were found to vary.
    pub(crate) fn list(&self) -> Vec<String> {
        let scalars = self.varying.union(&self.generated).filter(|field| !self.is_skipped(field));
        let keys = self.keyed.iter().map(|field| format!("the keys of {field}"));
        let whole = self.unstable.iter().map(|field| format!("all of {field}"));
        scalars.chain(&self.gauges).cloned().chain(keys).chain(whole).collect()
    }
}
