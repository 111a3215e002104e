//! Runs the Consul scenarios: the properties hold, a lock without a sequencer allows lost updates,
//! and every planted bug is found.

use crate::helpers::{assert_finds_bug, count_runs_reaching, scenario};
use squall::Harness;
use squall::engine::scenario::fault::Unsynced;
use squall::engine::scenario::tables::Nodes;
use squall::prelude::*;
use squall_protocols::consul::{Answer, Config, Consul, Message, Operation, Outcome, Timer};
use std::collections::{BTreeMap, BTreeSet};

#[test]
fn properties_hold_without_faults() {
    scenario::<Consul>("steady").seeds(0..5).holds();
}

#[test]
fn properties_hold_under_all_faults() {
    scenario::<Consul>("everything").seeds(0..30).holds();
}

#[test]
fn lock_without_sequencer_allows_lost_updates() {
    let pause = scenario::<Consul>("lock-after-pause");
    pause.clone().seeds(0..5).finds("no-lost-update");
    pause.set("config.sequencer=true").seeds(0..10).holds();
}

#[test]
fn instance_is_listed_after_a_crash_during_its_first_registration() {
    let crash = "{ when = { nodes = 'agent1', point = 'before-sync' }, nodes = 'it', \
                 crash = { down = '1s', unsynced = 'drop' } }";
    scenario::<Consul>("steady")
        .set(&format!("faults=[{crash}]"))
        .allow("idle-clients")
        .seed(0)
        .holds();
}

#[test]
fn session_ids_are_unique_across_restarts() {
    let kinds = BTreeMap::from([("server".to_string(), 1), ("agent".to_string(), 1)]);
    let nodes = Nodes::Kinds(kinds);
    let mut agent = Harness::<Consul>::new(Config::default(), nodes, NodeId::node(1), 1);
    let mut sessions = BTreeSet::new();
    for _ in 0..2 {
        for _ in 0..1100 {
            let _ = agent.take_sent();
            agent.fire(Timer::Rest);
            let sent = agent.take_sent();
            let [(server, Message::Ask(request))] = &sent[..] else { panic!("{sent:?}") };
            let Operation::Open(session) = *request.operation() else { panic!("{sent:?}") };
            assert!(sessions.insert(session), "{session} was used before");
            let refused = Answer { index: Default::default(), result: Outcome::Refused };
            agent.deliver(*server, Message::Tell(request.reply(refused)));
        }
        agent.crash(Unsynced::Drop);
    }
}

#[test]
fn stale_reads_are_not_linearizable() {
    let cut = r#"faults=[{at="5s",for="10s",partition={isolate="server3"}}]"#;
    let reads = scenario::<Consul>("steady").set(cut);
    reads.clone().set("config.consistency=stale").seeds(0..5).finds("linearizable");
    reads.set("config.consistency=consistent").seeds(0..5).holds();
}

/// While the servers are unreachable, no client acquires the lock and no consumer discovers a
/// service instance.
#[test]
fn isolating_servers_blocks_locking_and_discovery() {
    let cut = r#"faults=[{at="0s",for="30s",through_calm=true,partition={isolate="server"}}]"#;
    let cut = scenario::<Consul>("steady").set(cut).set("checks.sometimes=[]").seed(0);
    cut.clone().set("checks.eventually=[\"lock-is-acquired\"]").finds("lock-is-acquired");
    cut.set("checks.eventually=[\"consumers-know\"]").finds("consumers-know");
}

#[test]
fn job_longer_than_ttl_keeps_its_session() {
    let long = scenario::<Consul>("holder-cut").set("faults=[]").set("config.session_ttl=15s");
    // The first election then delays the creation of the sessions by most of their TTL.
    let long = long.set("config.raft_multiplier=5").seeds(0..3);
    long.clone().set(r#"checks.sometimes=["written"]"#).holds();
    let long = long.set(r#"checks.sometimes=["declared-dead","session-ended"]"#);
    assert_eq!(count_runs_reaching(&long, "declared-dead"), 0);
    assert_eq!(count_runs_reaching(&long, "session-ended"), 0);
}

#[test]
fn holder_that_is_cut_off_loses_an_update_without_sequencer() {
    let cut = scenario::<Consul>("holder-cut").seeds(0..3);
    assert_eq!(cut.clone().finds("no-lost-update").len(), 3);
    cut.set("config.sequencer=true").set(r#"checks.sometimes=["refused"]"#).holds();
}

/// All three agents request the lock at 20 s, so the third gets it at 24 s unless it sleeps.
#[test]
fn waiter_takes_released_lock_at_once() {
    let queue = scenario::<Consul>("steady").set("config.rest=20s").set("config.work=2s");
    queue.set("scenario.duration=25s").set("scenario.calm=1s").seeds(0..5).holds();
}

#[test]
fn blocking_query_is_repeated_after_leader_stops() {
    let restart = scenario::<Consul>("leader-restart").seeds(0..5);
    restart.clone().holds();
    let power_loss = r#"faults=[{at="10s",nodes="leader",crash={down="2s",unsynced="drop"}},
        {at="20s",nodes="agent3",crash={for_good=true}}]"#;
    restart.set(power_loss).holds();
}

#[test]
fn stopping_agent_leaves_instead_of_failing() {
    let restart = r#"faults=[{at="10s",nodes="agent1",restart={down="40s"}}]"#;
    let restart = scenario::<Consul>("leader-restart").set(restart).seeds(0..5);
    let restart = restart.set("scenario.calm=10s");
    restart.clone().set(r#"checks.sometimes=["left"]"#).holds();
    assert_eq!(count_runs_reaching(&restart, "declared-dead"), 0);
}

/// An agent resumes and renews its session while the leader's invalidation is being committed.
#[test]
fn renewal_that_races_with_invalidation_does_not_extend_session() {
    let pause = r#"faults=[{at="10s..11s",for="3s..4s",nodes="agent",pause={}}]"#;
    let race = scenario::<Consul>("lock-after-pause").set(pause).set("config.sequencer=true");
    let race = race.set("network.latency=100ms").set("scenario.duration=25s");
    race.set(r#"checks.sometimes=["session-ended"]"#).seeds(0..20).holds();
}

#[test]
fn finds_session_timer_not_reset_on_new_leader() {
    assert_finds_bug::<Consul>(
        "session-timer-not-reset-on-new-leader",
        0,
        "session-lasts/ended-early",
    );
}

#[test]
fn finds_anti_entropy_deregistering_live_instance() {
    assert_finds_bug::<Consul>("anti-entropy-replaces-warm-node", 0, "instance-stays/deregistered");
}

/// The lock delay is measured on the current leader's clock, so it ends too soon if that clock runs
/// fast.
#[test]
fn fast_clock_shortens_lock_delay() {
    let pause = scenario::<Consul>("lock-after-pause").set("config.sequencer=true");
    let pause = pause.set("checks.always=[\"lock-delay\"]").set("config.lock_retry_time=100ms");
    pause.clone().seeds(0..10).holds();
    pause.set("clocks.drift=\"50%\"").seeds(0..10).finds("lock-delay/too-soon");
}
