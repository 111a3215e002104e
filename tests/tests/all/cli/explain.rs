//! End-to-end tests of the text and JSON output of `squall explain`, using a known bug.

use super::harness::{CliEnv, TempDir, WIDE_REPRO, run_cli_with_env, run_squall};
use serde_json::Value;

/// Shrinks a run with the stale-read bug and returns the path of the repro.
fn shrink_stale_read(dir: &TempDir) -> String {
    let path = dir.path().join("small.json").display().to_string();
    let output = run_squall(&format!("shrink office/bugs/stale --seed 4 --out {path}"));
    assert_eq!(output.exit, 0, "{}", output.err);
    path
}

#[test]
fn explanation_contains_all_sections() {
    let dir = TempDir::new("explain");
    let path = shrink_stale_read(&dir);
    let output = run_squall(&format!("explain {path}"));
    assert_eq!((output.exit, output.err.as_str()), (0, ""), "{}", output.out);
    for title in ["space-time", "story", "needs", "inevitable", "closest passing run"] {
        assert!(output.out.contains(&format!("\n\n{title}\n")), "{title}: {}", output.out);
    }
    assert!(
        output.out.contains("invokes Write") && output.out.contains("invokes Read"),
        "{}",
        output.out
    );
    assert!(output.out.contains('►') && output.out.contains('○'), "{}", output.out);
}

#[test]
fn json_reports_required_operations_and_failure_rates() {
    let dir = TempDir::new("explain-json");
    let path = shrink_stale_read(&dir);
    let output = run_squall(&format!("explain {path} --json"));
    let value: Value = serde_json::from_str(&output.out).expect("a single JSON object");
    assert_eq!((&value["version"], &value["kind"]), (&1.into(), &"explain".into()));
    let ingredients = value["ingredients"].as_array().expect("a list");
    let operations = ingredients.iter().filter(|ingredient| ingredient["kind"] == "operation");
    assert!(operations.clone().count() >= 2, "{ingredients:?}");
    for ingredient in operations {
        assert_ne!(ingredient["without"], "same", "{ingredient}");
    }
    let moments = value["moments"].as_array().expect("a list");
    let failure_ratio = |moment: &Value| (moment["failing"].as_u64(), moment["runs"].as_u64());
    assert_eq!(moments.last().map(failure_ratio), Some((Some(64), Some(64))));
    let first = moments.first().and_then(|moment| moment["failing"].as_u64());
    assert!(first < Some(64), "{moments:?}");
    assert!(!value["jumps"].as_array().expect("a list").is_empty());
    let nearest = &value["nearest"];
    assert!(nearest["change"].as_str().is_some_and(|change| change.starts_with("without ")));
    assert_ne!(nearest["fails"][0], nearest["passes"][0]);
    // Every step of the failure excerpt must appear in the run's event log.
    let log = run_squall(&format!("run {path} --events")).out;
    for step in value["story"].as_array().expect("a list") {
        let text = step["text"].as_str().expect("a string");
        assert!(log.contains(text), "{text}");
    }
}

#[test]
fn output_is_truncated_only_on_terminal() {
    let explain_at_width = |columns| {
        let explain = format!("explain {WIDE_REPRO} --no-shrink");
        let env = CliEnv { columns, ..CliEnv::default() };
        run_cli_with_env(&squall_scenarios::catalogue(), &explain, &env).out
    };
    let piped = explain_at_width(None);
    assert!(!piped.contains('…') && piped.lines().any(|line| line.len() > 300), "{piped}");
    for columns in [80, 100] {
        let rendered = explain_at_width(Some(columns));
        let wide = rendered.lines().filter(|line| line.chars().count() > columns.into());
        assert_eq!(wide.collect::<Vec<_>>(), Vec::<&str>::new(), "{columns}");
    }
}

#[test]
fn closest_passing_run_passes_when_rerun() {
    let dir = TempDir::new("explain-nearest");
    let path = shrink_stale_read(&dir);
    let output = run_squall(&format!("explain {path} --json"));
    let value: Value = serde_json::from_str(&output.out).expect("a single JSON object");
    let text = std::fs::read_to_string(&path).expect("file was written");
    let mut repro: Value = serde_json::from_str(&text).expect("valid JSON");
    repro["plan"] = value["nearest"]["plan"].clone();
    let near = dir.write_file("near.json", repro.to_string());
    let run = run_squall(&format!("run {near}"));
    assert!(run.out.contains("passed, but a violation was expected"), "{}", run.out);
}

#[test]
fn explain_rejects_passing_run() {
    let output = run_squall("explain office/quiet --seed 4");
    let want = "squall: office/quiet: nothing to explain: no property was violated (passed)\n";
    assert_eq!((output.exit, output.err.as_str()), (2, want));
}

#[test]
fn explain_rejects_trace_and_suggests_repro() {
    let dir = TempDir::new("explain-trace");
    let trace = dir.write_file("found.trace", "");
    let output = run_squall(&format!("explain {trace}"));
    let want = format!("squall: {trace} is a trace; use a repro, or a scenario with --seed\n");
    assert_eq!((output.exit, output.err), (2, want));
    let repro = dir.write_file("found.json", "");
    let output = run_squall(&format!("explain {trace}"));
    let want = format!("squall: {trace} is a trace; use the repro next to it, {repro}\n");
    assert_eq!((output.exit, output.err), (2, want));
}
