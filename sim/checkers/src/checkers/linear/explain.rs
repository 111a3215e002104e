//! Reduces a violation to the shortest non-linearizable prefix, a minimal set of conflicting
//! operations (the window), and the states that were possible just before.
//!
//! The window is not linearizable, regardless of the effects and results of the operations outside
//! it. A minimal window becomes linearizable if any one of its operations is relaxed, that is,
//! treated as having an unknown outcome.

use super::partition::{NEVER, Partition, PartitionIndex};
use super::search::SearchFailure;
use super::source::TypedSource;
use super::{SearchJob, find_shortest_bad_prefix};
use crate::history::History;
use crate::model::{Model, Transfer};
use crate::verdict::{Budget, Evidence, OperationIndex};
use serde::Serialize;
use std::cell::Cell;
use std::collections::BTreeSet;

/// The maximum number of states listed in an explanation.
const MAX_STATES: usize = 8;

/// The maximum size of an initial window, and of a reported window whose minimization ran out of
/// budget.
const MAX_WINDOW: usize = 400;

/// Partitions with up to this many operations are searched in full. Larger ones are searched near
/// the violation first.
const MAX_FULL_SEARCH_OPS: usize = 1000;

/// A minimized explanation of a linearizability violation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Explanation {
    /// The position of the completion that ends the shortest non-linearizable prefix. For long
    /// histories, this is the end of the window instead.
    pub prefix_end: u64,
    /// Operations that cannot be linearized, regardless of what the other operations did.
    pub window: Vec<OperationIndex>,
    /// Whether every operation in the window is necessary. False if minimization ran out of budget.
    pub minimal: bool,
    /// The model states that were possible just before the end of the prefix, formatted as text.
    /// Empty for long histories.
    pub states: Vec<String>,
}

/// Explains a violation that [`crate::linearizable`] found in `history`. All searches share
/// `budget`. Returns `None` if the budget is too small to isolate the conflicting operations.
#[must_use]
pub fn explain<M: Model>(
    history: &History<M::Operation, M::Answer>,
    evidence: &Evidence,
    budget: Budget,
) -> Option<Explanation> {
    let source = TypedSource::<M> { history, initial_state: M::initial(), max_clock_skew: 0 };
    explain_from_source(&source, evidence, budget)
}

/// Like [`explain`], but starts from the initial state stored in `source`.
pub(super) fn explain_from_source<M: Model>(
    source: &TypedSource<'_, M>,
    evidence: &Evidence,
    budget: Budget,
) -> Option<Explanation> {
    let operations = &source.history.operations;
    let failing_partition = M::partition(&operations[evidence.unexplained.get()].operation);
    let values = relevant_values::<M>(source.history, evidence);
    let members = PartitionIndex::new(source, &|operation| {
        let moved = M::transfer(&operation.operation, operation.answer());
        let value = moved.and_then(Transfer::value).filter(|_| !values.is_empty());
        M::partition(&operation.operation) == failing_partition
            && value.is_none_or(|value| values.contains(&value))
    });
    explain_partition(&members.partitions(source).next()?, evidence, budget.0)
}

fn explain_partition(
    partition: &Partition<'_>,
    evidence: &Evidence,
    mut remaining: u64,
) -> Option<Explanation> {
    if partition.steps.len() > MAX_FULL_SEARCH_OPS
        && let Some(explanation) = explain_near_violation(partition, evidence, &mut remaining)
    {
        return Some(explanation);
    }
    let at = match SearchJob::new(partition).run_to_completion(&mut remaining)? {
        Err(SearchFailure::DeadEnd(at)) => at,
        Err(SearchFailure::Value(_) | SearchFailure::Container(_) | SearchFailure::Growth(_)) => 0,
        Ok(_) => return None,
    };
    let (at, exact) = find_shortest_bad_prefix(partition, at, &mut remaining);
    if !exact {
        return None;
    }
    let prefix = partition.relaxed_prefix(at, &|_| false);
    let states = possible_states_at(&prefix, at, &mut remaining);
    let (window, minimal) = minimize_window(&prefix, &mut remaining);
    if !minimal && window.len() > MAX_WINDOW {
        return None;
    }
    let failing_step = partition.returns[at as usize].step;
    let prefix_end =
        partition.source.timing(partition.steps[failing_step as usize].index).completed?;
    Some(Explanation { prefix_end, window: prefix.history_indices(&window), minimal, states })
}

/// Explains a violation in a long register partition, using only the operations in the evidence or
/// those just before it. All other operations are relaxed up front.
fn explain_near_violation(
    partition: &Partition<'_>,
    evidence: &Evidence,
    remaining: &mut u64,
) -> Option<Explanation> {
    let returned = |id: &u32| partition.steps[*id as usize].returned != NEVER;
    let is_named = |id: &u32| {
        let index = OperationIndex(partition.steps[*id as usize].index);
        index == evidence.unexplained || evidence.window.contains(&index)
    };
    let all = (0..partition.steps.len() as u32).rev();
    let mut named: Vec<u32> = all.filter(returned).filter(is_named).take(MAX_WINDOW).collect();
    named.reverse();
    let end = named.iter().map(|&id| partition.steps[id as usize].returned).max()?;
    let recent = |count: u32| {
        let since = (end + 1).saturating_sub(count);
        let returns = &partition.returns[since as usize..=end as usize];
        let mut recent: Vec<u32> = returns.iter().map(|due| due.step).collect();
        recent.sort_unstable();
        recent
    };
    for required in [named, recent(32), recent(MAX_WINDOW as u32)] {
        // Scanning an operation is much cheaper than a search step.
        *remaining = remaining.checked_sub(partition.steps.len() as u64 / 16)?;
        let near = partition.narrow_to(&required)?;
        if let Some(Err(_)) =
            SearchJob::new(&near).run_to_completion(&mut (*remaining).min(NEARBY_BUDGET))
        {
            let (window, minimal) = minimize_window(&near, remaining);
            let window = near.history_indices(&window);
            let ends = window.iter().filter_map(|one| partition.source.timing(one.0).completed);
            return Some(Explanation {
                prefix_end: ends.max()?,
                window,
                minimal,
                states: Vec::new(),
            });
        }
    }
    None
}

/// The step budget for proving that a small window is not linearizable.
const NEARBY_BUDGET: u64 = 200_000;

/// Returns the values that occur in the evidence for a long queue or stack history. Operations on
/// other values are irrelevant, and searching them all would be too slow.
fn relevant_values<M: Model>(
    history: &History<M::Operation, M::Answer>,
    evidence: &Evidence,
) -> BTreeSet<u64> {
    if M::SHELF.is_none() || history.operations.len() <= MAX_FULL_SEARCH_OPS {
        return BTreeSet::new();
    }
    let records = evidence.window.iter().map(|index| &history.operations[index.get()]);
    records.filter_map(|one| M::transfer(&one.operation, one.answer())?.value()).collect()
}

fn possible_states_at(prefix: &Partition<'_>, at: u32, remaining: &mut u64) -> Vec<String> {
    let mut job = SearchJob::new(prefix);
    job.run(*remaining, remaining);
    let mut states = job.states_at(at);
    states.sort();
    states.truncate(MAX_STATES);
    states
}

/// Relaxes as many operations as possible while the rest remain non-linearizable. Once few are
/// left, inconclusive searches are retried with a higher step limit until the budget runs out.
fn minimize_window(prefix: &Partition<'_>, remaining: &mut u64) -> (Vec<u32>, bool) {
    let last = prefix.returns.len() as u32 - 1;
    let required =
        (0..prefix.steps.len() as u32).filter(|&id| prefix.steps[id as usize].returned != NEVER);
    let mut required: Vec<u32> = required.collect();
    let budget = Cell::new(*remaining);
    let has_budget = || budget.get() > prefix.steps.len() as u64;
    let mut step_limit = INITIAL_STEP_LIMIT;
    loop {
        let is_failing = |required: &[u32]| {
            let rest = budget.get().checked_sub(prefix.steps.len() as u64 / 16 + 1)?;
            let reduced = prefix.relaxed_prefix(last, &|id| required.binary_search(&id).is_err());
            let allowance = rest.min(step_limit);
            let mut unused = allowance;
            let found = SearchJob::new(&reduced).run_to_completion(&mut unused);
            budget.set(rest - (allowance - unused));
            found.map(|found| found.is_err())
        };
        let (fewer, minimal) = minimize_failing_set(required, is_failing, has_budget);
        if minimal || fewer.len() > MAX_RETRY_WINDOW || !has_budget() || step_limit >= budget.get()
        {
            *remaining = budget.get();
            return (fewer, minimal);
        }
        required = fewer;
        step_limit *= 8;
    }
}

/// The initial step limit for each search during minimization.
const INITIAL_STEP_LIMIT: u64 = 20_000;

/// Inconclusive searches are retried only for windows of at most this many operations.
const MAX_RETRY_WINDOW: usize = 8;

/// Minimizes `required` by delta debugging: removes chunks of decreasing size as long as
/// `is_failing` holds for the rest. Returns the remaining elements and whether they are known to be
/// minimal. Stops early if `should_continue` returns false.
pub(crate) fn minimize_failing_set(
    mut required: Vec<u32>,
    is_failing: impl Fn(&[u32]) -> Option<bool>,
    should_continue: impl Fn() -> bool,
) -> (Vec<u32>, bool) {
    let mut minimal = true;
    let mut chunk = required.len().div_ceil(2).min(MAX_WINDOW);
    while chunk > 0 {
        minimal = true;
        let mut from = 0;
        while from < required.len() {
            if !should_continue() {
                return (required, false);
            }
            let to = (from + chunk).min(required.len());
            let rest: Vec<u32> = required[..from].iter().chain(&required[to..]).copied().collect();
            match is_failing(&rest) {
                Some(true) => {
                    required = rest;
                    continue;
                }
                Some(false) => {}
                None => minimal = false,
            }
            from = to;
        }
        chunk /= 2;
    }
    (required, minimal)
}
