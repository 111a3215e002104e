//! The [`Protocol`] trait, which ties together a protocol's node type, messages, operations,
//! properties and configuration, and converts between client operations and messages.
//!
//! The trait's functions are pure. Random choices in [`Protocol::ask`] are keyed by request, so one
//! request never affects the choices of another.

mod observed;

pub use observed::last_observed;

use crate::api::decider::Decider;
use crate::api::host::MessageOf;
use crate::api::monitor::{HistoryOf, Properties};
use crate::api::node::{Node, Peers};
use crate::api::node_env::Membership;
use crate::api::processes::Processes;
use crate::base::ids::{NodeId, WallTime};
use crate::base::misuse::blame_protocol;
use crate::base::units::Span;
use crate::config::derived::DerivedMeasure;
use crate::config::scenario::bound::Unit;
use crate::config::scenario::roster::Roster;
use crate::config::scenario::tables::{Consistency, Isolation};
use crate::env::network::NetworkModel;
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use squall_check::{Generate, Kind, Model, OperationSource, Process};
use std::cell::{Cell, RefCell};
use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::rc::Rc;

/// A distributed protocol under test.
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

    /// Converts a client request to a message and chooses the node to send it to.
    fn ask(
        request: Request<Self::Model>,
        cluster: &Cluster<'_>,
    ) -> (NodeId, <Self::Node as Node>::Message);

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
    /// reply.
    fn answer(message: <Self::Node as Node>::Message) -> Option<Reply<Self::Model>>;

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
    /// The model's operation kinds; `reads` names the read-only ones.
    pub(crate) operations: &'static [Kind],
    pub(crate) reads: &'static [&'static str],
    /// The values of [`Model::HOLDS_VALUES`] and [`Model::TRANSACTIONS`].
    pub(crate) holds_values: bool,
    pub(crate) transactions: bool,
    /// Whether the protocol supports `checks.final_reads`, `wait_for_ready` and `recovers_within`,
    /// respectively.
    pub(crate) final_reads: bool,
    pub(crate) readiness: bool,
    pub(crate) recovery: bool,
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
            operations: P::Model::KINDS,
            reads: P::Model::READS,
            holds_values: P::Model::HOLDS_VALUES,
            transactions: P::Model::TRANSACTIONS,
            final_reads: P::Model::FINAL_READS,
            readiness: P::PROCESSES.is_some(),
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

/// A request for an operation of the model `M`.
pub type Request<M> = RequestOf<<M as Model>::Operation>;

/// The reply to an operation of the model `M`.
pub type Reply<M> = ReplyOf<<M as Model>::Answer>;

/// A client request for one operation. A protocol may store it in a log.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RequestOf<O> {
    /// The sequential client process that issued the request. Protocols with sessions can use it as
    /// the session id.
    pub process: Process,
    /// The operation's sequence number within its process, starting at 1. Retries reuse the number.
    pub number: u64,
    operation: O,
}

impl<O: Debug> Debug for RequestOf<O> {
    /// Formats the request compactly, as in `c2#24 Write(7)`, because it appears in many events.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}#{} {:?}", self.process, self.number, self.operation)
    }
}

impl<O> RequestOf<O> {
    /// Creates a request, for a node that acts as a client of other nodes. Its `process` should use
    /// lane 0, because the lanes (concurrency slots) of real clients are numbered from 1.
    #[must_use]
    pub fn new(process: Process, number: u64, operation: O) -> RequestOf<O> {
        RequestOf { process, number, operation }
    }

    /// Returns the requested operation.
    #[must_use]
    pub fn operation(&self) -> &O {
        &self.operation
    }

    /// Creates a reply that reports success with the given result.
    #[must_use]
    pub fn reply<A>(&self, answer: A) -> ReplyOf<A> {
        self.reply_with(ReplyStatus::Ok(answer))
    }

    /// Creates a reply that reports that the operation did not take effect and never will.
    #[must_use]
    pub fn failed<A>(&self) -> ReplyOf<A> {
        self.reply_with(ReplyStatus::Failed)
    }

    /// Creates a reply that reports that the operation may or may not have taken effect.
    #[must_use]
    pub fn unknown<A>(&self) -> ReplyOf<A> {
        self.reply_with(ReplyStatus::Unknown)
    }

    /// Creates a reply that redirects the client to the node `to`, or to any node if `to` is
    /// `None`.
    #[must_use]
    pub fn redirect<A>(&self, to: Option<NodeId>) -> ReplyOf<A> {
        self.reply_with(ReplyStatus::Redirect(to))
    }

    fn reply_with<A>(&self, status: ReplyStatus<A>) -> ReplyOf<A> {
        ReplyOf { process: self.process, number: self.number, status }
    }
}

/// The reply to a client request.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct ReplyOf<A> {
    /// The client process that issued the request.
    pub process: Process,
    /// The operation's sequence number within its process.
    pub number: u64,
    pub(crate) status: ReplyStatus<A>,
}

impl<A> ReplyOf<A> {
    /// Returns the result if the operation succeeded.
    #[must_use]
    pub fn answer(&self) -> Option<&A> {
        match &self.status {
            ReplyStatus::Ok(answer) => Some(answer),
            ReplyStatus::Failed | ReplyStatus::Unknown | ReplyStatus::Redirect(_) => None,
        }
    }
}

impl<A: Debug> Debug for ReplyOf<A> {
    /// Formats the reply with its process and sequence number, as in `c2#24 Value(7)`.
    ///
    /// The length of this text is part of a message's default size, so rewording it would change
    /// stored runs with limited bandwidth.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}#{} ", self.process, self.number)?;
        match &self.status {
            ReplyStatus::Ok(answer) => answer.fmt(f),
            ReplyStatus::Failed => f.write_str("failed"),
            ReplyStatus::Unknown => f.write_str("unknown"),
            ReplyStatus::Redirect(Some(node)) => write!(f, "ask {node}"),
            ReplyStatus::Redirect(None) => f.write_str("ask somebody else"),
        }
    }
}

impl<A: Display> Display for ReplyOf<A> {
    /// Formats only the result, without the process and sequence number.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.status {
            ReplyStatus::Ok(answer) => answer.fmt(f),
            ReplyStatus::Failed => f.write_str("failed"),
            ReplyStatus::Unknown => f.write_str("unknown"),
            ReplyStatus::Redirect(Some(node)) => write!(f, "ask {node}"),
            ReplyStatus::Redirect(None) => f.write_str("ask somebody else"),
        }
    }
}

/// The outcome of a request, as reported in its reply.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ReplyStatus<A> {
    Ok(A),
    Failed,
    Unknown,
    Redirect(Option<NodeId>),
}

/// The information available to a client when it chooses a node for a request.
pub struct Cluster<'a> {
    pub(crate) membership: &'a Membership,
    /// Whether each node is currently a member, as service discovery would report it.
    pub(crate) present: &'a [bool],
    pub(crate) decider: RefCell<&'a mut dyn Decider>,
    pub(crate) stream_id: u64,
    /// A number that uniquely identifies this attempt among all of the client's attempts.
    pub(crate) attempt: u64,
    pub(crate) random_count: Cell<u32>,
    pub(crate) last: Option<NodeId>,
    pub(crate) wall_clock: WallTime,
    /// The last timestamp issued to the client.
    pub(crate) last_timestamp: Cell<WallTime>,
}

impl Debug for Cluster<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Cluster").field("membership", self.membership).finish_non_exhaustive()
    }
}

impl Cluster<'_> {
    /// Returns a random node that the operator considers a member, or the first node if there is
    /// none.
    #[must_use]
    pub fn any(&self) -> NodeId {
        let present = || (0..self.present.len()).filter(|node| self.present[*node]);
        let index = self.random_below(present().count() as u32) as usize;
        NodeId::node(present().nth(index).unwrap_or_default() as u32)
    }

    /// Returns a random node of the given kind.
    ///
    /// # Panics
    /// Panics if the cluster has no node of that kind, which is a bug in the protocol.
    #[must_use]
    pub fn any_of(&self, kind: &str) -> NodeId {
        let members = self.membership.members(kind);
        blame_protocol(|| assert!(!members.is_empty(), "the cluster has no `{kind}`"));
        members[self.random_below(members.len() as u32) as usize]
    }

    /// Returns all nodes of the given kind, in order.
    #[must_use]
    pub fn members(&self, kind: &str) -> &[NodeId] {
        self.membership.members(kind)
    }

    /// Returns the node that last replied to this client, or that the client was redirected to.
    /// Falls back to a random node if there is no such node or if the last attempt got no reply.
    #[must_use]
    pub fn last(&self) -> NodeId {
        self.last.unwrap_or_else(|| self.any())
    }

    /// Returns the node that last replied to this client, or that the client was redirected to, if
    /// any.
    #[must_use]
    pub fn last_responder(&self) -> Option<NodeId> {
        self.last
    }

    /// Returns the time on the client's wall clock, which may be skewed and may jump.
    #[must_use]
    pub fn wall_clock(&self) -> WallTime {
        self.wall_clock
    }

    /// Returns a strictly increasing timestamp, like those that database drivers attach to writes.
    /// It is the client's wall-clock time, raised if necessary to one microsecond after the
    /// previous timestamp.
    #[must_use]
    pub fn timestamp(&self) -> WallTime {
        let timestamp = self.wall_clock.max(self.last_timestamp.get() + Span::micros(1));
        self.last_timestamp.set(timestamp);
        timestamp
    }

    fn random_below(&self, bound: u32) -> u32 {
        let used = self.random_count.get();
        self.random_count.set(used + 1);
        let count = self.attempt << 8 | u64::from(used / 4);
        let bits = self.decider.borrow_mut().client_words(self.stream_id, count);
        ((u64::from(bits[used as usize % 4]) * u64::from(bound)) >> 32) as u32
    }
}

/// The model of a protocol that has no clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct NoClients;

/// The uninhabited operation type of [`NoClients`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, serde::Deserialize)]
pub enum NoOperation {}

impl Display for NoOperation {
    fn fmt(&self, _: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match *self {}
    }
}

impl Model for NoClients {
    type Operation = NoOperation;
    type Answer = NoOperation;
    type State = ();

    fn initial() {}

    fn step((): &(), operation: &NoOperation, _: Option<&NoOperation>) -> Option<()> {
        match *operation {}
    }
}

impl Generate for NoClients {
    const KINDS: &'static [Kind] = &[];

    fn generate(_: usize, _: &mut OperationSource<'_>) -> NoOperation {
        unreachable!("`generate` is never called for a model without operation kinds")
    }
}
