//! Runs the cache scenarios and checks that every planted bug is found.

use crate::trial::{check_bug, scenario};
use squall_protocols::cache::Cache;

#[test]
fn a_popular_key_expires_and_is_filled_once() {
    scenario::<Cache>("hot-key").seeds(0..20).holds();
}

#[test]
fn finds_stale_sets() {
    check_bug::<Cache>("stale-set", 0, "cache-agrees/never");
}

#[test]
fn finds_a_herd_of_fills() {
    check_bug::<Cache>("stampede", 0, "one-fill/herd");
}
