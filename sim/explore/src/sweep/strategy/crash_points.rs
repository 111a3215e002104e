//! Crash-point enumeration: one run for each disk effect and send of a node, with a crash just
//! before that step.
//!
//! Invariant: a run is identical to the crash-free run until the crash. So if a crash is never
//! injected, its step number must be beyond the node's last step.

use super::{RunFeedback, Strategy, Task};
use crate::sweep::Variant;
use crate::sweep::exhaustive::Deviation;
use crate::{FinishedRun, RunVerdict};
use squall_engine::plan::Plan;
use squall_engine::scenario::ScenarioError;
use squall_engine::scenario::fault::Crash;
use squall_engine::units::{Span, SpanRange};

/// Name of the crash fault in generated plans.
const FAULT_NAME: &str = "crash-point";
/// Number of steps tried per generation.
const STEPS_PER_GENERATION: u64 = 64;

/// A strategy that crashes each of the given nodes at every step, one node after another.
pub struct CrashPoints {
    seed: u64,
    nodes: Vec<String>,
    down: Span,
    /// Index of the node whose steps are currently being tried.
    node: usize,
    node_first_run: u64,
    points: Vec<CrashPointResult>,
}

/// The result of crashing a node just before one of its steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CrashPointResult {
    /// The name of the crashed node.
    pub node: String,
    /// The 1-based index of the disk effect or send that the crash preceded.
    pub step: u64,
    /// The simulated time of the crash, in nanoseconds.
    pub at_ns: u64,
    /// The reason why the crash was skipped, if it was not injected.
    pub skipped: Option<String>,
    /// The verdict of the run.
    pub judgement: RunVerdict,
    /// The failure signature, if the run failed.
    pub signature: Option<String>,
}

impl CrashPoints {
    /// Creates a strategy that crashes `nodes` in runs with the given seed. Each crashed node stays
    /// down for `down`.
    #[must_use]
    pub fn new(seed: u64, nodes: Vec<String>, down: Span) -> CrashPoints {
        CrashPoints { seed, nodes, down, node: 0, node_first_run: 0, points: Vec::new() }
    }

    /// Returns the results so far, ordered by node and step.
    #[must_use]
    pub fn points(&self) -> &[CrashPointResult] {
        &self.points
    }

    fn step_for_task(&self, task: Task) -> u64 {
        task.number - self.node_first_run + 1
    }
}

impl Strategy for CrashPoints {
    fn plan(&self, variant: &Variant<'_>, task: Task) -> Result<Option<Plan>, ScenarioError> {
        let Some(node) = self.nodes.get(self.node) else { return Ok(None) };
        let mut plan = variant.planner.plan(self.seed)?;
        let down = Some(SpanRange::exactly(self.down));
        let (node, step) = (node.clone(), self.step_for_task(task));
        let crash = Crash { down, ..Crash::default() };
        Deviation::Crash { node, step, crash }.apply(&mut plan, FAULT_NAME);
        variant.planner.subject().check(&plan.name, &plan)?;
        Ok(Some(plan))
    }

    fn generation(&self) -> Option<u64> {
        Some(STEPS_PER_GENERATION)
    }

    fn lesson(&self, task: Task, run: &FinishedRun, states: Vec<u64>) -> RunFeedback {
        let injections = &run.report.outcome.strikes;
        let injection = injections.iter().find(|injection| injection.fault == FAULT_NAME);
        let point = injection.map(|injection| CrashPointResult {
            node: self.nodes[self.node].clone(),
            step: self.step_for_task(task),
            at_ns: injection.at.as_nanos(),
            skipped: injection.skipped.clone(),
            judgement: run.judgement,
            signature: run.signature(),
        });
        RunFeedback { task, plan: run.plan.clone(), states, point }
    }

    fn learn(&mut self, feedback: Vec<RunFeedback>) -> bool {
        let tried = feedback.len() as u64;
        let next = feedback.last().map_or(self.node_first_run, |entry| entry.task.number + 1);
        let before = self.points.len() as u64;
        self.points.extend(feedback.into_iter().filter_map(|entry| entry.point));
        if self.points.len() as u64 - before < tried {
            (self.node, self.node_first_run) = (self.node + 1, next);
        }
        self.node < self.nodes.len()
    }
}
