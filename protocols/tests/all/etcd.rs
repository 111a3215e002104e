//! Runs the etcd scenarios: the properties hold, a lock without guarded writes allows lost updates,
//! and every planted bug is found.

use crate::helpers::{assert_finds_bug, scenario};
use squall_protocols::etcd::Etcd;

#[test]
fn properties_hold_without_faults() {
    scenario::<Etcd>("steady").seeds(0..5).holds();
}

#[test]
fn properties_hold_under_all_faults() {
    scenario::<Etcd>("everything").seeds(0..20).holds();
}

/// Runs the simulated etcd with the scenario that was written for the real etcd binary. The two
/// differ in their `[config]` tables and marks, so the test overrides both.
#[test]
fn simulated_etcd_passes_real_etcd_scenario() {
    let real = squall::check::<Etcd>().scenario("../scenarios/programs/etcd.toml");
    let model = real.set("scenario.protocol=etcd").set("config={}");
    model.set("checks.sometimes=['leader-stepped-down']").seeds(0..10).holds();
}

#[test]
fn lagging_watcher_resyncs_after_compaction() {
    scenario::<Etcd>("compaction").seeds(0..10).holds();
}

#[test]
fn lock_without_guarded_writes_allows_lost_updates() {
    scenario::<Etcd>("lock-after-pause").seeds(0..5).finds("no-lost-update");
    scenario::<Etcd>("guarded-lock").seeds(0..20).holds();
}

#[test]
fn serializable_reads_may_be_stale() {
    let reads = scenario::<Etcd>("serializable-reads");
    reads.clone().seed(0).finds("isolation");
    reads.set("config.serializable=false").seeds(0..10).holds();
}

#[test]
fn partitioned_watcher_does_not_catch_up() {
    let cut = r#"faults=[{at="2s",for="13s",through_calm=true,partition={isolate="watcher"}}]"#;
    let isolated = scenario::<Etcd>("steady").set(cut);
    isolated.set("checks.always=[]").seed(0).finds("watchers-catch-up");
}

#[test]
fn lock_cannot_be_acquired_without_quorum() {
    let groups = r#"partition={groups=[["etcd1"],["etcd2"],["others"]]}"#;
    let cut = format!(r#"faults=[{{at="2s",for="13s",through_calm=true,{groups}}}]"#);
    let isolated = scenario::<Etcd>("steady").set(&cut).set("checks.always=[]");
    isolated.seed(0).finds("lock-is-acquired");
}

#[test]
fn finds_lock_granted_without_lease_check() {
    assert_finds_bug::<Etcd>("lock-skips-lease-check", 0, "lock-in-turn/without-lease");
}

#[test]
fn finds_stale_leader_revoking_leases() {
    assert_finds_bug::<Etcd>("stale-leader-revokes", 0, "lease-lasts/ended-early");
}

#[test]
fn finds_watch_missing_delete_after_compaction() {
    assert_finds_bug::<Etcd>("watch-loses-delete-at-compaction", 11, "watch-complete/missed");
}
