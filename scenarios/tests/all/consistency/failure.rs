//! Checks that shrinking preserves a violation, that every command reports the violation, and that
//! every suggested command works.

use super::shell::{Output, Shell};
use super::{Scenario, export, text};
use serde_json::Value;

const SHRUNK: &str = "shrunk run.json";

/// Shrinks, explains, reports and exports a failing run. `run` is the JSON object for `seed`, which
/// must have the violation that the scenario expects.
pub(super) fn check(shell: &Shell, scenario: &Scenario, seed: &str, run: &Value) {
    let signature = text(&run["violation"]["signature"]);
    let property = text(&run["violation"]["property"]);
    // The time limit only affects how much progress these commands make. The assertions hold
    // wherever they stop.
    let limit = if scenario.starts_programs() { "--for 20s" } else { "--for 3s" };

    let verdict = shell.paste(&text(&run["again"])).success().printing(&property);
    let shrink = format!("{} {limit} --jobs 1 --out '{SHRUNK}'", verdict.command("smaller"));
    let shrink = shell.paste(&shrink).success().printing(&signature);

    let rerun = shell.paste(&format!("{} --json", shrink.command("again"))).success();
    assert!(!rerun.stderr.contains("no longer"), "{rerun}");
    let small = rerun.object("run");
    assert_eq!(small["violation"]["signature"], signature, "{rerun}");
    assert_eq!(small["digest"], shell.read_json(SHRUNK)["digest"], "{rerun}");
    assert!(small["events"].as_u64() <= run["events"].as_u64(), "seed {seed} grew: {shrink}");
    check_settings(
        &shell.read_json(SHRUNK)["plan"],
        &shell.read_json("pinned run.json")["plan"],
        &shrink,
    );

    let explain = format!("{} {limit} --jobs 1", shrink.command("why"));
    let explain = shell.paste(&explain).success().printing(&signature);
    let report = format!("\"$SQUALL\" report '{SHRUNK}' --html report.html {limit} --jobs 1");
    shell.paste(&report).success();
    assert!(shell.read("report.html").contains(&property), "the report does not name {property}");
    export::check(shell, scenario, SHRUNK, &small);

    let small_verdict = shell.paste(shrink.command("again")).success();
    let mut commands: Vec<(&str, &str)> = [&verdict, &shrink, &explain, &small_verdict]
        .into_iter()
        .flat_map(Output::commands)
        .collect();
    commands.sort_unstable();
    commands.dedup();
    for (label, command) in commands {
        let options = match label {
            "watch" => "--headless --size 250x40",
            "smaller" | "why" => "--for 1ms",
            _ => "",
        };
        shell.paste(&format!("{command} {options}")).success().printing(&property);
    }
}

/// Asserts that shrinking leaves the checks, limits and disk settings unchanged, and reports every
/// `[config]` key that it changes.
fn check_settings(shrunk: &Value, original: &Value, shrink: &Output) {
    for table in ["checks", "limits", "disk"] {
        assert_eq!(shrunk[table], original[table], "[{table}] changed: {shrink}");
    }
    for (key, value) in original["config"].as_object().into_iter().flatten() {
        let is_listed = shrink.stdout.contains(&format!("config.{key}"));
        assert!(shrunk["config"][key] == *value || is_listed, "config.{key} changed: {shrink}");
    }
}
