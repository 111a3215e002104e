//! Runs the Eureka scenarios: registries converge, self-preservation mode prevents evictions, and
//! every planted bug is found.

use crate::trial::{check_bug, scenario};
use squall_protocols::eureka::Eureka;

#[test]
fn registries_know_who_is_there_when_nothing_goes_wrong() {
    scenario::<Eureka>("steady").seeds(0..5).holds();
}

#[test]
fn two_killed_instances_of_ten_stay_in_the_list() {
    scenario::<Eureka>("killed-instances").seeds(0..5).holds();
}

#[test]
fn a_partition_makes_no_registry_forget_anybody() {
    scenario::<Eureka>("partition").seeds(0..10).holds();
}

#[test]
fn no_registry_knows_an_instance_that_reaches_none() {
    let cut = r#"faults=[{at="0s",for="15m",through_calm=true,partition={isolate="instance1"}}]"#;
    let cut = scenario::<Eureka>("steady").set(cut).set("config.redeploy_interval=0s");
    cut.seed(0).finds("registries-agree");
}

#[test]
fn finds_renewal_interval_not_told() {
    check_bug::<Eureka>("renewal-interval-not-told", 0, "preserves-itself/evicted");
}

#[test]
fn finds_replication_forwards() {
    check_bug::<Eureka>("replication-forwards", 0, "cancelled-stays-away/came-back");
}
