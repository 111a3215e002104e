//! Tests of scenarios that parse but are invalid for their protocol. Each case checks the error
//! message and its source location.

use super::{MINIMAL, assert_file_validation, assert_validation};

fn assert_validation_with_calm(text: &str, want: &str) {
    assert_file_validation(
        &MINIMAL
            .replace("\"30s\"", "\"30s\"\ncalm = \"10s\"")
            .replace("nodes = 5", &format!("nodes = 5\nclients = 3\n{text}")),
        want,
    );
}

pub(super) fn assert_fault_validation(rest: &str, want: &str) {
    assert_validation_with_calm(&format!("[[faults]]\n{rest}"), want);
}

#[test]
fn scenario_table_is_validated() {
    let with = |line: &str| MINIMAL.replace("duration = \"30s\"", line);
    assert_file_validation(
        &with("duration = \"0s\""),
        "s.toml:4:12: `duration` must be longer than 0s",
    );
    assert_file_validation(
        &with("duration = \"5s\"\ncalm = \"6s\""),
        "s.toml:5:8: the calm (6s) is longer than the run (5s)",
    );
    assert_file_validation(
        &with("duration = \"5s\"\nexpect = { violated = \"log-maching\" }"),
        "s.toml:5:23: raft has no property `log-maching` to violate; did you mean `log-matching`?",
    );
    assert_file_validation(
        &with("duration = \"5s\"\nexpect = { violated = \"two-leaders\" }"),
        "s.toml:5:23: raft has no property `two-leaders` to violate; expected `election-safety`, \
         `log-matching`, `all-applied`, `linearizable`, `progress`, `service`, `roles` or \
         `panic`",
    );
    assert_file_validation(&with("duration = \"5s\"\nexpect = { violated = \"panic\" }"), "fine");
    assert_file_validation(
        &with("duration = \"5s\"\nexpect = { violated = \"panic\", or = [\"log-maching\"] }"),
        "s.toml:5:38: raft has no property `log-maching` to violate; did you mean `log-matching`?",
    );
    assert_file_validation(
        &MINIMAL.replace("raft", "raftt"),
        "s.toml:3:12: the scenario is for `raftt`, not `raft`",
    );
}

#[test]
fn cluster_size_and_node_kinds_are_validated() {
    let with = |line: &str| MINIMAL.replace("nodes = 5", line);
    assert_file_validation(&with("nodes = 0"), "s.toml:6:9: `nodes` must be at least 1");
    assert_file_validation(
        &with("nodes = 1000001"),
        "s.toml:6:9: 1000001 nodes and 0 clients exceed the limit of 1000000",
    );
    // The node count is validated before any node is assigned to a zone.
    assert_file_validation(
        &with("nodes = 4294967295\nclients = 4294967295\nzones = [\"a\", \"b\"]"),
        "s.toml:6:9: 4294967295 nodes and 4294967295 clients exceed the limit of 1000000",
    );
    assert_file_validation(
        &with("nodes = 5\nclients = 1000000"),
        "s.toml:7:11: 5 nodes and 1000000 clients exceed the limit of 1000000",
    );
    assert_file_validation(
        &with("nodes = { raft = 5 }"),
        "s.toml:6:9: raft has a single node kind: write a number",
    );
    let relay = |line: &str| with(line).replace("raft", "relay");
    assert_file_validation(&relay("nodes = { proxy = 1, backend = 4 }"), "fine");
    assert_file_validation(
        &relay("nodes = 5"),
        "s.toml:6:9: relay has several kinds of nodes: write { proxy = …, backend = … } instead \
         of 5",
    );
    assert_file_validation(
        &relay("nodes = { proxy = 0, backend = 0 }"),
        "s.toml:6:9: `nodes` must be at least 1",
    );
    assert_file_validation(
        &relay("nodes = { proxy = 1 }"),
        "s.toml:6:9: missing node count for kind `backend`",
    );
    assert_file_validation(
        &relay("nodes = { proxy = 1, bakend = 4 }"),
        "s.toml:6:22: relay has no node kind `bakend`; did you mean `backend`?",
    );
    assert_file_validation(
        &relay("[cluster.nodes]\nproxy = 1\nbackend = 1\nstore = 1"),
        "s.toml:9:1: relay has no node kind `store`; expected `proxy` or `backend`",
    );
    assert_file_validation(
        &with("nodes = 5\nclients = 1").replace("raft", "gossip"),
        "s.toml:7:11: gossip has no operations for clients to invoke",
    );
}

#[test]
fn fault_kind_is_validated() {
    assert_fault_validation(
        "at = \"1s\"",
        "s.toml:9:1: this fault has no kind; expected `partition`, `crash`, `pause`, `degrade`, \
         `lag`, `clog`, `hold`, `wipe`, `restart`, `slow`, `disk`, `clock`, `chance`, `join`, \
         `membership`, `connection`, `address`, `dns`, `damage`, `exhaust` or `stall`",
    );
    assert_fault_validation(
        "at = \"1s\"\nnodes = \"n1\"\ncrash = {}\npause = {}",
        "s.toml:13:1: a fault must have exactly one kind, found `crash` and `pause`",
    );
    assert_fault_validation(
        "at = \"1s\"\ncrash = {}",
        "s.toml:9:1: missing key `nodes` in [[faults]]",
    );
    assert_fault_validation(
        "at = \"1s\"\nnodes = \"n1\"\npartition = \"halves\"",
        "s.toml:11:1: `partition` does not accept `nodes`; specify its targets in `isolate` or \
         `groups`",
    );
    assert_fault_validation(
        "at = \"1s\"\nnodes = \"n1\"\nfor = \"2s\"\ncrash = {}",
        r#"s.toml:12:1: `crash` has no `for`; write `crash = { down = "2s" }`"#,
    );
}

#[test]
fn fault_start_condition_is_validated() {
    assert_fault_validation(
        "nodes = \"n1\"\ncrash = {}",
        "s.toml:9:1: `crash-1` has no start; expected `at`, `step`, `when` or `after`",
    );
    assert_fault_validation(
        "at = \"1s\"\nstep = 4\nnodes = \"n1\"\ncrash = {}",
        "s.toml:11:1: a fault must have exactly one start, found `at` and `step`",
    );
    assert_fault_validation(
        "at = \"30s\"\nnodes = \"n1\"\ncrash = {}",
        "s.toml:10:6: `crash-1` begins at 30s, but the run ends at 30s",
    );
    assert_fault_validation(
        "at = \"20s\"\nnodes = \"n1\"\ncrash = {}",
        "s.toml:10:6: `crash-1` begins at 20s, but the calm begins at 20s",
    );
    assert_fault_validation(
        "at = \"19s..21s\"\nnodes = \"n1\"\ncrash = {}",
        "s.toml:10:6: `crash-1` begins at 21s, but the calm begins at 20s",
    );
    assert_fault_validation(
        "at = \"1s\"\ndelay = \"1s\"\nnodes = \"n1\"\ncrash = {}",
        "s.toml:11:1: `delay` needs `after` or `when`",
    );
    assert_fault_validation(
        "step = 0\nnodes = \"n1\"\ncrash = {}",
        "s.toml:10:8: `step` must be at least 1",
    );
    assert_fault_validation(
        "step = 4\nnodes = \"leader\"\ncrash = {}",
        "s.toml:10:1: `step` counts the steps of one node; name it in `nodes`",
    );
    assert_fault_validation(
        "step = 4\nnodes = [\"n1\", \"n2\"]\ncrash = {}",
        "s.toml:10:1: `step` counts the steps of one node; name it in `nodes`",
    );
    assert_fault_validation(
        "step = 4\npartition = { isolate = \"n1\" }",
        "s.toml:10:1: `step` counts the steps of one node; name it in `nodes`",
    );
    assert_fault_validation("step = 4\nnodes = \"n1\"\ncrash = {}", "fine");
}

#[test]
fn fault_dependencies_are_validated() {
    let cut = "[[faults]]\nname = \"cut\"\nat = \"1s\"\nfor = \"1s\"\npartition = \"halves\"\n";
    let then =
        |after: &str| format!("{cut}[[faults]]\nafter = \"{after}\"\nnodes = \"n1\"\ncrash = {{}}");
    assert_validation_with_calm(&then("cut"), "fine");
    assert_validation_with_calm(
        &then("cat"),
        "s.toml:15:9: no fault is called `cat`; did you mean `cut`?",
    );
    assert_validation_with_calm(
        &then("elsewhere"),
        "s.toml:15:9: no fault is called `elsewhere`; expected `cut` or `crash-2`",
    );
    assert_validation_with_calm(
        &then("crash-2"),
        "s.toml:15:9: `crash-2` lasts until the calm; give it an end first",
    );
    assert_validation_with_calm(
        &then("cut").replace("for = \"1s\"\n", ""),
        "s.toml:14:9: `cut` lasts until the calm; give it an end first",
    );
    let link = |name: &str, after: &str| {
        format!(
            "[[faults]]\nname = \"{name}\"\nafter = \"{after}\"\nfor = \"1s\"\npartition = \
             \"halves\"\n"
        )
    };
    assert_validation_with_calm(
        &(link("a", "b") + &link("b", "c") + &link("c", "a")),
        "s.toml:11:9: `b` itself begins after this fault",
    );
    assert_validation_with_calm(
        &(link("a", "a")),
        "s.toml:11:9: `a` itself begins after this fault",
    );
    assert_validation_with_calm(&format!("{cut}{cut}"), "s.toml:15:8: two faults are called `cut`");
}

#[test]
fn fault_targets_are_validated() {
    let nodes = |nodes: &str, want: &str| {
        assert_fault_validation(&format!("at = \"1s\"\npause = {{}}\nnodes = {nodes}"), want)
    };
    nodes("\"n9\"", "s.toml:12:9: no node is called `n9`; there are n1..n5");
    nodes("\"n05\"", "s.toml:12:9: no node is called `n05`; there are n1..n5");
    nodes(
        "\"leadr\"",
        "s.toml:12:9: no node, kind or role is called `leadr`; did you mean `leader`?",
    );
    nodes(
        "\"king\"",
        "s.toml:12:9: no node, kind or role is called `king`; expected n1..n5, leader, candidate, \
         follower, `all` or `random N`",
    );
    nodes("[\"n1\", \"n6\"]", "s.toml:12:16: no node is called `n6`; there are n1..n5");
    nodes("[]", "s.toml:12:9: name at least one node");
    nodes("\"c1\"", "s.toml:12:9: `c1` is a client, but this fault can only target nodes");
    // Clock faults may target clients. However, a client cannot fire a trigger, and `bind` cannot
    // save a client as a target for later faults.
    let clock = |more: &str, want: &str| {
        assert_fault_validation(
            &format!("nodes = \"c1\"\nclock = {{ jump = \"1s\" }}\n{more}"),
            want,
        );
    };
    clock(
        "at = \"1s\"\nbind = \"c\"",
        "s.toml:10:9: `c1` is a client, but this fault can only target nodes",
    );
    clock(
        "when = { nodes = \"c1\" }",
        "s.toml:12:18: `c1` is a client, but this fault can only target nodes",
    );
    nodes("\"others\"", "s.toml:12:9: `others` is only valid in a partition group");
    nodes("\"random 6\"", "s.toml:12:9: `random 6` exceeds the number of nodes (5)");
    nodes("\"random 0\"", "s.toml:12:9: the number after `random` must be at least 1");
    nodes(
        "\"random two\"",
        "s.toml:12:9: no node, kind or role is called `random two`; did you mean `random 2`?",
    );
    nodes("\"random 2\"", "fine");
    nodes(
        "\"$old\"",
        r#"s.toml:12:9: no fault before this one has `bind = "old"`; there are none"#,
    );
    nodes(
        "\"\"",
        "s.toml:12:9: no node, kind or role is called ``; expected n1..n5, leader, candidate, \
         follower, `all` or `random N`",
    );
    let relay = MINIMAL.replace("raft", "relay").replace("= 5", "= { proxy = 1, backend = 4 }");
    let crash =
        |nodes: &str| format!("{relay}[[faults]]\nat = \"1s\"\nnodes = \"{nodes}\"\npause = {{}}");
    assert_file_validation(&crash("backend4"), "fine");
    assert_file_validation(&crash("backend"), "fine");
    assert_file_validation(
        &crash("backend5"),
        "s.toml:9:9: no node is called `backend5`; there are proxy1, backend1..backend4",
    );
    assert_file_validation(
        &crash("n1"),
        "s.toml:9:9: no node, kind or role is called `n1`; expected proxy1, backend1..backend4, \
         `all` or `random N`",
    );
    assert_file_validation(
        &crash("bakend"),
        "s.toml:9:9: no node, kind or role is called `bakend`; did you mean `backend`?",
    );
}

#[test]
fn target_bindings_are_validated() {
    let bind = "[[faults]]\nat = \"1s\"\nnodes = \"leader\"\nbind = \"old\"\npause = {}\n";
    let then = |selector: &str| {
        format!(
            "{bind}[[faults]]\nat = \"5s\"\npartition = {{ groups = [[\"{selector}\", \"c1\"], \
             [\"others\"]] }}"
        )
    };
    assert_validation_with_calm(&then("$old"), "fine");
    assert_validation_with_calm(
        &then("$odl"),
        r#"s.toml:16:26: no fault before this one has `bind = "odl"`; did you mean `old`?"#,
    );
    assert_validation_with_calm(&format!("{bind}{bind}"), "s.toml:17:8: `old` is bound twice");
    assert_validation_with_calm(
        &bind.replace("old", "$old"),
        r#"s.toml:12:8: expected a name without `$`, such as "old""#,
    );
    assert_validation_with_calm(&bind.replace("bind = \"old\"", "within = \"1s\""), "fine");
    assert_validation_with_calm(
        &bind.replace("bind = \"old\"", "within = \"1s\"").replace("leader", "n1"),
        "s.toml:12:1: `within` waits for a node in a role; this fault names no role",
    );
}

#[test]
fn partition_groups_are_validated() {
    let cut = |cut: &str, want: &str| {
        assert_fault_validation(&format!("at = \"1s\"\npartition = {{ {cut} }}"), want)
    };
    cut(
        "groups = [[\"n1\"]]",
        "s.toml:11:24: `groups` needs at least two groups; `others` selects all unlisted nodes",
    );
    cut(
        "groups = []",
        "s.toml:11:24: `groups` needs at least two groups; `others` selects all unlisted nodes",
    );
    cut("groups = [[\"n1\"], []]", "s.toml:11:33: a group needs at least 1 member");
    cut(
        "groups = [[\"n1\", \"n2\", \"n1\"], [\"n3\"]]",
        "s.toml:11:38: `n1` is in the group twice",
    );
    cut(
        "groups = [[\"n1\", \"others\"], [\"n3\", \"others\"]]",
        "s.toml:11:50: `others` can be in one group only",
    );
    let many = vec!["[\"n1\"]"; 27].join(", ");
    cut(&format!("groups = [{many}]"), "s.toml:11:24: expected at most 26 groups, found 27");
    cut(
        "groups = [[\"n1\", \"c4\"], [\"others\"]]",
        "s.toml:11:32: no client is called `c4`; there are c1..c3",
    );
    cut("one_way = [[\"n1\"]]", "s.toml:11:25: `one_way` needs two groups (from and to), found 1");
    cut("one_way = [[\"n1\"], [\"others\"]]", "fine");
    cut("isolate = \"c1\"", "s.toml:11:25: `c1` is a client, but this fault can only target nodes");
    cut("isolate = [\"n1\", \"n9\"]", "s.toml:11:32: no node is called `n9`; there are n1..n5");
}

#[test]
fn partition_shapes_are_validated() {
    let cut = |cut: &str, want: &str| {
        assert_fault_validation(&format!("at = \"1s\"\npartition = {{ {cut} }}"), want)
    };
    cut("shape = \"random-graph\", share = \"30%\", connected = false", "fine");
    cut(
        "shape = \"halves\", share = \"30%\"",
        "s.toml:11:33: only the shape `random-graph` has `share`",
    );
    cut(
        "isolate = \"n1\", connected = false",
        "s.toml:11:31: only the shape `random-graph` has `connected`",
    );
    cut("shape = \"rolling\", among = [\"n1\", \"n2\"]", "fine");
    cut(
        "shape = \"rolling\", among = [\"n1\", \"n7\"]",
        "s.toml:11:49: no node is called `n7`; there are n1..n5",
    );
    cut(
        "shape = \"halves\", among = \"n1\"",
        "s.toml:11:33: `among` requires a shape that isolates nodes, such as `isolate-one`",
    );
    cut("isolate = \"n1\", period = \"0s..1s\"", "s.toml:11:40: `period` must be longer than 0s");
    let zones = "the cluster has no zones; name them in `cluster.zones`";
    cut("shape = \"zone\"", &format!("s.toml:11:13: {zones}"));
    assert_validation(
        "[chaos.partition]\nevery = \"1s\"\nfor = \"1s\"\nshapes = [\"halves\", \"zone\"]",
        &format!("s.toml:10:21: {zones}"),
    );
    assert_validation(
        "[chaos.partition]\nevery = \"1s\"\nfor = \"1s\"\nperiod = \"0s\"",
        "s.toml:10:10: `period` must be longer than 0s",
    );
}

#[test]
fn cluster_zones_are_validated() {
    let with = |zones: &str| {
        MINIMAL.replace("nodes = 5", &format!("nodes = 5\nclients = 2\nzones = {zones}"))
    };
    let assert_zones = |zones: &str, want: &str| assert_file_validation(&with(zones), want);
    assert_zones("[\"a\", \"b\", \"c\"]", "fine");
    assert_zones("{ a = [\"n1\", \"n2\", \"c1\"], b = [\"n3\", \"n4\", \"n5\"] }", "fine");
    assert_zones("[\"a\", \"b\", \"a\"]", "s.toml:8:20: two zones are called `a`");
    assert_zones(
        "[\"a\", \"n1\"]",
        "s.toml:8:15: `n1` is reserved or already in use; choose another zone name",
    );
    assert_zones(
        "[\"leader\", \"b\"]",
        "s.toml:8:10: `leader` is a role; choose another zone name",
    );
    assert_zones(
        "[\"others\"]",
        "s.toml:8:10: `others` is reserved or already in use; choose another zone name",
    );
    assert_zones("[\"\"]", "s.toml:8:10: a zone name must not be empty");
    assert_zones("[\"a\",\"b\",\"c\",\"d\",\"e\",\"f\"]", "s.toml:8:9: the zone `f` has no node");
    assert_zones("{ a = [\"n1\", \"n2\"], b = [\"n3\"] }", "s.toml:8:9: `n4` is in no zone");
    assert_zones(
        "{ a = [\"n1\", \"n9\"] }",
        "s.toml:8:22: no node is called `n9`; there are n1..n5",
    );
    assert_zones(
        "{ a = [\"n1\"], b = [\"n2\", \"n1\"] }",
        "s.toml:8:34: `n1` is listed in the zones twice",
    );
    assert_zones(
        "{ all = [\"n1\"] }",
        "s.toml:8:11: `all` is reserved or already in use; choose another zone name",
    );
    assert_zones(
        "5",
        "s.toml:8:9: expected a list of names, or a table with the members of each zone, found \
         the integer 5",
    );
    let crash = with("[\"a\", \"b\"]") + "[[faults]]\nat = \"1s\"\nnodes = \"b\"\ncrash = {}";
    assert_file_validation(&crash, "fine");
}

#[test]
fn workload_settings_are_validated() {
    assert_validation(
        "[workload]\nmix = { raed = 1 }",
        "s.toml:8:9: the model `kv` has no operation `raed`; did you mean `read`?",
    );
    assert_validation(
        "[workload]\nmix = { read = 0, write = 0 }",
        "s.toml:8:7: all weights are 0, so no operation can be generated",
    );
    assert_validation("[workload]\nkeys = 0", "s.toml:8:8: `keys` must be at least 1");
    assert_validation(
        "[workload]\ntimeout = \"0s\"",
        "s.toml:8:11: `timeout` must be longer than 0s",
    );
    assert_validation(
        "[workload]\nretry = { attempts = 0 }",
        "s.toml:8:22: `attempts` must be at least 1",
    );
    let phases = |first: &str, second: &str| {
        format!(
            "[[workload.phases]]\nname = \"a\"\n{first}\n[[workload.phases]]\nname = \
             \"b\"\n{second}"
        )
    };
    let early = "at = \"1s\"\nfor = \"4s\"";
    assert_validation(&phases(early, "at = \"5s\"\nfor = \"5s\""), "fine");
    assert_validation(
        &phases(early, "at = \"4s\"\nfor = \"5s\""),
        "s.toml:13:6: the phase `b` begins at 4s, before `a` ends at 5s",
    );
    assert_validation(
        &phases(early, "at = \"6s\"\nfor = \"0s\""),
        "s.toml:14:7: `for` must be longer than 0s",
    );
    assert_validation(
        &phases(early, "at = \"6s\"\nfor = \"25s\""),
        "s.toml:14:7: the phase `b` ends at 31s, but the run ends at 30s",
    );
    assert_validation(
        &phases(early, "at = \"31s\"\nfor = \"1s\""),
        "s.toml:13:6: the phase `b` ends at 32s, but the run ends at 30s",
    );
    assert_validation(
        &phases(early, "at = \"6s\"\nfor = \"2s\"").replace("\"b\"", "\"a\""),
        "s.toml:12:8: two phases are called `a`",
    );
    assert_validation(
        &phases(early, "at = \"6s\"\nfor = \"2s\"\nmix = { swap = 1 }"),
        "s.toml:15:9: the model `kv` has no operation `swap`; expected `read`, `write` or `cas`",
    );
    let gossip = MINIMAL.replace("raft", "gossip");
    assert_file_validation(
        &format!("{gossip}[workload]\nmix = {{ read = 1 }}"),
        "s.toml:8:9: gossip has no operations to mix; there are none",
    );
}

#[test]
fn checks_table_is_validated() {
    assert_validation(
        "[checks]\nalways = [\"election-safety\", \"log-machting\"]",
        "s.toml:8:30: raft has no property `log-machting`; did you mean `log-matching`?",
    );
    assert_validation(
        "[checks]\nalways = [\"all-applied\"]",
        "s.toml:8:11: `all-applied` belongs under `eventually`",
    );
    assert_validation(
        "[checks]\nalways = [\"panic\"]",
        "s.toml:8:11: `panic` is always checked and must not be listed",
    );
    assert_validation("[checks]\nsometimes = [\"leader-change\", \"two-leaders\"]", "fine");
    assert_validation(
        "[checks]\nsometimes = [\"leader-chnage\"]",
        "s.toml:8:14: raft has no property or mark `leader-chnage`; did you mean `leader-change`?",
    );
    assert_validation(
        "[checks]\neventually = [\"nothing\"]",
        "s.toml:8:15: raft has no property `nothing`; expected `all-applied`",
    );
    let gossip = MINIMAL.replace("raft", "gossip");
    assert_file_validation(
        &format!("{gossip}[checks]\nconsistency = \"linearizable\""),
        "s.toml:8:15: gossip has no clients, so there is no history to check",
    );
    assert_file_validation(&format!("{gossip}[checks]\nconsistency = \"none\""), "fine");
    assert_validation(
        "[checks]\nconsistency = \"convergent\"",
        "s.toml:8:15: the model `kv` does not support `convergent`; it supports linearizable",
    );
    assert_file_validation(
        &format!("{gossip}[checks]\nisolation = \"serializable\""),
        "s.toml:8:13: gossip has no clients, so there is no history to check",
    );
    assert_validation(
        "[checks]\nisolation = \"serializable\"",
        "s.toml:8:13: the operations of the model `kv` are not transactions",
    );
    assert_validation("[checks]\nisolation = \"none\"", "fine");
}

#[test]
fn limits_and_chaos_intervals_are_validated() {
    assert_validation("[limits]\nevents = 0", "s.toml:8:10: `events` must be at least 1");
    assert_validation(
        "[chaos]\npause = { every = \"0s\", for = \"1s\" }",
        "s.toml:8:19: `every` must be longer than 0s",
    );
    assert_validation(
        "[chaos]\ncrash = { every = \"1us\", down = \"1s\" }",
        "s.toml:8:19: one `crash` every 1us exceeds the limit of 10000 per storm",
    );
}

#[test]
fn faults_of_files_and_threads_need_real_programs() {
    for (kind, keys, chaos_keys) in [
        ("damage", "files = 'a', action = 'zero'", "files = 'a', down = '1s'"),
        ("exhaust", "", "for = '1s'"),
        ("stall", "", "for = '1s'"),
    ] {
        let expected = format!("`{kind}` needs real programs");
        let fault = format!("[[faults]]\nat = '1s'\nnodes = 'n1'\n{kind} = {{ {keys} }}");
        let chaos = format!("[chaos]\n{kind} = {{ every = '1s', {chaos_keys} }}");
        for text in [fault, chaos] {
            let heading = "format = 1\nscenario = { protocol = 'raft', duration = '9s' }";
            let text = format!("{heading}\ncluster.nodes = 3\n{text}");
            let document = squall_engine::scenario::Document::parse("s.toml", &text).unwrap();
            let error = super::load_scenario(&document).unwrap_err().to_string();
            assert!(error.contains(&expected), "{error}");
        }
    }
}
