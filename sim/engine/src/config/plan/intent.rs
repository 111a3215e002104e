//! Describes what a scenario is meant to exercise. A plan does not show this: if `[chaos]` requests
//! a fault that cannot be generated, the plan has no record of it.

use super::Planner;
use crate::base::sorted::VecSet;
use crate::config::scenario::budget::{BudgetCategory, CHAOS_PREFIX};
use crate::config::scenario::fault::Fault;
use crate::config::scenario::tables::{Consistency, Denial, Isolation, Scenario};
use crate::config::scenario::tree::steps;
use crate::config::scenario::{ProtocolInfo, Roster, Waiver};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Number of seeds to try before concluding that a `[chaos]` fault kind is never generated.
const PROBE_SEEDS: u64 = 16;

/// The faults and workload that a scenario requests, across all of its variations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Intent {
    /// The requested faults, keyed by [source](Intent::source_of). The value is the obstacle, if
    /// any, that prevents the fault from being generated.
    pub faults: BTreeMap<String, Option<Obstacle>>,
    /// Node kinds that `chaos.crash` never crashes, although it crashes other kinds. The only
    /// reason is that they have too few nodes for the default budget to allow a crash.
    pub never_crashed: BTreeSet<String>,
    /// The model's operation kinds, in index order.
    pub operations: Vec<OperationKind>,
    /// Whether the protocol supports clients but `[cluster]` has no `clients` key.
    pub omits_clients: bool,
    /// Whether the client history is checked.
    pub checks_history: bool,
    /// The waivers listed in `checks.allow`.
    pub waivers: BTreeSet<Waiver>,
    /// The entries of `checks.deny`.
    #[serde(default, skip_serializing_if = "VecSet::is_empty")]
    denials: VecSet<Denial>,
}

/// The reason why `[chaos]` never generates a given kind of fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Obstacle {
    /// The budget is too small. Holds the limits that would allow the fault, such as `down = 1`.
    Budget(Vec<String>),
    /// The `every` interval is too long for the duration of the fault phase.
    Interval,
    /// The fault phase has zero duration.
    NoStorm,
    /// The cluster has no node that the fault can target.
    Cluster,
}

/// A kind of operation in `workload.mix`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct OperationKind {
    /// The operation's key in `workload.mix`.
    pub name: String,
    /// Whether the model declares the operation read-only.
    pub is_read: bool,
    /// Whether the operation is declared in the scenario.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_declared: bool,
}

impl Intent {
    /// Computes the intent of the planner's scenario.
    #[must_use]
    pub fn from_planner(planner: &Planner<'_>) -> Intent {
        let (document, subject) = (planner.document(), planner.subject());
        let facts = subject.facts();
        let kinds = facts.operations.iter().map(|kind| OperationKind {
            name: kind.name.to_string(),
            is_read: facts.reads.contains(&kind.name),
            is_declared: false,
        });
        let mut intent =
            Intent { operations: kinds.collect(), omits_clients: true, ..Intent::default() };
        // The planner has already validated every variation.
        let variations = document.variations().unwrap_or_default();
        for document in std::iter::once(document).chain(&variations) {
            let Ok((scenario, config)) = subject.typed(document) else { continue };
            let names = subject.declared_operations().map_or(Vec::new(), |it| it.names(&config));
            if !names.is_empty() {
                let reads =
                    subject.declared_operations().map_or(Vec::new(), |it| it.reads(&config));
                let kind = |name| OperationKind {
                    is_read: reads.contains(&name),
                    name,
                    is_declared: true,
                };
                intent.operations = names.into_iter().map(kind).collect();
            }
            intent.waivers.extend(&scenario.checks.allow);
            intent.denials.extend(scenario.checks.deny());
            intent.checks_history |= is_history_checked(&scenario, &facts);
            intent.omits_clients &= !facts.operations.is_empty()
                && scenario.cluster.clients == 0
                && !document.contains_path(&steps!["cluster", "clients"]);
            for fault in &scenario.faults {
                intent.faults.insert(fault.name.clone(), None);
            }
            let roster = Roster::new(&scenario.cluster, &facts.kinds);
            for (kind, _) in scenario.chaos.rates() {
                // Crashes and partitions are generated even if the budget forbids them. In that
                // case, they are later skipped or have no effect.
                let claim = [("crash", BudgetCategory::Down), ("partition", BudgetCategory::Cut)];
                let claim = claim.into_iter().find(|(name, _)| *name == kind).map(|(_, it)| it);
                let (protected, eligible) = claim
                    .map(|it| partition_kinds_by_budget(&scenario, &roster, it))
                    .unwrap_or_default();
                intent.faults.entry(chaos_source_key(kind)).or_insert_with(|| match claim {
                    Some(BudgetCategory::Cut) if roster.node_count() == 1 => {
                        Some(Obstacle::Cluster)
                    }
                    Some(claim) if eligible.is_empty() && !protected.is_empty() => {
                        Some(Obstacle::Budget(vec![format!("{} = 1", claim.key())]))
                    }
                    _ => find_obstacle(planner, &scenario, kind, roster.node_count()),
                });
                if claim == Some(BudgetCategory::Down) && !eligible.is_empty() {
                    intent.never_crashed.extend(protected);
                }
            }
        }
        intent
    }

    /// Returns true if `waivers` covers the warning `code`.
    #[doc(hidden)]
    #[must_use]
    pub fn allows(&self, code: &str) -> bool {
        self.waivers.iter().any(|allowed| allowed.includes(code))
    }

    /// Returns true if `checks.deny` covers the warning `code`, and `waivers` does not.
    #[doc(hidden)]
    #[must_use]
    pub fn denies(&self, code: &str) -> bool {
        !self.allows(code) && self.denials.iter().any(|denial| denial.includes(code))
    }

    /// Returns true if `source` is a kind of fault in `[chaos]`.
    #[doc(hidden)]
    #[must_use]
    pub fn is_chaos_source(source: &str) -> bool {
        source.starts_with(&chaos_source_key(""))
    }

    /// Returns the scenario entry that produced `fault`: a key such as `chaos.crash` for a
    /// generated fault, or the fault's name for an explicit one.
    #[must_use]
    pub fn source_of(fault: &Fault) -> String {
        if fault.name.starts_with(CHAOS_PREFIX) {
            chaos_source_key(fault.kind().name())
        } else {
            fault.name.clone()
        }
    }
}

fn chaos_source_key(kind: &str) -> String {
    format!("chaos.{kind}")
}

/// Splits the server kinds into two lists: those for which the default budget forbids faults in the
/// category `claim`, and those for which it allows them. Both lists are empty if the scenario sets
/// this limit explicitly.
fn partition_kinds_by_budget(
    scenario: &Scenario,
    roster: &Roster,
    claim: BudgetCategory,
) -> (Vec<String>, Vec<String>) {
    let (mut protected, mut eligible) = (Vec::new(), Vec::new());
    for (index, kind) in roster.kinds().enumerate() {
        let has_servers = roster.members(index).any(|node| !roster.is_client_program(node));
        if has_servers && !scenario.budget.spares(kind) && scenario.budget.limit(claim).is_none() {
            let is_eligible =
                scenario.budget.max_affected(claim, index, kind, true, roster) != Some(0);
            if is_eligible { &mut eligible } else { &mut protected }.push(kind.to_string());
        }
    }
    (protected, eligible)
}

fn is_history_checked(scenario: &Scenario, facts: &ProtocolInfo) -> bool {
    let consistency = scenario.checks.consistency.or(facts.consistencies.first().copied());
    let isolation = scenario.checks.isolation.or(facts.isolation);
    consistency.is_some_and(|level| level != Consistency::None)
        || isolation.is_some_and(|level| level != Isolation::None)
}

/// Finds out why no fault of `kind` is generated. Tries each possible fix, so that the suggested
/// fix is known to work.
fn find_obstacle(
    planner: &Planner<'_>,
    scenario: &Scenario,
    kind: &str,
    nodes: u32,
) -> Option<Obstacle> {
    let source = chaos_source_key(kind);
    let generates_fault = |planner: &Planner<'_>| {
        let mut plans = (0..PROBE_SEEDS).filter_map(|seed| planner.plan(seed).ok());
        plans.any(|plan| plan.faults.iter().any(|fault| Intent::source_of(fault) == source))
    };
    let generates_fault_with = |settings: &[String]| {
        let mut document = planner.document().clone();
        let mut settings = settings.iter().map(String::as_str).chain(["chaos.swarm=false"]);
        settings.all(|setting| document.set(setting).is_ok())
            && Planner::new(planner.subject(), document)
                .is_ok_and(|planner| generates_fault(&planner))
    };
    if generates_fault(planner) || generates_fault_with(&[]) {
        return None;
    }
    let storm = scenario.scenario.duration.saturating_sub(scenario.scenario.calm);
    if storm.as_nanos() == 0 {
        return Some(Obstacle::NoStorm);
    }
    if generates_fault_with(&[format!("{source}.every={}ns", storm.as_nanos().div_ceil(10))]) {
        return Some(Obstacle::Interval);
    }
    let budget_keys: [&[&str]; 4] = [&["down"], &["cut"], &["wiped"], &["down", "wiped"]];
    for limit in [1, nodes] {
        for keys in budget_keys {
            let settings: Vec<_> = keys.iter().map(|key| format!("budget.{key}={limit}")).collect();
            if generates_fault_with(&settings) {
                let limits = keys.iter().map(|key| format!("{key} = {limit}"));
                return Some(Obstacle::Budget(limits.collect()));
            }
        }
    }
    Some(Obstacle::Cluster)
}
