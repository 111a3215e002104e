//! What an outage takes away, as plans store that, and what it shows about a dependency.

use super::Member;
use serde::{Deserialize, Serialize};
use squall_config::programs::is_default;
use squall_engine::network::GROUPS_MAX;
use squall_engine::units::Span;
use std::collections::{BTreeMap, BTreeSet};

/// The clients of an outage. Requests that hang must not hold up those to the other members.
pub(crate) const OUTAGE_CLIENTS: u32 = 12;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Outage {
    pub(crate) disturbance: Disturbance,
    pub(crate) length: Span,
    /// The operations that may be probes. If this is empty, all may.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) operations: Vec<String>,
    /// Whether writes go through every member around the fault, and are read from all afterwards.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) tracks_writes: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "snake_case")]
pub(crate) enum Disturbance {
    /// The control of the other outages.
    None,
    /// The links between all these groups of nodes are cut.
    CutAll(Vec<Vec<String>>),
    CutLink([Service; 2]),
    Down(Service),
    /// The service restarts without its data.
    Empty(Service),
    /// All connections are reset at the end of the outage's length, and the service then moves.
    Move(Service),
    Isolate {
        node: String,
        from: Vec<String>,
    },
    KillMember(String),
    /// All members are killed, and start in reverse order.
    KillAll(Service),
}

impl Disturbance {
    /// Checks a disturbance from a stored plan.
    pub(crate) fn validate(&self) -> Result<(), String> {
        match self {
            Disturbance::CutAll(groups) if groups.len() > GROUPS_MAX => {
                Err(format!("expected at most {GROUPS_MAX} groups"))
            }
            _ if self.list_nodes().is_empty() => Err("expected an outage of some node".to_string()),
            _ => Ok(()),
        }
    }

    pub(crate) fn list_nodes(&self) -> Vec<String> {
        match self {
            Disturbance::None => Vec::new(),
            Disturbance::CutAll(groups) => groups.concat(),
            Disturbance::CutLink([client, server]) => [&client.nodes[..], &server.nodes].concat(),
            Disturbance::Down(service)
            | Disturbance::Empty(service)
            | Disturbance::Move(service)
            | Disturbance::KillAll(service) => service.nodes.clone(),
            Disturbance::Isolate { node, from } => [std::slice::from_ref(node), from].concat(),
            Disturbance::KillMember(node) => vec![node.clone()],
        }
    }
}

/// The nodes of one kind, or those of several kinds that form a cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Service {
    /// The kinds, joined by `+`.
    pub(crate) name: String,
    pub(crate) nodes: Vec<String>,
}

/// Who calls whom, as the traffic of a run without faults has shown. Services appear as names.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Topology {
    pub(crate) services: Vec<Service>,
    /// Each client with its server. A service whose nodes call each other has a link to itself.
    pub(crate) links: BTreeSet<(String, String)>,
    /// The services in which a write through one node becomes visible at the others, each with
    /// its second member.
    pub(crate) clusters: BTreeMap<String, Member>,
    /// The services that may keep what the boot or the login has set up, such as a schema.
    pub(crate) setup_stores: BTreeSet<String>,
    /// Names the probes and the clusters, in every search that uses this topology.
    pub(crate) notes: Vec<String>,
}

impl Topology {
    pub(crate) fn name_service<'a>(&'a self, node: &'a str) -> &'a str {
        let has_node = |service: &&Service| service.nodes.iter().any(|other| other == node);
        self.services.iter().find(has_node).map_or(node, |service| &service.name)
    }

    pub(crate) fn has_link(&self, client: &str, server: &str) -> bool {
        self.links.contains(&(client.to_string(), server.to_string()))
    }

    /// Returns the other services that call `server`.
    pub(crate) fn list_callers(&self, server: &str) -> Vec<&Service> {
        let others = self.services.iter().filter(|client| client.name != server);
        others.filter(|client| self.has_link(&client.name, server)).collect()
    }
}

/// What has happened to the probes while a dependency was down. This is data, and no verdict.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Impact {
    pub failed: BTreeSet<String>,
    pub hung: BTreeSet<String>,
    /// The writes that were accepted, but did not settle.
    pub unsettled: BTreeSet<String>,
    /// How long after the return the probes worked again, if they did.
    pub recovered_within: Option<Span>,
    /// The probes that stop working without the outage too, and so say nothing about a recovery.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub unchecked: BTreeSet<String>,
}

/// A service that others call.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Dependency {
    pub callers: BTreeSet<String>,
    /// `None` until an outage of the service has run to its end.
    pub outage: Option<Impact>,
}
