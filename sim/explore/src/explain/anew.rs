//! When a violation became inevitable: a run is kept up to an event, and all after it is drawn
//! anew many times.
//!
//! The invariant: up to its event every such run is the one that is explained.

use super::Explaining;
use serde::{Deserialize, Serialize};
use squall_engine::ids::{EventId, Time};
use squall_engine::plan::{Plan, Reseed};
use squall_engine::run::Outcome;
use squall_engine::scenario::Roster;
use squall_engine::scenario::fault::Fault;
use squall_engine::subject::{Planner, Subject};
use squall_engine::units::{Span, SpanRange};

/// How often all after an event is drawn anew, and where each run takes seconds.
const DRAWS: u64 = 64;
const FEW_DRAWS: u64 = 8;
/// How many events are looked at to begin with, and at most.
const FIRST: u64 = 8;
const MOMENTS_MAX: usize = 48;
/// The most events that all of these runs together may take, or nearly.
const EVENTS_MAX: u64 = 24_000_000;
/// How many more of the draws have to fail for a jump, or for another look between two events.
const JUMP: u32 = 10;

/// An event, and how many of the runs fail that are drawn anew after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Moment {
    /// The event; 0 for the beginning.
    pub event: EventId,
    /// When it happened.
    pub at: Time,
    /// How many fail with the same signature.
    pub failing: u32,
    /// Of how many.
    pub runs: u32,
}

/// An event with which a violation becomes much more, or much less, likely.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Jump {
    /// The moment before it, and the one after it; the event of the latter is the one that
    /// counts, if there is none between the two.
    pub before: Moment,
    /// The moment after it.
    pub after: Moment,
    /// The event in words.
    pub what: String,
}

impl Explaining<'_, '_> {
    /// Looks at events along the run, and again between those where much changes.
    pub(super) fn moments(&mut self, planner: Option<&Planner<'_>>) -> Vec<Moment> {
        let last = self.violation.event.0;
        let storms = storms(planner);
        let cost = self.subject.cost(self.report.outcome.events).max(1);
        let most = (EVENTS_MAX / (DRAWS * cost)).clamp(FIRST, MOMENTS_MAX as u64) as usize;
        let mut moments: Vec<Moment> = Vec::new();
        let mut wanted: Vec<u64> = (0..FIRST).map(|part| last * part / (FIRST - 1)).collect();
        wanted.dedup();
        while let Some(event) = wanted.pop() {
            (self.progress)("drawing anew", moments.len() as u64, most as u64);
            let Some(moment) = self.moment(event, &storms) else { break };
            let place = moments.partition_point(|moment| moment.event.0 < event);
            moments.insert(place, moment);
            if wanted.is_empty() && moments.len() < most {
                wanted.extend(between(&moments));
            }
        }
        moments
    }

    /// The moments between which no other lies, or could be looked at, and much changes.
    pub(super) fn jumps(&self, moments: &[Moment]) -> Vec<Jump> {
        let pairs = moments.windows(2).filter(|pair| changes(pair) >= JUMP);
        let jump = |pair: &[Moment]| {
            let line = self.past.line(pair[1].event).map(|(_, line)| line);
            Jump { before: pair[0], after: pair[1], what: line.unwrap_or_default() }
        };
        pairs.map(jump).collect()
    }

    /// How many draws fail after an event; nothing if none could be run.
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

/// The plan of which all after an event is drawn anew: in the place of faults that have not begun
/// those of `storm`, of another seed, that begin later. `outcome` is what came of the plan.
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
    // One that begins before a step, or that a node triggers, might do so before the event.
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
            // Not at the instant of the event either: it would come before it.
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

/// The faults of the scenario under as many seeds as are drawn.
fn storms(planner: Option<&Planner<'_>>) -> Vec<Vec<Fault>> {
    planner.map(|planner| (0..DRAWS).map(|seed| storm(planner, seed)).collect()).unwrap_or_default()
}

/// The faults of the scenario as one draw has them.
pub(crate) fn storm(planner: &Planner<'_>, seed: u64) -> Vec<Fault> {
    planner.plan(hashed(seed)).map(|plan| plan.faults).unwrap_or_default()
}

/// Seeds that nobody types: those of the runs that people look at are left alone.
fn hashed(seed: u64) -> u64 {
    let words =
        squall_engine::stream::hashed([seed as u32, (seed >> 32) as u32, 0, 0], 0x616e_6577);
    u64::from(words[0]) | u64::from(words[1]) << 32
}

/// Whether a word of a fault is a name such as `n3`, and no role.
fn is_numbered(word: &str) -> bool {
    let digits = word.trim_start_matches(|letter: char| letter.is_alphabetic());
    let all = digits.bytes().all(|digit| digit.is_ascii_digit());
    digits.len() < word.len() && !digits.is_empty() && all
}

/// How many more or fewer of [`DRAWS`] fail after the second of two events.
fn changes(pair: &[Moment]) -> u32 {
    let share = |moment: &Moment| moment.failing * DRAWS as u32 / moment.runs.max(1);
    share(&pair[0]).abs_diff(share(&pair[1]))
}

/// Events in the middle between two where much changes.
fn between(moments: &[Moment]) -> Vec<u64> {
    let wide = moments
        .windows(2)
        .filter(|pair| changes(pair) >= JUMP && pair[1].event.0 > pair[0].event.0 + 1);
    wide.map(|pair| (pair[0].event.0 + pair[1].event.0) / 2).collect()
}
