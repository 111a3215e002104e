//! `[config.operations]`: the operations that a scenario declares, and their arguments.

use super::selection::select_in_url;
use super::{Capture, is_default};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use squall_engine::units::Bytes;
use std::collections::BTreeMap;
use std::str::FromStr;

const MAX_SIZE: u64 = 16_000_000;

/// The pointer of a `result` that selects the last path segment of the header `Location`.
pub const LOCATION_POINTER: &str = "/{Location}";
/// The name by which the pointer of a `result` selects the header `ETag`, as in `get/{ETag}`.
pub const ETAG: &str = "ETag";

pub type Declarations = BTreeMap<String, Declaration>;

/// An operation that clients invoke. `{NAME}` in its request is an argument.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Declaration {
    /// The arguments by name: `"key"`, `"unique"`, or a table with one of `range`, `choice`,
    /// `size`, `text` and `result`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub args: BTreeMap<String, Argument>,
    /// The operations that prepare this one's resources, in order, such as one that publishes it.
    /// Those whose results are arguments need not be listed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub setup: Vec<String>,
    /// Whether the operation changes data. Default: false for a `GET`, and otherwise true. A `GET`
    /// that writes is still used as a read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub writes: Option<bool>,
    /// The operation of `config.workload` that this one performs, such as `read`. The model adds
    /// its arguments and checks the result.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub model: Option<String>,
    /// Whether a repeated request takes effect only once. Clients then retry it.
    #[serde(skip_serializing_if = "is_default")]
    pub idempotent: bool,
    /// The operation that reads back what this one wrote. It runs at the end of the run, and must
    /// find the data of the acknowledged writes. An empty name switches a derived one off.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read_back: Option<String>,
    /// The values that `read_back` must find within `checks.recovers_within`, by JSON pointer. They
    /// can have this operation's `{arguments}`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(deserialize_with = "super::environment::deserialize")]
    #[schemars(with = "BTreeMap<String, super::environment::EnvironmentValue>")]
    pub expect: BTreeMap<String, String>,
    /// With the client `redis`: the words of a command, such as `["INCRBY", "total", "{value}"]`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
    /// With the client `http` or `etcd`: the method and the path, such as `PUT /items/{key}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http: Option<String>,
    /// In place of `http`: a unary method of `config.protos`, as `package.Service/Method`. Messages
    /// are written as JSON, and statuses as those of HTTP.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub grpc: Option<String>,
    /// Where the request goes, as `KIND:PORT`. Default: `config.asks` and `config.port`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server: Option<String>,
    /// The headers of the request.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// The body of the request, which is JSON unless `headers` has another `Content-Type`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
    /// Other bodies that experiments also send, such as one for each field of an update.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub bodies: Vec<String>,
    /// A JSON pointer to the result in the response, in which `*` is every item of a list. A last
    /// key `{NAME}` selects the row of a list or a page that has this argument's value. Default:
    /// the whole body.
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
    /// The values that the session takes from the response, by name. Each is a table with one of
    /// `json`, `header`, `cookie` and `regex`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub capture: BTreeMap<String, Capture>,
    /// Whether the operation comes from an API description. It then leaves reserved resources
    /// alone, and its writes count as lost only if the run without faults keeps them.
    #[serde(skip_serializing_if = "is_default")]
    pub derived: bool,
    /// Leaves the operation out.
    #[serde(skip_serializing_if = "is_default")]
    pub skip: bool,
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
    /// A text in which `{number}`, `{letters}` and `{uuid}` differ from call to call.
    Text(String),
}

/// Follows a JSON pointer in which `-` is the last item of a list.
pub fn follow_pointer<'v>(value: &'v Value, pointer: &str) -> Option<&'v Value> {
    pointer.split('/').skip(1).try_fold(value, |parent, key| match parent {
        Value::Array(items) if key == "-" => items.last(),
        _ => parent.pointer(&format!("/{key}")),
    })
}

/// Follows the pointer of a `result` into a call. `/{NAME}` selects one of the call's arguments.
pub fn select_result(
    pointer: &str,
    result: &Value,
    location: Option<&str>,
    argument: &dyn Fn(&str) -> Option<Value>,
) -> Option<Value> {
    let in_call = || match pointer {
        LOCATION_POINTER => location.map(Value::from),
        _ => argument(pointer.strip_prefix("/{")?.strip_suffix('}')?),
    };
    let found = follow_pointer(result, pointer).cloned().or_else(in_call);
    found.or_else(|| select_in_url(result, pointer)).filter(|value| !value.is_null())
}

/// Removes what `skip` and an empty `read_back` switch off.
pub(super) fn remove_disabled(operations: &mut Declarations) {
    operations.retain(|_, it| !it.skip);
    for operation in operations.values_mut() {
        if operation.read_back.take_if(|it| it.is_empty()).is_some() {
            operation.expect.clear();
        }
    }
}

impl Declaration {
    /// Returns `http` or `grpc`, or else an empty string.
    pub fn line(&self) -> &str {
        self.http.as_deref().or(self.grpc.as_deref()).unwrap_or_default()
    }

    pub fn is_get(&self) -> bool {
        self.line().starts_with("GET ")
    }

    /// Returns true for a `GET`, and for an operation with `writes = false`.
    pub fn reads(&self) -> bool {
        self.is_get() || self.writes == Some(false)
    }

    /// If `result` selects a row, returns the pointer to its list and the name of the argument.
    pub fn lookup(&self) -> Option<(&str, &str)> {
        let (list, key) = self.result.as_ref()?.strip_suffix('}')?.rsplit_once("/{")?;
        self.args.contains_key(key).then_some((list, key))
    }

    /// Returns true if `fails` has a status of an error. A form's 200 does not count.
    pub fn expects_errors(&self) -> bool {
        self.fails.iter().any(|status| *status >= 300)
    }

    /// Returns the kind and the port of a valid `server`.
    pub fn destination(&self) -> Option<(&str, u16)> {
        let (kind, port) = self.server.as_ref()?.split_once(':')?;
        Some((kind, port.parse().ok().filter(|port| *port > 0)?))
    }

    /// Returns true if a response with this status is a success that has a result.
    pub fn accepts(&self, status: u16) -> bool {
        let is_listed = self.fails.contains(&status) || self.absent.contains(&status);
        self.succeeds.contains(&status) || (200..300).contains(&status) && !is_listed
    }

    /// Returns true if `read_back` is repeated for up to `checks.recovers_within`.
    pub fn awaits_read_back(&self, has_session: bool) -> bool {
        self.read_back.is_some() && (has_session || self.derived || !self.expect.is_empty())
    }

    /// Returns the operations whose results are arguments of this one.
    pub fn sources(&self) -> impl Iterator<Item = &str> {
        self.args.values().filter_map(|argument| Some(argument.source()?.0))
    }

    /// Returns the operations that must come before this one.
    pub fn prerequisites(&self) -> impl Iterator<Item = &str> {
        self.setup.iter().map(String::as_str).chain(self.sources())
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
