//! Finds which faults, operations and deliveries a violation needs, by removing each in turn and
//! rerunning the plan.
//!
//! The random streams are left unchanged, so any difference in the result is due to the removal. A
//! separate check determines whether an operation matters only for its effect on timing.

use super::{Explainer, Scope};
use crate::FinishedRun;
use crate::results::causal_history::{Step, StepKind};
use crate::shrink::has_constant_network;
use serde::{Deserialize, Serialize};
use squall_engine::ids::{EventId, Time};
use squall_engine::plan::{NamedDelivery, Override, Plan};
use squall_engine::run::Ending;
use squall_engine::scenario::Roster;
use squall_engine::sim::SentMessage;
use squall_engine::subject::Decisions;

/// Approximate limit on the total events simulated for a failure excerpt. The limit keeps the
/// analysis fast enough for interactive use.
const EVENTS_MAX: u64 = 8_000_000;

/// Number of extra network seeds to try after removing an operation. The removal shifts all later
/// messages from that client, which can easily hide a timing-dependent violation.
const EXTRA_NETWORK_SEEDS: u64 = 4;

/// Number of plans to run in parallel between progress reports.
const BATCH_SIZE: usize = 64;

/// The kinds of element that can be removed from a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum IngredientKind {
    /// An injected fault.
    Fault,
    /// A client operation.
    Operation,
    /// The delivery of a message.
    Delivery,
    /// A plan entry that drops or delays one message.
    Override,
}

/// The result of rerunning a plan with one contributing factor removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RemovalResult {
    /// The same violation occurs, so the removed factor is not needed.
    Same,
    /// The same violation occurs with other message latencies, so the removed factor only affects
    /// timing.
    SameAtOtherTimes,
    /// A different violation occurs, with the given signature.
    Other(String),
    /// No violation occurs.
    Passes,
    /// The run ended without a verdict.
    Undecided,
    /// The plan was not run, because time ran out or the removal made the plan invalid.
    Untried,
}

/// A possible contributing factor of a violation: a fault, operation, delivery or override that can
/// be removed from the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ingredient {
    /// The kind of contributing factor.
    pub kind: IngredientKind,
    /// A description of the contributing factor.
    pub what: String,
    /// The event at which the contributing factor begins, if any.
    pub event: Option<EventId>,
    /// The result of rerunning the plan without this contributing factor.
    pub without: RemovalResult,
}

impl Ingredient {
    /// Returns whether the violation needs this factor. Returns false only if a rerun without the
    /// factor produced the same violation.
    #[must_use]
    pub fn is_needed(&self) -> bool {
        self.without != RemovalResult::Same
    }
}

impl Explainer<'_, '_> {
    /// Returns the factors worth a run, each with the plan that lacks it.
    fn removals(&mut self, story: &[Step], scope: Scope) -> Vec<(Ingredient, Plan)> {
        let in_story = |event: EventId| story.iter().any(|step| step.event == event);
        let mut candidates = self.fault_removals();
        let explicit_plan = match scope {
            Scope::Story | Scope::Curve => self.plan_with_explicit_operations(),
            Scope::Whole => None,
        };
        let wanted = |event| scope == Scope::Whole || in_story(event);
        candidates
            .extend(self.operation_removals(explicit_plan.as_ref().unwrap_or(self.plan), wanted));
        candidates.extend(self.delivery_removals(story));
        candidates.extend(self.override_removals());
        if scope != Scope::Whole {
            candidates.retain(|(ingredient, _)| ingredient.event.is_none_or(in_story));
        }
        if self.subject.capabilities().expensive_runs {
            // There may be time for only a few runs: faults first, then the steps of the excerpt.
            candidates.sort_by_key(|(ingredient, _)| {
                ingredient.kind != IngredientKind::Fault && !ingredient.event.is_some_and(in_story)
            });
        }
        let events = self.report.outcome.events;
        let cost = self.subject.cost(events).max(1);
        if scope != Scope::Whole || cost > events {
            candidates.truncate((EVENTS_MAX / cost) as usize);
        }
        candidates
    }

    /// For real programs, tries removing each fault. This happens before the other
    /// [removals](Self::removals): listing those needs a run, which may use up the time limit.
    fn try_program_faults(&mut self, scope: Scope) -> Vec<RemovalResult> {
        if scope != Scope::Whole || !self.subject.capabilities().expensive_runs {
            return Vec::new();
        }
        let runs_max = EVENTS_MAX / self.subject.cost(self.report.outcome.events).max(1);
        let faults = self.fault_removals().into_iter().take(runs_max as usize);
        let plans: Vec<Plan> = faults.map(|(_, plan)| plan).collect();
        (self.progress)("testing removals", 0, plans.len() as u64);
        self.run_all(&plans).into_iter().map(|run| self.classify_rerun(run)).collect()
    }

    /// Reruns the plan without each contributing factor in turn. Returns the factors with their
    /// results, and the modified plans that pass.
    pub(super) fn rerun_without_each_factor(
        &mut self,
        story: &[Step],
        scope: Scope,
    ) -> (Vec<Ingredient>, Vec<(String, Plan)>) {
        let mut results = self.try_program_faults(scope);
        let candidates = self.removals(story, scope);
        let mut passing = Vec::new();
        let mut found = Vec::new();
        let (ingredients, plans): (Vec<Ingredient>, Vec<Plan>) = candidates.into_iter().unzip();
        for batch in plans[results.len()..].chunks(BATCH_SIZE) {
            (self.progress)("testing removals", results.len() as u64, plans.len() as u64);
            let runs = self.run_all(batch);
            results.extend(runs.into_iter().map(|run| self.classify_rerun(run)));
        }
        for ((mut ingredient, plan), without) in ingredients.into_iter().zip(plans).zip(results) {
            // TCP retransmits a dropped segment, so the same failure does not show that a program's
            // message is unnecessary.
            let is_delivery = ingredient.kind == IngredientKind::Delivery;
            if is_delivery
                && without == RemovalResult::Same
                && self.subject.capabilities().retransmits
            {
                continue;
            }
            ingredient.without = without;
            let check_timing =
                scope == Scope::Whole && ingredient.kind == IngredientKind::Operation;
            if check_timing
                && ingredient.without == RemovalResult::Passes
                && self.fails_with_other_network_seed(&plan)
            {
                ingredient.without = RemovalResult::SameAtOtherTimes;
            }
            if ingredient.without == RemovalResult::Passes {
                let change = match ingredient.kind {
                    IngredientKind::Override => {
                        format!("without the override `{}`", ingredient.what)
                    }
                    _ => format!("without {}", ingredient.what),
                };
                passing.push((self.changes_system_behaviour(&ingredient, story), change, plan));
            }
            found.push(ingredient);
        }
        // Removing a request, or the response that reveals the violation, only hides the bug. Keep
        // such plans only if no other plan passes.
        let any = passing.iter().any(|(changes_behaviour, ..)| *changes_behaviour);
        passing.retain(|(changes_behaviour, ..)| *changes_behaviour || !any);
        (found, passing.into_iter().map(|(_, change, plan)| (change, plan)).collect())
    }

    /// Returns true if removing the contributing factor changes how nodes or faults behave. Returns
    /// false if it changes only what clients observe.
    fn changes_system_behaviour(&self, ingredient: &Ingredient, story: &[Step]) -> bool {
        let is_response =
            |step: &Step| Some(step.event) == ingredient.event && step.kind == StepKind::Answer;
        match ingredient.kind {
            IngredientKind::Fault | IngredientKind::Override => true,
            IngredientKind::Operation => false,
            IngredientKind::Delivery => {
                ingredient.event != Some(self.violation.event) && !story.iter().any(is_response)
            }
        }
    }

    /// Compares a rerun with the original failing run.
    fn classify_rerun(&self, run: Option<FinishedRun>) -> RemovalResult {
        let Some(run) = run else { return RemovalResult::Untried };
        let is_same = run.symptom().as_ref() == Some(&self.symptom);
        match run.report.outcome.ending {
            Ending::Passed => RemovalResult::Passes,
            Ending::Violated(_) if is_same => RemovalResult::Same,
            Ending::Violated(violation) => RemovalResult::Other(violation.signature()),
            Ending::Undecided(_) | Ending::OutOfSteps(_) => RemovalResult::Undecided,
        }
    }

    /// Returns true if the plan produces the same violation under a different network seed.
    fn fails_with_other_network_seed(&mut self, plan: &Plan) -> bool {
        if has_constant_network(plan) {
            return false;
        }
        let first = plan.network_seed.unwrap_or(plan.seed);
        (1..=EXTRA_NETWORK_SEEDS).any(|number| {
            let network_seed = Some(first.wrapping_add(number));
            let run = self.run_one(&Plan { network_seed, ..plan.clone() });
            self.classify_rerun(run) == RemovalResult::Same
        })
    }

    fn fault_removals(&self) -> Vec<(Ingredient, Plan)> {
        let injections = &self.report.outcome.strikes;
        let injected = injections.iter().filter(|injection| injection.skipped.is_none());
        let without = |injection: &squall_engine::sim::Injection| {
            let mut plan = self.plan.clone();
            plan.faults.remove(injection.number as usize);
            let what = injection.describe();
            (new_ingredient(IngredientKind::Fault, what, Some(injection.event)), plan)
        };
        injected.map(without).collect()
    }

    /// Returns a copy of the plan that lists the generated operations explicitly, so that they can
    /// be removed individually. Returns `None` if they are already listed or if listing them
    /// changes the run.
    fn plan_with_explicit_operations(&mut self) -> Option<Plan> {
        if self.plan.operations.is_some() {
            return None;
        }
        let operations = Some(self.decisions()?.operations.clone());
        let explicit_plan = Plan { operations, ..self.plan.clone() };
        let same =
            self.run_one(&explicit_plan)?.report.outcome.digest == self.report.outcome.digest;
        same.then_some(explicit_plan)
    }

    fn operation_removals(
        &self,
        plan: &Plan,
        wanted: impl Fn(EventId) -> bool,
    ) -> Vec<(Ingredient, Plan)> {
        let mut candidates = Vec::new();
        for (client, list) in plan.operations.iter().flatten().enumerate() {
            let name = format!("c{}", client + 1);
            let lane = format!("{name}.");
            let own = |process: &str| process == name || process.starts_with(&lane);
            let records: Vec<_> =
                self.report.history.iter().filter(|record| own(&record.process)).collect();
            let invoked = records.iter().take(list.len()).enumerate();
            for (index, recorded) in invoked.filter(|(_, record)| wanted(record.invoked)) {
                let mut plan = plan.clone();
                plan.operations.iter_mut().for_each(|lists| {
                    lists[client].remove(index);
                });
                let what = format!("{name}'s {}", recorded.operation);
                let event = Some(recorded.invoked);
                candidates.push((new_ingredient(IngredientKind::Operation, what, event), plan));
            }
        }
        candidates
    }

    fn delivery_removals(&self, story: &[Step]) -> Vec<(Ingredient, Plan)> {
        let (plan, subject) = (self.plan, self.subject);
        let Some(Decisions { sends, .. }) = self.decisions() else { return Vec::new() };
        let roster = Roster::new(&plan.cluster, &subject.facts().kinds);
        let is_delivery = |step: &&Step| matches!(step.kind, StepKind::Delivery | StepKind::Answer);
        let without = |step: &Step| {
            let matching = sends.iter().filter(|sent| is_delivery_of(sent, step, &roster));
            let sent = matching.max_by_key(|sent| arrival_time(sent))?;
            let (plan, what) =
                with_delivery_override(self.plan, sent, NamedDelivery::Drop, &roster);
            Some((new_ingredient(IngredientKind::Delivery, what, Some(step.event)), plan))
        };
        story.iter().filter(is_delivery).filter_map(without).collect()
    }

    fn override_removals(&self) -> Vec<(Ingredient, Plan)> {
        let without = |(index, entry): (usize, &Override)| {
            let mut plan = self.plan.clone();
            plan.overrides.remove(index);
            let effect = match entry.fate {
                NamedDelivery::Drop => "is lost".to_string(),
                NamedDelivery::After(span) => format!("takes {}", span.to_rounded_string()),
            };
            let what = format!("{} {effect}", entry.words());
            (new_ingredient(IngredientKind::Override, what, None), plan)
        };
        self.plan.overrides.iter().enumerate().map(without).collect()
    }
}

/// Returns a copy of the plan that overrides the delivery of `sent`, and a description of that
/// message.
pub(crate) fn with_delivery_override(
    plan: &Plan,
    sent: &SentMessage,
    delivery: NamedDelivery,
    roster: &Roster,
) -> (Plan, String) {
    let entry = Override {
        from: roster.name(sent.from),
        to: roster.name(sent.to),
        kind: sent.kind.clone(),
        nth: sent.nth,
        fate: delivery,
        copy: None,
    };
    let what = entry.words();
    let mut plan = plan.clone();
    plan.overrides.retain(|other| other.words() != what);
    plan.overrides.push(entry);
    (plan, what)
}

fn new_ingredient(kind: IngredientKind, what: String, event: Option<EventId>) -> Ingredient {
    Ingredient { kind, what, event, without: RemovalResult::Same }
}

/// Returns true if `step` could be the delivery of the message `sent`.
fn is_delivery_of(sent: &SentMessage, step: &Step, roster: &Roster) -> bool {
    let names = (step.peer.as_deref(), step.place.as_deref());
    Some(sent.event) == step.sent_by
        && names == (Some(&*roster.name(sent.from)), Some(&*roster.name(sent.to)))
        && arrival_time(sent) <= step.at
}

/// Returns the arrival time of a message, or the maximum time if the message is lost.
pub(crate) fn arrival_time(sent: &SentMessage) -> Time {
    Time::from_nanos(sent.at.as_nanos().saturating_add(sent.arrival.unwrap_or(u64::MAX)))
}
