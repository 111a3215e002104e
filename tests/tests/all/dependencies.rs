//! Checks which crates a user of squall has to compile.

use squall_tests::workspace::{cargo_stdout, read};
use std::collections::BTreeSet;

/// Crates that only the command line needs, and that protocol tests must not compile.
const CLI_CRATES: [&str; 4] = ["clap", "ratatui", "crossterm", "squall-cli"];

fn dependency_names(features: &[&str]) -> Vec<String> {
    let arguments = ["tree", "-p", "squall", "-e", "normal", "--prefix", "none", "--locked"];
    let printed = cargo_stdout(&[&arguments, features].concat());
    printed.lines().filter_map(|line| line.split(' ').next()).map(str::to_string).collect()
}

#[test]
fn default_features_exclude_cli_crates() {
    let packages = dependency_names(&[]);
    assert!(packages.iter().any(|name| name == "squall-engine"), "{packages:?}");
    let unwanted: Vec<&String> =
        packages.iter().filter(|name| CLI_CRATES.contains(&name.as_str())).collect();
    assert_eq!(unwanted, Vec::<&String>::new());
}

/// An edit to the command line would otherwise recompile every protocol.
#[test]
fn no_protocol_depends_on_the_command_line() {
    let arguments =
        ["tree", "--workspace", "--invert", "squall-cli", "--prefix", "none", "--locked"];
    let printed = cargo_stdout(&arguments);
    let mut users: Vec<&str> = printed.lines().filter_map(|line| line.split(' ').next()).collect();
    users.sort_unstable();
    users.dedup();
    assert_eq!(users, ["squall-cli", "squall-program-tests", "squall-scenarios", "squall-tests"]);
}

#[test]
fn only_the_tokio_crate_compiles_tokio() {
    let arguments = ["tree", "--workspace", "--invert", "tokio", "--prefix", "none", "--locked"];
    let printed = cargo_stdout(&arguments);
    let names = printed.lines().filter_map(|line| line.split(' ').next());
    let users = BTreeSet::from_iter(names.filter(|name| name.starts_with("squall")));
    assert_eq!(users, BTreeSet::from(["squall-tokio"]));
}

#[test]
fn cli_feature_pulls_in_clap() {
    let packages = dependency_names(&["--features", "cli"]);
    assert!(packages.iter().any(|name| name == "clap"), "{packages:?}");
}

#[test]
fn downstream_lockfile_contains_no_cli_crates() {
    let lock = read("tests/outside/Cargo.lock");
    for name in ["clap", "ratatui", "crossterm", "squall-cli", "squall-protocols"] {
        assert!(!lock.contains(&format!("name = \"{name}\"")), "{name} is locked");
    }
}

/// Returns each crate that squall needs, with its version and enabled features.
fn crates_with_features(features: &[&str]) -> Vec<String> {
    let arguments = ["tree", "-p", "squall", "-e", "normal,build", "--prefix", "none", "--locked"];
    let printed = cargo_stdout(&[&arguments, features, &["--format", "{p} [{f}]"]].concat());
    printed.lines().skip(1).map(|line| line.trim_end_matches(" (*)").to_string()).collect()
}

/// Cargo recompiles a crate whose features change, and every crate that depends on it.
#[test]
fn optional_features_recompile_no_dependency() {
    let with_cli = crates_with_features(&["--features", "cli,log,tracing"]);
    let mut changed = crates_with_features(&[]);
    assert!(changed.iter().any(|name| name.starts_with("squall-engine ")), "{changed:?}");
    changed.retain(|name| !with_cli.contains(name));
    assert_eq!(changed, Vec::<String>::new(), "enable the missing features unconditionally");
}
