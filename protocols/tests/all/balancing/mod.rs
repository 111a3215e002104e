//! Tests load balancing with its scenarios and planted bugs, and compares it with queueing theory.

mod discovery;
mod queueing_theory;
mod requests;

use crate::helpers::{assert_finds_bug, scenario};
use squall_protocols::balancing::Balancing;

#[test]
fn goodput_recovers_after_load_surge() {
    scenario::<Balancing>("retry-storm").seeds(0..1).holds();
}

#[test]
fn backend_failure_impact_matches_nginx_and_haproxy() {
    scenario::<Balancing>("dead-backend").seeds(0..5).holds();
    scenario::<Balancing>("stalled-backend").seeds(0..5).holds();
}

#[test]
fn checks_remove_stalled_backend_even_if_their_timeout_exceeds_their_interval() {
    let stalled = scenario::<Balancing>("stalled-backend")
        .set("config.checks={ inter = '200ms', fastinter = '200ms', timeout = '1s' }")
        .set("checks.sometimes=['backend-down', 'backend-up']");
    stalled.seeds(0..2).holds();
}

#[test]
fn properties_hold_under_all_faults() {
    scenario::<Balancing>("everything").seeds(0..20).holds();
}

#[test]
fn properties_hold_with_three_tiers() {
    scenario::<Balancing>("three-tiers").seeds(0..20).holds();
}

#[test]
fn finds_queued_requests_sent_to_failed_backend() {
    assert_finds_bug::<Balancing>("keeps-queue", 0, "out-left-alone/misplaced");
}

#[test]
fn finds_retries_without_budget() {
    assert_finds_bug::<Balancing>("retry-storm", 0, "goodput/out-of-bounds");
}

#[test]
fn finds_failing_backend_treated_as_healthy() {
    assert_finds_bug::<Balancing>("errors-look-healthy", 0, "error-ratio/out-of-bounds");
}

#[test]
fn finds_missing_slow_start() {
    assert_finds_bug::<Balancing>("no-slow-start", 0, "latency/out-of-bounds");
}

#[test]
fn finds_missing_health_check_hysteresis() {
    assert_finds_bug::<Balancing>("no-hysteresis", 0, "state-changes/out-of-bounds");
}

#[test]
fn finds_duplicate_post_requests() {
    assert_finds_bug::<Balancing>("resends-posts", 0, "at-most-once/done-twice");
}

#[test]
fn finds_unlimited_backend_ejections() {
    assert_finds_bug::<Balancing>("ejects-without-limit", 0, "ejection-limit/too-many");
}

#[test]
fn finds_circuit_breaker_shared_by_all_backends() {
    assert_finds_bug::<Balancing>("one-breaker", 0, "own-breaker/healthy-refused");
}

#[test]
fn finds_half_open_breaker_admitting_all_requests() {
    assert_finds_bug::<Balancing>("half-open-lets-all-through", 0, "probe-alone/several");
}

#[test]
fn finds_ignored_load_bound() {
    assert_finds_bug::<Balancing>("ignores-load-bound", 0, "load-bound/exceeded");
}
