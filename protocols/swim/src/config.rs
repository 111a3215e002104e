//! The `[config]` section of a SWIM scenario. The defaults match a Consul agent on a LAN; only
//! `bug` makes the protocol incorrect.

use squall::prelude::*;
use std::num::NonZeroU32;

/// The `[config]` section of a SWIM scenario. Unless noted otherwise, names and defaults come from
/// memberlist's `DefaultLANConfig`; `retry_join` and the keys after it come from Serf and Consul.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// How often a node probes another member.
    pub probe_interval: Span,
    /// How long a node waits for an ack to its ping before it starts an indirect probe.
    pub probe_timeout: Span,
    /// Number of nodes that are asked to perform an indirect probe.
    #[schemars(range(max = 1_000_000))]
    pub indirect_checks: u32,
    /// Each update is sent this many times per decimal digit of the cluster size.
    #[schemars(range(max = 1000))]
    pub retransmit_mult: NonZeroU32,
    /// The minimum suspicion timeout is this many probe intervals, multiplied by log10 of the
    /// cluster size.
    #[schemars(range(max = 1000))]
    pub suspicion_mult: NonZeroU32,
    /// The factor by which the suspicion timeout is longer if no other node confirms the suspicion.
    #[schemars(range(max = 1000))]
    pub suspicion_max_timeout_mult: NonZeroU32,
    /// The maximum factor by which a node lengthens its timeouts while it is unhealthy.
    #[schemars(range(max = 1000))]
    pub awareness_max_multiplier: NonZeroU32,
    /// How often a node gossips updates to random members.
    pub gossip_interval: Span,
    /// Number of members that a node gossips to in each round.
    #[schemars(range(max = 1_000_000))]
    pub gossip_nodes: NonZeroU32,
    /// How long a dead member still receives gossip, so that it can refute its death. After that,
    /// it is removed from the member list.
    pub gossip_to_the_dead: Span,
    /// How often a node exchanges its full state with a random member. The interval is longer in
    /// clusters of more than 32 nodes.
    pub push_pull_interval: Span,
    /// Maximum number of updates in one packet. Memberlist's limit is 1,400 bytes.
    #[schemars(range(max = 1_000_000))]
    pub packet_updates: NonZeroU32,
    /// The number of seed nodes. The seeds are the first nodes of the cluster, and all others join
    /// through them. In a smaller cluster, every node is a seed.
    #[schemars(range(max = 1_000_000))]
    pub seeds: NonZeroU32,
    /// How often a node retries joining until a seed responds. Consul uses 30s, but it joins over
    /// TCP, which retransmits lost packets within a second.
    pub retry_join: Span,
    /// How often a node tries to reconnect to a dead member.
    pub reconnect_interval: Span,
    /// How long a node tries to reconnect to a dead member before it gives up.
    pub reconnect_timeout: Span,
    /// How long a leaving node keeps announcing its departure (Consul's `leave_propagate_delay`).
    pub leave_delay: Span,
    /// The planted bug to enable, if any.
    pub bug: Bug,
}

impl Config {
    /// Validates the constraints that the field types cannot express.
    ///
    /// # Errors
    /// Returns an error if an interval is zero, or if `probe_timeout` is not shorter than
    /// `probe_interval`.
    pub fn check(&self) -> Result<(), ConfigError> {
        let intervals = [
            ("probe_interval", self.probe_interval),
            ("gossip_interval", self.gossip_interval),
            ("push_pull_interval", self.push_pull_interval),
            ("retry_join", self.retry_join),
            ("reconnect_interval", self.reconnect_interval),
        ];
        if let Some((key, _)) = intervals.iter().find(|(_, interval)| *interval == Span::ZERO) {
            return Err(ConfigError::new(key, "must be longer than 0s"));
        }
        if self.probe_timeout >= self.probe_interval {
            let message = "must be shorter than `probe_interval`";
            return Err(ConfigError::new("probe_timeout", message));
        }
        Ok(())
    }

    /// Returns true if Lifeguard's local health awareness is enabled.
    pub(super) fn uses_lifeguard(&self) -> bool {
        self.bug != Bug::NoLifeguard
    }
}

impl Default for Config {
    fn default() -> Config {
        let count = |count| NonZeroU32::new(count).expect("the count is not zero");
        Config {
            probe_interval: Span::secs(1),
            probe_timeout: Span::millis(500),
            indirect_checks: 3,
            retransmit_mult: count(4),
            suspicion_mult: count(4),
            suspicion_max_timeout_mult: count(6),
            awareness_max_multiplier: count(8),
            gossip_interval: Span::millis(200),
            gossip_nodes: count(3),
            gossip_to_the_dead: Span::secs(30),
            push_pull_interval: Span::secs(30),
            packet_updates: count(20),
            seeds: count(3),
            retry_join: Span::secs(1),
            reconnect_interval: Span::secs(30),
            reconnect_timeout: Span::secs(72 * 60 * 60),
            leave_delay: Span::secs(3),
            bug: Bug::None,
        }
    }
}

/// A planted bug. Each one omits one rule of the protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// No bug is planted.
    #[default]
    None,
    /// SWIM without Lifeguard: suspicion timeouts are short and nodes assume that they are healthy,
    /// so a node that receives all messages late declares all others dead. HashiCorp ran this
    /// version before memberlist 0.1 (Dadgar, Phillips and Currey 2018, §I).
    NoLifeguard,
    /// A suspected node refutes the suspicion without incrementing its incarnation, so no other
    /// node accepts the refutation (Das, Gupta and Motivala 2002, §4.2).
    NoIncarnationBump,
    /// A node accepts an alive message even if its incarnation is outdated (§4.2).
    StaleAliveWins,
}
