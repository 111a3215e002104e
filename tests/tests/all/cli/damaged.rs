//! Tests with corrupted traces, repros and sweep directories. Every command must either succeed, or
//! exit with code 2 and report the file and line. `SQUALL_MUTATIONS` sets the number of seeded
//! mutations per format.

use super::harness::{CommandOutput, TempDir};
use super::mutator::Mutator;
use super::released::{FORMATS, files_with_suffix, read_json, run_squall};
use serde_json::{Value, json};
use std::fs;
use std::io::Read;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

const RELEASE_DIR: &str = "released/7ece5b9";
/// Key sequences for the replay viewer. Together they visit every panel, the failure excerpt, the
/// faults, and the start and end of the run.
const KEYS: [&str; 5] = ["2hs[v", "3<Home>l]", "4<End>V", "5kkd", "6<Home>jjjl"];

/// Returns the files ending in `suffix` that the stored sweep wrote for its violations.
fn violation_files(suffix: &str) -> Vec<String> {
    let mut paths = files_with_suffix(&format!("{RELEASE_DIR}/sweep"), suffix);
    paths.retain(|path| path.contains('+') && !path.contains("limit-"));
    paths
}

/// Runs `case` once per seed. `case` mutates a file, describes the mutation in its second argument,
/// and returns whether the file was accepted.
fn for_each_mutation(count: u64, case: impl Fn(&mut Mutator, &mut String) -> bool) {
    let count_override = std::env::var("SQUALL_MUTATIONS").ok();
    let count =
        count_override.map_or(count, |count| count.parse().expect("SQUALL_MUTATIONS is a number"));
    let (mut accepted, mut failures) = (0, Vec::new());
    for seed in 0..count {
        let mut change = String::new();
        match catch_unwind(AssertUnwindSafe(|| case(&mut Mutator::new(seed), &mut change))) {
            Ok(is_accepted) => accepted += u64::from(is_accepted),
            Err(panic) => {
                let message = panic.downcast_ref::<String>().map_or("a panic", String::as_str);
                failures.push(format!("seed {seed}, {change}: {message}"));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!((count / 10..count * 9 / 10).contains(&accepted), "{accepted} of {count} accepted");
}

/// Asserts that a command failed with a one-line error. The error must start with the name of a
/// file under `path`, followed by a line number.
fn assert_rejected(output: &CommandOutput, path: &str) {
    assert_eq!(
        (output.exit, output.out.as_str(), output.err.lines().count()),
        (2, "", 1),
        "{}",
        output.err
    );
    let rest = output.err.trim_start_matches("squall: ").strip_prefix(path);
    let rest = rest.unwrap_or_else(|| panic!("no file: {}", output.err));
    let after = [".json:", " line "].iter().find_map(|before| rest.split_once(before));
    let line = after.map_or(rest.trim_start_matches(':'), |(_, after)| after);
    let has_line = |text: &str| text.starts_with(|character: char| character.is_ascii_digit());
    assert!(has_line(line) || has_line(&rest[1..]), "no line: {}", output.err);
}

fn assert_exit_code_in(arguments: &str, allowed: &[u8]) {
    let output = run_squall(arguments);
    assert!(allowed.contains(&output.exit), "{arguments}: exit {}: {}", output.exit, output.err);
}

fn read_trace_lines(path: &str) -> Vec<Value> {
    let mut text = String::new();
    let file = fs::File::open(path).expect("trace file exists");
    flate2::read::GzDecoder::new(file).read_to_string(&mut text).expect("gzipped text");
    text.lines().map(|line| serde_json::from_str(line).expect("a line is JSON")).collect()
}

fn write_trace(dir: &TempDir, lines: &[Value]) -> String {
    dir.write_file(
        "damaged.trace",
        lines.iter().map(|line| format!("{line}\n")).collect::<String>(),
    )
}

/// Loads a repro and caps its event limit, so that the run stays short under any mutation.
fn load_bounded_repro(path: &str) -> Value {
    let mut repro = read_json(path);
    repro["plan"]["limits"]["events"] = json!(2_000);
    repro
}

/// Returns the `report`, `replay` and `export` command lines for the run in `path`.
fn viewer_commands(path: &str, dir: &TempDir) -> Vec<String> {
    let html = dir.path().join("report.html");
    let mut commands = vec![format!("report {path} --quick --html {}", html.display())];
    commands.extend(KEYS.map(|keys| format!("replay {path} --headless --keys {keys}")));
    commands.extend(FORMATS.map(|format| format!("export {path} --format {format}")));
    commands
}

#[test]
fn mutated_traces_open_or_are_rejected() {
    let dir = TempDir::new("mutated-traces");
    let traces: Vec<Vec<Value>> =
        violation_files(".trace").iter().map(|it| read_trace_lines(it)).collect();
    for_each_mutation(150, |mutator, change| {
        let mut lines = mutator.pick_random(&traces).clone();
        let kinds = ["header", "event", "event", "view", "sides", "operation", "outcome", "order"];
        let kind = *mutator.pick_random(&kinds);
        let indices: Vec<usize> =
            (0..lines.len()).filter(|index| lines[*index].get(kind).is_some()).collect();
        *change = if indices.is_empty() {
            mutator.mutate_list(&mut lines)
        } else {
            let index = *mutator.pick_random(&indices);
            format!("line {}: {}", index + 1, mutator.mutate(&mut lines[index][kind]))
        };
        let path = write_trace(&dir, &lines);
        let output = run_squall(&format!("replay {path} --headless"));
        if output.exit != 0 {
            if !lines.is_empty() {
                assert_rejected(&output, &path);
            }
            return false;
        }
        viewer_commands(&path, &dir).iter().for_each(|command| assert_exit_code_in(command, &[0]));
        // Not every history can be exported in Jepsen's format.
        assert_exit_code_in(&format!("export {path} --format jepsen-edn"), &[0, 2]);
        true
    });
}

#[test]
fn mutated_repros_run_or_are_rejected() {
    let dir = TempDir::new("mutated-repros");
    let mut paths = violation_files(".json");
    paths.push(format!("{RELEASE_DIR}/pinned.json"));
    for_each_mutation(150, |mutator, change| {
        let source = mutator.pick_random(&paths);
        let mut repro = load_bounded_repro(source);
        *change = format!("{source}: {}", mutator.mutate(&mut repro));
        let path = dir.write_file("damaged.json", format!("{repro:#}"));
        let output = run_squall(&format!("run {path}"));
        if output.exit == 2 {
            assert_rejected(&output, &path);
            for command in ["shrink", "explain", "report", "replay --headless"] {
                assert_eq!(run_squall(&format!("{command} {path}")).err, output.err);
            }
            return false;
        }
        assert!([0, 1, 4].contains(&output.exit), "exit {}: {}", output.exit, output.err);
        assert_exit_code_in(mutator.pick_random(&viewer_commands(&path, &dir)).as_str(), &[0]);
        // `shrink` and `explain` are slow, so run them only on a sample of the shortest runs.
        if output.exit == 1 && source.contains("two-leaders") && mutator.random_below(4) == 0 {
            assert_exit_code_in(&format!("shrink {path} --out {path}"), &[0]);
            assert_exit_code_in(&format!("explain {path} --no-shrink"), &[0]);
        }
        true
    });
}

/// Copies the summary and repros of the stored sweep's first shard into `dir`. Returns their paths.
fn copy_shard(dir: &TempDir) -> Vec<String> {
    let mut copies = Vec::new();
    for path in files_with_suffix(&format!("{RELEASE_DIR}/shard-1"), ".json") {
        let name = path.rsplit('/').next().expect("a name");
        if name.contains('+') {
            copies.push(dir.write_file(name, format!("{:#}", load_bounded_repro(&path))));
        } else if name == "summary.json" {
            copies.push(dir.write_file(name, format!("{:#}", read_json(&path))));
        }
    }
    copies
}

fn edit_json_file(path: &str, change: impl FnOnce(&mut Value)) {
    let mut value = read_json(path);
    change(&mut value);
    fs::write(path, format!("{value:#}")).expect("file is writable");
}

#[test]
fn mutated_sweep_directories_merge_or_are_rejected() {
    for_each_mutation(100, |mutator, change| {
        let (shard, scratch) = (TempDir::new("mutated-sweep"), TempDir::new("mutated-sweep-out"));
        let copies = copy_shard(&shard);
        let directory = shard.path().display().to_string();
        let summary = format!("{directory}/summary.json");
        let is_killed = mutator.random_below(4) == 0;
        if is_killed {
            edit_json_file(&summary, |summary| summary["state"] = json!("running"));
        }
        let repro = mutator.pick_random(&copies[..copies.len() - 1]);
        match mutator.random_below(10) {
            0 => *change = format!("{repro}: {:?}", fs::remove_file(repro)),
            1 | 2 => edit_json_file(repro, |value| {
                *change = format!("{repro}: {}", mutator.mutate(value))
            }),
            _ => edit_json_file(&summary, |value| *change = mutator.mutate(value)),
        }
        let out = scratch.path().join("out");
        let other = if mutator.random_below(2) == 0 {
            format!("{RELEASE_DIR}/shard-2")
        } else {
            String::new()
        };
        let json = mutator.pick_random(&["", "--json"]);
        let options = format!("--no-shrink {json} --out {}", out.display());
        let output = run_squall(&format!("merge {directory} {other} {options}"));
        if output.exit == 2 {
            if !output.err.contains("cannot be merged with the sweep") {
                assert_rejected(&output, &directory);
            }
            assert!(!out.exists(), "{} should not have been created", out.display());
        } else {
            // The first shard has violations, and the sweep is incomplete without the second shard.
            assert!([1, 4].contains(&output.exit), "exit {}: {}", output.exit, output.err);
        }
        if is_killed {
            let sweep = "sweep released/scenarios/limit-events.toml --seeds 1 --jobs 1 --no-shrink";
            assert_exit_code_in(&format!("{sweep} --out {directory}"), &[1, 2, 4]);
        }
        output.exit != 2
    });
}

#[test]
fn trace_event_on_unknown_node_is_rejected() {
    let dir = TempDir::new("unknown-node");
    let mut lines = read_trace_lines(&format!("{RELEASE_DIR}/pinned.trace"));
    lines[1]["event"]["place"] = json!(7);
    let path = write_trace(&dir, &lines);
    for command in viewer_commands(&path, &dir) {
        let output = run_squall(&command);
        let want = "squall: FILE: line 2: event.place: expected a node from 0 to 2, found 7\n";
        assert_eq!((output.exit, output.err.replace(&path, "FILE").as_str()), (2, want));
    }
}

#[test]
fn plan_error_reports_line_of_invalid_value() {
    let dir = TempDir::new("plan-lines");
    for (pointer, value) in [
        ("/plan/scenario/protocol", "unheard-of"),
        ("/plan/scenario/calm", "999s"),
        ("/plan/operations/1/operation", "unheard-of"),
        ("/digest", "unheard-of"),
    ] {
        let mut repro = read_json(format!("{RELEASE_DIR}/shrunk.json"));
        *repro.pointer_mut(pointer).expect("key exists") = json!(value);
        let text = format!("{repro:#}");
        let line =
            text.lines().position(|line| line.contains(value)).expect("value is in the text") + 1;
        let path = dir.write_file("wrong.json", text);
        let output = run_squall(&format!("run {path}"));
        assert!(
            output.exit == 2 && output.err.contains(&format!("{path}:{line}:")),
            "{}",
            output.err
        );
    }
}

#[test]
fn out_of_range_plan_values_are_rejected() {
    let dir = TempDir::new("plan-limits");
    let rot =
        json!([{ "name": "f", "at": "1ms", "nodes": "manager1", "disk": { "rot": u32::MAX } }]);
    let step = json!([{ "name": "f", "after_step": u64::MAX, "nodes": "manager1", "crash": {} }]);
    for (table, value, want) in [
        ("faults", rot, "plan.faults[0].disk.rot: `rot` must be at most"),
        ("faults", step, "plan.faults[0].after_step: `after_step` must be at most"),
        ("checks", json!({ "progress_within": "1ns" }), "`progress_within` must be at least"),
    ] {
        let mut repro = read_json(format!("{RELEASE_DIR}/pinned.json"));
        repro["plan"]["scenario"]["calm"] = json!("1s");
        repro["plan"][table] = value;
        let path = dir.write_file("wrong.json", format!("{repro:#}"));
        let output = run_squall(&format!("run {path}"));
        assert_rejected(&output, &path);
        assert!(output.err.contains(want), "{}", output.err);
    }
}

#[test]
fn merge_rejects_summary_with_missing_groups() {
    let (shard, out) = (TempDir::new("lost-groups"), TempDir::new("lost-groups-out"));
    copy_shard(&shard);
    let directory = shard.path().display().to_string();
    edit_json_file(&format!("{directory}/summary.json"), |summary| {
        (summary["groups"], summary["shards"]) = (json!([]), json!([[1, 1]]));
    });
    let output = run_squall(&format!("merge {directory} --out {}", out.path().display()));
    assert_rejected(&output, &directory);
    assert!(
        output.err.contains("expected a group of these failures in `groups`"),
        "{}",
        output.err
    );
}

/// Merges a sweep after removing the planted bug from its repros. Returns stderr and the merged
/// summary.
fn merge_after_fix(name: &str, sweep_options: &str) -> (String, Value) {
    let (shard, out) = (TempDir::new(name), TempDir::new(&format!("{name}-out")));
    let directory = shard.path().display().to_string();
    let sweep = "sweep released/scenarios/two-leaders.toml --seeds 6 --jobs 1";
    assert_exit_code_in(&format!("{sweep} {sweep_options} --out {directory}"), &[1]);
    for repro in files_with_suffix(&directory, ".json").iter().filter(|path| path.contains('+')) {
        edit_json_file(repro, |repro| repro["plan"]["config"]["bug"] = json!("none"));
    }
    let output = run_squall(&format!("merge {directory} --out {}", out.path().display()));
    assert_eq!(output.exit, 1, "{}{}", output.out, output.err);
    let trace =
        |dir: &Path| fs::read(&files_with_suffix(&dir.display().to_string(), ".trace")[0]).ok();
    assert_eq!(trace(out.path()), trace(shard.path()));
    (output.err, read_json(out.path().join("summary.json")))
}

#[test]
fn merge_warns_about_changed_run_and_keeps_result() {
    let changed = ".json: this run has changed since it was recorded: it showed \
                   election-safety/two-leaders after ";
    let (err, _) = merge_after_fix("changed-shrunk", "");
    assert!(err.contains(changed) && err.contains(".json: no longer the recorded run ("), "{err}");

    let (err, summary) = merge_after_fix("changed-unshrunk", "--no-shrink");
    assert!(err.contains(changed) && err.contains("now shows no violation"), "{err}");
    assert!(summary["unshrunk"].is_null() && summary["exit"] == 1, "{summary}");
}
