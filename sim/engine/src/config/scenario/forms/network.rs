//! Deserializers and JSON schemas for the latency, reordering and bandwidth of links.

use super::{exactly_one, require_one_of_keys};
use crate::base::units::{Bytes, DataRate, Ratio, Span, SpanRange};
use crate::config::scenario::tables::{Bandwidth, Latency, Reordering};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::Deserialize;
use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserializer, Error, MapAccess, Visitor};
use std::borrow::Cow;
use std::fmt;

/// The table syntax for a latency distribution.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct LatencyTable {
    /// A constant latency.
    constant: Option<Span>,
    /// A latency that is uniformly distributed in this range.
    uniform: Option<SpanRange>,
    /// An exponentially distributed latency with this mean.
    exponential: Option<Exponential>,
    /// A log-normally distributed latency with this median and 99th percentile.
    log_normal: Option<LogNormal>,
}

/// The parameters of a log-normal latency distribution.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct LogNormal {
    /// The median latency.
    median: Span,
    /// The 99th percentile of the latency.
    p99: Span,
}

/// The parameters of an exponential latency distribution.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Exponential {
    /// The mean latency.
    mean: Span,
}

impl<'de> Deserialize<'de> for Latency {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Latency, D::Error> {
        struct LatencyVisitor;
        impl<'de> Visitor<'de> for LatencyVisitor {
            type Value = Latency;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a duration, a range or a table such as { exponential = { mean = … } }")
            }
            fn visit_str<E: Error>(self, text: &str) -> Result<Latency, E> {
                let latency = if text.contains("..") {
                    text.parse().map(Latency::Uniform)
                } else {
                    text.parse().map(Latency::Constant)
                };
                latency.map_err(E::custom)
            }
            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Latency, A::Error> {
                let table = LatencyTable::deserialize(MapAccessDeserializer::new(map))?;
                let constant = table.constant.map(Latency::Constant);
                let uniform = table.uniform.map(Latency::Uniform);
                let exponential =
                    table.exponential.map(|table| Latency::Exponential { mean: table.mean });
                let log_normal = table.log_normal.map(validate_log_normal).transpose()?;
                let found = [constant, uniform, exponential, log_normal];
                let found = found.into_iter().flatten().collect();
                exactly_one(found, "`constant`, `uniform`, `exponential` and `log_normal`")
            }
        }
        deserializer.deserialize_any(LatencyVisitor)
    }
}

fn validate_log_normal<E: Error>(LogNormal { median, p99 }: LogNormal) -> Result<Latency, E> {
    if Span::ZERO < median && median <= p99 {
        return Ok(Latency::LogNormal { median, p99 });
    }
    Err(E::custom(format!("expected 0s < median <= p99, found {median} and {p99}")))
}

impl JsonSchema for Latency {
    fn schema_name() -> Cow<'static, str> {
        "Latency".into()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let shorthand = generator.subschema_for::<SpanRange>();
        let mut table = LatencyTable::json_schema(generator);
        let keys = ["constant", "uniform", "exponential", "log_normal"];
        require_one_of_keys(&mut table, &keys);
        json_schema!({
            "description": "A one-way latency: a constant duration, or a uniform range.",
            "anyOf": [shorthand, table]
        })
    }
}

/// The table syntax for message reordering.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ReorderingTable {
    /// The fraction of messages that are delayed.
    share: Ratio,
    /// The extra delay, in addition to the latency. Default: 10 ms to 100 ms.
    by: Option<SpanRange>,
}

impl<'de> Deserialize<'de> for Reordering {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Reordering, D::Error> {
        struct ReorderingVisitor;
        impl<'de> Visitor<'de> for ReorderingVisitor {
            type Value = Reordering;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a ratio such as \"1%\", or a table with `share` and `by`")
            }
            fn visit_str<E: Error>(self, text: &str) -> Result<Reordering, E> {
                let share = text.parse().map_err(E::custom)?;
                Ok(Reordering { share, ..Reordering::default() })
            }
            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Reordering, A::Error> {
                let table = ReorderingTable::deserialize(MapAccessDeserializer::new(map))?;
                let by = table.by.unwrap_or(Reordering::default().by);
                Ok(Reordering { share: table.share, by })
            }
        }
        deserializer.deserialize_any(ReorderingVisitor)
    }
}

impl JsonSchema for Reordering {
    fn schema_name() -> Cow<'static, str> {
        "Reordering".into()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let shorthand = generator.subschema_for::<Ratio>();
        let table = ReorderingTable::json_schema(generator);
        json_schema!({
            "description": "Delays some messages so that later ones overtake them.",
            "anyOf": [shorthand, table]
        })
    }
}

/// The table syntax for a bandwidth limit.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct BandwidthTable {
    /// The rate at which a link transmits data, one message at a time.
    rate: DataRate,
    /// How much data may be queued while the link is busy; the excess is dropped. Default: 256 kB.
    queue: Option<Bytes>,
}

impl<'de> Deserialize<'de> for Bandwidth {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Bandwidth, D::Error> {
        struct BandwidthVisitor;
        impl<'de> Visitor<'de> for BandwidthVisitor {
            type Value = Bandwidth;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a rate of data such as \"10MB/s\", or a table with `rate` and `queue`")
            }
            fn visit_str<E: Error>(self, text: &str) -> Result<Bandwidth, E> {
                let rate = text.parse().map_err(E::custom)?;
                Ok(Bandwidth { rate, queue: Bandwidth::QUEUE })
            }
            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Bandwidth, A::Error> {
                let table = BandwidthTable::deserialize(MapAccessDeserializer::new(map))?;
                let queue = table.queue.unwrap_or(Bandwidth::QUEUE);
                Ok(Bandwidth { rate: table.rate, queue })
            }
        }
        deserializer.deserialize_any(BandwidthVisitor)
    }
}

impl JsonSchema for Bandwidth {
    fn schema_name() -> Cow<'static, str> {
        "Bandwidth".into()
    }
    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let shorthand = generator.subschema_for::<DataRate>();
        let table = BandwidthTable::json_schema(generator);
        json_schema!({
            "description": "The data rate of a link and the size of its queue.",
            "anyOf": [shorthand, table]
        })
    }
}
