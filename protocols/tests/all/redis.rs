//! Runs the Redis scenarios: the correct implementation passes, and every planted bug is found.

use crate::trial::{check_bug, count_reached, scenario};
use squall::Harness;
use squall::engine::scenario::fault::Unsynced;
use squall::engine::scenario::tables::Nodes;
use squall::models::Key;
use squall::prelude::*;
use squall_protocols::redis::{Config, Message, Redis, StoreOp, Timer};
use std::collections::BTreeMap;

#[test]
fn replicas_have_what_the_primary_has_when_nothing_goes_wrong() {
    scenario::<Redis>("steady").seeds(0..5).holds();
}

#[test]
fn a_new_primary_that_fails_is_replaced_as_fast_as_the_first() {
    scenario::<Redis>("second-failover").seeds(0..10).holds();
}

#[test]
fn a_primary_with_a_full_disk_refuses_writes_and_is_replaced() {
    let storm = scenario::<Redis>("full-disk").seeds(0..5);
    storm.clone().holds();
    let snapshots = storm
        .set("config.append_only=false")
        .set("config.save=[{ after = \"2s\", changes = 1 }]")
        .set("checks.sometimes=[]");
    assert_eq!(count_reached(&snapshots, "disk-refused"), 5);
    let regardless = snapshots.set("config.stop_writes_on_bgsave_error=false");
    assert_eq!(count_reached(&regardless, "disk-refused"), 0);
}

/// Writes a key to a standalone server, crashes the server after `time`, and returns the result of
/// reading the key back.
fn left_after(config: Config, time: Span) -> String {
    let kinds = [("redis", 1), ("sentinel", 1)];
    let kinds: BTreeMap<String, u32> =
        kinds.into_iter().map(|(kind, count)| (kind.to_string(), count)).collect();
    let mut server: Harness<Redis> = Harness::new(config, Nodes::Kinds(kinds), NodeId::node(0), 1);
    let client = NodeId::client(0);
    let set = server.request(StoreOp::Set { key: Key(1), value: 7 });
    server.deliver(client, Message::Ask(set));
    server.wait(time);
    // Once-per-second tasks run on every tenth cron tick.
    (0..10).for_each(|_| server.fire(Timer::Cron));
    server.crash(Unsynced::Drop);
    let _ = server.sent();
    let get = server.request(StoreOp::Get { key: Key(1) });
    server.deliver(client, Message::Ask(get));
    match server.sent().as_slice() {
        [(_, Message::Tell(reply))] => reply.to_string(),
        sent => panic!("{sent:?}"),
    }
}

#[test]
fn by_default_a_crash_leaves_what_the_last_snapshot_has() {
    let minutes = |minutes: u64| left_after(Config::default(), Span::secs(60 * minutes));
    assert_eq!(minutes(59), "nil", "`save 3600 1`");
    assert_eq!(minutes(61), "7");
}

#[test]
fn finds_stale_replica_promoted() {
    check_bug::<Redis>("stale-replica-promoted", 0, "fresh-replica-promoted");
}

#[test]
fn finds_votes_twice() {
    check_bug::<Redis>("votes-twice", 2, "one-leader-per-epoch");
}

#[test]
fn finds_resync_past_divergence() {
    check_bug::<Redis>("resync-past-divergence", 0, "same-history-same-data");
}

#[test]
fn finds_old_primary_left_alone() {
    check_bug::<Redis>("old-primary-left-alone", 0, "convergent");
}
