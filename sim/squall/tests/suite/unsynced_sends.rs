//! Tests of messages that are sent before their handler's writes are synced.

use crate::mistakes::failure_message;
use crate::printing::assert_contains;
use squall::engine::scenario::Document;
use squall::engine::sim::Progress;
use squall::engine::subject::{Planner, RunOptions};
use squall::prelude::*;
use squall::{Check, Outcome, ProtocolSubject, Subject};
use std::path::Path;

/// When a node acknowledges a write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(crate = "squall::serde", rename_all = "kebab-case")]
#[schemars(crate = "squall::schemars")]
enum Order {
    #[default]
    AfterSync,
    AfterFileSync,
    InOnDisk,
    BeforeWrite,
    BeforeSync,
    DuringSync,
    AfterSyncOfOtherFile,
    /// Never: the node halts instead.
    Halts,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(crate = "squall::serde", default)]
#[schemars(crate = "squall::schemars")]
struct Config {
    order: Order,
}

#[derive(Clone, Debug, Hash)]
enum Message {
    Ask(Request<Register>),
    Value(Reply<Register>),
    Written(Reply<Register>),
}

struct Store {
    order: Order,
    waiting: Vec<(NodeId, Message)>,
}

impl Node for Store {
    type Message = Message;
    type Timer = Never;

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        let Message::Ask(request) = message else { return };
        let RegisterOp::Write(value) = *request.operation() else {
            let value = cx.disk().slot("value").read().unwrap_or(0);
            return cx.send(from, Message::Value(request.reply(RegisterAnswer::Value(value))));
        };
        let reply = Message::Written(request.reply(RegisterAnswer::Ok));
        if self.order == Order::BeforeWrite {
            cx.send(from, reply.clone());
        }
        cx.disk().slot("value").write(&value);
        match self.order {
            Order::BeforeWrite => return cx.disk().sync(),
            Order::AfterSync => cx.disk().sync(),
            Order::AfterFileSync => cx.disk().sync_file("value"),
            Order::AfterSyncOfOtherFile => cx.disk().sync_file("other"),
            Order::BeforeSync => {}
            Order::DuringSync => _ = cx.disk().begin_sync(),
            Order::InOnDisk => {
                cx.disk().begin_sync();
                return self.waiting.push((from, reply));
            }
            Order::Halts => cx.halt_with(format_args!("cannot write {value}: {}", DiskError::Full)),
        }
        cx.send(from, reply);
    }

    fn on_disk(&mut self, cx: &mut Context<'_, Self>, _: Ticket, _: Result<(), DiskError>) {
        for (to, reply) in self.waiting.drain(..) {
            cx.send(to, reply);
        }
    }
}

/// With `DECLARES`, the protocol declares `Written` and a kind that does not exist.
struct Stored<const DECLARES: bool>;

impl<const DECLARES: bool> Protocol for Stored<DECLARES> {
    const NAME: &'static str = "stored";
    const SEND_AFTER_SYNC: &'static [&'static str] =
        if DECLARES { &["Written", "Misspelt"] } else { &[] };
    type Config = Config;
    type Node = Store;
    type Model = Register;

    fn node(config: &Config, _: Boot) -> Store {
        Store { order: config.order, waiting: Vec::new() }
    }

    fn ask(request: Request<Register>, _: &Cluster<'_>) -> (NodeId, Message) {
        (NodeId::node(0), Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Register>> {
        match message {
            Message::Value(reply) | Message::Written(reply) => Some(reply),
            Message::Ask(_) => None,
        }
    }
}

fn scenario(order: &str, extra: &str) -> String {
    format!(
        "[scenario]\nduration = '1s'\ncalm = '500ms'\n[cluster]\nnodes = 1\nclients = 1\n\
         [workload]\noperations = 40\ntimeout = '20ms'\n[config]\norder = '{order}'\n{extra}"
    )
}

fn check(order: &str, extra: &str) -> Check {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("unsynced").join(order);
    squall::check::<Stored<false>>().scenario(&scenario(order, extra)).regressions(dir)
}

fn run<const DECLARES: bool>(order: &str, extra: &str) -> Outcome {
    let subject = ProtocolSubject::<Stored<DECLARES>>::new();
    let document = Document::parse_in_test(order, &scenario(order, extra), "stored");
    let planner = Planner::new(&subject, document.expect("valid TOML")).expect("a valid scenario");
    let plan = planner.plan(0).expect("a valid plan");
    subject.run_with(&plan, RunOptions::default()).expect("it runs").report.outcome
}

#[test]
fn declared_kind_before_the_write_and_its_sync_gets_a_warning() {
    let warnings =
        |outcome: Outcome| Vec::from_iter(outcome.oversights.into_iter().map(|gap| gap.sentence));
    let expected = "n1 sends Written, and only then writes and syncs; if Written depends on that \
                    write, send it after the sync";
    assert_eq!(warnings(run::<true>("before-write", "")), [expected]);
    assert!(warnings(run::<false>("before-write", "")).is_empty());
    assert!(warnings(run::<true>("after-sync", "")).is_empty());
}

#[test]
fn early_send_is_listed_and_fails_only_if_declared() {
    for order in ["before-sync", "during-sync", "after-sync-of-other-file"] {
        let outcome = run::<false>(order, "");
        let kinds: Vec<&str> = outcome.stats.unsynced_sends().map(|(kind, _)| kind).collect();
        assert_eq!((kinds, outcome.violation()), (vec!["Written"], None), "{order}");

        let declared = run::<true>(order, "");
        let violation = declared.violation().expect("the kind is declared");
        assert_eq!(violation.signature(), "send-after-sync/unsynced");
        assert_contains(&violation.sentence, &["n1 sent Written before its change to value"]);
        assert_eq!(run::<true>(order, "[checks]\nalways = []").digest, outcome.digest);
    }
}

#[test]
fn send_after_a_sync_passes_even_if_the_disk_lies() {
    let lie = "[[faults]]\nat = '0s'\nnodes = 'n1'\ndisk = { lie = '100%' }";
    for order in ["after-sync", "after-file-sync", "in-on-disk"] {
        for extra in ["", lie] {
            let outcome = run::<true>(order, extra);
            assert_eq!((outcome.violation(), outcome.stats.unsynced_sends().count()), (None, 0));
        }
    }
}

#[test]
fn declared_kind_that_is_never_sent_is_not_reached() {
    let outcome = run::<true>("after-sync", "");
    let progress = |name: &str| {
        outcome.standings.iter().find(|status| status.name == name).map(|status| status.progress)
    };
    assert!(matches!(progress("sends Written"), Some(Progress::Reached(_))));
    assert_eq!(progress("sends Misspelt"), Some(Progress::NotReached));
}

#[test]
fn story_names_the_send_that_a_crash_has_undone() {
    let crash = "[[faults]]\nwhen = { message = 'Written', point = 'after-send' }\nnodes = 'it'\n\
                 crash = { down = '1us', unsynced = 'drop' }\n[checks]\nfinal_reads = true";
    let message = failure_message(check("before-sync", crash).seeds(0..20));
    assert_contains(&message, &["sends before its sync", "had sent Written (#"]);
}

/// The chaos is too rare to crash the node by itself, and its restarts are too slow for a client.
#[test]
fn portfolio_aims_a_power_loss_at_an_early_send() {
    let chaos = "[chaos]\ncrash = { every = '10h', down = '100ms' }\n[budget]\ndown = 1";
    check("during-sync", chaos).strategy("portfolio").seeds(0..200).finds("linearizable");
}

#[test]
fn formatted_reason_of_a_halt_is_shown() {
    let message = failure_message(check("halts", "[checks]\nprogress_within = '100ms'").seed(0));
    assert_contains(&message, &["halts: cannot write ", ": no space left on the disk"]);
}
