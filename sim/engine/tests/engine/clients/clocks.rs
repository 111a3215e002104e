//! Tests of client clocks and the timestamps derived from them.

use crate::support::plan;
use squall_check::{Register, RegisterAnswer};
use squall_engine::clock::WALL_EPOCH;
use squall_engine::ids::{NodeId, WallTime};
use squall_engine::monitor::{Properties, PropertyFailure};
use squall_engine::node::{Context, Node};
use squall_engine::plan::PlannedOperation;
use squall_engine::protocol::{Boot, Cluster, Protocol, Reply, Request};
use squall_engine::run::{Ending, run_plan};
use squall_engine::units::Span;

/// A node that records the clock readings and timestamps that clients send.
#[derive(Default)]
struct TimestampRecorder(Vec<String>);

struct ClientClockProtocol;

#[derive(Clone, Debug, Hash)]
enum Message {
    Ask(Request<Register>, WallTime, [WallTime; 2]),
    Tell(Reply<Register>),
}

impl Node for TimestampRecorder {
    type Message = Message;
    type Timer = ();

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        let Message::Ask(request, clock, stamps) = message else { return };
        let format_time = |time: WallTime| time.since(WALL_EPOCH).to_string();
        self.0.push(format!("{} {}", format_time(clock), stamps.map(format_time).join(" ")));
        cx.send(from, Message::Tell(request.reply(RegisterAnswer::Ok)));
    }

    fn on_timer(&mut self, _: &mut Context<'_, Self>, (): ()) {}
}

impl Protocol for ClientClockProtocol {
    const NAME: &'static str = "clocks";
    type Config = ();
    type Node = TimestampRecorder;
    type Model = Register;

    fn node((): &(), _: Boot) -> TimestampRecorder {
        TimestampRecorder::default()
    }

    fn ask(request: Request<Register>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        let stamps = [cluster.timestamp(), cluster.timestamp()];
        (cluster.any(), Message::Ask(request, cluster.wall_clock(), stamps))
    }

    fn answer(message: Message) -> Option<Reply<Register>> {
        match message {
            Message::Tell(reply) => Some(reply),
            Message::Ask(..) => None,
        }
    }

    fn properties((): &()) -> Properties<Self> {
        Properties::<Self>::none().always_at_end(
            "silent",
            "Always fails, reporting the recorded times.",
            |world, _| {
                let received =
                    world.node(NodeId::node(0)).map_or(String::new(), |node| node.0.join(", "));
                Err(PropertyFailure::new("heard", received))
            },
        )
    }
}

#[test]
fn clock_faults_skew_individual_client_clocks() {
    let text = "
        [scenario]
        duration = '1s'
        calm = '0s'
        [cluster]
        nodes = 1
        clients = 2
        [[faults]]
        at = '150ms'
        for = '100ms'
        nodes = 'c1'
        clock = { offset = '-150ms' }
        [[faults]]
        at = '300ms'
        nodes = ['c1']
        clock = { drift = '100%' }";
    let (mut plan, config) = plan::<ClientClockProtocol>(text, 1);
    let at = |millis| PlannedOperation {
        at: Some(Span::millis(millis)),
        not_before: None,
        operation: serde_json::json!({ "write": millis }),
    };
    plan.operations = Some(vec![[100, 200, 300, 400].map(at).to_vec(), vec![at(450)]]);
    let Ending::Violated(violation) = run_plan::<ClientClockProtocol>(&plan, config).ending else {
        panic!("expected a violation, because the property always fails");
    };
    // Each entry holds the clock reading and the two timestamps of one operation. A client's
    // timestamps increase strictly, even when its clock jumps backwards.
    assert_eq!(
        violation.sentence,
        "100ms 100ms 100001us, 50ms 100002us 100003us, 300ms 300ms 300001us, \
         500ms 500ms 500001us, 450ms 450ms 450001us"
    );
}
