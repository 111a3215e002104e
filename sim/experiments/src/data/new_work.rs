//! How new requests settle without faults, and how they have failed to after one.

use super::{Delay, Group, Impact, Member, Topology};
use squall_engine::ids::{EventId, Time};
use squall_engine::units::Span;
use std::collections::{BTreeMap, BTreeSet};

/// A node has opened a connection to another.
#[derive(Clone, Debug)]
pub struct Link {
    pub client: String,
    pub server: String,
    pub is_open: bool,
}

/// A value in the response to a read.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Content {
    /// A scalar as JSON, or for the read itself, its status.
    Literal(String),
    /// A value that the write or its setup has sent or received, by the name of that place.
    Echo(String),
    /// Any value but null and the empty text.
    Something,
    Nothing,
}

/// The contents of each field, as far as they belong to the resource of one write.
pub(crate) type Facts = BTreeMap<String, BTreeSet<Content>>;

/// Identifies a read among those of a probe.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ReadKey {
    pub(crate) operation: String,
    /// The position of the call whose resource is read, among the setup and the write.
    pub(crate) resource: Option<usize>,
}

/// What a read shows of a probe's write without faults.
#[derive(Clone, Debug, Default)]
pub(crate) struct Expectation {
    /// The contents that all writes have ended with.
    pub(crate) settled: Facts,
    /// What takes their place before the write, and while its work is in progress.
    pub(crate) earlier: Facts,
    pub(crate) transient: Facts,
    /// Whether the other members show the write too.
    pub(crate) is_shared: bool,
    /// The fields on which all members agree.
    pub(crate) agreed: BTreeSet<String>,
}

/// How many members have accepted all requests of a round, and how many any.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Acceptance {
    pub(crate) all: usize,
    pub(crate) any: usize,
}

/// An operation that each round sends, on new data.
#[derive(Clone, Debug)]
pub(crate) struct Probe {
    pub(crate) group: Group,
    /// The nodes that serve the operation.
    pub(crate) members: Vec<Member>,
    pub(crate) acceptance: Acceptance,
    pub(crate) reads: BTreeMap<ReadKey, Expectation>,
    /// The read in which all members have shown a constant write, if no other write shows at them.
    pub(crate) shared_constant: Option<String>,
}

impl Probe {
    pub(crate) fn operation(&self) -> &str {
        &self.group.requests[0].operation
    }

    pub(crate) fn is_shared(&self) -> bool {
        self.shared_constant.is_some() || self.reads.values().any(|read| read.is_shared)
    }
}

/// A call between two services.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ServiceCall {
    pub(crate) caller: String,
    pub(crate) server: String,
    /// `None` if the protocol is not decoded.
    pub(crate) shape: Option<String>,
}

impl ServiceCall {
    pub(crate) fn field(&self) -> String {
        format!("{} to {}", self.caller, self.server)
    }
}

/// What new work does in a run without faults.
#[derive(Clone, Debug, Default)]
pub struct WorkProfile {
    pub(crate) probes: Vec<Probe>,
    /// The calls that every round causes, and that idle programs do not make.
    pub(crate) calls: BTreeSet<ServiceCall>,
    /// The age by which all writes had settled.
    pub(crate) settling_time: Span,
    pub(crate) topology: Topology,
}

impl WorkProfile {
    /// Returns true if a round can have a symptom in this field.
    pub(crate) fn covers(&self, field: &str) -> bool {
        let mut reads = self.probes.iter().flat_map(|probe| probe.reads.values());
        self.probes.iter().any(|probe| probe.operation() == field)
            || reads.any(|read| read.settled.contains_key(field))
            || self.calls.iter().any(|call| call.field() == field)
    }

    /// Returns true if only some members of this kind's cluster accept a request.
    pub fn has_leader(&self, kind: &str) -> bool {
        let mut probes = self.probes.iter().filter(|probe| probe.members[0].serves == kind);
        probes.any(|probe| probe.acceptance.any < probe.members.len())
    }

    /// Returns true if the servers of this kind of node copy their data to each other.
    pub fn is_replicated(&self, kind: &str) -> bool {
        let shared = self.probes.iter().filter(|probe| probe.is_shared());
        let mut members = shared.flat_map(|probe| &probe.members);
        members.any(|member| {
            let service = self.topology.name_service(&member.node);
            member.serves == kind && self.topology.has_link(service, service)
        })
    }
}

/// How new work differs from its profile, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Harm {
    Fails,
    /// A request gets a 4xx, which other data could explain.
    Rejected,
    Diverges,
    /// The members disagree after each has got a write to the same resource. That needs no fault.
    Conflicts,
    Lost,
    Stuck,
    /// A write is lost, as asynchronous replication allows.
    Unreplicated,
    StaleRead,
    /// A field has a value that it never has without faults. A restart may explain that.
    OtherValue,
    MissingCall,
}

impl Harm {
    pub(crate) fn is_violation(self) -> bool {
        self <= Harm::Stuck
    }
}

/// Identifies a difference in all rounds and runs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Symptom {
    pub(crate) harm: Harm,
    pub(crate) field: String,
}

/// One occurrence of a symptom.
#[derive(Clone, Debug, Default)]
pub(crate) struct Evidence {
    /// The probe's operation. A missing call has none.
    pub(crate) operation: String,
    /// The service that a missing call was meant for.
    pub(crate) server: Option<String>,
    /// A clause that states the symptom.
    pub(crate) text: String,
    pub(crate) actual: String,
    pub(crate) expected: String,
    pub(crate) event: Option<EventId>,
    pub(crate) is_unanswered: bool,
}

pub(crate) type Symptoms = BTreeMap<Symptom, Evidence>;

/// When a round has ended, and the fields in which it had a violation.
#[derive(Clone, Debug)]
pub(crate) struct RoundResult {
    pub(crate) end: Time,
    pub(crate) violations: BTreeSet<String>,
}

/// What the links between the services carry in some rounds.
#[derive(Clone, Debug, Default)]
pub(crate) struct LinkState {
    /// The client and the server of each connection that is open after those rounds.
    pub(crate) connections: Vec<(String, String)>,
    pub(crate) calls: BTreeSet<ServiceCall>,
}

/// The result of the rounds that follow a fault.
#[derive(Clone, Debug, Default)]
pub(crate) struct WorkReport {
    /// What the last rounds have all shown.
    pub(crate) symptoms: Symptoms,
    /// In a confirmation, how long each violation has lasted.
    pub(crate) delays: BTreeMap<Symptom, Delay>,
    pub(crate) impact: Impact,
    /// When an outage has ended, and the rounds since then. The last one is the check's result.
    pub(crate) returned_at: Time,
    pub(crate) rounds: Vec<RoundResult>,
    /// The links before an outage, at its end, and in the last round.
    pub(crate) links: [LinkState; 3],
    /// Whether the last round had no symptom at all.
    pub(crate) is_clean: bool,
}
