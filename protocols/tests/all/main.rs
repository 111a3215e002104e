//! Runs the scenarios of every protocol: correct implementations pass, and every planted bug is
//! found.
//!
//! Tests load each scenario from its file unchanged, apart from the settings that they override
//! explicitly.

mod alerting;
mod balancing;
mod cache;
mod cassandra;
mod consul;
mod damaging_events;
mod etcd;
mod eureka;
mod evidence;
#[cfg(feature = "foca")]
mod foca;
mod helpers;
mod kafka;
mod locks;
#[cfg(feature = "openraft")]
mod openraft;
mod outbox;
mod percolator;
mod rabbitmq;
mod raft;
mod redis;
mod redis_cluster;
mod relay;
mod saga;
mod swim;
#[cfg(feature = "tikv-raft")]
mod tikv_raft;
mod two_phase_commit;

/// Each protocol's documentation must list what the simulation omits, and must state its
/// assumptions about network links.
#[test]
fn protocol_docs_state_omissions_and_link_assumptions() {
    for subject in squall_protocols::subjects() {
        let page = subject.page().split_whitespace().collect::<Vec<_>>().join(" ");
        for phrase in ["Left out: ", "Links are "] {
            assert!(page.contains(phrase), "{}: the page lacks `{phrase}`", subject.about());
        }
    }
}
