//! Assigns ids to the model states that a search visits, and memoizes the transitions between them.
//!
//! Invariant: a cached transition is always the result that the model returned. An evicted
//! transition is recomputed.

use super::cells::{Cells, UNSAID};
use super::part::{Part, Step};
use super::source::Space;
use crate::fixed::hash_of;

/// Sentinel state id for a step that the model rejects.
const REFUSED: u32 = u32::MAX;

/// Sentinel state id for a transition that has not been computed yet.
const UNASKED: u32 = u32::MAX - 1;

/// Maximum number of entries in the directly indexed table.
const DENSE_MAX: u32 = 1 << 12;

/// Maximum number of entries in the hashed cache (a few megabytes). With a larger cache, a lookup
/// would be slower than recomputing the transition.
const RECENT_MAX: usize = 1 << 18;

/// Caches the next state for each (state, step kind) pair. Low state ids index a dense table
/// directly.
struct Memo {
    kinds: u32,
    dense: Vec<u32>,
    /// Direct-mapped cache for higher state ids. A collision evicts the older entry.
    recent: Vec<Recent>,
    /// Number of insertions into `recent`, capped at its maximum size.
    count: usize,
}

#[derive(Clone, Copy)]
struct Recent {
    state: u32,
    kind: u32,
    next: u32,
}

/// An unused cache slot.
const VACANT: Recent = Recent { state: u32::MAX, kind: u32::MAX, next: UNASKED };

impl Memo {
    fn new(kinds: u32) -> Self {
        Memo { kinds, dense: Vec::new(), recent: Vec::new(), count: 0 }
    }

    /// Returns the entry's index in the dense table, or `None` if it is out of range.
    fn place(&self, state: u32, kind: u32) -> Option<usize> {
        let place = state.checked_mul(self.kinds)?.checked_add(kind)?;
        (place < DENSE_MAX).then_some(place as usize)
    }

    fn get(&self, state: u32, kind: u32) -> Option<u32> {
        if let Some(place) = self.place(state, kind) {
            return self.dense.get(place).copied().filter(|&next| next != UNASKED);
        }
        if self.recent.is_empty() {
            return None;
        }
        let found = self.recent[slot(state, kind, self.recent.len())];
        (found.state == state && found.kind == kind).then_some(found.next)
    }

    fn put(&mut self, state: u32, kind: u32, next: u32) {
        if let Some(place) = self.place(state, kind) {
            if self.dense.len() <= place {
                let room = (place + 1).next_multiple_of(self.kinds as usize);
                self.dense.resize(room, UNASKED);
            }
            self.dense[place] = next;
            return;
        }
        if self.count == self.recent.len() && self.count < RECENT_MAX {
            self.grow();
        }
        self.count += usize::from(self.count < self.recent.len());
        let place = slot(state, kind, self.recent.len());
        self.recent[place] = Recent { state, kind, next };
    }

    fn grow(&mut self) {
        let room = (4 * self.recent.len()).max(1 << 8);
        let old = std::mem::replace(&mut self.recent, vec![VACANT; room]);
        for entry in old.into_iter().filter(|entry| entry.next != UNASKED) {
            let place = slot(entry.state, entry.kind, room);
            self.recent[place] = entry;
        }
    }
}

/// Returns the cache slot for an entry. `capacity` must be a power of two.
fn slot(state: u32, kind: u32, room: usize) -> usize {
    hash_of(&(u64::from(state) << 32 | u64::from(kind))) as usize & (room - 1)
}

/// The model states visited by one search, identified by integer ids.
pub(super) struct States<'p, 's> {
    part: &'p Part<'s>,
    cells: Option<&'p Cells<'s>>,
    space: Box<dyn Space + 's>,
    memo: Memo,
    /// The register value in each state, indexed by state id. Empty if `cells` is `None`.
    values: Vec<u32>,
    /// Memory weight of the states added since the last call to `take_weight`.
    weight: u64,
}

impl<'p, 's> States<'p, 's> {
    /// Creates a table that contains only the initial state, with id 0. Register values are tracked
    /// if `cells` is given.
    pub(super) fn new(part: &'p Part<'s>, cells: Option<&'p Cells<'s>>) -> Self {
        let values = cells.iter().map(|cells| cells.initial).collect();
        let (space, memo) = (part.source.space(), Memo::new(part.kinds));
        States { part, cells, space, memo, values, weight: 0 }
    }

    /// Returns the state after applying `step` to `state`, or `None` if the step's result is
    /// impossible in that state.
    pub(super) fn after(&mut self, state: u32, step: u32) -> Option<u32> {
        let Step { kind, overwrites, .. } = self.part.steps[step as usize];
        // An overwrite does not depend on the previous state, so it needs only one cache entry.
        let state = if overwrites { 0 } else { state };
        let next = self.memo.get(state, kind).unwrap_or_else(|| self.ask(state, step));
        (next != REFUSED).then_some(next)
    }

    /// Computes a transition with the model and caches the result.
    fn ask(&mut self, state: u32, id: u32) -> u32 {
        let step = &self.part.steps[id as usize];
        let next = self.space.after(state, step).unwrap_or(REFUSED);
        self.memo.put(state, step.kind, next);
        self.weight += self.space.weighed();
        if let Some(cells) = self.cells
            && next as usize == self.values.len()
        {
            let value = match cells.left[id as usize] {
                UNSAID => self.values[state as usize],
                left => left,
            };
            self.values.push(value);
        }
        next
    }

    /// Returns the memory weight of the states added since the last call.
    pub(super) fn weighed(&mut self) -> u64 {
        std::mem::take(&mut self.weight)
    }

    pub(super) fn show(&self, state: u32) -> String {
        self.space.show(state)
    }

    /// Returns the model's reason for rejecting the result of `step` in `state`, if it gives one.
    pub(super) fn refusal(&self, state: u32, step: u32) -> Option<String> {
        self.space.refusal(state, &self.part.steps[step as usize])
    }

    /// Returns the id of the register value in `state`, or `UNSAID` if the value is unknown.
    pub(super) fn value_of(&self, state: u32) -> u32 {
        self.values.get(state as usize).copied().unwrap_or(UNSAID)
    }

    /// Returns true if a state that satisfies `read` may still be reachable from `state`.
    pub(super) fn feasible(&self, state: u32, read: &Step) -> bool {
        self.space.feasible(state, read)
    }
}
