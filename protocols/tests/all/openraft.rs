//! Tests the third-party `openraft` crate under partitions and on disks that lose synced writes.

use squall::Check;
use squall::prelude::*;
use squall_protocols::openraft::OpenRaft;

fn partition_scenario() -> Check {
    squall::check::<OpenRaft>().scenario("../scenarios/openraft/partition.toml")
}

#[test]
#[ignore = "slow; `.ci/long slow` runs it"]
fn properties_hold_under_partitions_crashes_and_loss() {
    partition_scenario().seeds(0..2).twice_every(2).holds();
}

#[test]
#[ignore = "slow; `.ci/long slow` runs it"]
fn lagging_server_receives_snapshot() {
    let required_marks = "checks.sometimes=[\"snapshot-taken\", \"snapshot-installed\"]";
    let scenario = partition_scenario().set("config.snapshot_every=20").set(required_marks);
    scenario.set("config.max_in_snapshot_log_to_keep=10").seeds(0..2).holds();
}

/// A scenario in which every server loses synced data, including votes and log entries.
const LYING_DISKS: &str = scenario! {
    [scenario] duration = "20s" calm = "5s"
    [cluster] nodes = 3 clients = 3
    [budget] wiped = 3
    [[faults]] at = "0s" for = "10s" nodes = "all" disk = { lie = "100%" }
    [[faults]] at = "8s" nodes = "all" crash = { down = "500ms", unsynced = "drop" }
};

#[test]
fn lost_synced_writes_violate_safety() {
    let lying_disks = squall::check::<OpenRaft>().scenario(LYING_DISKS);
    lying_disks.clone().seed(0).finds("election-safety");
    lying_disks.seed(6).finds("linearizable");
}
