//! The order of passes for real programs, whose runs take seconds.
//!
//! The candidates that remove the most come first, and each is run once, with the original seed.
//! Nodes and settings are kept, because the programs' own configuration refers to them.

use super::duration::{Slack, floor_to_millis, storm_end};
use super::network::{constant_network, typical_latency};
use super::operations::{earliest_start, retain_by_position, retain_operations};
use super::{PlanList, Shrinker};
use crate::results::causal_history::CausalHistoryReader;
use crate::results::fingerprint::Fingerprint;
use squall_engine::ids::Time;
use squall_engine::plan::Plan;
use squall_engine::scenario::fault::Fault;
use squall_engine::scenario::protocol_info::ISOLATION;
use squall_engine::scenario::tables::Consistency;
use squall_engine::sorted::VecSet;
use squall_engine::subject::{PlanKey, ProgramPlan};
use squall_engine::units::{Span, SpanRange};
use squall_engine::violation_class::ViolationClass;

/// Maximum number of runs in a search.
const RUNS_MAX: u64 = 200;
/// Multiplies [`RUNS_MAX`] and [`CHUNKS_MAX`] if the scenario declares its own operations. Such
/// failures need more search, because they seldom name the operations that caused them.
const DECLARED_EFFORT: u8 = 3;
/// The time kept after the violation during the search, since a candidate may fail a little later.
const MARGIN: Span = Span::secs(1);
/// Maximum number of chunks to split the operations into, until the other passes have run.
const CHUNKS_MAX: usize = 16;

impl Shrinker<'_, '_> {
    pub(super) fn run_program_passes(&mut self) {
        // An experiment has no faults or operations to remove.
        if ProgramPlan(&self.best).has(PlanKey::Experiment) {
            return;
        }
        // A rollout needs all of its nodes, time and traffic, or its fix could not be verified.
        if self.best.faults.iter().any(|fault| fault.spec().rollout.is_some()) {
            return self.remove_single_items(PlanList::Faults);
        }
        let effort = if self.has_declared_operations() { DECLARED_EFFORT } else { 1 };
        self.limits.runs = self.limits.runs.min(RUNS_MAX * u64::from(effort));
        if self.class == ViolationClass::Load {
            return self.shrink_faults_only();
        }
        self.remove_load_bounds();
        if self.class == ViolationClass::Safety && self.is_violated_in_calm() {
            self.class = ViolationClass::Liveness;
        }
        if self.class == ViolationClass::Safety {
            self.cut_after_violation(MARGIN);
        }
        self.pin_workload();
        self.pin_fault_times();
        if self.class == ViolationClass::Liveness && self.min_slack.is_none() {
            self.record_program_slack();
        }
        self.keep_witness_operations();
        self.minimise_faults();
        self.trigger_faults_earlier();
        self.cut_run(MARGIN);
        self.close_gaps();
        self.remove_operations_by_name();
        self.remove_operation_chunks(CHUNKS_MAX * usize::from(effort));
        self.minimise_test_commands();
        self.try_constant_network();
        self.close_gaps();
        self.remove_fault_targets();
        self.current_pass = "nodes and clients";
        self.remove_idle_clients();
        self.cut_run(Span::millis(1));
        self.current_pass = "final pass";
        let mut before = None;
        while before.as_ref() != Some(&self.best) {
            before = Some(self.best.clone());
            PlanList::ALL.into_iter().for_each(|list| self.remove_single_items(list));
            self.simplify_arguments();
        }
        self.limit_reached = self.should_stop();
    }

    /// Reruns the best plan and records its fingerprint. Returns true if the symptom recurs.
    pub(super) fn confirm_best(&mut self) -> bool {
        let mut events = CausalHistoryReader::default();
        let rerun = (self.run)(&self.best, Some(&mut events));
        self.runs += 1;
        self.fingerprint =
            self.violation().map(|it| Fingerprint::from_run(&self.best, it, &events));
        rerun.is_ok_and(|rerun| rerun.symptom().as_ref() == Some(&self.symptom))
    }

    /// If `plan` shortens the run, records the original duration in its config. Otherwise the
    /// programs' default deadlines would shrink too, and a correct program could miss them.
    pub(super) fn with_original_deadlines(&self, plan: Plan) -> Plan {
        let duration = self.best.scenario.duration;
        if !self.subject.starts_programs()
            || plan.scenario.duration >= duration
            || ProgramPlan(&plan).has(PlanKey::OriginalDuration)
        {
            return plan;
        }
        let mut marked = plan.clone();
        ProgramPlan(&mut marked).set_original_duration(duration);
        // A subject from another crate may reject the original duration. If so, omit it.
        if self.is_valid(&marked) { marked } else { plan }
    }

    /// Returns true if the violation may come from a check that waits for the calm. Such a check
    /// can fail in a correct system that has had no time to recover.
    fn is_violated_in_calm(&self) -> bool {
        self.violation().is_some_and(|violation| {
            let property = violation.property.as_str();
            violation.at.since(Time::ZERO) >= storm_end(&self.best)
                && Consistency::from_name(property).is_none()
                && property != ISOLATION.name
                && !self.best.measures.contains_key(property)
        })
    }

    /// Records the recovery time that every candidate must leave before the calm.
    fn record_program_slack(&mut self) {
        if self.report.outcome.is_detected_late() {
            return self.record_min_slack();
        }
        let mut slack = Slack::from_run(&self.best, &self.report);
        if self.report.faults.is_empty() {
            slack.faults = Span::ZERO;
        }
        if self.report.history.is_empty() {
            slack.operations = Span::ZERO;
        }
        self.min_slack = Some(slack);
    }

    fn cut_run(&mut self, margin: Span) {
        if self.class == ViolationClass::Safety {
            self.cut_after_violation(margin);
        } else {
            self.shorten_run();
        }
    }

    /// Ends the run `margin` after the violation. If the violation was found after the end, as in
    /// the final reads, ends it `margin` after the last fault or listed operation.
    fn cut_after_violation(&mut self, margin: Span) {
        self.current_pass = "duration";
        let Some(violation) = self.violation() else { return };
        let mut last = violation.at.since(Time::ZERO);
        if last >= self.best.scenario.duration {
            let faults = self.report.outcome.strikes.iter();
            let faults = faults.map(|fault| fault.until.unwrap_or(fault.at).since(Time::ZERO));
            let starts = self.best.operations.iter().flatten().flatten().map(earliest_start);
            last = faults.chain(starts).max().unwrap_or_default();
        }
        let end = floor_to_millis(last) + margin;
        let mut plan = self.plan_with_pinned_fault_times();
        if self.needs_calm() {
            if end < storm_end(&plan) {
                self.try_without_reseeding(self.end_fault_phase_at(plan, end, Slack::default()));
            }
        } else if end < plan.scenario.duration {
            retain_operations(&mut plan, |operation| earliest_start(operation) < end);
            self.try_without_reseeding(self.truncate_plan(plan, end));
        }
    }

    /// Returns true if the programs bring their own workload or checks. Without the calm, those
    /// could keep the repro failing after the bug is fixed.
    fn needs_calm(&self) -> bool {
        self.report.history.is_empty() || ProgramPlan(&self.best).has_commands()
    }

    /// Lists the operations, and gives a fixed time to each fault that counts events: with fewer
    /// operations, a trigger such as `nth = 50` would never fire.
    fn pin_workload(&mut self) {
        self.current_pass = "pinning";
        if self.report.history.is_empty() {
            return;
        }
        let mut listed = self.plan_with_pinned_fault_times();
        if listed.operations.is_none() {
            let decisions = self.record_decisions(&self.best.clone());
            listed.operations = decisions.map(|decisions| decisions.operations);
        }
        // Removing a write can change which sync a `before_sync` fault hits, so try fixed times.
        let waits_for_sync = self.has_declared_operations()
            && listed.faults.iter().any(|fault| fault.spec().before_sync.is_some());
        if waits_for_sync || listed.faults.iter().any(counts_events) {
            // A fault that began within a handler may have to begin after that handler's effects.
            for delay in [Span::ZERO, Span::micros(1)] {
                if self.try_without_reseeding(listed.pinned(self.faults_at_fixed_times(delay))) {
                    return;
                }
            }
        }
        let with_original_faults = listed.pinned(self.best.faults.clone());
        if !self.try_without_reseeding(listed) {
            self.try_without_reseeding(with_original_faults);
        }
    }

    /// Returns the injected faults, each starting `delay` after the time at which it began.
    fn faults_at_fixed_times(&self, delay: Span) -> Vec<Fault> {
        let at_fixed_time = |fault: &Fault| {
            let injection = self.report.outcome.strikes.iter().find(|it| it.fault == fault.name)?;
            let mut fault = fault.clone();
            fault.at = Some(SpanRange::exactly(injection.at.since(Time::ZERO) + delay));
            (fault.handler, fault.past, fault.step, fault.after_step) = (None, None, None, None);
            fault.of = None;
            Some(fault)
        };
        self.report.faults.iter().filter_map(at_fixed_time).collect()
    }

    /// Tries firing each remaining trigger at its first opportunity.
    fn trigger_faults_earlier(&mut self) {
        self.current_pass = "faults";
        for index in 0..self.best.faults.len() {
            let mut candidate = self.best.clone();
            if let Some(trigger) = &mut candidate.faults[index].when {
                trigger.nth = None;
                self.try_without_reseeding(candidate);
            }
        }
    }

    /// Removes ever smaller chunks of operations. A chunk is a period of time across all clients,
    /// so that it tends to hold both an operation and the one that undoes it.
    fn remove_operation_chunks(&mut self, chunks_max: usize) {
        self.current_pass = "operations";
        let count = |plan: &Plan| PlanList::Operations.len(plan);
        let mut size = count(&self.best).div_ceil(2);
        while size > 0 && count(&self.best).div_ceil(size) <= chunks_max {
            let mut first = 0;
            while first < count(&self.best) && !self.should_stop() {
                if !self.try_without_reseeding(without_chunk(&self.best, first, size)) {
                    first += size;
                }
            }
            size = (size / 2).min(count(&self.best).div_ceil(2));
        }
    }

    fn try_constant_network(&mut self) {
        self.current_pass = "network";
        let network = &self.best.network;
        let network = constant_network(network, typical_latency(network.latency));
        self.try_without_reseeding(Plan { network, ..self.best.clone() });
    }
}

/// Returns true if the fault's start depends on how many events or steps precede it.
fn counts_events(fault: &Fault) -> bool {
    fault.when.is_some()
        || fault.spec().at_site.is_some()
        || [fault.handler, fault.past, fault.step, fault.after_step].iter().any(Option::is_some)
}

/// Returns a copy of the plan without `size` operations, from the `first` in order of time.
fn without_chunk(plan: &Plan, first: usize, size: usize) -> Plan {
    let mut all = Vec::new();
    for (client, list) in plan.operations.iter().flatten().enumerate() {
        all.extend(list.iter().enumerate().map(|(at, it)| (earliest_start(it), (client, at))));
    }
    all.sort_unstable();
    let removed: VecSet<(usize, usize)> =
        all.into_iter().skip(first).take(size).map(|(_, position)| position).collect();
    let mut candidate = plan.clone();
    retain_by_position(&mut candidate, |client, at| !removed.contains(&(client, at)));
    candidate
}
