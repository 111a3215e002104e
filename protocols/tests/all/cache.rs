//! Runs the cache scenarios and checks that every planted bug is found.

use crate::helpers::{assert_finds_bug, scenario};
use squall_protocols::cache::Cache;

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
