//! The cluster-wide properties of two-phase commit.

use super::message::TxnId;
use super::{Member, TwoPhaseCommit};
use squall::prelude::*;
use squall_shared::accounts::{TOTAL, imbalance};
use squall_shared::outcomes::Outcomes;
use std::collections::BTreeMap;

type Cluster<'a> = &'a dyn World<TwoPhaseCommit>;

pub(super) fn properties() -> Properties<TwoPhaseCommit> {
    let (mut outcomes, mut locks) = (Outcomes::default(), Held::default());
    let mut applied = Outcomes::default();
    Properties::none()
        .always(
            "atomicity",
            "If one node has committed a transaction, no other has aborted it (Bernstein, \
             Hadzilacos and Goodman 1987, §7.2, AC1).",
            move |world, moment| decided(&mut outcomes, world, moment),
        )
        .always(
            "no-lock-forever",
            "No transaction holds a lock for longer than `lock_limit`, even if its manager \
             restarts.",
            move |world, moment| locks.watch(world, moment),
        )
        .eventually(
            "money-conserved",
            "With no transaction partly committed, the balances at all managers add up to the initial total.",
            move |world, moment| is_whole(&mut applied, world, moment),
        )
        .hindered_by(|world| {
            imbalance(at_rest(world).filter_map(|(_, node)| match node {
                Member::Manager(manager) => Some(manager.total()),
                Member::Coordinator(_) => None,
            }))
        })
}

/// Checks the commits and aborts of the node that has just become idle against those of other
/// nodes.
fn decided(
    outcomes: &mut Outcomes<TxnId>,
    world: Cluster<'_>,
    moment: Moment,
) -> Result<(), Breach> {
    outcomes.watch(world, moment, |outcomes, id, node| match node {
        Member::Manager(manager) => outcomes.look(world, id, manager.ended().iter().copied()),
        Member::Coordinator(coordinator) => {
            outcomes.look(world, id, coordinator.commits().iter().copied())
        }
    })
}

/// Checks `no-lock-forever`. Stores, per manager, the time and event at which each transaction
/// first held a lock.
#[derive(Default)]
struct Held(BTreeMap<NodeId, BTreeMap<TxnId, (Time, EventId)>>);

impl Held {
    fn watch(&mut self, world: Cluster<'_>, moment: Moment) -> Result<(), Breach> {
        let Some((id, Member::Manager(manager))) = moment.rested(world) else { return Ok(()) };
        let own = self.0.entry(id).or_default();
        let before = std::mem::take(own);
        for txn in manager.holders() {
            let (since, event) = before.get(&txn).copied().unwrap_or((world.time(), world.event()));
            own.insert(txn, (since, event));
            let held = world.time().since(since);
            if held > world.config().lock_limit {
                let name = world.name(id);
                let held = Span::millis(held.as_nanos() / 1_000_000);
                let sentence = format!("{txn} has held a lock at {name} for {held}.");
                return Err(Breach::new("held-too-long", sentence).witnessed([event]));
            }
        }
        Ok(())
    }
}

/// Returns true if the balances add up to the initial total, and no transaction that one manager
/// has committed still holds locks at another.
fn is_whole(applied: &mut Outcomes<TxnId>, world: Cluster<'_>, moment: Moment) -> bool {
    // Ignore disagreements here, because the `atomicity` property reports them.
    let _ = applied.watch(world, moment, |applied, id, node| match node {
        Member::Manager(manager) => applied.look(world, id, manager.ended().iter().copied()),
        Member::Coordinator(_) => Ok(()),
    });
    let managers = at_rest(world).filter_map(|(_, node)| match node {
        Member::Manager(manager) => Some(manager),
        Member::Coordinator(_) => None,
    });
    let mut total = 0;
    for manager in managers {
        if manager.holders().any(|txn| applied.has_committed(&txn)) {
            return false;
        }
        total += manager.total();
    }
    total == TOTAL
}
