//! Compares the trial of an experiment with its references.
//!
//! References are added until one matches, so a pass is cheap and a failure has had all of them.
//! Their order is fixed, so the verdict depends only on the plan.

use crate::differences::{Difference, compare};
use crate::kinds::{Kind, Order, Role, stall};
use crate::masks::Relation;
use crate::recorded_failure::RecordedFailure;
use crate::references::{Variation, run_control};
use crate::rows::RowJudge;
use crate::trial::ACCEPTED;
use crate::{Class, Experiment, Failure, Masks, Reason, Reply, Runner, Trial, Verdict};
use crate::{background, hangs, pages, steps, survey};
use squall_config::programs::Config;
use squall_engine::plan::Plan;
use squall_engine::scenario::Waiver;
use squall_engine::scenario::tables::Denial;
use squall_engine::subject::PlanError;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Where a reference has one of these statuses, a request may have any: it may have passed its
/// check before the other request removed the resource or the permission.
const GONE: [u16; 4] = [401, 403, 404, 410];
/// In the cause of a failure, this text precedes the operations. `squall_explore::symptom` has it
/// too, since the causes in baselines of release 0.1.5 end before it.
const OPERATIONS_SEPARATOR: &str = ", after ";

/// Judges the trial of a run that has passed so far.
pub fn judge(plan: &Plan, trial: &Trial, run: Runner<'_>) -> Result<Verdict, PlanError> {
    let mut replicas = trial.replicas.clone();
    let Some((experiment, config)) = Experiment::of_plan(plan).zip(Config::of_plan(plan)) else {
        return Ok(replicas);
    };
    let mut verdict = Verdict { comparison: steps::list(trial), ..Verdict::default() };
    if replicas.failure.is_some() {
        replicas.comparison.requests = verdict.comparison.requests;
        replicas.comparison.steps = verdict.comparison.steps;
        return Ok(replicas);
    }
    if let Some(error) = &trial.setup_error {
        verdict.comparison.vacuous = Some(format!("in the setup, {error}"));
        return Ok(verdict);
    }
    let mut masks = Masks::new(&config.compare.ignore);
    masks.counts_across_reads = experiment.is_revised();
    let own = Experiment { failure: None, ..experiment.clone() };
    let mut judge = Judge { plan, config, experiment: own, masks, run, has_learned: false };
    let mut trial = trial.clone();
    background::remove_polls(&judge, &mut trial.steps)?;
    let trial = &trial;
    steps::store(&trial.steps, None, &mut verdict.comparison);
    verdict.comparison.operations = experiment.name();
    match experiment.schedule.role() {
        Role::Survey => survey::evaluate(&mut judge, trial, &mut verdict)?,
        Role::Locks => stall::evaluate_survey(trial, &mut verdict),
        Role::Background => background::evaluate(trial, &mut verdict),
        Role::Experiment(kind) => judge.decide(kind, trial, &mut verdict)?,
        Role::Standalone(kind) => {
            kind.decide(&mut judge, trial, &mut verdict)?;
            // These kinds compare no data, so their pass counts only as that of a repro.
            verdict.is_effective |= experiment.failure.is_some();
        }
        Role::Reference(_) => unreachable!("a reference runs only as a control"),
    }
    if let Some(recorded) = &experiment.failure {
        recorded.review(&judge, trial, &mut verdict);
    }
    if verdict.failure.is_some() && verdict.comparison.details.is_empty() && !trial.steps.is_empty()
    {
        steps::store(&judge.locate(trial)?.steps, Some(&[]), &mut verdict.comparison);
    }
    if let Some(Failure { cause, .. }) = &mut verdict.failure
        && experiment.is_revised()
        && *cause != verdict.comparison.operations
    {
        *cause += &format!("{OPERATIONS_SEPARATOR}{}", verdict.comparison.operations);
    }
    verdict.masked = [judge.masks.list(), verdict.masked, replicas.masked].concat();
    Ok(verdict)
}

pub(crate) struct Judge<'a> {
    plan: &'a Plan,
    pub(crate) config: Config,
    pub(crate) experiment: Experiment,
    pub(crate) masks: Masks,
    run: Runner<'a>,
    /// Whether every variation has been learned, so that further references need none.
    has_learned: bool,
}

/// The reference that is closest to a trial.
pub(crate) struct Nearest {
    pub(crate) order: Order,
    pub(crate) reference: Arc<Trial>,
    pub(crate) differences: Vec<Difference>,
    /// A sentence that ends the message about the differences.
    pub(crate) remark: Option<String>,
}

/// Returns the replies of a reference for which the trial's status is not allowed.
pub(crate) fn list_unexpected<'r>(
    allows_errors: bool,
    actual: &BTreeMap<u32, Reply>,
    reference: &'r BTreeMap<u32, Reply>,
) -> Vec<&'r Reply> {
    // A 202 that only concurrency causes says that the other request's work is in progress.
    let is_synchronous = reference.values().all(|reply| reply.status != ACCEPTED);
    let is_allowed = |actual: &Reply, expected: &Reply| {
        actual.class == expected.class
            || actual.class == Class::Unknown && allows_errors
            || actual.status == ACCEPTED && is_synchronous
            || GONE.contains(&expected.status)
            || !actual.is_success() && !expected.is_success()
    };
    let unexpected = reference.iter().filter(|(client, own)| !is_allowed(&actual[client], own));
    unexpected.map(|(_, expected)| expected).collect()
}

impl Nearest {
    pub(crate) fn new(order: Order, reference: Arc<Trial>) -> Nearest {
        Nearest { order, reference, differences: Vec::new(), remark: None }
    }

    /// Returns true if the data is equal, and only the reference's own server errors differ.
    fn has_only_errors(&self, kind: &dyn Kind, trial: &Trial) -> bool {
        let unexpected =
            list_unexpected(kind.allows_errors(), &trial.replies, &self.reference.replies);
        self.differences.iter().all(Difference::is_status)
            && unexpected.iter().all(|own| own.status >= 500)
    }
}

impl Judge<'_> {
    /// Returns true if `checks.deny` turns a warning into a violation.
    pub(crate) fn denies(&self, code: Waiver) -> bool {
        self.plan.checks.deny().contains(&Denial::Code(code))
    }

    /// Returns the trial of a sequential run, unless the run or its setup has failed.
    pub(crate) fn reference(
        &self,
        order: &[u32],
        variation: &Variation,
    ) -> Result<Option<Arc<Trial>>, PlanError> {
        run_control(&variation.to_plan(&self.experiment, order, self.plan), self.run)
    }

    /// Returns the trial of another experiment, unless its run or its setup has failed.
    pub(crate) fn run_control(
        &self,
        experiment: &Experiment,
    ) -> Result<Option<Arc<Trial>>, PlanError> {
        run_control(&experiment.to_plan(self.plan), self.run)
    }

    /// Returns the plain reference that `trial` repeats, if their differences are harmless.
    pub(crate) fn find_repeated(
        &self,
        order: &[u32],
        variation: &Variation,
        trial: &Trial,
    ) -> Result<Option<Arc<Trial>>, PlanError> {
        if matches!(variation, Variation::Plain | Variation::Paused) {
            return Ok(None);
        }
        Ok(self.reference(order, &Variation::Plain)?.filter(|plain| plain.has_same_classes(trial)))
    }

    /// Runs a reference, and adds what varies in it to the masks.
    pub(crate) fn learn(
        &mut self,
        order: &[u32],
        variation: &Variation,
    ) -> Result<Option<Arc<Trial>>, PlanError> {
        let Some(trial) = self.reference(order, variation)? else { return Ok(None) };
        if let Some(extended) = trial.other_states.first() {
            self.masks.learn(Relation::Extension(trial.arguments.clone()), &trial.state, extended);
        } else if let Some(plain) = self.find_repeated(order, variation, &trial)? {
            self.masks.learn(Relation::Repetition, &plain.state, &trial.state);
        }
        Ok(Some(trial))
    }

    /// Returns the operations whose observations differ from those without any request.
    pub(crate) fn list_changed(&self, trial: &Trial) -> Result<BTreeSet<String>, PlanError> {
        let baseline = self.reference(&[], &Variation::Plain)?.unwrap_or_default();
        let differences = compare(&self.masks, &trial.state, &baseline.state);
        Ok(differences.iter().map(|difference| difference.operation().to_string()).collect())
    }

    fn compare_statuses(
        &self,
        kind: &dyn Kind,
        trial: &Trial,
        reference: &Trial,
    ) -> Option<Difference> {
        let is_allowed =
            list_unexpected(kind.allows_errors(), &trial.replies, &reference.replies).is_empty();
        let [actual, expected] = [trial, reference].map(|side| {
            Vec::from_iter(side.replies.values().map(Reply::describe_status)).join(" and ")
        });
        (!is_allowed).then(|| Difference::new(&self.experiment.name(), actual, expected))
    }

    /// Returns the references in the order in which they are tried.
    pub(crate) fn list_references(
        &self,
        kind: &dyn Kind,
        trial: &Trial,
    ) -> Vec<(Order, Variation)> {
        let clients = self.experiment.clients();
        let (orders, mut references) = (kind.allowed_orders(clients, trial), Vec::new());
        for order in &orders {
            references.push((order.clone(), Variation::Plain));
            references.push((order.clone(), Variation::Later));
        }
        if !self.has_learned {
            for variation in [Variation::Twice, kind.variation(trial), Variation::Reseeded] {
                references.extend(orders.iter().map(|order| (order.clone(), variation.clone())));
            }
        }
        references
    }

    /// Returns `None` if no reference matches, and one of the orders could not be run.
    fn find_nearest(
        &mut self,
        kind: &dyn Kind,
        trial: &Trial,
    ) -> Result<Option<Nearest>, PlanError> {
        let (mut candidates, mut is_complete) = (Vec::new(), true);
        for (order, variation) in self.list_references(kind, trial) {
            let Some(reference) = self.learn(&order, &variation)? else {
                is_complete &= variation != Variation::Plain;
                continue;
            };
            candidates.push(Nearest::new(order, reference));
            // New masks can make an earlier reference match.
            for Nearest { reference, differences, .. } in &mut candidates {
                *differences = Vec::from_iter(self.compare_statuses(kind, trial, reference));
                differences.extend(compare(&self.masks, &trial.state, &reference.state));
            }
            if let Some(index) = candidates.iter().position(|own| own.differences.is_empty()) {
                return Ok(Some(candidates.swap_remove(index)));
            }
        }
        let distance = |nearest @ Nearest { reference, differences, .. }: &Nearest| {
            (
                !(self.experiment.is_revised() && nearest.has_only_errors(kind, trial)),
                differences[0].is_status(),
                !trial.has_same_classes(reference),
                differences.len(),
            )
        };
        Ok(if is_complete { candidates.into_iter().min_by_key(distance) } else { None })
    }

    /// Repeats the experiment with a wait of `checks.recovers_within` before its reads. All later
    /// references wait as long.
    fn repeat_with_late_reads(&mut self) -> Result<Option<Arc<Trial>>, PlanError> {
        (self.experiment.reads_late, self.has_learned) = (true, true);
        self.run_control(&self.experiment)
    }

    fn decide(
        &mut self,
        kind: &dyn Kind,
        trial: &Trial,
        verdict: &mut Verdict,
    ) -> Result<(), PlanError> {
        hangs::evaluate(self, kind, trial, verdict)?;
        if verdict.failure.is_some() {
            RecordedFailure::new(hangs::HANG, Vec::new()).store_in(verdict);
            return Ok(());
        } else if let Some(reason) = kind.find_vacuity(trial) {
            verdict.comparison.vacuous = Some(reason.to_string());
            return Ok(());
        }
        let (mut nearest, mut late) = (self.find_nearest(kind, trial)?, None);
        let differs = nearest.as_ref().is_some_and(|nearest| !nearest.differences.is_empty());
        if differs && self.experiment.reconnects {
            // The baseline has the ids of what the request deletes.
            self.learn(&[], &Variation::Twice)?;
        }
        if differs && self.experiment.reads_late {
            nearest = self.find_nearest(kind, trial)?;
        } else if differs && self.experiment.reconnects {
            late = self.repeat_with_late_reads()?;
            nearest = match &late {
                Some(late) => self.find_nearest(kind, late)?,
                None => None,
            };
        }
        let Some(mut nearest) = nearest else {
            let name = self.experiment.name();
            verdict.undecided = Some(format!("a program failed in a reference run of `{name}`"));
            return Ok(());
        };
        if nearest.differences.is_empty() {
            verdict.comparison.excused = kind.list_excused(self, trial, &nearest.reference)?;
            let vacuity = self.find_vacuity(kind, trial, &nearest.reference)?;
            verdict.comparison.vacuous = vacuity.map(String::from);
            verdict.is_effective = vacuity.is_none();
        } else {
            let reason = self.classify(kind, late.as_deref().unwrap_or(trial), &mut nearest)?;
            if late.is_some() {
                // A witness must be an event of this run.
                let first = &mut nearest.differences[0];
                let read = trial.state.values().find(|read| read.request == first.read);
                first.event = read.and_then(|read| read.event);
            }
            self.report(kind, trial, reason, &nearest, verdict)?;
        }
        kind.review(self, trial, &nearest, verdict)?;
        if verdict.failure.is_none() {
            self.compare_rows(kind, trial, verdict)?;
        }
        Ok(())
    }

    fn classify(
        &self,
        kind: &dyn Kind,
        trial: &Trial,
        nearest: &mut Nearest,
    ) -> Result<Reason, PlanError> {
        if self.experiment.is_revised() && nearest.has_only_errors(kind, trial) {
            return Ok(Reason::Warning(Waiver::SequentialError));
        }
        kind.classify(self, trial, nearest)
    }

    fn compare_rows(
        &self,
        kind: &dyn Kind,
        trial: &Trial,
        verdict: &mut Verdict,
    ) -> Result<(), PlanError> {
        let mut rows = RowJudge::default();
        if let Some(nearest) = rows.find_difference(self, kind, trial)? {
            let nearest = Nearest { remark: Some("No read shows this.".to_string()), ..nearest };
            self.report(kind, trial, Reason::Warning(Waiver::RowsDiffer), &nearest, verdict)?;
        }
        verdict.masked = rows.list_masks();
        Ok(())
    }

    /// Returns why a trial that equals `nearest` could not have failed.
    fn find_vacuity(
        &self,
        kind: &dyn Kind,
        trial: &Trial,
        nearest: &Trial,
    ) -> Result<Option<&'static str>, PlanError> {
        if kind.point().is_some() && trial.reached.is_none() {
            return Ok(Some("the request ended before the point"));
        }
        if trial.limited_reads > 0 && trial.state.is_empty() {
            return Ok(Some("the reads were rate-limited"));
        }
        if self.experiment.is_revised() && pages::is_masked_whole(&self.masks, &trial.state) {
            return Ok(Some("every read is masked whole"));
        }
        // A fault may make its request fail, so what counts is the request without the fault.
        let undisturbed = if self.experiment.reconnects {
            self.reference(&[0], &Variation::Plain)?
        } else {
            None
        };
        if !undisturbed.as_deref().unwrap_or(trial).replies.values().any(Reply::is_success) {
            return Ok(Some("no request succeeded"));
        }
        let changed = self.list_changed(undisturbed.as_deref().unwrap_or(nearest))?;
        Ok(changed.is_empty().then_some("no read depends on the requests"))
    }
}
