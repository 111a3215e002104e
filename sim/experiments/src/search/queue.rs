//! Holds the planned experiments, and orders those of each area that have yet to run.

use crate::data::Identity;
use crate::kinds::work::{Area, Entry, Pass, Priority, SharedResult};
use std::collections::BTreeMap;

/// The position of an experiment among those of its area. Lower ones run first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    /// Each new build gets the first pass, and then continues the later ones.
    is_later: bool,
    can_wait: bool,
    last_tried: u32,
    pass: Pass,
    rank: usize,
    /// How many experiments were queued before.
    number: u64,
}

#[derive(Default)]
pub(super) struct Queue {
    /// All experiments of this shard, whether they have run or not.
    pub(super) planned: BTreeMap<Identity, Entry>,
    waiting: BTreeMap<Area, BTreeMap<Position, Identity>>,
    positions: BTreeMap<Identity, (Area, Position)>,
    added: u64,
}

impl Queue {
    /// Plans an experiment. One that is planned twice keeps the lower priority. `last_tried` is the
    /// latest search that has tried it, 0 if none has, or `None` if it need not run.
    pub(super) fn add(&mut self, identity: Identity, entry: Entry, last_tried: Option<u32>) {
        let earlier = self.planned.get(&identity);
        if earlier.is_some_and(|earlier| earlier.priority <= entry.priority) {
            return;
        }
        let is_waiting = earlier.is_none() || self.remove(identity);
        self.planned.insert(identity, entry);
        if is_waiting && let Some(last_tried) = last_tried {
            self.push(identity, last_tried);
        }
    }

    fn push(&mut self, identity: Identity, last_tried: u32) {
        let Priority { pass, rank, area } = self.planned[&identity].priority;
        self.added += 1;
        let position = Position {
            is_later: pass != Pass::First,
            pass,
            can_wait: rank > 0,
            last_tried,
            rank,
            number: self.added,
        };
        self.waiting.entry(area).or_default().insert(position, identity);
        self.positions.insert(identity, (area, position));
    }

    /// Takes an experiment out of the order. Returns false if it was not waiting.
    pub(super) fn remove(&mut self, identity: Identity) -> bool {
        let Some((area, position)) = self.positions.remove(&identity) else { return false };
        self.waiting.entry(area).or_default().remove(&position);
        true
    }

    /// Moves the waiting experiments that are likely to have `result` to the last pass.
    pub(super) fn postpone(&mut self, result: SharedResult) {
        let sharing = self
            .positions
            .iter()
            .filter(|(identity, _)| self.planned[identity].shared_result == Some(result));
        for (identity, last_tried) in Vec::from_iter(
            sharing.map(|(identity, (_, position))| (*identity, position.last_tried)),
        ) {
            self.remove(identity);
            self.planned.entry(identity).and_modify(Entry::postpone);
            self.push(identity, last_tried);
        }
    }

    /// Returns the next experiment of each area.
    pub(super) fn heads(&self) -> impl Iterator<Item = (Identity, Priority)> {
        let first = self.waiting.values().filter_map(|area| area.values().next());
        first.map(|identity| (*identity, self.planned[identity].priority))
    }
}
