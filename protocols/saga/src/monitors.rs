//! The cluster-wide properties of the saga protocol.

use super::message::{Deed, Step};
use super::service::Act;
use super::{Member, Saga};
use squall::prelude::*;
use squall_shared::accounts::{TOTAL, imbalance};
use squall_shared::unseen::{Recovered, Unseen};
use std::collections::BTreeMap;

type Cluster<'a> = &'a dyn World<Saga>;

pub(super) fn properties() -> Properties<Saga> {
    let (mut ends, mut effects) = (Ends::default(), Effects::default());
    Properties::none()
        .always(
            "all-or-nothing",
            "All steps of a completed saga stay applied, and no step of a rolled-back saga does.",
            move |world, moment| ends.watch(world, moment),
        )
        .always(
            "effects-once",
            "A step is executed at most once, and compensated at most once and only after it ran.",
            move |world, moment| effects.watch(world, moment),
        )
        .eventually(
            "money-conserved",
            "With no saga in progress, the balances at all services add up to the initial total.",
            |world, _| is_whole(world),
        )
        .hindered_by(|world| {
            imbalance(at_rest(world).filter_map(|(_, node)| match node {
                Member::Service(service) => Some(service.total()),
                Member::Orchestrator(_) => None,
            }))
        })
}

/// Checks `all-or-nothing` by tracking the outcome of each saga and the latest action on each step,
/// along with the event of each. An idle node's state is either on disk or is reproduced
/// identically after a crash.
#[derive(Default)]
struct Ends {
    ended: Recovered<(u64, bool)>,
    acts: Recovered<(Deed, Act)>,
    completed: BTreeMap<u64, (bool, EventId)>,
    steps: BTreeMap<(u64, Step), (Act, EventId)>,
}

impl Ends {
    fn watch(&mut self, world: Cluster<'_>, moment: Moment) -> Result<(), Breach> {
        if let Moment::Down(id) = moment {
            self.ended.note_crash(id);
            self.acts.note_crash(id);
        }
        let Some((id, node)) = moment.rested(world) else { return Ok(()) };
        let event = world.event();
        let mut changed = Vec::new();
        match node {
            Member::Orchestrator(orchestrator) => {
                for (saga, completed) in
                    self.ended.compare(id, orchestrator.ended().iter().copied()).added
                {
                    self.completed.insert(*saga, (*completed, event));
                    changed.push(*saga);
                }
            }
            Member::Service(service) => {
                let difference = self.acts.compare(id, service.acts().iter().copied());
                // If a faulty disk has lost the compensation of a step, the step is in effect
                // again.
                let acts =
                    if difference.has_lost_items { service.acts() } else { difference.added };
                for (deed, act) in acts {
                    self.steps.insert((deed.saga, deed.step), (*act, event));
                    changed.push(deed.saga);
                }
            }
        }
        changed.into_iter().try_for_each(|saga| self.check(saga))
    }

    fn check(&self, saga: u64) -> Result<(), Breach> {
        let Some((completed, ended)) = self.completed.get(&saga) else { return Ok(()) };
        for (step, word) in [(Step::Withdraw, "withdrawal"), (Step::Deposit, "deposit")] {
            let last = self.steps.get(&(saga, step));
            let done = last.is_some_and(|(act, _)| *act == Act::Done);
            if done == *completed {
                continue;
            }
            let (reason, sentence) = if *completed {
                ("step-missing", format!("Saga {saga} completed at {ended} without its {word}."))
            } else {
                ("step-left", format!("Saga {saga} was undone at {ended}, but its {word} remains."))
            };
            let events = [*ended].into_iter().chain(last.map(|(_, event)| *event));
            return Err(Breach::new(reason, sentence).witnessed(events));
        }
        Ok(())
    }
}

/// Checks `effects-once` by counting how often each step was executed and compensated. Also records
/// the event at which each step was first executed.
#[derive(Default)]
struct Effects {
    unseen: Unseen,
    steps: BTreeMap<(u64, Step), Effect>,
}

#[derive(Clone, Copy, Default)]
struct Effect {
    done: u32,
    undone: u32,
    first: EventId,
}

impl Effects {
    fn watch(&mut self, world: Cluster<'_>, moment: Moment) -> Result<(), Breach> {
        let Some((id, Member::Service(service))) = moment.rested(world) else { return Ok(()) };
        // An idle service has synced all its actions, so its list is intact after a crash.
        for (deed, act) in self.unseen.of(id, service.acts().iter()) {
            let effect = self.steps.entry((deed.saga, deed.step)).or_default();
            match act {
                Act::Done => effect.done += 1,
                Act::Undone => effect.undone += 1,
                Act::Refused | Act::Barred => {}
            }
            if effect.done + effect.undone == 1 {
                effect.first = world.event();
            }
            if effect.done > 1 || effect.undone > effect.done {
                return Err(repeated(world, id, deed, *effect));
            }
        }
        Ok(())
    }
}

fn repeated(world: Cluster<'_>, id: NodeId, deed: &Deed, effect: Effect) -> Breach {
    let Effect { done, undone, first } = effect;
    let name = world.name(id);
    let sentence = format!("The {deed} was done {done} times and undone {undone} times at {name}.");
    Breach::new("again", sentence).witnessed([first])
}

/// Returns true if no saga is in progress and the balances add up to the initial total.
fn is_whole(world: Cluster<'_>) -> bool {
    let mut total = 0;
    for (_, node) in at_rest(world) {
        match node {
            Member::Orchestrator(orchestrator) if orchestrator.is_idle() => {}
            Member::Orchestrator(_) => return false,
            Member::Service(service) => total += service.total(),
        }
    }
    total == TOTAL
}
