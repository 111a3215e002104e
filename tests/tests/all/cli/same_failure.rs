//! Checks that a shrunk run shows the same failure under the same settings, and passes once the bug
//! is fixed.

use super::desk::{Folder, World, say};
use super::mirror::{RUNS, squall, squall_in};
use serde_json::{Value, json};
use std::fs;
use std::time::Duration;

const OVERFLOW: &str = "mirror/writes --seed 1 --set config.bug=overflow";
const NO_COPIES: &str = "mirror/writes --seed 1 --set config.bug=no-copies";

struct Shrunk {
    /// The output of `shrink --json`.
    result: Value,
    input: Value,
    repro: Value,
}

fn shrink(folder: &Folder, run: &str) -> Shrunk {
    let path = folder.path().join("small.json").display().to_string();
    let read = || -> Value {
        serde_json::from_str(&fs::read_to_string(&path).expect("file was written")).expect("JSON")
    };
    squall(&format!("run {run} --pin {path}"));
    let input = read()["plan"].take();
    let said = squall(&format!("shrink {run} --json --out {path}"));
    assert_eq!(said.exit, 0, "{}", said.err);
    let again = squall(&format!("run {path}"));
    assert_eq!((again.exit, again.err.as_str()), (1, ""), "{}", again.out);
    Shrunk { result: serde_json::from_str(&said.out).expect("JSON"), input, repro: read() }
}

#[track_caller]
fn assert_passes_without_bug(folder: &Folder, mut repro: Value) {
    repro["plan"]["config"]["bug"] = "".into();
    // Without a signature, only the shrunk plan is run, not the original run.
    repro.as_object_mut().expect("an object").remove("signature");
    let said = squall(&format!("run {}", folder.with("fixed.json", repro.to_string())));
    assert_eq!(said.exit, 0, "{}{}", said.out, said.err);
}

#[test]
fn only_shrinkable_settings_change_and_only_to_valid_values() {
    let folder = Folder::new("same-settings");
    let checks = "--set checks.progress_within=800ms --set checks.served_within=2s";
    let Shrunk { result, input, repro } =
        shrink(&folder, &format!("{OVERFLOW} {checks} --set budget.down=1"));
    let plan = &repro["plan"];
    let config = json!({ "bug": "overflow", "buffer": 2, "buffer_min": 2, "labels": ["a"] });
    assert_eq!(plan["config"], config);
    for table in ["checks", "budget", "disk", "limits", "workload"] {
        assert_eq!(plan[table], input[table], "{table}");
    }
    assert_eq!(result["after"]["operations"], 3);
    assert_eq!(plan["scenario"]["calm"], "0s");
    let changed = result["changed"].as_array().expect("a list");
    assert!(changed.contains(&json!({ "key": "config.buffer", "before": 4, "after": 2 })));
}

#[test]
fn changed_settings_are_listed_wherever_a_run_is_shrunk() {
    let folder = Folder::new("same-listed");
    let path = folder.path().display();
    for command in [
        format!("shrink {OVERFLOW} --out {path}/small.json"),
        format!("explain {OVERFLOW}"),
        format!("report {OVERFLOW} --html {path}/page.html"),
        format!("sweep mirror/writes --set config.bug=overflow --seeds 1 --out {path}/sweep"),
    ] {
        let said = squall(&command);
        let text = said.out + &said.err;
        assert!(text.contains("changed: ") && text.contains("config.buffer 4 -> 2"), "{text}");
    }
}

#[test]
fn a_check_at_the_end_of_the_run_keeps_its_time() {
    let folder = Folder::new("same-calm");
    let Shrunk { result, repro, .. } = shrink(&folder, NO_COPIES);
    assert_eq!(repro["signature"], "copied/behind");
    assert_eq!(repro["plan"]["scenario"]["calm"], "1s");
    assert_eq!(result["after"]["operations"], 1);
    let nanos = result["after"]["simulated_ns"].as_u64().expect("a number");
    assert!(nanos < 1_500_000_000, "the storm should be shorter: {result}");
    assert_passes_without_bug(&folder, repro);
}

#[test]
fn without_a_calm_the_time_after_the_last_operation_is_kept() {
    let folder = Folder::new("same-slack");
    let Shrunk { result, repro, .. } =
        shrink(&folder, &format!("{NO_COPIES} --set scenario.calm=0s"));
    assert_eq!(result["after"]["operations"], 1);
    assert_passes_without_bug(&folder, repro);
}

#[test]
fn a_bound_on_the_load_does_not_outlive_the_load() {
    let folder = Folder::new("same-load");
    let Shrunk { result, repro, .. } =
        shrink(&folder, &format!("{NO_COPIES} --set measures.throughput.min=10/s"));
    let changed = result["changed"].as_array().expect("a list");
    assert!(changed.iter().any(|one| one["key"] == "measures.throughput"), "{result}");
    assert_passes_without_bug(&folder, repro);
}

#[test]
fn a_result_is_never_larger_than_its_input() {
    let folder = Folder::new("same-size");
    let run = "eureka/bugs/replication-forwards --seed 11";
    let command = format!("shrink {run} --json --out {}/small.json", folder.path().display());
    let said = say(&squall_scenarios::catalogue(), &command);
    let result: Value = serde_json::from_str(&said.out).expect("JSON");
    for size in ["events", "faults", "operations", "nodes", "clients", "simulated_ns"] {
        let of = |when: &str| result[when][size].as_u64().expect("a number");
        assert!(of("after") <= of("before"), "{size}: {result}");
    }
}

#[test]
fn the_result_does_not_depend_on_jobs() {
    let folder = Folder::new("same-jobs");
    let (repro, page) = (folder.path().join("small.json"), folder.path().join("page.html"));
    let results = |jobs: u32| {
        let shrunk = squall(&format!("shrink {OVERFLOW} --jobs {jobs} --out {}", repro.display()));
        let explained = squall(&format!("explain {OVERFLOW} --jobs {jobs} --json"));
        squall(&format!("report {OVERFLOW} --jobs {jobs} --html {}", page.display()));
        let read = |path| fs::read_to_string(path).expect("file was written");
        [shrunk.out, explained.out, read(&repro), read(&page)]
    };
    assert_eq!(results(1), results(3));
    for command in ["shrink", "explain", "report"] {
        let said = squall(&format!("{command} {OVERFLOW} --jobs 0"));
        assert_eq!((said.exit, said.err.as_str()), (2, "squall: --jobs 0: must be at least 1\n"));
    }
}

#[test]
fn for_bounds_the_runs_of_every_command() {
    let folder = Folder::new("same-for");
    let path = folder.path().display();
    // With one job, all runs execute on this thread. The mock clock advances one second per run.
    let world = World { clock: &|| Duration::from_secs(RUNS.get()), ..World::default() };
    for (command, want) in [
        (format!("shrink {OVERFLOW} --out {path}/small.json"), "stopped, may not be minimal"),
        (format!("explain {OVERFLOW}"), "time ran out"),
        (format!("report {OVERFLOW} --html {path}/a.html"), "time ran out"),
        (format!("report {OVERFLOW} --no-shrink --html {path}/b.html"), "time ran out"),
    ] {
        RUNS.set(0);
        let said = squall_in(&format!("{command} --jobs 1 --for 20s"), &world);
        assert!((20..=22).contains(&RUNS.get()), "{command}: {} runs", RUNS.get());
        let text = said.out + &said.err;
        assert!(said.exit == 0 && text.contains(want), "{command}: {text}");
    }
    assert_eq!(folder.names(), ["a.html", "b.html", "small.json"]);
}

#[test]
fn printed_commands_are_quoted_and_keep_their_options() {
    let folder = Folder::new("same-commands");
    let path = folder.path().display();
    let said = squall(&format!("shrink {OVERFLOW} --handler-timeout 5m --out {path}/it's$.json"));
    let file = format!(r"'{path}/it'\''s$.json'");
    let want = format!(
        "again   squall run {file} --handler-timeout 5m\n\
         watch   squall replay {file}\n\
         why     squall explain {file} --handler-timeout 5m\n"
    );
    assert!(said.out.ends_with(&want), "{}", said.out);
}

#[test]
fn a_trace_suggests_only_a_command_that_opens_the_same_run() {
    let folder = Folder::new("same-trace");
    let stem = format!("{}/run", folder.path().display());
    let suggestion = |run: &str| {
        squall(&format!("run mirror/writes --seed 1 {run} --trace {stem}.trace"));
        let screen =
            squall(&format!("replay {stem}.trace --at 9 --keys S --headless --size 400x30"));
        let (_, rest) = screen.out.split_once("protocol mirror: ").expect(&screen.out);
        rest.lines().next().unwrap_or_default().trim().to_string()
    };
    assert_eq!(suggestion(""), "squall replay mirror/writes --seed 1 --at 9");
    assert_eq!(suggestion("--set config.buffer=5"), "replay its repro or scenario");
    let traced = suggestion(&format!("--set config.buffer=5 --pin {stem}.json"));
    assert_eq!(traced, format!("squall replay {stem}.json --at 9"));
}

#[test]
fn a_tight_bound_on_service_keeps_the_fault_that_broke_it() {
    let folder = Folder::new("tight-service");
    let scenario = "format = 1\n[scenario]\nprotocol = 'raft'\nduration = '4s'\ncalm = '1s'\n\
                    [cluster]\nnodes = 3\nclients = 2\n[network]\nloss = '1%'\n\
                    [workload]\narrivals = { even = '20/s' }\n[checks]\nserved_within = '1s'\n\
                    [[faults]]\nat = '1s'\nnodes = ['n1', 'n2']\ncrash = { down = '1500ms' }";
    let (input, out) = (folder.with("outage.toml", scenario), folder.with("small.json", ""));
    let command = format!("shrink {input} --seed 0 --jobs 1 --out {out} --json");
    let said = say(&squall_scenarios::catalogue(), &command);
    let shrunk: Value = serde_json::from_str(&said.out).expect("valid JSON");
    assert_eq!((&shrunk["after"]["faults"], &shrunk["after"]["nodes"]), (&json!(1), &json!(3)));
}
