//! Tests of the export formats and the HTML report.

mod round_trip;

use super::harness::{TempDir, run_squall};
use serde_json::Value;

fn export_run(format: &str, run: &str) -> String {
    let output = run_squall(&format!("export {run} --format {format}"));
    assert_eq!((output.exit, output.err.as_str()), (0, ""));
    output.out
}

const STALE_RUN: &str = "office/bugs/stale --seed 4";

#[test]
fn perfetto_export_has_tracks_and_paired_flow_events() {
    let trace: Value =
        serde_json::from_str(&export_run("perfetto", STALE_RUN)).expect("valid JSON");
    let events = trace["traceEvents"].as_array().expect("a list of events");
    let count_phase = |wanted: &str| events.iter().filter(|event| event["ph"] == wanted).count();
    assert!(count_phase("M") > 3);
    assert!(count_phase("s") > 0);
    assert_eq!(count_phase("s"), count_phase("f"));
    assert!(events.iter().all(|event| event["tid"] != 0), "Perfetto hides thread 0");
}

/// Perfetto binds each end of a flow arrow to the slice that encloses its timestamp.
#[test]
fn perfetto_flow_endpoints_lie_inside_event_slices() {
    let trace: Value =
        serde_json::from_str(&export_run("perfetto", STALE_RUN)).expect("valid JSON");
    let events = trace["traceEvents"].as_array().expect("a list of events");
    let number = |event: &Value, key: &str| event[key].as_f64().expect("a number");
    let slices: Vec<&Value> = events.iter().filter(|event| event["ph"] == "X").collect();
    let enclosing_slice = |end: &Value| {
        let encloses = |slice: &&&Value| {
            let start = number(slice, "ts");
            slice["tid"] == end["tid"]
                && (start..start + number(slice, "dur")).contains(&number(end, "ts"))
        };
        let found: Vec<&&Value> = slices.iter().filter(encloses).collect();
        assert_eq!(found.len(), 1, "{end} is in {found:?}");
        found[0]["args"].clone()
    };
    for end in events.iter().filter(|event| event["ph"] == "f") {
        let start = events.iter().find(|event| event["ph"] == "s" && event["id"] == end["id"]);
        let (cause, effect) = (enclosing_slice(start.expect("a flow start")), enclosing_slice(end));
        assert_eq!(effect["event"], format!("#{}", end["id"]));
        assert_eq!(effect["cause"], cause["event"]);
    }
}

#[test]
fn shiviz_vector_clocks_increment_by_one() {
    let log = export_run("shiviz", STALE_RUN);
    let lines: Vec<&str> = log.lines().skip(2).collect();
    let mut counts: std::collections::BTreeMap<String, u64> = Default::default();
    for pair in lines.chunks(2) {
        let (host, clock) = pair[1].split_once(' ').expect("host and clock");
        let clock: Value = serde_json::from_str(clock).expect("a clock is JSON");
        let count = counts.entry(host.to_string()).or_default();
        *count += 1;
        assert_eq!(clock[host], *count, "{}", pair[0]);
    }
    assert!(counts.len() > 3);
}

#[test]
fn exported_diagrams_end_at_violation() {
    let lines = export_run("jsonl", STALE_RUN);
    let mermaid = export_run("mermaid", STALE_RUN);
    let dot = export_run("dot", STALE_RUN);
    assert!(mermaid.starts_with("sequenceDiagram\n"));
    assert!(dot.starts_with("digraph past {\n") && dot.ends_with("}\n"));
    let bold = dot.lines().find(|line| line.contains("penwidth=3")).expect("a bold node");
    let number = bold.trim().trim_start_matches('e').split(' ').next().expect("an event number");
    let last = mermaid.lines().last().unwrap_or_default();
    assert!(last.contains(&format!("#35;{number} ")), "{last}");
    assert!(lines.lines().any(|line| line.contains(&format!("\"event\":{number},"))));
}

#[test]
fn html_report_is_self_contained() {
    let dir = TempDir::new("export-page");
    let path = dir.path().join("page.html").display().to_string();
    let output = run_squall(&format!("report {STALE_RUN} --html {path}"));
    assert_eq!(output.exit, 0);
    let lines: Vec<&str> = output.err.lines().collect();
    assert!(lines[0].starts_with("shrunk from "), "{}", output.err);
    assert!(lines[1].starts_with("changed: "), "{}", output.err);
    assert_eq!(lines.last(), Some(&format!("report written to {path}").as_str()));
    assert_eq!(dir.file_names(), ["page.html"]);
    let page = std::fs::read_to_string(&path).expect("file was written");
    for snippet in ["http://", "https://", "<link", "src=", "@import"] {
        assert!(!page.contains(snippet), "the page has {snippet}");
    }
    for snippet in [
        "VIOLATED",
        "<h2>Properties</h2>",
        "\"role\"",
        "<title>office/bugs/stale · seed 4 · shrunk to seed ",
        "<svg class=\"diagram\"",
        "squall replay office/bugs/stale --seed 4",
        "<p class=\"quiet\">clerks answer by themselves</p>",
        "<p class=\"quiet\">shrunk from office/bugs/stale, seed 4</p>",
    ] {
        assert!(page.contains(snippet), "the page lacks {snippet}");
    }
    let output = run_squall(&format!("report {STALE_RUN} --html {path}/no"));
    assert_eq!(output.exit, 2);
    assert_eq!(dir.file_names(), ["page.html"]);
}

/// A user who lacks the protocol's code can still generate the report from a trace.
#[test]
fn trace_report_takes_seed_from_adjacent_repro() {
    let dir = TempDir::new("page-of-trace");
    let path = |end: &str| dir.path().join(format!("small.{end}")).display().to_string();
    let (repro, trace) = (path("json"), path("trace"));
    assert_eq!(run_squall(&format!("shrink {STALE_RUN} --out {repro}")).exit, 0);
    assert_eq!(run_squall(&format!("run {repro} --trace {trace}")).exit, 0);
    let title = || {
        assert_eq!(run_squall(&format!("report {trace}")).exit, 0);
        let page = std::fs::read_to_string(path("html")).expect("file was written");
        let title = page.lines().find(|line| line.starts_with("<title>"));
        title.expect("a title").to_string()
    };
    assert_eq!(title(), "<title>office/bugs/stale · seed 4 · shrunk to seed 5</title>");
    std::fs::remove_file(&repro).expect("path exists");
    assert_eq!(title(), "<title>office/bugs/stale · seed 5</title>");
}

/// If text could wrap anywhere, a narrow screen would squeeze columns to a single character.
#[test]
fn report_breaks_words_only_in_values_and_descriptions() {
    let dir = TempDir::new("narrow-page");
    let path = dir.path().join("page.html").display().to_string();
    assert_eq!(run_squall(&format!("report {STALE_RUN} --quick --html {path}")).exit, 0);
    let page = std::fs::read_to_string(&path).expect("file was written");
    let breaking = page.lines().filter(|line| line.contains("-wrap:") || line.contains("-break:"));
    let selectors = Vec::from_iter(breaking.filter_map(|line| line.split(" {").next()));
    let want = ["#state td:last-child, .story td:last-child", ".steps th", ".steps td"];
    assert_eq!(selectors, want);
    assert!(page.contains(".story td:last-child { min-width: 16rem; }"));
}
