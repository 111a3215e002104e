//! Maelstrom's programs as they are: JSON over standard input and output, its workloads, services
//! and verdicts.

mod judge;
mod node;
mod operation;
mod rpc;
mod service;
mod stage;
mod wire;
mod workload;

pub use node::{Message, Node};
pub use operation::{Answer, Clients, Operation};
pub(crate) use stage::Stage;
pub use workload::Workload;

use crate::config::{Client, Config as Programs, Program, ROLES, Role, Threads, paths};
use crate::machine::Run;
use crate::runner::{Holds, Machine};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall::engine::plan::Plan;
use squall::engine::processes::Processes;
use squall::engine::scenario::schema::{TableDoc, config_key_docs};
use squall::engine::scenario::tables::{Arrivals, Phase, Scenario};
use squall::engine::subject::{ProtocolSubject, Subject};
use squall::prelude::*;
use std::collections::BTreeMap;
use std::path::Path;

/// How long a transaction can get, and how often a key can be written.
const MOST: u32 = 1000;

/// `[config]` of a scenario with Maelstrom's programs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// What clients do, and how their history is checked.
    pub workload: Workload,
    /// The program that every node runs, and its arguments, as typed in a shell; no shell is
    /// involved.
    pub command: Vec<String>,
    /// Environment variables, in addition to `PATH`, `HOME` and `LANG`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub environment: BTreeMap<String, String>,
    /// Files for the node's own folder, in which the program starts.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<String, String>,
    /// Roles that are read from its standard error, so that faults can select nodes by role.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub roles: BTreeMap<String, Role>,
    /// Which nodes are neighbours, for `broadcast`.
    pub topology: Topology,
    /// The isolation of transactions: a level of `squall check`. Default: `strict-serializable`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consistency_model: Option<String>,
    /// The largest number of operations in a transaction.
    pub max_txn_length: u32,
    /// How many times transactions write a key before they switch to another one.
    pub max_writes_per_key: u32,
    /// How long nodes have to agree after all faults have ended. What is read later must be right.
    pub recovery: Span,
    /// Which thread continues if several can.
    pub threads: Threads,
    /// A folder that receives each node's files and output when the run is over.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep: Option<String>,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            workload: Workload::default(),
            command: Vec::new(),
            environment: BTreeMap::new(),
            files: BTreeMap::new(),
            roles: BTreeMap::new(),
            topology: Topology::default(),
            consistency_model: None,
            max_txn_length: 4,
            max_writes_per_key: 16,
            recovery: Span::secs(10),
            threads: Threads::default(),
            keep: None,
        }
    }
}

/// Who is whose neighbour.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Topology {
    /// Each node has one before and one after it.
    Line,
    /// Rows and columns: up to four neighbours.
    #[default]
    Grid,
    /// The same as `tree2`.
    Tree,
    /// A tree in which each node has two below it.
    Tree2,
    /// A tree in which each node has three below it.
    Tree3,
    /// A tree in which each node has four below it.
    Tree4,
    /// Everybody is everybody's neighbour.
    Total,
}

impl Topology {
    /// Whether two of `count` nodes are neighbours.
    fn joins(self, one: usize, other: usize, count: usize) -> bool {
        let (low, high) = (one.min(other), one.max(other));
        if low == high {
            return false;
        }
        let below = |width: usize| (high - 1) / width == low;
        match self {
            Topology::Line => high == low + 1,
            Topology::Grid => {
                let side = (1..).find(|side| side * side >= count).unwrap_or(1);
                high == low + side || high == low + 1 && high % side != 0
            }
            Topology::Tree | Topology::Tree2 => below(2),
            Topology::Tree3 => below(3),
            Topology::Tree4 => below(4),
            Topology::Total => true,
        }
    }
}

impl Config {
    fn level(&self) -> Level {
        let named = self.consistency_model.as_deref().and_then(Level::from_name);
        named.unwrap_or(Level::StrictSerializable)
    }

    /// The same as a configuration of any programs.
    fn programs(&self) -> Programs {
        let program = Program {
            command: self.command.clone(),
            environment: self.environment.clone(),
            files: self.files.clone(),
            roles: self.roles.clone(),
            ready: None,
        };
        Programs {
            client: Client::Lines,
            keep: self.keep.clone(),
            programs: BTreeMap::from([("node".to_string(), program)]),
            ..Programs::default()
        }
    }
}

/// Maelstrom's programs as a protocol.
#[derive(Debug)]
pub struct Maelstrom;

/// Clients are where their node is: what they say takes no time and is not lost. Only a cut that
/// names them keeps it.
struct Beside;

impl NetworkModel<Message> for Beside {
    fn fate(
        &mut self,
        envelope: Envelope<'_, Message>,
        _: [u32; 4],
        fate: DeliveryDecision<Message>,
    ) -> DeliveryDecision<Message> {
        if !envelope.from.is_client() && !envelope.to.is_client() || fate.arrival == Err(Loss::Cut)
        {
            return fate;
        }
        DeliveryDecision { arrival: Ok(0), copy: None, replace: None }
    }
}

impl Protocol for Maelstrom {
    const NAME: &'static str = "maelstrom";
    const ABOUT: &'static str = "programs written for Maelstrom, unmodified, in virtual time";
    const PAGE: &'static str = PAGE;
    const ROLES: &'static [&'static str] = ROLES;
    const CONSISTENCY: Consistency = Consistency::None;
    const PROCESSES: Option<Processes<Self>> =
        Some(Processes::new(|node: &Node| node.held.is_starting()));
    const MEASURES: &'static [Measure] = &[
        Measure {
            name: "stable-latencies",
            about: "how long after an element was acknowledged some read still missed it",
            unit: Unit::Span,
        },
        count("stable-count", "elements that every read found from some point on"),
        count("stale-count", "such elements that a read missed after they were acknowledged"),
        count("lost-count", "elements that no read found from some point on"),
        count("never-read-count", "elements that nobody could have read"),
        count("server-messages", "messages between nodes, and between nodes and services"),
    ];
    const DERIVED: &'static [DerivedMeasure] = &[
        DerivedMeasure {
            name: "msgs-per-op",
            about: "messages between nodes, and between nodes and services, for each operation",
            formula: Formula::Each { part: "server-messages", whole: "operations" },
        },
        DerivedMeasure {
            name: "availability",
            about: "operations that succeeded, as a share of all",
            formula: Formula::Ratio { part: "good", whole: "operations" },
        },
    ];

    type Config = Config;
    type Node = Node;
    type Model = Clients;

    fn node(config: &Config, boot: Boot) -> Node {
        Node::new(config, &boot)
    }

    fn ask(request: Request<Clients>, _: &Cluster<'_>) -> (NodeId, Message) {
        let own = node_of(request.process, Run::current().roster.node_count());
        (own, Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Clients>> {
        match message {
            Message::Answer(reply) => Some(reply),
            Message::Line(_) | Message::Ask(_) => None,
        }
    }

    fn network(_: &Config) -> Option<Box<dyn NetworkModel<Message>>> {
        Some(Box::new(Beside))
    }

    fn check_config(config: &Config) -> Result<(), ConfigError> {
        if config.command.first().is_none_or(String::is_empty) {
            return Err(ConfigError::new("command", "which program do the nodes run?"));
        }
        if let Some(name) = &config.consistency_model
            && Level::from_name(name).is_none()
        {
            let names = Level::ALL.map(Level::name).join(", ");
            let message = format!("no isolation is called `{name}`; there are {names}");
            return Err(ConfigError::new("consistency_model", message));
        }
        for (key, value) in [
            ("max_txn_length", config.max_txn_length),
            ("max_writes_per_key", config.max_writes_per_key),
        ] {
            if !(1..=MOST).contains(&value) {
                return Err(ConfigError::new(
                    key,
                    format!("`{key}` goes from 1 to {MOST}, not {value}"),
                ));
            }
        }
        config.programs().check().map_err(|error| ConfigError::new("command", error.message))
    }

    fn properties(_: &Config) -> Properties<Maelstrom> {
        let told = "every line on standard output is a message, and every answer has its shape";
        Properties::<Self>::none()
            .always(
                "runs",
                "every program starts, answers `init` and keeps running",
                |world, at| {
                    let failed =
                        at.node_at_rest(world).and_then(|(_, node)| node.held.failed.as_ref());
                    failed.map_or(Ok(()), |(reason, sentence)| {
                        Err(PropertyFailure::new(reason, sentence))
                    })
                },
            )
            .always("messages", told, |world, at| {
                let wrong = at.node_at_rest(world).and_then(|(_, node)| node.wrong.as_ref());
                wrong.map_or(Ok(()), |wrong| {
                    Err(PropertyFailure::new(wrong.reason, &wrong.sentence))
                })
            })
            .check_history(
                "workload",
                "clients get answers that the workload allows",
                judge::opinion,
            )
            .measure(|_, _, gauge| {
                let sent = Run::current().stage.between_servers.take();
                if sent > 0 {
                    gauge.count("server-messages", sent);
                }
            })
    }
}

/// The node that a client asks, of so many.
fn node_of(process: Process, nodes: u32) -> NodeId {
    NodeId::node((process.client - 1) % nodes)
}

const fn count(name: &'static str, about: &'static str) -> Measure {
    Measure { name, about, unit: Unit::Number }
}

const PAGE: &str = "Each node runs a program that reads messages from standard input and prints \
messages to standard output, one JSON object per line, as in Maelstrom. Messages between nodes \
travel over the simulated network; a client is right next to its node. The services `lin-kv`, \
`seq-kv`, `lww-kv` and `lin-tso` answer like Maelstrom's, and no fault cuts them off.

Left out: computing takes no time, and programs cannot reach each other through sockets.";

/// Maelstrom's programs as the subject of a command line.
#[must_use]
pub fn subject() -> &'static dyn Subject {
    const { &Machine::<Maelstrom>(ProtocolSubject::new()) }
}

impl Holds for Maelstrom {
    fn programs(config: &Config) -> Programs {
        config.programs()
    }

    fn paths<'c>(config: &'c mut Config, beside: &Path) -> Vec<&'c mut String> {
        paths(&mut config.command, &config.files, beside).chain(&mut config.keep).collect()
    }

    fn stage(plan: &Plan, config: &Config) -> Stage {
        Stage::new(plan, config)
    }

    fn misfit(scenario: &Scenario, config: &Config) -> Option<String> {
        if config.workload.settles() && scenario.scenario.calm <= config.recovery {
            let Config { workload, recovery, .. } = config;
            return Some(format!(
                "`{workload}` is judged by what is read {recovery} after the last fault: let \
                 `scenario.calm` be longer, or `config.recovery` shorter"
            ));
        }
        match &scenario.cluster.nodes {
            Nodes::Count(_) => crate::fits::faults(scenario),
            Nodes::Kinds(_) => {
                Some("all nodes run the same program: `cluster.nodes` is a number".into())
            }
        }
    }

    fn tables() -> Vec<(&'static str, TableDoc)> {
        vec![("roles.ROLE", config_key_docs::<Role>())]
    }

    fn complete(scenario: &mut Scenario, config: &Config) {
        let workload = &mut scenario.workload;
        if workload.mix.is_empty() {
            let mix = config.workload.mix().iter();
            workload.mix = mix.map(|(name, weight)| ((*name).to_string(), *weight)).collect();
        }
        let (calm, recovery) = (scenario.scenario.calm, config.recovery);
        if !workload.phases.is_empty() || calm <= recovery || scenario.cluster.clients == 0 {
            return;
        }
        let begins = scenario.scenario.duration.saturating_sub(calm);
        let half = Span::nanos(calm.saturating_sub(recovery).as_nanos() / 2);
        let mix = BTreeMap::from([(config.workload.last().to_string(), 1)]);
        // One operation for each of so many clients.
        let phase = |name: &str, at: Span, lasts: Span, clients: u32| Phase {
            name: name.to_string(),
            at,
            lasts,
            arrivals: rate(clients, lasts).map(Arrivals::Even),
            mix: mix.clone(),
        };
        workload.phases = vec![
            phase("recovery", begins, recovery, 1),
            phase("last-reads", begins + recovery, half, scenario.cluster.clients),
            phase("end", begins + recovery + half, half, 1),
        ];
    }
}

/// The rate at which so many operations come in a span.
fn rate(count: u32, span: Span) -> Option<squall::engine::units::Rate> {
    let millis = u128::from(count) * 1_000_000_000_000 / u128::from(span.as_nanos().max(1));
    format!("{}.{:03}/s", millis / 1000, millis % 1000).parse().ok()
}
