//! Tests of `Check::isolate`, which executes each run in a separate process.

use squall::engine::run::Ending;
use squall::prelude::*;
use std::sync::atomic::{AtomicU32, Ordering};

/// The number of nodes created in this process. Imitates a library with global state.
static NODES_CREATED: AtomicU32 = AtomicU32::new(0);

/// A node that stores how many nodes were created before it in this process.
struct NumberedNode(u32);

impl Node for NumberedNode {
    type Message = ();
    type Timer = Never;

    fn on_start(&mut self, _: &mut Context<'_, Self>) {}

    fn on_message(&mut self, _: &mut Context<'_, Self>, _: NodeId, (): ()) {}
}

struct GlobalCounterProtocol;

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
struct Settings {
    /// Whether creating a node aborts the process.
    aborts: bool,
}

impl Protocol for GlobalCounterProtocol {
    type Config = Settings;
    type Node = NumberedNode;
    type Model = NoClients;
    const NAME: &'static str = "counts";

    fn node(settings: &Settings, _: Boot) -> NumberedNode {
        if settings.aborts {
            std::process::abort();
        }
        NumberedNode(NODES_CREATED.fetch_add(1, Ordering::Relaxed))
    }

    fn ask(_: Request<NoClients>, cluster: &Cluster<'_>) -> (NodeId, ()) {
        (cluster.any(), ())
    }

    fn answer((): ()) -> Option<Reply<NoClients>> {
        None
    }

    fn properties(_: &Settings) -> Properties<GlobalCounterProtocol> {
        Properties::none().always(
            "first",
            "The node is the first in its process.",
            |world, moment| match moment.node_at_rest(world) {
                Some((_, NumberedNode(before @ 1..))) => Err(PropertyFailure::new(
                    "later",
                    format!("{before} nodes were created earlier."),
                )),
                _ => Ok(()),
            },
        )
    }
}

const SINGLE_NODE: &str = "[cluster]\nnodes = 1";

#[test]
fn isolated_runs_do_not_share_global_state() {
    squall::check::<GlobalCounterProtocol>().isolate().scenario(SINGLE_NODE).seeds(0..4).holds();
    let in_process =
        squall::check::<GlobalCounterProtocol>().scenario(SINGLE_NODE).seeds(0..4).outcomes();
    let passed = in_process.filter(|(_, outcome)| matches!(outcome.ending, Ending::Passed));
    assert_eq!(passed.count(), 1, "without isolation, only the first run passes");
}

#[test]
fn process_abort_is_a_violation() {
    let check = squall::check::<GlobalCounterProtocol>()
        .isolate()
        .scenario(SINGLE_NODE)
        .set("config.aborts=true");
    assert_eq!(check.seeds(0..2).finds("process/ended"), [0, 1]);
}
