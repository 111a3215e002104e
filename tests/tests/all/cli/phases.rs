//! Tests of the output for runs with phases: the phase table, the JSON fields and the time series.

use super::harness::run_cli;
use serde_json::Value;

const RUN: &str = "run balancing/bugs/retry-storm --seed 0";

#[test]
fn run_with_phases_prints_phase_table() {
    let output = run_cli(&squall_scenarios::catalogue(), RUN);
    let rows: Vec<Vec<&str>> =
        output.out.lines().map(|line| line.split_whitespace().collect()).collect();
    let table_start = rows.iter().position(|row| row.first() == Some(&"phases"));
    let table_start =
        table_start.unwrap_or_else(|| panic!("expected a table of phases: {}", output.out));
    let header = &rows[table_start];
    assert_eq!(header[1..3], ["phase", "from"], "{}", output.out);
    for column in ["throughput", "goodput", "retry-ratio", "p50", "p99", "p99.9"] {
        assert!(header.contains(&column), "{column}: {}", output.out);
    }
    assert_eq!(rows[table_start + 1][..2], ["before", "surge"], "{}", output.out);
    assert_eq!(rows[table_start + 2][0], "surge", "{}", output.out);
    assert_eq!(rows[table_start + 3][..2], ["after", "surge"], "{}", output.out);
}

#[test]
fn json_phase_and_window_counts_sum_to_totals() {
    let output = run_cli(&squall_scenarios::catalogue(), &format!("{RUN} --json"));
    let run: Value = serde_json::from_str(&output.out).expect("a single JSON object");
    let sum = |list: &Value, key: &str| -> u64 {
        list.as_array().into_iter().flatten().filter_map(|item| item[key].as_u64()).sum()
    };
    assert_eq!(run["phases"].as_array().map(Vec::len), Some(3));
    assert_eq!(sum(&run["phases"], "ok"), run["operations"]["ok"].as_u64().expect("a number"));
    let over_time = &run["over_time"];
    let windows = over_time["good"].as_array().expect("a list");
    assert_eq!(windows.len(), 100);
    let good: u64 = windows.iter().filter_map(Value::as_u64).sum();
    assert_eq!(Some(good), run["operations"]["good"].as_u64());
    assert!(run["measures"]["goodput"]["judged"].is_number(), "{}", run["measures"]);
}

#[test]
fn describe_lists_bound_type_of_each_metric() {
    let shipped = squall_scenarios::catalogue();
    let output = run_cli(&shipped, "describe balancing");
    for expected in ["goodput (bounds: a rate", "retry-ratio (bounds: a ratio", "latency (bounds:"]
    {
        assert!(output.out.contains(expected), "{expected}: {}", output.out);
    }
    assert!(output.out.contains("Left out:"));
}
