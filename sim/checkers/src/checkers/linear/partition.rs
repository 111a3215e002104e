//! One partition of a history, preprocessed for the search into a list of returns and the
//! operations that are open at each return.
//!
//! The set of open operations only grows between two returns, so the search only needs to consider
//! the points where an operation returns.

use super::source::{HistorySource, TypedSource};
use super::values::ValueTable;
use crate::hashing::{FixedMap, Interner};
use crate::history::{Completion, Operation};
use crate::model::{Access, Content, Model};
use crate::verdict::{OperationIndex, PartitionOrder};
use std::cell::OnceCell;

/// The sentinel return index of an operation that never returned.
pub(super) const NEVER: u32 = u32::MAX;

/// An operation in a partition that took effect or may have taken effect.
#[derive(Clone, Copy)]
pub(super) struct Step {
    /// The index of the operation in the history.
    pub(super) index: u32,
    /// An id shared by steps that have the same operation and the same result.
    pub(super) kind: u32,
    /// An id shared by steps that have the same operation.
    pub(super) operation_id: u32,
    /// The number of returns that precede the step's invocation.
    pub(super) called: u32,
    /// The index of the step's return, or `NEVER`.
    pub(super) returned: u32,
    /// The step's bit in the search masks: a reusable slot if the step returns, otherwise its index
    /// in the pending list.
    pub(super) bit: u32,
    /// Whether the search must respect the step's recorded result.
    pub(super) has_result: bool,
    pub(super) read_only: bool,
    /// Whether the resulting state is independent of the previous state.
    pub(super) overwrites: bool,
    /// Whether the step may invalidate the assumptions of [`Model::feasible`].
    pub(super) is_non_monotonic: bool,
}

impl Step {
    /// Returns an id shared by steps with the same operation and result, or `NEVER` if the step has
    /// no result.
    pub(super) fn result_id(&self) -> u32 {
        if self.has_result { self.kind } else { NEVER }
    }
}

/// The return of an operation, with the operations that were open just before it.
pub(super) struct ReturnPoint {
    /// The operation that returns.
    pub(super) step: u32,
    open: (u32, u32),
    /// The number of never-returning operations that were invoked before this return.
    pub(super) pending: u32,
    /// The first read-only operation invoked after this return, or `NEVER`.
    pub(super) next_read: u32,
    /// The index of the last return before the next non-monotonic operation is invoked, or `NEVER`.
    pub(super) monotonic_until: u32,
}

/// The operations of a history that access one independent partition of the state.
pub(super) struct Partition<'s> {
    pub(super) source: &'s dyn HistorySource,
    pub(super) name: Option<String>,
    pub(super) steps: Vec<Step>,
    pub(super) returns: Vec<ReturnPoint>,
    /// The concatenated lists of operations that are open at each return and will complete. Each
    /// list is sorted by return index.
    open: Vec<u32>,
    /// Operations that never returned, in order of invocation.
    pub(super) pending: Vec<u32>,
    slots: u32,
    /// The number of distinct `Step::kind` ids.
    pub(super) kinds: u32,
    /// The values that the steps read and write, computed on first use.
    pub(super) values: OnceCell<ValueTable<'s>>,
}

/// The invocation or return of a step.
#[derive(Clone, Copy)]
enum StepEvent {
    Call(u32),
    Return(u32),
}

/// The completion time of a step. Intervals are closed, so a return is ordered after all
/// invocations at the same position.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ReturnTime {
    at: u64,
    step: u32,
}

/// A step that may write a value, with the expected previous value if the step is a
/// compare-and-swap.
type PotentialWriter<'s> = (u32, Option<Option<Content<'s>>>);

type ModelOperation<M> = Operation<<M as Model>::Operation, <M as Model>::Answer>;

/// The `(partition, operation index)` pairs of a history, sorted by partition.
pub(super) struct PartitionIndex(Vec<(u64, u32)>);

impl PartitionIndex {
    /// Indexes the operations that satisfy `include` and may have taken effect.
    pub(super) fn new<M: Model>(
        source: &TypedSource<'_, M>,
        include: &dyn Fn(&ModelOperation<M>) -> bool,
    ) -> PartitionIndex {
        let operations = &source.history.operations;
        let mut members: Vec<(u64, u32)> = Vec::with_capacity(operations.len());
        for (index, operation) in operations.iter().enumerate() {
            let index = u32::try_from(index).expect("a history has fewer than 2^32 operations");
            let failed = matches!(operation.completion, Completion::Failed { .. });
            if !failed && include(operation) {
                members.push((M::partition(&operation.operation), index));
            }
        }
        let sorted = operations.is_sorted_by_key(|operation| operation.invoked);
        let invoked = |index: u32| operations[index as usize].invoked;
        sort_members(&mut members, if sorted { None } else { Some(&invoked) });
        PartitionIndex(members)
    }

    /// Returns an iterator that lazily builds each partition, in order of partition id.
    pub(super) fn partitions<'s, M: Model>(
        &'s self,
        source: &'s TypedSource<'_, M>,
    ) -> impl Iterator<Item = Partition<'s>> {
        let partitions = self.0.chunk_by(|one, two| one.0 == two.0);
        partitions.map(|partition| build_partition(source, partition))
    }
}

/// Sorts members by partition and then by invocation time. `invoked` may be `None` if the history
/// is already in invocation order.
fn sort_members(members: &mut [(u64, u32)], invoked: Option<&dyn Fn(u32) -> u64>) {
    match invoked {
        None => members.sort_unstable(),
        Some(at) => {
            members.sort_unstable_by_key(|&(partition, index)| (partition, at(index), index))
        }
    }
}

fn build_partition<'s, M: Model>(
    source: &'s TypedSource<'_, M>,
    members: &[(u64, u32)],
) -> Partition<'s> {
    let operations = &source.history.operations;
    let capacity = members.len().min(64);
    let mut operation_ids: Interner<&M::Operation> = Interner::with_capacity(capacity);
    let mut kinds: Interner<(u32, Option<&M::Answer>)> = Interner::with_capacity(capacity);
    let mut steps = Vec::with_capacity(members.len());
    let mut events = Vec::with_capacity(2 * members.len());
    // Open operations that will return, sorted so that the earliest return is last.
    let mut open: Vec<ReturnTime> = Vec::with_capacity(16);
    for (step, &(_, index)) in (0..).zip(members) {
        let Operation { invoked, operation, completion, .. } = &operations[index as usize];
        while let Some(end) = open.pop_if(|end| end.at < *invoked) {
            events.push(StepEvent::Return(end.step));
        }
        events.push(StepEvent::Call(step));
        let result = match completion {
            Completion::Ok { at, answer: result } => {
                let end =
                    ReturnTime { at: at.saturating_add(source.max_clock_skew).max(*invoked), step };
                open.insert(open.partition_point(|other| *other > end), end);
                Some(result)
            }
            Completion::Failed { .. } | Completion::Unknown => None,
        };
        let operation_id = operation_ids.intern(M::without_labels(operation));
        let read_only = result.is_some_and(|result| M::read_only(operation, result));
        let mut step = Step {
            index,
            kind: kinds.intern((operation_id, result)),
            operation_id,
            has_result: result.is_some(),
            read_only,
            is_non_monotonic: !read_only && !M::grows(operation),
            overwrites: false,
            called: 0,
            returned: NEVER,
            bit: 0,
        };
        step.overwrites = source.overwrites_state(&step);
        steps.push(step);
    }
    events.extend(open.iter().rev().map(|end| StepEvent::Return(end.step)));
    let first = members.first().map(|member| &operations[member.1 as usize].operation);
    let name = first.and_then(M::partition_name);
    Partition::build(source, name, (steps, kinds.len() as u32), &events)
}

impl<'s> Partition<'s> {
    /// Returns the prefix of the partition that ends with return `until`. Steps selected by
    /// `relaxed` may take effect late or never, with any result. A relaxed removal from a container
    /// keeps its recorded result.
    pub(super) fn relaxed_prefix(
        &self,
        until: u32,
        relaxed: &dyn Fn(u32) -> bool,
    ) -> Partition<'s> {
        let is_required = |step: &Step, id| step.returned <= until && !relaxed(id);
        let mut steps = Vec::with_capacity(self.steps.len());
        // Maps each old step id to its id in the prefix.
        let mut new_ids = vec![NEVER; self.steps.len()];
        for (id, step) in (0..).zip(&self.steps).filter(|(_, step)| step.called <= until) {
            new_ids[id as usize] = steps.len() as u32;
            let mut step = Step { bit: 0, ..*step };
            if step.returned != NEVER && !is_required(&step, id) {
                self.relax_step(&mut step);
            }
            steps.push(step);
        }
        let mut events = Vec::with_capacity(2 * steps.len());
        let mut calls = (0..steps.len() as u32).peekable();
        for (number, end) in (0..=until).zip(&self.returns) {
            while let Some(step) = calls.next_if(|&step| steps[step as usize].called <= number) {
                events.push(StepEvent::Call(step));
            }
            if is_required(&self.steps[end.step as usize], end.step) {
                events.push(StepEvent::Return(new_ids[end.step as usize]));
            }
        }
        events.extend(calls.map(StepEvent::Call));
        Partition::build(self.source, self.name.clone(), (steps, 2 * self.kinds), &events)
    }

    /// Returns a smaller partition with the `required` steps, which must be sorted, and the writes
    /// that could affect them. Those writes are relaxed, and only as many identical ones are kept
    /// as can matter.
    ///
    /// This works only for register-like models. Returns `None` if an access is opaque or if a
    /// required step depends on a value that it did not return.
    pub(super) fn narrow_to(&self, required: &[u32]) -> Option<Partition<'s>> {
        let is_required = |id: u32| required.binary_search(&id).is_ok();
        let until = required.iter().map(|&id| self.steps[id as usize].returned).max()?;
        let mut wanted: Vec<Option<Content<'s>>> = Vec::new();
        for &id in required {
            match self.source.access(&self.steps[id as usize]) {
                Access::Look | Access::Opaque => return None,
                Access::Read(value) | Access::Swap { expected: value, .. } => wanted.push(value),
                Access::Write(_) => {}
            }
        }
        // Group the other steps by the value that they may write, regardless of their results.
        let mut writers: FixedMap<Option<Content<'s>>, Vec<PotentialWriter<'s>>> =
            FixedMap::default();
        for (id, step) in (0..).zip(&self.steps) {
            if step.called > until || is_required(id) {
                continue;
            }
            match self.source.access(&Step { has_result: false, ..*step }) {
                Access::Look | Access::Read(_) => {}
                Access::Opaque => return None,
                Access::Write(value) => writers.entry(value).or_default().push((id, None)),
                Access::Swap { expected, new } => {
                    writers.entry(new).or_default().push((id, Some(expected)));
                }
            }
        }
        let mut kept: Vec<u32> = required.to_vec();
        let mut copies: FixedMap<u32, usize> = FixedMap::default();
        while let Some(value) = wanted.pop() {
            for (id, expected) in writers.remove(&value).unwrap_or_default() {
                // Each distinct write is useful at most once between two required steps.
                let count = copies.entry(self.steps[id as usize].operation_id).or_default();
                *count += 1;
                if *count <= required.len() + 1 {
                    kept.push(id);
                    wanted.extend(expected);
                }
            }
        }
        kept.sort_unstable();
        Some(self.with_steps(&kept, &is_required))
    }

    /// Returns a partition with only the `kept` steps, in which every step that is not required is
    /// relaxed.
    fn with_steps(&self, kept: &[u32], is_required: &dyn Fn(u32) -> bool) -> Partition<'s> {
        let mut steps = Vec::with_capacity(kept.len());
        let mut ends: Vec<(u32, u32)> = Vec::new();
        for (new_id, &id) in (0..).zip(kept) {
            let mut step = Step { bit: 0, ..self.steps[id as usize] };
            if is_required(id) {
                ends.push((step.returned, new_id));
            } else {
                self.relax_step(&mut step);
            }
            steps.push(step);
        }
        ends.sort_unstable();
        let mut events = Vec::with_capacity(2 * steps.len());
        let mut ends = ends.into_iter().peekable();
        for (new_id, step) in (0..).zip(&steps) {
            while let Some(end) = ends.next_if(|end| end.0 < step.called) {
                events.push(StepEvent::Return(end.1));
            }
            events.push(StepEvent::Call(new_id));
        }
        events.extend(ends.map(|end| StepEvent::Return(end.1)));
        Partition::build(self.source, self.name.clone(), (steps, 2 * self.kinds), &events)
    }

    /// Relaxes a step so that it may take effect late or never, with any result.
    fn relax_step(&self, step: &mut Step) {
        // A removal from a container keeps its result, because that constrains which values the
        // other removals returned.
        if self.source.removal_order().is_none() && step.has_result {
            step.kind += self.kinds;
            step.has_result = false;
        }
        (step.returned, step.read_only) = (NEVER, false);
        step.is_non_monotonic = !self.source.is_monotonic(step);
        step.overwrites = self.source.overwrites_state(step);
    }

    fn build(
        source: &'s dyn HistorySource,
        name: Option<String>,
        (steps, kinds): (Vec<Step>, u32),
        events: &[StepEvent],
    ) -> Partition<'s> {
        let ends = events.len() - steps.len();
        let mut partition = Partition {
            source,
            returns: Vec::with_capacity(ends),
            open: Vec::with_capacity(4 * ends),
            pending: Vec::with_capacity(steps.len() - ends),
            name,
            steps,
            slots: 0,
            kinds,
            values: OnceCell::new(),
        };
        partition.assign_bits_and_returns(events);
        partition.compute_lookahead(events);
        partition
    }

    /// Assigns a mask bit to every step, and records the open operations at every return.
    fn assign_bits_and_returns(&mut self, events: &[StepEvent]) {
        let mut number = 0;
        for event in events {
            if let StepEvent::Return(step) = *event {
                self.steps[step as usize].returned = number;
                number += 1;
            }
        }
        // The open operations that will return, as `(return index, step)` pairs.
        let mut open: Vec<(u32, u32)> = Vec::with_capacity(16);
        let mut free: Vec<u32> = Vec::with_capacity(16);
        for event in events {
            match *event {
                StepEvent::Return(id) => {
                    let from = self.open.len() as u32;
                    self.open.extend(open.iter().map(|one| one.1));
                    self.returns.push(ReturnPoint {
                        step: id,
                        open: (from, self.open.len() as u32),
                        pending: self.pending.len() as u32,
                        next_read: NEVER,
                        monotonic_until: NEVER,
                    });
                    debug_assert_eq!(open[0].1, id);
                    free.push(self.steps[id as usize].bit);
                    open.remove(0);
                }
                StepEvent::Call(id) => {
                    let step = &mut self.steps[id as usize];
                    step.called = self.returns.len() as u32;
                    if step.returned == NEVER {
                        step.bit = self.pending.len() as u32;
                        self.pending.push(id);
                        continue;
                    }
                    step.bit = free.pop().unwrap_or(self.slots);
                    self.slots = self.slots.max(step.bit + 1);
                    let return_index = step.returned;
                    let position = open.partition_point(|other| other.0 < return_index);
                    open.insert(position, (return_index, id));
                }
            }
        }
    }

    /// Computes `next_read` and `monotonic_until` for every return.
    fn compute_lookahead(&mut self, events: &[StepEvent]) {
        let (mut next, mut monotonic_until) = (NEVER, NEVER);
        let mut at = self.returns.len();
        for event in events.iter().rev() {
            match *event {
                StepEvent::Return(_) => {
                    at -= 1;
                    self.returns[at].next_read = next;
                    self.returns[at].monotonic_until = monotonic_until;
                }
                StepEvent::Call(id) => {
                    let step = &self.steps[id as usize];
                    if step.read_only {
                        next = id;
                    }
                    if step.is_non_monotonic {
                        monotonic_until = (at as u32).saturating_sub(1);
                    }
                }
            }
        }
    }

    /// Returns the operations that are open at return `at` and will complete. The first one is the
    /// returning operation.
    pub(super) fn open_at(&self, at: u32) -> &[u32] {
        let (from, to) = self.returns[at as usize].open;
        &self.open[from as usize..to as usize]
    }

    /// Returns the number of bits that the search masks need.
    pub(super) fn mask_width(&self) -> u32 {
        self.slots.max(self.pending.len() as u32)
    }

    /// Converts a sequence of step ids into the partition's linearization order.
    pub(super) fn to_order(&self, steps: &[u32]) -> PartitionOrder {
        PartitionOrder { part: self.name.clone(), operations: self.history_indices(steps) }
    }

    /// Maps step ids to operation indices in the history.
    pub(super) fn history_indices(&self, steps: &[u32]) -> Vec<OperationIndex> {
        steps.iter().map(|&step| OperationIndex(self.steps[step as usize].index)).collect()
    }
}
