//! Tests that a sweep forms one group for one bug, although its runs fail in different ways.

use super::harness::TempDir;
use super::released::{read_json, run_squall};

/// Seed 7 violates `linearizable/no-order`, and seed 8 `linearizable/two-values-at-once`.
const SWEEP: &str = "sweep raft/bugs/no-session-dedup --jobs 1 --shrink-for 1h";

#[test]
fn one_bug_forms_one_group_and_its_dropped_message_is_a_fault() {
    let dir = TempDir::new("merged-group");
    let output = run_squall(&format!("{SWEEP} --seeds 7..9 --out {}", dir.path().display()));
    assert_eq!((output.exit, output.err.contains("warning")), (0, false), "{}", output.err);
    let summary = read_json(dir.path().join("summary.json"));
    let [group] = &summary["groups"].as_array().expect("a list")[..] else { panic!("{summary}") };
    assert_eq!((&group["signature"], &group["runs"]), (&"linearizable/no-order".into(), &2.into()));
    assert!(output.out.contains(" events, 1 fault, "), "{}", output.out);
    let repro = dir.path().join(format!("{}.json", group["stem"].as_str().expect("a name")));
    let output = run_squall(&format!("run {}", repro.display()));
    assert!(output.out.contains("faults      1 dropped message\n"), "{}", output.out);
    assert!(output.out.contains("changed     cluster."), "{}", output.out);
}

#[test]
#[ignore = "slow; `.ci/long slow` runs it"]
fn baseline_with_the_unmerged_signature_still_matches() {
    let dir = TempDir::new("merged-baseline");
    // The first fingerprint below is the one that release b5eac9a wrote for seed 8.
    for (fingerprint, is_known) in [("678d9ae5af9911d1", true), ("0000000000000001", false)] {
        let known = serde_json::json!({ "version": 1, "kind": "baseline", "known": [{
            "scenario": "raft/bugs/no-session-dedup",
            "signature": "linearizable/two-values-at-once",
            "fingerprint": fingerprint,
        }]});
        let (known, out) =
            (dir.write_file("known.json", known.to_string()), dir.path().join(fingerprint));
        let output = run_squall(&format!(
            "{SWEEP} --seeds 8..9 --set scenario.expect.violated=election-safety --baseline \
             {known} --out {}",
            out.display()
        ));
        let group = &read_json(out.join("summary.json"))["groups"][0];
        assert_eq!(group["known"], is_known, "{}{}", output.out, output.err);
    }
}

#[test]
fn variants_of_one_bug_share_a_group_but_not_a_baseline_entry() {
    let dir = TempDir::new("variants");
    let (known, out) = (dir.path().join("known.json"), dir.path().join("out"));
    let sweep = |flags: &str| {
        let output = run_squall(&format!(
            "{SWEEP} --seeds 131..133 --set scenario.expect.violated=election-safety --baseline {} \
             --out {}{flags}",
            known.display(),
            out.display()
        ));
        let groups = read_json(out.join("summary.json"))["groups"].clone();
        let groups = groups.as_array().expect("a list").iter();
        (groups.map(|group| group["known"] == true).collect::<Vec<bool>>(), output)
    };
    let (groups, output) = sweep(" --write-baseline");
    assert_eq!(groups, [false], "{}", output.out);
    assert!(output.out.contains("variant: linearizable/"), "{}", output.out);
    assert_eq!(sweep("").0, [true]);
    let junit = std::fs::read_to_string(out.join("junit.xml")).expect("the sweep wrote it");
    assert!(!junit.contains("linearizable"), "{junit}");

    let mut baseline = read_json(&known);
    let entries = baseline["known"].as_array_mut().expect("a list");
    assert_eq!(entries.len(), 2);
    entries.pop();
    dir.write_file("known.json", baseline.to_string());
    assert_eq!(sweep("").0, [false, true]);
}

#[test]
fn partition_joins_a_group_of_crashes_only_if_a_crash_can_replace_it() {
    // Seed 721 needs the partitioned node to keep running, so it forms a second group.
    for (seeds, groups) in [("51..68", 1), ("702..722", 2)] {
        let dir = TempDir::new("merged-partition");
        let output = run_squall(&format!(
            "sweep raft/bugs/vote-not-persisted --jobs 1 --shrink-for 1h --seeds {seeds} --set \
             scenario.expect.violated=log-matching --out {}",
            dir.path().display()
        ));
        let summary = read_json(dir.path().join("summary.json"));
        assert_eq!(summary["groups"].as_array().map(Vec::len), Some(groups), "{}", output.out);
    }
}
