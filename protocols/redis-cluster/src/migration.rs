//! Key-by-key slot migration between masters, as in `redis-cli --cluster reshard`. In this
//! implementation the source master drives the migration.
//!
//! Invariant: replicas apply a slot state change before their master does (`clusterCommandSetSlot`
//! in Valkey 8), so a promoted replica can continue the migration.

use super::Timer;
use super::config::Bug;
use super::data::Change;
use super::message::Message;
use super::node::{Cx, Server};
use super::nodes_conf::{Move, Shard};
use super::slots::{Epoch, Slot};
use squall::prelude::*;

/// How long a master waits for its replicas to acknowledge SETSLOT (`CLUSTER_OPERATION_TIMEOUT`).
const SETSLOT_TIMEOUT: Span = Span::secs(2);

/// A CLUSTER SETSLOT command that is blocked until the replicas have applied it.
#[derive(Debug)]
pub(super) struct BlockedSetSlot {
    /// The migration to start, or `None` to assign the slot to this master.
    migration: Option<Move>,
    requester: NodeId,
    pending_replicas: Vec<NodeId>,
    deadline: LocalTime,
}

impl Server {
    /// Starts migrating a random slot to another master, as an operator would.
    pub(super) fn reshard(&mut self, cx: &mut Cx<'_>) {
        if let Some(every) = self.config.reshard_every {
            cx.set_timer(Timer::Reshard, every);
        }
        let own: Vec<Slot> = self.conf.slots.owned_by(self.id).iter().collect();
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
    pub(super) fn on_migration_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        let Some(shard) = self.shard_of(from).filter(|_| self.conf.master.is_none()) else {
            return;
        };
        match message {
            Message::Import(slot) => self.start_import(cx, from, shard, slot),
            Message::Importing(slot)
                if self.owns_slot(slot) && !self.conf.moves.contains_key(&slot) =>
            {
                self.set_slot(cx, from, slot, Some(Move::To(shard)));
            }
            Message::Migrate(slot, key, value) => {
                if !self.is_importing(slot) {
                    return self.start_import(cx, from, shard, slot);
                }
                self.apply_and_replicate(cx, Change::Set(key, value));
                cx.send(from, Message::Migrated(slot, key, value));
            }
            Message::Migrated(slot, key, value) => {
                // If a client changed the value in the meantime, keep the key and send it again.
                if self.owns_slot(slot) && self.data.get(key) == Some(value) {
                    self.apply_and_replicate(cx, Change::Delete(key));
                }
                self.migrate_next_key(cx, slot);
            }
            Message::Own(slot, epoch) => {
                self.conf.current = self.conf.current.max(epoch);
                let is_newest = self.conf.slots.epoch(slot) > epoch;
                if self.owns_slot(slot) && (is_newest || self.has_bug(Bug::SetslotSameEpoch)) {
                    cx.send(from, Message::Owned(slot, self.conf.config));
                } else if self.owns_slot(slot) || self.is_importing(slot) {
                    self.set_slot(cx, from, slot, None);
                } else {
                    self.start_import(cx, from, shard, slot);
                }
            }
            Message::Owned(slot, epoch) => self.hand_over_slot(cx, from, slot, epoch),
            _ => {}
        }
    }

    fn owns_slot(&self, slot: Slot) -> bool {
        self.conf.slots.owner(slot) == Some(self.id)
    }

    fn is_importing(&self, slot: Slot) -> bool {
        matches!(self.conf.moves.get(&slot), Some(Move::From(_)))
    }

    /// Starts importing a slot, unless this node already owns it.
    fn start_import(&mut self, cx: &mut Cx<'_>, from: NodeId, shard: Shard, slot: Slot) {
        if !self.owns_slot(slot) {
            self.set_slot(cx, from, slot, Some(Move::From(shard)));
        }
    }

    /// Executes CLUSTER SETSLOT after the connected replicas have applied it.
    fn set_slot(
        &mut self,
        cx: &mut Cx<'_>,
        requester: NodeId,
        slot: Slot,
        migration: Option<Move>,
    ) {
        if self.blocked.get(&slot).is_some_and(|blocked| blocked.migration == migration) {
            return;
        }
        let pending_replicas = match self.has_bug(Bug::MigrationNotReplicated) {
            true => Vec::new(),
            false => self.replicas.clone(),
        };
        for replica in &pending_replicas {
            cx.send(*replica, Message::SetSlot(slot, migration));
        }
        let deadline = cx.now() + SETSLOT_TIMEOUT;
        self.blocked
            .insert(slot, BlockedSetSlot { migration, requester, pending_replicas, deadline });
        self.execute_unblocked_commands(cx);
    }

    /// Sends the blocked SETSLOT commands to a replica after its full resynchronisation.
    pub(super) fn resend_blocked_commands(&self, cx: &mut Cx<'_>, replica: NodeId) {
        if !self.has_bug(Bug::MigrationNotReplicated) {
            for (slot, blocked) in &self.blocked {
                cx.send(replica, Message::SetSlot(*slot, blocked.migration));
            }
        }
    }

    /// Applies the master's SETSLOT command on a replica, and acknowledges it.
    pub(super) fn on_set_slot(
        &mut self,
        cx: &mut Cx<'_>,
        master: NodeId,
        slot: Slot,
        migration: Option<Move>,
    ) {
        match migration {
            Some(migration) => _ = self.conf.moves.insert(slot, migration),
            None => {
                self.conf.moves.remove(&slot);
                self.conf.slots.set(slot, master, self.conf.slots.epoch(slot));
            }
        }
        self.save_conf(cx);
        cx.send(master, Message::SlotSet(slot));
    }

    /// Stops waiting for a replica that has acknowledged `slot`, or has disconnected (`None`).
    pub(super) fn on_set_slot_ack(&mut self, cx: &mut Cx<'_>, replica: NodeId, slot: Option<Slot>) {
        for (blocked_slot, blocked) in &mut self.blocked {
            if slot.is_none_or(|slot| slot == *blocked_slot) {
                blocked.pending_replicas.retain(|awaited| *awaited != replica);
            }
        }
        self.execute_unblocked_commands(cx);
    }

    /// Executes the blocked SETSLOT commands that all replicas have acknowledged.
    fn execute_unblocked_commands(&mut self, cx: &mut Cx<'_>) {
        let is_ready = |blocked: &BlockedSetSlot| blocked.pending_replicas.is_empty();
        while let Some(slot) =
            self.blocked.iter().find(|(_, blocked)| is_ready(blocked)).map(|(slot, _)| *slot)
        {
            let Some(BlockedSetSlot { migration, requester, .. }) = self.blocked.remove(&slot)
            else {
                return;
            };
            let Some(migration) = migration else {
                self.finish_import(cx, requester, slot);
                continue;
            };
            self.conf.moves.insert(slot, migration);
            self.save_conf(cx);
            match migration {
                Move::From(_) => cx.send(requester, Message::Importing(slot)),
                Move::To(_) => self.migrate_next_key(cx, slot),
            }
        }
    }

    /// Takes ownership of an imported slot in a new epoch, without an election.
    fn finish_import(&mut self, cx: &mut Cx<'_>, from: NodeId, slot: Slot) {
        self.conf.moves.remove(&slot);
        if !self.has_bug(Bug::SetslotSameEpoch) {
            self.conf.current.0 += 1;
            self.conf.config = self.conf.current;
        }
        self.claim_slots(cx, self.conf.config, [slot].into_iter().collect());
        cx.send(from, Message::Owned(slot, self.conf.config));
        cx.broadcast(Message::Pong(self.build_header()));
    }

    /// Hands a migrated slot over to its new owner. If this node's own claim is newer, the other
    /// master must claim the slot again.
    fn hand_over_slot(&mut self, cx: &mut Cx<'_>, to: NodeId, slot: Slot, epoch: Epoch) {
        let is_newest = epoch > self.conf.slots.epoch(slot) || self.has_bug(Bug::SetslotSameEpoch);
        let is_moving = matches!(self.conf.moves.get(&slot), Some(Move::To(_)));
        if let Some(shard) = self.shard_of(to)
            && is_newest
            && is_moving
            && self.owns_slot(slot)
        {
            self.conf.slots.set(slot, to, epoch);
            self.clear_migrations(cx, shard, &[slot]);
            self.save_conf(cx);
        }
    }

    /// Migrates the next key of a slot, or transfers ownership if no keys are left.
    fn migrate_next_key(&mut self, cx: &mut Cx<'_>, slot: Slot) {
        let Some(Move::To(shard)) = self.conf.moves.get(&slot) else { return };
        let Some(to) = self.shard_master(*shard) else { return };
        let next = match self.data.first_in_slot(slot) {
            Some((key, value)) => Message::Migrate(slot, key, value),
            None => Message::Own(slot, self.conf.slots.epoch(slot)),
        };
        cx.send(to, next);
    }

    /// Expires blocked SETSLOT commands and retries unfinished migrations. Runs once per second.
    pub(super) fn retry_migrations(&mut self, cx: &mut Cx<'_>) {
        let now = cx.now();
        self.blocked.retain(|_, blocked| now < blocked.deadline);
        if self.conf.master.is_none() {
            for slot in self.conf.moves.keys().copied().collect::<Vec<_>>() {
                self.migrate_next_key(cx, slot);
            }
        }
    }

    /// Deletes the keys in slots that this master has lost, unless it is importing them
    /// (`delKeysInSlot`).
    pub(super) fn delete_keys_in_slots(&mut self, cx: &mut Cx<'_>, lost: &[Slot]) {
        for slot in
            lost.iter().filter(|slot| !self.is_importing(**slot)).copied().collect::<Vec<_>>()
        {
            while let Some((key, _)) = self.data.first_in_slot(slot) {
                self.apply_and_replicate(cx, Change::Delete(key));
            }
        }
    }

    /// Clears the migration state of slots that the shard `owner` has claimed, unless `owner` is
    /// the source of the migration.
    pub(super) fn clear_migrations(&mut self, cx: &mut Cx<'_>, owner: Shard, slots: &[Slot]) {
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
