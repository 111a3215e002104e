//! Tests that a `Harness` stays usable after a handler has panicked.

use squall_engine::harness::Harness;
use squall_engine::ids::NodeId;
use squall_engine::node::{Context, Never, Node};
use squall_engine::protocol::{Boot, Cluster, NoClients, Protocol, Reply, Request};
use squall_engine::scenario::fault::Unsynced;
use squall_engine::scenario::tables::Nodes;
use std::panic::{AssertUnwindSafe, catch_unwind};

struct PanicsAfterEffects;

impl Node for PanicsAfterEffects {
    type Message = ();
    type Timer = Never;

    fn on_start(&mut self, _: &mut Context<'_, Self>) {}

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, (): ()) {
        cx.disk().append("file", b"data");
        cx.send(from, ());
        panic!("the handler fails");
    }
}

impl Protocol for PanicsAfterEffects {
    const NAME: &'static str = "panics-after-effects";
    type Config = ();
    type Node = Self;
    type Model = NoClients;

    fn node((): &(), _: Boot) -> Self {
        PanicsAfterEffects
    }

    fn ask(request: Request<NoClients>, _: &Cluster<'_>) -> (NodeId, ()) {
        match *request.operation() {}
    }

    fn answer((): ()) -> Option<Reply<NoClients>> {
        None
    }
}

#[test]
fn crash_drops_effects_of_handler_that_panicked() {
    let mut node = Harness::<PanicsAfterEffects>::new((), Nodes::Count(2), NodeId::node(0), 1);
    assert!(catch_unwind(AssertUnwindSafe(|| node.deliver(NodeId::node(1), ()))).is_err());
    node.crash(Unsynced::Keep);
    assert_eq!(node.take_sent(), []);
    assert_eq!(node.disk().written("file"), None);
}
