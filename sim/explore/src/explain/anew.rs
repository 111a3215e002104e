//! Finds when a violation became inevitable, by replaying the run up to an event and continuing
//! from there with many different seeds.
//!
//! Every reseeded run must be identical to the original run up to the reseeding event.

use super::Explaining;
use serde::{Deserialize, Serialize};
use squall_engine::ids::{EventId, Time};
use squall_engine::plan::{Plan, Reseed};
use squall_engine::run::Outcome;
use squall_engine::scenario::Roster;
use squall_engine::scenario::fault::Fault;
use squall_engine::subject::{Planner, Subject};
use squall_engine::units::{Span, SpanRange};

/// Number of reseeded runs per event. The smaller count is for protocols whose runs take seconds.
const DRAWS: u64 = 64;
const FEW_DRAWS: u64 = 8;
/// Initial and maximum number of events to sample.
const FIRST: u64 = 8;
const MOMENTS_MAX: usize = 48;
/// Approximate limit on the total number of events in all reseeded runs.
const EVENTS_MAX: u64 = 24_000_000;
/// Minimum change in the number of failing runs that counts as a jump and triggers further
/// bisection.
const JUMP: u32 = 10;

/// The failure rate of runs that are reseeded after a given event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Moment {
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
pub struct Jump {
    /// The sample before the jump. If the two samples are at consecutive events, the later event
    /// caused the jump.
    pub before: Moment,
    /// The sample after the jump.
    pub after: Moment,
    /// A description of the event at `after`.
    pub what: String,
}

impl Explaining<'_, '_> {
    /// Samples the failure rate at evenly spaced events, then bisects the intervals in which the
    /// rate changes sharply.
    pub(super) fn moments(&mut self, planner: Option<&Planner<'_>>) -> Vec<Moment> {
        let last = self.violation.event.0;
        let storms = storms(planner);
        let cost = self.subject.cost(self.report.outcome.events).max(1);
        let most = (EVENTS_MAX / (DRAWS * cost)).clamp(FIRST, MOMENTS_MAX as u64) as usize;
        let mut moments: Vec<Moment> = Vec::new();
        let mut wanted: Vec<u64> = (0..FIRST).map(|part| last * part / (FIRST - 1)).collect();
        wanted.dedup();
        while let Some(event) = wanted.pop() {
            (self.progress)("reseeding", moments.len() as u64, most as u64);
            let Some(moment) = self.moment(event, &storms) else { break };
            let place = moments.partition_point(|moment| moment.event.0 < event);
            moments.insert(place, moment);
            if wanted.is_empty() && moments.len() < most {
                wanted.extend(between(&moments));
            }
        }
        moments
    }

    /// Returns the pairs of adjacent samples between which the failure rate changes sharply.
    pub(super) fn jumps(&self, moments: &[Moment]) -> Vec<Jump> {
        let pairs = moments.windows(2).filter(|pair| changes(pair) >= JUMP);
        let jump = |pair: &[Moment]| {
            let line = self.past.line(pair[1].event).map(|(_, line)| line);
            Jump { before: pair[0], after: pair[1], what: line.unwrap_or_default() }
        };
        pairs.map(jump).collect()
    }

    /// Measures the failure rate of runs reseeded after `event`. Returns `None` if no run could be
    /// executed.
    fn moment(&mut self, event: u64, storms: &[Vec<Fault>]) -> Option<Moment> {
        let at = self.past.line(EventId(event)).map_or(Time::ZERO, |(at, _)| at);
        let outcome = &self.report.outcome;
        let events = outcome.events;
        let draws = if self.subject.cost(events) > events { FEW_DRAWS } else { DRAWS };
        let draw = |seed: u64| {
            let storm = storms.get(seed as usize);
            let mut plan = drawn_anew(self.subject, self.plan, outcome, (event, at), seed, storm);
            plan.limits.events = plan.limits.events.min(events * 4 + 20_000);
            plan
        };
        let plans: Vec<Plan> = (0..draws).map(draw).collect();
        let (mut failing, mut runs) = (0, 0);
        for ran in self.run_all(&plans).into_iter().flatten() {
            runs += 1;
            failing += u32::from(ran.symptom().as_ref() == Some(&self.symptom));
        }
        (runs > 0).then_some(Moment { event: EventId(event), at, failing, runs })
    }
}

/// Returns a copy of `old` that is reseeded after `event`. If `storm` (the faults generated from
/// another seed) is given, its later faults replace the faults that have not started yet. `outcome`
/// is the outcome of running `old`.
pub(crate) fn drawn_anew(
    subject: &dyn Subject,
    old: &Plan,
    outcome: &Outcome,
    (event, at): (u64, Time),
    seed: u64,
    storm: Option<&Vec<Fault>>,
) -> Plan {
    let mut plan = old.clone();
    plan.reseed = Some(Reseed { event, seed: hashed(seed), network: None });
    if event == 0 {
        plan.overrides.clear();
    }
    let Some(storm) = storm else { return plan };
    let strikes = &outcome.strikes;
    let begun = |fault: &Fault| {
        strikes.iter().any(|strike| strike.fault == fault.name && strike.event.0 <= event)
    };
    let waits = |fault: &Fault| fault.when.is_some();
    plan.faults.retain(|fault| begun(fault) || waits(fault));
    let roster = Roster::new(&plan.cluster, &subject.facts().kinds);
    let known = |fault: &Fault| {
        let numbered = |word: &str| is_numbered(word);
        fault.words().all(|word| !numbered(word) || roster.find(word).is_some())
    };
    let now = at.since(Time::ZERO);
    // Use only timed faults. A fault tied to a step or fired by a node might start before the
    // reseeding event.
    let by_time = |fault: &Fault| fault.at.is_some() || fault.after.is_some();
    for fault in storm.iter().filter(|fault| known(fault) && by_time(fault)) {
        let later = fault.at.is_none_or(|range| range.high > now);
        let taken = plan.faults.iter().any(|other| other.name == fault.name);
        let drawn = fault.name.starts_with("chaos-");
        if later && (drawn || !taken) {
            let mut fault = fault.clone();
            if taken {
                fault.name.push_str("-anew");
            }
            // Start strictly after the event. A fault at the same simulated time would be ordered
            // before the event.
            let least = now + Span::nanos(1);
            fault.at = fault.at.map(|at| SpanRange::new(at.low.max(least), at.high));
            plan.faults.push(fault);
        }
    }
    match subject.check("anew", &plan) {
        Ok(()) => plan,
        Err(_) => Plan { faults: old.faults.clone(), ..plan },
    }
}

/// Generates the scenario's faults for each of the `RESEEDS` seeds.
fn storms(planner: Option<&Planner<'_>>) -> Vec<Vec<Fault>> {
    planner.map(|planner| (0..DRAWS).map(|seed| storm(planner, seed)).collect()).unwrap_or_default()
}

/// Generates the scenario's faults for one seed.
pub(crate) fn storm(planner: &Planner<'_>, seed: u64) -> Vec<Fault> {
    planner.plan(hashed(seed)).map(|plan| plan.faults).unwrap_or_default()
}

/// Hashes a seed, so that reseeded runs do not reuse the small seeds that users run by hand.
fn hashed(seed: u64) -> u64 {
    let words =
        squall_engine::stream::hashed([seed as u32, (seed >> 32) as u32, 0, 0], 0x616e_6577);
    u64::from(words[0]) | u64::from(words[1]) << 32
}

/// Returns true if a fault's selector is a node name such as `n3`, rather than a role.
fn is_numbered(word: &str) -> bool {
    let digits = word.trim_start_matches(|letter: char| letter.is_alphabetic());
    let all = digits.bytes().all(|digit| digit.is_ascii_digit());
    digits.len() < word.len() && !digits.is_empty() && all
}

/// Returns the absolute difference in failure rate between two samples, scaled to [`RESEEDS`] runs.
fn changes(pair: &[Moment]) -> u32 {
    let share = |moment: &Moment| moment.failing * DRAWS as u32 / moment.runs.max(1);
    share(&pair[0]).abs_diff(share(&pair[1]))
}

/// Returns the midpoint of each interval in which the failure rate changes sharply.
fn between(moments: &[Moment]) -> Vec<u64> {
    let wide = moments
        .windows(2)
        .filter(|pair| changes(pair) >= JUMP && pair[1].event.0 > pair[0].event.0 + 1);
    wide.map(|pair| (pair[0].event.0 + pair[1].event.0) / 2).collect()
}
