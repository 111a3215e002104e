//! The linearizability checker. It searches for a total order in which each operation takes effect
//! between its invocation and its completion, and in which the model produces every observed
//! result.
//!
//! The verdict is exact. A completed operation takes effect exactly once, and a failed operation
//! never does. An operation with an unknown outcome may take effect at any time after its
//! invocation, or never.

mod cells;
mod diagnosis;
mod explain;
mod growth;
mod mask;
mod part;
mod search;
mod shelf;
mod source;
mod states;

use crate::history::History;
use crate::model::Model;
use crate::verdict::{Budget, Evidence, Order, PartOrder, Verdict};
pub(crate) use explain::fewest;
pub use explain::{Explanation, explain};

use cells::Cells;
use diagnosis::diagnose;
use mask::Wide;
use part::{Members, Part};
use search::{Barrier, Found, Search};
use source::Typed;

/// A configurable linearizability checker, for cases where the defaults of [`linearizable`] are not
/// suitable.
///
/// ```
/// use squall_check::{History, Linearizability, Register, RegisterAnswer, RegisterOp};
///
/// let mut history = History::default();
/// history.complete(1, RegisterOp::Read, RegisterAnswer::Value(7), 1, 2);
/// let judge = Linearizability::<Register> { first: 7, ..Linearizability::default() };
/// assert_eq!(judge.holds(&history), Some(true));
/// ```
pub struct Linearizability<M: Model> {
    /// The state before the first operation. Defaults to the model's initial state.
    pub first: M::State,
    /// The maximum number of search steps for reaching a verdict.
    pub budget: Budget,
    /// The maximum number of additional search steps for collecting evidence.
    pub evidence: Budget,
    /// The maximum error of each clock that produced the positions. Operations that might have
    /// overlapped are treated as concurrent.
    pub clock_error: u64,
}

impl<M: Model> Default for Linearizability<M> {
    fn default() -> Self {
        let (budget, evidence) = (Budget::default(), EVIDENCE);
        Linearizability { first: M::initial(), budget, evidence, clock_error: 0 }
    }
}

/// The default budget for collecting evidence, which takes a fraction of a second.
const EVIDENCE: Budget = Budget(1_000_000);

impl<M: Model> Linearizability<M> {
    /// Checks whether `history` is linearizable. Each partition of the model's state is checked
    /// independently.
    #[must_use]
    pub fn judge(&self, history: &History<M::Operation, M::Answer>) -> Verdict {
        self.judge_in_turns(history, TURN)
    }

    fn judge_in_turns(&self, history: &History<M::Operation, M::Answer>, turn: u64) -> Verdict {
        let tell = |job: &Job<'_, '_>, barrier: &Barrier| {
            Some(Box::new(diagnose(job, barrier, self.evidence)))
        };
        match self.decide(history, turn, &tell) {
            Ok(Some(order)) => Verdict::Ok(order),
            Ok(None) => Verdict::Undecided,
            Err(evidence) => Verdict::Violated(*evidence.expect("on_failure always returns evidence")),
        }
    }

    /// Returns whether `history` is linearizable, without collecting evidence. Returns `None` if
    /// the budget runs out.
    #[must_use]
    pub fn holds(&self, history: &History<M::Operation, M::Answer>) -> Option<bool> {
        match self.decide(history, TURN, &|_, _| None) {
            Ok(order) => order.map(|_| true),
            Err(_) => Some(false),
        }
    }

    /// Explains a violation that [`Linearizability::check`] found in `history`. Returns `None` if
    /// the evidence budget runs out.
    #[must_use]
    pub fn explain(
        &self,
        history: &History<M::Operation, M::Answer>,
        evidence: &Evidence,
    ) -> Option<Explanation> {
        explain::explain_from(&self.source(history), evidence, self.evidence)
    }

    fn source<'h>(&self, history: &'h History<M::Operation, M::Answer>) -> Typed<'h, M> {
        let clock_gap = self.clock_error.saturating_mul(2);
        Typed { history, first: self.first.clone(), clock_gap }
    }

    fn decide(
        &self,
        history: &History<M::Operation, M::Answer>,
        turn: u64,
        tell: &Tell<'_>,
    ) -> Result<Option<Order>, Option<Box<Evidence>>> {
        let source = self.source(history);
        let members = Members::new(&source, &|_| true);
        decide(&mut members.parts(&source), self.budget, turn, tell)
    }
}

/// Checks whether `history` is linearizable. Each partition of the model's state is checked
/// independently.
///
/// All partitions share `budget` search steps. They are searched round-robin with a growing
/// quantum, so a hard partition does not delay finding an obvious violation in another. Collecting
/// evidence has a separate budget.
///
/// ```
/// use squall_check::{Budget, History, Register, RegisterAnswer, RegisterOp, Verdict,
/// linearizable};
///
/// let mut history = History::default();
/// history.complete(1, RegisterOp::Write(5), RegisterAnswer::Ok, 1, 4);
/// history.complete(2, RegisterOp::Read, RegisterAnswer::Value(5), 2, 3);
/// assert!(matches!(linearizable::<Register>(&history, Budget::default()), Verdict::Ok(_)));
/// ```
#[must_use]
pub fn linearizable<M: Model>(
    history: &History<M::Operation, M::Answer>,
    budget: Budget,
) -> Verdict {
    linearizable_in_turns::<M>(history, budget, TURN)
}

/// Like [`linearizable`], but gives each partition `quantum` search steps in the first round. The
/// value-based algorithms run only after that round, so a small quantum exercises them on small
/// histories too.
#[must_use]
pub fn linearizable_in_turns<M: Model>(
    history: &History<M::Operation, M::Answer>,
    budget: Budget,
    turn: u64,
) -> Verdict {
    Linearizability::<M> { budget, ..Linearizability::default() }.judge_in_turns(history, turn)
}

/// Returns the verdict of [`linearizable`] without evidence, or `None` if the budget runs out. For
/// short non-linearizable histories, collecting evidence takes as long as the search itself.
///
/// ```
/// use squall_check::{Budget, History, Register, RegisterAnswer, RegisterOp, is_linearizable};
///
/// let mut history = History::default();
/// history.complete(1, RegisterOp::Write(5), RegisterAnswer::Ok, 1, 2);
/// history.complete(2, RegisterOp::Read, RegisterAnswer::Value(0), 3, 4);
/// assert_eq!(is_linearizable::<Register>(&history, Budget::default()), Some(false));
/// ```
#[must_use]
pub fn is_linearizable<M: Model>(
    history: &History<M::Operation, M::Answer>,
    budget: Budget,
) -> Option<bool> {
    Linearizability::<M> { budget, ..Linearizability::default() }.holds(history)
}

/// A callback that optionally builds the evidence for a non-linearizable partition.
type Tell<'t> = dyn Fn(&Job<'_, '_>, &Barrier) -> Option<Box<Evidence>> + 't;

/// Returns a linearization of every partition, or `Ok(None)` if the budget runs out. For the first
/// non-linearizable partition found, returns the result of `on_failure` as the error.
fn decide<'s>(
    parts: &mut dyn Iterator<Item = Part<'s>>,
    budget: Budget,
    turn: u64,
    tell: &Tell<'_>,
) -> Result<Option<Order>, Option<Box<Evidence>>> {
    let mut left = budget.0;
    let (mut orders, mut others) = (Vec::new(), Vec::new());
    for part in parts {
        // When there are many partitions, nearly all are small and easy. Solving them one at a time
        // reuses the same memory.
        if part.steps.len() <= SMALL {
            let mut job = Job::new(&part);
            match job.run(turn, &mut left) {
                Some(Ok(order)) => {
                    orders.push(Some(part.in_order(&order)));
                    continue;
                }
                Some(Err(barrier)) => return Err(tell(&job, &barrier)),
                None => {}
            }
        }
        orders.push(None);
        others.push(part);
    }
    let Some(settled) = settle(&others, left, turn, tell)? else { return Ok(None) };
    let mut settled = settled.into_iter();
    let parts = orders.into_iter().map(|order| order.or_else(|| settled.next()));
    let parts = parts.map(|order| order.expect("every deferred partition has an order"));
    Ok(Some(Order { parts: parts.collect() }))
}

/// The number of search steps that each partition gets in the first round.
const TURN: u64 = 512;

/// Partitions with at most this many operations are tried immediately, before the round-robin
/// search.
const SMALL: usize = 64;

/// Searches the harder partitions round-robin, quadrupling the quantum after each round.
fn settle(
    parts: &[Part<'_>],
    mut left: u64,
    mut turn: u64,
    tell: &Tell<'_>,
) -> Result<Option<Vec<PartOrder>>, Option<Box<Evidence>>> {
    let mut jobs: Vec<Job<'_, '_>> = parts.iter().map(Job::new).collect();
    while jobs.iter().any(|job| job.order.is_none()) {
        if left == 0 {
            return Ok(None);
        }
        for job in jobs.iter_mut().filter(|job| job.order.is_none()) {
            match job.run(turn, &mut left).or_else(|| job.look_closer(left)) {
                Some(Ok(order)) => job.order = Some(order),
                Some(Err(barrier)) => return Err(tell(job, &barrier)),
                None => {}
            }
        }
        turn = turn.saturating_mul(4);
    }
    Ok(Some(jobs.into_iter().map(Job::finish).collect()))
}

/// A search that uses the narrowest bitmask type that fits the partition.
enum Masked<'p, 's> {
    Narrow(Search<'p, 's, u64>),
    Medium(Search<'p, 's, u128>),
    Wide(Search<'p, 's, Wide>),
}

impl<'p, 's> Masked<'p, 's> {
    fn new(part: &'p Part<'s>, cells: Option<&'p Cells<'s>>) -> Self {
        match part.width() {
            0..=64 => Masked::Narrow(Search::new(part, cells)),
            65..=128 => Masked::Medium(Search::new(part, cells)),
            _ => Masked::Wide(Search::new(part, cells)),
        }
    }
}

/// Finds the index of the return that ends the shortest non-linearizable prefix, and whether that
/// index is exact.
///
/// The full search failed at return `at`, but it knew the eventual results of open operations, so
/// the prefix may end later. If the `remaining` budget runs out, the index is only an estimate.
fn bad_prefix(part: &Part<'_>, at: u32, left: &mut u64) -> (u32, bool) {
    let (mut low, mut high, mut gap) = (at, part.returns.len() as u32 - 1, 0);
    let mut found = false;
    while low < high {
        let until = if found { low + (high - low) / 2 } else { (low + gap).min(high) };
        let cost = u64::from(until) + 1;
        if *left < cost {
            return (if found { high } else { at }, false);
        }
        *left -= cost;
        let prefix = part.reduced(until, &|_| false);
        match Job::new(&prefix).settle(left) {
            Some(Err(_)) => (high, found) = (until, true),
            Some(Ok(_)) => low = until + 1,
            None => return (if found { high } else { at }, false),
        }
        gap = gap * 2 + 1;
    }
    (high, true)
}

struct Job<'p, 's> {
    part: &'p Part<'s>,
    search: Masked<'p, 's>,
    order: Option<Vec<u32>>,
    closer: bool,
}

impl<'p, 's> Job<'p, 's> {
    fn new(part: &'p Part<'s>) -> Self {
        Job { part, search: Masked::new(part, None), order: None, closer: false }
    }

    /// Continues the search for at most `quantum` steps, and deducts the steps used from
    /// `remaining`.
    fn run(&mut self, turn: u64, left: &mut u64) -> Option<Found> {
        let given = turn.min(*left);
        let mut allowance = given;
        let found = match &mut self.search {
            Masked::Narrow(search) => search.run(&mut allowance),
            Masked::Medium(search) => search.run(&mut allowance),
            Masked::Wide(search) => search.run(&mut allowance),
        };
        *left -= given - allowance;
        found
    }

    /// Searches until there is a result. Returns `None` if the `remaining` budget runs out first.
    fn settle(&mut self, left: &mut u64) -> Option<Found> {
        let mut turn = TURN;
        while *left > 0 {
            let found = self.run(turn, left).or_else(|| self.look_closer(*left));
            if found.is_some() {
                return found;
            }
            turn = *left;
        }
        None
    }

    /// Runs the value-based algorithms, at most once per job. They either decide the partition or
    /// restart the search with extra pruning. Most partitions are solved quickly without them.
    ///
    /// This costs about one step per operation, and is skipped if the `remaining` budget is smaller
    /// than that.
    fn look_closer(&mut self, left: u64) -> Option<Found> {
        if self.closer || left < self.part.steps.len() as u64 {
            return None;
        }
        self.closer = true;
        let part = self.part;
        if let Some(found) = shelf::settle(part) {
            return Some(found.map_err(Barrier::Shelf));
        }
        if let Some(found) = growth::settle(part) {
            return Some(found.map_err(Barrier::Growth));
        }
        let cells = part.cells.get_or_init(|| Cells::new(part));
        if let Some(clash) = cells.clash(part) {
            return Some(Err(Barrier::Clash(clash)));
        }
        if cells.has_unique() {
            self.search = Masked::new(part, Some(cells));
        }
        cells.order(part).map(Ok)
    }

    /// Returns the formatted model states that the search reached just before return `due`.
    fn states_at(&self, due: u32) -> Vec<String> {
        match &self.search {
            Masked::Narrow(search) => search.states_at(due),
            Masked::Medium(search) => search.states_at(due),
            Masked::Wide(search) => search.states_at(due),
        }
    }

    /// Returns the model's reasons for rejecting the result of return `due` in the states that the
    /// search reached.
    fn refusals(&self, due: u32) -> Vec<String> {
        match &self.search {
            Masked::Narrow(search) => search.refusals(due),
            Masked::Medium(search) => search.refusals(due),
            Masked::Wide(search) => search.refusals(due),
        }
    }

    fn finish(self) -> PartOrder {
        let order = self.order.expect("every job has ended with an order");
        self.part.in_order(&order)
    }
}
