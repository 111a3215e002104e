//! Serialization of a plan's client operations. A file contains either a single list in which each
//! operation names its client, or one list per client.
//!
//! The two formats are equivalent. Plans are always written as a single list sorted by time, which
//! is easier to read and edit.

use super::PlannedOperation;
use crate::base::ids::NodeId;
use crate::base::sorted::VecMap;
use crate::base::units::Span;
use schemars::JsonSchema;
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;
use std::fmt;

type OperationLists = Vec<Vec<PlannedOperation>>;

/// An operation together with the client that issues it.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ClientOperation {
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
    lists: &Option<OperationLists>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let Some(lists) = lists else { return serializer.serialize_none() };
    let mut all: Vec<ClientOperation> = Vec::new();
    for (index, list) in lists.iter().enumerate() {
        let client = NodeId::client(index as u32).to_string();
        let with_client = |planned: &PlannedOperation| ClientOperation {
            client: client.clone(),
            at: planned.at,
            not_before: planned.not_before,
            operation: planned.operation.clone(),
        };
        all.extend(list.iter().map(with_client));
    }
    // Sort by time, but preserve the order of each client's operations.
    let mut latest: VecMap<String, Span> = Default::default();
    all.sort_by_cached_key(|entry| {
        let latest = latest.entry(entry.client.clone()).or_default();
        *latest = entry.at.or(entry.not_before).unwrap_or_default().max(*latest);
        *latest
    });
    all.serialize(serializer)
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<OperationLists>, D::Error> {
    let entries = Vec::<OperationEntry>::deserialize(deserializer)?;
    let is_flat = entries.iter().any(|entry| matches!(entry, OperationEntry::Single(_)));
    let mut lists: OperationLists = Vec::new();
    for entry in entries {
        match entry {
            OperationEntry::List(list) if !is_flat => lists.push(list),
            OperationEntry::List(_) => {
                return Err(D::Error::custom(
                    "either all operations must name their client, or none",
                ));
            }
            OperationEntry::Single(single) => {
                let index = parse_client_index(&single.client).map_err(D::Error::custom)?;
                lists.resize(lists.len().max(index + 1), Vec::new());
                let ClientOperation { at, not_before, operation, .. } = single;
                lists[index].push(PlannedOperation { at, not_before, operation });
            }
        }
    }
    trim_trailing_empty(&mut lists);
    Ok(Some(lists))
}

/// Removes trailing empty lists. A client without a list has no operations.
pub(crate) fn trim_trailing_empty(lists: &mut OperationLists) {
    while lists.pop_if(|list| list.is_empty()).is_some() {}
}

/// The highest client number allowed in a plan file.
const CLIENTS_MAX: usize = 1_000_000;

fn parse_client_index(name: &str) -> Result<usize, String> {
    let number = name.strip_prefix('c').and_then(|number| number.parse::<usize>().ok());
    let in_range = number.filter(|number| (1..=CLIENTS_MAX).contains(number));
    in_range
        .map(|number| number - 1)
        .ok_or_else(|| format!("`{name}` is not a valid client name such as `c1`"))
}

/// An element of the serialized list: a single operation, or all operations of one client.
enum OperationEntry {
    Single(ClientOperation),
    List(Vec<PlannedOperation>),
}

impl<'de> Deserialize<'de> for OperationEntry {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<OperationEntry, D::Error> {
        deserializer.deserialize_any(EntryVisitor)
    }
}

struct EntryVisitor;

impl<'de> Visitor<'de> for EntryVisitor {
    type Value = OperationEntry;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an operation with its client, or the operations of one client")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<OperationEntry, A::Error> {
        ClientOperation::deserialize(MapAccessDeserializer::new(map)).map(OperationEntry::Single)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<OperationEntry, A::Error> {
        Vec::deserialize(SeqAccessDeserializer::new(list)).map(OperationEntry::List)
    }
}
