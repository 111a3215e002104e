//! The description of an experiment, as plans store it.

use super::{Extension, Member, Order, Point, Profiling, RecordedFailure, Schedule, hash};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use squall_config::programs::{Config, initial_nodes_of, is_default};
use squall_engine::plan::Plan;
use squall_engine::scenario::Roster;
use squall_engine::subject::PlanKey;
use squall_engine::units::Span;

/// The clients of an experiment, unless it is a burst.
pub const CLIENTS: u32 = 2;
/// The value of [`Experiment::revision`] in new plans.
const REVISION: u32 = 2;

/// Identifies an experiment across builds: a hash of its requests and its schedule.
pub(crate) type Identity = u64;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Experiment {
    /// The operations that create the data, in order.
    pub(crate) setup: Vec<String>,
    pub(crate) requests: Vec<Request>,
    pub(crate) schedule: Schedule,
    pub(crate) reads: Vec<String>,
    /// The reads that also precede the requests, to fill caches.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) warming: Vec<String>,
    /// Whether the requests meet a fault. The reads then follow a new login and are retried after a
    /// server error, in the references too. A difference must outlast `checks.recovers_within`.
    #[serde(default, rename = "reconnects", skip_serializing_if = "is_default")]
    pub(crate) has_fault: bool,
    /// A key of released plans, which `has_fault` implies.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) reads_late: bool,
    /// Whether the requests wait until the background work of the setup has ended.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) settles: bool,
    /// If a fault is followed by rounds of new work, the operations that those may send.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) new_work: Option<Profiling>,
    /// How long the result of the requests keeps changing. The reads are repeated after this time.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) settling_time: Option<Span>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) extension: Option<Extension>,
    /// Selects the rules that the plans of earlier releases lack.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) revision: u32,
    /// The operations whose data may be lost in a fault.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) volatile: Vec<String>,
    /// In a repro, how the experiment has failed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) failure: Option<RecordedFailure>,
    /// Whether the run ends after the requests, and finds the source lines of their steps.
    #[serde(default, skip_serializing_if = "is_default")]
    pub locates: bool,
    /// Whether a violation stays unconfirmed if it needs the long wait for a recovery.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) defers_confirmation: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Request {
    pub(crate) operation: String,
    /// The client, which also identifies the request in other orders.
    pub(crate) client: u32,
    pub(crate) replica: usize,
    /// The member of a cluster that gets the request in place of `replica`.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) member: Option<Member>,
    /// Whether the data of the setup needs time to reach `member`.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) awaits_setup: bool,
    /// Requests with the same number get the same unique values.
    pub(crate) values: u8,
    /// Whether the request succeeded in its survey. A fix must not break it.
    pub(crate) succeeds: bool,
    /// The arguments that do not have their first value.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) args: Map<String, Value>,
    /// The template that replaces the operation's body.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) body: Option<String>,
    /// Whether two arguments that are resources of one kind exchange their values.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) swaps: bool,
}

impl Request {
    pub(crate) fn plain(operation: &str) -> Request {
        Request { operation: operation.to_string(), ..Request::default() }
    }

    /// Returns the request as its survey sends it.
    pub(crate) fn alone(&self) -> Request {
        Request {
            client: 0,
            replica: 0,
            member: None,
            awaits_setup: false,
            values: 0,
            succeeds: false,
            ..self.clone()
        }
    }

    /// Returns true if the request has the operation's own body, and each argument's first value.
    pub(crate) fn is_plain(&self) -> bool {
        self.args.is_empty() && self.body.is_none() && !self.swaps
    }

    /// Returns the request that stands for an operation in the first pass. For an update, that is
    /// its first single field: the plain body can repeat the values of the creation.
    pub(crate) fn typical(config: &Config, operation: &str) -> Request {
        Request {
            body: config.operations[operation].bodies.first().cloned(),
            ..Request::plain(operation)
        }
    }

    pub(crate) fn goes_to_other_node(&self) -> bool {
        self.replica > 0 || self.member.is_some()
    }

    pub(crate) fn is_typical(&self, config: &Config) -> bool {
        self.has_same_contents(&Request::typical(config, &self.operation))
    }

    /// Returns true if two requests differ at most in their clients and their unique values.
    pub(crate) fn has_same_contents(&self, other: &Request) -> bool {
        (&self.operation, &self.args, &self.body, self.swaps)
            == (&other.operation, &other.args, &other.body, other.swaps)
    }

    /// Returns the index of the request's body in the operation's `bodies`.
    pub(crate) fn field(&self, config: &Config) -> Option<usize> {
        let body = self.body.as_ref()?;
        config.operations[&self.operation].bodies.iter().position(|other| other == body)
    }
}

/// Requests, with the operations that create their data.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Group {
    pub(crate) setup: Vec<String>,
    pub(crate) requests: Vec<Request>,
}

impl Group {
    pub(crate) fn new(config: &Config, requests: Vec<Request>) -> Group {
        let mut names = Vec::from_iter(requests.iter().map(|request| request.operation.as_str()));
        names.sort_unstable();
        names.dedup();
        Group { setup: config.list_setup(&names), requests }
    }

    pub(crate) fn of_operation(config: &Config, name: &str) -> Group {
        Group::new(config, vec![Request::plain(name)])
    }

    pub(crate) fn operations(&self) -> impl Iterator<Item = &String> {
        self.setup.iter().chain(self.requests.iter().map(|request| &request.operation))
    }
}

/// Returns the names of the requests' operations, as `compare.ignore` has them.
pub(crate) fn name_operations(requests: &[Request]) -> String {
    let mut names = Vec::from_iter(requests.iter().map(|request| request.operation.as_str()));
    names.sort_unstable();
    names.join("+")
}

/// Omits what surveys decide, so that an experiment keeps its identity if they change.
pub(crate) fn identify(requests: &[Request], schedule: &Schedule) -> Identity {
    let mut text = json!(schedule).to_string();
    for Request { operation, client, replica, values, args, body, swaps, member, .. } in requests {
        text += &json!([operation, client, replica, values, args, body]).to_string();
        text.extend(member.iter().map(|member| member.node.as_str()));
        text.extend(swaps.then_some("swapped"));
    }
    hash(&text)
}

impl Experiment {
    pub(crate) fn new(
        setup: Vec<String>,
        requests: Vec<Request>,
        schedule: Schedule,
        reads: Vec<String>,
    ) -> Experiment {
        Experiment {
            setup,
            requests,
            schedule,
            reads,
            warming: Vec::new(),
            has_fault: false,
            reads_late: false,
            settles: false,
            new_work: None,
            settling_time: None,
            extension: None,
            revision: REVISION,
            volatile: Vec::new(),
            failure: None,
            locates: false,
            defers_confirmation: false,
        }
    }

    /// Returns an experiment whose schedule has all its requests.
    pub(crate) fn standalone(schedule: Schedule) -> Experiment {
        Experiment::new(Vec::new(), Vec::new(), schedule, Vec::new())
    }

    /// Returns true if the setup waits as the reads do. A service can listen before it works, for
    /// example until another one has registered itself.
    pub(crate) fn waits_after_boot(&self) -> bool {
        self.revision >= 2
    }

    /// Returns true if a kill ends the clients' sessions. A dead one delays a read by a timeout.
    pub fn closes_dead_sessions(&self) -> bool {
        self.revision >= 2
    }

    /// Returns true if a cluster may lose a write that has not spread, and may change its leader.
    pub(crate) fn has_cluster_rules(&self) -> bool {
        self.revision >= 2
    }

    /// Returns true if two texts of one request differ.
    pub(crate) fn sends_distinct_texts(&self) -> bool {
        self.revision >= 1
    }

    /// Returns true if a write is repeated after the reads. Its `hang` would replace the stored
    /// failure of an older plan.
    pub(crate) fn repeats_write(&self) -> bool {
        self.revision >= 1
    }

    /// Returns true if the cause of a failure is only its first differing field, without the
    /// operations.
    pub(crate) fn has_field_as_cause(&self) -> bool {
        self.revision == 0
    }

    pub fn repeats_crash(&self) -> bool {
        self.schedule == Schedule::Crash
    }

    /// Returns how long after the early read the recorded failure has shown.
    pub(crate) fn wait_for_late_failure(&self) -> Span {
        let is_late = self.failure.as_ref().is_some_and(|failure| failure.is_late);
        if is_late { self.settling_time.unwrap_or_default() } else { Span::ZERO }
    }

    /// Returns the clients in the order of the requests.
    pub(crate) fn clients(&self) -> Order {
        self.requests.iter().map(|request| request.client).collect()
    }

    pub(crate) fn identity(&self) -> Identity {
        identify(&self.requests, &self.schedule)
    }

    /// Returns the requests, including those of the schedule.
    pub(crate) fn list_groups(&self) -> Vec<Group> {
        let mut groups = vec![Group { setup: self.setup.clone(), requests: self.requests.clone() }];
        groups.extend(self.schedule.groups().into_iter().map(|(group, _)| group.clone()));
        groups
    }

    pub(crate) fn with_schedule(&self, schedule: Schedule) -> Experiment {
        Experiment { schedule, ..self.clone() }
    }

    pub(crate) fn without_warming(&self) -> Experiment {
        Experiment { warming: Vec::new(), ..self.clone() }
    }

    pub fn of_plan(plan: &Plan) -> Option<Experiment> {
        Experiment::deserialize(&plan.config[PlanKey::Experiment.name()]).ok()
    }

    pub(crate) fn to_plan(&self, base: &Plan) -> Plan {
        let mut plan = base.clone();
        plan.config[PlanKey::Experiment.name()] = json!(self);
        plan
    }

    pub(crate) fn name(&self) -> String {
        name_operations(&self.requests)
    }

    /// Checks an experiment from a stored plan.
    pub fn validate(&self, config: &Config, roster: &Roster) -> Result<(), String> {
        let groups = self.list_groups();
        let reads = self.reads.iter().chain(&self.warming);
        let mut names = groups.iter().flat_map(Group::operations).chain(reads);
        if let Some(name) = names.find(|name| !config.operations.contains_key(*name)) {
            return Err(format!("`{name}` is not an operation"));
        }
        if self.revision > REVISION {
            return Err(format!("expected a `revision` of at most {REVISION}; upgrade squall"));
        }
        let count = self.schedule.request_count().ok_or("a reference is not an experiment")?;
        for (group, clients) in self.schedule.groups() {
            if !group.requests.iter().map(|request| request.client as usize).eq(0..clients) {
                return Err("the schedule has the wrong clients".to_string());
            }
        }
        let mut clients = self.clients();
        clients.sort_unstable();
        let needed = groups.iter().map(|group| group.requests.len() as u32).fold(CLIENTS, u32::max);
        if !clients.into_iter().eq(0..count) || roster.client_count() < needed {
            return Err(format!(
                "expected {needed} clients, and a request for each of the first {count}"
            ));
        }
        for Request { operation, replica, member, .. } in
            groups.iter().flat_map(|group| &group.requests)
        {
            let (kind, replica) = match member {
                Some(member) => (member.kind.as_str(), &member.replica),
                None => (config.server_kind(operation), replica),
            };
            if initial_nodes_of(kind, roster).nth(*replica).is_none() {
                return Err(format!("the server of `{operation}` has no replica {replica}"));
            }
        }
        let mut nodes = match (&self.schedule, self.schedule.point()) {
            (Schedule::Outage(outage), _) => {
                outage.disturbance.validate()?;
                outage.disturbance.list_nodes()
            }
            (_, Some(Point::File { node, .. } | Point::Reply { node })) => vec![node.clone()],
            _ => Vec::new(),
        };
        if let Schedule::Fault(fault) = &self.schedule {
            nodes.extend(fault.broker.clone());
        }
        if let Some(node) = nodes.iter().find(|node| !roster.node_names().contains(node)) {
            return Err(format!("`{node}` is not a node"));
        }
        Ok(())
    }
}
