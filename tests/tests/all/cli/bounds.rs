//! Tests of how the commands show a violated bound.

use super::harness::{TempDir, run_cli};
use serde_json::Value;

const SLOW_START: &str = "balancing/bugs/no-slow-start --seed 1";
const ERRORS: &str = "balancing/bugs/errors-look-healthy --seed 1";
const FLAPPING: &str = "balancing/bugs/no-hysteresis --seed 1";

fn output_of(arguments: &str) -> String {
    run_cli(&squall_scenarios::catalogue(), arguments).out
}

fn chart_of(output: &str) -> Vec<&str> {
    output.lines().filter(|line| matches!(line.chars().nth(15), Some('│' | '┤'))).collect()
}

#[test]
fn run_charts_measure_with_faults_and_shows_one_p99() {
    let output = output_of(&format!("run {SLOW_START}"));
    assert!(output.contains("the p99 of latency from 2 s on is 621 ms;"), "{output}");
    assert!(output.contains("latency from 2 s on: p50"), "{output}");
    assert!(output.contains("p99 621 ms") && !output.contains("p99 612 ms"), "{output}");
    let chart = chart_of(&output);
    assert!(chart.iter().all(|line| line.chars().count() <= 80), "{output}");
    for text in ["max 400 ms ┤", "crossed │", "down │", "crash backend1", "checked │"] {
        assert!(chart.iter().any(|line| line.contains(text)), "{text}: {output}");
    }
}

#[test]
fn crossing_can_precede_checked_window() {
    let output = output_of("run balancing/bugs/retry-storm --seed 1 --json");
    let run: Value = serde_json::from_str(&output).expect("JSON");
    let (violation, bound) = (&run["violation"], &run["violation"]["bound"]);
    assert_eq!(bound["limit"], 80.0);
    assert_eq!(bound["checked_from_ns"], 8_000_000_000u64);
    let surge = 2_000_000_000..3_000_000_000;
    assert!(surge.contains(&bound["crossing"]["at_ns"].as_u64().expect("a time")), "{bound}");
    let witnesses = violation["witnesses"].as_array().expect("a list");
    assert_eq!(witnesses.last(), Some(&bound["crossing"]["event"]));
    assert_eq!(bound["series"].as_array().map(Vec::len), Some(51));
}

#[test]
fn first_screen_of_replay_charts_bound() {
    for size in ["80x24", "120x36"] {
        let screen = output_of(&format!("replay {ERRORS} --headless --size {size}"));
        for text in ["max 25% ┤", "crossed │", "bad-deploy │"] {
            assert!(screen.contains(text), "{text}: {screen}");
        }
    }
}

#[test]
fn report_charts_bound_above_story() {
    let dir = TempDir::new("bound-report");
    let (trace, html) = (dir.path().join("run.trace"), dir.path().join("run.html"));
    output_of(&format!("run {FLAPPING} --trace {}", trace.display()));
    output_of(&format!("report {} --html {}", trace.display(), html.display()));
    let page = std::fs::read_to_string(html).expect("the report is written");
    let (top, _) = page.split_once("<h2>Story</h2>").expect("the report has a story");
    assert!(top.contains(">max 10</text>") && top.contains(">crossed: at "), "{top}");
}

#[test]
fn explain_charts_bound() {
    let output = output_of(
        "explain balancing/bugs/no-hysteresis --seed 1 --set scenario.duration=200ms \
                   --set measures.requests.min=1000 --no-shrink",
    );
    assert!(output.contains("min 1,000 ┤") && output.contains("never within bounds"), "{output}");
}
