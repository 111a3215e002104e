//! Runs the Cassandra scenarios: the correct implementation passes, every planted bug is found, and
//! lost writes and stale reads occur only with unsafe settings.

use crate::helpers::{assert_finds_bug, count_runs_reaching, scenario};
use squall::Check;
use squall_protocols::cassandra::Cassandra;

/// Returns a check of three nodes at `quorum` for 70 s, with `settings` applied.
fn three_nodes(settings: &[&str]) -> Check {
    let text = "
        format = 1
        [scenario]
        protocol = 'cassandra'
        duration = '70s'
        calm = '10s'
        [config]
        read_consistency = 'quorum'
        write_consistency = 'quorum'
        [cluster]
        nodes = 3
        clients = 2
        [workload]
        arrivals = { even = '5/s' }
        keys = 1
        timeout = '6s'
        [checks]
        eventually = []";
    let check = squall::check::<Cassandra>().scenario(text).seeds(0..5);
    settings.iter().fold(check, |check, setting| check.set(setting))
}

#[test]
fn quorum_reads_observe_quorum_writes() {
    scenario::<Cassandra>("steady").seeds(0..10).holds();
    scenario::<Cassandra>("everything").seeds(0..30).holds();
}

#[test]
fn clock_skew_loses_only_unconditional_writes() {
    scenario::<Cassandra>("clock-skew").seeds(0..5).finds("writes-take-effect");
    scenario::<Cassandra>("conditional").seeds(0..20).holds();
}

#[test]
fn clock_skew_loses_writes_only_if_skewed_clock_assigns_timestamps() {
    let node_skew = scenario::<Cassandra>("clock-skew").set("config.timestamps=client");
    node_skew.seeds(0..20).holds();
    let client_skew = scenario::<Cassandra>("client-clock");
    client_skew.clone().seeds(0..5).finds("writes-take-effect");
    client_skew.set("config.timestamps=coordinator").seeds(0..20).holds();
}

#[test]
fn delayed_write_with_client_timestamp_is_not_counted_as_lost() {
    let check = three_nodes(&[
        "config.timestamps=client",
        "faults=[{at='0s',lag={between=['c1',['n1','n2','n3']],by='500ms'}}]",
        "measures.lost-writes={max=0}",
        "checks.consistency=linearizable",
    ]);
    check.holds();
}

#[test]
fn consistency_level_one_allows_stale_reads() {
    let scenario = scenario::<Cassandra>("stale-read");
    scenario.clone().seeds(0..10).finds("linearizable");
    let quorum = scenario.set("config.read_consistency=quorum");
    quorum.set("config.write_consistency=quorum").seeds(0..20).holds();
}

#[test]
fn per_client_consistency_override_allows_stale_reads() {
    let scenario = scenario::<Cassandra>("one-reader");
    scenario.clone().seeds(0..10).finds("linearizable");
    scenario.set("config.clients={}").seeds(0..20).holds();
}

#[test]
fn short_gc_grace_resurrects_deleted_data() {
    let scenario = scenario::<Cassandra>("deleted-data-returns");
    scenario.clone().seeds(0..20).finds("linearizable");
    scenario.set("config.gc_grace=1h").set("checks.sometimes=[]").seeds(0..20).holds();
}

#[test]
fn node_join_loses_writes_without_ring_delay() {
    let scenario = scenario::<Cassandra>("joining");
    scenario.clone().seeds(0..20).holds();
    let no_delay = scenario.set("config.ring_delay=0s");
    no_delay.seeds(0..20).finds("joining-loses-nothing");
}

#[test]
fn only_lightweight_transactions_tolerate_divergent_rings() {
    let scenario = scenario::<Cassandra>("two-rings");
    scenario.clone().seeds(0..10).finds("linearizable");
    let serial = scenario.set("config.read_consistency=serial");
    serial.set("workload.mix={read=50,cas=50}").seeds(0..20).holds();
}

#[test]
fn finds_quorum_ignoring_pending_replicas() {
    assert_finds_bug::<Cassandra>("pending-replicas-do-not-count", 0, "joining-loses-nothing");
}

#[test]
fn finds_serial_read_skipping_paxos_proposal() {
    assert_finds_bug::<Cassandra>("serial-read-does-not-propose", 13, "serial-reads-are-final");
}

#[test]
fn reads_are_not_monotonic_without_read_repair() {
    let scenario = scenario::<Cassandra>("no-read-repair");
    scenario.clone().seeds(0..20).finds("linearizable");
    scenario.set("config.read_repair=blocking").seeds(0..20).holds();
}

#[test]
fn plain_write_with_later_timestamp_hides_conditional_writes() {
    let scenario = scenario::<Cassandra>("mixed-writes").seeds(0..10);
    assert_eq!(scenario.clone().finds("linearizable").len(), 10);
    scenario.set("config.timestamps=coordinator").holds();
}

#[test]
fn conditional_writes_survive_power_loss_with_periodic_commit_log() {
    let check = three_nodes(&[
        "config.read_consistency=serial",
        "chaos.crash={every='1s',down='100ms..500ms',unsynced='drop'}",
        "workload.keys=3",
        "workload.mix={read=1,cas=1}",
        "checks.consistency=linearizable",
    ]);
    check.seeds(0..20).holds();
}

#[test]
fn conditional_write_commits_at_write_consistency() {
    let check = three_nodes(&[
        "config.read_consistency=one",
        "cluster.clients=1",
        "workload.arrivals=closed",
        "faults=[{at='0s',lag={between=['n1',['n2','n3']],by='150ms'}}]",
        "workload.mix={read=1,cas=1}",
        "checks.consistency=linearizable",
    ]);
    check.clone().set("config.write_consistency=all").holds();
    check.finds("linearizable");
}

#[test]
fn replica_that_missed_commits_catches_up_from_hints() {
    let check = three_nodes(&[
        "faults=[{at='5s',nodes='n3',crash={down='50s'}}]",
        "workload.keys=200",
        "workload.mix={cas=1}",
        "checks.eventually=['replicas-agree']",
    ]);
    check.holds();
}

#[test]
fn hints_expire_after_gc_grace() {
    // n3 misses the last writes, and receives the hints for them about 30 s later.
    let check = three_nodes(&[
        "faults=[{at='5s',nodes='n3',crash={down='35s'}}]",
        "workload.mix={read=1}",
        "workload.phases=[{name='writes',at='0s',for='10s',mix={write=1}}]",
        "config.read_repair=none",
        "checks.eventually=['replicas-agree']",
    ]);
    check.clone().set("config.gc_grace=60s").holds();
    for gc_grace in ["20s", "0s"] {
        let check = check.clone().set(&format!("config.gc_grace={gc_grace}"));
        assert_eq!(count_runs_reaching(&check, "hint-expired"), 5, "{gc_grace}");
        assert_eq!(check.finds("replicas-agree").len(), 5, "{gc_grace}");
    }
}

#[test]
fn write_at_any_succeeds_when_no_replica_responds() {
    let check = three_nodes(&[
        "config.replication_factor=1",
        "config.write_consistency=any",
        "faults=[{at='5s',for='10s',partition={isolate='n2'}}]",
        "workload.keys=20",
        "workload.mix={write=1}",
        "checks.always=[]",
    ]);
    assert_eq!(count_runs_reaching(&check, "hinted"), 5);
    for (seed, outcome) in check.outcomes() {
        assert_eq!((outcome.stats.failed, outcome.stats.unknown), (0, 0), "seed {seed}");
    }
}

/// Asserts that writes at `all`, from 45 s on, are refused and never sent to a replica that is
/// gone. A write that was sent would time out and leave a hint.
#[track_caller]
fn assert_missing_replica_is_marked_down(faults: &str) {
    let check = three_nodes(&[
        "config.write_consistency=all",
        &format!("faults=[{faults}]"),
        "workload.phases=[{name='reads',at='0s',for='45s',mix={read=1}}]",
    ]);
    assert_eq!(count_runs_reaching(&check, "unavailable"), 5);
    assert_eq!(count_runs_reaching(&check, "hinted"), 0);
}

#[test]
fn restarted_node_keeps_dead_peer_down() {
    // If n2 stays up, it gossips the last heartbeat of n3 to n1.
    for restarted in ["'n1'", "['n1','n2']"] {
        assert_missing_replica_is_marked_down(&format!(
            "{{at='3s',nodes='n3',crash={{for_good=true}}}},\
             {{at='50s',nodes={restarted},restart={{down='1s'}}}}"
        ));
    }
}

#[test]
fn node_that_dies_before_its_first_heartbeat_is_marked_down() {
    assert_missing_replica_is_marked_down("{at='100ms',nodes='n3',crash={for_good=true}}");
}

#[test]
fn node_that_shuts_down_is_marked_down_at_once() {
    assert_missing_replica_is_marked_down("{at='50s',nodes='n3',restart={down='5s'}}");
}

#[test]
fn read_asks_another_replica_before_dead_one_is_marked_down() {
    let check = three_nodes(&[
        "faults=[{at='20s',nodes='n3',crash={for_good=true}}]",
        "workload.mix={read=1}",
    ]);
    assert_eq!(count_runs_reaching(&check, "speculative-retry"), 5);
    for (seed, outcome) in check.outcomes() {
        assert_eq!(outcome.stats.failed, 0, "seed {seed}");
    }
}
