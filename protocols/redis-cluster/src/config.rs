//! The `[config]` of a scenario. The defaults are those of `redis.conf`; only `bug` breaks a rule.

use squall::prelude::*;
use std::num::NonZeroU32;

/// The `[config]` of a Redis Cluster scenario. Names and defaults are those of `redis.conf`, unless
/// a line says otherwise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// How many of the nodes are masters at first; the others are assigned to them as replicas, in
    /// turn. Not a setting of Redis, but an argument of `redis-cli --cluster create`. At most the
    /// number of nodes.
    #[schemars(range(max = 1000))]
    pub masters: NonZeroU32,
    /// How long a node may be silent before it counts as failing: `cluster-node-timeout`.
    pub node_timeout: Span,
    /// A replica whose link to its master was down for longer than this many times `node_timeout`
    /// does not stand for election: `cluster-replica-validity-factor`. 0: no limit.
    #[schemars(range(max = 1_000_000))]
    pub replica_validity_factor: u32,
    /// Whether all requests are refused while a slot has no owner: `cluster-require-full-coverage`.
    pub require_full_coverage: bool,
    /// How often an operator moves a slot from each master to another one: `redis-cli --cluster
    /// reshard`. Default: never.
    pub reshard_every: Option<Span>,
    /// A planted bug.
    pub bug: Bug,
}

impl Config {
    /// Checks what the types of the values do not.
    pub(super) fn check(&self) -> Result<(), ConfigError> {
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

/// A planted bug: one rule that is left out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// None.
    #[default]
    None,
    /// Replicas do not know which slots are being moved, so that one which takes over in the middle
    /// splits the keys of a slot between two masters: Redis, and Valkey before 8 (redis#6339,
    /// valkey#445).
    MigrationNotReplicated,
    /// A master that was given a slot keeps its epoch, and the others keep an owner that no longer
    /// claims the slot: they never agree (redis#2969).
    SetslotSameEpoch,
    /// A master votes for every replica that asks: no comparison with `lastVoteEpoch` and
    /// `voted_time` in `clusterSendFailoverAuthIfNeeded` (src/cluster_legacy.c).
    VotesTwice,
}
