//! The cluster-wide properties of two-phase commit.

use super::message::TxnId;
use super::timeline::TxnTimeline;
use super::{Member, TwoPhaseCommit};
use squall::prelude::*;
use squall::sorted::VecMap;
use squall_shared::accounts::TOTAL;
use squall_shared::outcomes::Outcomes;
use std::cell::RefCell;
use std::rc::Rc;

pub(super) type Cluster<'a> = &'a dyn World<TwoPhaseCommit>;

pub(super) fn properties() -> Properties<TwoPhaseCommit> {
    let (mut outcomes, mut locks) = (Outcomes::default(), LockDurationMonitor::default());
    let mut applied = Outcomes::default();
    let timeline = Rc::new(RefCell::new(TxnTimeline::default()));
    let [observed, votes, holders] = [(); 3].map(|()| Rc::clone(&timeline));
    Properties::none()
        .observe(move |world, moment| observed.borrow_mut().observe(world, moment))
        .always(
            "atomicity",
            "If one node has committed a transaction, no other has aborted it (Bernstein, \
             Hadzilacos and Goodman 1987, §7.2, AC1).",
            move |world, moment| {
                check_atomicity(&mut outcomes, world, moment).map_err(|mut failure| {
                    if let Some(conflict) = outcomes.conflict() {
                        votes.borrow().add_vote(world, conflict, &mut failure);
                    }
                    failure
                })
            },
        )
        .always(
            "no-lock-forever",
            "No transaction holds a lock for longer than `lock_limit`, even if its manager \
             restarts.",
            move |world, moment| locks.observe(world, moment, &holders),
        )
        .checks_deadline()
        .eventually(
            "money-conserved",
            "With no transaction partly committed, the balances at all managers add up to the \
             initial total.",
            move |world, moment| is_money_conserved(&mut applied, world, moment),
        )
        .explain_with_witnesses(move |world| timeline.borrow().explain_imbalance(world))
}

/// Checks the commits and aborts of the node that has just become idle against those of other
/// nodes.
fn check_atomicity(
    outcomes: &mut Outcomes<TxnId>,
    world: Cluster<'_>,
    moment: Moment,
) -> Result<(), PropertyFailure> {
    outcomes.watch(world, moment, |outcomes, id, node| match node {
        Member::Manager(manager) => {
            outcomes.check_node(world, id, manager.outcome_history().iter().copied())
        }
        Member::Coordinator(coordinator) => {
            outcomes.check_node(world, id, coordinator.commits().iter().copied())
        }
    })
}

/// Checks `no-lock-forever`. Stores, per manager, the time and event at which each transaction
/// first held a lock.
#[derive(Default)]
struct LockDurationMonitor(VecMap<NodeId, VecMap<TxnId, (Time, EventId)>>);

impl LockDurationMonitor {
    fn observe(
        &mut self,
        world: Cluster<'_>,
        moment: Moment,
        timeline: &RefCell<TxnTimeline>,
    ) -> Result<(), PropertyFailure> {
        let Some((id, Member::Manager(manager))) = moment.node_at_rest(world) else {
            return Ok(());
        };
        let holders = self.0.entry(id).or_default();
        let before = std::mem::take(holders);
        for txn in manager.lock_holders() {
            let (since, event) = before.get(&txn).copied().unwrap_or((world.time(), world.event()));
            holders.insert(txn, (since, event));
            let held = world.time().since(since);
            if held > world.config().lock_limit {
                let name = world.name(id);
                let held = Span::millis(held.as_nanos() / 1_000_000);
                let message = format!("{txn} has held a lock at {name} for {held}, since {event}.");
                let mut failure =
                    PropertyFailure::new("held-too-long", message).with_witnesses([event]);
                timeline.borrow().add_vote(world, (txn, id), &mut failure);
                // The vote or the coordinator's crash left the lock in place, so it stays last.
                let damage = failure.witnesses.pop();
                timeline.borrow().add_outcome(world, txn, &mut failure);
                failure.witnesses.extend(damage);
                return Err(failure);
            }
        }
        Ok(())
    }
}

/// Returns true if the balances add up to the initial total, and no transaction that one manager
/// has committed still holds locks at another.
fn is_money_conserved(applied: &mut Outcomes<TxnId>, world: Cluster<'_>, moment: Moment) -> bool {
    // Ignore disagreements here, because the `atomicity` property reports them.
    let _ = applied.watch(world, moment, |applied, id, node| match node {
        Member::Manager(manager) => {
            applied.check_node(world, id, manager.outcome_history().iter().copied())
        }
        Member::Coordinator(_) => Ok(()),
    });
    let managers = at_rest(world).filter_map(|(_, node)| match node {
        Member::Manager(manager) => Some(manager),
        Member::Coordinator(_) => None,
    });
    let mut total = 0;
    for manager in managers {
        if manager.lock_holders().any(|txn| applied.has_committed(&txn)) {
            return false;
        }
        total += manager.total_balance();
    }
    total == TOTAL
}
