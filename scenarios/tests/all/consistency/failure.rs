//! Checks that shrinking preserves a violation, that every command reports the violation, and that
//! every suggested command works.

use super::shell::{Output, Shell};
use super::{Scenario, explanations, export, json_string};
use serde_json::Value;

const SHRUNK: &str = "shrunk run.json";

/// Shrinks, explains, reports and exports a failing run. `run` is the JSON output of running
/// `seed`, and must contain the violation that the scenario expects.
pub(super) fn assert_commands_report_violation(
    shell: &Shell,
    scenario: &Scenario,
    seed: &str,
    run: &Value,
) {
    let signature = json_string(&run["violation"]["signature"]);
    let property = json_string(&run["violation"]["property"]);
    // The time limit only affects how far these commands get. The assertions hold even if a command
    // stops early.
    let limit = if scenario.runs_real_programs() { "--for 20s" } else { "--for 2s" };

    let verdict =
        shell.run_line(&json_string(&run["again"])).assert_success().assert_prints(&property);
    let shrink =
        format!("{} {limit} --jobs 1 --out '{SHRUNK}'", verdict.suggested_command("smaller"));
    let shrink = shell.run_line(&shrink).assert_success().assert_prints(&signature);
    super::summaries::assert_shrink_is_honest(&shrink);

    let rerun =
        shell.run_line(&format!("{} --json", shrink.suggested_command("again"))).assert_success();
    assert!(!rerun.stderr.contains("no longer"), "{rerun}");
    let small = rerun.find_object("run");
    assert_eq!(small["violation"]["signature"], signature, "{rerun}");
    assert_eq!(small["digest"], shell.read_json(SHRUNK)["digest"], "{rerun}");
    assert!(small["events"].as_u64() <= run["events"].as_u64(), "seed {seed} grew: {shrink}");
    assert_shrink_preserves_settings(
        &shell.read_json(SHRUNK)["plan"],
        &shell.read_json("pinned run.json")["plan"],
        &shrink,
    );

    let explain = format!("{} {limit} --jobs 1", shrink.suggested_command("why"));
    let explain = shell.run_line(&explain).assert_success().assert_prints(&signature);
    assert_failure_explains_itself(shell, scenario, run, [&verdict, &shrink, &explain]);
    let report = format!("\"$SQUALL\" report '{SHRUNK}' --html report.html {limit} --jobs 1");
    shell.run_line(&report).assert_success();
    assert!(shell.read("report.html").contains(&property), "the report does not name {property}");
    super::summaries::assert_report_is_clean(shell, "report.html");
    export::assert_export_preserves_verdict(shell, scenario, SHRUNK, &small);

    let small_verdict = shell.run_line(shrink.suggested_command("again")).assert_success();
    let mut commands: Vec<(&str, &str)> = [&verdict, &shrink, &explain, &small_verdict]
        .into_iter()
        .flat_map(Output::suggested_commands)
        .collect();
    commands.sort_unstable();
    commands.dedup();
    for (label, command) in commands {
        let options = match label {
            "watch" => "--headless --size 250x40",
            "smaller" | "why" => "--for 1ms",
            _ => "",
        };
        shell.run_line(&format!("{command} {options}")).assert_success().assert_prints(&property);
    }
}

fn assert_failure_explains_itself(
    shell: &Shell,
    scenario: &Scenario,
    run: &Value,
    [verdict, shrink, explain]: [&Output; 3],
) {
    let trace = super::run_modes::TRACE;
    let screen =
        shell.run_squall(&["replay", trace, "--headless", "--size", "80x24"]).assert_success();
    explanations::assert_evidence_is_shown(run, verdict, &screen);
    explanations::assert_lane_labels_are_unique(&screen);
    explanations::assert_story_has_needed_faults(explain);
    let has_node_kinds = shell.read_json(SHRUNK)["plan"]["cluster"]["nodes"].is_object();
    for output in [verdict, shrink, explain, &screen] {
        // What real programs print and send is their own text.
        explanations::assert_text_is_readable(
            output,
            has_node_kinds && !scenario.runs_real_programs(),
        );
    }
}

/// Asserts that shrinking leaves the checks, limits and disk settings unchanged. Also asserts that
/// the output of `shrink` lists every `[config]` key that was changed.
fn assert_shrink_preserves_settings(shrunk: &Value, original: &Value, shrink: &Output) {
    for table in ["checks", "limits", "disk"] {
        assert_eq!(shrunk[table], original[table], "[{table}] changed: {shrink}");
    }
    for (key, value) in original["config"].as_object().into_iter().flatten() {
        let is_listed = shrink.stdout.contains(&format!("config.{key}"));
        assert!(shrunk["config"][key] == *value || is_listed, "config.{key} changed: {shrink}");
    }
}
