//! Tests of streams whose send buffer fills up: the warning, and senders that wait for room.

use crate::mistakes::failure_message;
use squall::prelude::*;
use squall::{Check, Outcome, TaskNode};
use std::cell::Cell;
use std::path::Path;
use std::rc::Rc;

const TOTAL: u64 = 10_000;
const SENDER: NodeId = NodeId::node(0);
const RECEIVER: NodeId = NodeId::node(1);

/// n1 sends numbers to n2, which expects each once and in order.
#[derive(Default)]
struct Counter {
    waits: bool,
    next: u64,
}

impl Node for Counter {
    type Message = u64;
    type Timer = Never;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        if cx.id() == SENDER {
            self.on_writable(cx, RECEIVER);
        }
    }

    fn on_writable(&mut self, cx: &mut Context<'_, Self>, peer: NodeId) {
        assert!(cx.send_capacity(peer) > 0);
        cx.work(Span::micros(1));
        while self.next < TOTAL {
            if self.waits && cx.send_capacity(peer) == 0 {
                return cx.notify_when_writable(peer);
            }
            cx.send(peer, self.next);
            self.next += 1;
        }
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, _: NodeId, number: u64) {
        cx.always("in-order", number == self.next);
        self.next += 1;
    }
}

fn expect_all(received: Option<u64>) -> Result<(), PropertyFailure> {
    if received == Some(TOTAL) {
        return Ok(());
    }
    Err(PropertyFailure::new("missing", format!("{received:?} arrived")))
}

struct Handlers<const WAITS: bool>;

impl<const WAITS: bool> Protocol for Handlers<WAITS> {
    const NAME: &'static str = "handlers";
    const LINKS: Links = Links::Stream;
    type Config = ();
    type Node = Counter;
    type Model = NoClients;

    fn node((): &(), _: Boot) -> Counter {
        Counter { waits: WAITS, next: 0 }
    }

    fn ask(_: Request<NoClients>, cluster: &Cluster<'_>) -> (NodeId, u64) {
        (cluster.any(), 0)
    }

    fn answer(_: u64) -> Option<Reply<NoClients>> {
        None
    }

    fn properties((): &()) -> Properties<Self> {
        Properties::<Self>::none().always_at_end("complete", "All arrive.", |world, _| {
            expect_all(world.node(RECEIVER).map(|node| node.next))
        })
    }
}

struct Tasks;

impl Protocol for Tasks {
    const NAME: &'static str = "tasks";
    const LINKS: Links = Links::Stream;
    type Config = ();
    type Node = TaskNode<u64>;
    type Model = NoClients;

    fn node((): &(), _: Boot) -> TaskNode<u64> {
        squall::task_node(|cx| async move {
            if cx.id() == SENDER {
                for number in 0..TOTAL {
                    // A send that is cancelled while it waits must not happen later.
                    let limit = Span::millis(300);
                    while cx.timeout(limit, cx.send_when_writable(RECEIVER, number)).await.is_err()
                    {
                    }
                }
            }
            let received = Rc::new(Cell::new(0_u64));
            cx.expose(received.clone());
            loop {
                assert_eq!(cx.recv().await.1, received.replace(received.get() + 1));
            }
        })
    }

    fn ask(_: Request<NoClients>, cluster: &Cluster<'_>) -> (NodeId, u64) {
        (cluster.any(), 0)
    }

    fn answer(_: u64) -> Option<Reply<NoClients>> {
        None
    }

    fn properties((): &()) -> Properties<Self> {
        Properties::<Self>::none().always_at_end("complete", "All arrive.", |world, _| {
            let node = world.node(RECEIVER);
            expect_all(node.and_then(TaskNode::exposed::<Cell<u64>>).map(Cell::get))
        })
    }
}

const HEALTHY: &str = "[cluster]\nnodes = 2\n[network]\nlatency = '1ms..10ms'";
const PARTITION: &str =
    "[budget]\ncut = 1\n[[faults]]\nat = '30ms'\nfor = '2s'\npartition = { isolate = 'n2' }";

fn check<P: Protocol>(extra: &str) -> Check {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("backpressure");
    squall::check::<P>().scenario(&format!("{HEALTHY}\n{extra}")).regressions(dir).seed(1)
}

fn outcome(check: Check) -> Outcome {
    check.outcomes().next().expect("there is one seed").1
}

#[test]
fn waiting_senders_lose_nothing() {
    let lossy = "loss = '1%'";
    let tiny = "[network.stream]\nbuffer = 50";
    for extra in ["", lossy, tiny, PARTITION] {
        for check in [check::<Handlers<true>>(extra), check::<Tasks>(extra)] {
            let outcome = outcome(check);
            assert_eq!((outcome.violation(), outcome.oversights.as_slice()), (None, &[][..]));
        }
    }
}

#[test]
fn waiting_sender_resumes_after_session_breaks() {
    let check = check::<Tasks>(&PARTITION.replace("2s", "7s").replace("30ms", "0ms"));
    let violation = outcome(check).violation().expect("the first buffer is lost").clone();
    assert!(violation.sentence.contains("left: 1000\n right: 0"), "{}", violation.sentence);
}

#[test]
fn overflow_is_named_in_failure_and_fails_no_test() {
    let message = failure_message(check::<Handlers<false>>(""));
    let want = "the stream from n1 to n2 overflowed `network.stream.buffer` = 1000";
    assert!(message.contains(want), "{message}");
    check::<Handlers<false>>("[checks]\nalways = []").holds();
}

#[test]
fn overflow_can_be_denied_or_allowed() {
    let denied = check::<Handlers<false>>("[checks]\nalways = []\ndeny = ['stream-overflow']");
    let message = failure_message(denied.clone());
    assert!(message.contains("stream-overflow at #"), "{message}");
    denied.allow("stream-overflow").holds();
    let allowed = check::<Handlers<false>>("[checks]\nallow = ['stream-overflow']");
    assert_eq!(outcome(allowed).oversights, []);
}
