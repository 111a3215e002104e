//! Tests of the validation errors for node faults in `[[faults]]` and `[chaos]`. Each table is
//! tested with an unknown key and an invalid value, and each error's line and column are checked.

use super::{LEAST, check, check_file};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall_engine::ids::NodeId;
use squall_engine::node::{Context, Never, Node};
use squall_engine::protocol::{Boot, Cluster, ConfigError, NoClients, Protocol, Reply, Request};
use squall_engine::scenario::Document;
use squall_engine::subject::{Of, Subject};

#[test]
fn clock_faults() {
    let clock = |clock: &str| format!("[[faults]]\nnodes = \"n1\"\nat = \"1s\"\nclock = {clock}");
    check(
        &clock("{ drft = \"-10%\" }"),
        "s.toml:10:11: unknown key `drft` in [faults.clock]; did you mean `drift`?",
    );
    check(
        &clock("{ drift = \"-10\" }"),
        "s.toml:10:19: `10` is not a ratio such as `1%` or `5ppm`",
    );
    check(
        &clock("{ jump = \"soon\" }"),
        "s.toml:10:18: `soon` is not a duration such as `150ms`, `2s` or `5m`",
    );
    check(
        &clock("{}"),
        "s.toml:10:9: expected one or more of `drift`, `offset`, `jump` and `strobe`",
    );
    check(
        &clock("{ strobe = { by = \"1s\" } }"),
        "s.toml:10:20: missing key `period` in [faults.clock.strobe]",
    );
    check(
        &clock("{ strobe = { by = \"1s\", period = \"0s\" } }"),
        "s.toml:10:42: `period` must be longer than 0s",
    );
    check(&clock("{ drift = \"-90%..900%\", offset = \"-1s..1s\" }"), "fine");
    check(
        "[chaos]\nclock = { every = \"1s\", for = \"1s\", drft = \"1%\" }",
        "s.toml:8:37: unknown key `drft` in [chaos.clock]; did you mean `drift`?",
    );
    check(
        "[chaos]\nclock = { every = \"1s\", for = \"1s\" }",
        "s.toml:8:9: expected one or more of `drift`, `offset`, `jump` and `strobe`",
    );
}

#[test]
fn spares_and_membership() {
    let fault = |rest: &str| format!("spares = 1\n[[faults]]\nat = \"1s\"\n{rest}");
    check(
        "spares = -1",
        "s.toml:7:10: expected an integer from 0 to 4294967295, found the integer -1",
    );
    check(&fault("nodes = \"n6\"\njoin = {}"), "fine");
    check(&fault("nodes = [\"spare\"]\njoin = {}"), "fine");
    check(
        &fault("nodes = \"n5\"\njoin = {}"),
        "s.toml:10:9: `n5` is not a spare, and only spares can join",
    );
    check(
        &fault("nodes = \"n6\"\nfor = \"1s\"\njoin = {}"),
        "s.toml:11:1: a node that joins stays, so `join` has no `for`",
    );
    check(
        &fault("nodes = \"spare\"\ncrash = {}"),
        "s.toml:10:9: `spare` has a meaning only where a node joins or is added",
    );
    check(
        &fault("nodes = \"n7\"\ncrash = {}"),
        "s.toml:10:9: no node is called `n7`; there are n1..n5, the spare n6",
    );
    check(
        &fault("membership = { ad = \"n6\" }"),
        "s.toml:10:16: unknown key `ad` in [faults.membership]; did you mean `add`?",
    );
    let wrong = |rest: &str, want: &str| check(&fault(&format!("membership = {rest}")), want);
    wrong("{ add = \"n6\" }", "fine");
    wrong(
        "{ add = \"n8\" }",
        "s.toml:10:22: no node is called `n8`; there are n1..n5, the spare n6",
    );
    wrong("{ remove = [\"leader\", \"random 1\"], stop = true, least = 3 }", "fine");
    wrong("{ stop = true }", "s.toml:10:14: expected exactly one of `add` and `remove`");
    wrong("{ add = \"n6\", stop = true }", "s.toml:10:28: `stop` belongs to `remove`");
    wrong("{ add = \"n6\", least = 1 }", "s.toml:10:28: `least` belongs to `remove`");
    wrong("{ remove = \"n1\", most = 1 }", "s.toml:10:31: `most` belongs to `add`");
    wrong("{ add = \"n6\", retry = \"0s\" }", "s.toml:10:36: `retry` must be longer than 0s");
    check(
        &fault("nodes = \"n6\"\nmembership = { add = \"n6\" }"),
        "s.toml:10:1: `membership` has no `nodes`; it names them in `add` or `remove`",
    );
    check_file(
        &format!("{LEAST}{}", fault("membership = { add = \"n6\" }")).replace("raft", "gossip"),
        "s.toml:10:1: gossip cannot change who is in the cluster",
    );
    check(
        "[chaos]\nmembership = { every = \"1s\", for = \"1s\", lest = 3 }",
        "s.toml:8:42: unknown key `lest` in [chaos.membership]; did you mean `least`?",
    );
    check(
        "[chaos]\nmembership = { every = \"1s\", for = \"1s\", most = 2 }",
        "s.toml:8:49: `most` must be at least 3, the value of `least`",
    );
    check_file(
        &LEAST
            .replace("raft", "relay")
            .replace("nodes = 5", "nodes = { proxy = 1, backend = 2 }\nspares = 1"),
        "s.toml:7:10: only a cluster of one kind of nodes has spares",
    );
}

#[test]
fn process_faults() {
    let fault = |rest: &str| format!("[[faults]]\nat = \"1s\"\nnodes = \"n1\"\n{rest}");
    let wrong = |rest: &str, want: &str| check(&fault(rest), want);
    wrong("crash = { for_good = true }", "fine");
    wrong(
        "crash = { for_good = true, down = \"1s\" }",
        "s.toml:10:28: a node that crashes for good has no `down`",
    );
    wrong(
        "for = \"1s\"\nwipe = {}",
        "s.toml:10:1: `wipe` has no `for`; write `wipe = { down = \"1s\" }`",
    );
    wrong(
        "wipe = { dwn = \"1s\" }",
        "s.toml:10:10: unknown key `dwn` in [faults.wipe]; did you mean `down`?",
    );
    wrong("slow = { cpu = \"20x\", disk = \"1.5x..3x\" }", "fine");
    wrong("slow = {}", "s.toml:10:8: expected `cpu`, `disk` or both");
    wrong("slow = { cpu = \"20\" }", "s.toml:10:16: `20` is not a factor such as `20x` or `1.5x`");
    wrong(
        "slow = { cpu = \"0.5x\" }",
        "s.toml:10:16: `0.5x` is out of range: from `1x` to `1000000x`",
    );
    wrong("slow = { cpu = \"3x..2x\" }", "s.toml:10:16: `3x..2x` ends before it begins");
    wrong(
        "slow = { gpu = \"3x\" }",
        "s.toml:10:10: unknown key `gpu` in [faults.slow]; did you mean `cpu`?",
    );
    wrong(
        "restart = { dwn = \"1s\" }",
        "s.toml:10:13: unknown key `dwn` in [faults.restart]; did you mean `down`?",
    );
    wrong("restart = { config = 5 }", "s.toml:10:22: expected a table, found the integer 5");
    let chaos = |rest: &str, want: &str| check(&format!("[chaos]\n{rest}"), want);
    chaos("slow = { every = \"1s\", for = \"1s\" }", "s.toml:8:8: expected `cpu`, `disk` or both");
    chaos(
        "slow = { every = \"1s\", fr = \"1s\" }",
        "s.toml:8:24: unknown key `fr` in [chaos.slow]; did you mean `for`?",
    );
    chaos("wipe = { every = \"1s\" }", "s.toml:8:8: missing key `down` in [chaos.wipe]");
    chaos(
        "restart = { every = \"1s\", down = \"1s\", confg = {} }",
        "s.toml:8:40: unknown key `confg` in [chaos.restart]; did you mean `config`?",
    );
}

/// Asserts that loading `text` for [`ConfigProtocol`] fails with the error `want`, or succeeds if
/// `want` is "fine".
fn typed(text: &str, want: &str) {
    let text = format!("{}{text}", LEAST.replace("raft", "gauge"));
    let document = Document::parse("s.toml", &text).expect("it is TOML");
    let told = Of::<Gauge>::new().typed(&document).err().map(|error| error.to_string());
    assert_eq!(told.unwrap_or("fine".to_string()), want, "{text}");
}

#[test]
fn a_protocol_refuses_a_configuration_at_its_place() {
    typed("[config]\nlevel = 5", "fine");
    typed("[config]\nlevel = 0", "s.toml:8:9: a level is at least 1");
    typed("[config.inner]\ndepth = 9", "s.toml:8:9: too deep");
    let restart = |config: &str| {
        format!("[[faults]]\nat = \"1s\"\nnodes = \"n1\"\nrestart = {{ config = {config} }}")
    };
    typed(&restart("{ level = 2, inner = { depth = 3 } }"), "fine");
    typed(&restart("{ level = 0 }"), "s.toml:10:32: a level is at least 1");
    typed(&restart("{ inner = { depth = 9 } }"), "s.toml:10:42: too deep");
    typed(
        &restart("{ levl = 2 }"),
        "s.toml:10:24: unknown key `levl` in [config]; did you mean `level`?",
    );
    typed(
        &restart("{ level = \"high\" }"),
        "s.toml:10:32: expected an integer from 0 to 4294967295, found the text `high`",
    );
    typed(
        "[chaos]\nrestart = { every = \"1s\", down = \"1s\", config = { level = 0 } }",
        "s.toml:8:59: a level is at least 1",
    );
}

/// A protocol configuration in which some values are invalid.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
struct Levels {
    /// A setting that must be at least 1.
    level: u32,
    /// Settings in a nested table.
    inner: Inner,
}

impl Default for Levels {
    fn default() -> Levels {
        Levels { level: 1, inner: Inner::default() }
    }
}

/// A nested table in the test configuration.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
struct Inner {
    /// A setting that must be at most 5.
    depth: u32,
}

struct Gauge;

struct Silent;

impl Node for Silent {
    type Message = ();
    type Timer = Never;

    fn on_message(&mut self, _: &mut Context<'_, Self>, _: NodeId, (): ()) {}
}

impl Protocol for Gauge {
    const NAME: &'static str = "gauge";
    type Config = Levels;
    type Node = Silent;
    type Model = NoClients;

    fn node(_: &Levels, _: Boot) -> Silent {
        Silent
    }

    fn check_config(config: &Levels) -> Result<(), ConfigError> {
        if config.level == 0 {
            return Err(ConfigError::new("level", "a level is at least 1"));
        }
        match config.inner.depth > 5 {
            true => Err(ConfigError::new("inner.depth", "too deep")),
            false => Ok(()),
        }
    }

    fn ask(request: Request<NoClients>, _: &Cluster<'_>) -> (NodeId, ()) {
        match *request.operation() {}
    }

    fn answer((): ()) -> Option<Reply<NoClients>> {
        None
    }
}

#[test]
fn disk_faults() {
    let fault = |rest: &str| format!("[[faults]]\nat = \"1s\"\nnodes = \"n1\"\ndisk = {rest}");
    let wrong = |rest: &str, want: &str| check(&fault(rest), want);
    wrong("{ full = true, latency = \"1s..2s\" }", "fine");
    wrong("{}", "s.toml:10:8: choose at least one disk fault, such as `write_error`");
    wrong(
        "{ lye = \"1%\" }",
        "s.toml:10:10: unknown key `lye` in [faults.disk]; did you mean `lie`?",
    );
    wrong(
        "{ rot = -1 }",
        "s.toml:10:16: expected an integer from 0 to 4294967295, found the integer -1",
    );
    wrong(
        "{ stall = { share = \"1%\" } }",
        "s.toml:10:18: missing key `by` in [faults.disk.stall]",
    );
    let chaos = |ways: &str, want: &str| {
        check(&format!("[chaos]\ndisk = {{ every = \"1s\", for = \"1s\", ways = {ways} }}"), want);
    };
    chaos("[{ full = true }]", "fine");
    chaos("[]", "s.toml:8:43: choose at least one disk fault, such as `write_error`");
    chaos(
        "[{ full = true }, {}]",
        "s.toml:8:61: choose at least one disk fault, such as `write_error`",
    );
    chaos(
        "[{ ful = true }]",
        "s.toml:8:46: unknown key `ful` in [[chaos.disk.ways]]; did you mean `full`?",
    );
}

#[test]
fn fault_points() {
    let fault = |rest: &str| format!("[[faults]]\nat = \"1s\"\nnodes = \"n1\"\nchance = {rest}");
    check(&fault("{ points = [\"lose-it\"], taken = \"1%\" }"), "fine");
    check(
        &fault("{ points = [\"lose-them\"] }"),
        "s.toml:10:22: raft has no fault point `lose-them`; expected `lose-it`",
    );
    check(
        &fault("{ point = [] }"),
        "s.toml:10:12: unknown key `point` in [faults.chance]; did you mean `points`?",
    );
    check(
        "[chaos]\nchance = { every = \"1s\", for = \"1s\", points = [\"x\"] }",
        "s.toml:8:48: raft has no fault point `x`; expected `lose-it`",
    );
    check_file(
        &format!("{LEAST}{}", fault("{}")).replace("raft", "gossip"),
        "s.toml:10:1: gossip has no fault points",
    );
}
