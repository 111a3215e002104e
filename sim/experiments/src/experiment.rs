//! The description of an experiment, as plans store it.

use crate::history::Identity;
use crate::kinds::{Order, Role, Schedule, fault, stall};
use crate::recorded_failure::RecordedFailure;
use crate::recovery::Extension;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use squall_config::programs::{Config, initial_nodes_of, is_default};
use squall_engine::plan::Plan;
use squall_engine::scenario::Roster;
use squall_engine::subject::PlanKey;
use squall_engine::units::Span;

/// The clients of an experiment, unless it is a burst.
pub const CLIENTS: u32 = 2;
/// The shortest timeout of the clients under faults and load. It outlasts a delayed response.
const LONG_TIMEOUT: Span = Span::secs(30);
/// The value of [`Experiment::revision`] in new plans.
const REVISION: u32 = 1;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Experiment {
    /// The operations that create the data, in order.
    pub(crate) setup: Vec<String>,
    pub(crate) requests: Vec<Request>,
    pub(crate) schedule: Schedule,
    pub(crate) reads: Vec<String>,
    /// Whether the requests meet a fault. The reads then follow a new login and are retried after a
    /// server error, in the references too. A difference must outlast `checks.recovers_within`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) reconnects: bool,
    /// Whether the wait before the reads is longer by `checks.recovers_within`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) reads_late: bool,
    /// Whether the requests wait until the background work of the setup has ended.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) settles: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) extension: Option<Extension>,
    /// The rules by which the experiment runs and is judged; see [`Experiment::is_revised`].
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
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Request {
    pub(crate) operation: String,
    /// The client, which also identifies the request in other orders.
    pub(crate) client: u32,
    pub(crate) replica: usize,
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
    /// Returns true if the request has the operation's own body, and each argument's first value.
    pub(crate) fn is_plain(&self) -> bool {
        self.args.is_empty() && self.body.is_none() && !self.swaps
    }

    /// Returns true if two requests differ at most in their clients and their unique values.
    pub(crate) fn has_same_contents(&self, other: &Request) -> bool {
        (&self.operation, &self.args, &self.body, self.swaps)
            == (&other.operation, &other.args, &other.body, other.swaps)
    }

    /// Returns the index of the request's body in the operation's `bodies`.
    pub(crate) fn field(&self, config: &Config) -> Option<usize> {
        let body = self.body.as_ref()?;
        config.operations[&self.operation].bodies.iter().position(|own| own == body)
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
        Group::new(config, vec![Request { operation: name.to_string(), ..Request::default() }])
    }

    pub(crate) fn of(Experiment { setup, requests, .. }: Experiment) -> Group {
        Group { setup, requests }
    }

    pub(crate) fn is_single(&self) -> bool {
        matches!(self.requests[..], [Request { client: 0, .. }])
    }

    pub(crate) fn operations(&self) -> impl Iterator<Item = &String> {
        self.setup.iter().chain(self.requests.iter().map(|request| &request.operation))
    }
}

/// A point in the processing of a request. Indices start at 0.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "snake_case")]
pub enum Point {
    /// A send from any node to another.
    Call(u32),
    /// A call with a [shape](crate::traffic::Call::shape). It may follow the reply.
    Shape {
        shape: String,
        index: u32,
    },
    File {
        node: String,
        index: u32,
    },
    Reply {
        node: String,
    },
}

/// Omits what surveys decide, so that an experiment keeps its identity if they change.
pub(crate) fn identify<'a>(
    requests: impl Iterator<Item = &'a Request>,
    schedule: &Schedule,
) -> Identity {
    let mut text = json!(schedule).to_string();
    for Request { operation, client, replica, values, succeeds: _, args, body, swaps } in requests {
        text += &json!([operation, client, replica, values, args, body]).to_string();
        text.extend(swaps.then_some("swapped"));
    }
    crate::search::hash(&text)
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
            reconnects: false,
            reads_late: false,
            settles: false,
            extension: None,
            revision: REVISION,
            volatile: Vec::new(),
            failure: None,
            locates: false,
        }
    }

    /// Returns false for a plan of release 0.1.5. Its experiment repeats no write, sends equal
    /// texts, ignores `Retry-After`, counts distinct values only within a response, and neither
    /// checks its setup's data nor allows a server error in a reference. It reads no rows, and has
    /// its own rules for faults.
    pub(crate) fn is_revised(&self) -> bool {
        self.revision >= 1
    }

    /// Returns the clients in the order of the requests.
    pub(crate) fn clients(&self) -> Order {
        self.requests.iter().map(|request| request.client).collect()
    }

    pub(crate) fn identity(&self) -> Identity {
        identify(self.requests.iter(), &self.schedule)
    }

    /// Returns the number that selects a shard. Experiments with the same references share it.
    pub(crate) fn share(&self) -> u64 {
        identify(self.requests.iter(), &Schedule::Survey)
    }

    /// Returns the requests, including those that a standalone kind has in its schedule.
    pub(crate) fn list_groups(&self) -> Vec<Group> {
        let mut groups = vec![Group::of(self.clone())];
        if let Role::Standalone(kind) = self.schedule.role() {
            groups.extend(kind.groups().into_iter().cloned());
        }
        groups
    }

    pub(crate) fn with_schedule(&self, schedule: Schedule) -> Experiment {
        Experiment { schedule, ..self.clone() }
    }

    pub(crate) fn of_plan(plan: &Plan) -> Option<Experiment> {
        Experiment::deserialize(&plan.config[PlanKey::Experiment.name()]).ok()
    }

    pub(crate) fn to_plan(&self, base: &Plan) -> Plan {
        let mut plan = base.clone();
        plan.config[PlanKey::Experiment.name()] = json!(self);
        plan
    }

    /// Like [`Experiment::to_plan`], for a plan that lacks the settings which this kind needs.
    pub(crate) fn to_new_plan(&self, base: &Plan, config: &Config) -> Plan {
        let mut plan = self.to_plan(base);
        let clients = self.list_groups().iter().map(|group| group.requests.len() as u32).max();
        plan.cluster.clients = clients.unwrap_or_default().max(CLIENTS);
        if self.reads_late || self.settles || plan.cluster.clients > CLIENTS {
            plan.workload.timeout = plan.workload.timeout.max(LONG_TIMEOUT);
        }
        if self.reconnects && self.requests.len() > 1 {
            // The first request must outlast its node's pause, or else it could be left out.
            plan.workload.timeout += fault::PAUSE;
        }
        if matches!(self.schedule, Schedule::Locks | Schedule::Stall(_)) {
            stall::add_cpus(config.server_kind(&self.requests[0].operation), &mut plan);
        }
        plan
    }

    /// Returns the names of the requests' operations, as `compare.ignore` has them.
    pub(crate) fn name(&self) -> String {
        let mut names =
            Vec::from_iter(self.requests.iter().map(|request| request.operation.as_str()));
        names.sort_unstable();
        names.join("+")
    }

    /// Checks an experiment from a stored plan.
    pub fn validate(&self, config: &Config, roster: &Roster) -> Result<(), String> {
        let groups = self.list_groups();
        let mut names = groups.iter().flat_map(Group::operations).chain(&self.reads);
        if let Some(name) = names.find(|name| !config.operations.contains_key(*name)) {
            return Err(format!("`{name}` is not an operation"));
        }
        if self.revision > REVISION {
            return Err(format!("expected a `revision` of at most {REVISION}; upgrade squall"));
        }
        let (count, point) = match self.schedule.role() {
            Role::Survey | Role::Background | Role::Locks => (1, None),
            Role::Standalone(kind) if kind.is_valid() => (0, None),
            Role::Standalone(_) => return Err("the schedule has the wrong clients".to_string()),
            Role::Experiment(kind) => (kind.request_count(), kind.point()),
            Role::Reference(_) => return Err("a reference is not an experiment".to_string()),
        };
        let mut clients = self.clients();
        clients.sort_unstable();
        let needed = groups.iter().map(|group| group.requests.len() as u32).fold(CLIENTS, u32::max);
        if !clients.into_iter().eq(0..count) || roster.client_count() < needed {
            return Err(format!(
                "expected {needed} clients, and a request for each of the first {count}"
            ));
        }
        for Request { operation, replica, .. } in groups.iter().flat_map(|group| &group.requests) {
            if initial_nodes_of(config.server_kind(operation), roster).nth(*replica).is_none() {
                return Err(format!("the server of `{operation}` has no replica {replica}"));
            }
        }
        if let Some(Point::File { node, .. } | Point::Reply { node }) = point
            && !roster.node_names().contains(node)
        {
            return Err(format!("`{node}` is not a node"));
        }
        Ok(())
    }
}
