//! Independently verifies the cycles that prove violations of causal consistency, PRAM and the
//! session guarantees.
//!
//! Each link is re-derived using only the operations' values and processes, and the links listed
//! before it.

use super::Flaw;
use crate::checkers::weaker::Guarantee;
use crate::history::{Completion, History};
use crate::model::{Access, Content, Model};
use crate::verdict::{Evidence, Link, OperationIndex, OrderReason};
use std::collections::BTreeSet;

/// A consistency model that is weaker than linearizability.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WeakConsistency {
    /// Causal consistency.
    Causal,
    /// Pipelined RAM (PRAM) consistency.
    Pram,
    /// A single session guarantee.
    Session(Guarantee),
}

/// Verifies that the links in `evidence` prove that `history` violates the consistency model
/// `order`.
///
/// # Errors
/// Returns an error if a link is unjustified or the links do not form a cycle.
pub fn verify_links<M: Model>(
    history: &History<M::Operation, M::Answer>,
    order: WeakConsistency,
    evidence: &Evidence,
) -> Result<(), Flaw> {
    let verifier = LinkVerifier::<M>::new(history, order);
    if evidence.links.is_empty() {
        let reader = evidence.unexplained;
        let unwritten =
            verifier.value_read(reader).is_some() && verifier.source_write(reader).is_none();
        return unwritten.then_some(()).ok_or(Flaw::Orderable);
    }
    let mut known: Vec<(usize, usize)> = Vec::new();
    // A PRAM violation concerns the view of a single process: the one that issued the reads.
    let viewer = evidence.links.iter().find_map(|link| match link.why {
        OrderReason::ReadsFrom => Some(link.to),
        OrderReason::Visible(reader) => Some(reader),
        OrderReason::Initial | OrderReason::Later => Some(link.from),
        OrderReason::Session | OrderReason::Follows(_) | OrderReason::Seen => None,
    });
    for link in &evidence.links {
        if !verifier.is_link_justified(link, &known, viewer) {
            return Err(Flaw::Misplaced(link.to));
        }
        known.push((link.from.get(), link.to.get()));
    }
    let cyclic = known.iter().any(|&(from, to)| reachable_from(to, &known).contains(&from));
    cyclic.then_some(()).ok_or(Flaw::Orderable)
}

/// Returns all nodes reachable from `start`, including `start`.
fn reachable_from(start: usize, known: &[(usize, usize)]) -> BTreeSet<usize> {
    let mut visited = BTreeSet::from([start]);
    let mut pending = vec![start];
    while let Some(here) = pending.pop() {
        for &(_, to) in known.iter().filter(|pair| pair.0 == here) {
            if visited.insert(to) {
                pending.push(to);
            }
        }
    }
    visited
}

pub(super) struct LinkVerifier<'h, M: Model> {
    history: &'h History<M::Operation, M::Answer>,
    order: WeakConsistency,
}

impl<'h, M: Model> LinkVerifier<'h, M> {
    pub(super) fn new(
        history: &'h History<M::Operation, M::Answer>,
        order: WeakConsistency,
    ) -> Self {
        LinkVerifier { history, order }
    }

    fn access(&self, index: OperationIndex) -> Access<'h> {
        let operation = &self.history.operations[index.get()];
        match operation.completion {
            Completion::Failed { .. } => Access::Opaque,
            Completion::Ok { .. } | Completion::Unknown => {
                M::access(&operation.operation, operation.answer())
            }
        }
    }

    pub(super) fn partition(&self, index: OperationIndex) -> u64 {
        M::partition(&self.history.operations[index.get()].operation)
    }

    pub(super) fn value_read(&self, index: OperationIndex) -> Option<Option<Content<'h>>> {
        let completed = self.history.operations[index.get()].answer().is_some();
        match self.access(index) {
            Access::Read(value) => Some(value),
            Access::Swap { expected, .. } if completed => Some(expected),
            Access::Swap { .. } | Access::Opaque | Access::Look | Access::Write(_) => None,
        }
    }

    pub(super) fn value_written(&self, index: OperationIndex) -> Option<Option<Content<'h>>> {
        match self.access(index) {
            Access::Write(value) | Access::Swap { new: value, .. } => Some(value),
            Access::Opaque | Access::Look | Access::Read(_) => None,
        }
    }

    fn operation_indices(&self) -> impl Iterator<Item = OperationIndex> + use<M> {
        (0..self.history.operations.len() as u32).map(OperationIndex)
    }

    /// Returns the write that `reader` read from: `Some(None)` for the initial value, or `None` if
    /// no operation wrote the value.
    pub(super) fn source_write(&self, reader: OperationIndex) -> Option<Option<OperationIndex>> {
        let read = self.value_read(reader)?;
        let operation = &self.history.operations[reader.get()];
        let writer = self.operation_indices().find(|&other| {
            self.partition(other) == self.partition(reader)
                && self.value_written(other) == Some(read)
        });
        let initially =
            || M::step(&M::initial(), &operation.operation, operation.answer()).is_some();
        writer.map(Some).or_else(|| initially().then_some(None))
    }

    fn reads_from(&self, from: OperationIndex, to: OperationIndex) -> bool {
        self.source_write(to) == Some(Some(from))
    }

    /// Returns true if the same process issued `from` and then `to`.
    fn precedes_in_session(&self, from: OperationIndex, to: OperationIndex) -> bool {
        let process = |index: OperationIndex| self.history.operations[index.get()].process;
        from < to && process(from) == process(to)
    }

    fn is_in_viewer_process(&self, index: OperationIndex, viewer: Option<OperationIndex>) -> bool {
        viewer.is_some_and(|viewer| {
            viewer == index
                || self.precedes_in_session(viewer, index)
                || self.precedes_in_session(index, viewer)
        })
    }

    fn is_link_justified(
        &self,
        link: &Link,
        known: &[(usize, usize)],
        viewer: Option<OperationIndex>,
    ) -> bool {
        let Link { from, to, why } = *link;
        let pram = self.order == WeakConsistency::Pram;
        let writes_same_partition = |reader| {
            self.partition(reader) == self.partition(from) && self.value_written(from).is_some()
        };
        match why {
            OrderReason::Session => {
                let seen = |index| {
                    self.is_in_viewer_process(index, viewer) || self.value_written(index).is_some()
                };
                let counts = match self.order {
                    WeakConsistency::Causal => true,
                    WeakConsistency::Pram => seen(from) && seen(to),
                    WeakConsistency::Session(guarantee) => {
                        guarantee == Guarantee::MonotonicWrites
                            && self.value_written(from).is_some()
                            && self.value_written(to).is_some()
                    }
                };
                counts && self.precedes_in_session(from, to)
            }
            OrderReason::ReadsFrom => {
                self.reads_from(from, to) && (!pram || self.is_in_viewer_process(to, viewer))
            }
            OrderReason::Follows(reader) => {
                self.order == WeakConsistency::Session(Guarantee::WritesFollowReads)
                    && self.value_written(to).is_some()
                    && self.precedes_in_session(reader, to)
                    && self.reads_from(from, reader)
            }
            OrderReason::Visible(reader) => {
                from != to
                    && from != reader
                    && writes_same_partition(reader)
                    && self.reads_from(to, reader)
                    && self.must_observe(reader, from, known, viewer)
            }
            OrderReason::Seen => {
                writes_same_partition(to) && !pram && self.must_observe(to, from, known, viewer)
            }
            OrderReason::Initial => {
                self.source_write(from) == Some(None)
                    && self.partition(from) == self.partition(to)
                    && self.value_written(to).is_some()
                    && (!pram || self.is_in_viewer_process(from, viewer))
            }
            OrderReason::Later => {
                let source = self.source_write(from).flatten();
                pram && self.is_in_viewer_process(from, viewer)
                    && self.partition(from) == self.partition(to)
                    && self.value_written(to).is_some()
                    && source.is_some_and(|writer| {
                        writer != to && reachable_from(writer.get(), known).contains(&to.get())
                    })
            }
        }
    }

    /// Returns true if `other` must be visible to `reader`.
    fn must_observe(
        &self,
        reader: OperationIndex,
        other: OperationIndex,
        known: &[(usize, usize)],
        viewer: Option<OperationIndex>,
    ) -> bool {
        let before = |of: OperationIndex| {
            self.operation_indices().filter(move |&one| self.precedes_in_session(one, of))
        };
        let observed_writes =
            || before(reader).chain([reader]).filter_map(|one| self.source_write(one).flatten());
        match self.order {
            WeakConsistency::Causal => {
                let mut predecessors = BTreeSet::from([reader]);
                let mut pending = vec![reader];
                while let Some(here) = pending.pop() {
                    let source = self.source_write(here).flatten();
                    pending
                        .extend(before(here).chain(source).filter(|&one| predecessors.insert(one)));
                }
                predecessors.contains(&other)
            }
            WeakConsistency::Pram => {
                self.is_in_viewer_process(reader, viewer)
                    && (reachable_from(other.get(), known).contains(&reader.get())
                        || self.precedes_in_session(other, reader))
            }
            WeakConsistency::Session(Guarantee::ReadYourWrites) => {
                self.precedes_in_session(other, reader)
            }
            WeakConsistency::Session(Guarantee::MonotonicReads) => {
                before(reader).any(|one| self.reads_from(other, one))
            }
            WeakConsistency::Session(Guarantee::MonotonicWrites) => {
                observed_writes().any(|writer| self.precedes_in_session(other, writer))
            }
            WeakConsistency::Session(Guarantee::WritesFollowReads) => observed_writes()
                .any(|writer| before(writer).any(|one| self.reads_from(other, one))),
        }
    }
}
