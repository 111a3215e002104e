//! A [`Strategy`] that tries the exhaustive search's crash points, each with one random outcome.

use super::{RunFeedback, Strategy, Task};
use crate::exec::panics;
use crate::sweep::Variant;
use crate::sweep::exhaustive::{Deviation, FAULT_NAME, first_attempts};
use crate::{FinishedRun, RunVerdict};
use squall_engine::plan::Plan;
use squall_engine::scenario::fault::Crash;
use squall_engine::scenario::{Roster, ScenarioError};
use squall_engine::subject::{RunOptions, Subject};
use squall_engine::units::{Span, SpanRange};
use std::sync::OnceLock;

/// Number of steps tried per generation.
const STEPS_PER_GENERATION: u64 = 64;

/// A strategy that crashes each of the given nodes at every step, one node after another. Unlike
/// [`search_exhaustively`](crate::sweep::search_exhaustively), it does not try every state in which
/// a crash can leave a real program's disk.
pub struct CrashPoints {
    seed: u64,
    nodes: Vec<String>,
    down: Span,
    /// The node and the step of each task.
    steps: OnceLock<Vec<(String, u64)>>,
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
        CrashPoints { seed, nodes, down, steps: OnceLock::new(), points: Vec::new() }
    }

    /// Returns the results so far, ordered by node and step.
    #[must_use]
    pub fn points(&self) -> &[CrashPointResult] {
        &self.points
    }

    /// Runs `base` and lists each node's steps, plus one step that the node never reaches. The run
    /// for that extra step lets the sweep report an unknown node, or a base run that fails or
    /// returns an error.
    fn list_steps(&self, subject: &dyn Subject, base: &Plan) -> Vec<(String, u64)> {
        let mut options = RunOptions::default().without_history();
        options.choice_points = true;
        let guarded = panics::guard_run(base, || subject.run_with(base, options));
        let (output, _) = guarded.unwrap_or_else(|error| error.raise());
        let points = output.and_then(|output| output.ok()?.choice_points).unwrap_or_default();
        let (attempts, roster) =
            (first_attempts(&points), Roster::new(&base.cluster, &subject.facts().kinds));
        let mut steps = Vec::new();
        for name in &self.nodes {
            let own = attempts.iter().filter(|attempt| roster.find(name) == Some(attempt.node));
            let mut last = 0;
            for attempt in own {
                steps.push((name.clone(), attempt.step));
                last = attempt.step;
            }
            steps.push((name.clone(), last + 1));
        }
        steps
    }
}

impl Strategy for CrashPoints {
    fn plan(&self, variant: &Variant<'_>, task: Task) -> Result<Option<Plan>, ScenarioError> {
        let mut plan = variant.planner.plan(self.seed)?;
        let steps = self.steps.get_or_init(|| self.list_steps(variant.planner.subject(), &plan));
        let Some((node, step)) = steps.get(task.number as usize).cloned() else { return Ok(None) };
        let down = Some(SpanRange::exactly(self.down));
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
        let step = self.steps.get().and_then(|steps| steps.get(task.number as usize)).cloned();
        let point = injection.zip(step).map(|(injection, (node, step))| CrashPointResult {
            node,
            step,
            at_ns: injection.at.as_nanos(),
            skipped: injection.skipped.clone(),
            judgement: run.judgement,
            signature: run.signature(),
        });
        RunFeedback { task, plan: run.plan.clone(), states, point }
    }

    fn learn(&mut self, feedback: Vec<RunFeedback>) -> bool {
        let next = feedback.last().map_or(usize::MAX, |entry| entry.task.number as usize + 1);
        self.points.extend(feedback.into_iter().filter_map(|entry| entry.point));
        self.steps.get().is_some_and(|steps| next < steps.len())
    }
}
