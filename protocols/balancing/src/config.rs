//! The `[config]` table of a balancing scenario. Top-level defaults follow Nginx, and each
//! sub-table follows the system named in its documentation. Only `bug` makes the protocol
//! incorrect.

use squall::prelude::*;

/// The `[config]` of a balancing scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// How a balancer chooses a backend.
    pub policy: Policy,
    /// The weight of each backend, in order. Backends without an entry have weight 1.
    #[schemars(inner(range(max = 1000)))]
    pub weights: Vec<u32>,
    /// The backends, numbered from 1, that get no new requests (HAProxy's `weight 0`).
    #[schemars(inner(range(min = 1, max = 1_000_000)))]
    pub drain: Vec<u32>,
    /// With `policy = "consistent-hash"`: the maximum load of a backend, as a percentage of the
    /// mean (HAProxy's `hash-balance-factor`). 0 means no limit.
    #[schemars(range(max = 1_000_000))]
    pub hash_balance_factor: u32,
    /// Routes each client to the backend that it used last (HAProxy's `stick-table`).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stick: Option<Stick>,
    /// The number of failed attempts that exclude a backend for `fail_timeout` (Nginx). An attempt
    /// fails if it exceeds `retry.per_try_timeout` or `deadline`, or returns an error listed in
    /// `retry.on`. 0 means never.
    #[schemars(range(max = 1_000_000_000))]
    pub max_fails: u32,
    /// How long a backend is excluded after `max_fails` failures. It then gets one trial request,
    /// and rejoins the rotation if that succeeds (Nginx).
    pub fail_timeout: Span,
    /// Active health checks (HAProxy).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checks: Option<Checks>,
    /// How long a recovered backend takes to ramp up to its full weight (HAProxy's `slowstart`).
    pub slow_start: Span,
    /// The maximum number of concurrent requests per backend; the rest wait in the balancer
    /// (HAProxy's `maxconn`). 0 means no limit.
    #[schemars(range(max = 1_000_000_000))]
    pub max_conns: u32,
    /// The maximum number of requests queued for one backend (HAProxy's `maxqueue`). 0 means no
    /// limit.
    #[schemars(range(max = 1_000_000_000))]
    pub max_queue: u32,
    /// How long a request may wait in the balancer (HAProxy's `timeout queue`).
    pub queue_timeout: Span,
    /// Whether requests queued for a backend move to another backend when the first goes down
    /// (HAProxy's `option redispatch`).
    pub redispatch: bool,
    /// How long a request may take before the balancer gives up. A post that may have taken effect
    /// is then reported as unknown.
    pub deadline: Span,
    /// Whether requests carry their remaining time, so that backends can drop expired requests
    /// (gRPC).
    pub deadline_propagation: bool,
    /// The retry policy.
    pub retry: Retry,
    /// Hedging: sends additional attempts before the first has completed (gRPC A6).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hedge: Option<Hedge>,
    /// Outlier detection: ejects backends that fail more often than the rest (gRPC A50, Envoy).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outliers: Option<Outliers>,
    /// A circuit breaker for each backend (Hystrix).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub breaker: Option<Breaker>,
    /// Whether a request waits while no backend is available (gRPC's wait-for-ready).
    pub wait_for_ready: bool,
    /// If less than this share of the backends is healthy, the balancer ignores their health status
    /// (Envoy's `healthy_panic_threshold`, which defaults to 50%).
    pub panic_threshold: Ratio,
    /// Service discovery: balancers get the backend list from a registry. Without this table, the
    /// list is static, as in Nginx.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub discovery: Option<Discovery>,
    /// A rolling update: each backend is replaced once, one after another (Kubernetes).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub update: Option<Update>,
    /// The capacity and behaviour of the backends.
    pub backend: Backends,
    /// The planted bug to enable.
    pub bug: Bug,
}

/// How a balancer chooses a backend.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Policy {
    /// Nginx's smooth weighted round robin.
    #[default]
    RoundRobin,
    /// A fixed weighted order (HAProxy's `static-rr`).
    StaticRoundRobin,
    /// The backend with the fewest requests relative to its weight, with ties broken by round robin
    /// (Nginx's `least_conn`).
    LeastConnections,
    /// The less loaded of two randomly chosen backends (HAProxy's `random(2)`).
    PowerOfTwo,
    /// Hashes the client's address (Nginx's `ip_hash`).
    IpHash,
    /// Hashes the request key onto a ring with 160 points per unit of weight (Nginx's
    /// `hash ... consistent`).
    ConsistentHash,
    /// Uses the request key modulo the number of backends. No other backend can serve that key.
    Shard,
}

/// Settings of the stick table, which maps clients to backends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Stick {
    /// The maximum number of clients in the table. The least recently used entry is evicted.
    #[schemars(range(max = 1_000_000_000))]
    pub size: u32,
    /// How long an unused entry stays valid.
    pub expire: Span,
}

/// Active health checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Checks {
    /// The time from the end of one check of a backend to the start of the next.
    pub inter: Span,
    /// The check interval while a backend is transitioning between up and down.
    pub fastinter: Span,
    /// The check interval while a backend is down.
    pub downinter: Span,
    /// How long a check waits for a response.
    pub timeout: Span,
    /// The number of consecutive successful checks that mark a backend as up.
    #[schemars(range(max = 1_000_000))]
    pub rise: u32,
    /// The number of consecutive failed checks that mark a backend as down.
    #[schemars(range(max = 1_000_000))]
    pub fall: u32,
}

/// The retry policy. A post that may have taken effect is not retried (Nginx without
/// `non_idempotent`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Retry {
    /// The maximum number of attempts per request, including the first. By default, gRPC and Envoy
    /// make one attempt, and Nginx makes one per backend.
    #[schemars(range(min = 1, max = 1000))]
    pub attempts: u32,
    /// The responses that count as a failed attempt, in addition to timeouts (Nginx's
    /// `proxy_next_upstream`). Other responses are passed to the client.
    pub on: Vec<Failure>,
    /// The delay before the second attempt. The delay doubles with each retry up to the upper
    /// bound, with 20% jitter (gRPC A6).
    pub backoff: SpanRange,
    /// The timeout of a single attempt. Defaults to the request's deadline.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub per_try_timeout: Option<Span>,
    /// The budget that throttles retries when many attempts fail.
    pub budget: Budget,
    /// Whether posts carry an idempotency key that lets a backend deduplicate them. If so, posts
    /// are also retried, on the same backend.
    pub idempotency_keys: bool,
}

/// A response that can count as a failed attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Failure {
    /// A server error (HTTP 500).
    Error,
    /// A rejection by an overloaded backend (HTTP 503). It does not count towards `max_fails`.
    Busy,
}

/// The budget that throttles retries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Budget {
    /// Retries are not throttled.
    None,
    /// A token bucket (gRPC A6). A retryable failure costs one token and a success refunds a
    /// fraction of a token. Requests are retried only while more than half of the tokens remain.
    Tokens {
        /// The initial and maximum number of tokens.
        #[schemars(range(max = 1_000_000))]
        max: u32,
        /// The fraction of a token that each success refunds.
        ratio: Ratio,
    },
}

/// Hedging settings. Hedged attempts replace retries for gets, and a failed attempt triggers the
/// next attempt immediately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Hedge {
    /// How long to wait for a response before sending the next attempt.
    pub delay: Span,
    /// The maximum number of attempts, including the first.
    #[schemars(range(max = 1000))]
    pub attempts: u32,
}

/// Outlier detection settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Outliers {
    /// How often outlier detection runs.
    pub interval: Span,
    /// The duration of a backend's first ejection. The nth ejection lasts n times as long.
    pub base_ejection_time: Span,
    /// The maximum duration of an ejection.
    pub max_ejection_time: Span,
    /// The maximum share of backends ejected at the same time. One ejection is always allowed.
    pub max_ejection: Ratio,
    /// A backend is ejected immediately after this many consecutive failed attempts (Envoy's
    /// `consecutive_5xx`, which defaults to 5). 0 means never.
    #[schemars(range(max = 1_000_000_000))]
    pub consecutive_5xx: u32,
    /// A backend is ejected if its success rate is below the mean by this many thousandths of the
    /// standard deviation. 0 means never.
    #[schemars(range(max = 1_000_000))]
    pub stdev_factor: u32,
    /// The number of backends that must reach `success_rate_volume` in an interval to enable
    /// success rate ejection.
    #[schemars(range(max = 1_000_000))]
    pub success_rate_hosts: u32,
    /// The minimum number of requests per interval for a backend's success rate to count.
    #[schemars(range(max = 1_000_000_000))]
    pub success_rate_volume: u32,
    /// A backend is ejected if more than this share of its requests fails.
    pub failure: Ratio,
    /// The number of backends that must reach `failure_volume` in an interval to enable failure
    /// rate ejection.
    #[schemars(range(max = 1_000_000))]
    pub failure_hosts: u32,
    /// The minimum number of requests per interval for a backend's failure rate to count.
    #[schemars(range(max = 1_000_000_000))]
    pub failure_volume: u32,
}

/// Circuit breaker settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Breaker {
    /// The length of the window in which failures are counted.
    pub window: Span,
    /// The minimum number of requests in a window before the breaker can open.
    #[schemars(range(max = 1_000_000_000))]
    pub volume: u32,
    /// The breaker opens when at least this share of the requests fails.
    pub failure: Ratio,
    /// How long the breaker stays open before it lets one request through.
    pub sleep: Span,
}

/// Service discovery settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Discovery {
    /// Whether the backend list is pushed by the registry or polled by the balancer.
    pub source: Source,
    /// How often a balancer polls its registry (Envoy's `dns_refresh_rate`). With `push`, the
    /// balancer polls only while it receives no updates.
    pub refresh: Span,
    /// How long a change takes to appear in the registries' responses.
    pub lag: SpanRange,
    /// How often a backend sends a heartbeat to all registries (like Kubernetes' kubelet).
    pub heartbeat: Span,
    /// How long a registry waits for a heartbeat before it removes the backend (Kubernetes'
    /// `node-monitor-grace-period`).
    pub expiry: Span,
    /// With `checks`: whether a backend removed from the list stops getting requests even if its
    /// health checks still pass (Envoy).
    pub ignore_health_on_host_removal: bool,
}

/// How a balancer receives the backend list.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Source {
    /// The registry reports every change (Envoy's EDS, Consul's blocking queries).
    #[default]
    Push,
    /// The balancer polls at regular intervals.
    Dns,
}

/// Rolling update settings. Each backend is deregistered and starts terminating at the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Update {
    /// The time at which the first backend is replaced.
    pub at: Span,
    /// The interval between the replacements of two backends.
    pub gap: Span,
    /// How long a backend keeps serving after it deregisters, like a `preStop` hook that sleeps.
    pub pre_stop: Span,
    /// The time allowed for `pre_stop` and for finishing open requests before the backend is
    /// killed.
    pub termination_grace_period: Span,
    /// How long the replacement backend takes to start.
    pub startup: Span,
    /// Whether the replacement backend registers only after it has started.
    pub readiness_probe: bool,
}

/// The capacity and behaviour of the backends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Backends {
    /// How long a worker takes to process a request.
    pub service: Latency,
    /// The number of requests that a backend processes concurrently.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub workers: u32,
    /// The capacity of a backend's queue. Requests that do not fit are rejected.
    #[schemars(range(max = 1_000_000_000))]
    pub queue: u32,
    /// How long a backend runs slower after a restart. Backends are warm at the start of a run.
    pub warm_up: Span,
    /// How many times slower a backend is right after a restart.
    #[schemars(range(min = 1, max = 1000))]
    pub cold: u32,
    /// The share of requests that a backend immediately fails with an error.
    pub errors: Ratio,
    /// The retry delay that an overloaded backend requests (gRPC's pushback).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pushback: Option<Span>,
}

/// A planted bug.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// No bug.
    #[default]
    None,
    /// Retries ignore the retry budget, so overload persists after a surge has ended (Bronson et
    /// al., "Metastable Failures in Distributed Systems", HotOS 2021).
    RetriesWithoutBudget,
    /// Errors do not count as failed attempts even if `retry.on` lists them, so a backend that
    /// fails fast appears to be the least loaded (Google, "Site Reliability Engineering", 2016,
    /// chapter 20).
    ErrorsLookHealthy,
    /// A recovered backend gets its full share of traffic immediately (HAProxy without
    /// `slowstart`).
    NoSlowStart,
    /// A single check marks a backend as up or down (HAProxy without `rise` and `fall`).
    NoHysteresis,
    /// A post that may have taken effect is sent to the next backend: Nginx with `non_idempotent`.
    ResendsPosts,
    /// Outliers are ejected regardless of how many are already ejected (gRPC A50 without
    /// `max_ejection_percent`).
    EjectsWithoutLimit,
    /// All backends share one breaker (Brooker, "Will circuit breakers solve my problems?", 2022).
    OneBreaker,
    /// A half-open breaker lets all requests through.
    HalfOpenLetsAllThrough,
    /// Consistent hashing ignores `hash_balance_factor`.
    IgnoresLoadBound,
    /// Despite `redispatch`, requests queued for a backend are still sent to it after it goes down.
    KeepsQueue,
    /// A registry activates every plan from an enactor, even if a newer plan is active. The
    /// contents of a very old plan have already been deleted by then (AWS, DynamoDB in us-east-1,
    /// October 2025).
    OlderPlanOverwrites,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            policy: Policy::RoundRobin,
            weights: Vec::new(),
            drain: Vec::new(),
            hash_balance_factor: 0,
            stick: None,
            max_fails: 1,
            fail_timeout: Span::secs(10),
            checks: None,
            slow_start: Span::ZERO,
            max_conns: 0,
            max_queue: 0,
            queue_timeout: Span::secs(5),
            redispatch: false,
            deadline: Span::secs(1),
            deadline_propagation: true,
            retry: Retry::default(),
            hedge: None,
            outliers: None,
            breaker: None,
            wait_for_ready: false,
            panic_threshold: Ratio::ZERO,
            discovery: None,
            update: None,
            backend: Backends::default(),
            bug: Bug::None,
        }
    }
}

impl Default for Checks {
    /// Returns HAProxy's defaults.
    fn default() -> Checks {
        let inter = Span::secs(2);
        Checks { inter, fastinter: inter, downinter: inter, timeout: inter, rise: 2, fall: 3 }
    }
}

impl Default for Retry {
    fn default() -> Retry {
        Retry {
            attempts: 1,
            on: Vec::new(),
            backoff: SpanRange::new(Span::millis(50), Span::secs(1)),
            per_try_timeout: None,
            budget: Budget::None,
            idempotency_keys: false,
        }
    }
}

impl Default for Outliers {
    /// Returns the defaults from gRPC A50.
    fn default() -> Outliers {
        Outliers {
            interval: Span::secs(10),
            base_ejection_time: Span::secs(30),
            max_ejection_time: Span::secs(300),
            max_ejection: Ratio::ppm(100_000),
            consecutive_5xx: 0,
            stdev_factor: 1900,
            success_rate_hosts: 5,
            success_rate_volume: 100,
            failure: Ratio::ppm(850_000),
            failure_hosts: 5,
            failure_volume: 50,
        }
    }
}

impl Default for Breaker {
    /// Returns Hystrix's defaults.
    fn default() -> Breaker {
        Breaker {
            window: Span::secs(10),
            volume: 20,
            failure: Ratio::ppm(500_000),
            sleep: Span::secs(5),
        }
    }
}

impl Default for Discovery {
    /// Returns the defaults of Envoy and Kubernetes.
    fn default() -> Discovery {
        Discovery {
            source: Source::Push,
            refresh: Span::secs(5),
            lag: SpanRange::exactly(Span::ZERO),
            heartbeat: Span::secs(10),
            expiry: Span::secs(40),
            ignore_health_on_host_removal: false,
        }
    }
}

impl Default for Update {
    /// Returns Kubernetes' defaults, where they exist.
    fn default() -> Update {
        Update {
            at: Span::secs(10),
            gap: Span::secs(10),
            pre_stop: Span::ZERO,
            termination_grace_period: Span::secs(30),
            startup: Span::secs(2),
            readiness_probe: false,
        }
    }
}

impl Default for Backends {
    fn default() -> Backends {
        Backends {
            service: Latency::Exponential { mean: Span::millis(32) },
            workers: 8,
            queue: 64,
            warm_up: Span::ZERO,
            cold: 1,
            errors: Ratio::ZERO,
            pushback: None,
        }
    }
}

impl Config {
    /// Validates the constraints that the field types cannot express.
    pub(super) fn validate(&self) -> Result<(), ConfigError> {
        let checks = self.checks.unwrap_or_default();
        let outliers = self.outliers.unwrap_or_default();
        let discovery = self.discovery.unwrap_or_default();
        let spans = [
            ("deadline", self.deadline),
            ("checks.inter", checks.inter),
            ("checks.fastinter", checks.fastinter),
            ("checks.downinter", checks.downinter),
            ("checks.timeout", checks.timeout),
            ("outliers.interval", outliers.interval),
            ("discovery.refresh", discovery.refresh),
            ("discovery.heartbeat", discovery.heartbeat),
        ];
        if let Some((key, _)) = spans.iter().find(|(_, span)| *span == Span::ZERO) {
            return Err(ConfigError::new(key, "must be longer than 0s"));
        }
        let counts = [
            ("retry.attempts", self.retry.attempts),
            ("backend.workers", self.backend.workers),
            ("backend.cold", self.backend.cold),
        ];
        if let Some((key, _)) = counts.iter().find(|(_, count)| *count == 0) {
            return Err(ConfigError::new(key, "must be at least 1"));
        }
        if !self.weights.is_empty() && self.weights.iter().all(|weight| *weight == 0) {
            return Err(ConfigError::new("weights", "at least one must be greater than 0"));
        }
        Ok(())
    }
}
