//! Tests that a sweep forms one group for an anomaly that the checker has two names for.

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
}

#[test]
fn baseline_with_the_unmerged_signature_still_matches() {
    let dir = TempDir::new("merged-baseline");
    // Release b5eac9a wrote the first fingerprint for seed 8.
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
