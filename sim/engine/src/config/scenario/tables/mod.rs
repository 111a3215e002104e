//! The Rust types for the tables and keys of a scenario file.
//!
//! Invariant: deserialization validates individual values, and [`super::validate()`] checks that
//! the names they refer to exist. Plans serialize the same types.

mod checks;
mod clocks;
mod network;
mod time_limit;

pub use crate::faults::kinds::{
    AddedChaosKeys, Chaos, ChaosAddress, ChaosChance, ChaosClock, ChaosClog, ChaosConnection,
    ChaosCrash, ChaosDamage, ChaosDegrade, ChaosDisk, ChaosDns, ChaosExhaust, ChaosHold, ChaosLag,
    ChaosMembership, ChaosPartition, ChaosPause, ChaosRestart, ChaosSlow, ChaosSpec, ChaosStall,
    ChaosWipe, Extent,
};
pub use checks::{Checks, Denial};
pub use clocks::Clocks;
pub use network::{
    Bandwidth, InFlightRule, Latency, Link, Network, Priorities, Reordering, Streams, ZoneLatencies,
};
pub use time_limit::TimeLimit;

#[doc(hidden)]
pub use crate::compat::scenario_tables::*;
pub(crate) use time_limit::is_enabled;

use super::bound::Bound;
use super::budget::Budget;
use super::fault::Fault;
use crate::base::units::{NonZeroSpan, Rate, Span, SpanRange, not_zero};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall_check::txn::Level;
use std::collections::BTreeMap;

/// Implements `JsonSchema` for a public type by delegating to its serialized form `$File`, which
/// also has the keys that were added after the public type was released.
macro_rules! schema_of_file_type {
    ($Released:ident, $File:ident) => {
        impl JsonSchema for $Released {
            fn schema_name() -> std::borrow::Cow<'static, str> {
                $File::schema_name()
            }

            fn schema_id() -> std::borrow::Cow<'static, str> {
                $File::schema_id()
            }

            fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
                $File::json_schema(generator)
            }
        }
    };
}
pub(super) use schema_of_file_type;

/// The contents of a scenario file, except for the protocol-specific `[config]`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// The format version, which must be 1.
    pub format: u32,
    /// The protocol, the length of the run, and the violation to expect.
    pub scenario: ScenarioHeader,
    /// The nodes and the clients.
    pub cluster: Cluster,
    /// Latency, loss, bandwidth and other properties of links.
    #[serde(default)]
    pub network: Network,
    /// The offset and the drift of clocks.
    #[serde(default)]
    pub clocks: Clocks,
    /// How long syncs take, and whether disks detect lost data.
    #[serde(default)]
    pub disk: Disk,
    /// Explicitly listed faults.
    #[serde(default)]
    pub faults: Vec<Fault>,
    /// Random faults, generated from the seed.
    #[serde(default)]
    pub chaos: Chaos,
    /// The operations that clients issue.
    #[serde(default)]
    pub workload: Workload,
    /// The properties to check.
    #[serde(default)]
    pub checks: Checks,
    /// Bounds for measures, such as latency.
    #[serde(default)]
    pub measures: BTreeMap<String, Bounds>,
    /// Limits at which a run is stopped.
    #[serde(default)]
    pub limits: Limits,
    /// How many nodes the faults may affect.
    #[serde(default)]
    pub budget: Budget,
}

/// `[scenario]`: the description, protocol and duration of the scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ScenarioHeader {
    /// A one-sentence summary, printed by `squall list` and `squall describe`.
    #[serde(default)]
    pub about: String,
    /// The protocol under test.
    pub protocol: String,
    /// The simulated length of the whole run, including the calm.
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub duration: Span,
    /// The length of the calm: the last part of the run, without faults.
    #[serde(default)]
    pub calm: Span,
    /// For scenarios with a planted bug: the property that a run must violate to pass.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect: Option<Expect>,
}

/// The violation that a scenario expects, written as `expect = { violated = "…" }`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Expect {
    /// The property that must be violated.
    pub violated: String,
    /// Properties that may be violated instead, for bugs with several symptoms.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub or: Vec<String>,
}

impl Expect {
    /// Returns all properties whose violation is expected.
    pub fn properties(&self) -> impl Iterator<Item = &str> {
        std::iter::once(&self.violated).chain(&self.or).map(String::as_str)
    }
}

/// `[cluster]`: the nodes and clients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Cluster {
    /// The number of nodes, or a number for each kind.
    pub nodes: Nodes,
    /// The number of the first node. With 0, nodes are named `n0`, `n1`, ….
    #[serde(default = "default_first_node", skip_serializing_if = "is_one")]
    pub first: u8,
    /// The number of clients.
    #[serde(default)]
    pub clients: u32,
    /// The number of spare nodes, which are outside the cluster until a fault adds them.
    #[serde(default)]
    pub spares: u32,
    /// Zone names, assigned round-robin to nodes and clients, or a table with the members of each
    /// zone.
    #[serde(default, skip_serializing_if = "Zones::is_empty")]
    pub zones: Zones,
    /// For real programs: the node kind whose programs are clients, or `""` for none. Faults and
    /// budgets treat those nodes as clients. Default: with `client = "lines"`, the kind that
    /// receives the requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_kind: Option<String>,
}

impl Cluster {
    /// Creates a cluster without spares or zones.
    #[must_use]
    pub fn new(nodes: Nodes, clients: u32) -> Cluster {
        Cluster { nodes, first: 1, clients, spares: 0, zones: Zones::default(), client_kind: None }
    }
}

fn default_first_node() -> u8 {
    1
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_one(number: &u8) -> bool {
    *number == 1
}

/// The assignment of nodes and clients to zones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Zones {
    /// Zone names, assigned round-robin to the nodes of each kind and to the clients.
    Dealt(Vec<String>),
    /// The members of each zone, by name. Unlisted clients are assigned round-robin.
    Named(BTreeMap<String, Vec<String>>),
}

impl Zones {
    /// Returns true if there are no zones.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        match self {
            Zones::Dealt(names) => names.is_empty(),
            Zones::Named(members) => members.is_empty(),
        }
    }
}

impl Default for Zones {
    fn default() -> Zones {
        Zones::Dealt(Vec::new())
    }
}

/// A number of nodes, or a number for each kind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Nodes {
    /// A number of nodes of a single kind, named `n1`, `n2`, ….
    Count(u32),
    /// A number of nodes for each kind. Nodes are named by kind and number.
    Kinds(BTreeMap<String, u32>),
}

/// `[disk]`: the behaviour of the nodes' disks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Disk {
    /// How long a sync takes.
    pub sync: SpanRange,
    /// Whether a disk detects the loss of durable data after a crash and then fails all reads, like
    /// a file system that stores checksums separately (ZFS) or a controller that reports a lost
    /// cache. Otherwise, data is lost silently.
    pub verified: bool,
}

impl Default for Disk {
    fn default() -> Disk {
        Disk { sync: SpanRange::exactly(Span::millis(1)), verified: false }
    }
}

/// `[workload]`: the operations that clients issue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Workload {
    /// The total number of operations across all clients. Default: no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operations: Option<u64>,
    /// The weight of each kind of operation. Default: the weights of the model.
    pub mix: BTreeMap<String, u32>,
    /// The arrival process, which determines when operations start.
    pub arrivals: Arrivals,
    /// With `even` or `poisson` arrivals: whether an operation waits until the client's previous
    /// operation has completed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub one_at_a_time: bool,
    /// With `closed` arrivals: the interval between the starts of a client's operations. It applies
    /// only after an operation that took no longer than the interval's lower bound. Default: none,
    /// or 1 ms to 10 ms for client programs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pace: Option<SpanRange>,
    /// How many keys the operations use, for models that have keys.
    #[serde(deserialize_with = "not_zero")]
    #[schemars(range(min = 1))]
    pub keys: u32,
    /// How long a client waits for the reply to one attempt.
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub timeout: Span,
    /// The client's retry policy after a timeout.
    pub retry: Retry,
    /// Time intervals with their own arrivals or mix.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub phases: Vec<Phase>,
}

impl Default for Workload {
    fn default() -> Workload {
        Workload {
            operations: None,
            mix: BTreeMap::new(),
            arrivals: Arrivals::Closed,
            one_at_a_time: false,
            pace: None,
            keys: 3,
            timeout: Span::secs(1),
            retry: Retry::default(),
            phases: Vec::new(),
        }
    }
}

/// The arrival process, which determines when operations start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Arrivals {
    /// Each client starts an operation when its previous operation has completed.
    Closed,
    /// Evenly spaced operations at this total rate across all clients.
    Even(Rate),
    /// Operations with exponentially distributed gaps, at this mean total rate across all clients.
    Poisson(Rate),
}

/// `[[workload.phases]]`: a time interval with its own arrivals or mix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Phase {
    /// The name by which measures refer to the phase.
    pub name: String,
    /// When the phase begins.
    pub at: Span,
    /// How long the phase lasts.
    #[serde(rename = "for", deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub lasts: Span,
    /// The arrival process during the phase. Default: as in `[workload]`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub arrivals: Option<Arrivals>,
    /// The weight of each kind of operation. Default: as in `[workload]`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub mix: BTreeMap<String, u32>,
}

/// The client's retry policy after a timeout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Retry {
    /// The number of attempts, including the first; 1 means no retries.
    #[serde(deserialize_with = "not_zero")]
    #[schemars(range(min = 1))]
    pub attempts: u32,
    /// The delay before a retry. The maximum delay starts at the lower bound and doubles after each
    /// attempt, up to the upper bound.
    pub backoff: SpanRange,
}

impl Default for Retry {
    fn default() -> Retry {
        Retry { attempts: 1, backoff: SpanRange::new(Span::millis(50), Span::secs(1)) }
    }
}

/// `[checks.roles]`: bounds on the number of nodes that report a role. The count may be out of
/// bounds for a limited time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct RoleBounds {
    /// The minimum number of nodes with the role. Default: 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min: Option<u32>,
    /// The maximum number of nodes with the role. Default: no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max: Option<u32>,
    /// How long the count may be out of bounds.
    #[serde(rename = "for")]
    pub lasts: Span,
}

impl RoleBounds {
    /// Returns true if `count` is within the bounds.
    #[must_use]
    pub fn contains(&self, count: u32) -> bool {
        self.min.is_none_or(|min| count >= min) && self.max.is_none_or(|max| count <= max)
    }
}

impl std::fmt::Display for RoleBounds {
    /// Formats the bounds, as in `at least 1 and at most 3`.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (self.min, self.max) {
            (Some(min), Some(max)) if min == max => write!(f, "exactly {min}"),
            (Some(min), Some(max)) => write!(f, "at least {min} and at most {max}"),
            (Some(min), None) => write!(f, "at least {min}"),
            (None, Some(max)) => write!(f, "at most {max}"),
            (None, None) => f.write_str("any number"),
        }
    }
}

/// A consistency model for a history of client operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Consistency {
    /// Every operation takes effect at one instant between its call and its return (Herlihy and
    /// Wing, TOPLAS 1990).
    Linearizable,
    /// The operations have a total order that respects the order within each process, but not
    /// necessarily real time (Lamport, IEEE Transactions on Computers 1979).
    Sequential,
    /// A process that sees a write also sees every write that causally precedes it (Ahamad et al.,
    /// Distributed Computing 1995).
    Causal,
    /// Every process sees the writes of each other process in the order in which they were issued
    /// (Lipton and Sandberg 1988).
    Pram,
    /// A read sees all earlier writes of the same process. This and the next three levels are the
    /// session guarantees of Terry et al., PDIS 1994.
    ReadYourWrites,
    /// A read sees every write that earlier reads of the same process saw.
    MonotonicReads,
    /// A process that sees a write also sees all earlier writes of the same writer.
    MonotonicWrites,
    /// A process that sees a write also sees all writes that the writer had previously read.
    WritesFollowReads,
    /// Once writes have stopped, all readers agree on a value that was written, and a key is empty
    /// only if no write to it was acknowledged. At this level, clients issue only reads during the
    /// second half of the calm, in two phases, `settling` and `settled`. The reads in `settled` are
    /// checked.
    #[serde(alias = "converged")] // the name used by `squall check`
    Convergent,
    /// The history is not checked.
    None,
}

/// The isolation requirement for a history of transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// Checks the given isolation level (Adya, Liskov and O'Neil, ICDE 2000; Alvaro and Kingsbury,
    /// VLDB 2020).
    At(Level),
    /// Isolation is not checked.
    None,
}

/// Bounds for one measure in `[measures]`, each a duration, ratio, rate or number. A rate or a
/// ratio of counts is checked over the whole run or, with `after`, from then to the end of the run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Bounds {
    /// The lower bound for the smallest sample, or for a count, rate or ratio.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min: Option<Bound>,
    /// The upper bound for the largest sample, or for a count, rate or ratio.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max: Option<Bound>,
    /// The upper bound for the median.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub p50: Option<Bound>,
    /// The upper bound for the 90th percentile.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub p90: Option<Bound>,
    /// The upper bound for the 99th percentile.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub p99: Option<Bound>,
    /// The upper bound for the 99.9th percentile.
    #[serde(rename = "p99.9", skip_serializing_if = "Option::is_none")]
    pub p999: Option<Bound>,
    /// Check only the part of the run after the end of this phase or fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// With `after`: the delay between the end of the phase or fault and the start of the check.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub within: Option<Span>,
    /// Check and print the measure separately for each node or each node kind. Kinds without any
    /// data are omitted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by: Option<GroupBy>,
    /// Print the measure without checking it.
    pub report: bool,
}

/// The grouping by which a measure is checked and printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum GroupBy {
    /// One group per node.
    Node,
    /// One group per node kind.
    Kind,
}

/// `[limits]`: resource limits that guarantee that every run terminates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Limits {
    /// Maximum number of events in a run.
    #[serde(deserialize_with = "not_zero")]
    #[schemars(range(min = 1))]
    pub events: u64,
    /// Maximum number of effects of one handler call.
    #[serde(deserialize_with = "not_zero")]
    #[schemars(range(min = 1))]
    pub effects: u32,
    /// Maximum number of messages queued for one busy node.
    #[serde(deserialize_with = "not_zero")]
    #[schemars(range(min = 1))]
    pub inbox: u32,
    /// Maximum number of messages in flight.
    #[serde(deserialize_with = "not_zero")]
    #[schemars(range(min = 1))]
    pub in_flight: u32,
    /// Maximum number of steps of the history checker.
    #[serde(deserialize_with = "not_zero")]
    #[schemars(range(min = 1))]
    pub check: u64,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            events: 2_000_000,
            effects: 100_000,
            inbox: 10_000,
            in_flight: 1_000_000,
            check: 10_000_000,
        }
    }
}
