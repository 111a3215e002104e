//! Key-by-key slot migration between masters, as in `redis-cli --cluster reshard`. In this
//! implementation the source master drives the migration.
//!
//! Invariant: replicas apply a slot state change before their master does (`clusterCommandSetSlot`
//! in Valkey 8), so a promoted replica can continue the migration.

use super::Timer;
use super::conf::{Move, Shard};
use super::config::Bug;
use super::data::Change;
use super::message::Message;
use super::node::{Cx, Server};
use super::slots::{Epoch, Slot};
use squall::prelude::*;

/// How long a master waits for its replicas to acknowledge SETSLOT (`CLUSTER_OPERATION_TIMEOUT`).
const PATIENCE: Span = Span::secs(2);

/// A CLUSTER SETSLOT command that is blocked until the replicas have applied it.
#[derive(Debug)]
pub(super) struct Blocked {
    /// The migration to start, or `None` to assign the slot to this master.
    moving: Option<Move>,
    asked_by: NodeId,
    waits_for: Vec<NodeId>,
    until: LocalTime,
}

impl Server {
    /// Starts migrating a random slot to another master, as an operator would.
    pub(super) fn reshard(&mut self, cx: &mut Cx<'_>) {
        if let Some(every) = self.config.reshard_every {
            cx.set_timer(Timer::Reshard, every);
        }
        let own: Vec<Slot> = self.conf.slots.of(self.id).iter().collect();
        let others = self.conf.slots.owners().into_iter().filter(|owner| *owner != self.id);
        let others: Vec<NodeId> = others.collect();
        let is_moving = self.conf.moves.values().any(|it| matches!(it, Move::To(_)));
        if self.conf.master.is_none() && !is_moving && own.len() > 1 && !others.is_empty() {
            let slot = own[cx.random().below(own.len() as u64) as usize];
            let to = others[cx.random().below(others.len() as u64) as usize];
            cx.send(to, Message::Import(slot));
        }
    }

    /// Handles a slot migration message from another master.
    pub(super) fn on_moving(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        let Some(shard) = self.shard_of(from).filter(|_| self.conf.master.is_none()) else {
            return;
        };
        match message {
            Message::Import(slot) => self.import(cx, from, shard, slot),
            Message::Importing(slot) if self.owns(slot) && !self.conf.moves.contains_key(&slot) => {
                self.set_slot(cx, from, slot, Some(Move::To(shard)));
            }
            Message::Migrate(slot, key, value) => {
                if !self.is_importing(slot) {
                    return self.import(cx, from, shard, slot);
                }
                self.change(cx, Change::Set(key, value));
                cx.send(from, Message::Migrated(slot, key, value));
            }
            Message::Migrated(slot, key, value) => {
                // If a client changed the value in the meantime, keep the key and send it again.
                if self.owns(slot) && self.data.get(key) == Some(value) {
                    self.change(cx, Change::Delete(key));
                }
                self.move_next(cx, slot);
            }
            Message::Own(slot, epoch) => {
                self.conf.current = self.conf.current.max(epoch);
                let is_newest = self.conf.slots.epoch(slot) > epoch;
                if self.owns(slot) && (is_newest || self.has(Bug::SetslotSameEpoch)) {
                    cx.send(from, Message::Owned(slot, self.conf.config));
                } else if self.owns(slot) || self.is_importing(slot) {
                    self.set_slot(cx, from, slot, None);
                } else {
                    self.import(cx, from, shard, slot);
                }
            }
            Message::Owned(slot, epoch) => self.give(cx, from, slot, epoch),
            _ => {}
        }
    }

    fn owns(&self, slot: Slot) -> bool {
        self.conf.slots.owner(slot) == Some(self.id)
    }

    fn is_importing(&self, slot: Slot) -> bool {
        matches!(self.conf.moves.get(&slot), Some(Move::From(_)))
    }

    /// Starts importing a slot, unless this node already owns it.
    fn import(&mut self, cx: &mut Cx<'_>, from: NodeId, shard: Shard, slot: Slot) {
        if !self.owns(slot) {
            self.set_slot(cx, from, slot, Some(Move::From(shard)));
        }
    }

    /// Executes CLUSTER SETSLOT after the connected replicas have applied it.
    fn set_slot(&mut self, cx: &mut Cx<'_>, asked_by: NodeId, slot: Slot, moving: Option<Move>) {
        if self.blocked.get(&slot).is_some_and(|blocked| blocked.moving == moving) {
            return;
        }
        let waits_for = match self.has(Bug::MigrationNotReplicated) {
            true => Vec::new(),
            false => self.followers.clone(),
        };
        for replica in &waits_for {
            cx.send(*replica, Message::SetSlot(slot, moving));
        }
        let until = cx.now() + PATIENCE;
        self.blocked.insert(slot, Blocked { moving, asked_by, waits_for, until });
        self.unblock(cx);
    }

    /// Sends the blocked SETSLOT commands to a replica after its full resynchronisation.
    pub(super) fn tell_blocked(&self, cx: &mut Cx<'_>, replica: NodeId) {
        if !self.has(Bug::MigrationNotReplicated) {
            for (slot, blocked) in &self.blocked {
                cx.send(replica, Message::SetSlot(*slot, blocked.moving));
            }
        }
    }

    /// Applies the master's SETSLOT command on a replica, and acknowledges it.
    pub(super) fn on_set_slot(
        &mut self,
        cx: &mut Cx<'_>,
        master: NodeId,
        slot: Slot,
        moving: Option<Move>,
    ) {
        match moving {
            Some(moving) => _ = self.conf.moves.insert(slot, moving),
            None => {
                self.conf.moves.remove(&slot);
                self.conf.slots.set(slot, master, self.conf.slots.epoch(slot));
            }
        }
        self.save(cx);
        cx.send(master, Message::SlotSet(slot));
    }

    /// Stops waiting for a replica that has acknowledged `slot`, or has disconnected (`None`).
    pub(super) fn on_slot_set(&mut self, cx: &mut Cx<'_>, replica: NodeId, slot: Option<Slot>) {
        for (blocked_slot, blocked) in &mut self.blocked {
            if slot.is_none_or(|slot| slot == *blocked_slot) {
                blocked.waits_for.retain(|awaited| *awaited != replica);
            }
        }
        self.unblock(cx);
    }

    /// Executes the blocked SETSLOT commands that all replicas have acknowledged.
    fn unblock(&mut self, cx: &mut Cx<'_>) {
        let is_ready = |blocked: &Blocked| blocked.waits_for.is_empty();
        while let Some(slot) =
            self.blocked.iter().find(|(_, blocked)| is_ready(blocked)).map(|(slot, _)| *slot)
        {
            let Some(Blocked { moving, asked_by, .. }) = self.blocked.remove(&slot) else { return };
            let Some(moving) = moving else {
                self.take_over(cx, asked_by, slot);
                continue;
            };
            self.conf.moves.insert(slot, moving);
            self.save(cx);
            match moving {
                Move::From(_) => cx.send(asked_by, Message::Importing(slot)),
                Move::To(_) => self.move_next(cx, slot),
            }
        }
    }

    /// Takes ownership of an imported slot in a new epoch, without an election.
    fn take_over(&mut self, cx: &mut Cx<'_>, from: NodeId, slot: Slot) {
        self.conf.moves.remove(&slot);
        if !self.has(Bug::SetslotSameEpoch) {
            self.conf.current.0 += 1;
            self.conf.config = self.conf.current;
        }
        self.claim(cx, self.conf.config, [slot].into_iter().collect());
        cx.send(from, Message::Owned(slot, self.conf.config));
        cx.broadcast(Message::Pong(self.header()));
    }

    /// Hands a migrated slot over to its new owner. If this node's own claim is newer, the other
    /// master must claim the slot again.
    fn give(&mut self, cx: &mut Cx<'_>, to: NodeId, slot: Slot, epoch: Epoch) {
        let is_newest = epoch > self.conf.slots.epoch(slot) || self.has(Bug::SetslotSameEpoch);
        let is_moving = matches!(self.conf.moves.get(&slot), Some(Move::To(_)));
        if let Some(shard) = self.shard_of(to)
            && is_newest
            && is_moving
            && self.owns(slot)
        {
            self.conf.slots.set(slot, to, epoch);
            self.forget_moves(cx, shard, &[slot]);
            self.save(cx);
        }
    }

    /// Migrates the next key of a slot, or transfers ownership if no keys are left.
    fn move_next(&mut self, cx: &mut Cx<'_>, slot: Slot) {
        let Some(Move::To(shard)) = self.conf.moves.get(&slot) else { return };
        let Some(to) = self.leader_of(*shard) else { return };
        let next = match self.data.first_of(slot) {
            Some((key, value)) => Message::Migrate(slot, key, value),
            None => Message::Own(slot, self.conf.slots.epoch(slot)),
        };
        cx.send(to, next);
    }

    /// Expires blocked SETSLOT commands and retries unfinished migrations. Runs once per second.
    pub(super) fn go_on_moving(&mut self, cx: &mut Cx<'_>) {
        let now = cx.now();
        self.blocked.retain(|_, blocked| now < blocked.until);
        if self.conf.master.is_none() {
            for slot in self.conf.moves.keys().copied().collect::<Vec<_>>() {
                self.move_next(cx, slot);
            }
        }
    }

    /// Deletes the keys in slots that this master has lost, unless it is importing them
    /// (`delKeysInSlot`).
    pub(super) fn delete_keys(&mut self, cx: &mut Cx<'_>, lost: &[Slot]) {
        for slot in
            lost.iter().filter(|slot| !self.is_importing(**slot)).copied().collect::<Vec<_>>()
        {
            while let Some((key, _)) = self.data.first_of(slot) {
                self.change(cx, Change::Delete(key));
            }
        }
    }

    /// Clears the migration state of slots that the shard `owner` has claimed, unless `owner` is
    /// the source of the migration.
    pub(super) fn forget_moves(&mut self, cx: &mut Cx<'_>, owner: Shard, slots: &[Slot]) {
        for slot in slots {
            let stays = match self.conf.moves.get(slot) {
                None => true,
                Some(Move::To(_)) => owner == self.conf.shard,
                Some(Move::From(source)) => owner == *source,
            };
            if stays {
                continue;
            }
            if let Some(Move::To(_)) = self.conf.moves.remove(slot)
                && self.conf.master.is_none()
            {
                cx.mark("slot-moved");
            }
        }
    }
}
