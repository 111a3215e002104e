//! What a protocol of real programs provides in addition to [`Protocol`].

use super::Run;
use crate::config::Config;
use crate::process::{Process, StdoutUse, Timer};
use crate::validate::InvalidSetting;
use squall::engine::host::MessageOf;
use squall::engine::plan::Plan;
use squall::engine::scenario::schema::TableDoc;
use squall::engine::scenario::{Document, Scenario};
use squall::engine::subject::Subject;
use squall::prelude::*;
use squall_tracer::ipc::Packet;
use std::rc::Rc;

pub(crate) type OperationOf<P> = <<P as Protocol>::Model as Model>::Operation;

/// A protocol whose nodes are real programs.
pub(crate) trait ProgramProtocol: Protocol<Node: Node<Timer = Timer>> {
    /// The protocol's own state of a run, which its nodes and monitors share.
    type Shared: 'static;

    const STDOUT: StdoutUse;

    /// The subject that takes over the scenarios and plans that set `config.workload`.
    const WORKLOAD_SUBJECT: Option<&'static dyn Subject> = None;

    /// Returns the configuration in the form that the `programs` protocol has.
    fn programs(config: &Self::Config) -> Config;

    /// Returns the JSON pointer to the command of a kind of node within the configuration.
    fn command_pointer(kind: &str) -> String;

    /// Returns the documentation of the tables within `[config]`.
    fn nested_tables() -> Vec<(&'static str, TableDoc)>;

    fn validate(scenario: &Scenario, config: &Self::Config) -> Result<(), InvalidSetting>;

    /// Fills in the settings that the document leaves open.
    fn apply_defaults(document: &Document, scenario: &mut Scenario, config: &mut Self::Config);

    fn shared_state(plan: &Plan, config: &Self::Config) -> Self::Shared;

    /// Replaces [`Protocol::node`].
    fn create_node(
        config: &Self::Config,
        boot: &Boot,
        run: Rc<Run>,
        shared: Rc<Self::Shared>,
    ) -> Self::Node;

    fn process(node: &mut Self::Node) -> &mut Process;

    /// Replaces [`Protocol::properties`], and adds to the `properties` that all programs have.
    fn monitors(properties: Properties<Self>, shared: Rc<Self::Shared>) -> Properties<Self>;

    /// Replaces [`Protocol::network`].
    fn network_model(shared: &Self::Shared) -> Option<Box<dyn NetworkModel<MessageOf<Self>>>>;

    /// Replaces [`Node::is_datagram`].
    fn bypasses_sessions(_: &Self::Shared, message: &MessageOf<Self>) -> bool {
        Self::Node::is_datagram(message)
    }

    /// Replaces [`Protocol::adapt_operation`].
    fn complete_operation(_: &Self::Shared, operation: OperationOf<Self>) -> OperationOf<Self> {
        operation
    }

    /// Returns the last error that a client received, and forgets it.
    fn take_last_error(_: &Self::Shared) -> Option<String> {
        None
    }

    /// Returns the message that carries packets, or `None` if nodes cannot exchange packets.
    fn wrap_packets(_: Vec<Packet>) -> Option<MessageOf<Self>> {
        None
    }

    /// Returns the packets in a message, which are none unless it is from [`Self::wrap_packets`].
    fn packets(_: &MessageOf<Self>) -> &[Packet] {
        &[]
    }
}
