//! Tests of what a failure says if a client or the clock makes no progress.

use crate::mistakes::failure_message;
use crate::printing::assert_contains;
use squall::prelude::*;
use squall::{TaskNode, task_node};
use std::path::Path;
use std::task::Poll;

#[derive(Clone, Debug, Hash)]
enum Message {
    Ask(Request<Kv>),
    Tell(Reply<Kv>),
    Gossip(Key),
}

/// Redirects every request to its peer, and keeps gossiping about a key that no client uses.
struct Bouncer(u64);

impl Node for Bouncer {
    type Message = Message;
    type Timer = ();

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        cx.set_timer((), Span::millis(200));
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, (): ()) {
        cx.broadcast(Message::Gossip(Key(1)));
        self.on_start(cx);
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        match message {
            Message::Ask(request) => {
                cx.send(from, Message::Tell(request.redirect(cx.peers().next())))
            }
            _ => self.0 += 1,
        }
    }

    fn view(&self, view: &mut View) {
        view.field("heard", self.0);
    }
}

impl Protocol for Bouncer {
    const NAME: &'static str = "bouncer";
    type Config = ();
    type Node = Bouncer;
    type Model = Kv;

    fn node((): &(), _: Boot) -> Bouncer {
        Bouncer(0)
    }

    fn ask(request: Request<Kv>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        (cluster.last(), Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Kv>> {
        if let Message::Tell(reply) = message { Some(reply) } else { None }
    }
}

#[test]
fn story_of_a_redirect_loop_has_the_redirects_and_no_other_traffic() {
    let scenario = scenario! {
        [scenario] duration = "5s" calm = "4s"
        [cluster] nodes = 2 clients = 1
        [workload] keys = 1 mix = { read = 1 }
        [checks] progress_within = "3s"
    };
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("stalls");
    let check = squall::check::<Bouncer>().scenario(scenario).regressions(directory).seed(0);
    let failure = failure_message(check);
    assert_contains(&failure, &["n1 and n2 kept redirecting it", "ask n1)", "ask n2)"]);
    assert!(!failure.contains("Gossip") && !failure.contains("no response"), "{failure}");
}

/// Its task never lets time pass: it sleeps for no time if `SLEEPS` is set, and otherwise yields.
struct Spinner<const SLEEPS: bool>;

const SPINNER_LINE: u32 = line!() + 9;

impl<const SLEEPS: bool> Protocol for Spinner<SLEEPS> {
    const NAME: &'static str = "spinner";
    type Config = ();
    type Node = TaskNode<()>;
    type Model = NoClients;

    fn node((): &(), _: Boot) -> TaskNode<()> {
        task_node(|cx| async move {
            if SLEEPS {
                loop {
                    cx.sleep(Span::ZERO).await;
                }
            }
            std::future::poll_fn(|task| {
                task.waker().wake_by_ref();
                Poll::Pending
            })
            .await
        })
    }
}

#[test]
fn task_that_stops_the_clock_fails_and_is_named() {
    let site = format!("stalls.rs:{SPINNER_LINE}");
    // `outcomes` does not shrink, which would repeat the million yields many times.
    for (check, action) in [
        (squall::check::<Spinner<false>>(), "yielded"),
        (squall::check::<Spinner<true>>(), "slept"),
    ] {
        let mut outcomes = check.scenario("cluster.nodes = 1").seed(0).outcomes();
        let (_, outcome) = outcomes.next().expect("one seed runs");
        let violation = outcome.violation().expect("the run fails");
        assert_contains(&violation.sentence, &["time stands still", &site, action]);
    }
}
