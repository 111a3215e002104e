//! Explaining: how a violation came about, what of it was needed, when it became inevitable, and
//! the nearest run that passes.

pub(crate) mod anew;
mod nearest;
pub(crate) mod need;

pub use anew::{Jump, Moment};
pub use nearest::{Line, Nearest};
pub use need::{Ingredient, IngredientKind, Without};

use crate::executor::decisions_of_rerun;
use crate::fingerprint::Fingerprint;
use crate::past::{PastReader, Step, StepKind};
use crate::shrink::{Run, RunMany, ShrinkError};
use crate::{Ran, Symptom, panics};
use serde::{Deserialize, Serialize};
use squall_engine::ids::EventId;
use squall_engine::plan::{NamedFate, Override, Plan};
use squall_engine::run::Ending;
use squall_engine::scenario::Roster;
use squall_engine::sim::Violation;
use squall_engine::subject::{Decisions, Planner, Report, Subject};
use std::cell::OnceCell;
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// The version of the format of explanations.
pub const EXPLANATION_VERSION: u32 = 1;
/// The most steps of a story.
const STEPS_MAX: usize = 30;

/// Why a run broke its promise.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Explanation {
    /// [`EXPLANATION_VERSION`].
    pub version: u32,
    /// The property and its reason code.
    pub signature: String,
    /// What broke.
    pub violation: Violation,
    /// The shape of how it came about.
    pub fingerprint: Fingerprint,
    /// Nodes, then clients, in order.
    pub participants: Vec<String>,
    /// The causal past of the violation, cut to what matters.
    pub story: Vec<Step>,
    /// How many steps that matter less were cut.
    pub cut: u64,
    /// Faults, operations and deliveries, and what comes of the run without each.
    pub ingredients: Vec<Ingredient>,
    /// For some events the share of runs that still fail if all after it is drawn anew.
    pub moments: Vec<Moment>,
    /// The events with which that share jumps.
    pub jumps: Vec<Jump>,
    /// A run that differs in one decision and passes.
    pub nearest: Option<Nearest>,
}

/// How much is to be found out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// The story, and what of it was needed: somebody waits for it.
    Story,
    /// That, and when it became inevitable.
    Curve,
    /// Everything that was needed, and the nearest run that passes.
    Whole,
}

/// How an explanation is made.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct Options<'a> {
    /// How much is to be found out.
    pub scope: Scope,
    /// Once this returns true no further run starts, and the explanation is incomplete.
    pub stop: &'a dyn Fn() -> bool,
    /// Runs independent plans in parallel. The explanation is the same without it.
    pub many: Option<&'a RunMany<'a>>,
}

impl From<Scope> for Options<'_> {
    /// One run at a time, without a time limit.
    fn from(scope: Scope) -> Self {
        Options { scope, stop: &|| false, many: None }
    }
}

/// Tells of progress: what is being done, and how far that is.
pub type Progress<'a> = dyn FnMut(&str, u64, u64) + 'a;

/// Everything that an explanation is made from.
struct Explaining<'a, 'b> {
    subject: &'a dyn Subject,
    plan: &'a Plan,
    report: Report,
    violation: Violation,
    symptom: Symptom,
    past: PastReader,
    options: Options<'a>,
    /// Those of the plan, recorded when first needed.
    decisions: OnceCell<Option<Decisions>>,
    run: &'a mut Run<'b>,
    progress: &'a mut Progress<'b>,
}

/// Explains the violation that a plan's run shows. With a planner of the scenario that it came
/// from, faults are drawn anew as well.
///
/// # Errors
/// The plan is not one of the protocol, or its run breaks no promise.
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

/// As [`explain`], in parallel or with a time limit.
///
/// # Errors
/// As [`explain`].
pub fn explain_with<'b>(
    subject: &dyn Subject,
    plan: &Plan,
    planner: Option<&Planner<'_>>,
    options: Options<'_>,
    run: &mut Run<'b>,
    progress: &mut Progress<'b>,
) -> Result<Explanation, ShrinkError> {
    panics::with_context(plan, || explanation(subject, plan, planner, options, run, progress))
}

fn explanation<'b>(
    subject: &dyn Subject,
    plan: &Plan,
    planner: Option<&Planner<'_>>,
    options: Options<'_>,
    run: &mut Run<'b>,
    progress: &mut Progress<'b>,
) -> Result<Explanation, ShrinkError> {
    let scope = options.scope;
    let mut past = PastReader::default();
    let ran = run(plan, Some(&mut past)).map_err(ShrinkError::Plan)?;
    let (symptom, report) = (ran.symptom(), ran.report);
    let (Ending::Violated(violation), Some(symptom)) = (report.outcome.ending.clone(), symptom)
    else {
        let ending = crate::judgement::ending_word(&report.outcome.ending);
        return Err(ShrinkError::Nothing(ending.to_string()));
    };
    let fingerprint = Fingerprint::of_run(plan, &violation, &past);
    let roster = Roster::new(&plan.cluster, &subject.facts().kinds);
    let participants = roster.nodes().chain(roster.clients()).map(|id| roster.name(id)).collect();
    let mut explaining = Explaining {
        subject,
        plan,
        report,
        violation,
        symptom,
        past,
        options,
        decisions: OnceCell::new(),
        run,
        progress,
    };
    let moments = match scope {
        Scope::Story => Vec::new(),
        Scope::Curve | Scope::Whole => explaining.moments(planner),
    };
    let jumps = explaining.jumps(&moments);
    let (story, cut) = explaining.story(&jumps);
    let (ingredients, passing) = explaining.ingredients(&story, scope);
    let nearest = match scope {
        Scope::Story | Scope::Curve => None,
        Scope::Whole => explaining.nearest(passing),
    };
    let Explaining { violation, symptom, .. } = explaining;
    Ok(Explanation {
        version: EXPLANATION_VERSION,
        signature: symptom.signature,
        violation,
        fingerprint,
        participants,
        story,
        cut,
        ingredients,
        moments,
        jumps,
        nearest,
    })
}

impl Explaining<'_, '_> {
    fn is_stopped(&self) -> bool {
        (self.options.stop)()
    }

    /// Runs independent plans. `None` for one that was not run or does not fit the protocol.
    fn run_all(&mut self, plans: &[Plan]) -> Vec<Option<Ran>> {
        match self.options.many {
            Some(many) if !self.is_stopped() => many(plans).into_iter().map(Result::ok).collect(),
            _ => plans.iter().map(|plan| self.run_one(plan)).collect(),
        }
    }

    fn run_one(&mut self, plan: &Plan) -> Option<Ran> {
        if self.is_stopped() { None } else { (self.run)(plan, None).ok() }
    }

    fn decisions(&self) -> Option<&Decisions> {
        // They name what was not tried, which is worth one more run unless that takes seconds.
        let is_skipped = || self.subject.starts_programs() && self.is_stopped();
        let record =
            || if is_skipped() { None } else { decisions_of_rerun(self.subject, self.plan) };
        self.decisions.get_or_init(record).as_ref()
    }

    /// The steps that matter most, and how many others there are: the violation and its witnesses,
    /// the events with which it became likely and the messages that the plan holds back; then what
    /// the storm did, the operations that the violation speaks of and the roles that nodes kept;
    /// then roles on the way to others; then all else.
    fn story(&self, jumps: &[Jump]) -> (Vec<Step>, u64) {
        let violation = &self.violation;
        let next = |jump: &&Jump| jump.after.event.0 == jump.before.event.0 + 1;
        let mut likely: Vec<EventId> =
            jumps.iter().filter(next).map(|jump| jump.after.event).collect();
        likely.extend(self.late());
        let mut past = self.past.past_with(violation, &likely);
        let mut shown: BTreeSet<EventId> = likely.into_iter().collect();
        shown.extend(violation.witnesses.iter().chain([&violation.event]));
        let ranks: Vec<u32> =
            (0..past.len()).map(|index| rank(&past, index, &shown, &violation.sentence)).collect();
        let mut order: Vec<(u32, Reverse<EventId>)> =
            past.iter().zip(ranks).map(|(step, rank)| (rank, Reverse(step.event))).collect();
        order.sort_unstable();
        let kept: BTreeSet<EventId> =
            order.into_iter().take(STEPS_MAX).map(|(_, id)| id.0).collect();
        let cut = past.len().saturating_sub(kept.len()) as u64;
        past.retain(|step| kept.contains(&step.event));
        (past, cut)
    }

    /// The arrivals of the messages whose time the plan says.
    fn late(&self) -> Vec<EventId> {
        let (plan, subject) = (self.plan, self.subject);
        let late = |one: &Override| matches!(one.fate, NamedFate::After(_));
        if !plan.overrides.iter().any(late) {
            return Vec::new();
        }
        let Some(Decisions { sends, .. }) = self.decisions() else { return Vec::new() };
        let roster = Roster::new(&plan.cluster, &subject.facts().kinds);
        let named = plan.overrides.iter().filter(|one| late(one));
        let arrival = |one: &Override| {
            let ends = (roster.find(&one.from)?, roster.find(&one.to)?);
            let sent = sends.iter().find(|sent| {
                (sent.from, sent.to) == ends && sent.kind == one.kind && sent.nth == one.nth
            })?;
            self.past.arrival(sent.event, sent.from, sent.to)
        };
        named.filter_map(arrival).filter(|event| *event < self.violation.event).collect()
    }
}

/// How much a step matters; 0 is most.
fn rank(past: &[Step], index: usize, shown: &BTreeSet<EventId>, sentence: &str) -> u32 {
    let step = &past[index];
    let of_it = |other: &&Step| other.place == step.place;
    // A role that its node leaves for another before it goes down is one on the way.
    let later = past[index + 1..].iter().filter(of_it);
    let mut later = later.filter(|one| one.role.is_some() || one.kind == StepKind::Crash);
    let passing = later.next().is_some_and(|one| one.role.is_some() && one.kind != StepKind::Boot);
    match step.kind {
        _ if shown.contains(&step.event) => 0,
        StepKind::Fault | StepKind::Crash => 1,
        StepKind::Call if sentence.contains(&step.text) => 1,
        _ if step.role.is_some() => 1 + u32::from(passing),
        StepKind::Boot | StepKind::Pause | StepKind::Resume => 1,
        StepKind::FaultEnd | StepKind::Loss => 2,
        StepKind::Call
        | StepKind::Answer
        | StepKind::Delivery
        | StepKind::Timer
        | StepKind::Other => 3,
    }
}
