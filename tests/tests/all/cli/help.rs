//! Tests of the layout of `--help`.

use super::harness::run_squall;
use squall_explore::sweep::StrategyKind;

/// Returns the first word of each entry under a heading of the help text.
fn entries_under<'a>(help: &'a str, heading: &str) -> Vec<&'a str> {
    let (_, rest) = help.split_once(&format!("\n{heading}:\n")).expect("the heading exists");
    let lines = rest.lines().take_while(|line| line.is_empty() || line.starts_with(' '));
    // Deeper lines continue a description.
    let entries = lines.filter(|line| !line.starts_with("       "));
    entries.filter_map(|line| line.split_whitespace().next()).collect()
}

#[test]
fn everyday_commands_come_first() {
    let help = run_squall("--help").out;
    let system = ["doctor", "test", "replay", "export", "verify"];
    assert_eq!(entries_under(&help, "Test a system"), system);
    assert_eq!(entries_under(&help, "Test a protocol in Rust")[..2], ["new", "run"]);
    assert_eq!(entries_under(&help, "Other commands"), ["completions"]);
    assert!(!help.contains("pairs"), "{help}");
    assert!(help.contains("--program") && help.contains("--compose"), "{help}");
}

#[test]
fn options_of_large_commands_are_grouped() {
    let commands = ["run", "sweep", "shrink", "explain", "replay", "report", "maelstrom"];
    for command in commands.into_iter().chain(["bench search"]) {
        let help = run_squall(&format!("{command} --help")).out;
        assert_eq!(entries_under(&help, "Options"), ["--color", "-h,"], "{command}");
    }
}

#[test]
fn every_strategy_has_a_line() {
    let mut want: Vec<&str> = StrategyKind::ALL.iter().map(|kind| kind.name()).collect();
    want.extend(["exhaustive", "pairs"]);
    let help = run_squall("sweep --help").out;
    let mut listed = entries_under(&help, "Strategies");
    listed.sort();
    want.sort();
    assert_eq!(listed, want);
}
