//! Tests the classification of settings, and that the engine's accessors match the types.

use super::*;
use serde_json::{Value, json};
use squall_engine::scenario::Document;
use squall_engine::subject::Stalls;

fn parse(config: Value) -> Config {
    Config::deserialize(&config).unwrap()
}

fn plan_with(config: Value) -> Plan {
    let text =
        "format = 1\nscenario = { protocol = 'programs', duration = '1s' }\ncluster.nodes = 1";
    let scenario = Document::parse("test", text).unwrap().scenario().unwrap();
    let mut plan = Plan::new("test", 0, scenario, Value::Null, Vec::new(), Vec::new());
    parse(config).store_in(&mut plan);
    plan
}

#[test]
fn test_part_keeps_checks_and_drops_settings_of_the_system() {
    let changes_test = |mut program: Value, key: &str, value: Value| {
        let test_of = |it: &Value| json!(parse(json!({ "programs": { "a": it } })).test_part());
        let before = test_of(&program);
        program[key] = value;
        test_of(&program) != before
    };
    let server = || json!({ "command": ["serve"] });
    for (key, value) in [
        ("ports", json!([80])),
        ("routes", json!(["/"])),
        ("long_polls", json!(["/"])),
        ("healthcheck", json!(false)),
        ("ready", json!({ "port": 80 })),
        ("fail_on", json!(["panic"])),
        ("test_templates", json!("")),
        ("recreate_on", json!([])),
        ("command", json!([])),
    ] {
        assert!(changes_test(server(), key, value), "{key}");
    }
    for (key, value) in [("restart", json!("always")), ("environment", json!({ "A": "1" }))] {
        assert!(!changes_test(server(), key, value.clone()), "{key}");
        assert!(changes_test(json!({ "command": ["check"], "test": true }), key, value.clone()));
        assert!(changes_test(json!({}), key, value), "{key}");
    }
}

#[test]
fn plan_accessors_read_the_typed_keys() {
    let read = |plan: &Plan| {
        let it = ProgramPlan(plan);
        let has_role = it.has_role("a", "leader");
        [it.shares_boot(), it.has_workload(), it.has_commands(), it.delays_threads(), has_role]
    };
    assert_eq!(read(&plan_with(json!({ "programs": { "a": {} } }))), [false; 5]);
    let plan = plan_with(json!({
        "start": "shared",
        "workload": "set",
        "drivers": [{ "name": "load", "on": "a", "command": ["load"] }],
        "programs": { "a": { "roles": { "leader": {} }, "limits": { "stall_sync": "1ms" } } },
    }));
    assert_eq!(read(&plan), [true; 5]);
}

#[test]
fn plan_accessors_write_the_typed_keys() {
    let (mut plan, length) = (plan_with(json!({ "programs": { "a": {} } })), Span::millis(3));
    assert!(ProgramPlan(&mut plan).enable_stalls("a", Stalls::Rare(length)));
    assert!(ProgramPlan(&mut plan).enable_stalls("a", Stalls::Even(length)));
    ProgramPlan(&mut plan).set_original_duration(length);
    let config = Config::of_plan(&plan).unwrap();
    let limits = config.programs["a"].limits;
    assert_eq!([limits.stall_rare, limits.stall_even], [NonZeroSpan::new(length); 2]);
    config.store_in(&mut plan);
    assert!(ProgramPlan(&plan).has(PlanKey::OriginalDuration));
}
