//! Tests that build crates outside the workspace with a separate cargo process, as a protocol
//! author would.
//!
//! These tests recompile squall, so they only run on request: `.ci/run` runs those with `clippy` in
//! their names, and `.ci/long outside` runs all.

mod released_crates;
mod tutorial;

use squall_tests::workspace::{cargo_in, root};
use std::path::Path;

/// The packages whose profile an external crate's manifest may override.
const PROFILED_PACKAGES: [&str; 8] = [
    "\"*\"",
    "squall",
    "squall-check",
    "squall-checkers",
    "squall-engine",
    "crc32fast",
    "ppv-lite86",
    "rand_chacha",
];

/// The profile that is forced on every dependency. Any difference would make Cargo rebuild squall.
const SHARED_PROFILE: [&str; 6] = [
    "opt-level=0",
    "debug=false",
    "incremental=false",
    "codegen-units=1",
    "debug-assertions=true",
    "overflow-checks=true",
];

/// Runs cargo in the directory of an external crate and returns its stdout and stderr. All external
/// crates share one unoptimised build of squall and its dependencies. These tests run few seeds, so
/// skipping optimisation makes them much faster.
fn run_external_cargo(arguments: &[&str], dir: &Path) -> String {
    let mut profiles = vec!["--config=profile.dev.lto=\"off\"".to_string()];
    for package in PROFILED_PACKAGES {
        let setting = |key| format!("--config=profile.dev.package.{package}.{key}");
        profiles.extend(SHARED_PROFILE.map(setting));
    }
    let profiles: Vec<&str> = profiles.iter().map(String::as_str).collect();
    let (command, rest) = arguments.split_first().expect("a cargo subcommand");
    let arguments = [&[*command, "--offline"], profiles.as_slice(), rest].concat();
    let output = cargo_in(dir, &arguments);
    let (out, err) = (&output.stdout, &output.stderr);
    let success = if output.status.success() { "" } else { "cargo did not succeed\n" };
    format!("{}{success}{}", String::from_utf8_lossy(out), String::from_utf8_lossy(err))
}

#[test]
fn external_crate_builds_and_passes_its_tests() {
    let printed = run_external_cargo(&["test", "--locked"], &root().join("tests/outside"));
    let stale = "if its lock file is out of date: cargo update --workspace --manifest-path \
                 tests/outside/Cargo.toml";
    assert!(!printed.contains("cargo did not succeed"), "{printed}\n{stale}");
    for test in ["issued_numbers_are_unique", "unsynced_counter_issues_duplicate_number"] {
        assert!(printed.contains(&format!("{test} ... ok")), "{test} was not run:\n{printed}");
    }
}

#[test]
fn external_crate_passes_clippy() {
    let arguments = ["clippy", "--locked", "--all-targets", "--", "-D", "warnings"];
    let printed = run_external_cargo(&arguments, &root().join("tests/outside"));
    assert!(!printed.contains("cargo did not succeed"), "{printed}");
}
