//! Generates the variants of a repro, and classifies their runs.
//!
//! A stored rate describes these families. A change to how one is generated needs a new name.

use crate::repro::{Family, StoredRepro, planner_from_origin};
use crate::repro_test::{copy_config, describe_unexercised, is_unserved};
use crate::{Coverage, FinishedRun};
use squall_engine::plan::{Intent, Plan};
use squall_engine::run::Ending;
use squall_engine::scenario::{Severity, Waiver};
use squall_engine::stream::{Stream, StreamKind};
use squall_engine::subject::{PlanError, Planner, Subject};
use squall_engine::units::{Span, SpanRange};

/// The minimum time added to a shrunk plan that ends at its violation.
const EXTRA_TIME_MIN: Span = Span::secs(1);
/// Each `Moved` variant picks one of these as the maximum shift of its faults.
const SHIFTS: [Span; 3] = [Span::micros(200), Span::millis(2), Span::millis(20)];

/// The purpose for which a variant is run. Each purpose has independent seeds.
#[derive(Clone, Copy)]
pub(super) enum Sample {
    Selection,
    Estimation,
    Verification,
}

/// What a run says about a repro's failure.
pub(super) enum Evidence {
    SameFailure(FinishedRun),
    OtherFailure(FinishedRun),
    Pass,
    /// The run passed, but tested too little. The text gives the reason.
    Vacuous(String),
    /// The run has no verdict. The text gives the reason.
    Undecided(String),
}

pub(super) struct Variants<'a> {
    pub(super) subject: &'a dyn Subject,
    pub(super) repro: &'a StoredRepro,
    is_shrunk: bool,
    /// The plan from which reseeded and moved variants are made.
    base: Plan,
    planner: Option<Planner<'a>>,
    /// The families of variants that can be generated for this repro.
    pub(super) families: Vec<Family>,
}

impl<'a> Variants<'a> {
    pub(super) fn new(subject: &'a dyn Subject, repro: &'a StoredRepro) -> Variants<'a> {
        let mut origin = repro.origin.clone();
        origin.sets.extend(repro.plan.varied.iter().map(|(key, value)| format!("{key}={value}")));
        let planner = planner_from_origin(subject, &origin)
            .or_else(|| planner_from_origin(subject, &repro.origin));

        let is_shrunk = repro.is_shrunk(Some(subject));
        let mut base = repro.plan.clone();
        // Bounds on measures assume the recorded duration and fault times, so keep both.
        let has_bounds = base.measures.values().any(|bounds| !bounds.report);
        if is_shrunk && base.scenario.calm == Span::ZERO && !has_bounds {
            base.scenario.duration += (base.scenario.duration / 4).max(EXTRA_TIME_MIN);
        }
        let original = planner.as_ref().filter(|_| !is_shrunk);
        let original = original.and_then(|planner| planner.plan(base.seed).ok());
        unpin_faults(&mut base, original.as_ref());
        if subject.check(&base.name, &base).is_err() {
            base = repro.plan.clone();
        }

        let mut families = vec![Family::Reseeded];
        if !has_bounds && base.faults.iter().any(|fault| fault.at.is_some()) {
            families.insert(0, Family::Moved);
        }
        if planner.is_some() {
            families.push(Family::Fresh);
        }
        Variants { subject, repro, is_shrunk, base, planner, families }
    }

    pub(super) fn is_shrunk(&self, family: Family) -> bool {
        self.is_shrunk && family != Family::Fresh
    }

    /// Returns the plan of a variant. `family` must be one of `self.families`.
    pub(super) fn plan(
        &self,
        family: Family,
        sample: Sample,
        number: u32,
    ) -> Result<Plan, PlanError> {
        let name = format!("variant {family} {} {number}", sample as u8);
        let mut random = Stream::named(self.base.seed, StreamKind::Vary, &name);
        let seed = u64::from(random.next_u32());
        if family == Family::Fresh {
            return self.fresh_plan(seed);
        }
        let mut plan = Plan { seed, network_seed: None, ..self.base.clone() };
        if let Some(reseed) = &mut plan.reseed {
            reseed.seed = random.next_u64();
        }
        if family == Family::Moved {
            let moved = move_faults(plan.clone(), &mut random);
            if self.subject.check(&moved.name, &moved).is_ok() {
                return Ok(moved);
            }
        }
        Ok(plan)
    }

    fn fresh_plan(&self, seed: u64) -> Result<Plan, PlanError> {
        let planner = self.planner.as_ref().expect("fresh variants have a scenario");
        let mut plan = planner.plan(seed).map_err(|error| PlanError(error.to_string()))?;
        copy_config(self.subject, &self.base, &mut plan);
        if plan.varied.is_empty() {
            plan.varied.clone_from(&self.base.varied);
        }
        // Keep the assertions that the sweep allowed, or they would hide the recorded failure.
        for id in self.base.checks.allowed_assertions() {
            if !plan.checks.allowed_assertions().contains(&id) {
                plan.checks.allow_assertion(&id);
            }
        }
        Ok(plan)
    }

    /// Returns an empty `Coverage`, in which the caller collects the runs of fresh variants.
    pub(super) fn empty_coverage(&self) -> Coverage {
        self.planner
            .as_ref()
            .map(Intent::from_planner)
            .map(Coverage::from_intent)
            .unwrap_or_default()
    }

    pub(super) fn classify(&self, family: Family, run: Result<FinishedRun, PlanError>) -> Evidence {
        let run = match run {
            Ok(run) if self.repro.has_symptom_of(&run) => return Evidence::SameFailure(run),
            Ok(run) => run,
            Err(error) => return Evidence::Undecided(error.0),
        };
        match &run.report.outcome.ending {
            Ending::Violated(_) => Evidence::OtherFailure(run),
            Ending::Undecided(why) | Ending::OutOfSteps(why) => Evidence::Undecided(why.clone()),
            Ending::Passed => {
                self.find_vacuity(family, &run).map_or(Evidence::Pass, Evidence::Vacuous)
            }
        }
    }

    /// If a passing run is no evidence of a fix, returns the reason.
    fn find_vacuity(&self, family: Family, run: &FinishedRun) -> Option<String> {
        let (plan, outcome) = (&run.plan, &run.report.outcome);
        if self.is_shrunk(family) {
            let unexercised = describe_unexercised(&run.report, plan, None).into_iter().next();
            // A shrunk plan has few operations, and a correct system may refuse them all. Rely on
            // the fresh variants to show whether the system still does any work.
            if unexercised.is_some() || self.planner.is_some() {
                return unexercised;
            }
        }
        let applies = |rule: Waiver| !plan.checks.allows(rule.name());
        let has_faults = outcome.strikes.iter().any(|it| outcome.why_not_injected(it).is_none());
        if !has_faults && !self.base.faults.is_empty() && applies(Waiver::NoFaults) {
            return Some("no fault took effect".to_string());
        }
        let mut workload = run.report.history.iter().take(outcome.stats.called as usize);
        let is_served_late = workload.any(|call| call.answer.is_some());
        if is_unserved(&run.report) && !is_served_late && applies(Waiver::NoOperations) {
            return Some("no operation succeeded".to_string());
        }
        // Skip `no-packets`. `fresh_coverage` judges it, taking `checks.sometimes` into account.
        let mut warnings = outcome.oversights.iter();
        let untested = warnings.find(|warning| {
            Severity::of(&warning.reason) == Severity::Vacuous
                && warning.reason != Waiver::NoPackets.name()
        });
        untested.map(|warning| warning.sentence.clone())
    }
}

/// Removes the event and step numbers of pinned faults, which mean nothing under another seed. A
/// fault without a time gets its trigger back from `original`.
fn unpin_faults(plan: &mut Plan, original: Option<&Plan>) {
    for fault in &mut plan.faults {
        if fault.at.is_some() {
            (fault.past, fault.after_step) = (None, None);
        } else if [fault.handler, fault.step, fault.after_step].iter().any(Option::is_some)
            && let Some(original) = original
            && let Some(unpinned) = original.faults.iter().find(|it| it.name == fault.name)
        {
            fault.clone_from(unpinned);
        }
    }
}

/// Shifts each timed fault. If the plan has a calm, faults only move earlier, because a correct
/// system may need all of its recovery time.
fn move_faults(mut plan: Plan, random: &mut Stream) -> Plan {
    let shift = SpanRange::new(Span::ZERO, SHIFTS[random.below(SHIFTS.len() as u64) as usize]);
    for at in plan.faults.iter_mut().filter_map(|fault| fault.at.as_mut()) {
        let earlier = random.span(shift);
        let later = if plan.scenario.calm == Span::ZERO { random.span(shift) } else { Span::ZERO };
        let moved = |time: Span| (time + later).saturating_sub(earlier);
        *at = SpanRange::new(moved(at.low), moved(at.high));
    }
    plan
}
