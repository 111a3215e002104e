//! Runs the Eureka scenarios: registries converge, self-preservation mode prevents evictions, and
//! every planted bug is found.

use crate::helpers::{assert_finds_bug, scenario};
use squall_protocols::eureka::Eureka;

#[test]
fn registries_track_instances_without_faults() {
    scenario::<Eureka>("steady").seeds(0..5).holds();
}

#[test]
fn self_preservation_keeps_killed_instances_registered() {
    scenario::<Eureka>("killed-instances").seeds(0..5).holds();
}

#[test]
fn partition_does_not_evict_instances() {
    scenario::<Eureka>("partition").seeds(0..10).holds();
}

#[test]
fn isolated_instance_is_never_registered() {
    let cut = r#"faults=[{at="0s",for="15m",through_calm=true,partition={isolate="instance1"}}]"#;
    let cut = scenario::<Eureka>("steady").set(cut).set("config.redeploy_interval=0s");
    cut.seed(0).finds("registries-agree");
}

#[test]
fn finds_mismatched_renewal_interval() {
    assert_finds_bug::<Eureka>("renewal-interval-not-told", 0, "preserves-itself/evicted");
}

#[test]
fn finds_registry_forwarding_replicated_updates() {
    assert_finds_bug::<Eureka>("replication-forwards", 0, "cancelled-stays-away/came-back");
}
