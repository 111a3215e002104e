//! Checks sequential consistency by searching for a total order that respects each process's
//! program order, but not necessarily real time.
//!
//! The check is exact. Partitions are checked together because sequential consistency is not
//! compositional.

use crate::checkers::erased_history::{CallInfo, ErasedHistory, ErasedStates, ModelHistory};
use crate::checkers::linear::minimize_failing_set;
use crate::hashing::{FixedMap, Interner};
use crate::history::History;
use crate::message::MessageTemplate;
use crate::model::Model;
use crate::verdict::{Budget, Evidence, OperationIndex, Order, PartitionOrder, Verdict};
use hashbrown::HashTable;

/// A sequence of operations that must take effect in order.
struct OperationChain {
    steps: Vec<u32>,
    /// The index of another chain, and how many of its operations must take effect before this
    /// chain starts.
    prerequisite: Option<(usize, u32)>,
    /// Whether the chain's operation may be omitted from the order.
    optional: bool,
}

/// Maximum history length for which a minimal violating subset is computed.
const WINDOW_MAX: usize = 64;

/// The budget for each search while minimizing the violating subset.
const WINDOW_BUDGET: Budget = Budget(20_000);

/// Maximum number of operations listed in a violation message.
const LISTED_MAX: usize = 8;

struct SearchState {
    /// The number of operations applied from each chain.
    progress: Box<[u32]>,
    state: u32,
}

struct SearchFrame {
    config: SearchState,
    next: usize,
    ordered: usize,
}

struct Search<'s, 'h> {
    history: &'s dyn ErasedHistory<'h>,
    /// If set, only the results of these operations are checked. All other operations may take
    /// effect at any time or never, with any result.
    subset: Option<&'s [u32]>,
    chains: Vec<OperationChain>,
    states: Box<dyn ErasedStates + 'h>,
    visited: Interner<(u32, Box<[u32]>)>,
    memo: HashTable<(u64, Option<u32>)>,
    order: Vec<u32>,
    /// The length of the longest valid prefix found so far, and the operation that could not extend
    /// it.
    furthest: (usize, u32),
}

/// Checks whether `history` is sequentially consistent. An operation with an unknown outcome may
/// take effect at any time after the earlier operations of its process, or never.
#[must_use]
pub fn sequential<M: Model>(history: &History<M::Operation, M::Answer>, budget: Budget) -> Verdict {
    check_erased_history(&ModelHistory::<M>(history), budget)
}

fn check_erased_history(history: &dyn ErasedHistory<'_>, budget: Budget) -> Verdict {
    let mut search = Search::new(history, None);
    match search.run(budget) {
        None => Verdict::Undecided,
        Some(true) => search.take_success_verdict(),
        Some(false) => Verdict::Violated(search.build_evidence()),
    }
}

fn build_chains(history: &dyn ErasedHistory<'_>, subset: Option<&[u32]>) -> Vec<OperationChain> {
    let mut chains: Vec<OperationChain> = Vec::new();
    let mut chain_by_process = FixedMap::default();
    for step in 0..history.len() as u32 {
        let CallInfo { process, completed, failed, .. } = history.call_info(step as usize);
        let own = *chain_by_process.entry(process).or_insert_with(|| {
            chains.push(OperationChain { steps: Vec::new(), prerequisite: None, optional: false });
            chains.len() - 1
        });
        let in_subset = subset.is_none_or(|subset| subset.binary_search(&step).is_ok());
        if completed.is_some() && in_subset {
            chains[own].steps.push(step);
        } else if !failed {
            let prerequisite = subset.is_none().then(|| (own, chains[own].steps.len() as u32));
            chains.push(OperationChain { steps: vec![step], prerequisite, optional: true });
        }
    }
    chains
}

impl<'s, 'h> Search<'s, 'h> {
    fn new(history: &'s dyn ErasedHistory<'h>, subset: Option<&'s [u32]>) -> Self {
        Search {
            history,
            subset,
            chains: build_chains(history, subset),
            states: history.new_state_table(),
            visited: Interner::default(),
            memo: HashTable::new(),
            order: Vec::new(),
            furthest: (0, 0),
        }
    }

    fn should_check_result(&self, step: u32) -> bool {
        self.subset.is_none_or(|subset| subset.binary_search(&step).is_ok())
    }

    /// Returns whether a valid order exists, or `None` if the budget runs out.
    fn run(&mut self, budget: Budget) -> Option<bool> {
        let state = self.states.initial_state();
        let mut start = SearchState { progress: vec![0; self.chains.len()].into(), state };
        self.apply_matching_reads(&mut start);
        if self.is_done(&start) {
            return Some(true);
        }
        self.visited.intern((start.state, start.progress.clone()));
        let mut stack = vec![SearchFrame { config: start, next: 0, ordered: self.order.len() }];
        let mut remaining = budget.0;
        while let Some(top) = stack.last_mut() {
            remaining = remaining.checked_sub(1)?;
            self.order.truncate(top.ordered);
            let chain = top.next;
            if chain == self.chains.len() {
                stack.pop();
                continue;
            }
            top.next += 1;
            let at = top.config.progress.clone();
            let config = SearchState { progress: at, state: top.config.state };
            let Some(mut next) = self.advance(config, chain) else { continue };
            self.apply_matching_reads(&mut next);
            if self.is_done(&next) {
                return Some(true);
            }
            let next_id = self.visited.len() as u32;
            if self.visited.intern((next.state, next.progress.clone())) == next_id {
                stack.push(SearchFrame { config: next, next: 0, ordered: self.order.len() });
            }
        }
        Some(false)
    }

    fn is_done(&self, config: &SearchState) -> bool {
        let mut chains = self.chains.iter().zip(&config.progress);
        chains.all(|(chain, &at)| chain.optional || at as usize == chain.steps.len())
    }

    /// Applies the next operation of a chain, or returns `None` if the operation cannot take
    /// effect.
    fn advance(&mut self, mut config: SearchState, chain: usize) -> Option<SearchState> {
        let OperationChain { steps, prerequisite: after, .. } = &self.chains[chain];
        let step = *steps.get(config.progress[chain] as usize)?;
        if after.is_some_and(|(other, least)| config.progress[other] < least) {
            return None;
        }
        let Some(state) = self.next_state(config.state, step) else {
            if self.order.len() >= self.furthest.0 {
                self.furthest = (self.order.len(), step);
            }
            return None;
        };
        if self.chains[chain].optional && state == config.state {
            return None;
        }
        config.progress[chain] += 1;
        config.state = state;
        self.order.push(step);
        Some(config)
    }

    fn next_state(&mut self, state: u32, step: u32) -> Option<u32> {
        let key = u64::from(state) << 32 | u64::from(step);
        let hash = crate::hashing::hash_value(&key);
        if let Some(entry) = self.memo.find(hash, |entry| entry.0 == key) {
            return entry.1;
        }
        let next = self.states.next_state(state, step as usize, self.should_check_result(step));
        self.memo.insert_unique(hash, (key, next), |entry| crate::hashing::hash_value(&entry.0));
        next
    }

    /// Greedily applies every read-only operation whose result matches the current state.
    fn apply_matching_reads(&mut self, config: &mut SearchState) {
        let mut moved = true;
        while moved {
            moved = false;
            for chain in 0..self.chains.len() {
                while let Some(&step) =
                    self.chains[chain].steps.get(config.progress[chain] as usize)
                {
                    let is_read_only =
                        self.should_check_result(step) && self.states.is_read_only(step as usize);
                    if !is_read_only || self.next_state(config.state, step) != Some(config.state) {
                        break;
                    }
                    config.progress[chain] += 1;
                    self.order.push(step);
                    moved = true;
                }
            }
        }
    }

    fn take_success_verdict(&mut self) -> Verdict {
        let operations = std::mem::take(&mut self.order).into_iter().map(OperationIndex).collect();
        Verdict::Ok(Order { parts: vec![PartitionOrder { part: None, operations }] })
    }

    fn build_evidence(&self) -> Evidence {
        let (window, message) = match self.minimal_window() {
            Some(window) => {
                let descriptions: Vec<String> = window
                    .iter()
                    .take(LISTED_MAX)
                    .map(|&step| self.describe_operation(step))
                    .collect();
                let more = if window.len() > LISTED_MAX { " and others" } else { "" };
                let message = format!(
                    "no valid order of {}{more} respects the program order of every process.",
                    descriptions.join(", ")
                );
                (window, message)
            }
            None => {
                let step = self.furthest.1;
                let message = format!(
                    "no order that respects the program order of every process explains all \
                     results; the search got stuck at {}.",
                    self.describe_operation(step)
                );
                (vec![step], message)
            }
        };
        let last = if window.contains(&self.furthest.1) { self.furthest.1 } else { window[0] };
        Evidence {
            reason: "no-order",
            part: None,
            window: window.into_iter().map(OperationIndex).collect(),
            unexplained: OperationIndex(last),
            contradicted_by: None,
            links: Vec::new(),
            refusals: Vec::new(),
            cut_short: false,
            sentence: MessageTemplate::new(message),
        }
    }

    /// Returns a minimal set of operations that has no valid order, or `None` if the history is too
    /// long or the search is inconclusive.
    fn minimal_window(&self) -> Option<Vec<u32>> {
        let is_completed = |step: &u32| self.history.call_info(*step as usize).completed.is_some();
        let all: Vec<u32> = (0..self.history.len() as u32).filter(is_completed).collect();
        let is_violation = |subset: &[u32]| {
            let found = Search::new(self.history, Some(subset)).run(WINDOW_BUDGET);
            found.map(|order| !order)
        };
        let is_confirmed = self.history.len() <= WINDOW_MAX && is_violation(&all) == Some(true);
        is_confirmed.then(|| minimize_failing_set(all, is_violation, || true).0)
    }

    fn describe_operation(&self, step: u32) -> String {
        self.history.describe_operation(OperationIndex(step))
    }
}
