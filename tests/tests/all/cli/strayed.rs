//! Tests of repros that pass only because their run has diverged from the recording. In that case,
//! the original unshrunk run determines the verdict.

use super::desk::{Folder, squall};
use super::office::QUIET;
use serde_json::{Value, json};

/// Writes a shrunk repro with its operations removed, to simulate a code change that made the run
/// diverge. `change` edits the repro's `origin`, which describes the unshrunk run.
fn strayed(folder: &Folder, change: impl Fn(&mut Value)) -> String {
    let scenario = folder.with("stale.toml", format!("{QUIET}[config]\nbug = \"stale\"\n"));
    let path = folder.path().join("small.json").display().to_string();
    let said = squall(&format!("shrink {scenario} --seed 4 --out {path}"));
    assert_eq!(said.exit, 0, "{}", said.err);
    let text = std::fs::read_to_string(&path).expect("the repro was written");
    let mut repro: Value = serde_json::from_str(&text).expect("valid JSON");
    repro["plan"]["operations"] = json!([]);
    change(&mut repro["origin"]);
    folder.with("small.json", repro.to_string())
}

fn without_bug(origin: &mut Value) {
    let text = origin["text"].as_str().expect("scenario text").replace("bug = ", "# ");
    origin["text"] = text.into();
}

#[test]
fn a_bug_that_is_still_there_is_not_called_passed() {
    let folder = Folder::new("strayed");
    let path = strayed(&folder, |_| {});
    let said = squall(&format!("run {path}"));
    assert_eq!(said.exit, 1, "{}", said.out);
    assert!(said.out.contains("\nseed 4 · "), "{}", said.out);
    assert!(said.out.contains("\nVIOLATED: linearizable at #"), "{}", said.out);
    // The passing run is reported after the violation.
    let place = |words: &str| said.out.find(words).expect("text is in the output");
    assert!(place("VIOLATED") < place("(passed: the run in "), "{}", said.out);
    assert!(said.err.contains("no longer the recorded run ("), "{}", said.err);

    let twice = squall(&format!("run {path} {path}"));
    let lines: Vec<&str> = twice.out.lines().skip(1).collect();
    let tells = |line: &&str| line.contains("small.json  original run VIOLATED  linearizable at ");
    assert!(twice.exit == 1 && lines.len() == 2 && lines.iter().all(tells), "{}", twice.out);
}

/// The commands suggested by `run` must refer to the run that it reported.
#[test]
fn what_is_done_next_is_done_with_the_run_that_fails() {
    let folder = Folder::new("strayed-next");
    let path = strayed(&folder, |_| {});
    let out = squall(&format!("run {path}")).out;
    let commands = out.lines().filter_map(|line| line.split_once(" squall "));
    let commands: Vec<&str> = commands.map(|(_, command)| command).collect();
    assert_eq!(commands.len(), 4, "{out}");
    for command in commands {
        let headless = if command.starts_with("replay") { " --headless" } else { "" };
        let said = squall(&format!("{command}{headless}"));
        assert_eq!(said.exit, u8::from(command.starts_with("run")), "{command}: {}", said.err);
        assert!(said.out.contains("linearizable"), "{command}: {}", said.out);
    }
}

#[test]
fn json_has_the_run_that_decides() {
    let folder = Folder::new("strayed-json");
    let run = |path: String| -> Value {
        let said = squall(&format!("run {path} --json"));
        let run: Value = serde_json::from_str(&said.out).expect("a single JSON object");
        assert_eq!(run["exit"], said.exit, "{run}");
        run
    };
    let failed = run(strayed(&folder, |_| {}));
    let original = &failed["original"];
    assert_eq!((&failed["outcome"], &failed["exit"]), (&json!("passed"), &json!(1)));
    assert_eq!((&original["outcome"], &original["seed"]), (&json!("violated"), &json!("4")));
    let passed = run(strayed(&folder, without_bug));
    assert_eq!((&passed["original"]["outcome"], &passed["exit"]), (&json!("passed"), &json!(0)));
    let lost = run(strayed(&folder, |origin| origin["text"] = "".into()));
    assert_eq!((lost.get("original"), &lost["exit"]), (Some(&Value::Null), &json!(0)));
    let path = folder.path().join("recorded.json").display().to_string();
    squall(&format!("run office/bugs/stale --seed 4 --pin {path}"));
    assert_eq!(run(path).get("original"), None);
}

#[test]
fn a_pass_says_what_it_is_worth() {
    let folder = Folder::new("strayed-passes");
    let words = |path: String| {
        let said = squall(&format!("run {path}"));
        assert_eq!(said.exit, 0, "{}", said.out);
        said.out.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let both = words(strayed(&folder, without_bug));
    assert!(both.contains("The violation no longer occurs: not in the original run"), "{both}");
    let alone = words(strayed(&folder, |origin| origin["text"] = "".into()));
    assert!(alone.contains("this does not show that the bug is gone."), "{alone}");
}

/// A scenario embedded in a test may omit its format, protocol and duration.
#[test]
fn the_scenario_of_a_test_is_run_again_as_well() {
    let folder = Folder::new("strayed-test");
    let path = strayed(&folder, |origin| {
        origin["scenario"] = "scenario".into();
        origin["text"] = "[cluster]\nnodes = 3\nclients = 2\n[workload]\noperations = 200\n\
                          [config]\nbug = \"stale\"\n"
            .into();
    });
    let said = squall(&format!("run {path}"));
    assert!(said.exit == 1 && said.out.contains("\nVIOLATED: linearizable"), "{}", said.out);
}
