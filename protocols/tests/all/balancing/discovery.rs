//! Tests service discovery for balancers: delayed, empty and stale backend lists, and request loss
//! during rolling updates.

use crate::helpers::{assert_finds_bug, scenario};
use squall_protocols::balancing::Balancing;

#[test]
fn balancers_discover_backends_under_faults() {
    scenario::<Balancing>("discovery").seeds(0..20).holds();
}

#[test]
fn rolling_update_loses_requests_without_pre_stop_delay() {
    let update = scenario::<Balancing>("rolling-update");
    update.clone().seeds(0..3).finds("update-loses-nothing/refused");
    scenario::<Balancing>("rolling-update-pre-stop").seeds(0..10).holds();
    // With DNS polling, the backend list stays stale for longer than the pre-stop delay.
    let late = scenario::<Balancing>("rolling-update-pre-stop").set("config.discovery.source=dns");
    late.clone().seeds(0..3).finds("update-loses-nothing/refused");
    late.set("config.update.pre_stop=6s").seeds(0..10).holds();
}

#[test]
fn rolling_update_loses_requests_that_outlast_grace_period() {
    let long = scenario::<Balancing>("rolling-update-pre-stop").set("measures={}");
    let long = long.set(r#"config.backend.service={exponential={mean="2s"}}"#);
    let long = long.set(r#"workload.arrivals={even="4/s"}"#).set("workload.timeout=20s");
    let long = long.set("config.deadline=20s").set("checks.sometimes=[]");
    long.clone().seeds(0..5).holds();
    let short = long.set("config.update.termination_grace_period=3s");
    short.seeds(0..5).finds("update-loses-nothing/cut-off");
}

#[test]
fn rolling_update_loses_requests_without_readiness_probe() {
    let early = scenario::<Balancing>("rolling-update-pre-stop");
    let early = early.set("config.update.readiness_probe=false");
    early.seeds(0..3).finds("update-loses-nothing/refused");
}

#[test]
fn empty_registry_fails_requests_but_registry_outage_does_not() {
    scenario::<Balancing>("registry-lost").seeds(0..5).holds();
    let empty = scenario::<Balancing>("empty-list");
    empty.clone().seeds(0..3).finds("refused/out-of-bounds");
    empty.clone().set("config.checks={}").seeds(0..5).holds();
    let trusting = empty.set("config.checks={}");
    let trusting = trusting.set("config.discovery.ignore_health_on_host_removal=true");
    trusting.seeds(0..3).finds("refused/out-of-bounds");
}

#[test]
fn partitioned_balancer_keeps_stale_backend_list() {
    let cut = r#"faults=[{at="4s",for="1h",through_calm=true,partition={isolate="balancer1"}}]"#;
    let slow_update = scenario::<Balancing>("rolling-update-pre-stop").set("checks.sometimes=[]");
    let slow_update = slow_update.set("config.update.startup=1h").set("config.update.gap=1h");
    slow_update.clone().seeds(0..2).holds();
    let cut = slow_update.set(cut).set("measures={}").set("checks.always=[]");
    cut.seeds(0..2).finds("lists-agree");
}

#[test]
fn panic_threshold_spreads_load_over_all_backends() {
    let panic = scenario::<Balancing>("panic-threshold");
    panic.clone().seeds(0..1).holds();
    panic.set("config.panic_threshold=0%").seeds(0..1).finds("goodput/out-of-bounds");
}

#[test]
fn finds_stale_plan_overwriting_newer_plan() {
    assert_finds_bug::<Balancing>("older-plan-overwrites", 0, "newest-plan/went-back");
}
