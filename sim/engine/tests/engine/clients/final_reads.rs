//! Tests of `checks.final_reads` for protocols written in Rust.

use crate::support::plan;
use squall_check::{Generate, Kv, Lock, Queue, Serve};
use squall_engine::ids::{NodeId, Time};
use squall_engine::node::{Context, Node};
use squall_engine::plan::Plan;
use squall_engine::protocol::{Boot, Cluster, Protocol, Reply, Request, Service};
use squall_engine::run::{Ending, NullObserver, Outcome, run, run_plan};
use squall_engine::scenario::Document;
use squall_engine::sim::Sim;
use squall_engine::subject::{Planner, ProtocolSubject};
use squall_engine::units::Span;
use std::fmt::Debug;
use std::hash::{Hash, Hasher};
use std::marker::PhantomData;

/// A service whose state is held only in the first node's memory. With `config.mute`, the node
/// stops responding after a restart.
struct VolatileService<M>(PhantomData<M>);

#[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
#[serde(default)]
struct Config {
    mute: bool,
}

struct Server<M: Serve> {
    state: M::State,
    mute: bool,
}

#[derive(Clone, Debug)]
enum Message<M: Serve> {
    Request(Request<M>),
    Reply(Reply<M>),
}

impl<M: Serve> Hash for Message<M> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        match self {
            Message::Request(request) => request.hash(hasher),
            Message::Reply(reply) => reply.hash(hasher),
        }
    }
}

impl<M: Serve + Clone + Debug> Node for Server<M> {
    type Message = Message<M>;
    type Timer = ();

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message<M>) {
        if let (Message::Request(request), false) = (message, self.mute) {
            let response = M::serve(&mut self.state, request.operation());
            cx.send(from, Message::Reply(request.reply(response)));
        }
    }
}

impl<M: Serve + Service + Clone + Debug> Protocol for VolatileService<M> {
    const NAME: &'static str = "volatile";
    type Config = Config;
    type Node = Server<M>;
    type Model = M;

    fn node(config: &Config, boot: Boot) -> Server<M> {
        Server { state: M::initial(), mute: config.mute && boot.restarts > 0 }
    }

    fn ask(request: Request<M>, _: &Cluster<'_>) -> (NodeId, Message<M>) {
        (NodeId::node(0), Message::Request(request))
    }

    fn answer(message: Message<M>) -> Option<Reply<M>> {
        if let Message::Reply(reply) = message { Some(reply) } else { None }
    }
}

const CRASH: &str = "faults = [{ at = '1500ms', nodes = 'n1', crash = { down = '100ms' } }]";

/// Returns a 2 s scenario whose workload is six operations of the given kind.
fn build_scenario(kind: &str, final_reads: &str, rest: &str) -> String {
    format!(
        "{rest}
        [scenario]\nduration = '2s'\ncalm = '0s'
        [cluster]\nnodes = 1\nclients = 2
        [workload]\noperations = 6\nmix = {{ {kind} = 1 }}
        [checks]\nfinal_reads = {final_reads}"
    )
}

fn run_scenario<M: Serve + Service + Clone + Debug>(scenario: &str) -> Outcome {
    let (plan, config) = plan::<VolatileService<M>>(scenario, 1);
    run_plan::<VolatileService<M>>(&plan, config)
}

fn violated_property(outcome: &Outcome) -> Option<&str> {
    match &outcome.ending {
        Ending::Violated(violation) => Some(&violation.property),
        Ending::Passed => None,
        other => panic!("{other:?}"),
    }
}

#[test]
fn final_reads_detect_lost_writes() {
    assert_eq!(
        violated_property(&run_scenario::<Kv>(&build_scenario("write", "false", CRASH))),
        None
    );
    assert_eq!(
        violated_property(&run_scenario::<Kv>(&build_scenario("write", "true", CRASH))),
        Some("linearizable")
    );
    assert_eq!(violated_property(&run_scenario::<Kv>(&build_scenario("write", "true", ""))), None);
}

#[test]
fn final_reads_are_excluded_from_statistics() {
    let [with, without] =
        ["true", "false"].map(|on| run_scenario::<Kv>(&build_scenario("write", on, "")));
    assert_eq!(with.stats, without.stats);
    assert!(with.simulated > without.simulated);
}

#[test]
fn final_reads_drain_queue() {
    let (plan, config) = plan::<VolatileService<Queue>>(&build_scenario("put", "true", ""), 1);
    let mut sim = Sim::<VolatileService<Queue>>::new(plan, config);
    assert_eq!(run(&mut sim, &mut NullObserver).ending, Ending::Passed);
    assert_eq!(sim.history().completed_count(), 6 + 6 + 1);
}

#[test]
fn final_reads_fail_on_timeout() {
    let outcome = run_scenario::<Kv>(&build_scenario(
        "write",
        "'5s'",
        &format!("config.mute = true\n{CRASH}"),
    ));
    assert_eq!(violated_property(&outcome), Some("final-reads"));
    assert_eq!(outcome.simulated, Time::ZERO + Span::secs(7));
}

#[test]
fn faults_end_before_final_reads() {
    for fault in ["pause = {}", "pause = {}, for = '1h'"] {
        let faults = format!("faults = [{{ at = '1s', nodes = 'n1', {fault} }}]");
        assert_eq!(
            violated_property(&run_scenario::<Kv>(&build_scenario("write", "true", &faults))),
            None
        );
    }
}

#[test]
fn pinned_plan_reproduces_final_reads() {
    let (plan, config) = plan::<VolatileService<Kv>>(&build_scenario("write", "true", CRASH), 1);
    let mut sim = Sim::<VolatileService<Kv>>::new(plan.clone(), config.clone());
    let first = run(&mut sim, &mut NullObserver);
    let operations = sim.issued_operations();
    assert_eq!(operations.iter().flatten().count(), 6);
    let pinned = Plan { operations: Some(operations), ..plan.pinned(sim.pinned_faults().to_vec()) };
    let stored = serde_json::from_value(serde_json::to_value(pinned).unwrap()).unwrap();
    let second = run_plan::<VolatileService<Kv>>(&stored, config);
    assert_eq!((first.digest, first.ending), (second.digest, second.ending));
}

#[test]
fn unsupported_checks_are_rejected() {
    const { assert!(!Lock::FINAL_READS) };
    for (check, expected) in [
        ("final_reads = true", "s.toml:5:15: the model of volatile has no final reads"),
        ("final_reads = '0s'", "must be longer than 0s"),
        ("final_reads = 3", "true, false, or a duration"),
        ("recovers_within = '1s'", "`recovers_within` is for the protocol `programs`"),
        ("responds_within = '1s'", "s.toml:5:19: `responds_within` is for the protocol `programs`"),
        ("responds_within = '0s'", "must be longer than 0s"),
        ("deny = ['idle-node']", "s.toml:5:9: `idle-node` is not a valid value for `deny`"),
        ("deny = ['no-reads']\nallow = ['no-reads']", "s.toml:5:9: `no-reads` is denied, but"),
        ("wait_for_ready = true", "`wait_for_ready` is for the protocols"),
    ] {
        let text = format!("[cluster]\nnodes = 1\nclients = 1\n[checks]\n{check}");
        let document = Document::parse_in_test("s.toml", &text, "volatile").expect("valid TOML");
        let error =
            Planner::new(const { &ProtocolSubject::<VolatileService<Lock>>::new() }, document)
                .err();
        let error = error.expect("the scenario is rejected").to_string();
        assert!(error.contains(expected), "{error}");
    }
}
