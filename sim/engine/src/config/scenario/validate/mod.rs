//! Validates a scenario against its protocol: all names must exist and all times must be
//! consistent.
//!
//! Invariant: a scenario that passes validation can be run. If validation fails, the first error is
//! reported with its source location.

mod budget;
mod checks;
mod faults;
mod links;
mod table;
mod targets;
mod workload;
mod zones;

pub(crate) use table::TableValidator;

use super::document::Document;
use super::error::{ScenarioError, suggest_fix};
use super::fault::FaultSpec;
use super::protocol_info::ProtocolInfo;
use super::roster::Roster;
use super::tables::{Nodes, Scenario};
use super::tree::{PathSegment, steps};
use crate::base::units::Span;
use crate::config::plan::Plan;
use crate::faults::chaos::FAULTS_MAX;
use std::collections::BTreeMap;

/// The maximum total number of nodes and clients in a cluster.
pub const PARTICIPANTS_MAX: u64 = 1_000_000;

/// Validates `scenario`, which was read from `document`, against the protocol's declarations.
///
/// # Errors
/// Returns the first error found. The tables are checked in this order: heading, cluster, network,
/// faults, chaos, workload, checks, measures, budget.
pub fn validate(
    document: &Document,
    scenario: &Scenario,
    info: &ProtocolInfo,
) -> Result<(), ScenarioError> {
    let roster = Roster::new(&scenario.cluster, &info.kinds);
    let validator =
        Validator { document, scenario, info, roster, faults: Vec::new(), is_plan: false };
    validator.validate_all()
}

/// Validates a plan by the rules for scenarios, but also allows generated faults.
///
/// # Errors
/// Returns the same errors as [`validate`], but without line numbers.
pub(crate) fn validate_plan(
    name: &str,
    plan: &Plan,
    info: &ProtocolInfo,
) -> Result<(), ScenarioError> {
    let (document, scenario) = (&Document::without_text(name), &plan.as_scenario());
    let roster = Roster::new(&scenario.cluster, &info.kinds);
    Validator { document, scenario, info, roster, faults: Vec::new(), is_plan: true }.validate_all()
}

impl Validator<'_> {
    fn validate_all(mut self) -> Result<(), ScenarioError> {
        self.validate_heading()?;
        self.validate_cluster()?;
        self.validate_network()?;
        self.faults = self.decode_faults()?;
        self.validate_faults()?;
        self.validate_chaos()?;
        self.validate_workload()?;
        self.validate_checks()?;
        self.validate_measures()?;
        self.validate_budget()
    }
}

/// The context for validating one scenario.
struct Validator<'a> {
    document: &'a Document,
    scenario: &'a Scenario,
    info: &'a ProtocolInfo,
    roster: Roster,
    /// The decoded faults. Empty until validation has checked that each fault has exactly one kind.
    faults: Vec<FaultSpec>,
    /// Whether the input is a plan, which may contain generated faults.
    is_plan: bool,
}

impl Validator<'_> {
    /// Returns an error that points to the value at `path`.
    fn value_error(
        &self,
        path: &[PathSegment],
        message: impl Into<String>,
    ) -> Result<(), ScenarioError> {
        Err(self.document.error(path, message))
    }

    /// Returns an error that points to the key at `path`.
    fn key_error(
        &self,
        path: &[PathSegment],
        message: impl Into<String>,
    ) -> Result<(), ScenarioError> {
        Err(self.document.key_error(path, message))
    }

    /// Returns an error for a value at `path` that is not one of the `known` names.
    fn unknown_name_error(
        &self,
        path: &[PathSegment],
        message: String,
        name: &str,
        known: &[&str],
    ) -> Result<(), ScenarioError> {
        Err(with_suggestion(self.document.error(path, message), name, known))
    }

    /// Returns an error for a key at `path` that is not one of the `known` names.
    fn unknown_key_error(
        &self,
        path: &[PathSegment],
        message: String,
        name: &str,
        known: &[&str],
    ) -> Result<(), ScenarioError> {
        Err(with_suggestion(self.document.key_error(path, message), name, known))
    }

    /// Returns the time at which the fault phase ends and the fault-free final phase begins.
    fn storm_end(&self) -> Span {
        let heading = &self.scenario.scenario;
        heading.duration.saturating_sub(heading.calm)
    }

    fn validate_heading(&self) -> Result<(), ScenarioError> {
        let heading = &self.scenario.scenario;
        if self.scenario.format != 1 {
            let message = format!("unsupported format {}; expected format 1", self.scenario.format);
            return self.value_error(&steps!["format"], message);
        }
        if heading.protocol != self.info.protocol {
            let message =
                format!("the scenario is for `{}`, not `{}`", heading.protocol, self.info.protocol);
            return self.value_error(&steps!["scenario", "protocol"], message);
        }
        if heading.calm > heading.duration {
            let (calm, duration) = (heading.calm, heading.duration);
            let message = format!("the calm ({calm}) is longer than the run ({duration})");
            return self.value_error(&steps!["scenario", "calm"], message);
        }
        let Some(expect) = &heading.expect else { return Ok(()) };
        let known = self.names_allowed_in_expect();
        for (index, name) in expect.properties().enumerate() {
            if known.contains(&name) {
                continue;
            }
            let message = format!("{} has no property `{name}` to violate", self.info.protocol);
            let at = match index.checked_sub(1) {
                None => steps!["scenario", "expect", "violated"].to_vec(),
                Some(other) => steps!["scenario", "expect", "or", other].to_vec(),
            };
            return self.unknown_name_error(&at, message, name, &known);
        }
        Ok(())
    }

    fn validate_cluster(&self) -> Result<(), ScenarioError> {
        let cluster = &self.scenario.cluster;
        let nodes = steps!["cluster", "nodes"];
        let count = match &cluster.nodes {
            Nodes::Count(count) if self.info.has_kinds() => {
                let info = self.info;
                let kinds = info.kinds.iter().map(|kind| format!("{kind} = …"));
                let message = format!(
                    "{} has several kinds of nodes: write {{ {} }} instead of {count}",
                    info.protocol,
                    kinds.collect::<Vec<_>>().join(", ")
                );
                return self.value_error(&nodes, message);
            }
            Nodes::Count(count) => u64::from(*count),
            Nodes::Kinds(counts) => self.validate_node_kinds(counts)?,
        };
        if count == 0 {
            return self.value_error(&nodes, "`nodes` must be at least 1");
        }
        if cluster.spares > 0 && self.info.has_kinds() {
            let message = "spares require a cluster with a single node kind";
            return self.value_error(&steps!["cluster", "spares"], message);
        }
        let count = count + u64::from(cluster.spares);
        if count + u64::from(cluster.clients) > PARTICIPANTS_MAX {
            let message = format!(
                "{count} nodes and {} clients exceed the limit of {PARTICIPANTS_MAX}",
                cluster.clients
            );
            let at = if count > PARTICIPANTS_MAX { "nodes" } else { "clients" };
            return self.value_error(&steps!["cluster", at], message);
        }
        if cluster.clients > 0 && self.info.operations.is_empty() {
            let message = format!("{} has no operations for clients to invoke", self.info.protocol);
            return self.value_error(&steps!["cluster", "clients"], message);
        }
        self.validate_client_kind()?;
        self.validate_zones()
    }

    fn validate_client_kind(&self) -> Result<(), ScenarioError> {
        let Some(kind) = &self.scenario.cluster.client_kind else { return Ok(()) };
        let at = steps!["cluster", "client_kind"];
        if !self.info.kinds_free {
            return self.key_error(&at, format!("{} has no client programs", self.info.protocol));
        }
        let known: Vec<&str> = self.roster.kinds().collect();
        if kind.is_empty() || known.contains(&kind.as_str()) {
            return Ok(());
        }
        self.unknown_name_error(&at, format!("no node kind is called `{kind}`"), kind, &known)
    }

    /// Validates the node kinds in `cluster.nodes` and returns the total number of nodes.
    fn validate_node_kinds(&self, counts: &BTreeMap<String, u32>) -> Result<u64, ScenarioError> {
        let nodes = steps!["cluster", "nodes"];
        let info = self.info;
        if info.kinds_free {
            return Ok(counts.values().map(|count| u64::from(*count)).sum());
        }
        if !info.has_kinds() {
            let message = format!("{} has a single node kind: write a number", info.protocol);
            self.value_error(&nodes, message)?;
        }
        for kind in counts.keys() {
            if !info.kinds.contains(&kind.as_str()) {
                let message = format!("{} has no node kind `{kind}`", info.protocol);
                self.unknown_key_error(
                    &steps!["cluster", "nodes", kind],
                    message,
                    kind,
                    &info.kinds,
                )?;
            }
        }
        let needed = |kind: &&&str| !info.kinds_optional.contains(kind);
        let missing = |kind: &&&str| !counts.contains_key(**kind);
        if let Some(kind) = info.kinds.iter().filter(needed).find(missing) {
            self.value_error(&nodes, format!("missing node count for kind `{kind}`"))?;
        }
        Ok(counts.values().map(|count| u64::from(*count)).sum())
    }

    fn validate_chaos(&self) -> Result<(), ScenarioError> {
        let chaos = &self.scenario.chaos;
        for (kind, every) in chaos.rates() {
            let max_faults = FAULTS_MAX as u64;
            if self.storm_end().as_nanos() / every.as_nanos().max(1) > max_faults {
                let message = format!(
                    "one `{kind}` every {every} exceeds the limit of {max_faults} per storm"
                );
                return self.value_error(&steps!["chaos", kind, "every"], message);
            }
        }
        chaos.check(|kind| TableValidator::for_chaos(self, kind))
    }
}

/// Adds a hint to `error` that suggests valid alternatives to `name`.
fn with_suggestion(error: ScenarioError, name: &str, known: &[&str]) -> ScenarioError {
    let help = suggest_fix(name, known).or_else(|| Some("there are none".to_string()));
    ScenarioError { help, ..error }
}
