//! Tests the third-party `openraft` crate under partitions and on disks that lose synced writes.

use squall::Check;
use squall::prelude::*;
use squall_protocols::openraft::OpenRaft;

fn partition() -> Check {
    squall::check::<OpenRaft>().scenario("../scenarios/openraft/partition.toml")
}

#[test]
fn it_keeps_its_promises_under_cuts_crashes_and_loss() {
    partition().seeds(0..2).twice_every(2).holds();
}

#[test]
fn a_lagging_server_gets_a_snapshot() {
    let reaches = "checks.sometimes=[\"snapshot-taken\", \"snapshot-installed\"]";
    let scenario = partition().set("config.snapshot_every=20").set(reaches);
    scenario.set("config.max_in_snapshot_log_to_keep=10").seeds(0..2).holds();
}

/// A scenario in which every server loses synced data, including votes and log entries.
const LIES: &str = scenario! {
    [scenario] duration = "20s" calm = "5s"
    [cluster] nodes = 3 clients = 3
    [budget] wiped = 3
    [[faults]] at = "0s" for = "10s" nodes = "all" disk = { lie = "100%" }
    [[faults]] at = "8s" nodes = "all" crash = { down = "500ms", unsynced = "drop" }
};

#[test]
fn servers_that_forget_are_found_out() {
    let lies = squall::check::<OpenRaft>().scenario(LIES);
    lies.clone().seed(0).finds("election-safety");
    lies.seed(6).finds("linearizable");
}
