//! Shrinks a failing plan to a minimal plan that violates the same property in the same way.
//!
//! Every accepted plan is valid and reproduces the original symptom, and the final plan is no
//! larger than the original. The candidates tried depend only on the plan and the protocol, never
//! on the speed of the machine.

mod candidate;
mod changes;
mod class;
mod duration;
mod effort;
mod few;
mod lists;
mod load;
mod network;
mod operations;
mod participants;
mod pool;
mod simpler;
#[cfg(test)]
mod tests;
mod times;
mod trial;

pub use crate::executor::Run;
pub use changes::SettingChange;
pub use effort::{Effort, Ended, RunMany};
pub(crate) use network::is_constant;

use crate::fingerprint::{Fingerprint, fingerprint};
use crate::{Symptom, panics};
use candidate::Key;
use class::Class;
use duration::Slack;
use lists::List;
use network::Name;
use squall_engine::ids::Time;
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::scenario::fault::Fault;
use squall_engine::sim::Violation;
use squall_engine::subject::{PlanError, Report, Subject};
use squall_engine::units::SpanRange;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of alternative seeds to try for a candidate.
const RETRIES: u64 = 48;
/// Maximum number of alternative seeds after every pass has run once. More retries rarely help at
/// that point.
const RETRIES_LATER: u64 = 12;
/// The largest number of operations that counts as already small.
const FEW: usize = 5;
/// Maximum number of chunks to split the operations into, until all other passes have run.
const PIECES: usize = 64;
/// The runs and events reserved for the final pass, which removes single items.
const SETTLING: (u64, u64) = (2_000, 2_000_000);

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
pub struct Shrunk {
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
    pub ended: Ended,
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
    effort: Effort<'_>,
    run: &mut Run<'_>,
    progress: &mut Progress<'_>,
) -> Result<Shrunk, ShrinkError> {
    panics::with_context(plan, || {
        let mut shrinking = Shrinking::new(subject, plan, effort, run, progress)?;
        let first = shrinking.describe()?;
        let bound = shrinking.tighten();
        shrinking.search();
        if let Some(bound) = bound {
            shrinking.loosen(bound).map_err(ShrinkError::Plan)?;
        }
        let ended = shrinking.ended();
        let last = if shrinking.best == *plan { first.clone() } else { shrinking.describe()? };
        let Shrinking { best, report, runs, symptom, before, .. } = shrinking;
        Ok(Shrunk {
            after: Size::of(&best, &report),
            changed: changes::between(plan, &best),
            plan: best,
            signature: symptom.signature,
            before,
            fingerprints: (first.0, last.0),
            runs,
            sentence: last.1,
            ended,
        })
    })
}

impl Size {
    /// Computes the size of a plan from the report of its run.
    #[must_use]
    pub fn of(plan: &Plan, report: &Report) -> Size {
        let outcome = &report.outcome;
        let struck = outcome.strikes.iter().filter(|strike| strike.skipped.is_none());
        let kinds = match &plan.cluster.nodes {
            squall_engine::scenario::tables::Nodes::Count(count) => u64::from(*count),
            squall_engine::scenario::tables::Nodes::Kinds(kinds) => {
                kinds.values().map(|count| u64::from(*count)).sum()
            }
        };
        Size {
            events: outcome.events,
            faults: struck.count() as u64,
            operations: report.history.len() as u64,
            nodes: kinds + u64::from(plan.cluster.spares),
            clients: u64::from(plan.cluster.clients),
            messages: plan.overrides.len() as u64,
            simulated_ns: outcome.simulated.as_nanos(),
        }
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
struct Shrinking<'a, 'b> {
    subject: &'a dyn Subject,
    effort: Effort<'a>,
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
    spent: bool,
    what: &'static str,
    /// The send time of each message that the best plan overrides, computed on demand.
    sent_at: Option<BTreeMap<Name, Time>>,
    /// The keys of rejected candidates, cached because different passes often generate the same
    /// candidate.
    tried: BTreeSet<Key>,
    /// Maximum number of alternative seeds to try for a candidate.
    retries_max: u64,
    class: Class,
    /// The minimum slack that a candidate must have. Only set for liveness violations.
    least_slack: Option<Slack>,
    /// The size of the original plan.
    before: Size,
    /// The last accepted plan that was no larger than the original. The best plan may temporarily
    /// be larger.
    fallback: (Plan, Report),
    /// Whether to reject candidates that are larger than the original plan.
    rejects_larger: bool,
    /// Whether the original plan passes scenario validation. An edited or older repro may not, in
    /// which case no candidate would pass either.
    is_scenario: bool,
    /// Whether the original plan loses messages. If so, a candidate may replace a crash with
    /// message losses.
    loses_messages: bool,
}

impl<'a, 'b> Shrinking<'a, 'b> {
    /// Runs the original plan and creates a shrinker for it. Returns an error if the run violates
    /// no property.
    fn new(
        subject: &'a dyn Subject,
        plan: &Plan,
        effort: Effort<'a>,
        run: &'a mut Run<'b>,
        progress: &'a mut Progress<'b>,
    ) -> Result<Self, ShrinkError> {
        let ran = run(plan, None).map_err(ShrinkError::Plan)?;
        let (symptom, report) = (ran.symptom(), ran.report);
        let (Ending::Violated(violation), Some(symptom)) = (&report.outcome.ending, symptom) else {
            let ending = crate::judgement::ending_word(&report.outcome.ending);
            return Err(ShrinkError::Nothing(ending.to_string()));
        };
        let events = report.outcome.events;
        let class = Class::of(violation, report.outcome.simulated, plan, &subject.facts());
        Ok(Shrinking {
            class,
            least_slack: None,
            before: Size::of(plan, &report),
            fallback: (plan.clone(), report.clone()),
            rejects_larger: false,
            is_scenario: subject.check_as_scenario("shrink", plan).is_ok(),
            loses_messages: network::loses_messages(plan),
            subject,
            effort,
            run,
            progress,
            symptom,
            best: plan.clone(),
            report,
            events_max: events * 4 + 20_000,
            runs: 1,
            events: subject.cost(events),
            spent: false,
            what: "",
            sent_at: None,
            tried: BTreeSet::new(),
            retries_max: RETRIES,
        })
    }

    /// Returns the fingerprint and message of the best plan's violation.
    fn describe(&mut self) -> Result<(Fingerprint, String), ShrinkError> {
        let Ending::Violated(violation) = &self.report.outcome.ending else {
            unreachable!("only failing candidates are accepted")
        };
        let found = fingerprint(&self.best, violation, self.run).map_err(ShrinkError::Plan)?;
        Ok((found, violation.sentence.clone()))
    }

    /// Runs all passes. If the result is larger than the original plan, repeats them from the
    /// fallback plan and rejects larger candidates.
    fn search(&mut self) {
        let effort = self.effort;
        self.whole();
        if Size::of(&self.best, &self.report).exceeds(&self.before) {
            (self.best, self.report) = self.fallback.clone();
            (self.effort, self.sent_at, self.rejects_larger) = (effort, None, true);
            self.whole();
        }
    }

    /// Runs every shrinking pass. Passes that shorten the run come first, since they speed up the
    /// rest.
    fn whole(&mut self) {
        if self.class == Class::Load {
            return self.storm_alone();
        }
        self.remove_load_bounds();
        self.settle_times();
        if self.class == Class::Liveness && self.least_slack.is_none() {
            self.list_operations();
            self.keep_slack();
        }
        self.shorten();
        self.list_operations();
        self.few_operations(few::ROUNDS);
        self.fewer_faults();
        self.fewer_operations(PIECES);
        // Run these passes before pinning the faults. A fault that targets a role hits the right
        // node under any seed.
        self.shorten();
        self.calm_network();
        self.fewer_participants();
        self.write_out();
        self.shorten();
        self.calm_network();
        self.name_losses();
        self.calm_network();
        self.only_evidence();
        for round in 0..4 {
            let before = self.best.clone();
            self.fewer_faults();
            self.fewer_operations(PIECES);
            if List::Operations.len(&self.best) > FEW {
                self.few_operations(few::ROUNDS_SHORT);
            }
            self.fewer_messages();
            self.fewer_participants();
            self.fewer_targets();
            self.losses_for_cuts();
            self.calm_network();
            self.default_settings();
            if round == 0 {
                self.smaller_numbers();
            }
            self.times_of_faults();
            self.shorten();
            self.compress();
            if self.best == before || self.is_spent() {
                break;
            }
            self.retries_max = RETRIES_LATER;
        }
        if List::Operations.len(&self.best) > PIECES {
            self.fewer_operations(usize::MAX);
        }
        self.name_latencies();
        self.round();
        self.shorten();
        self.settle();
    }

    /// Removes single items, without changing the seeds, until nothing more can be removed. This
    /// pass has its own budget, so it runs even if earlier passes reached the limits.
    fn settle(&mut self) {
        self.what = "final pass";
        self.spent = self.is_spent();
        self.effort.runs = self.runs + SETTLING.0;
        self.effort.events = self.events + SETTLING.1;
        while !self.is_spent() {
            let before = self.best.clone();
            List::ALL.into_iter().for_each(|list| self.minimise_single(list));
            if self.best == before {
                return;
            }
        }
        self.spent = true;
    }

    /// Returns true if a limit was reached or a stop was requested.
    fn is_spent(&self) -> bool {
        self.runs >= self.effort.runs || self.events >= self.effort.events || (self.effort.stop)()
    }

    fn ended(&self) -> Ended {
        if (self.effort.stop)() {
            Ended::Stopped
        } else if self.spent {
            Ended::Spent
        } else {
            Ended::Complete
        }
    }

    /// Returns the violation produced by the best plan.
    fn violation(&self) -> Option<&Violation> {
        match &self.report.outcome.ending {
            Ending::Violated(violation) => Some(violation),
            Ending::Passed | Ending::Undecided(_) | Ending::OutOfSteps(_) => None,
        }
    }

    /// Pins the decisions of the run in the plan: the faults as they were injected, and the
    /// operations.
    fn write_out(&mut self) {
        self.what = "pinning";
        let pinned = self.best.pinned(self.report.faults.clone());
        self.take_as_is(pinned);
        self.list_operations();
        self.times_of_faults();
    }

    /// Replaces each fault's random start time and duration with the values from the best run.
    fn settle_times(&mut self) {
        self.what = "times";
        let mut candidate = self.best.clone();
        for fault in &mut candidate.faults {
            let struck = self.report.faults.iter().find(|struck| struck.name == fault.name);
            let Some(struck) = struck.filter(|_| fault.at.is_some()) else { continue };
            let at = self.report.outcome.strikes.iter().find(|strike| strike.fault == fault.name);
            let at = at.map(|strike| SpanRange::exactly(strike.at.since(Time::ZERO)));
            if let Some(length) = struck.length() {
                fault.set_length(Some(length));
            }
            fault.at = at.filter(|_| fault.within.is_none()).or(fault.at);
        }
        self.take_as_is(candidate);
    }

    /// Stores the generated operations in the plan as an explicit list.
    fn list_operations(&mut self) {
        self.what = "pinning";
        if self.best.operations.is_none()
            && let Some(decisions) = self.decisions(&self.best.clone())
        {
            let operations = Some(decisions.operations);
            self.take_as_is(Plan { operations, ..self.best.clone() });
        }
    }

    /// Converts faults that start at a given event into faults that start at that event's time,
    /// because event ids shift whenever something is removed.
    fn times_of_faults(&mut self) {
        let at = |fault: &Fault, report: &Report| {
            let strike = report.outcome.strikes.iter().find(|strike| strike.fault == fault.name)?;
            let at = strike.at.since(squall_engine::ids::Time::ZERO);
            Some(squall_engine::units::SpanRange::exactly(at))
        };
        let all: Vec<usize> = (0..self.best.faults.len()).collect();
        for some in std::iter::once(all.clone()).chain(all.iter().map(|index| vec![*index])) {
            let mut candidate = self.best.clone();
            for index in some {
                let fault = &mut candidate.faults[index];
                if fault.handler.is_some() || fault.past.is_some() {
                    (fault.handler, fault.past) = (None, None);
                    fault.at = at(fault, &self.report);
                }
            }
            self.take(candidate);
        }
    }
}
