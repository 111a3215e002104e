//! Checks that every way of running a seed produces the same digest and verdict.

use super::shell::{Output, Shell};
use super::{Scenario, json_string};
use serde_json::Value;

/// Name of the trace file that [`assert_run_modes_agree`] writes. The space in the name tests the
/// quoting of printed commands.
pub(super) const TRACE: &str = "the run.trace";
const PINNED: &str = "pinned run.json";

/// Returns the fields that must be equal between two `run` JSON objects.
fn comparable_fields(run: &Value) -> Value {
    let violation = &run["violation"];
    let parts = [&run["digest"], &run["outcome"], &run["exit"], &violation["signature"]];
    parts.into_iter().cloned().collect()
}

/// Runs `seed` in every mode, asserts that the results match, and returns the `run` JSON object.
pub(super) fn assert_run_modes_agree(shell: &Shell, scenario: &Scenario, seed: &str) -> Value {
    let name = scenario.name.as_str();
    let run_with =
        |options: &[&str]| shell.run_squall(&[&["run", name, "--seed", seed], options].concat());
    let run = run_with(&["--json"]).find_object("run");
    let assert_same = |output: Output| {
        assert_eq!(
            comparable_fields(&output.find_object("run")),
            comparable_fields(&run),
            "{output}"
        );
        assert_eq!(Value::from(output.code), run["exit"], "{output}");
    };
    let digest = format!("digest {}", json_string(&run["digest"]));

    let text_output = run_with(&["--check-determinism"])
        .assert_prints(&digest)
        .assert_prints("\ndeterministic: ");
    assert_eq!(Value::from(text_output.code), run["exit"], "{text_output}");
    super::summaries::assert_phase_table_is_filled(&text_output);
    assert_same(run_with(&["--json", "--trace", TRACE]));
    assert_same(run_with(&["--json", "--isolate", "--pin", PINNED]));
    assert_eq!(shell.read_json(PINNED)["digest"], run["digest"]);
    let pinned = shell.run_squall(&["run", PINNED, "--json"]);
    assert!(!pinned.stderr.contains("no longer"), "{pinned}");
    assert_same(pinned);

    // Also run the seed as part of a range, so that it follows another seed on the same thread.
    let number: u64 = seed.parse().expect("a seed is a number");
    let first = if scenario.runs_real_programs() { number } else { number.saturating_sub(1) };
    let range = shell.run_squall(&["run", name, "--seeds", &format!("{first}..={seed}"), "--json"]);
    let in_range = range.json_objects().into_iter().find(|object| object["seed"] == seed);
    assert_eq!(in_range.as_ref().map(comparable_fields), Some(comparable_fields(&run)), "{range}");

    assert_sweep_matches_run(shell, name, seed, &run);
    let screen =
        shell.run_squall(&["replay", TRACE, "--headless", "--size", "250x40"]).assert_success();
    screen.assert_prints(&digest);
    run
}

fn assert_sweep_matches_run(shell: &Shell, name: &str, seed: &str, run: &Value) {
    let seeds = format!("{seed}..={seed}");
    let sweep = ["sweep", name, "--seeds", &seeds, "--jobs", "1", "--no-shrink", "--json"];
    let output = shell.run_squall(&[&sweep[..], &["--out", "the sweep"]].concat());
    let summary = output.find_object("sweep");
    super::summaries::assert_has_no_host_path(shell, "the sweep/junit.xml");
    for key in ["events", "simulated_ns", "exit"] {
        assert_eq!(summary[key], run[key], "{key}: {output}");
    }
    assert_eq!(summary["passed"], u64::from(run["outcome"] == "passed"), "{output}");
    if run["outcome"] == "violated" {
        let group = output.find_object("group");
        assert_eq!(group["signature"], run["violation"]["signature"], "{output}");
        let again = shell.run_line(&format!("{} --json", json_string(&group["again"])));
        assert_eq!(comparable_fields(&again.find_object("run")), comparable_fields(run), "{again}");
    }
}
