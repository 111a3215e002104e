//! Checks that all commands give the same result for the same run, for every scenario in the
//! catalogue.
//!
//! By default only a sample of the catalogue is tested. Set `SQUALL_CONSISTENCY=all` to test all
//! scenarios, including real etcd and Redis, or use a pattern such as `raft/*` to select scenarios.
//! Set `SQUALL_BINARY` to test another binary, such as a release build.

#![allow(clippy::disallowed_methods, reason = "spawns processes outside the simulation")]

mod agreement;
mod export;
mod failure;
mod shell;

use serde_json::Value;
use shell::Shell;
use std::panic::catch_unwind;
use std::sync::Mutex;

/// By default, one in every `SAMPLE_STRIDE` scenarios is tested.
const SLICE: usize = 16;

/// Real-program scenarios covered by this suite. The remaining ones require additional server
/// binaries.
const PROGRAMS: [&str; 3] = ["programs/etcd", "programs/redis", "programs/own-client"];

/// Exclusive upper bounds of the seed batches that are searched for an expected violation.
const BATCHES: [u64; 8] = [1, 2, 4, 8, 32, 128, 1_024, 8_192];

struct Scenario {
    name: String,
    protocol: String,
    expects_violation: bool,
}

impl Scenario {
    fn starts_programs(&self) -> bool {
        self.name.starts_with("programs/")
    }
}

fn scenarios() -> Vec<Scenario> {
    let pattern = std::env::var("SQUALL_CONSISTENCY").ok();
    let mut arguments = vec!["list", "--json"];
    arguments.extend(pattern.as_deref().filter(|pattern| *pattern != "all"));
    let listed = Shell::new("list").squall(&arguments).success().objects();
    let scenario = |object: &Value| Scenario {
        name: text(&object["name"]),
        protocol: text(&object["protocol"]),
        expects_violation: !object["expected"].is_null(),
    };
    let all = listed.iter().map(scenario);
    if pattern.is_some() {
        all.filter(|it| !it.starts_programs() || PROGRAMS.contains(&it.name.as_str())).collect()
    } else {
        all.filter(|it| !it.starts_programs()).step_by(SLICE).collect()
    }
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("expected a string, found {value}")).to_string()
}

/// Returns the first seed that triggers the scenario's expected violation.
fn failing_seed(shell: &Shell, name: &str) -> String {
    let mut first = 0;
    for end in BATCHES {
        let runs = shell.squall(&["run", name, "--seeds", &format!("{first}..{end}"), "--json"]);
        let runs = runs.objects();
        if let Some(run) = runs.iter().find(|run| run["outcome"] == "violated") {
            return text(&run["seed"]);
        }
        first = end;
    }
    panic!("none of {first} seeds shows the expected violation");
}

fn check(scenario: &Scenario) {
    let shell = Shell::new(&scenario.name);
    let name = scenario.name.as_str();
    let seed = if scenario.expects_violation { failing_seed(&shell, name) } else { "42".into() };
    let run = agreement::check(&shell, scenario, &seed);
    assert_eq!(run["exit"], 0, "seed {seed} does not have the expected outcome: {run}");
    export::check(&shell, scenario, agreement::TRACE, &run);
    if scenario.expects_violation {
        failure::check(&shell, scenario, &seed, &run);
    }
    assert_eq!(shell.temporary_files(), Vec::<String>::new());
}

#[test]
fn all_commands_agree_on_every_scenario() {
    let scenarios = scenarios();
    assert!(!scenarios.is_empty(), "no scenario is selected");
    let queue = Mutex::new(scenarios.iter());
    let next = || queue.lock().expect("the lock is not poisoned").next();
    let work = || {
        let fails = |scenario: &&Scenario| catch_unwind(|| check(scenario)).is_err();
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
