//! Tests of scenario file parsing, validation and error messages.

mod accepted;
mod chaos;
mod measures;
mod network;
mod node_faults;
mod overrides;
mod schema;
mod start_conditions;
mod syntax;
mod tables;
mod validation;
mod values;

use proptest::test_runner::{Config as ProptestConfig, RngSeed};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall_check::Kind;
use squall_engine::scenario::bound::Unit;
use squall_engine::scenario::protocol_info::{MeasureInfo, PropertyInfo, PropertyKind};
use squall_engine::scenario::tables::Consistency;
use squall_engine::scenario::{Document, ProtocolInfo, Scenario, ScenarioError, validate};
use squall_engine::units::{Span, SpanRange};

/// The smallest valid scenario. It has six lines, so appended text starts at line 7.
pub(crate) const MINIMAL: &str = "format = 1
[scenario]
protocol = \"raft\"
duration = \"30s\"
[cluster]
nodes = 5
";

/// An example protocol configuration.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Config {
    /// How long a follower waits for its leader before it starts an election.
    election_timeout: SpanRange,
    /// Interval between the leader's heartbeats.
    heartbeat: Span,
    /// Number of log entries per message.
    batch: u32,
    /// The planted bug to enable, if any.
    bug: Option<Bug>,
    /// Snapshot settings, as an example of a nested table.
    snapshot: Snapshot,
}

/// A bug that can be planted in the example protocol.
#[derive(Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Bug {
    /// A node votes twice in the same term.
    VoteTwice,
    /// A node does not sync its writes.
    SkipSync,
}

/// A nested table in the example configuration.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Snapshot {
    /// Number of log entries between snapshots.
    every: u64,
}

/// Returns a proptest configuration with a fixed seed, so that every machine runs the same cases.
pub(crate) fn proptest_config() -> ProptestConfig {
    let rng_seed = RngSeed::Fixed(1);
    ProptestConfig { cases: 200, rng_seed, failure_persistence: None, ..ProptestConfig::default() }
}

pub(crate) fn raft_info() -> ProtocolInfo {
    let property = |name, kind| PropertyInfo { name, form: kind, about: "" };
    let measure = |name, unit| MeasureInfo { name, about: "", unit, derived: false };
    ProtocolInfo {
        protocol: "raft",
        membership: true,
        chances: vec!["lose-it"],
        roles: vec!["leader", "candidate", "follower"],
        properties: vec![
            property("election-safety", PropertyKind::Always),
            property("log-matching", PropertyKind::Always),
            property("all-applied", PropertyKind::Eventually),
            property("two-leaders", PropertyKind::Sometimes),
        ],
        marks: vec!["leader-change"],
        model: "kv",
        operations: ["read", "write", "cas"].map(|name| Kind { name, weight: 1 }).to_vec(),
        measures: vec![
            measure("goodput", Some(Unit::Rate)),
            measure("terms", Some(Unit::Number)),
            measure("free", None),
        ],
        consistencies: vec![Consistency::Linearizable],
        ..ProtocolInfo::default()
    }
}

pub(crate) fn relay_info() -> ProtocolInfo {
    ProtocolInfo {
        protocol: "relay",
        membership: true,
        chances: vec!["lose-it"],
        kinds: vec!["proxy", "backend"],
        model: "register",
        operations: ["read", "write"].map(|name| Kind { name, weight: 1 }).to_vec(),
        consistencies: vec![Consistency::Linearizable],
        ..ProtocolInfo::default()
    }
}

pub(crate) fn gossip_info() -> ProtocolInfo {
    ProtocolInfo { protocol: "gossip", ..ProtocolInfo::default() }
}

/// Deserializes and validates a scenario and its protocol configuration, as is done before a run.
pub(crate) fn load_scenario(document: &Document) -> Result<(Scenario, Config), ScenarioError> {
    let info = match document.protocol()? {
        "relay" => relay_info(),
        "gossip" => gossip_info(),
        _ => raft_info(),
    };
    let config = document.config()?;
    let scenario = document.scenario()?;
    validate(document, &scenario, &info)?;
    Ok((scenario, config))
}

pub(crate) fn parse_valid_scenario(text: &str) -> Scenario {
    let document = Document::parse("s.toml", text).expect("valid TOML");
    load_scenario(&document).unwrap_or_else(|error| panic!("{error}")).0
}

/// Asserts that loading the scenario file `text` fails with the one-line error `want`, or succeeds
/// if `want` is "fine".
pub(crate) fn assert_file_validation(text: &str, want: &str) {
    let result =
        Document::parse("s.toml", text).and_then(|document| load_scenario(&document).map(|_| ()));
    let message = result.err().map_or("fine".to_string(), |error| error.to_string());
    assert!(!message.contains('\n'), "expected a one-line error: {message}");
    assert_eq!(message, want, "in scenario:\n{text}");
}

/// Appends `text` to the six lines of [`MINIMAL`] and calls [`assert_file_validation`].
pub(crate) fn assert_validation(text: &str, want: &str) {
    assert_file_validation(&format!("{MINIMAL}{text}"), want);
}
