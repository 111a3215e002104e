//! Backward compatibility tests. Files written by earlier releases, stored in `tests/released`,
//! must still open and keep their meaning.

use super::desk::{Folder, Said, say};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

const RELEASES: [&str; 2] = ["d686107", "7ece5b9"];
/// The `export` formats that support every run.
pub(super) const FORMATS: [&str; 5] = ["jsonl", "shiviz", "perfetto", "mermaid", "dot"];

/// Runs a command with the built-in catalogue.
pub(super) fn squall(arguments: &str) -> Said {
    say(&squall_scenarios::catalogue(), arguments)
}

pub(super) fn json(path: impl AsRef<Path>) -> Value {
    let text = fs::read_to_string(path).expect("file exists");
    serde_json::from_str(&text).expect("valid JSON")
}

/// Returns the sorted paths in `directory` that end with `suffix`.
pub(super) fn files(directory: &str, ending: &str) -> Vec<String> {
    let entries = fs::read_dir(directory).expect("directory exists");
    let paths = entries.map(|entry| entry.expect("path is readable").path().display().to_string());
    let mut paths: Vec<String> = paths.filter(|path| path.ends_with(ending)).collect();
    paths.sort();
    assert!(!paths.is_empty(), "{directory} has no {ending} files");
    paths
}

#[track_caller]
fn expect_exit(arguments: &str, exit: u8) -> Said {
    let said = squall(arguments);
    assert_eq!(said.exit, exit, "{arguments}\n{}{}", said.out, said.err);
    said
}

/// Returns the paths of a release's repros: shrunk, pinned and found by its sweep.
fn repros(release: &str) -> Vec<String> {
    let mut repros = files(&format!("released/{release}/sweep"), ".json");
    repros.retain(|path| path.contains('+'));
    repros.extend(["pinned", "shrunk"].map(|name| format!("released/{release}/{name}.json")));
    repros
}

/// Runs `replay`, `export` and `report` on a stored run. Returns the HTML report.
fn view(path: &str, scratch: &Folder) -> String {
    expect_exit(&format!("replay {path} --headless"), 0);
    for format in FORMATS {
        assert_ne!(expect_exit(&format!("export {path} --format {format}"), 0).out, "");
    }
    let html = scratch.path().join("report.html");
    expect_exit(&format!("report {path} --quick --html {}", html.display()), 0);
    fs::read_to_string(html).expect("file was written")
}

/// Returns the scenario, signature and run count of each failure group in a sweep directory.
fn groups(directory: &Path) -> Vec<String> {
    let summary = json(directory.join("summary.json"));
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
fn released_scenarios_run() {
    for release in RELEASES {
        expect_exit(&format!("run released/{release}/scenario.toml --seed 1"), 0);
    }
}

#[test]
fn released_repros_reproduce_with_their_digest() {
    let scratch = Folder::new("released-repros");
    for path in RELEASES.into_iter().flat_map(repros) {
        let repro = json(&path);
        let signature = repro["signature"].as_str().expect("a recorded failure");
        let is_violation = signature.contains('/');
        let said = expect_exit(&format!("run {path} --json"), if is_violation { 1 } else { 4 });
        assert_eq!(said.err.lines().filter(|line| line.contains("no longer")).count(), 0, "{path}");
        let run: Value = serde_json::from_str(&said.out).expect("valid JSON");
        if is_violation {
            assert_eq!(run["violation"]["signature"], signature, "{path}");
            assert_eq!(run["digest"], repro["digest"], "{path}");
        }
        view(&path, &scratch);
    }
}

#[test]
fn released_repros_shrink_and_are_explained() {
    let scratch = Folder::new("released-shrink");
    for release in RELEASES {
        for name in ["pinned", "shrunk"] {
            let path = format!("released/{release}/{name}.json");
            let signature = &json(&path)["signature"];
            let out = scratch.path().join("smaller.json");
            expect_exit(&format!("shrink {path} --out {}", out.display()), 0);
            assert_eq!(json(out)["signature"], *signature, "{path}");
            let said = expect_exit(&format!("explain {path} --no-shrink --json"), 0);
            assert!(said.out.contains(&signature.to_string()), "{path}: {}", said.out);
        }
    }
}

#[test]
fn released_traces_open() {
    let scratch = Folder::new("released-traces");
    for release in RELEASES {
        let directories = ["", "/sweep", "/shard-1"].map(|sub| format!("released/{release}{sub}"));
        for path in directories.iter().flat_map(|directory| files(directory, ".trace")) {
            let repro = json(Path::new(&path).with_extension("json"));
            let report = view(&path, &scratch);
            let signature = repro["signature"].as_str().expect("a recorded failure");
            let verdict = match signature.split_once('/') {
                Some((property, _)) => format!("VIOLATED: {property}"),
                None => format!("The run ended {signature}"),
            };
            assert!(report.contains(&verdict), "{path}");
        }
        let path = format!("released/{release}/sweep/released.scenarios.stale-read~2etoml");
        let export = format!("export {path}+linearizable.stale-read.trace --format jepsen-edn");
        assert!(expect_exit(&export, 0).out.contains(":invoke"));
    }
}

#[test]
fn released_sweeps_merge() {
    for release in RELEASES {
        let (out, stored) = (Folder::new("released-merge"), format!("released/{release}"));
        let options = format!("--out {} --no-shrink", out.path().display());
        assert_eq!(expect_exit(&format!("merge {stored}/sweep {options}"), 1).err, "");
        assert_eq!(groups(out.path()), groups(Path::new(&format!("{stored}/sweep"))));

        let shards = format!("{stored}/shard-1 {stored}/shard-2");
        assert_eq!(expect_exit(&format!("merge {shards} {options}"), 1).err, "");
        let want = [
            r#""released/scenarios/raft-panic.toml" "panic/panicked" 4"#,
            r#""released/scenarios/split-decision.toml" "atomicity/split-decision" 3"#,
        ];
        assert_eq!(groups(out.path()), want);
    }
}

/// Sweeps with a release's baseline and the same seeds as that release. Returns the summary.
fn sweep_with_baseline(out: &Folder, release: &str, arguments: &str) -> Value {
    let directory = out.path().display();
    let options = format!("--seeds 6 --baseline released/{release}/baseline.json");
    let said = squall(&format!("sweep {arguments} {options} --jobs 1 --out {directory}"));
    assert!(said.exit < 2, "{}{}", said.out, said.err);
    expect_exit(&format!("merge {directory} --out {directory}/merged"), said.exit);
    let [summary, merged] =
        ["", "merged"].map(|sub| json(out.path().join(sub).join("summary.json")));
    assert_eq!(summary["groups"], merged["groups"], "merging should preserve the groups");
    summary
}

#[test]
fn every_known_failure_is_still_known() {
    let symptoms = |groups: &Value| -> BTreeSet<String> {
        let groups = groups.as_array().expect("a list").iter();
        groups.map(|group| format!("{} {}", group["scenario"], group["signature"])).collect()
    };
    for release in RELEASES {
        let scenarios = files("released/scenarios", ".toml").join(" ");
        let summary = sweep_with_baseline(&Folder::new("released-known"), release, &scenarios);
        for group in summary["groups"].as_array().expect("a list") {
            assert_eq!(group["known"], true, "{release}: {group}");
        }
        let baseline = json(format!("released/{release}/baseline.json"));
        assert_eq!(symptoms(&summary["groups"]), symptoms(&baseline["known"]));
        // An unshrunk group would match the baseline by signature only, which would weaken this
        // test.
        assert!(summary["unshrunk"].is_null(), "{summary}");
    }
}

#[test]
fn a_released_baseline_does_not_hide_another_bug_with_the_same_signature() {
    let other_bug = [
        "released/scenarios/split-decision.toml",
        "--set config.bug=unilateral_abort_after_yes",
        "--set faults=[{at=\"20ms..40ms\",partition={isolate=\"manager2\"}}]",
    ];
    for release in RELEASES {
        let summary =
            sweep_with_baseline(&Folder::new("released-new"), release, &other_bug.join(" "));
        assert_eq!(summary["exit"], 1);
        assert_eq!(summary["groups"][0]["signature"], "atomicity/split-decision");
        assert_eq!(summary["groups"][0]["known"], false);
    }
}

/// The last event before a missed deadline depends on the shrinker, which has changed since the
/// release.
#[test]
fn a_missed_deadline_stays_known() {
    let folder = Folder::new("released-deadline");
    let sweep = format!(
        "sweep released/scenarios/deadline/stalled-disk.toml --seeds 2 --jobs 1 --out {} \
         --baseline released/7ece5b9/deadline.json",
        folder.path().display()
    );
    let said = super::desk::say(&squall_scenarios::catalogue(), &sweep);
    assert!(said.exit == 0 && said.out.contains("progress/livelock, known"), "{}", said.out);
}
