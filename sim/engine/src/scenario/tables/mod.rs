//! The tables of a scenario as types: what a scenario file may say, key by key.
//!
//! The invariant: what deserialises here has valid values; whether its names exist is checked by
//! [`super::validate()`]. The same types, serialised, are part of a plan.

mod network;
mod time_limit;

pub use crate::faults::{
    Chaos, ChaosChance, ChaosClock, ChaosClog, ChaosCrash, ChaosDegrade, ChaosDisk, ChaosHold,
    ChaosLag, ChaosMembership, ChaosPartition, ChaosPause, ChaosRestart, ChaosSlow, ChaosWipe,
    Extent,
};
pub use network::{
    Bandwidth, Latency, Link, Network, Priorities, Reordering, Streams, ZoneLatencies,
};
pub use time_limit::TimeLimit;
pub(crate) use time_limit::is_on;

use super::bound::Bound;
use super::budget::Budget;
use super::fault::Fault;
use super::waiver::Waiver;
use crate::units::{DriftRange, NonZeroSpan, OffsetRange, Rate, Span, SpanRange, not_zero};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall_check::txn::Level;
use std::collections::BTreeMap;

/// Everything a scenario says, apart from the protocol's own `[config]`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// The version of the format: 1.
    pub format: u32,
    /// The protocol, the length of the run, and the violation to expect.
    pub scenario: Heading,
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
    /// Single faults, one by one.
    #[serde(default)]
    pub faults: Vec<Fault>,
    /// Random faults, drawn by the seed.
    #[serde(default)]
    pub chaos: Chaos,
    /// What clients do.
    #[serde(default)]
    pub workload: Workload,
    /// What is checked.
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

/// `[scenario]`: what it is about and how long it takes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Heading {
    /// One sentence, for `squall list` and `squall describe`.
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
    /// For scenarios with a planted bug: what a run must violate to pass.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect: Option<Expect>,
}

/// `expect = { violated = "…" }`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Expect {
    /// The property that must be violated.
    pub violated: String,
    /// Properties that may be violated instead, for bugs that show in several ways.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub or: Vec<String>,
}

impl Expect {
    /// All properties whose violation is expected.
    pub fn properties(&self) -> impl Iterator<Item = &str> {
        std::iter::once(&self.violated).chain(&self.or).map(String::as_str)
    }
}

/// `[cluster]`: who takes part.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Cluster {
    /// The number of nodes, or a number for each kind.
    pub nodes: Nodes,
    /// The number of the first node: 0 for nodes called `n0`, `n1`, ….
    #[serde(default = "one", skip_serializing_if = "is_one")]
    pub first: u8,
    /// The number of clients.
    #[serde(default)]
    pub clients: u32,
    /// The number of spare nodes, which are outside the cluster until a fault adds them.
    #[serde(default)]
    pub spares: u32,
    /// Names of zones, to which nodes and clients are assigned in turn; or the members of each
    /// zone.
    #[serde(default, skip_serializing_if = "Zones::is_empty")]
    pub zones: Zones,
    /// For real programs: the kind of nodes that are client programs, which faults and budgets
    /// treat as clients; `""` for none. Default: with `client = "lines"`, the kind that is asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_kind: Option<String>,
}

impl Cluster {
    /// A cluster without spares and zones.
    #[must_use]
    pub fn new(nodes: Nodes, clients: u32) -> Cluster {
        Cluster { nodes, first: 1, clients, spares: 0, zones: Zones::default(), client_kind: None }
    }
}

fn one() -> u8 {
    1
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes it so")]
fn is_one(number: &u8) -> bool {
    *number == 1
}

/// Where nodes and clients stand.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Zones {
    /// The nodes of each kind, and the clients, are dealt to these in turn.
    Dealt(Vec<String>),
    /// The members of each by name; clients that none names are dealt in turn.
    Named(BTreeMap<String, Vec<String>>),
}

impl Zones {
    /// Whether there are none.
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
    /// Nodes of one kind, called `n1`, `n2`, ….
    Count(u32),
    /// Nodes of several kinds, called by kind and number.
    Kinds(BTreeMap<String, u32>),
}

/// `[clocks]`: how far the clocks of each node and client are off, drawn once for each.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Clocks {
    /// How far the wall clock is from true time.
    pub offset: OffsetRange,
    /// How much faster than true time both clocks run.
    pub drift: DriftRange,
}

/// `[disk]`: what the nodes' disks are like.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Disk {
    /// How long a sync takes.
    pub sync: SpanRange,
    /// Whether disks detect after a crash that they have lost durable data, and then refuse all
    /// reads, like a file system that keeps checksums apart from the data (ZFS) and a controller
    /// that reports a lost cache. Other disks lose data silently.
    pub verified: bool,
}

impl Default for Disk {
    fn default() -> Disk {
        Disk { sync: SpanRange::exactly(Span::millis(1)), verified: false }
    }
}

/// `[workload]`: what clients do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Workload {
    /// The number of operations of all clients together. Default: no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operations: Option<u64>,
    /// The weight of each kind of operation. Default: the weights of the model.
    pub mix: BTreeMap<String, u32>,
    /// When operations start.
    pub arrivals: Arrivals,
    /// With `even` or `poisson` arrivals: an operation waits until its client's previous one has
    /// ended.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub one_at_a_time: bool,
    /// With `closed` arrivals: if an operation takes no longer than the low end, the time from its
    /// start to that of the next. Default: none; 1 ms to 10 ms for client programs.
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
    /// What a client does after a timeout.
    pub retry: Retry,
    /// Parts of the run with their own arrivals or mix.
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

/// When operations start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Arrivals {
    /// Each client starts an operation when its last one has ended.
    Closed,
    /// At this rate for all clients together, evenly spaced.
    Even(Rate),
    /// At this mean rate for all clients together, with exponentially distributed gaps.
    Poisson(Rate),
}

/// `[[workload.phases]]`: a part of the run with its own arrivals or mix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Phase {
    /// The name of the phase, as measures use it.
    pub name: String,
    /// When the phase begins.
    pub at: Span,
    /// How long the phase lasts.
    #[serde(rename = "for", deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub lasts: Span,
    /// When operations start. Default: as in `[workload]`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub arrivals: Option<Arrivals>,
    /// The weight of each kind of operation. Default: as in `[workload]`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub mix: BTreeMap<String, u32>,
}

/// What a client does after a timeout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Retry {
    /// The number of attempts, including the first; 1 means no retries.
    #[serde(deserialize_with = "not_zero")]
    #[schemars(range(min = 1))]
    pub attempts: u32,
    /// How long a client waits before it tries again: the limit starts at the low end and doubles
    /// each time, up to the high end.
    pub backoff: SpanRange,
}

impl Default for Retry {
    fn default() -> Retry {
        Retry { attempts: 1, backoff: SpanRange::new(Span::millis(50), Span::secs(1)) }
    }
}

/// `[checks]`: what is checked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Checks {
    /// The consistency that the clients' history must have. Default: that of the protocol. The
    /// levels between linearizable and convergent are for short histories: for most, the cost grows
    /// with the square of the number of operations, and what exceeds `limits.check` is undecided.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consistency: Option<Consistency>,
    /// The isolation that the clients' transactions must have, for models with transactions.
    /// Default: that of the protocol.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub isolation: Option<Isolation>,
    /// Properties that must always hold. Default: all that the protocol has.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub always: Option<Vec<String>>,
    /// Marks and properties that at least one run must reach.
    pub sometimes: Vec<String>,
    /// Properties that must hold at some point in the calm. Default: all that the protocol has.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub eventually: Option<Vec<String>>,
    /// In the calm, every operation must be answered within this time, counted from its call or
    /// from the start of the calm, whichever is later. Default: not checked.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "not_zero")]
    #[schemars(with = "Option<NonZeroSpan>")]
    pub progress_within: Option<Span>,
    /// While clients are waiting, in the storm too, at least one of them must get an answer within
    /// this time. Default: not checked.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "not_zero")]
    #[schemars(with = "Option<NonZeroSpan>")]
    pub served_within: Option<Span>,
    /// Whether clients read everything that was written once more, after the end of the run and of
    /// all faults. A duration says how long they retry without any success; `true` is 30 s, or ten
    /// times `workload.timeout` if that is longer. Default: `true` for `programs`, else `false`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub final_reads: Option<TimeLimit>,
    /// For `programs`: reads and writes must succeed again after the faults. If none did in the
    /// calm, clients retry for this long at the end of the run. Default: `true`, which is as long
    /// as for `final_reads`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovers_within: Option<TimeLimit>,
    /// For `programs` and `maelstrom`: the run continues without faults until every node is ready,
    /// and time under faults does not count against a readiness limit. Default: `true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait_for_ready: Option<bool>,
    /// How many nodes may have a role at once, for each role.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub roles: BTreeMap<String, RoleBounds>,
    /// The rules against vacuous tests that do not apply to this scenario.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub allow: Vec<Waiver>,
}

/// `[checks.roles]`: how many nodes have a role, as they report it themselves. Other numbers are
/// allowed for a while.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct RoleBounds {
    /// The smallest number. Default: 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min: Option<u32>,
    /// The largest number. Default: no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max: Option<u32>,
    /// How long the number may be smaller or larger.
    #[serde(rename = "for")]
    pub lasts: Span,
}

impl RoleBounds {
    /// Whether so many nodes are neither too few nor too many.
    #[must_use]
    pub fn hold(&self, count: u32) -> bool {
        self.min.is_none_or(|min| count >= min) && self.max.is_none_or(|max| count <= max)
    }
}

impl std::fmt::Display for RoleBounds {
    /// `at least 1 and at most 3`.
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

/// The consistency of a history of client operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Consistency {
    /// Every operation takes effect at one instant between its call and its return (Herlihy and
    /// Wing, TOPLAS 1990).
    Linearizable,
    /// All operations fit into one order that keeps the order of each process, though not real time
    /// (Lamport, IEEE Transactions on Computers 1979).
    Sequential,
    /// A process that sees a write also sees everything that happened before it (Ahamad and others,
    /// Distributed Computing 1995).
    Causal,
    /// Every process sees the writes of any other process in their order (Lipton and Sandberg
    /// 1988).
    Pram,
    /// A read sees what its process wrote before (this and the next three: Terry and others, PDIS
    /// 1994).
    ReadYourWrites,
    /// A read sees what earlier reads of its process saw.
    MonotonicReads,
    /// A process that sees a write also sees what its writer wrote before it.
    MonotonicWrites,
    /// A process that sees a write also sees what its writer had read before it.
    WritesFollowReads,
    /// Once writes have stopped, all readers agree on a value that was written, and find nothing
    /// only where no write was acknowledged. With this level, clients only read in the second half
    /// of the calm, in two phases, `settling` and `settled`; what they read in the second is
    /// checked.
    #[serde(alias = "converged")] // as `squall check` calls it
    Convergent,
    /// The history is not checked.
    None,
}

/// The isolation of a history of transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// This level (Adya, Liskov and O'Neil, ICDE 2000; Alvaro and Kingsbury, VLDB 2020).
    At(Level),
    /// It is not checked.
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
    /// Check only what comes after the end of this phase or fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// With `after`: how long after that end the check begins.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub within: Option<Span>,
    /// Check and print the measure for each node, or each kind of node, separately. Kinds of which
    /// no node reported anything are left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by: Option<By>,
    /// Print the measure without checking it.
    pub report: bool,
}

/// What a measure is split by.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum By {
    /// By node.
    Node,
    /// By kind of node.
    Kind,
}

/// `[limits]`: where a run is stopped, so that every run ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Limits {
    /// Events of a run.
    #[serde(deserialize_with = "not_zero")]
    #[schemars(range(min = 1))]
    pub events: u64,
    /// Effects of one handler.
    #[serde(deserialize_with = "not_zero")]
    #[schemars(range(min = 1))]
    pub effects: u32,
    /// Messages that wait for one busy node.
    #[serde(deserialize_with = "not_zero")]
    #[schemars(range(min = 1))]
    pub inbox: u32,
    /// Messages in flight.
    #[serde(deserialize_with = "not_zero")]
    #[schemars(range(min = 1))]
    pub in_flight: u32,
    /// Steps of the history checker.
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
