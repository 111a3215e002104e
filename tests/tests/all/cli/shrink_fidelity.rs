//! Checks that a shrunk run shows the same failure under the same settings, and passes once the bug
//! is fixed.

use super::harness::{CliEnv, TempDir, run_cli};
use super::mirror_protocol::{RUNS, run_squall, run_squall_with_env};
use serde_json::{Value, json};
use std::fs;
use std::time::Duration;

const OVERFLOW: &str = "mirror/writes --seed 1 --set config.bug=overflow";
const NO_COPIES: &str = "mirror/writes --seed 1 --set config.bug=no-copies";

struct ShrinkOutput {
    /// The output of `shrink --json`.
    result: Value,
    input: Value,
    repro: Value,
}

fn shrink_run(dir: &TempDir, run: &str) -> ShrinkOutput {
    let path = dir.path().join("small.json").display().to_string();
    let read = || -> Value {
        serde_json::from_str(&fs::read_to_string(&path).expect("file was written")).expect("JSON")
    };
    run_squall(&format!("run {run} --pin {path}"));
    let input = read()["plan"].take();
    let output = run_squall(&format!("shrink {run} --json --out {path}"));
    assert_eq!(output.exit, 0, "{}", output.err);
    let rerun = run_squall(&format!("run {path}"));
    assert_eq!((rerun.exit, rerun.err.as_str()), (1, ""), "{}", rerun.out);
    ShrinkOutput { result: serde_json::from_str(&output.out).expect("JSON"), input, repro: read() }
}

#[track_caller]
fn assert_passes_without_bug(dir: &TempDir, mut repro: Value) {
    repro["plan"]["config"]["bug"] = "".into();
    // Remove the signature, so that squall runs only the shrunk plan and skips the original run.
    repro.as_object_mut().expect("an object").remove("signature");
    let output = run_squall(&format!("run {}", dir.write_file("fixed.json", repro.to_string())));
    assert_eq!(output.exit, 0, "{}{}", output.out, output.err);
}

#[test]
fn shrinking_changes_only_shrinkable_settings_to_valid_values() {
    let dir = TempDir::new("same-settings");
    let checks = "--set checks.progress_within=800ms --set checks.served_within=2s";
    let ShrinkOutput { result, input, repro } =
        shrink_run(&dir, &format!("{OVERFLOW} {checks} --set budget.down=1"));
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
fn every_shrinking_command_lists_changed_settings() {
    let dir = TempDir::new("same-listed");
    let path = dir.path().display();
    for command in [
        format!("shrink {OVERFLOW} --out {path}/small.json"),
        format!("explain {OVERFLOW}"),
        format!("report {OVERFLOW} --html {path}/page.html"),
        format!("sweep mirror/writes --set config.bug=overflow --seeds 1 --out {path}/sweep"),
    ] {
        let output = run_squall(&command);
        let text = output.out + &output.err;
        assert!(text.contains("changed: ") && text.contains("config.buffer 4 -> 2"), "{text}");
    }
}

#[test]
fn shrinking_keeps_calm_phase_needed_by_final_check() {
    let dir = TempDir::new("same-calm");
    let ShrinkOutput { result, repro, .. } = shrink_run(&dir, NO_COPIES);
    assert_eq!(repro["signature"], "copied/behind");
    assert_eq!(repro["plan"]["scenario"]["calm"], "1s");
    assert_eq!(result["after"]["operations"], 1);
    let nanos = result["after"]["simulated_ns"].as_u64().expect("a number");
    assert!(nanos < 1_500_000_000, "the storm should be shorter: {result}");
    assert_passes_without_bug(&dir, repro);
}

#[test]
fn shrinking_keeps_trailing_time_without_calm_phase() {
    let dir = TempDir::new("same-slack");
    let ShrinkOutput { result, repro, .. } =
        shrink_run(&dir, &format!("{NO_COPIES} --set scenario.calm=0s"));
    assert_eq!(result["after"]["operations"], 1);
    assert_passes_without_bug(&dir, repro);
}

#[test]
fn shrinking_drops_throughput_bound_when_load_is_removed() {
    let dir = TempDir::new("same-load");
    let ShrinkOutput { result, repro, .. } =
        shrink_run(&dir, &format!("{NO_COPIES} --set measures.throughput.min=10/s"));
    let changed = result["changed"].as_array().expect("a list");
    assert!(changed.iter().any(|change| change["key"] == "measures.throughput"), "{result}");
    assert_passes_without_bug(&dir, repro);
}

#[test]
fn shrunk_run_is_never_larger_than_original() {
    let dir = TempDir::new("same-size");
    let run = "eureka/bugs/replication-forwards --seed 11";
    let command = format!("shrink {run} --json --out {}/small.json", dir.path().display());
    let output = run_cli(&squall_scenarios::catalogue(), &command);
    let result: Value = serde_json::from_str(&output.out).expect("JSON");
    for size in ["events", "faults", "operations", "nodes", "clients", "simulated_ns"] {
        let size_at = |when: &str| result[when][size].as_u64().expect("a number");
        assert!(size_at("after") <= size_at("before"), "{size}: {result}");
    }
}

#[test]
fn shrink_result_is_independent_of_job_count() {
    let dir = TempDir::new("same-jobs");
    let (repro, page) = (dir.path().join("small.json"), dir.path().join("page.html"));
    let results = |jobs: u32| {
        let shrunk =
            run_squall(&format!("shrink {OVERFLOW} --jobs {jobs} --out {}", repro.display()));
        let explained = run_squall(&format!("explain {OVERFLOW} --jobs {jobs} --json"));
        run_squall(&format!("report {OVERFLOW} --jobs {jobs} --html {}", page.display()));
        let read = |path| fs::read_to_string(path).expect("file was written");
        [shrunk.out, explained.out, read(&repro), read(&page)]
    };
    assert_eq!(results(1), results(3));
    for command in ["shrink", "explain", "report"] {
        let output = run_squall(&format!("{command} {OVERFLOW} --jobs 0"));
        assert_eq!(
            (output.exit, output.err.as_str()),
            (2, "squall: --jobs 0: must be at least 1\n")
        );
    }
}

#[test]
fn time_limit_applies_to_shrink_explain_and_report() {
    let dir = TempDir::new("same-for");
    let path = dir.path().display();
    // With one job, all runs execute on this thread. The mock clock advances one second per run.
    let env = CliEnv { clock: &|| Duration::from_secs(RUNS.get()), ..CliEnv::default() };
    for (command, want) in [
        (
            format!("shrink {OVERFLOW} --out {path}/small.json"),
            "stopped, so the run may not be minimal",
        ),
        (format!("explain {OVERFLOW}"), "time ran out"),
        (format!("report {OVERFLOW} --html {path}/a.html"), "time ran out"),
        (format!("report {OVERFLOW} --no-shrink --html {path}/b.html"), "time ran out"),
    ] {
        RUNS.set(0);
        let output = run_squall_with_env(&format!("{command} --jobs 1 --for 20s"), &env);
        assert!((20..=22).contains(&RUNS.get()), "{command}: {} runs", RUNS.get());
        let text = output.out + &output.err;
        assert!(output.exit == 0 && text.contains(want), "{command}: {text}");
    }
    assert_eq!(dir.file_names(), ["a.html", "b.html", "small.json"]);
}

#[test]
fn printed_commands_are_quoted_and_keep_their_options() {
    let dir = TempDir::new("same-commands");
    let path = dir.path().display();
    let output =
        run_squall(&format!("shrink {OVERFLOW} --handler-timeout 5m --out {path}/it's$.json"));
    let file = format!(r"'{path}/it'\''s$.json'");
    let want = format!(
        "again   squall run {file} --handler-timeout 5m\n\
         watch   squall replay {file} --handler-timeout 5m\n\
         why     squall explain {file} --handler-timeout 5m\n"
    );
    assert!(output.out.ends_with(&want), "{}", output.out);
}

#[test]
fn trace_replay_only_suggests_commands_for_same_run() {
    let dir = TempDir::new("same-trace");
    let stem = format!("{}/run", dir.path().display());
    let suggestion = |run: &str| {
        run_squall(&format!("run mirror/writes --seed 1 {run} --trace {stem}.trace"));
        let screen =
            run_squall(&format!("replay {stem}.trace --at 9 --keys S --headless --size 400x30"));
        let (_, rest) = screen.out.split_once("protocol mirror: ").expect(&screen.out);
        rest.lines().next().unwrap_or_default().trim().to_string()
    };
    assert_eq!(suggestion(""), "squall replay mirror/writes --seed 1 --at 9");
    assert_eq!(suggestion("--set config.buffer=5"), "replay its repro or scenario");
    let traced = suggestion(&format!("--set config.buffer=5 --pin {stem}.json"));
    assert_eq!(traced, format!("squall replay {stem}.json --at 9"));
}

#[test]
fn shrinking_keeps_fault_that_caused_missed_deadline() {
    let dir = TempDir::new("tight-service");
    let scenario = "format = 1\n[scenario]\nprotocol = 'raft'\nduration = '4s'\ncalm = '1s'\n\
                    [cluster]\nnodes = 3\nclients = 2\n[network]\nloss = '1%'\n\
                    [workload]\narrivals = { even = '20/s' }\n[checks]\nserved_within = '1s'\n\
                    [[faults]]\nat = '1s'\nnodes = ['n1', 'n2']\ncrash = { down = '1500ms' }";
    let (input, out) = (dir.write_file("outage.toml", scenario), dir.write_file("small.json", ""));
    let command = format!("shrink {input} --seed 0 --jobs 1 --out {out} --json");
    let output = run_cli(&squall_scenarios::catalogue(), &command);
    let shrunk: Value = serde_json::from_str(&output.out).expect("valid JSON");
    assert_eq!((&shrunk["after"]["faults"], &shrunk["after"]["nodes"]), (&json!(1), &json!(3)));
}
