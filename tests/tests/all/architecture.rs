//! Checks the dependencies between workspace crates, and that dependencies.md lists them correctly.
//!
//! A new dependency between crates must be allowed in this file before it can be merged.

use serde_json::Value;
use squall_tests::workspace::{cargo_stdout, read};
use std::collections::BTreeMap;

/// The workspace crates that each crate may depend on. A name in parentheses is the feature that
/// must gate the dependency.
const ALLOWED: [(&str, &[&str]); 14] = [
    ("squall-checkers", &[]),
    ("squall-check", &["squall-checkers"]),
    ("squall-engine", &["squall-check"]),
    ("squall-config", &["squall-engine", "squall-check"]),
    ("squall-experiments", &["squall-config", "squall-engine"]),
    ("squall-explore", &["squall-engine", "squall-check"]),
    ("squall-replay", &["squall-explore", "squall-engine", "squall-check"]),
    (
        "squall-cli",
        &[
            "squall-config",
            "squall-experiments",
            "squall-explore",
            "squall-replay",
            "squall-engine",
            "squall-check",
        ],
    ),
    (
        "squall",
        &[
            "squall-explore",
            "squall-engine",
            "squall-check",
            "squall-cli (cli)",
            "squall-runtime (runtime)",
        ],
    ),
    ("squall-runtime", &["squall-engine", "squall-check"]),
    ("squall-tracer", &[]),
    ("squall-programs", &["squall", "squall-config", "squall-experiments", "squall-tracer"]),
    ("squall-tokio", &["squall", "squall-tracer"]),
    ("squall-scenarios", &["squall-programs", "squall-protocols", "squall", "squall-cli"]),
];

/// The crates that a protocol may depend on. Some protocols build on the Raft and SWIM crates.
const ALLOWED_FOR_PROTOCOLS: &[&str] = &["squall", "squall-shared", "squall-raft", "squall-swim"];

/// The crates that may depend on any other crate: the protocol registry and the tests.
const UNRESTRICTED: [&str; 3] = ["squall-protocols", "squall-tests", "squall-program-tests"];

fn read_packages() -> Vec<Value> {
    let printed = cargo_stdout(&["metadata", "--no-deps", "--format-version", "1", "--locked"]);
    let metadata: Value = serde_json::from_str(&printed).expect("cargo prints JSON");
    metadata["packages"].as_array().expect("a list of packages").clone()
}

/// Maps each crate to its workspace dependencies, including the features that enable them.
fn dependency_graph() -> BTreeMap<String, Vec<String>> {
    read_packages()
        .iter()
        .map(|package| (json_string(&package["name"]), workspace_dependencies(package)))
        .collect()
}

fn workspace_dependencies(package: &Value) -> Vec<String> {
    let dependencies = package["dependencies"].as_array().expect("a list of dependencies");
    let own = dependencies.iter().filter(|dependency| {
        let counts = dependency["kind"].is_null()
            || UNRESTRICTED.contains(&json_string(&package["name"]).as_str());
        counts && dependency["path"].is_string()
    });
    let mut names: Vec<String> =
        own.map(|dependency| dependency_label(package, dependency)).collect();
    names.sort();
    names
}

/// Returns a dependency's name, followed by the feature that enables it if it is optional.
fn dependency_label(package: &Value, dependency: &Value) -> String {
    let name = json_string(&dependency["name"]);
    if dependency["optional"] != Value::Bool(true) {
        return name;
    }
    let feature_entry = Value::String(format!("dep:{name}"));
    let features = package["features"].as_object().expect("features are a table");
    let feature = features
        .iter()
        .find(|(_, list)| list.as_array().is_some_and(|list| list.contains(&feature_entry)));
    format!("{name} ({})", feature.map_or("no feature", |(feature, _)| feature))
}

fn json_string(value: &Value) -> String {
    value.as_str().expect("a string").to_string()
}

#[test]
fn crates_use_only_allowed_dependencies() {
    let allowed: BTreeMap<&str, &[&str]> = ALLOWED.into_iter().collect();
    let mut violations = Vec::new();
    for (name, dependencies) in
        dependency_graph().into_iter().filter(|(name, _)| !UNRESTRICTED.contains(&name.as_str()))
    {
        let permitted = allowed.get(name.as_str()).copied().unwrap_or(ALLOWED_FOR_PROTOCOLS);
        let forbidden =
            dependencies.iter().filter(|dependency| !permitted.contains(&dependency.as_str()));
        violations.extend(forbidden.map(|dependency| format!("{name} → {dependency}")));
    }
    assert_eq!(violations, Vec::<String>::new());
}

#[test]
fn architecture_doc_matches_dependency_graph() {
    let page = read("tests/tests/all/dependencies.md");
    let (_, list) = page.split_once("```dependencies\n").expect("a dependency list");
    let (list, _) = list.split_once("```").expect("a closing code fence");
    let documented: BTreeMap<String, Vec<String>> =
        list.lines().map(parse_dependency_line).collect();
    assert_eq!(documented, dependency_graph());
}

/// Parses a line of the dependency list in dependencies.md, such as `engine → check`.
fn parse_dependency_line(line: &str) -> (String, Vec<String>) {
    let (name, dependencies) = line.split_once('→').expect("an arrow in each line");
    let names = dependencies.split(',').map(|name| name.trim().to_string());
    let mut names: Vec<String> = names.filter(|name| !name.is_empty()).collect();
    names.sort();
    (name.trim().to_string(), names)
}

#[test]
fn every_external_dependency_has_justifying_comment() {
    let manifest = read("Cargo.toml");
    let (_, table) = manifest.split_once("[workspace.dependencies]\n").expect("a dependency table");
    let (table, _) = table.split_once("\n[").expect("another table follows");
    let lines = table.lines().filter(|line| !line.is_empty() && !line.contains("path ="));
    let uncommented: Vec<&str> = lines.filter(|line| !line.contains("# ")).collect();
    assert_eq!(uncommented, Vec::<&str>::new());
}

/// The parts of `.ci/run` select test binaries by name, so a new one would otherwise never run.
#[test]
fn gate_runs_every_test_binary() {
    let commands = read(".ci/run") + &read(".cargo/config.toml");
    let words: Vec<&str> = commands.split([' ', '\n', '"']).collect();
    for package in read_packages() {
        let targets = package["targets"].as_array().expect("a list of targets");
        for target in targets.iter().filter(|target| target["kind"][0] == "test") {
            let name = json_string(&target["name"]);
            let is_selected = words.windows(2).any(|pair| pair == ["--test", name.as_str()]);
            assert!(is_selected, "no part of .ci/run has `--test {name}`");
        }
    }
}
