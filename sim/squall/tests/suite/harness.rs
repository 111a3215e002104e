//! Tests of `Harness`, which lets a test drive a single node step by step.

use squall::Harness;
use squall::engine::scenario::fault::Unsynced;
use squall::engine::scenario::tables::Nodes;
use squall::example::{Copies, Message};
use squall::prelude::*;

fn copies_harness() -> Harness<Copies> {
    Harness::new((), Nodes::Count(3), NodeId::node(0), 1)
}

/// Formats each sent message as a short description.
fn describe_messages(sent: Vec<(NodeId, Message)>) -> Vec<String> {
    let describe = |(to, message)| match message {
        Message::Ask(_) => format!("{to} gets a request"),
        Message::Tell(reply) => format!("{to} gets reply {reply}"),
        Message::Copy(value) => format!("{to} copies {value}"),
    };
    sent.into_iter().map(describe).collect()
}

#[test]
fn harness_returns_sent_messages_once_in_order() {
    let mut node = copies_harness();
    let start = node.now();
    let write = node.request(RegisterOp::Write(7));
    node.deliver(NodeId::client(0), Message::Ask(write));
    assert_eq!(
        describe_messages(node.take_sent()),
        ["n2 copies 7", "n3 copies 7", "c1 gets reply ok"]
    );
    assert!(describe_messages(node.take_sent()).is_empty());
    // The node synced the write before replying, and the sync took 1 ms.
    assert_eq!(node.now() - start, Span::millis(1));
    assert_eq!(node.disk().durable_slot("value"), Some(7_u64));
}

#[test]
fn synced_data_survives_crash() {
    let mut node = copies_harness();
    node.deliver(NodeId::node(1), Message::Copy(5));
    node.crash(Unsynced::Drop);
    let read = node.request(RegisterOp::Read);
    node.deliver(NodeId::client(0), Message::Ask(read));
    assert_eq!(describe_messages(node.take_sent()), ["c1 gets reply 5"]);
}

/// A node that counts down once per second and halts at zero.
struct Countdown(u32);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Tick;

impl Node for Countdown {
    type Message = ();
    type Timer = Tick;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        cx.set_timer(Tick, Span::secs(1));
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, _: NodeId, (): ()) {
        cx.cancel_timer(Tick);
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, Tick: Tick) {
        self.0 -= 1;
        cx.mark("ticked");
        cx.set_timer(Tick, Span::secs(1));
        if self.0 == 0 {
            cx.halt("the countdown reached zero");
        }
    }
}

struct CountdownProtocol;

impl Protocol for CountdownProtocol {
    const NAME: &'static str = "launch";
    const MARKS: &'static [&'static str] = &["ticked"];
    type Config = ();
    type Node = Countdown;
    type Model = NoClients;

    fn node((): &(), _: Boot) -> Countdown {
        Countdown(2)
    }

    fn ask(_: Request<NoClients>, cluster: &Cluster<'_>) -> (NodeId, ()) {
        (cluster.any(), ())
    }

    fn answer((): ()) -> Option<Reply<NoClients>> {
        None
    }
}

#[test]
fn harness_does_not_fire_timers_automatically() {
    let mut node: Harness<CountdownProtocol> =
        Harness::new((), Nodes::Count(1), NodeId::node(0), 1);
    assert_eq!(node.timers(), [(Tick, node.now() + Span::secs(1))]);
    node.wait(Span::secs(5));
    assert_eq!(node.take_marks(), Vec::<&str>::new());
    node.fire(Tick);
    assert_eq!((node.take_marks(), node.timers().len()), (vec!["ticked"], 1));
    node.deliver(NodeId::client(0), ());
    assert!(node.timers().is_empty());
}

#[test]
fn halted_node_stays_down_until_restart() {
    let mut node: Harness<CountdownProtocol> =
        Harness::new((), Nodes::Count(1), NodeId::node(0), 1);
    node.fire(Tick);
    node.fire(Tick);
    assert!(node.node().is_none() && node.timers().is_empty());
    node.crash(Unsynced::Keep);
    assert_eq!(node.node().map(|node| node.0), Some(2));
}

#[test]
#[should_panic(expected = "the timer Tick is not pending")]
fn firing_cancelled_timer_panics() {
    let mut node: Harness<CountdownProtocol> =
        Harness::new((), Nodes::Count(1), NodeId::node(0), 1);
    node.deliver(NodeId::client(0), ());
    node.fire(Tick);
}
