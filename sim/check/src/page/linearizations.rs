//! Finds the longest valid partial linearizations of a violation window, which is a set of
//! operations that has no complete linearization.

use super::PartialLinearization;
use crate::internal::FixedMap;
use crate::{Completion, History, Model, OperationIndex};
use std::cmp::Reverse;

/// Maximum number of operations in a window for which partial linearizations are listed.
const WINDOW_MAX: usize = 16;

/// Maximum number of operations from outside the window that the search may use.
const EXTRA_OPERATIONS_MAX: usize = 16;

/// Maximum number of partial linearizations to display.
const RESULTS_MAX: usize = 6;

/// Maximum number of search nodes to explore.
const NODES_MAX: usize = 20_000;

/// A search node, which represents a prefix of a linearization.
struct SearchNode<S> {
    /// Bitmask of the candidate operations in this prefix.
    done: u32,
    state: S,
    /// The index of the parent node, and the candidate operation that this node appends.
    parent: Option<(usize, usize)>,
}

struct LinearizationSearch<'h, M: Model> {
    history: &'h History<M::Operation, M::Answer>,
    /// History indices of the window's operations, followed by those of other operations that may
    /// take effect at any time after their invocation, with any result.
    candidates: Vec<usize>,
    /// The number of candidates that belong to the window.
    window_len: usize,
}

/// Returns the longest partial linearizations of `window`. Each covers a different subset of the
/// window.
pub(super) fn longest_linearizations<M: Model>(
    history: &History<M::Operation, M::Answer>,
    window: &[OperationIndex],
    initial_state: &M::State,
    format_state: &dyn Fn(&str) -> String,
) -> Vec<PartialLinearization> {
    if window.is_empty() || window.len() > WINDOW_MAX {
        return Vec::new();
    }
    let search = LinearizationSearch::<M>::new(history, window);
    let nodes = search.explore(initial_state);
    let window_mask = (1_u32 << search.window_len) - 1;
    let count_ordered = |node: &SearchNode<M::State>| (node.done & window_mask).count_ones();
    let mut ends: Vec<usize> = (0..nodes.len()).collect();
    // Break ties in favour of the fewest operations from outside the window.
    ends.sort_by_key(|&end| {
        (Reverse(count_ordered(&nodes[end])), nodes[end].done.count_ones(), end)
    });
    let most = ends.first().map_or(0, |&end| count_ordered(&nodes[end]));
    let mut seen = Vec::new();
    ends.retain(|&end| {
        let done = nodes[end].done & window_mask;
        let is_new = count_ordered(&nodes[end]) == most && !seen.contains(&done);
        seen.push(done);
        is_new
    });
    ends.truncate(RESULTS_MAX);
    ends.into_iter().map(|end| search.build_linearization(&nodes, end, format_state)).collect()
}

impl<'h, M: Model> LinearizationSearch<'h, M> {
    fn new(history: &'h History<M::Operation, M::Answer>, window: &[OperationIndex]) -> Self {
        let mut candidates: Vec<usize> = window.iter().map(|index| index.get()).collect();
        let operations = &history.operations;
        let partition = M::partition(&operations[candidates[0]].operation);
        let end = candidates.iter().filter_map(|&member| operations[member].completed()).max();
        let is_relevant = |&other: &usize| {
            let operation = &operations[other];
            let is_read =
                operation.answer().is_some_and(|answer| M::read_only(&operation.operation, answer));
            !candidates.contains(&other)
                && !is_read
                && !matches!(operation.completion, Completion::Failed { .. })
                && M::partition(&operation.operation) == partition
                && end.is_none_or(|end| operation.invoked < end)
        };
        let extra: Vec<usize> =
            (0..operations.len()).rev().filter(is_relevant).take(EXTRA_OPERATIONS_MAX).collect();
        let window_len = candidates.len();
        candidates.extend(extra);
        LinearizationSearch { history, candidates, window_len }
    }

    /// Returns true if candidate `next` is not yet ordered, and every window operation that
    /// completed before its invocation is.
    fn can_come_next(&self, done: u32, next: usize) -> bool {
        let invoked = self.history.operations[self.candidates[next]].invoked;
        done & 1 << next == 0
            && (0..self.window_len).all(|other| {
                let ended = self.history.operations[self.candidates[other]].completed();
                done & 1 << other != 0 || other == next || ended.is_none_or(|at| at >= invoked)
            })
    }

    /// Returns the state after applying candidate `next`, or `None` if the model rejects the
    /// operation.
    fn next_state(&self, state: &M::State, next: usize) -> Option<M::State> {
        let operation = &self.history.operations[self.candidates[next]];
        let answer = operation.answer().filter(|_| next < self.window_len);
        M::step(state, &operation.operation, answer)
    }

    fn explore(&self, initial_state: &M::State) -> Vec<SearchNode<M::State>> {
        let mut nodes = vec![SearchNode { done: 0, state: initial_state.clone(), parent: None }];
        let mut visited: FixedMap<(u32, M::State), ()> = FixedMap::default();
        let mut index = 0;
        while index < nodes.len() && nodes.len() < NODES_MAX {
            for next in 0..self.candidates.len() {
                let SearchNode { done, state, .. } = &nodes[index];
                if !self.can_come_next(*done, next) {
                    continue;
                }
                let Some(after) = self.next_state(state, next) else { continue };
                if next >= self.window_len && after == *state {
                    continue;
                }
                let done = done | 1 << next;
                if visited.insert((done, after.clone()), ()).is_none() {
                    nodes.push(SearchNode { done, state: after, parent: Some((index, next)) });
                }
            }
            index += 1;
        }
        nodes
    }

    fn build_linearization(
        &self,
        nodes: &[SearchNode<M::State>],
        end: usize,
        format_state: &dyn Fn(&str) -> String,
    ) -> PartialLinearization {
        let mut steps = Vec::new();
        let mut current = end;
        while let Some((parent, member)) = nodes[current].parent {
            steps.push(self.candidates[member]);
            current = parent;
        }
        steps.reverse();
        let SearchNode { done, state, .. } = &nodes[end];
        let rejected = (0..self.window_len).filter(|&next| self.can_come_next(*done, next));
        let rejected = rejected.map(|next| self.candidates[next]).collect();
        PartialLinearization { steps, state: format_state(&format!("{state:?}")), rejected }
    }
}
