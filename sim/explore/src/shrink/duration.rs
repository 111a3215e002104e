//! Shrinks the duration of a run.
//!
//! A liveness check must either get its full time allowance or not run at all. For a safety
//! violation, the run is truncated after the violation and has no fault-free final phase. For a
//! liveness violation, only the fault phase is shortened. The time between the last fault and the
//! end of that phase never drops below its original value, and the same holds for the last
//! operation.

use super::Shrinker;
use super::operations;
use squall_engine::ids::Time;
use squall_engine::plan::{Plan, PlannedOperation};
use squall_engine::subject::Report;
use squall_engine::units::{Span, SpanRange};
use squall_engine::violation_class::ViolationClass;

/// The divisors tried when shortening the run or its fault phase.
const DIVISORS: [u64; 3] = [8, 4, 2];

/// The idle time at the end of the fault phase, as two durations: since the last fault ended, and
/// since the phase's last operation started. If there is no fault or no operation, that duration is
/// measured from the start of the run.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Slack {
    pub(super) faults: Span,
    pub(super) operations: Span,
}

impl Slack {
    pub(super) fn from_run(plan: &Plan, report: &Report) -> Slack {
        let end = storm_end(plan);
        let injected =
            report.outcome.strikes.iter().filter(|injection| injection.skipped.is_none());
        let faults =
            injected.map(|injection| injection.until.unwrap_or(injection.at).since(Time::ZERO));
        let starts = plan.operations.iter().flatten().flatten().map(operations::earliest_start);
        Slack {
            faults: end.saturating_sub(faults.max().unwrap_or_default()),
            operations: end.saturating_sub(starts.filter(|at| *at < end).max().unwrap_or_default()),
        }
    }

    pub(super) fn is_at_least(self, min: Slack) -> bool {
        self.faults >= min.faults && self.operations >= min.operations
    }
}

impl Shrinker<'_, '_> {
    /// Records the best plan's slack as the minimum that every candidate must have.
    pub(super) fn record_min_slack(&mut self) {
        let (plan, outcome) = (&self.best, &self.report.outcome);
        // A check that stopped the run early has its own deadline, so no slack is needed.
        if outcome.simulated < Time::ZERO + plan.scenario.duration {
            return;
        }
        let mut slack = Slack::from_run(plan, &self.report);
        // Without faults, only the time since the last operation matters. Without operations, only
        // the time since the last fault matters.
        let has_faults = outcome.strikes.iter().any(|injection| injection.skipped.is_none());
        let has_operations = !self.report.history.is_empty();
        if has_operations && !has_faults {
            slack.faults = Span::ZERO;
        }
        if has_faults && !has_operations {
            slack.operations = Span::ZERO;
        }
        self.min_slack = Some(slack);
    }

    /// Shortens the run as far as the violation class allows.
    pub(super) fn shorten_run(&mut self) {
        self.current_pass = "duration";
        match self.class {
            ViolationClass::Safety => self.truncate_run(),
            ViolationClass::Liveness => self.shorten_fault_phase(),
            ViolationClass::Load => {}
        }
    }

    fn truncate_run(&mut self) {
        let Some(violation) = self.violation() else { return };
        let just_after = |at: Span| floor_to_millis(at) + Span::millis(1);
        let end = just_after(violation.at.since(Time::ZERO));
        if end < self.best.scenario.duration && self.try_without_reseeding(self.truncated_plan(end))
        {
            return;
        }
        // The violation may be detected only at the end of the run or in the final reads, so try
        // ending just after the last fault or operation.
        let faults =
            self.report.outcome.strikes.iter().map(|injection| injection.at.since(Time::ZERO));
        let starts =
            self.best.operations.iter().flatten().flatten().map(operations::earliest_start);
        let end = just_after(faults.chain(starts).max().unwrap_or_default());
        if end < self.best.scenario.duration && self.try_without_reseeding(self.truncated_plan(end))
        {
            return;
        }
        for divisor in DIVISORS {
            let end = floor_to_millis(self.best.scenario.duration / divisor);
            self.try_without_reseeding(self.truncated_plan(end));
        }
    }

    /// Returns the best plan truncated at `end`, with no fault-free final phase.
    fn truncated_plan(&self, end: Span) -> Plan {
        self.truncate_plan(self.best.clone(), end)
    }

    /// Truncates a plan that has the same run as the best plan.
    pub(super) fn truncate_plan(&self, mut plan: Plan, end: Span) -> Plan {
        let calm_begins = storm_end(&plan);
        if calm_begins < end {
            // These faults were ended by the fault-free final phase. That phase is now removed, so
            // they need an explicit duration.
            end_faults_at(&mut plan, &self.report, calm_begins);
        }
        remove_faults_from(&mut plan, end);
        plan.scenario.duration = end;
        plan.scenario.calm = Span::ZERO;
        remap_phases(&mut plan, |at| at.min(end));
        plan
    }

    fn shorten_fault_phase(&mut self) {
        // If the operations are generated rather than listed, shortening the fault phase would cut
        // them off or move them closer to its end.
        if self.best.operations.is_none() && !self.report.history.is_empty() {
            return;
        }
        let min = self.min_slack.unwrap_or_default();
        for divisor in DIVISORS {
            let end = floor_to_millis(storm_end(&self.best) / divisor);
            if end > min.faults.max(min.operations) {
                self.try_without_reseeding(self.with_fault_phase_ending_at(end, min));
            }
        }
        let slack = Slack::from_run(&self.best, &self.report);
        let spare_after_faults = slack.faults.saturating_sub(min.faults);
        let spare = spare_after_faults.min(slack.operations.saturating_sub(min.operations));
        let end = floor_to_millis(storm_end(&self.best).saturating_sub(spare)) + Span::millis(1);
        if end < storm_end(&self.best) {
            self.try_without_reseeding(self.with_fault_phase_ending_at(end, min));
        }
    }

    /// Returns the best plan with its fault phase cut short at `end`. The fault-free final phase
    /// follows immediately, and its workload phases and operations move earlier with it.
    fn with_fault_phase_ending_at(&self, end: Span, min: Slack) -> Plan {
        self.end_fault_phase_at(self.best.clone(), end, min)
    }

    /// Cuts short the fault phase of a plan that has the same run as the best plan.
    pub(super) fn end_fault_phase_at(&self, mut plan: Plan, end: Span, min: Slack) -> Plan {
        let old_end = storm_end(&plan);
        let moved = |at: Span| if at < old_end { at.min(end) } else { at - old_end + end };
        let last_fault = end.saturating_sub(min.faults);
        end_faults_at(&mut plan, &self.report, last_fault);
        remove_faults_from(&mut plan, last_fault);
        let cut = end.saturating_sub(min.operations)..old_end;
        operations::retain_operations(&mut plan, |operation| {
            !cut.contains(&operations::earliest_start(operation))
        });
        for PlannedOperation { at, not_before, .. } in
            plan.operations.iter_mut().flatten().flatten()
        {
            (*at, *not_before) = (at.map(moved), not_before.map(moved));
        }
        plan.scenario.duration = end + plan.scenario.calm;
        remap_phases(&mut plan, moved);
        plan
    }
}

/// Returns the time at which the fault phase ends and the fault-free final phase begins.
pub(super) fn storm_end(plan: &Plan) -> Span {
    plan.scenario.duration.saturating_sub(plan.scenario.calm)
}

pub(super) fn floor_to_millis(span: Span) -> Span {
    Span::millis(span.as_nanos() / 1_000_000)
}

/// Maps the start and end of every workload phase through `moved`, and removes phases that become
/// empty.
pub(super) fn remap_phases(plan: &mut Plan, moved: impl Fn(Span) -> Span) {
    plan.workload.phases.retain_mut(|phase| {
        let end = moved(phase.at + phase.lasts);
        phase.at = moved(phase.at);
        phase.lasts = end.saturating_sub(phase.at);
        phase.lasts > Span::ZERO
    });
}

/// Makes every fault that was active at `end` in the reported run stop at `end`.
fn end_faults_at(plan: &mut Plan, report: &Report, end: Span) {
    let end = Time::ZERO + end;
    for fault in plan.faults.iter_mut().filter(|fault| !fault.through_calm) {
        let injection =
            report.outcome.strikes.iter().find(|injection| injection.fault == fault.name);
        if let Some(injection) = injection
            && injection.at < end
            && injection.until.is_some_and(|until| until >= end)
        {
            fault.set_length(Some(SpanRange::exactly(end.since(injection.at))));
        }
    }
}

/// Removes the faults that may start at or after `from`, and any faults scheduled to follow them.
fn remove_faults_from(plan: &mut Plan, from: Span) {
    let mut removed: Vec<String> = Vec::new();
    while let Some(index) = plan.faults.iter().position(|fault| {
        fault.at.is_some_and(|at| at.high >= from)
            || fault.after.as_ref().is_some_and(|name| removed.contains(name))
    }) {
        removed.push(plan.faults.remove(index).name);
    }
}
