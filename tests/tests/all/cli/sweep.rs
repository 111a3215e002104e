//! Tests of `squall sweep`: failure groups, the output directory, sharding and merging, and
//! baselines.

use super::fixture_protocol::{QUIET, catalogue};
use super::harness::{CliEnv, CommandOutput, TempDir, run_cli_with_env, run_squall};
use expect_test::{ExpectFile, expect_file};
use serde_json::Value;
use std::fs;

/// Runs a sweep into a new directory and compares the output with a snapshot. In the snapshot,
/// `OUT` stands for the directory's path.
fn assert_sweep_snapshot(name: &str, arguments: &str, want: ExpectFile) -> TempDir {
    let dir = TempDir::new(name);
    let path = dir.path().display().to_string();
    let output = run_squall(&format!("{arguments} --jobs 2 --out {path}"));
    let stderr: String = output.err.lines().map(|line| format!("! {line}\n")).collect();
    let text = format!("{}{stderr}exit {}\n", output.out, output.exit);
    want.assert_eq(&text.replace(&path, "OUT"));
    dir
}

fn run_sweep(dir: &TempDir, arguments: &str) -> CommandOutput {
    run_squall(&format!("sweep {arguments} --out {}", dir.path().display()))
}

fn read_json(dir: &TempDir, name: &str) -> Value {
    let text = fs::read_to_string(dir.path().join(name)).expect("file exists");
    serde_json::from_str(&text).expect("valid JSON")
}

/// Returns the common file stem of the files written for the failure group that panicked.
fn panic_group_stem(dir: &TempDir) -> String {
    let group = &read_json(dir, "summary.json")["groups"][0];
    assert_eq!(group["signature"], "panic/panicked", "{group}");
    group["stem"].as_str().expect("a name").to_string()
}

#[test]
fn identical_failures_form_one_group_with_repro_and_trace() {
    let want = expect_file!["snapshots/sweep-office-panics.txt"];
    let dir = assert_sweep_snapshot("groups", "sweep office/panics --seeds 40", want);
    let stem = panic_group_stem(&dir);
    assert!(stem.starts_with("office.panics+panic.panicked+the-third-write-was-"), "{stem}");
    let (plan, trace) = (format!("{stem}.json"), format!("{stem}.trace"));
    let names = [".lock", "coverage.json", "failures", "junit.xml", &plan, &trace, "summary.json"];
    assert_eq!(dir.file_names(), names);
    let output = run_squall(&format!("run {}", dir.path().join(plan).display()));
    assert_eq!(output.exit, 1, "{}", output.err);
    assert!(output.out.contains("the third write was too much"), "{}", output.out);
    let junit = fs::read_to_string(dir.path().join("junit.xml")).expect("path exists");
    assert!(junit.contains("<failure type=\"panic/panicked\""), "{junit}");
}

#[test]
fn sweep_shrinks_failures_and_records_their_origin() {
    let [shrunk, unshrunk] = ["small", "unshrunk"].map(TempDir::new);
    assert_eq!(run_sweep(&shrunk, "office/bugs/stale --seeds 20").exit, 0);
    assert_eq!(run_sweep(&unshrunk, "office/bugs/stale --seeds 20 --no-shrink").exit, 0);
    let groups =
        [&shrunk, &unshrunk].map(|dir| read_json(dir, "summary.json")["groups"][0].clone());
    assert_eq!(groups[1].get("shrunk"), None);
    let (before, after) = (&groups[0]["shrunk"]["before"], &groups[0]["shrunk"]["after"]);
    assert_eq!(before["events"], groups[1]["events"]);
    assert_eq!(after["events"], groups[0]["events"]);
    assert!(after["operations"].as_u64() <= Some(3), "{after}");
    assert!(groups[0]["shrunk"]["fingerprint"].is_string());
    let name = format!("{}.json", groups[0]["stem"].as_str().expect("a name"));
    for dir in [&shrunk, &unshrunk] {
        let repro = read_json(dir, &name);
        assert_eq!(repro["origin"]["seed"], groups[0]["seed"]);
        let text = repro["origin"]["text"].as_str().unwrap_or_default();
        assert!(text.contains("protocol = \"office\""), "{repro}");
        let output = run_squall(&format!("run {}", dir.path().join(&name).display()));
        assert_eq!((output.exit, output.err.as_str()), (0, ""), "{}", output.out);
    }
}

#[test]
fn multiple_scenarios_print_one_line_each() {
    let want = expect_file!["snapshots/sweep-office-all.txt"];
    assert_sweep_snapshot("several", "sweep office/* --seeds 5", want);
}

#[test]
fn sweep_passes_only_if_expected_violation_occurs() {
    let want = expect_file!["snapshots/sweep-office-bugs-stale.txt"];
    assert_sweep_snapshot("stale", "sweep office/bugs/stale --seeds 20", want);
    let want = expect_file!["snapshots/sweep-office-bugs-none.txt"];
    assert_sweep_snapshot("none", "sweep office/bugs/none --seeds 5", want);
}

#[test]
fn unreached_mark_is_reported_as_vacuous() {
    let want = expect_file!["snapshots/sweep-office-promoted.txt"];
    assert_sweep_snapshot("promoted", "sweep office/promoted --seeds 5", want);
}

#[test]
fn sweep_output_is_independent_of_job_count() {
    let [one, three] = ["one", "three"].map(TempDir::new);
    for (dir, jobs) in [(&one, 1), (&three, 3)] {
        let output =
            run_sweep(dir, &format!("office/bugs/* office/panics --seeds 30 --jobs {jobs}"));
        assert_eq!(output.exit, 1, "{}", output.err);
    }
    assert_eq!(one.file_names(), three.file_names());
    for name in one.file_names().iter().filter(|name| !name.ends_with(".trace")) {
        let name = if name == "failures" { "failures/index.json" } else { name };
        let [one, three] = [&one, &three].map(|dir| fs::read(dir.path().join(name)));
        assert_eq!(one.expect("path exists"), three.expect("path exists"), "{name}");
    }
}

#[test]
fn stop_after_flag_limits_failure_groups() {
    let dir = TempDir::new("stop-after");
    let output = run_sweep(&dir, "office/panics --seeds 10000 --jobs 1 --stop-after 1");
    assert_eq!(output.exit, 1);
    let summary = read_json(&dir, "summary.json");
    assert_eq!(summary["groups"].as_array().map(Vec::len), Some(1));
    assert!(summary["runs"].as_u64() < Some(100), "{}", summary["runs"]);
}

#[test]
fn interrupted_sweep_records_state_in_summary() {
    let dir = TempDir::new("interrupted");
    let env = CliEnv { interrupted: true, ..CliEnv::default() };
    let arguments = format!("sweep office/panics --out {}", dir.path().display());
    let output = run_cli_with_env(&catalogue(), &arguments, &env);
    assert_eq!(output.exit, 130);
    assert_eq!(read_json(&dir, "summary.json")["state"], "interrupted");
}

#[test]
fn killed_sweep_is_resumed() {
    let dir = TempDir::new("killed");
    assert_eq!(run_sweep(&dir, "office/panics --seeds 20").exit, 1);
    // Recreate the files left by a killed process: an outdated summary, a marker for the seed in
    // progress, and a partially written file.
    let summary = dir.path().join("summary.json");
    let mut outdated = read_json(&dir, "summary.json");
    outdated["state"] = "running".into();
    outdated["groups"] = Value::Array(Vec::new());
    fs::write(&summary, outdated.to_string()).expect("file is writable");
    dir.write_file("in-hand-1.seed", "office/panics, seed 7   \n");
    dir.write_file(".summary.json.part", "{");
    let output = run_sweep(&dir, "office/quiet --seeds 5");
    let want =
        "squall: an earlier sweep in this directory was killed during office/panics, seed 7\n";
    assert!(output.exit == 0 && output.err.starts_with(want), "{}", output.err);
    let output = run_sweep(&dir, "office/panics --seeds 1");
    let want = "squall: resumed with 1 group from a killed sweep\n";
    assert_eq!((output.exit, output.err.as_str()), (1, want), "{}", output.out);
    assert!(dir.file_names().contains(&format!("{}.trace", panic_group_stem(&dir))));
    assert!(
        !dir.file_names().iter().any(|name| name.ends_with(".part") || name.ends_with(".seed"))
    );
}

#[test]
fn shards_leave_coverage_to_the_merge() {
    for setting in [
        "scenario.expect.violated=panic",
        "faults=[{when={event='written',nth=999999,required=true},nodes='n1',crash={}},\
         {at='1ms',for='1ms',nodes='n1',pause={}}]",
    ] {
        let [first, second, merged] = ["gap-1", "gap-2", "gap-merged"].map(TempDir::new);
        for (part, shard) in [(&first, 1), (&second, 2)] {
            let arguments = format!("office/quiet --seeds 8 --set {setting} --shard {shard}/2");
            let output = run_sweep(part, &arguments);
            assert_eq!(output.exit, 0, "{}{}", output.out, output.err);
            assert!(output.out.contains("fails"), "{}", output.out);
        }
        let [first, second, out] = [&first, &second, &merged].map(|dir| dir.path().display());
        assert_eq!(run_squall(&format!("merge {first} {second} --out {out}")).exit, 1);
        assert_eq!(run_squall(&format!("merge {first} --out {out}")).exit, 4);
        let junit = fs::read_to_string(merged.path().join("junit.xml")).expect("path exists");
        assert!(junit.contains("<error type=\"incomplete\""), "{junit}");
    }
}

#[test]
fn merged_shards_equal_unsharded_sweep() {
    let unsharded = TempDir::new("whole");
    run_sweep(&unsharded, "office/panics office/quiet --seeds 3..24");
    let parts = ["part-1", "part-2", "part-3"].map(TempDir::new);
    for (index, part) in parts.iter().enumerate() {
        let shard = index + 1;
        run_sweep(part, &format!("office/panics office/quiet --seeds 3..24 --shard {shard}/3"));
    }
    let merged = TempDir::new("merged");
    let paths: Vec<String> = parts.iter().map(|part| part.path().display().to_string()).collect();
    let merge = |dirs: &str| run_squall(&format!("merge {dirs} --out {}", merged.path().display()));
    let output = merge(&paths.join(" "));
    assert_eq!(output.exit, 1, "{}", output.err);
    let (mut expected, mut actual) =
        (read_json(&unsharded, "summary.json"), read_json(&merged, "summary.json"));
    assert_eq!(actual["shards"], serde_json::json!([[1, 3], [2, 3], [3, 3]]));
    expected["shards"] = Value::Null;
    actual["shards"] = Value::Null;
    assert_eq!(expected, actual);
    assert_eq!(unsharded.file_names(), merged.file_names());
    let index = "failures/index.json";
    assert_eq!(read_json(&unsharded, index), read_json(&merged, index));

    let output = merge(&paths[..2].join(" "));
    assert_eq!((output.exit, output.err.as_str()), (1, "squall: shard 3/3 is missing\n"));
    assert!(output.out.starts_with("\nincomplete, "), "{}", output.out);
    let output = merge(&format!("{} {}", paths[0], paths[0]));
    assert_eq!(output.exit, 2);
    assert!(output.err.contains("both have shard 1/3"), "{}", output.err);
    let output = merge(&format!("{} {}", paths[0], unsharded.path().display()));
    assert!(
        output.err.contains("shards 1/1 and 1/3 have different shard counts"),
        "{}",
        output.err
    );
    let output = merge("nowhere");
    assert_eq!((output.exit, output.err.as_str()), (2, "squall: nowhere: no such directory\n"));
}

#[test]
fn failures_in_baseline_do_not_fail_sweep() {
    let dir = TempDir::new("baseline");
    let baseline = dir.path().join("known.json").display().to_string();
    let arguments = format!("office/panics --seeds 20 --baseline {baseline}");
    assert_eq!(run_sweep(&dir, &arguments).exit, 2);
    assert_eq!(run_sweep(&dir, &format!("{arguments} --write-baseline")).exit, 1);
    let output = run_sweep(&dir, &arguments);
    assert_eq!(output.exit, 0, "{}", output.out);
    assert!(output.out.contains("panic/panicked, known"), "{}", output.out);
    assert_eq!(run_sweep(&dir, &format!("{arguments} --set config.bug=stale")).exit, 1);
}

#[test]
fn baseline_warns_of_a_failure_that_was_not_shrunk() {
    let dir = TempDir::new("unshrunk");
    let baseline = dir.path().join("known.json").display().to_string();
    let arguments =
        format!("office/panics --set config.bug=stale --seeds 20 --baseline {baseline}");
    assert_eq!(run_sweep(&dir, &format!("{arguments} --write-baseline")).exit, 1);
    let warning = "counts as known, but may be a new bug";
    assert!(!run_sweep(&dir, &arguments).err.contains(warning));
    let output = run_sweep(&dir, &format!("{arguments} --no-shrink --json"));
    assert!(output.exit == 0 && output.err.contains(warning), "{}", output.err);
}

#[test]
fn grid_runs_every_combination() {
    let want = expect_file!["snapshots/sweep-office-varied-grid.txt"];
    let dir = assert_sweep_snapshot("grid", "sweep office/varied --seeds 3 --grid", want);
    assert_eq!(read_json(&dir, "summary.json")["runs"], 12);
    let output = run_sweep(&dir, "office/quiet --grid");
    assert_eq!(output.exit, 2);
    assert!(output.err.ends_with("a grid needs a [vary] with lists in it\n"), "{}", output.err);
    let ranged = format!("{QUIET}[vary]\n\"cluster.nodes\" = \"3..5\"\n");
    let path = dir.write_file("ranged.toml", ranged);
    let output = run_sweep(&dir, &format!("{path} --grid"));
    let want = "a grid does not support ranges: list the values of `cluster.nodes`\n";
    assert!(output.exit == 2 && output.err.ends_with(want), "{}", output.err);
}

#[test]
fn sweep_writes_github_step_summary() {
    let dir = TempDir::new("github");
    let steps = dir.path().join("steps.md").display().to_string();
    let variables = [("GITHUB_ACTIONS", "true"), ("GITHUB_STEP_SUMMARY", steps.as_str())];
    let env = CliEnv { variables: &variables, ..CliEnv::default() };
    let arguments = format!("sweep office/panics --seeds 9 --out {}", dir.path().display());
    let output = run_cli_with_env(&catalogue(), &arguments, &env);
    let start =
        "::error file=tests/tests/all/cli/fixture_protocol.rs,line=82,title=panic/panicked::";
    assert!(output.err.starts_with(start), "{}", output.err);
    let text = fs::read_to_string(steps).expect("the summary is written");
    assert!(text.contains("| `panic/panicked` | office/panics |"), "{text}");
}

#[test]
fn json_prints_one_object_per_group_and_summary() {
    let dir = TempDir::new("json");
    let output = run_sweep(&dir, "office/panics --seeds 9 --json");
    let read = |line: &str| serde_json::from_str::<Value>(line).expect("valid JSON");
    let lines: Vec<Value> = output.out.lines().map(read).collect();
    assert_eq!(lines.iter().map(|line| &line["kind"]).collect::<Vec<_>>(), ["group", "sweep"]);
    assert_eq!((lines[1]["runs"].as_u64(), lines[1]["exit"].as_u64()), (Some(9), Some(1)));
}

#[test]
fn sweep_rejects_invalid_options() {
    let dir = TempDir::new("refused");
    let check = |arguments: &str, want: &str| {
        let output = run_sweep(&dir, arguments);
        assert_eq!((output.exit, output.out.as_str(), output.err.trim_end()), (2, "", want));
    };
    check("office/quiet --jobs 0", "squall: --jobs 0: must be at least 1");
    check("office/quiet --for 0s", "squall: --for 0s: must be longer than 0s");
    check("office/quiet --shard 3/2", "squall: --shard 3/2: there is no shard 3 of 2");
    check(
        "office/quiet --write-baseline",
        "squall: the following required arguments were not provided: --baseline <FILE>",
    );
    let file = dir.write_file("file", "");
    let output = run_squall(&format!("sweep office/quiet --out {file}"));
    let want = format!("squall: {file}: not a directory\n");
    assert_eq!((output.exit, output.err), (2, want));
}

#[test]
fn strategy_results_are_independent_of_job_count() {
    for strategy in ["swarm", "pct", "guided", "portfolio"] {
        let [one, three] = ["one", "three"].map(|jobs| TempDir::new(&format!("{strategy}-{jobs}")));
        for (dir, jobs) in [(&one, 1), (&three, 3)] {
            let scenarios = "office/bugs/stale office/storm";
            let options = format!("--strategy {strategy} --seeds 300 --jobs {jobs}");
            let output = run_sweep(dir, &format!("{scenarios} {options}"));
            assert_eq!(output.exit, 0, "{strategy}: {}{}", output.out, output.err);
        }
        for name in one.file_names().iter().filter(|name| !name.ends_with(".trace")) {
            let name = if name == "failures" { "failures/index.json" } else { name };
            let [one, three] = [&one, &three].map(|dir| fs::read(dir.path().join(name)));
            assert_eq!(one.expect("path exists"), three.expect("path exists"), "{name}");
        }
    }
}

#[test]
fn guided_sweep_without_chaos_warns() {
    let dir = TempDir::new("guided-without-chaos");
    let warns = |scenario: &str| {
        let output = run_sweep(&dir, &format!("{scenario} --strategy guided --seeds 20"));
        output.err.contains("--strategy guided has no [chaos] to vary")
    };
    assert!(warns("office/storm"));
    assert!(!warns("office/storm --set chaos.crash.every=1s --set chaos.crash.down=100ms"));
}

#[test]
fn strategy_decisions_are_stored_in_plan() {
    let dir = TempDir::new("pct-plan");
    let output = run_sweep(&dir, "office/panics --strategy pct --seeds 20 --no-shrink");
    assert_eq!(output.exit, 1);
    let name = format!("{}.json", panic_group_stem(&dir));
    let network = &read_json(&dir, &name)["plan"]["network"];
    assert!(network["priorities"]["hold"].is_string(), "{network}");
    let path = dir.path().join(name);
    let output = run_squall(&format!("run {} --json", path.display()));
    let result: Value = serde_json::from_str(&output.out).expect("valid JSON");
    assert_eq!(result["events"], read_json(&dir, "summary.json")["groups"][0]["events"]);
}

#[test]
fn crash_points_csv_has_one_row_per_step() {
    let want = expect_file!["snapshots/sweep-office-quiet-crash-points.txt"];
    let dir =
        assert_sweep_snapshot("crash-points", "sweep office/quiet --crash-points n1,n2", want);
    let text = fs::read_to_string(dir.path().join("crash-points.csv")).expect("path exists");
    let rows: Vec<Vec<&str>> = text.lines().map(|line| line.split(',').collect()).collect();
    assert_eq!(rows[0], ["node", "step", "at_ns", "outcome", "signature"]);
    // The steps of each node are numbered consecutively from 1.
    let steps = |node: &str| -> Vec<&str> {
        rows.iter().filter(|row| row[0] == node).map(|row| row[1]).collect()
    };
    for node in ["n1", "n2"] {
        let counted: Vec<String> = (1..=steps(node).len()).map(|step| step.to_string()).collect();
        assert_eq!(steps(node), counted);
    }
    assert!(steps("n1").len() > 20, "{text}");

    let assert_rejected = |arguments: &str, want: &str| {
        let output = run_sweep(&dir, arguments);
        assert_eq!((output.exit, output.err.trim_end()), (2, want));
    };
    assert_rejected(
        "office/quiet --crash-points n9",
        "squall: --crash-points n9: no node named `n9`; the nodes are n1, n2, n3",
    );
    assert_rejected(
        "office/quiet --crash-points n1 --seeds 4",
        "squall: --crash-points n1: needs a single seed, such as --seeds 0..=0",
    );
    assert_rejected(
        "office/* --crash-points n1",
        "squall: --crash-points n1: needs a single scenario, without --grid",
    );
}

#[test]
fn search_bench_reports_runs_needed_to_find_bug() {
    let output = run_squall("bench search office/bugs/* --seeds 20 --campaigns 3 --cap 5");
    let lines: Vec<&str> = output.out.lines().collect();
    assert_eq!((output.exit, lines.len()), (0, 11), "{}{}", output.out, output.err);
    let stale = lines.iter().find(|line| line.starts_with("office/bugs/stale  uniform"));
    let columns = stale.map(|line| line.split_whitespace().skip(2).collect::<Vec<_>>().join(" "));
    assert_eq!(columns.as_deref(), Some("100.0 % (83.9 to 100.0) 1"));
    let none = lines.iter().find(|line| line.starts_with("office/bugs/none   pct"));
    assert!(none.is_some_and(|line| line.ends_with("over 5, 3 censored")), "{}", output.out);
    let output = run_squall("bench search office/quiet");
    let want = "squall: office/quiet expects no violation, so there is nothing to find\n";
    assert_eq!((output.exit, output.err.as_str()), (2, want));
}

#[test]
fn network_priorities_do_not_apply_in_calm_phase() {
    let dir = TempDir::new("calm");
    let slow = "[network]\npriorities = { hold = \"500s\", demote = [1, 2, 3] }\n";
    let waiting = QUIET.replace("operations = 20\n", "timeout = \"100ms\"\n") + slow;
    let completed_operations = |name: &str, text: &str| {
        let path = dir.write_file(name, text);
        let output = run_squall(&format!("run {path} --seed 1 --json"));
        let result: Value = serde_json::from_str(&output.out).expect("valid JSON");
        result["operations"]["ok"].as_u64()
    };
    let calm = "calm = \"500ms\"";
    assert!(waiting.contains(calm));
    assert_eq!(
        completed_operations("storm.toml", &waiting.replace(calm, "calm = \"0s\"")),
        Some(0)
    );
    assert!(completed_operations("calm.toml", &waiting) > Some(5));
}

/// JUnit report viewers show only one failure per test case, and some show only the failure's body
/// text.
#[test]
fn junit_has_one_case_per_grid_cell_and_failure() {
    let dir = TempDir::new("junit");
    let path = dir.write_file(
        "bugs.toml",
        QUIET.to_string() + "[vary]\n\"config.bug\" = [\"stale\", \"panic\"]\n",
    );
    assert_eq!(run_sweep(&dir, &format!("{path} --grid --seeds 9 --no-shrink")).exit, 1);
    let text = fs::read_to_string(dir.path().join("junit.xml")).expect("path exists");
    let cases: Vec<&str> = text.split("<testcase ").skip(1).collect();
    let cases_for = |bug: &str| -> Vec<&&str> {
        cases.iter().filter(|case| case.contains(&format!("config.bug={bug}"))).collect()
    };
    assert_eq!(cases.len(), cases_for("stale").len() + cases_for("panic").len(), "{text}");
    assert!(cases_for("stale").iter().all(|case| case.contains("type=\"linearizable/")), "{text}");
    assert!(
        cases_for("panic").iter().all(|case| case.contains("type=\"panic/panicked\"")),
        "{text}"
    );
    for case in cases {
        let (_, after) = case.split_once(" message=\"").expect("a recorded failure");
        let (message, after) = after.split_once("\">").expect("end of the opening tag");
        assert!(after.starts_with(message) && case.matches("<failure").count() == 1, "{case}");
    }
}

#[test]
fn junit_marks_interrupted_as_skipped_and_undecided_as_error() {
    let dir = TempDir::new("junit-errors");
    let env = CliEnv { interrupted: true, ..CliEnv::default() };
    let path = dir.path().display();
    run_cli_with_env(&catalogue(), &format!("sweep office/quiet --out {path}"), &env);
    let read = || fs::read_to_string(dir.path().join("junit.xml")).expect("path exists");
    assert!(read().contains("skipped=\"1\"") && read().contains("<skipped/>"), "{}", read());
    assert_eq!(run_sweep(&dir, "office/undecided --seeds 2").exit, 4);
    assert!(read().contains(" errors=\"1\"") && read().contains("<error type=\"undecided\""));
}

#[test]
fn missing_expected_violation_emits_github_annotation() {
    let dir = TempDir::new("github-none");
    let variables = [("GITHUB_ACTIONS", "true")];
    let env = CliEnv { variables: &variables, ..CliEnv::default() };
    let arguments = format!("sweep office/bugs/none --seeds 3 --out {}", dir.path().display());
    let output = run_cli_with_env(&catalogue(), &arguments, &env);
    let want = "::error title=the expected violation did not occur::office/bugs/none: no violation \
                in 3 runs\n";
    assert_eq!((output.exit, output.err.as_str()), (1, want));
}

#[test]
fn failure_is_printed_even_if_repro_write_fails() {
    let dir = TempDir::new("unwritten");
    let out = dir.path().join("out");
    // Make the write fail by creating a directory at the repro's path.
    assert_eq!(run_sweep_into(&out, "office/bugs/stale --seeds 9 --no-shrink").exit, 0);
    let name = format!(
        "{}.json",
        read_json(&dir, "out/summary.json")["groups"][0]["stem"].as_str().expect("a name")
    );
    fs::remove_dir_all(&out).expect("cleanup succeeds");
    fs::create_dir_all(out.join(&name).join("full")).expect("mkdir succeeds");
    let output = run_sweep_into(&out, "office/bugs/stale --seeds 9 --no-shrink");
    assert_eq!(output.exit, 2, "{}", output.out);
    assert!(output.err.contains(&name) && output.err.lines().count() == 1, "{}", output.err);
    assert!(output.out.contains("again   squall run office/bugs/stale --seed "), "{}", output.out);
}

fn run_sweep_into(out: &std::path::Path, arguments: &str) -> CommandOutput {
    run_squall(&format!("sweep {arguments} --out {}", out.display()))
}

#[test]
fn sweep_without_shrinking_keeps_existing_shrunk_repro() {
    let dir = TempDir::new("earlier");
    assert_eq!(run_sweep(&dir, "office/bugs/stale --seeds 9").exit, 0);
    let name =
        read_json(&dir, "summary.json")["groups"][0]["stem"].as_str().expect("a name").to_string();
    let shrunk = read_json(&dir, &format!("{name}.json"));
    assert_eq!(run_sweep(&dir, "office/bugs/stale --seeds 9 --no-shrink").exit, 0);
    assert_eq!(read_json(&dir, &format!("{name}+earlier.json")), shrunk);
    assert_eq!(run_sweep(&dir, "office/bugs/stale --seeds 9").exit, 0);
    assert!(!dir.file_names().contains(&format!("{name}+earlier.json")));
}

#[test]
fn merge_refuses_to_overwrite_input_shard() {
    let dir = TempDir::new("over-a-part");
    let shard = dir.path().join("part");
    assert_eq!(run_sweep_into(&shard, "office/quiet --seeds 4 --shard 1/2").exit, 0);
    for out in [shard.clone(), dir.path().join("./part/../part")] {
        let output = run_squall(&format!("merge {} --out {}", shard.display(), out.display()));
        let want =
            format!("squall: --out {}: this is one of the directories to merge\n", out.display());
        assert_eq!((output.exit, output.err), (2, want));
    }
}

#[test]
fn portfolio_shards_can_be_merged() {
    let (parts, merged) = (["portfolio-1", "portfolio-2"].map(TempDir::new), TempDir::new("both"));
    for (part, shard) in parts.iter().zip(1..) {
        let arguments = format!("office/panics --strategy portfolio --seeds 40 --shard {shard}/2");
        assert_eq!(run_sweep(part, &arguments).exit, 1);
    }
    let [first, second, out] = [&parts[0], &parts[1], &merged].map(|dir| dir.path().display());
    let output = run_squall(&format!("merge {first} {second} --out {out}"));
    assert_eq!(output.exit, 1, "{}", output.err);
    assert!(output.out.contains(" of 40 runs"), "{}", output.out);
}

#[test]
fn only_a_passing_sweep_of_plain_seeds_mentions_portfolio() {
    let dir = TempDir::new("mentions-portfolio");
    let mentions = |arguments| run_sweep(&dir, arguments).out.contains("`--strategy portfolio`");
    assert!(mentions("office/quiet --seeds 5"));
    assert!(!mentions("office/quiet --seeds 5 --strategy pct"));
    assert!(!mentions("office/panics --seeds 20 --no-shrink"));
}
