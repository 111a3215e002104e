//! Describes what a scenario is meant to exercise. Plans alone cannot show this, because they
//! contain no record of faults that `[chaos]` requests but cannot generate.

use super::Planner;
use crate::scenario::budget::{Claim, DRAWN};
use crate::scenario::fault::Fault;
use crate::scenario::tables::{Consistency, Isolation, Scenario};
use crate::scenario::tree::steps;
use crate::scenario::{Facts, Roster, Waiver};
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
    /// Node kinds that `chaos.crash` skips, while crashing other kinds, only because they have too
    /// few nodes for the default budget.
    pub never_crashed: BTreeSet<String>,
    /// The model's operation kinds, in index order.
    pub operations: Vec<OperationKind>,
    /// Whether the protocol supports clients but `[cluster]` has no `clients` key.
    pub omits_clients: bool,
    /// Whether the client history is checked.
    pub checks_history: bool,
    /// The waivers listed in `checks.allow`.
    pub waivers: BTreeSet<Waiver>,
}

/// The reason why `[chaos]` never generates a given kind of fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Obstacle {
    /// The budget is too small. Holds the limits that would allow the fault, such as `down = 1`.
    Budget(Vec<String>),
    /// The `every` interval is too long for the duration of the storm.
    Interval,
    /// The storm has zero duration.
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
}

impl Intent {
    /// Computes the intent of the planner's scenario.
    #[must_use]
    pub fn of(planner: &Planner<'_>) -> Intent {
        let (document, subject) = (planner.document(), planner.subject());
        let facts = subject.facts();
        let kinds = facts.operations.iter().map(|kind| OperationKind {
            name: kind.name.to_string(),
            is_read: facts.reads.contains(&kind.name),
        });
        let mut intent =
            Intent { operations: kinds.collect(), omits_clients: true, ..Intent::default() };
        // The planner has already validated every variation.
        let variations = document.variations().unwrap_or_default();
        for document in std::iter::once(document).chain(&variations) {
            let Ok((scenario, _)) = subject.typed(document) else { continue };
            intent.waivers.extend(&scenario.checks.allow);
            intent.checks_history |= checks_history(&scenario, &facts);
            intent.omits_clients &= !facts.operations.is_empty()
                && scenario.cluster.clients == 0
                && !document.has(&steps!["cluster", "clients"]);
            for fault in &scenario.faults {
                intent.faults.insert(fault.name.clone(), None);
            }
            let roster = Roster::new(&scenario.cluster, &facts.kinds);
            for (kind, _) in scenario.chaos.rates() {
                // Crashes and partitions are generated regardless of the budget, and are later
                // skipped or have no effect.
                let claim = [("crash", Claim::Down), ("partition", Claim::Cut)];
                let claim = claim.into_iter().find(|(name, _)| *name == kind).map(|(_, it)| it);
                let (without, with) =
                    claim.map(|it| by_room(&scenario, &roster, it)).unwrap_or_default();
                intent.faults.entry(chaos_source(kind)).or_insert_with(|| match claim {
                    Some(Claim::Cut) if roster.node_count() == 1 => Some(Obstacle::Cluster),
                    Some(claim) if with.is_empty() && !without.is_empty() => {
                        Some(Obstacle::Budget(vec![format!("{} = 1", claim.key())]))
                    }
                    _ => obstacle(planner, &scenario, kind, roster.node_count()),
                });
                if claim == Some(Claim::Down) && !with.is_empty() {
                    intent.never_crashed.extend(without);
                }
            }
        }
        intent
    }

    /// Returns the scenario entry that produced `fault`: a key such as `chaos.crash` for a
    /// generated fault, or the fault's name for an explicit one.
    #[must_use]
    pub fn source_of(fault: &Fault) -> String {
        if fault.name.starts_with(DRAWN) {
            chaos_source(fault.kind().name())
        } else {
            fault.name.clone()
        }
    }
}

fn chaos_source(kind: &str) -> String {
    format!("chaos.{kind}")
}

/// Splits the server kinds into those that the default budget protects from `claim` and those that
/// it allows faults on. Both lists are empty if the scenario sets this limit explicitly.
fn by_room(scenario: &Scenario, roster: &Roster, claim: Claim) -> (Vec<String>, Vec<String>) {
    let (mut without, mut with) = (Vec::new(), Vec::new());
    for (index, kind) in roster.kinds().enumerate() {
        let has_servers = roster.members(index).any(|node| !roster.is_client_program(node));
        if has_servers && scenario.budget.limit(claim).is_none() {
            let has_room = scenario.budget.most(claim, index, kind, true, roster) != Some(0);
            if has_room { &mut with } else { &mut without }.push(kind.to_string());
        }
    }
    (without, with)
}

fn checks_history(scenario: &Scenario, facts: &Facts) -> bool {
    let consistency = scenario.checks.consistency.or(facts.consistencies.first().copied());
    let isolation = scenario.checks.isolation.or(facts.isolation);
    consistency.is_some_and(|level| level != Consistency::None)
        || isolation.is_some_and(|level| level != Isolation::None)
}

/// Finds out why no fault of `kind` is generated. Tries each possible fix, so that the suggested
/// fix is known to work.
fn obstacle(
    planner: &Planner<'_>,
    scenario: &Scenario,
    kind: &str,
    nodes: u32,
) -> Option<Obstacle> {
    let source = chaos_source(kind);
    let draws = |planner: &Planner<'_>| {
        let mut plans = (0..PROBE_SEEDS).filter_map(|seed| planner.plan(seed).ok());
        plans.any(|plan| plan.faults.iter().any(|fault| Intent::source_of(fault) == source))
    };
    let draws_with = |settings: &[String]| {
        let mut document = planner.document().clone();
        let mut settings = settings.iter().map(String::as_str).chain(["chaos.swarm=false"]);
        settings.all(|setting| document.set(setting).is_ok())
            && Planner::new(planner.subject(), document).is_ok_and(|planner| draws(&planner))
    };
    if draws(planner) || draws_with(&[]) {
        return None;
    }
    let storm = scenario.scenario.duration.saturating_sub(scenario.scenario.calm);
    if storm.as_nanos() == 0 {
        return Some(Obstacle::NoStorm);
    }
    if draws_with(&[format!("{source}.every={}ns", storm.as_nanos().div_ceil(10))]) {
        return Some(Obstacle::Interval);
    }
    let remedies: [&[&str]; 4] = [&["down"], &["cut"], &["wiped"], &["down", "wiped"]];
    for limit in [1, nodes] {
        for keys in remedies {
            let settings: Vec<_> = keys.iter().map(|key| format!("budget.{key}={limit}")).collect();
            if draws_with(&settings) {
                let limits = keys.iter().map(|key| format!("{key} = {limit}"));
                return Some(Obstacle::Budget(limits.collect()));
            }
        }
    }
    Some(Obstacle::Cluster)
}
