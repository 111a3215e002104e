//! The scenarios that ship with squall, embedded at compile time.
//!
//! A test checks that the catalogue lists every scenario file in this crate.

mod clients;

use squall_cli::Catalogue;
use squall_protocols::flood::WORKLOADS;
use std::sync::LazyLock;

macro_rules! scenarios {
    ($list:ident $($(#[$when:meta])? $name:literal)*) => {
        /// The name and text of each scenario.
        const $list: &[(&str, &str)] =
            &[$($(#[$when])? ($name, include_str!(concat!("../", $name, ".toml")))),*];
    };
}

scenarios! {
    SCENARIOS
    "alerting/bugs/no-staleness-markers"
    "alerting/bugs/restart-resets-for"
    "alerting/everything"
    "alerting/gone-target"
    "alerting/half-gone"
    "alerting/partition"
    "alerting/restarts"
    "alerting/steady"
    "balancing/bugs/ejects-without-limit"
    "balancing/bugs/errors-look-healthy"
    "balancing/bugs/half-open-lets-all-through"
    "balancing/bugs/ignores-load-bound"
    "balancing/bugs/keeps-queue"
    "balancing/bugs/no-hysteresis"
    "balancing/bugs/no-slow-start"
    "balancing/bugs/older-plan-overwrites"
    "balancing/bugs/one-breaker"
    "balancing/bugs/resends-posts"
    "balancing/bugs/retry-storm"
    "balancing/dead-backend"
    "balancing/discovery"
    "balancing/empty-list"
    "balancing/everything"
    "balancing/panic-threshold"
    "balancing/registry-lost"
    "balancing/retry-storm"
    "balancing/rolling-update"
    "balancing/rolling-update-pre-stop"
    "balancing/stalled-backend"
    "balancing/three-tiers"
    "cache/bugs/stale-set"
    "cache/bugs/stampede"
    "cache/everything"
    "cache/hot-key"
    "cassandra/bugs/pending-replicas-do-not-count"
    "cassandra/bugs/serial-read-does-not-propose"
    "cassandra/client-clock"
    "cassandra/clock-skew"
    "cassandra/conditional"
    "cassandra/deleted-data-returns"
    "cassandra/everything"
    "cassandra/joining"
    "cassandra/mixed-writes"
    "cassandra/no-read-repair"
    "cassandra/one-reader"
    "cassandra/stale-read"
    "cassandra/steady"
    "cassandra/two-rings"
    "consul/bugs/anti-entropy-replaces-warm-node"
    "consul/bugs/session-timer-not-reset-on-new-leader"
    "consul/everything"
    "consul/holder-cut"
    "consul/leader-restart"
    "consul/lock-after-pause"
    "consul/steady"
    "etcd/bugs/lock-skips-lease-check"
    "etcd/bugs/stale-leader-revokes"
    "etcd/bugs/watch-loses-delete-at-compaction"
    "etcd/compaction"
    "etcd/everything"
    "etcd/guarded-lock"
    "etcd/lock-after-pause"
    "etcd/require-leader"
    "etcd/rolling-restart"
    "etcd/serializable-reads"
    "etcd/steady"
    "eureka/bugs/renewal-interval-not-told"
    "eureka/bugs/replication-forwards"
    "eureka/everything"
    "eureka/killed-instances"
    "eureka/partition"
    "eureka/steady"
    #[cfg(feature = "foca")] "foca/bugs/same-name"
    #[cfg(feature = "foca")] "foca/crash"
    #[cfg(feature = "foca")] "foca/everything"
    "kafka/bugs/commits-before-work"
    "kafka/bugs/truncate-to-high-watermark"
    "kafka/everything"
    "kafka/first-records"
    "kafka/follower-dies"
    "kafka/last-replica"
    "kafka/leader-hangs"
    "kafka/min-insync"
    "kafka/offset-reset"
    "kafka/retries"
    "kafka/rolling-restart"
    "kafka/slow-consumer"
    "kafka/steady"
    "kafka/unclean-election"
    "locks/bugs/lease-without-fencing"
    "locks/bugs/redlock-clock-jump"
    "locks/everything"
    "locks/fenced-lease"
    "locks/redlock"
    "locks/redlock-fast-restart"
    #[cfg(feature = "openraft")] "openraft/partition"
    "outbox/bugs/dual-write"
    "outbox/bugs/key-after-effect"
    "outbox/everything"
    "outbox/steady"
    "percolator/bugs/async-commit-ignores-reads"
    "percolator/bugs/no-primary-check"
    "percolator/crash-restart"
    "percolator/everything"
    "percolator/steady"
    "percolator/write-skew"
    "rabbitmq/automatic-acks"
    "rabbitmq/bugs/acks-after-reconnect"
    "rabbitmq/bugs/deliveries-not-sent-again"
    "rabbitmq/everything"
    "rabbitmq/poison-message"
    "rabbitmq/queue-as-lock"
    "rabbitmq/steady"
    "raft/bugs/async-heartbeat-bumps-term"
    "raft/bugs/commit-index-regress"
    "raft/bugs/commit-prior-term"
    "raft/bugs/consistent-index-not-atomic"
    "raft/bugs/count-stale-acks"
    "raft/bugs/count-stale-votes"
    "raft/bugs/install-snapshot-keeps-conflicting-log"
    "raft/bugs/leads-with-stalled-disk"
    "raft/bugs/lease-read-clock-drift"
    "raft/bugs/no-fsync-before-ack"
    "raft/bugs/no-prevote-no-checkquorum"
    "raft/bugs/no-session-dedup"
    "raft/bugs/read-index-before-own-commit"
    "raft/bugs/read-local-leader"
    "raft/bugs/rejoins-with-empty-disk"
    "raft/bugs/snapshot-boundary-empty-append"
    "raft/bugs/truncate-on-old-append"
    "raft/bugs/vote-not-persisted"
    "raft/clock-drift"
    "raft/crash-restart"
    "raft/everything"
    "raft/leader-cut-slow-clock"
    "raft/lossy-network"
    "raft/lying-disk"
    "raft/membership"
    "raft/partition"
    "raft/slow-follower"
    "raft/steady"
    "redis-cluster/empty-master"
    "redis-cluster/replica-alone"
    "redis/bugs/old-primary-left-alone"
    "redis/bugs/resync-past-divergence"
    "redis/bugs/stale-replica-promoted"
    "redis/bugs/votes-twice"
    "redis/crashes"
    "redis/everything"
    "redis/full-disk"
    "redis/lost-writes"
    "redis/second-failover"
    "redis/steady"
    "redis/wait"
    "redis-cluster/bugs/migration-not-replicated"
    "redis-cluster/bugs/setslot-same-epoch"
    "redis-cluster/bugs/votes-twice"
    "redis-cluster/everything"
    "redis-cluster/lost-writes"
    "redis-cluster/steady"
    "relay/slow-backend"
    "saga/bugs/compensation-before-action"
    "saga/bugs/no-idempotency-key"
    "saga/bugs/saga-not-logged"
    "saga/everything"
    "saga/no-isolation"
    "saga/steady"
    "swim/bugs/no-incarnation-bump"
    "swim/bugs/no-lifeguard"
    "swim/bugs/stale-alive-wins"
    "swim/crash"
    "swim/everything"
    "swim/lossy"
    "swim/partition"
    "swim/slow-member"
    "swim/slow-node"
    "swim/steady"
    "swim/thousand"
    #[cfg(feature = "tikv-raft")] "tikv-raft/partition"
    "two-phase-commit/bugs/decision-not-logged"
    "two-phase-commit/bugs/no-cooperative-termination"
    "two-phase-commit/bugs/read-locks-released-early"
    "two-phase-commit/bugs/three-phase-decides-alone"
    "two-phase-commit/bugs/unilateral-abort-after-yes"
    "two-phase-commit/crash-point"
    "two-phase-commit/everything"
    "two-phase-commit/partition"
    "two-phase-commit/steady"
    "two-phase-commit/three-phase"
}

// These scenarios run real programs, so their results depend on the binaries installed on the host.
scenarios! {
    PROGRAMS
    "programs/cassandra-clock-skew"
    "programs/cassandra-lwt"
    "programs/cassandra-periodic-commitlog"
    "programs/cassandra-stale-read"
    "programs/consul-configured-node-id"
    "programs/consul-consistent-reads"
    "programs/consul-empty-node-id"
    "programs/consul-lock"
    "programs/consul-lock-fencing"
    "programs/consul-stale-reads"
    "programs/etcd"
    "programs/etcd-lock"
    "programs/eureka-no-self-preservation"
    "programs/eureka-self-preservation"
    "programs/gift-cards"
    "programs/haproxy"
    "programs/kafka-acks-all"
    "programs/kafka-acks-one"
    "programs/nginx"
    "programs/own-client"
    "programs/postgres-2pc-logged"
    "programs/postgres-2pc-unlogged"
    "programs/postgres-serializable"
    "programs/postgres-write-skew"
    "programs/redis"
    "programs/redis-cluster-failover"
    "programs/redis-cluster-short-cut"
    "programs/redis-fsync-always"
    "programs/redis-fsync-everysec"
    "programs/redis-zeroed-log"
    "programs/zookeeper-empty-snapshot"
    "programs/zookeeper-stale-reads"
    "programs/zookeeper-sync"
}

/// Returns the built-in protocols and scenarios, except those that run real programs.
#[must_use]
pub fn catalogue() -> Catalogue {
    let catalogue = Catalogue::new().with_protocols(squall_protocols::subjects());
    let catalogue = WORKLOADS.iter().fold(catalogue, |all, workload| {
        all.workload(
            workload.name,
            Box::new(|turns, clock| workload.compare_throughput(turns, clock)),
        )
    });
    SCENARIOS.iter().fold(catalogue, |all, (name, text)| all.scenario(name, text))
}

/// Returns all built-in protocols and scenarios, including those that run real programs. A binary
/// that uses this catalogue must call [`squall_programs::take_part`] first.
#[must_use]
pub fn with_programs() -> Catalogue {
    static TEXTS: LazyLock<Vec<String>> =
        LazyLock::new(|| PROGRAMS.iter().map(|(_, text)| clients::embed(text)).collect());
    let catalogue = catalogue()
        .with_protocols([squall_programs::subject(), squall_programs::maelstrom::subject()]);
    PROGRAMS.iter().zip(&*TEXTS).fold(catalogue, |all, ((name, _), text)| all.scenario(name, text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::path::Path;

    #[test]
    fn catalogue_lists_every_scenario_file() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        let mut found = Vec::new();
        collect_scenario_names(root, root, &mut found);
        found.retain(|name| !name.starts_with("tests/"));
        let features = [
            ("foca/", cfg!(feature = "foca")),
            ("openraft/", cfg!(feature = "openraft")),
            ("tikv-raft/", cfg!(feature = "tikv-raft")),
        ];
        found.retain(|name| {
            !features.iter().any(|(dir, enabled)| !enabled && name.starts_with(dir))
        });
        found.sort();
        let mut listed: Vec<String> =
            SCENARIOS.iter().chain(PROGRAMS).map(|(name, _)| (*name).to_string()).collect();
        listed.sort();
        assert_eq!(found, listed);
    }

    fn collect_scenario_names(root: &Path, dir: &Path, found: &mut Vec<String>) {
        for entry in fs::read_dir(dir).expect("cannot read the scenario directory") {
            let path = entry.expect("cannot read a directory entry").path();
            if path.is_dir() {
                collect_scenario_names(root, &path, found);
            } else if path.extension().is_some_and(|extension| extension == "toml") && dir != root {
                let name = path.strip_prefix(root).expect("path is under root").with_extension("");
                found.push(name.to_string_lossy().replace('\\', "/"));
            }
        }
    }
}
