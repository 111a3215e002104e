//! The `[config]` table of a scenario. The defaults match `redis.conf`; only `bug` deviates from
//! the protocol.

use squall::prelude::*;
use std::num::NonZeroU32;

/// The `[config]` table of a Redis Cluster scenario. Names and defaults follow `redis.conf` unless
/// noted otherwise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The initial number of masters, at most the number of nodes. The other nodes are assigned to
    /// them as replicas, round-robin. This corresponds to an argument of
    /// `redis-cli --cluster create`, not to a Redis setting.
    #[schemars(range(max = 1000))]
    pub masters: NonZeroU32,
    /// How long a node may be unreachable before it is considered failing (`cluster-node-timeout`).
    pub node_timeout: Span,
    /// A replica does not start a failover if it has been disconnected from its master for longer
    /// than this multiple of `node_timeout` (`cluster-replica-validity-factor`). A replica that has
    /// not been connected since it started is always too old. 0 means no limit.
    #[schemars(range(max = 1_000_000))]
    pub replica_validity_factor: u32,
    /// Whether all requests are refused while any slot has no owner
    /// (`cluster-require-full-coverage`).
    pub require_full_coverage: bool,
    /// How often an operator moves a slot from each master to another, as with
    /// `redis-cli --cluster reshard`. The default is never.
    pub reshard_every: Option<Span>,
    /// The planted bug to enable.
    pub bug: Bug,
}

impl Config {
    /// Validates the constraints that the field types cannot express.
    pub(super) fn validate(&self) -> Result<(), ConfigError> {
        let every = self.reshard_every.unwrap_or(Span::secs(1));
        let spans = [("node_timeout", self.node_timeout), ("reshard_every", every)];
        match spans.iter().find(|(_, span)| *span == Span::ZERO) {
            Some((key, _)) => Err(ConfigError::new(key, "must be longer than 0s")),
            None => Ok(()),
        }
    }
}

impl Default for Config {
    fn default() -> Config {
        Config {
            masters: NonZeroU32::new(3).expect("three is not zero"),
            node_timeout: Span::secs(15),
            replica_validity_factor: 10,
            require_full_coverage: true,
            reshard_every: None,
            bug: Bug::None,
        }
    }
}

/// A planted bug. Each variant omits one rule of the protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// No bug.
    #[default]
    None,
    /// Slot migrations are not replicated, so a failover during a migration splits the slot's keys
    /// between two masters. This affects Redis, and Valkey before version 8 (redis#6339,
    /// valkey#445).
    MigrationNotReplicated,
    /// A master that receives a slot does not bump its epoch, and the other nodes keep the previous
    /// owner, so the nodes never agree on the owner. redis#2969 reports this symptom, and
    /// redis#10346 describes the cause.
    SetslotSameEpoch,
    /// A master grants every vote request, omitting the checks of `lastVoteEpoch` and `voted_time`
    /// in `clusterSendFailoverAuthIfNeeded` (src/cluster_legacy.c).
    VotesTwice,
}
