//! Tests of the consistency models that are weaker than linearizability. A register with racing
//! replicas must violate each model, and a single replica must satisfy each model.

use squall::Check;
use squall::check_histories::{Counter, GrowingSet, Serve};
use squall::example::Copies;
use squall::prelude::*;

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

fn check_with_consistency(consistency: &str) -> Check {
    let set = format!("checks.consistency={consistency}");
    squall::check::<Copies>().scenario(SCENARIO).set(&set)
}

#[test]
fn racing_replicas_violate_every_consistency_model() {
    let models = [
        ("sequential", "sequential/no-order"),
        ("causal", "causal/causal-violation"),
        ("pram", "pram/pram-violation"),
        ("read-your-writes", "read-your-writes/read-your-writes"),
        ("monotonic-reads", "monotonic-reads/monotonic-reads"),
        ("monotonic-writes", "monotonic-writes/monotonic-writes"),
        ("writes-follow-reads", "writes-follow-reads/writes-follow-reads"),
        ("convergent", "convergent/diverged"),
    ];
    for (model, violation) in models {
        check_with_consistency(model).seeds(0..20).finds(violation);
    }
}

#[test]
fn single_replica_satisfies_every_consistency_model() {
    for model in [
        "sequential",
        "causal",
        "pram",
        "read-your-writes",
        "monotonic-reads",
        "monotonic-writes",
        "writes-follow-reads",
        "convergent",
    ] {
        check_with_consistency(model).set("cluster.nodes=1").seeds(0..5).holds();
    }
}

#[test]
fn convergence_holds_despite_unacknowledged_writes() {
    let lossy = check_with_consistency("convergent").set("cluster.nodes=1").set("network.loss=5%");
    lossy.seeds(0..5).holds();
}

/// Nodes that each serve a model on their own, without replication.
struct Isolated<M: Serve>(M::State);

impl<M: Serve> Node for Isolated<M> {
    type Message = Result<Reply<M>, Request<M>>;
    type Timer = Never;

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Self::Message) {
        let Err(request) = message else { return };
        cx.send(from, Ok(request.reply(M::serve(&mut self.0, request.operation()))));
    }
}

impl<M: Serve + squall::engine::protocol::Service> Protocol for Isolated<M> {
    type Config = ();
    type Node = Self;
    type Model = M;
    const NAME: &'static str = "isolated";
    const CONSISTENCY: Consistency = Consistency::Convergent;

    fn node((): &(), _: Boot) -> Self {
        Isolated(M::initial())
    }

    fn ask(request: Request<M>, cluster: &Cluster<'_>) -> (NodeId, <Self as Node>::Message) {
        (cluster.any(), Err(request))
    }

    fn answer(message: <Self as Node>::Message) -> Option<Reply<M>> {
        message.ok()
    }
}

#[test]
fn counters_and_sets_converge_on_one_node_but_not_on_isolated_ones() {
    for check in [squall::check::<Isolated<Counter>>(), squall::check::<Isolated<GrowingSet>>()] {
        let check = check.scenario(SCENARIO).seeds(0..5);
        let lossy = check.clone().set("cluster.nodes=1").set("network.loss=5%");
        lossy
            .set("workload.timeout=150ms")
            .set("scenario.duration=4s")
            .set("scenario.calm=3s")
            .holds();
        check.finds("convergent");
    }
}
