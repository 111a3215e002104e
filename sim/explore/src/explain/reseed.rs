//! Finds when a violation became inevitable, by replaying the run up to an event and continuing
//! from there with many different seeds.
//!
//! Every reseeded run must be identical to the original run up to the reseeding event.

use super::Explainer;
use serde::{Deserialize, Serialize};
use squall_engine::ids::{EventId, Time};
use squall_engine::plan::{Plan, Reseed};
use squall_engine::run::Outcome;
use squall_engine::scenario::Roster;
use squall_engine::scenario::fault::Fault;
use squall_engine::subject::{Planner, Subject};
use squall_engine::units::{Span, SpanRange};

/// Number of reseeded runs per event. Protocols whose runs take seconds use `RESEEDS_SLOW` instead.
const RESEEDS: u64 = 64;
const RESEEDS_SLOW: u64 = 8;
/// Initial and maximum number of events to sample.
const SAMPLES_INITIAL: u64 = 8;
const SAMPLES_MAX: usize = 48;
/// Approximate limit on the total number of events in all reseeded runs.
const EVENTS_MAX: u64 = 24_000_000;
/// Minimum change in the number of failing runs that counts as a jump and triggers further
/// bisection.
const JUMP_THRESHOLD: u32 = 10;

/// The failure rate of runs that are reseeded after a given event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureRateSample {
    /// The last event before reseeding, or 0 for the start of the run.
    pub event: EventId,
    /// The simulated time of the event.
    pub at: Time,
    /// Number of reseeded runs that fail with the same signature.
    pub failing: u32,
    /// Total number of reseeded runs.
    pub runs: u32,
}

/// An event that makes the violation much more or much less likely.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureRateJump {
    /// The sample before the jump. If the two samples are at consecutive events, the later event
    /// caused the jump.
    pub before: FailureRateSample,
    /// The sample after the jump.
    pub after: FailureRateSample,
    /// A description of the event at `after`.
    pub what: String,
}

impl Explainer<'_, '_> {
    /// Samples the failure rate at evenly spaced events, then bisects the intervals in which the
    /// rate changes sharply.
    pub(super) fn sample_failure_rates(
        &mut self,
        planner: Option<&Planner<'_>>,
    ) -> Vec<FailureRateSample> {
        let last = self.violation.event.0;
        let storms = generate_faults_per_seed(planner);
        let cost = self.subject.cost(self.report.outcome.events).max(1);
        let max_samples =
            (EVENTS_MAX / (RESEEDS * cost)).clamp(SAMPLES_INITIAL, SAMPLES_MAX as u64) as usize;
        let mut samples: Vec<FailureRateSample> = Vec::new();
        let mut pending: Vec<u64> =
            (0..SAMPLES_INITIAL).map(|part| last * part / (SAMPLES_INITIAL - 1)).collect();
        pending.dedup();
        while let Some(event) = pending.pop() {
            (self.progress)("reseeding", samples.len() as u64, max_samples as u64);
            let Some(sample) = self.sample_failure_rate_at(event, &storms) else { break };
            let index = samples.partition_point(|sample| sample.event.0 < event);
            samples.insert(index, sample);
            if pending.is_empty() && samples.len() < max_samples {
                pending.extend(bisection_points(&samples));
            }
        }
        samples
    }

    /// Returns the pairs of adjacent samples between which the failure rate changes sharply.
    pub(super) fn find_jumps(&self, samples: &[FailureRateSample]) -> Vec<FailureRateJump> {
        let pairs = samples.windows(2).filter(|pair| failure_rate_delta(pair) >= JUMP_THRESHOLD);
        let jump = |pair: &[FailureRateSample]| {
            let line = self.causal_history.event_line(pair[1].event).map(|(_, line)| line);
            FailureRateJump { before: pair[0], after: pair[1], what: line.unwrap_or_default() }
        };
        pairs.map(jump).collect()
    }

    /// Measures the failure rate of runs reseeded after `event`. Returns `None` if no run could be
    /// executed.
    fn sample_failure_rate_at(
        &mut self,
        event: u64,
        storms: &[Vec<Fault>],
    ) -> Option<FailureRateSample> {
        let at = self.causal_history.event_line(EventId(event)).map_or(Time::ZERO, |(at, _)| at);
        if self.subject.capabilities().expensive_runs
            && event == self.violation.event.0
            && !self.is_stopped()
        {
            // The violation has already happened, so the original run is the only sample needed.
            return Some(FailureRateSample { event: EventId(event), at, failing: 1, runs: 1 });
        }
        let outcome = &self.report.outcome;
        let events = outcome.events;
        let run_count = if self.subject.cost(events) > events { RESEEDS_SLOW } else { RESEEDS };
        let make_plan = |seed: u64| {
            let storm = storms.get(seed as usize);
            let mut plan =
                reseeded_plan(self.subject, self.plan, outcome, (event, at), seed, storm);
            plan.limits.events = plan.limits.events.min(events * 4 + 20_000);
            plan
        };
        let plans: Vec<Plan> = (0..run_count).map(make_plan).collect();
        let (mut failing, mut runs) = (0, 0);
        for run in self.run_all(&plans).into_iter().flatten() {
            runs += 1;
            failing += u32::from(run.symptom().as_ref() == Some(&self.symptom));
        }
        (runs > 0).then_some(FailureRateSample { event: EventId(event), at, failing, runs })
    }
}

/// Returns a copy of `old` that is reseeded after `event`. `outcome` is the outcome of running
/// `old`. `storm` optionally holds faults generated from another seed. Its later faults replace
/// those of `old` that have not started by `event`.
pub(crate) fn reseeded_plan(
    subject: &dyn Subject,
    old: &Plan,
    outcome: &Outcome,
    (event, at): (u64, Time),
    seed: u64,
    storm: Option<&Vec<Fault>>,
) -> Plan {
    let mut plan = old.clone();
    plan.reseed = Some(Reseed { event, seed: scramble_seed(seed), network: None });
    if event == 0 {
        plan.overrides.clear();
    }
    let Some(storm) = storm else { return plan };
    let injections = &outcome.strikes;
    let has_started = |fault: &Fault| {
        injections
            .iter()
            .any(|injection| injection.fault == fault.name && injection.event.0 <= event)
    };
    let has_trigger = |fault: &Fault| fault.when.is_some();
    plan.faults.retain(|fault| has_started(fault) || has_trigger(fault));
    let roster = Roster::new(&plan.cluster, &subject.facts().kinds);
    let targets_exist = |fault: &Fault| {
        let numbered = |selector: &str| is_node_name(selector);
        fault.selectors().all(|selector| !numbered(selector) || roster.find(selector).is_some())
    };
    let now = at.since(Time::ZERO);
    // Use only timed faults. A fault tied to a step or fired by a node might start before the
    // reseeding event.
    let is_timed = |fault: &Fault| fault.at.is_some() || fault.after.is_some();
    for fault in storm.iter().filter(|fault| targets_exist(fault) && is_timed(fault)) {
        let later = fault.at.is_none_or(|range| range.high > now);
        let name_taken = plan.faults.iter().any(|other| other.name == fault.name);
        let is_chaos = fault.name.starts_with("chaos-");
        if later && (is_chaos || !name_taken) {
            let mut fault = fault.clone();
            if name_taken {
                fault.name.push_str("-anew");
            }
            // Start strictly after the event. A fault at the same simulated time would be ordered
            // before the event.
            let earliest = now + Span::nanos(1);
            fault.at = fault.at.map(|at| SpanRange::new(at.low.max(earliest), at.high));
            plan.faults.push(fault);
        }
    }
    match subject.check("anew", &plan) {
        Ok(()) => plan,
        Err(_) => Plan { faults: old.faults.clone(), ..plan },
    }
}

/// Generates the scenario's faults for each of the `RESEEDS` seeds.
fn generate_faults_per_seed(planner: Option<&Planner<'_>>) -> Vec<Vec<Fault>> {
    planner
        .map(|planner| (0..RESEEDS).map(|seed| generate_faults_for_seed(planner, seed)).collect())
        .unwrap_or_default()
}

/// Generates the scenario's faults for one seed.
pub(crate) fn generate_faults_for_seed(planner: &Planner<'_>, seed: u64) -> Vec<Fault> {
    planner.plan(scramble_seed(seed)).map(|plan| plan.faults).unwrap_or_default()
}

/// Hashes a seed, so that reseeded runs do not reuse the small seeds that users run by hand.
fn scramble_seed(seed: u64) -> u64 {
    let bits =
        squall_engine::stream::philox_hash([seed as u32, (seed >> 32) as u32, 0, 0], 0x616e_6577);
    u64::from(bits[0]) | u64::from(bits[1]) << 32
}

/// Returns true if a fault's selector is a node name such as `n3`, rather than a role.
fn is_node_name(selector: &str) -> bool {
    let digits = selector.trim_start_matches(|c: char| c.is_alphabetic());
    let all = digits.bytes().all(|digit| digit.is_ascii_digit());
    digits.len() < selector.len() && !digits.is_empty() && all
}

/// Returns the absolute difference in failure rate between two samples, scaled to [`RESEEDS`] runs.
fn failure_rate_delta(pair: &[FailureRateSample]) -> u32 {
    let scaled_rate =
        |sample: &FailureRateSample| sample.failing * RESEEDS as u32 / sample.runs.max(1);
    scaled_rate(&pair[0]).abs_diff(scaled_rate(&pair[1]))
}

/// Returns the midpoint of each interval in which the failure rate changes sharply.
fn bisection_points(samples: &[FailureRateSample]) -> Vec<u64> {
    let wide = samples.windows(2).filter(|pair| {
        failure_rate_delta(pair) >= JUMP_THRESHOLD && pair[1].event.0 > pair[0].event.0 + 1
    });
    wide.map(|pair| (pair[0].event.0 + pair[1].event.0) / 2).collect()
}
