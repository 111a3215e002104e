//! Serialization of a plan's client operations. A file contains either a single list in which each
//! operation names its client, or one list per client.
//!
//! The two formats are equivalent. Plans are always written as a single list sorted by time, which
//! is easier to read and edit.

use super::PlannedOperation;
use crate::ids::NodeId;
use crate::units::Span;
use schemars::JsonSchema;
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;
use std::fmt;

type Lists = Vec<Vec<PlannedOperation>>;

/// An operation together with the client that issues it.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Addressed {
    /// The client that issues the operation, such as `c1`.
    client: String,
    /// The time at which the operation is issued, even if earlier ones are still pending. If
    /// absent, it is issued when the previous operation completes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    at: Option<Span>,
    /// The earliest time at which the operation is issued. Applies only if `at` is absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    not_before: Option<Span>,
    /// The operation, in the model's JSON format.
    operation: Value,
}

pub(super) fn serialize<S: Serializer>(
    lists: &Option<Lists>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let Some(lists) = lists else { return serializer.serialize_none() };
    let mut all: Vec<Addressed> = Vec::new();
    for (index, list) in lists.iter().enumerate() {
        let client = NodeId::client(index as u32).to_string();
        let addressed = |planned: &PlannedOperation| Addressed {
            client: client.clone(),
            at: planned.at,
            not_before: planned.not_before,
            operation: planned.operation.clone(),
        };
        all.extend(list.iter().map(addressed));
    }
    // Sort by time, but preserve the order of each client's operations.
    let mut latest: std::collections::BTreeMap<String, Span> = Default::default();
    all.sort_by_cached_key(|one| {
        let latest = latest.entry(one.client.clone()).or_default();
        *latest = one.at.or(one.not_before).unwrap_or_default().max(*latest);
        *latest
    });
    all.serialize(serializer)
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Lists>, D::Error> {
    let entries = Vec::<Entry>::deserialize(deserializer)?;
    let alone = entries.iter().any(|entry| matches!(entry, Entry::One(_)));
    let mut lists: Lists = Vec::new();
    for entry in entries {
        match entry {
            Entry::List(list) if !alone => lists.push(list),
            Entry::List(_) => {
                return Err(D::Error::custom("either all operations must name their client, or none"));
            }
            Entry::One(one) => {
                let index = client_index(&one.client).map_err(D::Error::custom)?;
                lists.resize(lists.len().max(index + 1), Vec::new());
                let Addressed { at, not_before, operation, .. } = one;
                lists[index].push(PlannedOperation { at, not_before, operation });
            }
        }
    }
    trim(&mut lists);
    Ok(Some(lists))
}

/// Removes trailing empty lists. A client without a list has no operations.
pub(crate) fn trim(lists: &mut Lists) {
    while lists.pop_if(|list| list.is_empty()).is_some() {}
}

/// The highest client number allowed in a plan file.
const CLIENTS_MAX: usize = 1_000_000;

fn client_index(name: &str) -> Result<usize, String> {
    let number = name.strip_prefix('c').and_then(|number| number.parse::<usize>().ok());
    let known = number.filter(|number| (1..=CLIENTS_MAX).contains(number));
    known
        .map(|number| number - 1)
        .ok_or_else(|| format!("`{name}` is not a valid client name such as `c1`"))
}

/// An element of the serialized list: a single operation, or all operations of one client.
enum Entry {
    One(Addressed),
    List(Vec<PlannedOperation>),
}

impl<'de> Deserialize<'de> for Entry {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Entry, D::Error> {
        deserializer.deserialize_any(EntryVisitor)
    }
}

struct EntryVisitor;

impl<'de> Visitor<'de> for EntryVisitor {
    type Value = Entry;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an operation with its client, or the operations of one client")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Entry, A::Error> {
        Addressed::deserialize(MapAccessDeserializer::new(map)).map(Entry::One)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Entry, A::Error> {
        Vec::deserialize(SeqAccessDeserializer::new(list)).map(Entry::List)
    }
}
