//! Runs unmodified Maelstrom programs, which exchange JSON over standard input and output, with
//! Maelstrom's workloads, services and checkers.

mod judge;
mod node;
mod operation;
mod rpc;
mod service;
mod shared;
mod wire;

pub use config::{Config, Topology, Workload};
pub use node::{Message, Node};
pub use operation::{Answer, Clients, Operation};

use crate::base::{InvalidSetting, Rules, invalid};
use crate::config::{ROLES, Role};
use crate::host::{NEEDS_SUBJECT, ProgramProtocol, Run};
use crate::process::{self, StdoutUse, Timer};
use crate::subject::ProgramSubject;
use crate::validate::{reject_name_faults, validate_faults};
use crate::{assertions, role_names};
use shared::{RunInfo, Shared};
use squall::engine::class::EventClass;
use squall::engine::plan::Plan;
use squall::engine::processes::Processes;
use squall::engine::scenario::Document;
use squall::engine::scenario::schema::{TableDoc, config_key_docs};
use squall::engine::scenario::tables::{Arrivals, Phase, Scenario};
use squall::engine::subject::{ProtocolSubject, Subject};
use squall::engine::units::Rate;
use squall::prelude::*;
use squall_config::maelstrom as config;
use std::collections::BTreeMap;
use std::rc::Rc;

const PAGE: &str = "Each node runs a program that reads messages from standard input and prints \
messages to standard output, one JSON object per line, as in Maelstrom. Messages between nodes \
travel over the simulated network; a client is right next to its node. The services `lin-kv`, \
`seq-kv`, `lww-kv` and `lin-tso` answer like Maelstrom's, and no fault cuts them off.

Left out: computing takes no time, and programs cannot reach each other through sockets.";

/// The protocol whose nodes are Maelstrom programs. Run it through [`subject`].
#[derive(Debug)]
pub struct Maelstrom;

/// Returns the type-erased `maelstrom` protocol. The generic simulator code is instantiated in this
/// crate, so callers do not have to compile it.
#[must_use]
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &ProgramSubject::<Maelstrom>(ProtocolSubject::new()) }
}

/// A network model that delivers messages between a client and its node without delay, unless a
/// fault cuts the client's link.
struct ColocatedClients;

impl NetworkModel<Message> for ColocatedClients {
    fn fate(
        &mut self,
        envelope: Envelope<'_, Message>,
        _: [u32; 4],
        decision: DeliveryDecision<Message>,
    ) -> DeliveryDecision<Message> {
        let involves_client = envelope.from.is_client() || envelope.to.is_client();
        if !involves_client || decision.arrival == Err(Loss::Cut) {
            return decision;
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
    const PROCESSES: Option<Processes<Self>> = Some(
        Processes::<Self>::new(|node: &Node| node.process.is_starting(), || Timer::Wake)
            .with_classes(|_| EventClass::default(), Timer::topic),
    );
    const MEASURES: &'static [Measure] = &[
        Measure {
            name: "stable-latencies",
            about: "how long after an element was acknowledged some read still missed it",
            unit: Unit::Span,
        },
        count_measure("stable-count", "elements that every read found from some point on"),
        count_measure(
            "stale-count",
            "such elements that a read missed after they were acknowledged",
        ),
        count_measure("lost-count", "elements that no read found from some point on"),
        count_measure("never-read-count", "elements that nobody could have read"),
        count_measure("server-messages", "messages between nodes, and between nodes and services"),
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

    fn node(_: &Config, _: Boot) -> Node {
        panic!("{NEEDS_SUBJECT}")
    }

    fn ask(request: Request<Clients>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        let nodes = cluster.members(config::KIND);
        (nodes[node_index(request.process, nodes.len())], Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Clients>> {
        match message {
            Message::Answer(reply) => Some(reply),
            Message::Line(_) | Message::Ask(_) => None,
        }
    }

    fn configured_roles(config: &Config) -> Vec<&'static str> {
        role_names::configured(&<Self as ProgramProtocol>::programs(config))
    }

    fn check_config(config: &Config) -> Result<(), ConfigError> {
        config.check()
    }

    fn properties(_: &Config) -> Properties<Maelstrom> {
        properties(assertions::properties(Rc::default(), Rc::default()), Rc::default())
    }
}

impl ProgramProtocol for Maelstrom {
    type Shared = Shared;

    const STDOUT: StdoutUse = StdoutUse::Messages;

    fn programs(config: &Config) -> crate::config::Config {
        config.to_programs()
    }

    fn command_pointer(_: &str) -> String {
        "/command".to_string()
    }

    fn nested_tables() -> Vec<(&'static str, TableDoc)> {
        vec![("roles.ROLE", config_key_docs::<Role>())]
    }

    fn validate(scenario: &Scenario, config: &Config) -> Result<(), InvalidSetting> {
        let Config { workload, recovery, .. } = config;
        if workload.is_eventually_consistent() && scenario.scenario.calm <= *recovery {
            let message = format!(
                "`{workload}` is judged by what is read {recovery} after the last fault: let \
                 `scenario.calm` be longer, or `config.recovery` shorter"
            );
            return invalid(&["scenario", "calm"], message);
        }
        if let Nodes::Kinds(_) = scenario.cluster.nodes {
            let message = "all nodes run the same program: `cluster.nodes` is a number";
            return invalid(&["cluster", "nodes"], message);
        }
        reject_name_faults(scenario)?;
        if scenario.faults.iter().any(|fault| fault.spec().at_site.is_some()) {
            return invalid(&["faults"], "`at_site` needs the protocol `programs`");
        }
        validate_faults(scenario)
    }

    fn apply_defaults(_: &Document, scenario: &mut Scenario, config: &mut Config) {
        if scenario.workload.mix.is_empty() {
            let mix = config.workload.mix().iter();
            scenario.workload.mix = mix.map(|(name, weight)| (name.to_string(), *weight)).collect();
        }
        if scenario.workload.phases.is_empty()
            && scenario.scenario.calm > config.recovery
            && scenario.cluster.clients > 0
        {
            scenario.workload.phases = final_phases(scenario, config);
        }
    }

    fn shared_state(plan: &Plan, config: &Config, _: Rules) -> Shared {
        Shared::new(plan, config)
    }

    fn create_node(config: &Config, boot: &Boot, run: Rc<Run>, shared: Rc<Shared>) -> Node {
        Node::new(config, boot, run, shared)
    }

    fn process(node: &mut Node) -> &mut process::Process {
        &mut node.process
    }

    fn monitors(common: Properties<Maelstrom>, shared: Rc<Shared>) -> Properties<Maelstrom> {
        properties(common, shared.facts.clone())
    }

    fn network_model(_: &Shared) -> Option<Box<dyn NetworkModel<Message>>> {
        Some(Box::new(ColocatedClients))
    }

    fn complete_operation(shared: &Shared, operation: Operation) -> Operation {
        operation::expand(operation, &mut shared.pool.borrow_mut())
    }
}

fn properties(common: Properties<Maelstrom>, facts: Rc<RunInfo>) -> Properties<Maelstrom> {
    let runs = "every program starts, answers `init` and keeps running";
    let messages = "every line on standard output is a message, and every answer has its shape";
    let workload = "clients get answers that the workload allows";
    let measured = facts.clone();
    common
        .always("runs", runs, |world, moment| {
            moment
                .node_at_rest(world)
                .map_or(Ok(()), |(_, node)| node.process.check_runs_property())
        })
        .always("messages", messages, |world, moment| {
            match moment.node_at_rest(world).and_then(|(_, node)| node.protocol_error.as_ref()) {
                Some(error) => Err(PropertyFailure::new(error.reason, &error.message)),
                None => Ok(()),
            }
        })
        .check_history("workload", workload, move |run, gauge| judge::check(run, &facts, gauge))
        .measure(move |_, _, gauge| {
            let sent = measured.server_messages.take();
            if sent > 0 {
                gauge.count("server-messages", sent);
            }
        })
}

/// Returns the index of the node that a client sends its requests to.
fn node_index(process: Process, node_count: usize) -> usize {
    (process.client as usize - 1) % node_count
}

const fn count_measure(name: &'static str, about: &'static str) -> Measure {
    Measure { name, about, unit: Unit::Number }
}

/// Divides the fault-free end of the run into three workload phases: a recovery period, one final
/// read by each client, and an idle end.
fn final_phases(scenario: &Scenario, config: &Config) -> Vec<Phase> {
    let (calm, recovery) = (scenario.scenario.calm, config.recovery);
    let start = scenario.scenario.duration.saturating_sub(calm);
    let half = calm.saturating_sub(recovery) / 2;
    let phase = |name: &str, at: Span, lasts: Span, operations: u32| Phase {
        name: name.to_string(),
        at,
        lasts,
        arrivals: rate(operations, lasts).map(Arrivals::Even),
        mix: BTreeMap::from([(config.workload.final_operation().to_string(), 1)]),
    };
    vec![
        phase("recovery", start, recovery, 1),
        phase("last-reads", start + recovery, half, scenario.cluster.clients),
        phase("end", start + recovery + half, half, 1),
    ]
}

/// Returns the rate of `count` operations in `span`.
fn rate(count: u32, span: Span) -> Option<Rate> {
    let millis = u128::from(count) * 1_000_000_000_000 / u128::from(span.as_nanos().max(1));
    format!("{}.{:03}/s", millis / 1000, millis % 1000).parse().ok()
}
