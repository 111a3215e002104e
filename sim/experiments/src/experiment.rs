//! The description of an experiment, as plans store it.

use crate::kinds::{Role, Schedule};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use squall_config::programs::{Config, initial_nodes_of, is_default};
use squall_engine::plan::Plan;
use squall_engine::scenario::Roster;
use squall_engine::subject::PlanKey;

pub(crate) const CLIENTS: u32 = 2;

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
}

impl Request {
    /// Returns true if the request has the operation's own body, and each argument's first value.
    pub(crate) fn is_plain(&self) -> bool {
        self.args.is_empty() && self.body.is_none()
    }
}

/// A point in the processing of a request. Indices start at 0.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "snake_case")]
pub enum Point {
    /// A send from any node to another.
    Call(u32),
    File {
        node: String,
        index: u32,
    },
    Reply {
        node: String,
    },
}

impl Experiment {
    pub(crate) fn new(
        setup: Vec<String>,
        requests: Vec<Request>,
        schedule: Schedule,
        reads: Vec<String>,
    ) -> Experiment {
        Experiment { setup, requests, schedule, reads, reconnects: false, reads_late: false }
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

    /// Returns the names of the requests' operations, as `compare.ignore` has them.
    pub(crate) fn name(&self) -> String {
        let mut names =
            Vec::from_iter(self.requests.iter().map(|request| request.operation.as_str()));
        names.sort_unstable();
        names.join("+")
    }

    /// Checks an experiment from a stored plan.
    pub fn validate(&self, config: &Config, roster: &Roster) -> Result<(), String> {
        let requested = self.requests.iter().map(|request| &request.operation);
        let mut names = self.setup.iter().chain(&self.reads).chain(requested);
        if let Some(name) = names.find(|name| !config.operations.contains_key(*name)) {
            return Err(format!("`{name}` is not an operation"));
        }
        let (count, point) = match self.schedule.role() {
            Role::Survey => (1, None),
            Role::Experiment(kind) => (kind.request_count(), kind.point()),
            Role::Reference(_) => return Err("a reference is not an experiment".to_string()),
        };
        let mut clients = Vec::from_iter(self.requests.iter().map(|request| request.client));
        clients.sort_unstable();
        if !clients.into_iter().eq(0..count) || roster.client_count() < CLIENTS {
            return Err(format!(
                "expected {CLIENTS} clients, and a request for each of the first {count}"
            ));
        }
        for Request { operation, replica, .. } in &self.requests {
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
