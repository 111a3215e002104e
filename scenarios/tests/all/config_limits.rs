//! Sets every numeric option of every protocol to its extreme values. The scenario must either be
//! rejected or run without panicking or livelocking.

use serde_json::Value;
use squall::engine::event::Event;
use squall::engine::ids::Time;
use squall::engine::plan::Plan;
use squall::engine::run::Ending;
use squall::engine::scenario::{Document, ScenarioError};
use squall::engine::subject::{Planner, Subject};
use squall::engine::trace::{Reader, RunState};
use squall_cli::Catalogue;
use squall_scenarios::catalogue;
use std::collections::BTreeSet;

/// Maximum number of events per run.
const MAX_EVENTS: u64 = 6000;
/// About 570 years, close to the longest representable duration.
const HUGE_DURATION: &str = "\"5000000h\"";

/// A TOML value or table that contains one extreme number.
struct BoundaryCase {
    value: String,
    kind: BoundaryKind,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum BoundaryKind {
    Zero,
    /// The largest value that the key allows.
    Largest,
    /// An integer just above the key's maximum.
    TooLarge,
}

fn resolve_schema_ref<'a>(root: &'a Value, schema: &'a Value) -> (Option<&'a str>, &'a Value) {
    match schema["$ref"].as_str() {
        Some(path) => {
            (path.rsplit('/').next(), root.pointer(&path[1..]).expect("`$ref` should resolve"))
        }
        None => (None, schema),
    }
}

fn is_integer(schema: &Value) -> bool {
    schema["type"] == "integer" || schema["type"][0] == "integer"
}

/// Returns a typical valid value, used to fill in the required keys of a table.
fn typical_value(root: &Value, schema: &Value) -> &'static str {
    match resolve_schema_ref(root, schema) {
        (Some("Span" | "SpanRange" | "NonZeroSpan"), _) => "\"1s\"",
        (Some("Ratio"), _) => "\"10%\"",
        (_, schema) if is_integer(schema) => "2",
        (_, schema) => panic!("no typical value is defined for {schema}"),
    }
}

/// Returns a case for each extreme value of each number in `schema`.
fn boundary_cases(root: &Value, path: &str, schema: &Value) -> Vec<BoundaryCase> {
    let case = |value: &str, kind| BoundaryCase { value: value.to_string(), kind };
    let (name, schema) = resolve_schema_ref(root, schema);
    match name {
        Some("Span" | "SpanRange" | "NonZeroSpan") => {
            return vec![
                case("\"0s\"", BoundaryKind::Zero),
                case(HUGE_DURATION, BoundaryKind::Largest),
            ];
        }
        Some("Ratio") => {
            return vec![
                case("\"0%\"", BoundaryKind::Zero),
                case("\"100%\"", BoundaryKind::Largest),
            ];
        }
        _ => {}
    }
    if is_integer(schema) {
        let max = schema["maximum"].as_u64().unwrap_or_else(|| panic!("{path} has no limit"));
        return vec![
            case("0", BoundaryKind::Zero),
            case(&max.to_string(), BoundaryKind::Largest),
            case(&(max + 1).to_string(), BoundaryKind::TooLarge),
        ];
    }
    let mut all = Vec::new();
    for keyword in ["anyOf", "oneOf"] {
        let alternatives = schema[keyword].as_array().into_iter().flatten();
        all.extend(alternatives.flat_map(|alternative| boundary_cases(root, path, alternative)));
    }
    if let Some(items) = schema.get("items") {
        let in_list =
            |case: BoundaryCase| BoundaryCase { value: format!("[{}]", case.value), ..case };
        all.extend(boundary_cases(root, path, items).into_iter().map(in_list));
    }
    for (key, property) in schema["properties"].as_object().into_iter().flatten() {
        let required = schema["required"].as_array().into_iter().flatten();
        let others = required.filter_map(Value::as_str).filter(|other| other != key);
        let others: Vec<String> = others
            .map(|other| {
                format!(", {other} = {}", typical_value(root, &schema["properties"][other]))
            })
            .collect();
        for case in boundary_cases(root, &format!("{path}.{key}"), property) {
            all.push(BoundaryCase {
                value: format!("{{ {key} = {}{} }}", case.value, others.concat()),
                ..case
            });
        }
    }
    all
}

fn build_plan(scenario: &str, settings: &[&str]) -> Result<Plan, ScenarioError> {
    let catalogue = catalogue();
    let (name, text) =
        catalogue.scenario_text(scenario).expect("the scenario should be in the catalogue");
    let mut document = Document::parse(name, text)?;
    settings.iter().try_for_each(|setting| document.set(setting))?;
    let subject = catalogue.subject(document.protocol()?).expect("the protocol should be built in");
    Planner::new(subject, document)?.plan(1)
}

/// Returns the name of the scenario that covers the largest part of the protocol's behaviour.
fn broadest_scenario(catalogue: &Catalogue, protocol: &str) -> &'static str {
    let prefix = format!("{protocol}/");
    let names = catalogue.scenarios().map(|(name, _)| name);
    let candidates = names.filter(|name| name.starts_with(&prefix) && !name.contains("/bugs/"));
    let preferred = ["/discovery", "/everything", "/crashes"];
    let rank = |name: &&str| preferred.iter().position(|end| name.ends_with(end)).unwrap_or(9);
    candidates.min_by_key(rank).expect("every protocol has a scenario")
}

/// Tracks the longest run of consecutive events at the same simulated time.
#[derive(Default)]
struct LivelockDetector {
    at: Time,
    current: u64,
    longest: u64,
}

impl Reader for LivelockDetector {
    fn wants_text(&self) -> bool {
        false
    }

    fn event(&mut self, event: &Event, _: &dyn RunState) {
        self.current = if event.at == self.at { self.current + 1 } else { 1 };
        (self.at, self.longest) = (event.at, self.longest.max(self.current));
    }
}

/// Runs `scenario` with `setting` and returns a description of the problem if the setting is
/// mishandled.
fn check_setting(
    subject: &dyn Subject,
    scenario: &str,
    setting: &str,
    kind: BoundaryKind,
) -> Option<String> {
    let plan = match build_plan(scenario, &[setting, &format!("limits.events={MAX_EVENTS}")]) {
        Ok(_) if kind == BoundaryKind::TooLarge => return Some("accepted".to_string()),
        Ok(plan) => plan,
        Err(error) => {
            // The error must be about the extreme value itself. An error about a missing or unknown
            // key means that this test generated a malformed setting.
            let is_malformed =
                ["missing key", "unknown key"].iter().any(|it| error.message.contains(it));
            return is_malformed.then_some(error.message);
        }
    };
    let mut detector = LivelockDetector::default();
    let report = subject.run(&plan, Some(&mut detector)).expect("the plan is for this protocol");
    match report.outcome.ending {
        Ending::Violated(violation) if violation.property == "panic" => Some(violation.sentence),
        Ending::OutOfSteps(why)
            if kind == BoundaryKind::Zero && detector.longest > MAX_EVENTS / 4 =>
        {
            Some(format!("simulated time does not advance: {why}"))
        }
        _ => None,
    }
}

#[test]
#[ignore = "slow; `.ci/long slow` runs it"]
fn extreme_values_are_rejected_or_run_safely() {
    let catalogue = catalogue();
    let protocols: BTreeSet<&str> =
        catalogue.scenarios().filter_map(|(name, _)| name.split('/').next()).collect();
    let mut problems = Vec::new();
    for protocol in protocols {
        let subject = catalogue.subject(protocol).expect("scenarios are grouped by protocol");
        let (scenario, root) = (broadest_scenario(&catalogue, protocol), subject.schema());
        let (_, config) = resolve_schema_ref(&root, &root["properties"]["config"]);
        let mut count = 0;
        for (key, property) in config["properties"].as_object().expect("[config] has keys") {
            for case in boundary_cases(&root, &format!("{protocol}: {key}"), property) {
                let setting = format!("config.{key}={}", case.value);
                let problem = check_setting(subject, scenario, &setting, case.kind);
                problems.extend(
                    problem.map(|problem| format!("{scenario} --set '{setting}': {problem}")),
                );
                count += 1;
            }
        }
        assert!(count > 0, "no number was found in the configuration of {protocol}");
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[test]
fn settings_exceeding_cluster_size_are_rejected() {
    let cases = [
        ("kafka/steady", "replication_factor", "3", "4"),
        ("cassandra/steady", "replication_factor", "5", "6"),
        ("cassandra/steady", "clients", "{ c3 = {} }", "{ c4 = {} }"),
        ("redis-cluster/steady", "masters", "6", "7"),
        ("redis/steady", "quorum", "3", "4"),
        ("redis/steady", "wait_replicas", "2", "3"),
        ("redis/steady", "min_replicas_to_write", "2", "3"),
        ("relay/slow-backend", "slow.backend", "4", "5"),
        ("balancing/dead-backend", "weights", "[1, 1, 1]", "[1, 1, 1, 1]"),
        ("balancing/dead-backend", "drain", "[3]", "[4]"),
    ];
    for (scenario, key, valid, too_large) in cases {
        let plan_with = |value| build_plan(scenario, &[&format!("config.{key}={value}")]);
        plan_with(valid).unwrap_or_else(|error| panic!("{error}"));
        let error = plan_with(too_large).expect_err(key);
        assert_eq!(error.name, format!("--set config.{key}"), "{error}");
    }
}

#[test]
fn stored_plan_validation_checks_limits_but_not_cluster_size() {
    let catalogue = catalogue();
    let subject = catalogue.subject("kafka").expect("kafka is built in");
    let mut plan = build_plan("kafka/steady", &[]).expect("the scenario is valid");
    plan.config["replication_factor"] = 9.into();
    subject.check("repro.json", &plan).expect("older shrunk plans must still load");
    plan.config["partitions"] = 100_000_000.into();
    let error = subject.check("repro.json", &plan).expect_err("the plan would exhaust memory");
    assert_eq!(error.message, "plan.config: `partitions` must be at most 1000, not 100000000");
}
