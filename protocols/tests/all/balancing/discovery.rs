//! Tests service discovery for balancers: delayed, empty and stale backend lists, and request loss
//! during rolling updates.

use crate::trial::{check_bug, scenario};
use squall_protocols::balancing::Balancing;

#[test]
fn balancers_learn_who_serves_whatever_happens() {
    scenario::<Balancing>("discovery").seeds(0..20).holds();
}

#[test]
fn an_update_loses_requests_unless_backends_serve_on_for_a_while() {
    let update = scenario::<Balancing>("rolling-update");
    update.clone().seeds(0..3).finds("update-loses-nothing/refused");
    scenario::<Balancing>("rolling-update-pre-stop").seeds(0..10).holds();
    // With DNS polling, the backend list stays stale for longer than the pre-stop delay.
    let late = scenario::<Balancing>("rolling-update-pre-stop").set("config.discovery.source=dns");
    late.clone().seeds(0..3).finds("update-loses-nothing/refused");
    late.set("config.update.pre_stop=6s").seeds(0..10).holds();
}

#[test]
fn an_update_loses_requests_that_take_longer_than_the_grace_period() {
    let long = scenario::<Balancing>("rolling-update-pre-stop").set("measures={}");
    let long = long.set(r#"config.backend.service={exponential={mean="2s"}}"#);
    let long = long.set(r#"workload.arrivals={even="4/s"}"#).set("workload.timeout=20s");
    let long = long.set("config.deadline=20s").set("checks.sometimes=[]");
    long.clone().seeds(0..5).holds();
    let short = long.set("config.update.termination_grace_period=3s");
    short.seeds(0..5).finds("update-loses-nothing/cut-off");
}

#[test]
fn a_backend_that_is_in_the_list_before_it_has_started_loses_requests() {
    let early = scenario::<Balancing>("rolling-update-pre-stop");
    let early = early.set("config.update.readiness_probe=false");
    early.seeds(0..3).finds("update-loses-nothing/refused");
}

#[test]
fn a_registry_that_is_away_costs_nothing_and_one_that_has_forgotten_all_costs_everything() {
    scenario::<Balancing>("registry-lost").seeds(0..5).holds();
    let empty = scenario::<Balancing>("empty-list");
    empty.clone().seeds(0..3).finds("refused/out-of-bounds");
    empty.clone().set("config.checks={}").seeds(0..5).holds();
    let believed = empty.set("config.checks={}");
    let believed = believed.set("config.discovery.ignore_health_on_host_removal=true");
    believed.seeds(0..3).finds("refused/out-of-bounds");
}

#[test]
fn a_balancer_that_no_registry_reaches_does_not_learn_who_serves() {
    let cut = r#"faults=[{at="4s",for="1h",through_calm=true,partition={isolate="balancer1"}}]"#;
    let stays_away = scenario::<Balancing>("rolling-update-pre-stop").set("checks.sometimes=[]");
    let stays_away = stays_away.set("config.update.startup=1h").set("config.update.gap=1h");
    stays_away.clone().seeds(0..2).holds();
    let cut = stays_away.set(cut).set("measures={}").set("checks.always=[]");
    cut.seeds(0..2).finds("lists-agree");
}

#[test]
fn in_a_panic_the_load_stays_on_all_backends() {
    let panic = scenario::<Balancing>("panic-threshold");
    panic.clone().seeds(0..1).holds();
    panic.set("config.panic_threshold=0%").seeds(0..1).finds("goodput/out-of-bounds");
}

#[test]
fn finds_an_older_plan_that_overwrites_a_newer_one() {
    check_bug::<Balancing>("older-plan-overwrites", 0, "newest-plan/went-back");
}
