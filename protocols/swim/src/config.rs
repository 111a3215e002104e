//! The `[config]` of a scenario. The defaults are those of a Consul agent on a local network; only
//! `bug` breaks a rule.

use squall::prelude::*;
use std::num::NonZeroU32;

/// The `[config]` of a SWIM scenario. Names and defaults are those of memberlist's
/// `DefaultLANConfig` and, from `retry_join` on, of Serf and Consul, unless a line says otherwise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// How often a node probes another.
    pub probe_interval: Span,
    /// How long a node waits for an answer to its ping before it asks others to try.
    pub probe_timeout: Span,
    /// How many other nodes it asks.
    #[schemars(range(max = 1_000_000))]
    pub indirect_checks: u32,
    /// An update is sent this many times for each decimal digit of the cluster's size.
    #[schemars(range(max = 1000))]
    pub retransmit_mult: NonZeroU32,
    /// A suspicion lasts at least this many periods, times the decimal logarithm of the cluster's
    /// size.
    #[schemars(range(max = 1000))]
    pub suspicion_mult: NonZeroU32,
    /// How many times longer a suspicion lasts if no other node confirms it.
    #[schemars(range(max = 1000))]
    pub suspicion_max_timeout_mult: NonZeroU32,
    /// The largest factor by which the timeouts of a node grow while its own health is bad.
    #[schemars(range(max = 1000))]
    pub awareness_max_multiplier: NonZeroU32,
    /// How often a node sends updates to other nodes, chosen at random.
    pub gossip_interval: Span,
    /// To how many nodes it sends them.
    #[schemars(range(max = 1_000_000))]
    pub gossip_nodes: NonZeroU32,
    /// How long updates are also sent to a dead member, so that it can refute. After that, it is
    /// dropped from the list.
    pub gossip_to_the_dead: Span,
    /// How often a node exchanges its whole state with another one, chosen at random; less often in
    /// clusters of more than 32 nodes.
    pub push_pull_interval: Span,
    /// How many updates fit into a packet. Memberlist fills 1,400 bytes.
    #[schemars(range(max = 1_000_000))]
    pub packet_updates: NonZeroU32,
    /// The number of seeds: the first nodes, through which all others join. In a smaller cluster,
    /// every node is a seed.
    #[schemars(range(max = 1_000_000))]
    pub seeds: NonZeroU32,
    /// How often a node asks the seeds until one has answered: 30s in Consul, which joins over TCP
    /// and so repeats lost packets within a second.
    pub retry_join: Span,
    /// How often a node tries to reach a dead member.
    pub reconnect_interval: Span,
    /// How long a node tries to reach a dead member before it gives up.
    pub reconnect_timeout: Span,
    /// How long a leaving node keeps telling the others: Consul's `leave_propagate_delay`.
    pub leave_delay: Span,
    /// A planted bug.
    pub bug: Bug,
}

impl Config {
    /// Checks what the types of the values do not.
    ///
    /// # Errors
    /// A value makes no sense.
    pub fn check(&self) -> Result<(), ConfigError> {
        let intervals = [
            ("probe_interval", self.probe_interval),
            ("gossip_interval", self.gossip_interval),
            ("push_pull_interval", self.push_pull_interval),
            ("retry_join", self.retry_join),
            ("reconnect_interval", self.reconnect_interval),
        ];
        if let Some((key, _)) = intervals.iter().find(|(_, every)| *every == Span::ZERO) {
            return Err(ConfigError::new(key, "must be longer than 0s"));
        }
        if self.probe_timeout >= self.probe_interval {
            let message = "must be shorter than `probe_interval`";
            return Err(ConfigError::new("probe_timeout", message));
        }
        Ok(())
    }

    /// Whether nodes mind their own health.
    pub(super) fn lifeguard(&self) -> bool {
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

/// A planted bug: one rule that is left out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// None.
    #[default]
    None,
    /// SWIM without Lifeguard: suspicions are short and a node trusts its own health, so that one
    /// that receives everything late declares all others dead. HashiCorp ran this before memberlist
    /// 0.1 (Dadgar, Phillips and Currey 2018, §I).
    NoLifeguard,
    /// A suspected node refutes in the incarnation that is suspected, which no other node accepts
    /// (Das, Gupta and Motivala 2002, §4.2).
    NoIncarnationBump,
    /// A claim that a node is alive is believed even if its incarnation is outdated (§4.2).
    StaleAliveWins,
}
