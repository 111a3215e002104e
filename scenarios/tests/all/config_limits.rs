//! Sets every numeric option of every protocol to its extreme values. The scenario must either be
//! rejected or run without panicking or livelocking.

use serde_json::Value;
use squall::Catalogue;
use squall::engine::event::Event;
use squall::engine::ids::Time;
use squall::engine::plan::Plan;
use squall::engine::run::Ending;
use squall::engine::scenario::{Document, ScenarioError};
use squall::engine::subject::{Planner, Subject};
use squall::engine::trace::{Reader, Scene};
use squall_scenarios::catalogue;
use std::collections::BTreeSet;

/// Maximum number of events per run.
const EVENTS: u64 = 6000;
/// About 570 years, close to the longest representable duration.
const HUGE_DURATION: &str = "\"5000000h\"";

/// A TOML value or table that contains one extreme number.
struct Case {
    value: String,
    kind: Extreme,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Extreme {
    Zero,
    /// The largest value that the key allows.
    Largest,
    /// An integer just above the key's maximum.
    TooLarge,
}

fn resolve<'a>(root: &'a Value, schema: &'a Value) -> (Option<&'a str>, &'a Value) {
    match schema["$ref"].as_str() {
        Some(path) => (path.rsplit('/').next(), root.pointer(&path[1..]).expect("`$ref` should resolve")),
        None => (None, schema),
    }
}

fn is_integer(schema: &Value) -> bool {
    schema["type"] == "integer" || schema["type"][0] == "integer"
}

/// Returns a typical valid value, used to fill in the required keys of a table.
fn ordinary(root: &Value, schema: &Value) -> &'static str {
    match resolve(root, schema) {
        (Some("Span" | "SpanRange" | "NonZeroSpan"), _) => "\"1s\"",
        (Some("Ratio"), _) => "\"10%\"",
        (_, schema) if is_integer(schema) => "2",
        (_, schema) => panic!("no typical value is defined for {schema}"),
    }
}

/// Returns a case for each extreme value of each number in `schema`.
fn cases(root: &Value, path: &str, schema: &Value) -> Vec<Case> {
    let case = |value: &str, kind| Case { value: value.to_string(), kind };
    let (name, schema) = resolve(root, schema);
    match name {
        Some("Span" | "SpanRange" | "NonZeroSpan") => {
            return vec![case("\"0s\"", Extreme::Zero), case(HUGE_DURATION, Extreme::Largest)];
        }
        Some("Ratio") => {
            return vec![case("\"0%\"", Extreme::Zero), case("\"100%\"", Extreme::Largest)];
        }
        _ => {}
    }
    if is_integer(schema) {
        let max = schema["maximum"].as_u64().unwrap_or_else(|| panic!("{path} has no limit"));
        return vec![
            case("0", Extreme::Zero),
            case(&max.to_string(), Extreme::Largest),
            case(&(max + 1).to_string(), Extreme::TooLarge),
        ];
    }
    let mut all = Vec::new();
    for keyword in ["anyOf", "oneOf"] {
        let forms = schema[keyword].as_array().into_iter().flatten();
        all.extend(forms.flat_map(|form| cases(root, path, form)));
    }
    if let Some(items) = schema.get("items") {
        let in_list = |case: Case| Case { value: format!("[{}]", case.value), ..case };
        all.extend(cases(root, path, items).into_iter().map(in_list));
    }
    for (key, property) in schema["properties"].as_object().into_iter().flatten() {
        let required = schema["required"].as_array().into_iter().flatten();
        let others = required.filter_map(Value::as_str).filter(|other| other != key);
        let others: Vec<String> = others
            .map(|other| format!(", {other} = {}", ordinary(root, &schema["properties"][other])))
            .collect();
        for case in cases(root, &format!("{path}.{key}"), property) {
            all.push(Case {
                value: format!("{{ {key} = {}{} }}", case.value, others.concat()),
                ..case
            });
        }
    }
    all
}

fn plan(scenario: &str, settings: &[&str]) -> Result<Plan, ScenarioError> {
    let catalogue = catalogue();
    let (name, text) = catalogue.text(scenario).expect("the scenario should be in the catalogue");
    let mut document = Document::parse(name, text)?;
    settings.iter().try_for_each(|setting| document.set(setting))?;
    let subject = catalogue.subject(document.protocol()?).expect("the protocol should be built in");
    Planner::new(subject, document)?.plan(1)
}

/// Returns the name of the scenario that exercises most of the protocol.
fn general_scenario(catalogue: &Catalogue, protocol: &str) -> &'static str {
    let prefix = format!("{protocol}/");
    let names = catalogue.scenarios().map(|(name, _)| name);
    let own = names.filter(|name| name.starts_with(&prefix) && !name.contains("/bugs/"));
    let preferred = ["/discovery", "/everything", "/crashes"];
    let rank = |name: &&str| preferred.iter().position(|end| name.ends_with(end)).unwrap_or(9);
    own.min_by_key(rank).expect("every protocol has a scenario")
}

/// Tracks the longest run of consecutive events at the same simulated time.
#[derive(Default)]
struct Standstill {
    at: Time,
    current: u64,
    longest: u64,
}

impl Reader for Standstill {
    fn wants_text(&self) -> bool {
        false
    }

    fn event(&mut self, event: &Event, _: &dyn Scene) {
        self.current = if event.at == self.at { self.current + 1 } else { 1 };
        (self.at, self.longest) = (event.at, self.longest.max(self.current));
    }
}

/// Runs `scenario` with `setting` and returns a description of the problem if the setting is
/// mishandled.
fn flaw(subject: &dyn Subject, scenario: &str, setting: &str, kind: Extreme) -> Option<String> {
    let plan = match plan(scenario, &[setting, &format!("limits.events={EVENTS}")]) {
        Ok(_) if kind == Extreme::TooLarge => return Some("accepted".to_string()),
        Ok(plan) => plan,
        Err(error) => {
            // The error must concern the value. A missing or unknown key means that this test
            // generated an invalid setting.
            let is_malformed =
                ["missing key", "unknown key"].iter().any(|it| error.message.contains(it));
            return is_malformed.then_some(error.message);
        }
    };
    let mut standstill = Standstill::default();
    let report = subject.run(&plan, Some(&mut standstill)).expect("the plan is for this protocol");
    match report.outcome.ending {
        Ending::Violated(violation) if violation.property == "panic" => Some(violation.sentence),
        Ending::OutOfSteps(why) if kind == Extreme::Zero && standstill.longest > EVENTS / 4 => {
            Some(format!("simulated time does not advance: {why}"))
        }
        _ => None,
    }
}

#[test]
fn extreme_numbers_are_refused_or_give_a_bounded_run() {
    let catalogue = catalogue();
    let protocols: BTreeSet<&str> =
        catalogue.scenarios().filter_map(|(name, _)| name.split('/').next()).collect();
    let mut flaws = Vec::new();
    for protocol in protocols {
        let subject =
            catalogue.subject(protocol).expect("scenarios are grouped by protocol");
        let (scenario, root) = (general_scenario(&catalogue, protocol), subject.schema());
        let (_, config) = resolve(&root, &root["properties"]["config"]);
        let mut count = 0;
        for (key, property) in config["properties"].as_object().expect("[config] has keys") {
            for case in cases(&root, &format!("{protocol}: {key}"), property) {
                let setting = format!("config.{key}={}", case.value);
                let flaw = flaw(subject, scenario, &setting, case.kind);
                flaws.extend(flaw.map(|flaw| format!("{scenario} --set '{setting}': {flaw}")));
                count += 1;
            }
        }
        assert!(count > 0, "no number was found in the configuration of {protocol}");
    }
    assert!(flaws.is_empty(), "{}", flaws.join("\n"));
}

#[test]
fn settings_that_need_a_larger_cluster_are_refused() {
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
    for (scenario, key, fits, too_large) in cases {
        let with = |value| plan(scenario, &[&format!("config.{key}={value}")]);
        with(fits).unwrap_or_else(|error| panic!("{error}"));
        let error = with(too_large).expect_err(key);
        assert_eq!(error.name, format!("--set config.{key}"), "{error}");
    }
}

#[test]
fn a_stored_plan_is_refused_above_a_limit_but_not_for_a_small_cluster() {
    let catalogue = catalogue();
    let subject = catalogue.subject("kafka").expect("kafka is built in");
    let mut plan = plan("kafka/steady", &[]).expect("the scenario is valid");
    plan.config["replication_factor"] = 9.into();
    subject.check("repro.json", &plan).expect("older shrunk plans must still load");
    plan.config["partitions"] = 100_000_000.into();
    let error = subject.check("repro.json", &plan).expect_err("the plan would exhaust memory");
    assert_eq!(error.message, "plan.config: `partitions` must be at most 1000, not 100000000");
}
