//! The `[config]` table of a Cassandra scenario. Defaults follow `cassandra.yaml`. Only `bug` makes
//! the protocol deviate from Cassandra's rules.

use squall::engine::scenario::Roster;
use squall::prelude::*;
use std::collections::BTreeMap;
use std::num::NonZeroU32;

/// The `[config]` of a Cassandra scenario. Names and defaults follow `cassandra.yaml` and the table
/// options, unless noted otherwise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The number of nodes that store each row. It cannot exceed the number of nodes plus spares.
    /// Cassandra has no default: each keyspace sets it.
    #[schemars(range(max = 1000))]
    pub replication_factor: NonZeroU32,
    /// The number of tokens that each node owns in the ring: `num_tokens`.
    #[schemars(range(max = 1536))]
    pub num_tokens: NonZeroU32,
    /// The consistency level of reads. Drivers use `local_one` by default.
    pub read_consistency: Level,
    /// The consistency level of writes, and of the commit of conditional writes. Drivers use
    /// `local_one` by default.
    pub write_consistency: Level,
    /// Per-client consistency levels, such as `c2 = { read = "one" }`. In Cassandra, each request
    /// specifies its own level.
    pub clients: BTreeMap<String, Levels>,
    /// Which wall clock provides write timestamps. Most drivers use the client's.
    pub timestamps: Timestamps,
    /// How long a coordinator waits for replicas to respond to a read: `read_request_timeout`.
    pub read_request_timeout: Span,
    /// How long a coordinator waits for replicas to acknowledge a write or to complete a
    /// lightweight transaction: `write_request_timeout`.
    pub write_request_timeout: Span,
    /// How long a lightweight transaction retries under contention before it times out:
    /// `cas_contention_timeout`.
    pub cas_contention_timeout: Span,
    /// Whether a read repairs stale replicas before it returns: `read_repair`.
    pub read_repair: ReadRepair,
    /// How long coordinators keep creating hints for a node that is down: `max_hint_window`. 0s
    /// disables hints.
    pub max_hint_window: Span,
    /// How often hints are written to disk and sent to recovered nodes: `hints_flush_period`.
    pub hints_flush_period: Span,
    /// When the commit log is synced to disk: `commitlog_sync`.
    pub commitlog_sync: CommitLogSync,
    /// How often a `periodic` commit log is synced: `commitlog_sync_period`.
    pub commitlog_sync_period: Span,
    /// How long tombstones and hints are retained: `gc_grace_seconds`. With 0s, no hint is sent.
    pub gc_grace: Span,
    /// How often an operator runs `nodetool repair` on each node. Default: never.
    pub repair_every: Option<Span>,
    /// How long a joining node waits between announcing its tokens and fetching its rows. By then,
    /// all nodes must be forwarding writes to it (`cassandra.ring_delay_ms`).
    pub ring_delay: Span,
    /// The suspicion level at which the failure detector marks a node as down:
    /// `phi_convict_threshold`.
    #[schemars(range(max = 1000))]
    pub phi_convict_threshold: NonZeroU32,
    /// The planted bug to enable.
    pub bug: Bug,
}

impl Config {
    /// Validates the constraints that the field types cannot express.
    pub(super) fn validate(&self) -> Result<(), ConfigError> {
        let spans = [
            ("read_request_timeout", self.read_request_timeout),
            ("write_request_timeout", self.write_request_timeout),
            ("cas_contention_timeout", self.cas_contention_timeout),
            ("hints_flush_period", self.hints_flush_period),
            ("commitlog_sync_period", self.commitlog_sync_period),
            ("repair_every", self.repair_every.unwrap_or(Span::secs(1))),
        ];
        if let Some((key, _)) = spans.iter().find(|(_, span)| *span == Span::ZERO) {
            return Err(ConfigError::new(key, "must be longer than 0s"));
        }
        let levels =
            Levels { read: Some(self.read_consistency), write: Some(self.write_consistency) };
        levels.validate("read_consistency", "write_consistency")?;
        for (name, levels) in &self.clients {
            let number = name.strip_prefix('c').and_then(|number| number.parse::<u32>().ok());
            if number.is_none_or(|number| number == 0 || *name != format!("c{number}")) {
                let message = format!("`{name}` is not a client such as `c1`");
                return Err(ConfigError::new("clients", message));
            }
            levels.validate("clients", "clients")?;
        }
        Ok(())
    }

    /// Validates the keys that refer to nodes and clients.
    pub(super) fn validate_cluster(&self, cluster: &Roster) -> Result<(), ConfigError> {
        if let Some(name) = self.clients.keys().find(|name| cluster.find(name).is_none()) {
            let message = format!("there is no `{name}` among {} clients", cluster.client_count());
            return Err(ConfigError::new("clients", message));
        }
        let (copies, nodes) = (self.replication_factor.get(), cluster.node_count() as usize);
        ConfigError::at_most("replication_factor", copies, nodes, "the number of nodes")
    }

    /// Returns the consistency level of the given client's reads.
    pub(super) fn read_level(&self, client: u32) -> Level {
        self.client_levels(client).read.unwrap_or(self.read_consistency)
    }

    /// Returns the consistency level of the given client's writes.
    pub(super) fn write_level(&self, client: u32) -> Level {
        self.client_levels(client).write.unwrap_or(self.write_consistency)
    }

    fn client_levels(&self, client: u32) -> Levels {
        if self.clients.is_empty() {
            return Levels::default();
        }
        self.clients.get(&format!("c{client}")).copied().unwrap_or_default()
    }
}

/// Overrides of the default consistency levels for one client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Levels {
    /// The consistency level of the client's reads.
    pub read: Option<Level>,
    /// The consistency level of the client's writes.
    pub write: Option<Level>,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            replication_factor: NonZeroU32::new(3).expect("three is not zero"),
            num_tokens: NonZeroU32::new(16).expect("sixteen is not zero"),
            read_consistency: Level::One,
            write_consistency: Level::One,
            clients: BTreeMap::new(),
            timestamps: Timestamps::Coordinator,
            read_request_timeout: Span::secs(5),
            write_request_timeout: Span::secs(2),
            cas_contention_timeout: Span::secs(1),
            read_repair: ReadRepair::Blocking,
            max_hint_window: Span::secs(3 * 3600),
            hints_flush_period: Span::secs(10),
            commitlog_sync: CommitLogSync::Periodic,
            commitlog_sync_period: Span::secs(10),
            gc_grace: Span::secs(864_000),
            repair_every: None,
            ring_delay: Span::secs(30),
            phi_convict_threshold: NonZeroU32::new(8).expect("eight is not zero"),
            bug: Bug::None,
        }
    }
}

impl Levels {
    fn validate(self, read: &'static str, write: &'static str) -> Result<(), ConfigError> {
        if self.read == Some(Level::Any) {
            return Err(ConfigError::new(read, "a read cannot be at level \"any\""));
        }
        if self.write == Some(Level::Serial) {
            let message = "a write cannot be at level \"serial\": conditional writes always are";
            return Err(ConfigError::new(write, message));
        }
        Ok(())
    }
}

/// The source of write timestamps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Timestamps {
    /// The coordinator's clock, which Cassandra uses when the client sends no timestamp.
    #[default]
    Coordinator,
    /// The client's clock.
    Client,
}

/// A consistency level: the number of replicas that must respond.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Level {
    /// Writes only: if no replica responds, the write is kept as a hint and still succeeds.
    Any,
    /// One replica must respond.
    One,
    /// A majority of the replicas must respond.
    Quorum,
    /// All replicas must respond.
    All,
    /// Reads only: a quorum read that is ordered with respect to conditional writes.
    Serial,
}

impl Level {
    /// Returns the number of responses that this level requires from `replicas` replicas.
    pub(super) fn required_responses(self, replicas: usize) -> usize {
        match self {
            Level::Any | Level::One => 1,
            Level::Quorum | Level::Serial => replicas / 2 + 1,
            Level::All => replicas,
        }
    }
}

/// How a read handles replicas that disagree.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ReadRepair {
    /// The read writes the newest row to the stale replicas and waits for their acknowledgements.
    #[default]
    Blocking,
    /// The read does not repair stale replicas.
    None,
}

/// When the commit log is synced to disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CommitLogSync {
    /// The commit log is synced periodically, so writes are acknowledged before they are durable.
    #[default]
    Periodic,
    /// The commit log is synced before each write is acknowledged.
    Batch,
}

/// A planted bug that omits one rule of the protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// No bug.
    #[default]
    None,
    /// A `serial` read or a failed condition skips the propose phase, so an older proposal can
    /// still be decided later (Cassandra before the fix for CASSANDRA-12126).
    SerialReadDoesNotPropose,
    /// Writes are also sent to a joining node, but the number of required acknowledgements does not
    /// increase (Cassandra before the fix for CASSANDRA-833).
    PendingReplicasDoNotCount,
}
