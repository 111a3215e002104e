//! Tests load balancing with its scenarios and planted bugs, and compares it with queueing theory.

mod calls;
mod discovery;
mod theory;

use crate::trial::{check_bug, scenario};
use squall_protocols::balancing::Balancing;

#[test]
fn a_surge_is_over_when_it_is_over() {
    scenario::<Balancing>("retry-storm").seeds(0..1).holds();
}

#[test]
fn a_dead_or_stalled_backend_costs_what_it_does_with_nginx_and_haproxy() {
    scenario::<Balancing>("dead-backend").seeds(0..5).holds();
    scenario::<Balancing>("stalled-backend").seeds(0..5).holds();
}

#[test]
fn it_survives_everything() {
    scenario::<Balancing>("everything").seeds(0..20).holds();
}

#[test]
fn three_tiers_keep_what_two_promise() {
    scenario::<Balancing>("three-tiers").seeds(0..20).holds();
}

#[test]
fn finds_a_queue_that_outlives_its_backend() {
    check_bug::<Balancing>("keeps-queue", 0, "out-left-alone/misplaced");
}

#[test]
fn finds_retries_without_budget() {
    check_bug::<Balancing>("retry-storm", 0, "goodput/out-of-bounds");
}

#[test]
fn finds_errors_that_look_healthy() {
    check_bug::<Balancing>("errors-look-healthy", 0, "error-ratio/out-of-bounds");
}

#[test]
fn finds_no_slow_start() {
    check_bug::<Balancing>("no-slow-start", 0, "latency/out-of-bounds");
}

#[test]
fn finds_no_hysteresis() {
    check_bug::<Balancing>("no-hysteresis", 0, "state-changes/out-of-bounds");
}

#[test]
fn finds_resent_posts() {
    check_bug::<Balancing>("resends-posts", 0, "at-most-once/done-twice");
}

#[test]
fn finds_ejections_without_limit() {
    check_bug::<Balancing>("ejects-without-limit", 0, "ejection-limit/too-many");
}

#[test]
fn finds_one_breaker_for_all() {
    check_bug::<Balancing>("one-breaker", 0, "own-breaker/healthy-refused");
}

#[test]
fn finds_a_half_open_breaker_that_lets_all_through() {
    check_bug::<Balancing>("half-open-lets-all-through", 0, "probe-alone/several");
}

#[test]
fn finds_a_load_bound_that_is_ignored() {
    check_bug::<Balancing>("ignores-load-bound", 0, "load-bound/exceeded");
}
