//! End-to-end tests of `squall shrink`. The result must be small, fail in the same way, and contain
//! no unnecessary faults or operations.

use super::fixture_protocol::catalogue;
use super::harness::{TempDir, run_cli, run_squall};
use serde_json::Value;
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::subject::Subject;

/// Shrinks a run of the `office` protocol and returns the repro's path and contents.
fn shrink_to_repro(dir: &TempDir, arguments: &str) -> (String, Value) {
    let path = dir.path().join("small.json").display().to_string();
    let output = run_squall(&format!("shrink {arguments} --out {path}"));
    assert_eq!(
        (output.exit, output.err),
        (0, format!("repro written to {path}\n")),
        "{}",
        output.out
    );
    let text = std::fs::read_to_string(&path).expect("the repro was written");
    (path, serde_json::from_str(&text).expect("valid JSON"))
}

fn violation_signature(subject: &dyn Subject, plan: &Plan) -> String {
    match subject.run(plan, None).expect("a valid plan").outcome.ending {
        Ending::Violated(violation) => violation.signature(),
        Ending::Passed | Ending::Undecided(_) | Ending::OutOfSteps(_) => "none".to_string(),
    }
}

#[test]
fn shrunk_repro_is_minimal_and_keeps_signature() {
    let dir = TempDir::new("shrink");
    let (path, repro) = shrink_to_repro(&dir, "office/bugs/stale --seed 4");
    let rerun = run_squall(&format!("run {path}"));
    assert_eq!((rerun.exit, rerun.err.as_str()), (0, ""), "{}", rerun.out);
    assert!(rerun.out.contains("VIOLATED as expected: linearizable"), "{}", rerun.out);
    let catalogue = catalogue();
    let subject = catalogue.subject("office").expect("protocol exists");
    let plan: Plan = serde_json::from_value(repro["plan"].clone()).expect("a plan");
    let expected = repro["signature"].as_str().expect("a signature");
    assert_eq!(violation_signature(subject, &plan), expected);
    let lists = plan.operations.clone().expect("explicit operations");
    let count: usize = lists.iter().map(Vec::len).sum();
    assert!((2..=3).contains(&count), "{lists:?}");
    for (client, list) in lists.iter().enumerate() {
        for index in 0..list.len() {
            let mut reduced = plan.clone();
            reduced.operations.as_mut().expect("explicit operations")[client].remove(index);
            assert_ne!(
                violation_signature(subject, &reduced),
                expected,
                "without {client} {index}"
            );
        }
    }
    for index in 0..plan.faults.len() {
        let mut reduced = plan.clone();
        reduced.faults.remove(index);
        assert_ne!(violation_signature(subject, &reduced), expected, "without {index}");
    }
}

#[test]
fn shrinking_removes_irrelevant_faults() {
    let dir = TempDir::new("shrink-storm");
    let set = "--set scenario.expect.violated=linearizable --set config.bug=stale";
    let (_, repro) = shrink_to_repro(&dir, &format!("office/storm --seed 4 {set}"));
    assert_eq!(repro["plan"]["faults"], serde_json::json!([]));
    assert_eq!(repro["origin"]["scenario"], "office/storm");
    assert_eq!(repro["origin"]["sets"].as_array().map(Vec::len), Some(2));
}

#[test]
fn shrink_prints_summary_and_follow_up_commands() {
    let dir = TempDir::new("shrink-words");
    let path = dir.path().join("small.json").display().to_string();
    let output = run_squall(&format!("shrink office/bugs/stale --seed 4 --out {path}"));
    assert!(output.out.starts_with("seed 4 · office/bugs/stale · "), "{}", output.out);
    for expected in ["SHRUNK linearizable/", "before        after", "operations", "fingerprint "] {
        assert!(output.out.contains(expected), "{expected}: {}", output.out);
    }
    let commands = format!(
        "again   squall run {path}\nwatch   squall replay {path}\nwhy     squall explain {path}\n"
    );
    assert!(output.out.ends_with(&commands), "{}", output.out);
    let json = run_squall(&format!("shrink {path} --json --out {path}"));
    let value: Value = serde_json::from_str(&json.out).expect("a single JSON object");
    assert_eq!((&value["kind"], &value["version"]), (&"shrink".into(), &1.into()));
    assert_eq!(value["before"]["operations"], value["after"]["operations"]);
    assert_eq!(value["repro"], path.as_str());
}

#[test]
fn shrink_rejects_invalid_input_with_one_line_error() {
    let check = |arguments: &str, want: &str| {
        let output = run_squall(arguments);
        assert_eq!((output.exit, output.err.trim_end()), (2, want), "{}", output.out);
    };
    check(
        "shrink office/quiet --seed 4",
        "squall: office/quiet: nothing to shrink: no property was violated (passed)",
    );
    check(
        "shrink office/quiet",
        "squall: office/quiet is a scenario: add --seed N to choose a run",
    );
    check("shrink office/* --seed 1", "squall: office/* matches several scenarios; name one");
    check(
        "shrink office/bugs/stale --seed 4 --out a.toml",
        "squall: --out a.toml: a repro must be a .json file",
    );
    check(
        "shrink ./none.json",
        "squall: cannot read ./none.json: no such file; \
         `squall shrink NAME --seed N --out ./none.json` writes one",
    );
    check(
        "shrink ./none.json --seed 4",
        "squall: ./none.json is a repro, which already determines the run: omit --seed",
    );
}

/// The shrinker must not turn a run that exceeds a bound by many writes into one that exceeds it by
/// a single write. That would be a different failure.
#[test]
fn shrinking_preserves_magnitude_of_bound_violation() {
    let dir = TempDir::new("shrink-count");
    let run = "office/quiet --seed 4 --set measures.writes.max=3";
    let result: Value =
        serde_json::from_str(&run_squall(&format!("run {run} --json")).out).expect("JSON");
    let before = result["measures"]["writes"]["count"].as_u64().expect("a count");
    assert!(before >= 8, "{before}");
    let (_, repro) = shrink_to_repro(&dir, run);
    let message = repro["sentence"].as_str().expect("a violation message");
    let after = message.strip_prefix("writes is ").and_then(|rest| rest.split(';').next());
    let after: u64 = after.expect("a count").parse().expect("a number");
    assert!(after * 2 > before && after <= before, "{message}; before, it was {before}");
    assert!(message.contains("; it must be at most 3,"), "{message}");
    assert_eq!(repro["plan"]["measures"]["writes"]["max"], 3);
}

/// Returns the output of `shrink --json` for a run of a built-in protocol.
fn shrink_builtin(dir: &TempDir, run: &str) -> Value {
    let path = dir.path().join("small.json");
    let command = format!("shrink {run} --json --out {}", path.display());
    serde_json::from_str(&run_cli(&squall_scenarios::catalogue(), &command).out).expect("JSON")
}

/// This bug is rare because it requires a read just before the first fault. The violation occurs
/// two seconds later.
#[test]
#[ignore = "slow; `.ci/long slow` runs it"]
fn rare_bug_shrinks_from_thousands_of_operations_to_five() {
    let result =
        shrink_builtin(&TempDir::new("shrink-rare"), "raft/bugs/count-stale-acks --seed 4");
    let operations = |when: &str| result[when]["operations"].as_u64().expect("a number");
    assert!(operations("before") > 3_000 && operations("after") <= 5, "{result}");
    assert_eq!(result["complete"], true);
}

#[test]
fn unedited_pinned_run_and_its_seed_shrink_identically() {
    let dir = TempDir::new("shrink-pinned");
    let run = "raft/bugs/no-fsync-before-ack --seed 3";
    let path = dir.path().join("pinned.json").display().to_string();
    run_cli(&squall_scenarios::catalogue(), &format!("run {run} --pin {path}"));
    let from_seed = shrink_builtin(&dir, run);
    assert_eq!(shrink_builtin(&dir, &path), from_seed);

    let text = std::fs::read_to_string(&path).expect("repro was written");
    let mut edited: Value = serde_json::from_str(&text).expect("valid JSON");
    for fault in edited["plan"]["faults"].as_array_mut().expect("a list") {
        fault["name"] = format!("mine-{}", fault["name"].as_str().expect("a name")).into();
    }
    shrink_builtin(&dir, &dir.write_file("edited.json", edited.to_string()));
    let small = std::fs::read_to_string(dir.path().join("small.json")).expect("file was written");
    assert!(small.contains("\"mine-"), "{small}");
}
