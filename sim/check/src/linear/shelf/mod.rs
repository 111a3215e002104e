//! Checks linearizability of queues, stacks and priority queues in O(n log n), using only the
//! inserted (put) and removed (taken) values. With repeated values, the check is almost always
//! conclusive, except for stacks.
//!
//! An operation may take effect anywhere in its interval, provided that a value is put before it is
//! taken. If a put ends before its take begins, the value is *held* between the two in every order.
//! Every returned linearization has been verified by replaying it, and every conflict remains a
//! conflict when all operations on other values are removed.

mod alike;
mod certain;
mod greatest;
mod ops;
mod pairing;
mod queue;
mod stack;
mod tell;
mod tree;

pub(super) use tell::diagnose;

use super::part::{NEVER, Part};
use crate::fixed::sort_by_number;
use crate::model::{Shelf, Transfer};
use ops::{Lack, Op, Ops};
use std::collections::{BinaryHeap, VecDeque};

/// A time later than every event.
const END: u64 = u64::MAX;

/// A value's put and take, with the intervals in which they can take effect. Time `2n` lies between
/// returns `n - 1` and `n`, and time `2n + 1` is return `n`.
#[derive(Clone, Copy, Debug)]
struct Item {
    put: u32,
    take: u32,
    /// The earliest and latest times at which the put can take effect.
    put_from: u64,
    put_to: u64,
    /// The earliest and latest times at which the take can take effect, or the end of time if there
    /// is no take.
    take_from: u64,
    take_to: u64,
}

impl Item {
    /// Returns true if the put ends before the take begins, so the value is definitely present in
    /// between.
    fn is_held(&self) -> bool {
        self.put_to < self.take_from
    }

    fn steps(&self) -> impl Iterator<Item = u32> + use<> {
        [self.put, self.take].into_iter().filter(|&step| step != NEVER)
    }
}

/// A take that found the container empty.
#[derive(Clone, Copy, Debug)]
struct Miss {
    step: u32,
    from: u64,
    to: u64,
    /// The time at which the take is scheduled to take effect.
    at: u64,
}

/// The puts and takes of a partition, matched up by value.
struct Ledger {
    items: Vec<Item>,
    misses: Vec<Miss>,
}

/// A set of container operations that cannot be linearized.
#[derive(Clone, Debug)]
pub(super) struct ShelfClash {
    pub(super) pattern: Pattern,
    pub(super) steps: Vec<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pattern {
    /// A value was taken but never put.
    Unwritten,
    Early,
    /// A value was taken more often than it was put.
    Twice,
    /// A take found the container empty although it was non-empty throughout.
    Missed,
    /// Values were taken in an order that violates the container's removal order.
    Disorder,
}

fn clash(pattern: Pattern, steps: impl Into<Vec<u32>>) -> ShelfClash {
    ShelfClash { pattern, steps: steps.into() }
}

/// A linearization of the steps, or a conflict that rules one out.
type Found = Result<Vec<u32>, ShelfClash>;

/// Checks a partition of an initially empty container. Returns `None` if this algorithm does not
/// apply or is inconclusive, for example when the result of a take is unknown.
pub(super) fn settle(part: &Part<'_>) -> Option<Found> {
    let shelf = part.source.shelf().filter(|_| part.source.has_own_first())?;
    let ops = Ops::new(part)?;
    let found = match shelf {
        Shelf::Queue => choose(&ops, |inner| queue::order(&ops, inner)),
        Shelf::Stack => stack::order(&ops),
        Shelf::Greatest => choose(&ops, |choices| Some(greatest::order(&ops, choices))),
        Shelf::Other => None,
    }?;
    match &found {
        Ok(order) => replays(part, shelf, order).then_some(found),
        Err(_) => may_clash(part).then_some(found),
    }
}

/// The choices that select one candidate linearization when values repeat.
trait Choose: Default {
    /// Changes the choices in a way that may resolve `conflict`. Returns false if no such change
    /// exists.
    fn revise(&mut self, clash: &ShelfClash) -> bool;
}

/// The maximum number of times that the choices are revised.
const ROUNDS_MAX: usize = 16;

/// Calls `linearize` with revised choices until it succeeds or `MAX_REVISIONS` is reached. When
/// called with `None`, `linearize` must report only conflicts that hold for all choices.
fn choose<C: Choose>(
    ops: &Ops<'_, '_>,
    order: impl Fn(Option<&mut C>) -> Option<Found>,
) -> Option<Found> {
    let mut choices = C::default();
    let mut found = order(Some(&mut choices))?;
    if found.is_ok() || !ops.repeat() {
        return Some(found);
    }
    if let Err(clash) = order(None)? {
        return Some(Err(clash));
    }
    for _ in 0..ROUNDS_MAX {
        match &found {
            Err(clash) if choices.revise(clash) => found = order(Some(&mut choices))?,
            _ => break,
        }
    }
    found.ok().map(Ok)
}

/// Returns true if no pending take has an unknown result. Such a take could resolve any conflict.
fn may_clash(part: &Part<'_>) -> bool {
    part.pending
        .iter()
        .all(|&id| part.source.transfer(&part.steps[id as usize]) != Some(Transfer::TakeAny))
}

impl Ledger {
    /// Matches puts with takes. Returns `None` if a pending take is known to have removed a value,
    /// or if `split_repeated` cannot handle a repeated value.
    fn new(
        ops: &Ops<'_, '_>,
        often: impl Fn(&[Op], &[Op]) -> Result<Option<Vec<Item>>, Lack>,
    ) -> Option<Result<Ledger, ShelfClash>> {
        let mut items = Vec::with_capacity(ops.len() / 2 + 1);
        let mut is_known = true;
        let found = ops.each(|puts, takes| {
            match (puts, takes) {
                (_, takes) if takes.iter().any(|take| take.to == END) => is_known = false,
                ([put], []) => items.extend((put.to != END).then(|| item(put, None))),
                ([put], [take]) if put.from <= take.to => items.push(item(put, Some(take))),
                _ => match often(puts, takes)? {
                    Some(more) => items.extend(more),
                    None => is_known = false,
                },
            }
            Ok(())
        });
        if let Err(lack) = found {
            return Some(Err(Lack::clash(lack)));
        }
        let miss = |&Op { step, from, to }: &Op| Miss { step, from, to, at: from };
        let misses = ops.misses.iter().map(miss).collect();
        is_known.then_some(Ok(Ledger { items, misses }))
    }

    /// Schedules every empty take at a time when no value is held.
    fn place_misses(&mut self) -> Result<(), ShelfClash> {
        if self.misses.is_empty() {
            return Ok(());
        }
        let mut held: Vec<Item> = self.items.iter().copied().filter(Item::is_held).collect();
        sort_by_number(&mut held, &|item| item.put_to);
        let mut spans: Vec<(u64, u64)> = Vec::new();
        for item in &held {
            match spans.last_mut() {
                Some(last) if item.put_to < last.1 => last.1 = last.1.max(item.take_from),
                _ => spans.push((item.put_to, item.take_from)),
            }
        }
        for miss in &mut self.misses {
            let span = spans.partition_point(|span| span.0 < miss.from);
            if let Some(span) = spans[..span].last() {
                miss.at = miss.at.max(span.1);
            }
            if miss.at > miss.to {
                let mut steps = vec![miss.step];
                steps.extend(cover(&held, miss.from, miss.to).iter().flat_map(Item::steps));
                return Err(clash(Pattern::Missed, steps));
            }
        }
        sort_by_number(&mut self.misses, &|miss| miss.at);
        Ok(())
    }
}

/// Builds an item from a put and its take, if any.
fn item(put: &Op, take: Option<&Op>) -> Item {
    let (take, take_from, take_to) =
        take.map_or((NEVER, END - 1, END), |take| (take.step, take.from, take.to));
    Item {
        put: put.step,
        take,
        put_from: put.from,
        put_to: put.to.min(take_to),
        take_from: take_from.max(put.from),
        take_to,
    }
}

/// Greedily selects items so that at least one is held at every time from `from` to `to`. `held`
/// must be sorted by the end of each put.
fn cover(held: &[Item], from: u64, to: u64) -> Vec<Item> {
    let mut chosen: Vec<Item> = Vec::new();
    let (mut now, mut next) = (from, 0);
    let mut best: Option<Item> = None;
    while now <= to {
        while let Some(item) = held.get(next).filter(|item| item.put_to < now) {
            if best.is_none_or(|best| best.take_from < item.take_from) {
                best = Some(*item);
            }
            next += 1;
        }
        match best.filter(|best| best.take_from > now) {
            Some(best) => {
                chosen.push(best);
                now = best.take_from;
            }
            None => break,
        }
    }
    chosen
}

/// Replays `order`, and returns true if it respects real time and reproduces the result of every
/// take.
fn replays(part: &Part<'_>, shelf: Shelf, order: &[u32]) -> bool {
    let (mut held, mut sorted) = (VecDeque::new(), BinaryHeap::new());
    let mut now = 0;
    let mut placed = 0;
    for &id in order {
        let Op { from, to, .. } = Op::new(part, id);
        now = from.max(now);
        let step = &part.steps[id as usize];
        placed += usize::from(step.returned != NEVER);
        let fits = match (part.source.transfer(step), shelf) {
            (Some(Transfer::Put(value)), Shelf::Greatest) => {
                sorted.push(value);
                true
            }
            (Some(Transfer::Take(value)), Shelf::Greatest) => sorted.pop() == value,
            (Some(Transfer::Put(value)), _) => {
                held.push_back(value);
                true
            }
            (Some(Transfer::Take(value)), Shelf::Queue) => held.pop_front() == value,
            (Some(Transfer::Take(value)), _) => held.pop_back() == value,
            (Some(Transfer::TakeAny) | None, _) => false,
        };
        if !fits || now > to {
            return false;
        }
    }
    placed == part.returns.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::linear::part::Members;
    use crate::linear::source::Typed;
    use crate::{
        Budget, Completion, ContainerAnswer, ContainerOp, Flaw, History, OperationIndex,
        PriorityQueue, Queue, Recipe, Serve, Values, Whole, Words, is_linearizable,
    };

    type Puts = History<ContainerOp, ContainerAnswer>;

    /// Returns whether the history is linearizable, and the conflicting operations if it is not.
    fn settled<M>(history: &Puts) -> Option<(bool, Vec<OperationIndex>)>
    where
        M: Serve<Operation = ContainerOp, Answer = ContainerAnswer>,
    {
        let source = Typed::<M> { history, first: M::initial(), clock_gap: 0 };
        let members = Members::new(&source, &|_| true);
        let part = members.parts(&source).next().expect("there are operations");
        Some(match settle(&part)? {
            Ok(_) => (true, Vec::new()),
            Err(clash) => (false, diagnose(&part, &clash).window),
        })
    }

    /// Compares the fast path with the full search on `count` random histories with repeated
    /// values. Returns the number of inconclusive histories, and the number of conflict windows
    /// that are linearizable on their own.
    fn compare<M>(count: u64, operations: u32, few: u32) -> [u64; 2]
    where
        M: Serve<Operation = ContainerOp, Answer = ContainerAnswer>,
    {
        let search = |history: &Puts| is_linearizable::<Whole<M>>(history, Budget(1_000_000));
        let (mut left, mut weak, mut violated) = (0, 0, 0);
        for seed in 0..count {
            let mut words = Words::new(!seed);
            let flaws = [Flaw::None, Flaw::Lost, Flaw::Stale { lag: 1 + words.below(5) }];
            let (clients, pending) = (2 + words.below(8), words.below(3));
            let (values, flaw) = (Values::Few(few), flaws[words.below(3) as usize]);
            let recipe = Recipe { seed, clients, operations, keys: 1, pending, values, flaw };
            let mut history = recipe.make::<M>();
            // A take with an unknown outcome could resolve any conflict.
            history.operations.retain(|one| {
                one.completion != Completion::Unknown || one.operation != ContainerOp::Take
            });
            let Some(truth) = search(&history) else { continue };
            let Some((is_held, window)) = settled::<M>(&history) else {
                left += 1;
                continue;
            };
            assert_eq!(is_held, truth, "seed {seed}: {history:#?}");
            if !truth {
                violated += 1;
                let mut places = (0..).map(OperationIndex);
                history.operations.retain(|_| places.next().is_some_and(|at| window.contains(&at)));
                weak += u64::from(search(&history) == Some(true));
            }
        }
        assert!(violated > count / 20, "only {violated} histories had a violation");
        [left, weak]
    }

    #[test]
    fn priority_queues_need_no_search() {
        assert_eq!(compare::<PriorityQueue>(4000, 14, 2), [0, 0]);
        assert_eq!(compare::<PriorityQueue>(500, 50, 3), [0, 0]);
    }

    #[test]
    fn queues_rarely_need_a_search() {
        let [left, weak] = compare::<Queue>(2000, 14, 3);
        assert!(left < 50 && weak < 20, "{left} histories were undecided, {weak} had weak evidence");
    }

    /// Builds a history of puts and takes of the value 5 from `(is_take, invoked, completed)`
    /// tuples.
    fn fives(steps: &[(bool, u64, u64)]) -> Puts {
        let mut history = History::default();
        for &(is_take, from, to) in steps {
            let (operation, answer) = match is_take {
                true => (ContainerOp::Take, ContainerAnswer::Taken(Some(5))),
                false => (ContainerOp::Put(5), ContainerAnswer::Put),
            };
            history.complete(1, operation, answer, from, to);
        }
        history
    }

    /// The first take can wait for the second put, but the second take must match the first put.
    #[test]
    fn what_is_in_is_left_to_a_take_that_must_go() {
        let history = fives(&[(false, 1, 2), (true, 3, 90), (true, 10, 20), (false, 50, 60)]);
        assert_eq!(settled::<PriorityQueue>(&history), Some((true, Vec::new())));
        assert_eq!(settled::<Queue>(&history), Some((true, Vec::new())));
    }

    /// Either the first 5 is present until time 9, or the third is present at time 14. Each empty
    /// take rules out only one case, so the fast path cannot prove the violation.
    #[test]
    fn lesser_values_decide_which_take_waits() {
        let put = |from, to| (false, from, to);
        let take = |from, to| (true, from, to);
        let mut history = fives(&[put(3, 7), take(6, 13), put(8, 15), take(9, 10), put(11, 12)]);
        let nothing = ContainerAnswer::Taken(None);
        history.complete(2, ContainerOp::Take, nothing, 14, 16);
        assert_eq!(settled::<PriorityQueue>(&history), Some((true, Vec::new())));
        history.complete(2, ContainerOp::Take, nothing, 8, 8);
        assert_eq!(settled::<PriorityQueue>(&history), None);
        assert_eq!(is_linearizable::<PriorityQueue>(&history, Budget::default()), Some(false));
    }
}
