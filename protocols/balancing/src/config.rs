//! The `[config]` of a scenario. The defaults are those of Nginx, and within a table those of the
//! system that it names; only `bug` breaks a rule.

use squall::prelude::*;

/// The `[config]` of a balancing scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// How a balancer chooses a backend.
    pub policy: Policy,
    /// The weights of the backends, in order, at most one for each; 1 for those without.
    #[schemars(inner(range(max = 1000)))]
    pub weights: Vec<u32>,
    /// The backends, numbered from 1, that get no new requests (HAProxy's `weight 0`).
    #[schemars(inner(range(min = 1, max = 1_000_000)))]
    pub drain: Vec<u32>,
    /// With `policy = "consistent-hash"`: the largest load of a backend, in percent of the mean
    /// (HAProxy's `hash-balance-factor`). 0: no limit.
    #[schemars(range(max = 1_000_000))]
    pub hash_balance_factor: u32,
    /// Keeps each client with the backend that it used last (HAProxy's `stick-table`).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stick: Option<Stick>,
    /// How many failed attempts exclude a backend for `fail_timeout` (Nginx). An attempt fails
    /// without an answer within `retry.per_try_timeout` or `deadline`, and with an error that
    /// `retry.on` names. 0: never.
    #[schemars(range(max = 1_000_000_000))]
    pub max_fails: u32,
    /// How long a backend is excluded after `max_fails`. Then it gets one request, and returns if
    /// that succeeds (Nginx).
    pub fail_timeout: Span,
    /// Active health checks (HAProxy).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checks: Option<Checks>,
    /// How long it takes a returning backend to get its full weight (HAProxy's `slowstart`).
    pub slow_start: Span,
    /// How many requests a backend gets at a time; others wait in the balancer (HAProxy's
    /// `maxconn`). 0: no limit.
    #[schemars(range(max = 1_000_000_000))]
    pub max_conns: u32,
    /// How many requests may wait for a particular backend (HAProxy's `maxqueue`). 0: no limit.
    #[schemars(range(max = 1_000_000_000))]
    pub max_queue: u32,
    /// How long a request may wait in the balancer (HAProxy's `timeout queue`).
    pub queue_timeout: Span,
    /// Whether requests that wait for a particular backend move to another one when it goes down
    /// (HAProxy's `option redispatch`).
    pub redispatch: bool,
    /// How long a request may take. After that, the client is told that the outcome is unknown.
    pub deadline: Span,
    /// Whether backends are told how much time is left, and drop requests that have run out of it
    /// (gRPC).
    pub deadline_propagation: bool,
    /// When a request is tried again.
    pub retry: Retry,
    /// Further attempts before the first has been answered (gRPC A6).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hedge: Option<Hedge>,
    /// Ejection of backends that fail more than others (gRPC A50, Envoy).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outliers: Option<Outliers>,
    /// A circuit breaker for each backend (Hystrix).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub breaker: Option<Breaker>,
    /// Whether a request waits while no backend is available (gRPC's wait-for-ready).
    pub wait_for_ready: bool,
    /// If failures and checks leave less than this share of the backends, they are ignored (Envoy's
    /// `healthy_panic_threshold`, there 50%).
    pub panic_threshold: Ratio,
    /// Balancers get the list of backends from a registry. Without this table, the list is fixed
    /// (Nginx).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub discovery: Option<Discovery>,
    /// A rolling update: each backend is replaced once, one after another (Kubernetes).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub update: Option<Update>,
    /// How backends work.
    pub backend: Backends,
    /// A planted bug.
    pub bug: Bug,
}

/// How a balancer chooses a backend.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Policy {
    /// Nginx's smooth weighted round robin.
    #[default]
    RoundRobin,
    /// A fixed order by weight (HAProxy's `static-rr`).
    StaticRoundRobin,
    /// The fewest requests for its weight; ties by round robin (Nginx's `least_conn`).
    LeastConnections,
    /// The less loaded of two, chosen at random (HAProxy's `random(2)`).
    PowerOfTwo,
    /// By the client's address (Nginx's `ip_hash`).
    IpHash,
    /// By the key of the request, on a ring with 160 points per unit of weight (Nginx's `hash ...
    /// consistent`).
    ConsistentHash,
    /// By the key of the request, modulo the number of backends: no other backend has the key.
    Shard,
}

/// Which client has which backend.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Stick {
    /// How many clients the table holds; the one that was idle for longest is replaced.
    #[schemars(range(max = 1_000_000_000))]
    pub size: u32,
    /// For how long a client is remembered.
    pub expire: Span,
}

/// Active health checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Checks {
    /// How often a backend is checked.
    pub inter: Span,
    /// How often while its state is changing.
    pub fastinter: Span,
    /// How often while it is down.
    pub downinter: Span,
    /// How long a check waits for its answer.
    pub timeout: Span,
    /// After how many successful checks in a row it is up.
    #[schemars(range(max = 1_000_000))]
    pub rise: u32,
    /// After how many failed checks in a row it is down.
    #[schemars(range(max = 1_000_000))]
    pub fall: u32,
}

/// When a request is tried again. A post that may have been done is not (Nginx without
/// `non_idempotent`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Retry {
    /// How often a request is tried, the first attempt included. gRPC and Envoy try once unless
    /// they are told otherwise, Nginx once at each backend.
    #[schemars(range(min = 1, max = 1000))]
    pub attempts: u32,
    /// Which answers count as a failed attempt, beside none in time (Nginx's
    /// `proxy_next_upstream`). Others are passed on to the client.
    pub on: Vec<Failure>,
    /// The wait before the second attempt. It doubles each time, up to the high end, and varies by
    /// 20 % (gRPC A6).
    pub backoff: SpanRange,
    /// How long an attempt may take. By default as long as its request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub per_try_timeout: Option<Span>,
    /// What limits retries while much fails.
    pub budget: Budget,
    /// Whether posts carry a key by which a backend recognises them. They are then tried again too,
    /// at the same backend.
    pub idempotency_keys: bool,
}

/// An answer that may count as a failed attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Failure {
    /// An error: HTTP status 500.
    Error,
    /// A refusal because the backend is too busy: 503. It does not count for `max_fails`.
    Busy,
}

/// What limits retries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Budget {
    /// Nothing.
    None,
    /// Tokens (gRPC A6): a failed attempt costs one unless its answer is passed on, a successful
    /// one returns a part of one, and requests are retried only while more than half of them are
    /// left.
    Tokens {
        /// How many there are at first, and at most.
        #[schemars(range(max = 1_000_000))]
        max: u32,
        /// Which part of one a success returns.
        ratio: Ratio,
    },
}

/// Further attempts at a get, which take the place of retries. When one fails the next is sent at
/// once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Hedge {
    /// How long an attempt waits for an answer before the next is sent.
    pub delay: Span,
    /// How many attempts there are, the first included.
    #[schemars(range(max = 1000))]
    pub attempts: u32,
}

/// When a backend is an outlier.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Outliers {
    /// How often backends are compared.
    pub interval: Span,
    /// How long a backend is ejected the first time; the second time twice as long, and so on.
    pub base_ejection_time: Span,
    /// The longest that one is ejected.
    pub max_ejection_time: Span,
    /// The largest share of backends that is ejected at a time; at least one may be.
    pub max_ejection: Ratio,
    /// A backend is ejected at once after this many failed attempts in a row (Envoy's
    /// `consecutive_5xx`, there 5). 0: never.
    #[schemars(range(max = 1_000_000_000))]
    pub consecutive_5xx: u32,
    /// A backend is ejected if its success rate is below the mean by this many thousandths of the
    /// standard deviation. 0: never.
    #[schemars(range(max = 1_000_000))]
    pub stdev_factor: u32,
    /// How many backends need `success_rate_volume` requests in an interval for that.
    #[schemars(range(max = 1_000_000))]
    pub success_rate_hosts: u32,
    /// How many requests a backend needs for that.
    #[schemars(range(max = 1_000_000_000))]
    pub success_rate_volume: u32,
    /// A backend is ejected if a larger share of its requests fails.
    pub failure: Ratio,
    /// How many backends need `failure_volume` requests in an interval for that.
    #[schemars(range(max = 1_000_000))]
    pub failure_hosts: u32,
    /// How many requests a backend needs for that.
    #[schemars(range(max = 1_000_000_000))]
    pub failure_volume: u32,
}

/// When a circuit breaker opens and closes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Breaker {
    /// How long failures count.
    pub window: Span,
    /// How many requests a window needs before the breaker can open.
    #[schemars(range(max = 1_000_000_000))]
    pub volume: u32,
    /// The breaker opens when at least this share of the requests fails.
    pub failure: Ratio,
    /// How long the breaker stays open before it lets one request through.
    pub sleep: Span,
}

/// How balancers learn which backends there are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Discovery {
    /// Who starts an update of the list.
    pub source: Source,
    /// How often a balancer asks its registry: always with `dns` (Envoy's `dns_refresh_rate`), and
    /// with `push` while it hears nothing.
    pub refresh: Span,
    /// How long it takes until a change shows in the answers of registries.
    pub lag: SpanRange,
    /// How often a backend tells all registries that it serves (Kubernetes' kubelet).
    pub heartbeat: Span,
    /// How long a backend may be silent before a registry takes it out of the list (Kubernetes'
    /// `node-monitor-grace-period`).
    pub expiry: Span,
    /// With `checks`: whether a backend that is no longer in the list gets no more requests even
    /// while its checks succeed (Envoy).
    pub ignore_health_on_host_removal: bool,
}

/// How a list reaches a balancer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Source {
    /// The registry reports every change (Envoy's EDS, Consul's blocking queries).
    #[default]
    Push,
    /// The balancer asks at regular intervals.
    Dns,
}

/// How backends are replaced: taken out of the list and told to stop at the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Update {
    /// When the first backend is replaced.
    pub at: Span,
    /// How long after one backend the next is replaced.
    pub gap: Span,
    /// How long a backend keeps serving before it stops: a `preStop` hook that sleeps.
    pub pre_stop: Span,
    /// How long a backend has for that, and for its unfinished requests. Then it is killed.
    pub termination_grace_period: Span,
    /// How long its successor takes to start.
    pub startup: Span,
    /// Whether the successor enters the list only after it has started.
    pub readiness_probe: bool,
}

/// How backends work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Backends {
    /// How long a worker takes for a request.
    pub service: Latency,
    /// How many requests a backend works on at a time.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub workers: u32,
    /// How many more requests may wait at a backend; others are refused.
    #[schemars(range(max = 1_000_000_000))]
    pub queue: u32,
    /// How long a backend is slower after a restart. All are warm at first.
    pub warm_up: Span,
    /// How many times slower a backend is right after a restart.
    #[schemars(range(min = 1, max = 1000))]
    pub cold: u32,
    /// The share of requests that a backend answers with an error, at once.
    pub errors: Ratio,
    /// When a backend that is too busy wants to be tried again (gRPC's pushback).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pushback: Option<Span>,
}

/// A planted bug.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// None.
    #[default]
    None,
    /// Retries ignore their budget, so that the load of a surge sustains itself after the surge
    /// (Bronson et al., "Metastable Failures in Distributed Systems", HotOS 2021).
    RetriesWithoutBudget,
    /// Errors do not count as failed attempts although `retry.on` names them, so that a backend
    /// which fails at once seems to be the idlest (Google, "Site Reliability Engineering", 2016,
    /// chapter 20).
    ErrorsLookHealthy,
    /// A backend that returns gets its full share at once: no HAProxy `slowstart`.
    NoSlowStart,
    /// A single check puts a backend up or down: no HAProxy `rise` and `fall`.
    NoHysteresis,
    /// A post that may have taken effect is sent to the next backend: Nginx with `non_idempotent`.
    ResendsPosts,
    /// Outliers are ejected however many already are: no `max_ejection_percent` (gRPC A50).
    EjectsWithoutLimit,
    /// All backends share one breaker (Brooker, "Will circuit breakers solve my problems?", 2022).
    OneBreaker,
    /// A half-open breaker lets all requests through.
    HalfOpenLetsAllThrough,
    /// Consistent hashing ignores `hash_balance_factor`.
    IgnoresLoadBound,
    /// With `redispatch`: requests that wait for a backend are sent to it although it has gone
    /// down.
    KeepsQueue,
    /// A registry puts every plan in force that an enactor brings, even if a newer one is in force.
    /// The contents of a long outdated plan have been deleted by then (AWS, DynamoDB in us-east-1,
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
    /// HAProxy's.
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
    /// gRPC's, as A50 has them.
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
    /// Hystrix's.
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
    /// Envoy's and Kubernetes'.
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
    /// Kubernetes', as far as it has any.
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
    /// Checks what the types of the values do not.
    pub(super) fn check(&self) -> Result<(), ConfigError> {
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
