//! Validates a scenario against its protocol: all names must exist and all times must be
//! consistent.
//!
//! Invariant: a scenario that passes validation can be run. Otherwise the first error is reported
//! with its source location.

mod budget;
mod checks;
mod faults;
mod links;
mod table;
mod targets;
mod workload;
mod zones;

pub(crate) use table::TableCheck;

use super::document::Document;
use super::error::{ScenarioError, help};
use super::facts::Facts;
use super::roster::Roster;
use super::tables::{Nodes, Scenario};
use super::tree::{Step, steps};
use crate::chaos::FAULTS_MAX;
use crate::plan::Plan;
use crate::units::Span;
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
    facts: &Facts,
) -> Result<(), ScenarioError> {
    let roster = Roster::new(&scenario.cluster, &facts.kinds);
    let check = Check { document, scenario, facts, roster, drawn_too: false };
    check.all()
}

/// Validates a plan by the rules for scenarios, but also allows generated faults.
///
/// # Errors
/// Returns the same errors as [`validate`], but without line numbers.
pub(crate) fn validate_plan(name: &str, plan: &Plan, facts: &Facts) -> Result<(), ScenarioError> {
    let (document, scenario) = (&Document::without_text(name), &plan.as_scenario());
    let roster = Roster::new(&scenario.cluster, &facts.kinds);
    Check { document, scenario, facts, roster, drawn_too: true }.all()
}

impl Check<'_> {
    fn all(&self) -> Result<(), ScenarioError> {
        self.heading()?;
        self.cluster()?;
        self.network()?;
        self.faults()?;
        self.chaos()?;
        self.workload()?;
        self.checks()?;
        self.measures()?;
        self.budget()
    }
}

/// The context for validating one scenario.
struct Check<'a> {
    document: &'a Document,
    scenario: &'a Scenario,
    facts: &'a Facts,
    roster: Roster,
    /// Whether the input is a plan, which may contain generated faults.
    drawn_too: bool,
}

impl Check<'_> {
    /// Returns an error that points to the value at `path`.
    fn wrong(&self, steps: &[Step], message: impl Into<String>) -> Result<(), ScenarioError> {
        Err(self.document.error(steps, message))
    }

    /// Returns an error that points to the key at `path`.
    fn wrong_key(&self, steps: &[Step], message: impl Into<String>) -> Result<(), ScenarioError> {
        Err(self.document.key_error(steps, message))
    }

    /// Returns an error for a value at `path` that is not one of the `known` names.
    fn unknown(
        &self,
        steps: &[Step],
        message: String,
        name: &str,
        known: &[&str],
    ) -> Result<(), ScenarioError> {
        Err(unknown(self.document.error(steps, message), name, known))
    }

    /// Returns an error for a key at `path` that is not one of the `known` names.
    fn unknown_key(
        &self,
        steps: &[Step],
        message: String,
        name: &str,
        known: &[&str],
    ) -> Result<(), ScenarioError> {
        Err(unknown(self.document.key_error(steps, message), name, known))
    }

    /// Returns the time at which the storm ends and the calm begins.
    fn storm_end(&self) -> Span {
        let heading = &self.scenario.scenario;
        heading.duration.saturating_sub(heading.calm)
    }

    fn heading(&self) -> Result<(), ScenarioError> {
        let heading = &self.scenario.scenario;
        if self.scenario.format != 1 {
            let message = format!("unsupported format {}; expected format 1", self.scenario.format);
            return self.wrong(&steps!["format"], message);
        }
        if heading.protocol != self.facts.protocol {
            let message = format!(
                "the scenario is for `{}`, not `{}`",
                heading.protocol, self.facts.protocol
            );
            return self.wrong(&steps!["scenario", "protocol"], message);
        }
        if heading.calm > heading.duration {
            let (calm, duration) = (heading.calm, heading.duration);
            let message = format!("the calm ({calm}) is longer than the run ({duration})");
            return self.wrong(&steps!["scenario", "calm"], message);
        }
        let Some(expect) = &heading.expect else { return Ok(()) };
        let known = self.violations();
        for (index, name) in expect.properties().enumerate() {
            if known.contains(&name) {
                continue;
            }
            let message = format!("{} has no property `{name}` to violate", self.facts.protocol);
            let at = match index.checked_sub(1) {
                None => steps!["scenario", "expect", "violated"].to_vec(),
                Some(other) => steps!["scenario", "expect", "or", other].to_vec(),
            };
            return self.unknown(&at, message, name, &known);
        }
        Ok(())
    }

    fn cluster(&self) -> Result<(), ScenarioError> {
        let cluster = &self.scenario.cluster;
        let nodes = steps!["cluster", "nodes"];
        let count = match &cluster.nodes {
            Nodes::Count(count) if self.facts.has_kinds() => {
                let facts = self.facts;
                let kinds = facts.kinds.iter().map(|kind| format!("{kind} = …"));
                let message = format!(
                    "{} has several kinds of nodes: write {{ {} }} instead of {count}",
                    facts.protocol,
                    kinds.collect::<Vec<_>>().join(", ")
                );
                return self.wrong(&nodes, message);
            }
            Nodes::Count(count) => u64::from(*count),
            Nodes::Kinds(counts) => self.kinds(counts)?,
        };
        if count == 0 {
            return self.wrong(&nodes, "`nodes` must be at least 1");
        }
        if cluster.spares > 0 && self.facts.has_kinds() {
            let message = "spares require a cluster with a single node kind";
            return self.wrong(&steps!["cluster", "spares"], message);
        }
        let count = count + u64::from(cluster.spares);
        if count + u64::from(cluster.clients) > PARTICIPANTS_MAX {
            let message = format!(
                "{count} nodes and {} clients exceed the limit of {PARTICIPANTS_MAX}",
                cluster.clients
            );
            let at = if count > PARTICIPANTS_MAX { "nodes" } else { "clients" };
            return self.wrong(&steps!["cluster", at], message);
        }
        if cluster.clients > 0 && self.facts.operations.is_empty() {
            let message =
                format!("{} has no operations for clients to invoke", self.facts.protocol);
            return self.wrong(&steps!["cluster", "clients"], message);
        }
        self.client_kind()?;
        self.zones()
    }

    fn client_kind(&self) -> Result<(), ScenarioError> {
        let Some(kind) = &self.scenario.cluster.client_kind else { return Ok(()) };
        let at = steps!["cluster", "client_kind"];
        if !self.facts.kinds_free {
            return self.wrong_key(&at, format!("{} has no client programs", self.facts.protocol));
        }
        let known: Vec<&str> = self.roster.kinds().collect();
        if kind.is_empty() || known.contains(&kind.as_str()) {
            return Ok(());
        }
        self.unknown(&at, format!("no node kind is called `{kind}`"), kind, &known)
    }

    /// Validates the node kinds in `cluster.nodes` and returns the total number of nodes.
    fn kinds(&self, counts: &BTreeMap<String, u32>) -> Result<u64, ScenarioError> {
        let nodes = steps!["cluster", "nodes"];
        let facts = self.facts;
        if facts.kinds_free {
            return Ok(counts.values().map(|count| u64::from(*count)).sum());
        }
        if !facts.has_kinds() {
            let message = format!("{} has a single node kind: write a number", facts.protocol);
            self.wrong(&nodes, message)?;
        }
        for kind in counts.keys() {
            if !facts.kinds.contains(&kind.as_str()) {
                let message = format!("{} has no node kind `{kind}`", facts.protocol);
                self.unknown_key(&steps!["cluster", "nodes", kind], message, kind, &facts.kinds)?;
            }
        }
        let needed = |kind: &&&str| !facts.kinds_optional.contains(kind);
        let missing = |kind: &&&str| !counts.contains_key(**kind);
        if let Some(kind) = facts.kinds.iter().filter(needed).find(missing) {
            self.wrong(&nodes, format!("missing node count for kind `{kind}`"))?;
        }
        Ok(counts.values().map(|count| u64::from(*count)).sum())
    }

    fn chaos(&self) -> Result<(), ScenarioError> {
        let chaos = &self.scenario.chaos;
        for (kind, every) in chaos.rates() {
            let most = FAULTS_MAX as u64;
            if self.storm_end().as_nanos() / every.as_nanos().max(1) > most {
                let message = format!("one `{kind}` every {every} exceeds the limit of {most} per storm");
                return self.wrong(&steps!["chaos", kind, "every"], message);
            }
        }
        chaos.check(|kind| TableCheck::of_chaos(self, kind))
    }
}

/// Adds a hint to `error` that suggests valid alternatives to `name`.
fn unknown(error: ScenarioError, name: &str, known: &[&str]) -> ScenarioError {
    let help = help(name, known).or_else(|| Some("there are none".to_string()));
    ScenarioError { help, ..error }
}
