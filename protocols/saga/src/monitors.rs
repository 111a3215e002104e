//! The cluster-wide properties of the saga protocol.

use super::message::{Deed, Step};
use super::service::StepAction;
use super::timeline::SagaTimeline;
use super::{Member, Saga};
use squall::prelude::*;
use squall::sorted::sort_small;
use squall_shared::accounts::TOTAL;
use squall_shared::list_cursors::{ListCursors, RecoverableLists};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

pub(super) type Cluster<'a> = &'a dyn World<Saga>;

pub(super) fn properties() -> Properties<Saga> {
    let (mut atomicity, mut effects) = (AtomicityMonitor::default(), EffectsOnceMonitor::default());
    let timeline = Rc::new(RefCell::new(SagaTimeline::default()));
    let [observed, cited] = [(); 2].map(|()| Rc::clone(&timeline));
    Properties::none()
        .observe(move |world, moment| observed.borrow_mut().observe(world, moment))
        .always(
            "all-or-nothing",
            "All steps of a completed saga stay applied, and no step of a rolled-back saga does.",
            move |world, moment| atomicity.observe(world, moment, &cited.borrow()),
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
        .explain_with_witnesses(move |world| timeline.borrow().explain_imbalance(world))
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
    fn observe(
        &mut self,
        world: Cluster<'_>,
        moment: Moment,
        timeline: &SagaTimeline,
    ) -> Result<(), PropertyFailure> {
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
        changed.into_iter().try_for_each(|saga| self.check_saga(world, saga, timeline))
    }

    fn check_saga(
        &self,
        world: Cluster<'_>,
        saga: u64,
        timeline: &SagaTimeline,
    ) -> Result<(), PropertyFailure> {
        let Some((completed, ended)) = self.completed.get(&saga) else { return Ok(()) };
        for (step, step_name) in [(Step::Withdraw, "withdrawal"), (Step::Deposit, "deposit")] {
            let last = self.steps.get(&(saga, step));
            let done = last.is_some_and(|(action, _)| *action == StepAction::Done);
            if done == *completed {
                continue;
            }
            let (reason, outcome) = if *completed {
                ("step-missing", "completed")
            } else {
                ("step-left", "was undone")
            };
            let state = match last {
                Some((StepAction::Done, at)) => format!("was executed at {at} and remains"),
                Some((StepAction::Undone, at)) => format!("was compensated at {at}"),
                Some((StepAction::Refused | StepAction::Barred, at)) => {
                    format!("was refused at {at}")
                }
                None => "was never executed".to_string(),
            };
            let mut message =
                format!("Saga {saga} {outcome} at {ended}, but its {step_name} {state}.");
            let mut witnesses: Vec<EventId> = last.map(|(_, at)| *at).into_iter().collect();
            if let Some((id, at)) = timeline.rollbacks.get(&saga) {
                message += &format!(" {} began the rollback at {at}.", world.name(*id));
                witnesses.push(*at);
            }
            if let Some((id, at)) = timeline.early_compensations.get(&(saga, step)) {
                let name = world.name(*id);
                message += &format!(
                    " {name} confirmed the compensation at {at}, before it had seen the \
                     {step_name}."
                );
                witnesses.push(*at);
            }
            witnesses.push(*ended);
            sort_small(&mut witnesses);
            return Err(PropertyFailure::new(reason, message).with_witnesses(witnesses));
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
    let (name, now) = (world.name(id), world.event());
    let message = if done > 1 {
        format!("{name} executed the {request} at {first}, and again at {now}.")
    } else if undone > 1 {
        format!(
            "{name} executed the {request} at {first}, and compensated it twice, last at {now}."
        )
    } else {
        format!("{name} compensated the {request} at {now}, but had never executed it.")
    };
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
