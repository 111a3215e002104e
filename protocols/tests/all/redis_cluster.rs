//! Runs the Redis Cluster scenarios: the correct implementation passes, and every planted bug is
//! found.

use crate::helpers::{assert_finds_bug, counts, scenario};
use squall_protocols::redis_cluster::RedisCluster;

#[test]
fn slot_migration_loses_no_data_without_faults() {
    scenario::<RedisCluster>("steady").seeds(0..10).holds();
}

#[test]
fn cluster_converges_after_all_faults() {
    scenario::<RedisCluster>("everything").seeds(20..70).holds();
}

#[test]
fn partitioned_master_loses_acknowledged_writes() {
    let scenario = scenario::<RedisCluster>("lost-writes");
    scenario.clone().seeds(0..10).holds();
    let bound = scenario.set("measures.lost-acknowledged-writes={ max = 0 }");
    bound.seeds(0..10).finds("lost-acknowledged-writes");
}

#[test]
fn restarted_replica_takes_over_only_without_validity_limit() {
    let scenario = scenario::<RedisCluster>("replica-alone");
    scenario.clone().seeds(0..10).holds();
    let unlimited = scenario.set("config.replica_validity_factor=0");
    unlimited.seeds(0..3).finds("lost-acknowledged-writes");
}

#[test]
fn writes_are_lost_with_disk_of_master_unless_replica_takes_over() {
    let scenario = scenario::<RedisCluster>("empty-master");
    scenario.clone().seeds(0..10).holds();
    let scenario = scenario.set("measures.lost-acknowledged-writes={ max = 2 }");
    scenario.clone().seeds(0..3).finds("lost-acknowledged-writes");
    scenario.set("faults.wipe.wipe.down=8s").seeds(0..10).holds();
}

/// Master n1 restarts empty and resynchronises replica n4, while replica n7 is partitioned away.
#[test]
fn writes_missing_from_restarted_master_return_with_promoted_replica() {
    let lost_writes = |faults: &str| {
        let text = format!(
            "faults = [
                {{ at = '7s', for = '3s', partition = {{ isolate = 'n7' }} }},
                {{ at = '7s', nodes = 'n1', wipe = {{ down = '100ms' }} }},
                {faults}
            ]
            [scenario]
            duration = '25s'
            calm = '10s'
            [config]
            node_timeout = '4s'
            [cluster]
            nodes = 7
            clients = 1
            [workload]
            arrivals = {{ even = '10/s' }}
            keys = 12
            mix = {{ read = 1 }}
            phases = [{{ name = 'writes', at = '2s', for = '4s', mix = {{ write = 1 }} }}]"
        );
        let runs = squall::check::<RedisCluster>().scenario(&text).seeds(0..3);
        counts(&runs, "lost-acknowledged-writes")
    };
    assert!(!lost_writes("").contains(&0));
    assert_eq!(
        lost_writes("{ at = '9500ms', nodes = ['n1', 'n4'], crash = { for_good = true } }"),
        [0; 3]
    );
}

#[test]
fn finds_unreplicated_slot_migration() {
    assert_finds_bug::<RedisCluster>("migration-not-replicated", 50, "slots-whole");
}

#[test]
fn finds_setslot_without_epoch_bump() {
    assert_finds_bug::<RedisCluster>("setslot-same-epoch", 50, "owners-agree");
}

#[test]
fn finds_double_vote_in_one_epoch() {
    assert_finds_bug::<RedisCluster>("votes-twice", 44, "one-vote-per-epoch");
}
