//! Checks that every way of running a seed produces the same digest and verdict.

use super::shell::{Output, Shell};
use super::{Scenario, text};
use serde_json::Value;

/// Name of the trace file that [`assert_run_modes_agree`] writes. The space in the name tests the
/// quoting of printed commands.
pub(super) const TRACE: &str = "the run.trace";
const PINNED: &str = "pinned run.json";

/// Returns the fields that must be equal between two `run` JSON objects.
fn result(run: &Value) -> Value {
    let violation = &run["violation"];
    let parts = [&run["digest"], &run["outcome"], &run["exit"], &violation["signature"]];
    parts.into_iter().cloned().collect()
}

/// Runs `seed` in every mode, asserts that the results match, and returns the `run` JSON object.
pub(super) fn check(shell: &Shell, scenario: &Scenario, seed: &str) -> Value {
    let name = scenario.name.as_str();
    let with = |options: &[&str]| shell.squall(&[&["run", name, "--seed", seed], options].concat());
    let run = with(&["--json"]).object("run");
    let same = |output: Output| {
        assert_eq!(result(&output.object("run")), result(&run), "{output}");
        assert_eq!(Value::from(output.code), run["exit"], "{output}");
    };
    let digest = format!("digest {}", text(&run["digest"]));

    let plain = with(&["--check-determinism"]).printing(&digest).printing("\ndeterministic: ");
    assert_eq!(Value::from(plain.code), run["exit"], "{plain}");
    same(with(&["--json", "--trace", TRACE]));
    same(with(&["--json", "--isolate", "--pin", PINNED]));
    assert_eq!(shell.read_json(PINNED)["digest"], run["digest"]);
    let pinned = shell.squall(&["run", PINNED, "--json"]);
    assert!(!pinned.stderr.contains("no longer"), "{pinned}");
    same(pinned);

    // With a seed range, the seed runs after another seed on the same thread.
    let number: u64 = seed.parse().expect("a seed is a number");
    let first = if scenario.starts_programs() { number } else { number.saturating_sub(1) };
    let range = shell.squall(&["run", name, "--seeds", &format!("{first}..={seed}"), "--json"]);
    let in_range = range.objects().into_iter().find(|object| object["seed"] == seed);
    assert_eq!(in_range.as_ref().map(result), Some(result(&run)), "{range}");

    check_sweep(shell, name, seed, &run);
    let screen = shell.squall(&["replay", TRACE, "--headless", "--size", "250x40"]).success();
    screen.printing(&digest);
    run
}

fn check_sweep(shell: &Shell, name: &str, seed: &str, run: &Value) {
    let seeds = format!("{seed}..={seed}");
    let sweep = ["sweep", name, "--seeds", &seeds, "--jobs", "1", "--no-shrink", "--json"];
    let output = shell.squall(&[&sweep[..], &["--out", "the sweep"]].concat());
    let summary = output.object("sweep");
    for key in ["events", "simulated_ns", "exit"] {
        assert_eq!(summary[key], run[key], "{key}: {output}");
    }
    assert_eq!(summary["passed"], u64::from(run["outcome"] == "passed"), "{output}");
    if run["outcome"] == "violated" {
        let group = output.object("group");
        assert_eq!(group["signature"], run["violation"]["signature"], "{output}");
        let again = shell.paste(&format!("{} --json", text(&group["again"])));
        assert_eq!(result(&again.object("run")), result(run), "{again}");
    }
}
