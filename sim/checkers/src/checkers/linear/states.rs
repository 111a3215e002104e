//! Assigns ids to the model states that a search visits, and memoizes the transitions between them.
//!
//! Invariant: a cached transition is always the result that the model returned. An evicted
//! transition is recomputed.

use super::partition::{Partition, Step};
use super::source::StateSpace;
use super::values::{NO_VALUE, ValueTable};
use crate::hashing::hash_value;

/// Sentinel state id for a step that the model rejects.
const REJECTED: u32 = u32::MAX;

/// Sentinel state id for a transition that has not been computed yet.
const NOT_COMPUTED: u32 = u32::MAX - 1;

/// Maximum number of entries in the directly indexed table.
const DENSE_MAX: u32 = 1 << 12;

/// Maximum number of entries in the hashed cache (a few megabytes). With a larger cache, a lookup
/// would be slower than recomputing the transition.
const RECENT_MAX: usize = 1 << 18;

/// Caches the next state for each (state, step kind) pair. Low state ids index a dense table
/// directly.
struct TransitionCache {
    kinds: u32,
    dense: Vec<u32>,
    /// Direct-mapped cache for higher state ids. A collision evicts the older entry.
    recent: Vec<CacheEntry>,
    /// Number of insertions into `recent`, capped at its maximum size.
    count: usize,
}

#[derive(Clone, Copy)]
struct CacheEntry {
    state: u32,
    kind: u32,
    next: u32,
}

/// An unused cache slot.
const VACANT: CacheEntry = CacheEntry { state: u32::MAX, kind: u32::MAX, next: NOT_COMPUTED };

impl TransitionCache {
    fn new(kinds: u32) -> Self {
        TransitionCache { kinds, dense: Vec::new(), recent: Vec::new(), count: 0 }
    }

    /// Returns the entry's index in the dense table, or `None` if it is out of range.
    fn dense_index(&self, state: u32, kind: u32) -> Option<usize> {
        let index = state.checked_mul(self.kinds)?.checked_add(kind)?;
        (index < DENSE_MAX).then_some(index as usize)
    }

    fn get(&self, state: u32, kind: u32) -> Option<u32> {
        if let Some(index) = self.dense_index(state, kind) {
            return self.dense.get(index).copied().filter(|&next| next != NOT_COMPUTED);
        }
        if self.recent.is_empty() {
            return None;
        }
        let found = self.recent[cache_slot(state, kind, self.recent.len())];
        (found.state == state && found.kind == kind).then_some(found.next)
    }

    fn insert(&mut self, state: u32, kind: u32, next: u32) {
        if let Some(index) = self.dense_index(state, kind) {
            if self.dense.len() <= index {
                let new_len = (index + 1).next_multiple_of(self.kinds as usize);
                self.dense.resize(new_len, NOT_COMPUTED);
            }
            self.dense[index] = next;
            return;
        }
        if self.count == self.recent.len() && self.count < RECENT_MAX {
            self.grow();
        }
        self.count += usize::from(self.count < self.recent.len());
        let index = cache_slot(state, kind, self.recent.len());
        self.recent[index] = CacheEntry { state, kind, next };
    }

    fn grow(&mut self) {
        let capacity = (4 * self.recent.len()).max(1 << 8);
        let old = std::mem::replace(&mut self.recent, vec![VACANT; capacity]);
        for entry in old.into_iter().filter(|entry| entry.next != NOT_COMPUTED) {
            let index = cache_slot(entry.state, entry.kind, capacity);
            self.recent[index] = entry;
        }
    }
}

/// Returns the cache slot for an entry. `capacity` must be a power of two.
fn cache_slot(state: u32, kind: u32, capacity: usize) -> usize {
    hash_value(&(u64::from(state) << 32 | u64::from(kind))) as usize & (capacity - 1)
}

/// The model states visited by one search, identified by integer ids.
pub(super) struct StateTable<'p, 's> {
    part: &'p Partition<'s>,
    cells: Option<&'p ValueTable<'s>>,
    space: Box<dyn StateSpace + 's>,
    memo: TransitionCache,
    /// The register value in each state, indexed by state id. Empty if `cells` is `None`.
    values: Vec<u32>,
    /// Memory weight of the states added since the last call to `take_weight`.
    weight: u64,
}

impl<'p, 's> StateTable<'p, 's> {
    /// Creates a table that contains only the initial state, with id 0. Register values are tracked
    /// if `cells` is given.
    pub(super) fn new(part: &'p Partition<'s>, cells: Option<&'p ValueTable<'s>>) -> Self {
        let values = cells.iter().map(|cells| cells.initial).collect();
        let (space, memo) = (part.source.new_state_space(), TransitionCache::new(part.kinds));
        StateTable { part, cells, space, memo, values, weight: 0 }
    }

    /// Returns the state after applying `step` to `state`, or `None` if the step's result is
    /// impossible in that state.
    pub(super) fn next_state(&mut self, state: u32, step: u32) -> Option<u32> {
        let Step { kind, overwrites, .. } = self.part.steps[step as usize];
        // An overwrite does not depend on the previous state, so it needs only one cache entry.
        let state = if overwrites { 0 } else { state };
        let next =
            self.memo.get(state, kind).unwrap_or_else(|| self.compute_transition(state, step));
        (next != REJECTED).then_some(next)
    }

    /// Computes a transition with the model and caches the result.
    fn compute_transition(&mut self, state: u32, id: u32) -> u32 {
        let step = &self.part.steps[id as usize];
        let next = self.space.apply_step(state, step).unwrap_or(REJECTED);
        self.memo.insert(state, step.kind, next);
        self.weight += self.space.take_added_weight();
        if let Some(cells) = self.cells
            && next as usize == self.values.len()
        {
            let value = match cells.written[id as usize] {
                NO_VALUE => self.values[state as usize],
                left => left,
            };
            self.values.push(value);
        }
        next
    }

    /// Returns the memory weight of the states added since the last call.
    pub(super) fn take_weight(&mut self) -> u64 {
        std::mem::take(&mut self.weight)
    }

    pub(super) fn format_state(&self, state: u32) -> String {
        self.space.format_state(state)
    }

    /// Returns the model's reason for rejecting the result of `step` in `state`, if it gives one.
    pub(super) fn rejection_reason(&self, state: u32, step: u32) -> Option<String> {
        self.space.rejection_reason(state, &self.part.steps[step as usize])
    }

    /// Returns the id of the register value in `state`, or `NO_VALUE` if the value is unknown.
    pub(super) fn value_of(&self, state: u32) -> u32 {
        self.values.get(state as usize).copied().unwrap_or(NO_VALUE)
    }

    /// Returns true if a state that satisfies `read` may still be reachable from `state`.
    pub(super) fn is_feasible(&self, state: u32, read: &Step) -> bool {
        self.space.is_feasible(state, read)
    }
}
