//! The [`Protocol`] trait, which ties together a protocol's node type, messages, operations,
//! properties and configuration, and converts between client operations and messages.
//!
//! The trait's functions are pure. Random choices in [`Protocol::ask`] are keyed by request, so one
//! request never affects the choices of another.

mod cluster;
mod no_clients;
mod observed;
mod request;

pub use cluster::Cluster;
pub use no_clients::{NoClients, NoOperation};
pub use observed::last_observed;
#[doc(hidden)]
pub use request::ReplyStatus;
pub use request::{Reply, ReplyOf, Request, RequestOf};

use crate::api::host::MessageOf;
use crate::api::monitor::{HistoryOf, Properties};
use crate::api::node::{Node, Peers};
use crate::api::node_env::Membership;
use crate::api::processes::Processes;
use crate::base::ids::NodeId;
use crate::base::units::Span;
use crate::config::derived::DerivedMeasure;
use crate::config::scenario::bound::Unit;
use crate::config::scenario::roster::Roster;
use crate::config::scenario::tables::{Consistency, Isolation};
use crate::env::network::NetworkModel;
use no_clients::has_clients;
use schemars::JsonSchema;
use serde::Serialize;
use serde::de::DeserializeOwned;
use squall_check::{Generate, Kind, Model};
use std::fmt::{Debug, Display};
use std::rc::Rc;

/// A distributed protocol under test.
///
/// # Required items
///
/// * Identify the protocol: [`NAME`](Self::NAME).
/// * Configure and create nodes: [`Config`](Self::Config), [`Node`](Self::Node),
///   [`node`](Self::node).
/// * Serve clients: [`Model`](Self::Model), [`ask`](Self::ask), [`answer`](Self::answer).
///
/// A protocol without clients uses [`NoClients`] as its model.
///
/// # Optional items
///
/// * Check properties and the client history: [`properties`](Self::properties),
///   [`CONSISTENCY`](Self::CONSISTENCY), [`ISOLATION`](Self::ISOLATION),
///   [`SEND_AFTER_SYNC`](Self::SEND_AFTER_SYNC).
/// * Give faults something to target: [`ROLES`](Self::ROLES), [`MARKS`](Self::MARKS),
///   [`CHANCES`](Self::CHANCES).
/// * Have several kinds of node: [`KINDS`](Self::KINDS), [`KINDS_OPTIONAL`](Self::KINDS_OPTIONAL),
///   [`KINDS_FREE`](Self::KINDS_FREE).
/// * Choose the transport: [`LINKS`](Self::LINKS),
///   [`CLOSES_CONNECTIONS`](Self::CLOSES_CONNECTIONS), [`network`](Self::network).
/// * Shut down gracefully: [`STOP_TIMEOUT`](Self::STOP_TIMEOUT).
/// * Add and remove nodes: [`MEMBERSHIP`](Self::MEMBERSHIP), [`reconfigure`](Self::reconfigure),
///   [`reconfigured`](Self::reconfigured).
/// * Customise clients: [`ask_with`](Self::ask_with), [`adapt_operation`](Self::adapt_operation).
/// * Report metrics: [`MEASURES`](Self::MEASURES), [`SAMPLED`](Self::SAMPLED),
///   [`DERIVED`](Self::DERIVED).
/// * Validate the configuration: [`check_config`](Self::check_config),
///   [`check_cluster`](Self::check_cluster), [`ENFORCE_RANGES`](Self::ENFORCE_RANGES).
/// * Debug failures: [`SHRINKABLE`](Self::SHRINKABLE), [`LOG_FILTER`](Self::LOG_FILTER).
/// * Describe the protocol: [`ABOUT`](Self::ABOUT), [`PAGE`](Self::PAGE).
pub trait Protocol: Sized + 'static {
    /// The name by which scenarios refer to the protocol.
    const NAME: &'static str;
    /// A one-sentence summary, printed by `list` and `describe`.
    const ABOUT: &'static str = "";
    /// A longer description of what is and is not modelled, printed by `describe`. Paragraphs are
    /// separated by blank lines.
    const PAGE: &'static str = "";
    /// The node kinds, in order. Empty if all nodes are of the same kind.
    const KINDS: &'static [&'static str] = &[];
    /// The node kinds that a cluster may omit. A scenario must give a count for every other kind.
    const KINDS_OPTIONAL: &'static [&'static str] = &[];
    /// Whether a scenario may define additional node kinds with arbitrary names.
    const KINDS_FREE: bool = false;
    /// The roles that views report and faults can target.
    const ROLES: &'static [&'static str] = &[];
    /// The names of the marks that nodes can record.
    const MARKS: &'static [&'static str] = &[];
    /// The fault points that nodes query with `cx.chance`.
    const CHANCES: &'static [&'static str] = &[];
    /// The metrics that nodes and monitors report.
    const MEASURES: &'static [Measure] = &[];
    /// The metrics of [`Unit::Number`] that are samples rather than counters. This matters if a run
    /// records nothing for a metric: a counter is treated as 0, but the bounds of a sampled metric
    /// are reported as unchecked.
    const SAMPLED: &'static [&'static str] = &[];
    /// The metrics computed from the counters of nodes and monitors. A derived metric replaces a
    /// built-in metric of the same name. For example, a protocol can supply its own definition of
    /// retries.
    const DERIVED: &'static [DerivedMeasure] = &[];
    /// Whether the operator can add and remove nodes during a run.
    const MEMBERSHIP: bool = false;
    /// The default consistency model for checking the client history. A scenario can override it.
    const CONSISTENCY: Consistency = Consistency::Linearizable;
    /// The default isolation level for checking transactions, if the model has
    /// [`Model::TRANSACTIONS`]. A scenario can override it.
    const ISOLATION: Isolation = Isolation::None;
    /// The [kinds](Node::kind) of message that must wait for the disk, such as `Promise`. A handler
    /// that sends one while its own writes are not yet synced violates `send-after-sync`.
    const SEND_AFTER_SYNC: &'static [&'static str] = &[];

    /// The transport that carries the protocol's messages.
    const LINKS: Links = Links::Datagram;
    /// Whether a node's machine closes its sessions when the process stops without a power loss,
    /// and refuses new ones until the process is back. Peers then get [`Node::on_session`] after
    /// one link latency instead of a timeout. Needs [`Links::Stream`].
    const CLOSES_CONNECTIONS: bool = false;
    /// How long the fault `restart` waits for a node to [exit](crate::node::Context::exit) after
    /// [`Node::on_shutdown`], before it kills the node. With `None`, it stops the node at once and
    /// does not call that handler.
    const STOP_TIMEOUT: Option<Span> = None;

    /// End-of-run hooks for protocols whose nodes are real programs.
    #[doc(hidden)]
    const PROCESSES: Option<Processes<Self>> = None;

    /// The `[config]` keys that the shrinker may change. It resets a key to its default, or
    /// decreases it if it is a number. List a key only if all properties should hold for all of
    /// those values. An example is the number of entries between snapshots.
    const SHRINKABLE: &'static [&'static str] = &[];
    /// The [filter](crate::logs::LogFilter) for log records that applies unless `--log`,
    /// `SQUALL_LOG` or `RUST_LOG` gives one.
    const LOG_FILTER: &'static str = "info";
    /// Whether to reject scenarios and repros in which an integer of the configuration is outside
    /// its `#[schemars(range(min = .., max = ..))]`.
    const ENFORCE_RANGES: bool = false;

    /// The configuration type, deserialized from a scenario's `[config]` table.
    type Config: Clone + Debug + Default + Serialize + DeserializeOwned + JsonSchema;
    /// The node type.
    type Node: Node;
    /// The model that defines the client operations and their correct results.
    type Model: Service;

    /// Creates a node, at first boot and after every crash. The node starts with fresh memory, but
    /// its disk persists and can be read in [`Node::on_start`].
    fn node(config: &Self::Config, boot: Boot) -> Self::Node;

    /// Converts a client request to a message and chooses the node to send it to. Required unless
    /// the model is [`NoClients`].
    fn ask(
        request: Request<Self::Model>,
        cluster: &Cluster<'_>,
    ) -> (NodeId, <Self::Node as Node>::Message) {
        const { assert!(!has_clients::<Self::Model>(), "a protocol with clients needs `ask`") }
        let _ = (request, cluster);
        unreachable!("a model without operations has no requests")
    }

    /// Like [`Protocol::ask`], but with access to the configuration. The simulator calls this
    /// function; the default implementation ignores `config` and delegates to `ask`.
    fn ask_with(
        config: &Self::Config,
        request: Request<Self::Model>,
        cluster: &Cluster<'_>,
    ) -> (NodeId, <Self::Node as Node>::Message) {
        let _ = config;
        Self::ask(request, cluster)
    }

    /// Extracts the reply from a message sent to a client. Returns `None` if the message is not a
    /// reply. Required unless the model is [`NoClients`].
    fn answer(message: <Self::Node as Node>::Message) -> Option<Reply<Self::Model>> {
        const { assert!(!has_clients::<Self::Model>(), "a protocol with clients needs `answer`") }
        let _ = message;
        None
    }

    /// Returns a custom network model, for example one with Byzantine behaviour. The model makes
    /// the final delivery decision for every message. The default is `None`.
    fn network(config: &Self::Config) -> Option<Box<dyn NetworkModel<MessageOf<Self>>>> {
        let _ = config;
        None
    }

    /// Validates the configuration beyond the types of its values.
    ///
    /// # Errors
    /// Returns an error with the offending key and the reason if the configuration is invalid.
    fn check_config(config: &Self::Config) -> Result<(), ConfigError> {
        let _ = config;
        Ok(())
    }

    /// Validates the configuration against the scenario's cluster, for example that the replication
    /// factor does not exceed the number of nodes. Called after [`Protocol::check_config`]
    /// succeeds.
    ///
    /// # Errors
    /// Returns an error with the offending key and the reason if the configuration is invalid for
    /// this cluster.
    fn check_cluster(config: &Self::Config, cluster: &Roster) -> Result<(), ConfigError> {
        let _ = (config, cluster);
        Ok(())
    }

    /// Adjusts an operation that the model generated for `client` (numbered from 1), based on the
    /// history so far; see [`last_observed`]. Not called for operations that are listed in the
    /// plan.
    fn adapt_operation(
        config: &Self::Config,
        operation: <Self::Model as Model>::Operation,
        client: u32,
        history: &HistoryOf<Self>,
    ) -> <Self::Model as Model>::Operation {
        let _ = (config, client, history);
        operation
    }

    /// Returns the message that the operator sends to a node to request a membership change.
    fn reconfigure(change: Change) -> Option<<Self::Node as Node>::Message> {
        let _ = change;
        None
    }

    /// Extracts the response to a membership change from a message sent to the operator. Returns
    /// `None` if the message is not such a response.
    fn reconfigured(message: &<Self::Node as Node>::Message) -> Option<Reconfigured> {
        let _ = message;
        None
    }

    /// Returns the roles that a configuration of real programs defines, in addition to
    /// [`Protocol::ROLES`].
    #[doc(hidden)]
    fn configured_roles(config: &Self::Config) -> Vec<&'static str> {
        let _ = config;
        Vec::new()
    }

    /// Returns the kinds of operation that a configuration of real programs declares. They replace
    /// the model's kinds.
    #[doc(hidden)]
    fn configured_operations(config: &Self::Config) -> Option<Vec<Kind>> {
        let _ = config;
        None
    }

    /// Returns the cluster-wide properties to check.
    fn properties(config: &Self::Config) -> Properties<Self> {
        let _ = config;
        Properties::none()
    }
}

/// The constants that a protocol and its model declare, in type-erased form.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProtocolConstants {
    pub(crate) name: &'static str,
    pub(crate) kinds: &'static [&'static str],
    pub(crate) kinds_optional: &'static [&'static str],
    pub(crate) kinds_free: bool,
    pub(crate) roles: &'static [&'static str],
    pub(crate) marks: &'static [&'static str],
    pub(crate) chances: &'static [&'static str],
    pub(crate) measures: &'static [Measure],
    pub(crate) sampled: &'static [&'static str],
    pub(crate) derived: &'static [DerivedMeasure],
    pub(crate) membership: bool,
    pub(crate) consistency: Consistency,
    pub(crate) isolation: Isolation,
    pub(crate) send_after_sync: &'static [&'static str],
    /// The model's operation kinds; `reads` names the read-only ones.
    pub(crate) operations: &'static [Kind],
    pub(crate) reads: &'static [&'static str],
    /// The values of [`Model::HOLDS_VALUES`] and [`Model::TRANSACTIONS`].
    pub(crate) holds_values: bool,
    pub(crate) transactions: bool,
    pub(crate) accumulates: bool,
    /// Whether the protocol supports `checks.final_reads`, `wait_for_ready` and `recovers_within`,
    /// respectively.
    pub(crate) final_reads: bool,
    pub(crate) readiness: bool,
    pub(crate) recovery: bool,
    /// Whether each node has a machine, whose network stack outlives its process.
    pub(crate) has_machines: bool,
}

impl ProtocolConstants {
    pub(crate) const fn for_protocol<P: Protocol>() -> ProtocolConstants {
        ProtocolConstants {
            name: P::NAME,
            kinds: P::KINDS,
            kinds_optional: P::KINDS_OPTIONAL,
            kinds_free: P::KINDS_FREE,
            roles: P::ROLES,
            marks: P::MARKS,
            chances: P::CHANCES,
            measures: P::MEASURES,
            sampled: P::SAMPLED,
            derived: P::DERIVED,
            membership: P::MEMBERSHIP,
            consistency: P::CONSISTENCY,
            isolation: P::ISOLATION,
            send_after_sync: P::SEND_AFTER_SYNC,
            operations: P::Model::KINDS,
            reads: P::Model::READS,
            holds_values: P::Model::HOLDS_VALUES,
            transactions: P::Model::TRANSACTIONS,
            accumulates: P::Model::ACCUMULATES,
            final_reads: P::Model::FINAL_READS,
            readiness: matches!(P::PROCESSES, Some(Processes { are_programs: true, .. })),
            has_machines: P::PROCESSES.is_some(),
            recovery: matches!(P::PROCESSES, Some(Processes { probes: Some(_), .. })),
        }
    }
}

/// An error that describes an invalid configuration value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigError {
    /// The offending `[config]` key. Nested keys are joined with dots.
    pub key: &'static str,
    /// The reason why the value is invalid.
    pub message: String,
}

impl ConfigError {
    /// Creates an error for `key` with the given message.
    #[must_use]
    pub fn new(key: &'static str, message: impl Into<String>) -> ConfigError {
        ConfigError { key, message: message.into() }
    }

    /// Checks that the value of `key` does not exceed a limit that depends on the cluster. `what`
    /// describes the limit, as in "the number of brokers".
    ///
    /// # Errors
    /// Returns an error if `value` is greater than `limit`.
    pub fn at_most(key: &'static str, value: u32, limit: usize, what: &str) -> Result<(), Self> {
        if value as usize <= limit {
            return Ok(());
        }
        Err(ConfigError::new(key, format!("`{key}` must be at most {what} ({limit}), not {value}")))
    }
}

/// A membership change requested by the operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, serde::Deserialize)]
pub enum Change {
    /// Adds a node that has already booted to the cluster.
    Add(NodeId),
    /// Removes a node from the cluster.
    Remove(NodeId),
}

impl Change {
    /// Returns the node that is added or removed.
    #[must_use]
    pub fn node(self) -> NodeId {
        match self {
            Change::Add(node) | Change::Remove(node) => node,
        }
    }
}

/// The response to a membership change. The operator retries requests, so a response identifies the
/// change that it belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, serde::Deserialize)]
pub enum Reconfigured {
    /// The change has been applied, possibly by an earlier request.
    Done(Change),
    /// The node cannot apply the change now. The operator waits and then tries another node.
    Refused(Change),
    /// Redirects the operator to the given node.
    Ask(NodeId),
}

/// The transport that carries a protocol's messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Links {
    /// Independent datagrams, which may be lost, duplicated or reordered.
    #[default]
    Datagram,
    /// One session per pair of participants, which delivers messages in order and exactly once
    /// until the session breaks.
    Stream,
}

/// A model whose operations can be generated from a workload mix and serialized in a plan.
pub trait Service:
    Generate<
        Operation: Serialize + DeserializeOwned + Display,
        Answer: Serialize + DeserializeOwned + Display,
    >
{
}

impl<M> Service for M where
    M: Generate<
            Operation: Serialize + DeserializeOwned + Display,
            Answer: Serialize + DeserializeOwned + Display,
        >
{
}

/// The declaration of a metric that nodes report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Measure {
    /// The metric's key in a scenario's `[measures]` table.
    pub name: &'static str,
    /// A one-sentence description of the metric.
    pub about: &'static str,
    /// The unit of the samples: [`Unit::Span`] for nanoseconds, [`Unit::Number`] for plain numbers.
    pub unit: Unit,
}

/// The information that a node receives when it boots.
#[derive(Clone, Debug)]
pub struct Boot {
    /// The id of the booting node.
    pub id: NodeId,
    /// The number of times the node has booted before.
    pub restarts: u32,
    /// Whether the node is an initial member of the cluster, along with [`Boot::peers`]. False if
    /// the node joined later, or if it has since been removed and stopped.
    pub founder: bool,
    /// Whether the node's disk has ever been replaced with an empty one. A real node cannot detect
    /// this itself, but the operator who replaced the disk would know.
    pub disk_lost: bool,
    pub(crate) membership: Rc<Membership>,
}

impl Boot {
    /// Returns the other initial members of the cluster, in order.
    #[must_use]
    pub fn peers(&self) -> Peers {
        Peers::new(self.membership.node_count(), self.id)
    }

    /// Returns all nodes of the given kind, in order.
    #[must_use]
    pub fn members(&self, kind: &str) -> &[NodeId] {
        self.membership.members(kind)
    }

    /// Returns this node's kind, or an empty string if the cluster has only one kind.
    #[must_use]
    pub fn kind(&self) -> &str {
        self.membership.kind(self.id)
    }
}
