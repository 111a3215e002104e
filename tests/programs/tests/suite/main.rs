//! Tests that run real programs as nodes.
//!
//! Where the host forbids tracing, all tests are reported as ignored. With
//! `SQUALL_REQUIRE_TRACING=1`, they fail instead.

/// Defines `TESTS`, the list of a module's test functions. The compiler reports a function that is
/// missing from the list as dead code.
macro_rules! tests {
    ($($name:ident),* $(,)?) => {
        pub(crate) const TESTS: &[crate::Test] = &[$((module_path!(), stringify!($name), $name)),*];
    };
}

mod assertions;
mod basics;
mod clients;
mod code_coverage;
mod code_points;
mod commands;
mod crash_states;
mod differential;
mod disk;
mod excerpts;
mod exec;
mod exits;
mod ext4;
mod extension;
mod external;
mod harness;
mod health;
mod http;
mod imports;
mod inspect;
mod isolation;
mod keep;
mod lifecycle;
mod local_faults;
mod maelstrom;
mod moving;
mod network;
mod network_faults;
mod pacing;
mod probe;
mod races;
mod requests;
mod separate;
mod sites;
mod snapshots;
mod startup;
mod triage;
mod verify;
mod workloads;

use libtest_mimic::{Arguments, Trial};
use std::process::ExitCode;

/// The module path, the name and the function of a test.
type Test = (&'static str, &'static str, fn());

const MODULES: &[&[Test]] = &[
    assertions::TESTS,
    basics::TESTS,
    clients::TESTS,
    code_coverage::TESTS,
    code_points::TESTS,
    commands::TESTS,
    crash_states::TESTS,
    differential::TESTS,
    disk::TESTS,
    excerpts::TESTS,
    exec::TESTS,
    exits::TESTS,
    ext4::TESTS,
    extension::TESTS,
    external::TESTS,
    health::TESTS,
    requests::TESTS,
    http::TESTS,
    imports::TESTS,
    inspect::TESTS,
    isolation::TESTS,
    keep::TESTS,
    lifecycle::TESTS,
    local_faults::TESTS,
    maelstrom::TESTS,
    moving::TESTS,
    network::TESTS,
    network_faults::TESTS,
    pacing::TESTS,
    races::TESTS,
    separate::TESTS,
    sites::TESTS,
    snapshots::TESTS,
    startup::TESTS,
    verify::TESTS,
    triage::TESTS,
    workloads::TESTS,
];

fn main() -> ExitCode {
    let arguments = Arguments::from_args();
    #[expect(clippy::disallowed_methods, reason = "configures the tests, not a run")]
    let required = std::env::var_os("SQUALL_REQUIRE_TRACING").is_some_and(|value| value == "1");
    let obstacle = harness::tracing_obstacle();
    if let Some(obstacle) = &obstacle {
        eprintln!("{obstacle}");
    }
    let skip = obstacle.is_some() && !required;
    let mut trials = Vec::new();
    for &(module, name, test) in MODULES.iter().copied().flatten() {
        let name = format!("{}::{name}", module.trim_start_matches("traced::"));
        let inapplicable = name.ends_with("_when_root") && !harness::is_root();
        let obstacle = obstacle.clone();
        let trial = Trial::test(name, move || {
            if let Some(obstacle) = obstacle {
                return Err(obstacle.into());
            }
            test();
            Ok(())
        });
        trials.push(trial.with_ignored_flag(skip || inapplicable));
    }
    libtest_mimic::run(&arguments, trials).exit_code()
}
