//! Tests whether a run fails in the same way if its partitions are replaced by crashes.
//!
//! No other seed is tried, and the violation and its witnesses must keep their times and nodes.
//! A mere repetition of the symptom could come from another bug.

use crate::FinishedRun;
use crate::results::causal_history::CausalHistoryReader;
use squall_engine::ids::{EventId, NodeId, Time};
use squall_engine::plan::Plan;
use squall_engine::scenario::Roster;
use squall_engine::scenario::fault::{Crash, Fault, Target, Unsynced};
use squall_engine::scenario::tables::Nodes;
use squall_engine::sim::Injection;
use squall_engine::subject::Subject;
use squall_engine::units::SpanRange;

/// Maximum number of crashes that are tried in place of one partition.
const CANDIDATES_MAX: usize = 24;

pub(super) type RecordedRun = (FinishedRun, CausalHistoryReader);
/// The time and the place of each witness, and of the violation.
type Evidence = Vec<(Time, Option<NodeId>)>;

/// Replaces each partition by a crash, and returns the new run if it has the same violation.
/// Returns `None` if `original` had no crash, because adding one could confuse its bug with a bug
/// that needs a restart.
pub(super) fn replace_partitions(
    subject: &dyn Subject,
    original: &RecordedRun,
    record: &mut dyn FnMut(&Plan) -> Option<RecordedRun>,
) -> Option<RecordedRun> {
    let (mut plan, outcome) = (original.0.plan.clone(), &original.0.report.outcome);
    // Missed deadlines are skipped: they occur at the same time regardless of their cause.
    if subject.capabilities().expensive_runs
        || outcome.is_detected_late()
        || plan.faults.iter().all(|fault| fault.crash.is_none())
    {
        return None;
    }
    let (symptom, evidence) = (original.0.symptom(), locate_evidence(original)?);
    let nodes = Roster::new(&plan.cluster, &subject.facts().kinds).node_names();
    plan.budget.down = Some(Nodes::Count(nodes.len() as u32));
    let mut replaced = None;
    for injection in outcome.strikes.iter().filter(|injection| injection.skipped.is_none()) {
        let index = injection.number as usize;
        if plan.faults.get(index)?.partition.is_none() {
            continue;
        }
        replaced = Some(nodes.iter().take(CANDIDATES_MAX).find_map(|node| {
            plan.faults[index] = crash_during(injection, node);
            let run = record(&plan)?;
            (run.0.symptom() == symptom && locate_evidence(&run)? == evidence).then_some(run)
        })?);
    }
    replaced
}

fn locate_evidence((run, events): &RecordedRun) -> Option<Evidence> {
    let violation = run.report.outcome.violation()?;
    let locate = |id: &EventId| events.event_and_role(*id).map(|(it, _)| (it.at, it.place));
    violation.witnesses.iter().chain([&violation.event]).map(locate).collect()
}

fn crash_during(partition: &Injection, node: &str) -> Fault {
    let down = partition.until.map(|end| SpanRange::exactly(end.since(partition.at)));
    Fault {
        name: partition.fault.clone(),
        at: Some(SpanRange::exactly(partition.at.since(Time::ZERO))),
        nodes: Some(Target::One(node.to_string())),
        crash: Some(Crash { down, for_good: false, unsynced: Unsynced::Keep }),
        ..Fault::default()
    }
}
