//! Types for the `[network]` table, which configures latency, loss and other link behaviour.

use crate::base::units::{Bytes, DataRate, NonZeroSpan, Ratio, Span, SpanRange, not_zero};
use crate::config::scenario::fault::{LinkEndpoints, Target};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::num::NonZeroU64;

/// Defines [`Network`] and its serialized form `NetworkFile`. Only `NetworkFile` has fields for the
/// keys that were added after `Network` was released.
macro_rules! network_tables {
    ($($(#[doc = $doc:literal])* $(#[serde $serde:tt])? pub $field:ident: $Field:ty,)+) => {
        /// `[network]`: the behaviour of the links between nodes and clients.
        ///
        /// The key `idle_timeout` has no field, and is stored as a reserved entry of `links`.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(try_from = "NetworkFile", into = "NetworkFile")]
        pub struct Network {
            $($(#[doc = $doc])* pub $field: $Field,)+
        }

        /// `[network]`: the behaviour of the links between nodes and clients.
        #[derive(Default, Serialize, Deserialize, JsonSchema)]
        #[serde(rename = "Network", expecting = "struct Network", deny_unknown_fields, default)]
        struct NetworkFile {
            $($(#[doc = $doc])* $(#[serde $serde])? $field: $Field,)+
            /// How long a connection may be idle. After this time without a packet, it is dropped
            /// silently, as by a NAT. Default: never.
            #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "not_zero")]
            #[schemars(with = "Option<NonZeroSpan>")]
            idle_timeout: Option<Span>,
        }

        impl From<Network> for NetworkFile {
            fn from(mut network: Network) -> NetworkFile {
                let idle_timeout = network.idle_timeout();
                network.set_idle_timeout(None);
                NetworkFile { $($field: network.$field,)+ idle_timeout }
            }
        }

        impl TryFrom<NetworkFile> for Network {
            type Error = &'static str;

            fn try_from(file: NetworkFile) -> Result<Network, Self::Error> {
                let mut network = Network { $($field: file.$field,)+ };
                if network.idle_timeout().is_some() {
                    return Err("a name must not begin with a NUL character");
                }
                network.set_idle_timeout(file.idle_timeout);
                Ok(network)
            }
        }
    };
}

network_tables! {
    /// The one-way latency of each link.
    pub latency: Latency,
    /// The fraction of messages that are lost.
    pub loss: Ratio,
    /// The fraction of messages that are delivered twice.
    pub duplication: Ratio,
    /// Delays some messages so that later messages overtake them.
    pub reordering: Reordering,
    /// The fraction of messages that are corrupted. The protocol defines how a message is modified;
    /// if it does not, the message is lost.
    pub corruption: Ratio,
    /// The bandwidth of each link. Default: unlimited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bandwidth: Option<Bandwidth>,
    /// Preset latencies within and between zones, based on measured round-trip times.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zones: Option<ZoneLatencies>,
    /// Overrides for individual links. If two entries match the same link, the later entry applies.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<Link>,
    /// Makes some links slower than others until the calm. Selected messages can demote their link
    /// to be the slowest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub priorities: Option<Priorities>,
    /// Retransmission settings, for protocols that use streams.
    pub stream: Streams,
    /// What a new partition does to the messages that are in flight on the links that it blocks.
    #[serde(skip_serializing_if = "InFlightRule::is_default")]
    pub in_flight: InFlightRule,
}

/// `idle_timeout` is stored as a reserved entry of `links`. That entry's `from` is this prefix,
/// followed by the timeout in nanoseconds.
const IDLE_TIMEOUT_PREFIX: &str = "\0idle_timeout ";

impl Network {
    /// Returns how long a connection may be idle before it is dropped.
    #[must_use]
    pub fn idle_timeout(&self) -> Option<Span> {
        self.links.iter().rev().find_map(Link::idle_timeout)
    }

    /// Sets or removes `idle_timeout`, which is stored as a reserved entry at the end of `links`.
    pub fn set_idle_timeout(&mut self, timeout: Option<Span>) {
        self.links.retain(|link| link.idle_timeout().is_none());
        self.links.extend(timeout.map(|timeout| {
            let entry = format!("{IDLE_TIMEOUT_PREFIX}{}", timeout.as_nanos());
            Link { from: Some(Target::One(entry)), ..Link::default() }
        }));
    }

    /// Returns `links` without the reserved entry for `idle_timeout`, which must be first or last.
    /// After adding a link, call [`Network::set_idle_timeout`] to move that entry to the end.
    #[must_use]
    pub fn link_overrides(&self) -> &[Link] {
        match self.links.as_slice() {
            [links @ .., entry] | [entry, links @ ..] if entry.idle_timeout().is_some() => links,
            links => links,
        }
    }

    /// Returns `links` without the reserved entry for `idle_timeout`, which may be at any position.
    pub(crate) fn real_links(&self) -> impl Iterator<Item = &Link> {
        self.links.iter().filter(|link| link.idle_timeout().is_none())
    }
}

impl JsonSchema for Network {
    fn schema_name() -> Cow<'static, str> {
        NetworkFile::schema_name()
    }

    fn schema_id() -> Cow<'static, str> {
        NetworkFile::schema_id()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        NetworkFile::json_schema(generator)
    }
}

/// What a new partition does to messages in flight.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum InFlightRule {
    /// They arrive: a partition blocks only messages that are sent while it is active.
    #[default]
    Deliver,
    /// They are lost.
    Drop,
}

impl InFlightRule {
    fn is_default(&self) -> bool {
        *self == InFlightRule::default()
    }
}

/// `[network.priorities]`: gives each link a priority until the calm. Messages are delayed longer
/// on low-priority links.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Priorities {
    /// The extra latency of the slowest link. Other links get a fraction of this value.
    pub hold: Span,
    /// The seed that determines the priority order of the links.
    #[serde(default)]
    pub order: u64,
    /// The numbers of the messages that demote their link to be the slowest. Messages are numbered
    /// from 1 at the start of the run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub demote: Vec<NonZeroU64>,
}

/// `[network.stream]`: retransmission settings for streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Streams {
    /// How long a sender waits for an acknowledgement before it retransmits. The timeout doubles on
    /// each retry and should be longer than a round trip.
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub retransmit: Span,
    /// How long a message may stay unacknowledged before the session ends.
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub session_timeout: Span,
    /// The maximum number of unacknowledged messages. Exceeding it ends the session.
    #[serde(deserialize_with = "not_zero")]
    #[schemars(range(min = 1))]
    pub buffer: u32,
}

impl Default for Streams {
    fn default() -> Streams {
        Streams { retransmit: Span::millis(200), session_timeout: Span::secs(5), buffer: 1_000 }
    }
}

/// Latency presets based on mean round-trip times measured between Amazon EC2 machines. The one-way
/// latency is half the round-trip time, plus or minus 10%.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ZoneLatencies {
    /// A round trip takes 0.446 ms on every link.
    OneDatacentre,
    /// A round trip takes 0.446 ms within a zone, 1.328 ms between the first two zones, and 2.112
    /// ms between either of them and the third.
    ThreeZones,
    /// A round trip takes 0.446 ms within a zone, 80.55 ms between Virginia and Ireland, 145.3 ms
    /// between Virginia and Tokyo, and 212.4 ms between Ireland and Tokyo. List the zones in this
    /// order, or name them `us`, `eu` and `asia`.
    ThreeContinents,
}

/// `[[network.links]]`: overrides the settings of selected links for the whole run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Link {
    /// The two endpoints, to select both directions: names, kinds, zones or `all`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub between: Option<Vec<Target>>,
    /// The sending endpoints, to select one direction only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<Target>,
    /// The receiving endpoints, to select one direction only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<Target>,
    /// One-way latency. Default: the same as other links.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency: Option<Latency>,
    /// The fraction of messages that are lost. Default: the same as other links.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub loss: Option<Ratio>,
    /// The fraction of messages that are delivered twice. Default: the same as other links.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub duplication: Option<Ratio>,
    /// Delays some messages so that later messages overtake them. Default: the same as other links.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reordering: Option<Reordering>,
    /// The fraction of messages that are corrupted. Default: the same as other links.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub corruption: Option<Ratio>,
    /// The bandwidth of each link. Default: the same as other links.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bandwidth: Option<Bandwidth>,
}

impl Link {
    /// Returns `idle_timeout` if this link is the reserved entry that stores it.
    fn idle_timeout(&self) -> Option<Span> {
        let Target::One(entry) = self.from.as_ref()? else { return None };
        entry.strip_prefix(IDLE_TIMEOUT_PREFIX)?.parse().ok().map(Span::nanos)
    }

    /// Returns the endpoints of the link.
    #[must_use]
    pub fn ends(&self) -> LinkEndpoints<'_> {
        let between = self.between.as_deref();
        LinkEndpoints { between, from: self.from.as_ref(), to: self.to.as_ref() }
    }
}

/// The data rate and queue size of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Bandwidth {
    /// The rate at which the link transmits messages, one at a time.
    pub rate: DataRate,
    /// The number of bytes that can be queued while the link is busy. Messages that do not fit are
    /// dropped.
    pub queue: Bytes,
}

impl Bandwidth {
    /// The default queue size.
    pub const QUEUE: Bytes = Bytes::new(256_000);
}

/// The distribution of a link's one-way latency.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Latency {
    /// A constant latency.
    Constant(Span),
    /// A latency that is uniformly distributed over the given range.
    Uniform(SpanRange),
    /// An exponentially distributed latency.
    Exponential {
        /// The mean latency.
        mean: Span,
    },
    /// A log-normally distributed latency: most values are near the median, with a long tail.
    LogNormal {
        /// The median latency.
        median: Span,
        /// The 99th percentile of the latency.
        p99: Span,
    },
}

impl Latency {
    /// Returns a practical upper bound on the latency.
    #[must_use]
    #[doc(hidden)]
    pub fn upper_bound(self) -> Span {
        match self {
            Latency::Constant(span) => span,
            Latency::Uniform(range) => range.high,
            Latency::Exponential { mean } => mean * 20,
            Latency::LogNormal { p99, .. } => p99 * 10,
        }
    }
}

impl Default for Latency {
    fn default() -> Latency {
        Latency::Uniform(SpanRange::new(Span::millis(1), Span::millis(10)))
    }
}

/// Settings for delaying some messages so that later messages overtake them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Reordering {
    /// The fraction of messages that are delayed.
    pub share: Ratio,
    /// The extra delay, added to the normal latency.
    pub by: SpanRange,
}

impl Default for Reordering {
    fn default() -> Reordering {
        let by = SpanRange::new(Span::millis(10), Span::millis(100));
        Reordering { share: Ratio::ZERO, by }
    }
}
