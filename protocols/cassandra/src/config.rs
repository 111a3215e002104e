//! The `[config]` of a scenario. The defaults are those of `cassandra.yaml`; only `bug` breaks a
//! rule.

use squall::engine::scenario::Roster;
use squall::prelude::*;
use std::collections::BTreeMap;
use std::num::NonZeroU32;

/// The `[config]` of a Cassandra scenario. Names and defaults are those of `cassandra.yaml` and of
/// a table, unless a line says otherwise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The number of nodes that store each row, at most the cluster's nodes and spares. In
    /// Cassandra, a keyspace must set it.
    #[schemars(range(max = 1000))]
    pub replication_factor: NonZeroU32,
    /// The number of places in the ring that each node has: `num_tokens`.
    #[schemars(range(max = 1536))]
    pub num_tokens: NonZeroU32,
    /// How many replicas must answer a read. Drivers use `local_one` by default.
    pub read_consistency: Level,
    /// How many replicas must answer a write. Drivers use `local_one` by default.
    pub write_consistency: Level,
    /// Clients with other levels, such as `c2 = { read = "one" }`: each request names its own.
    pub clients: BTreeMap<String, Levels>,
    /// Whose wall clock writes get their timestamps from. Most drivers use the client's.
    pub timestamps: Timestamps,
    /// How long a coordinator waits for the replicas of a read: `read_request_timeout`.
    pub read_request_timeout: Span,
    /// How long a coordinator waits for the replicas of a write: `write_request_timeout`.
    pub write_request_timeout: Span,
    /// How long a lightweight transaction competes with others before it gives up:
    /// `cas_contention_timeout`.
    pub cas_contention_timeout: Span,
    /// Whether a read brings replicas that differ up to date before it is answered: `read_repair`.
    pub read_repair: ReadRepair,
    /// How long after a node has gone down the others keep hints of what it misses:
    /// `max_hint_window`. 0s: no hints.
    pub max_hint_window: Span,
    /// How often hints are written to disk and sent to nodes that are up again:
    /// `hints_flush_period`.
    pub hints_flush_period: Span,
    /// When a write is durable: `commitlog_sync`.
    pub commitlog_sync: CommitLogSync,
    /// How often a `periodic` commit log is synced: `commitlog_sync_period`.
    pub commitlog_sync_period: Span,
    /// How long a deletion is remembered: `gc_grace_seconds`.
    pub gc_grace: Span,
    /// How often an operator makes each node repair its data: `nodetool repair`. Default: never.
    pub repair_every: Option<Span>,
    /// How long a joining node waits after announcing its tokens before it fetches its rows. By
    /// then, all nodes must send it writes (`cassandra.ring_delay_ms`).
    pub ring_delay: Span,
    /// How sure a node must be that another one is down: `phi_convict_threshold`.
    #[schemars(range(max = 1000))]
    pub phi_convict_threshold: NonZeroU32,
    /// A planted bug.
    pub bug: Bug,
}

impl Config {
    /// Checks what the types of the values do not.
    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let spans = [
            ("read_request_timeout", self.read_request_timeout),
            ("write_request_timeout", self.write_request_timeout),
            ("cas_contention_timeout", self.cas_contention_timeout),
            ("hints_flush_period", self.hints_flush_period),
            ("commitlog_sync_period", self.commitlog_sync_period),
            ("gc_grace", self.gc_grace),
            ("repair_every", self.repair_every.unwrap_or(Span::secs(1))),
        ];
        if let Some((key, _)) = spans.iter().find(|(_, span)| *span == Span::ZERO) {
            return Err(ConfigError::new(key, "must be longer than 0s"));
        }
        let levels =
            Levels { read: Some(self.read_consistency), write: Some(self.write_consistency) };
        levels.check("read_consistency", "write_consistency")?;
        for (name, levels) in &self.clients {
            let number = name.strip_prefix('c').and_then(|number| number.parse::<u32>().ok());
            if number.is_none_or(|number| number == 0 || *name != format!("c{number}")) {
                let message = format!("`{name}` is not a client such as `c1`");
                return Err(ConfigError::new("clients", message));
            }
            levels.check("clients", "clients")?;
        }
        Ok(())
    }

    /// Checks the keys that refer to nodes and clients.
    pub(super) fn check_cluster(&self, cluster: &Roster) -> Result<(), ConfigError> {
        if let Some(name) = self.clients.keys().find(|name| cluster.find(name).is_none()) {
            let message = format!("there is no `{name}` among {} clients", cluster.client_count());
            return Err(ConfigError::new("clients", message));
        }
        let (copies, nodes) = (self.replication_factor.get(), cluster.node_count() as usize);
        ConfigError::at_most("replication_factor", copies, nodes, "the number of nodes")
    }

    /// The level of a read by this client.
    pub(super) fn read_level(&self, client: u32) -> Level {
        self.levels(client).read.unwrap_or(self.read_consistency)
    }

    /// The level of a write by this client.
    pub(super) fn write_level(&self, client: u32) -> Level {
        self.levels(client).write.unwrap_or(self.write_consistency)
    }

    fn levels(&self, client: u32) -> Levels {
        if self.clients.is_empty() {
            return Levels::default();
        }
        self.clients.get(&format!("c{client}")).copied().unwrap_or_default()
    }
}

/// The levels of one client, where they differ from those of the others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Levels {
    /// How many replicas must answer its reads.
    pub read: Option<Level>,
    /// How many replicas must answer its writes.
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
    fn check(self, read: &'static str, write: &'static str) -> Result<(), ConfigError> {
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

/// Who gives a write its timestamp.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Timestamps {
    /// The node that coordinates it, as for a client that sends none.
    #[default]
    Coordinator,
    /// The client.
    Client,
}

/// How many replicas have to answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Level {
    /// For a write: a replica, or a hint for one.
    Any,
    /// One.
    One,
    /// More than half of them.
    Quorum,
    /// All.
    All,
    /// For a read: as many as for `quorum`, in order with conditional writes.
    Serial,
}

impl Level {
    /// How many of so many replicas that are.
    pub(super) fn of(self, replicas: usize) -> usize {
        match self {
            Level::Any | Level::One => 1,
            Level::Quorum | Level::Serial => replicas / 2 + 1,
            Level::All => replicas,
        }
    }
}

/// What a read does about replicas that differ.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ReadRepair {
    /// It writes the newest row back, and waits for that.
    #[default]
    Blocking,
    /// Nothing.
    None,
}

/// When a write is durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CommitLogSync {
    /// From time to time, after it was answered.
    #[default]
    Periodic,
    /// Before it is answered.
    Batch,
}

/// A planted bug: one rule that is left out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// None.
    #[default]
    None,
    /// A `serial` read, or a condition that does not hold, proposes nothing, so that an older
    /// proposal may still be decided later: Cassandra before CASSANDRA-12126 was fixed.
    SerialReadDoesNotPropose,
    /// While a node joins, writes go to it too, but no additional replica has to answer: Cassandra
    /// before CASSANDRA-833 was fixed.
    PendingReplicasDoNotCount,
}
