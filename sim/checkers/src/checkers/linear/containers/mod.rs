//! Checks linearizability of queues, stacks and priority queues in O(n log n), using only the
//! inserted (put) and removed (taken) values. With repeated values, the check is almost always
//! conclusive, except for stacks.
//!
//! An operation may take effect anywhere in its interval, provided that a value is put before it is
//! taken. If a put ends before its take begins, the value is *held* between the two in every order.
//! Every returned linearization has been verified by replaying it, and every conflict remains a
//! conflict when all operations on other values are removed.

mod diagnosis;
mod duplicates;
mod ops;
mod pairing;
mod presence;
mod priority_queue;
mod queue;
mod segment_trees;
mod stack;

pub(super) use diagnosis::diagnose;

use super::partition::{NEVER, Partition};
use crate::hashing::sort_by_u64_key;
use crate::model::{RemovalOrder, Transfer};
use ops::{OpsByValue, PutShortage, TimedOp};
use std::collections::{BinaryHeap, VecDeque};

/// A time later than every event.
const END_OF_TIME: u64 = u64::MAX;

/// A value's put and take, with the intervals in which they can take effect. Time `2n` lies between
/// returns `n - 1` and `n`, and time `2n + 1` is return `n`.
#[derive(Clone, Copy, Debug)]
struct ItemLifetime {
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

impl ItemLifetime {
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
struct EmptyTake {
    step: u32,
    from: u64,
    to: u64,
    /// The time at which the take is scheduled to take effect.
    at: u64,
}

/// The puts and takes of a partition, matched up by value.
struct MatchedOps {
    items: Vec<ItemLifetime>,
    empty_takes: Vec<EmptyTake>,
}

/// A set of container operations that cannot be linearized.
#[derive(Clone, Debug)]
pub(super) struct ContainerConflict {
    pub(super) kind: ConflictKind,
    pub(super) steps: Vec<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ConflictKind {
    /// A value was taken but never put.
    NeverPut,
    TakenBeforePut,
    /// A value was taken more often than it was put.
    TakenTwice,
    /// A take found the container empty although it was non-empty throughout.
    MissedValue,
    /// Values were taken in an order that violates the container's removal order.
    WrongOrder,
}

fn new_conflict(kind: ConflictKind, steps: impl Into<Vec<u32>>) -> ContainerConflict {
    ContainerConflict { kind, steps: steps.into() }
}

/// A linearization of the steps, or a conflict that rules one out.
type ContainerResult = Result<Vec<u32>, ContainerConflict>;

/// Checks a partition of an initially empty container. Returns `None` if this algorithm does not
/// apply or is inconclusive, for example when the result of a take is unknown.
pub(super) fn check_container(partition: &Partition<'_>) -> Option<ContainerResult> {
    let removal_order = partition
        .source
        .removal_order()
        .filter(|_| partition.source.has_default_initial_state())?;
    let ops = OpsByValue::new(partition)?;
    let result = match removal_order {
        RemovalOrder::Queue => {
            linearize_with_retries(&ops, |choices| queue::linearize(&ops, choices))
        }
        RemovalOrder::Stack => stack::linearize(&ops),
        RemovalOrder::Greatest => {
            linearize_with_retries(&ops, |choices| Some(priority_queue::linearize(&ops, choices)))
        }
        RemovalOrder::Other => None,
    }?;
    match &result {
        Ok(order) => is_valid_linearization(partition, removal_order, order).then_some(result),
        Err(_) => all_takes_known(partition).then_some(result),
    }
}

/// The choices that select one candidate linearization when values repeat.
trait OrderChoices: Default {
    /// Changes the choices in a way that may resolve `conflict`. Returns false if no such change
    /// exists.
    fn revise(&mut self, conflict: &ContainerConflict) -> bool;
}

/// The maximum number of times that the choices are revised.
const MAX_REVISIONS: usize = 16;

/// Calls `linearize` with revised choices until it succeeds or `MAX_REVISIONS` is reached. When
/// called with `None`, `linearize` must report only conflicts that hold for all choices.
fn linearize_with_retries<C: OrderChoices>(
    ops: &OpsByValue<'_, '_>,
    linearize: impl Fn(Option<&mut C>) -> Option<ContainerResult>,
) -> Option<ContainerResult> {
    let mut choices = C::default();
    let mut result = linearize(Some(&mut choices))?;
    if result.is_ok() || !ops.has_duplicate_puts() {
        return Some(result);
    }
    if let Err(conflict) = linearize(None)? {
        return Some(Err(conflict));
    }
    for _ in 0..MAX_REVISIONS {
        match &result {
            Err(conflict) if choices.revise(conflict) => result = linearize(Some(&mut choices))?,
            _ => break,
        }
    }
    result.ok().map(Ok)
}

/// Returns true if no pending take has an unknown result. Such a take could resolve any conflict.
fn all_takes_known(partition: &Partition<'_>) -> bool {
    partition.pending.iter().all(|&id| {
        partition.source.transfer(&partition.steps[id as usize]) != Some(Transfer::TakeAny)
    })
}

impl MatchedOps {
    /// Matches puts with takes. Returns `None` if a pending take is known to have removed a value,
    /// or if `split_repeated` cannot handle a repeated value.
    fn new(
        ops: &OpsByValue<'_, '_>,
        split_repeated: impl Fn(
            &[TimedOp],
            &[TimedOp],
        ) -> Result<Option<Vec<ItemLifetime>>, PutShortage>,
    ) -> Option<Result<MatchedOps, ContainerConflict>> {
        let mut items = Vec::with_capacity(ops.len() / 2 + 1);
        let mut is_known = true;
        let result = ops.try_for_each_value(|puts, takes| {
            match (puts, takes) {
                (_, takes) if takes.iter().any(|take| take.to == END_OF_TIME) => is_known = false,
                ([put], []) => items.extend((put.to != END_OF_TIME).then(|| new_item(put, None))),
                ([put], [take]) if put.from <= take.to => items.push(new_item(put, Some(take))),
                _ => match split_repeated(puts, takes)? {
                    Some(more) => items.extend(more),
                    None => is_known = false,
                },
            }
            Ok(())
        });
        if let Err(shortage) = result {
            return Some(Err(PutShortage::into_conflict(shortage)));
        }
        let to_empty_take =
            |&TimedOp { step, from, to }: &TimedOp| EmptyTake { step, from, to, at: from };
        let empty_takes = ops.empty_takes.iter().map(to_empty_take).collect();
        is_known.then_some(Ok(MatchedOps { items, empty_takes }))
    }

    /// Schedules every empty take at a time when no value is held.
    fn schedule_empty_takes(&mut self) -> Result<(), ContainerConflict> {
        if self.empty_takes.is_empty() {
            return Ok(());
        }
        let mut held: Vec<ItemLifetime> =
            self.items.iter().copied().filter(ItemLifetime::is_held).collect();
        sort_by_u64_key(&mut held, &|item| item.put_to);
        let mut spans: Vec<(u64, u64)> = Vec::new();
        for item in &held {
            match spans.last_mut() {
                Some(last) if item.put_to < last.1 => last.1 = last.1.max(item.take_from),
                _ => spans.push((item.put_to, item.take_from)),
            }
        }
        for empty_take in &mut self.empty_takes {
            let span = spans.partition_point(|span| span.0 < empty_take.from);
            if let Some(span) = spans[..span].last() {
                empty_take.at = empty_take.at.max(span.1);
            }
            if empty_take.at > empty_take.to {
                let mut steps = vec![empty_take.step];
                steps.extend(
                    find_covering_items(&held, empty_take.from, empty_take.to)
                        .iter()
                        .flat_map(ItemLifetime::steps),
                );
                return Err(new_conflict(ConflictKind::MissedValue, steps));
            }
        }
        sort_by_u64_key(&mut self.empty_takes, &|empty_take| empty_take.at);
        Ok(())
    }
}

/// Builds an item from a put and its take, if any.
fn new_item(put: &TimedOp, take: Option<&TimedOp>) -> ItemLifetime {
    let (take, take_from, take_to) =
        take.map_or((NEVER, END_OF_TIME - 1, END_OF_TIME), |take| (take.step, take.from, take.to));
    ItemLifetime {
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
fn find_covering_items(held: &[ItemLifetime], from: u64, to: u64) -> Vec<ItemLifetime> {
    let mut chosen: Vec<ItemLifetime> = Vec::new();
    let (mut now, mut next) = (from, 0);
    let mut best: Option<ItemLifetime> = None;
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
fn is_valid_linearization(
    partition: &Partition<'_>,
    removal_order: RemovalOrder,
    order: &[u32],
) -> bool {
    let (mut deque, mut heap) = (VecDeque::new(), BinaryHeap::new());
    let mut now = 0;
    let mut completed = 0;
    for &id in order {
        let TimedOp { from, to, .. } = TimedOp::new(partition, id);
        now = from.max(now);
        let step = &partition.steps[id as usize];
        completed += usize::from(step.returned != NEVER);
        let is_consistent = match (partition.source.transfer(step), removal_order) {
            (Some(Transfer::Put(value)), RemovalOrder::Greatest) => {
                heap.push(value);
                true
            }
            (Some(Transfer::Take(value)), RemovalOrder::Greatest) => heap.pop() == value,
            (Some(Transfer::Put(value)), _) => {
                deque.push_back(value);
                true
            }
            (Some(Transfer::Take(value)), RemovalOrder::Queue) => deque.pop_front() == value,
            (Some(Transfer::Take(value)), _) => deque.pop_back() == value,
            (Some(Transfer::TakeAny) | None, _) => false,
        };
        if !is_consistent || now > to {
            return false;
        }
    }
    completed == partition.returns.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::linear::partition::PartitionIndex;
    use crate::checkers::linear::source::TypedSource;
    use crate::{
        Budget, Completion, ContainerAnswer, ContainerOp, History, HistoryGenerator, InjectedBug,
        OperationIndex, PriorityQueue, Queue, Serve, SplitMix64, ValueDistribution, Whole,
        is_linearizable,
    };

    type ContainerHistory = History<ContainerOp, ContainerAnswer>;

    /// Returns whether the history is linearizable, and the conflicting operations if it is not.
    fn run_fast_path<M>(history: &ContainerHistory) -> Option<(bool, Vec<OperationIndex>)>
    where
        M: Serve<Operation = ContainerOp, Answer = ContainerAnswer>,
    {
        let source = TypedSource::<M> { history, initial_state: M::initial(), max_clock_skew: 0 };
        let members = PartitionIndex::new(&source, &|_| true);
        let partition = members.partitions(&source).next().expect("there are operations");
        Some(match check_container(&partition)? {
            Ok(_) => (true, Vec::new()),
            Err(conflict) => (false, diagnose(&partition, &conflict).window),
        })
    }

    /// Compares the fast path with the full search on `count` random histories with repeated
    /// values. Returns the number of inconclusive histories, and the number of conflict windows
    /// that are linearizable on their own.
    fn compare_with_search<M>(count: u64, operations: u32, distinct_values: u32) -> [u64; 2]
    where
        M: Serve<Operation = ContainerOp, Answer = ContainerAnswer>,
    {
        let search =
            |history: &ContainerHistory| is_linearizable::<Whole<M>>(history, Budget(1_000_000));
        let (mut undecided, mut weak, mut violated) = (0, 0, 0);
        for seed in 0..count {
            let mut rng = SplitMix64::new(!seed);
            let flaws = [
                InjectedBug::None,
                InjectedBug::Lost,
                InjectedBug::Stale { lag: 1 + rng.below(5) },
            ];
            let (clients, pending) = (2 + rng.below(8), rng.below(3));
            let (values, flaw) =
                (ValueDistribution::Few(distinct_values), flaws[rng.below(3) as usize]);
            let generator =
                HistoryGenerator { seed, clients, operations, keys: 1, pending, values, flaw };
            let mut history = generator.generate::<M>();
            // A take with an unknown outcome could resolve any conflict.
            history.operations.retain(|one| {
                one.completion != Completion::Unknown || one.operation != ContainerOp::Take
            });
            let Some(expected) = search(&history) else { continue };
            let Some((actual, window)) = run_fast_path::<M>(&history) else {
                undecided += 1;
                continue;
            };
            assert_eq!(actual, expected, "seed {seed}: {history:#?}");
            if !expected {
                violated += 1;
                let mut indices = (0..).map(OperationIndex);
                history
                    .operations
                    .retain(|_| indices.next().is_some_and(|at| window.contains(&at)));
                weak += u64::from(search(&history) == Some(true));
            }
        }
        assert!(violated > count / 20, "only {violated} histories had a violation");
        [undecided, weak]
    }

    #[test]
    fn fast_path_decides_random_priority_queue_histories() {
        assert_eq!(compare_with_search::<PriorityQueue>(4000, 14, 2), [0, 0]);
        assert_eq!(compare_with_search::<PriorityQueue>(500, 50, 3), [0, 0]);
    }

    #[test]
    fn fast_path_decides_most_queue_histories() {
        let [undecided, weak] = compare_with_search::<Queue>(2000, 14, 3);
        assert!(
            undecided < 50 && weak < 20,
            "{undecided} histories were undecided, {weak} had weak evidence"
        );
    }

    /// Builds a history of puts and takes of the value 5 from `(is_take, invoked, completed)`
    /// tuples.
    fn single_value_history(steps: &[(bool, u64, u64)]) -> ContainerHistory {
        let mut history = History::default();
        for &(is_take, from, to) in steps {
            let (operation, result) = match is_take {
                true => (ContainerOp::Take, ContainerAnswer::Taken(Some(5))),
                false => (ContainerOp::Put(5), ContainerAnswer::Put),
            };
            history.complete(1, operation, result, from, to);
        }
        history
    }

    /// The first take can wait for the second put, but the second take must match the first put.
    #[test]
    fn take_with_earliest_deadline_gets_available_value() {
        let history =
            single_value_history(&[(false, 1, 2), (true, 3, 90), (true, 10, 20), (false, 50, 60)]);
        assert_eq!(run_fast_path::<PriorityQueue>(&history), Some((true, Vec::new())));
        assert_eq!(run_fast_path::<Queue>(&history), Some((true, Vec::new())));
    }

    /// Either the first 5 is present until time 9, or the third is present at time 14. Each empty
    /// take rules out only one case, so the fast path cannot prove the violation.
    #[test]
    fn empty_takes_constrain_pairing_of_duplicates() {
        let put = |from, to| (false, from, to);
        let take = |from, to| (true, from, to);
        let mut history =
            single_value_history(&[put(3, 7), take(6, 13), put(8, 15), take(9, 10), put(11, 12)]);
        let empty = ContainerAnswer::Taken(None);
        history.complete(2, ContainerOp::Take, empty, 14, 16);
        assert_eq!(run_fast_path::<PriorityQueue>(&history), Some((true, Vec::new())));
        history.complete(2, ContainerOp::Take, empty, 8, 8);
        assert_eq!(run_fast_path::<PriorityQueue>(&history), None);
        assert_eq!(is_linearizable::<PriorityQueue>(&history, Budget::default()), Some(false));
    }
}
