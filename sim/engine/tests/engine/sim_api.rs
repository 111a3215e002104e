//! Tests of the `Sim` API: stepping, listing and reordering pending events, and custom deciders and
//! hosts.

use crate::script::{self, Config, Script, format_event, new_sim};
use crate::support::{self, Message, RegisterNode, SingleRegister};
use proptest::prelude::*;
use squall_engine::decider::{Decider, SeededDecider};
use squall_engine::effect::StagedEffects;
use squall_engine::event::EventKind;
use squall_engine::host::{Host, HostError, Input, NativeHost, NodeEnv};
use squall_engine::ids::{NodeId, Time};
use squall_engine::node::Context;
use squall_engine::protocol::Boot;
use squall_engine::run::{Ending, NullObserver, run};
use squall_engine::sim::Sim;
use squall_engine::stream::{Stream, StreamKind};
use squall_engine::units::Span;
use squall_engine::view::View;
use std::collections::BTreeMap;

fn millis(count: u64) -> Time {
    Time::from_nanos(count * 1_000_000)
}

const MESSAGING_SCRIPT: &str = "n1 start: send n2 a; send n3 b; work 5ms; send n2 c
                    n2 a: send n3 d";

#[test]
fn step_returns_events_until_run_ends() {
    let (mut sim, _) = new_sim(script::plan(MESSAGING_SCRIPT, 1));
    let mut last = 0;
    loop {
        let events = sim.step();
        if events.is_empty() {
            break;
        }
        assert!(events.iter().all(|event| event.id.0 > last));
        last = events.last().expect("the step returned an event").id.0;
    }
    assert_eq!((last, sim.pending().len()), (8, 0));
    assert!(sim.step().is_empty());
}

#[test]
fn run_until_stops_at_given_time() {
    let (mut sim, _) = new_sim(script::plan(MESSAGING_SCRIPT, 1));
    sim.run_until(millis(1));
    assert_eq!((sim.last_event().0, sim.now()), (5, millis(1)));
    sim.run_until(millis(4));
    assert_eq!((sim.last_event().0, sim.now()), (6, millis(2)));
    sim.run_until(millis(1));
    assert_eq!(sim.last_event().0, 6);
    sim.run_until(millis(100));
    assert_eq!((sim.last_event().0, sim.now()), (8, millis(6)));
}

#[test]
fn pending_lists_events_in_time_order_with_endpoints() {
    let (mut sim, _) = new_sim(script::plan(MESSAGING_SCRIPT, 1));
    sim.run_until(Time::ZERO);
    let pending: Vec<_> = sim.pending().iter().map(|entry| (entry.at, entry.message)).collect();
    let (n1, n2, n3) = (NodeId::node(0), NodeId::node(1), NodeId::node(2));
    let expected = [(millis(1), Some((n1, n2))), (millis(1), Some((n1, n3))), (millis(5), None)];
    assert_eq!(pending, expected);
}

#[test]
fn time_stays_monotonic_when_events_are_reordered() {
    let (mut sim, _) = new_sim(script::plan(MESSAGING_SCRIPT, 1));
    sim.enable_event_text();
    sim.run_until(Time::ZERO);
    let pending = sim.pending();
    // Execute the delayed effect out of order, ahead of two messages that are due earlier.
    let mut transcript = String::new();
    for index in [2, 1, 0] {
        sim.execute_pending(pending[index].sequence)
            .iter()
            .for_each(|event| transcript.push_str(&format_event(event)));
    }
    assert_eq!(transcript, "5 n1 sends c to n2\n5 n3 gets b from n1\n5 n2 gets a from n1\n");
    assert!(sim.execute_pending(pending[0].sequence).is_empty(), "an event is executed only once");
    assert!(sim.execute_pending(999_999).is_empty());
    assert_eq!(sim.pending().len(), 2);
}

proptest! {
    #![proptest_config(crate::laws::fixed_seed_config(40))]
    #[test]
    fn all_messages_are_delivered_in_any_event_order(
        picks in proptest::collection::vec(any::<prop::sample::Index>(), 60),
    ) {
        let script = "n1 start: all a; set t 3ms
                      * a: work 1ms; send n1 b; append f x; sync
                      n1 timer t: all c";
        let (mut sim, _) = new_sim(script::plan(script, 1));
        for pick in picks {
            let pending = sim.pending();
            if pending.is_empty() {
                break;
            }
            let before = sim.now();
            sim.execute_pending(pending[pick.index(pending.len())].sequence);
            prop_assert!(sim.now() >= before);
        }
        while !sim.step().is_empty() {}
        prop_assert_eq!((sim.stats().delivered, sim.stats().lost), (6, 0));
    }
}

/// A decider that drops each sender's second message and executes events in a given order.
struct ScriptedDecider {
    order: Vec<u64>,
}

impl Decider for ScriptedDecider {
    fn fate_words(&mut self, _: u64, count: u64) -> [u32; 4] {
        if count == 1 { [0; 4] } else { [u32::MAX; 4] }
    }

    fn client_words(&mut self, _: u64, _: u64) -> [u32; 4] {
        [u32::MAX; 4]
    }

    fn stream(&mut self, _: StreamKind, _: u64) -> Stream {
        Stream::scripted(vec![7])
    }

    fn next(&mut self) -> Option<u64> {
        self.order.pop()
    }
}

fn run_with_scripted_decider(
    script: &str,
    order: Vec<u64>,
) -> (Sim<Script, ScriptedDecider>, String) {
    let plan = script::plan(script, 1);
    let config: Config =
        serde_json::from_value(plan.config.clone()).expect("a valid script config");
    let mut sim: Sim<Script, ScriptedDecider> =
        Sim::with_host(plan, config, ScriptedDecider { order }, NativeHost::default());
    sim.enable_event_text();
    let mut transcript = String::new();
    for _ in 0..100 {
        sim.step().to_vec().iter().for_each(|event| transcript.push_str(&format_event(event)));
    }
    (sim, transcript)
}

#[test]
fn decider_controls_delivery_randomness_and_client_routing() {
    let (_, transcript) = run_with_scripted_decider(
        "set network.loss=50%
         n1 start: send n2 a; send n2 b; send n2 c; note random; note random",
        Vec::new(),
    );
    assert!(transcript.contains("random 7 · random 0"), "{transcript}");
    assert!(
        transcript.contains("a from n1") && transcript.contains("b from n1 to n2 lost"),
        "{transcript}"
    );
    assert!(transcript.contains("n2 gets c from n1"), "{transcript}");
    let script = "set cluster.clients=1\nset workload.operations=1\n* ask: reply";
    let plan = script::plan(script, 1);
    let mut plan = plan;
    plan.operations = Some(vec![vec![squall_engine::plan::PlannedOperation {
        at: None,
        not_before: None,
        operation: serde_json::json!({ "write": 2000 }),
    }]]);
    let config: Config =
        serde_json::from_value(plan.config.clone()).expect("a valid script config");
    let decider = ScriptedDecider { order: Vec::new() };
    let mut sim: Sim<Script, ScriptedDecider> =
        Sim::with_host(plan, config, decider, NativeHost::default());
    sim.run_until(millis(10));
    assert_eq!(sim.history().operations[0].answer().map(ToString::to_string), Some("ok".into()));
    assert_eq!(sim.node(NodeId::node(2)).map(script::ScriptedNode::request_count), Some(1));
}

#[test]
fn decider_controls_event_order() {
    let (mut first, _) = new_sim(script::plan(MESSAGING_SCRIPT, 1));
    let boots: Vec<u64> = first.pending().iter().map(|entry| entry.sequence).collect();
    // The decider pops from the end of the list, so the nodes boot in reverse order.
    let (_, transcript) = run_with_scripted_decider("* start: note hi", boots.clone());
    let started: Vec<&str> = transcript.lines().collect();
    assert_eq!(started, ["0 n3 starts hi", "0 n2 starts hi", "0 n1 starts hi"]);
    first.step();
}

#[test]
fn seeded_decider_reproduces_default_run() {
    let plan = crate::laws::busy_plan(3);
    let config: Config =
        serde_json::from_value(plan.config.clone()).expect("a valid script config");
    let decider = SeededDecider::from_plan(&plan);
    let mut explicit: Sim<Script> =
        Sim::with_host(plan.clone(), config.clone(), decider, NativeHost::default());
    let mut default: Sim<Script> = Sim::new(plan, config);
    explicit.run_until(millis(500));
    default.run_until(millis(500));
    assert_eq!(explicit.digest(), default.digest());
}

#[test]
fn cause_id_is_smaller_than_event_id() {
    let (mut sim, _) = new_sim(crate::laws::busy_plan(4));
    let mut sends = 0;
    for _ in 0..3000 {
        for event in sim.step() {
            assert!(event.cause < event.id, "{event:?}");
            sends +=
                u32::from(matches!(event.kind, EventKind::Deliver { .. }) && event.cause.0 > 0);
        }
    }
    assert!(sends > 100);
}

#[test]
fn component_effects_are_wrapped_and_emitted_by_parent_node() {
    script::assert_transcript(
        r#"n1 start: send n2 before; part n3 x; work 1ms; send n2 after; set t 1ms
           n1 timer part-a: note read f
           fault { name = "die", step = 5, nodes = "n1", crash = { down = "50ms" } }
           n1 restart: part n3 y"#,
        expect_test::expect![[r#"
            1 n2 gets before from n1
            1 n1 writes
            2 n1 synced
            2 n1 sends part to n3
            2 + crash n1 ("die")
            2 n1 crashes
            3 n3 gets part-7 from n1
            52 - crash ends: n1 ("die")
            52 n1 restarts
            53 n1 writes
            54 n1 synced
            54 n1 sends part to n3
            54 n1 sends part to all
            54 n1 sets timer "part-a"
            54 n1 sets timer "part-b"
            54 n1 cancels timer "part-b"
            54 n1 m1
            54 n1 n1
            55 n3 gets part-7 from n1
            55 n2 gets part-8 from n1
            55 n3 gets part-8 from n1
            59 n1 timer "part-a" · xy
        "#]],
    );
}

/// A host whose nodes sleep for increasingly long intervals and exit on their third wake-up.
#[derive(Default)]
struct SleepingHost {
    wakeups: BTreeMap<NodeId, u64>,
}

impl Host<SingleRegister> for SleepingHost {
    const REPRODUCIBLE: bool = true;

    fn boot(&mut self, (): &(), boot: Boot) -> Result<(), HostError> {
        self.wakeups.insert(boot.id, 0);
        Ok(())
    }

    fn handle(
        &mut self,
        input: Input<Message, u8>,
        env: &mut NodeEnv,
        out: &mut StagedEffects<Message, u8>,
    ) -> Result<(), HostError> {
        let mut cx: Context<'_, RegisterNode> = Context::new(env, out);
        let wakeups = self.wakeups.get_mut(&cx.id()).expect("the node has booted");
        *wakeups += u64::from(matches!(input, Input::Timer(_)));
        if *wakeups == 3 {
            return Err(HostError("the program has exited".to_string()));
        }
        cx.set_timer(0, Span::secs(1));
        cx.set_timer(0, Span::millis(10) * (*wakeups + 1));
        Ok(())
    }

    fn crash(&mut self, node: NodeId) {
        self.wakeups.remove(&node);
    }

    fn show(&self, node: NodeId, view: &mut View) {
        view.field("woken", self.wakeups[&node]);
    }
}

#[test]
fn custom_host_supports_timers_views_and_errors() {
    let (plan, config) = support::plan::<SingleRegister>("[cluster]\nnodes = 2", 1);
    let decider = SeededDecider::from_plan(&plan);
    let mut sim: Sim<SingleRegister, SeededDecider, SleepingHost> =
        Sim::with_host(plan, config, decider, SleepingHost::default());
    sim.run_until(millis(25));
    let view = sim.view(NodeId::node(1)).expect("the node is idle");
    assert_eq!(view.fields().collect::<Vec<_>>(), [("woken", "1")]);
    assert!(sim.node(NodeId::node(1)).is_none(), "a custom host exposes no node state");
    let Ending::Violated(violation) = run(&mut sim, &mut NullObserver).ending else {
        panic!("expected a violation, because the host fails");
    };
    assert_eq!(violation.signature(), "host/failed");
    assert_eq!(violation.sentence, "n1: the program has exited");
}
