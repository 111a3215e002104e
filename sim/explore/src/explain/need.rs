//! Finds which faults, operations and deliveries a violation needs, by removing each in turn and
//! rerunning the plan.
//!
//! The random streams are left unchanged, so any difference in the result is due to the removal. A
//! separate check determines whether an operation matters only for its effect on timing.

use super::{Explaining, Scope};
use crate::Ran;
use crate::past::{Step, StepKind};
use crate::shrink::is_constant;
use serde::{Deserialize, Serialize};
use squall_engine::ids::{EventId, Time};
use squall_engine::plan::{NamedFate, Override, Plan};
use squall_engine::run::Ending;
use squall_engine::scenario::Roster;
use squall_engine::sim::Sent;
use squall_engine::subject::Decisions;

/// Approximate limit on the total events simulated for a story, so that it is fast enough for
/// interactive use.
const EVENTS_MAX: u64 = 8_000_000;

/// Number of extra network seeds to try after removing an operation. The removal shifts all later
/// messages from that client, which can easily hide a timing-dependent violation.
const OTHER_DRAWS: u64 = 4;

/// Number of plans to run in parallel between progress reports.
const BATCH: usize = 64;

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

/// The result of rerunning a plan with one ingredient removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Without {
    /// The same violation occurs, so the ingredient is not needed.
    Same,
    /// The same violation occurs with other message latencies, so the ingredient only affects
    /// timing.
    SameAtOtherTimes,
    /// A different violation occurs, with the given signature.
    Other(String),
    /// No violation occurs.
    Passes,
    /// The run ended without a verdict.
    Undecided,
    /// The plan was not run, because time ran out or the plan is invalid without the ingredient.
    Untried,
}

/// A fault, operation, delivery or override that can be removed from a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ingredient {
    /// The kind of ingredient.
    pub kind: IngredientKind,
    /// A description of the ingredient.
    pub what: String,
    /// The event at which the ingredient begins, if any.
    pub event: Option<EventId>,
    /// The result of rerunning the plan without the ingredient.
    pub without: Without,
}

impl Ingredient {
    /// Returns true unless the same violation was seen with only this ingredient removed.
    #[must_use]
    pub fn is_needed(&self) -> bool {
        self.without != Without::Same
    }
}

impl Explaining<'_, '_> {
    /// Reruns the plan without each ingredient in turn. Returns the ingredients with their results,
    /// and the modified plans that pass.
    pub(super) fn ingredients(
        &mut self,
        story: &[Step],
        scope: Scope,
    ) -> (Vec<Ingredient>, Vec<(String, Plan)>) {
        let told = |event: EventId| story.iter().any(|step| step.event == event);
        let mut tried = self.without_faults();
        let listed = match scope {
            Scope::Story | Scope::Curve => self.listed(),
            Scope::Whole => None,
        };
        let wanted = |event| scope == Scope::Whole || told(event);
        tried.extend(self.without_operations(listed.as_ref().unwrap_or(self.plan), wanted));
        tried.extend(self.without_deliveries(story));
        tried.extend(self.without_overrides());
        if scope != Scope::Whole {
            tried.retain(|(one, _)| one.event.is_none_or(told));
        }
        let events = self.report.outcome.events;
        let cost = self.subject.cost(events).max(1);
        if scope != Scope::Whole || cost > events {
            tried.truncate((EVENTS_MAX / cost) as usize);
        }
        let mut passing = Vec::new();
        let mut found = Vec::new();
        let (ingredients, plans): (Vec<Ingredient>, Vec<Plan>) = tried.into_iter().unzip();
        let mut results = Vec::new();
        for batch in plans.chunks(BATCH) {
            (self.progress)("testing removals", results.len() as u64, plans.len() as u64);
            let runs = self.run_all(batch);
            results.extend(runs.into_iter().map(|ran| self.comes_of(ran)));
        }
        for ((mut ingredient, plan), without) in ingredients.into_iter().zip(plans).zip(results) {
            ingredient.without = without;
            let of_times = scope == Scope::Whole && ingredient.kind == IngredientKind::Operation;
            if of_times && ingredient.without == Without::Passes && self.fails_otherwise(&plan) {
                ingredient.without = Without::SameAtOtherTimes;
            }
            if ingredient.without == Without::Passes {
                let change = match ingredient.kind {
                    IngredientKind::Override => format!("without the override `{}`", ingredient.what),
                    _ => format!("without {}", ingredient.what),
                };
                passing.push((self.is_way_out(&ingredient, story), change, plan));
            }
            found.push(ingredient);
        }
        // Removing a request, or the response that reveals the violation, only hides the bug. Keep
        // such plans only if no other plan passes.
        let any = passing.iter().any(|(way_out, ..)| *way_out);
        passing.retain(|(way_out, ..)| *way_out || !any);
        (found, passing.into_iter().map(|(_, change, plan)| (change, plan)).collect())
    }

    /// Returns true if removing the ingredient changes the behaviour of nodes or faults, rather
    /// than only what clients observe.
    fn is_way_out(&self, ingredient: &Ingredient, story: &[Step]) -> bool {
        let answers =
            |step: &Step| Some(step.event) == ingredient.event && step.kind == StepKind::Answer;
        match ingredient.kind {
            IngredientKind::Fault | IngredientKind::Override => true,
            IngredientKind::Operation => false,
            IngredientKind::Delivery => {
                ingredient.event != Some(self.violation.event) && !story.iter().any(answers)
            }
        }
    }

    /// Compares a rerun with the original failing run.
    fn comes_of(&self, ran: Option<Ran>) -> Without {
        let Some(ran) = ran else { return Without::Untried };
        let is_same = ran.symptom().as_ref() == Some(&self.symptom);
        match ran.report.outcome.ending {
            Ending::Passed => Without::Passes,
            Ending::Violated(_) if is_same => Without::Same,
            Ending::Violated(violation) => Without::Other(violation.signature()),
            Ending::Undecided(_) | Ending::OutOfSteps(_) => Without::Undecided,
        }
    }

    /// Returns true if the plan produces the same violation under a different network seed.
    fn fails_otherwise(&mut self, plan: &Plan) -> bool {
        if is_constant(plan) {
            return false;
        }
        let first = plan.network_seed.unwrap_or(plan.seed);
        (1..=OTHER_DRAWS).any(|number| {
            let network_seed = Some(first.wrapping_add(number));
            let ran = self.run_one(&Plan { network_seed, ..plan.clone() });
            self.comes_of(ran) == Without::Same
        })
    }

    fn without_faults(&self) -> Vec<(Ingredient, Plan)> {
        let strikes = &self.report.outcome.strikes;
        let struck = strikes.iter().filter(|strike| strike.skipped.is_none());
        let without = |strike: &squall_engine::sim::Strike| {
            let mut plan = self.plan.clone();
            plan.faults.remove(strike.number as usize);
            let what = format!("{} ({} {})", strike.fault, strike.kind, strike.whom);
            (ingredient(IngredientKind::Fault, what, Some(strike.event)), plan)
        };
        struck.map(without).collect()
    }

    /// Returns a copy of the plan that lists the generated operations explicitly, so that they can
    /// be removed individually. Returns `None` if they are already listed or if listing them
    /// changes the run.
    fn listed(&mut self) -> Option<Plan> {
        if self.plan.operations.is_some() {
            return None;
        }
        let operations = Some(self.decisions()?.operations.clone());
        let listed = Plan { operations, ..self.plan.clone() };
        let same = self.run_one(&listed)?.report.outcome.digest == self.report.outcome.digest;
        same.then_some(listed)
    }

    fn without_operations(
        &self,
        plan: &Plan,
        wanted: impl Fn(EventId) -> bool,
    ) -> Vec<(Ingredient, Plan)> {
        let mut tried = Vec::new();
        for (client, list) in plan.operations.iter().flatten().enumerate() {
            let name = format!("c{}", client + 1);
            let lane = format!("{name}.");
            let own = |process: &str| process == name || process.starts_with(&lane);
            let began: Vec<_> =
                self.report.history.iter().filter(|one| own(&one.process)).collect();
            let begun = began.iter().take(list.len()).enumerate();
            for (index, recorded) in begun.filter(|(_, one)| wanted(one.invoked)) {
                let mut plan = plan.clone();
                plan.operations.iter_mut().for_each(|lists| {
                    lists[client].remove(index);
                });
                let what = format!("{name}'s {}", recorded.operation);
                let event = Some(recorded.invoked);
                tried.push((ingredient(IngredientKind::Operation, what, event), plan));
            }
        }
        tried
    }

    fn without_deliveries(&self, story: &[Step]) -> Vec<(Ingredient, Plan)> {
        let (plan, subject) = (self.plan, self.subject);
        let Some(Decisions { sends, .. }) = self.decisions() else { return Vec::new() };
        let roster = Roster::new(&plan.cluster, &subject.facts().kinds);
        let told = |step: &&Step| matches!(step.kind, StepKind::Delivery | StepKind::Answer);
        let without = |step: &Step| {
            let of_it = sends.iter().filter(|sent| is_of(sent, step, &roster));
            let sent = of_it.max_by_key(|sent| arrival(sent))?;
            let (plan, what) = with_fate(self.plan, sent, NamedFate::Drop, &roster);
            Some((ingredient(IngredientKind::Delivery, what, Some(step.event)), plan))
        };
        story.iter().filter(told).filter_map(without).collect()
    }

    fn without_overrides(&self) -> Vec<(Ingredient, Plan)> {
        let without = |(index, one): (usize, &Override)| {
            let mut plan = self.plan.clone();
            plan.overrides.remove(index);
            let does = match one.fate {
                NamedFate::Drop => "is lost".to_string(),
                NamedFate::After(span) => format!("takes {span}"),
            };
            let what = format!("{} {does}", one.words());
            (ingredient(IngredientKind::Override, what, None), plan)
        };
        self.plan.overrides.iter().enumerate().map(without).collect()
    }
}

/// Returns a copy of the plan that overrides the delivery of `sent`, and a description of that
/// message.
pub(crate) fn with_fate(
    plan: &Plan,
    sent: &Sent,
    fate: NamedFate,
    roster: &Roster,
) -> (Plan, String) {
    let one = Override {
        from: roster.name(sent.from),
        to: roster.name(sent.to),
        kind: sent.kind.clone(),
        nth: sent.nth,
        fate,
        copy: None,
    };
    let what = one.words();
    let mut plan = plan.clone();
    plan.overrides.retain(|other| other.words() != what);
    plan.overrides.push(one);
    (plan, what)
}

fn ingredient(kind: IngredientKind, what: String, event: Option<EventId>) -> Ingredient {
    Ingredient { kind, what, event, without: Without::Same }
}

/// Returns true if `step` could be the delivery of the message `sent`.
fn is_of(sent: &Sent, step: &Step, roster: &Roster) -> bool {
    let names = (step.peer.as_deref(), step.place.as_deref());
    Some(sent.event) == step.sent_by
        && names == (Some(&*roster.name(sent.from)), Some(&*roster.name(sent.to)))
        && arrival(sent) <= step.at
}

/// Returns the arrival time of a message, or the maximum time if the message is lost.
pub(crate) fn arrival(sent: &Sent) -> Time {
    Time::from_nanos(sent.at.as_nanos().saturating_add(sent.arrival.unwrap_or(u64::MAX)))
}
