//! Keeps the runs that reached rare marks, and branches new plans from them.
//!
//! Invariant: a branch has the same run as its parent until the mark is reached.

use super::intensity::{is_chaos, storm_length};
use crate::FinishedRun;
use squall_engine::ids::EventId;
use squall_engine::plan::Plan;
use squall_engine::scenario::protocol_info::PropertyKind;
use squall_engine::sim::Progress;
use squall_engine::sorted::VecMap;
use squall_engine::stream::Stream;
use squall_engine::units::{Span, SpanRange};
use std::sync::Arc;

/// How much more a rare mark counts than an equally rare order of two marks, which is often chance.
const MARK_WEIGHT: u64 = 8;
/// The weight of an order of marks that one run has reached.
const WEIGHT_UNIT: u64 = 1 << 16;
/// The most entries in a corpus. It bounds the memory for programs with many assertions.
const ENTRIES_MAX: usize = 2_000;

/// The order of the marks and the faults of a run.
pub(super) struct Timeline {
    /// Each mark that was reached, with the first event that reached it, in the order of the run.
    pub(super) marks: Vec<(EventId, String)>,
    /// The event at which each fault began or was skipped, by its index in the plan.
    faults: VecMap<usize, EventId>,
    has_passed: bool,
}

impl Timeline {
    pub(super) fn of(run: &FinishedRun) -> Timeline {
        let outcome = &run.report.outcome;
        let mut marks = Vec::new();
        for status in &outcome.standings {
            if let (PropertyKind::Sometimes, Progress::Reached(event)) =
                (status.form, status.progress)
            {
                marks.push((event, status.name.clone()));
            }
        }
        marks.sort();
        let faults = outcome.strikes.iter().map(|it| (it.number as usize, it.event)).collect();
        Timeline { marks, faults, has_passed: run.signature().is_none() }
    }
}

struct Parent {
    plan: Plan,
    faults: VecMap<usize, EventId>,
}

#[derive(Default)]
struct Entry {
    /// The number of runs that reached the feature.
    runs: u64,
    /// The latest run that passed and had a fault after the feature, and the feature's event.
    parent: Option<(Arc<Parent>, EventId)>,
}

/// The features of a scenario's runs. A feature is a mark, alone or with the mark before it.
#[derive(Default)]
pub(super) struct Corpus(VecMap<(String, Option<String>), Entry>);

impl Corpus {
    pub(super) fn add(&mut self, plan: Plan, timeline: Timeline) {
        let Timeline { marks, faults, has_passed } = timeline;
        let last_fault = faults.values().max().copied();
        let parent = Arc::new(Parent { plan, faults });
        for (index, (event, mark)) in marks.iter().enumerate() {
            let previous = index.checked_sub(1).map(|index| Some(marks[index].1.clone()));
            for feature in previous.into_iter().chain([None]).map(|it| (mark.clone(), it)) {
                if self.0.len() >= ENTRIES_MAX && !self.0.contains_key(&feature) {
                    continue;
                }
                let entry = self.0.entry(feature).or_default();
                entry.runs += 1;
                if has_passed && Some(*event) < last_fault {
                    entry.parent = Some((parent.clone(), *event));
                }
            }
        }
    }

    /// Chooses a feature, the rarer the likelier.
    pub(super) fn choose(&self, stream: &mut Stream) -> Option<BranchPoint<'_>> {
        let mut candidates = Vec::new();
        let mut weights = Vec::new();
        for ((mark, previous), entry) in &self.0 {
            let Some((parent, event)) = &entry.parent else { continue };
            let weight = if previous.is_none() { MARK_WEIGHT * WEIGHT_UNIT } else { WEIGHT_UNIT };
            candidates.push(BranchPoint { mark, parent, event: *event });
            weights.push((weight / entry.runs).max(1) as u32);
        }
        if candidates.is_empty() {
            return None;
        }
        Some(candidates[stream.weighted(&weights)])
    }
}

/// The event at which an earlier run reached a mark.
#[derive(Clone, Copy)]
pub(super) struct BranchPoint<'a> {
    pub(super) mark: &'a str,
    pub(super) event: EventId,
    parent: &'a Parent,
}

impl BranchPoint<'_> {
    /// Returns the plan of the earlier run with all later chaos faults postponed, if it has any.
    pub(super) fn plan(self, stream: &mut Stream) -> Option<Plan> {
        let plan = postpone_faults_after(self.parent, self.event, stream);
        (plan.faults != self.parent.plan.faults).then_some(plan)
    }
}

/// Postpones the chaos faults that begin after `event`. Those of one kind move together, so that no
/// more of them overlap than before. Aimed faults that had not begun are removed.
fn postpone_faults_after(parent: &Parent, event: EventId, stream: &mut Stream) -> Plan {
    let mut plan = Plan { faults: Vec::new(), ..parent.plan.clone() };
    let storm = storm_length(&plan);
    let mut shifts: VecMap<&str, Span> = VecMap::new();
    for (index, fault) in parent.plan.faults.iter().enumerate() {
        let mut fault = fault.clone();
        let has_begun = parent.faults.get(&index).is_some_and(|begun| *begun <= event);
        if is_chaos(&fault) && !has_begun {
            let Some(at) = fault.at else { continue };
            let shift = shifts.entry(fault.kind().name()).or_insert_with(|| {
                let longest = storm / (8 << stream.below(6));
                stream.span(SpanRange::new(Span::ZERO, longest))
            });
            if at.high + *shift >= storm {
                continue;
            }
            fault.at = Some(SpanRange::new(at.low + *shift, at.high + *shift));
        }
        plan.faults.push(fault);
    }
    plan
}
