//! Tests of `Check::isolate`, which executes each run in a separate process.

use squall::engine::run::Ending;
use squall::prelude::*;
use std::sync::atomic::{AtomicU32, Ordering};

/// The number of nodes created in this process. Imitates a library with global state.
static MADE: AtomicU32 = AtomicU32::new(0);

/// A node that stores how many nodes were created before it in this process.
struct Numbered(u32);

impl Node for Numbered {
    type Message = ();
    type Timer = Never;

    fn on_start(&mut self, _: &mut Context<'_, Self>) {}

    fn on_message(&mut self, _: &mut Context<'_, Self>, _: NodeId, (): ()) {}
}

struct Counts;

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
struct Settings {
    /// Whether creating a node aborts the process.
    aborts: bool,
}

impl Protocol for Counts {
    type Config = Settings;
    type Node = Numbered;
    type Model = NoClients;
    const NAME: &'static str = "counts";

    fn node(settings: &Settings, _: Boot) -> Numbered {
        if settings.aborts {
            std::process::abort();
        }
        Numbered(MADE.fetch_add(1, Ordering::Relaxed))
    }

    fn ask(_: Request<NoClients>, cluster: &Cluster<'_>) -> (NodeId, ()) {
        (cluster.any(), ())
    }

    fn answer((): ()) -> Option<Reply<NoClients>> {
        None
    }

    fn properties(_: &Settings) -> Properties<Counts> {
        Properties::none().always("first", "The node is the first in its process.", |world, moment| match moment
            .rested(world)
        {
            Some((_, Numbered(before @ 1..))) => {
                Err(Breach::new("later", format!("{before} nodes were created earlier.")))
            }
            _ => Ok(()),
        })
    }
}

const ALONE: &str = "[cluster]\nnodes = 1";

#[test]
fn nothing_is_left_of_the_run_before() {
    squall::check::<Counts>().isolate().scenario(ALONE).seeds(0..4).holds();
    let here = squall::check::<Counts>().scenario(ALONE).seeds(0..4).outcomes();
    let passed = here.filter(|(_, outcome)| matches!(outcome.ending, Ending::Passed));
    assert_eq!(passed.count(), 1, "without isolation, only the first run passes");
}

#[test]
fn a_process_that_ends_is_a_violation() {
    let check = squall::check::<Counts>().isolate().scenario(ALONE).set("config.aborts=true");
    assert_eq!(check.seeds(0..2).finds("process/ended"), [0, 1]);
}
