//! Checks the fault budget at injection time. A fault that would exceed the budget is skipped.
//!
//! The check uses the actual state of the run, not the planned state.

use super::{ResolvedTargets, System};
use crate::base::ids::NodeId;
use crate::config::scenario::budget::{Budget, BudgetCategory, CHAOS_PREFIX};
use crate::config::scenario::fault::FaultSpec;
use crate::env::network::{Cut, Transit};

/// Returns the reason for skipping a fault if injecting it would exceed the budget.
pub(super) fn check_budget(
    budget: &Budget,
    system: &dyn System,
    fault: &FaultSpec,
    targets: &ResolvedTargets,
) -> Option<String> {
    let is_generated = fault.name.starts_with(CHAOS_PREFIX);
    if is_generated
        && let ResolvedTargets::Nodes(nodes) = targets
        && let Some(node) =
            budget.spared_nodes(system.roster()).iter().find(|it| nodes.contains(it))
    {
        return Some(format!("the budget spares {}", system.roster().name(*node)));
    }
    for claim in fault.budget_claims() {
        if !is_generated && budget.limit(*claim).is_none() {
            continue;
        }
        let nodes = affected_nodes(system, *claim, targets);
        if let Some(excess) = budget.find_excess(*claim, &nodes, is_generated, system.roster()) {
            return Some(excess.to_string());
        }
    }
    None
}

/// Returns the nodes that would be down, wiped or cut off (depending on `claim`) after the
/// injection.
fn affected_nodes(
    system: &dyn System,
    claim: BudgetCategory,
    targets: &ResolvedTargets,
) -> Vec<NodeId> {
    let (targeted, cut) = match targets {
        ResolvedTargets::Nodes(nodes) => (nodes.as_slice(), None),
        ResolvedTargets::Cut { cut, .. } => (&[][..], Some(cut)),
        ResolvedTargets::Links { .. } => (&[][..], None),
    };
    let members = system.roster().nodes().filter(|node| system.is_member(*node));
    match claim {
        BudgetCategory::Down => {
            members.filter(|node| !system.is_up(*node) || targeted.contains(node)).collect()
        }
        BudgetCategory::Wiped => {
            members.filter(|node| system.is_lost(*node) || targeted.contains(node)).collect()
        }
        BudgetCategory::Cut => disconnected_nodes(system, &members.collect::<Vec<_>>(), cut),
    }
}

/// Returns the nodes that lack a two-way connection to the best-connected server.
fn disconnected_nodes(system: &dyn System, members: &[NodeId], cut: Option<&Cut>) -> Vec<NodeId> {
    let network = system.network();
    let blocked = |from: NodeId, to: NodeId| {
        let (source, target) = (network.participant_index(from), network.participant_index(to));
        network.is_blocked(Transit { from, to })
            || cut.is_some_and(|cut| cut.blocks(source, target))
    };
    let unreachable = |node: NodeId| {
        let others = members.iter().copied();
        let unreachable = others.filter(|other| blocked(node, *other) || blocked(*other, node));
        unreachable.collect::<Vec<NodeId>>()
    };
    // Only servers can be the best-connected node. A client program may be on every side of a
    // partition, which would hide the partition.
    let roster = system.roster();
    let count = |unreachable: &Vec<NodeId>| {
        unreachable.iter().filter(|id| !roster.is_client_program(**id)).count()
    };
    let servers = members.iter().filter(|node| !roster.is_client_program(**node));
    servers.map(|node| unreachable(*node)).min_by_key(count).unwrap_or_default()
}
