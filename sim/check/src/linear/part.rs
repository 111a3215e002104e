//! One partition of a history, preprocessed for the search into a list of returns and the
//! operations that are open at each return.
//!
//! The set of open operations only grows between two returns, so the search only needs to consider
//! the points where an operation returns.

use super::cells::Cells;
use super::source::{Source, Typed};
use crate::fixed::{FixedMap, Interner};
use crate::history::{Completion, Operation};
use crate::model::{Access, Content, Model};
use crate::verdict::{OperationIndex, PartOrder};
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
    pub(super) asked: u32,
    /// The number of returns that precede the step's invocation.
    pub(super) called: u32,
    /// The index of the step's return, or `NEVER`.
    pub(super) returned: u32,
    /// The step's bit in the search masks: a reusable slot if the step returns, otherwise its index
    /// in the pending list.
    pub(super) bit: u32,
    /// Whether the search must respect the step's recorded result.
    pub(super) answered: bool,
    pub(super) read_only: bool,
    /// Whether the resulting state is independent of the previous state.
    pub(super) overwrites: bool,
    /// Whether the step may invalidate the assumptions of [`Model::feasible`].
    pub(super) upsets: bool,
}

impl Step {
    /// Returns an id shared by steps with the same operation and result, or `NEVER` if the step has
    /// no result.
    pub(super) fn told(&self) -> u32 {
        if self.answered { self.kind } else { NEVER }
    }
}

/// The return of an operation, with the operations that were open just before it.
pub(super) struct Return {
    /// The operation that returns.
    pub(super) step: u32,
    open: (u32, u32),
    /// The number of never-returning operations that were invoked before this return.
    pub(super) pending: u32,
    /// The first read-only operation invoked after this return, or `NEVER`.
    pub(super) next_read: u32,
    /// The index of the last return before the next non-monotonic operation is invoked, or `NEVER`.
    pub(super) upset_at: u32,
}

/// The operations of a history that access one independent partition of the state.
pub(super) struct Part<'s> {
    pub(super) source: &'s dyn Source,
    pub(super) name: Option<String>,
    pub(super) steps: Vec<Step>,
    pub(super) returns: Vec<Return>,
    /// The concatenated lists of operations that are open at each return and will complete. Each
    /// list is sorted by return index.
    open: Vec<u32>,
    /// Operations that never returned, in order of invocation.
    pub(super) pending: Vec<u32>,
    slots: u32,
    /// The number of distinct `Step::kind` ids.
    pub(super) kinds: u32,
    /// The values that the steps read and write, computed on first use.
    pub(super) cells: OnceCell<Cells<'s>>,
}

/// The invocation or return of a step.
#[derive(Clone, Copy)]
enum Event {
    Call(u32),
    Return(u32),
}

/// The completion time of a step. Intervals are closed, so a return is ordered after all
/// invocations at the same position.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Ending {
    at: u64,
    step: u32,
}

/// A step that may write a value, with the expected previous value if the step is a
/// compare-and-swap.
type Leaver<'s> = (u32, Option<Option<Content<'s>>>);

type Asked<M> = Operation<<M as Model>::Operation, <M as Model>::Answer>;

/// The `(partition, operation index)` pairs of a history, sorted by partition.
pub(super) struct Members(Vec<(u64, u32)>);

impl Members {
    /// Indexes the operations that satisfy `include` and may have taken effect.
    pub(super) fn new<M: Model>(
        source: &Typed<'_, M>,
        counts: &dyn Fn(&Asked<M>) -> bool,
    ) -> Members {
        let operations = &source.history.operations;
        let mut members: Vec<(u64, u32)> = Vec::with_capacity(operations.len());
        for (index, operation) in operations.iter().enumerate() {
            let index = u32::try_from(index).expect("a history has fewer than 2^32 operations");
            let failed = matches!(operation.completion, Completion::Failed { .. });
            if !failed && counts(operation) {
                members.push((M::partition(&operation.operation), index));
            }
        }
        let sorted = operations.is_sorted_by_key(|operation| operation.invoked);
        let invoked = |index: u32| operations[index as usize].invoked;
        sort(&mut members, if sorted { None } else { Some(&invoked) });
        Members(members)
    }

    /// Returns an iterator that lazily builds each partition, in order of partition id.
    pub(super) fn parts<'s, M: Model>(
        &'s self,
        source: &'s Typed<'_, M>,
    ) -> impl Iterator<Item = Part<'s>> {
        let parts = self.0.chunk_by(|one, two| one.0 == two.0);
        parts.map(|part| compile(source, part))
    }
}

/// Sorts members by partition and then by invocation time. `invoked` may be `None` if the history
/// is already in invocation order.
fn sort(members: &mut [(u64, u32)], invoked: Option<&dyn Fn(u32) -> u64>) {
    match invoked {
        None => members.sort_unstable(),
        Some(at) => members.sort_unstable_by_key(|&(part, index)| (part, at(index), index)),
    }
}

fn compile<'s, M: Model>(source: &'s Typed<'_, M>, members: &[(u64, u32)]) -> Part<'s> {
    let operations = &source.history.operations;
    let room = members.len().min(64);
    let mut questions: Interner<&M::Operation> = Interner::with_room(room);
    let mut kinds: Interner<(u32, Option<&M::Answer>)> = Interner::with_room(room);
    let mut steps = Vec::with_capacity(members.len());
    let mut events = Vec::with_capacity(2 * members.len());
    // Open operations that will return, sorted so that the earliest return is last.
    let mut open: Vec<Ending> = Vec::with_capacity(16);
    for (step, &(_, index)) in (0..).zip(members) {
        let Operation { invoked, operation, completion, .. } = &operations[index as usize];
        while let Some(end) = open.pop_if(|end| end.at < *invoked) {
            events.push(Event::Return(end.step));
        }
        events.push(Event::Call(step));
        let answer = match completion {
            Completion::Ok { at, answer } => {
                let end = Ending { at: at.saturating_add(source.clock_gap).max(*invoked), step };
                open.insert(open.partition_point(|other| *other > end), end);
                Some(answer)
            }
            Completion::Failed { .. } | Completion::Unknown => None,
        };
        let asked = questions.intern(operation);
        let read_only = answer.is_some_and(|answer| M::read_only(operation, answer));
        let mut step = Step {
            index,
            kind: kinds.intern((asked, answer)),
            asked,
            answered: answer.is_some(),
            read_only,
            upsets: !read_only && !M::grows(operation),
            overwrites: false,
            called: 0,
            returned: NEVER,
            bit: 0,
        };
        step.overwrites = source.overwrites(&step);
        steps.push(step);
    }
    events.extend(open.iter().rev().map(|end| Event::Return(end.step)));
    let first = members.first().map(|member| &operations[member.1 as usize].operation);
    let name = first.and_then(M::partition_name);
    Part::build(source, name, (steps, kinds.len() as u32), &events)
}

impl<'s> Part<'s> {
    /// Returns the prefix of the partition that ends with return `until`. Steps selected by
    /// `relaxed` may take effect late or never, with any result. A relaxed removal from a container
    /// keeps its recorded result.
    pub(super) fn reduced(&self, until: u32, relaxed: &dyn Fn(u32) -> bool) -> Part<'s> {
        let held = |step: &Step, id| step.returned <= until && !relaxed(id);
        let mut steps = Vec::with_capacity(self.steps.len());
        // Maps each old step id to its id in the prefix.
        let mut places = vec![NEVER; self.steps.len()];
        for (id, step) in (0..).zip(&self.steps).filter(|(_, step)| step.called <= until) {
            places[id as usize] = steps.len() as u32;
            let mut step = Step { bit: 0, ..*step };
            if step.returned != NEVER && !held(&step, id) {
                self.let_go(&mut step);
            }
            steps.push(step);
        }
        let mut events = Vec::with_capacity(2 * steps.len());
        let mut calls = (0..steps.len() as u32).peekable();
        for (number, end) in (0..=until).zip(&self.returns) {
            while let Some(step) = calls.next_if(|&step| steps[step as usize].called <= number) {
                events.push(Event::Call(step));
            }
            if held(&self.steps[end.step as usize], end.step) {
                events.push(Event::Return(places[end.step as usize]));
            }
        }
        events.extend(calls.map(Event::Call));
        Part::build(self.source, self.name.clone(), (steps, 2 * self.kinds), &events)
    }

    /// Returns a smaller partition with the `required` steps, which must be sorted, and the writes
    /// that could affect them. Those writes are relaxed, and only as many identical ones are kept
    /// as can matter.
    ///
    /// This works only for register-like models. Returns `None` if an access is opaque or if a
    /// required step depends on a value that it did not return.
    pub(super) fn narrowed(&self, held: &[u32]) -> Option<Part<'s>> {
        let is_held = |id: u32| held.binary_search(&id).is_ok();
        let until = held.iter().map(|&id| self.steps[id as usize].returned).max()?;
        let mut wanted: Vec<Option<Content<'s>>> = Vec::new();
        for &id in held {
            match self.source.access(&self.steps[id as usize]) {
                Access::Look | Access::Opaque => return None,
                Access::Read(value) | Access::Swap { expected: value, .. } => wanted.push(value),
                Access::Write(_) => {}
            }
        }
        // Group the other steps by the value that they may write, regardless of their results.
        let mut left: FixedMap<Option<Content<'s>>, Vec<Leaver<'s>>> = FixedMap::default();
        for (id, step) in (0..).zip(&self.steps) {
            if step.called > until || is_held(id) {
                continue;
            }
            match self.source.access(&Step { answered: false, ..*step }) {
                Access::Look | Access::Read(_) => {}
                Access::Opaque => return None,
                Access::Write(value) => left.entry(value).or_default().push((id, None)),
                Access::Swap { expected, new } => {
                    left.entry(new).or_default().push((id, Some(expected)));
                }
            }
        }
        let mut kept: Vec<u32> = held.to_vec();
        let mut copies: FixedMap<u32, usize> = FixedMap::default();
        while let Some(value) = wanted.pop() {
            for (id, found) in left.remove(&value).unwrap_or_default() {
                // Each distinct write is useful at most once between two required steps.
                let count = copies.entry(self.steps[id as usize].asked).or_default();
                *count += 1;
                if *count <= held.len() + 1 {
                    kept.push(id);
                    wanted.extend(found);
                }
            }
        }
        kept.sort_unstable();
        Some(self.with_steps(&kept, &is_held))
    }

    /// Returns a partition with only the `kept` steps, in which every step that is not required is
    /// relaxed.
    fn with_steps(&self, kept: &[u32], is_held: &dyn Fn(u32) -> bool) -> Part<'s> {
        let mut steps = Vec::with_capacity(kept.len());
        let mut ends: Vec<(u32, u32)> = Vec::new();
        for (place, &id) in (0..).zip(kept) {
            let mut step = Step { bit: 0, ..self.steps[id as usize] };
            if is_held(id) {
                ends.push((step.returned, place));
            } else {
                self.let_go(&mut step);
            }
            steps.push(step);
        }
        ends.sort_unstable();
        let mut events = Vec::with_capacity(2 * steps.len());
        let mut ends = ends.into_iter().peekable();
        for (place, step) in (0..).zip(&steps) {
            while let Some(end) = ends.next_if(|end| end.0 < step.called) {
                events.push(Event::Return(end.1));
            }
            events.push(Event::Call(place));
        }
        events.extend(ends.map(|end| Event::Return(end.1)));
        Part::build(self.source, self.name.clone(), (steps, 2 * self.kinds), &events)
    }

    /// Relaxes a step so that it may take effect late or never, with any result.
    fn let_go(&self, step: &mut Step) {
        // A removal from a container keeps its result, because that constrains which values the
        // other removals returned.
        if self.source.shelf().is_none() && step.answered {
            step.kind += self.kinds;
            step.answered = false;
        }
        (step.returned, step.read_only) = (NEVER, false);
        step.upsets = !self.source.grows(step);
        step.overwrites = self.source.overwrites(step);
    }

    fn build(
        source: &'s dyn Source,
        name: Option<String>,
        (steps, kinds): (Vec<Step>, u32),
        events: &[Event],
    ) -> Part<'s> {
        let ends = events.len() - steps.len();
        let mut part = Part {
            source,
            returns: Vec::with_capacity(ends),
            open: Vec::with_capacity(4 * ends),
            pending: Vec::with_capacity(steps.len() - ends),
            name,
            steps,
            slots: 0,
            kinds,
            cells: OnceCell::new(),
        };
        part.play(events);
        part.foresee(events);
        part
    }

    /// Assigns a mask bit to every step, and records the open operations at every return.
    fn play(&mut self, events: &[Event]) {
        let mut number = 0;
        for event in events {
            if let Event::Return(step) = *event {
                self.steps[step as usize].returned = number;
                number += 1;
            }
        }
        // The open operations that will return, as `(return index, step)` pairs.
        let mut open: Vec<(u32, u32)> = Vec::with_capacity(16);
        let mut free: Vec<u32> = Vec::with_capacity(16);
        for event in events {
            match *event {
                Event::Return(id) => {
                    let from = self.open.len() as u32;
                    self.open.extend(open.iter().map(|one| one.1));
                    self.returns.push(Return {
                        step: id,
                        open: (from, self.open.len() as u32),
                        pending: self.pending.len() as u32,
                        next_read: NEVER,
                        upset_at: NEVER,
                    });
                    debug_assert_eq!(open[0].1, id);
                    free.push(self.steps[id as usize].bit);
                    open.remove(0);
                }
                Event::Call(id) => {
                    let step = &mut self.steps[id as usize];
                    step.called = self.returns.len() as u32;
                    if step.returned == NEVER {
                        step.bit = self.pending.len() as u32;
                        self.pending.push(id);
                        continue;
                    }
                    step.bit = free.pop().unwrap_or(self.slots);
                    self.slots = self.slots.max(step.bit + 1);
                    let mine = step.returned;
                    let place = open.partition_point(|other| other.0 < mine);
                    open.insert(place, (mine, id));
                }
            }
        }
    }

    /// Computes `next_read` and `monotonic_until` for every return.
    fn foresee(&mut self, events: &[Event]) {
        let (mut next, mut upset_at) = (NEVER, NEVER);
        let mut at = self.returns.len();
        for event in events.iter().rev() {
            match *event {
                Event::Return(_) => {
                    at -= 1;
                    self.returns[at].next_read = next;
                    self.returns[at].upset_at = upset_at;
                }
                Event::Call(id) => {
                    let step = &self.steps[id as usize];
                    if step.read_only {
                        next = id;
                    }
                    if step.upsets {
                        upset_at = (at as u32).saturating_sub(1);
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
    pub(super) fn width(&self) -> u32 {
        self.slots.max(self.pending.len() as u32)
    }

    /// Converts a sequence of step ids into the partition's linearization order.
    pub(super) fn in_order(&self, steps: &[u32]) -> PartOrder {
        PartOrder { part: self.name.clone(), operations: self.indices(steps) }
    }

    /// Maps step ids to operation indices in the history.
    pub(super) fn indices(&self, steps: &[u32]) -> Vec<OperationIndex> {
        steps.iter().map(|&step| OperationIndex(self.steps[step as usize].index)).collect()
    }
}
