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
//! [`Check::faults`] and [`Check::workloads`] generate only one part of a plan, for use with
//! [`Case::with_faults`] and [`Case::with_workload`].

mod census;

use super::{Check, runs, vacuity};
use census::Site;
use proptest::strategy::{NewTree, Strategy, ValueTree};
use proptest::test_runner::{TestCaseError, TestRunner};
use squall_engine::plan::{Plan, PlannedOperation};
use squall_engine::run::{Ending, Outcome};
use squall_engine::scenario::fault::Fault;
use squall_engine::subject::{Planner, Subject};
use squall_engine::units::{Span, SpanRange};
use squall_explore::Coverage;
use std::collections::BTreeSet;
use std::fmt;
use std::panic::Location;
use std::rc::Rc;

impl Check {
    /// Returns a strategy that generates complete plans from random seeds, including the scenario's
    /// chaos and client operations. Shrinking removes faults and operations and shortens faults.
    /// The check's own seeds are ignored. If all cases pass, the same vacuity rules apply as for
    /// that number of seeds.
    ///
    /// # Panics
    /// Panics if the scenario is invalid.
    #[must_use]
    #[track_caller]
    pub fn plans(self) -> Plans {
        self.strategy(Parts { faults: true, operations: true })
    }

    /// Returns a strategy that generates the scenario's faults, both listed and from chaos, for use
    /// with [`Case::with_faults`].
    ///
    /// # Panics
    /// Panics if the scenario is invalid.
    #[track_caller]
    pub fn faults(self) -> impl Strategy<Value = Vec<Fault>> {
        let plans = self.strategy(Parts { faults: true, operations: false });
        plans.prop_map(|case| case.plan.faults)
    }

    /// Returns a strategy that generates a list of operations for each client, for use with
    /// [`Case::with_workload`].
    ///
    /// # Panics
    /// Panics if the scenario is invalid.
    #[track_caller]
    pub fn workloads(self) -> impl Strategy<Value = Vec<Vec<PlannedOperation>>> {
        let plans = self.strategy(Parts { faults: false, operations: true });
        plans.prop_map(|case| case.plan.operations.unwrap_or_default())
    }

    /// Returns the test case for one seed, whose faults or workload can then be replaced.
    ///
    /// # Panics
    /// Panics if the scenario is invalid.
    #[must_use]
    #[track_caller]
    pub fn case(self, seed: u64) -> Case {
        let planner = self.planner_or_panic();
        case(&planner, seed).unwrap_or_else(|words| panic!("{words}"))
    }

    #[track_caller]
    fn strategy(self, parts: Parts) -> Plans {
        let allowed = self.allowed.clone();
        let planner = Rc::new(self.planner_or_panic());
        let coverage = Rc::new(vacuity::coverage(&planner, &allowed));
        Plans { planner, parts, coverage, site: Location::caller() }
    }

    #[track_caller]
    fn planner_or_panic(self) -> Planner<'static> {
        self.planner().unwrap_or_else(|failure| panic!("{failure}"))
    }
}

fn case(planner: &Planner<'static>, seed: u64) -> Result<Case, String> {
    let plan = planner.plan(seed).map_err(|error| error.to_string())?;
    Ok(Case { subject: planner.subject(), plan, site: None })
}

/// A test case, consisting of a plan and the protocol that runs it.
#[derive(Clone)]
pub struct Case {
    subject: &'static dyn Subject,
    plan: Plan,
    /// The call site of the strategy that generated this case, or `None` if the test has modified
    /// the case.
    site: Option<Site>,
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
        let rejected = |words: String| TestCaseError::reject(words);
        let checked = self.subject.check(&self.plan.name, &self.plan);
        checked.map_err(|error| rejected(error.to_string()))?;
        let ran = runs::executor(self.subject).search(self.plan.clone(), None);
        ran.map(|ran| ran.report.outcome).map_err(|error| rejected(error.to_string()))
    }

    /// Runs the plan and fails the test case unless every property held.
    ///
    /// # Errors
    /// Returns an error if a property was violated, a limit was reached or the run was undecided.
    /// An invalid plan rejects the case.
    pub fn holds(&self) -> Result<(), TestCaseError> {
        let ending = self.outcome()?.ending;
        if let Some(site) = self.site {
            census::asserted(site, ending == Ending::Passed);
        }
        match ending {
            Ending::Passed => Ok(()),
            Ending::Violated(violation) => Err(TestCaseError::fail(format!(
                "{} violated at event {}: {}",
                violation.property, violation.event, violation.sentence
            ))),
            Ending::Undecided(words) | Ending::OutOfSteps(words) => Err(TestCaseError::fail(words)),
        }
    }
}

impl fmt::Debug for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Plan { name, seed, .. } = &self.plan;
        writeln!(f, "{name}, seed {seed}")?;
        for fault in &self.plan.faults {
            writeln!(f, "  fault {}", json(fault))?;
        }
        for (client, list) in self.plan.operations.iter().flatten().enumerate() {
            for planned in list {
                writeln!(f, "  c{} {}", client + 1, json(planned))?;
            }
        }
        Ok(())
    }
}

fn json(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}

/// Selects the parts of a plan that shrinking may remove.
#[derive(Clone, Copy, Debug)]
struct Parts {
    faults: bool,
    operations: bool,
}

/// A `proptest` strategy that generates plans. Created by [`Check::plans`].
#[derive(Clone)]
pub struct Plans {
    planner: Rc<Planner<'static>>,
    parts: Parts,
    /// Empty coverage for the scenario, cloned for each case.
    coverage: Rc<Coverage>,
    site: Site,
}

impl fmt::Debug for Plans {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Plans").field(&self.planner.document().name()).finish()
    }
}

impl Strategy for Plans {
    type Tree = Tree;
    type Value = Case;

    fn new_tree(&self, runner: &mut TestRunner) -> NewTree<Self> {
        let seed = proptest::num::u64::ANY.new_tree(runner)?.current();
        let mut case = case(&self.planner, seed)?;
        if self.parts.operations {
            // Clients choose their operations during the run, so run the plan once to record them.
            let recorded = runs::executor(case.subject).record(case.plan.clone());
            let (ran, decisions) = recorded.map_err(|error| error.to_string())?;
            case.plan.operations = decisions.map(|decisions| decisions.operations);
            case.site = Some(self.site);
            let mut coverage = Coverage::clone(&self.coverage);
            coverage.add(&ran);
            let run = (&coverage, ran.report.outcome.ending == Ending::Passed);
            // Panic, because returning an error would only make proptest generate another case.
            if let Err(failure) =
                census::drawn(self.site, &ran.plan.name, run, runner.config().cases)
            {
                panic!("{failure}");
            }
        }
        Ok(Tree::of(case, self.parts))
    }
}

/// The `proptest` value tree of a plan. Shrinking first removes faults and operations in chunks of
/// decreasing size, and then shortens the remaining faults.
#[derive(Clone, Debug)]
pub struct Tree {
    whole: Case,
    parts: Vec<Part>,
    left_out: BTreeSet<Part>,
    /// Number of items to remove in each step, starting at `cursor` among the remaining items.
    size: usize,
    place: usize,
    /// Whether a removal has been accepted since the current pass started.
    progress: bool,
    last: Step,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Fault(usize),
    Operation { client: usize, index: usize },
}

/// The most recent shrinking step, stored so that it can be undone.
#[derive(Clone, Debug)]
enum Step {
    None,
    LeftOut(Vec<Part>),
    Shortened { fault: usize, from: SpanRange },
}

/// Shrinking never makes a fault shorter than this duration.
const SHORTEST: Span = Span::millis(1);

impl Tree {
    fn of(whole: Case, kinds: Parts) -> Tree {
        let mut parts = Vec::new();
        if kinds.faults {
            parts.extend((0..whole.plan.faults.len()).map(Part::Fault));
        }
        if kinds.operations {
            for (client, list) in whole.plan.operations.iter().flatten().enumerate() {
                parts.extend((0..list.len()).map(|index| Part::Operation { client, index }));
            }
        }
        let (size, left_out) = (parts.len(), BTreeSet::new());
        Tree { whole, parts, left_out, size, place: 0, progress: false, last: Step::None }
    }

    /// Removes the next chunk of items. Returns false if no chunks are left to try.
    fn leave_out(&mut self) -> bool {
        while self.size > 0 {
            let there: Vec<Part> =
                self.parts.iter().copied().filter(|part| !self.left_out.contains(part)).collect();
            if self.place < there.len() {
                let end = (self.place + self.size).min(there.len());
                let next = there[self.place..end].to_vec();
                self.left_out.extend(&next);
                self.last = Step::LeftOut(next);
                return true;
            }
            if self.size > 1 || !self.progress {
                self.size /= 2;
            }
            (self.place, self.progress) = (0, false);
        }
        false
    }

    /// Halves the duration of the next fault. Returns false if no faults are left to try.
    fn shorten(&mut self) -> bool {
        while self.place < self.whole.plan.faults.len() {
            let fault = self.place;
            let lasts = self.whole.plan.faults[fault].lasts;
            if let Some(lasts) = lasts
                && lasts.high / 2 >= SHORTEST
                && !self.left_out.contains(&Part::Fault(fault))
            {
                let half = SpanRange::new(lasts.low / 2, lasts.high / 2);
                self.whole.plan.faults[fault].lasts = Some(half);
                self.last = Step::Shortened { fault, from: lasts };
                return true;
            }
            self.place += 1;
        }
        false
    }
}

impl ValueTree for Tree {
    type Value = Case;

    fn current(&self) -> Case {
        let mut case = self.whole.clone();
        keep(&mut case.plan.faults, |fault| !self.left_out.contains(&Part::Fault(fault)));
        for (client, list) in case.plan.operations.iter_mut().flatten().enumerate() {
            keep(list, |index| !self.left_out.contains(&Part::Operation { client, index }));
        }
        case
    }

    fn simplify(&mut self) -> bool {
        if let Step::LeftOut(_) = self.last {
            self.progress = true;
        }
        self.leave_out() || self.shorten()
    }

    fn complicate(&mut self) -> bool {
        match std::mem::replace(&mut self.last, Step::None) {
            Step::None => return false,
            Step::LeftOut(parts) => {
                for part in parts {
                    self.left_out.remove(&part);
                }
                self.place += self.size;
            }
            Step::Shortened { fault, from } => {
                self.whole.plan.faults[fault].lasts = Some(from);
                self.place = fault + 1;
            }
        }
        true
    }
}

/// Retains the elements whose index satisfies `is_kept`.
fn keep<T>(list: &mut Vec<T>, is_kept: impl Fn(usize) -> bool) {
    let mut index = 0;
    list.retain(|_| {
        index += 1;
        is_kept(index - 1)
    });
}
