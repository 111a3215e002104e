//! Tests of the validation errors for `[measures]` and `[budget]`, including their source
//! locations.

use super::{MINIMAL, assert_file_validation, assert_validation};

#[test]
fn measure_bounds_are_validated() {
    let gossip = MINIMAL.replace("raft", "gossip");
    assert_file_validation(
        &format!("{gossip}[measures]\nlatency = {{ max = \"1s\" }}"),
        "s.toml:8:1: gossip has no measure `latency`; expected `messages-per-node-per-second`",
    );
    assert_validation(
        "[measures]\nlatncy = { max = \"1s\" }",
        "s.toml:8:1: raft has no measure `latncy`; did you mean `latency`?",
    );
    assert_validation(
        "[measures]\nlatency = { max = 5 }",
        r#"s.toml:8:19: `latency` is measured in a duration such as "800ms", not `5`"#,
    );
    assert_validation(
        "[measures]\nlatency = {}",
        "s.toml:8:1: `latency` has no bound; add one, or set `report = true` to only print it",
    );
    assert_validation("[measures]\nlatency = { report = true }", "fine");
    assert_validation(
        "[measures]\ngoodput = { min = \"9/s\", max = \"8/s\" }",
        "s.toml:8:19: `min` (9/s) is greater than `max` (8/s)",
    );
    assert_validation(
        "[measures]\ngoodput = { min = \"9/s\", within = \"8s\" }",
        "s.toml:8:26: `within` needs `after`, the phase or fault from whose end it counts",
    );
    assert_validation(
        "[measures]\ngoodput = { min = \"9/s\", after = \"surge\" }",
        "s.toml:8:34: no phase or fault is called `surge`; there are none",
    );
    assert_validation(
        "[measures]\nfree = { min = 1, max = \"8s\" }",
        "s.toml:8:25: `free` is measured in a number such as 12 or 0.5, not `8s`",
    );
}

#[test]
fn fault_budget_is_validated() {
    assert_validation(
        "[budget]\ndwon = 2",
        "s.toml:8:1: unknown key `dwon` in [budget]; did you mean `down`?",
    );
    assert_validation(
        "[budget]\ndown = \"two\"",
        "s.toml:8:8: expected a number of nodes, or a table with a number for each kind, found \
         the text `two`",
    );
    assert_validation("[budget]\ncut = { node = 2 }", "fine");
    assert_validation(
        "[budget]\nwiped = { nod = 2 }",
        "s.toml:8:11: raft has no node kind `nod`; did you mean `node`?",
    );
}
