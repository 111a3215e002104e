//! Crash-point enumeration: one run for each disk effect and send of a node, with a crash just
//! before that step.
//!
//! Invariant: a run is identical to the crash-free run until the crash. If the crash is never
//! injected, the step is therefore past the node's last step.

use super::{Lesson, Strategy, Task};
use crate::sweep::Lane;
use crate::{Judgement, Ran};
use squall_engine::plan::Plan;
use squall_engine::scenario::ScenarioError;
use squall_engine::scenario::fault::{Crash, Fault, Target};
use squall_engine::units::{Span, SpanRange};

/// Name of the crash fault in generated plans.
const NAME: &str = "crash-point";
/// Number of steps tried per generation.
const AT_ONCE: u64 = 64;

/// A strategy that crashes each of the given nodes at every step, one node after another.
pub struct CrashPoints {
    seed: u64,
    nodes: Vec<String>,
    down: Span,
    /// Index of the node whose steps are currently being tried.
    node: usize,
    first: u64,
    points: Vec<Point>,
}

/// The result of crashing a node just before one of its steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Point {
    /// The name of the crashed node.
    pub node: String,
    /// The 1-based index of the disk effect or send that the crash preceded.
    pub step: u64,
    /// The simulated time of the crash, in nanoseconds.
    pub at_ns: u64,
    /// The reason why the crash was skipped, if it was not injected.
    pub skipped: Option<String>,
    /// The verdict of the run.
    pub judgement: Judgement,
    /// The failure signature, if the run failed.
    pub signature: Option<String>,
}

impl CrashPoints {
    /// Creates a strategy that crashes `nodes` in runs with the given seed. Each crashed node stays
    /// down for `down`.
    #[must_use]
    pub fn new(seed: u64, nodes: Vec<String>, down: Span) -> CrashPoints {
        CrashPoints { seed, nodes, down, node: 0, first: 0, points: Vec::new() }
    }

    /// Returns the results so far, ordered by node and step.
    #[must_use]
    pub fn points(&self) -> &[Point] {
        &self.points
    }

    fn step(&self, task: Task) -> u64 {
        task.number - self.first + 1
    }
}

impl Strategy for CrashPoints {
    fn plan(&self, lane: &Lane<'_>, task: Task) -> Result<Option<Plan>, ScenarioError> {
        let Some(node) = self.nodes.get(self.node) else { return Ok(None) };
        let mut plan = lane.planner.plan(self.seed)?;
        let down = Some(SpanRange::exactly(self.down));
        plan.faults.push(Fault {
            name: NAME.to_string(),
            step: Some(self.step(task)),
            nodes: Some(Target::One(node.clone())),
            crash: Some(Crash { down, ..Crash::default() }),
            ..Fault::default()
        });
        lane.planner.subject().check(&plan.name, &plan)?;
        Ok(Some(plan))
    }

    fn generation(&self) -> Option<u64> {
        Some(AT_ONCE)
    }

    fn lesson(&self, task: Task, ran: &Ran, states: Vec<u64>) -> Lesson {
        let strikes = &ran.report.outcome.strikes;
        let strike = strikes.iter().find(|strike| strike.fault == NAME);
        let point = strike.map(|strike| Point {
            node: self.nodes[self.node].clone(),
            step: self.step(task),
            at_ns: strike.at.as_nanos(),
            skipped: strike.skipped.clone(),
            judgement: ran.judgement,
            signature: ran.signature(),
        });
        Lesson { task, plan: ran.plan.clone(), states, point }
    }

    fn learn(&mut self, lessons: Vec<Lesson>) -> bool {
        let tried = lessons.len() as u64;
        let next = lessons.last().map_or(self.first, |lesson| lesson.task.number + 1);
        let before = self.points.len() as u64;
        self.points.extend(lessons.into_iter().filter_map(|lesson| lesson.point));
        if self.points.len() as u64 - before < tried {
            (self.node, self.first) = (self.node + 1, next);
        }
        self.node < self.nodes.len()
    }
}
