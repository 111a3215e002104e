//! Fuzzes the engine with random scenarios that cover every fault kind. Each scenario must either
//! be rejected as invalid or run without a panic. If it runs, its pinned plan must be valid and
//! must reproduce the run.
//!
//! Set `SQUALL_SCENARIOS=100000` to generate more scenarios than the default.

mod grammar;

use crate::script::{Config, Script, ScriptProtocol, ScriptedNode};
use grammar::{Grammar, chaos_kinds, shape_name};
use squall_engine::ids::NodeId;
use squall_engine::monitor::Properties;
use squall_engine::node::Node;
use squall_engine::plan::Plan;
use squall_engine::protocol::{Boot, Cluster, Protocol, Reply, Request};
use squall_engine::run::{Ending, Outcome};
use squall_engine::scenario::Document;
use squall_engine::scenario::fault::{Fault, Shape};
use squall_engine::subject::{Planner, ProtocolSubject, Report, RunOptions, Subject};
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};

type Message = <ScriptedNode as Node>::Message;

/// The scriptable test protocol, with two node kinds.
struct TwoKindProtocol;

impl Protocol for TwoKindProtocol {
    const NAME: &'static str = Script::NAME;
    const KINDS: &'static [&'static str] = &["n", "m"];
    const ROLES: &'static [&'static str] = Script::ROLES;
    const MARKS: &'static [&'static str] = Script::MARKS;
    const CHANCES: &'static [&'static str] = Script::CHANCES;
    type Config = Config;
    type Node = ScriptedNode;
    type Model = <Script as Protocol>::Model;

    fn node(config: &Config, boot: Boot) -> ScriptedNode {
        Script::node(config, boot)
    }

    fn ask(request: Request<Self::Model>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        (cluster.any(), Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Self::Model>> {
        Script::answer(message)
    }

    fn properties(_: &Config) -> Properties<Self> {
        Properties::none()
    }
}

/// A test failure caused by a generated scenario.
struct ScenarioFailure {
    /// Key for deduplication. Failures of the same class most likely share a cause.
    class: String,
    detail: String,
}

fn classify_failure(kind: &str, detail: impl ToString) -> ScenarioFailure {
    let detail = detail.to_string();
    let words = detail.split(' ').filter(|word| word.chars().all(char::is_alphabetic));
    ScenarioFailure { class: format!("{kind}: {}", words.collect::<Vec<_>>().join(" ")), detail }
}

fn validate_and_run(
    subject: &dyn Subject,
    plan: &Plan,
    name: &str,
) -> Result<Report, ScenarioFailure> {
    subject
        .check(name, plan)
        .map_err(|error| classify_failure(&format!("invalid {name}"), error.message))?;
    let output = subject.run_with(plan, RunOptions::default().without_history());
    let report =
        output.map_err(|error| classify_failure(&format!("invalid {name}"), error))?.report;
    match &report.outcome.ending {
        Ending::Violated(it) if it.property == "panic" => {
            Err(classify_failure("panic", &it.sentence))
        }
        _ => Ok(report),
    }
}

/// Formats the verdict without event numbers. The numbers can differ between a run and its pinned
/// plan, because skipped faults count as events and a pinned plan omits them.
fn format_verdict(outcome: &Outcome) -> String {
    match &outcome.ending {
        Ending::Violated(violation) => violation.signature(),
        other => format!("{other:?}"),
    }
}

/// Runs the scenario and its pinned plan. Returns the fault kinds and partition shapes that were
/// injected, or `None` if the scenario is rejected.
fn check_scenario(
    subject: &dyn Subject,
    text: &str,
    seed: u64,
) -> Result<Option<Vec<String>>, ScenarioFailure> {
    let document = Document::parse("drawn.toml", text);
    let planner = document.and_then(|document| Planner::new(subject, document));
    let Ok((plan, planner)) = planner.and_then(|it| Ok((it.plan(seed)?, it))) else {
        return Ok(None);
    };
    let Report { outcome, faults, .. } = validate_and_run(subject, &plan, "plan")?;
    let json = serde_json::to_string(&plan.pinned(faults)).expect("a plan is serializable");
    let pinned =
        serde_json::from_str(&json).map_err(|it| classify_failure("unreadable pinned plan", it))?;
    let rerun = validate_and_run(subject, &pinned, "pinned plan")?.outcome;
    if format_verdict(&rerun) != format_verdict(&outcome) {
        let verdicts = format!("{} became {}", format_verdict(&outcome), format_verdict(&rerun));
        return Err(classify_failure("pinning changes the verdict", verdicts));
    }
    // Skipped faults count towards the event limit. A pinned plan omits them, so its run gets
    // further before it hits the limit.
    let hit_event_limit = matches!(outcome.ending, Ending::OutOfSteps(_));
    // A missed deadline is detected at the next event, which may be a skipped fault. A pinned plan
    // omits skipped faults, so its run detects the violation later and has another digest.
    let ended_at_skip = outcome.violation().is_some()
        && outcome
            .strikes
            .last()
            .is_some_and(|it| it.skipped.is_some() && it.event.0 == outcome.events);
    if rerun.digest != outcome.digest && !hit_event_limit && !ended_at_skip {
        let injected_kinds =
            outcome.strikes.iter().map(|it| it.kind.as_str()).collect::<BTreeSet<_>>();
        return Err(classify_failure("pinning changes the digest", format!("{injected_kinds:?}")));
    }
    let scenario = planner.document().scenario().expect("the scenario was accepted");
    let mut effects = Vec::new();
    for injection in outcome.strikes.iter().filter(|injection| injection.skipped.is_none()) {
        let (table, shape) = match scenario.faults.get(injection.number as usize) {
            Some(fault) => ("faults", fault.partition.as_ref().and_then(|cut| cut.shape)),
            None => {
                let shapes = scenario.chaos.partition.as_ref().map(|chaos| &chaos.shapes);
                ("chaos", shapes.and_then(|shapes| shapes.first().copied()))
            }
        };
        effects.push(format!("{table}.{}", injection.kind));
        if let Some(shape) = shape
            && injection.kind == "partition"
        {
            effects.push(format!("{table}.partition {}", shape_name(shape)));
        }
    }
    Ok(Some(effects))
}

fn check_scenario_catching_panics(
    subject: &dyn Subject,
    text: &str,
    seed: u64,
) -> Result<Option<Vec<String>>, ScenarioFailure> {
    catch_unwind(AssertUnwindSafe(|| check_scenario(subject, text, seed))).unwrap_or_else(|panic| {
        let message = panic.downcast_ref::<String>().map(String::as_str);
        Err(classify_failure(
            "panic",
            message.or(panic.downcast_ref::<&str>().copied()).unwrap_or(""),
        ))
    })
}

/// Minimizes a failing scenario by removing every line that is not needed to reproduce the failure.
fn shrink_scenario(subject: &dyn Subject, text: &str, seed: u64, class: &str) -> String {
    let mut lines: Vec<&str> = text.lines().collect();
    for index in (0..lines.len()).rev() {
        let line = lines.remove(index);
        let result = check_scenario_catching_panics(subject, &lines.join("\n"), seed);
        if line.starts_with("limits") || !result.is_err_and(|failure| failure.class == class) {
            lines.insert(index, line);
        }
    }
    lines.join("\n")
}

fn expected_fault_coverage() -> BTreeSet<String> {
    let faults = Fault::KINDS.iter().map(|kind| format!("faults.{kind}"));
    let chaos = chaos_kinds().into_iter().map(|kind| format!("chaos.{kind}"));
    let shapes = ["faults", "chaos"].into_iter().flat_map(|table| {
        Shape::ALL.map(|shape| format!("{table}.partition {}", shape_name(shape)))
    });
    faults.chain(chaos).chain(shapes).collect()
}

#[expect(clippy::disallowed_methods, reason = "the variable requests a longer test run")]
fn scenario_count() -> u64 {
    std::env::var("SQUALL_SCENARIOS")
        .map_or(2000, |text| text.parse().expect("SQUALL_SCENARIOS is a number"))
}

#[test]
fn random_scenarios_run_or_are_rejected() {
    let subjects: [(&str, &dyn Subject); 3] = [
        ("datagrams", &ProtocolSubject::<ScriptProtocol<false>>::new()),
        ("streams", &ProtocolSubject::<ScriptProtocol<true>>::new()),
        ("two kinds", &ProtocolSubject::<TwoKindProtocol>::new()),
    ];
    let (grammar, count) = (Grammar::new(), scenario_count());
    let (mut accepted, mut missing) = (0, expected_fault_coverage());
    let mut failures: BTreeMap<String, String> = BTreeMap::new();
    for seed in 0..count {
        let (name, subject) = subjects[seed as usize % subjects.len()];
        let text = grammar.generate_scenario(seed, name == "two kinds");
        match check_scenario_catching_panics(subject, &text, seed) {
            Ok(None) => {}
            Ok(Some(effects)) => {
                accepted += 1;
                missing.retain(|effect| !effects.contains(effect));
            }
            Err(ScenarioFailure { class, detail }) => {
                failures.entry(class).or_insert_with_key(|class| {
                    let text = shrink_scenario(subject, &text, seed, class);
                    format!("== {class}\n{detail}\nseed {seed}, on {name}:\n{text}\n")
                });
            }
        }
    }
    println!("{accepted} of {count} scenarios ran");
    assert!(failures.is_empty(), "\n{}", failures.into_values().collect::<String>());
    assert!(accepted * 2 > count, "only {accepted} of {count} scenarios ran");
    assert!(accepted < count, "no scenario was rejected");
    assert!(missing.is_empty(), "these faults were never injected: {missing:?}");
}

#[test]
fn saved_fault_targets_distinguish_client_ids_from_node_ids() {
    let script = r#"
        set cluster.clients=1
        fault { at = "1ms", bind = "ends", lag = { from = ["c1", "n2"], by = "1ms" } }
        fault { at = "2ms", nodes = "$ends", crash = {} }
    "#;
    let transcript = crate::script::run(script).transcript;
    let crashes: Vec<&str> = transcript.lines().filter(|line| line.ends_with("crashes")).collect();
    assert_eq!(crashes, ["2 n2 crashes"]);
}

#[test]
fn bridge_partition_cuts_links_when_budget_allows_all_nodes() {
    let script = r#"
        set chaos.partition={ every = "100ms", for = "50ms", shapes = ["bridge"] }
        set budget.cut=3
    "#;
    let injections = crate::script::run(script).outcome.strikes;
    assert!(!injections.is_empty());
    for injection in injections {
        let sides: Vec<usize> = injection.whom.split('|').map(|it| it.split(',').count()).collect();
        assert_eq!(sides, [2, 2], "{injection:?}");
    }
}
