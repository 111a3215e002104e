//! Fault targets: the selectors accepted by `nodes`, `isolate` and partition groups.
//!
//! Invariant: a selector has exactly one meaning. It is looked up in a fixed order: keywords,
//! names, kinds, zones, roles. A zone's name always differs from every keyword, name, kind and
//! role.

use super::roster::Roster;
use crate::base::ids::NodeId;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::value::SeqAccessDeserializer;
use serde::de::{Deserializer, Error, SeqAccess, Visitor};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::fmt;

#[doc(hidden)]
pub use crate::compat::scenario_target::*;

/// The nodes that a fault targets: a name, a kind, a role, `random 2`, `all`, `$bound`, or a list
/// of names. The selectors are resolved when the fault begins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Target {
    /// A single selector: a node, a kind, a role, `all`, `random N` or `$bound`.
    One(String),
    /// A list of selectors.
    Many(Vec<String>),
}

impl Target {
    /// Returns the target's selectors as unparsed strings.
    #[must_use]
    pub fn selectors(&self) -> &[String] {
        match self {
            Target::One(selector) => std::slice::from_ref(selector),
            Target::Many(selectors) => selectors,
        }
    }
}

impl<'de> Deserialize<'de> for Target {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Target, D::Error> {
        struct TargetVisitor;
        impl<'de> Visitor<'de> for TargetVisitor {
            type Value = Target;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a name such as \"n1\", a role, `random 2`, `all`, or a list of names")
            }
            fn visit_str<E: Error>(self, text: &str) -> Result<Target, E> {
                Ok(Target::One(text.to_string()))
            }
            fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Target, A::Error> {
                Deserialize::deserialize(SeqAccessDeserializer::new(list)).map(Target::Many)
            }
        }
        deserializer.deserialize_any(TargetVisitor)
    }
}

impl JsonSchema for Target {
    fn schema_name() -> Cow<'static, str> {
        "Target".into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "description":
                "A node, a kind, a role, `random 2`, `all`, `$bound`, or a list of these.",
            "anyOf": [
                { "type": "string" },
                { "type": "array", "items": { "type": "string" }, "minItems": 1 }
            ]
        })
    }
}

/// A parsed selector in a fault target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Selector<'a> {
    /// `all`: every node.
    All,
    /// `others`: every node that is not listed in another group.
    Others,
    /// `spare`: the first node that is not in the cluster.
    Spare,
    /// `random 2`: the given number of nodes, chosen at random when the fault begins.
    Random(u32),
    /// `$old`: the nodes that an earlier fault bound to this name.
    Bound(&'a str),
    /// `it`: the node that fired the trigger.
    It,
    /// A single node or client, selected by name.
    Name(NodeId),
    /// Every node of the given kind.
    Kind(&'a str),
    /// Every node in the zone with this index. In a partition, the zone's clients are included.
    Zone(usize),
    /// The node that has this role when the fault begins.
    Role(&'a str),
}

impl<'a> Selector<'a> {
    /// Parses a selector. Returns `None` if `text` matches no keyword, name, kind, zone or role.
    #[must_use]
    pub fn parse(text: &'a str, roster: &Roster, roles: &[&str]) -> Option<Selector<'a>> {
        if let Some(count) = text.strip_prefix("random ") {
            return count.trim().parse().ok().map(Selector::Random);
        }
        if let Some(name) = text.strip_prefix('$') {
            return Some(Selector::Bound(name));
        }
        match text {
            "all" => return Some(Selector::All),
            "others" => return Some(Selector::Others),
            "it" => return Some(Selector::It),
            "spare" => return Some(Selector::Spare),
            _ => {}
        }
        if let Some(id) = roster.find(text) {
            return Some(Selector::Name(id));
        }
        if roster.members_of(text).is_some() {
            return Some(Selector::Kind(text));
        }
        if let Some(zone) = roster.zones().iter().position(|zone| zone == text) {
            return Some(Selector::Zone(zone));
        }
        roles.contains(&text).then_some(Selector::Role(text))
    }
}
