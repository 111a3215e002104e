//! Tests of the validation errors for triggers and other fault start conditions.

use super::validation::assert_fault_validation;

#[test]
fn trigger_keys_are_validated() {
    let when = |keys: &str, want: &str| {
        assert_fault_validation(
            &format!("nodes = \"it\"\ncrash = {{}}\nwhen = {{ {keys} }}"),
            want,
        );
    };
    when("role = \"leader\", changed = true, nth = 2, within = \"5s\"", "fine");
    when("nodes = \"leader\", point = \"after-sync\", file = \"log\", nth = 3", "fine");
    when("event = \"leader-change\"", "fine");
    when("message = \"Append\", point = \"before-send\", file = \"x\", required = true", "fine");
    when(
        "rol = \"leader\"",
        "s.toml:12:10: unknown key `rol` in [faults.when]; did you mean `role`?",
    );
    when(
        "point = \"aftersync\"",
        "s.toml:12:18: `aftersync` is not a valid value for `point`; did you mean `after-sync`?",
    );
    when("role = \"laeder\"", "s.toml:12:17: raft has no role `laeder`; did you mean `leader`?");
    when(
        "event = \"tmier\"",
        "s.toml:12:18: `tmier` is neither an event nor a mark; did you mean `timer`?",
    );
    when(
        "nodes = \"n9\", event = \"timer\"",
        "s.toml:12:18: no node is called `n9`; there are n1..n5",
    );
    when(
        "nodes = \"random 2\", event = \"timer\"",
        "s.toml:12:18: `random 2` cannot be watched; name nodes, a kind or a role",
    );
    when(
        "nodes = \"n1\"",
        "s.toml:12:1: this trigger can never fire; expected `event`, `role`, `field`, `message`, \
         `prints` or `point`",
    );
    when(
        "event = \"timer\", changed = true",
        "s.toml:12:27: `changed` needs a `role` or a `field`",
    );
    when("event = \"timer\", file = \"log\"", "s.toml:12:27: `file` needs a `point`");
    when("event = \"timer\", nth = 0", "s.toml:12:33: `nth` must be at least 1");
    when(
        "event = \"timer\", nth = -1",
        "s.toml:12:33: expected an integer that is 0 or more, found the integer -1",
    );
    when("event = \"timer\", within = \"0s\"", "s.toml:12:36: `within` must be longer than 0s");
    assert_fault_validation(
        "at = \"1s\"\nnodes = \"it\"\ncrash = {}",
        "s.toml:9:1: `it` is the node that fired the trigger, but this fault has no `when`",
    );
    assert_fault_validation(
        "at = \"1s\"\nwhen = { event = \"timer\" }\nnodes = \"n1\"\ncrash = {}",
        "s.toml:11:1: a fault must have exactly one start, found `at` and `when`",
    );
}

#[test]
fn pinned_start_conditions_are_validated() {
    let with = |start: &str, want: &str| {
        assert_fault_validation(&format!("nodes = \"n1\"\ncrash = {{}}\n{start}"), want);
    };
    with("at = \"1s\"\npast = 12", "fine");
    with("handler = 12", "fine");
    with("after_step = 12", "fine");
    with("step = 12\nof = \"n2\"", "fine");
    with("handler = 1\npast = 12", "s.toml:13:1: `past` needs `at`");
    with("after_step = 0", "s.toml:12:14: `after_step` must be at least 1");
    with("step = 3\nof = \"n9\"", "s.toml:13:6: no node is called `n9`");
    with("at = \"1s\"\nof = \"n2\"", "s.toml:13:1: `of` needs `step` or `after_step`");
}

/// Validates a fault on n1 with the extra `keys`, which start at line 12 of the scenario.
fn assert_keys(keys: &str, want: &str) {
    assert_fault_validation(&format!("at = '1s'\nnodes = 'n1'\n{keys}"), want);
}

#[test]
fn malformed_comparisons_are_rejected() {
    let operator = "unknown operator; expected `=`, `!=`, `<`, `<=`, `>` or `>=`";
    for (field, want) in [
        ("commit=>2", operator),
        ("commit==2", operator),
        ("commit<>2", operator),
        ("commit>=many", "`many` is not a number; only `=` and `!=` compare text"),
        ("commit<NaN", "`NaN` is not a number; only `=` and `!=` compare text"),
        (">2", "`field` must begin with the name of a field"),
    ] {
        let keys = format!("until.field = '{field}'\ncrash = {{}}");
        assert_keys(&keys, &format!("s.toml:12:15: {want}"));
    }
}

#[test]
fn until_and_message_are_rejected_where_they_cannot_work() {
    for (kind, want) in [
        ("restart = {}", "`restart`: it ends when it completes"),
        ("crash.for_good = true", "`crash`: it has `for_good`"),
        ("hold = {}", "`hold`: a message's arrival is fixed when it is sent; use `for`"),
    ] {
        let keys = format!("until = {{ role = 'leader' }}\n{kind}");
        assert_keys(&keys, &format!("s.toml:12:1: `until` cannot end this {want}"));
    }
    for (key, want) in [
        (
            "until.point = 'after-sync'",
            "7: `until` has no `point`; it matches when a handler returns",
        ),
        ("until.nodes = '$old'", "15: `until` cannot watch `$old`; name nodes, a kind or a role"),
        ("message = 'Vote'", "1: `message` needs `degrade`, `lag`, `hold` or `clog`"),
    ] {
        assert_keys(&format!("{key}\npause = {{}}"), &format!("s.toml:12:{want}"));
    }
}
