//! The `programs` protocol, whose nodes are arbitrary servers and client programs.

mod connections;
mod hop;
mod line_requests;
pub(crate) mod lines;
mod message;
mod milestones;
mod node;
mod responses;

pub use crate::client::{Answer, Operation, Service};
pub use message::{Bytes, Message, Said};
pub use node::Program;

use crate::base::{InvalidSetting, Rules};
use crate::config::released::Config;
use crate::config::{self, Client, DEFAULT_TCP_TIMEOUT, ROLES};
use crate::host::{CommandPurpose, NEEDS_SUBJECT, OperationOf, ProgramProtocol, Run};
use crate::process::{Process, StdoutUse, Timer};
use crate::subject::ProgramSubject;
use crate::validate;
use crate::workloads::{self, DeclaredWorkload, Generator};
use crate::{assertions, role_names};
use responses::ClientErrors;
use squall::engine::host::Script;
use squall::engine::plan::Plan;
use squall::engine::processes::{Processes, TryContext};
use squall::engine::scenario::schema::{TableDoc, config_key_docs};
use squall::engine::scenario::tables::TimeLimit;
use squall::engine::scenario::{Document, Scenario};
use squall::engine::subject::{ProtocolSubject, Subject};
use squall::engine::units::NonZeroSpan;
use squall::prelude::*;
use squall_tracer::ipc::Packet;
use std::cell::Cell;
use std::rc::Rc;

const PAGE: &str = "Each node runs a program of this machine in its own namespaces, with its own \
address, disk, clocks and processes; `[config.programs.KIND]` names the program. Only one thread \
runs at a time, until it blocks, so that a run is the same each time on this machine. Nodes talk \
over TCP and UDP on IPv4; a connection fails when nothing is acknowledged for `config.tcp_timeout`.

A crash is either a kill, as with `kill -9`, or a power loss; `unsynced` says which, and by \
default the seed decides. After a kill, no write is lost and peers see their connections close. A \
power loss is silent, and can lose, tear or reorder writes that were neither synced nor written \
back; `config.filesystem` says what a sync covers. A `restart` sends SIGTERM, and kills the \
program after its `stop_timeout`.

Left out: computing takes no time, so runs say nothing about speed. There is no IPv6, no \
multicast and no io_uring. A run warns when a program makes a syscall that squall refuses, or uses \
something that can make two runs differ. Real programs need Linux 5.12 or later on x86-64 or \
6.12 on Arm, user namespaces and ptrace.";

/// The protocol whose nodes are real programs. Run it through [`subject`].
#[derive(Debug)]
pub struct Programs;

/// Returns the type-erased `programs` protocol. The generic simulator code is instantiated in this
/// crate, so callers do not have to compile it.
#[must_use]
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &ProgramSubject::<Programs>(ProtocolSubject::new()) }
}

/// The state that the nodes and property checks of a run share.
#[derive(Default)]
pub(crate) struct Shared {
    /// Whether messages between a client and its client program bypass the network. False for plans
    /// from earlier releases, which lack `cluster.client_kind`.
    has_direct_hop: bool,
    errors: ClientErrors,
    /// How many connections built-in clients have opened.
    connections: Cell<u64>,
    /// The operation generator, if the plan sets `config.workload`.
    pub(crate) generator: Option<Generator>,
    /// The workload of declared operations, if the plan has `config.operations`.
    pub(crate) declared: Option<Rc<DeclaredWorkload>>,
}

impl Shared {
    fn next_connection_number(&self) -> u64 {
        self.connections.replace(self.connections.get() + 1)
    }
}

impl Protocol for Programs {
    const NAME: &'static str = "programs";
    const ABOUT: &'static str = "real programs, unmodified, in virtual time on this machine";
    const PAGE: &'static str = PAGE;
    const KINDS_FREE: bool = true;
    const ROLES: &'static [&'static str] = ROLES;
    const LINKS: Links = Links::Stream;
    const PROCESSES: Option<Processes<Self>> = Some(
        Processes::<Self>::new(Program::is_starting, || Timer::Wake)
            .with_classes(Message::class, Timer::topic)
            .with_probes(Operation::class, Operation::probe),
    );

    type Config = Config;
    type Node = Program;
    type Model = Service;

    fn node(_: &Config, _: Boot) -> Program {
        panic!("{NEEDS_SUBJECT}")
    }

    fn ask(request: Request<Service>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        Self::ask_with(&Config::default(), request, cluster)
    }

    fn ask_with(
        config: &Config,
        request: Request<Service>,
        cluster: &Cluster<'_>,
    ) -> (NodeId, Message) {
        (target_node(config, None, request.process.client, cluster), Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Service>> {
        match message {
            Message::Answer(reply) => Some(reply),
            Message::Said(_) | Message::Packet(_) | Message::Ask(_) => None,
        }
    }

    fn configured_roles(config: &Config) -> Vec<&'static str> {
        role_names::configured(&config.decode())
    }

    fn check_config(config: &Config) -> Result<(), ConfigError> {
        config.decode().check()
    }

    fn properties(_: &Config) -> Properties<Programs> {
        declared_properties()
    }
}

/// A variant of the `programs` protocol. [`Programs`] checks operations against the default
/// [`Service`] model. The other variant runs scenarios that set `config.workload` or
/// `config.operations`.
pub(crate) trait ServerProtocol: Protocol<Node = Program, Config = Config> {
    /// The [`Subject`] to delegate to when a scenario sets `config.workload`. See
    /// [`ProgramProtocol::WORKLOAD_SUBJECT`].
    const FORWARDS_TO: Option<&'static dyn Subject> = None;

    fn complete_draft(_: &Shared, draft: OperationOf<Self>) -> OperationOf<Self> {
        draft
    }

    fn read_backs(_: &Shared, _: &HistoryOf<Self>) -> Vec<OperationOf<Self>> {
        Vec::new()
    }

    fn complete_final(
        _: &Shared,
        operation: OperationOf<Self>,
        _client: u32,
        _index: usize,
    ) -> OperationOf<Self> {
        operation
    }

    fn next_declared_try(
        _: &Shared,
        _: &HistoryOf<Self>,
        _: TryContext,
    ) -> Option<(Time, OperationOf<Self>)> {
        None
    }

    fn declared_script(_: &Shared, _: Rc<Run>) -> Option<Script<OperationOf<Self>>> {
        None
    }

    fn with_history_checks(properties: Properties<Self>, _: Rc<Shared>) -> Properties<Self> {
        properties
    }
}

impl ServerProtocol for Programs {
    const FORWARDS_TO: Option<&'static dyn Subject> = Some(workloads::SUBJECT);
}

/// Returns the protocol's properties without connecting them to a run. Only their names and
/// descriptions are meaningful.
pub(crate) fn declared_properties<P: ServerProtocol>() -> Properties<P> {
    P::monitors(assertions::properties(Rc::default(), Rc::default()), Rc::default())
}

/// Returns the node that receives the next request of `client`. Clients are numbered from 1.
pub(crate) fn target_node(
    config: &Config,
    kind: Option<&str>,
    client: u32,
    cluster: &Cluster<'_>,
) -> NodeId {
    let kind = kind.or(config.target_kind());
    let members = kind.map_or(&[][..], |kind| cluster.members(kind));
    if members.is_empty() {
        cluster.last_responder().unwrap_or_else(|| cluster.any())
    } else if config.client == Client::Lines {
        members[(client as usize - 1) % members.len()]
    } else {
        cluster
            .last_responder()
            .filter(|node| members.contains(node))
            .unwrap_or_else(|| cluster.any_of(kind.unwrap_or_default()))
    }
}

impl<P: ServerProtocol> ProgramProtocol for P {
    type Shared = Shared;

    const WORKLOAD_SUBJECT: Option<&'static dyn Subject> = P::FORWARDS_TO;
    const STDOUT: StdoutUse = StdoutUse::Log;

    fn programs(config: &Config) -> config::Config {
        config.decode()
    }

    fn command_pointer(kind: &str) -> String {
        format!("/programs/{kind}/command")
    }

    fn nested_tables() -> Vec<(&'static str, TableDoc)> {
        vec![
            ("compare", config_key_docs::<config::Compare>()),
            ("needs.NAME", config_key_docs::<crate::Need>()),
            ("operations.NAME", config_key_docs::<config::Declaration>()),
            ("programs.KIND", config_key_docs::<config::Program>()),
            ("programs.KIND.limits", config_key_docs::<config::Limits>()),
            ("programs.KIND.ready", config_key_docs::<config::Ready>()),
            ("programs.KIND.roles.ROLE", config_key_docs::<config::Role>()),
            ("session", config_key_docs::<config::Session>()),
            ("setup", config_key_docs::<config::Setup>()),
            ("drivers", config_key_docs::<config::Driver>()),
            ("final_checks", config_key_docs::<config::FinalCheck>()),
        ]
    }

    fn validate(scenario: &Scenario, config: &Config) -> Result<(), InvalidSetting> {
        let config = config.decode();
        workloads::declared::validate(scenario, &config)?;
        workloads::validate(scenario, &config)?;
        validate::validate(scenario, &config)
    }

    fn apply_defaults(document: &Document, scenario: &mut Scenario, config: &mut Config) {
        workloads::declared::apply_defaults(document, scenario, &config.decode());
        if let Some(workload) = config.workload {
            workloads::apply_defaults(scenario, workload);
        }
        enable_end_checks(scenario);
        hop::apply_defaults(scenario, &config.decode());
        // If no node has a program, default to 1 µs per step: ordinary tests expect time to pass.
        if !config.decode().programs.values().any(|program| program.may_have_command()) {
            for program in config.programs.values_mut() {
                program.limits.step_time.get_or_insert(Span::micros(1));
            }
        }
        let timeout = if document.has_key(&["network", "stream", "session_timeout"]) {
            scenario.network.stream.session_timeout
        } else {
            DEFAULT_TCP_TIMEOUT
        };
        config.tcp_timeout = config.tcp_timeout.or(NonZeroSpan::new(timeout));
    }

    fn shared_state(plan: &Plan, config: &Config, rules: Rules) -> Shared {
        let has_direct_hop = config.client == Client::Lines && plan.cluster.client_kind.is_some();
        let generator =
            config.workload.map(|workload| Generator::new(workload, plan.workload.keys));
        let declared = DeclaredWorkload::new(plan, config.decode(), rules).map(Rc::new);
        Shared { has_direct_hop, generator, declared, ..Shared::default() }
    }

    fn create_node(config: &Config, boot: &Boot, run: Rc<Run>, shared: Rc<Shared>) -> Program {
        run.cluster().declared.clone_from(&shared.declared);
        Program::new(&config.decode(), boot, run, shared)
    }

    fn process(node: &mut Program) -> &mut Process {
        &mut node.process
    }

    fn monitors(properties: Properties<Self>, shared: Rc<Shared>) -> Properties<Self> {
        let about = "every program starts, becomes ready and keeps running";
        let properties = properties.always("runs", about, |world, moment| {
            moment
                .node_at_rest(world)
                .map_or(Ok(()), |(_, node)| node.process.check_runs_property())
        });
        let properties = [
            (CommandPurpose::Driver, "every driver exits with status 0, unless a fault kills it"),
            (CommandPurpose::FinalCheck, "every final check exits with status 0"),
        ]
        .into_iter()
        .fold(properties, |properties, (purpose, about)| {
            properties.always(purpose.property(), about, move |world, moment| {
                let node = moment.node_at_rest(world);
                node.map_or(Ok(()), |(_, node)| node.process.check_commands(purpose))
            })
        });
        let properties = P::with_history_checks(properties, shared.clone());
        let about = "servers do not refuse everything, and serve reads and writes after the faults";
        milestones::with_milestones(properties).always_at_end("serves", about, move |_, history| {
            match shared.errors.first_refusal() {
                _ if shared.declared.as_ref().is_some_and(|it| it.is_experiment()) => Ok(()),
                Some(refusal) if history.completed_count() == 0 => {
                    let message = format!("no operation succeeded: {refusal}");
                    Err(PropertyFailure::new("refused", message))
                }
                _ => Ok(()),
            }
        })
    }

    fn network_model(shared: &Shared) -> Option<Box<dyn NetworkModel<Message>>> {
        if shared.has_direct_hop { Some(Box::new(hop::DirectHop)) } else { None }
    }

    fn bypasses_sessions(shared: &Shared, message: &Message) -> bool {
        shared.has_direct_hop || Program::is_datagram(message)
    }

    fn complete_operation(shared: &Shared, operation: OperationOf<P>) -> OperationOf<P> {
        P::complete_draft(shared, operation)
    }

    fn extra_final_reads(shared: &Shared, history: &HistoryOf<P>) -> Vec<OperationOf<P>> {
        P::read_backs(shared, history)
    }

    fn adapt_final_operation(
        shared: &Shared,
        operation: OperationOf<P>,
        client: u32,
        index: usize,
    ) -> OperationOf<P> {
        P::complete_final(shared, operation, client, index)
    }

    fn declared_workload(shared: &Shared) -> Option<&DeclaredWorkload> {
        shared.declared.as_deref()
    }

    fn next_try(
        shared: &Shared,
        history: &HistoryOf<P>,
        context: TryContext,
    ) -> Option<(Time, OperationOf<P>)> {
        P::next_declared_try(shared, history, context)
    }

    fn script(shared: &Shared, run: Rc<Run>) -> Option<Script<OperationOf<P>>> {
        P::declared_script(shared, run)
    }

    fn take_last_error(shared: &Shared) -> Option<String> {
        shared.errors.take_last()
    }

    fn wrap_packets(packets: Vec<Packet>) -> Option<Message> {
        Some(Message::from_packets(packets, crate::preview::Labels::default()))
    }

    fn packets(message: &Message) -> &[Packet] {
        message.packets()
    }
}

/// Turns on two end-of-run checks by default. `checks.final_reads` is turned on if the scenario
/// checks consistency. `checks.recovers_within` is turned on if it checks the property `serves`.
fn enable_end_checks(scenario: &mut Scenario) {
    if scenario.cluster.clients == 0 {
        return;
    }
    let checks = &mut scenario.checks;
    if checks.consistency != Some(Consistency::None) {
        checks.final_reads.get_or_insert(TimeLimit::On);
    }
    if checks.always.as_ref().is_none_or(|names| names.iter().any(|name| name == "serves")) {
        checks.recovers_within.get_or_insert(TimeLimit::On);
    }
}
