//! Independently verifies witness orders for consistency models weaker than linearizability.
//!
//! An order is either replayed against the model or compared with the writes that must be visible
//! to each read. The verifier does not reuse any of the checker's results.

use super::weak::LinkVerifier;
use super::{Flaw, WeakConsistency};
use crate::checkers::weaker::Guarantee;
use crate::hashing::FixedMap;
use crate::history::{Completion, History};
use crate::model::Model;
use crate::verdict::{OperationIndex, Order, PartitionOrder};
use std::collections::BTreeSet;

/// Verifies that `witness` proves that `history` is sequentially consistent.
///
/// # Errors
/// Returns an error if the order is incomplete, violates process order or is rejected by the model.
pub fn verify_sequential<M: Model>(
    history: &History<M::Operation, M::Answer>,
    witness: &Order,
) -> Result<(), Flaw> {
    let mut last = FixedMap::default();
    let mut ordered = BTreeSet::new();
    let mut state = M::initial();
    for &index in witness.parts.iter().flat_map(|part| &part.operations) {
        let operation = history.operations.get(index.get()).ok_or(Flaw::Misplaced(index))?;
        let failed = matches!(operation.completion, Completion::Failed { .. });
        if !ordered.insert(index) || failed {
            return Err(Flaw::Misplaced(index));
        }
        let last = last.entry(operation.process).or_insert(index);
        // An operation with an unknown outcome may take effect after later operations of its
        // process.
        if index < *last && operation.answer().is_some() {
            return Err(Flaw::Late(index));
        }
        *last = index.max(*last);
        state = M::step(&state, &operation.operation, operation.answer())
            .ok_or(Flaw::Refused(index))?;
    }
    check_none_missing(history, |index| ordered.contains(&index))
}

/// Returns an error for the first completed operation that is missing from the order.
fn check_none_missing<O, A>(
    history: &History<O, A>,
    is_ordered: impl Fn(OperationIndex) -> bool,
) -> Result<(), Flaw> {
    let all = (0..).map(OperationIndex).zip(&history.operations);
    let mut missing = all.filter(|(index, one)| one.answer().is_some() && !is_ordered(*index));
    missing.next().map_or(Ok(()), |(index, _)| Err(Flaw::Missing(index)))
}

/// Verifies a convergence witness: all reads invoked after the last write returned the same value.
/// For each partition, the witness lists the write of that value, if any, followed by the reads.
///
/// # Errors
/// Returns an error if the witness does not prove convergence.
pub fn verify_convergence<M: Model>(
    history: &History<M::Operation, M::Answer>,
    witness: &Order,
) -> Result<(), Flaw> {
    let verifier = LinkVerifier::<M>::new(history, WeakConsistency::Causal);
    let all = || (0..history.operations.len() as u32).map(OperationIndex);
    let mut common = FixedMap::default();
    for part in &witness.parts {
        let first = *part.operations.first().ok_or(Flaw::Orderable)?;
        let writer = Some(first).filter(|&first| verifier.value_written(first).is_some());
        common.insert(
            verifier.partition(first),
            (writer, part.operations.iter().collect::<BTreeSet<_>>()),
        );
    }
    for reader in all().filter(|&index| {
        verifier.value_read(index).is_some() && verifier.value_written(index).is_none()
    }) {
        let partition_writes = || {
            all().filter(|&one| {
                verifier.partition(one) == verifier.partition(reader)
                    && verifier.value_written(one).is_some()
            })
        };
        let began = history.operations[reader.get()].invoked;
        let ended = |one: OperationIndex| history.operations[one.get()].completed();
        if !partition_writes().all(|one| ended(one).is_some_and(|at| at < began)) {
            continue;
        }
        let (writer, members) =
            common.get(&verifier.partition(reader)).ok_or(Flaw::Missing(reader))?;
        if !members.contains(&reader) {
            return Err(Flaw::Missing(reader));
        }
        let missing = writer.is_none() && partition_writes().next().is_some();
        if missing || verifier.source_write(reader) != Some(*writer) {
            return Err(Flaw::Refused(reader));
        }
    }
    Ok(())
}

/// Verifies that `witness` proves that `history` satisfies a model weaker than sequential
/// consistency. The witness is a single order of all operations, or one order per process for PRAM.
///
/// # Errors
/// Returns an error if the witness does not prove that the model is satisfied.
pub fn verify_weak_consistency<M: Model>(
    history: &History<M::Operation, M::Answer>,
    order: WeakConsistency,
    witness: &Order,
) -> Result<(), Flaw> {
    let verifier = OrderVerifier::<M>::new(history, order)?;
    match order {
        WeakConsistency::Pram => {
            let processes: BTreeSet<_> =
                verifier.reads_and_writes().map(|at| verifier.process(at)).collect();
            processes.into_iter().try_for_each(|process| {
                let name = Some(process.to_string());
                let part = witness.parts.iter().find(|part| part.part == name);
                let part = part.ok_or_else(|| Flaw::Missing(verifier.first_operation(process)))?;
                verifier.verify_process_view(process, part)
            })
        }
        WeakConsistency::Causal | WeakConsistency::Session(_) => match &witness.parts[..] {
            [part] => verifier.verify_total_order(order, part),
            _ => Err(Flaw::Orderable),
        },
    }
}

/// Verifies witness orders, using precomputed read and write information for each operation.
struct OrderVerifier<'h, M: Model> {
    history: &'h History<M::Operation, M::Answer>,
    parts: Vec<u64>,
    /// The write that each operation read from: `None` if the operation is not a read, `Some(None)`
    /// if it read the initial value.
    sources: Vec<Option<Option<usize>>>,
    wrote: Vec<bool>,
    /// For each operation, the previous read or write of the same process.
    previous: Vec<Option<usize>>,
}

impl<'h, M: Model> OrderVerifier<'h, M> {
    fn new(
        history: &'h History<M::Operation, M::Answer>,
        order: WeakConsistency,
    ) -> Result<Self, Flaw> {
        let link_verifier = LinkVerifier::<M>::new(history, order);
        let all = || (0..history.operations.len() as u32).map(OperationIndex);
        let mut sources = Vec::new();
        for index in all() {
            sources.push(match link_verifier.value_read(index) {
                None => None,
                Some(_) => {
                    let source = link_verifier.source_write(index).ok_or(Flaw::Refused(index))?;
                    Some(source.map(OperationIndex::get))
                }
            });
        }
        let wrote: Vec<bool> =
            all().map(|index| link_verifier.value_written(index).is_some()).collect();
        let parts = all().map(|index| link_verifier.partition(index)).collect();
        let mut verifier = OrderVerifier { history, parts, sources, wrote, previous: Vec::new() };
        let mut last = FixedMap::default();
        for at in 0..history.operations.len() {
            let counts = verifier.is_read_or_write(at);
            let before = if counts { last.insert(verifier.process(at), at) } else { None };
            verifier.previous.push(before);
        }
        Ok(verifier)
    }

    fn process(&self, at: usize) -> crate::history::Process {
        self.history.operations[at].process
    }

    fn first_operation(&self, process: crate::history::Process) -> OperationIndex {
        let first = self.reads_and_writes().find(|&at| self.process(at) == process);
        OperationIndex(first.unwrap_or_default() as u32)
    }

    fn is_read_or_write(&self, at: usize) -> bool {
        self.wrote[at] || self.sources[at].is_some()
    }

    fn reads_and_writes(&self) -> impl Iterator<Item = usize> {
        (0..self.history.operations.len()).filter(|&at| self.is_read_or_write(at))
    }

    /// Returns the earlier reads and writes of the same process, latest first.
    fn session_predecessors(&self, at: usize) -> impl Iterator<Item = usize> {
        std::iter::successors(self.previous[at], |&at| self.previous[at])
    }

    fn source_write(&self, at: usize) -> Option<usize> {
        self.sources[at].flatten()
    }

    /// Returns the position of each operation in `part`. Fails unless `part` contains exactly the
    /// operations that `belongs` selects.
    fn operation_positions(
        &self,
        part: &PartitionOrder,
        belongs: impl Fn(usize) -> bool,
    ) -> Result<Vec<Option<usize>>, Flaw> {
        let mut positions = vec![None; self.history.operations.len()];
        for (position, &index) in part.operations.iter().enumerate() {
            let own = positions.get_mut(index.get()).ok_or(Flaw::Misplaced(index))?;
            if own.replace(position).is_some() || !belongs(index.get()) {
                return Err(Flaw::Misplaced(index));
            }
        }
        match self.reads_and_writes().find(|&at| belongs(at) && positions[at].is_none()) {
            Some(missing) => Err(Flaw::Missing(OperationIndex(missing as u32))),
            None => Ok(positions),
        }
    }

    /// Verifies one process's view under PRAM, which orders its own operations and the writes of
    /// all processes.
    fn verify_process_view(
        &self,
        process: crate::history::Process,
        part: &PartitionOrder,
    ) -> Result<(), Flaw> {
        let own = |at: usize| self.process(at) == process && self.is_read_or_write(at);
        let positions = self.operation_positions(part, |at| own(at) || self.wrote[at])?;
        let mut last_write: FixedMap<u64, usize> = FixedMap::default();
        for &index in &part.operations {
            let at = index.get();
            let late =
                |other: usize| positions[other].is_some_and(|other| Some(other) > positions[at]);
            if self.session_predecessors(at).any(late) {
                return Err(Flaw::Late(index));
            }
            if let Some(source) = self.sources[at].filter(|_| own(at))
                && last_write.get(&self.parts[at]).copied() != source
            {
                return Err(Flaw::Refused(index));
            }
            if self.wrote[at] {
                last_write.insert(self.parts[at], at);
            }
        }
        Ok(())
    }

    /// Verifies a total order of all operations, in which no read may miss a write that must be
    /// visible to it.
    fn verify_total_order(
        &self,
        order: WeakConsistency,
        part: &PartitionOrder,
    ) -> Result<(), Flaw> {
        let positions = self.operation_positions(part, |at| self.is_read_or_write(at))?;
        let after = |one: usize, two: usize| positions[one] > positions[two];
        for reader in self.reads_and_writes() {
            let index = OperationIndex(reader as u32);
            if self.source_write(reader).is_some_and(|source| after(source, reader))
                || self
                    .required_predecessors(order, reader)
                    .into_iter()
                    .any(|one| after(one, reader))
            {
                return Err(Flaw::Late(index));
            }
            let Some(source) = self.sources[reader] else { continue };
            let missed = |other: usize| {
                let same_partition_write =
                    self.wrote[other] && self.parts[other] == self.parts[reader];
                let replaced = source.is_none_or(|source| after(other, source));
                same_partition_write && other != reader && Some(other) != source && replaced
            };
            if self.visible_operations(order, reader).into_iter().any(missed) {
                return Err(Flaw::Refused(index));
            }
        }
        Ok(())
    }

    /// Returns the operations that must precede operation `at`, other than the write that it read
    /// from.
    fn required_predecessors(&self, order: WeakConsistency, at: usize) -> Vec<usize> {
        let earlier = self.session_predecessors(at);
        match order {
            WeakConsistency::Causal => earlier.collect(),
            WeakConsistency::Session(Guarantee::MonotonicWrites) if self.wrote[at] => {
                earlier.filter(|&one| self.wrote[one]).collect()
            }
            WeakConsistency::Session(Guarantee::WritesFollowReads) if self.wrote[at] => {
                earlier.filter_map(|one| self.source_write(one)).collect()
            }
            WeakConsistency::Pram | WeakConsistency::Session(_) => Vec::new(),
        }
    }

    /// Returns the operations that must be visible to `reader`.
    fn visible_operations(&self, order: WeakConsistency, reader: usize) -> BTreeSet<usize> {
        let earlier = || self.session_predecessors(reader);
        let observed_writes = || earlier().chain([reader]).filter_map(|one| self.source_write(one));
        match order {
            WeakConsistency::Causal => {
                let mut predecessors = BTreeSet::new();
                let mut pending = vec![reader];
                while let Some(at) = pending.pop() {
                    let direct = self.previous[at].into_iter().chain(self.source_write(at));
                    pending.extend(direct.filter(|&one| predecessors.insert(one)));
                }
                predecessors
            }
            WeakConsistency::Pram => BTreeSet::new(),
            WeakConsistency::Session(Guarantee::ReadYourWrites) => earlier().collect(),
            WeakConsistency::Session(Guarantee::MonotonicReads) => {
                earlier().filter_map(|one| self.source_write(one)).collect()
            }
            WeakConsistency::Session(Guarantee::MonotonicWrites) => {
                observed_writes().flat_map(|writer| self.session_predecessors(writer)).collect()
            }
            WeakConsistency::Session(Guarantee::WritesFollowReads) => {
                let read = |writer| {
                    self.session_predecessors(writer).filter_map(|one| self.source_write(one))
                };
                observed_writes().flat_map(read).collect()
            }
        }
    }
}
