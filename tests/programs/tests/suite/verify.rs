//! Tests of `squall verify` and of stale repros, with edits of a program that fails at random.

use crate::harness::{TRIAL, create_empty_dir};
use serde_json::{Value, json};
use std::fs;
use std::path::PathBuf;
use std::process::Command;

tests![
    edit_that_changes_random_numbers_still_fails,
    fix_needs_a_rate_and_enough_time,
    edited_settings_of_a_program_apply_unless_the_test_has_changed,
    invalid_input_is_rejected,
];

const FIX: &str = "-DFAIL=";

struct Project(PathBuf);

impl Project {
    /// Builds the program, and saves one of its failures as `it.json`, without a rate.
    fn new(name: &str) -> Project {
        let project = Project(create_empty_dir(&format!("verify-{name}")));
        let scenario = format!(
            "format = 1
            scenario = {{ protocol = 'programs', duration = '100ms' }}
            cluster = {{ nodes = 1, clients = 0 }}
            config.programs.node.command = ['{}/ticket']",
            project.0.display()
        );
        fs::write(project.0.join("it.toml"), scenario).expect("the directory is writable");
        project.build("-DDRAWS=1");
        let pin = |seed| project.squall(&format!("run it.toml --seed {seed} --once --pin it.json"));
        assert!((0..50).any(|seed| pin(seed).0 == 1));
        project
    }

    fn build(&self, edit: &str) {
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/programs/ticket.c");
        let mut compiler = Command::new("cc");
        compiler.current_dir(&self.0).args(["-w", edit, "-o", "ticket", source]);
        assert!(compiler.status().expect("a C compiler is installed").success());
    }

    fn squall(&self, line: &str) -> (i32, String) {
        let output = Command::new(TRIAL).current_dir(&self.0).args(line.split(' ')).output();
        let output = output.expect("squall-trial starts");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        (output.status.code().expect("an exit code"), text)
    }

    #[track_caller]
    fn expect(&self, line: &str, code: i32, fragment: &str) -> String {
        let (actual, text) = self.squall(line);
        let unwrapped = text.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(actual == code && unwrapped.contains(fragment), "{line}: {actual}\n{text}");
        text
    }

    fn store_rate(&self, at_least: f64) {
        let path = self.0.join("it.json");
        let mut repro: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
        repro["variants"] = json!({ "family": "fresh", "runs": 10, "failing": 10 });
        repro["variants"]["at_least"] = at_least.into();
        fs::write(path, repro.to_string()).expect("the directory is writable");
    }

    fn library_test(&self) -> squall::Programs {
        squall::programs(self.0.join("it.json")).with_executable(TRIAL)
    }
}

fn edit_that_changes_random_numbers_still_fails() {
    let project = Project::new("edit");
    let text = project.expect("verify it.json", 1, "STILL FAILS: a rerun of the repro");
    assert!(text.contains("build again:\n    node: /"), "{text}");
    let hides_failure = |draws| {
        project.build(&format!("-DDRAWS={draws}"));
        project.squall("run it.json --once --json").0 == 0
    };
    assert!((2..20).any(hides_failure));
    project.expect("run it.json", 1, "This is its variant");

    let text = project.expect("verify . --json --jobs 1", 1, "still_fails");
    assert_eq!(text, project.squall("verify . --json --jobs 3").1);
    let result: Value = serde_json::from_str(&text).expect("one JSON object");
    let file = result["file"].as_str().expect("a new repro");
    let rerun = project.expect(&format!("run {file}"), 1, "VIOLATED");
    assert!(!rerun.contains("changed"), "{rerun}");
    let panic = std::panic::catch_unwind(|| project.library_test().verify()).unwrap_err();
    assert!(panic.downcast_ref::<String>().unwrap().contains("variant has the recorded failure"));
}

fn fix_needs_a_rate_and_enough_time() {
    let project = Project::new("fix");
    let text = project.expect("verify --measure it.json --for 1ns", 4, "too few variants failed");
    assert!(text.contains("a --for longer than 1ns"), "{text}");
    project.build(FIX);
    project.expect("verify it.json --for 1ns", 4, "has no failure rate");
    project.store_rate(0.5);
    let text = project.expect("verify it.json --for 1ns", 4, "time ran out");
    assert!(text.contains("a --for longer than 1ns"), "{text}");
    project.build("-DFAIL=return 2");
    project.expect("verify it.json --for 1ns", 1, "FAILS DIFFERENTLY");
}

fn edited_settings_of_a_program_apply_unless_the_test_has_changed() {
    let project = Project::new("settings");
    let edit = |old: &str, new: &str| {
        let text = fs::read_to_string(project.0.join("it.toml")).expect("the scenario exists");
        fs::write(project.0.join("it.toml"), text.replace(old, new)).expect("it is writable");
    };
    project.store_rate(0.5);
    edit("ticket']", "ticket']\nconfig.programs.node.stop_timeout = '1s'");
    let text = project.expect("verify it.json", 1, "STILL FAILS");
    assert!(!text.contains("build again") && !text.contains("run it.json"), "{text}");
    edit("\nconfig.programs.node.stop_timeout = '1s'", "");
    edit(&format!("{}/ticket", project.0.display()), "sleep', 'infinity");
    let text = project.expect("verify it.json", 0, "has changed in it.toml: node.command");
    // After 30 passes, the 95% upper bound on the failure rate is 1 - 0.05^(1/30).
    assert!(text.contains("a rate below 9.5% is still possible"), "{text}");
    edit("infinity']", "infinity']\nconfig.programs.node.ports = [80]");
    project.expect("verify it.json", 1, "has changed the test, in config.programs.node.ports");
    edit("\nconfig.programs.node.ports = [80]", "");
    edit("100ms", "1ms");
    project.expect("verify it.json", 1, "scenario.duration, so the repro keeps all of its");
    edit("format = 1", "format");
    project.expect("verify it.json", 1, "it.toml is invalid");
}

fn invalid_input_is_rejected() {
    let project = Project::new("invalid");
    fs::create_dir(project.0.join("empty")).expect("the directory is writable");
    project.expect("verify empty", 2, "empty contains no repro");
    project.store_rate(0.9);
    project.expect("verify .", 2, "`at_least` does not follow");
    project.build(FIX);
    project.expect("run it.toml --seed 1 --pin it.json", 0, "passed");
    project.expect("verify it.json", 2, "records no failure");
}
