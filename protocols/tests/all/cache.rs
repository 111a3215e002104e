//! Runs the cache scenarios and checks that every planted bug is found.

use crate::helpers::{assert_finds_bug, scenario};
use squall::Harness;
use squall::engine::scenario::fault::Unsynced;
use squall::engine::scenario::tables::Nodes;
use squall::prelude::*;
use squall_protocols::cache::{Cache, Config, Message, Ticket};

#[test]
fn expired_hot_key_is_refilled_once() {
    scenario::<Cache>("hot-key").seeds(0..20).holds();
}

#[test]
fn finds_stale_cache_writes() {
    assert_finds_bug::<Cache>("stale-set", 0, "cache-agrees/never");
}

#[test]
fn finds_cache_stampede() {
    assert_finds_bug::<Cache>("stampede", 0, "one-fill/herd");
}

#[test]
fn late_duplicate_of_write_leaves_no_stale_value() {
    let late = "network.reordering={ share = '5%', by = '10ms..500ms' }";
    let duplicates = scenario::<Cache>("everything").set("network.duplication=20%").set(late);
    duplicates.set("config.expire=1m").set("workload.keys=50").seeds(0..10).holds();
}

#[test]
fn lease_from_before_a_crash_is_refused() {
    let kinds = ["web", "cache", "store"].map(|kind| (kind.to_string(), 1));
    let (web, key) = (NodeId::node(0), Key(0));
    let mut cache =
        Harness::<Cache>::new(Config::default(), Nodes::Kinds(kinds.into()), NodeId::node(1), 1);
    let miss = |cache: &mut Harness<Cache>| {
        cache.deliver(web, Message::Get(Ticket { boot: 0, number: 0 }, key));
        match cache.take_sent()[..] {
            [(_, Message::Miss(_, Some(lease)))] => lease,
            ref sent => panic!("{sent:?}"),
        }
    };
    let old_lease = miss(&mut cache);
    cache.crash(Unsynced::Drop);
    miss(&mut cache);
    cache.deliver(web, Message::Set(key, Some(1), old_lease));
    assert_eq!(cache.take_marks(), ["set-refused"]);
}

#[test]
fn second_fill_is_allowed_once_the_first_lease_has_lapsed() {
    let reads = scenario::<Cache>("bugs/stampede").set("config.bug=none").seeds(0..5);
    let reads = reads.set("config.store_time=100ms").set("config.resend=1s");
    reads.clone().set("config.lease=60ms").holds();
    reads
        .allow("idle-clients")
        .set("faults=[{at='60ms',nodes='cache',crash={down='1ms'}}]")
        .holds();
}

#[test]
fn cache_agrees_although_web_servers_are_never_idle() {
    let busy = scenario::<Cache>("hot-key").set("workload.operations=20000");
    let busy = busy.set("workload.arrivals={even='1000/s'}").set("config.store_time=100us");
    busy.set("scenario.duration=2s").set("scenario.calm=1s").seeds(0..3).holds();
}
