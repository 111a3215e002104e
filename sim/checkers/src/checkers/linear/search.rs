//! A depth-first search over configurations for a linearization of one partition.
//!
//! This is the Wing and Gong search with memoisation (WGL), with Lowe's just-in-time linearization.
//!
//! A configuration consists of the next return (the due return), the model state, and the set of
//! open operations that have taken effect. Operations are linearized just in time: only when an
//! operation returns without having taken effect does the search choose a sequence of open
//! operations that ends with it. `visited` stores configurations in full rather than as hashes, and
//! no configuration is searched twice.

use super::containers::ContainerConflict;
use super::grow_only::GrowthConflict;
use super::mask::BitMask;
use super::partition::{NEVER, Partition, Step};
use super::states::StateTable;
use super::values::{NO_VALUE, ValueConflict, ValueTable};
use crate::hashing::hash_value;
use hashbrown::HashTable;
use std::collections::BTreeSet;

/// The maximum number of rejection reasons to report for one result.
const MAX_REJECTION_REASONS: usize = 4;
/// The number of comparisons with visited configurations that cost one unit of budget.
const COMPARISONS_PER_STEP: u64 = 256;

/// The result of a search: a linearization of the steps, or the reason why none exists.
pub(super) type SearchResult = Result<Vec<u32>, SearchFailure>;

/// The reason why a partition is not linearizable.
pub(super) enum SearchFailure {
    /// No configuration got past the return with this index.
    DeadEnd(u32),
    /// The reads and writes of a register conflict.
    Value(ValueConflict),
    /// The insertions and removals of a container conflict.
    Container(ContainerConflict),
    /// The additions and reads of a grow-only set or log conflict.
    Growth(GrowthConflict),
}

#[derive(Clone, PartialEq, Eq)]
struct Configuration<B> {
    due: u32,
    state: u32,
    /// Open operations that have taken effect and will return later.
    applied_open: B,
    /// Operations that have taken effect but never return.
    applied_pending: B,
}

impl<B: BitMask> Configuration<B> {
    fn hash_key(&self) -> u64 {
        hash_value(&(u64::from(self.due) << 32 | u64::from(self.state), &self.applied_open))
    }
}

/// A stack frame of the search. The frame's remaining choices are at the end of `Search::choices`.
struct Frame<B> {
    config: Configuration<B>,
    ordered: usize,
    choices: usize,
    untried: UntriedChoices,
}

/// The choices that remain untried in a frame. Applying the due operation usually succeeds without
/// backtracking, so the alternatives are listed lazily.
#[derive(Clone, Copy, PartialEq, Eq)]
enum UntriedChoices {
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
    partition: &'p Partition<'s>,
    values: Option<&'p ValueTable<'s>>,
    states: StateTable<'p, 's>,
    visited: HashTable<Configuration<B>>,
    stack: Vec<Frame<B>>,
    choices: Vec<Choice>,
    order: Vec<u32>,
    furthest: u32,
    start: Option<Configuration<B>>,
    /// The budget cost of one search step. Wider masks cost more because their configurations use
    /// more memory.
    step_cost: u64,
    /// The comparisons that have not been charged to the budget. Configurations that differ only in
    /// their pending operations share a hash, so one step can make very many.
    comparisons: u64,
}

impl<'p, 's, B: BitMask> Search<'p, 's, B> {
    pub(super) fn new(partition: &'p Partition<'s>, values: Option<&'p ValueTable<'s>>) -> Self {
        let (applied_open, applied_pending) = (B::default(), B::default());
        let capacity = partition.returns.len().min(64);
        Search {
            partition,
            values,
            states: StateTable::new(partition, values),
            visited: HashTable::with_capacity(capacity),
            stack: Vec::with_capacity(capacity),
            choices: Vec::with_capacity(capacity),
            order: Vec::with_capacity(partition.steps.len()),
            furthest: 0,
            start: Some(Configuration { due: 0, state: 0, applied_open, applied_pending }),
            step_cost: u64::from(partition.mask_width() / 64) * 2 + 1,
            comparisons: 0,
        }
    }

    /// Continues the search, and returns `None` if `allowance` runs out. Each step costs one unit,
    /// or more for large states and configurations, so the budget also bounds memory use.
    pub(super) fn run(&mut self, allowance: &mut u64) -> Option<SearchResult> {
        if let Some(start) = self.start.take()
            && self.enter_configuration(start)
        {
            return Some(Ok(std::mem::take(&mut self.order)));
        }
        while !self.stack.is_empty() {
            if *allowance == 0 {
                return None;
            }
            let lookups = self.comparisons / COMPARISONS_PER_STEP;
            self.comparisons %= COMPARISONS_PER_STEP;
            let cost = self.step_cost + self.states.take_weight() + lookups;
            *allowance = allowance.saturating_sub(cost);
            let Some((choice, mut next)) = self.next_choice() else { continue };
            let step = &self.partition.steps[choice.step as usize];
            if step.returned == NEVER {
                next.applied_pending.set(step.bit);
            } else {
                next.applied_open.set(step.bit);
            }
            next.state = choice.state;
            self.order.push(choice.step);
            if self.enter_configuration(next) {
                return Some(Ok(std::mem::take(&mut self.order)));
            }
        }
        Some(Err(SearchFailure::DeadEnd(self.furthest)))
    }

    /// Returns the formatted model states that the search reached just before return `due`.
    pub(super) fn states_at(&self, due: u32) -> Vec<String> {
        self.visited_states_at(due)
            .into_iter()
            .map(|state| self.states.format_state(state))
            .collect()
    }

    /// Returns the model's reasons for rejecting the result of return `due` in the states that the
    /// search reached. Returns an empty list if there are too many reasons.
    pub(super) fn rejection_reasons(&self, due: u32) -> Vec<String> {
        let step = self.partition.returns[due as usize].step;
        let reason_in_state = |state| self.states.rejection_reason(state, step);
        let mut reasons = BTreeSet::new();
        for reason in self.visited_states_at(due).into_iter().filter_map(reason_in_state) {
            reasons.insert(reason);
            if reasons.len() > MAX_REJECTION_REASONS {
                return Vec::new();
            }
        }
        reasons.into_iter().collect()
    }

    fn visited_states_at(&self, due: u32) -> Vec<u32> {
        let reached = self.visited.iter().filter(|config| config.due == due);
        let mut states: Vec<u32> = reached.map(|config| config.state).collect();
        states.sort_unstable();
        states.dedup();
        states
    }

    /// Returns the next choice of the top frame. Pops the frame and returns `None` if no choices
    /// remain.
    fn next_choice(&mut self) -> Option<(Choice, Configuration<B>)> {
        let top = self.stack.last_mut().expect("the loop runs while there is a frame");
        self.order.truncate(top.ordered);
        let (config, untried, first) = (top.config.clone(), top.untried, top.choices);
        if untried == UntriedChoices::All {
            top.untried = UntriedChoices::Others;
            let due = self.partition.returns[config.due as usize].step;
            if let Some(state) = self.states.next_state(config.state, due)
                && !self.should_prune_write(&config, due, &mut None)
            {
                return Some((Choice { step: due, state }, config));
            }
        }
        if untried != UntriedChoices::Listed {
            self.push_alternatives(&config);
            let top = self.stack.last_mut().expect("the top frame is still on the stack");
            top.untried = UntriedChoices::Listed;
        }
        if self.choices.len() > first {
            let choice = self.choices.pop().expect("the frame has a remaining choice");
            return Some((choice, config));
        }
        self.stack.pop();
        None
    }

    /// Advances `config` until a choice is needed, and pushes a frame unless that configuration was
    /// already visited or is infeasible. Returns true if the end of the partition was reached.
    fn enter_configuration(&mut self, mut config: Configuration<B>) -> bool {
        loop {
            let Some(due) = self.partition.returns.get(config.due as usize) else { return true };
            let step = &self.partition.steps[due.step as usize];
            if !config.applied_open.contains(step.bit) {
                self.apply_open_reads(&mut config);
            }
            if !config.applied_open.contains(step.bit) {
                break;
            }
            config.applied_open.clear(step.bit);
            config.due += 1;
            self.furthest = self.furthest.max(config.due);
        }
        if !self.mark_visited(&config) || self.has_infeasible_read(&config) {
            return false;
        }
        let (ordered, choices) = (self.order.len(), self.choices.len());
        self.stack.push(Frame { config, ordered, choices, untried: UntriedChoices::All });
        false
    }

    /// Immediately applies every open read-only operation whose result matches the current state.
    fn apply_open_reads(&mut self, config: &mut Configuration<B>) {
        for &open in self.partition.open_at(config.due) {
            let step = &self.partition.steps[open as usize];
            if step.read_only
                && !config.applied_open.contains(step.bit)
                && self.states.next_state(config.state, open) == Some(config.state)
            {
                config.applied_open.set(step.bit);
                self.order.push(open);
            }
        }
    }

    /// Returns true if some read can no longer be satisfied. Only reads that no non-monotonic
    /// operation can precede are considered.
    fn has_infeasible_read(&self, config: &Configuration<B>) -> bool {
        let partition = self.partition;
        let due = &partition.returns[config.due as usize];
        let open = partition.open_at(config.due);
        let is_unapplied = |mask: &B, step: &Step| !mask.contains(step.bit);
        let step = |id: u32| &partition.steps[id as usize];
        let has_non_monotonic = open
            .iter()
            .any(|&id| step(id).is_non_monotonic && is_unapplied(&config.applied_open, step(id)));
        let mut pending = partition.pending[..due.pending as usize].iter();
        if has_non_monotonic
            || pending.any(|&id| {
                step(id).is_non_monotonic && is_unapplied(&config.applied_pending, step(id))
            })
        {
            return false;
        }
        let is_infeasible = |read: &Step| {
            read.returned <= due.monotonic_until && !self.states.is_feasible(config.state, read)
        };
        let mut reads = open.iter().map(|&id| step(id)).filter(|step| step.read_only);
        reads.any(|read| is_unapplied(&config.applied_open, read) && is_infeasible(read))
            || (due.next_read != NEVER && is_infeasible(step(due.next_read)))
    }

    /// Marks the configuration as visited. Returns false if it was already visited with the same
    /// applied pending operations or a subset of them.
    fn mark_visited(&mut self, config: &Configuration<B>) -> bool {
        let hash = config.hash_key();
        let is_visited = self.visited.iter_hash(hash).any(|seen| {
            self.comparisons += 1;
            (seen.due, seen.state) == (config.due, config.state)
                && seen.applied_open == config.applied_open
                && seen.applied_pending.is_subset(&config.applied_pending)
        });
        if !is_visited {
            self.visited.insert_unique(hash, config.clone(), Configuration::hash_key);
        }
        !is_visited
    }

    /// Pushes all possible steps other than the due operation onto `choices`. If the due operation
    /// is blocked, the steps that unblock it are moved to the end so that they are tried first.
    fn push_alternatives(&mut self, config: &Configuration<B>) {
        let partition = self.partition;
        let due = &partition.returns[config.due as usize];
        let open = partition.open_at(config.due);
        let pending = &partition.pending[..due.pending as usize];
        let first = self.choices.len();
        let mut readers = None;
        for index in (1..open.len() + pending.len()).rev() {
            let (id, applied) = match open.get(index) {
                Some(&id) => (id, &config.applied_open),
                None => (pending[index - open.len()], &config.applied_pending),
            };
            let step = &partition.steps[id as usize];
            if applied.contains(step.bit) {
                continue;
            }
            let Some(state) = self.states.next_state(config.state, id) else { continue };
            let is_no_op = step.returned == NEVER && state == config.state;
            if !is_no_op
                && !self.should_prune_write(config, id, &mut readers)
                && !self.has_earlier_equivalent(config, index, state)
            {
                self.choices.push(Choice { step: id, state });
            }
        }
        if self.states.next_state(config.state, due.step).is_some() {
            return;
        }
        let mut best = first;
        for index in first..self.choices.len() {
            if self.states.next_state(self.choices[index].state, due.step).is_none() {
                self.choices.swap(best, index);
                best += 1;
            }
        }
    }

    /// Returns true if applying `step` now would overwrite a unique value that other steps still
    /// have to read. Also true if `step` is a pending write that nothing can observe. `readers`
    /// caches up to two unapplied reads of the current value, to avoid rescanning `config`.
    fn should_prune_write(
        &self,
        config: &Configuration<B>,
        step: u32,
        readers: &mut Option<[Option<u32>; 2]>,
    ) -> bool {
        let Some(values) = self.values else { return false };
        let written = values.written[step as usize];
        if written == NO_VALUE {
            return false;
        }
        let steps = &self.partition.steps;
        if steps[step as usize].returned == NEVER && values.is_never_read(written) {
            // No step returns this pending write's value. Only an open step that depends on the
            // value without returning it, such as a failed compare-and-swap, can observe the write.
            let is_waiting = |&other: &u32| {
                values.is_unknown_read(other)
                    && !config.applied_open.contains(steps[other as usize].bit)
            };
            if !self.partition.open_at(config.due).iter().any(is_waiting) {
                return true;
            }
        }
        let value = self.states.value_of(config.state);
        if value == written || !values.is_unique(value) {
            return false;
        }
        let readers = readers.get_or_insert_with(|| {
            let mut open = self.partition.open_at(config.due).iter().copied().filter(|&other| {
                values.read[other as usize] == value
                    && !config.applied_open.contains(steps[other as usize].bit)
            });
            [open.next(), open.next()]
        });
        let has_open_reader = readers.iter().flatten().any(|&other| other != step);
        has_open_reader || values.is_read_later(value, config.due)
    }

    /// Returns true if an unapplied operation with the same effect takes priority over the
    /// candidate at `index`, for example because it must return sooner. `state` is the state after
    /// the candidate.
    fn has_earlier_equivalent(
        &mut self,
        config: &Configuration<B>,
        index: usize,
        state: u32,
    ) -> bool {
        let partition = self.partition;
        let open = partition.open_at(config.due);
        let unused = |mask: &B, id: u32| !mask.contains(partition.steps[id as usize].bit);
        if let Some(&id) = open.get(index) {
            let kind = partition.steps[id as usize].kind;
            let same = |id: u32| partition.steps[id as usize].kind == kind;
            return open[..index]
                .iter()
                .any(|&other| same(other) && unused(&config.applied_open, other));
        }
        let index = index - open.len();
        let own = &partition.steps[partition.pending[index] as usize];
        let same = |id: u32| partition.steps[id as usize].operation_id == own.operation_id;
        let earlier = &partition.pending[..index];
        let same_result = |id: u32| partition.steps[id as usize].result_id() == own.result_id();
        earlier.iter().any(|&other| {
            same(other) && same_result(other) && unused(&config.applied_pending, other)
        }) || open.iter().any(|&other| {
            same(other)
                && unused(&config.applied_open, other)
                && self.states.next_state(config.state, other) == Some(state)
        })
    }
}
