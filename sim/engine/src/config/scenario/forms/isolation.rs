//! Serialization of a scenario's isolation setting, which is the name of an isolation level or
//! `none`.

use crate::config::scenario::tables::Isolation;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{Deserializer, Error, Visitor};
use serde::{Deserialize, Serialize, Serializer};
use squall_check::txn::Level;
use std::borrow::Cow;
use std::fmt;

/// All accepted values of `checks.isolation`.
const NAMES: [&str; Level::ALL.len() + 1] = {
    let mut names = ["none"; Level::ALL.len() + 1];
    let mut at = 0;
    while at < Level::ALL.len() {
        names[at] = Level::ALL[at].name();
        at += 1;
    }
    names
};

impl Isolation {
    /// Returns the name of the level as written in a scenario.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Isolation::At(level) => level.name(),
            Isolation::None => "none",
        }
    }
}

impl Serialize for Isolation {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for Isolation {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Isolation, D::Error> {
        struct IsolationVisitor;
        impl Visitor<'_> for IsolationVisitor {
            type Value = Isolation;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("the name of an isolation level")
            }
            fn visit_str<E: Error>(self, name: &str) -> Result<Isolation, E> {
                match (name, Level::from_name(name)) {
                    ("none", _) => Ok(Isolation::None),
                    (_, Some(level)) => Ok(Isolation::At(level)),
                    (_, None) => Err(E::unknown_variant(name, &NAMES)),
                }
            }
        }
        deserializer.deserialize_str(IsolationVisitor)
    }
}

impl JsonSchema for Isolation {
    fn schema_name() -> Cow<'static, str> {
        "Isolation".into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "description": "An isolation level, or `none` to skip the check.",
            "type": "string",
            "enum": NAMES
        })
    }
}
