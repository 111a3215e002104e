//! The lists of `limits.yield_at` and `limits.preempt_at`.

use crate::role_names::intern;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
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

    #[doc(hidden)]
    pub fn has_all_sites(self) -> bool {
        self.texts().any(|text| text == ALL_SITES)
    }

    /// Returns the entries other than `{sync}`.
    #[doc(hidden)]
    pub fn places(self) -> impl Iterator<Item = &'static str> {
        self.texts().filter(|text| *text != ALL_SITES)
    }
}

/// Checks the syntax of an entry. The tracer parses entries, but the command line must build
/// without the tracer. A test of `squall-programs` compares the two.
fn is_valid(text: &str) -> bool {
    if text.contains(char::is_control) {
        return false;
    }
    let Some((file, rest)) = text.rsplit_once("+0x") else {
        return !text.is_empty() && !text.starts_with("0x") && text == text.trim();
    };
    let (offset, checksum) = rest.split_once('@').unwrap_or_default();
    !file.is_empty()
        && !file.contains('/')
        && u64::from_str_radix(offset, 16).is_ok()
        && u32::from_str_radix(checksum, 16).is_ok()
}

impl Serialize for CodePoints {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.texts().collect::<Vec<_>>().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for CodePoints {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<CodePoints, D::Error> {
        let texts = Vec::<String>::deserialize(deserializer)?;
        if let Some(text) = texts.iter().find(|text| !is_valid(text)) {
            return Err(D::Error::custom(format!(
                "expected a function's name, or `FILE+0xOFFSET@CHECKSUM` as a hang prints it, \
                 found `{text}`"
            )));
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
