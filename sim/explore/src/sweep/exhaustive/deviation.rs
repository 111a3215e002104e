//! The ways in which a run can differ from a base run, as changes to its plan.

use squall_engine::ids::Time;
use squall_engine::plan::{Override, Plan};
use squall_engine::scenario::fault::{Crash, Fault, Partition, Target};
use squall_engine::units::{Span, SpanRange};

/// One difference from a base run.
#[derive(Clone, Debug)]
pub(in crate::sweep) enum Deviation {
    /// A message is dropped, or arrives twice in a row.
    Message(Override),
    /// A fault that begins just before a handler.
    Fault(Box<Fault>),
    /// A message or its copy arrives late, at `at`, which replaces the message's override. The run
    /// continues for at least `calm` after that.
    LateMessage { entry: Override, at: Time, calm: Span },
    /// Just before a step of `node`, the nodes in `side` are cut off from the others until the
    /// calm.
    Partition { node: String, step: u64, side: Vec<String> },
    /// `node` crashes just before one of its steps.
    Crash { node: String, step: u64, crash: Crash },
    /// A real program crashes just before `step`. If `at` is set, it crashes at that time, between
    /// `step` and the previous step. `outcome` selects the disk state after a power loss.
    ProgramCrash {
        node: String,
        step: u64,
        at: Option<Time>,
        crash: Crash,
        outcome: Option<Vec<u64>>,
    },
}

impl Deviation {
    /// Returns the node and the step of a crash.
    pub(super) fn crash_point(&self) -> Option<(&str, u64)> {
        match self {
            Deviation::Crash { node, step, .. } | Deviation::ProgramCrash { node, step, .. } => {
                Some((node, *step))
            }
            _ => None,
        }
    }

    /// Adds the deviation to `plan`. If it is a fault, it gets `name` and is the plan's last fault.
    pub(in crate::sweep) fn apply(self, plan: &mut Plan, name: &str) {
        let at_step = |step| Fault { name: name.to_string(), step: Some(step), ..Fault::default() };
        match self {
            Deviation::Message(entry) => plan.overrides.push(entry),
            Deviation::Fault(fault) => plan.faults.push(Fault { name: name.to_string(), ..*fault }),
            Deviation::LateMessage { entry, at, calm } => {
                plan.overrides.retain(|other| !is_same_message(other, &entry));
                plan.overrides.push(entry);
                extend_calm(plan, at.since(Time::ZERO), calm);
            }
            Deviation::Partition { node, step, side } => {
                let groups = vec![side, vec!["others".to_string()]];
                let partition = Some(Partition { groups, ..Partition::default() });
                plan.faults.push(Fault { of: Some(node), partition, ..at_step(step) });
            }
            Deviation::Crash { node, step, crash } => {
                let nodes = Some(Target::One(node));
                plan.faults.push(Fault { nodes, crash: Some(crash), ..at_step(step) });
            }
            Deviation::ProgramCrash { node, step, at, crash, mut outcome } => {
                let nodes = Some(Target::One(node));
                let mut fault = Fault { nodes, crash: Some(crash), ..at_step(step) };
                if let Some(at) = at {
                    (fault.step, fault.at) = (None, Some(SpanRange::exactly(at.since(Time::ZERO))));
                }
                fault.edit(&mut |spec| spec.outcome = outcome.take());
                plan.faults.push(fault);
            }
        }
    }
}

pub(super) fn is_same_message(left: &Override, right: &Override) -> bool {
    (&left.from, &left.to, &left.kind, left.nth) == (&right.from, &right.to, &right.kind, right.nth)
}

/// Inserts time into the calm at `at`, so that the protocol has a whole `calm` to recover from a
/// message that arrives then. The run up to `at` does not change.
fn extend_calm(plan: &mut Plan, at: Span, calm: Span) {
    let extra = (at + calm).saturating_sub(plan.scenario.duration);
    plan.scenario.duration += extra;
    plan.scenario.calm += extra;
    if let Some(within) = &mut plan.checks.progress_within {
        *within += extra;
    }
    postpone_phases(plan, at, extra);
}

/// Postpones or lengthens the workload's phases when `extra` time is inserted at `at`.
pub(super) fn postpone_phases(plan: &mut Plan, at: Span, extra: Span) {
    for phase in &mut plan.workload.phases {
        if phase.at >= at {
            phase.at += extra;
        } else if phase.at + phase.lasts >= at {
            phase.lasts += extra;
        }
    }
}
