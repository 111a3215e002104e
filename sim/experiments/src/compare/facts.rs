//! Reduces a response to what it says about the resource of one write, so that it can be compared
//! with the responses about other resources.

use super::masks::Masks;
use crate::data::{CallRecord, Content, Expectation, Facts, Harm, Reply, child_field, shorten};
use serde_json::Value;
use squall_config::programs::plain_text;
use std::collections::BTreeSet;

/// The statuses by which a read says that its resource does not exist.
const MISSING: [&str; 2] = ["status 404", "status 410"];
/// A known value of this length is also recognised inside a longer text.
const PART_LENGTH_MIN: usize = 4;

/// A scalar that a write or its setup has sent or received.
#[derive(Clone)]
struct KnownValue {
    /// Names the same place for every write of a probe.
    place: String,
    /// The name of the argument, or the key in the response.
    key: String,
    text: String,
}

/// The values by which the resource of a write is recognised.
#[derive(Clone, Default)]
pub(crate) struct KnownValues {
    values: Vec<KnownValue>,
    /// The paths of the writes. A read with such a path lists their kind of resource.
    paths: Vec<String>,
}

fn is_number(text: &str) -> bool {
    text.trim_matches('"').parse::<f64>().is_ok()
}

impl KnownValue {
    /// Returns true if a text is this value, or has it between other characters than digits.
    fn is_in(&self, text: &str) -> bool {
        let is_part = |(before, after): (&str, &str)| {
            !before.ends_with(char::is_numeric) && !after.starts_with(char::is_numeric)
        };
        text == self.text
            || self.text.len() >= PART_LENGTH_MIN
                && text.split_once(&self.text).is_some_and(is_part)
    }
}

impl KnownValues {
    pub(crate) fn of_records<'r>(records: impl Iterator<Item = &'r CallRecord>) -> KnownValues {
        let mut known = KnownValues::default();
        for (index, CallRecord { call, reply, .. }) in records.enumerate() {
            for (name, value) in &reply.args {
                known.add(format!("{index} sent {name}"), name, value);
            }
            known.add(format!("{index} number"), "", &call.number.into());
            known.add(format!("{index} location"), "", &reply.location.clone().into());
            known.add(format!("{index} got "), "", &reply.body);
            known.paths.push(reply.path.clone());
        }
        known
    }

    fn add(&mut self, place: String, key: &str, value: &Value) {
        match value {
            Value::Object(members) => {
                for (key, member) in members {
                    self.add(child_field(&place, key), key, member);
                }
            }
            Value::Number(_) | Value::String(_) if value != "" => {
                let (key, text) = (key.to_string(), plain_text(value));
                self.values.push(KnownValue { place, key, text });
            }
            _ => {}
        }
    }

    fn find<'a>(&'a self, text: &'a str) -> impl Iterator<Item = &'a KnownValue> {
        self.values.iter().filter(move |known| known.text == text)
    }

    /// Returns the facts in a reply. Unless the read `is_addressed` to the resource, only the items
    /// that belong to it count, and no shared totals.
    pub(crate) fn list_facts(&self, operation: &str, reply: &Reply, is_addressed: bool) -> Facts {
        let status = Content::Literal(reply.describe_status());
        let mut facts = Facts::from([(operation.to_string(), [status].into())]);
        let field = match reply.value() {
            Value::Array(_) | Value::Object(_) => operation.to_string(),
            _ => child_field(operation, ""),
        };
        if is_addressed {
            self.add_all(&field, reply.value(), &mut facts);
        } else {
            self.add_items(&field, reply.value(), self.paths.contains(&reply.path), &mut facts);
        }
        facts
    }

    fn add_all(&self, field: &str, value: &Value, facts: &mut Facts) {
        match value {
            Value::Array(items) => {
                items.iter().for_each(|item| self.add_all(&child_field(field, "*"), item, facts));
            }
            Value::Object(members) => {
                for (key, member) in members {
                    let key = if self.find(key).next().is_some() { "*" } else { key };
                    self.add_all(&child_field(field, key), member, facts);
                }
            }
            scalar => {
                let (contents, text) =
                    (facts.entry(field.to_string()).or_default(), plain_text(scalar));
                contents.insert(Content::Literal(scalar.to_string()));
                let echoed = self.values.iter().filter(|known| known.is_in(&text));
                contents.extend(echoed.map(|known| Content::Echo(known.place.clone())));
                contents
                    .extend((!scalar.is_null() && !text.is_empty()).then_some(Content::Something));
            }
        }
    }

    fn add_items(&self, field: &str, value: &Value, is_same_path: bool, facts: &mut Facts) {
        let any = child_field(field, "*");
        if let Value::Array(items) = value {
            for item in items.iter().filter(|item| self.owns(item, items, is_same_path)) {
                self.add_all(&any, item, facts);
            }
        }
        for (key, member) in value.as_object().into_iter().flatten() {
            if self.find(key).next().is_some() && (is_same_path || !is_number(key)) {
                self.add_all(&any, member, facts);
            } else {
                self.add_items(&child_field(field, key), member, is_same_path, facts);
            }
        }
    }

    /// Returns true if only this item of a list has one of the known values. Unrelated sequences
    /// can run in step, so a number needs a second reason.
    fn owns(&self, item: &Value, items: &[Value], is_same_path: bool) -> bool {
        let Value::Object(members) = item else {
            let text = plain_text(item);
            return self.find(&text).next().is_some() && (is_same_path || !is_number(&text));
        };
        let is_namesake = |(key, member): &(&String, &Value)| {
            self.find(&plain_text(member)).any(|known| known.key == **key)
        };
        members.iter().any(|(key, member)| {
            let text = plain_text(member);
            let is_id = |known: &KnownValue| {
                !is_number(&text)
                    || (known.key == *key || known.key.is_empty())
                        && (is_same_path || members.iter().filter(is_namesake).count() > 1)
            };
            self.find(&text).any(is_id)
                && items.iter().filter(|other| other.get(key) == Some(member)).count() == 1
        })
    }
}

/// Returns the contents that all samples have, apart from the ignored fields.
pub(crate) fn intersect(samples: &[Facts], masks: &Masks) -> Facts {
    let mut common = samples.first().cloned().unwrap_or_default();
    common.retain(|field, contents| {
        contents.retain(|content| {
            samples.iter().all(|facts| facts.get(field).is_some_and(|all| all.contains(content)))
        });
        // A constant can equal a sent value by chance.
        if matches!(contents.first(), Some(Content::Literal(_))) {
            contents.retain(|content| matches!(content, Content::Literal(_)));
        }
        !contents.is_empty() && !masks.is_skipped(field)
    });
    common
}

/// Returns the scalars of a field as text.
pub(crate) fn describe(contents: Option<&BTreeSet<Content>>) -> String {
    let literals = list_literals(contents);
    match contents.and_then(BTreeSet::first) {
        Some(Content::Literal(_)) => shorten(&literals.join(", ")),
        Some(Content::Echo(_)) => "the written value".to_string(),
        Some(Content::Something) => "a value".to_string(),
        Some(Content::Nothing) | None => "nothing".to_string(),
    }
}

pub(crate) fn list_literals(contents: Option<&BTreeSet<Content>>) -> Vec<&str> {
    let mut literals = Vec::new();
    for content in contents.into_iter().flatten() {
        if let Content::Literal(text) = content {
            literals.push(text.as_str());
        }
    }
    literals
}

impl Expectation {
    /// Returns each field that lacks a settled value, with what it has instead.
    pub(crate) fn list_unsettled(&self, facts: &Facts) -> Facts {
        let (mut unsettled, empty) = (Facts::new(), BTreeSet::new());
        for (field, expected) in &self.settled {
            let actual = facts.get(field).unwrap_or(&empty);
            if !expected.is_subset(actual) {
                let mut others = actual - expected;
                others.remove(&Content::Something);
                let others = if others.is_empty() { [Content::Nothing].into() } else { others };
                unsettled.insert(field.clone(), others);
            }
        }
        unsettled
    }

    /// Returns the worst difference of a read's facts from the settled ones, and its field. Other
    /// members than the writer have fields of their own, such as their ids.
    pub(crate) fn find_harm(
        &self,
        operation: &str,
        facts: &Facts,
        is_at_writer: bool,
    ) -> Option<(Harm, String)> {
        let (mut harms, mut unsettled) = (Vec::new(), self.list_unsettled(facts));
        unsettled.retain(|field, _| is_at_writer || self.agreed.contains(field));
        for (field, actual) in unsettled {
            let is_among =
                |known: &Facts| known.get(&field).is_some_and(|known| !known.is_disjoint(&actual));
            let literals = list_literals(Some(&actual));
            let is_status = field == operation;
            let harm = if is_among(&self.transient) {
                Harm::Stuck
            } else if is_among(&self.earlier)
                || is_status && literals.iter().any(|status| MISSING.contains(status))
            {
                Harm::Lost
            } else if !literals.is_empty() && literals.iter().all(|text| is_number(text)) {
                // Faults change terms and counts, and leave gaps in sequences.
                continue;
            } else {
                Harm::OtherValue
            };
            if is_status {
                return Some((harm, field));
            }
            harms.push((harm, field));
        }
        harms.into_iter().min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::{Call, Class};
    use serde_json::json;

    /// Returns the facts in a read of `path`, after `POST /orders` has returned this id.
    fn read(id: u32, path: &str, body: Value) -> Facts {
        let to_reply = |path: &str, body| Reply {
            class: Class::Succeeded,
            status: 200,
            path: path.into(),
            body,
            ..Reply::default()
        };
        let write = CallRecord {
            call: Call::default(),
            reply: to_reply("/orders", json!({ "id": id })),
            label: String::new(),
        };
        let is_addressed = path.ends_with(&id.to_string());
        KnownValues::of_records([&write].into_iter()).list_facts(
            "get",
            &to_reply(path, body),
            is_addressed,
        )
    }

    #[test]
    fn list_shows_only_the_item_of_the_write_and_no_total() {
        let items = json!([{ "id": 6, "state": "old" }, { "id": 7, "state": "new" }]);
        let list = json!({ "total": 2, "items": items });
        let facts = read(7, "/orders", list.clone());
        assert_eq!(Vec::from_iter(facts.keys()), ["get", "get/items/*/id", "get/items/*/state"]);
        assert_eq!(describe(facts.get("get/items/*/state")), "\"new\"");
        assert_eq!(Vec::from_iter(read(7, "/events", list).keys()), ["get"]);
    }

    #[test]
    fn transient_value_is_stuck_but_a_new_term_is_harmless() {
        let order = |id: u32, state: &str, term: u32| {
            read(id, &format!("/orders/{id}"), json!({ "id": id, "state": state, "term": term }))
        };
        let settled = intersect(&[order(7, "done", 2), order(8, "done", 2)], &Masks::default());
        let mut expected = Expectation { settled, ..Expectation::default() };
        expected.transient = expected.list_unsettled(&order(7, "pending", 2));
        let harms = ["done", "pending", "failed"].map(|state| {
            expected.find_harm("get", &order(9, state, 3), true).map(|(harm, _)| harm)
        });
        assert_eq!(harms, [None, Some(Harm::Stuck), Some(Harm::OtherValue)]);
    }
}
