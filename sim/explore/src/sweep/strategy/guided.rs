//! Guided search: raises the rate of faults, aims them at notable moments, and branches from runs
//! that reached rare marks.
//!
//! Invariant: runs within a generation do not influence each other, and their feedback is applied
//! in run order.

use super::aiming::aim;
use super::corpus::{Corpus, Timeline};
use super::intensity::{Density, depends_on_fault_rate, plan_with_density};
use super::moments::{Moment, Moments};
use super::{RunFeedback, Strategy, Task};
use crate::FinishedRun;
use crate::exec::threads::lock;
use crate::sweep::Variant;
use squall_engine::plan::Plan;
use squall_engine::scenario::{ProtocolInfo, Roster, ScenarioError};
use squall_engine::sim::ChoicePoint;
use squall_engine::sorted::VecMap;
use squall_engine::stream::{Stream, StreamKind};
use std::sync::Mutex;

/// The runs per variant in the first generation. Each later one doubles the total.
const FIRST_GENERATION: u64 = 8;
/// The most runs between two rounds of feedback, unless the first generation has more.
const GENERATION_MAX: u64 = 256;
/// Messages are recorded in one of this many runs, and in every other run of the first generation.
const SURVEY_INTERVAL: u64 = 64;

/// The guided strategy.
pub(super) struct GuidedStrategy {
    variants: Vec<Knowledge>,
    /// The number of runs in earlier generations.
    runs: u64,
    /// The timelines of the current generation, by the number of their task.
    timelines: Mutex<VecMap<u64, Timeline>>,
}

/// What is known about one scenario variant.
struct Knowledge {
    facts: ProtocolInfo,
    dynamic_properties: bool,
    keeps_fault_rate: bool,
    corpus: Corpus,
    moments: Moments,
    /// The sends of the current generation.
    surveyed: Mutex<Moments>,
}

impl GuidedStrategy {
    pub(super) fn new(variants: &[Variant<'_>]) -> Result<GuidedStrategy, ScenarioError> {
        let variants = variants.iter().map(Knowledge::new).collect::<Result<_, _>>()?;
        Ok(GuidedStrategy { variants, runs: 0, timelines: Mutex::default() })
    }
}

impl Knowledge {
    fn new(variant: &Variant<'_>) -> Result<Knowledge, ScenarioError> {
        let subject = variant.planner.subject();
        Ok(Knowledge {
            facts: subject.facts(),
            dynamic_properties: subject.capabilities().dynamic_properties,
            keeps_fault_rate: depends_on_fault_rate(&variant.planner.plan(0)?),
            corpus: Corpus::default(),
            moments: Moments::default(),
            surveyed: Mutex::default(),
        })
    }

    /// Returns false for a `sometimes` property of a Rust protocol, which no trigger can wait for.
    fn can_trigger_on(&self, mark: &str) -> bool {
        self.dynamic_properties || self.facts.marks.contains(&mark)
    }

    /// Returns a plan that follows an earlier run up to a rare mark, and then has other faults.
    fn branch(&self, stream: &mut Stream) -> Option<Plan> {
        let (mark, mut plan) = self.corpus.branch(stream)?;
        if self.can_trigger_on(mark) && stream.below(2) == 0 {
            let moment = Moment { keeps_earlier_faults: true, ..Moment::mark(mark, &self.facts) };
            let roster = Roster::new(&plan.cluster, &self.facts.kinds);
            aim(&mut plan, &[], &moment, &roster, stream);
        }
        Some(plan)
    }

    fn plan(&self, variant: &Variant<'_>, seed: u64) -> Result<Plan, ScenarioError> {
        let stream = &mut Stream::named(seed, StreamKind::Chaos, "guided");
        // Of eight runs, three are dense, four are aimed and one is a branch.
        let (density, aims) = match stream.below(8) {
            0..3 => (Density::High, 0),
            3..6 => (Density::Mixed, 1),
            6 => (Density::Mixed, 2),
            _ => match self.branch(stream) {
                Some(mut plan) => {
                    // The sweep adds the grid cell to every run again.
                    plan.varied.retain(|entry| !variant.cell.contains(entry));
                    return Ok(plan);
                }
                None => (Density::Mixed, 0),
            },
        };
        let density = if self.keeps_fault_rate { Density::Unchanged } else { density };
        let (mut plan, spare) = plan_with_density(&variant.planner, seed, density, stream)?;
        let roster = Roster::new(&plan.cluster, &self.facts.kinds);
        for _ in 0..aims {
            aim(&mut plan, &spare, &self.moments.choose(&self.facts, stream), &roster, stream);
        }
        Ok(plan)
    }
}

impl Strategy for GuidedStrategy {
    fn plan(&self, variant: &Variant<'_>, task: Task) -> Result<Option<Plan>, ScenarioError> {
        let plan = self.variants[task.lane].plan(variant, task.seed)?;
        // `[vary]` can remove the kind of node that a trigger names.
        let has_triggers = plan.faults.iter().any(|fault| fault.when.is_some());
        if has_triggers && variant.planner.subject().check(&plan.name, &plan).is_err() {
            return variant.planner.plan(task.seed).map(Some);
        }
        Ok(Some(plan))
    }

    fn generation(&self) -> Option<u64> {
        Some(self.runs.min(GENERATION_MAX).max(FIRST_GENERATION * self.variants.len() as u64))
    }

    fn surveys(&self, task: Task) -> bool {
        let interval = if self.runs == 0 { 2 } else { SURVEY_INTERVAL };
        Stream::named(task.seed, StreamKind::Chaos, "guided survey").below(interval) == 0
    }

    fn record_survey(&self, task: Task, plan: &Plan, roster: &Roster, points: &[ChoicePoint]) {
        lock(&self.variants[task.lane].surveyed).add_sends(plan, roster, points);
    }

    fn lesson(&self, task: Task, run: &FinishedRun, states: Vec<u64>) -> RunFeedback {
        lock(&self.timelines).insert(task.number, Timeline::of(run));
        RunFeedback { task, plan: run.plan.clone(), states, point: None }
    }

    fn learn(&mut self, feedback: Vec<RunFeedback>) -> bool {
        self.runs += feedback.len() as u64;
        for RunFeedback { task, plan, .. } in feedback {
            let Some(timeline) = lock(&self.timelines).remove(&task.number) else { continue };
            let known = &mut self.variants[task.lane];
            for (_, mark) in &timeline.marks {
                if known.can_trigger_on(mark) {
                    known.moments.add_mark(mark);
                }
            }
            known.corpus.add(plan, timeline);
        }
        for known in &mut self.variants {
            known.moments.merge_sends(std::mem::take(&mut *lock(&known.surveyed)));
        }
        true
    }
}
