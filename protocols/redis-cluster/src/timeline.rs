//! Records how slots change hands, so that a violation can cite those events.

use super::monitors::Cluster;
use super::nodes_conf::{Move, Moves};
use super::slots::{Epoch, Slot, SlotTable};
use squall::prelude::*;
use squall::sorted::VecMap;

/// The changes to every node's slot table and migrations, in the order in which they happened.
#[derive(Default)]
pub(super) struct SlotTimeline {
    steps: Vec<Step>,
    nodes: VecMap<NodeId, (SlotTable, Moves)>,
}

struct Step {
    node: NodeId,
    slot: Slot,
    event: EventId,
    change: SlotChange,
}

enum SlotChange {
    /// The node has learnt of another owner.
    Reassigned,
    /// The node has made itself the owner.
    Claimed(Claim),
    /// The node, a master, has begun to migrate or import the slot.
    Moving(Move),
}

#[derive(Clone, Copy)]
struct Claim {
    epoch: Epoch,
    previous_owner: NodeId,
    previous_epoch: Epoch,
    is_failover: bool,
    knows_of_migration: bool,
}

impl SlotTimeline {
    pub(super) fn observe(&mut self, world: Cluster<'_>, moment: Moment) {
        let Some((node, server)) = moment.node_at_rest(world) else { return };
        let conf = &server.conf;
        let (slots, moves) = self.nodes.entry(node).or_insert_with(|| (conf.slots, Moves::new()));
        let mut record =
            |slot, change| self.steps.push(Step { node, slot, event: world.event(), change });
        if *slots != conf.slots {
            for slot in Slot::all().filter(|slot| slots.owner(*slot) != conf.slots.owner(*slot)) {
                let change = match slots.owner(slot) {
                    Some(previous_owner) if conf.slots.owner(slot) == Some(node) => {
                        SlotChange::Claimed(Claim {
                            epoch: conf.slots.epoch(slot),
                            previous_owner,
                            previous_epoch: slots.epoch(slot),
                            is_failover: server.last_actions.promoted,
                            knows_of_migration: conf.moves.contains_key(&slot),
                        })
                    }
                    _ => SlotChange::Reassigned,
                };
                record(slot, change);
            }
            *slots = conf.slots;
        }
        if *moves != conf.moves {
            for (slot, direction) in &conf.moves {
                if conf.master.is_none() && moves.get(slot) != Some(direction) {
                    record(*slot, SlotChange::Moving(*direction));
                }
            }
            moves.clone_from(&conf.moves);
        }
    }

    /// Returns the steps that concern `slot`, latest first.
    fn steps_of(&self, slot: Slot) -> impl Iterator<Item = &Step> {
        self.steps.iter().rev().filter(move |step| step.slot == slot)
    }

    /// Returns the event at which `node` last changed its mind about the owner of `slot`.
    pub(super) fn last_owner_change(&self, node: NodeId, slot: Slot) -> Option<EventId> {
        let mut steps = self.steps_of(slot).filter(|step| step.node == node);
        steps.find(|step| !matches!(step.change, SlotChange::Moving(_))).map(|step| step.event)
    }

    /// Describes the latest claim to `slot`.
    pub(super) fn describe_claim(
        &self,
        world: Cluster<'_>,
        slot: Slot,
    ) -> Option<(String, EventId)> {
        let (step, claim) = self.steps_of(slot).find_map(|step| match step.change {
            SlotChange::Claimed(claim) => Some((step, claim)),
            _ => None,
        })?;
        let (name, previous) = (world.name(step.node), world.name(claim.previous_owner));
        let event = step.event;
        let text = if claim.is_failover {
            let state = if claim.knows_of_migration { "a" } else { "no" };
            format!(
                "{name} replaced {previous} at {event}, knowing of {state} migration of the slot"
            )
        } else {
            format!(
                "{name} claimed the slot at {event} in epoch {}, when {previous} held it in \
                 epoch {}",
                claim.epoch.0, claim.previous_epoch.0
            )
        };
        Some((text, event))
    }

    /// Describes the latest start of an import of `slot` by `target`, and of a migration of it.
    pub(super) fn describe_migration(
        &self,
        world: Cluster<'_>,
        slot: Slot,
        target: NodeId,
    ) -> Vec<(String, EventId)> {
        let import = self.steps_of(slot).find(|step| {
            step.node == target && matches!(step.change, SlotChange::Moving(Move::From(_)))
        });
        let export =
            self.steps_of(slot).find(|step| matches!(step.change, SlotChange::Moving(Move::To(_))));
        let steps = [(import, "import"), (export, "migrate")].into_iter();
        let describe = |(step, verb): (Option<&Step>, &str)| {
            let Step { node, event, .. } = *step?;
            Some((format!("{} began to {verb} the slot at {event}", world.name(node)), event))
        };
        steps.filter_map(describe).collect()
    }
}
