//! Runs the Redis Cluster scenarios: the correct implementation passes, and every planted bug is
//! found.

use crate::trial::{check_bug, scenario};
use squall_protocols::redis_cluster::RedisCluster;

#[test]
fn slots_move_and_nothing_is_lost_when_nothing_goes_wrong() {
    scenario::<RedisCluster>("steady").seeds(0..10).holds();
}

#[test]
fn all_agree_after_everything() {
    scenario::<RedisCluster>("everything").seeds(0..20).holds();
}

#[test]
fn a_master_that_is_cut_off_loses_what_it_acknowledges() {
    let scenario = scenario::<RedisCluster>("lost-writes");
    scenario.clone().seeds(0..10).holds();
    let bound = scenario.set("measures.lost-acknowledged-writes={ max = 0 }");
    bound.seeds(0..10).finds("lost-acknowledged-writes");
}

#[test]
fn finds_migration_not_replicated() {
    check_bug::<RedisCluster>("migration-not-replicated", 50, "slots-whole");
}

#[test]
fn finds_setslot_same_epoch() {
    check_bug::<RedisCluster>("setslot-same-epoch", 50, "owners-agree");
}

#[test]
fn finds_votes_twice() {
    check_bug::<RedisCluster>("votes-twice", 44, "one-vote-per-epoch");
}
