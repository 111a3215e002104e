//! Runs the Raft scenarios: the correct implementation passes, and every planted bug is found.

use crate::helpers::{assert_finds_bug, count_runs_reaching, scenario};
use squall_protocols::raft::Raft;

#[test]
fn properties_hold_without_faults() {
    scenario::<Raft>("steady").seeds(0..10).holds();
}

#[test]
fn properties_hold_under_partitions_crashes_and_loss() {
    scenario::<Raft>("partition").seeds(0..30).holds();
}

#[test]
fn properties_hold_under_restarts_and_power_loss() {
    scenario::<Raft>("crash-restart").seeds(0..20).holds();
}

#[test]
fn properties_hold_on_lossy_network() {
    scenario::<Raft>("lossy-network").seeds(0..20).holds();
}

#[test]
fn properties_hold_under_clock_drift() {
    scenario::<Raft>("clock-drift").seeds(0..20).holds();
}

#[test]
fn lease_expires_in_time_despite_slow_clock() {
    scenario::<Raft>("leader-cut-slow-clock").seeds(0..10).holds();
}

/// The follower needs no snapshot, because the entries that it missed are still in the other
/// servers' logs.
#[test]
fn follower_catches_up_without_snapshot_after_short_outage() {
    let scenario = scenario::<Raft>("slow-follower").seeds(0..5);
    scenario.clone().holds();
    assert_eq!(count_runs_reaching(&scenario, "snapshot-installed"), 0);
}

/// Once per maximum election timeout, the leader checks that a majority has responded
/// (CheckQuorum).
#[test]
fn partitioned_leader_steps_down_within_two_election_timeouts() {
    let cut = scenario::<Raft>("steady")
        .set("config.election_timeout=1s..2s")
        .set("cluster.clients=1")
        .set("scenario.duration=20s")
        .seeds(0..10);
    let count_step_downs = |time: &str| {
        let groups = r#"partition={groups=[["leader"],["others"]]}"#;
        let fault = format!(r#"faults=[{{name="cut",at="6s",for="{time}",{groups}}}]"#);
        count_runs_reaching(&cut.clone().set(&fault), "quorum-lost")
    };
    assert_eq!((count_step_downs("1900ms"), count_step_downs("4100ms")), (0, 10));
}

#[test]
fn properties_hold_under_all_faults() {
    scenario::<Raft>("everything").seeds(0..30).holds();
}

#[test]
fn properties_hold_during_membership_changes() {
    scenario::<Raft>("membership").seeds(0..20).holds();
}

/// Takes snapshots very often, so that crashes hit every step: writing the snapshot, renaming it
/// and compacting the log.
#[test]
fn snapshotting_tolerates_crash_at_any_step() {
    let storm = scenario::<Raft>("crash-restart").set("config.snapshot_every=2");
    let storm = storm.set("chaos.crash.every=300ms").set("checks.sometimes=[]");
    for writes in ["blocking", "async"] {
        storm.clone().set(&format!("config.log_writes={writes}")).seeds(0..10).holds();
    }
}

/// Every message is duplicated and each append carries one entry. A duplicate response must not
/// trigger another append, or traffic would grow exponentially.
#[test]
fn duplicated_messages_do_not_amplify_traffic() {
    let everything = scenario::<Raft>("everything").set("network.duplication=100%");
    let storm = everything.set("config.append_limit=1").set("cluster.nodes=7");
    for (seed, outcome) in storm.seeds(0..5).outcomes() {
        let operations = outcome.stats.operations();
        assert!(outcome.stats.sent < 200 * operations, "seed {seed}: {:?}", outcome.stats);
    }
}

/// Raft assumes that synced writes are durable, so a disk that ignores syncs must cause a
/// violation.
#[test]
fn disk_that_ignores_fsync_violates_durability() {
    scenario::<Raft>("lying-disk").seeds(0..5).finds("durable-on-majority");
}

#[test]
fn finds_commit_of_prior_term_entry() {
    assert_finds_bug::<Raft>("commit-prior-term", 4, "leader-completeness/committed-entry-missing");
}

#[test]
fn finds_vote_not_persisted() {
    assert_finds_bug::<Raft>("vote-not-persisted", 1, "election-safety/two-leaders");
}

#[test]
fn finds_missing_fsync_before_ack() {
    assert_finds_bug::<Raft>(
        "no-fsync-before-ack",
        3,
        "durable-on-majority/committed-entry-not-durable",
    );
}

#[test]
fn finds_log_truncation_on_stale_append() {
    assert_finds_bug::<Raft>(
        "truncate-on-old-append",
        0,
        "leader-completeness/committed-entry-missing",
    );
}

#[test]
fn finds_candidate_counting_stale_votes() {
    assert_finds_bug::<Raft>("count-stale-votes", 32, "election-safety/two-leaders");
}

#[test]
fn finds_leader_serving_unconfirmed_local_reads() {
    assert_finds_bug::<Raft>("read-local-leader", 0, "linearizable");
}

#[test]
fn finds_read_index_before_first_commit_in_term() {
    assert_finds_bug::<Raft>("read-index-before-own-commit", 38, "linearizable");
}

#[test]
fn finds_missing_session_deduplication() {
    assert_finds_bug::<Raft>("no-session-dedup", 0, "linearizable");
}

#[test]
fn finds_commit_index_regression() {
    assert_finds_bug::<Raft>("commit-index-regress", 0, "monotonic-commit/commit-went-back");
}

#[test]
fn finds_empty_append_at_snapshot_boundary() {
    assert_finds_bug::<Raft>("snapshot-boundary-empty-append", 22, "state-machine-safety");
}

#[test]
fn finds_conflicting_log_kept_after_snapshot_install() {
    assert_finds_bug::<Raft>("install-snapshot-keeps-conflicting-log", 5, "all-applied");
}

#[test]
fn finds_async_heartbeat_bumping_term() {
    assert_finds_bug::<Raft>("async-heartbeat-bumps-term", 71, "log-matching/logs-differ");
}

#[test]
fn finds_missing_prevote_and_check_quorum() {
    assert_finds_bug::<Raft>("no-prevote-no-checkquorum", 0, "elections");
}

#[test]
fn finds_leader_with_stalled_disk() {
    assert_finds_bug::<Raft>("leads-with-stalled-disk", 0, "progress");
}

#[test]
fn finds_stale_lease_read_under_clock_drift() {
    assert_finds_bug::<Raft>("lease-read-clock-drift", 0, "linearizable");
}

#[test]
fn finds_non_atomic_consistent_index_update() {
    assert_finds_bug::<Raft>(
        "consistent-index-not-atomic",
        0,
        "state-machine-safety/states-differ",
    );
}

#[test]
fn finds_leader_counting_stale_acks() {
    assert_finds_bug::<Raft>("count-stale-acks", 4, "linearizable");
}

/// Some properties are never named as the expected violation of a planted-bug scenario. This test
/// checks that each of them can also detect a bug.
#[test]
fn monitors_without_own_bug_scenario_detect_planted_bugs() {
    let cases = [
        ("commit-prior-term", "always", "state-machine-safety", 0..20),
        ("vote-not-persisted", "always", "log-matching", 46..47),
        ("vote-not-persisted", "always", "monotonic-term", 0..5),
        ("truncate-on-old-append", "eventually", "all-applied", 0..60),
    ];
    for (name, kind, property, seeds) in cases {
        let scenario = scenario::<Raft>(&format!("bugs/{name}"));
        let single_check = scenario.set("checks.always=[]").set("checks.eventually=[]");
        let single_check = single_check.set("checks.consistency=none");
        single_check.set(&format!("checks.{kind}=[\"{property}\"]")).seeds(seeds).finds(property);
    }
}

/// The leader commits under an uncommitted membership, which a follower does not have yet.
#[test]
fn durability_is_judged_by_membership_of_commit() {
    let text = "
        [scenario]
        duration = '4s'
        [cluster]
        nodes = 4
        spares = 2
        clients = 4
        [config]
        log_writes = 'async'
        append_limit = 1
        [network]
        loss = '10%'
        [chaos]
        membership = { every = '100ms', for = '100ms..500ms' }
        crash = { every = '100ms', down = '10ms..100ms' }
        [checks]
        always = ['durable-on-majority']";
    squall::check::<Raft>().scenario(text).seeds(50..55).holds();
}

/// The deposed leader is still processing its inbox when the run ends, so it is not at rest.
#[test]
fn overloaded_cluster_names_the_server_that_lags() {
    let text = "
        [scenario]
        duration = '1s'
        calm = '300ms'
        [cluster]
        nodes = 3
        clients = 2
        [workload]
        arrivals = { even = '10000/s' }
        [[faults]]
        at = '400ms'
        for = '300ms'
        partition = { isolate = 'leader' }";
    let (_, outcome) = squall::check::<Raft>().scenario(text).seed(1).outcomes().next().unwrap();
    assert_eq!(
        outcome.violation().unwrap().sentence,
        "the property never became true during the 300ms calm: n3 has been at applied index 1 \
         since #13928, while n2 reached 98 at #21438; n3 is still busy or paused; n2's log ends at \
         index 98 of term 2"
    );
}
