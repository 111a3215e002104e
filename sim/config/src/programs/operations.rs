//! `[config.operations]`: the operations that a scenario declares, and their arguments.

use super::is_default;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use squall_engine::units::Bytes;
use std::collections::BTreeMap;
use std::str::FromStr;

const MAX_SIZE: u64 = 16_000_000;

pub type Declarations = BTreeMap<String, Declaration>;

/// An operation that clients invoke. `{NAME}` in its request is an argument.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Declaration {
    /// The arguments by name: `"key"`, `"unique"`, or a table with one of `range`, `choice`, `size`
    /// and `result`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub args: BTreeMap<String, Argument>,
    /// The operation of `config.workload` that this one performs, such as `read`. The model adds
    /// its arguments and checks the result.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub model: Option<String>,
    /// Whether a repeated request takes effect only once. Clients then retry it.
    #[serde(skip_serializing_if = "is_default")]
    pub idempotent: bool,
    /// The operation that reads back what this one wrote. It runs at the end of the run, and must
    /// find the data of the acknowledged writes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read_back: Option<String>,
    /// With the client `redis`: the words of a command, such as `["INCRBY", "total", "{value}"]`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
    /// With the client `http` or `etcd`: the method and the path, such as `PUT /items/{key}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http: Option<String>,
    /// The headers of the request.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// The body of the request, which is JSON unless `headers` has another `Content-Type`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
    /// A JSON pointer to the result in the response, in which `*` is every item of a list.
    /// Default: the whole body.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<String>,
    /// The statuses besides 2xx which mean that the request succeeded, such as 302.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub succeeds: Vec<u16>,
    /// The statuses which mean that the request had no effect and never will.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub fails: Vec<u16>,
    /// The statuses which mean that a read found nothing, such as 404.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub absent: Vec<u16>,
}

/// The type of an argument.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Argument {
    /// A random key name. `workload.keys` sets the number of keys.
    Key,
    /// An integer that no other operation of the run has.
    Unique,
    /// An integer in a range such as `1..100`, which includes both ends.
    Range(String),
    /// One of these values. Shrinking prefers the first.
    Choice(Vec<Value>),
    /// A text whose length is in a range such as `0B..64kB`.
    Size(String),
    /// An earlier result of the named operation. A JSON pointer can follow, as in `put/revision`.
    Result(String),
}

impl Declaration {
    /// Returns the operations whose results are arguments of this one.
    pub fn sources(&self) -> impl Iterator<Item = &str> {
        self.args.values().filter_map(|argument| Some(argument.source()?.0))
    }
}

impl Argument {
    /// Returns the lower and upper bound of a valid `range` or `size`.
    pub fn bounds(&self) -> Option<(i64, i64)> {
        match self {
            Argument::Range(text) => parse_range(text),
            Argument::Size(text) => {
                let (low, high) = parse_range::<Bytes>(text)?;
                (high.count() <= MAX_SIZE).then(|| (low.count() as i64, high.count() as i64))
            }
            _ => None,
        }
    }

    /// Returns the operation and the JSON pointer of a `result`.
    pub fn source(&self) -> Option<(&str, &str)> {
        let Argument::Result(text) = self else { return None };
        Some(text.split_at(text.find('/').unwrap_or(text.len())))
    }
}

fn parse_range<T: FromStr + Ord>(text: &str) -> Option<(T, T)> {
    let (low, high) = text.split_once("..").unwrap_or((text, text));
    let (low, high) = (low.trim().parse().ok()?, high.trim().parse().ok()?);
    (low <= high).then_some((low, high))
}

/// Returns the operations in a plan's `config`.
pub fn declared_operations(config: &Value) -> Declarations {
    Declarations::deserialize(&config["operations"]).unwrap_or_default()
}
