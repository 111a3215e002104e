//! The setting of a check that can be disabled, enabled, or enabled with an explicit time limit.

use super::{Checks, Workload};
use crate::base::units::{NonZeroSpan, Span};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{Deserializer, Error, Visitor};
use serde::{Deserialize, Serialize, Serializer};
use std::borrow::Cow;
use std::fmt;

/// The time limit of a check, written as `false`, `true` or a duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TimeLimit {
    /// The check is disabled.
    Off,
    /// The check is enabled with the default time limit.
    On,
    /// The check is enabled with the given time limit.
    Within(Span),
}

impl TimeLimit {
    /// Returns the time limit, or `None` if the check is disabled. The default limit is long enough
    /// for ten client timeouts, because a client may repeatedly pick a node that is down.
    #[must_use]
    pub fn span(self, workload: &Workload) -> Option<Span> {
        match self {
            TimeLimit::Off => None,
            TimeLimit::On => Some(Span::secs(30).max(workload.timeout * 10)),
            TimeLimit::Within(limit) => Some(limit),
        }
    }

    /// Replaces `On` with an explicit limit, so that the value no longer depends on the workload.
    pub(crate) fn resolve_default(self, workload: &Workload) -> TimeLimit {
        self.span(workload).map_or(TimeLimit::Off, TimeLimit::Within)
    }
}

/// Returns true if the check is enabled. An unset check is disabled.
pub(crate) fn is_enabled(limit: Option<TimeLimit>) -> bool {
    limit.is_some_and(|limit| limit != TimeLimit::Off)
}

impl Checks {
    /// Returns true if a run may continue beyond `scenario.duration`.
    pub(crate) fn may_extend_run(&self) -> bool {
        is_enabled(self.final_reads)
            || is_enabled(self.recovers_within)
            || self.wait_for_ready == Some(true)
    }
}

impl Serialize for TimeLimit {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            TimeLimit::Off => serializer.serialize_bool(false),
            TimeLimit::On => serializer.serialize_bool(true),
            TimeLimit::Within(limit) => limit.serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for TimeLimit {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<TimeLimit, D::Error> {
        struct TimeLimitVisitor;
        impl Visitor<'_> for TimeLimitVisitor {
            type Value = TimeLimit;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("true, false, or a duration such as \"30s\"")
            }
            fn visit_bool<E: Error>(self, on: bool) -> Result<TimeLimit, E> {
                Ok(if on { TimeLimit::On } else { TimeLimit::Off })
            }
            fn visit_str<E: Error>(self, text: &str) -> Result<TimeLimit, E> {
                let limit: NonZeroSpan = text.parse().map_err(E::custom)?;
                Ok(TimeLimit::Within(limit.get()))
            }
        }
        deserializer.deserialize_any(TimeLimitVisitor)
    }
}

impl JsonSchema for TimeLimit {
    fn schema_name() -> Cow<'static, str> {
        "TimeLimit".into()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        json_schema!({ "anyOf": [{ "type": "boolean" }, generator.subschema_for::<NonZeroSpan>()] })
    }
}
