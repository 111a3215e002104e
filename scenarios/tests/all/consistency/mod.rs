//! Checks that all commands give the same result for the same run, for every scenario in the
//! catalogue.
//!
//! By default only a sample of the catalogue is tested. Set `SQUALL_CONSISTENCY=all` to test all
//! scenarios, including real etcd and Redis, or use a pattern such as `raft/*` to select scenarios.
//! Set `SQUALL_BINARY` to test another binary, such as a release build.

#![allow(clippy::disallowed_methods, reason = "spawns processes outside the simulation")]

mod explanations;
mod export;
mod failure;
mod run_modes;
mod shell;
mod summaries;

use serde_json::Value;
use shell::Shell;
use std::panic::catch_unwind;
use std::sync::Mutex;

/// By default, one in every `SAMPLE_STRIDE` scenarios is tested.
const SAMPLE_STRIDE: usize = 16;

/// The scenarios in this suite that run real programs. Other such scenarios are omitted because
/// they require additional server binaries.
const PROGRAMS: [&str; 3] = ["programs/etcd", "programs/redis", "programs/own-client"];

/// Seeds are searched for an expected violation in batches. Each entry is the exclusive upper bound
/// of one batch.
const SEED_BATCH_ENDS: [u64; 8] = [1, 2, 4, 8, 32, 128, 1_024, 8_192];

struct Scenario {
    name: String,
    protocol: String,
    expects_violation: bool,
}

impl Scenario {
    fn runs_real_programs(&self) -> bool {
        self.name.starts_with("programs/")
    }
}

fn selected_scenarios() -> Vec<Scenario> {
    let pattern = std::env::var("SQUALL_CONSISTENCY").ok();
    let mut arguments = vec!["list", "--json"];
    arguments.extend(pattern.as_deref().filter(|pattern| *pattern != "all"));
    let listed = Shell::new("list").run_squall(&arguments).assert_success().json_objects();
    let scenario = |object: &Value| Scenario {
        name: json_string(&object["name"]),
        protocol: json_string(&object["protocol"]),
        expects_violation: !object["expected"].is_null(),
    };
    let all = listed.iter().map(scenario);
    if pattern.is_some() {
        all.filter(|it| !it.runs_real_programs() || PROGRAMS.contains(&it.name.as_str())).collect()
    } else {
        all.filter(|it| !it.runs_real_programs()).step_by(SAMPLE_STRIDE).collect()
    }
}

fn json_string(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("expected a string, found {value}")).to_string()
}

/// Returns the first seed that triggers the scenario's expected violation.
fn find_failing_seed(shell: &Shell, name: &str) -> String {
    let mut first = 0;
    for end in SEED_BATCH_ENDS {
        let runs =
            shell.run_squall(&["run", name, "--seeds", &format!("{first}..{end}"), "--json"]);
        let runs = runs.json_objects();
        if let Some(run) = runs.iter().find(|run| run["outcome"] == "violated") {
            return json_string(&run["seed"]);
        }
        first = end;
    }
    panic!("none of {first} seeds shows the expected violation");
}

fn assert_commands_agree(scenario: &Scenario) {
    let shell = Shell::new(&scenario.name);
    let name = scenario.name.as_str();
    let seed =
        if scenario.expects_violation { find_failing_seed(&shell, name) } else { "42".into() };
    let run = run_modes::assert_run_modes_agree(&shell, scenario, &seed);
    assert_eq!(run["exit"], 0, "seed {seed} does not have the expected outcome: {run}");
    export::assert_export_preserves_verdict(&shell, scenario, run_modes::TRACE, &run);
    if scenario.expects_violation {
        failure::assert_commands_report_violation(&shell, scenario, &seed, &run);
    }
    assert_eq!(shell.temporary_files(), Vec::<String>::new());
}

#[test]
fn all_commands_agree_on_every_scenario() {
    let scenarios = selected_scenarios();
    assert!(!scenarios.is_empty(), "no scenario is selected");
    let queue = Mutex::new(scenarios.iter());
    let next = || queue.lock().expect("the lock is not poisoned").next();
    let work = || {
        let fails =
            |scenario: &&Scenario| catch_unwind(|| assert_commands_agree(scenario)).is_err();
        std::iter::from_fn(next).filter(fails).map(|it| it.name.as_str()).collect::<Vec<_>>()
    };
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let failed: Vec<&str> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("panics are caught")).collect()
    });
    assert!(failed.is_empty(), "commands disagree on {failed:?}");
    println!("all commands agree on {} scenarios", scenarios.len());
}
