//! Deserializers and JSON schemas for values that have more than one syntax, such as a latency,
//! which can be a duration, a range or a table.
//!
//! The TOML type alone determines the syntax, so that errors keep the location of the invalid part.
//! Every value round-trips through serialization.

mod isolation;
mod network;

use super::tables::{Nodes, Zones};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::Deserialize;
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{Deserializer, Error, MapAccess, SeqAccess, Visitor};
use std::borrow::Cow;
use std::fmt;

/// Returns the only element of `found`, which holds the alternative keys that are present.
///
/// # Errors
/// Returns an error if `found` is empty or has more than one element.
pub(crate) fn exactly_one<T, E: Error>(found: Vec<T>, names: &str) -> Result<T, E> {
    let mut found = found.into_iter();
    match (found.next(), found.next()) {
        (Some(only), None) => Ok(only),
        _ => Err(E::custom(format!("expected exactly one of {names}"))),
    }
}

/// Adds a constraint to a table's schema that exactly one of `keys` is present.
pub(crate) fn require_one_of_keys(schema: &mut Schema, keys: &[&str]) {
    let required = |key: &&str| serde_json::json!({ "required": [key] });
    let alternatives: Vec<_> = keys.iter().map(required).collect();
    schema.insert("oneOf".to_string(), alternatives.into());
}

impl<'de> Deserialize<'de> for Nodes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Nodes, D::Error> {
        struct NodesVisitor;
        impl<'de> Visitor<'de> for NodesVisitor {
            type Value = Nodes;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a number of nodes, or a table with a number for each kind")
            }
            fn visit_u64<E: Error>(self, count: u64) -> Result<Nodes, E> {
                let count = u32::try_from(count).map_err(|_| {
                    E::custom(format!("{count} nodes are more than a cluster can have"))
                })?;
                Ok(Nodes::Count(count))
            }
            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Nodes, A::Error> {
                Deserialize::deserialize(MapAccessDeserializer::new(map)).map(Nodes::Kinds)
            }
        }
        deserializer.deserialize_any(NodesVisitor)
    }
}

impl JsonSchema for Nodes {
    fn schema_name() -> Cow<'static, str> {
        "Nodes".into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "description": "A number of nodes, or a number for each kind.",
            "anyOf": [
                { "type": "integer", "minimum": 1 },
                { "type": "object", "additionalProperties": { "type": "integer", "minimum": 0 } }
            ]
        })
    }
}

impl<'de> Deserialize<'de> for Zones {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Zones, D::Error> {
        struct ZonesVisitor;
        impl<'de> Visitor<'de> for ZonesVisitor {
            type Value = Zones;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a list of names, or a table with the members of each zone")
            }
            fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Zones, A::Error> {
                Deserialize::deserialize(SeqAccessDeserializer::new(list)).map(Zones::Dealt)
            }
            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Zones, A::Error> {
                Deserialize::deserialize(MapAccessDeserializer::new(map)).map(Zones::Named)
            }
        }
        deserializer.deserialize_any(ZonesVisitor)
    }
}

impl JsonSchema for Zones {
    fn schema_name() -> Cow<'static, str> {
        "Zones".into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let names = json_schema!({ "type": "array", "items": { "type": "string" } });
        json_schema!({
            "description": "Zone names to assign round-robin, or the members of each zone.",
            "anyOf": [names, { "type": "object", "additionalProperties": names }]
        })
    }
}
