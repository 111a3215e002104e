//! Checks that a failure explains itself: the excerpt, `explain` and the replay open at the same
//! evidence, name each node in one way, and format values for people.

use super::shell::Output;
use serde_json::Value;

/// Asserts that the excerpt in `verdict` shows the evidence of `run`, and that the replay's first
/// `screen` opens at the same event.
pub(super) fn assert_evidence_is_shown(run: &Value, verdict: &Output, screen: &Output) {
    let marked: Vec<&str> = verdict.stdout.lines().filter(|it| it.starts_with("  > ")).collect();
    let [focus_line] = marked[..] else { panic!("expected one marked event: {verdict}") };
    let focus = focus_line.split_whitespace().nth(1).expect("the line has an event");
    let watch = verdict.suggested_command("watch");
    assert!(watch.ends_with(&format!("--at {}", &focus[1..])), "{verdict}");
    let cursor = screen.stdout.lines().find(|line| line.starts_with('▌'));
    assert!(cursor.is_some_and(|line| line.contains(&format!("{focus} "))), "{verdict}{screen}");

    let witnesses = run["violation"]["witnesses"].as_array().map_or(&[][..], Vec::as_slice);
    let is_before_violation = |it: &&Value| it.as_u64() <= run["violation"]["event"].as_u64();
    for witness in witnesses.iter().rev().take(10).filter(is_before_violation) {
        assert!(excerpt_events(verdict).contains(&format!("#{witness}").as_str()), "{verdict}");
    }
    if verdict.stdout.contains("the check fails at") {
        assert!(!witnesses.is_empty(), "a late failure cites no event: {verdict}");
    }
}

/// Asserts that the story of `explain` includes every fault that the failure needs.
pub(super) fn assert_story_has_needed_faults(explain: &Output) {
    let Some((story, needs)) = explain.stdout.split_once("\nneeds\n") else {
        // `explain` omits the section only if the plan has nothing but thread delays to remove.
        assert!(explain.stdout.contains("\nthreads\n"), "no section `needs`: {explain}");
        return;
    };
    let faults =
        needs.lines().filter(|it| it.starts_with("  fault ") && !it.ends_with("not needed"));
    for fault in faults {
        let event = fault.split_whitespace().find(|word| word.starts_with("(#"));
        assert!(event.is_some_and(|event| story.contains(event)), "{fault}: {explain}");
    }
}

/// Asserts that `output` has no raw nanoseconds, no plural after 1, and no id such as `n3` unless
/// that is how the nodes are named.
pub(super) fn assert_text_is_readable(output: &Output, has_node_kinds: bool) {
    let text = &output.stdout;
    for raw in ["Span(", "WallTime(", "LocalTime(", " 1 runs", " 1 events", " 1 faults"] {
        assert!(!text.contains(raw), "`{raw}` in {output}");
    }
    let is_number = |word: &str| !word.is_empty() && word.bytes().all(|it| it.is_ascii_digit());
    // A truncated word may look like an id or a duration, so it keeps its ellipsis.
    for word in text.split(|c: char| !c.is_alphanumeric() && c != '…') {
        let nanos = word.strip_suffix("ns").filter(|digits| digits.len() > 4);
        assert!(!nanos.is_some_and(is_number), "`{word}` in {output}");
        let is_id = word.strip_prefix('n').is_some_and(is_number);
        assert!(!(is_id && has_node_kinds), "`{word}` in {output}");
    }
}

/// Asserts that no two lanes of a replay screen have the same label.
pub(super) fn assert_lane_labels_are_unique(screen: &Output) {
    let header = screen.stdout.lines().find(|line| line.trim_start().starts_with("seq "));
    let mut labels: Vec<&str> = header.expect("the screen has lanes").split_whitespace().collect();
    let count = labels.len();
    labels.sort_unstable();
    labels.dedup();
    assert_eq!(labels.len(), count, "{screen}");
}

fn excerpt_events(verdict: &Output) -> Vec<&str> {
    let lines = verdict.stdout.lines().filter_map(|line| line.get(3..));
    lines.filter_map(|line| line.split_whitespace().next()).collect()
}
