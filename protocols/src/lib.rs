//! The protocols that ship with squall. Each protocol is a separate crate in a sibling directory,
//! so that changing one protocol does not recompile the others.

pub use squall_alerting as alerting;
pub use squall_balancing as balancing;
pub use squall_cache as cache;
pub use squall_cassandra as cassandra;
pub use squall_consul as consul;
pub use squall_etcd as etcd;
pub use squall_eureka as eureka;
pub use squall_flood as flood;
#[cfg(feature = "foca")]
pub use squall_foca as foca;
pub use squall_kafka as kafka;
pub use squall_locks as locks;
#[cfg(feature = "openraft")]
pub use squall_openraft as openraft;
pub use squall_outbox as outbox;
pub use squall_percolator as percolator;
pub use squall_rabbitmq as rabbitmq;
pub use squall_raft as raft;
pub use squall_redis as redis;
pub use squall_redis_cluster as redis_cluster;
pub use squall_relay as relay;
pub use squall_saga as saga;
pub use squall_swim as swim;
pub use squall_two_phase_commit as two_phase_commit;

use squall::Subject;

/// Returns all bundled protocols.
#[must_use]
pub fn subjects() -> Vec<&'static dyn Subject> {
    vec![
        alerting::subject(),
        balancing::subject(),
        cache::subject(),
        cassandra::subject(),
        consul::subject(),
        etcd::subject(),
        eureka::subject(),
        #[cfg(feature = "foca")]
        foca::subject(),
        kafka::subject(),
        locks::subject(),
        #[cfg(feature = "openraft")]
        openraft::subject(),
        outbox::subject(),
        percolator::subject(),
        rabbitmq::subject(),
        raft::subject(),
        #[cfg(feature = "tikv-raft")]
        raft::tikv::subject(),
        redis::subject(),
        redis_cluster::subject(),
        relay::subject(),
        saga::subject(),
        swim::subject(),
        two_phase_commit::subject(),
    ]
}
