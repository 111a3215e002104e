//! The lists of `limits.yield_at` and `limits.preempt_at`.

use crate::role_names::intern;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use squall_tracer::ipc::CodePoint;
use std::borrow::Cow;

/// The entry of `yield_at` that stands for all synchronisation sites.
const ALL_SITES: &str = "{sync}";

/// A list of places in a program's code. Each is a function's name, or `FILE+0xOFFSET@CHECKSUM`.
// The list is one interned string, with an entry on each line, because `Limits` is `Copy`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CodePoints(&'static str);

impl CodePoints {
    /// Returns the entries, as a scenario writes them.
    pub fn texts(self) -> impl Iterator<Item = &'static str> {
        self.0.lines()
    }

    pub(crate) fn has_all_sites(self) -> bool {
        self.texts().any(|text| text == ALL_SITES)
    }

    pub(crate) fn parsed(self) -> Vec<CodePoint> {
        let texts = self.texts().filter(|text| *text != ALL_SITES);
        texts.map(|text| text.parse().expect("deserializing checks each entry")).collect()
    }
}

impl Serialize for CodePoints {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.texts().collect::<Vec<_>>().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for CodePoints {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<CodePoints, D::Error> {
        let texts = Vec::<String>::deserialize(deserializer)?;
        for text in &texts {
            text.parse::<CodePoint>().map_err(D::Error::custom)?;
        }
        Ok(CodePoints(intern(&texts.join("\n"))))
    }
}

impl JsonSchema for CodePoints {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "CodePoints".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        Vec::<String>::json_schema(generator)
    }
}
