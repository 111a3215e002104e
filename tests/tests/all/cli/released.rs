//! Backward compatibility tests. Files written by earlier releases, stored in `tests/released`,
//! must still open and keep their meaning.

use super::harness::{CommandOutput, TempDir, run_cli};
use serde_json::Value;
use squall::engine::plan::Plan;
use squall_tests::workspace::RELEASES;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// The releases that have stored files for the scenarios in `released/scenarios/since-0.1.3`.
const SINCE_0_1_3: &[&str] = RELEASES.split_at(3).1;
/// The formats in which any run can be exported.
pub(super) const FORMATS: [&str; 5] = ["jsonl", "shiviz", "perfetto", "mermaid", "dot"];

/// Runs a command with the built-in catalogue.
pub(super) fn run_squall(arguments: &str) -> CommandOutput {
    run_cli(&squall_scenarios::catalogue(), arguments)
}

pub(super) fn read_json(path: impl AsRef<Path>) -> Value {
    let text = fs::read_to_string(path).expect("file exists");
    serde_json::from_str(&text).expect("valid JSON")
}

/// Returns the sorted paths in `directory` that end with `suffix`.
pub(super) fn files_with_suffix(directory: &str, suffix: &str) -> Vec<String> {
    let entries = fs::read_dir(directory).expect("directory exists");
    let paths = entries.map(|entry| entry.expect("path is readable").path().display().to_string());
    let mut paths: Vec<String> = paths.filter(|path| path.ends_with(suffix)).collect();
    paths.sort();
    assert!(!paths.is_empty(), "{directory} has no {suffix} files");
    paths
}

#[track_caller]
fn run_expecting_exit(arguments: &str, exit: u8) -> CommandOutput {
    let output = run_squall(arguments);
    assert_eq!(output.exit, exit, "{arguments}\n{}{}", output.out, output.err);
    output
}

/// Returns the paths of a release's shrunk repros, pinned repros and the repros from its sweep.
fn repro_paths(release: &str) -> Vec<String> {
    let mut repros = files_with_suffix(&format!("released/{release}/sweep"), ".json");
    repros.retain(|path| path.contains('+'));
    repros.extend(["pinned", "shrunk"].map(|name| format!("released/{release}/{name}.json")));
    repros
}

/// Returns the text of a stored file, without the line that names the version of its writer.
fn read_without_version(path: &str) -> String {
    let text = fs::read_to_string(path).expect("file exists");
    text.split_inclusive('\n').filter(|line| !line.starts_with("  \"squall\": ")).collect()
}

/// Returns the releases whose `file` differs from that of every earlier one. A test that reads only
/// this file would repeat itself for the others.
fn releases_with_distinct(file: &str, releases: &[&'static str]) -> Vec<&'static str> {
    let mut contents = BTreeSet::new();
    let mut distinct = releases.to_vec();
    distinct.retain(|release| {
        contents.insert(read_without_version(&format!("released/{release}/{file}")))
    });
    distinct
}

/// Runs `replay`, `export` and `report` on a stored run. Returns the HTML report.
fn run_all_viewers(path: &str, scratch: &TempDir) -> String {
    run_expecting_exit(&format!("replay {path} --headless"), 0);
    for format in FORMATS {
        assert_ne!(run_expecting_exit(&format!("export {path} --format {format}"), 0).out, "");
    }
    let html = scratch.path().join("report.html");
    run_expecting_exit(&format!("report {path} --quick --html {}", html.display()), 0);
    fs::read_to_string(html).expect("file was written")
}

/// Returns the scenario, signature and run count of each failure group in a sweep directory.
fn read_groups(directory: &Path) -> Vec<String> {
    let summary = read_json(directory.join("summary.json"));
    let groups = summary["groups"].as_array().expect("a list").iter();
    let describe = |group: &Value| {
        let [scenario, signature, runs] = ["scenario", "signature", "runs"].map(|key| &group[key]);
        format!("{scenario} {signature} {runs}")
    };
    let mut groups: Vec<String> = groups.map(describe).collect();
    groups.sort();
    groups
}

#[test]
fn released_scenarios_still_run() {
    for release in releases_with_distinct("scenario.toml", &RELEASES) {
        run_expecting_exit(&format!("run released/{release}/scenario.toml --seed 1"), 0);
    }
}

#[test]
fn released_repros_reproduce_recorded_digest() {
    let scratch = TempDir::new("released-repros");
    let mut contents = BTreeSet::new();
    for path in RELEASES.into_iter().flat_map(repro_paths) {
        let repro = read_json(&path);
        let signature = repro["signature"].as_str().expect("a recorded failure");
        let is_violation = signature.contains('/');
        let output =
            run_expecting_exit(&format!("run {path} --json"), if is_violation { 1 } else { 4 });
        assert_eq!(
            output.err.lines().filter(|line| line.contains("no longer")).count(),
            0,
            "{path}"
        );
        let run: Value = serde_json::from_str(&output.out).expect("valid JSON");
        if is_violation {
            assert_eq!(run["violation"]["signature"], signature, "{path}");
            assert_eq!(run["digest"], repro["digest"], "{path}");
        }
        if contents.insert(read_without_version(&path)) {
            run_all_viewers(&path, &scratch);
        }
    }
}

#[test]
fn released_repros_can_be_shrunk_and_explained() {
    let scratch = TempDir::new("released-shrink");
    for file in ["pinned.json", "shrunk.json"] {
        for release in releases_with_distinct(file, &RELEASES) {
            let path = format!("released/{release}/{file}");
            let signature = &read_json(&path)["signature"];
            let out = scratch.path().join("smaller.json");
            run_expecting_exit(&format!("shrink {path} --out {}", out.display()), 0);
            assert_eq!(read_json(out)["signature"], *signature, "{path}");
            let output = run_expecting_exit(&format!("explain {path} --no-shrink --json"), 0);
            assert!(output.out.contains(&signature.to_string()), "{path}: {}", output.out);
        }
    }
}

#[test]
fn released_traces_still_open() {
    let scratch = TempDir::new("released-traces");
    for release in RELEASES {
        let directories = ["sweep", "shard-1"].map(|sub| format!("released/{release}/{sub}"));
        let swept = directories.iter().flat_map(|directory| files_with_suffix(directory, ".trace"));
        for path in swept.chain([format!("released/{release}/pinned.trace")]) {
            let repro = read_json(Path::new(&path).with_extension("json"));
            let report = run_all_viewers(&path, &scratch);
            let signature = repro["signature"].as_str().expect("a recorded failure");
            let verdict = match signature.split_once('/') {
                Some((property, _)) => format!("VIOLATED: {property}"),
                None => format!("The run ended {signature}"),
            };
            assert!(report.contains(&verdict), "{path}");
        }
        let traces = files_with_suffix(&format!("released/{release}/sweep"), ".trace");
        let trace = traces.iter().find(|path| path.contains("linearizable.stale-read"));
        let export = format!("export {} --format jepsen-edn", trace.expect("a stale read"));
        assert!(run_expecting_exit(&export, 0).out.contains(":invoke"));
    }
}

#[test]
fn released_sweeps_can_be_merged() {
    for release in RELEASES {
        let (out, stored) = (TempDir::new("released-merge"), format!("released/{release}"));
        let options = format!("--out {} --no-shrink", out.path().display());
        assert_eq!(run_expecting_exit(&format!("merge {stored}/sweep {options}"), 1).err, "");
        assert_eq!(read_groups(out.path()), read_groups(Path::new(&format!("{stored}/sweep"))));

        let shards = format!("{stored}/shard-1 {stored}/shard-2");
        assert_eq!(run_expecting_exit(&format!("merge {shards} {options}"), 1).err, "");
        let want = [
            r#""released/scenarios/raft-panic.toml" "panic/panicked" 4"#,
            r#""released/scenarios/split-decision.toml" "atomicity/split-decision" 3"#,
        ];
        assert_eq!(read_groups(out.path()), want);
    }
}

/// Runs a sweep using the baseline and seeds of an earlier release. Returns the summary.
fn sweep_with_baseline(out: &TempDir, release: &str, arguments: &str) -> Value {
    let directory = out.path().display();
    let options = format!("--seeds 6 --baseline released/{release}/baseline.json");
    let output = run_squall(&format!("sweep {arguments} {options} --jobs 1 --out {directory}"));
    assert!(output.exit < 2, "{}{}", output.out, output.err);
    run_expecting_exit(&format!("merge {directory} --out {directory}/merged"), output.exit);
    let [summary, merged] =
        ["", "merged"].map(|sub| read_json(out.path().join(sub).join("summary.json")));
    assert_eq!(summary["groups"], merged["groups"], "merging should preserve the groups");
    summary
}

#[test]
fn released_baselines_still_match_known_failures() {
    let symptoms = |groups: &Value| -> BTreeSet<String> {
        let groups = groups.as_array().expect("a list").iter();
        groups.map(|group| format!("{} {}", group["scenario"], group["signature"])).collect()
    };
    for release in releases_with_distinct("baseline.json", &RELEASES) {
        let scenarios = files_with_suffix("released/scenarios", ".toml").join(" ");
        let summary = sweep_with_baseline(&TempDir::new("released-known"), release, &scenarios);
        for group in summary["groups"].as_array().expect("a list") {
            assert_eq!(group["known"], true, "{release}: {group}");
        }
        let baseline = read_json(format!("released/{release}/baseline.json"));
        assert_eq!(symptoms(&summary["groups"]), symptoms(&baseline["known"]));
        // Every failure group must have been shrunk. Unshrunk groups are matched to the baseline by
        // signature alone, which would weaken this test.
        assert!(summary["unshrunk"].is_null(), "{summary}");
    }
}

#[test]
fn baseline_does_not_hide_new_bug_with_same_signature() {
    let other_bug = [
        "released/scenarios/split-decision.toml",
        "--set config.bug=unilateral_abort_after_yes",
        "--set faults=[{at=\"20ms..40ms\",partition={isolate=\"manager2\"}}]",
    ];
    for release in releases_with_distinct("baseline.json", &RELEASES) {
        let summary =
            sweep_with_baseline(&TempDir::new("released-new"), release, &other_bug.join(" "));
        assert_eq!(summary["exit"], 1);
        assert_eq!(summary["groups"][0]["signature"], "atomicity/split-decision");
        assert_eq!(summary["groups"][0]["known"], false);
    }
}

/// The shrinker may have changed since a release, so a different event may now precede the missed
/// deadline. The failure must still match the baseline.
#[test]
fn missed_deadline_still_matches_released_baseline() {
    // The first release has no such baseline.
    for release in releases_with_distinct("deadline.json", &RELEASES[1..]) {
        let dir = TempDir::new("released-deadline");
        let sweep = format!(
            "sweep released/scenarios/deadline/stalled-disk.toml --seeds 2 --jobs 1 --out {} \
             --baseline released/{release}/deadline.json --set faults.hung.revision=0",
            dir.path().display()
        );
        let output = run_expecting_exit(&sweep, 0);
        assert!(output.out.contains("progress/livelock, known"), "{release}: {}", output.out);
    }
}

#[test]
fn released_connection_faults_reproduce_recorded_digest() {
    run_expecting_exit("run released/scenarios/since-0.1.3/connections.toml --seed 1", 0);
    for release in SINCE_0_1_3 {
        let path = format!("released/{release}/connections.json");
        let output = run_expecting_exit(&format!("run {path} --json"), 0);
        let run: Value = serde_json::from_str(&output.out).expect("valid JSON");
        assert_eq!(run["digest"], read_json(&path)["digest"], "{path}");
    }
}

/// The digest of real programs depends on the host, so this test compares the plan's JSON instead.
#[test]
fn released_plans_of_programs_keep_every_key() {
    for release in SINCE_0_1_3 {
        let stored = &read_json(format!("released/{release}/programs.json"))["plan"];
        let plan: Plan = serde_json::from_str(&stored.to_string()).expect("a valid plan");
        assert_eq!(serde_json::to_value(plan).expect("a plan is JSON"), *stored);
        for stored in stored["config"]["programs"].as_object().expect("a table").values() {
            let program: squall_programs::ProgramConfig =
                serde_json::from_str(&stored.to_string()).expect("a valid program");
            assert_eq!(serde_json::to_value(program).expect("a program is JSON"), *stored);
        }
    }
}

#[test]
fn released_traces_of_programs_still_open() {
    let scratch = TempDir::new("released-programs");
    for release in SINCE_0_1_3 {
        let report = run_all_viewers(&format!("released/{release}/programs.trace"), &scratch);
        assert!(report.contains("worker1"), "{release}");
    }
}

#[test]
fn released_sweeps_of_programs_keep_warnings_and_notes() {
    for release in SINCE_0_1_3 {
        let out = TempDir::new("released-notes");
        let merge =
            format!("merge released/{release}/programs --json --out {}", out.path().display());
        let summary: Value =
            serde_json::from_str(&run_expecting_exit(&merge, 0).out).expect("valid JSON");
        let gaps = &summary["gaps"]["released/scenarios/since-0.1.3/programs.toml"];
        let warnings =
            ["unused-faults", "ambiguous-exit", "thread-panic"].map(|it| (it, "warning"));
        // Only 0.1.3 wrote this note.
        let note = (*release == "01cbaad").then_some(("periodic-lines", "not checked"));
        for (code, severity) in warnings.into_iter().chain(note) {
            let has_code = |gap: &&Value| gap.to_string().contains(code);
            let gap = gaps.as_array().expect("a list").iter().find(has_code);
            assert!(gap.is_some_and(|gap| gap["severity"] == severity), "{code}: {gaps:#}");
        }
    }
}
