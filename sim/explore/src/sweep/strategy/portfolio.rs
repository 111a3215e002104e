//! The portfolio strategy: mostly guided runs, and some of each other strategy for the bugs that
//! frequent faults hide.

use super::{
    GuidedStrategy, PctStrategy, RunFeedback, Strategy, SwarmStrategy, Task, UniformStrategy,
};
use crate::FinishedRun;
use crate::sweep::Variant;
use squall_engine::ids::EventId;
use squall_engine::plan::Plan;
use squall_engine::scenario::{Roster, ScenarioError};
use squall_engine::sim::ChoicePoint;

/// Of this many consecutive seeds of a shard, each unguided strategy gets one.
const CYCLE: u64 = 16;

/// Divides the seeds among the uniform, swarm, PCT and guided strategies. The guided one learns
/// from all runs.
pub(super) struct PortfolioStrategy<'a> {
    unguided: [Box<dyn Strategy + 'a>; 3],
    guided: GuidedStrategy,
    variants: u64,
}

impl<'a> PortfolioStrategy<'a> {
    pub(super) fn new(variants: &[Variant<'a>]) -> Result<PortfolioStrategy<'a>, ScenarioError> {
        let unguided: [Box<dyn Strategy + 'a>; 3] = [
            Box::new(UniformStrategy),
            Box::new(SwarmStrategy::new(variants)?),
            Box::new(PctStrategy),
        ];
        let guided = GuidedStrategy::new(variants)?;
        Ok(PortfolioStrategy { unguided, guided, variants: variants.len() as u64 })
    }

    fn unguided_strategy(&self, task: Task) -> Option<&dyn Strategy> {
        Some(&**self.unguided.get((task.number / self.variants % CYCLE) as usize)?)
    }
}

impl Strategy for PortfolioStrategy<'_> {
    fn plan(&self, variant: &Variant<'_>, task: Task) -> Result<Option<Plan>, ScenarioError> {
        match self.unguided_strategy(task) {
            Some(strategy) => strategy.plan(variant, task),
            None => self.guided.plan(variant, task),
        }
    }

    fn shorten(&self, task: Task, plan: &Plan) -> Option<Plan> {
        self.unguided_strategy(task).unwrap_or(&self.guided).shorten(task, plan)
    }

    fn branch_event(&self, task: Task) -> Option<EventId> {
        self.unguided_strategy(task).unwrap_or(&self.guided).branch_event(task)
    }

    fn generation(&self) -> Option<u64> {
        self.guided.generation()
    }

    fn surveys(&self, task: Task) -> bool {
        self.guided.surveys(task)
    }

    fn record_survey(&self, task: Task, plan: &Plan, roster: &Roster, points: &[ChoicePoint]) {
        self.guided.record_survey(task, plan, roster, points);
    }

    fn lesson(&self, task: Task, run: &FinishedRun, states: Vec<u64>) -> RunFeedback {
        self.guided.lesson(task, run, states)
    }

    fn learn(&mut self, feedback: Vec<RunFeedback>) -> bool {
        self.guided.learn(feedback)
    }
}
