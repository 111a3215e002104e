//! Tests that monitors are only re-evaluated when the node state that they observe changes.

use crate::at_end::Counter;
use crate::support::plan;
use squall_engine::ids::NodeId;
use squall_engine::monitor::{Moment, Properties, PropertyFailure};
use squall_engine::protocol::{Boot, Cluster, NoClients, Protocol, Reply, Request};
use squall_engine::run::{Ending, run_plan};
use squall_engine::sim::Progress;

/// A protocol whose monitors observe the node's counter divided by three. The observed value
/// therefore changes once every three seconds.
struct ThirdsProtocol;

impl Protocol for ThirdsProtocol {
    const NAME: &'static str = "thirds";
    type Config = ();
    type Node = Counter;
    type Model = NoClients;

    fn node((): &(), _: Boot) -> Counter {
        Counter::default()
    }

    fn ask(request: Request<NoClients>, _: &Cluster<'_>) -> (NodeId, ()) {
        match *request.operation() {}
    }

    fn answer((): ()) -> Option<Reply<NoClients>> {
        None
    }

    fn properties((): &()) -> Properties<Self> {
        let third = |node: &Counter| node.0 / 3;
        let (mut next, mut idle_count) = (0, 0);
        Properties::<Self>::none()
            .skip_unchanged(third)
            .always("in-turn", "Each quotient is observed exactly once.", move |world, moment| {
                if let Moment::Down(_) = moment {
                    next = 0;
                }
                let Some((_, node)) = moment.node_at_rest(world) else { return Ok(()) };
                next += 1;
                match third(node) + 1 == next {
                    true => Ok(()),
                    false => Err(PropertyFailure::new(
                        "out-of-turn",
                        format!("Observed {} out of order.", third(node)),
                    )),
                }
            })
            .eventually("rests", "The node became idle ten times.", move |_, moment| {
                idle_count += u32::from(matches!(moment, Moment::Rest(_)));
                idle_count == 10
            })
    }
}

#[test]
fn monitors_rerun_only_when_observed_state_changes() {
    let text = "[scenario]\nduration = \"14500ms\"\ncalm = \"7s\"\n\
                [cluster]\nnodes = 1\nclients = 0\n\
                [[faults]]\nat = \"1500ms\"\nnodes = \"n1\"\ncrash = { down = \"1s\" }";
    let (plan, config) = plan::<ThirdsProtocol>(text, 1);
    let outcome = run_plan::<ThirdsProtocol>(&plan, config);
    assert_eq!(outcome.ending, Ending::Passed);
    // The expected 16 checks are one for the crash and one for each time the node becomes idle:
    // twice before the crash and 13 times after the restart.
    assert_eq!(outcome.standings[0].progress, Progress::Held(16));
    assert!(matches!(outcome.standings[1].progress, Progress::Reached(_)));
}
