//! Explains a violation: the events that led to it, which faults, operations and messages it needs,
//! when it became inevitable, and the nearest passing run.

pub(crate) mod ablation;
mod nearest_pass;
pub(crate) mod reseed;

pub use ablation::{Ingredient, IngredientKind, RemovalResult};
pub use nearest_pass::{EventLine, NearestPassingRun};
pub use reseed::{FailureRateJump, FailureRateSample};

#[doc(hidden)]
pub use crate::compat::explain::*;

use crate::exec::executor::rerun_for_decisions;
use crate::exec::panics;
use crate::results::causal_history::{CausalHistoryReader, Step, StepKind};
use crate::results::fingerprint::Fingerprint;
use crate::shrink::{Run, RunMany, ShrinkError};
use crate::{FinishedRun, Symptom};
use serde::{Deserialize, Serialize};
use squall_engine::ids::EventId;
use squall_engine::plan::{NamedDelivery, Override, Plan};
use squall_engine::run::Ending;
use squall_engine::scenario::Roster;
use squall_engine::sim::Violation;
use squall_engine::subject::{Decisions, Planner, Report, Subject};
use std::cell::OnceCell;
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// The version of the explanation format.
pub const EXPLANATION_VERSION: u32 = 1;
/// Maximum number of steps in a failure excerpt.
const STEPS_MAX: usize = 30;

/// An analysis of why a run violated a property.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Explanation {
    /// The format version. See [`EXPLANATION_VERSION`].
    pub version: u32,
    /// The violated property and its reason code.
    pub signature: String,
    /// The violation being explained.
    pub violation: Violation,
    /// The fingerprint that identifies the underlying bug.
    pub fingerprint: Fingerprint,
    /// The names of all nodes, followed by the names of all clients.
    pub participants: Vec<String>,
    /// The most relevant steps in the causal history of the violation.
    pub story: Vec<Step>,
    /// Number of less relevant steps omitted from the failure excerpt.
    pub cut: u64,
    /// Faults, operations and deliveries, each with the result of rerunning without it.
    pub ingredients: Vec<Ingredient>,
    /// The failure rate of runs reseeded after selected events.
    pub moments: Vec<FailureRateSample>,
    /// The events at which the failure rate changes sharply.
    pub jumps: Vec<FailureRateJump>,
    /// A passing run that differs from the failing run in one decision.
    pub nearest: Option<NearestPassingRun>,
}

/// How much analysis an explanation includes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// The failure excerpt, and which of its steps the violation needs. Fast enough for interactive
    /// use.
    Story,
    /// Everything in `Story`, plus when the violation became inevitable.
    Curve,
    /// Everything in `Curve`, plus a necessity test for every fault and operation, and the nearest
    /// passing run.
    Whole,
}

/// Options for [`explain_with`].
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct Options<'a> {
    /// How much analysis to perform.
    pub scope: Scope,
    /// Once this callback returns true, no more runs start and the explanation is incomplete.
    pub stop: &'a dyn Fn() -> bool,
    /// Runs independent plans in parallel. Does not affect the resulting explanation.
    pub many: Option<&'a RunMany<'a>>,
}

impl From<Scope> for Options<'_> {
    /// Creates options for sequential runs with no time limit.
    fn from(scope: Scope) -> Self {
        Options { scope, stop: &|| false, many: None }
    }
}

/// A progress callback. Receives the name of the current phase, the steps completed and the total
/// steps.
pub type Progress<'a> = dyn FnMut(&str, u64, u64) + 'a;

/// The working state used to build an explanation.
struct Explainer<'a, 'b> {
    subject: &'a dyn Subject,
    plan: &'a Plan,
    report: Report,
    violation: Violation,
    symptom: Symptom,
    causal_history: CausalHistoryReader,
    options: Options<'a>,
    /// The decisions made in the plan's run, recorded on first use.
    decisions: OnceCell<Option<Decisions>>,
    run: &'a mut Run<'b>,
    progress: &'a mut Progress<'b>,
}

/// Explains the violation that running `plan` produces. If `planner` is given for the plan's
/// scenario, reseeded runs also get newly generated faults.
///
/// # Errors
/// Returns an error if the plan is invalid for the protocol, or if its run violates no property.
pub fn explain<'b>(
    subject: &dyn Subject,
    plan: &Plan,
    planner: Option<&Planner<'_>>,
    scope: Scope,
    run: &mut Run<'b>,
    progress: &mut Progress<'b>,
) -> Result<Explanation, ShrinkError> {
    explain_with(subject, plan, planner, scope.into(), run, progress)
}

/// Like [`explain`], but supports parallel runs and a time limit.
///
/// # Errors
/// See [`explain`].
pub fn explain_with<'b>(
    subject: &dyn Subject,
    plan: &Plan,
    planner: Option<&Planner<'_>>,
    options: Options<'_>,
    run: &mut Run<'b>,
    progress: &mut Progress<'b>,
) -> Result<Explanation, ShrinkError> {
    panics::with_context(plan, || build_explanation(subject, plan, planner, options, run, progress))
}

fn build_explanation<'b>(
    subject: &dyn Subject,
    plan: &Plan,
    planner: Option<&Planner<'_>>,
    options: Options<'_>,
    run: &mut Run<'b>,
    progress: &mut Progress<'b>,
) -> Result<Explanation, ShrinkError> {
    let scope = options.scope;
    let mut causal_history = CausalHistoryReader::default();
    let finished = run(plan, Some(&mut causal_history)).map_err(ShrinkError::Plan)?;
    let (symptom, report) = (finished.symptom(), finished.report);
    let (Ending::Violated(violation), Some(symptom)) = (report.outcome.ending.clone(), symptom)
    else {
        let ending = crate::results::verdict::ending_name(&report.outcome.ending);
        return Err(ShrinkError::Nothing(ending.to_string()));
    };
    let fingerprint = Fingerprint::from_run(plan, &violation, &causal_history);
    let roster = Roster::new(&plan.cluster, &subject.facts().kinds);
    let participants = roster.nodes().chain(roster.clients()).map(|id| roster.name(id)).collect();
    let mut explainer = Explainer {
        subject,
        plan,
        report,
        violation,
        symptom,
        causal_history,
        options,
        decisions: OnceCell::new(),
        run,
        progress,
    };
    let samples = match scope {
        Scope::Story => Vec::new(),
        Scope::Curve | Scope::Whole => explainer.sample_failure_rates(planner),
    };
    let jumps = explainer.find_jumps(&samples);
    let (story, cut) = explainer.build_story(&jumps);
    let (ingredients, passing) = explainer.rerun_without_each_factor(&story, scope);
    let nearest = match scope {
        Scope::Story | Scope::Curve => None,
        Scope::Whole => explainer.find_nearest_passing_run(passing),
    };
    let Explainer { violation, symptom, .. } = explainer;
    Ok(Explanation {
        version: EXPLANATION_VERSION,
        signature: symptom.signature,
        violation,
        fingerprint,
        participants,
        story,
        cut,
        ingredients,
        moments: samples,
        jumps,
        nearest,
    })
}

impl Explainer<'_, '_> {
    fn is_stopped(&self) -> bool {
        (self.options.stop)()
    }

    /// Runs independent plans. A result is `None` if the plan was skipped or is invalid for the
    /// protocol.
    fn run_all(&mut self, plans: &[Plan]) -> Vec<Option<FinishedRun>> {
        match self.options.many {
            Some(many) if !self.is_stopped() => many(plans).into_iter().map(Result::ok).collect(),
            _ => plans.iter().map(|plan| self.run_one(plan)).collect(),
        }
    }

    fn run_one(&mut self, plan: &Plan) -> Option<FinishedRun> {
        if self.is_stopped() { None } else { (self.run)(plan, None).ok() }
    }

    fn decisions(&self) -> Option<&Decisions> {
        // Listing the untried contributing factors requires the decisions, so record them even
        // after a stop request. This costs one more run, so skip it for real programs, whose runs
        // take seconds.
        let is_skipped = || self.subject.starts_programs() && self.is_stopped();
        let record =
            || if is_skipped() { None } else { rerun_for_decisions(self.subject, self.plan) };
        self.decisions.get_or_init(record).as_ref()
    }

    /// Returns the most relevant steps and the number of steps omitted. In order of priority:
    ///
    /// 1. The violation, its witnesses, events that made it likely, and messages that the plan
    ///    delays.
    /// 2. Faults, operations mentioned in the violation, and lasting role changes.
    /// 3. Transient role changes, fault ends and lost messages.
    /// 4. All other steps.
    fn build_story(&self, jumps: &[FailureRateJump]) -> (Vec<Step>, u64) {
        let violation = &self.violation;
        let is_consecutive =
            |jump: &&FailureRateJump| jump.after.event.0 == jump.before.event.0 + 1;
        let mut key_events: Vec<EventId> =
            jumps.iter().filter(is_consecutive).map(|jump| jump.after.event).collect();
        key_events.extend(self.delayed_deliveries());
        let mut steps = self.causal_history.causal_history_with(violation, &key_events);
        let mut required: BTreeSet<EventId> = key_events.into_iter().collect();
        required.extend(violation.witnesses.iter().chain([&violation.event]));
        let ranks: Vec<u32> = (0..steps.len())
            .map(|index| step_priority(&steps, index, &required, &violation.sentence))
            .collect();
        let mut order: Vec<(u32, Reverse<EventId>)> =
            steps.iter().zip(ranks).map(|(step, rank)| (rank, Reverse(step.event))).collect();
        order.sort_unstable();
        let kept: BTreeSet<EventId> =
            order.into_iter().take(STEPS_MAX).map(|(_, id)| id.0).collect();
        let cut = steps.len().saturating_sub(kept.len()) as u64;
        steps.retain(|step| kept.contains(&step.event));
        (steps, cut)
    }

    /// Returns the delivery events, before the violation, of messages whose latency the plan
    /// overrides.
    fn delayed_deliveries(&self) -> Vec<EventId> {
        let (plan, subject) = (self.plan, self.subject);
        let is_delayed = |entry: &Override| matches!(entry.fate, NamedDelivery::After(_));
        if !plan.overrides.iter().any(is_delayed) {
            return Vec::new();
        }
        let Some(Decisions { sends, .. }) = self.decisions() else { return Vec::new() };
        let roster = Roster::new(&plan.cluster, &subject.facts().kinds);
        let named = plan.overrides.iter().filter(|entry| is_delayed(entry));
        let arrival = |entry: &Override| {
            let ends = (roster.find(&entry.from)?, roster.find(&entry.to)?);
            let sent = sends.iter().find(|sent| {
                (sent.from, sent.to) == ends && sent.kind == entry.kind && sent.nth == entry.nth
            })?;
            self.causal_history.find_delivery(sent.event, sent.from, sent.to)
        };
        named.filter_map(arrival).filter(|event| *event < self.violation.event).collect()
    }
}

/// Returns the priority of a step in the failure excerpt, where 0 is the highest.
fn step_priority(steps: &[Step], index: usize, required: &BTreeSet<EventId>, message: &str) -> u32 {
    let step = &steps[index];
    let same_node = |other: &&Step| other.place == step.place;
    // A role is transient if the node changes to another role before it next crashes.
    let later = steps[index + 1..].iter().filter(same_node);
    let mut later = later.filter(|other| other.role.is_some() || other.kind == StepKind::Crash);
    let is_transient =
        later.next().is_some_and(|other| other.role.is_some() && other.kind != StepKind::Boot);
    match step.kind {
        _ if required.contains(&step.event) => 0,
        StepKind::Fault | StepKind::Crash => 1,
        StepKind::Call if message.contains(&step.text) => 1,
        _ if step.role.is_some() => 1 + u32::from(is_transient),
        StepKind::Boot | StepKind::Pause | StepKind::Resume => 1,
        StepKind::FaultEnd | StepKind::Loss => 2,
        StepKind::Call
        | StepKind::Answer
        | StepKind::Delivery
        | StepKind::Timer
        | StepKind::Other => 3,
    }
}
