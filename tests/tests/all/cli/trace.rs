//! Tests of trace files, which are written either completely or not at all.

use super::harness::{TempDir, run_squall};
use squall_engine::trace::Line;
use std::process::Command;

/// Decompresses a trace file and parses its lines.
fn read_trace(path: &str) -> Vec<Line> {
    let unpacked = Command::new("gzip").args(["-dc", path]).output().expect("gzip is installed");
    let text = String::from_utf8(unpacked.stdout).expect("a trace is UTF-8");
    let read = |line: &str| serde_json::from_str(line).expect("a valid trace line");
    text.lines().map(read).collect()
}

#[test]
fn trace_contains_header_events_views_history_and_outcome() {
    let dir = TempDir::new("trace");
    let path = dir.path().join("run.trace").display().to_string();
    let output = run_squall(&format!("run office/storm --seed 4 --trace {path}"));
    assert_eq!((output.exit, output.err), (0, format!("trace written to {path}\n")));
    assert_eq!(dir.file_names(), ["run.trace"]);
    let lines = read_trace(&path);
    assert!(matches!(&lines[0], Line::Header(header) if header.nodes == ["n1", "n2", "n3"]));
    assert!(matches!(lines.last(), Some(Line::Outcome(_))));
    let events = lines.iter().filter(|line| matches!(line, Line::Event(_))).count() as u64;
    assert!(matches!(lines.last(), Some(Line::Outcome(outcome)) if outcome.events == events));
    assert!(lines.iter().any(|line| matches!(line, Line::View(_))));
    let operations = lines.iter().filter(|line| matches!(line, Line::Operation(_))).count();
    assert_eq!(operations, 20);
}

#[test]
fn tracing_does_not_change_digest() {
    let dir = TempDir::new("read-along");
    let path = dir.path().join("run.trace").display().to_string();
    let digest = |options: &str| {
        let stdout = run_squall(&format!("run office/storm --seed 9 {options}")).out;
        stdout.split("digest ").nth(1).map(str::to_string)
    };
    let plain = digest("");
    assert!(plain.is_some());
    assert_eq!(digest("--events"), plain);
    assert_eq!(digest(&format!("--trace {path}")), plain);
}

#[test]
fn failed_trace_write_leaves_no_files() {
    let dir = TempDir::new("no-trace");
    let missing = dir.path().join("missing/run.trace").display().to_string();
    let output = run_squall(&format!("run office/quiet --seed 4 --trace {missing}"));
    let want = format!("squall: cannot write {missing}: no such directory\n");
    assert_eq!((output.exit, output.out.as_str(), output.err), (2, "", want));
    let dir_path = dir.path().display();
    let output = run_squall(&format!("run office/quiet --seed 4 --trace {dir_path}"));
    assert_eq!(
        (output.exit, output.err),
        (2, format!("squall: cannot write {dir_path}: is a directory\n"))
    );
    assert_eq!(dir.file_names(), Vec::<String>::new());
}
