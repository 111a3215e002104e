//! Trying candidates. The first that shows the symptom becomes the best plan.
//!
//! Most changes to a plan shift what its run draws later, so a good candidate often passes by
//! chance. It is therefore tried under other seeds too, and that is where shrinking spends its
//! time.
//!
//! The invariant: runs are counted as if they were made one by one, however many run at once.

use super::candidate::{Candidate, Key};
use super::duration::Slack;
use super::{Shrinking, Size, network};
use crate::Ran;
use crate::executor::decisions_of_rerun;
use squall_engine::plan::Plan;
use squall_engine::subject::{Decisions, PlanError, Report};
use std::iter::once;
use std::mem::replace;

/// How many events the other seeds of one candidate may take.
const RETRY_EVENTS: u64 = 40_000;
/// How many they may take for all the candidates of one pass over a list. In a long list each
/// gains little, and gets few other seeds or none.
const PASS_EVENTS: u64 = 160_000;
/// What setting up a run costs, in events.
const SETUP_EVENTS: u64 = 200;
/// How many candidates run side by side, at first and at most. All after the one that is taken
/// have run in vain.
const BATCH: (u64, u64) = (4, 32);

impl Shrinking<'_, '_> {
    /// Takes a plan if it shows the symptom with its own seeds.
    pub(super) fn take_as_is(&mut self, plan: Plan) -> bool {
        self.may_try(&plan) && self.take_first(u64::MAX, once(Candidate::new(plan)))
    }

    /// Takes a plan if it shows the symptom, with its own seeds or with others.
    pub(super) fn take(&mut self, plan: Plan) -> bool {
        self.take_one_of(1, plan)
    }

    /// As [`Self::take`], for one of the `count` plans of a pass.
    pub(super) fn take_one_of(&mut self, count: usize, plan: Plan) -> bool {
        if !self.may_try(&plan) {
            return false;
        }
        let candidate = Candidate::new(plan);
        let others = (1..=self.retries(count)).map(|number| candidate.reseeded(number));
        self.take_first(u64::MAX, once(candidate.clone()))
            || self.take_renumbered(&candidate.plan)
            || self.take_first(u64::MAX, others)
    }

    /// How many other seeds each of the `count` plans of a pass gets.
    fn retries(&self, count: usize) -> u64 {
        let cost = self.subject.cost(self.report.outcome.events) + SETUP_EVENTS;
        let share = RETRY_EVENTS.min(PASS_EVENTS / count as u64);
        let least = u64::from(share == RETRY_EVENTS);
        (share / cost).clamp(least, self.retries_max)
    }

    /// Whether there is time for a plan, and it is a new one that fits the protocol.
    fn may_try(&self, plan: &Plan) -> bool {
        !self.is_spent() && *plan != self.best && self.is_valid(plan)
    }

    fn is_valid(&self, plan: &Plan) -> bool {
        if self.is_scenario {
            self.subject.check_as_scenario("shrink", plan).is_ok()
        } else {
            self.subject.check("shrink", plan).is_ok()
        }
    }

    /// Whether a candidate that shows the symptom may become the best plan.
    fn is_acceptable(&self, plan: &Plan, report: &Report) -> bool {
        let is_larger = Size::of(plan, report).exceeds(&self.before);
        !(self.rejects_larger && is_larger)
            && self.least_slack.is_none_or(|least| Slack::of(plan, report).covers(least))
            && self.is_valid(plan)
            && parses(plan)
    }

    fn accept(&mut self, plan: Plan, report: Report) {
        let previous = (replace(&mut self.best, plan), replace(&mut self.report, report));
        if !Size::of(&previous.0, &previous.1).exceeds(&self.before) {
            self.fallback = previous;
        }
        self.sent_at = None;
    }

    /// Takes the first candidate that shows the symptom, and gives up after about `events` events.
    /// All are known to fit the protocol.
    pub(super) fn take_first(
        &mut self,
        events: u64,
        mut candidates: impl Iterator<Item = Candidate>,
    ) -> bool {
        let (begun, mut counted) = (self.events, 0);
        let is_over = |this: &Self| this.is_spent() || this.events - begun > events;
        while !is_over(self) {
            let size = self.batch_size(counted, self.events - begun, events);
            let new = candidates.by_ref().filter(|one| !self.tried.contains(&one.key));
            let (mut plans, keys): (Vec<Plan>, Vec<Key>) =
                new.take(size).map(|Candidate { plan, key }| (plan, key)).unzip();
            if plans.is_empty() {
                return false;
            }
            let runs = self.run_bounded(&mut plans);
            for ((plan, key), ran) in plans.into_iter().zip(keys).zip(runs) {
                // A batch may hold the same candidate twice.
                if self.tried.contains(&key) {
                    continue;
                }
                if let Some(report) = self.judge(&plan, key, ran) {
                    self.accept(plan, report);
                    return true;
                }
                if is_over(self) {
                    return false;
                }
                counted += 1;
            }
        }
        false
    }

    /// How many candidates to run at once, after `counted` of them took `spent` of `events`.
    fn batch_size(&self, counted: u64, spent: u64, events: u64) -> usize {
        if self.effort.many.is_none() {
            return 1;
        }
        let best = self.subject.cost(self.report.outcome.events);
        let cost = spent.checked_div(counted).unwrap_or(best).max(1);
        let affordable = ((events - spent) / cost).saturating_add(1);
        (counted * 3).clamp(BATCH.0, BATCH.1).min(affordable) as usize
    }

    /// Runs plans, none of them for much longer than the run that was given.
    fn run_bounded(&mut self, plans: &mut [Plan]) -> Vec<Result<Ran, PlanError>> {
        let limits: Vec<u64> = plans.iter().map(|plan| plan.limits.events).collect();
        for plan in &mut *plans {
            plan.limits.events = plan.limits.events.min(self.events_max);
        }
        let runs = match self.effort.many {
            Some(many) if plans.len() > 1 => many(plans),
            Some(_) | None => plans.iter().map(|plan| (self.run)(plan, None)).collect(),
        };
        plans.iter_mut().zip(limits).for_each(|(plan, limit)| plan.limits.events = limit);
        runs
    }

    /// Counts a run. Returns what came of it, if it shows the symptom and is acceptable.
    fn judge(&mut self, plan: &Plan, key: Key, ran: Result<Ran, PlanError>) -> Option<Report> {
        self.runs += 1;
        let ran = ran.ok()?;
        self.events += self.subject.cost(ran.report.outcome.events);
        if self.runs.is_multiple_of(16) {
            (self.progress)(self.what, self.runs, &self.best);
        }
        if ran.symptom().as_ref() == Some(&self.symptom) && self.is_acceptable(plan, &ran.report) {
            return Some(ran.report);
        }
        self.tried.insert(key);
        None
    }

    /// Takes a candidate in which the messages that the plan names are those that are sent when
    /// they were: their numbers change with what is left out before them.
    fn take_renumbered(&mut self, candidate: &Plan) -> bool {
        if candidate.overrides.is_empty() || self.is_spent() {
            return false;
        }
        let sent_at = self.sent_at.take().or_else(|| {
            let sends = self.decisions(&self.best.clone())?.sends;
            Some(network::times(self.subject, &self.best, &sends))
        });
        let Some(sent_at) = sent_at else { return false };
        let bare = Plan { overrides: Vec::new(), ..candidate.clone() };
        let sends = self.decisions(&bare).map(|decisions| decisions.sends).unwrap_or_default();
        let renumbered = network::renumbered(self.subject, candidate, &sent_at, &sends);
        if renumbered != *candidate && self.take_as_is(renumbered) {
            return true;
        }
        self.sent_at = Some(sent_at);
        false
    }

    /// What the run of a plan decides as it goes.
    pub(super) fn decisions(&mut self, plan: &Plan) -> Option<Decisions> {
        if (self.effort.stop)() || !self.is_valid(plan) {
            return None;
        }
        if *plan != self.best {
            // Only this run has a watchdog.
            (self.run)(plan, None).ok()?;
        }
        self.runs += 1;
        self.events += self.subject.cost(self.report.outcome.events);
        decisions_of_rerun(self.subject, plan)
    }
}

/// Whether a plan can be read back from a file. Some rules, such as that a duration is not zero,
/// are enforced only then.
fn parses(plan: &Plan) -> bool {
    // Operations are most of the text, and `Subject::check` has parsed them.
    let settings = Plan { operations: None, ..plan.clone() };
    serde_json::to_string(&settings).is_ok_and(|text| serde_json::from_str::<Plan>(&text).is_ok())
}
