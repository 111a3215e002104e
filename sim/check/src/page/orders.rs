//! Finds the longest valid partial linearizations of a violation window, which is a set of
//! operations that has no complete linearization.

use super::Attempt;
use crate::fixed::FixedMap;
use crate::history::{Completion, History};
use crate::model::Model;
use crate::verdict::OperationIndex;
use std::cmp::Reverse;

/// Maximum number of operations in a window for which partial linearizations are listed.
const WINDOW_MAX: usize = 16;

/// Maximum number of operations from outside the window that the search may use.
const HELPERS_MAX: usize = 16;

/// Maximum number of partial linearizations to display.
const SHOWN_MAX: usize = 6;

/// Maximum number of search nodes to explore.
const NODES_MAX: usize = 20_000;

/// A search node, which represents a prefix of a linearization.
struct Node<S> {
    /// Bitmask of the candidate operations in this prefix.
    done: u32,
    state: S,
    /// The index of the parent node, and the candidate operation that this node appends.
    parent: Option<(usize, usize)>,
}

struct Search<'h, M: Model> {
    history: &'h History<M::Operation, M::Answer>,
    /// History indices of the window's operations, followed by those of other operations that may
    /// take effect at any time after their invocation, with any result.
    members: Vec<usize>,
    /// The number of candidates that belong to the window.
    window: usize,
}

/// Returns the longest partial linearizations of `window`. Each covers a different subset of the
/// window.
pub(super) fn attempts<M: Model>(
    history: &History<M::Operation, M::Answer>,
    window: &[OperationIndex],
    first: &M::State,
    spell: &dyn Fn(&str) -> String,
) -> Vec<Attempt> {
    if window.is_empty() || window.len() > WINDOW_MAX {
        return Vec::new();
    }
    let search = Search::<M>::new(history, window);
    let nodes = search.explore(first);
    let inside = (1_u32 << search.window) - 1;
    let explained = |node: &Node<M::State>| (node.done & inside).count_ones();
    let mut ends: Vec<usize> = (0..nodes.len()).collect();
    // Break ties in favour of the fewest operations from outside the window.
    ends.sort_by_key(|&end| (Reverse(explained(&nodes[end])), nodes[end].done.count_ones(), end));
    let most = ends.first().map_or(0, |&end| explained(&nodes[end]));
    let mut seen = Vec::new();
    ends.retain(|&end| {
        let done = nodes[end].done & inside;
        let is_new = explained(&nodes[end]) == most && !seen.contains(&done);
        seen.push(done);
        is_new
    });
    ends.truncate(SHOWN_MAX);
    ends.into_iter().map(|end| search.attempt(&nodes, end, spell)).collect()
}

impl<'h, M: Model> Search<'h, M> {
    fn new(history: &'h History<M::Operation, M::Answer>, window: &[OperationIndex]) -> Self {
        let mut members: Vec<usize> = window.iter().map(|index| index.get()).collect();
        let operations = &history.operations;
        let part = M::partition(&operations[members[0]].operation);
        let end = members.iter().filter_map(|&member| operations[member].completed()).max();
        let helps = |&other: &usize| {
            let operation = &operations[other];
            let is_read =
                operation.answer().is_some_and(|answer| M::read_only(&operation.operation, answer));
            !members.contains(&other)
                && !is_read
                && !matches!(operation.completion, Completion::Failed { .. })
                && M::partition(&operation.operation) == part
                && end.is_none_or(|end| operation.invoked < end)
        };
        let helpers: Vec<usize> =
            (0..operations.len()).rev().filter(helps).take(HELPERS_MAX).collect();
        let window = members.len();
        members.extend(helpers);
        Search { history, members, window }
    }

    /// Returns true if candidate `next` is not yet ordered, and every window operation that
    /// completed before its invocation is.
    fn is_due(&self, done: u32, next: usize) -> bool {
        let began = self.history.operations[self.members[next]].invoked;
        done & 1 << next == 0
            && (0..self.window).all(|other| {
                let ended = self.history.operations[self.members[other]].completed();
                done & 1 << other != 0 || other == next || ended.is_none_or(|at| at >= began)
            })
    }

    /// Returns the state after applying candidate `next`, or `None` if the model rejects the
    /// operation.
    fn after(&self, state: &M::State, next: usize) -> Option<M::State> {
        let operation = &self.history.operations[self.members[next]];
        let answer = operation.answer().filter(|_| next < self.window);
        M::step(state, &operation.operation, answer)
    }

    fn explore(&self, first: &M::State) -> Vec<Node<M::State>> {
        let mut nodes = vec![Node { done: 0, state: first.clone(), parent: None }];
        let mut known: FixedMap<(u32, M::State), ()> = FixedMap::default();
        let mut place = 0;
        while place < nodes.len() && nodes.len() < NODES_MAX {
            for next in 0..self.members.len() {
                let Node { done, state, .. } = &nodes[place];
                if !self.is_due(*done, next) {
                    continue;
                }
                let Some(after) = self.after(state, next) else { continue };
                if next >= self.window && after == *state {
                    continue;
                }
                let done = done | 1 << next;
                if known.insert((done, after.clone()), ()).is_none() {
                    nodes.push(Node { done, state: after, parent: Some((place, next)) });
                }
            }
            place += 1;
        }
        nodes
    }

    fn attempt(
        &self,
        nodes: &[Node<M::State>],
        end: usize,
        spell: &dyn Fn(&str) -> String,
    ) -> Attempt {
        let mut steps = Vec::new();
        let mut here = end;
        while let Some((parent, member)) = nodes[here].parent {
            steps.push(self.members[member]);
            here = parent;
        }
        steps.reverse();
        let Node { done, state, .. } = &nodes[end];
        let refused = (0..self.window).filter(|&next| self.is_due(*done, next));
        let refused = refused.map(|next| self.members[next]).collect();
        Attempt { steps, state: spell(&format!("{state:?}")), refused }
    }
}
