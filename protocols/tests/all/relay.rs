//! Runs the relay scenarios and checks that every planted bug is found.

use squall::Check;
use squall_protocols::relay::Relay;

const SLOW_BACKEND: &str = "../scenarios/relay/slow-backend.toml";

/// A scenario with crashes, message loss and duplication. Responses can be lost, arrive twice, or
/// answer a request that was sent before a restart.
const STORM: &str = r#"
    [cluster]
    nodes = { proxy = 2, backend = 3 }
    clients = 6
    [network]
    latency = { exponential = { mean = "5ms" } }
    loss = "2%"
    duplication = "2%"
    [chaos]
    crash = { every = "2s", down = "10ms..1s" }
    [workload]
    operations = 600
    retry = { attempts = 3, backoff = "50ms..1s" }
    [checks]
    sometimes = ["gave-up"]
"#;

fn check_scenario(scenario: &str) -> Check {
    squall::check::<Relay>().scenario(scenario)
}

#[test]
fn properties_hold_with_slow_backend() {
    check_scenario(SLOW_BACKEND).seeds(0..20).holds();
}

#[test]
fn responses_match_requests_under_faults() {
    check_scenario(STORM).seeds(0..100).holds();
}

#[test]
fn finds_responses_routed_to_wrong_client() {
    check_scenario(STORM).set("config.bug=answers_in_order").seeds(0..5).finds("linearizable");
}

#[test]
fn finds_duplicate_responses() {
    check_scenario(STORM)
        .set("config.bug=answers_twice")
        .seeds(0..5)
        .finds("answered-once/out-of-balance");
}

#[test]
fn slow_backend_increases_p99_latency() {
    let worst_p99 = |backend: &str| {
        let outcomes = check_scenario(SLOW_BACKEND).set(backend).seeds(0..5).outcomes();
        outcomes.map(|(_, outcome)| outcome.stats.latency.quantile(990)).max().flatten()
    };
    let slow = worst_p99("config.slow.factor=20").expect("operations should complete");
    let baseline = worst_p99("config.slow.factor=1").expect("operations should complete");
    assert!(slow > 2 * baseline, "p99 is {slow} ns, against a baseline of {baseline} ns");
}
