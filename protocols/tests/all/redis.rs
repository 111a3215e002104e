//! Runs the Redis scenarios: the correct implementation passes, and every planted bug is found.

use crate::helpers::{assert_finds_bug, count_runs_reaching, counts, scenario};
use squall::Harness;
use squall::engine::scenario::fault::Unsynced;
use squall::engine::scenario::tables::Nodes;
use squall::models::Key;
use squall::prelude::*;
use squall_protocols::redis::{Config, Message, Redis, StoreOp, Timer};
use std::collections::BTreeMap;

#[test]
fn replicas_match_primary_without_faults() {
    scenario::<Redis>("steady").seeds(0..5).holds();
}

#[test]
fn second_failover_is_as_fast_as_first() {
    scenario::<Redis>("second-failover").seeds(0..10).holds();
}

#[test]
fn primary_with_full_disk_rejects_writes_and_fails_over() {
    let storm = scenario::<Redis>("full-disk").seeds(0..5);
    storm.clone().holds();
    let snapshots = storm
        .set("config.append_only=false")
        .set("config.save=[{ after = \"2s\", changes = 1 }]")
        .set("checks.sometimes=[]");
    assert_eq!(count_runs_reaching(&snapshots, "disk-refused"), 5);
    let ignoring_errors = snapshots.set("config.stop_writes_on_bgsave_error=false");
    assert_eq!(count_runs_reaching(&ignoring_errors, "disk-refused"), 0);
}

/// Writes a key to a standalone server, crashes the server after `time`, and returns the result of
/// reading the key back.
fn read_after_crash(config: Config, time: Span) -> String {
    read_after(config, |server| {
        server.wait(time);
        // Once-per-second tasks run on every tenth cron tick.
        (0..10).for_each(|_| server.fire(Timer::Cron));
        server.crash(Unsynced::Drop);
    })
}

fn read_after(config: Config, restart: impl FnOnce(&mut Harness<Redis>)) -> String {
    let kinds = [("redis", 1), ("sentinel", 1)];
    let kinds: BTreeMap<String, u32> =
        kinds.into_iter().map(|(kind, count)| (kind.to_string(), count)).collect();
    let mut server: Harness<Redis> = Harness::new(config, Nodes::Kinds(kinds), NodeId::node(0), 1);
    let client = NodeId::client(0);
    let set = server.request(StoreOp::Set { key: Key(1), value: 7 });
    server.deliver(client, Message::Ask(set));
    restart(&mut server);
    let _ = server.take_sent();
    let get = server.request(StoreOp::Get { key: Key(1) });
    server.deliver(client, Message::Ask(get));
    match server.take_sent().as_slice() {
        [(_, Message::Tell(reply))] => reply.to_string(),
        sent => panic!("{sent:?}"),
    }
}

#[test]
fn server_restores_last_snapshot_after_crash_by_default() {
    let minutes = |minutes: u64| read_after_crash(Config::default(), Span::secs(60 * minutes));
    assert_eq!(minutes(59), "nil", "`save 3600 1`");
    assert_eq!(minutes(61), "7");
}

#[test]
fn shutdown_saves_data_unless_persistence_is_off() {
    let read_after_shutdown = |config| {
        read_after(config, |server| {
            server.shutdown();
            server.crash(Unsynced::Drop);
        })
    };
    assert_eq!(read_after_shutdown(Config::default()), "7");
    assert_eq!(read_after_shutdown(Config { append_only: true, ..Config::default() }), "7");
    assert_eq!(read_after_shutdown(Config { save: Vec::new(), ..Config::default() }), "nil");
}

#[test]
fn replicas_continue_from_snapshot_of_restarted_primary() {
    scenario::<Redis>("steady")
        .set("config.append_only=false")
        .set("faults=[{ at = '5s', nodes = 'primary', restart = { down = '100ms' } }]")
        .set("checks.sometimes=['partial-resync']")
        .seeds(0..5)
        .holds();
}

/// Returns the number of lost writes in each run. A primary with one replica acknowledges 16
/// writes, and then `faults` are injected.
fn lost_writes(append_only: bool, faults: &str) -> Vec<u64> {
    let text = format!(
        "faults = [{faults}]
        [scenario]
        duration = '70s'
        calm = '35s'
        [cluster]
        nodes = {{ redis = 2, sentinel = 3 }}
        clients = 1
        [config]
        down_after = '3s'
        failover_timeout = '10s'
        append_only = {append_only}
        append_fsync = 'always'
        [workload]
        arrivals = {{ even = '2/s' }}
        mix = {{ get = 1 }}
        phases = [{{ name = 'writes', at = '2s', for = '8s', mix = {{ set = 1 }} }}]"
    );
    counts(&squall::check::<Redis>().scenario(&text).seeds(0..3), "lost-acknowledged-writes")
}

#[test]
fn restarted_replica_keeps_writes_only_with_append_only_file() {
    let faults = "{ at = '12s', nodes = 'redis1', crash = { for_good = true } },
                  { at = '12s', nodes = 'redis2', crash = { down = '8s' } }";
    assert_eq!(lost_writes(true, faults), [0; 3]);
    assert_eq!(lost_writes(false, faults), [16; 3]);
}

#[test]
fn writes_missing_from_restarted_primary_return_with_promoted_replica() {
    let restart = "{ at = '12s', nodes = 'redis1', crash = { down = '100ms' } }";
    assert_eq!(lost_writes(false, restart), [16; 3]);
    let cut = "{ at = '11s', for = '4s', partition = { isolate = 'redis2' } }";
    let dies = "{ at = '14s', nodes = 'redis1', crash = { for_good = true } }";
    assert_eq!(lost_writes(false, &[restart, cut, dies].join(",")), [0; 3]);
}

#[test]
fn writes_that_only_a_dead_primary_has_are_lost() {
    let faults = "{ at = '1500ms', for = '11s', partition = { isolate = 'redis2' } },
                  { at = '12s', nodes = 'redis1', crash = { for_good = true } }";
    assert_eq!(lost_writes(true, faults), [16; 3]);
}

#[test]
fn finds_promotion_of_stale_replica() {
    assert_finds_bug::<Redis>("stale-replica-promoted", 0, "fresh-replica-promoted");
}

#[test]
fn finds_double_vote_in_one_epoch() {
    assert_finds_bug::<Redis>("votes-twice", 2, "one-leader-per-epoch");
}

#[test]
fn finds_partial_resync_of_diverged_replica() {
    assert_finds_bug::<Redis>("resync-past-divergence", 0, "same-history-same-data");
}

#[test]
fn finds_old_primary_never_demoted() {
    assert_finds_bug::<Redis>("old-primary-left-alone", 0, "convergent");
}
