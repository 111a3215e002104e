//! The portfolio strategy: mostly guided runs, and some of each other strategy for the bugs that
//! frequent faults hide.

use super::intensity::depends_on_fault_rate;
use super::open_settings::sets_message_delays;
use super::{
    GuidedStrategy, PctStrategy, RunFeedback, Strategy, SwarmStrategy, Task, UniformStrategy,
};
use crate::FinishedRun;
use crate::sweep::Variant;
use squall_engine::plan::Plan;
use squall_engine::scenario::{Roster, ScenarioError};
use squall_engine::sim::ChoicePoint;

/// Each unguided strategy gets one of every `CYCLE` consecutive seeds of a shard.
const CYCLE: u64 = 16;

/// Divides the seeds among the uniform, swarm, PCT and guided strategies. The guided one learns
/// from all runs.
pub(super) struct PortfolioStrategy<'a> {
    swarm: SwarmStrategy<'a>,
    guided: GuidedStrategy,
    /// For each variant, whether PCT may add delays. It may not if the scenario sets its own.
    allows_pct: Vec<bool>,
}

impl<'a> PortfolioStrategy<'a> {
    pub(super) fn new(variants: &[Variant<'a>]) -> Result<PortfolioStrategy<'a>, ScenarioError> {
        let mut allows_pct = Vec::new();
        for Variant { planner, .. } in variants {
            let plan = planner.plan(0)?;
            allows_pct.push(!sets_message_delays(planner, &plan) && !depends_on_fault_rate(&plan));
        }
        let (swarm, guided) = (SwarmStrategy::new(variants)?, GuidedStrategy::new(variants)?);
        Ok(PortfolioStrategy { swarm, guided, allows_pct })
    }

    fn unguided_strategy(&self, task: Task) -> Option<&dyn Strategy> {
        let variants = self.allows_pct.len() as u64;
        match task.number / variants % CYCLE {
            0 => Some(&UniformStrategy),
            1 => Some(&self.swarm),
            2 if self.allows_pct[task.lane] => Some(&PctStrategy),
            _ => None,
        }
    }
}

impl Strategy for PortfolioStrategy<'_> {
    fn plan(&self, variant: &Variant<'_>, task: Task) -> Result<Option<Plan>, ScenarioError> {
        match self.unguided_strategy(task) {
            Some(strategy) => strategy.plan(variant, task),
            None => self.guided.plan(variant, task),
        }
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
