//! The cluster-wide properties of the saga protocol.

use super::message::{Deed, Step};
use super::service::StepAction;
use super::{Member, Saga};
use squall::prelude::*;
use squall_shared::accounts::{TOTAL, describe_imbalance};
use squall_shared::list_cursors::{ListCursors, RecoverableLists};
use std::collections::BTreeMap;

type Cluster<'a> = &'a dyn World<Saga>;

pub(super) fn properties() -> Properties<Saga> {
    let (mut atomicity, mut effects) = (AtomicityMonitor::default(), EffectsOnceMonitor::default());
    Properties::none()
        .always(
            "all-or-nothing",
            "All steps of a completed saga stay applied, and no step of a rolled-back saga does.",
            move |world, moment| atomicity.observe(world, moment),
        )
        .always(
            "effects-once",
            "A step is executed at most once, and compensated at most once and only after it ran.",
            move |world, moment| effects.observe(world, moment),
        )
        .eventually(
            "money-conserved",
            "With no saga in progress, the balances at all services add up to the initial total.",
            |world, _| is_money_conserved(world),
        )
        .explain_failure(|world| {
            describe_imbalance(at_rest(world).filter_map(|(_, node)| match node {
                Member::Service(service) => Some(service.total_balance()),
                Member::Orchestrator(_) => None,
            }))
        })
}

/// Checks `all-or-nothing` by tracking the outcome of each saga and the latest action on each step,
/// along with the event of each. An idle node's state is either on disk or is reproduced
/// identically after a crash.
#[derive(Default)]
struct AtomicityMonitor {
    outcome_lists: RecoverableLists<(u64, bool)>,
    action_lists: RecoverableLists<(Deed, StepAction)>,
    completed: BTreeMap<u64, (bool, EventId)>,
    steps: BTreeMap<(u64, Step), (StepAction, EventId)>,
}

impl AtomicityMonitor {
    fn observe(&mut self, world: Cluster<'_>, moment: Moment) -> Result<(), PropertyFailure> {
        if let Moment::Down(id) = moment {
            self.outcome_lists.note_crash(id);
            self.action_lists.note_crash(id);
        }
        let Some((id, node)) = moment.node_at_rest(world) else { return Ok(()) };
        let event = world.event();
        let mut changed = Vec::new();
        match node {
            Member::Orchestrator(orchestrator) => {
                for (saga, completed) in
                    self.outcome_lists.compare(id, orchestrator.outcomes().iter().copied()).added
                {
                    self.completed.insert(*saga, (*completed, event));
                    changed.push(*saga);
                }
            }
            Member::Service(service) => {
                let difference = self.action_lists.compare(id, service.actions().iter().copied());
                // If a faulty disk has lost the compensation of a step, the step is in effect
                // again.
                let actions =
                    if difference.has_lost_items { service.actions() } else { difference.added };
                for (request, action) in actions {
                    self.steps.insert((request.saga, request.step), (*action, event));
                    changed.push(request.saga);
                }
            }
        }
        changed.into_iter().try_for_each(|saga| self.check_saga(saga))
    }

    fn check_saga(&self, saga: u64) -> Result<(), PropertyFailure> {
        let Some((completed, ended)) = self.completed.get(&saga) else { return Ok(()) };
        for (step, step_name) in [(Step::Withdraw, "withdrawal"), (Step::Deposit, "deposit")] {
            let last = self.steps.get(&(saga, step));
            let done = last.is_some_and(|(action, _)| *action == StepAction::Done);
            if done == *completed {
                continue;
            }
            let (reason, message) = if *completed {
                (
                    "step-missing",
                    format!("Saga {saga} completed at {ended} without its {step_name}."),
                )
            } else {
                (
                    "step-left",
                    format!("Saga {saga} was undone at {ended}, but its {step_name} remains."),
                )
            };
            let events = [*ended].into_iter().chain(last.map(|(_, event)| *event));
            return Err(PropertyFailure::new(reason, message).with_witnesses(events));
        }
        Ok(())
    }
}

/// Checks `effects-once` by counting how often each step was executed and compensated. Also records
/// the event at which each step was first executed.
#[derive(Default)]
struct EffectsOnceMonitor {
    cursors: ListCursors,
    steps: BTreeMap<(u64, Step), StepCounts>,
}

#[derive(Clone, Copy, Default)]
struct StepCounts {
    done: u32,
    undone: u32,
    first: EventId,
}

impl EffectsOnceMonitor {
    fn observe(&mut self, world: Cluster<'_>, moment: Moment) -> Result<(), PropertyFailure> {
        let Some((id, Member::Service(service))) = moment.node_at_rest(world) else {
            return Ok(());
        };
        // An idle service has synced all its actions, so its list is intact after a crash.
        for (request, action) in self.cursors.new_items(id, service.actions().iter()) {
            let counts = self.steps.entry((request.saga, request.step)).or_default();
            match action {
                StepAction::Done => counts.done += 1,
                StepAction::Undone => counts.undone += 1,
                StepAction::Refused | StepAction::Barred => {}
            }
            if counts.done + counts.undone == 1 {
                counts.first = world.event();
            }
            if counts.done > 1 || counts.undone > counts.done {
                return Err(repeated_step_failure(world, id, request, *counts));
            }
        }
        Ok(())
    }
}

fn repeated_step_failure(
    world: Cluster<'_>,
    id: NodeId,
    request: &Deed,
    counts: StepCounts,
) -> PropertyFailure {
    let StepCounts { done, undone, first } = counts;
    let name = world.name(id);
    let message =
        format!("The {request} was done {done} times and undone {undone} times at {name}.");
    PropertyFailure::new("again", message).with_witnesses([first])
}

/// Returns true if no saga is in progress and the balances add up to the initial total.
fn is_money_conserved(world: Cluster<'_>) -> bool {
    let mut total = 0;
    for (_, node) in at_rest(world) {
        match node {
            Member::Orchestrator(orchestrator) if orchestrator.is_idle() => {}
            Member::Orchestrator(_) => return false,
            Member::Service(service) => total += service.total_balance(),
        }
    }
    total == TOTAL
}
