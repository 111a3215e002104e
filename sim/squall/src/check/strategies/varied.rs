//! A strategy that draws scenario settings together with a plan, and shrinks the settings first.

use super::report::{self, Shrinking};
use super::{Case, PlanTree, Plans, settings};
use proptest::strategy::{BoxedStrategy, NewTree, Strategy, ValueTree};
use proptest::test_runner::TestRunner;
use serde::Serialize;
use std::fmt;
use std::sync::Arc;

/// Number of seeds that are tried before shrinking concludes that simpler settings do not fail.
const SEEDS_PER_CANDIDATE: u64 = 32;

/// An assignment such as `cluster.nodes=3`, or `None` to leave the key unchanged.
type Assignment = Option<String>;

impl Plans {
    /// Draws the scenario key `key` from `values` for each case. The key can be a whole table, such
    /// as `config`. `None` leaves the scenario's value unchanged.
    ///
    /// ```
    /// use proptest::prelude::*;
    /// use squall::example::Copies;
    ///
    /// let copies = squall::check::<Copies>().scenario("[cluster]\nnodes = 1\nclients = 1");
    /// let cases = copies
    ///     .set("workload.operations=20")
    ///     .plans()
    ///     .vary("cluster.clients", 1..4_u32)
    ///     .vary("network.latency", (1..20_u32).prop_map(|millis| format!("{millis}ms")));
    /// proptest!(ProptestConfig::with_cases(4), |(case in cases)| case.holds()?);
    /// ```
    ///
    /// A failing case shrinks its settings first, in the order of the calls, and then its plan.
    /// Generating a case panics if the drawn settings make the scenario invalid.
    #[must_use]
    pub fn vary<S>(self, key: &str, values: S) -> VariedPlans
    where
        S: Strategy<Value: Serialize> + 'static,
    {
        VariedPlans { plans: self, assignments: Vec::new() }.vary(key, values)
    }
}

/// A `proptest` strategy that generates settings and plans. Created by [`Plans::vary`].
#[derive(Clone, Debug)]
pub struct VariedPlans {
    plans: Plans,
    assignments: Vec<BoxedStrategy<Assignment>>,
}

impl VariedPlans {
    /// Draws another key. See [`Plans::vary`].
    #[must_use]
    pub fn vary<S>(mut self, key: &str, values: S) -> VariedPlans
    where
        S: Strategy<Value: Serialize> + 'static,
    {
        let key = key.to_string();
        let assign = move |value: S::Value| {
            let value = serde_json::to_value(value)
                .unwrap_or_else(|error| panic!("cannot serialize the value of {key}: {error}"));
            Some(format!("{key}={}", settings::format_value(&value)?))
        };
        self.assignments.push(values.prop_map(assign).boxed());
        self
    }
}

impl Strategy for VariedPlans {
    type Tree = VariedPlanTree;
    type Value = Case;

    fn new_tree(&self, runner: &mut TestRunner) -> NewTree<Self> {
        let trees = self.assignments.iter().map(|strategy| strategy.new_tree(runner));
        let trees = trees.collect::<Result<Vec<_>, _>>()?;
        let assignments: Vec<Assignment> = trees.iter().map(|tree| tree.current()).collect();
        // Panic, because a misspelt key would otherwise reject every case.
        let plans = self.plans.with_settings(assignments.iter().flatten());
        let tree = plans.unwrap_or_else(|failure| panic!("{failure}")).new_tree(runner)?;
        Ok(VariedPlanTree {
            plans: self.plans.clone(),
            trees,
            cursor: 0,
            failing: Draw { assignments, tree },
            candidate: None,
            shrinking: None,
            fails_holds: false,
        })
    }
}

/// The `proptest` value tree of [`VariedPlans`].
pub struct VariedPlanTree {
    plans: Plans,
    /// One tree for each key.
    trees: Vec<Box<dyn ValueTree<Value = Assignment>>>,
    /// The index of the key that is being shrunk.
    cursor: usize,
    /// The simplest settings that are known to fail.
    failing: Draw,
    /// The simpler settings that proptest is testing.
    candidate: Option<Draw>,
    shrinking: Option<Arc<Shrinking>>,
    /// Whether the test failed in [`Case::holds`], rather than in an assertion of its own.
    fails_holds: bool,
}

struct Draw {
    assignments: Vec<Assignment>,
    tree: PlanTree,
}

impl VariedPlanTree {
    /// Finds the next settings to test, given whether the previous ones failed. Returns false if
    /// there are none.
    fn propose(&mut self, mut previous_failed: bool) -> bool {
        while let Some(tree) = self.trees.get_mut(self.cursor) {
            let has_moved = if previous_failed { tree.simplify() } else { tree.complicate() };
            let mut assignments = self.failing.assignments.clone();
            if has_moved {
                assignments[self.cursor] = tree.current();
            } else {
                self.cursor += 1;
            }
            previous_failed = assignments == self.failing.assignments;
            if !previous_failed && let Some(tree) = self.find_plan(&assignments) {
                self.candidate = Some(Draw { assignments, tree });
                return true;
            }
        }
        false
    }

    /// Returns a plan for the settings, or `None` if they are invalid or no seed fails. The search
    /// happens here so that it does not count against proptest's limit on shrinking steps.
    fn find_plan(&self, assignments: &[Assignment]) -> Option<PlanTree> {
        let plans = self.plans.with_settings(assignments.iter().flatten()).ok()?;
        let first_seed = self.failing.tree.original.plan.seed;
        for offset in 0..SEEDS_PER_CANDIDATE {
            let (case, run) = plans.record_case(first_seed.wrapping_add(offset)).ok()?;
            if !self.fails_holds || run.signature().is_some() {
                return Some(PlanTree::new(case, plans.parts));
            }
        }
        None
    }
}

impl ValueTree for VariedPlanTree {
    type Value = Case;

    fn current(&self) -> Case {
        self.candidate.as_ref().unwrap_or(&self.failing).tree.current()
    }

    fn simplify(&mut self) -> bool {
        if self.shrinking.is_none() {
            self.shrinking = Some(Shrinking::join());
            self.fails_holds = report::is_last_failure(&self.current().plan);
        }
        if let Some(candidate) = self.candidate.take() {
            self.failing = candidate;
        }
        self.propose(true) || self.failing.tree.simplify()
    }

    fn complicate(&mut self) -> bool {
        if self.candidate.take().is_none() {
            return self.failing.tree.complicate();
        }
        // Without another candidate, proptest tests the failing settings again and then continues
        // with their plan.
        self.propose(false);
        true
    }
}

impl fmt::Debug for VariedPlanTree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("VariedPlanTree").field(&self.current()).finish()
    }
}
