//! Search strategies, which generate the plans of a sweep.
//!
//! Invariant: a plan depends only on the index of its run and on the feedback from earlier
//! generations, applied in run order. It never depends on the number of threads.

mod crash_points;
mod guided;
mod portfolio;
mod priorities;
mod states;

pub use crash_points::{CrashPoints, Point};
pub(crate) use states::States;

use super::{Lane, Task};
use crate::Ran;
use guided::Guided;
use portfolio::Portfolio;
use priorities::Prioritised;
use squall_engine::plan::Plan;
use squall_engine::scenario::ScenarioError;
use squall_engine::subject::Planner;

/// Number of runs that a guided strategy plans between two rounds of feedback.
const GENERATION: u64 = 256;

/// Generates the plans of a sweep.
pub trait Strategy: Send + Sync {
    /// Returns the plan for a task, or `None` if the strategy has no run for the task.
    ///
    /// # Errors
    /// Returns an error if the values sampled from `[vary]` form an invalid scenario.
    fn plan(&self, lane: &Lane<'_>, task: Task) -> Result<Option<Plan>, ScenarioError>;

    /// Returns the number of runs per generation, or `None` if the strategy uses no feedback.
    fn generation(&self) -> Option<u64> {
        None
    }

    /// Returns true if the abstract states visited by the task's run should be recorded.
    fn watches(&self, _: Task) -> bool {
        false
    }

    /// Extracts the feedback of a run, which is stored until the end of its generation.
    fn lesson(&self, task: Task, ran: &Ran, states: Vec<u64>) -> Lesson {
        Lesson { task, plan: ran.plan.clone(), states, point: None }
    }

    /// Applies the feedback of a generation, sorted in run order. Returns true if another
    /// generation should follow.
    fn learn(&mut self, _: Vec<Lesson>) -> bool {
        true
    }
}

/// The information from a finished run that a strategy learns from.
#[derive(Clone, Debug)]
pub struct Lesson {
    /// The task that was run.
    pub task: Task,
    /// The plan that was run.
    pub plan: Plan,
    /// Hashes of the abstract states that the run visited.
    pub states: Vec<u64>,
    /// The result of the injected crash, if the strategy is [`CrashPoints`].
    pub point: Option<Point>,
}

/// The search strategies that users can select by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Runs the scenario unmodified for each seed.
    Uniform,
    /// Enables a random subset of the chaos faults for each seed, at random rates.
    Swarm,
    /// Probabilistic concurrency testing: links get random priorities, and randomly chosen messages
    /// demote their link to the lowest priority.
    Pct,
    /// Mutates and reruns plans that reached new states.
    Guided,
    /// Alternates between the other strategies.
    Portfolio,
}

impl Kind {
    /// All search strategies.
    pub const ALL: [Kind; 5] =
        [Kind::Uniform, Kind::Swarm, Kind::Pct, Kind::Guided, Kind::Portfolio];

    /// Returns the strategy's name on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Kind::Uniform => "uniform",
            Kind::Swarm => "swarm",
            Kind::Pct => "pct",
            Kind::Guided => "guided",
            Kind::Portfolio => "portfolio",
        }
    }

    /// Returns true if later runs depend on the results of earlier runs.
    #[must_use]
    pub fn learns(self) -> bool {
        match self {
            Kind::Guided | Kind::Portfolio => true,
            Kind::Uniform | Kind::Swarm | Kind::Pct => false,
        }
    }

    /// Creates the strategy for the given scenario variants.
    ///
    /// # Errors
    /// Returns an error if a scenario is invalid with the settings that the strategy requires.
    pub fn strategy<'a>(self, lanes: &[Lane<'a>]) -> Result<Box<dyn Strategy + 'a>, ScenarioError> {
        Ok(match self {
            Kind::Uniform => Box::new(Uniform),
            Kind::Swarm => Box::new(Swarm::new(lanes)?),
            Kind::Pct => Box::new(Prioritised),
            Kind::Guided => Box::new(Guided::new(lanes.len())),
            Kind::Portfolio => Box::new(Portfolio::new(lanes)?),
        })
    }
}

/// The strategy that runs the scenario unmodified for each seed.
pub(super) struct Uniform;

impl Strategy for Uniform {
    fn plan(&self, lane: &Lane<'_>, task: Task) -> Result<Option<Plan>, ScenarioError> {
        lane.planner.plan(task.seed).map(Some)
    }
}

/// Swarm testing: each seed enables a random subset of the chaos faults (Groce, Zhang, Eide, Chen
/// and Regehr, ISSTA 2012).
struct Swarm<'a>(Vec<Planner<'a>>);

impl<'a> Swarm<'a> {
    fn new(lanes: &[Lane<'a>]) -> Result<Swarm<'a>, ScenarioError> {
        let planner = |lane: &Lane<'a>| {
            let mut document = lane.planner.document().clone();
            document.set("chaos.swarm=true")?;
            Planner::new(lane.planner.subject(), document)
        };
        lanes.iter().map(planner).collect::<Result<_, _>>().map(Swarm)
    }
}

impl Strategy for Swarm<'_> {
    fn plan(&self, _: &Lane<'_>, task: Task) -> Result<Option<Plan>, ScenarioError> {
        self.0[task.lane].plan(task.seed).map(Some)
    }
}
