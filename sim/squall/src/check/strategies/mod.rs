//! `proptest` strategies that generate and shrink plans, faults and workloads.
//!
//! ```
//! use proptest::prelude::*;
//! use squall::example::Copies;
//!
//! const STORM: &str = "
//!     [cluster]
//!     nodes = 1
//!     clients = 2
//!     [chaos]
//!     crash = { every = '1s', down = '100ms..1s' }
//!     [budget]
//!     down = 1
//! ";
//!
//! proptest! {
//!     #![proptest_config(ProptestConfig::with_cases(8))]
//!     // In a test file, add `#[test]` here.
//!     fn it_survives_any_storm(case in squall::check::<Copies>().scenario(STORM).plans()) {
//!         case.holds()?;
//!     }
//! }
//! # fn main() { it_survives_any_storm(); }
//! ```
//!
//! A failing case prints its settings and the report of an ordinary failing test. [`Plans::vary`]
//! also draws settings. [`Check::faults`] and [`Check::workloads`] generate only one part of a
//! plan, for use with [`Case::with_faults`] and [`Case::with_workload`].

mod case_coverage;
mod report;
mod settings;
mod single_run;
mod varied;

pub use varied::{VariedPlanTree, VariedPlans};

use super::failure::Failure;
use super::{Check, runs, vacuity};
use case_coverage::CallSite;
use proptest::strategy::{NewTree, Strategy, ValueTree};
use proptest::test_runner::{TestCaseError, TestRunner};
use report::Shrinking;
use squall_engine::plan::{Plan, PlannedOperation};
use squall_engine::run::{Ending, Outcome};
use squall_engine::scenario::fault::Fault;
use squall_engine::subject::Planner;
use squall_engine::units::{Span, SpanRange};
use squall_explore::{Coverage, FinishedRun};
use std::collections::BTreeSet;
use std::fmt;
use std::panic::Location;
use std::rc::Rc;
use std::sync::Arc;

#[doc(hidden)]
pub use crate::compat::strategies::*;

impl Check {
    /// Returns a strategy that generates complete plans from random seeds, including the scenario's
    /// `[chaos]` faults and client operations. Shrinking removes faults and operations and shortens
    /// faults. The check's own seeds are ignored. If all cases pass, the vacuity rules are applied,
    /// with each case counting as one seed.
    ///
    /// # Panics
    /// Panics if the scenario is invalid.
    #[must_use]
    #[track_caller]
    pub fn plans(self) -> Plans {
        self.build_strategy(ShrinkTargets { faults: true, operations: true })
    }

    /// Returns a strategy that generates the scenario's faults, from both `[[faults]]` and
    /// `[chaos]`. Use it with [`Case::with_faults`].
    ///
    /// # Panics
    /// Panics if the scenario is invalid.
    #[track_caller]
    pub fn faults(self) -> impl Strategy<Value = Vec<Fault>> {
        let plans = self.build_strategy(ShrinkTargets { faults: true, operations: false });
        plans.prop_map(|case| case.plan.faults)
    }

    /// Returns a strategy that generates a list of operations for each client, for use with
    /// [`Case::with_workload`].
    ///
    /// # Panics
    /// Panics if the scenario is invalid.
    #[track_caller]
    pub fn workloads(self) -> impl Strategy<Value = Vec<Vec<PlannedOperation>>> {
        let plans = self.build_strategy(ShrinkTargets { faults: false, operations: true });
        plans.prop_map(|case| case.plan.operations.unwrap_or_default())
    }

    /// Returns the test case for one seed, whose faults or workload can then be replaced.
    ///
    /// # Panics
    /// Panics if the scenario is invalid.
    #[must_use]
    #[track_caller]
    pub fn case(self, seed: u64) -> Case {
        let plans = self.build_strategy(ShrinkTargets { faults: false, operations: false });
        plans.plan_case(seed).unwrap_or_else(|message| panic!("{message}"))
    }

    #[track_caller]
    fn build_strategy(self, parts: ShrinkTargets) -> Plans {
        match Plans::new(self, parts, Location::caller()) {
            Ok(plans) => plans,
            Err(failure) => panic!("{failure}"),
        }
    }
}

/// A test case, consisting of a plan and the protocol that runs it.
#[derive(Clone)]
pub struct Case {
    check: Arc<Check>,
    scenario_text: Arc<str>,
    plan: Plan,
    /// The call site of the strategy that generated this case, or `None` if the test has modified
    /// the case.
    site: Option<CallSite>,
}

impl Case {
    /// Returns the plan that this test case runs.
    #[must_use]
    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    /// Replaces the faults in the plan.
    #[must_use]
    pub fn with_faults(mut self, faults: Vec<Fault>) -> Case {
        self.plan.faults = faults;
        self.site = None;
        self
    }

    /// Replaces the client operations in the plan. `operations` has one list per client.
    #[must_use]
    pub fn with_workload(mut self, operations: Vec<Vec<PlannedOperation>>) -> Case {
        self.plan.operations = Some(operations);
        self.site = None;
        self
    }

    /// Runs the plan and returns the outcome without asserting anything.
    ///
    /// # Errors
    /// Rejects the case, like `prop_assume!`, if the plan is invalid, for example because a fault
    /// depends on another fault that is missing.
    pub fn outcome(&self) -> Result<Outcome, TestCaseError> {
        self.run().map(|run| run.report.outcome)
    }

    fn run(&self) -> Result<FinishedRun, TestCaseError> {
        let rejected = |message: String| TestCaseError::reject(message);
        let subject = self.check.subject;
        subject.check(&self.plan.name, &self.plan).map_err(|error| rejected(error.to_string()))?;
        let run = runs::new_executor(subject).run_without_history(self.plan.clone(), None);
        run.map_err(|error| rejected(error.to_string()))
    }

    /// Runs the plan and fails the test case unless every property held.
    ///
    /// # Errors
    /// Returns an error if a property was violated, a limit was reached or the run was undecided.
    /// An invalid plan rejects the case.
    pub fn holds(&self) -> Result<(), TestCaseError> {
        if let Some(verdict) = single_run::verdict(&self.check) {
            return verdict.map_err(TestCaseError::fail);
        }
        let ending = self.outcome()?.ending;
        if ending != Ending::Passed {
            report::record_failure(self);
        }
        if let Some(site) = self.site {
            case_coverage::record_assertion(site, ending == Ending::Passed);
        }
        match ending {
            Ending::Passed => Ok(()),
            Ending::Violated(violation) => Err(TestCaseError::fail(format!(
                "{} violated at event {}: {}",
                violation.property, violation.event, violation.sentence
            ))),
            Ending::Undecided(message) | Ending::OutOfSteps(message) => {
                Err(TestCaseError::fail(message))
            }
        }
    }
}

/// Selects the parts of a plan that shrinking may remove.
#[derive(Clone, Copy, Debug)]
struct ShrinkTargets {
    faults: bool,
    operations: bool,
}

/// A `proptest` strategy that generates plans. Created by [`Check::plans`].
#[derive(Clone)]
pub struct Plans {
    check: Arc<Check>,
    planner: Rc<Planner<'static>>,
    parts: ShrinkTargets,
    /// Empty coverage for the scenario, cloned for each case.
    coverage: Rc<Coverage>,
    site: CallSite,
}

impl Plans {
    fn new(check: Check, parts: ShrinkTargets, site: CallSite) -> Result<Plans, Failure> {
        if !check.repros.is_empty() {
            return Err(Failure::from_message("proptest needs a scenario, not `.repro`"));
        }
        let planner = Rc::new(check.build_planner()?);
        let coverage = Rc::new(vacuity::empty_coverage(&planner, &check.allowed));
        Ok(Plans { check: Arc::new(check), planner, parts, coverage, site })
    }

    /// Returns the same strategy with further `KEY=VALUE` settings.
    fn with_settings<'a>(&self, more: impl Iterator<Item = &'a String>) -> Result<Plans, Failure> {
        let mut check = Check::clone(&self.check);
        check.settings.extend(more.cloned());
        Plans::new(check, self.parts, self.site)
    }

    fn plan_case(&self, seed: u64) -> Result<Case, String> {
        let plan = self.planner.plan(seed).map_err(|error| error.to_string())?;
        let scenario_text = self.planner.document().text().into();
        Ok(Case { check: self.check.clone(), scenario_text, plan, site: None })
    }

    /// Returns the case for a seed with its operations listed. Clients choose their operations
    /// during the run, so this runs the plan once and also returns that run.
    fn record_case(&self, seed: u64) -> Result<(Case, FinishedRun), String> {
        let mut case = self.plan_case(seed)?;
        let recorded = runs::new_executor(self.check.subject).run_with_decisions(case.plan.clone());
        let (run, decisions) = recorded.map_err(|error| error.to_string())?;
        case.plan.operations = decisions.map(|decisions| decisions.operations);
        case.site = Some(self.site);
        Ok((case, run))
    }
}

impl fmt::Debug for Plans {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Plans").field(&self.planner.document().name()).finish()
    }
}

impl Strategy for Plans {
    type Tree = PlanTree;
    type Value = Case;

    fn new_tree(&self, runner: &mut TestRunner) -> NewTree<Self> {
        let seed = proptest::num::u64::ANY.new_tree(runner)?.current();
        // In this method, errors panic, because returning one would only make proptest generate
        // another case.
        let single_run = single_run::verdict(&self.check);
        if let Some(Err(message)) = single_run {
            panic!("{message}");
        }
        if single_run.is_some() || !self.parts.operations {
            return Ok(PlanTree::new(self.plan_case(seed)?, self.parts));
        }
        let (case, run) = self.record_case(seed)?;
        if Shrinking::is_active() {
            case_coverage::forget_cases(self.site);
            return Ok(PlanTree::new(case, self.parts));
        }
        let mut coverage = Coverage::clone(&self.coverage);
        coverage.add_run(&run);
        let case_result = (&coverage, run.report.outcome.ending == Ending::Passed);
        let cases = runner.config().cases;
        if let Err(failure) =
            case_coverage::record_case(self.site, &run.plan.name, case_result, cases)
        {
            panic!("{failure}");
        }
        Ok(PlanTree::new(case, self.parts))
    }
}

/// The `proptest` value tree of a plan. Shrinking first removes faults and operations in chunks of
/// decreasing size, and then shortens the remaining faults.
#[derive(Clone, Debug)]
pub struct PlanTree {
    original: Case,
    parts: Vec<PlanItem>,
    removed: BTreeSet<PlanItem>,
    /// How many of the remaining items each shrinking step removes, starting at `cursor`.
    chunk_size: usize,
    cursor: usize,
    /// Whether a removal has been accepted since the current pass started.
    made_progress: bool,
    last_step: ShrinkStep,
    /// Set by the first shrinking step.
    shrinking: Option<Arc<Shrinking>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PlanItem {
    Fault(usize),
    Operation { client: usize, index: usize },
}

/// The most recent shrinking step, stored so that it can be undone.
#[derive(Clone, Debug)]
enum ShrinkStep {
    None,
    Removed(Vec<PlanItem>),
    Shortened {
        fault: usize,
        from: SpanRange,
    },
    /// All steps at once. Holds the tree as it was before.
    Minimized(Box<PlanTree>),
}

/// Maximum number of plans that [`PlanTree::minimize`] runs.
const MINIMIZE_RUNS_MAX: usize = 400;

/// Shrinking never makes a fault shorter than this duration.
const MIN_FAULT_DURATION: Span = Span::millis(1);

impl PlanTree {
    fn new(original: Case, targets: ShrinkTargets) -> PlanTree {
        let mut parts = Vec::new();
        if targets.faults {
            parts.extend((0..original.plan.faults.len()).map(PlanItem::Fault));
        }
        if targets.operations {
            for (client, list) in original.plan.operations.iter().flatten().enumerate() {
                parts.extend((0..list.len()).map(|index| PlanItem::Operation { client, index }));
            }
        }
        let (chunk_size, removed) = (parts.len(), BTreeSet::new());
        PlanTree {
            original,
            parts,
            removed,
            chunk_size,
            cursor: 0,
            made_progress: false,
            last_step: ShrinkStep::None,
            shrinking: None,
        }
    }

    /// Shrinks a case that failed [`Case::holds`] in a single step, by running the candidates
    /// itself. proptest allows only four steps per configured case, and `prop_flat_map` needs them
    /// to shrink the settings.
    fn minimize(&mut self) {
        let before = self.clone();
        let failure = |tree: &PlanTree| tree.current().run().ok()?.signature();
        let expected = failure(self);
        for _ in 0..MINIMIZE_RUNS_MAX {
            if !self.take_step() {
                break;
            }
            if failure(self) != expected {
                self.complicate();
            }
        }
        // Leave no steps to try.
        (self.chunk_size, self.cursor) = (0, usize::MAX);
        self.last_step = ShrinkStep::Minimized(Box::new(before));
    }

    fn take_step(&mut self) -> bool {
        if let ShrinkStep::Removed(_) = self.last_step {
            self.made_progress = true;
        }
        self.remove_next_chunk() || self.shorten_next_fault()
    }

    /// Removes the next chunk of items. Returns false if no chunks are left to try.
    fn remove_next_chunk(&mut self) -> bool {
        while self.chunk_size > 0 {
            let remaining: Vec<PlanItem> =
                self.parts.iter().copied().filter(|part| !self.removed.contains(part)).collect();
            if self.cursor < remaining.len() {
                let end = (self.cursor + self.chunk_size).min(remaining.len());
                let next = remaining[self.cursor..end].to_vec();
                self.removed.extend(&next);
                self.last_step = ShrinkStep::Removed(next);
                return true;
            }
            if self.chunk_size > 1 || !self.made_progress {
                self.chunk_size /= 2;
            }
            (self.cursor, self.made_progress) = (0, false);
        }
        false
    }

    /// Halves the duration of the next fault. Returns false if no faults are left to try.
    fn shorten_next_fault(&mut self) -> bool {
        while self.cursor < self.original.plan.faults.len() {
            let fault = self.cursor;
            let duration = self.original.plan.faults[fault].lasts;
            if let Some(duration) = duration
                && duration.high / 2 >= MIN_FAULT_DURATION
                && !self.removed.contains(&PlanItem::Fault(fault))
            {
                let half = SpanRange::new(duration.low / 2, duration.high / 2);
                self.original.plan.faults[fault].lasts = Some(half);
                self.last_step = ShrinkStep::Shortened { fault, from: duration };
                return true;
            }
            self.cursor += 1;
        }
        false
    }
}

impl ValueTree for PlanTree {
    type Value = Case;

    fn current(&self) -> Case {
        let mut case = self.original.clone();
        retain_by_index(&mut case.plan.faults, |fault| {
            !self.removed.contains(&PlanItem::Fault(fault))
        });
        for (client, list) in case.plan.operations.iter_mut().flatten().enumerate() {
            retain_by_index(list, |index| {
                !self.removed.contains(&PlanItem::Operation { client, index })
            });
        }
        case
    }

    fn simplify(&mut self) -> bool {
        let is_first_step = self.shrinking.replace(Shrinking::join()).is_none();
        if is_first_step && report::is_last_failure(&self.current().plan) {
            self.minimize();
            return true;
        }
        self.take_step()
    }

    fn complicate(&mut self) -> bool {
        match std::mem::replace(&mut self.last_step, ShrinkStep::None) {
            ShrinkStep::None => return false,
            ShrinkStep::Minimized(before) => *self = *before,
            ShrinkStep::Removed(parts) => {
                for part in parts {
                    self.removed.remove(&part);
                }
                self.cursor += self.chunk_size;
            }
            ShrinkStep::Shortened { fault, from } => {
                self.original.plan.faults[fault].lasts = Some(from);
                self.cursor = fault + 1;
            }
        }
        true
    }
}

/// Retains the elements whose index satisfies `is_kept`.
fn retain_by_index<T>(list: &mut Vec<T>, is_kept: impl Fn(usize) -> bool) {
    let mut index = 0;
    list.retain(|_| {
        index += 1;
        is_kept(index - 1)
    });
}
