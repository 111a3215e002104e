//! Coverage-guided search: mutates and reruns plans that reached new states.
//!
//! Invariant: runs within a generation do not influence each other, and their feedback is applied
//! in run order.

use super::{GENERATION, Lesson, Strategy, Task};
use crate::sweep::Lane;
use squall_engine::plan::Plan;
use squall_engine::scenario::ScenarioError;
use squall_engine::scenario::fault::Fault;
use squall_engine::stream::{Stream, StreamKind};
use squall_engine::units::{Span, SpanRange};
use std::collections::BTreeSet;

/// Maximum number of plans in the corpus of a scenario variant.
const KEPT_MAX: usize = 256;
/// Maximum number of states remembered per scenario variant.
const SEEN_MAX: usize = 1_000_000;
/// On average, one in this many runs uses a fresh plan instead of a mutated plan.
const FRESH: u64 = 4;

/// The coverage-guided strategy, with one corpus per scenario variant.
pub(super) struct Guided(Vec<Learnt>);

/// The visited states and the interesting plans of a scenario variant.
#[derive(Clone, Default)]
struct Learnt {
    seen: BTreeSet<u64>,
    /// Plans that reached new states, oldest first.
    kept: Vec<Plan>,
}

impl Guided {
    pub(super) fn new(lanes: usize) -> Guided {
        Guided(vec![Learnt::default(); lanes])
    }
}

impl Strategy for Guided {
    fn plan(&self, lane: &Lane<'_>, task: Task) -> Result<Option<Plan>, ScenarioError> {
        let fresh = lane.planner.plan(task.seed)?;
        let kept = &self.0[task.lane].kept;
        let mut stream = Stream::named(task.seed, StreamKind::Chaos, "guided");
        if kept.is_empty() || stream.below(FRESH) == 0 {
            return Ok(Some(fresh));
        }
        // Take the larger of two random indices to favour recent plans, which have been mutated
        // least.
        let index = stream.below(kept.len() as u64).max(stream.below(kept.len() as u64));
        let changed = changed(&kept[index as usize], &fresh, &mut stream);
        let possible = lane.planner.subject().check(&changed.name, &changed).is_ok();
        Ok(Some(if possible { changed } else { fresh }))
    }

    fn generation(&self) -> Option<u64> {
        Some(GENERATION)
    }

    fn watches(&self, _: Task) -> bool {
        true
    }

    fn learn(&mut self, lessons: Vec<Lesson>) -> bool {
        for Lesson { task, plan, states, .. } in lessons {
            let learnt = &mut self.0[task.lane];
            let before = learnt.seen.len();
            let room = SEEN_MAX.saturating_sub(before);
            learnt.seen.extend(states.into_iter().take(room));
            if learnt.seen.len() > before {
                learnt.kept.push(plan);
            }
            if learnt.kept.len() > KEPT_MAX {
                learnt.kept.remove(0);
            }
        }
        true
    }
}

/// Applies one or two random mutations to `plan`, taking new seeds and faults from `fresh`.
fn changed(plan: &Plan, fresh: &Plan, stream: &mut Stream) -> Plan {
    let mut changed = plan.clone();
    for _ in 0..=stream.below(2) {
        let faults = changed.faults.len() as u64;
        match stream.below(5) {
            0 => changed.seed = fresh.seed,
            1 if faults > 0 => {
                changed.faults.remove(stream.below(faults) as usize);
            }
            2 if faults > 0 => move_fault(&mut changed, stream),
            3 if faults > 0 => stretch_fault(&mut changed, stream),
            _ => borrow_faults(&mut changed, fresh, stream),
        }
    }
    changed
}

/// Scales the start time of a random fault by a factor between 0.5 and 2.
fn move_fault(plan: &mut Plan, stream: &mut Stream) {
    let factor = 50 + stream.below(151);
    let fault = any_fault(plan, stream);
    fault.at = fault.at.map(|at| times(at, factor));
}

/// Scales the duration of a random fault by a factor between 0.5 and 2.
fn stretch_fault(plan: &mut Plan, stream: &mut Stream) {
    let factor = 50 + stream.below(151);
    let fault = any_fault(plan, stream);
    fault.lasts = fault.lasts.map(|lasts| times(lasts, factor));
}

/// Copies up to three random faults from `fresh` into `plan`.
fn borrow_faults(plan: &mut Plan, fresh: &Plan, stream: &mut Stream) {
    for _ in 0..=stream.below(3) {
        let Some(last) = (fresh.faults.len() as u64).checked_sub(1) else { return };
        let fault = &fresh.faults[stream.below(last + 1) as usize];
        if plan.faults.iter().all(|other| other.name != fault.name) {
            plan.faults.push(fault.clone());
        }
    }
}

fn any_fault<'a>(plan: &'a mut Plan, stream: &mut Stream) -> &'a mut Fault {
    let index = stream.below(plan.faults.len() as u64) as usize;
    &mut plan.faults[index]
}

fn times(range: SpanRange, percent: u64) -> SpanRange {
    let scaled = |span: Span| Span::nanos(span.as_nanos().saturating_mul(percent) / 100);
    SpanRange::new(scaled(range.low), scaled(range.high))
}
