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
mod recovery;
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
    recovery::TESTS,
    separate::TESTS,
    sites::TESTS,
    snapshots::TESTS,
    startup::TESTS,
    verify::TESTS,
    triage::TESTS,
    workloads::TESTS,
];

/// The tests that are ignored because of their cost. `.ci/long slow` runs them.
const SLOW: &[&str] = &[
    "basics::flood_of_output_is_a_violation",
    "code_points::explain_names_the_one_delay_that_a_race_needs",
    "code_points::hang_suggests_a_yield_point_that_ends_it",
    "crash_states::chaos_tears_writes_and_the_repro_shrinks",
    "crash_states::crash_points_lists_each_step_and_why_it_was_skipped",
    "crash_states::deduplicated_search_has_the_results_of_the_full_one",
    "crash_states::merged_shards_cover_the_whole_search",
    "crash_states::search_finds_each_planted_bug",
    "crash_states::search_says_that_stores_to_a_mapping_are_no_crash_points",
    "crash_states::second_crash_finds_bug_in_recovery",
    "crash_states::summary_counts_lossy_crashes_without_a_warning",
    "crash_states::test_with_a_strategy_keeps_its_find",
    "disk::go_monitor_wakes_twice_during_each_sync",
    "ext4::power_loss_leaves_recorded_states",
    "health::stalls_do_not_use_up_default_timeouts",
    "inspect::sweep_resumes_only_unreported_failures_of_its_scenario",
    "maelstrom::broadcast_and_set_workloads_detect_lost_elements",
    "maelstrom::counter_workloads_detect_wrong_sums",
    "maelstrom::lin_kv_and_kafka_workloads_detect_planted_bugs",
    "maelstrom::transaction_workloads_detect_isolation_anomalies",
    "sites::guided_search_crashes_between_two_rare_writes",
    "sites::guided_search_stalls_at_an_infrequent_syscall",
    "snapshots::copies_keep_the_state_of_the_kernel",
    "snapshots::searches_have_the_same_results_with_snapshots",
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
        let is_slow = SLOW.contains(&name.as_str());
        let obstacle = obstacle.clone();
        let trial = Trial::test(name, move || {
            if let Some(obstacle) = obstacle {
                return Err(obstacle.into());
            }
            test();
            Ok(())
        });
        trials.push(trial.with_ignored_flag(skip || inapplicable || is_slow));
    }
    libtest_mimic::run(&arguments, trials).exit_code()
}
