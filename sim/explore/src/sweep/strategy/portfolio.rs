//! The portfolio strategy, which alternates between the other strategies by seed.

use super::{
    GuidedStrategy, PctStrategy, RunFeedback, Strategy, SwarmStrategy, Task, UniformStrategy,
};
use crate::FinishedRun;
use crate::sweep::Variant;
use squall_engine::plan::Plan;
use squall_engine::scenario::ScenarioError;

/// Rotates through the uniform, swarm, PCT and guided strategies.
pub(super) struct PortfolioStrategy<'a> {
    unguided: [Box<dyn Strategy + 'a>; 3],
    guided: GuidedStrategy,
}

impl<'a> PortfolioStrategy<'a> {
    pub(super) fn new(variants: &[Variant<'a>]) -> Result<PortfolioStrategy<'a>, ScenarioError> {
        let unguided: [Box<dyn Strategy + 'a>; 3] = [
            Box::new(UniformStrategy),
            Box::new(SwarmStrategy::new(variants)?),
            Box::new(PctStrategy),
        ];
        Ok(PortfolioStrategy { unguided, guided: GuidedStrategy::new(variants.len()) })
    }

    /// Returns the unguided strategy assigned to a task, or `None` if the task belongs to the
    /// guided strategy.
    fn unguided_strategy_for(&self, task: Task) -> Option<&dyn Strategy> {
        self.unguided.get((task.seed % 4) as usize).map(|strategy| &**strategy as &dyn Strategy)
    }
}

impl Strategy for PortfolioStrategy<'_> {
    fn plan(&self, variant: &Variant<'_>, task: Task) -> Result<Option<Plan>, ScenarioError> {
        self.unguided_strategy_for(task).unwrap_or(&self.guided).plan(variant, task)
    }

    fn generation(&self) -> Option<u64> {
        self.guided.generation()
    }

    fn watches(&self, task: Task) -> bool {
        self.unguided_strategy_for(task).unwrap_or(&self.guided).watches(task)
    }

    fn lesson(&self, task: Task, run: &FinishedRun, states: Vec<u64>) -> RunFeedback {
        self.unguided_strategy_for(task).unwrap_or(&self.guided).lesson(task, run, states)
    }

    fn learn(&mut self, feedback: Vec<RunFeedback>) -> bool {
        self.guided.learn(feedback)
    }
}
