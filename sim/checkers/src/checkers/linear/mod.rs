//! The linearizability checker. It searches for a total order in which each operation takes effect
//! between its invocation and its completion, and in which the model produces every observed
//! result.
//!
//! The verdict is exact. A completed operation takes effect exactly once, and a failed operation
//! never does. An operation with an unknown outcome may take effect at any time after its
//! invocation, or never.

mod containers;
mod diagnosis;
mod explain;
mod grow_only;
mod mask;
mod partition;
mod search;
mod source;
mod states;
mod values;

use crate::history::History;
use crate::model::Model;
use crate::verdict::{Budget, Evidence, Order, PartitionOrder, Verdict};
pub(crate) use explain::minimize_failing_set;
pub use explain::{Explanation, explain};

use diagnosis::diagnose;
use mask::WideMask;
use partition::{Partition, PartitionIndex};
use search::{Search, SearchFailure, SearchResult};
use source::TypedSource;
use values::ValueTable;

/// A configurable linearizability checker, for cases where the defaults of [`linearizable`] are not
/// suitable.
///
/// ```
/// # use squall_checkers as squall_check;
/// use squall_check::{History, Linearizability, Register, RegisterAnswer, RegisterOp};
///
/// let mut history = History::default();
/// history.complete(1, RegisterOp::Read, RegisterAnswer::Value(7), 1, 2);
/// let checker = Linearizability::<Register> { first: 7, ..Linearizability::default() };
/// assert_eq!(checker.holds(&history), Some(true));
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
        let (budget, evidence) = (Budget::default(), DEFAULT_EVIDENCE_BUDGET);
        Linearizability { first: M::initial(), budget, evidence, clock_error: 0 }
    }
}

/// The default budget for collecting evidence, which takes a fraction of a second.
const DEFAULT_EVIDENCE_BUDGET: Budget = Budget(1_000_000);

impl<M: Model> Linearizability<M> {
    /// Checks whether `history` is linearizable. Each partition of the model's state is checked
    /// independently.
    #[must_use]
    pub fn check(&self, history: &History<M::Operation, M::Answer>) -> Verdict {
        self.check_with_quantum(history, INITIAL_QUANTUM)
    }

    fn check_with_quantum(
        &self,
        history: &History<M::Operation, M::Answer>,
        quantum: u64,
    ) -> Verdict {
        let on_failure = |job: &SearchJob<'_, '_>, failure: &SearchFailure| {
            Some(Box::new(diagnose(job, failure, self.evidence)))
        };
        match self.find_linearization(history, quantum, &on_failure) {
            Ok(Some(order)) => Verdict::Ok(order),
            Ok(None) => Verdict::Undecided,
            Err(evidence) => {
                Verdict::Violated(*evidence.expect("on_failure always returns evidence"))
            }
        }
    }

    /// Returns whether `history` is linearizable, without collecting evidence. Returns `None` if
    /// the budget runs out.
    #[must_use]
    pub fn holds(&self, history: &History<M::Operation, M::Answer>) -> Option<bool> {
        match self.find_linearization(history, INITIAL_QUANTUM, &|_, _| None) {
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
        explain::explain_from_source(&self.history_source(history), evidence, self.evidence)
    }

    fn history_source<'h>(
        &self,
        history: &'h History<M::Operation, M::Answer>,
    ) -> TypedSource<'h, M> {
        let clock_gap = self.clock_error.saturating_mul(2);
        TypedSource { history, initial_state: self.first.clone(), max_clock_skew: clock_gap }
    }

    fn find_linearization(
        &self,
        history: &History<M::Operation, M::Answer>,
        quantum: u64,
        on_failure: &FailureHandler<'_>,
    ) -> Result<Option<Order>, Option<Box<Evidence>>> {
        let source = self.history_source(history);
        let members = PartitionIndex::new(&source, &|_| true);
        linearize_partitions(&mut members.partitions(&source), self.budget, quantum, on_failure)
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
/// # use squall_checkers as squall_check;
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
    linearizable_with_quantum::<M>(history, budget, INITIAL_QUANTUM)
}

/// Like [`linearizable`], but gives each partition `quantum` search steps in the first round. The
/// value-based algorithms run only after that round, so a small quantum exercises them on small
/// histories too.
#[must_use]
pub fn linearizable_with_quantum<M: Model>(
    history: &History<M::Operation, M::Answer>,
    budget: Budget,
    quantum: u64,
) -> Verdict {
    Linearizability::<M> { budget, ..Linearizability::default() }
        .check_with_quantum(history, quantum)
}

/// Returns the verdict of [`linearizable`] without evidence, or `None` if the budget runs out. For
/// short non-linearizable histories, collecting evidence takes as long as the search itself.
///
/// ```
/// # use squall_checkers as squall_check;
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
type FailureHandler<'t> = dyn Fn(&SearchJob<'_, '_>, &SearchFailure) -> Option<Box<Evidence>> + 't;

/// Returns a linearization of every partition, or `Ok(None)` if the budget runs out. For the first
/// non-linearizable partition found, returns the result of `on_failure` as the error.
fn linearize_partitions<'s>(
    partitions: &mut dyn Iterator<Item = Partition<'s>>,
    budget: Budget,
    quantum: u64,
    on_failure: &FailureHandler<'_>,
) -> Result<Option<Order>, Option<Box<Evidence>>> {
    let mut remaining = budget.0;
    let (mut orders, mut deferred) = (Vec::new(), Vec::new());
    for partition in partitions {
        // When there are many partitions, nearly all are small and easy. Solving them one at a time
        // reuses the same memory.
        if partition.steps.len() <= MAX_SMALL_PARTITION {
            let mut job = SearchJob::new(&partition);
            match job.run(quantum, &mut remaining) {
                Some(Ok(order)) => {
                    orders.push(Some(partition.to_order(&order)));
                    continue;
                }
                Some(Err(failure)) => return Err(on_failure(&job, &failure)),
                None => {}
            }
        }
        orders.push(None);
        deferred.push(partition);
    }
    let Some(deferred_orders) = search_round_robin(&deferred, remaining, quantum, on_failure)?
    else {
        return Ok(None);
    };
    let mut deferred_orders = deferred_orders.into_iter();
    let partitions = orders.into_iter().map(|order| order.or_else(|| deferred_orders.next()));
    let partitions = partitions.map(|order| order.expect("every deferred partition has an order"));
    Ok(Some(Order { parts: partitions.collect() }))
}

/// The number of search steps that each partition gets in the first round.
const INITIAL_QUANTUM: u64 = 512;

/// Partitions with at most this many operations are tried immediately, before the round-robin
/// search.
const MAX_SMALL_PARTITION: usize = 64;

/// Searches the harder partitions round-robin, quadrupling the quantum after each round.
fn search_round_robin(
    partitions: &[Partition<'_>],
    mut remaining: u64,
    mut quantum: u64,
    on_failure: &FailureHandler<'_>,
) -> Result<Option<Vec<PartitionOrder>>, Option<Box<Evidence>>> {
    let mut jobs: Vec<SearchJob<'_, '_>> = partitions.iter().map(SearchJob::new).collect();
    while jobs.iter().any(|job| job.order.is_none()) {
        if remaining == 0 {
            return Ok(None);
        }
        for job in jobs.iter_mut().filter(|job| job.order.is_none()) {
            match job.run(quantum, &mut remaining).or_else(|| job.try_fast_paths(remaining)) {
                Some(Ok(order)) => job.order = Some(order),
                Some(Err(failure)) => return Err(on_failure(job, &failure)),
                None => {}
            }
        }
        quantum = quantum.saturating_mul(4);
    }
    Ok(Some(jobs.into_iter().map(SearchJob::into_order).collect()))
}

/// A search that uses the narrowest bitmask type that fits the partition.
enum SizedSearch<'p, 's> {
    Narrow(Search<'p, 's, u64>),
    Medium(Search<'p, 's, u128>),
    Wide(Search<'p, 's, WideMask>),
}

impl<'p, 's> SizedSearch<'p, 's> {
    fn new(partition: &'p Partition<'s>, values: Option<&'p ValueTable<'s>>) -> Self {
        match partition.mask_width() {
            0..=64 => SizedSearch::Narrow(Search::new(partition, values)),
            65..=128 => SizedSearch::Medium(Search::new(partition, values)),
            _ => SizedSearch::Wide(Search::new(partition, values)),
        }
    }
}

/// Finds the index of the return that ends the shortest non-linearizable prefix, and whether that
/// index is exact.
///
/// The full search failed at return `at`, but it knew the eventual results of open operations, so
/// the prefix may end later. If the `remaining` budget runs out, the index is only an estimate.
fn find_shortest_bad_prefix(
    partition: &Partition<'_>,
    at: u32,
    remaining: &mut u64,
) -> (u32, bool) {
    let (mut low, mut high, mut gap) = (at, partition.returns.len() as u32 - 1, 0);
    let mut found = false;
    while low < high {
        let until = if found { low + (high - low) / 2 } else { (low + gap).min(high) };
        let cost = u64::from(until) + 1;
        if *remaining < cost {
            return (if found { high } else { at }, false);
        }
        *remaining -= cost;
        let prefix = partition.relaxed_prefix(until, &|_| false);
        match SearchJob::new(&prefix).run_to_completion(remaining) {
            Some(Err(_)) => (high, found) = (until, true),
            Some(Ok(_)) => low = until + 1,
            None => return (if found { high } else { at }, false),
        }
        gap = gap * 2 + 1;
    }
    (high, true)
}

struct SearchJob<'p, 's> {
    partition: &'p Partition<'s>,
    search: SizedSearch<'p, 's>,
    order: Option<Vec<u32>>,
    tried_fast_paths: bool,
}

impl<'p, 's> SearchJob<'p, 's> {
    fn new(partition: &'p Partition<'s>) -> Self {
        SearchJob {
            partition,
            search: SizedSearch::new(partition, None),
            order: None,
            tried_fast_paths: false,
        }
    }

    /// Continues the search for at most `quantum` steps, and deducts the steps used from
    /// `remaining`.
    fn run(&mut self, quantum: u64, remaining: &mut u64) -> Option<SearchResult> {
        let granted = quantum.min(*remaining);
        let mut allowance = granted;
        let result = match &mut self.search {
            SizedSearch::Narrow(search) => search.run(&mut allowance),
            SizedSearch::Medium(search) => search.run(&mut allowance),
            SizedSearch::Wide(search) => search.run(&mut allowance),
        };
        *remaining -= granted - allowance;
        result
    }

    /// Searches until there is a result. Returns `None` if the `remaining` budget runs out first.
    fn run_to_completion(&mut self, remaining: &mut u64) -> Option<SearchResult> {
        let mut quantum = INITIAL_QUANTUM;
        while *remaining > 0 {
            let result = self.run(quantum, remaining).or_else(|| self.try_fast_paths(*remaining));
            if result.is_some() {
                return result;
            }
            quantum = *remaining;
        }
        None
    }

    /// Runs the value-based algorithms, at most once per job. They either decide the partition or
    /// restart the search with extra pruning. Most partitions are solved quickly without them.
    ///
    /// This costs about one step per operation, and is skipped if the `remaining` budget is smaller
    /// than that.
    fn try_fast_paths(&mut self, remaining: u64) -> Option<SearchResult> {
        if self.tried_fast_paths || remaining < self.partition.steps.len() as u64 {
            return None;
        }
        self.tried_fast_paths = true;
        let partition = self.partition;
        if let Some(result) = containers::check_container(partition) {
            return Some(result.map_err(SearchFailure::Container));
        }
        if let Some(result) = grow_only::check_grow_only(partition) {
            return Some(result.map_err(SearchFailure::Growth));
        }
        let values = partition.values.get_or_init(|| ValueTable::new(partition));
        if let Some(conflict) = values.find_conflict(partition) {
            return Some(Err(SearchFailure::Value(conflict)));
        }
        if values.has_unique_value() {
            self.search = SizedSearch::new(partition, Some(values));
        }
        values.linearize(partition).map(Ok)
    }

    /// Returns the formatted model states that the search reached just before return `due`.
    fn states_at(&self, due: u32) -> Vec<String> {
        match &self.search {
            SizedSearch::Narrow(search) => search.states_at(due),
            SizedSearch::Medium(search) => search.states_at(due),
            SizedSearch::Wide(search) => search.states_at(due),
        }
    }

    /// Returns the model's reasons for rejecting the result of return `due` in the states that the
    /// search reached.
    fn rejection_reasons(&self, due: u32) -> Vec<String> {
        match &self.search {
            SizedSearch::Narrow(search) => search.rejection_reasons(due),
            SizedSearch::Medium(search) => search.rejection_reasons(due),
            SizedSearch::Wide(search) => search.rejection_reasons(due),
        }
    }

    fn into_order(self) -> PartitionOrder {
        let order = self.order.expect("every job has ended with an order");
        self.partition.to_order(&order)
    }
}
