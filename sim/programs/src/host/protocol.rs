//! The [`ProgramProtocol`] trait, which extends [`Protocol`] for nodes that are real programs.

use super::Run;
use crate::base::{InvalidSetting, Rules};
use crate::config::Config;
use crate::process::{Process, StdoutUse, Timer};
use crate::workloads::DeclaredWorkload;
use squall::engine::host::{MessageOf, Script};
use squall::engine::plan::Plan;
use squall::engine::processes::TryContext;
use squall::engine::scenario::schema::TableDoc;
use squall::engine::scenario::{Document, Scenario};
use squall::engine::subject::Subject;
use squall::prelude::*;
use squall_tracer::ipc::Packet;
use std::rc::Rc;

pub(crate) type OperationOf<P> = <<P as Protocol>::Model as Model>::Operation;

/// A protocol whose nodes are real programs.
pub(crate) trait ProgramProtocol: Protocol<Node: Node<Timer = Timer>> {
    /// The protocol-specific state that the nodes and property checks of a run share.
    type Shared: 'static;

    const STDOUT: StdoutUse;

    /// The [`Subject`] to delegate to when a scenario or plan sets `config.workload` or
    /// `config.operations`.
    const WORKLOAD_SUBJECT: Option<&'static dyn Subject> = None;

    /// Converts this protocol's configuration to that of the `programs` protocol.
    fn programs(config: &Self::Config) -> Config;

    /// Returns a JSON pointer into the configuration. It locates the command that nodes of `kind`
    /// run.
    fn command_pointer(kind: &str) -> String;

    /// Returns the documentation of the tables within `[config]`.
    fn nested_tables() -> Vec<(&'static str, TableDoc)>;

    fn validate(scenario: &Scenario, config: &Self::Config) -> Result<(), InvalidSetting>;

    /// Fills in defaults for the settings that the scenario file omits.
    fn apply_defaults(document: &Document, scenario: &mut Scenario, config: &mut Self::Config);

    fn shared_state(plan: &Plan, config: &Self::Config, rules: Rules) -> Self::Shared;

    /// Creates a node. `ProgramHost` calls this instead of [`Protocol::node`].
    fn create_node(
        config: &Self::Config,
        boot: &Boot,
        run: Rc<Run>,
        shared: Rc<Self::Shared>,
    ) -> Self::Node;

    fn process(node: &mut Self::Node) -> &mut Process;

    /// Adds this protocol's own properties to `properties`, which holds `assertions` and `logs`.
    /// `ProgramHost` calls this instead of [`Protocol::properties`].
    fn monitors(properties: Properties<Self>, shared: Rc<Self::Shared>) -> Properties<Self>;

    /// Returns the protocol's network model. `ProgramHost` calls this instead of
    /// [`Protocol::network`].
    fn network_model(shared: &Self::Shared) -> Option<Box<dyn NetworkModel<MessageOf<Self>>>>;

    /// Returns true if `message` bypasses the engine's simulated reliable connections (sessions).
    /// `ProgramHost` calls this instead of [`Node::is_datagram`].
    fn bypasses_sessions(_: &Self::Shared, message: &MessageOf<Self>) -> bool {
        Self::Node::is_datagram(message)
    }

    /// Turns a generated placeholder operation into the operation that the client sends.
    /// `ProgramHost` calls this instead of [`Protocol::adapt_operation`].
    fn complete_operation(_: &Self::Shared, operation: OperationOf<Self>) -> OperationOf<Self> {
        operation
    }

    /// Returns the final reads that the configuration adds. Implements `Host::extra_final_reads`.
    fn extra_final_reads(_: &Self::Shared, _: &HistoryOf<Self>) -> Vec<OperationOf<Self>> {
        Vec::new()
    }

    /// Adjusts a final read or a recovery probe. Implements `Host::adapt_final_operation`.
    fn adapt_final_operation(
        _: &Self::Shared,
        operation: OperationOf<Self>,
        _client: u32,
        _index: usize,
    ) -> OperationOf<Self> {
        operation
    }

    /// Returns the operations of `config.operations`, if there are any.
    fn declared_workload(_: &Self::Shared) -> Option<&DeclaredWorkload> {
        None
    }

    /// Implements `Host::next_try`.
    fn next_try(
        _: &Self::Shared,
        _: &HistoryOf<Self>,
        _: TryContext,
    ) -> Option<(Time, OperationOf<Self>)> {
        None
    }

    /// Returns the script that performs the task of `run`.
    fn script(_: &Self::Shared, _run: Rc<Run>) -> Option<Script<OperationOf<Self>>> {
        None
    }

    /// Returns and clears the last error that a client received.
    fn take_last_error(_: &Self::Shared) -> Option<String> {
        None
    }

    /// Returns the message that carries packets, or `None` if nodes cannot exchange packets.
    fn wrap_packets(_: Vec<Packet>) -> Option<MessageOf<Self>> {
        None
    }

    /// Returns the packets in a message from [`Self::wrap_packets`], and an empty slice for any
    /// other message.
    fn packets(_: &MessageOf<Self>) -> &[Packet] {
        &[]
    }
}
