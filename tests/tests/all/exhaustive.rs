//! Compares the exhaustive search with brute force, and tests it through `squall::check`.

use squall::example::Copies;
use squall_engine::event::{Event, EventKind};
use squall_engine::plan::{NamedDelivery, Override, Plan};
use squall_engine::scenario::fault::{Crash, Fault, Partition, Target, Unsynced};
use squall_engine::scenario::{Document, Roster};
use squall_engine::sim::SentMessage;
use squall_engine::subject::{Planner, ProtocolSubject, RunOptions, RunOutput, Subject};
use squall_engine::trace::{Reader, RunState};
use squall_engine::units::{Span, SpanRange};
use squall_explore::FinishedRun;
use squall_explore::repro::Repro;
use squall_explore::sweep::{
    Finding, Findings, RunSpace, Shard, Sweep, SweepEnvironment, Task, Variant, sweep_exhaustively,
};
use squall_explore::watchdog::{DEFAULT_TIMEOUT, Watchdog};
use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Duration;

const COPIES: &dyn Subject = &ProtocolSubject::<Copies>::new();
const LATENCY: Span = Span::millis(5);
const ONE_WRITE: &str = "
    [scenario]
    duration = '200ms'
    calm = '100ms'
    [cluster]
    nodes = 3
    clients = 1
    [network]
    latency = '5ms'
    [workload]
    operations = 1
    mix = { write = 1 }";

/// Collects the plans that a search runs.
#[derive(Default)]
struct PlanLog(Mutex<Vec<Plan>>);

impl SweepEnvironment for PlanLog {
    fn clock(&self) -> Duration {
        Duration::ZERO
    }

    fn enough(&self) -> bool {
        false
    }

    fn watchdog(&self, _: usize) -> Watchdog {
        Watchdog::new(DEFAULT_TIMEOUT, |stuck| panic!("{stuck}"))
    }

    fn ended(&self, _: Task, run: &FinishedRun) {
        self.0.lock().expect("no thread panicked").push(run.plan.clone());
    }

    fn found(&self, finding: &Finding, _: &Repro) -> Result<(), String> {
        Err(finding.sentence.clone())
    }
}

/// Returns the plans of a search, beginning with the base plan.
fn search(subject: &'static dyn Subject, text: &str, bound: u32) -> Vec<Plan> {
    let document = Document::parse_in_test("base", text, subject.facts().protocol);
    let planner = Planner::new(subject, document.expect("valid TOML")).expect("a valid scenario");
    let sweep = Sweep {
        lanes: vec![Variant { called: "base".to_string(), cell: Vec::new(), planner }],
        space: RunSpace { lanes: 1, seeds: 0..=0, shard: Shard::WHOLE },
        jobs: 2,
        sets: Vec::new(),
        stop_after: None,
        findings: Findings::default(),
    };
    let log = PlanLog::default();
    sweep_exhaustively(&sweep, 0..=0, bound, &log, &mut |_| {}).expect("every run passes");
    log.0.into_inner().expect("no thread panicked")
}

fn run(subject: &dyn Subject, plan: &Plan, reader: Option<&mut dyn Reader>) -> RunOutput {
    let options = RunOptions::default().with_decisions().with_reader(reader);
    subject.run_with(plan, options).expect("a valid plan")
}

fn sends(subject: &dyn Subject, plan: &Plan) -> Vec<SentMessage> {
    run(subject, plan, None).decisions.expect("they were requested").sends
}

fn override_of(roster: &Roster, message: &SentMessage, fate: NamedDelivery) -> Override {
    let (from, to) = (roster.name(message.from), roster.name(message.to));
    Override { from, to, kind: message.kind.clone(), nth: message.nth, fate, copy: None }
}

#[derive(Clone, Debug)]
enum Change {
    Message(Override),
    Fault(Box<Fault>),
}

fn with_changes(base: &Plan, changes: &[&Change]) -> Plan {
    let mut plan = base.clone();
    for (index, change) in changes.iter().enumerate() {
        match change {
            Change::Message(entry) => plan.overrides.push(entry.clone()),
            Change::Fault(fault) => {
                plan.faults.push(Fault { name: format!("f{index}"), ..(**fault).clone() });
            }
        }
    }
    plan
}

/// Identifies the deviations of a plan, whatever their order and names.
fn deviations(plan: &Plan) -> BTreeSet<String> {
    let unnamed = |fault: &Fault| format!("{:?}", Fault { name: String::new(), ..fault.clone() });
    let overrides = plan.overrides.iter().map(|entry| format!("{entry:?}"));
    plan.faults.iter().map(unnamed).chain(overrides).collect()
}

/// Returns every partition and crash at the first steps of three nodes.
fn all_faults() -> Vec<Change> {
    let mut faults = Vec::new();
    for (node, step) in ["n1", "n2", "n3"].into_iter().flat_map(|n| (1..=6).map(move |s| (n, s))) {
        let at_step = Fault { step: Some(step), ..Fault::default() };
        for side in [&["n2"][..], &["n3"], &["n2", "n3"]] {
            let side = side.iter().map(ToString::to_string).collect();
            let groups = vec![side, vec!["others".to_string()]];
            let partition = Some(Partition { groups, ..Partition::default() });
            faults.push(Fault { of: Some(node.to_string()), partition, ..at_step.clone() });
        }
        for down in [Some(SpanRange::exactly(Span::millis(1))), None] {
            for unsynced in [Unsynced::Drop, Unsynced::Keep] {
                let crash = Some(Crash { down, for_good: down.is_none(), unsynced });
                let nodes = Some(Target::One(node.to_string()));
                faults.push(Fault { nodes, crash, ..at_step.clone() });
            }
        }
    }
    faults.into_iter().map(|fault| Change::Fault(Box::new(fault))).collect()
}

/// Returns true if `change` has an effect on the run that has the `other` changes.
fn takes_effect(base: &Plan, change: &Change, other: &[&Change]) -> bool {
    let roster = Roster::new(&base.cluster, &[]);
    match (change, other) {
        (Change::Message(entry), [Change::Message(twin)])
            if entry.describe() == twin.describe() =>
        {
            false
        }
        (Change::Message(entry), _) => sends(COPIES, &with_changes(base, other)).iter().any(|it| {
            override_of(&roster, it, entry.fate).describe() == entry.describe()
                && it.arrival.is_ok()
        }),
        (Change::Fault(fault), [Change::Fault(twin)])
            if fault.crash.is_some()
                && twin.crash.is_some()
                && (&fault.nodes, fault.step) == (&twin.nodes, twin.step) =>
        {
            false
        }
        (Change::Fault(_), _) => {
            let plan = with_changes(base, &[&[change], other].concat());
            let injections = run(COPIES, &plan, None).report.outcome.strikes;
            injections.iter().any(|it| it.number == 0 && it.skipped.is_none())
        }
    }
}

#[test]
fn search_runs_every_pair_of_deviations_once() {
    let plans = search(COPIES, ONE_WRITE, 2);
    let (base, roster) = (&plans[0], Roster::new(&plans[0].cluster, &[]));
    let searched: BTreeSet<_> = plans.iter().map(deviations).collect();
    assert_eq!(searched.len(), plans.len(), "a run was repeated");

    let mut changes = all_faults();
    for message in sends(COPIES, base) {
        let copy = Some(LATENCY + Span::nanos(1));
        let on_time = override_of(&roster, &message, NamedDelivery::After(LATENCY));
        changes.push(Change::Message(Override { copy, ..on_time }));
        changes.push(Change::Message(override_of(&roster, &message, NamedDelivery::Drop)));
    }
    let mut expected = BTreeSet::from([deviations(base)]);
    for (index, first) in changes.iter().enumerate() {
        if takes_effect(base, first, &[]) {
            expected.insert(deviations(&with_changes(base, &[first])));
        }
        for second in &changes[..index] {
            if takes_effect(base, first, &[second]) && takes_effect(base, second, &[first]) {
                expected.insert(deviations(&with_changes(base, &[first, second])));
            }
        }
    }
    assert!(expected.len() > 1_000, "{}", expected.len());
    assert_eq!(expected.difference(&searched).next(), None);
}

/// Collects the events of a run.
struct Events(Vec<Event>);

impl Reader for Events {
    fn event(&mut self, event: &Event, _: &dyn RunState) {
        self.0.push(event.clone());
    }
}

/// Counts the messages and timeouts that the recipient has before a delayed message.
fn inputs_before(subject: &dyn Subject, plan: &Plan, message: &SentMessage, late: Span) -> usize {
    let mut events = Events(Vec::new());
    run(subject, plan, Some(&mut events));
    let is_input = |event: &&Event| {
        matches!(event.kind, EventKind::Deliver { .. } | EventKind::Timer | EventKind::TimedOut)
    };
    let is_before =
        |event: &&Event| event.place == Some(message.to) && event.at < message.at + late;
    events.0.iter().filter(is_input).filter(is_before).count()
}

#[test]
fn delays_reach_every_order_that_a_grid_of_latencies_reaches() {
    let catalogue = Box::leak(Box::new(squall_scenarios::catalogue()));
    let subject = catalogue.subject("two-phase-commit").expect("it is shipped");
    let plans = search(subject, include_str!("../../exhaustive/two-phase-commit.toml"), 1);
    let (base, roster) = (&plans[0], Roster::new(&plans[0].cluster, &subject.facts().kinds));
    let mut orders = 0;
    for message in sends(subject, base) {
        let own = Span::nanos(message.arrival.expect("nothing is lost"));
        let name = override_of(&roster, &message, NamedDelivery::Drop).describe();
        let mut searched = BTreeSet::from([inputs_before(subject, base, &message, own)]);
        for plan in &plans {
            if let [entry @ Override { fate: NamedDelivery::After(late), .. }] = &*plan.overrides
                && entry.describe() == name
            {
                searched.insert(inputs_before(subject, plan, &message, *late));
            }
        }
        for late in (0..3_800).step_by(23).map(|millis| own + Span::millis(millis)) {
            let entry = override_of(&roster, &message, NamedDelivery::After(late));
            let plan = with_changes(base, &[&Change::Message(entry)]);
            let order = inputs_before(subject, &plan, &message, late);
            assert!(searched.contains(&order), "{name} after {late}: {order} in {searched:?}");
        }
        orders += searched.len() - 1;
    }
    assert!(orders > 10, "{orders}");
}

#[test]
fn late_message_is_followed_by_whole_calm() {
    let plans = search(COPIES, ONE_WRITE, 2);
    let (base, roster) = (&plans[0], Roster::new(&plans[0].cluster, &[]));
    let mut extended = 0;
    for plan in plans.iter().filter(|plan| plan.faults.is_empty()) {
        assert_eq!(plan.scenario.duration - plan.scenario.calm, Span::millis(100));
        extended += usize::from(plan.scenario.duration > base.scenario.duration);
        for message in sends(COPIES, plan) {
            let name = override_of(&roster, &message, NamedDelivery::Drop).describe();
            if plan.overrides.iter().any(|entry| entry.describe() == name) {
                let latency = message.arrival.ok().max(message.copy).unwrap_or(0);
                let arrival = Span::nanos(message.at.as_nanos() + latency);
                assert!(arrival + base.scenario.calm <= plan.scenario.duration, "{name}");
            }
        }
    }
    assert!(extended > 0);
}

#[test]
fn recording_choice_points_does_not_change_a_run() {
    let catalogue = squall_scenarios::catalogue();
    for protocol in ["raft", "redis", "two-phase-commit"] {
        let subject = catalogue.subject(protocol).expect("it is shipped");
        let path = format!("../scenarios/{protocol}/everything.toml");
        let text = std::fs::read_to_string(&path).expect("the scenario exists");
        let document = Document::parse_in_test(&path, &text, protocol).expect("valid TOML");
        let plan = Planner::new(subject, document).and_then(|it| it.plan(1)).expect("it is valid");
        let digest = |records: bool| {
            let mut options = RunOptions::default().without_history();
            options.choice_points = records;
            let output = subject.run_with(&plan, options).expect("a valid plan");
            assert_eq!(output.choice_points.is_some_and(|it| !it.is_empty()), records);
            output.report.outcome.digest
        };
        assert_eq!(digest(true), digest(false), "{protocol}");
    }
}

/// A client that writes and reads on two nodes. The copy of a write always arrives before the
/// client's next request, unless it is lost or late.
fn writes_and_reads() -> squall::Check {
    let text = ONE_WRITE.replace("mix = { write = 1 }", "mix = { write = 1, read = 1 }");
    squall::check::<Copies>().scenario(&text).set("cluster.nodes=2").set("workload.operations=6")
}

#[test]
fn check_finds_violation_that_needs_one_deviation() {
    let covered = writes_and_reads().seeds(0..4).exhaustive(3).finds("linearizable");
    assert_eq!((covered.complete_below, covered.failed[0], covered.runs[2]), (2, 0, 0));
    assert!(covered.failed[1] > 0, "{covered:?}");
}

#[test]
#[should_panic(expected = "linearizable violated in seed")]
fn check_fails_on_violation() {
    writes_and_reads().seeds(0..4).exhaustive(1).holds();
}

#[test]
#[should_panic(expected = "no violation in all 4 runs with at most 0 deviations")]
fn check_fails_if_expected_violation_is_beyond_bound() {
    writes_and_reads().seeds(0..4).exhaustive(0).finds("linearizable");
}
