//! Coverage-guided search: mutates and reruns plans that reached new states.
//!
//! Invariant: runs within a generation do not influence each other, and their feedback is applied
//! in run order.

use super::states::outcome_features;
use super::{GENERATION_SIZE, RunFeedback, Strategy, Task};
use crate::FinishedRun;
use crate::sweep::Variant;
use squall_engine::plan::Plan;
use squall_engine::scenario::ScenarioError;
use squall_engine::scenario::fault::Fault;
use squall_engine::stream::{Stream, StreamKind};
use squall_engine::units::{Span, SpanRange};
use std::collections::BTreeSet;

/// Maximum number of plans in the corpus of a scenario variant.
const CORPUS_MAX: usize = 256;
/// Maximum number of states remembered per scenario variant.
const SEEN_MAX: usize = 1_000_000;
/// On average, one in this many runs uses a fresh plan instead of a mutated plan.
const FRESH_PLAN_INTERVAL: u64 = 4;
/// On average, roles are collected in one in this many runs. Any trace reader disables the kernel's
/// fast path.
const WATCHED_RUN_INTERVAL: u64 = 16;

/// The coverage-guided strategy, with one corpus per scenario variant.
pub(super) struct GuidedStrategy(Vec<Corpus>);

/// The visited states and the interesting plans of a scenario variant.
#[derive(Clone, Default)]
struct Corpus {
    seen: BTreeSet<u64>,
    /// Plans that reached new states, oldest first.
    plans: Vec<Plan>,
}

impl GuidedStrategy {
    pub(super) fn new(variants: usize) -> GuidedStrategy {
        GuidedStrategy(vec![Corpus::default(); variants])
    }
}

impl Strategy for GuidedStrategy {
    fn plan(&self, variant: &Variant<'_>, task: Task) -> Result<Option<Plan>, ScenarioError> {
        let fresh = variant.planner.plan(task.seed)?;
        let plans = &self.0[task.lane].plans;
        let mut stream = Stream::named(task.seed, StreamKind::Chaos, "guided");
        if plans.is_empty() || stream.below(FRESH_PLAN_INTERVAL) == 0 {
            return Ok(Some(fresh));
        }
        // Take the larger of two random indices to favour recent plans, which have been mutated
        // least.
        let index = stream.below(plans.len() as u64).max(stream.below(plans.len() as u64));
        let mutated = mutate_plan(&plans[index as usize], &fresh, &mut stream);
        let is_valid = variant.planner.subject().check(&mutated.name, &mutated).is_ok();
        Ok(Some(if is_valid { mutated } else { fresh }))
    }

    fn generation(&self) -> Option<u64> {
        Some(GENERATION_SIZE)
    }

    fn watches(&self, task: Task) -> bool {
        Stream::named(task.seed, StreamKind::Chaos, "guided roles").below(WATCHED_RUN_INTERVAL) == 0
    }

    fn lesson(&self, task: Task, run: &FinishedRun, mut states: Vec<u64>) -> RunFeedback {
        states.extend(outcome_features(&run.report.outcome));
        RunFeedback { task, plan: run.plan.clone(), states, point: None }
    }

    fn learn(&mut self, feedback: Vec<RunFeedback>) -> bool {
        for RunFeedback { task, plan, states, .. } in feedback {
            let corpus = &mut self.0[task.lane];
            let before = corpus.seen.len();
            let capacity = SEEN_MAX.saturating_sub(before);
            corpus.seen.extend(states.into_iter().take(capacity));
            if corpus.seen.len() > before {
                corpus.plans.push(plan);
            }
            if corpus.plans.len() > CORPUS_MAX {
                corpus.plans.remove(0);
            }
        }
        true
    }
}

/// Applies one or two random mutations to `plan`, taking new seeds and faults from `fresh`.
fn mutate_plan(plan: &Plan, fresh: &Plan, stream: &mut Stream) -> Plan {
    let mut mutated = plan.clone();
    for _ in 0..=stream.below(2) {
        let faults = mutated.faults.len() as u64;
        match stream.below(5) {
            0 => mutated.seed = fresh.seed,
            1 if faults > 0 => {
                mutated.faults.remove(stream.below(faults) as usize);
            }
            2 if faults > 0 => scale_fault_start(&mut mutated, stream),
            3 if faults > 0 => scale_fault_duration(&mut mutated, stream),
            _ => copy_random_faults(&mut mutated, fresh, stream),
        }
    }
    mutated
}

/// Scales the start time of a random fault by a factor between 0.5 and 2.
fn scale_fault_start(plan: &mut Plan, stream: &mut Stream) {
    let factor = 50 + stream.below(151);
    let fault = pick_random_fault(plan, stream);
    fault.at = fault.at.map(|at| scale_range(at, factor));
}

/// Scales the duration of a random fault by a factor between 0.5 and 2.
fn scale_fault_duration(plan: &mut Plan, stream: &mut Stream) {
    let factor = 50 + stream.below(151);
    let fault = pick_random_fault(plan, stream);
    fault.lasts = fault.lasts.map(|lasts| scale_range(lasts, factor));
}

/// Copies up to three random faults from `fresh` into `plan`.
fn copy_random_faults(plan: &mut Plan, fresh: &Plan, stream: &mut Stream) {
    for _ in 0..=stream.below(3) {
        let Some(last) = (fresh.faults.len() as u64).checked_sub(1) else { return };
        let fault = &fresh.faults[stream.below(last + 1) as usize];
        if plan.faults.iter().all(|other| other.name != fault.name) {
            plan.faults.push(fault.clone());
        }
    }
}

fn pick_random_fault<'a>(plan: &'a mut Plan, stream: &mut Stream) -> &'a mut Fault {
    let index = stream.below(plan.faults.len() as u64) as usize;
    &mut plan.faults[index]
}

fn scale_range(range: SpanRange, percent: u64) -> SpanRange {
    let scaled = |span: Span| Span::nanos(span.as_nanos().saturating_mul(percent) / 100);
    SpanRange::new(scaled(range.low), scaled(range.high))
}
