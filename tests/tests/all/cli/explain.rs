//! End-to-end tests of the text and JSON output of `squall explain`, using a known bug.

use super::desk::{Folder, WORDY, World, say_in, squall};
use serde_json::Value;

/// Shrinks a run with the stale-read bug and returns the path of the repro.
fn small(folder: &Folder) -> String {
    let path = folder.path().join("small.json").display().to_string();
    let said = squall(&format!("shrink office/bugs/stale --seed 4 --out {path}"));
    assert_eq!(said.exit, 0, "{}", said.err);
    path
}

#[test]
fn the_page_has_the_diagram_the_story_and_what_is_needed() {
    let folder = Folder::new("explain");
    let path = small(&folder);
    let said = squall(&format!("explain {path}"));
    assert_eq!((said.exit, said.err.as_str()), (0, ""), "{}", said.out);
    for title in ["space-time", "story", "needs", "inevitable", "closest passing run"] {
        assert!(said.out.contains(&format!("\n\n{title}\n")), "{title}: {}", said.out);
    }
    assert!(said.out.contains("asks Write") && said.out.contains("asks Read"), "{}", said.out);
    assert!(said.out.contains('►') && said.out.contains('○'), "{}", said.out);
}

#[test]
fn every_operation_of_a_shrunk_run_is_needed_and_at_its_end_nothing_can_be_drawn_anew() {
    let folder = Folder::new("explain-json");
    let path = small(&folder);
    let said = squall(&format!("explain {path} --json"));
    let value: Value = serde_json::from_str(&said.out).expect("a single JSON object");
    assert_eq!((&value["version"], &value["kind"]), (&1.into(), &"explain".into()));
    let ingredients = value["ingredients"].as_array().expect("a list");
    let operations = ingredients.iter().filter(|one| one["kind"] == "operation");
    assert!(operations.clone().count() >= 2, "{ingredients:?}");
    for one in operations {
        assert_ne!(one["without"], "same", "{one}");
    }
    let moments = value["moments"].as_array().expect("a list");
    let share = |moment: &Value| (moment["failing"].as_u64(), moment["runs"].as_u64());
    assert_eq!(moments.last().map(share), Some((Some(64), Some(64))));
    let first = moments.first().and_then(|moment| moment["failing"].as_u64());
    assert!(first < Some(64), "{moments:?}");
    assert!(!value["jumps"].as_array().expect("a list").is_empty());
    let nearest = &value["nearest"];
    assert!(nearest["change"].as_str().is_some_and(|change| change.starts_with("without ")));
    assert_ne!(nearest["fails"][0], nearest["passes"][0]);
    // Every step of the story must appear in the run's event log.
    let log = squall(&format!("run {path} --events")).out;
    for step in value["story"].as_array().expect("a list") {
        let text = step["text"].as_str().expect("a string");
        assert!(log.contains(text), "{text}");
    }
}

#[test]
fn in_a_pipe_the_page_is_whole_and_on_a_terminal_it_fits() {
    let explained = |columns| {
        let explain = format!("explain {WORDY} --no-shrink");
        let world = World { columns, ..World::default() };
        say_in(&squall_scenarios::catalogue(), &explain, &world).out
    };
    let piped = explained(None);
    assert!(!piped.contains('…') && piped.lines().any(|line| line.len() > 300), "{piped}");
    for columns in [80, 100] {
        let shown = explained(Some(columns));
        let wide = shown.lines().filter(|line| line.chars().count() > columns.into());
        assert_eq!(wide.collect::<Vec<_>>(), Vec::<&str>::new(), "{columns}");
    }
}

#[test]
fn the_nearest_run_passes() {
    let folder = Folder::new("explain-nearest");
    let path = small(&folder);
    let said = squall(&format!("explain {path} --json"));
    let value: Value = serde_json::from_str(&said.out).expect("a single JSON object");
    let text = std::fs::read_to_string(&path).expect("file was written");
    let mut repro: Value = serde_json::from_str(&text).expect("valid JSON");
    repro["plan"] = value["nearest"]["plan"].clone();
    let near = folder.with("near.json", repro.to_string());
    let run = squall(&format!("run {near}"));
    assert!(run.out.contains("passed, but a violation was expected"), "{}", run.out);
}

#[test]
fn what_passes_has_nothing_to_explain() {
    let said = squall("explain office/quiet --seed 4");
    let want = "squall: office/quiet: nothing to explain: no property was violated (passed)\n";
    assert_eq!((said.exit, said.err.as_str()), (2, want));
}

#[test]
fn a_trace_leads_to_the_repro_beside_it() {
    let folder = Folder::new("explain-trace");
    let trace = folder.with("found.trace", "");
    let said = squall(&format!("explain {trace}"));
    let want = format!("squall: {trace} is a trace; use a repro, or a scenario with --seed\n");
    assert_eq!((said.exit, said.err), (2, want));
    let repro = folder.with("found.json", "");
    let said = squall(&format!("explain {trace}"));
    let want = format!("squall: {trace} is a trace; use the repro next to it, {repro}\n");
    assert_eq!((said.exit, said.err), (2, want));
}
