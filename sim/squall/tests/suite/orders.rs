//! Tests that each consistency model weaker than linearizability is violated by a register with
//! racing replicas, and satisfied by a single replica.

use squall::Check;
use squall::example::Copies;

const SCENARIO: &str = r#"
    [scenario]
    duration = "2s"
    calm = "1s"
    [cluster]
    nodes = 3
    clients = 2
    [network]
    latency = "1ms..10ms"
    reordering = { share = "20%", by = "20ms..100ms" }
"#;

fn copies(consistency: &str) -> Check {
    let set = format!("checks.consistency={consistency}");
    squall::check::<Copies>().scenario(SCENARIO).set(&set)
}

#[test]
fn copies_that_race_break_every_order() {
    let orders = [
        ("sequential", "sequential/no-order"),
        ("causal", "causal/causal-violation"),
        ("pram", "pram/pram-violation"),
        ("read-your-writes", "read-your-writes/read-your-writes"),
        ("monotonic-reads", "monotonic-reads/monotonic-reads"),
        ("monotonic-writes", "monotonic-writes/monotonic-writes"),
        ("writes-follow-reads", "writes-follow-reads/writes-follow-reads"),
        ("convergent", "convergent/diverged"),
    ];
    for (order, violation) in orders {
        copies(order).seeds(0..20).finds(violation);
    }
}

#[test]
fn one_copy_keeps_every_order() {
    for order in [
        "sequential",
        "causal",
        "pram",
        "read-your-writes",
        "monotonic-reads",
        "monotonic-writes",
        "writes-follow-reads",
        "convergent",
    ] {
        copies(order).set("cluster.nodes=1").seeds(0..5).holds();
    }
}

#[test]
fn a_write_that_nobody_answered_leaves_convergence_decided() {
    let lossy = copies("convergent").set("cluster.nodes=1").set("network.loss=5%");
    lossy.seeds(0..5).holds();
}
