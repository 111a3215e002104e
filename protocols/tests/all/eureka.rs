//! Runs the Eureka scenarios: registries converge, self-preservation mode prevents evictions, and
//! every planted bug is found.

use crate::helpers::{assert_finds_bug, count_runs_reaching, counts, scenario};
use squall::Check;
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
fn registries_that_preserve_dead_instances_do_not_agree() {
    let dead = "faults=[{at='5m',nodes=['instance1','instance2'],crash={for_good=true}}]";
    let dead = scenario::<Eureka>("killed-instances").set(dead).set("cluster.nodes.registry=1");
    dead.set("budget={}").seed(0).finds("registries-agree");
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
fn eviction_during_redeployments_does_not_violate_self_preservation() {
    let crash = r#"faults=[{at="2m",nodes="instance1",crash={}}]"#;
    let crash = scenario::<Eureka>("steady").set(crash).set("scenario.duration=20m");
    let crash = crash.set("scenario.calm=5m").seeds(0..10);
    assert!(count_runs_reaching(&crash, "evicted") > 0);
    crash.holds();
}

#[test]
fn registry_with_default_expectation_evicts_instances_that_renew_faster() {
    let fast = scenario::<Eureka>("partition").set("config.expected_client_renewal_interval=30s");
    assert_eq!(fast.seeds(0..5).finds("preserves-itself/evicted").len(), 5);
}

#[test]
fn threshold_of_zero_suspends_eviction() {
    let zero = scenario::<Eureka>("partition").set("config.renewal_percent_threshold=0%");
    assert_eq!(count_runs_reaching(&zero.seeds(0..3), "evicted"), 0);
}

/// Applies `fault` to all registries but the last. A lease survives only one missed renewal.
fn with_one_working_registry(registries: usize, fault: &str) -> Check {
    let failed: Vec<String> = (1..registries).map(|number| format!("registry{number}")).collect();
    scenario::<Eureka>("steady")
        .set(&format!("cluster.nodes.registry={registries}"))
        .set(&format!(r#"faults=[{{at="2m",nodes={failed:?},{fault}}}]"#))
        .set("config.redeploy_interval=0s")
        .set("config.enable_self_preservation=false")
        .set("config.lease_duration=35s")
        .set("config.eviction_interval=1s")
        .set("scenario.duration=7m")
        .set("checks.sometimes=[]")
        .seeds(0..3)
}

#[test]
fn renewal_tries_three_registries_within_one_request() {
    for fault in ["crash={}", "pause={}"] {
        let failover = with_one_working_registry(3, fault);
        assert_eq!(count_runs_reaching(&failover, "evicted"), 0, "{fault}");
        failover.holds();
    }
}

#[test]
fn renewal_does_not_try_a_fourth_registry() {
    assert_eq!(count_runs_reaching(&with_one_working_registry(4, "pause={}"), "evicted"), 3);
}

#[test]
fn instance_cancels_its_lease_on_restart_but_not_on_crash() {
    for (fault, cancelled) in [("restart", 3), ("crash", 0)] {
        let stopped = scenario::<Eureka>("steady")
            .set(&format!(r#"faults=[{{at="2m",nodes="instance1",{fault}={{down="1m"}}}}]"#))
            .set("config.redeploy_interval=0s");
        assert_eq!(count_runs_reaching(&stopped.seeds(0..3), "cancelled"), cancelled, "{fault}");
    }
}

#[test]
fn calls_fail_while_list_of_restarted_registry_is_empty() {
    let text = "
        [scenario]
        duration = '12m'
        [config]
        wait_time_when_sync_empty = '0s'
        [cluster]
        nodes = { registry = 1, instance = 4, consumer = 2 }";
    let steady = squall::check::<Eureka>().scenario(text).seed(1);
    assert_eq!(counts(&steady, "failed-calls"), [0]);
    let restart = steady.set("faults=[{at='406s',nodes='registry1',crash={down='5s'}}]");
    assert_eq!(counts(&restart, "failed-calls"), [60], "two consumers, for one fetch interval");
}

#[test]
fn finds_mismatched_renewal_interval() {
    assert_finds_bug::<Eureka>("renewal-interval-not-told", 0, "preserves-itself/evicted");
}

#[test]
fn finds_registry_forwarding_replicated_updates() {
    assert_finds_bug::<Eureka>("replication-forwards", 0, "cancelled-stays-away/came-back");
}

#[test]
fn late_registration_after_a_restart_is_no_violation() {
    // registry2 receives instance1's first cancellation and re-registration late, while instance1
    // is stopping for the second time.
    let restart = "faults=[{at='100s',for='53s',nodes='registry2',pause={}},\
        {at='105s',nodes='instance1',restart={down='1s'}},\
        {at='150s',for='9s',nodes='registry1',pause={}},\
        {at='151s',nodes='instance1',restart={down='1s'}}]";
    let check = scenario::<Eureka>("everything").set("chaos={}").set("checks={}");
    check.set(restart).seed(0).holds();
}
