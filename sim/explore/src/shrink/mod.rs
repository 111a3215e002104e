//! Shrinks a failing plan to a minimal plan that violates the same property in the same way.
//!
//! Every accepted plan is valid and reproduces the original symptom, and the final plan is no
//! larger than the original. The candidates tried depend only on the plan and the protocol, never
//! on the speed of the machine.

mod candidate;
mod changes;
mod declared;
mod duration;
mod gaps;
mod limits;
mod lists;
mod measure_bounds;
mod network;
mod obstacles;
mod operations;
mod participants;
mod pool;
mod programs;
mod settings;
mod subset_search;
mod test_commands;

#[cfg(test)]
mod program_tests;
#[cfg(test)]
mod tests;
mod times;
mod trial;
mod triggers;

#[doc(hidden)]
pub use crate::compat::shrink::*;
pub use crate::exec::executor::Run;
pub use changes::{SettingChange, diff_settings};
pub use limits::{RunMany, ShrinkLimits, StopReason};
pub(crate) use network::has_constant_network;
pub use obstacles::{Obstacle, ShrinkOutcome};
pub(crate) use triggers::{TriggerCounts, has_counting_trigger};

use crate::RunHandles;
use crate::Symptom;
use crate::exec::executor::is_cancelled;
use crate::exec::panics;
use crate::results::causal_history::CausalHistoryReader;
use crate::results::fingerprint::{Fingerprint, compute_fingerprint};
use candidate::CandidateKey;
use duration::Slack;
use lists::PlanList;
use network::MessageKey;
use squall_engine::ids::Time;
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::scenario::fault::Fault;
use squall_engine::sim::Violation;
use squall_engine::subject::{PlanError, Report, Subject};
use squall_engine::trace::Reader;
use squall_engine::units::SpanRange;
use squall_engine::violation_class::ViolationClass;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of alternative seeds to try for a candidate.
const RETRIES: u64 = 48;
/// Maximum number of alternative seeds after every pass has run once. More retries rarely help at
/// that point.
const RETRIES_LATER: u64 = 12;
/// A plan with at most this many operations is considered small already.
const FEW_OPERATIONS: usize = 5;
/// Maximum number of chunks to split the operations into, until all other passes have run.
const CHUNKS_MAX: usize = 64;
/// The runs and events reserved for the final pass, which removes single items.
const FINAL_PASS_BUDGET: (u64, u64) = (2_000, 2_000_000);

/// The size of a plan and of its run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Size {
    /// Number of events in the run.
    pub events: u64,
    /// Number of faults that were injected.
    pub faults: u64,
    /// Number of operations that were invoked.
    pub operations: u64,
    /// Number of nodes, including spares.
    pub nodes: u64,
    /// Number of clients.
    pub clients: u64,
    /// Number of per-message overrides in the plan.
    pub messages: u64,
    /// Simulated time until the violation, in nanoseconds.
    pub simulated_ns: u64,
}

/// The result of shrinking a plan.
#[derive(Clone, Debug)]
pub struct ShrinkResult {
    /// The smallest plan that was found.
    pub plan: Plan,
    /// The violation signature shared by the original and the shrunk run.
    pub signature: String,
    /// The size of the original plan.
    pub before: Size,
    /// The size of the shrunk plan.
    pub after: Size,
    /// The fingerprints of the original and the shrunk run.
    pub fingerprints: (Fingerprint, Fingerprint),
    /// Number of candidates that were run.
    pub runs: u64,
    /// The violation message of the shrunk run.
    pub sentence: String,
    /// The reason why shrinking ended.
    pub ended: StopReason,
    /// The settings that differ between the original and the shrunk plan.
    pub changed: Vec<SettingChange>,
}

/// The reason why a plan could not be shrunk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShrinkError {
    /// The plan is invalid for the protocol.
    Plan(PlanError),
    /// The run violates no property. Contains the name of the run's ending.
    Nothing(String),
}

/// A progress callback. Receives the name of the current pass, the number of runs so far and the
/// best plan so far.
pub type Progress<'a> = dyn FnMut(&str, u64, &Plan) + 'a;

/// Shrinks a plan as far as possible while its run still produces the same symptom.
///
/// # Errors
/// Returns an error if the plan is invalid for the protocol, or if its run violates no property.
pub fn shrink(
    subject: &dyn Subject,
    plan: &Plan,
    limits: ShrinkLimits<'_>,
    run: &mut Run<'_>,
    progress: &mut Progress<'_>,
) -> Result<ShrinkResult, ShrinkError> {
    shrink_with_obstacles(subject, plan, limits, run, progress).map(|outcome| outcome.result)
}

/// Like [`shrink`], but also returns the reasons why the result is not smaller.
///
/// # Errors
/// Returns an error if the plan is invalid for the protocol, or if its run violates no property.
pub fn shrink_with_obstacles(
    subject: &dyn Subject,
    plan: &Plan,
    limits: ShrinkLimits<'_>,
    run: &mut Run<'_>,
    progress: &mut Progress<'_>,
) -> Result<ShrinkOutcome, ShrinkError> {
    shrink_with_handles(subject, plan, limits, &RunHandles::default(), run, progress)
}

/// Like [`shrink_with_obstacles`], for a `run` that uses `handles`. A result that depends on their
/// prefix cache is confirmed without it.
#[doc(hidden)]
pub fn shrink_with_handles(
    subject: &dyn Subject,
    plan: &Plan,
    limits: ShrinkLimits<'_>,
    handles: &RunHandles,
    run: &mut Run<'_>,
    progress: &mut Progress<'_>,
) -> Result<ShrinkOutcome, ShrinkError> {
    shrink_with_trigger_counts(subject, plan, limits, TriggerCounts::Lower, handles, run, progress)
}

/// Like [`shrink_with_handles`], but the caller chooses whether triggers may fire earlier.
pub(crate) fn shrink_with_trigger_counts(
    subject: &dyn Subject,
    plan: &Plan,
    limits: ShrinkLimits<'_>,
    trigger_counts: TriggerCounts,
    handles: &RunHandles,
    run: &mut Run<'_>,
    progress: &mut Progress<'_>,
) -> Result<ShrinkOutcome, ShrinkError> {
    let plan = &settings::stop_at_first_failure(plan);
    panics::with_context(plan, || {
        let mut shrinker = Shrinker::new(subject, plan, limits, run, progress)?;
        let original = shrinker.fallback.clone();
        shrinker.trigger_counts = trigger_counts;
        shrinker.handles = handles.clone();
        let first = shrinker.fingerprint_and_message()?;
        let bound = shrinker.double_upper_bound_while_violated();
        shrinker.find_minimal_plan();
        // The candidates were tried with the doubled bound, so look them up before restoring it.
        let mut obstacles = shrinker.list_obstacles();
        if let Some(bound) = bound {
            shrinker.restore_bound(bound).map_err(ShrinkError::Plan)?;
        }
        let _bypass = handles.bypass_cache();
        if handles.cache_reuses() > 0 && shrinker.best != *plan && !shrinker.confirm_best() {
            (shrinker.best, shrinker.report) = original;
            obstacles =
                if is_cancelled(handles) { Vec::new() } else { vec![Obstacle::NotRepeatable] };
        }
        let ended = shrinker.stop_reason();
        let last = if shrinker.best == *plan {
            first.clone()
        } else {
            shrinker.fingerprint_and_message()?
        };
        if ended != StopReason::Stopped && shrinker.is_unchanged_and_unrepeatable(plan) {
            obstacles = vec![Obstacle::NotRepeatable];
        }
        let Shrinker { best, report, runs, symptom, original_size: before, .. } = shrinker;
        debug_assert!(report.outcome.violation().is_some(), "only failing plans are accepted");
        let result = ShrinkResult {
            after: Size::from_run(&best, &report),
            changed: changes::diff_settings(plan, &best),
            plan: best,
            signature: symptom.signature,
            before,
            fingerprints: (first.0, last.0),
            runs,
            sentence: last.1,
            ended,
        };
        Ok(ShrinkOutcome { result, obstacles })
    })
}

impl Size {
    /// Computes the size of a plan from the report of its run.
    #[must_use]
    pub fn from_run(plan: &Plan, report: &Report) -> Size {
        let outcome = &report.outcome;
        let injected = outcome.strikes.iter().filter(|injection| injection.skipped.is_none());
        let node_count = match &plan.cluster.nodes {
            squall_engine::scenario::tables::Nodes::Count(count) => u64::from(*count),
            squall_engine::scenario::tables::Nodes::Kinds(kinds) => {
                kinds.values().map(|count| u64::from(*count)).sum()
            }
        };
        Size {
            events: outcome.events,
            faults: injected.count() as u64,
            operations: report.history.len() as u64,
            nodes: node_count + u64::from(plan.cluster.spares),
            clients: u64::from(plan.cluster.clients),
            messages: plan.overrides.len() as u64,
            simulated_ns: outcome.simulated.as_nanos(),
        }
    }

    /// Returns the number of injected faults plus the number of messages that `plan` drops,
    /// duplicates, or delays beyond `network.latency`. Link priorities count as one fault.
    #[must_use]
    pub fn all_faults(&self, plan: &Plan) -> u64 {
        let dropped = squall_engine::plan::NamedDelivery::Drop;
        let faulty = plan
            .overrides
            .iter()
            .filter(|it| it.fate == dropped || it.copy.is_some() || it.delay(plan).is_some());
        self.faults + faulty.count() as u64 + u64::from(plan.network.priorities.is_some())
    }

    /// Returns true if `self` is larger than `other` in any dimension. Message overrides are
    /// ignored, because they replace random losses and latencies.
    fn exceeds(&self, other: &Size) -> bool {
        self.events > other.events
            || self.faults > other.faults
            || self.operations > other.operations
            || self.nodes > other.nodes
            || self.clients > other.clients
            || self.simulated_ns > other.simulated_ns
    }
}

/// The state of a shrink in progress.
struct Shrinker<'a, 'b> {
    subject: &'a dyn Subject,
    limits: ShrinkLimits<'a>,
    run: &'a mut Run<'b>,
    progress: &'a mut Progress<'b>,
    symptom: Symptom,
    best: Plan,
    /// The report from running the best plan.
    report: Report,
    /// Maximum number of events in a candidate's run.
    events_max: u64,
    runs: u64,
    events: u64,
    /// Whether a limit was reached before all candidates were tried.
    limit_reached: bool,
    current_pass: &'static str,
    /// The send time of each message that the best plan overrides, computed on demand.
    sent_at: Option<BTreeMap<MessageKey, Time>>,
    /// The keys of rejected candidates, cached because different passes often generate the same
    /// candidate.
    tried: BTreeSet<CandidateKey>,
    /// Maximum number of alternative seeds to try for a candidate.
    retries_max: u64,
    class: ViolationClass,
    /// The minimum slack that a candidate must have. Only set for liveness violations.
    min_slack: Option<Slack>,
    /// The size of the original plan.
    original_size: Size,
    /// The last accepted plan that was no larger than the original. The best plan may temporarily
    /// be larger.
    fallback: (Plan, Report),
    /// Whether to reject candidates that are larger than the original plan.
    rejects_larger: bool,
    /// Whether the original plan passes scenario validation. An edited or older repro may fail
    /// validation, and then all of its candidates would fail it too.
    is_valid_scenario: bool,
    /// Whether the original plan loses messages. If so, a candidate may replace a crash with
    /// message losses.
    loses_messages: bool,
    /// The fingerprint of the best plan, if its run has already provided it.
    fingerprint: Option<Fingerprint>,
    trigger_counts: TriggerCounts,
    handles: RunHandles,
}

impl<'a, 'b> Shrinker<'a, 'b> {
    /// Runs the original plan and creates a shrinker for it. Returns an error if the run violates
    /// no property.
    fn new(
        subject: &'a dyn Subject,
        plan: &Plan,
        limits: ShrinkLimits<'a>,
        run: &'a mut Run<'b>,
        progress: &'a mut Progress<'b>,
    ) -> Result<Self, ShrinkError> {
        // For real programs, recording the events is cheaper than a second run for the fingerprint.
        let mut recorded = subject.capabilities().expensive_runs.then(CausalHistoryReader::default);
        let reader = recorded.as_mut().map(|reader| reader as &mut dyn Reader);
        let finished = run(plan, reader).map_err(ShrinkError::Plan)?;
        let (symptom, report) = (finished.symptom(), finished.report);
        let (Ending::Violated(violation), Some(symptom)) = (&report.outcome.ending, symptom) else {
            let ending = crate::results::verdict::ending_name(&report.outcome.ending);
            return Err(ShrinkError::Nothing(ending.to_string()));
        };
        let events = report.outcome.events;
        let class =
            ViolationClass::classify(violation, report.outcome.simulated, plan, &subject.facts());
        Ok(Shrinker {
            class,
            fingerprint: recorded.map(|recorded| Fingerprint::from_run(plan, violation, &recorded)),
            min_slack: None,
            original_size: Size::from_run(plan, &report),
            fallback: (plan.clone(), report.clone()),
            rejects_larger: false,
            is_valid_scenario: subject.check_as_scenario("shrink", plan).is_ok(),
            loses_messages: network::loses_messages(plan),
            subject,
            limits,
            run,
            progress,
            symptom,
            best: plan.clone(),
            report,
            events_max: events * 4 + 20_000,
            runs: 1,
            events: subject.cost(events),
            limit_reached: false,
            current_pass: "",
            sent_at: None,
            tried: BTreeSet::new(),
            retries_max: RETRIES,
            trigger_counts: TriggerCounts::Lower,
            handles: RunHandles::default(),
        })
    }

    /// Returns the fingerprint and message of the best plan's violation.
    fn fingerprint_and_message(&mut self) -> Result<(Fingerprint, String), ShrinkError> {
        let Ending::Violated(violation) = &self.report.outcome.ending else {
            unreachable!("only failing candidates are accepted")
        };
        if let Some(known) = self.fingerprint {
            return Ok((known, violation.sentence.clone()));
        }
        self.runs += u64::from(self.subject.capabilities().expensive_runs);
        let found =
            compute_fingerprint(&self.best, violation, self.run).map_err(ShrinkError::Plan)?;
        Ok((found, violation.sentence.clone()))
    }

    /// Returns true if no candidate was accepted and a rerun of `original` has another symptom.
    fn is_unchanged_and_unrepeatable(&mut self, original: &Plan) -> bool {
        if self.best != *original {
            return false;
        }
        self.runs += u64::from(self.subject.capabilities().expensive_runs);
        (self.run)(original, None)
            .is_ok_and(|rerun| rerun.symptom().as_ref() != Some(&self.symptom))
    }

    /// Runs all passes. If the result is larger than the original plan, repeats them from the
    /// fallback plan and rejects larger candidates.
    fn find_minimal_plan(&mut self) {
        let limits = self.limits;
        self.run_all_passes();
        if Size::from_run(&self.best, &self.report).exceeds(&self.original_size) {
            (self.best, self.report) = self.fallback.clone();
            (self.limits, self.sent_at, self.rejects_larger) = (limits, None, true);
            self.run_all_passes();
        }
    }

    /// Runs every shrinking pass. Passes that shorten the run come first, since they speed up the
    /// rest.
    fn run_all_passes(&mut self) {
        if self.subject.capabilities().expensive_runs {
            return self.run_program_passes();
        }
        if self.class == ViolationClass::Load {
            return self.shrink_faults_only();
        }
        self.remove_load_bounds();
        self.pin_fault_times();
        if self.class == ViolationClass::Liveness && self.min_slack.is_none() {
            self.pin_operations();
            self.record_min_slack();
            self.remove_all_faults();
        }
        self.shorten_run();
        self.pin_operations();
        self.lower_trigger_counts();
        self.search_operation_subsets(subset_search::ROUNDS);
        self.minimise_faults();
        self.minimise_operations(CHUNKS_MAX);
        // Run these passes before pinning the faults. A fault that targets a role hits the right
        // node under any seed.
        self.shorten_run();
        self.simplify_network();
        self.remove_participants();
        self.pin_decisions();
        self.shorten_run();
        self.simplify_network();
        self.replace_losses_with_overrides();
        self.simplify_network();
        self.keep_witness_operations();
        for round in 0..4 {
            let before = self.best.clone();
            self.minimise_faults();
            self.minimise_operations(CHUNKS_MAX);
            if PlanList::Operations.len(&self.best) > FEW_OPERATIONS {
                self.search_operation_subsets(subset_search::ROUNDS_SHORT);
            }
            self.minimise_overrides();
            self.remove_participants();
            self.remove_fault_targets();
            self.replace_faults_with_drops();
            self.simplify_network();
            self.restore_default_settings();
            if round == 0 {
                self.lower_numeric_settings();
            }
            self.anchor_faults_to_times();
            self.shorten_run();
            self.compress_timeline();
            if self.best == before || self.should_stop() {
                break;
            }
            self.retries_max = RETRIES_LATER;
        }
        if PlanList::Operations.len(&self.best) > CHUNKS_MAX {
            self.minimise_operations(usize::MAX);
        }
        self.replace_latencies_with_overrides();
        self.round_times();
        self.shorten_run();
        self.run_final_pass();
    }

    /// Removes single items, without changing the seeds, until nothing more can be removed. This
    /// pass has its own budget, so it runs even if earlier passes reached the limits.
    fn run_final_pass(&mut self) {
        self.current_pass = "final pass";
        self.limit_reached = self.should_stop();
        self.limits.runs = self.runs + FINAL_PASS_BUDGET.0;
        self.limits.events = self.events + FINAL_PASS_BUDGET.1;
        while !self.should_stop() {
            let before = self.best.clone();
            PlanList::ALL.into_iter().for_each(|list| self.remove_single_items(list));
            if self.best == before {
                return;
            }
        }
        self.limit_reached = true;
    }

    /// Returns true if a limit was reached or a stop was requested.
    fn should_stop(&self) -> bool {
        self.runs >= self.limits.runs || self.events >= self.limits.events || (self.limits.stop)()
    }

    fn stop_reason(&self) -> StopReason {
        if (self.limits.stop)() {
            StopReason::Stopped
        } else if self.limit_reached {
            StopReason::Spent
        } else {
            StopReason::Complete
        }
    }

    /// Returns the violation produced by the best plan.
    fn violation(&self) -> Option<&Violation> {
        match &self.report.outcome.ending {
            Ending::Violated(violation) => Some(violation),
            Ending::Passed | Ending::Undecided(_) | Ending::OutOfSteps(_) => None,
        }
    }

    /// Writes the run's decisions into the plan: the faults that were actually injected and the
    /// operations that were issued.
    fn pin_decisions(&mut self) {
        self.current_pass = "pinning";
        let pinned = self.best.pinned(self.report.faults.clone());
        self.try_without_reseeding(pinned);
        self.pin_operations();
        self.anchor_faults_to_times();
    }

    /// Replaces each fault's random start time and duration with the values from the best run.
    fn pin_fault_times(&mut self) {
        self.current_pass = "times";
        self.try_without_reseeding(self.plan_with_pinned_fault_times());
        self.replace_end_triggers();
    }

    fn plan_with_pinned_fault_times(&self) -> Plan {
        let mut candidate = self.best.clone();
        for fault in &mut candidate.faults {
            let injected = self.report.faults.iter().find(|injected| injected.name == fault.name);
            let Some(injected) = injected.filter(|_| fault.at.is_some()) else { continue };
            let at =
                self.report.outcome.strikes.iter().find(|injection| injection.fault == fault.name);
            let at = at.map(|injection| SpanRange::exactly(injection.at.since(Time::ZERO)));
            if let Some(length) = injected.length() {
                fault.set_length(Some(length));
            }
            // Do not pin a fault that waits for a condition: it would wait again from the new time.
            let spec = fault.spec();
            let skips_syncs = spec.before_sync.is_some_and(|wait| wait.nth > Some(1));
            if fault.within.is_none() && spec.at_site.is_none() && !skips_syncs {
                fault.at = at.or(fault.at);
            }
        }
        candidate
    }

    /// Stores the generated operations in the plan as an explicit list.
    fn pin_operations(&mut self) {
        self.current_pass = "pinning";
        if self.best.operations.is_none()
            && let Some(decisions) = self.record_decisions(&self.best.clone())
        {
            let operations = Some(decisions.operations);
            self.try_without_reseeding(Plan { operations, ..self.best.clone() });
        }
    }

    /// Converts faults that start at a given event into faults that start at that event's time,
    /// because event ids shift whenever something is removed.
    fn anchor_faults_to_times(&mut self) {
        let at = |fault: &Fault, report: &Report| {
            let injection =
                report.outcome.strikes.iter().find(|injection| injection.fault == fault.name)?;
            let at = injection.at.since(squall_engine::ids::Time::ZERO);
            Some(squall_engine::units::SpanRange::exactly(at))
        };
        let all: Vec<usize> = (0..self.best.faults.len()).collect();
        for indices in std::iter::once(all.clone()).chain(all.iter().map(|index| vec![*index])) {
            let mut candidate = self.best.clone();
            for index in indices {
                let fault = &mut candidate.faults[index];
                if fault.handler.is_some() || fault.past.is_some() {
                    (fault.handler, fault.past, fault.after_step) = (None, None, None);
                    fault.at = at(fault, &self.report);
                }
            }
            self.try_candidate(candidate);
        }
    }
}
