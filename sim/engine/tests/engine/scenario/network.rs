//! Tests of the validation errors for `[network]`, `[[network.links]]` and link faults.

use super::{MINIMAL, assert_file_validation, assert_validation};

const ZONED_CLUSTER: &str = "nodes = 5\nclients = 1\nzones = [\"a\", \"b\", \"c\"]";

fn assert_validation_with_zones(text: &str, want: &str) {
    assert_file_validation(&format!("{}{text}", MINIMAL.replace("nodes = 5", ZONED_CLUSTER)), want);
}

#[test]
fn link_overrides_are_validated() {
    let link = |link: &str, want: &str| {
        assert_validation_with_zones(&format!("[[network.links]]\n{link}"), want)
    };
    link("between = [\"a\", \"b\"]\nlatency = \"40ms\"\nloss = \"1%\"", "fine");
    link("from = [\"n1\", \"c1\"]\nto = \"all\"\nbandwidth = \"1MB/s\"", "fine");
    link(
        "latency = \"1ms\"",
        "s.toml:9:1: a link needs two endpoints: `between`, or `from` and `to`",
    );
    link("from = \"n1\"", "s.toml:9:1: a link needs two endpoints: `between`, or `from` and `to`");
    link("between = [\"a\"]", "s.toml:10:11: `between` needs 2 endpoints, found 1");
    link(
        "between = [\"a\", \"b\"]\nto = \"n1\"",
        "s.toml:10:1: `between` (both directions) cannot be combined with `from` or `to`",
    );
    link(
        "from = \"n1\"\nto = [\"n2\", \"n8\"]",
        "s.toml:11:13: no node is called `n8`; there are n1..n5",
    );
    link("from = \"leader\"\nto = \"n2\"", "s.toml:10:8: `leader` is not fixed for the whole run");
    link(
        "form = \"n1\"",
        "s.toml:10:1: unknown key `form` in [[network.links]]; did you mean `from`?",
    );
}

#[test]
fn network_settings_are_validated() {
    assert_validation_with_zones("[network]\nzones = \"three-continents\"", "fine");
    assert_validation(
        "[network]\nzones = \"three-continents\"",
        "s.toml:8:9: this latency preset needs 3 zones, but `cluster.zones` has 0",
    );
    assert_validation("[network]\nzones = \"one-datacentre\"", "fine");
    assert_validation(
        "[network]\nzones = \"mars\"",
        "s.toml:8:9: `mars` is not a valid value for `zones`; expected `one-datacentre`, \
         `three-zones` or `three-continents`",
    );
    assert_validation(
        "[network]\nlatency = { log_normal = { median = \"1ms\", p99 = \"9ms\" } }",
        "fine",
    );
    assert_validation(
        "[network]\nlatency = { log_normal = { median = \"9ms\", p99 = \"1ms\" } }",
        "s.toml:8:11: expected 0s < median <= p99, found 9ms and 1ms",
    );
    assert_validation(
        "[network]\nbandwidth = \"1Mbit\"",
        "s.toml:8:13: `1Mbit` is not a rate of data such as `10MB/s`",
    );
    assert_validation(
        "[network]\nbandwidth = \"0B/s\"",
        "s.toml:8:13: `bandwidth` must be at least 1B/s",
    );
    assert_validation(
        "[network]\nbandwidth = { rate = \"1MB/s\", queue = \"lots\" }",
        "s.toml:8:39: `lots` is not an amount of data such as `64kB` or `1MB`",
    );
    assert_validation(
        "[network]\nbandwidth = { queue = \"64kB\" }",
        "s.toml:8:13: missing key `rate` in [network.bandwidth]",
    );
    assert_validation("[network.stream]\nretransmit = \"1s\"\nbuffer = 5", "fine");
    assert_validation(
        "[network.stream]\nretransmit = \"0s\"",
        "s.toml:8:14: `retransmit` must be longer than 0s",
    );
    assert_validation(
        "[network]\nstream = { session_timeout = \"199ms\" }",
        "s.toml:8:30: `session_timeout` must be at least `retransmit` (200ms)",
    );
    assert_validation(
        "[network]\nstream = { session_timeout = \"0s\" }",
        "s.toml:8:30: `session_timeout` must be longer than 0s",
    );
    assert_validation("[network.stream]\nbuffer = 0", "s.toml:8:10: `buffer` must be at least 1");
    assert_validation(
        "[network.stream]\nbufer = 9",
        "s.toml:8:1: unknown key `bufer` in [network.stream]; did you mean `buffer`?",
    );
    assert_validation(
        "[network]\ncorruption = 1",
        "s.toml:8:14: expected a ratio such as \"1%\" or \"5ppm\", found the integer 1",
    );
}

#[test]
fn link_faults_are_validated() {
    let fault = |fault: &str, want: &str| {
        assert_validation(&format!("[[faults]]\nat = \"1s\"\n{fault}"), want)
    };
    fault("nodes = \"n1\"\ndegrade = { loss = \"9%\" }", "fine");
    fault("degrade = { from = \"leader\", loss = \"9%\" }\nwithin = \"1s\"", "fine");
    fault("lag = { to = \"random 2\", by = \"1s..2s\" }", "fine");
    fault("hold = { between = [\"n1\", \"all\"] }", "fine");
    fault("clog = {}", "s.toml:7:1: missing key `nodes` in [[faults]]");
    fault(
        "nodes = \"n1\"\nclog = { to = \"n2\" }",
        "s.toml:9:1: `clog` already specifies its links; remove `nodes`",
    );
    fault(
        "nodes = \"n1\"\ndegrade = {}",
        "s.toml:10:11: choose at least one link setting to degrade, such as `loss`",
    );
    fault(
        "nodes = \"n1\"\nlag = { bye = \"1s\" }",
        "s.toml:10:9: unknown key `bye` in [faults.lag]; did you mean `by`?",
    );
    fault(
        "hold = { from = [\"n1\", \"n9\"] }",
        "s.toml:9:24: no node is called `n9`; there are n1..n5",
    );
    fault(
        "hold = { from = \"others\" }",
        "s.toml:9:17: `others` is only valid in a partition group",
    );
    assert_validation(
        "[chaos]\nlag = { every = \"1s\", for = \"1s\", by = \"0s\" }",
        "s.toml:8:40: `by` must be longer than 0s",
    );
    assert_validation(
        "[chaos]\ndegrade = { every = \"1s\", for = \"1s\" }",
        "s.toml:8:11: choose at least one link setting to degrade, such as `loss`",
    );
    assert_validation(
        "[chaos]\nclog = { every = \"1s\", fro = \"1s\" }",
        "s.toml:8:24: unknown key `fro` in [chaos.clog]; did you mean `for`?",
    );
}
