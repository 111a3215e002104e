//! Checks the dependencies between workspace crates, and that ARCHITECTURE.md lists them correctly.
//!
//! A new dependency between crates must be allowed in this file before it can be merged.

use serde_json::Value;
use squall_tests::workspace::{cargo_prints, read};
use std::collections::BTreeMap;

/// The workspace crates that each crate may depend on. A name in parentheses is the feature that
/// must gate the dependency.
const ALLOWED: [(&str, &[&str]); 7] = [
    ("squall-check", &[]),
    ("squall-engine", &["squall-check"]),
    ("squall-explore", &["squall-engine", "squall-check"]),
    ("squall-replay", &["squall-explore", "squall-engine", "squall-check"]),
    ("squall-cli", &["squall-explore", "squall-replay", "squall-engine", "squall-check"]),
    ("squall", &["squall-explore", "squall-engine", "squall-check", "squall-cli (cli)"]),
    ("squall-scenarios", &["squall-programs", "squall-protocols", "squall"]),
];

/// The crates that a protocol may depend on. Some protocols build on the Raft and SWIM crates.
const PROTOCOL: &[&str] = &["squall", "squall-shared", "squall-raft", "squall-swim"];

/// The crates that may depend on any other crate: the protocol registry and the tests.
const FREE: [&str; 2] = ["squall-protocols", "squall-tests"];

/// Maps each crate to its workspace dependencies, including the features that enable them.
fn edges() -> BTreeMap<String, Vec<String>> {
    let printed = cargo_prints(&["metadata", "--no-deps", "--format-version", "1", "--locked"]);
    let metadata: Value = serde_json::from_str(&printed).expect("cargo prints JSON");
    let packages = metadata["packages"].as_array().expect("a list of packages");
    packages.iter().map(|package| (text(&package["name"]), own_dependencies(package))).collect()
}

fn own_dependencies(package: &Value) -> Vec<String> {
    let dependencies = package["dependencies"].as_array().expect("a list of dependencies");
    let own = dependencies.iter().filter(|dependency| {
        let counts =
            dependency["kind"].is_null() || FREE.contains(&text(&package["name"]).as_str());
        counts && dependency["path"].is_string()
    });
    let mut names: Vec<String> = own.map(|dependency| named(package, dependency)).collect();
    names.sort();
    names
}

/// Returns a dependency's name, followed by the feature that enables it if it is optional.
fn named(package: &Value, dependency: &Value) -> String {
    let name = text(&dependency["name"]);
    if dependency["optional"] != Value::Bool(true) {
        return name;
    }
    let brings = Value::String(format!("dep:{name}"));
    let features = package["features"].as_object().expect("features are a table");
    let feature = features
        .iter()
        .find(|(_, list)| list.as_array().is_some_and(|list| list.contains(&brings)));
    format!("{name} ({})", feature.map_or("no feature", |(feature, _)| feature))
}

fn text(value: &Value) -> String {
    value.as_str().expect("a string").to_string()
}

#[test]
fn no_crate_stands_on_one_that_it_may_not() {
    let allowed: BTreeMap<&str, &[&str]> = ALLOWED.into_iter().collect();
    let mut wrong = Vec::new();
    for (name, dependencies) in
        edges().into_iter().filter(|(name, _)| !FREE.contains(&name.as_str()))
    {
        let may = allowed.get(name.as_str()).copied().unwrap_or(PROTOCOL);
        let over = dependencies.iter().filter(|dependency| !may.contains(&dependency.as_str()));
        wrong.extend(over.map(|dependency| format!("{name} → {dependency}")));
    }
    assert_eq!(wrong, Vec::<String>::new());
}

#[test]
fn the_page_lists_the_edges_that_are_there() {
    let page = read("ARCHITECTURE.md");
    let (_, list) = page.split_once("```dependencies\n").expect("a dependency list");
    let (list, _) = list.split_once("```").expect("a closing code fence");
    let told: BTreeMap<String, Vec<String>> = list.lines().map(told_edge).collect();
    assert_eq!(told, edges());
}

/// Parses a line of the dependency list in ARCHITECTURE.md, such as `engine → check`.
fn told_edge(line: &str) -> (String, Vec<String>) {
    let (name, dependencies) = line.split_once('→').expect("an arrow in each line");
    let names = dependencies.split(',').map(|name| name.trim().to_string());
    let mut names: Vec<String> = names.filter(|name| !name.is_empty()).collect();
    names.sort();
    (name.trim().to_string(), names)
}

#[test]
fn every_dependency_has_its_reason() {
    let manifest = read("Cargo.toml");
    let (_, table) = manifest.split_once("[workspace.dependencies]\n").expect("a dependency table");
    let (table, _) = table.split_once("\n[").expect("another table follows");
    let lines = table.lines().filter(|line| !line.is_empty() && !line.contains("path ="));
    let bare: Vec<&str> = lines.filter(|line| !line.contains("# ")).collect();
    assert_eq!(bare, Vec::<&str>::new());
}
