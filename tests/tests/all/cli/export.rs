//! Tests of the export formats and the HTML report.

mod round_trip;

use super::desk::{Folder, squall};
use serde_json::Value;

fn exported(format: &str, run: &str) -> String {
    let said = squall(&format!("export {run} --format {format}"));
    assert_eq!((said.exit, said.err.as_str()), (0, ""));
    said.out
}

const STALE: &str = "office/bugs/stale --seed 4";

#[test]
fn perfetto_gets_a_track_for_each_and_flows_that_end() {
    let trace: Value = serde_json::from_str(&exported("perfetto", STALE)).expect("valid JSON");
    let events = trace["traceEvents"].as_array().expect("a list of events");
    let phase = |wanted: &str| events.iter().filter(|event| event["ph"] == wanted).count();
    assert!(phase("M") > 3);
    assert!(phase("s") > 0);
    assert_eq!(phase("s"), phase("f"));
    assert!(events.iter().all(|event| event["tid"] != 0), "Perfetto hides thread 0");
}

/// Perfetto binds each end of a flow arrow to the slice that encloses its timestamp.
#[test]
fn the_ends_of_an_arrow_of_perfetto_are_in_the_slices_of_its_events() {
    let trace: Value = serde_json::from_str(&exported("perfetto", STALE)).expect("valid JSON");
    let events = trace["traceEvents"].as_array().expect("a list of events");
    let number = |event: &Value, key: &str| event[key].as_f64().expect("a number");
    let slices: Vec<&Value> = events.iter().filter(|event| event["ph"] == "X").collect();
    let around = |end: &Value| {
        let holds = |slice: &&&Value| {
            let begins = number(slice, "ts");
            slice["tid"] == end["tid"]
                && (begins..begins + number(slice, "dur")).contains(&number(end, "ts"))
        };
        let found: Vec<&&Value> = slices.iter().filter(holds).collect();
        assert_eq!(found.len(), 1, "{end} is in {found:?}");
        found[0]["args"].clone()
    };
    for end in events.iter().filter(|event| event["ph"] == "f") {
        let begins = events.iter().find(|event| event["ph"] == "s" && event["id"] == end["id"]);
        let (cause, effect) = (around(begins.expect("a flow start")), around(end));
        assert_eq!(effect["event"], format!("#{}", end["id"]));
        assert_eq!(effect["cause"], cause["event"]);
    }
}

#[test]
fn shiviz_gets_clocks_that_grow_by_one() {
    let log = exported("shiviz", STALE);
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
fn diagrams_end_with_the_violation() {
    let lines = exported("jsonl", STALE);
    let mermaid = exported("mermaid", STALE);
    let dot = exported("dot", STALE);
    assert!(mermaid.starts_with("sequenceDiagram\n"));
    assert!(dot.starts_with("digraph past {\n") && dot.ends_with("}\n"));
    let bold = dot.lines().find(|line| line.contains("penwidth=3")).expect("a bold node");
    let number = bold.trim().trim_start_matches('e').split(' ').next().expect("an event number");
    let last = mermaid.lines().last().unwrap_or_default();
    assert!(last.contains(&format!("#35;{number} ")), "{last}");
    assert!(lines.lines().any(|line| line.contains(&format!("\"event\":{number},"))));
}

#[test]
fn the_page_needs_nothing_from_anywhere() {
    let folder = Folder::new("page");
    let path = folder.path().join("page.html").display().to_string();
    let said = squall(&format!("report {STALE} --html {path}"));
    assert_eq!(said.exit, 0);
    let lines: Vec<&str> = said.err.lines().collect();
    assert!(lines[0].starts_with("shrunk from "), "{}", said.err);
    assert!(lines[1].starts_with("changed: "), "{}", said.err);
    assert_eq!(lines.last(), Some(&format!("report written to {path}").as_str()));
    assert_eq!(folder.names(), ["page.html"]);
    let page = std::fs::read_to_string(&path).expect("file was written");
    for word in ["http://", "https://", "<link", "src=", "@import"] {
        assert!(!page.contains(word), "the page has {word}");
    }
    for word in [
        "VIOLATED",
        "<h2>Properties</h2>",
        "\"role\"",
        "<title>office/bugs/stale · seed 4 · shrunk to seed ",
        "<svg class=\"diagram\"",
        "squall replay office/bugs/stale --seed 4",
        "<p class=\"quiet\">clerks answer by themselves</p>",
        "<p class=\"quiet\">shrunk from office/bugs/stale, seed 4</p>",
    ] {
        assert!(page.contains(word), "the page lacks {word}");
    }
    let said = squall(&format!("report {STALE} --html {path}/no"));
    assert_eq!(said.exit, 2);
    assert_eq!(folder.names(), ["page.html"]);
}

/// A user who lacks the protocol's code can still generate the report from a trace.
#[test]
fn the_page_of_a_trace_has_the_seed_of_the_repro_beside_it() {
    let folder = Folder::new("page-of-trace");
    let path = |end: &str| folder.path().join(format!("small.{end}")).display().to_string();
    let (repro, trace) = (path("json"), path("trace"));
    assert_eq!(squall(&format!("shrink {STALE} --out {repro}")).exit, 0);
    assert_eq!(squall(&format!("run {repro} --trace {trace}")).exit, 0);
    let title = || {
        assert_eq!(squall(&format!("report {trace}")).exit, 0);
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
fn only_values_and_sentences_of_the_page_may_break_within_words() {
    let folder = Folder::new("narrow-page");
    let path = folder.path().join("page.html").display().to_string();
    assert_eq!(squall(&format!("report {STALE} --quick --html {path}")).exit, 0);
    let page = std::fs::read_to_string(&path).expect("file was written");
    let breaking = page.lines().filter(|line| line.contains("-wrap:") || line.contains("-break:"));
    let want = "#state td:last-child, .story td:last-child { overflow-wrap: anywhere; }";
    assert_eq!(breaking.collect::<Vec<_>>(), [want]);
    assert!(page.contains(".story td:last-child { min-width: 16rem; }"));
}
