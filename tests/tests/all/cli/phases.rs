//! Tests of the output for runs with phases: the phase table, the JSON fields and the time series.

use super::desk::say;
use serde_json::Value;

const RUN: &str = "run balancing/bugs/retry-storm --seed 0";

#[test]
fn a_run_with_phases_has_a_table_of_them() {
    let said = say(&squall_scenarios::catalogue(), RUN);
    let rows: Vec<Vec<&str>> =
        said.out.lines().map(|line| line.split_whitespace().collect()).collect();
    let at = rows.iter().position(|row| row.first() == Some(&"phases"));
    let at = at.unwrap_or_else(|| panic!("expected a table of phases: {}", said.out));
    let header = &rows[at];
    assert_eq!(header[1..3], ["phase", "from"], "{}", said.out);
    for column in ["throughput", "goodput", "retry-ratio", "p50", "p99", "p99.9"] {
        assert!(header.contains(&column), "{column}: {}", said.out);
    }
    assert_eq!(rows[at + 1][..2], ["before", "surge"], "{}", said.out);
    assert_eq!(rows[at + 2][0], "surge", "{}", said.out);
    assert_eq!(rows[at + 3][..2], ["after", "surge"], "{}", said.out);
}

#[test]
fn json_has_phases_and_windows_that_add_up() {
    let said = say(&squall_scenarios::catalogue(), &format!("{RUN} --json"));
    let run: Value = serde_json::from_str(&said.out).expect("a single JSON object");
    let sum = |list: &Value, key: &str| -> u64 {
        list.as_array().into_iter().flatten().filter_map(|one| one[key].as_u64()).sum()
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
fn measures_are_described_with_what_bounds_them() {
    let shipped = squall_scenarios::catalogue();
    for page in ["describe balancing", "describe checks"] {
        let said = say(&shipped, page);
        for words in ["goodput (bounds: a rate", "retry-ratio (bounds: a ratio", "latency (bounds:"]
        {
            assert!(said.out.contains(words), "{words}: {}", said.out);
        }
    }
    assert!(say(&shipped, "describe balancing").out.contains("Left out:"));
}
