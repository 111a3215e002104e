//! Tests of the failure messages for common mistakes in protocol code.

#![allow(clippy::disallowed_types, reason = "a test node is nondeterministic on purpose")]

use squall::Check;
use squall::prelude::*;
use std::collections::HashSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

/// A node that makes the mistake selected in its configuration.
struct BuggyNode(Mistake);

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(crate = "squall::serde", default)]
#[schemars(crate = "squall::schemars")]
struct Config {
    mistake: Mistake,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(crate = "squall::serde", rename_all = "kebab-case")]
#[schemars(crate = "squall::schemars")]
enum Mistake {
    #[default]
    None,
    /// Sends to a node that does not exist, because of an off-by-one error.
    Nobody,
    /// Sets a timer without implementing `on_timer`.
    Timer,
    /// Sends the client a message that the protocol does not recognise as a reply.
    Riddle,
    /// Sends messages in `HashSet` iteration order, which differs between runs.
    Order,
    /// Sends the value of a static counter.
    Static,
    /// Panics on the first write request.
    Panic,
    /// Sends messages in an infinite loop within one handler.
    Endless,
    /// Answers a request with `ok`, and later with `failed`.
    Contradiction,
    /// Sends a message that contains a `HashSet`.
    Carried,
}

#[derive(Clone, Debug, Hash)]
enum Message {
    Ask(Request<Register>),
    Tell(Reply<Register>),
    Hello(u64),
    Numbers(squall::ByDebug<HashSet<u64>>),
}

impl Node for BuggyNode {
    type Message = Message;
    type Timer = &'static str;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        static STARTED: AtomicU64 = AtomicU64::new(0);
        match self.0 {
            Mistake::Nobody => cx.send(NodeId::node(3), Message::Hello(0)),
            Mistake::Timer => cx.set_timer("beat", Span::millis(5)),
            Mistake::Static => {
                let started = STARTED.fetch_add(1, Ordering::Relaxed);
                cx.send(NodeId::node(0), Message::Hello(started));
            }
            Mistake::Order => {
                #[expect(clippy::disallowed_types, reason = "this is the mistake")]
                let numbers: HashSet<u64> = (0..64).collect();
                for number in numbers {
                    cx.send(NodeId::node(0), Message::Hello(number));
                }
            }
            Mistake::Carried => {
                cx.send(NodeId::node(0), Message::Numbers(squall::ByDebug((0..8).collect())));
            }
            _ => {}
        }
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        let Message::Ask(request) = message else { return };
        match self.0 {
            Mistake::Riddle => return cx.send(from, Message::Hello(7)),
            Mistake::Panic => {
                let RegisterOp::Read = request.operation() else {
                    panic!("writes are not supported")
                };
            }
            Mistake::Contradiction if *request.operation() == RegisterOp::Read => {
                cx.send(from, Message::Tell(request.reply(RegisterAnswer::Value(0))));
                cx.work(Span::millis(30));
            }
            Mistake::Endless => loop {
                cx.send(from, Message::Hello(1));
            },
            _ => {}
        }
        cx.send(from, Message::Tell(request.failed()));
    }
}

struct BuggyProtocol;

impl Protocol for BuggyProtocol {
    type Config = Config;
    type Node = BuggyNode;
    type Model = Register;
    const NAME: &'static str = "mistakes";

    fn node(config: &Config, _: Boot) -> BuggyNode {
        BuggyNode(config.mistake)
    }

    fn ask(request: Request<Register>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        (cluster.any(), Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Register>> {
        if let Message::Tell(reply) = message { Some(reply) } else { None }
    }
}

const SMALL: &str = scenario! {
    [scenario] duration = "1s" calm = "100ms"
    [cluster] nodes = 3 clients = 1
    [network] latency = "1ms"
    [workload] operations = 10
};

fn check_with_mistake(mistake: &str) -> Check {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("mistakes");
    let check = squall::check::<BuggyProtocol>().scenario(SMALL).named("mistakes").seeds(4..6);
    check.regressions(dir).set(&format!("config.mistake={mistake}"))
}

pub(crate) fn failure_message(check: Check) -> String {
    let panic = catch_unwind(AssertUnwindSafe(|| check.holds())).expect_err("expected a panic");
    panic.downcast_ref::<String>().expect("the panic payload is a string").clone()
}

#[track_caller]
fn assert_failure_contains(mistake: &str, want: &[&str]) {
    let message = failure_message(check_with_mistake(mistake));
    let all = want.iter().all(|fragment| message.contains(fragment));
    assert!(all, "{message}\n\nexpected it to contain {want:?}");
}

#[test]
fn message_to_unknown_node_is_reported() {
    assert_failure_contains(
        "nobody",
        &[
            "mistakes: message-to-nobody at #",
            " in seed 4\n  n1 sends Hello to n4, but only n1 to n3 exist (#",
            "and 2 more times",
            "if this is intended, add `.allow(\"message-to-nobody\")`",
            "again   SQUALL_SEED=4 cargo test -p squall",
        ],
    );
    let tolerant = check_with_mistake("nobody").allow("message-to-nobody");
    // With this warning allowed, the only remaining problem is that no operation succeeded.
    assert!(failure_message(tolerant).contains("vacuous"));
}

#[test]
fn unhandled_timer_is_reported() {
    assert_failure_contains(
        "timer",
        &[
            "mistakes: timer-unhandled at #",
            "'s timer \"beat\" fires, but its node has no `on_timer` (#",
        ],
    );
}

#[test]
fn unrecognised_reply_is_reported() {
    assert_failure_contains(
        "riddle",
        &[
            "mistakes: answers-unheard at #",
            " sends c1 Hello, but `answer` never returns a reply (#",
        ],
    );
}

#[test]
fn failure_after_success_is_reported() {
    let want = ["mistakes: answers-conflict at #", "with `failed`, but it was answered `ok` at #"];
    assert_failure_contains("contradiction", &want);
}

#[test]
fn nondeterministic_message_is_shown_for_both_runs() {
    let message = failure_message(check_with_mistake("carried"));
    let event = |label| message.lines().find_map(|line| line.trim_start().strip_prefix(label));
    let events = [event("one run"), event("another")];
    let is_shown = |line: &Option<&str>| line.is_some_and(|line| line.contains("Numbers({"));
    assert!(events.iter().all(is_shown) && events[0] != events[1], "{message}");
}

#[test]
fn nondeterminism_is_reported() {
    let leak = "mistakes: seed 4 is not deterministic\n  a second run of the same plan diverged: \
                the protocol reads something that differs";
    assert_failure_contains("order", &[leak, "first difference at #", " n1  "]);
    assert_failure_contains("static", &[leak, "first difference at #"]);
    let unchecked = failure_message(check_with_mistake("static").check_determinism_every(0));
    assert!(unchecked.contains("vacuous"), "{unchecked}");
}

#[test]
fn handler_panic_is_reported_with_location() {
    assert_failure_contains(
        "panic",
        &[
            "mistakes: panic in seed 4\n  a handler of n",
            " panicked: writes are not supported\n  panicked at event #",
            "panicked at sim/squall/tests/suite/mistakes.rs:",
        ],
    );
}

#[test]
fn handler_exceeding_effect_limit_is_reported() {
    assert_failure_contains(
        "endless",
        &["mistakes: out of steps in seed 4\n  one handler of n", " produced more than "],
    );
}
