//! Tests of individual shrinking passes, using a protocol that fails when a node crashes twice.

use super::candidate::Candidate;
use super::*;
use crate::exec::watchdog::Watchdog;
use crate::{Executor, FinishedRun, WorkerPool};
use squall_engine::ids::NodeId;
use squall_engine::monitor::{Properties, PropertyFailure};
use squall_engine::node::{Context, Never, Node};
use squall_engine::plan::{NamedDelivery, Override, PlannedOperation};
use squall_engine::protocol::{Boot, Cluster, NoClients, Protocol, Reply, Request};
use squall_engine::scenario::Document;
use squall_engine::subject::{Planner, ProtocolSubject};
use squall_engine::trace::Reader;
use squall_engine::units::Span;
use std::time::Duration;

/// Test protocol in which each node broadcasts its boot count. Receiving a count above two is a
/// violation.
pub(super) struct BootCounter;

pub(super) struct BootCounterNode {
    boots: u32,
    max_received: u32,
}

impl Node for BootCounterNode {
    type Message = u32;
    type Timer = Never;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        cx.broadcast(self.boots);
    }

    fn on_message(&mut self, _: &mut Context<'_, Self>, _: NodeId, boots: u32) {
        self.max_received = self.max_received.max(boots);
    }
}

impl Protocol for BootCounter {
    const NAME: &'static str = "boots";
    type Config = ();
    type Node = BootCounterNode;
    type Model = NoClients;

    fn node((): &(), boot: Boot) -> BootCounterNode {
        BootCounterNode { boots: boot.restarts + 1, max_received: 0 }
    }

    fn ask(_: Request<NoClients>, cluster: &Cluster<'_>) -> (NodeId, u32) {
        (cluster.any(), 0)
    }

    fn answer(_: u32) -> Option<Reply<NoClients>> {
        None
    }

    fn properties((): &()) -> Properties<BootCounter> {
        Properties::none().always("twice", "Nobody boots a third time.", |world, moment| {
            match moment.node_at_rest::<BootCounter>(world) {
                Some((_, node)) if node.max_received > 2 => {
                    Err(PropertyFailure::new("thrice", "One did."))
                }
                _ => Ok(()),
            }
        })
    }
}

pub(super) const BOOTS: ProtocolSubject<BootCounter> = ProtocolSubject::new();

fn failing_plan() -> Plan {
    let text = "
        format = 1
        [scenario]
        protocol = 'boots'
        duration = '20s'
        [cluster]
        nodes = 4
        [network]
        loss = '60%'
        [chaos]
        crash = { every = '700ms', down = '10ms..200ms' }
        partition = { every = '2s', for = '100ms..1s' }";
    let document = Document::parse("boots", text).expect("the text is valid TOML");
    let planner = Planner::new(&BOOTS, document).expect("the scenario is valid");
    planner.plan(1).expect("the scenario has no `[vary]`")
}

fn test_watchdog() -> Watchdog {
    Watchdog::for_worker(Duration::from_secs(60), |_| ())
}

pub(super) fn plan_runner() -> Box<Run<'static>> {
    let mut executor = Executor::untimed(&BOOTS, test_watchdog());
    Box::new(move |plan, reader| executor.run_without_history(plan.clone(), reader))
}

/// Applies a single shrinking pass and returns the resulting plan.
fn apply_pass(plan: &Plan, run: &mut Run<'_>, step: fn(&mut Shrinker<'_, '_>)) -> Plan {
    let progress: &mut Progress<'_> = &mut |_, _, _| {};
    let shrinking = Shrinker::new(&BOOTS, plan, ShrinkLimits::SHORT, run, progress);
    let mut shrinking = shrinking.expect("the plan fails");
    step(&mut shrinking);
    shrinking.best
}

#[test]
fn parallel_and_sequential_shrinking_agree() {
    let pool = WorkerPool::new(
        &BOOTS,
        &|| Duration::ZERO,
        vec![test_watchdog(), test_watchdog(), test_watchdog()],
    );
    let run_parallel = |plans: &[Plan]| pool.run(plans);
    let shrunk = |many| {
        let effort = ShrinkLimits { many, ..ShrinkLimits::SHORT };
        shrink(&BOOTS, &failing_plan(), effort, &mut plan_runner(), &mut |_, _, _| {})
            .expect("the plan fails")
    };
    let (sequential, parallel) = (shrunk(None), shrunk(Some(&run_parallel)));
    assert_eq!(sequential.after.faults, 2, "two crashes of one node");
    assert!(sequential.runs > 100);
    assert_eq!((sequential.plan, sequential.runs), (parallel.plan, parallel.runs));
}

#[test]
fn shortening_removes_faults_after_violation() {
    let violation_time =
        plan_runner()(&failing_plan(), None).expect("the plan is valid").report.outcome.simulated;
    let short = apply_pass(&failing_plan(), &mut plan_runner(), |it| it.shorten_run());
    assert!(Time::ZERO + short.scenario.duration <= violation_time + Span::millis(1));
    assert!(short.faults.len() < failing_plan().faults.len());
}

#[test]
fn rounding_pass_removes_overrides_that_match_no_message() {
    let never_sent = |nth| Override {
        from: "n1".to_string(),
        to: "n2".to_string(),
        kind: "none".to_string(),
        nth,
        fate: NamedDelivery::After(Span::nanos(1_234_567)),
        copy: None,
    };
    let mut input = apply_pass(&failing_plan(), &mut plan_runner(), |it| {
        it.minimise_faults();
        it.round_times();
    });
    input.overrides = vec![never_sent(1), never_sent(2)];
    // This runner passes whenever a delay has been rounded. The shrinker then tries to renumber the
    // overrides, but finds no matching messages.
    let mut real = plan_runner();
    let mut run = |plan: &Plan, reader: Option<&mut dyn Reader>| {
        if plan.overrides.is_empty() || plan.overrides == input.overrides {
            return real(plan, reader);
        }
        Ok(FinishedRun::from_ending(plan.clone(), Ending::Passed))
    };
    assert_eq!(apply_pass(&input, &mut run, |it| it.round_times()).overrides, []);
}

#[test]
fn renaming_never_moves_settings_between_participants() {
    let names = [("n1", "n1"), ("n3", "n2")].map(|(old, new)| (old.to_string(), new.to_string()));
    let is_renamed = |config: serde_json::Value| {
        let plan = Plan { config, ..failing_plan() };
        participants::rename_participants(&plan, 'n', &names.clone().into()).is_some()
    };
    assert!(is_renamed(serde_json::json!({ "levels": { "n1": "one" } })));
    assert!(!is_renamed(serde_json::json!({ "levels": { "n2": "one" } })));
    assert!(!is_renamed(serde_json::json!({ "learners": ["n3"] })));
}

#[test]
fn candidate_key_uniquely_identifies_plan() {
    let operation =
        |value: u32| PlannedOperation { at: None, not_before: None, operation: value.into() };
    let lists = [
        vec![],
        vec![vec![operation(1)]],
        vec![vec![operation(2)]],
        vec![vec![], vec![operation(1)]],
    ];
    let listed = lists.map(|lists| Plan { operations: Some(lists), ..failing_plan() });
    let mut keys = BTreeSet::new();
    for plan in listed.into_iter().chain([failing_plan(), failing_plan().pinned(Vec::new())]) {
        let candidate = Candidate::new(plan.clone());
        assert_eq!(candidate.plan, plan);
        for Candidate { plan, key } in
            [candidate.with_alternative_seed(1), candidate.with_alternative_seed(2), candidate]
        {
            assert_eq!(Candidate::new(plan).key, key);
            assert!(keys.insert(key));
        }
    }
}
