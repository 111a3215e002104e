//! Tests of the validation errors for node faults in `[[faults]]` and `[chaos]`. Each table is
//! tested with an unknown key and an invalid value, and each error's line and column are checked.

use super::{MINIMAL, assert_file_validation, assert_validation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall_engine::ids::NodeId;
use squall_engine::node::{Context, Never, Node};
use squall_engine::protocol::{Boot, Cluster, ConfigError, NoClients, Protocol, Reply, Request};
use squall_engine::scenario::Document;
use squall_engine::subject::{ProtocolSubject, Subject};

#[test]
fn clock_faults_are_validated() {
    let clock = |clock: &str| format!("[[faults]]\nnodes = \"n1\"\nat = \"1s\"\nclock = {clock}");
    assert_validation(
        &clock("{ drft = \"-10%\" }"),
        "s.toml:10:11: unknown key `drft` in [faults.clock]; did you mean `drift`?",
    );
    assert_validation(
        &clock("{ drift = \"-10\" }"),
        "s.toml:10:19: `10` is not a ratio such as `1%` or `5ppm`",
    );
    assert_validation(
        &clock("{ jump = \"soon\" }"),
        "s.toml:10:18: `soon` is not a duration such as `150ms`, `2s` or `5m`",
    );
    assert_validation(
        &clock("{}"),
        "s.toml:10:9: expected one or more of `drift`, `offset`, `jump` and `strobe`",
    );
    assert_validation(
        &clock("{ strobe = { by = \"1s\" } }"),
        "s.toml:10:20: missing key `period` in [faults.clock.strobe]",
    );
    assert_validation(
        &clock("{ strobe = { by = \"1s\", period = \"0s\" } }"),
        "s.toml:10:42: `period` must be longer than 0s",
    );
    assert_validation(&clock("{ drift = \"-90%..900%\", offset = \"-1s..1s\" }"), "fine");
    assert_validation(
        "[chaos]\nclock = { every = \"1s\", for = \"1s\", drft = \"1%\" }",
        "s.toml:8:37: unknown key `drft` in [chaos.clock]; did you mean `drift`?",
    );
    assert_validation(
        "[chaos]\nclock = { every = \"1s\", for = \"1s\" }",
        "s.toml:8:9: expected one or more of `drift`, `offset`, `jump` and `strobe`",
    );
}

#[test]
fn spares_and_membership_faults_are_validated() {
    let fault = |rest: &str| format!("spares = 1\n[[faults]]\nat = \"1s\"\n{rest}");
    assert_validation(
        "spares = -1",
        "s.toml:7:10: expected an integer from 0 to 4294967295, found the integer -1",
    );
    assert_validation(&fault("nodes = \"n6\"\njoin = {}"), "fine");
    assert_validation(&fault("nodes = [\"spare\"]\njoin = {}"), "fine");
    assert_validation(
        &fault("nodes = \"n5\"\njoin = {}"),
        "s.toml:10:9: `n5` is not a spare, and only spares can join",
    );
    assert_validation(
        &fault("nodes = \"n6\"\nfor = \"1s\"\njoin = {}"),
        "s.toml:11:1: `join` is permanent, so it does not accept `for`",
    );
    assert_validation(
        &fault("nodes = \"spare\"\ncrash = {}"),
        "s.toml:10:9: `spare` is only valid in a fault that joins or adds a node",
    );
    assert_validation(
        &fault("nodes = \"n7\"\ncrash = {}"),
        "s.toml:10:9: no node is called `n7`; there are n1..n5, the spare n6",
    );
    assert_validation(
        &fault("membership = { ad = \"n6\" }"),
        "s.toml:10:16: unknown key `ad` in [faults.membership]; did you mean `add`?",
    );
    let assert_result =
        |rest: &str, want: &str| assert_validation(&fault(&format!("membership = {rest}")), want);
    assert_result("{ add = \"n6\" }", "fine");
    assert_result(
        "{ add = \"n8\" }",
        "s.toml:10:22: no node is called `n8`; there are n1..n5, the spare n6",
    );
    assert_result("{ remove = [\"leader\", \"random 1\"], stop = true, least = 3 }", "fine");
    assert_result("{ stop = true }", "s.toml:10:14: expected exactly one of `add` and `remove`");
    assert_result("{ add = \"n6\", stop = true }", "s.toml:10:28: `stop` requires `remove`");
    assert_result("{ add = \"n6\", least = 1 }", "s.toml:10:28: `least` requires `remove`");
    assert_result("{ remove = \"n1\", most = 1 }", "s.toml:10:31: `most` requires `add`");
    assert_result(
        "{ add = \"n6\", retry = \"0s\" }",
        "s.toml:10:36: `retry` must be longer than 0s",
    );
    assert_validation(
        &fault("nodes = \"n6\"\nmembership = { add = \"n6\" }"),
        "s.toml:10:1: `membership` does not accept `nodes`; specify its targets in `add` or \
         `remove`",
    );
    assert_file_validation(
        &format!("{MINIMAL}{}", fault("membership = { add = \"n6\" }")).replace("raft", "gossip"),
        "s.toml:10:1: gossip does not support membership changes",
    );
    assert_validation(
        "[chaos]\nmembership = { every = \"1s\", for = \"1s\", lest = 3 }",
        "s.toml:8:42: unknown key `lest` in [chaos.membership]; did you mean `least`?",
    );
    assert_validation(
        "[chaos]\nmembership = { every = \"1s\", for = \"1s\", most = 2 }",
        "s.toml:8:49: `most` must be at least 3, the value of `least`",
    );
    assert_file_validation(
        &MINIMAL
            .replace("raft", "relay")
            .replace("nodes = 5", "nodes = { proxy = 1, backend = 2 }\nspares = 1"),
        "s.toml:7:10: spares require a cluster with a single node kind",
    );
}

#[test]
fn process_faults_are_validated() {
    let fault = |rest: &str| format!("[[faults]]\nat = \"1s\"\nnodes = \"n1\"\n{rest}");
    let assert_result = |rest: &str, want: &str| assert_validation(&fault(rest), want);
    assert_result("crash = { for_good = true }", "fine");
    assert_result(
        "crash = { for_good = true, down = \"1s\" }",
        "s.toml:10:28: `down` cannot be combined with `for_good`",
    );
    assert_result(
        "for = \"1s\"\nwipe = {}",
        "s.toml:10:1: `wipe` has no `for`; write `wipe = { down = \"1s\" }`",
    );
    assert_result(
        "wipe = { dwn = \"1s\" }",
        "s.toml:10:10: unknown key `dwn` in [faults.wipe]; did you mean `down`?",
    );
    assert_result("slow = { cpu = \"20x\", disk = \"1.5x..3x\" }", "fine");
    assert_result("slow = {}", "s.toml:10:8: expected `cpu`, `disk` or both");
    assert_result(
        "slow = { cpu = \"20\" }",
        "s.toml:10:16: `20` is not a factor such as `20x` or `1.5x`",
    );
    assert_result(
        "slow = { cpu = \"0.5x\" }",
        "s.toml:10:16: `0.5x` is out of range: from `1x` to `1000000x`",
    );
    assert_result("slow = { cpu = \"3x..2x\" }", "s.toml:10:16: `3x..2x` ends before it begins");
    assert_result(
        "slow = { gpu = \"3x\" }",
        "s.toml:10:10: unknown key `gpu` in [faults.slow]; did you mean `cpu`?",
    );
    assert_result(
        "restart = { dwn = \"1s\" }",
        "s.toml:10:13: unknown key `dwn` in [faults.restart]; did you mean `down`?",
    );
    assert_result(
        "restart = { config = 5 }",
        "s.toml:10:22: expected a table, found the integer 5",
    );
    let chaos = |rest: &str, want: &str| assert_validation(&format!("[chaos]\n{rest}"), want);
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
fn assert_config_validation(text: &str, want: &str) {
    let text = format!("{}{text}", MINIMAL.replace("raft", "gauge"));
    let document = Document::parse("s.toml", &text).expect("it is TOML");
    let error = ProtocolSubject::<ConfigProtocol>::new()
        .typed(&document)
        .err()
        .map(|error| error.to_string());
    assert_eq!(error.unwrap_or("fine".to_string()), want, "{text}");
}

#[test]
fn protocol_config_error_reports_source_location() {
    assert_config_validation("[config]\nlevel = 5", "fine");
    assert_config_validation("[config]\nlevel = 0", "s.toml:8:9: a level is at least 1");
    assert_config_validation("[config.inner]\ndepth = 9", "s.toml:8:9: too deep");
    let restart = |config: &str| {
        format!("[[faults]]\nat = \"1s\"\nnodes = \"n1\"\nrestart = {{ config = {config} }}")
    };
    assert_config_validation(&restart("{ level = 2, inner = { depth = 3 } }"), "fine");
    assert_config_validation(&restart("{ level = 0 }"), "s.toml:10:32: a level is at least 1");
    assert_config_validation(&restart("{ inner = { depth = 9 } }"), "s.toml:10:42: too deep");
    assert_config_validation(
        &restart("{ levl = 2 }"),
        "s.toml:10:24: unknown key `levl` in [config]; did you mean `level`?",
    );
    assert_config_validation(
        &restart("{ level = \"high\" }"),
        "s.toml:10:32: expected an integer from 0 to 4294967295, found the text `high`",
    );
    assert_config_validation(
        "[chaos]\nrestart = { every = \"1s\", down = \"1s\", config = { level = 0 } }",
        "s.toml:8:59: a level is at least 1",
    );
}

/// A protocol configuration in which some values are invalid.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
struct LevelConfig {
    /// A setting that must be at least 1.
    level: u32,
    /// Settings in a nested table.
    inner: NestedConfig,
}

impl Default for LevelConfig {
    fn default() -> LevelConfig {
        LevelConfig { level: 1, inner: NestedConfig::default() }
    }
}

/// A nested table in the test configuration.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
struct NestedConfig {
    /// A setting that must be at most 5.
    depth: u32,
}

struct ConfigProtocol;

struct NoopNode;

impl Node for NoopNode {
    type Message = ();
    type Timer = Never;

    fn on_message(&mut self, _: &mut Context<'_, Self>, _: NodeId, (): ()) {}
}

impl Protocol for ConfigProtocol {
    const NAME: &'static str = "gauge";
    type Config = LevelConfig;
    type Node = NoopNode;
    type Model = NoClients;

    fn node(_: &LevelConfig, _: Boot) -> NoopNode {
        NoopNode
    }

    fn check_config(config: &LevelConfig) -> Result<(), ConfigError> {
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
fn disk_faults_are_validated() {
    let fault = |rest: &str| format!("[[faults]]\nat = \"1s\"\nnodes = \"n1\"\ndisk = {rest}");
    let assert_result = |rest: &str, want: &str| assert_validation(&fault(rest), want);
    assert_result("{ full = true, latency = \"1s..2s\" }", "fine");
    assert_result("{}", "s.toml:10:8: choose at least one disk fault, such as `write_error`");
    assert_result(
        "{ lye = \"1%\" }",
        "s.toml:10:10: unknown key `lye` in [faults.disk]; did you mean `lie`?",
    );
    assert_result(
        "{ rot = -1 }",
        "s.toml:10:16: expected an integer from 0 to 4294967295, found the integer -1",
    );
    assert_result(
        "{ stall = { share = \"1%\" } }",
        "s.toml:10:18: missing key `by` in [faults.disk.stall]",
    );
    let chaos = |ways: &str, want: &str| {
        assert_validation(
            &format!("[chaos]\ndisk = {{ every = \"1s\", for = \"1s\", ways = {ways} }}"),
            want,
        );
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
fn fault_point_names_are_validated() {
    let fault = |rest: &str| format!("[[faults]]\nat = \"1s\"\nnodes = \"n1\"\nchance = {rest}");
    assert_validation(&fault("{ points = [\"lose-it\"], taken = \"1%\" }"), "fine");
    assert_validation(
        &fault("{ points = [\"lose-them\"] }"),
        "s.toml:10:22: raft has no fault point `lose-them`; expected `lose-it`",
    );
    assert_validation(
        &fault("{ point = [] }"),
        "s.toml:10:12: unknown key `point` in [faults.chance]; did you mean `points`?",
    );
    assert_validation(
        "[chaos]\nchance = { every = \"1s\", for = \"1s\", points = [\"x\"] }",
        "s.toml:8:48: raft has no fault point `x`; expected `lose-it`",
    );
    assert_file_validation(
        &format!("{MINIMAL}{}", fault("{}")).replace("raft", "gossip"),
        "s.toml:10:1: gossip has no fault points",
    );
}
