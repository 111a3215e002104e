//! Per-node timers. Each timer has a deadline and at most one live entry in the event queue.
//!
//! Invariant: a timer follows its node's clock and never fires before that clock reaches the
//! deadline. Re-arming a timer for a later time, or slowing the clock, adds no queue entry.
//! Instead, an entry that is popped too early is pushed again with the sequence number assigned
//! when the timer was armed.

use super::checks::progress::stable_hash;
use super::nodes::QueuedInput;
use super::{Scheduled, Sim};
use crate::api::decider::Decider;
use crate::api::event::EventKind;
use crate::api::host::{Host, Input, TimerOf};
use crate::api::protocol::Protocol;
use crate::base::ids::{EventId, LocalTime, NodeId, Time};
use crate::base::units::Span;
use std::collections::BTreeSet;
use std::hash::Hash;

/// Storage for one timer. A cancelled timer keeps its key while its entry is still queued, so that
/// re-arming the same key reuses the entry.
#[derive(Debug)]
struct TimerSlot<T> {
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

impl<T> TimerSlot<T> {
    const EMPTY: TimerSlot<T> = TimerSlot {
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
    first: TimerSlot<T>,
    overflow: Option<Box<OverflowSlots<T>>>,
}

/// Heap storage for timer slots 1 and above.
#[derive(Debug)]
struct OverflowSlots<T> {
    slots: Vec<TimerSlot<T>>,
    free: Vec<u32>,
    /// Hash index of the slots, built once there are `INDEX_THRESHOLD` slots.
    index: Option<KeyIndex>,
}

/// Maps key hashes to the indices of occupied slots.
#[derive(Debug, Default)]
struct KeyIndex(BTreeSet<(u64, u32)>);

impl KeyIndex {
    fn insert(&mut self, hash: u64, at: u32) {
        self.0.insert((hash, at));
    }

    fn remove(&mut self, hash: u64, at: u32) {
        self.0.remove(&(hash, at));
    }

    /// Returns the first slot index at or after `at` whose key has the given hash.
    fn find_from(&self, hash: u64, at: u32) -> Option<u32> {
        self.0.range((hash, at)..=(hash, u32::MAX)).next().map(|(_, at)| *at)
    }
}

/// Minimum number of slots at which keys are looked up by hash instead of by linear search.
const INDEX_THRESHOLD: usize = 32;

impl<T> Default for Timers<T> {
    fn default() -> Self {
        Timers { first: TimerSlot::EMPTY, overflow: None }
    }
}

/// The state of a timer whose entry was just popped from the event queue.
enum TimerExpiry {
    /// The entry no longer belongs to a pending timer.
    Stale,
    /// The timer was re-armed for a later time or its clock slowed down, so the entry must be
    /// pushed again.
    Early { due: Time, sequence: u64 },
    /// The timer has reached its deadline.
    Due { sequence: u64 },
}

impl<T: Eq + Hash> OverflowSlots<T> {
    fn find(&self, key: &T) -> Option<u32> {
        let has_key = |slot: &TimerSlot<T>| slot.key.as_ref() == Some(key);
        let Some(index) = &self.index else {
            return self.slots.iter().position(has_key).map(|at| at as u32 + 1);
        };
        let hash = stable_hash(key);
        let mut candidate = index.find_from(hash, 0);
        while let Some(at) = candidate.filter(|at| !has_key(&self.slots[*at as usize - 1])) {
            candidate = index.find_from(hash, at + 1);
        }
        candidate
    }

    /// Returns the index of an unused slot, adding a slot if necessary.
    fn allocate_slot(&mut self) -> u32 {
        let at = self.free.pop().unwrap_or_else(|| {
            self.slots.push(TimerSlot::EMPTY);
            self.slots.len() as u32
        });
        if self.slots.len() >= INDEX_THRESHOLD && self.index.is_none() {
            let mut index = KeyIndex::default();
            for (slot, at) in self.slots.iter().zip(1..) {
                if let Some(key) = &slot.key {
                    index.insert(stable_hash(key), at);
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
    pub(super) fn pending_keys(&self) -> impl Iterator<Item = &T> {
        self.slots().filter(|slot| slot.pending).filter_map(|slot| slot.key.as_ref())
    }

    fn slots(&self) -> impl Iterator<Item = &TimerSlot<T>> {
        let overflow = self.overflow.as_ref().map_or(&[][..], |overflow| &overflow.slots);
        std::iter::once(&self.first).chain(overflow)
    }

    #[inline]
    fn slot_mut(&mut self, at: u32) -> Option<&mut TimerSlot<T>> {
        match at.checked_sub(1) {
            None => Some(&mut self.first),
            Some(other) => self.overflow.as_mut()?.slots.get_mut(other as usize),
        }
    }

    #[inline]
    fn find(&self, key: &T) -> Option<u32> {
        let has_key = |slot: &TimerSlot<T>| slot.key.as_ref() == Some(key);
        if has_key(&self.first) {
            return Some(0);
        }
        self.overflow.as_ref()?.find(key)
    }

    /// Arms a timer. Returns its slot index and whether a new queue entry is needed.
    #[inline]
    fn arm(&mut self, key: T, params: TimerParams) -> (u32, bool) {
        let at = self.find(&key).unwrap_or_else(|| self.allocate_slot(&key));
        let slot = self.slot_mut(at).expect("the slot was just found or allocated");
        slot.key = Some(key);
        slot.pending = true;
        slot.due = params.due;
        slot.deadline = params.deadline;
        slot.sequence = params.sequence;
        slot.armed_by = params.by;
        let needs_entry = slot.entry == 0 || slot.entry_at > params.due;
        if needs_entry {
            (slot.entry, slot.entry_at) = (params.sequence, params.due);
        }
        (at, needs_entry)
    }

    /// Allocates a slot for a new key.
    #[inline]
    fn allocate_slot(&mut self, key: &T) -> u32 {
        if self.first.key.is_none() { 0 } else { self.allocate_overflow_slot(key) }
    }

    #[cold]
    fn allocate_overflow_slot(&mut self, key: &T) -> u32 {
        let empty = || Box::new(OverflowSlots { slots: Vec::new(), free: Vec::new(), index: None });
        let overflow = self.overflow.get_or_insert_with(empty);
        let at = overflow.allocate_slot();
        if let Some(index) = &mut overflow.index {
            index.insert(stable_hash(key), at);
        }
        at
    }

    /// Frees a slot and returns its key.
    #[inline]
    fn release_slot(&mut self, at: u32) -> Option<T> {
        let key = self.slot_mut(at)?.key.take()?;
        if at > 0
            && let Some(overflow) = &mut self.overflow
        {
            overflow.free.push(at);
            if let Some(index) = &mut overflow.index {
                index.remove(stable_hash(&key), at);
            }
        }
        Some(key)
    }

    fn cancel(&mut self, key: &T) {
        let Some(at) = self.find(key) else { return };
        let slot = self.slot_mut(at).expect("the slot was just found");
        slot.pending = false;
        if slot.entry == 0 {
            self.release_slot(at);
        }
    }

    fn on_entry_popped(&mut self, at: u32, entry: u64) -> TimerExpiry {
        let Some(slot) = self.slot_mut(at).filter(|slot| slot.entry == entry) else {
            return TimerExpiry::Stale;
        };
        slot.entry = 0;
        if !slot.pending {
            self.release_slot(at);
            return TimerExpiry::Stale;
        }
        if slot.sequence != entry || slot.entry_at < slot.due {
            (slot.entry, slot.entry_at) = (slot.sequence, slot.due);
            return TimerExpiry::Early { due: slot.due, sequence: slot.sequence };
        }
        TimerExpiry::Due { sequence: slot.sequence }
    }

    /// Recomputes expiry times after the clock rate has changed. For each timer slot that now needs
    /// an earlier queue entry, returns the slot's index, expiry time and sequence number.
    fn recompute_due_times(&mut self, due: &dyn Fn(LocalTime) -> Time) -> Vec<(u32, Time, u64)> {
        let mut sooner = Vec::new();
        let overflow = self.overflow.as_mut().map_or(&mut [][..], |overflow| &mut overflow.slots);
        let slots = std::iter::once(&mut self.first).chain(overflow);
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
        let slot = self.slot_mut(at)?;
        if !slot.pending || slot.sequence != sequence || slot.entry != 0 {
            return None;
        }
        slot.pending = false;
        let armed_by = slot.armed_by;
        Some((self.release_slot(at)?, armed_by))
    }
}

/// Parameters for arming a timer.
struct TimerParams {
    due: Time,
    deadline: LocalTime,
    sequence: u64,
    by: EventId,
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    #[inline(never)]
    pub(super) fn arm_timer(&mut self, node: usize, timer: TimerOf<P>, after: Span, by: EventId) {
        let (now, sequence) = (self.core.now, self.core.next_sequence());
        let clock = &self.core.nodes[node].env.clock;
        let deadline = clock.now(now) + after;
        let due = clock.due(deadline).max(now);
        let params = TimerParams { due, deadline, sequence, by };
        let (slot, needs_entry) = self.timers[node].arm(timer, params);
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
        let scheduled = Scheduled::Timer { node: node as u32, slot };
        self.core.schedule_with_sequence(due, sequence, scheduled);
    }

    /// Reschedules a node's timers after its clock rate has changed.
    pub(super) fn reschedule_timers(&mut self, node: usize) {
        let (now, clock) = (self.core.now, &self.core.nodes[node].env.clock);
        let sooner =
            self.timers[node].recompute_due_times(&|deadline| clock.due(deadline).max(now));
        for (slot, due, sequence) in sooner {
            self.schedule_timer(node, slot, due, sequence);
        }
    }

    /// Handles a timer entry that was popped from the event queue.
    pub(super) fn handle_timer_entry(&mut self, node: usize, slot: u32, entry: u64) {
        match self.timers[node].on_entry_popped(slot, entry) {
            TimerExpiry::Stale => {}
            TimerExpiry::Early { due, sequence } => self.schedule_timer(node, slot, due, sequence),
            TimerExpiry::Due { sequence } if self.core.nodes[node].must_queue_input() => {
                self.core.enqueue_input(node, QueuedInput::Timer { slot, sequence });
            }
            TimerExpiry::Due { sequence } => self.fire_timer(node, slot, sequence),
        }
    }

    /// Runs the handler of an expired timer, unless the timer was cancelled or re-armed.
    pub(super) fn fire_timer(&mut self, node: usize, slot: u32, sequence: u64) {
        let Some((timer, armed_by)) = self.timers[node].fire(slot, sequence) else { return };
        if self.core.progress.is_recording() {
            self.record_timer_firing(node, &timer);
        }
        let text = self.core.next_event_text(&timer);
        let participant = Some(NodeId::node(node as u32));
        let event = self.core.emit(participant, EventKind::Timer, armed_by, &timer, text);
        self.classify_timer(event, &timer);
        self.handle_input(node, Input::Timer(timer), event);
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
    struct CountingKey(u64);

    impl Hash for CountingKey {
        fn hash<H: Hasher>(&self, state: &mut H) {
            self.0.hash(state);
        }
    }

    impl PartialEq for CountingKey {
        fn eq(&self, other: &CountingKey) -> bool {
            COMPARED.set(COMPARED.get() + 1);
            self.0 == other.0
        }
    }

    impl Eq for CountingKey {}

    fn timer_params(sequence: u64) -> TimerParams {
        let (due, deadline) = (Time::from_nanos(sequence), LocalTime::from_nanos(sequence));
        TimerParams { due, deadline, sequence, by: EventId::BEGINNING }
    }

    #[test]
    fn timer_lookup_avoids_linear_scan() {
        const TIMER_COUNT: u64 = 5_000;
        let mut timers = Timers::default();
        // Arm each timer twice, then cancel or fire it, which frees its slot for the next round.
        for round in 0..2 {
            let mut slots = Vec::new();
            for key in 0..TIMER_COUNT {
                timers.arm(CountingKey(key), timer_params(2 * key + 1));
                slots.push(timers.arm(CountingKey(key), timer_params(2 * key + 2)));
            }
            assert_eq!(timers.pending_keys().count() as u64, TIMER_COUNT);
            for (key, (slot, _)) in slots.into_iter().enumerate() {
                let (key, entry) = (key as u64, 2 * key as u64 + 1);
                if key % 2 == round {
                    timers.cancel(&CountingKey(key));
                    assert!(matches!(timers.on_entry_popped(slot, entry), TimerExpiry::Stale));
                    continue;
                }
                assert!(matches!(timers.on_entry_popped(slot, entry), TimerExpiry::Early { .. }));
                assert!(matches!(timers.on_entry_popped(slot, entry + 1), TimerExpiry::Due { .. }));
                let (fired, _) = timers.fire(slot, entry + 1).expect("the timer is due");
                assert_eq!(fired.0, key);
            }
            assert_eq!(timers.pending_keys().count(), 0);
            assert_eq!(timers.slots().count() as u64, TIMER_COUNT, "slots are reused");
        }
        assert!(
            COMPARED.get() < 10 * 2 * TIMER_COUNT + 4 * 32 * 32,
            "{} comparisons",
            COMPARED.get()
        );
    }
}
