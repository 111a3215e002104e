//! Tests that build crates outside the workspace with a separate cargo process, as a protocol
//! author would.
//!
//! These tests recompile squall, so they only run on request:
//! `cargo test -p squall-tests --features outside --test outside`.

mod released_crates;
mod tutorial;

use squall_tests::workspace::{cargo_in, root};
use std::path::Path;

/// The packages for which the manifests of external crates may enable optimisation.
const OPTIMISED: [&str; 7] =
    ["\"*\"", "squall", "squall-check", "squall-engine", "crc32fast", "ppv-lite86", "rand_chacha"];

/// Runs cargo in the directory of an external crate and returns its stdout and stderr. All external
/// crates share one unoptimised build of squall and its dependencies. These tests run few seeds, so
/// skipping optimisation makes them much faster.
fn run_external_cargo(arguments: &[&str], dir: &Path) -> String {
    let profile = |name: &str| {
        let package = format!("profile.dev.package.{name}");
        let debug = format!("{package}.debug=false");
        ["--config".to_string(), format!("{package}.opt-level=0"), "--config".to_string(), debug]
    };
    let profiles: Vec<String> = OPTIMISED.iter().flat_map(|name| profile(name)).collect();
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
