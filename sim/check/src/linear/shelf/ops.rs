//! Groups the puts and takes of a container by value.

use super::{END, Pattern, ShelfClash, clash};
use crate::linear::part::{NEVER, Part};
use crate::model::Transfer;
use std::collections::VecDeque;

/// A put or take, with the earliest and latest times at which it can take effect. An operation that
/// never returned ends at `END` and need not take effect.
#[derive(Clone, Copy, Debug)]
pub(super) struct Op {
    pub(super) step: u32,
    pub(super) from: u64,
    pub(super) to: u64,
}

impl Op {
    pub(super) fn new(part: &Part<'_>, id: u32) -> Op {
        let step = &part.steps[id as usize];
        let to = if step.returned == NEVER { END } else { 2 * u64::from(step.returned) + 1 };
        Op { step: id, from: 2 * u64::from(step.called), to }
    }
}

/// All puts and takes of a partition, grouped by value.
pub(super) struct Ops<'p, 's> {
    pub(super) part: &'p Part<'s>,
    /// Sorted `(u64::MAX - value, step)` pairs, so the greatest value comes first. Takes have
    /// `TAKE_FLAG` set in their step id, so they follow the puts of the same value.
    moves: Vec<(u64, u32)>,
    /// Takes that found the container empty.
    pub(super) misses: Vec<Op>,
}

/// The bit that marks a step id as a take. It is greater than every step id.
const TAKE: u32 = 1 << 31;

impl<'p, 's> Ops<'p, 's> {
    /// Returns `None` if the model does not describe every step as a put or a take.
    pub(super) fn new(part: &'p Part<'s>) -> Option<Self> {
        assert!(part.steps.len() < TAKE as usize, "a partition must have fewer than 2^31 operations");
        let mut moves = Vec::with_capacity(part.steps.len());
        let mut misses = Vec::new();
        for (id, step) in (0..).zip(&part.steps) {
            match part.source.transfer(step)? {
                Transfer::Put(value) => moves.push((u64::MAX - value, id)),
                Transfer::Take(Some(value)) => moves.push((u64::MAX - value, id | TAKE)),
                Transfer::Take(None) if step.returned != NEVER => misses.push(Op::new(part, id)),
                Transfer::Take(None) | Transfer::TakeAny => {}
            }
        }
        moves.sort_unstable();
        Some(Ops { part, moves, misses })
    }

    /// Returns the number of puts and non-empty takes.
    pub(super) fn len(&self) -> usize {
        self.moves.len()
    }

    /// Calls `visit` with the puts and takes of each value, in descending value order. Stops at the
    /// first error.
    pub(super) fn each<E>(
        &self,
        mut see: impl FnMut(&[Op], &[Op]) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut ops = Vec::new();
        for moves in self.moves.chunk_by(|one, two| one.0 == two.0) {
            ops.clear();
            ops.extend(moves.iter().map(|&(_, id)| Op::new(self.part, id & !TAKE)));
            let (puts, takes) = ops.split_at(moves.partition_point(|(_, id)| id & TAKE == 0));
            see(puts, takes)?;
        }
        Ok(())
    }

    /// Returns true if some value was put more than once.
    pub(super) fn repeat(&self) -> bool {
        self.moves.windows(2).any(|two| two[0].0 == two[1].0 && two[1].1 & TAKE == 0)
    }
}

/// Takes of one value that outnumber the puts available to them.
pub(super) struct Lack {
    pub(super) takes: Vec<u32>,
    pub(super) puts: Vec<u32>,
    /// The first put that begins too late to match these takes.
    pub(super) next: Option<Op>,
}

impl Lack {
    /// Creates the shortage for a single take whose only candidate put, if any, is `next_put`.
    pub(super) fn of(take: &Op, next: Option<&Op>) -> Lack {
        Lack { takes: vec![take.step], puts: Vec::new(), next: next.copied() }
    }

    pub(super) fn clash(self) -> ShelfClash {
        match self.next {
            _ if self.takes.len() > 1 => clash(Pattern::Twice, [self.takes, self.puts].concat()),
            Some(put) => clash(Pattern::Early, [put.step, self.takes[0]]),
            None => clash(Pattern::Unwritten, self.takes),
        }
    }
}

/// Returns the puts that must have taken effect: all completed puts, plus the fewest pending puts
/// that satisfy `takes`. `takes` must be sorted by deadline.
pub(super) fn supply(puts: &[Op], takes: &[Op]) -> Result<Vec<Op>, Lack> {
    let mut puts = puts.to_vec();
    let (mut begun, mut ready, mut unsure) = (0, 0, VecDeque::new());
    for (place, take) in takes.iter().take_while(|take| take.to != END).enumerate() {
        while let Some(put) = puts.get(begun).filter(|put| put.from <= take.to) {
            match put.to {
                END => unsure.push_back(begun),
                _ => ready += 1,
            }
            begun += 1;
        }
        if ready > 0 {
            ready -= 1;
        } else if let Some(put) = unsure.pop_front() {
            puts[put].to = take.to;
        } else {
            let steps = |ops: &[Op]| ops.iter().map(|op| op.step).collect();
            return Err(Lack {
                takes: steps(&takes[..=place]),
                puts: steps(&puts[..begun]),
                next: puts.get(begun).copied(),
            });
        }
    }
    puts.retain(|put| put.to != END);
    Ok(puts)
}
