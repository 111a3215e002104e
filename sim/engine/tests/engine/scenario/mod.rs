//! Tests of scenario file parsing, validation and error messages.

mod accepted;
mod kinds;
mod linked;
mod measures;
mod names;
mod options;
mod starts;
mod storms;
mod struck;
mod tables;
mod text;
mod values;

use proptest::test_runner::{Config as ProptestConfig, RngSeed};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall_check::Kind;
use squall_engine::scenario::bound::Unit;
use squall_engine::scenario::facts::{Form, MeasureFact, PropertyFact};
use squall_engine::scenario::tables::Consistency;
use squall_engine::scenario::{Document, Facts, Scenario, ScenarioError, validate};
use squall_engine::units::{Span, SpanRange};

/// The smallest valid scenario. It has six lines, so appended text starts at line 7.
pub(crate) const LEAST: &str = "format = 1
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
pub(crate) fn fixed() -> ProptestConfig {
    let rng_seed = RngSeed::Fixed(1);
    ProptestConfig { cases: 200, rng_seed, failure_persistence: None, ..ProptestConfig::default() }
}

pub(crate) fn raft() -> Facts {
    let property = |name, form| PropertyFact { name, form, about: "" };
    let measure = |name, unit| MeasureFact { name, about: "", unit, derived: false };
    Facts {
        protocol: "raft",
        membership: true,
        chances: vec!["lose-it"],
        roles: vec!["leader", "candidate", "follower"],
        properties: vec![
            property("election-safety", Form::Always),
            property("log-matching", Form::Always),
            property("all-applied", Form::Eventually),
            property("two-leaders", Form::Sometimes),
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
        ..Facts::default()
    }
}

pub(crate) fn relay() -> Facts {
    Facts {
        protocol: "relay",
        membership: true,
        chances: vec!["lose-it"],
        kinds: vec!["proxy", "backend"],
        model: "register",
        operations: ["read", "write"].map(|name| Kind { name, weight: 1 }).to_vec(),
        consistencies: vec![Consistency::Linearizable],
        ..Facts::default()
    }
}

pub(crate) fn gossip() -> Facts {
    Facts { protocol: "gossip", ..Facts::default() }
}

/// Deserializes and validates a scenario and its protocol configuration, as is done before a run.
pub(crate) fn load(document: &Document) -> Result<(Scenario, Config), ScenarioError> {
    let facts = match document.protocol()? {
        "relay" => relay(),
        "gossip" => gossip(),
        _ => raft(),
    };
    let config = document.config()?;
    let scenario = document.scenario()?;
    validate(document, &scenario, &facts)?;
    Ok((scenario, config))
}

pub(crate) fn loaded(text: &str) -> Scenario {
    let document = Document::parse("s.toml", text).expect("valid TOML");
    load(&document).unwrap_or_else(|error| panic!("{error}")).0
}

/// Asserts that loading the scenario file `text` fails with the one-line error `want`, or succeeds
/// if `want` is "fine".
pub(crate) fn check_file(text: &str, want: &str) {
    let told = Document::parse("s.toml", text).and_then(|document| load(&document).map(|_| ()));
    let told = told.err().map_or("fine".to_string(), |error| error.to_string());
    assert!(!told.contains('\n'), "expected a one-line error: {told}");
    assert_eq!(told, want, "in scenario:\n{text}");
}

/// Appends `text` to the six lines of [`MINIMAL`] and calls [`assert_file_validation`].
pub(crate) fn check(text: &str, want: &str) {
    check_file(&format!("{LEAST}{text}"), want);
}
