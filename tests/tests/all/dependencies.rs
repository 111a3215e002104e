//! Checks which crates a user of squall has to compile.

use squall_tests::workspace::{cargo_prints, read};

/// Crates that only the command line needs, and that protocol tests must not compile.
const COMMAND_LINE: [&str; 4] = ["clap", "ratatui", "crossterm", "squall-cli"];

fn packages(features: &[&str]) -> Vec<String> {
    let arguments = ["tree", "-p", "squall", "-e", "normal", "--prefix", "none", "--locked"];
    let printed = cargo_prints(&[&arguments, features].concat());
    printed.lines().filter_map(|line| line.split(' ').next()).map(str::to_string).collect()
}

#[test]
fn tests_compile_nothing_of_the_command_line() {
    let packages = packages(&[]);
    assert!(packages.iter().any(|name| name == "squall-engine"), "{packages:?}");
    let needless: Vec<&String> =
        packages.iter().filter(|name| COMMAND_LINE.contains(&name.as_str())).collect();
    assert_eq!(needless, Vec::<&String>::new());
}

#[test]
fn the_feature_brings_the_command_line() {
    let packages = packages(&["--features", "cli"]);
    assert!(packages.iter().any(|name| name == "clap"), "{packages:?}");
}

#[test]
fn who_only_tests_locks_no_crate_of_the_command_line() {
    let lock = read("tests/outside/Cargo.lock");
    for name in ["clap", "ratatui", "crossterm", "squall-cli", "squall-protocols"] {
        assert!(!lock.contains(&format!("name = \"{name}\"")), "{name} is locked");
    }
}
