//! Runs shrinking candidates. The first candidate that reproduces the symptom becomes the best
//! plan.
//!
//! Most changes to a plan shift the random values that its run generates later, so a candidate that
//! can still trigger the bug often misses it by chance. Each candidate is therefore retried with
//! other seeds. These retries take most of the shrinking time.
//!
//! Invariant: runs are counted as if they were sequential, even when they execute in parallel.

use super::candidate::{Candidate, CandidateKey};
use super::duration::Slack;
use super::{Shrinker, Size, network};
use crate::FinishedRun;
use crate::exec::executor::rerun_for_decisions;
use squall_engine::plan::Plan;
use squall_engine::subject::{Decisions, PlanError, Report};
use std::iter::once;
use std::mem::replace;

/// Event budget for retrying a single candidate with other seeds.
const RETRY_EVENTS: u64 = 40_000;
/// Event budget for the retries of all candidates in one pass over a list. In a long list, each
/// candidate removes only a small part of the plan, so it gets few retries or none.
const PASS_EVENTS: u64 = 160_000;
/// Cost of setting up a run, measured in events.
const SETUP_EVENTS: u64 = 200;
/// Initial and maximum number of candidates to run in parallel. Runs after the accepted candidate
/// are wasted work.
const BATCH: (u64, u64) = (4, 32);

impl Shrinker<'_, '_> {
    /// Accepts the plan if it reproduces the symptom with its own seeds.
    pub(super) fn try_without_reseeding(&mut self, plan: Plan) -> bool {
        let plan = self.with_original_deadlines(plan);
        self.should_try_plan(&plan)
            && self.accept_first_failing(u64::MAX, once(Candidate::new(plan)))
    }

    /// Accepts the plan if it reproduces the symptom with its own seeds or after reseeding.
    pub(super) fn try_candidate(&mut self, plan: Plan) -> bool {
        self.try_with_shared_budget(1, plan)
    }

    /// Like [`Self::try_candidate`], but shares the retry budget among the `count` candidates of a
    /// pass.
    pub(super) fn try_with_shared_budget(&mut self, count: usize, plan: Plan) -> bool {
        if !self.should_try_plan(&plan) {
            return false;
        }
        let candidate = Candidate::new(plan);
        let reseeded =
            (1..=self.retry_count(count)).map(|number| candidate.with_alternative_seed(number));
        self.accept_first_failing(u64::MAX, once(candidate.clone()))
            || self.try_renumbered_overrides(&candidate.plan)
            || self.accept_first_failing(u64::MAX, reseeded)
    }

    /// Returns the number of reseeded retries for each of the `count` candidates of a pass.
    fn retry_count(&self, count: usize) -> u64 {
        if self.subject.capabilities().expensive_runs {
            return 0;
        }
        let cost = self.subject.cost(self.report.outcome.events) + SETUP_EVENTS;
        let share = RETRY_EVENTS.min(PASS_EVENTS / count as u64);
        let min_retries = u64::from(share == RETRY_EVENTS);
        (share / cost).clamp(min_retries, self.retries_max)
    }

    /// Returns true if the shrinking budget is not exhausted and the plan is valid and differs from
    /// the best plan.
    fn should_try_plan(&self, plan: &Plan) -> bool {
        !self.should_stop() && *plan != self.best && self.is_valid(plan)
    }

    pub(super) fn is_valid(&self, plan: &Plan) -> bool {
        if self.is_valid_scenario {
            self.subject.check_as_scenario("shrink", plan).is_ok()
        } else {
            self.subject.check("shrink", plan).is_ok()
        }
    }

    /// Returns true if a candidate that reproduces the symptom may become the best plan.
    fn is_acceptable(&self, plan: &Plan, report: &Report) -> bool {
        let is_larger = Size::from_run(plan, report).exceeds(&self.original_size);
        !(self.rejects_larger && is_larger)
            && self
                .min_slack
                .is_none_or(|min_slack| Slack::from_run(plan, report).is_at_least(min_slack))
            && self.is_valid(plan)
            && survives_json_round_trip(plan)
    }

    fn accept_candidate(&mut self, plan: Plan, report: Report) {
        let previous = (replace(&mut self.best, plan), replace(&mut self.report, report));
        if !Size::from_run(&previous.0, &previous.1).exceeds(&self.original_size) {
            self.fallback = previous;
        }
        (self.sent_at, self.fingerprint) = (None, None);
    }

    /// Accepts the first candidate that reproduces the symptom, giving up after about `events`
    /// events. All candidates must be valid for the protocol.
    pub(super) fn accept_first_failing(
        &mut self,
        events: u64,
        mut candidates: impl Iterator<Item = Candidate>,
    ) -> bool {
        let (start_events, mut counted) = (self.events, 0);
        let is_over = |this: &Self| this.should_stop() || this.events - start_events > events;
        while !is_over(self) {
            let size = self.batch_size(counted, self.events - start_events, events);
            let new = candidates.by_ref().filter(|candidate| !self.tried.contains(&candidate.key));
            let (mut plans, keys): (Vec<Plan>, Vec<CandidateKey>) =
                new.take(size).map(|Candidate { plan, key }| (plan, key)).unzip();
            if plans.is_empty() {
                return false;
            }
            let runs = self.run_with_event_limit(&mut plans);
            for ((plan, key), result) in plans.into_iter().zip(keys).zip(runs) {
                // A batch may hold the same candidate twice.
                if self.tried.contains(&key) {
                    continue;
                }
                if let Some(report) = self.evaluate_run(&plan, key, result) {
                    self.accept_candidate(plan, report);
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
        if self.limits.many.is_none() {
            return 1;
        }
        let best = self.subject.cost(self.report.outcome.events);
        let cost = spent.checked_div(counted).unwrap_or(best).max(1);
        let affordable = ((events - spent) / cost).saturating_add(1);
        (counted * 3).clamp(BATCH.0, BATCH.1).min(affordable) as usize
    }

    /// Runs the plans with an event limit, so that none runs much longer than the original plan.
    fn run_with_event_limit(&mut self, plans: &mut [Plan]) -> Vec<Result<FinishedRun, PlanError>> {
        let limits: Vec<u64> = plans.iter().map(|plan| plan.limits.events).collect();
        let mut events_max = self.events_max;
        if self.subject.capabilities().expensive_runs {
            // A passing candidate may wait for timeouts long after the best run has ended.
            events_max = events_max.min(self.report.outcome.events * 4 + 2_000);
        }
        for plan in &mut *plans {
            plan.limits.events = plan.limits.events.min(events_max);
        }
        let runs = match self.limits.many {
            Some(many) if plans.len() > 1 => many(plans),
            Some(_) | None => plans.iter().map(|plan| (self.run)(plan, None)).collect(),
        };
        debug_assert_eq!(runs.len(), plans.len(), "results are matched to plans by position");
        plans.iter_mut().zip(limits).for_each(|(plan, limit)| plan.limits.events = limit);
        runs
    }

    /// Charges a run to the budget. Returns its report if it reproduces the symptom and is
    /// acceptable.
    fn evaluate_run(
        &mut self,
        plan: &Plan,
        key: CandidateKey,
        ran: Result<FinishedRun, PlanError>,
    ) -> Option<Report> {
        self.runs += 1;
        let ran = ran.ok()?;
        self.events += self.subject.cost(ran.report.outcome.events);
        if self.runs.is_multiple_of(16) || self.subject.capabilities().expensive_runs {
            (self.progress)(self.current_pass, self.runs, &self.best);
        }
        if ran.symptom().as_ref() == Some(&self.symptom) && self.is_acceptable(plan, &ran.report) {
            return Some(ran.report);
        }
        self.tried.insert(key);
        None
    }

    /// Retries a candidate with its overrides renumbered by send time. Removing earlier events
    /// changes the sequence numbers of later messages.
    fn try_renumbered_overrides(&mut self, candidate: &Plan) -> bool {
        if candidate.overrides.is_empty() || self.should_stop() {
            return false;
        }
        let sent_at = self.sent_at.take().or_else(|| {
            let sends = self.record_decisions(&self.best.clone())?.sends;
            Some(network::override_send_times(self.subject, &self.best, &sends))
        });
        let Some(sent_at) = sent_at else { return false };
        let without_overrides = Plan { overrides: Vec::new(), ..candidate.clone() };
        let sends = self
            .record_decisions(&without_overrides)
            .map(|decisions| decisions.sends)
            .unwrap_or_default();
        let renumbered = network::renumber_overrides(self.subject, candidate, &sent_at, &sends);
        if renumbered != *candidate && self.try_without_reseeding(renumbered) {
            return true;
        }
        self.sent_at = Some(sent_at);
        false
    }

    /// Runs the plan and returns the decisions made during the run.
    pub(super) fn record_decisions(&mut self, plan: &Plan) -> Option<Decisions> {
        if (self.limits.stop)() || !self.is_valid(plan) {
            return None;
        }
        if *plan != self.best {
            // Run a new plan under the watchdog first, because the rerun below has no watchdog.
            (self.run)(plan, None).ok()?;
        }
        self.runs += 1;
        self.events += self.subject.cost(self.report.outcome.events);
        rerun_for_decisions(self.subject, plan, &self.handles)
    }
}

/// Returns true if the plan can be deserialized again. Some rules, such as non-zero durations, are
/// enforced only during parsing.
fn survives_json_round_trip(plan: &Plan) -> bool {
    // Skip the operations: they make up most of the JSON, and `Subject::check` has already parsed
    // them.
    let settings = Plan { operations: None, ..plan.clone() };
    serde_json::to_string(&settings).is_ok_and(|text| serde_json::from_str::<Plan>(&text).is_ok())
}
