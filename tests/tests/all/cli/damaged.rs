//! Tests with corrupted traces, repros and sweep directories. Every command must either succeed, or
//! exit with code 2 and report the file and line. `SQUALL_MUTATIONS` sets the number of seeded
//! mutations per format.

use super::desk::{Folder, Said};
use super::mutator::Mutator;
use super::released::{FORMATS, files, json, squall};
use serde_json::{Value, json};
use std::fs;
use std::io::Read;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

const STORED: &str = "released/7ece5b9";
/// Key sequences that together visit every panel, the story, the faults and both ends of a run.
const KEYS: [&str; 5] = ["2hs[v", "3<Home>l]", "4<End>V", "5kkd", "6<Home>jjjl"];

/// Returns the stored sweep's violation files whose names end with `suffix`.
fn violations(ending: &str) -> Vec<String> {
    let mut paths = files(&format!("{STORED}/sweep"), ending);
    paths.retain(|path| path.contains('+') && !path.contains("limit-"));
    paths
}

/// Runs `case` once per seed. `case` mutates a file, describes the mutation in its second argument,
/// and returns whether the file was accepted.
fn for_each_mutation(count: u64, case: impl Fn(&mut Mutator, &mut String) -> bool) {
    let wanted = std::env::var("SQUALL_MUTATIONS").ok();
    let count = wanted.map_or(count, |count| count.parse().expect("SQUALL_MUTATIONS is a number"));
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

/// Asserts that a command failed with a one-line error that starts with a file under `path` and a
/// line number.
fn assert_refused(said: &Said, path: &str) {
    assert_eq!(
        (said.exit, said.out.as_str(), said.err.lines().count()),
        (2, "", 1),
        "{}",
        said.err
    );
    let rest = said.err.trim_start_matches("squall: ").strip_prefix(path);
    let rest = rest.unwrap_or_else(|| panic!("no file: {}", said.err));
    let after = [".json:", " line "].iter().find_map(|before| rest.split_once(before));
    let line = after.map_or(rest.trim_start_matches(':'), |(_, after)| after);
    let has_line = |text: &str| text.starts_with(|letter: char| letter.is_ascii_digit());
    assert!(has_line(line) || has_line(&rest[1..]), "no line: {}", said.err);
}

fn assert_exit(arguments: &str, allowed: &[u8]) {
    let said = squall(arguments);
    assert!(allowed.contains(&said.exit), "{arguments}: exit {}: {}", said.exit, said.err);
}

fn trace_lines(path: &str) -> Vec<Value> {
    let mut text = String::new();
    let file = fs::File::open(path).expect("trace file exists");
    flate2::read::GzDecoder::new(file).read_to_string(&mut text).expect("gzipped text");
    text.lines().map(|line| serde_json::from_str(line).expect("a line is JSON")).collect()
}

fn write_trace(folder: &Folder, lines: &[Value]) -> String {
    folder.with("damaged.trace", lines.iter().map(|line| format!("{line}\n")).collect::<String>())
}

/// Loads a repro and caps its event limit, so that the run stays short under any mutation.
fn bounded_repro(path: &str) -> Value {
    let mut repro = json(path);
    repro["plan"]["limits"]["events"] = json!(2_000);
    repro
}

/// Returns the `report`, `replay` and `export` command lines for the run in `path`.
fn viewers(path: &str, folder: &Folder) -> Vec<String> {
    let html = folder.path().join("report.html");
    let mut commands = vec![format!("report {path} --quick --html {}", html.display())];
    commands.extend(KEYS.map(|keys| format!("replay {path} --headless --keys {keys}")));
    commands.extend(FORMATS.map(|format| format!("export {path} --format {format}")));
    commands
}

#[test]
fn mutated_traces_open_or_are_refused() {
    let folder = Folder::new("mutated-traces");
    let traces: Vec<Vec<Value>> = violations(".trace").iter().map(|it| trace_lines(it)).collect();
    for_each_mutation(150, |mutator, change| {
        let mut lines = mutator.pick(&traces).clone();
        let kinds = ["header", "event", "event", "view", "sides", "operation", "outcome", "order"];
        let kind = *mutator.pick(&kinds);
        let indices: Vec<usize> =
            (0..lines.len()).filter(|index| lines[*index].get(kind).is_some()).collect();
        *change = if indices.is_empty() {
            mutator.reorder(&mut lines)
        } else {
            let index = *mutator.pick(&indices);
            format!("line {}: {}", index + 1, mutator.mutate(&mut lines[index][kind]))
        };
        let path = write_trace(&folder, &lines);
        let said = squall(&format!("replay {path} --headless"));
        if said.exit != 0 {
            if !lines.is_empty() {
                assert_refused(&said, &path);
            }
            return false;
        }
        viewers(&path, &folder).iter().for_each(|command| assert_exit(command, &[0]));
        // Not every history can be exported in Jepsen's format.
        assert_exit(&format!("export {path} --format jepsen-edn"), &[0, 2]);
        true
    });
}

#[test]
fn mutated_repros_run_or_are_refused() {
    let folder = Folder::new("mutated-repros");
    let mut paths = violations(".json");
    paths.push(format!("{STORED}/pinned.json"));
    for_each_mutation(150, |mutator, change| {
        let source = mutator.pick(&paths);
        let mut repro = bounded_repro(source);
        *change = format!("{source}: {}", mutator.mutate(&mut repro));
        let path = folder.with("damaged.json", format!("{repro:#}"));
        let said = squall(&format!("run {path}"));
        if said.exit == 2 {
            assert_refused(&said, &path);
            for command in ["shrink", "explain", "report", "replay --headless"] {
                assert_eq!(squall(&format!("{command} {path}")).err, said.err);
            }
            return false;
        }
        assert!([0, 1, 4].contains(&said.exit), "exit {}: {}", said.exit, said.err);
        assert_exit(mutator.pick(&viewers(&path, &folder)).as_str(), &[0]);
        // `shrink` and `explain` are slow, so run them only on a sample of the shortest runs.
        if said.exit == 1 && source.contains("two-leaders") && mutator.below(4) == 0 {
            assert_exit(&format!("shrink {path} --out {path}"), &[0]);
            assert_exit(&format!("explain {path} --no-shrink"), &[0]);
        }
        true
    });
}

/// Copies the summary and the repros of the first stored shard. Returns their paths.
fn copy_shard(folder: &Folder) -> Vec<String> {
    let mut copies = Vec::new();
    for path in files(&format!("{STORED}/shard-1"), ".json") {
        let name = path.rsplit('/').next().expect("a name");
        if name.contains('+') {
            copies.push(folder.with(name, format!("{:#}", bounded_repro(&path))));
        } else if name == "summary.json" {
            copies.push(folder.with(name, format!("{:#}", json(&path))));
        }
    }
    copies
}

fn edit(path: &str, change: impl FnOnce(&mut Value)) {
    let mut value = json(path);
    change(&mut value);
    fs::write(path, format!("{value:#}")).expect("file is writable");
}

#[test]
fn mutated_sweep_directories_merge_or_are_refused() {
    for_each_mutation(100, |mutator, change| {
        let (part, scratch) = (Folder::new("mutated-sweep"), Folder::new("mutated-sweep-out"));
        let copies = copy_shard(&part);
        let directory = part.path().display().to_string();
        let summary = format!("{directory}/summary.json");
        let is_killed = mutator.below(4) == 0;
        if is_killed {
            edit(&summary, |summary| summary["state"] = json!("running"));
        }
        let repro = mutator.pick(&copies[..copies.len() - 1]);
        match mutator.below(10) {
            0 => *change = format!("{repro}: {:?}", fs::remove_file(repro)),
            1 | 2 => edit(repro, |value| *change = format!("{repro}: {}", mutator.mutate(value))),
            _ => edit(&summary, |value| *change = mutator.mutate(value)),
        }
        let out = scratch.path().join("out");
        let other = if mutator.below(2) == 0 { format!("{STORED}/shard-2") } else { String::new() };
        let json = mutator.pick(&["", "--json"]);
        let options = format!("--no-shrink {json} --out {}", out.display());
        let said = squall(&format!("merge {directory} {other} {options}"));
        if said.exit == 2 {
            if !said.err.contains("not another part of the sweep") {
                assert_refused(&said, &directory);
            }
            assert!(!out.exists(), "{} should not have been created", out.display());
        } else {
            // The first shard has violations, and the sweep is incomplete without the second shard.
            assert!([1, 4].contains(&said.exit), "exit {}: {}", said.exit, said.err);
        }
        if is_killed {
            let sweep = "sweep released/scenarios/limit-events.toml --seeds 1 --jobs 1 --no-shrink";
            assert_exit(&format!("{sweep} --out {directory}"), &[1, 2, 4]);
        }
        said.exit != 2
    });
}

#[test]
fn an_event_on_a_node_that_does_not_exist_is_refused() {
    let folder = Folder::new("unknown-node");
    let mut lines = trace_lines(&format!("{STORED}/pinned.trace"));
    lines[1]["event"]["place"] = json!(7);
    let path = write_trace(&folder, &lines);
    for command in viewers(&path, &folder) {
        let said = squall(&command);
        let want = "squall: FILE: line 2: event.place: expected a node from 0 to 2, found 7\n";
        assert_eq!((said.exit, said.err.replace(&path, "FILE").as_str()), (2, want));
    }
}

#[test]
fn an_error_in_a_plan_names_the_line_of_its_value() {
    let folder = Folder::new("plan-lines");
    for (pointer, value) in [
        ("/plan/scenario/protocol", "unheard-of"),
        ("/plan/scenario/calm", "999s"),
        ("/plan/operations/1/operation", "unheard-of"),
        ("/digest", "unheard-of"),
    ] {
        let mut repro = json(format!("{STORED}/shrunk.json"));
        *repro.pointer_mut(pointer).expect("key exists") = json!(value);
        let text = format!("{repro:#}");
        let line = text.lines().position(|line| line.contains(value)).expect("value is in the text") + 1;
        let path = folder.with("wrong.json", text);
        let said = squall(&format!("run {path}"));
        assert!(said.exit == 2 && said.err.contains(&format!("{path}:{line}:")), "{}", said.err);
    }
}

#[test]
fn numbers_that_would_hang_or_overflow_a_run_are_refused() {
    let folder = Folder::new("plan-limits");
    let rot =
        json!([{ "name": "f", "at": "1ms", "nodes": "manager1", "disk": { "rot": u32::MAX } }]);
    let step = json!([{ "name": "f", "after_step": u64::MAX, "nodes": "manager1", "crash": {} }]);
    for (table, value, want) in [
        ("faults", rot, "plan.faults[0].disk.rot: `rot` must be at most"),
        ("faults", step, "plan.faults[0].after_step: `after_step` must be at most"),
        ("checks", json!({ "progress_within": "1ns" }), "`progress_within` must be at least"),
    ] {
        let mut repro = json(format!("{STORED}/pinned.json"));
        repro["plan"]["scenario"]["calm"] = json!("1s");
        repro["plan"][table] = value;
        let path = folder.with("wrong.json", format!("{repro:#}"));
        let said = squall(&format!("run {path}"));
        assert_refused(&said, &path);
        assert!(said.err.contains(want), "{}", said.err);
    }
}

#[test]
fn a_summary_that_has_lost_its_groups_does_not_pass() {
    let (part, out) = (Folder::new("lost-groups"), Folder::new("lost-groups-out"));
    copy_shard(&part);
    let directory = part.path().display().to_string();
    edit(&format!("{directory}/summary.json"), |summary| {
        (summary["groups"], summary["shards"]) = (json!([]), json!([[1, 1]]));
    });
    let said = squall(&format!("merge {directory} --out {}", out.path().display()));
    assert_refused(&said, &directory);
    assert!(said.err.contains("expected a group of these failures in `groups`"), "{}", said.err);
}

/// Merges a sweep after removing the planted bug from its repros. Returns stderr and the merged
/// summary.
fn merge_after_fix(name: &str, sweep_options: &str) -> (String, Value) {
    let (part, out) = (Folder::new(name), Folder::new(&format!("{name}-out")));
    let directory = part.path().display().to_string();
    let sweep = "sweep released/scenarios/two-leaders.toml --seeds 6 --jobs 1";
    assert_exit(&format!("{sweep} {sweep_options} --out {directory}"), &[1]);
    for repro in files(&directory, ".json").iter().filter(|path| path.contains('+')) {
        edit(repro, |repro| repro["plan"]["config"]["bug"] = json!("none"));
    }
    let said = squall(&format!("merge {directory} --out {}", out.path().display()));
    assert_eq!(said.exit, 1, "{}{}", said.out, said.err);
    let trace = |folder: &Path| fs::read(&files(&folder.display().to_string(), ".trace")[0]).ok();
    assert_eq!(trace(out.path()), trace(part.path()));
    (said.err, json(out.path().join("summary.json")))
}

#[test]
fn merge_says_that_a_run_has_changed_and_keeps_the_result() {
    let changed = ".json: this run has changed since it was recorded: it showed \
                   election-safety/two-leaders after ";
    let (err, _) = merge_after_fix("changed-shrunk", "");
    assert!(err.contains(changed) && err.contains(".json: no longer the recorded run ("), "{err}");

    let (err, summary) = merge_after_fix("changed-unshrunk", "--no-shrink");
    assert!(err.contains(changed) && err.contains("now shows no violation"), "{err}");
    assert!(summary["unshrunk"].is_null() && summary["exit"] == 1, "{summary}");
}
