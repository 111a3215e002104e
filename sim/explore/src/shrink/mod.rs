//! Shrinking: the smallest plan that still breaks the same promise in the same way.
//!
//! The invariant: every plan on the way is valid and shows the symptom that the first one showed,
//! the last is no larger than the first, and what is tried depends on the plan and the protocol
//! alone, never on how fast this machine is.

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

/// With how many other seeds a candidate is tried at most.
const RETRIES: u64 = 48;
/// The same once every step has been made: more would seldom find anything.
const RETRIES_LATER: u64 = 12;
/// How many operations are few.
const FEW: usize = 5;
/// Into how many pieces the operations are cut at most, until all other steps have had their turn.
const PIECES: usize = 64;
/// How many runs and events are kept for leaving out single items at the end.
const SETTLING: (u64, u64) = (2_000, 2_000_000);

/// How large a plan and its run are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Size {
    /// Events of the run.
    pub events: u64,
    /// Faults that struck.
    pub faults: u64,
    /// Operations that began.
    pub operations: u64,
    /// Nodes.
    pub nodes: u64,
    /// Clients.
    pub clients: u64,
    /// Messages that the plan names.
    pub messages: u64,
    /// Simulated nanoseconds until the violation.
    pub simulated_ns: u64,
}

/// What shrinking came to.
#[derive(Clone, Debug)]
pub struct Shrunk {
    /// The smallest plan that was found.
    pub plan: Plan,
    /// What both runs show.
    pub signature: String,
    /// The plan that was given, and the one that was found.
    pub before: Size,
    /// The size of what was found.
    pub after: Size,
    /// The shape of how it came about, first and last.
    pub fingerprints: (Fingerprint, Fingerprint),
    /// How many candidates were run.
    pub runs: u64,
    /// What is wrong with the smallest, in a sentence.
    pub sentence: String,
    /// Whether everything was tried.
    pub ended: Ended,
    /// The settings in which the plan differs from the one that was given.
    pub changed: Vec<SettingChange>,
}

/// Why nothing was shrunk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShrinkError {
    /// The plan is not one of the protocol.
    Plan(PlanError),
    /// Its run breaks no promise; this is how it ended.
    Nothing(String),
}

/// Tells of progress: what is being tried, after how many runs, and the size so far.
pub type Progress<'a> = dyn FnMut(&str, u64, &Plan) + 'a;

/// Makes a plan smaller while its run shows the same symptom.
///
/// # Errors
/// The plan is not one of the protocol, or its run breaks no promise.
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
    /// The size of a plan that was run.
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

    /// Whether it is larger in any respect. Named messages do not count: they replace random losses
    /// and latencies.
    fn exceeds(&self, other: &Size) -> bool {
        self.events > other.events
            || self.faults > other.faults
            || self.operations > other.operations
            || self.nodes > other.nodes
            || self.clients > other.clients
            || self.simulated_ns > other.simulated_ns
    }
}

/// A shrinking under way.
struct Shrinking<'a, 'b> {
    subject: &'a dyn Subject,
    effort: Effort<'a>,
    run: &'a mut Run<'b>,
    progress: &'a mut Progress<'b>,
    symptom: Symptom,
    best: Plan,
    /// What came of the best plan.
    report: Report,
    /// The most events of a candidate.
    events_max: u64,
    runs: u64,
    events: u64,
    /// Whether more could have been tried.
    spent: bool,
    what: &'static str,
    /// When the messages were sent that the best plan names, if somebody asked.
    sent_at: Option<BTreeMap<Name, Time>>,
    /// The keys of what was run in vain: many steps come to the same candidates.
    tried: BTreeSet<Key>,
    /// With how many other seeds a candidate is tried at most.
    retries_max: u64,
    class: Class,
    /// For a liveness violation, the least slack of a candidate.
    least_slack: Option<Slack>,
    /// The size of the input.
    before: Size,
    /// The last plan that was no larger than the input. Later ones may be, for a while.
    fallback: (Plan, Report),
    /// Whether a candidate that is larger than the input is rejected.
    rejects_larger: bool,
    /// Whether the input meets the rules for scenarios. An edited or older repro may not, and then
    /// no candidate would.
    is_scenario: bool,
    /// Whether the input loses messages, so that a candidate may lose some in place of a crash.
    loses_messages: bool,
}

impl<'a, 'b> Shrinking<'a, 'b> {
    /// Runs the plan that is given, which has to break a promise.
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

    /// The fingerprint and the sentence of the best plan's violation.
    fn describe(&mut self) -> Result<(Fingerprint, String), ShrinkError> {
        let Ending::Violated(violation) = &self.report.outcome.ending else {
            unreachable!("only runs that show the symptom are taken")
        };
        let found = fingerprint(&self.best, violation, self.run).map_err(ShrinkError::Plan)?;
        Ok((found, violation.sentence.clone()))
    }

    /// Searches freely, and again among the smaller plans if that ended in a larger one.
    fn search(&mut self) {
        let effort = self.effort;
        self.whole();
        if Size::of(&self.best, &self.report).exceeds(&self.before) {
            (self.best, self.report) = self.fallback.clone();
            (self.effort, self.sent_at, self.rejects_larger) = (effort, None, true);
            self.whole();
        }
    }

    /// Everything, in the order in which it helps most: what makes runs short comes first.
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
        // While faults aim at roles, they hit the right node under any seed.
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

    /// Leaves out single items, with the streams as they now are, until nothing can be left out:
    /// for that there are runs to spare, however many were tried before.
    fn settle(&mut self) {
        self.what = "settling";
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

    /// Whether no more may be tried.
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

    /// The violation of the best plan.
    fn violation(&self) -> Option<&Violation> {
        match &self.report.outcome.ending {
            Ending::Violated(violation) => Some(violation),
            Ending::Passed | Ending::Undecided(_) | Ending::OutOfSteps(_) => None,
        }
    }

    /// Writes into the plan what its run decides: the faults as they struck, and the operations.
    fn write_out(&mut self) {
        self.what = "writing out";
        let pinned = self.best.pinned(self.report.faults.clone());
        self.take_as_is(pinned);
        self.list_operations();
        self.times_of_faults();
    }

    /// Faults that begin within a range of times begin at the one that was drawn, and last as long.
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

    /// Lists the operations that were drawn.
    fn list_operations(&mut self) {
        self.what = "writing out";
        if self.best.operations.is_none()
            && let Some(decisions) = self.decisions(&self.best.clone())
        {
            let operations = Some(decisions.operations);
            self.take_as_is(Plan { operations, ..self.best.clone() });
        }
    }

    /// Faults that begin when a certain event has happened begin at its instant instead: the
    /// numbers of events change with whatever is left out.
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
