//! Runs the Raft scenarios: the correct implementation passes, and every planted bug is found.

use crate::trial::{check_bug, count_reached, scenario};
use squall_protocols::raft::Raft;

#[test]
fn nothing_goes_wrong_when_nothing_goes_wrong() {
    scenario::<Raft>("steady").seeds(0..10).holds();
}

#[test]
fn it_survives_cuts_crashes_and_loss() {
    scenario::<Raft>("partition").seeds(0..30).holds();
}

#[test]
fn it_survives_restarts_and_a_blackout() {
    scenario::<Raft>("crash-restart").seeds(0..20).holds();
}

#[test]
fn it_survives_a_bad_network() {
    scenario::<Raft>("lossy-network").seeds(0..20).holds();
}

#[test]
fn it_survives_clocks_that_run_apart() {
    scenario::<Raft>("clock-drift").seeds(0..20).holds();
}

#[test]
fn a_lease_ends_in_time_by_a_slow_clock() {
    scenario::<Raft>("leader-cut-slow-clock").seeds(0..10).holds();
}

/// The other servers still have the entries that the follower missed in their logs.
#[test]
fn a_follower_that_was_down_for_a_while_needs_no_snapshot() {
    let scenario = scenario::<Raft>("slow-follower").seeds(0..5);
    scenario.clone().holds();
    assert_eq!(count_reached(&scenario, "snapshot-installed"), 0);
}

/// Once per maximum election timeout, the leader checks that a majority has responded
/// (CheckQuorum).
#[test]
fn a_leader_that_is_cut_off_steps_down_within_twice_the_election_timeout() {
    let cut = scenario::<Raft>("steady")
        .set("config.election_timeout=1s..2s")
        .set("cluster.clients=1")
        .set("scenario.duration=20s")
        .seeds(0..10);
    let lost = |time: &str| {
        let groups = r#"partition={groups=[["leader"],["others"]]}"#;
        let fault = format!(r#"faults=[{{name="cut",at="6s",for="{time}",{groups}}}]"#);
        count_reached(&cut.clone().set(&fault), "quorum-lost")
    };
    assert_eq!((lost("1900ms"), lost("4100ms")), (0, 10));
}

#[test]
fn it_survives_everything() {
    scenario::<Raft>("everything").seeds(0..30).holds();
}

#[test]
fn it_survives_changes_of_the_cluster() {
    scenario::<Raft>("membership").seeds(0..20).holds();
}

/// Takes snapshots very often, so that crashes hit every step: writing the snapshot, renaming it
/// and compacting the log.
#[test]
fn it_survives_a_crash_at_any_step_of_a_snapshot() {
    let storm = scenario::<Raft>("crash-restart").set("config.snapshot_every=2");
    let storm = storm.set("chaos.crash.every=300ms").set("checks.sometimes=[]");
    for writes in ["blocking", "async"] {
        storm.clone().set(&format!("config.log_writes={writes}")).seeds(0..10).holds();
    }
}

/// Every message is duplicated and each append carries one entry. A duplicate response must not
/// trigger another append, or traffic would grow exponentially.
#[test]
fn doubled_messages_do_not_breed() {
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
fn does_not_survive_disks_that_lie() {
    scenario::<Raft>("lying-disk").seeds(0..5).finds("durable-on-majority");
}

#[test]
fn finds_commit_prior_term() {
    check_bug::<Raft>("commit-prior-term", 4, "leader-completeness/committed-entry-missing");
}

#[test]
fn finds_vote_not_persisted() {
    check_bug::<Raft>("vote-not-persisted", 1, "election-safety/two-leaders");
}

#[test]
fn finds_no_fsync_before_ack() {
    check_bug::<Raft>("no-fsync-before-ack", 3, "durable-on-majority/committed-entry-not-durable");
}

#[test]
fn finds_truncate_on_old_append() {
    check_bug::<Raft>("truncate-on-old-append", 0, "leader-completeness/committed-entry-missing");
}

#[test]
fn finds_count_stale_votes() {
    check_bug::<Raft>("count-stale-votes", 32, "election-safety/two-leaders");
}

#[test]
fn finds_read_local_leader() {
    check_bug::<Raft>("read-local-leader", 0, "linearizable");
}

#[test]
fn finds_read_index_before_own_commit() {
    check_bug::<Raft>("read-index-before-own-commit", 38, "linearizable");
}

#[test]
fn finds_no_session_dedup() {
    check_bug::<Raft>("no-session-dedup", 0, "linearizable");
}

#[test]
fn finds_commit_index_regress() {
    check_bug::<Raft>("commit-index-regress", 0, "monotonic-commit/commit-went-back");
}

#[test]
fn finds_snapshot_boundary_empty_append() {
    check_bug::<Raft>("snapshot-boundary-empty-append", 22, "state-machine-safety");
}

#[test]
fn finds_install_snapshot_keeps_conflicting_log() {
    check_bug::<Raft>("install-snapshot-keeps-conflicting-log", 5, "all-applied");
}

#[test]
fn finds_async_heartbeat_bumps_term() {
    check_bug::<Raft>("async-heartbeat-bumps-term", 71, "log-matching/logs-differ");
}

#[test]
fn finds_no_prevote_no_checkquorum() {
    check_bug::<Raft>("no-prevote-no-checkquorum", 0, "elections");
}

#[test]
fn finds_leads_with_stalled_disk() {
    check_bug::<Raft>("leads-with-stalled-disk", 0, "progress");
}

#[test]
fn finds_lease_read_clock_drift() {
    check_bug::<Raft>("lease-read-clock-drift", 0, "linearizable");
}

#[test]
fn finds_consistent_index_not_atomic() {
    check_bug::<Raft>("consistent-index-not-atomic", 0, "state-machine-safety/states-differ");
}

#[test]
fn finds_count_stale_acks() {
    check_bug::<Raft>("count-stale-acks", 4, "linearizable");
}

/// Covers the properties that are not the expected violation of any bug scenario.
#[test]
fn every_monitor_has_been_seen_to_fail() {
    let cases = [
        ("commit-prior-term", "always", "state-machine-safety", 0..20),
        ("vote-not-persisted", "always", "log-matching", 46..47),
        ("vote-not-persisted", "always", "monotonic-term", 0..5),
        ("truncate-on-old-append", "eventually", "all-applied", 0..60),
    ];
    for (name, form, property, seeds) in cases {
        let scenario = scenario::<Raft>(&format!("bugs/{name}"));
        let alone = scenario.set("checks.always=[]").set("checks.eventually=[]");
        let alone = alone.set("checks.consistency=none");
        alone.set(&format!("checks.{form}=[\"{property}\"]")).seeds(seeds).finds(property);
    }
}
