//! Groups the puts and takes of a container by value.

use super::{ConflictKind, ContainerConflict, END_OF_TIME, new_conflict};
use crate::checkers::linear::partition::{NEVER, Partition};
use crate::model::Transfer;
use std::collections::VecDeque;

/// A put or take, with the earliest and latest times at which it can take effect. An operation that
/// never returned ends at `END_OF_TIME` and need not take effect.
#[derive(Clone, Copy, Debug)]
pub(super) struct TimedOp {
    pub(super) step: u32,
    pub(super) from: u64,
    pub(super) to: u64,
}

impl TimedOp {
    pub(super) fn new(partition: &Partition<'_>, id: u32) -> TimedOp {
        let step = &partition.steps[id as usize];
        let to =
            if step.returned == NEVER { END_OF_TIME } else { 2 * u64::from(step.returned) + 1 };
        TimedOp { step: id, from: 2 * u64::from(step.called), to }
    }
}

/// All puts and takes of a partition, grouped by value.
pub(super) struct OpsByValue<'p, 's> {
    pub(super) partition: &'p Partition<'s>,
    /// Sorted `(u64::MAX - value, step)` pairs, so the greatest value comes first. Takes have
    /// `TAKE_FLAG` set in their step id, so they follow the puts of the same value.
    transfers: Vec<(u64, u32)>,
    /// Takes that found the container empty.
    pub(super) empty_takes: Vec<TimedOp>,
}

/// The bit that marks a step id as a take. It is greater than every step id.
const TAKE_FLAG: u32 = 1 << 31;

impl<'p, 's> OpsByValue<'p, 's> {
    /// Returns `None` if the model does not describe every step as a put or a take.
    pub(super) fn new(partition: &'p Partition<'s>) -> Option<Self> {
        assert!(
            partition.steps.len() < TAKE_FLAG as usize,
            "a partition must have fewer than 2^31 operations"
        );
        let mut transfers = Vec::with_capacity(partition.steps.len());
        let mut empty_takes = Vec::new();
        for (id, step) in (0..).zip(&partition.steps) {
            match partition.source.transfer(step)? {
                Transfer::Put(value) => transfers.push((u64::MAX - value, id)),
                Transfer::Take(Some(value)) => transfers.push((u64::MAX - value, id | TAKE_FLAG)),
                Transfer::Take(None) if step.returned != NEVER => {
                    empty_takes.push(TimedOp::new(partition, id))
                }
                Transfer::Take(None) | Transfer::TakeAny => {}
            }
        }
        transfers.sort_unstable();
        Some(OpsByValue { partition, transfers, empty_takes })
    }

    /// Returns the number of puts and non-empty takes.
    pub(super) fn len(&self) -> usize {
        self.transfers.len()
    }

    /// Calls `visit` with the puts and takes of each value, in descending value order. Stops at the
    /// first error.
    pub(super) fn try_for_each_value<E>(
        &self,
        mut visit: impl FnMut(&[TimedOp], &[TimedOp]) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut ops = Vec::new();
        for transfers in self.transfers.chunk_by(|one, two| one.0 == two.0) {
            ops.clear();
            ops.extend(
                transfers.iter().map(|&(_, id)| TimedOp::new(self.partition, id & !TAKE_FLAG)),
            );
            let (puts, takes) =
                ops.split_at(transfers.partition_point(|(_, id)| id & TAKE_FLAG == 0));
            visit(puts, takes)?;
        }
        Ok(())
    }

    /// Returns true if some value was put more than once.
    pub(super) fn has_duplicate_puts(&self) -> bool {
        self.transfers.windows(2).any(|two| two[0].0 == two[1].0 && two[1].1 & TAKE_FLAG == 0)
    }
}

/// Takes of one value that outnumber the puts available to them.
pub(super) struct PutShortage {
    pub(super) takes: Vec<u32>,
    pub(super) puts: Vec<u32>,
    /// The first put that begins too late to match these takes.
    pub(super) next_put: Option<TimedOp>,
}

impl PutShortage {
    /// Creates the shortage for a single take whose only candidate put, if any, is `next_put`.
    pub(super) fn for_single_take(take: &TimedOp, next_put: Option<&TimedOp>) -> PutShortage {
        PutShortage { takes: vec![take.step], puts: Vec::new(), next_put: next_put.copied() }
    }

    pub(super) fn into_conflict(self) -> ContainerConflict {
        match self.next_put {
            _ if self.takes.len() > 1 => {
                new_conflict(ConflictKind::TakenTwice, [self.takes, self.puts].concat())
            }
            Some(put) => new_conflict(ConflictKind::TakenBeforePut, [put.step, self.takes[0]]),
            None => new_conflict(ConflictKind::NeverPut, self.takes),
        }
    }
}

/// Returns the puts that must have taken effect: all completed puts, plus the fewest pending puts
/// that satisfy `takes`. `takes` must be sorted by deadline.
pub(super) fn select_required_puts(
    puts: &[TimedOp],
    takes: &[TimedOp],
) -> Result<Vec<TimedOp>, PutShortage> {
    let mut puts = puts.to_vec();
    let (mut started, mut ready, mut pending) = (0, 0, VecDeque::new());
    for (index, take) in takes.iter().take_while(|take| take.to != END_OF_TIME).enumerate() {
        while let Some(put) = puts.get(started).filter(|put| put.from <= take.to) {
            match put.to {
                END_OF_TIME => pending.push_back(started),
                _ => ready += 1,
            }
            started += 1;
        }
        if ready > 0 {
            ready -= 1;
        } else if let Some(put) = pending.pop_front() {
            puts[put].to = take.to;
        } else {
            let steps = |ops: &[TimedOp]| ops.iter().map(|op| op.step).collect();
            return Err(PutShortage {
                takes: steps(&takes[..=index]),
                puts: steps(&puts[..started]),
                next_put: puts.get(started).copied(),
            });
        }
    }
    puts.retain(|put| put.to != END_OF_TIME);
    Ok(puts)
}
