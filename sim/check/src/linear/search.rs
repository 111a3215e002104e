//! A depth-first search over configurations for a linearization of one partition.
//!
//! A configuration consists of the next return (the due return), the model state, and the set of
//! open operations that have taken effect. Operations are linearized just in time: only when an
//! operation returns without having taken effect does the search choose a sequence of open
//! operations that ends with it. `visited` stores configurations in full rather than as hashes, and
//! no configuration is searched twice.

use super::cells::{Cells, Clash, UNSAID};
use super::growth::GrowthClash;
use super::mask::Mask;
use super::part::{NEVER, Part, Step};
use super::shelf::ShelfClash;
use super::states::States;
use crate::fixed::hash_of;
use hashbrown::HashTable;
use std::collections::BTreeSet;

/// The maximum number of rejection reasons to report for one result.
const REFUSALS_MAX: usize = 4;

/// The result of a search: a linearization of the steps, or the reason why none exists.
pub(super) type Found = Result<Vec<u32>, Barrier>;

/// The reason why a partition is not linearizable.
pub(super) enum Barrier {
    /// No configuration got past the return with this index.
    Dead(u32),
    /// The reads and writes of a register conflict.
    Clash(Clash),
    /// The insertions and removals of a container conflict.
    Shelf(ShelfClash),
    /// The additions and reads of a grow-only set or log conflict.
    Growth(GrowthClash),
}

#[derive(Clone, PartialEq, Eq)]
struct Configuration<B> {
    due: u32,
    state: u32,
    /// Open operations that have taken effect and will return later.
    busy: B,
    /// Operations that have taken effect but never return.
    used: B,
}

impl<B: Mask> Configuration<B> {
    fn key(&self) -> u64 {
        hash_of(&(u64::from(self.due) << 32 | u64::from(self.state), &self.busy))
    }
}

/// A stack frame of the search. The frame's remaining choices are at the end of `Search::choices`.
struct Frame<B> {
    here: Configuration<B>,
    ordered: usize,
    choices: usize,
    untried: Untried,
}

/// The choices that remain untried in a frame. Applying the due operation usually succeeds without
/// backtracking, so the alternatives are listed lazily.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Untried {
    /// No operation has been tried yet.
    All,
    /// Only the due operation has been tried.
    Others,
    /// The remaining choices have been pushed onto `Search::choices`.
    Listed,
}

/// A step that can take effect next, and the resulting state.
#[derive(Clone, Copy)]
struct Choice {
    step: u32,
    state: u32,
}

/// A resumable search for a linearization of one partition.
pub(super) struct Search<'p, 's, B> {
    part: &'p Part<'s>,
    cells: Option<&'p Cells<'s>>,
    states: States<'p, 's>,
    visited: HashTable<Configuration<B>>,
    stack: Vec<Frame<B>>,
    choices: Vec<Choice>,
    order: Vec<u32>,
    furthest: u32,
    start: Option<Configuration<B>>,
    /// The budget cost of one search step. Wider masks cost more because their configurations use
    /// more memory.
    cost: u64,
}

impl<'p, 's, B: Mask> Search<'p, 's, B> {
    pub(super) fn new(part: &'p Part<'s>, cells: Option<&'p Cells<'s>>) -> Self {
        let (busy, used) = (B::default(), B::default());
        let room = part.returns.len().min(64);
        Search {
            part,
            cells,
            states: States::new(part, cells),
            visited: HashTable::with_capacity(room),
            stack: Vec::with_capacity(room),
            choices: Vec::with_capacity(room),
            order: Vec::with_capacity(part.steps.len()),
            furthest: 0,
            start: Some(Configuration { due: 0, state: 0, busy, used }),
            cost: u64::from(part.width() / 64) * 2 + 1,
        }
    }

    /// Continues the search, and returns `None` if `allowance` runs out. Each step costs one unit,
    /// or more for large states and configurations, so the budget also bounds memory use.
    pub(super) fn run(&mut self, allowance: &mut u64) -> Option<Found> {
        if let Some(start) = self.start.take()
            && self.enter(start)
        {
            return Some(Ok(std::mem::take(&mut self.order)));
        }
        while !self.stack.is_empty() {
            if *allowance == 0 {
                return None;
            }
            *allowance = allowance.saturating_sub(self.cost + self.states.weighed());
            let Some((choice, mut next)) = self.choose() else { continue };
            let step = &self.part.steps[choice.step as usize];
            if step.returned == NEVER {
                next.used.set(step.bit);
            } else {
                next.busy.set(step.bit);
            }
            next.state = choice.state;
            self.order.push(choice.step);
            if self.enter(next) {
                return Some(Ok(std::mem::take(&mut self.order)));
            }
        }
        Some(Err(Barrier::Dead(self.furthest)))
    }

    /// Returns the formatted model states that the search reached just before return `due`.
    pub(super) fn states_at(&self, due: u32) -> Vec<String> {
        self.met_at(due).into_iter().map(|state| self.states.show(state)).collect()
    }

    /// Returns the model's reasons for rejecting the result of return `due` in the states that the
    /// search reached. Returns an empty list if there are too many reasons.
    pub(super) fn refusals(&self, due: u32) -> Vec<String> {
        let step = self.part.returns[due as usize].step;
        let refusal = |state| self.states.refusal(state, step);
        let mut refusals = BTreeSet::new();
        for refusal in self.met_at(due).into_iter().filter_map(refusal) {
            refusals.insert(refusal);
            if refusals.len() > REFUSALS_MAX {
                return Vec::new();
            }
        }
        refusals.into_iter().collect()
    }

    fn met_at(&self, due: u32) -> Vec<u32> {
        let met = self.visited.iter().filter(|here| here.due == due);
        let mut states: Vec<u32> = met.map(|here| here.state).collect();
        states.sort_unstable();
        states.dedup();
        states
    }

    /// Returns the next choice of the top frame. Pops the frame and returns `None` if no choices
    /// remain.
    fn choose(&mut self) -> Option<(Choice, Configuration<B>)> {
        let top = self.stack.last_mut().expect("the loop runs while there is a frame");
        self.order.truncate(top.ordered);
        let (here, untried, first) = (top.here.clone(), top.untried, top.choices);
        if untried == Untried::All {
            top.untried = Untried::Others;
            let due = self.part.returns[here.due as usize].step;
            if let Some(state) = self.states.after(here.state, due)
                && !self.loses(&here, due)
            {
                return Some((Choice { step: due, state }, here));
            }
        }
        if untried != Untried::Listed {
            self.list_choices(&here);
            let top = self.stack.last_mut().expect("the top frame is still on the stack");
            top.untried = Untried::Listed;
        }
        if self.choices.len() > first {
            let choice = self.choices.pop().expect("the frame has a remaining choice");
            return Some((choice, here));
        }
        self.stack.pop();
        None
    }

    /// Advances `config` until a choice is needed, and pushes a frame unless that configuration was
    /// already visited or is infeasible. Returns true if the end of the partition was reached.
    fn enter(&mut self, mut here: Configuration<B>) -> bool {
        loop {
            let Some(due) = self.part.returns.get(here.due as usize) else { return true };
            let step = &self.part.steps[due.step as usize];
            if !here.busy.has(step.bit) {
                self.absorb(&mut here);
            }
            if !here.busy.has(step.bit) {
                break;
            }
            here.busy.clear(step.bit);
            here.due += 1;
            self.furthest = self.furthest.max(here.due);
        }
        if !self.visit(&here) || self.hopeless(&here) {
            return false;
        }
        let (ordered, choices) = (self.order.len(), self.choices.len());
        self.stack.push(Frame { here, ordered, choices, untried: Untried::All });
        false
    }

    /// Immediately applies every open read-only operation whose result matches the current state.
    fn absorb(&mut self, here: &mut Configuration<B>) {
        for &open in self.part.open_at(here.due) {
            let step = &self.part.steps[open as usize];
            if step.read_only
                && !here.busy.has(step.bit)
                && self.states.after(here.state, open) == Some(here.state)
            {
                here.busy.set(step.bit);
                self.order.push(open);
            }
        }
    }

    /// Returns true if some read can no longer be satisfied. Only reads that no non-monotonic
    /// operation can precede are considered.
    fn hopeless(&self, here: &Configuration<B>) -> bool {
        let part = self.part;
        let due = &part.returns[here.due as usize];
        let open = part.open_at(here.due);
        let waits = |mask: &B, step: &Step| !mask.has(step.bit);
        let step = |id: u32| &part.steps[id as usize];
        let upset = open.iter().any(|&id| step(id).upsets && waits(&here.busy, step(id)));
        let mut pending = part.pending[..due.pending as usize].iter();
        if upset || pending.any(|&id| step(id).upsets && waits(&here.used, step(id))) {
            return false;
        }
        let lost =
            |read: &Step| read.returned <= due.upset_at && !self.states.feasible(here.state, read);
        let mut reads = open.iter().map(|&id| step(id)).filter(|step| step.read_only);
        reads.any(|read| waits(&here.busy, read) && lost(read))
            || (due.next_read != NEVER && lost(step(due.next_read)))
    }

    /// Marks the configuration as visited. Returns false if it was already visited with the same
    /// applied pending operations or a subset of them.
    fn visit(&mut self, here: &Configuration<B>) -> bool {
        let hash = here.key();
        let known = self.visited.iter_hash(hash).any(|seen| {
            (seen.due, seen.state) == (here.due, here.state)
                && seen.busy == here.busy
                && seen.used.within(&here.used)
        });
        if !known {
            self.visited.insert_unique(hash, here.clone(), Configuration::key);
        }
        !known
    }

    /// Pushes all possible steps other than the due operation onto `choices`. If the due operation
    /// is blocked, the steps that unblock it are moved to the end so that they are tried first.
    fn list_choices(&mut self, here: &Configuration<B>) {
        let part = self.part;
        let due = &part.returns[here.due as usize];
        let open = part.open_at(here.due);
        let pending = &part.pending[..due.pending as usize];
        let first = self.choices.len();
        for place in (1..open.len() + pending.len()).rev() {
            let (id, taken) = match open.get(place) {
                Some(&id) => (id, &here.busy),
                None => (pending[place - open.len()], &here.used),
            };
            let step = &part.steps[id as usize];
            if taken.has(step.bit) {
                continue;
            }
            let Some(state) = self.states.after(here.state, id) else { continue };
            let idle = step.returned == NEVER && state == here.state;
            if !idle && !self.loses(here, id) && !self.has_twin(here, place, state) {
                self.choices.push(Choice { step: id, state });
            }
        }
        if self.states.after(here.state, due.step).is_some() {
            return;
        }
        let mut best = first;
        for place in first..self.choices.len() {
            if self.states.after(self.choices[place].state, due.step).is_none() {
                self.choices.swap(best, place);
                best += 1;
            }
        }
    }

    /// Returns true if applying `step` now would overwrite a unique value that other steps still
    /// have to read, or if `step` is a pending write whose value is never read.
    fn loses(&self, here: &Configuration<B>, step: u32) -> bool {
        let Some(cells) = self.cells else { return false };
        let left = cells.left[step as usize];
        if left == UNSAID {
            return false;
        }
        let steps = &self.part.steps;
        if steps[step as usize].returned == NEVER && cells.useless(left) {
            return true;
        }
        let value = self.states.value_of(here.state);
        if value == left || !cells.is_unique(value) {
            return false;
        }
        let mut open = self.part.open_at(here.due).iter().copied();
        let wanted = open.any(|other| {
            other != step
                && cells.found[other as usize] == value
                && !here.busy.has(steps[other as usize].bit)
        });
        wanted || cells.wanted_later(value, here.due)
    }

    /// Returns true if an unapplied operation with the same effect takes priority over the
    /// candidate at `index`, for example because it must return sooner. `state` is the state after
    /// the candidate.
    fn has_twin(&mut self, here: &Configuration<B>, place: usize, state: u32) -> bool {
        let part = self.part;
        let open = part.open_at(here.due);
        let unused = |mask: &B, id: u32| !mask.has(part.steps[id as usize].bit);
        if let Some(&id) = open.get(place) {
            let kind = part.steps[id as usize].kind;
            let same = |id: u32| part.steps[id as usize].kind == kind;
            return open[..place].iter().any(|&other| same(other) && unused(&here.busy, other));
        }
        let place = place - open.len();
        let own = &part.steps[part.pending[place] as usize];
        let same = |id: u32| part.steps[id as usize].asked == own.asked;
        let earlier = &part.pending[..place];
        let told = |id: u32| part.steps[id as usize].told() == own.told();
        earlier.iter().any(|&other| same(other) && told(other) && unused(&here.used, other))
            || open.iter().any(|&other| {
                same(other)
                    && unused(&here.busy, other)
                    && self.states.after(here.state, other) == Some(state)
            })
    }
}
