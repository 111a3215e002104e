//! Runs the etcd scenarios: the properties hold, a lock without guarded writes allows lost updates,
//! and every planted bug is found.

use crate::trial::{check_bug, scenario};
use squall_protocols::etcd::Etcd;

#[test]
fn everybody_gets_what_they_want_when_nothing_goes_wrong() {
    scenario::<Etcd>("steady").seeds(0..5).holds();
}

#[test]
fn it_survives_everything() {
    scenario::<Etcd>("everything").seeds(0..20).holds();
}

/// Reuses the scenario for the real etcd binary. The simulated etcd has a different `[config]`
/// table and different marks, so the test overrides both.
#[test]
fn it_survives_what_real_etcd_does() {
    let real = squall::check::<Etcd>().scenario("../scenarios/programs/etcd.toml");
    let model = real.set("scenario.protocol=etcd").set("config={}");
    model.set("checks.sometimes=['leader-stepped-down']").seeds(0..10).holds();
}

#[test]
fn who_has_missed_what_is_compacted_reads_anew() {
    scenario::<Etcd>("compaction").seeds(0..10).holds();
}

#[test]
fn a_lock_protects_only_what_is_written_under_its_condition() {
    scenario::<Etcd>("lock-after-pause").seeds(0..5).finds("no-lost-update");
    scenario::<Etcd>("guarded-lock").seeds(0..20).holds();
}

#[test]
fn serializable_reads_may_be_old() {
    let reads = scenario::<Etcd>("serializable-reads");
    reads.clone().seed(0).finds("isolation");
    reads.set("config.serializable=false").seeds(0..10).holds();
}

#[test]
fn a_watcher_that_is_cut_off_does_not_catch_up() {
    let cut = r#"faults=[{at="2s",for="13s",through_calm=true,partition={isolate="watcher"}}]"#;
    let alone = scenario::<Etcd>("steady").set(cut);
    alone.set("checks.always=[]").seed(0).finds("watchers-catch-up");
}

#[test]
fn without_a_majority_nobody_gets_the_lock() {
    let groups = r#"partition={groups=[["etcd1"],["etcd2"],["others"]]}"#;
    let cut = format!(r#"faults=[{{at="2s",for="13s",through_calm=true,{groups}}}]"#);
    let alone = scenario::<Etcd>("steady").set(&cut).set("checks.always=[]");
    alone.seed(0).finds("lock-is-acquired");
}

#[test]
fn finds_lock_skips_lease_check() {
    check_bug::<Etcd>("lock-skips-lease-check", 0, "lock-in-turn/without-lease");
}

#[test]
fn finds_stale_leader_revokes() {
    check_bug::<Etcd>("stale-leader-revokes", 0, "lease-lasts/ended-early");
}

#[test]
fn finds_watch_loses_delete_at_compaction() {
    check_bug::<Etcd>("watch-loses-delete-at-compaction", 11, "watch-complete/missed");
}
