//! Compares the trial of an experiment with its references.
//!
//! References are added until one matches, so a pass is cheap and a failure has had all of them.
//! Their order is fixed, so the verdict depends only on the plan.

use crate::differences::{Difference, compare};
use crate::experiment::{Schedule, Variation};
use crate::masks::Relation;
use crate::references::Cache;
use crate::schedules::Survey;
use crate::verdict::{describe, describe_order, list_steps};
use crate::{Class, Experiment, Masks, Runner, Trial, Verdict, resource};
use squall_config::programs::Config;
use squall_engine::plan::Plan;
use squall_engine::scenario::Waiver;
use squall_engine::subject::PlanError;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Where a reference has one of these statuses, a request may have any: it may have passed its
/// check before the other request removed the resource or the permission.
const GONE: [u16; 4] = [401, 403, 404, 410];
const ACCEPTED: u16 = 202;
/// Added to the seed of a reseeded reference. It exceeds the number of seeds that share a boot.
const SEED_STEP: u64 = 1_024;
/// Added to the clocks of a reseeded reference: a day, an hour, a minute and a second, in ns.
const CLOCK_STEP: i64 = 90_061_000_000_000;

/// Judges the trial of a run that has passed so far.
pub fn judge(plan: &Plan, trial: &Trial, run: Runner<'_>) -> Result<Verdict, PlanError> {
    let mut replicas = trial.replicas.clone();
    let Some((experiment, config)) = Experiment::of_plan(plan).zip(Config::of_plan(plan)) else {
        return Ok(replicas);
    };
    let mut verdict = Verdict { comparison: list_steps(trial), ..Verdict::default() };
    if replicas.failure.is_some() {
        (replicas.comparison.requests, replicas.comparison.steps) =
            (verdict.comparison.requests, verdict.comparison.steps);
        return Ok(replicas);
    }
    if let Some(error) = &trial.setup_error {
        verdict.comparison.vacuous = Some(format!("in the setup, {error}"));
        return Ok(verdict);
    }
    let (masks, cache) = (Masks::new(&config.compare.ignore), Cache::shared());
    let mut judge = Judge { plan, config, experiment, masks, cache, run };
    if judge.experiment.schedule == Schedule::Survey {
        let reply = &trial.replies[&0];
        if judge.experiment.requests[0].succeeds && !reply.is_success() {
            let (request, status) = (&reply.request, reply.describe_status());
            verdict.undecided = Some(format!("`{request}` now gets {status} on its own"));
        }
        let survey = Survey::new(trial, judge.survey_changes(trial)?);
        verdict.comparison.survey = serde_json::json!(survey);
    } else {
        verdict = judge.decide(trial, verdict)?;
    }
    Ok(Verdict { masked: [judge.masks.list(), replicas.masked].concat(), ..verdict })
}

struct Judge<'a> {
    plan: &'a Plan,
    config: Config,
    experiment: Experiment,
    masks: Masks,
    cache: Arc<Cache>,
    run: Runner<'a>,
}

/// The reference that is closest to a trial.
struct Nearest {
    /// The clients of the requests that the reference sends.
    order: Vec<u32>,
    reference: Arc<Trial>,
    differences: Vec<Difference>,
}

fn has_same_classes(one: &Trial, other: &Trial) -> bool {
    one.replies.values().map(|it| it.class).eq(other.replies.values().map(|it| it.class))
}

impl Judge<'_> {
    fn reference(
        &self,
        order: &[u32],
        variation: &Variation,
    ) -> Result<Option<Arc<Trial>>, PlanError> {
        let find = |client: &u32| self.experiment.requests.iter().find(|it| it.client == *client);
        let requests = order.iter().filter_map(find).cloned().collect();
        let schedule = Schedule::Reference(variation.clone());
        let mut plan =
            Experiment { requests, schedule, ..self.experiment.clone() }.to_plan(self.plan);
        if *variation == Variation::Reseeded {
            plan.seed = plan.seed.wrapping_add(SEED_STEP);
            plan.clocks.offset.low += CLOCK_STEP;
            plan.clocks.offset.high += CLOCK_STEP;
        }
        self.cache.run(plan, self.run)
    }

    /// Runs a reference, and adds what varies in it to the masks.
    fn learn(
        &mut self,
        order: &[u32],
        variation: &Variation,
    ) -> Result<Option<Arc<Trial>>, PlanError> {
        let Some(trial) = self.reference(order, variation)? else { return Ok(None) };
        if let Some(extended) = trial.other_states.first() {
            self.masks.learn(Relation::Extension(trial.arguments.clone()), &trial.state, extended);
        } else if !matches!(variation, Variation::Plain | Variation::Paused)
            && let Some(plain) = self.reference(order, &Variation::Plain)?
            && has_same_classes(&plain, &trial)
        {
            self.masks.learn(Relation::Repetition, &plain.state, &trial.state);
        }
        Ok(Some(trial))
    }

    /// Returns the operations whose observations differ from those without any request.
    fn list_changed(&self, trial: &Trial) -> Result<BTreeSet<String>, PlanError> {
        let baseline = self.reference(&[], &Variation::Plain)?.unwrap_or_default();
        let differences = compare(&self.masks, &trial.state, &baseline.state);
        Ok(differences.iter().map(|it| it.split_field().0.to_string()).collect())
    }

    fn survey_changes(&mut self, trial: &Trial) -> Result<BTreeSet<String>, PlanError> {
        if trial.state.is_empty() || !trial.replies[&0].is_success() {
            return Ok(BTreeSet::new());
        }
        self.learn(&[], &Variation::Later)?;
        self.list_changed(trial)
    }

    /// Returns the sequential runs that a trial may equal. They can omit requests that failed.
    fn list_orders(&self, trial: &Trial) -> Vec<Vec<u32>> {
        let clients = Vec::from_iter(self.experiment.requests.iter().map(|it| it.client));
        let mut orders = match self.experiment.schedule {
            Schedule::Rejection => return vec![vec![clients[1]]],
            Schedule::Fault { .. } => vec![Vec::new(), clients],
            // The first request had ended before the second began.
            Schedule::Hold(_) if trial.reached.is_none() => {
                vec![clients, vec![0], vec![1], Vec::new()]
            }
            _ => vec![vec![0, 1], vec![1, 0], vec![0], vec![1], Vec::new()],
        };
        orders.retain(|order| {
            trial.replies.iter().all(|(client, it)| order.contains(client) || !it.is_success())
        });
        orders
    }

    fn compare_statuses(&self, trial: &Trial, reference: &Trial) -> Option<Difference> {
        let mut pairs = reference.replies.iter().map(|(client, it)| (&trial.replies[client], it));
        // A 202 that only concurrency causes says that the other request's work is in progress.
        let is_synchronous = reference.replies.values().all(|it| it.status != ACCEPTED);
        let is_allowed = pairs.all(|(own, other)| {
            own.class == other.class
                || own.class == Class::Unknown && self.experiment.schedule != Schedule::Rejection
                || own.status == ACCEPTED && is_synchronous
                || GONE.contains(&other.status)
                || !own.is_success() && !other.is_success()
        });
        let [own, other] = [trial, reference].map(|it| {
            Vec::from_iter(it.replies.values().map(|it| it.describe_status())).join(" and ")
        });
        (!is_allowed).then(|| Difference::new(&self.experiment.name(), own, other))
    }

    /// Returns `None` if no reference matches, and one of the orders could not be run.
    fn find_nearest(&mut self, trial: &Trial) -> Result<Option<Nearest>, PlanError> {
        let mut stages = vec![vec![Variation::Plain, Variation::Later]];
        match (&self.experiment.schedule, &trial.reached) {
            _ if self.experiment.reads_late => {}
            (Schedule::Fault { cuts: false, .. }, Some(node)) => {
                stages.extend(
                    [Variation::Twice, Variation::Restarted(node.clone()), Variation::Reseeded]
                        .map(|it| vec![it]),
                );
            }
            _ => stages.extend(
                [Variation::Twice, Variation::Paused, Variation::Reseeded].map(|it| vec![it]),
            ),
        }
        let (orders, mut candidates, mut is_complete) = (self.list_orders(trial), Vec::new(), true);
        for (stage, order) in
            stages.iter().flat_map(|stage| orders.iter().map(move |it| (stage, it)))
        {
            for variation in stage {
                let Some(reference) = self.learn(order, variation)? else {
                    is_complete &= *variation != Variation::Plain;
                    continue;
                };
                candidates.push(Nearest {
                    order: order.clone(),
                    reference,
                    differences: Vec::new(),
                });
                for Nearest { reference, differences, .. } in &mut candidates {
                    *differences = compare(&self.masks, &trial.state, &reference.state);
                    differences.splice(0..0, self.compare_statuses(trial, reference));
                }
                if let Some(index) = candidates.iter().position(|it| it.differences.is_empty()) {
                    return Ok(Some(candidates.swap_remove(index)));
                }
            }
        }
        let distance = |it: &Nearest| {
            (
                it.differences[0].read.is_empty(),
                !has_same_classes(trial, &it.reference),
                it.differences.len(),
            )
        };
        Ok(if is_complete { candidates.into_iter().min_by_key(distance) } else { None })
    }

    fn decide(&mut self, trial: &Trial, mut verdict: Verdict) -> Result<Verdict, PlanError> {
        let schedule = self.experiment.schedule.clone();
        if schedule == Schedule::Rejection && trial.replies[&0].class != Class::Rejected {
            verdict.comparison.vacuous = Some("the first request was not rejected".to_string());
            return Ok(verdict);
        }
        let (mut nearest, mut late) = (self.find_nearest(trial)?, None);
        if self.experiment.reconnects
            && nearest.as_ref().is_some_and(|it| !it.differences.is_empty())
        {
            // The baseline has the ids of what the request deletes.
            self.learn(&[], &Variation::Twice)?;
            self.experiment.reads_late = true;
            late = self.cache.run(self.experiment.to_plan(self.plan), self.run)?;
            nearest = late.as_ref().map(|it| self.find_nearest(it)).transpose()?.flatten();
        }
        let Some(mut nearest) = nearest else {
            let name = self.experiment.name();
            verdict.undecided = Some(format!("a program failed in a reference run of `{name}`"));
            return Ok(verdict);
        };
        if nearest.differences.is_empty() {
            verdict.comparison.excused = self.list_excused(trial, &nearest.reference)?;
            verdict.comparison.vacuous =
                self.find_vacuity(trial, &nearest.reference)?.map(String::from);
            return Ok(Verdict { is_effective: verdict.comparison.vacuous.is_none(), ..verdict });
        }
        let reason = match (schedule, &late) {
            (Schedule::Fault { repeats, .. }, Some(late)) => {
                self.classify_loss(late, repeats, &mut nearest)?
            }
            (Schedule::Rejection, _) => Waiver::RejectedEffect.name(),
            _ => "no-serial-order",
        };
        let Nearest { order, mut differences, .. } = nearest;
        if late.is_some() {
            let read = trial.state.values().find(|it| it.request == differences[0].read);
            differences[0].event = read.and_then(|it| it.event);
        }
        verdict.comparison.sides = ["this run".to_string(), describe_order(&order)];
        let mut verdict = verdict.fail(
            reason,
            describe(&self.experiment, trial, &order, &differences[0]),
            &differences,
        );
        if let Some(failure) = &mut verdict.failure {
            failure.witnesses.extend(trial.replies.values().filter_map(|it| it.event));
            failure.witnesses.sort();
        }
        Ok(verdict)
    }

    /// Returns the reason code for the differences after a fault, and keeps those that justify it.
    fn classify_loss(
        &self,
        trial: &Trial,
        repeats: bool,
        nearest: &mut Nearest,
    ) -> Result<&'static str, PlanError> {
        let (reply, operation) = (&trial.replies[&0], &self.experiment.requests[0].operation);
        if !reply.is_success() || reply.status == ACCEPTED && !repeats {
            return Ok(Waiver::PartialEffect.name());
        }
        let [own, other] = [trial, &nearest.reference]
            .map(|it| resource::select(&self.config, &self.masks, operation, it));
        let mut relevant =
            if repeats { nearest.differences.clone() } else { compare(&self.masks, &own, &other) };
        let changed = self.list_changed(&nearest.reference)?;
        relevant.retain(|it| changed.contains(it.split_field().0));
        let is_relevant = |it: &Difference| {
            relevant
                .iter()
                .any(|own| own.field.starts_with(&it.field) || it.field.starts_with(&own.field))
        };
        if !nearest.differences.iter().any(is_relevant) {
            return Ok(Waiver::PartialEffect.name());
        }
        nearest.differences.retain(is_relevant);
        Ok(if repeats { "not-idempotent" } else { "write-lost" })
    }

    fn list_excused(&self, trial: &Trial, nearest: &Trial) -> Result<Vec<String>, PlanError> {
        let is_race =
            matches!(self.experiment.schedule, Schedule::Simultaneous | Schedule::Hold(_));
        if !is_race || has_same_classes(trial, nearest) {
            return Ok(Vec::new());
        }
        let (mut orders, mut all) = (Vec::new(), Vec::new());
        for order in [[0, 1], [1, 0]] {
            orders.extend(self.reference(&order, &Variation::Plain)?);
        }
        let has_only_successes = |it: &Trial| it.replies.values().all(|it| it.is_success());
        if has_only_successes(trial) && !orders.iter().any(|it| has_only_successes(it)) {
            all.push("two successes, where each order has one".to_string());
        }
        for (client, reply) in trial.replies.iter().filter(|it| it.1.class == Class::Unknown) {
            if orders.iter().all(|it| it.replies[client].class != Class::Unknown) {
                all.push(format!("{}, only under concurrency", reply.describe_status()));
            }
        }
        Ok(all)
    }

    fn find_vacuity(
        &self,
        trial: &Trial,
        nearest: &Trial,
    ) -> Result<Option<&'static str>, PlanError> {
        let schedule = &self.experiment.schedule;
        if matches!(schedule, Schedule::Hold(_) | Schedule::Fault { .. }) && trial.reached.is_none()
        {
            return Ok(Some("the request ended before the point"));
        }
        let whole = if self.experiment.reconnects {
            self.reference(&[0], &Variation::Plain)?
        } else {
            None
        };
        if !whole.as_deref().unwrap_or(trial).replies.values().any(|it| it.is_success()) {
            return Ok(Some("no request succeeded"));
        }
        let changed = self.list_changed(whole.as_deref().unwrap_or(nearest))?;
        Ok(changed.is_empty().then_some("no read depends on the requests"))
    }
}
