//! Tests of properties that are checked at the end of a run.

use crate::support::plan;
use squall_engine::ids::NodeId;
use squall_engine::monitor::{HistoryVerdict, Properties, PropertyFailure};
use squall_engine::node::{Context, Node};
use squall_engine::protocol::{Boot, Cluster, NoClients, Protocol, Reply, Request};
use squall_engine::run::{Ending, run_plan};
use squall_engine::sim::Progress;
use squall_engine::units::Span;

/// A node that counts seconds.
#[derive(Default)]
pub(crate) struct Counter(pub(crate) u64);

struct SecondsProtocol;

impl Node for Counter {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        cx.set_timer((), Span::secs(1));
    }

    fn on_message(&mut self, _: &mut Context<'_, Self>, _: NodeId, (): ()) {}

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, (): ()) {
        self.0 += 1;
        cx.set_timer((), Span::secs(1));
    }
}

impl Protocol for SecondsProtocol {
    const NAME: &'static str = "seconds";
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
        Properties::<Self>::none()
            .always_at_end("even", "The count is even.", |world, history| {
                assert!(history.operations.is_empty());
                let count = world.node(NodeId::node(0)).map_or(0, |node| node.0);
                match count.is_multiple_of(2) {
                    true => Ok(()),
                    false => {
                        Err(PropertyFailure::new("odd", format!("{count} seconds were counted.")))
                    }
                }
            })
            .check_history("told", "Clients received correct responses.", |run_history, _| {
                assert_eq!(run_history.history.operations.len(), run_history.times.len());
                HistoryVerdict::Undecided("there are no clients".to_string())
            })
    }
}

/// Runs the protocol for `duration` and returns how the run ended and the status of the first
/// property.
fn run_for(duration: &str) -> (Ending, Progress) {
    let text = format!(
        "[scenario]\nduration = \"{duration}\"\ncalm = \"0s\"\n[cluster]\nnodes = 1\nclients = 0"
    );
    let (plan, config) = plan::<SecondsProtocol>(&text, 1);
    let outcome = run_plan::<SecondsProtocol>(&plan, config);
    (outcome.ending, outcome.standings[0].progress)
}

#[test]
fn end_of_run_property_is_checked_exactly_once() {
    let undecided = Ending::Undecided("there are no clients".to_string());
    assert_eq!(run_for("4500ms"), (undecided, Progress::Held(1)));
    let (ending, progress) = run_for("3500ms");
    assert_eq!(progress, Progress::Failed);
    match ending {
        Ending::Violated(violation) => {
            assert_eq!(violation.signature(), "even/odd");
            assert_eq!(violation.sentence, "3 seconds were counted.");
        }
        other => panic!("{other:?}"),
    }
}
