//! Runs the etcd scenarios: the properties hold, a lock without guarded writes allows lost updates,
//! and every planted bug is found.

use crate::helpers::{assert_finds_bug, count_runs_reaching, scenario};
use squall::engine::scenario::fault::Unsynced;
use squall::engine::scenario::tables::Nodes;
use squall::prelude::*;
use squall::{Check, Harness};
use squall_protocols::etcd::{Answer, Config, Etcd, Message, Operation, Outcome, Timer};
use std::collections::{BTreeMap, BTreeSet};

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

/// The writes end before the members crash, so every later read must return the last one.
#[test]
fn restarted_member_never_answers_from_an_older_store() {
    let text = "
        [scenario]
        duration = '15s'
        calm = '1s'
        [config]
        serializable = true
        [cluster]
        nodes = { etcd = 3 }
        clients = 2
        [workload]
        arrivals = { even = '100/s' }
        mix = { read = 1 }
        phases = [
            { name = 'idle', at = '0s', for = '3s', arrivals = { even = '1/s' } },
            { name = 'writes', at = '3s', for = '1s', mix = { write = 1 } },
            { name = 'end', at = '4s', for = '1s', arrivals.even = '1/s', mix.write = 1 },
        ]
        [[faults]]
        at = '5s'
        nodes = 'etcd1'
        crash = { down = '1s' }
        [[faults]]
        at = '5s'
        nodes = ['etcd2', 'etcd3']
        crash = { down = '5s' }";
    squall::check::<Etcd>().scenario(text).seeds(0..3).holds();
}

#[test]
fn lock_is_not_checked_without_workers() {
    let reads = scenario::<Etcd>("serializable-reads").set("config.serializable=false").seed(0);
    let crash = reads.set("faults=[{at='2s',nodes='etcd1',crash={for_good=true}}]");
    let (_, outcome) = crash.clone().outcomes().next().unwrap();
    assert_eq!((outcome.violation(), &outcome.oversights[..]), (None, &[][..]));
    assert!(outcome.standings.iter().all(|status| status.name != "lock-is-acquired"));
    let (_, outcome) =
        crash.set("checks.eventually=['lock-is-acquired']").outcomes().next().unwrap();
    assert_eq!(
        outcome.oversights[0].sentence,
        "`lock-is-acquired` is not checked, because the cluster has no worker."
    );
}

/// Makes a worker request `count` leases, and returns their ids. Each grant arrives after its TTL.
fn request_leases(worker: &mut Harness<Etcd>, count: usize) -> Vec<u64> {
    worker.fire(Timer::Rest);
    let next_lease = |_| {
        let sent = worker.take_sent();
        let [(member, Message::Ask(request))] = &sent[..] else { panic!("{sent:?}") };
        let Operation::Grant { lease, ttl } = *request.operation() else { panic!("{sent:?}") };
        worker.wait(ttl);
        let granted = Answer { revision: Default::default(), result: Outcome::Done };
        worker.deliver(*member, Message::Tell(request.reply(granted)));
        lease.0
    };
    (0..count).map(next_lease).collect()
}

#[test]
fn lease_ids_are_unique_across_restarts_and_workers() {
    let kinds = BTreeMap::from([("etcd".to_string(), 1), ("worker".to_string(), 101)]);
    let mut leases = BTreeSet::new();
    for index in [1, 101] {
        let nodes = Nodes::Kinds(kinds.clone());
        let mut worker = Harness::<Etcd>::new(Config::default(), nodes, NodeId::node(index), 1);
        for _ in 0..2 {
            leases.extend(request_leases(&mut worker, 250));
            worker.crash(Unsynced::Drop);
            let _ = worker.take_sent();
        }
    }
    assert_eq!(leases.len(), 1000);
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
fn rolling_restart_expires_no_lease() {
    let restart = scenario::<Etcd>("rolling-restart").seeds(0..10);
    restart.clone().holds();
    assert_eq!(count_runs_reaching(&restart, "lease-expired"), 0);
}

/// A power loss closes no connection, so only a repeated renewal reaches another member in time.
#[test]
fn unanswered_renewal_is_repeated() {
    let crash = r#"faults=[{at="5s..9s",nodes=["etcd1","etcd2"],crash={unsynced="drop"}}]"#;
    let crash = scenario::<Etcd>("rolling-restart").set(crash).set("cluster.nodes.etcd=5");
    let crash = crash.set("config.session_ttl=6s").set("config.work=1m");
    let crash = crash.set("scenario.duration=25s").set(r#"checks.sometimes=["lease-expired"]"#);
    assert_eq!(count_runs_reaching(&crash.seeds(0..10), "lease-expired"), 0);
}

/// Runs workers without clients until 700 ms after `fault`, which is less than an election timeout.
/// The lock must be acquired in the last 400 ms.
fn lock_soon_after(fault: &str) -> Check {
    let workers = scenario::<Etcd>("guarded-lock").set("config.election_timeout=1s");
    let workers = workers.set(&format!(r#"faults=[{{at="5s",{fault}}}]"#));
    let workers = workers.set("scenario.duration=5700ms").set("scenario.calm=400ms");
    workers.set("config.work=20ms").set("checks.sometimes=[]").seeds(0..5)
}

#[test]
fn stopping_leader_transfers_leadership() {
    let restart = lock_soon_after(r#"nodes="leader",restart={down="200ms"}"#);
    restart.clone().holds();
    restart.set("cluster.nodes.etcd=5").holds();
    let kill = lock_soon_after(r#"nodes="leader",crash={down="200ms",unsynced="keep"}"#);
    assert_eq!(kill.finds("lock-is-acquired").len(), 5);
}

#[test]
fn stopping_worker_revokes_its_lease() {
    lock_soon_after(r#"nodes="holder",within="200ms",restart={down="200ms"}"#).holds();
    let kill = lock_soon_after(r#"nodes="holder",within="200ms",crash={down="200ms"}"#);
    kill.finds("lock-is-acquired");
}

/// The grant waits for the first election, which takes most of the TTL.
#[test]
fn slowly_granted_lease_is_renewed() {
    let slow = scenario::<Etcd>("guarded-lock").set("config.election_timeout=1s").set("faults=[]");
    let slow = slow.set("scenario.duration=6s").set(r#"checks.sometimes=["lease-expired"]"#);
    assert_eq!(count_runs_reaching(&slow.seeds(0..5), "lease-expired"), 0);
}

#[test]
fn job_longer_than_ttl_keeps_its_lease() {
    let long = scenario::<Etcd>("lock-after-pause").set("faults=[]").set("config.work=7s");
    let long = long.set("scenario.duration=30s").set("scenario.calm=10s").seeds(0..5);
    long.clone().set(r#"checks.sometimes=["written"]"#).holds();
    let long = long.set(r#"checks.sometimes=["lease-expired"]"#);
    assert_eq!(count_runs_reaching(&long, "lease-expired"), 0);
}

#[test]
fn watch_in_minority_moves_only_with_require_leader() {
    let cut = scenario::<Etcd>("require-leader").seeds(0..5);
    cut.clone().holds();
    let default = cut.set("config.require_leader=false").set("checks.sometimes=[]");
    assert_eq!(default.finds("watchers-catch-up").len(), 5);
}

/// Each new leader resets the lease to its full TTL.
#[test]
fn lease_of_dead_worker_outlasts_its_ttl_while_leaders_change() {
    let restart = |at: u32| format!(r#"{{at="{at}s",nodes="leader",restart={{down="1s"}}}}"#);
    let dies = r#"{at="5s",nodes="holder",within="2s",crash={for_good=true}}"#;
    let run = |faults: &str| {
        let run = scenario::<Etcd>("guarded-lock").set(&format!("faults=[{faults}]"));
        let run = run.set("config.session_ttl=10s").set("config.work=1s");
        run.set("scenario.duration=32s").set("checks.sometimes=[]").seed(0)
    };
    run(dies).holds();
    run(&format!("{dies},{}", [10, 18, 26].map(restart).join(","))).finds("lock-is-acquired");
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

/// The paused leader is not observed, so the most advanced server lacks the lease.
#[test]
fn lease_that_followers_have_not_applied_has_not_ended() {
    let text = "
        [scenario]
        duration = '2s'
        [cluster]
        nodes = { etcd = 3, worker = 3, watcher = 1 }
        clients = 1
        [[faults]]
        when = { nodes = 'leader', message = 'Tell', point = 'after-send', nth = 3 }
        nodes = 'it'
        for = '50ms'
        pause = {}
        [vary]
        'faults.pause-1.when.nth' = '1..4'
        [checks]
        always = ['lease-lasts']";
    squall::check::<Etcd>().scenario(text).seeds(0..20).holds();
}
