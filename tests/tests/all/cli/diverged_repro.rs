//! Tests of shrunk repros that no longer follow their recorded run. Such a repro may pass although
//! the bug is still present, so squall takes the verdict from the original, unshrunk run.

use super::fixture_protocol::{OfficeProtocol, QUIET};
use super::harness::{TempDir, run_squall};
use serde_json::{Value, json};

/// Writes a shrunk repro and removes its operations. This simulates a code change that makes the
/// run diverge. `change` edits the repro further.
fn write_diverged_repro(dir: &TempDir, change: impl Fn(&mut Value)) -> String {
    let scenario = dir.write_file("stale.toml", format!("{QUIET}[config]\nbug = \"stale\"\n"));
    let path = dir.path().join("small.json").display().to_string();
    let output = run_squall(&format!("shrink {scenario} --seed 4 --out {path}"));
    assert_eq!(output.exit, 0, "{}", output.err);
    let text = std::fs::read_to_string(&path).expect("the repro was written");
    let mut repro: Value = serde_json::from_str(&text).expect("valid JSON");
    repro["plan"]["operations"] = json!([]);
    change(&mut repro);
    dir.write_file("small.json", repro.to_string())
}

/// The original run takes its `config` from the repro's plan.
fn remove_bug(repro: &mut Value) {
    repro["plan"]["config"]["bug"] = Value::Null;
}

fn remove_origin(repro: &mut Value) {
    repro["origin"]["text"] = "".into();
}

#[test]
fn diverged_repro_fails_if_original_run_still_fails() {
    let dir = TempDir::new("strayed");
    let path = write_diverged_repro(&dir, |_| {});
    let output = run_squall(&format!("run {path}"));
    assert_eq!(output.exit, 1, "{}", output.out);
    assert!(output.out.contains("\nseed 4 · "), "{}", output.out);
    assert!(output.out.contains("\nVIOLATED: linearizable at #"), "{}", output.out);
    // The passing run is reported after the violation.
    let position = |text: &str| output.out.find(text).expect("text is in the output");
    assert!(position("VIOLATED") < position("(passed: the run in "), "{}", output.out);
    assert!(output.err.contains("no longer the recorded run ("), "{}", output.err);

    let twice = run_squall(&format!("run {path} {path}"));
    let lines: Vec<&str> = twice.out.lines().skip(1).collect();
    let reports_violation =
        |line: &&str| line.contains("small.json  original run VIOLATED  linearizable at ");
    assert!(
        twice.exit == 1 && lines.len() == 2 && lines.iter().all(reports_violation),
        "{}",
        twice.out
    );
}

/// `squall run` suggests follow-up commands. They must refer to the failing run that it reported.
#[test]
fn follow_up_commands_use_the_failing_run() {
    let dir = TempDir::new("strayed-next");
    let path = write_diverged_repro(&dir, |_| {});
    let out = run_squall(&format!("run {path}")).out;
    let commands = out.lines().filter_map(|line| line.split_once(" squall "));
    let commands: Vec<&str> = commands.map(|(_, command)| command).collect();
    assert_eq!(commands.len(), 4, "{out}");
    for command in commands {
        let headless = if command.starts_with("replay") { " --headless" } else { "" };
        let output = run_squall(&format!("{command}{headless}"));
        assert_eq!(output.exit, u8::from(command.starts_with("run")), "{command}: {}", output.err);
        assert!(output.out.contains("linearizable"), "{command}: {}", output.out);
    }
}

#[test]
fn json_output_includes_original_run() {
    let dir = TempDir::new("strayed-json");
    let run = |path: String| -> Value {
        let output = run_squall(&format!("run {path} --json"));
        let run: Value = serde_json::from_str(&output.out).expect("a single JSON object");
        assert_eq!(run["exit"], output.exit, "{run}");
        run
    };
    let failed = run(write_diverged_repro(&dir, |_| {}));
    let original = &failed["original"];
    assert_eq!((&failed["outcome"], &failed["exit"]), (&json!("passed"), &json!(1)));
    assert_eq!((&original["outcome"], &original["seed"]), (&json!("violated"), &json!("4")));
    let passed = run(write_diverged_repro(&dir, remove_bug));
    assert_eq!((&passed["original"]["outcome"], &passed["exit"]), (&json!("passed"), &json!(0)));
    let lost = run(write_diverged_repro(&dir, remove_origin));
    assert_eq!((lost.get("original"), &lost["exit"]), (Some(&Value::Null), &json!(0)));
    let path = dir.path().join("recorded.json").display().to_string();
    run_squall(&format!("run office/bugs/stale --seed 4 --pin {path}"));
    assert_eq!(run(path).get("original"), None);
}

#[test]
fn passing_repro_is_not_presented_as_a_fix() {
    let dir = TempDir::new("strayed-passes");
    let stdout_of = |path: String| {
        let output = run_squall(&format!("run {path}"));
        assert_eq!(output.exit, 0, "{}", output.out);
        output.out.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let both = stdout_of(write_diverged_repro(&dir, remove_bug));
    assert!(both.contains("this does not show that the bug is gone."), "{both}");
    assert!(both.contains("60 of 60 variants pass, and none has the recorded failure"), "{both}");
    let without_origin = stdout_of(write_diverged_repro(&dir, remove_origin));
    assert!(
        without_origin.contains("this does not show that the bug is gone."),
        "{without_origin}"
    );
}

#[test]
fn verify_needs_enough_conclusive_variants() {
    let dir = TempDir::new("verify");
    let verify = |change: &dyn Fn(&mut Value), exit, want: &str| {
        let path = write_diverged_repro(&dir, |repro| {
            assert!(repro["variants"]["at_least"].as_f64() > Some(0.0), "shrinking stores a rate");
            remove_bug(repro);
            repro["variants"] =
                json!({ "family": "fresh", "runs": 10, "failing": 10, "at_least": 0.1 });
            change(repro);
        });
        let output = run_squall(&format!("verify {path} --out {}", dir.path().display()));
        assert!(output.exit == exit && output.out.contains(want), "{}{}", output.out, output.err);
    };
    verify(&|_| {}, 0, "FIXED: 0 of 1000 fresh variants fail; 100% did before");
    // With a failure rate of 0.4%, the chance that every run passes falls below 1% at 1149 runs.
    verify(&|repro| repro["variants"]["at_least"] = 0.004.into(), 0, "FIXED: 0 of 1149 fresh");
    verify(&|repro| repro["origin"]["sets"] = json!(["limits.events=20"]), 4, "has no verdict");
    verify(&|repro| repro["plan"]["config"]["bug"] = "panic".into(), 1, "FAILS DIFFERENTLY");
    verify(&remove_origin, 4, "has no failure rate");

    let path = write_diverged_repro(&dir, |_| {});
    assert_eq!(run_squall(&format!("verify --measure {path}")).exit, 0);
    assert!(std::fs::read_to_string(path).unwrap().contains(r#""family": "fresh""#));
}

/// A scenario embedded in a test may omit its format, protocol and duration.
#[test]
fn original_run_is_checked_for_inline_test_scenario() {
    let dir = TempDir::new("strayed-test");
    let path = write_diverged_repro(&dir, |repro| {
        let origin = &mut repro["origin"];
        origin["scenario"] = "scenario".into();
        origin["text"] = "[cluster]\nnodes = 3\nclients = 2\n[workload]\noperations = 200\n\
                          [config]\nbug = \"stale\"\n"
            .into();
    });
    let output = run_squall(&format!("run {path}"));
    assert!(output.exit == 1 && output.out.contains("\nVIOLATED: linearizable"), "{}", output.out);
}

/// Writes a repro whose run ends before the violation occurs, as after a fix that only delays the
/// bug. The repro has no `origin`, so only a longer run can show the bug.
fn write_truncated_repro(dir: &TempDir) -> String {
    let scenario = dir.write_file("stale.toml", format!("{QUIET}[config]\nbug = \"stale\"\n"));
    let path = dir.path().join("small.json").display().to_string();
    assert_eq!(run_squall(&format!("shrink {scenario} --seed 4 --out {path}")).exit, 0);
    let text = std::fs::read_to_string(&path).expect("the repro was written");
    let mut repro: Value = serde_json::from_str(&text).expect("valid JSON");
    repro["plan"]["scenario"]["duration"] = "1us".into();
    repro["plan"]["scenario"]["calm"] = "0s".into();
    remove_origin(&mut repro);
    dir.write_file("small.json", repro.to_string())
}

#[test]
fn commands_and_tests_agree_that_a_delayed_violation_is_a_failure() {
    let dir = TempDir::new("delayed");
    let path = write_truncated_repro(&dir);
    squall::check::<OfficeProtocol>().repro(&path).finds("linearizable");

    let output = run_squall(&format!("run {path}"));
    assert_eq!(output.exit, 1, "{}{}", output.out, output.err);
    assert!(output.out.contains("\nVIOLATED: linearizable at #"), "{}", output.out);
    assert!(output.out.contains("(The run in"), "{}", output.out);
    let twice = run_squall(&format!("run {path} {path}"));
    assert_eq!((twice.exit, twice.out.matches("longer run VIOLATED").count()), (1, 2));
    let run: Value = serde_json::from_str(&run_squall(&format!("run {path} --json")).out).unwrap();
    assert_eq!((&run["outcome"], &run["exit"]), (&json!("passed"), &json!(1)));
    assert_eq!((&run["delayed"]["outcome"], &run["original"]), (&json!("violated"), &Value::Null));

    for command in ["shrink", "explain", "replay --headless"] {
        let output = run_squall(&format!("{command} {path}"));
        assert!(output.err.contains("using a longer run"), "{command}: {}", output.err);
        assert!(output.exit == 0 && output.out.contains("linearizable"), "{}", output.out);
    }
}

#[test]
fn run_warns_about_parts_of_a_repro_that_no_longer_occur() {
    let dir = TempDir::new("unexercised");
    let path = write_diverged_repro(&dir, |repro| {
        remove_bug(repro);
        repro["plan"]["overrides"] =
            json!([{ "from": "n1", "to": "n2", "kind": "Vote", "nth": 1, "fate": "drop" }]);
    });
    for paths in [path.clone(), format!("{path} {path}")] {
        let output = run_squall(&format!("run {paths}"));
        assert_eq!(output.exit, 0, "{}{}", output.out, output.err);
        assert!(output.err.contains("no longer tests what it recorded: "), "{}", output.err);
    }
}
