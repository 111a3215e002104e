//! Reduces a violation to the shortest non-linearizable prefix, a minimal set of conflicting
//! operations (the window), and the states that were possible just before.
//!
//! The window is not linearizable, regardless of the effects and results of the operations outside
//! it. A minimal window becomes linearizable if any one of its operations is relaxed, that is,
//! treated as having an unknown outcome.

use super::part::{Members, NEVER, Part};
use super::search::Barrier;
use super::source::Typed;
use super::{Job, bad_prefix};
use crate::history::History;
use crate::model::{Model, Transfer};
use crate::verdict::{Budget, Evidence, OperationIndex};
use serde::Serialize;
use std::cell::Cell;
use std::collections::BTreeSet;

/// The maximum number of states listed in an explanation.
const STATES_MAX: usize = 8;

/// The maximum size of an initial window, and of a reported window whose minimization ran out of
/// budget.
const WINDOW_MAX: usize = 400;

/// Partitions with up to this many operations are searched in full. Larger ones are searched near
/// the violation first.
const WHOLE_MAX: usize = 1000;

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
    let source = Typed::<M> { history, first: M::initial(), clock_gap: 0 };
    explain_from(&source, evidence, budget)
}

/// Like [`explain`], but starts from the initial state stored in `source`.
pub(super) fn explain_from<M: Model>(
    source: &Typed<'_, M>,
    evidence: &Evidence,
    budget: Budget,
) -> Option<Explanation> {
    let operations = &source.history.operations;
    let home = M::partition(&operations[evidence.unexplained.get()].operation);
    let values = values::<M>(source.history, evidence);
    let members = Members::new(source, &|operation| {
        let moved = M::transfer(&operation.operation, operation.answer());
        let value = moved.and_then(Transfer::value).filter(|_| !values.is_empty());
        M::partition(&operation.operation) == home
            && value.is_none_or(|value| values.contains(&value))
    });
    explain_part(&members.parts(source).next()?, evidence, budget.0)
}

fn explain_part(part: &Part<'_>, evidence: &Evidence, mut left: u64) -> Option<Explanation> {
    if part.steps.len() > WHOLE_MAX
        && let Some(explanation) = explain_nearby(part, evidence, &mut left)
    {
        return Some(explanation);
    }
    let at = match Job::new(part).settle(&mut left)? {
        Err(Barrier::Dead(at)) => at,
        Err(Barrier::Clash(_) | Barrier::Shelf(_) | Barrier::Growth(_)) => 0,
        Ok(_) => return None,
    };
    let (at, exact) = bad_prefix(part, at, &mut left);
    if !exact {
        return None;
    }
    let prefix = part.reduced(at, &|_| false);
    let states = states_before(&prefix, at, &mut left);
    let (window, minimal) = shrink(&prefix, &mut left);
    if !minimal && window.len() > WINDOW_MAX {
        return None;
    }
    let dead = part.returns[at as usize].step;
    let prefix_end = part.source.record(part.steps[dead as usize].index).completed?;
    Some(Explanation { prefix_end, window: prefix.indices(&window), minimal, states })
}

/// Explains a violation in a long register partition, using only the operations in the evidence or
/// those just before it. All other operations are relaxed up front.
fn explain_nearby(part: &Part<'_>, evidence: &Evidence, left: &mut u64) -> Option<Explanation> {
    let returned = |id: &u32| part.steps[*id as usize].returned != NEVER;
    let is_named = |id: &u32| {
        let index = OperationIndex(part.steps[*id as usize].index);
        index == evidence.unexplained || evidence.window.contains(&index)
    };
    let all = (0..part.steps.len() as u32).rev();
    let mut named: Vec<u32> = all.filter(returned).filter(is_named).take(WINDOW_MAX).collect();
    named.reverse();
    let end = named.iter().map(|&id| part.steps[id as usize].returned).max()?;
    let recent = |count: u32| {
        let since = (end + 1).saturating_sub(count);
        let returns = &part.returns[since as usize..=end as usize];
        let mut recent: Vec<u32> = returns.iter().map(|due| due.step).collect();
        recent.sort_unstable();
        recent
    };
    for held in [named, recent(32), recent(WINDOW_MAX as u32)] {
        // Scanning an operation is much cheaper than a search step.
        *left = left.checked_sub(part.steps.len() as u64 / 16)?;
        let near = part.narrowed(&held)?;
        if let Some(Err(_)) = Job::new(&near).settle(&mut (*left).min(NEARBY_MAX)) {
            let (window, minimal) = shrink(&near, left);
            let window = near.indices(&window);
            let ends = window.iter().filter_map(|one| part.source.record(one.0).completed);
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
const NEARBY_MAX: u64 = 200_000;

/// Returns the values that occur in the evidence for a long queue or stack history. Operations on
/// other values are irrelevant, and searching them all would be too slow.
fn values<M: Model>(
    history: &History<M::Operation, M::Answer>,
    evidence: &Evidence,
) -> BTreeSet<u64> {
    if M::SHELF.is_none() || history.operations.len() <= WHOLE_MAX {
        return BTreeSet::new();
    }
    let records = evidence.window.iter().map(|index| &history.operations[index.get()]);
    records.filter_map(|one| M::transfer(&one.operation, one.answer())?.value()).collect()
}

fn states_before(prefix: &Part<'_>, at: u32, left: &mut u64) -> Vec<String> {
    let mut job = Job::new(prefix);
    job.run(*left, left);
    let mut states = job.states_at(at);
    states.sort();
    states.truncate(STATES_MAX);
    states
}

/// Relaxes as many operations as possible while the rest remain non-linearizable. Once few are
/// left, inconclusive searches are retried with a higher step limit until the budget runs out.
fn shrink(prefix: &Part<'_>, left: &mut u64) -> (Vec<u32>, bool) {
    let last = prefix.returns.len() as u32 - 1;
    let held =
        (0..prefix.steps.len() as u32).filter(|&id| prefix.steps[id as usize].returned != NEVER);
    let mut held: Vec<u32> = held.collect();
    let budget = Cell::new(*left);
    let go_on = || budget.get() > prefix.steps.len() as u64;
    let mut patience = PATIENCE;
    loop {
        let is_bad = |held: &[u32]| {
            let rest = budget.get().checked_sub(prefix.steps.len() as u64 / 16 + 1)?;
            let reduced = prefix.reduced(last, &|id| held.binary_search(&id).is_err());
            let given = rest.min(patience);
            let mut unused = given;
            let found = Job::new(&reduced).settle(&mut unused);
            budget.set(rest - (given - unused));
            found.map(|found| found.is_err())
        };
        let (fewer, minimal) = fewest(held, is_bad, go_on);
        if minimal || fewer.len() > FEW || !go_on() || patience >= budget.get() {
            *left = budget.get();
            return (fewer, minimal);
        }
        held = fewer;
        patience *= 8;
    }
}

/// The initial step limit for each search during minimization.
const PATIENCE: u64 = 20_000;

/// Inconclusive searches are retried only for windows of at most this many operations.
const FEW: usize = 8;

/// Minimizes `required` by delta debugging: removes chunks of decreasing size as long as
/// `is_failing` holds for the rest. Returns the remaining elements and whether they are known to be
/// minimal. Stops early if `should_continue` returns false.
pub(crate) fn fewest(
    mut held: Vec<u32>,
    is_bad: impl Fn(&[u32]) -> Option<bool>,
    go_on: impl Fn() -> bool,
) -> (Vec<u32>, bool) {
    let mut minimal = true;
    let mut chunk = held.len().div_ceil(2).min(WINDOW_MAX);
    while chunk > 0 {
        minimal = true;
        let mut from = 0;
        while from < held.len() {
            if !go_on() {
                return (held, false);
            }
            let to = (from + chunk).min(held.len());
            let rest: Vec<u32> = held[..from].iter().chain(&held[to..]).copied().collect();
            match is_bad(&rest) {
                Some(true) => {
                    held = rest;
                    continue;
                }
                Some(false) => {}
                None => minimal = false,
            }
            from = to;
        }
        chunk /= 2;
    }
    (held, minimal)
}
