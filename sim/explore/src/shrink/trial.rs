//! Runs shrinking candidates. The first candidate that reproduces the symptom becomes the best
//! plan.
//!
//! Most changes to a plan shift the random values that its run generates later, so a good candidate
//! often passes by chance. Each candidate is therefore retried with other seeds, which accounts for
//! most of the shrinking time.
//!
//! Invariant: runs are counted as if they were sequential, even when they execute in parallel.

use super::candidate::{Candidate, Key};
use super::duration::Slack;
use super::{Shrinking, Size, network};
use crate::Ran;
use crate::executor::decisions_of_rerun;
use squall_engine::plan::Plan;
use squall_engine::subject::{Decisions, PlanError, Report};
use std::iter::once;
use std::mem::replace;

/// Event budget for retrying a single candidate with other seeds.
const RETRY_EVENTS: u64 = 40_000;
/// Event budget for the retries of all candidates in one pass over a list. In a long list each
/// candidate gains little, so it gets few retries or none.
const PASS_EVENTS: u64 = 160_000;
/// Cost of setting up a run, measured in events.
const SETUP_EVENTS: u64 = 200;
/// Initial and maximum number of candidates to run in parallel. Runs after the accepted candidate
/// are wasted work.
const BATCH: (u64, u64) = (4, 32);

impl Shrinking<'_, '_> {
    /// Accepts the plan if it reproduces the symptom with its own seeds.
    pub(super) fn take_as_is(&mut self, plan: Plan) -> bool {
        self.may_try(&plan) && self.take_first(u64::MAX, once(Candidate::new(plan)))
    }

    /// Accepts the plan if it reproduces the symptom with its own seeds or after reseeding.
    pub(super) fn take(&mut self, plan: Plan) -> bool {
        self.take_one_of(1, plan)
    }

    /// Like [`Self::try_candidate`], but shares the retry budget among the `count` candidates of a
    /// pass.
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

    /// Returns the number of reseeded retries for each of the `count` candidates of a pass.
    fn retries(&self, count: usize) -> u64 {
        let cost = self.subject.cost(self.report.outcome.events) + SETUP_EVENTS;
        let share = RETRY_EVENTS.min(PASS_EVENTS / count as u64);
        let least = u64::from(share == RETRY_EVENTS);
        (share / cost).clamp(least, self.retries_max)
    }

    /// Returns true if the shrinking budget is not exhausted and the plan is valid and differs from
    /// the best plan.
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

    /// Returns true if a candidate that reproduces the symptom may become the best plan.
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

    /// Accepts the first candidate that reproduces the symptom, giving up after about `events`
    /// events. All candidates must be valid for the protocol.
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

    /// Returns the number of candidates to run in parallel, given that `counted` earlier candidates
    /// used `spent` of the `events` budget.
    fn batch_size(&self, counted: u64, spent: u64, events: u64) -> usize {
        if self.effort.many.is_none() {
            return 1;
        }
        let best = self.subject.cost(self.report.outcome.events);
        let cost = spent.checked_div(counted).unwrap_or(best).max(1);
        let affordable = ((events - spent) / cost).saturating_add(1);
        (counted * 3).clamp(BATCH.0, BATCH.1).min(affordable) as usize
    }

    /// Runs the plans with an event limit, so that none runs much longer than the original plan.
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

    /// Charges a run to the budget. Returns its report if it reproduces the symptom and is
    /// acceptable.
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

    /// Retries a candidate with its overrides renumbered by send time. Removing earlier events
    /// changes the sequence numbers of later messages.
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

    /// Runs the plan and returns the decisions made during the run.
    pub(super) fn decisions(&mut self, plan: &Plan) -> Option<Decisions> {
        if (self.effort.stop)() || !self.is_valid(plan) {
            return None;
        }
        if *plan != self.best {
            // Run a new plan under the watchdog first, because the rerun below has no watchdog.
            (self.run)(plan, None).ok()?;
        }
        self.runs += 1;
        self.events += self.subject.cost(self.report.outcome.events);
        decisions_of_rerun(self.subject, plan)
    }
}

/// Returns true if the plan can be deserialized again. Some rules, such as non-zero durations, are
/// enforced only during parsing.
fn parses(plan: &Plan) -> bool {
    // Skip the operations: they make up most of the JSON, and `Subject::check` has already parsed
    // them.
    let settings = Plan { operations: None, ..plan.clone() };
    serde_json::to_string(&settings).is_ok_and(|text| serde_json::from_str::<Plan>(&text).is_ok())
}
