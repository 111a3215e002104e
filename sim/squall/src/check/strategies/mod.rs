//! Plans, faults and workloads as strategies of the crate `proptest`, which draws and shrinks them.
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
//!     // In a test file, with `#[test]`.
//!     fn it_survives_any_storm(case in squall::check::<Copies>().scenario(STORM).plans()) {
//!         case.holds()?;
//!     }
//! }
//! # fn main() { it_survives_any_storm(); }
//! ```
//!
//! [`Check::faults`] and [`Check::workloads`] draw one part of a plan, for [`Case::with_faults`]
//! and [`Case::with_workload`].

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
    /// A strategy of whole plans: what the scenario's chaos and clients do under some seed. It
    /// shrinks them by leaving out faults and operations and by making faults shorter. The seeds
    /// of the check play no part. Cases that all hold are vacuous where as many seeds would be.
    ///
    /// # Panics
    /// If the scenario is wrong.
    #[must_use]
    #[track_caller]
    pub fn plans(self) -> Plans {
        self.strategy(Parts { faults: true, operations: true })
    }

    /// A strategy of a scenario's faults, listed or drawn by chaos, for [`Case::with_faults`].
    ///
    /// # Panics
    /// If the scenario is wrong.
    #[track_caller]
    pub fn faults(self) -> impl Strategy<Value = Vec<Fault>> {
        let plans = self.strategy(Parts { faults: true, operations: false });
        plans.prop_map(|case| case.plan.faults)
    }

    /// A strategy of what a scenario's clients do, a list for each, for [`Case::with_workload`].
    ///
    /// # Panics
    /// If the scenario is wrong.
    #[track_caller]
    pub fn workloads(self) -> impl Strategy<Value = Vec<Vec<PlannedOperation>>> {
        let plans = self.strategy(Parts { faults: false, operations: true });
        plans.prop_map(|case| case.plan.operations.unwrap_or_default())
    }

    /// The plan of one seed, to be given other faults or another workload.
    ///
    /// # Panics
    /// If the scenario is wrong.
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

/// A plan, and how to run it.
#[derive(Clone)]
pub struct Case {
    subject: &'static dyn Subject,
    plan: Plan,
    /// The strategy that drew it, unless the test has changed it since.
    site: Option<Site>,
}

impl Case {
    /// The plan.
    #[must_use]
    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    /// Replaces the faults.
    #[must_use]
    pub fn with_faults(mut self, faults: Vec<Fault>) -> Case {
        self.plan.faults = faults;
        self.site = None;
        self
    }

    /// Replaces the operations: a list for each client.
    #[must_use]
    pub fn with_workload(mut self, operations: Vec<Vec<PlannedOperation>>) -> Case {
        self.plan.operations = Some(operations);
        self.site = None;
        self
    }

    /// Runs the plan, and leaves it to the test to judge the outcome.
    ///
    /// # Errors
    /// If the plan makes no sense, for example because a fault waits for one that is missing: the
    /// case is rejected, as by `prop_assume!`.
    pub fn outcome(&self) -> Result<Outcome, TestCaseError> {
        let rejected = |words: String| TestCaseError::reject(words);
        let checked = self.subject.check(&self.plan.name, &self.plan);
        checked.map_err(|error| rejected(error.to_string()))?;
        let ran = runs::executor(self.subject).search(self.plan.clone(), None);
        ran.map(|ran| ran.report.outcome).map_err(|error| rejected(error.to_string()))
    }

    /// Runs the plan, and fails the test case unless every promise held.
    ///
    /// # Errors
    /// If a property was broken, a limit reached or nothing decided. A plan that makes no sense is
    /// rejected.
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

/// Which parts of a plan are shrunk.
#[derive(Clone, Copy, Debug)]
struct Parts {
    faults: bool,
    operations: bool,
}

/// A strategy of plans: see [`Check::plans`].
#[derive(Clone)]
pub struct Plans {
    planner: Rc<Planner<'static>>,
    parts: Parts,
    /// The coverage of no runs.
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
            // What the clients go on to ask is known when they have asked it.
            let recorded = runs::executor(case.subject).record(case.plan.clone());
            let (ran, decisions) = recorded.map_err(|error| error.to_string())?;
            case.plan.operations = decisions.map(|decisions| decisions.operations);
            case.site = Some(self.site);
            let mut coverage = Coverage::clone(&self.coverage);
            coverage.add(&ran);
            let run = (&coverage, ran.report.outcome.ending == Ending::Passed);
            // An error would only make proptest draw again.
            if let Err(failure) =
                census::drawn(self.site, &ran.plan.name, run, runner.config().cases)
            {
                panic!("{failure}");
            }
        }
        Ok(Tree::of(case, self.parts))
    }
}

/// A plan that is being shrunk: parts are left out, first many at once, then faults are shortened.
#[derive(Clone, Debug)]
pub struct Tree {
    whole: Case,
    parts: Vec<Part>,
    left_out: BTreeSet<Part>,
    /// How many parts are left out at once, and from which of those that are still there.
    size: usize,
    place: usize,
    /// Whether anything was left out for good since the last pass over single parts began.
    progress: bool,
    last: Step,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Fault(usize),
    Operation { client: usize, index: usize },
}

/// What the last step did, so that it can be undone.
#[derive(Clone, Debug)]
enum Step {
    None,
    LeftOut(Vec<Part>),
    Shortened { fault: usize, from: SpanRange },
}

/// No fault is made shorter than this.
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

    /// Leaves out the next parts; false if there are none left to try.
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

    /// Halves the length of the next fault; false if there is none left to try.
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

/// Keeps the items at some places of a list.
fn keep<T>(list: &mut Vec<T>, is_kept: impl Fn(usize) -> bool) {
    let mut index = 0;
    list.retain(|_| {
        index += 1;
        is_kept(index - 1)
    });
}
