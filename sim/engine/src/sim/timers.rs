//! Per-node timers. Each timer has a deadline and at most one live entry in the event queue.
//!
//! Invariant: a timer follows its node's clock and never fires before that clock reaches the
//! deadline. Re-arming a timer for a later time, or slowing the clock, adds no queue entry.
//! Instead, an entry that is popped too early is pushed again with the sequence number assigned
//! when the timer was armed.

use super::nodes::Waiting;
use super::progress::hash;
use super::{Sim, What};
use crate::decider::Decider;
use crate::event::EventKind;
use crate::host::{Host, Input, TimerOf};
use crate::ids::{EventId, LocalTime, NodeId, Time};
use crate::protocol::Protocol;
use crate::units::Span;
use std::collections::BTreeSet;
use std::hash::Hash;

/// Storage for one timer. A cancelled timer keeps its key while its entry is still queued, so that
/// re-arming the same key reuses the entry.
#[derive(Debug)]
struct Slot<T> {
    key: Option<T>,
    pending: bool,
    /// Expiry time in simulated time, assuming the clock's current rate.
    due: Time,
    deadline: LocalTime,
    /// Sequence number assigned when the timer was last armed.
    sequence: u64,
    armed_by: EventId,
    /// Time and sequence number of the live queue entry. `entry` is 0 if there is no live entry.
    entry_at: Time,
    entry: u64,
}

impl<T> Slot<T> {
    const EMPTY: Slot<T> = Slot {
        key: None,
        pending: false,
        due: Time::ZERO,
        deadline: LocalTime::ZERO,
        sequence: 0,
        armed_by: EventId::BEGINNING,
        entry_at: Time::ZERO,
        entry: 0,
    };
}

/// The timers of one node. Most nodes have only one or two timers, so the first is stored inline,
/// in the one cache line that a delivery touches.
#[derive(Debug)]
#[repr(C, align(64))]
pub(super) struct Timers<T> {
    /// The inline timer slot, which has index 0.
    first: Slot<T>,
    others: Option<Box<Others<T>>>,
}

/// Heap storage for timer slots 1 and above.
#[derive(Debug)]
struct Others<T> {
    slots: Vec<Slot<T>>,
    free: Vec<u32>,
    /// Hash index of the slots, built once there are `INDEX_THRESHOLD` slots.
    index: Option<Index>,
}

/// Maps key hashes to the indices of occupied slots.
#[derive(Debug, Default)]
struct Index(BTreeSet<(u64, u32)>);

impl Index {
    fn insert(&mut self, hash: u64, at: u32) {
        self.0.insert((hash, at));
    }

    fn remove(&mut self, hash: u64, at: u32) {
        self.0.remove(&(hash, at));
    }

    /// Returns the first slot index at or after `at` whose key has the given hash.
    fn next(&self, hash: u64, at: u32) -> Option<u32> {
        self.0.range((hash, at)..=(hash, u32::MAX)).next().map(|(_, at)| *at)
    }
}

/// Minimum number of slots at which keys are looked up by hash instead of by linear search.
const MANY: usize = 32;

impl<T> Default for Timers<T> {
    fn default() -> Self {
        Timers { first: Slot::EMPTY, others: None }
    }
}

/// The state of a timer whose entry was just popped from the event queue.
enum Expiry {
    /// The entry no longer belongs to a pending timer.
    Stale,
    /// The timer was re-armed for a later time or its clock slowed down, so the entry must be
    /// pushed again.
    Early { due: Time, sequence: u64 },
    /// The timer has reached its deadline.
    Due { sequence: u64 },
}

impl<T: Eq + Hash> Others<T> {
    fn find(&self, key: &T) -> Option<u32> {
        let holds = |slot: &Slot<T>| slot.key.as_ref() == Some(key);
        let Some(index) = &self.index else {
            return self.slots.iter().position(holds).map(|at| at as u32 + 1);
        };
        let hash = hash(key);
        let mut alike = index.next(hash, 0);
        while let Some(at) = alike.filter(|at| !holds(&self.slots[*at as usize - 1])) {
            alike = index.next(hash, at + 1);
        }
        alike
    }

    /// Returns the index of an unused slot, adding a slot if necessary.
    fn free_slot(&mut self) -> u32 {
        let at = self.free.pop().unwrap_or_else(|| {
            self.slots.push(Slot::EMPTY);
            self.slots.len() as u32
        });
        if self.slots.len() >= MANY && self.index.is_none() {
            let mut index = Index::default();
            for (slot, at) in self.slots.iter().zip(1..) {
                if let Some(key) = &slot.key {
                    index.insert(hash(key), at);
                }
            }
            self.index = Some(index);
        }
        at
    }
}

impl<T: Eq + Hash> Timers<T> {
    /// Removes all timers, as happens on a crash.
    pub(super) fn clear(&mut self) {
        *self = Timers::default();
    }

    /// Returns the keys of the pending timers.
    pub(super) fn pending(&self) -> impl Iterator<Item = &T> {
        self.slots().filter(|slot| slot.pending).filter_map(|slot| slot.key.as_ref())
    }

    fn slots(&self) -> impl Iterator<Item = &Slot<T>> {
        let others = self.others.as_ref().map_or(&[][..], |others| &others.slots);
        std::iter::once(&self.first).chain(others)
    }

    #[inline]
    fn slot(&mut self, at: u32) -> Option<&mut Slot<T>> {
        match at.checked_sub(1) {
            None => Some(&mut self.first),
            Some(other) => self.others.as_mut()?.slots.get_mut(other as usize),
        }
    }

    #[inline]
    fn find(&self, key: &T) -> Option<u32> {
        let holds = |slot: &Slot<T>| slot.key.as_ref() == Some(key);
        if holds(&self.first) {
            return Some(0);
        }
        self.others.as_ref()?.find(key)
    }

    /// Arms a timer. Returns its slot index and whether a new queue entry is needed.
    #[inline]
    fn arm(&mut self, key: T, armed: Armed) -> (u32, bool) {
        let at = self.find(&key).unwrap_or_else(|| self.free_slot(&key));
        let slot = self.slot(at).expect("the slot was just found or allocated");
        slot.key = Some(key);
        slot.pending = true;
        slot.due = armed.due;
        slot.deadline = armed.deadline;
        slot.sequence = armed.sequence;
        slot.armed_by = armed.by;
        let needs_entry = slot.entry == 0 || slot.entry_at > armed.due;
        if needs_entry {
            (slot.entry, slot.entry_at) = (armed.sequence, armed.due);
        }
        (at, needs_entry)
    }

    /// Allocates a slot for a new key.
    #[inline]
    fn free_slot(&mut self, key: &T) -> u32 {
        if self.first.key.is_none() { 0 } else { self.other_slot(key) }
    }

    #[cold]
    fn other_slot(&mut self, key: &T) -> u32 {
        let nothing = || Box::new(Others { slots: Vec::new(), free: Vec::new(), index: None });
        let others = self.others.get_or_insert_with(nothing);
        let at = others.free_slot();
        if let Some(index) = &mut others.index {
            index.insert(hash(key), at);
        }
        at
    }

    /// Frees a slot and returns its key.
    #[inline]
    fn vacate(&mut self, at: u32) -> Option<T> {
        let key = self.slot(at)?.key.take()?;
        if at > 0
            && let Some(others) = &mut self.others
        {
            others.free.push(at);
            if let Some(index) = &mut others.index {
                index.remove(hash(&key), at);
            }
        }
        Some(key)
    }

    fn cancel(&mut self, key: &T) {
        let Some(at) = self.find(key) else { return };
        let slot = self.slot(at).expect("the slot was just found");
        slot.pending = false;
        if slot.entry == 0 {
            self.vacate(at);
        }
    }

    fn entry_left(&mut self, at: u32, entry: u64) -> Expiry {
        let Some(slot) = self.slot(at).filter(|slot| slot.entry == entry) else {
            return Expiry::Stale;
        };
        slot.entry = 0;
        if !slot.pending {
            self.vacate(at);
            return Expiry::Stale;
        }
        if slot.sequence != entry || slot.entry_at < slot.due {
            (slot.entry, slot.entry_at) = (slot.sequence, slot.due);
            return Expiry::Early { due: slot.due, sequence: slot.sequence };
        }
        Expiry::Due { sequence: slot.sequence }
    }

    /// Recomputes expiry times after the clock rate has changed. Returns the index, time and
    /// sequence number of each slot that needs an earlier queue entry.
    fn retime(&mut self, due: &dyn Fn(LocalTime) -> Time) -> Vec<(u32, Time, u64)> {
        let mut sooner = Vec::new();
        let others = self.others.as_mut().map_or(&mut [][..], |others| &mut others.slots);
        let slots = std::iter::once(&mut self.first).chain(others);
        for (at, slot) in slots.enumerate() {
            // A pending timer with no queue entry has already expired and is waiting for its node
            // to run.
            if !slot.pending || slot.entry == 0 {
                continue;
            }
            slot.due = due(slot.deadline);
            if slot.due < slot.entry_at {
                (slot.entry, slot.entry_at) = (slot.sequence, slot.due);
                sooner.push((at as u32, slot.due, slot.sequence));
            }
        }
        sooner
    }

    /// Removes and returns the expired timer that was armed with `sequence`. Returns `None` if the
    /// timer has since been cancelled or re-armed.
    fn fire(&mut self, at: u32, sequence: u64) -> Option<(T, EventId)> {
        let slot = self.slot(at)?;
        if !slot.pending || slot.sequence != sequence || slot.entry != 0 {
            return None;
        }
        slot.pending = false;
        let armed_by = slot.armed_by;
        Some((self.vacate(at)?, armed_by))
    }
}

/// Parameters for arming a timer.
struct Armed {
    due: Time,
    deadline: LocalTime,
    sequence: u64,
    by: EventId,
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    #[inline(never)]
    pub(super) fn arm_timer(&mut self, node: usize, timer: TimerOf<P>, after: Span, by: EventId) {
        let (now, sequence) = (self.core.now, self.core.next_sequence());
        let clock = &self.core.nodes[node].seat.clock;
        let deadline = clock.now(now) + after;
        let due = clock.due(deadline).max(now);
        let armed = Armed { due, deadline, sequence, by };
        let (slot, needs_entry) = self.timers[node].arm(timer, armed);
        if needs_entry {
            self.schedule_timer(node, slot, due, sequence);
        }
    }

    #[inline(never)]
    pub(super) fn cancel_timer(&mut self, node: usize, timer: &TimerOf<P>) {
        self.timers[node].cancel(timer);
    }

    #[inline]
    fn schedule_timer(&mut self, node: usize, slot: u32, due: Time, sequence: u64) {
        let what = What::Timer { node: node as u32, slot };
        self.core.schedule_as(due, sequence, what);
    }

    /// Reschedules a node's timers after its clock rate has changed.
    pub(super) fn retime(&mut self, node: usize) {
        let (now, clock) = (self.core.now, &self.core.nodes[node].seat.clock);
        let sooner = self.timers[node].retime(&|deadline| clock.due(deadline).max(now));
        for (slot, due, sequence) in sooner {
            self.schedule_timer(node, slot, due, sequence);
        }
    }

    /// Handles a timer entry that was popped from the event queue.
    pub(super) fn expire(&mut self, node: usize, slot: u32, entry: u64) {
        match self.timers[node].entry_left(slot, entry) {
            Expiry::Stale => {}
            Expiry::Early { due, sequence } => self.schedule_timer(node, slot, due, sequence),
            Expiry::Due { sequence } if self.core.nodes[node].must_wait() => {
                self.core.await_node(node, Waiting::Timer { slot, sequence });
            }
            Expiry::Due { sequence } => self.fire_timer(node, slot, sequence),
        }
    }

    /// Runs the handler of an expired timer, unless the timer was cancelled or re-armed.
    pub(super) fn fire_timer(&mut self, node: usize, slot: u32, sequence: u64) {
        let Some((timer, armed_by)) = self.timers[node].fire(slot, sequence) else { return };
        if self.core.progress.records() {
            self.note_firing(node, &timer);
        }
        let text = self.core.text(|| format!("{timer:?}").into_boxed_str());
        let place = Some(NodeId::node(node as u32));
        let event = self.core.emit(place, EventKind::Timer, armed_by, &timer, text);
        self.handle(node, Input::Timer(timer), event);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;
    use std::hash::Hasher;

    thread_local!(static COMPARED: Cell<u64> = const { Cell::new(0) });

    /// A timer key that counts equality comparisons.
    #[derive(Clone, Debug)]
    struct Key(u64);

    impl Hash for Key {
        fn hash<H: Hasher>(&self, state: &mut H) {
            self.0.hash(state);
        }
    }

    impl PartialEq for Key {
        fn eq(&self, other: &Key) -> bool {
            COMPARED.set(COMPARED.get() + 1);
            self.0 == other.0
        }
    }

    impl Eq for Key {}

    fn armed(sequence: u64) -> Armed {
        let (due, deadline) = (Time::from_nanos(sequence), LocalTime::from_nanos(sequence));
        Armed { due, deadline, sequence, by: EventId::BEGINNING }
    }

    #[test]
    fn a_timer_is_found_among_many_without_looking_at_all_of_them() {
        const MANY: u64 = 5_000;
        let mut timers = Timers::default();
        // Arm each timer twice, then cancel or fire it, which frees its slot for the next round.
        for round in 0..2 {
            let mut slots = Vec::new();
            for key in 0..MANY {
                timers.arm(Key(key), armed(2 * key + 1));
                slots.push(timers.arm(Key(key), armed(2 * key + 2)));
            }
            assert_eq!(timers.pending().count() as u64, MANY);
            for (key, (slot, _)) in slots.into_iter().enumerate() {
                let (key, entry) = (key as u64, 2 * key as u64 + 1);
                if key % 2 == round {
                    timers.cancel(&Key(key));
                    assert!(matches!(timers.entry_left(slot, entry), Expiry::Stale));
                    continue;
                }
                assert!(matches!(timers.entry_left(slot, entry), Expiry::Early { .. }));
                assert!(matches!(timers.entry_left(slot, entry + 1), Expiry::Due { .. }));
                let (fired, _) = timers.fire(slot, entry + 1).expect("the timer is due");
                assert_eq!(fired.0, key);
            }
            assert_eq!(timers.pending().count(), 0);
            assert_eq!(timers.slots().count() as u64, MANY, "slots are reused");
        }
        assert!(COMPARED.get() < 10 * 2 * MANY + 4 * 32 * 32, "{} comparisons", COMPARED.get());
    }
}
