//! Tests of the validation errors for `[measures]` and `[budget]`, including their source
//! locations.

use super::{LEAST, check, check_file};

#[test]
fn measures() {
    let gossip = LEAST.replace("raft", "gossip");
    check_file(
        &format!("{gossip}[measures]\nlatency = {{ max = \"1s\" }}"),
        "s.toml:8:1: gossip has no measure `latency`; expected `messages-per-node-per-second`",
    );
    check(
        "[measures]\nlatncy = { max = \"1s\" }",
        "s.toml:8:1: raft has no measure `latncy`; did you mean `latency`?",
    );
    check(
        "[measures]\nlatency = { max = 5 }",
        r#"s.toml:8:19: `latency` is measured in a duration such as "800ms", not `5`"#,
    );
    check(
        "[measures]\nlatency = {}",
        "s.toml:8:1: `latency` has no bound; `report = true` prints it unjudged",
    );
    check("[measures]\nlatency = { report = true }", "fine");
    check(
        "[measures]\ngoodput = { min = \"9/s\", max = \"8/s\" }",
        "s.toml:8:19: nothing is at least 9/s and at most 8/s",
    );
    check(
        "[measures]\ngoodput = { min = \"9/s\", within = \"8s\" }",
        "s.toml:8:26: `within` counts from the end of what `after` names, which is missing",
    );
    check(
        "[measures]\ngoodput = { min = \"9/s\", after = \"surge\" }",
        "s.toml:8:34: no phase or fault is called `surge`; there are none",
    );
    check(
        "[measures]\nfree = { min = 1, max = \"8s\" }",
        "s.toml:8:25: `free` is measured in a number such as 12 or 0.5, not `8s`",
    );
}

#[test]
fn budget() {
    check("[budget]\ndwon = 2", "s.toml:8:1: unknown key `dwon` in [budget]; did you mean `down`?");
    check(
        "[budget]\ndown = \"two\"",
        "s.toml:8:8: expected a number of nodes, or a table with a number for each kind, found \
         the text `two`",
    );
    check("[budget]\ncut = { node = 2 }", "fine");
    check(
        "[budget]\nwiped = { nod = 2 }",
        "s.toml:8:11: raft has no kind of nodes called `nod`; did you mean `node`?",
    );
}
