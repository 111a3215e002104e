//! Tests of comparisons in triggers, of the keys `until` and `message`, and of restarts without
//! effect.

use crate::script::{Script, plan, plan_for, run, run_over_streams};
use squall_engine::subject::{ProtocolSubject, Subject};

/// n1 enters term 1 at 0 ms, term 9 at 10 ms and term 11 at 20 ms. It sends to n2 at each change.
const TERMS: &str = "n1 start: role follower 1; set t 10ms; set u 20ms
    n1 timer t: role follower 9; send n2 a; send n2 b
    n1 timer u: role leader 11; send n2 b\n";

/// Returns the times, in milliseconds, of the lines that contain `text`.
fn times(transcript: &str, text: &str) -> String {
    let lines = transcript.lines().filter(|line| line.contains(text));
    lines.filter_map(|line| line.split(' ').next()).collect::<Vec<_>>().join(" ")
}

fn crash_of_n3(keys: &str) -> String {
    format!("{TERMS}fault {{ nodes = 'n3', crash = {{}}, {keys} }}")
}

#[test]
fn comparison_fires_when_the_value_skips_its_threshold() {
    for (field, want) in [("term>=10", "20"), ("term!=1", "10"), ("term>11", "")] {
        let script = crash_of_n3(&format!("when = {{ nodes = 'n1', field = '{field}' }}"));
        assert_eq!(times(&run(&script).transcript, "+ crash"), want, "{field}");
    }
}

#[test]
fn comparison_of_a_missing_field_is_an_error() {
    let error = |keys: &str| {
        let result = ProtocolSubject::<Script>::new().run(&plan(&crash_of_n3(keys), 1), None);
        result.err().map(|error| error.0)
    };
    let want = "`crash-1` cannot test `trem>1`: no watched node showed `trem`, only term, x";
    for keys in ["when.field = 'trem>1'", "at = '500ms', until.field = 'trem>1'"] {
        assert_eq!(error(keys), Some(format!("script: {want}")));
    }
    assert_eq!(error("at = '500ms', until.field = 'term>99'"), None);
}

#[test]
fn until_sees_only_handlers_after_the_fault_begins() {
    for (keys, want) in [
        ("at = '5ms', until.field = 'term>=10'", "20"),
        ("at = '15ms', until.message = 'b'", "21"),
        ("at = '5ms', until = { event = 'timer', nth = 2 }", "20"),
        ("when.event = 'timer', until.event = 'timer'", "20"),
        ("at = '5ms', until = { field = 'term', changed = true }", "10"),
        ("at = '5ms', until = { nodes = 'n1', role = 'follower', changed = true }", ""),
        ("at = '5ms', until = { role = 'leader', within = '15ms' }", ""),
    ] {
        let result = run(&crash_of_n3(keys));
        assert_eq!(times(&result.transcript, "n3 restarts"), want, "{keys}");
        assert_eq!(result.outcome.unfired == ["crash-1.until"], want.is_empty(), "{keys}");
    }
}

#[test]
fn fault_ends_at_the_first_of_until_duration_and_calm() {
    for (keys, want) in
        [("for = '2ms'", "7"), ("for = '99ms'", "15"), ("through_calm = true", "20")]
    {
        let script = format!(
            "{TERMS}set scenario.calm=985ms
            fault {{ at = '5ms', nodes = 'n3', pause = {{}}, until.role = 'leader', {keys} }}"
        );
        assert_eq!(times(&run(&script).transcript, "- pause"), want, "{keys}");
    }
}

fn fault_on_kind(kind: &str, keys: &str) -> String {
    format!("{TERMS}fault {{ at = '5ms', nodes = 'all', message = '{kind}', {keys} }}")
}

#[test]
fn link_fault_affects_only_its_kind_of_message() {
    for (keys, want) in [
        ("degrade.loss = '100%'", ""),
        ("lag.by = '3ms'", "14"),
        ("for = '25ms', hold = {}", "30"),
        ("for = '25ms', clog = {}", "31"),
    ] {
        let result = run(&fault_on_kind("a", keys));
        assert_eq!(times(&result.transcript, "gets a"), want, "{keys}");
        assert_eq!(times(&result.transcript, "gets b"), "11 21", "{keys}");
        assert_eq!(times(&result.transcript, "only a"), "5", "{keys}");
        assert_eq!(result.outcome.strikes[0].no_effect, None);
        let unmatched = run(&fault_on_kind("z", keys)).outcome.strikes.remove(0);
        assert_eq!(unmatched.no_effect.as_deref(), Some("no `z` was sent on its links"));
    }
}

#[test]
fn stream_keeps_its_order_behind_a_selected_message() {
    let result = run_over_streams(plan_for::<true>(&fault_on_kind("a", "lag.by = '3ms'"), 1));
    assert_eq!(times(&result.transcript, "gets b"), "14 21");
}

#[test]
fn restart_has_no_effect_unless_it_stops_or_boots_a_node() {
    for (nodes, down, want) in [
        ("'n3'", "1ms", Some("its nodes are already down")),
        ("['n2', 'n3']", "1ms", None),
        ("'n3'", "90ms", None),
    ] {
        let script = format!(
            "fault {{ at = '1ms', nodes = 'n3', crash.down = '50ms' }}
            fault {{ at = '5ms', nodes = {nodes}, restart.down = '{down}' }}"
        );
        assert_eq!(run(&script).outcome.strikes[1].no_effect.as_deref(), want, "{script}");
    }
}
