//! Checks sequential consistency by searching for a total order that respects each process's
//! program order, but not necessarily real time.
//!
//! The check is exact. Partitions are checked together because sequential consistency is not
//! compositional.

use crate::fixed::{FixedMap, Interner};
use crate::history::History;
use crate::linear::fewest;
use crate::model::Model;
use crate::said::{Call, Of, Said, States};
use crate::sentence::Sentence;
use crate::verdict::{Budget, Evidence, OperationIndex, Order, PartOrder, Verdict};
use hashbrown::HashTable;

/// A sequence of operations that must take effect in order.
struct Line {
    steps: Vec<u32>,
    /// The index of another chain, and how many of its operations must take effect before this
    /// chain starts.
    after: Option<(usize, u32)>,
    /// Whether the chain's operation may be omitted from the order.
    optional: bool,
}

/// Maximum history length for which a minimal violating subset is computed.
const WINDOW_MAX: usize = 64;

/// The budget for each search while minimizing the violating subset.
const WINDOW_BUDGET: Budget = Budget(20_000);

/// Maximum number of operations listed in a violation message.
const NAMED_MAX: usize = 8;

struct Configuration {
    /// The number of operations applied from each chain.
    at: Box<[u32]>,
    state: u32,
}

struct Frame {
    here: Configuration,
    next: usize,
    ordered: usize,
}

struct Search<'s, 'h> {
    said: &'s dyn Said<'h>,
    /// If set, only the results of these operations are checked. All other operations may take
    /// effect at any time or never, with any result.
    held: Option<&'s [u32]>,
    lines: Vec<Line>,
    states: Box<dyn States + 'h>,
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
    search(&Of::<M>(history), budget)
}

fn search(said: &dyn Said<'_>, budget: Budget) -> Verdict {
    let mut search = Search::new(said, None);
    match search.run(budget) {
        None => Verdict::Undecided,
        Some(true) => search.done(),
        Some(false) => Verdict::Violated(search.evidence()),
    }
}

fn lines(said: &dyn Said<'_>, held: Option<&[u32]>) -> Vec<Line> {
    let mut lines: Vec<Line> = Vec::new();
    let mut of_process = FixedMap::default();
    for step in 0..said.len() as u32 {
        let Call { process, completed, failed, .. } = said.call(step as usize);
        let own = *of_process.entry(process).or_insert_with(|| {
            lines.push(Line { steps: Vec::new(), after: None, optional: false });
            lines.len() - 1
        });
        let counts = held.is_none_or(|held| held.binary_search(&step).is_ok());
        if completed.is_some() && counts {
            lines[own].steps.push(step);
        } else if !failed {
            let after = held.is_none().then(|| (own, lines[own].steps.len() as u32));
            lines.push(Line { steps: vec![step], after, optional: true });
        }
    }
    lines
}

impl<'s, 'h> Search<'s, 'h> {
    fn new(said: &'s dyn Said<'h>, held: Option<&'s [u32]>) -> Self {
        Search {
            said,
            held,
            lines: lines(said, held),
            states: said.states(),
            visited: Interner::default(),
            memo: HashTable::new(),
            order: Vec::new(),
            furthest: (0, 0),
        }
    }

    fn is_told(&self, step: u32) -> bool {
        self.held.is_none_or(|held| held.binary_search(&step).is_ok())
    }

    /// Returns whether a valid order exists, or `None` if the budget runs out.
    fn run(&mut self, budget: Budget) -> Option<bool> {
        let state = self.states.first();
        let mut start = Configuration { at: vec![0; self.lines.len()].into(), state };
        self.look(&mut start);
        if self.is_done(&start) {
            return Some(true);
        }
        self.visited.intern((start.state, start.at.clone()));
        let mut stack = vec![Frame { here: start, next: 0, ordered: self.order.len() }];
        let mut left = budget.0;
        while let Some(top) = stack.last_mut() {
            left = left.checked_sub(1)?;
            self.order.truncate(top.ordered);
            let line = top.next;
            if line == self.lines.len() {
                stack.pop();
                continue;
            }
            top.next += 1;
            let at = top.here.at.clone();
            let here = Configuration { at, state: top.here.state };
            let Some(mut next) = self.advance(here, line) else { continue };
            self.look(&mut next);
            if self.is_done(&next) {
                return Some(true);
            }
            let known = self.visited.len() as u32;
            if self.visited.intern((next.state, next.at.clone())) == known {
                stack.push(Frame { here: next, next: 0, ordered: self.order.len() });
            }
        }
        Some(false)
    }

    fn is_done(&self, here: &Configuration) -> bool {
        let mut lines = self.lines.iter().zip(&here.at);
        lines.all(|(line, &at)| line.optional || at as usize == line.steps.len())
    }

    /// Applies the next operation of a chain, or returns `None` if the operation cannot take
    /// effect.
    fn advance(&mut self, mut here: Configuration, line: usize) -> Option<Configuration> {
        let Line { steps, after, .. } = &self.lines[line];
        let step = *steps.get(here.at[line] as usize)?;
        if after.is_some_and(|(other, least)| here.at[other] < least) {
            return None;
        }
        let Some(state) = self.after(here.state, step) else {
            if self.order.len() >= self.furthest.0 {
                self.furthest = (self.order.len(), step);
            }
            return None;
        };
        if self.lines[line].optional && state == here.state {
            return None;
        }
        here.at[line] += 1;
        here.state = state;
        self.order.push(step);
        Some(here)
    }

    fn after(&mut self, state: u32, step: u32) -> Option<u32> {
        let key = u64::from(state) << 32 | u64::from(step);
        let hash = crate::fixed::hash_of(&key);
        if let Some(entry) = self.memo.find(hash, |entry| entry.0 == key) {
            return entry.1;
        }
        let next = self.states.after(state, step as usize, self.is_told(step));
        self.memo.insert_unique(hash, (key, next), |entry| crate::fixed::hash_of(&entry.0));
        next
    }

    /// Greedily applies every read-only operation whose result matches the current state.
    fn look(&mut self, here: &mut Configuration) {
        let mut moved = true;
        while moved {
            moved = false;
            for line in 0..self.lines.len() {
                while let Some(&step) = self.lines[line].steps.get(here.at[line] as usize) {
                    let looks = self.is_told(step) && self.states.looks(step as usize);
                    if !looks || self.after(here.state, step) != Some(here.state) {
                        break;
                    }
                    here.at[line] += 1;
                    self.order.push(step);
                    moved = true;
                }
            }
        }
    }

    fn done(&mut self) -> Verdict {
        let operations = std::mem::take(&mut self.order).into_iter().map(OperationIndex).collect();
        Verdict::Ok(Order { parts: vec![PartOrder { part: None, operations }] })
    }

    fn evidence(&self) -> Evidence {
        let (window, sentence) = match self.window() {
            Some(window) => {
                let named: Vec<String> =
                    window.iter().take(NAMED_MAX).map(|&step| self.name(step)).collect();
                let more = if window.len() > NAMED_MAX { " and others" } else { "" };
                let sentence = format!(
                    "no valid order of {}{more} respects the program order of every process.",
                    named.join(", ")
                );
                (window, sentence)
            }
            None => {
                let step = self.furthest.1;
                let sentence = format!(
                    "no order that respects the program order of every process explains all results; the search got stuck at {}.",
                    self.name(step)
                );
                (vec![step], sentence)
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
            sentence: Sentence::new(sentence),
        }
    }

    /// Returns a minimal set of operations that has no valid order, or `None` if the history is too
    /// long or the search is inconclusive.
    fn window(&self) -> Option<Vec<u32>> {
        let answered = |step: &u32| self.said.call(*step as usize).completed.is_some();
        let all: Vec<u32> = (0..self.said.len() as u32).filter(answered).collect();
        let is_bad = |held: &[u32]| {
            let found = Search::new(self.said, Some(held)).run(WINDOW_BUDGET);
            found.map(|order| !order)
        };
        let known = self.said.len() <= WINDOW_MAX && is_bad(&all) == Some(true);
        known.then(|| fewest(all, is_bad, || true).0)
    }

    fn name(&self, step: u32) -> String {
        self.said.spoken(OperationIndex(step))
    }
}
