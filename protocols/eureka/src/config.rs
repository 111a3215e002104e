//! The `[config]` table of a Eureka scenario. Keys use Eureka's names, without the unit suffixes,
//! and its defaults (`DefaultEurekaServerConfig`, `DefaultEurekaClientConfig`, `LeaseInfo`).

use squall::prelude::*;

/// The `[config]` table of a Eureka scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Delay between the start of an instance and its registration.
    pub initial_instance_info_replication_interval: Span,
    /// How often an instance renews its lease.
    pub lease_renewal_interval: Span,
    /// How often a registry assumes that instances renew. It does not follow
    /// `lease_renewal_interval`, so change both together.
    pub expected_client_renewal_interval: Span,
    /// The nominal duration of a lease. As in Eureka, a renewed lease actually lasts twice as long.
    pub lease_duration: Span,
    /// How often a registry checks for expired leases.
    pub eviction_interval: Span,
    /// Whether a registry suspends eviction while it receives too few renewals.
    pub enable_self_preservation: bool,
    /// The fraction of expected renewals that a registry must exceed in order to evict instances.
    pub renewal_percent_threshold: Ratio,
    /// How often a registry updates the number of renewals that it expects.
    pub renewal_threshold_update_interval: Span,
    /// How often a registry refreshes the cached instance list that it serves.
    pub response_cache_update_interval: Span,
    /// How long a registry waits before serving its instance list if it could not copy one from a
    /// peer at startup.
    pub wait_time_when_sync_empty: Span,
    /// How often a consumer fetches the instance list.
    pub registry_fetch_interval: Span,
    /// How long an instance or consumer waits for a response before it tries the next registry.
    pub eureka_server_read_timeout: Span,
    /// How often a consumer calls an instance from its list.
    pub call_interval: Span,
    /// How often each instance is redeployed: it cancels its lease, stops and restarts. 0s disables
    /// redeployment.
    pub redeploy_interval: Span,
    /// The planted bug to enable.
    pub bug: Bug,
}

impl Config {
    /// Checks the constraints that the field types cannot express.
    pub(super) fn validate(&self) -> Result<(), ConfigError> {
        let spans = [
            ("lease_renewal_interval", self.lease_renewal_interval),
            ("expected_client_renewal_interval", self.expected_client_renewal_interval),
            ("lease_duration", self.lease_duration),
            ("eviction_interval", self.eviction_interval),
            ("renewal_threshold_update_interval", self.renewal_threshold_update_interval),
            ("response_cache_update_interval", self.response_cache_update_interval),
            ("registry_fetch_interval", self.registry_fetch_interval),
            ("eureka_server_read_timeout", self.eureka_server_read_timeout),
            ("call_interval", self.call_interval),
        ];
        match spans.iter().find(|(_, span)| *span == Span::ZERO) {
            Some((key, _)) => Err(ConfigError::new(key, "must be longer than 0s")),
            None => Ok(()),
        }
    }
}

impl Default for Config {
    fn default() -> Config {
        Config {
            initial_instance_info_replication_interval: Span::secs(40),
            lease_renewal_interval: Span::secs(30),
            expected_client_renewal_interval: Span::secs(30),
            lease_duration: Span::secs(90),
            eviction_interval: Span::secs(60),
            enable_self_preservation: true,
            renewal_percent_threshold: Ratio::ppm(850_000),
            renewal_threshold_update_interval: Span::secs(15 * 60),
            response_cache_update_interval: Span::secs(30),
            wait_time_when_sync_empty: Span::secs(300),
            registry_fetch_interval: Span::secs(30),
            eureka_server_read_timeout: Span::secs(8),
            call_interval: Span::secs(1),
            redeploy_interval: Span::ZERO,
            bug: Bug::None,
        }
    }
}

/// A planted bug that a scenario can enable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// No planted bug.
    #[default]
    None,
    /// Registries expect two renewals per minute from every instance, regardless of
    /// `expected_client_renewal_interval`. If instances renew more often, self-preservation starts
    /// too late or never. spring-cloud-netflix issue 373, 2015; Netflix/eureka 1093 added the
    /// setting.
    RenewalIntervalNotTold,
    /// A registry forwards registrations that it received from another registry. The registrations
    /// circulate forever and resurrect cancelled instances.
    ReplicationForwards,
}
