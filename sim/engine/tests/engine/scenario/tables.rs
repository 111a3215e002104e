//! Tests that every table rejects unknown keys and invalid values, and reports their exact line and
//! column.

use super::{MINIMAL, assert_file_validation, assert_validation};

#[test]
fn top_level_parse_errors() {
    assert_validation(
        "netwrok = 1",
        "s.toml:7:1: unknown key `netwrok` in [cluster]; expected `nodes`, `first`, `clients`, \
         `spares`, `zones` or `client_kind`",
    );
    assert_validation(
        "[netwrok]",
        "s.toml:7:2: unknown key `netwrok` at the top level; did you mean `network`?",
    );
    assert_validation(
        "[confg]",
        "s.toml:7:2: unknown key `confg` at the top level; did you mean `config`?",
    );
    assert_validation(
        "[elsewhere]",
        "s.toml:7:2: unknown key `elsewhere` at the top level; expected `format`, `scenario`, \
         `cluster`, `network`, `clocks`, `disk`, `faults`, `chaos`, `workload`, `checks`, \
         `measures`, `limits`, `budget`, `config` or `vary`",
    );
    assert_file_validation(
        &MINIMAL.replace("format = 1", "format = \"1\""),
        "s.toml:1:10: expected an integer from 0 to 4294967295, found the text `1`",
    );
    assert_file_validation(
        &MINIMAL.replace("format = 1", ""),
        "s.toml:1:1: missing key `format` at the top level; add `format = 1`",
    );
    assert_file_validation(
        &MINIMAL.replace("format = 1", "format = 2"),
        "s.toml:1:10: format 2 is not supported; this squall reads format 1",
    );
    assert_file_validation("", "s.toml:1:1: missing key `protocol` in [scenario]");
}

#[test]
fn scenario_table_parse_errors() {
    let with = |line: &str| MINIMAL.replace("[cluster]", &format!("{line}\n[cluster]"));
    assert_file_validation(
        &with("durration = \"1s\""),
        "s.toml:5:1: unknown key `durration` in [scenario]; did you mean `duration`?",
    );
    assert_file_validation(
        &with("about = 5"),
        "s.toml:5:9: expected a string in quotes, found the integer 5",
    );
    assert_file_validation(
        &with("calm = \"-5s\""),
        "s.toml:5:8: `-5s` is negative; a duration must be 0s or more",
    );
    assert_file_validation(
        &with("calm = 5"),
        r#"s.toml:5:8: expected a duration such as "150ms", found the integer 5"#,
    );
    assert_file_validation(
        &with("expect = { violatd = \"x\" }"),
        "s.toml:5:12: unknown key `violatd` in [scenario.expect]; did you mean `violated`?",
    );
    assert_file_validation(
        &with("expect = { violated = [] }"),
        "s.toml:5:23: expected a string in quotes, found a list",
    );
    assert_file_validation(
        &with("expect = \"panic\""),
        "s.toml:5:10: expected a table, found the text `panic`",
    );
    assert_file_validation(
        &MINIMAL.replace("duration = \"30s\"", ""),
        "s.toml:2:1: missing key `duration` in [scenario]",
    );
    assert_file_validation(
        &MINIMAL.replace("protocol = \"raft\"", ""),
        "s.toml:2:1: missing key `protocol` in [scenario]",
    );
    assert_file_validation(
        &MINIMAL.replace("\"raft\"", "7"),
        "s.toml:3:12: expected a string in quotes, found the integer 7",
    );
}

#[test]
fn config_table_parse_errors() {
    assert_validation(
        "[config]\nelection_timeot = \"1s\"",
        "s.toml:8:1: unknown key `election_timeot` in [config]; did you mean `election_timeout`?",
    );
    assert_validation(
        "[config]\n  election_timeout = \"300ms..150ms\"",
        "s.toml:8:22: `300ms..150ms` ends before it begins",
    );
    assert_validation(
        "[config]\nheartbeat = \"5 parsecs\"",
        "s.toml:8:13: `5 parsecs` is not a duration such as `150ms`, `2s` or `5m`",
    );
    assert_validation(
        "[config]\nbatch = 4294967296",
        "s.toml:8:9: expected an integer from 0 to 4294967295, found the integer 4294967296",
    );
    assert_validation(
        "[config]\nbatch = -1",
        "s.toml:8:9: expected an integer from 0 to 4294967295, found the integer -1",
    );
    assert_validation(
        "[config]\nbatch = \"many\"",
        "s.toml:8:9: expected an integer from 0 to 4294967295, found the text `many`",
    );
    assert_validation(
        "[config]\nbug = \"vote-twice\"",
        "s.toml:8:7: `vote-twice` is not a valid value for `bug`; did you mean `vote_twice`?",
    );
    assert_validation(
        "[config]\nbug = \"nonsense\"",
        "s.toml:8:7: `nonsense` is not a valid value for `bug`; expected `vote_twice` or \
         `skip_sync`",
    );
    assert_validation(
        "[config.snapshot]\nevry = 5",
        "s.toml:8:1: unknown key `evry` in [config.snapshot]; did you mean `every`?",
    );
    assert_validation(
        "[config]\nsnapshot = { every = 1.5 }",
        "s.toml:8:22: expected an integer that is 0 or more, found the number 1.5",
    );
    assert_validation(
        "[config]\nsnapshot.every = true",
        "s.toml:8:18: expected an integer that is 0 or more, found `true`",
    );
}

#[test]
fn cluster_table_parse_errors() {
    let with = |line: &str| MINIMAL.replace("nodes = 5", line);
    assert_file_validation(
        &with("nodes = 5\nclient = 3"),
        "s.toml:7:1: unknown key `client` in [cluster]; did you mean `clients`?",
    );
    assert_file_validation(
        &with("nodes = 5\nclients = -3"),
        "s.toml:7:11: expected an integer from 0 to 4294967295, found the integer -3",
    );
    assert_file_validation(
        &with("nodes = \"five\""),
        "s.toml:6:9: expected a number of nodes, or a table with a number for each kind, found \
         the text `five`",
    );
    assert_file_validation(
        &with("nodes = -5"),
        "s.toml:6:9: expected a number of nodes, or a table with a number for each kind, found \
         the integer -5",
    );
    assert_file_validation(
        &with("nodes = 5000000000"),
        "s.toml:6:9: 5000000000 nodes are more than a cluster can have",
    );
    assert_file_validation(
        &with("nodes = 99999999999999999999999"),
        "s.toml:6:9: the integer 99999999999999999999999 is out of range",
    );
    assert_file_validation(
        &with("nodes = { a = \"x\" }"),
        "s.toml:6:15: expected an integer from 0 to 4294967295, found the text `x`",
    );
    assert_file_validation(&with("clients = 1"), "s.toml:5:1: missing key `nodes` in [cluster]");
}

#[test]
fn network_table_parse_errors() {
    assert_validation(
        "[network]\nlatancy = \"5ms\"",
        "s.toml:8:1: unknown key `latancy` in [network]; did you mean `latency`?",
    );
    assert_validation(
        "[network]\nlatency = \"5\"",
        "s.toml:8:11: `5` is not a duration such as `150ms`, `2s` or `5m`",
    );
    assert_validation(
        "[network]\nlatency = 5",
        "s.toml:8:11: expected a duration, a range or a table such as { exponential = { mean = … \
         } }, found the integer 5",
    );
    assert_validation(
        "[network]\nlatency = \"9ms..1ms\"",
        "s.toml:8:11: `9ms..1ms` ends before it begins",
    );
    assert_validation(
        "[network]\nlatency = { unifrm = \"1ms..9ms\" }",
        "s.toml:8:13: unknown key `unifrm` in [network.latency]; did you mean `uniform`?",
    );
    assert_validation(
        "[network]\nlatency = { uniform = \"fast\" }",
        "s.toml:8:23: `fast` is not a duration such as `150ms`, `2s` or `5m`",
    );
    assert_validation(
        "[network]\nlatency = { uniform = \"1ms\", constant = \"1ms\" }",
        "s.toml:8:11: expected exactly one of `constant`, `uniform`, `exponential` and `log_normal`",
    );
    assert_validation(
        "[network]\nlatency = { exponential = { maen = \"1ms\" } }",
        "s.toml:8:29: unknown key `maen` in [network.latency.exponential]; did you mean `mean`?",
    );
    assert_validation(
        "[network]\nlatency = { exponential = {} }",
        "s.toml:8:27: missing key `mean` in [network.latency.exponential]",
    );
    assert_validation(
        "[network]\nlatency = {}",
        "s.toml:8:11: expected exactly one of `constant`, `uniform`, `exponential` and `log_normal`",
    );
    assert_validation(
        "[network]\nloss = \"1\"",
        "s.toml:8:8: `1` is not a ratio such as `1%` or `5ppm`",
    );
    assert_validation("[network]\nloss = \"101%\"", "s.toml:8:8: `101%` is more than `100%`");
    assert_validation(
        "[network]\nloss = 0.5",
        r#"s.toml:8:8: expected a ratio such as "1%" or "5ppm", found the number 0.5"#,
    );
    assert_validation(
        "[network]\nreordering = { shar = \"1%\" }",
        "s.toml:8:16: unknown key `shar` in [network.reordering]; did you mean `share`?",
    );
    assert_validation(
        "[network]\nreordering = { by = \"1ms\" }",
        "s.toml:8:14: missing key `share` in [network.reordering]",
    );
    assert_validation(
        "[network]\nreordering = true",
        "s.toml:8:14: expected a ratio such as \"1%\", or a table with `share` and `by`, found \
         `true`",
    );
}

#[test]
fn clocks_and_disk_parse_errors() {
    assert_validation(
        "[clocks]\nofset = \"1s\"",
        "s.toml:8:1: unknown key `ofset` in [clocks]; did you mean `offset`?",
    );
    assert_validation(
        "[clocks]\noffset = \"1s..-1s\"",
        "s.toml:8:10: `1s..-1s` ends before it begins",
    );
    assert_validation("[clocks]\ndrift = \"-95%\"", "s.toml:8:9: `-95%` is a drift beyond -90%");
    assert_validation("[clocks]\ndrift = \"901%\"", "s.toml:8:9: `901%` is a drift beyond 900%");
    assert_validation(
        "[disk]\nsynch = \"1s\"",
        "s.toml:8:1: unknown key `synch` in [disk]; did you mean `sync`?",
    );
    assert_validation(
        "[disk]\nsync = [1]",
        r#"s.toml:8:8: expected a duration or a range such as "150ms..300ms", found a list"#,
    );
}

#[test]
fn faults_table_parse_errors() {
    let fault = |rest: &str| format!("[[faults]]\nnodes = \"n1\"\nat = \"1s\"\n{rest}");
    assert_validation(
        &fault("crash = {}\nnodse = 1"),
        "s.toml:11:1: unknown key `nodse` in [[faults]]; did you mean `nodes`?",
    );
    assert_validation(
        &fault("crsh = {}"),
        "s.toml:10:1: unknown key `crsh` in [[faults]]; did you mean `crash`?",
    );
    assert_validation(
        &fault("crash = { dwn = \"1s\" }"),
        "s.toml:10:11: unknown key `dwn` in [faults.crash]; did you mean `down`?",
    );
    assert_validation(
        &fault("crash = { down = \"-1s\" }"),
        "s.toml:10:18: `-1s` is negative; a duration must be 0s or more",
    );
    assert_validation(
        &fault("crash = { unsynced = \"drp\" }"),
        "s.toml:10:22: `drp` is not a valid value for `unsynced`; did you mean `drop`?",
    );
    assert_validation(
        &fault("[faults.crash]\ndwn = \"1s\""),
        "s.toml:11:1: unknown key `dwn` in [faults.crash]; did you mean `down`?",
    );
    assert_validation(
        &fault("pause = { long = true }"),
        "s.toml:10:11: unknown key `long` in [faults.pause]",
    );
    assert_validation(&fault("pause = 5"), "s.toml:10:9: expected a table, found the integer 5");
    assert_validation(
        &fault("for = \"soon\""),
        "s.toml:10:7: `soon` is not a duration such as `150ms`, `2s` or `5m`",
    );
    assert_validation(
        &fault("within = \"1s..2s\""),
        "s.toml:10:10: `1s..2s` is not a duration such as `150ms`, `2s` or `5m`",
    );
    assert_validation(
        "[[faults]]\nstep = -1",
        "s.toml:8:8: expected an integer that is 0 or more, found the integer -1",
    );
    assert_validation(
        "[[faults]]\nnodes = 5",
        "s.toml:8:9: expected a name such as \"n1\", a role, `random 2`, `all`, or a list of \
         names, found the integer 5",
    );
    assert_validation(
        "[[faults]]\nnodes = [\"n1\", 2]",
        "s.toml:8:16: expected a string in quotes, found the integer 2",
    );
    assert_validation(
        "[faults]\nnodes = \"n1\"",
        "s.toml:7:1: expected a list, found a table; write [[faults]] above each entry",
    );
    assert_validation(
        "faults = [5]",
        "s.toml:7:1: unknown key `faults` in [cluster]; expected `nodes`, `first`, `clients`, \
         `spares`, `zones` or `client_kind`",
    );
}

/// All partition shapes, as listed in error messages.
const SHAPES: &str = "`halves`, `isolate-one`, `one-way`, `random-split`, `minority`, `bridge`, \
                      `majorities-ring`, `one-way-send`, `one-way-receive`, `random-graph`, \
                      `zone`, `flapping`, `rolling` or `swizzle`";

#[test]
fn partition_fault_parse_errors() {
    let cut = |cut: &str| format!("[[faults]]\nat = \"1s\"\npartition = {cut}");
    assert_validation(
        &cut("\"halfs\""),
        &format!("s.toml:9:13: `halfs` is not a valid value for `partition`; expected {SHAPES}"),
    );
    assert_validation(
        &cut("{ isolat = \"n1\" }"),
        "s.toml:9:15: unknown key `isolat` in [faults.partition]; did you mean `isolate`?",
    );
    assert_validation(
        &cut("{ shape = \"half\" }"),
        &format!("s.toml:9:23: `half` is not a valid value for `shape`; expected {SHAPES}"),
    );
    assert_validation(
        &cut("{ isolate = \"n1\", shape = \"halves\" }"),
        "s.toml:9:13: expected exactly one of `isolate`, `groups`, `one_way` and `shape`",
    );
    assert_validation(
        &cut("{ clients = \"stay\" }"),
        "s.toml:9:13: expected exactly one of `isolate`, `groups`, `one_way` and `shape`",
    );
    assert_validation(
        &cut("{ isolate = \"n1\", clients = \"gone\" }"),
        "s.toml:9:41: `gone` is not a valid value for `clients`; expected `both`, `stay` or \
         `follow`",
    );
    assert_validation(
        &cut("{ groups = [[\"n1\"], \"n2\"] }"),
        "s.toml:9:33: expected a list, found the text `n2`",
    );
    assert_validation(
        &cut("{ groups = [[\"n1\"], [2]] }"),
        "s.toml:9:34: expected a string in quotes, found the integer 2",
    );
    assert_validation(
        &cut("7"),
        "s.toml:9:13: expected a shape such as \"halves\", or a table such as { isolate = \"n1\" \
         }, found the integer 7",
    );
}

#[test]
fn chaos_table_parse_errors() {
    assert_validation(
        "[chaos]\nswrm = true",
        "s.toml:8:1: unknown key `swrm` in [chaos]; did you mean `swarm`?",
    );
    assert_validation(
        "[chaos]\nswarm = \"yes\"",
        "s.toml:8:9: expected `true` or `false`, found the text `yes`",
    );
    assert_validation(
        "[chaos]\ncrash = { evry = \"1s\" }",
        "s.toml:8:11: unknown key `evry` in [chaos.crash]; did you mean `every`?",
    );
    assert_validation(
        "[chaos]\ncrash = { every = \"1s\" }",
        "s.toml:8:9: missing key `down` in [chaos.crash]",
    );
    assert_validation(
        "[chaos]\ncrash = { every = 1, down = \"1s\" }",
        r#"s.toml:8:19: expected a duration such as "150ms", found the integer 1"#,
    );
    assert_validation(
        "[chaos.partition]\nevery = \"1s\"\nfor = \"1s\"\nshape = []",
        "s.toml:10:1: unknown key `shape` in [chaos.partition]; did you mean `shapes`?",
    );
    assert_validation(
        "[chaos.partition]\nevery = \"1s\"\nfor = \"1s\"\nshapes = [\"circle\"]",
        &format!("s.toml:10:11: `circle` is not a valid value for `shapes`; expected {SHAPES}"),
    );
    assert_validation(
        "[chaos]\npause = { every = \"1s\", fr = \"1s\" }",
        "s.toml:8:25: unknown key `fr` in [chaos.pause]; did you mean `for`?",
    );
    assert_validation(
        "[chaos]\npause = { every = \"1s\", for = \"\" }",
        "s.toml:8:31: `` is not a duration such as `150ms`, `2s` or `5m`",
    );
}

#[test]
fn workload_table_parse_errors() {
    assert_validation(
        "[workload]\noperation = 5",
        "s.toml:8:1: unknown key `operation` in [workload]; did you mean `operations`?",
    );
    assert_validation(
        "[workload]\noperations = 1.5",
        "s.toml:8:14: expected an integer that is 0 or more, found the number 1.5",
    );
    assert_validation(
        "[workload]\nmix = { read = -1 }",
        "s.toml:8:16: expected an integer from 0 to 4294967295, found the integer -1",
    );
    assert_validation(
        "[workload]\narrivals = \"open\"",
        "s.toml:8:12: `open` is not a valid value for `arrivals`; expected `closed`, `even` or \
         `poisson`",
    );
    assert_validation(
        "[workload]\narrivals = \"even\"",
        "s.toml:8:12: `even` needs a value: { even = … }",
    );
    assert_validation(
        "[workload]\narrivals = { poison = \"8/s\" }",
        "s.toml:8:14: `poison` is not a valid value for `arrivals`; did you mean `poisson`?",
    );
    assert_validation(
        "[workload]\narrivals = { even = \"8\" }",
        "s.toml:8:21: `8` is not a rate such as `800/s` or `30/m`",
    );
    assert_validation(
        "[workload]\narrivals = { closed = \"8/s\" }",
        "s.toml:8:23: `closed` takes no value",
    );
    assert_validation(
        "[workload]\narrivals = 8",
        "s.toml:8:12: expected `closed`, `even` or `poisson`, found the integer 8",
    );
    assert_validation(
        "[workload]\nretry = { atempts = 3 }",
        "s.toml:8:11: unknown key `atempts` in [workload.retry]; did you mean `attempts`?",
    );
    assert_validation(
        "[workload.retry]\nbackoff = \"1\"",
        "s.toml:8:11: `1` is not a duration such as `150ms`, `2s` or `5m`",
    );
    assert_validation(
        "[[workload.phases]]\nname = \"a\"\nat = \"1s\"\nfro = \"1s\"",
        "s.toml:10:1: unknown key `fro` in [[workload.phases]]; did you mean `for`?",
    );
    assert_validation(
        "[[workload.phases]]\nname = \"a\"\nat = \"1s\"",
        "s.toml:7:1: missing key `for` in [[workload.phases]]",
    );
    assert_validation(
        "[[workload.phases]]\nname = \"a\"\nat = 1\nfor = \"1s\"",
        r#"s.toml:9:6: expected a duration such as "150ms", found the integer 1"#,
    );
}

#[test]
fn checks_measures_and_limits_parse_errors() {
    assert_validation(
        "[checks]\nalwais = []",
        "s.toml:8:1: unknown key `alwais` in [checks]; did you mean `always`?",
    );
    assert_validation(
        "[checks]\nalways = \"election-safety\"",
        "s.toml:8:10: expected a list, found the text `election-safety`",
    );
    assert_validation(
        "[checks]\nconsistency = \"linearisable\"",
        "s.toml:8:15: `linearisable` is not a valid value for `consistency`; did you mean \
         `linearizable`?",
    );
    assert_validation(
        "[checks]\nisolation = \"serialisable\"",
        "s.toml:8:13: `serialisable` is not a valid value for `isolation`; did you mean \
         `serializable`?",
    );
    assert_validation(
        "[checks]\nisolation = \"snapshot-isolaton\"",
        "s.toml:8:13: `snapshot-isolaton` is not a valid value for `isolation`; did you mean \
         `snapshot-isolation`?",
    );
    assert_validation(
        "[checks]\nisolation = 3",
        "s.toml:8:13: expected the name of an isolation level, found the integer 3",
    );
    assert_validation(
        "[measures]\nlatency = { p98 = \"1s\" }",
        "s.toml:8:13: unknown key `p98` in [measures.latency]; did you mean `p90`?",
    );
    assert_validation(
        "[measures.latency]\np99 = \"fast\"",
        "s.toml:8:7: `fast` is not a bound such as `800ms`, `20%`, `760/s` or 12",
    );
    assert_validation(
        "[measures.latency]\np99 = true",
        "s.toml:8:7: expected a number, a duration, a ratio or a rate, found `true`",
    );
    assert_validation(
        "[measures.latency]\np99 = nan",
        "s.toml:8:7: the number NaN is out of range for a bound",
    );
    assert_validation(
        "[measures.terms]\nmax = 9223372036854775807",
        "s.toml:8:7: the number 9223372036854775807 is out of range for a bound",
    );
    assert_validation(
        "[limits]\nevent = 5",
        "s.toml:8:1: unknown key `event` in [limits]; did you mean `events`?",
    );
    assert_validation(
        "[limits]\nevents = 0.5",
        "s.toml:8:10: expected an integer that is 0 or more, found the number 0.5",
    );
    assert_validation(
        "[limits]\neffects = 18446744073709551616",
        "s.toml:8:11: the integer 18446744073709551616 is out of range",
    );
}
