//! Runs the `openraft` crate in the simulator, with each server as a node of async tasks.
#![doc = include_str!("../page.md")]

mod compat;
mod monitors;
mod network;
mod runtime;
mod server;
mod state_machine;
mod storage;

pub use network::Message;
pub use runtime::TaskRuntime;

#[doc(hidden)]
pub use crate::compat::root::*;

use openraft::SnapshotPolicy;
use squall::TaskNode;
use squall::prelude::*;
use squall::{ProtocolSubject, Subject};
use std::fmt;

/// The Raft protocol as implemented by the `openraft` crate.
#[derive(Debug)]
pub struct OpenRaft;

/// Returns the type-erased protocol. Never inlined, so the simulator is monomorphised in this crate
/// instead of in each caller.
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &ProtocolSubject::<OpenRaft>::new() }
}

/// The `[config]` of an openraft scenario. Names and defaults match the library's settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Maximum time between two messages from a leader. Must be at least 1ms.
    pub heartbeat_interval: Span,
    /// How long a follower waits for its leader before it starts an election.
    pub election_timeout: SpanRange,
    /// Whether a server runs a pre-vote before an election, so that a rejoining server does not
    /// disrupt the cluster.
    pub enable_pre_vote: bool,
    /// Number of log entries between snapshots.
    #[schemars(range(max = 1_000_000_000_000_u64))]
    pub snapshot_every: u64,
    /// Number of entries that stay in the log after a snapshot covers them, for lagging followers.
    #[schemars(range(max = 1_000_000_000_000_u64))]
    pub max_in_snapshot_log_to_keep: u64,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            heartbeat_interval: Span::millis(50),
            election_timeout: SpanRange::new(Span::millis(150), Span::millis(300)),
            enable_pre_vote: false,
            snapshot_every: 5_000,
            max_in_snapshot_log_to_keep: 1_000,
        }
    }
}

impl Config {
    fn to_openraft_config(&self) -> openraft::Config {
        let millis = |span: Span| span.as_nanos() / 1_000_000;
        openraft::Config {
            heartbeat_interval: millis(self.heartbeat_interval),
            election_timeout_min: millis(self.election_timeout.low),
            election_timeout_max: millis(self.election_timeout.high),
            enable_pre_vote: Some(self.enable_pre_vote),
            max_in_snapshot_log_to_keep: self.max_in_snapshot_log_to_keep,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(self.snapshot_every),
            ..openraft::Config::default()
        }
    }
}

/// A client request, as stored in the Raft log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command(Request<Kv>);

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

openraft::declare_raft_types!(
    /// The openraft type configuration for this protocol.
    pub Types:
        D = Command,
        R = Option<KvAnswer>,
        NodeId = NodeId,
        Node = openraft::impls::EmptyNode,
        LeaderId = openraft::impls::leader_id_std::LeaderId<Self::Term, Self::NodeId>,
        AsyncRuntime = TaskRuntime,
);

impl Protocol for OpenRaft {
    const NAME: &'static str = "openraft";
    const ABOUT: &'static str = "Raft with the `openraft` 0.10 crate, as async tasks";
    const PAGE: &'static str = include_str!("../page.md");
    const LOG_FILTER: &'static str = "off";
    const ROLES: &'static [&'static str] = &["leader", "follower", "candidate", "learner"];
    const MARKS: &'static [&'static str] =
        &["leader-elected", "duplicate-suppressed", "snapshot-taken", "snapshot-installed"];
    const LINKS: Links = Links::Stream;
    const SHRINKABLE: &'static [&'static str] = &["snapshot_every", "max_in_snapshot_log_to_keep"];
    const ENFORCE_RANGES: bool = true;

    type Config = Config;
    type Node = TaskNode<Message>;
    type Model = Kv;

    fn node(config: &Config, _: Boot) -> TaskNode<Message> {
        let settings = config.to_openraft_config();
        squall::task_node(|cx| server::run_server(cx, settings))
    }

    fn check_config(config: &Config) -> Result<(), ConfigError> {
        // openraft measures time in whole milliseconds.
        if config.heartbeat_interval < Span::millis(1) {
            return Err(ConfigError::new("heartbeat_interval", "must be at least 1ms"));
        }
        let to_config_error =
            |error| ConfigError::new("election_timeout", format!("refused: {error}"));
        config.to_openraft_config().validate().map(drop).map_err(to_config_error)
    }

    fn ask(request: Request<Kv>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        (cluster.last(), Message::Request(request))
    }

    fn answer(message: Message) -> Option<Reply<Kv>> {
        if let Message::Reply(reply) = message { Some(reply) } else { None }
    }

    fn properties(_: &Config) -> Properties<OpenRaft> {
        monitors::properties()
    }
}
