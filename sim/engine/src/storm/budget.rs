//! Checks the fault budget at injection time. A fault that would exceed the budget is skipped.
//!
//! The check uses the actual state of the run, not the planned state.

use super::{Aim, System};
use crate::ids::NodeId;
use crate::network::{Cut, Passage};
use crate::scenario::budget::{Budget, Claim, DRAWN};
use crate::scenario::fault::Fault;

/// Returns the reason for skipping a fault if injecting it would exceed the budget.
pub(super) fn excess(
    budget: &Budget,
    system: &dyn System,
    fault: &Fault,
    aim: &Aim,
) -> Option<String> {
    let drawn = fault.name.starts_with(DRAWN);
    for claim in fault.behaviour().claims() {
        if !drawn && budget.limit(*claim).is_none() {
            continue;
        }
        let nodes = claimed(system, *claim, aim);
        if let Some(excess) = budget.excess(*claim, &nodes, drawn, system.roster()) {
            return Some(excess.to_string());
        }
    }
    None
}

/// Returns the nodes that would be down, wiped or cut off (depending on `claim`) after the
/// injection.
fn claimed(system: &dyn System, claim: Claim, aim: &Aim) -> Vec<NodeId> {
    let (struck, cut) = match aim {
        Aim::Nodes(nodes) => (nodes.as_slice(), None),
        Aim::Cut { cut, .. } => (&[][..], Some(cut)),
        Aim::Links { .. } => (&[][..], None),
    };
    let members = system.roster().nodes().filter(|node| system.is_member(*node));
    match claim {
        Claim::Down => {
            members.filter(|node| !system.is_up(*node) || struck.contains(node)).collect()
        }
        Claim::Wiped => {
            members.filter(|node| system.is_lost(*node) || struck.contains(node)).collect()
        }
        Claim::Cut => cut_off(system, &members.collect::<Vec<_>>(), cut),
    }
}

/// Returns the nodes that lack a two-way connection to the best-connected server.
fn cut_off(system: &dyn System, members: &[NodeId], cut: Option<&Cut>) -> Vec<NodeId> {
    let network = system.network();
    let blocked = |from: NodeId, to: NodeId| {
        let (source, target) = (network.place(from), network.place(to));
        network.blocked(Passage { from, to }) || cut.is_some_and(|cut| cut.blocks(source, target))
    };
    let apart = |one: NodeId| {
        let others = members.iter().copied();
        let apart = others.filter(|other| blocked(one, *other) || blocked(*other, one));
        apart.collect::<Vec<NodeId>>()
    };
    // A client program may be on every side of a partition, so it cannot serve as the reference
    // node.
    let roster = system.roster();
    let count =
        |apart: &Vec<NodeId>| apart.iter().filter(|id| !roster.is_client_program(**id)).count();
    let servers = members.iter().filter(|one| !roster.is_client_program(**one));
    servers.map(|one| apart(*one)).min_by_key(count).unwrap_or_default()
}
