//! Tests of `run --once` and `run --break`.

use super::harness::{TempDir, run_cli};
use squall::example::{Copies, Message, Replica};
use squall::prelude::*;
use squall_cli::Catalogue;
use std::sync::atomic::{AtomicU32, Ordering};

static BOOTS: AtomicU32 = AtomicU32::new(0);

/// The example protocol, with a count of the boots of all runs.
struct Counted;

impl Protocol for Counted {
    type Config = ();
    type Node = Replica;
    type Model = Register;
    const NAME: &'static str = "counted";

    fn node((): &(), boot: Boot) -> Replica {
        BOOTS.fetch_add(1, Ordering::Relaxed);
        Copies::node(&(), boot)
    }

    fn ask(request: Request<Register>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        Copies::ask(request, cluster)
    }

    fn answer(message: Message) -> Option<Reply<Register>> {
        Copies::answer(message)
    }
}

#[test]
fn once_and_break_execute_a_single_run() {
    let dir = TempDir::new("once");
    let scenario = "format = 1\n[scenario]\nprotocol = 'counted'\nduration = '2s'\n\
                    [cluster]\nnodes = 3\nclients = 2\n";
    let (file, repro) = (dir.write_file("copies.toml", scenario), dir.write_file("run.json", ""));
    let catalogue = Catalogue::new().protocol::<Counted>();
    for (arguments, exit, boots, want) in [
        (format!("{file} --seed 0 --once --pin {repro}"), 1, 3, "  > #"),
        (format!("{repro} --once"), 1, 3, "  > #"),
        (format!("{repro} --break 1"), 2, 3, "--break: no debugger is attached"),
        (format!("{repro} --break 999999"), 2, 3, "--break: the run ends at #"),
        (format!("{repro} {repro} --once"), 2, 0, "--once needs a single run"),
        (format!("{repro} --break x"), 2, 0, "expected an event number"),
        (format!("{repro} --break 1 --isolate"), 2, 0, "cannot be used with"),
        (format!("{file} --seeds 2 --once"), 2, 0, "cannot be used with"),
    ] {
        let output = run_cli(&catalogue, &format!("run {arguments}"));
        let printed = output.out + &output.err;
        let actual = (output.exit, BOOTS.swap(0, Ordering::Relaxed));
        assert!(
            actual == (exit, boots) && printed.contains(want),
            "{arguments}: {actual:?}\n{printed}"
        );
    }
}
