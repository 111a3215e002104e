//! Compares the trial of an experiment with its references.
//!
//! References are added until one matches, so a pass is cheap and a failure has had all of them.
//! Their order is fixed, so the verdict depends only on the plan.

use crate::differences::{Difference, compare};
use crate::kinds::{Kind, Order, Role};
use crate::masks::Relation;
use crate::recorded_failure::RecordedFailure;
use crate::references::{Variation, run_control};
use crate::trial::ACCEPTED;
use crate::verdict::{describe, describe_order, list_steps};
use crate::{Class, Experiment, Failure, Masks, Reason, Reply, Runner, Trial, Verdict};
use crate::{hangs, survey};
use squall_config::programs::Config;
use squall_engine::plan::Plan;
use squall_engine::scenario::Waiver;
use squall_engine::scenario::tables::Denial;
use squall_engine::subject::PlanError;
use std::collections::BTreeSet;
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
    let mut verdict = Verdict { comparison: list_steps(trial), ..Verdict::default() };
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
    let mut judge = Judge { plan, config, experiment: own, masks, run };
    match experiment.schedule.role() {
        Role::Survey => survey::evaluate(&mut judge, trial, &mut verdict)?,
        Role::Experiment(kind) => {
            judge.decide(kind, trial, &mut verdict)?;
            if let Some(recorded) = &experiment.failure {
                recorded.review(&judge, trial, &mut verdict);
            }
        }
        Role::Reference(_) => unreachable!("a reference runs only as a control"),
    }
    verdict.comparison.operations = experiment.name();
    if let Some(Failure { cause, .. }) = &mut verdict.failure
        && experiment.is_revised()
        && *cause != experiment.name()
    {
        *cause += &format!("{OPERATIONS_SEPARATOR}{}", experiment.name());
    }
    Ok(Verdict { masked: [judge.masks.list(), replicas.masked].concat(), ..verdict })
}

pub(crate) struct Judge<'a> {
    plan: &'a Plan,
    pub(crate) config: Config,
    pub(crate) experiment: Experiment,
    pub(crate) masks: Masks,
    run: Runner<'a>,
}

/// The reference that is closest to a trial.
pub(crate) struct Nearest {
    pub(crate) order: Order,
    pub(crate) reference: Arc<Trial>,
    pub(crate) differences: Vec<Difference>,
}

/// Returns the replies of a reference for which the trial's status is not allowed.
fn list_unexpected<'r>(kind: &dyn Kind, trial: &Trial, reference: &'r Trial) -> Vec<&'r Reply> {
    // A 202 that only concurrency causes says that the other request's work is in progress.
    let is_synchronous = reference.replies.values().all(|reply| reply.status != ACCEPTED);
    let is_allowed = |actual: &Reply, expected: &Reply| {
        actual.class == expected.class
            || actual.class == Class::Unknown && kind.allows_errors()
            || actual.status == ACCEPTED && is_synchronous
            || GONE.contains(&expected.status)
            || !actual.is_success() && !expected.is_success()
    };
    let replies = reference.replies.iter();
    let unexpected = replies.filter(|(client, own)| !is_allowed(&trial.replies[client], own));
    unexpected.map(|(_, expected)| expected).collect()
}

impl Nearest {
    /// Returns true if the data is equal, and only the reference's own server errors differ.
    fn has_only_errors(&self, kind: &dyn Kind, trial: &Trial) -> bool {
        self.differences.iter().all(Difference::is_status)
            && list_unexpected(kind, trial, &self.reference).iter().all(|own| own.status >= 500)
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

    /// Runs a reference, and adds what varies in it to the masks.
    pub(crate) fn learn(
        &mut self,
        order: &[u32],
        variation: &Variation,
    ) -> Result<Option<Arc<Trial>>, PlanError> {
        let Some(trial) = self.reference(order, variation)? else { return Ok(None) };
        if let Some(extended) = trial.other_states.first() {
            self.masks.learn(Relation::Extension(trial.arguments.clone()), &trial.state, extended);
        } else if !matches!(variation, Variation::Plain | Variation::Paused)
            && let Some(plain) = self.reference(order, &Variation::Plain)?
            && plain.has_same_classes(&trial)
        {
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
        let is_allowed = list_unexpected(kind, trial, reference).is_empty();
        let [actual, expected] = [trial, reference].map(|side| {
            Vec::from_iter(side.replies.values().map(Reply::describe_status)).join(" and ")
        });
        (!is_allowed).then(|| Difference::new(&self.experiment.name(), actual, expected))
    }

    /// Returns the references in the order in which they are tried.
    fn list_references(&self, kind: &dyn Kind, trial: &Trial) -> Vec<(Order, Variation)> {
        let clients = self.experiment.clients();
        let (orders, mut references) = (kind.allowed_orders(clients, trial), Vec::new());
        for order in &orders {
            references.push((order.clone(), Variation::Plain));
            references.push((order.clone(), Variation::Later));
        }
        if !self.experiment.reads_late {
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
            candidates.push(Nearest { order, reference, differences: Vec::new() });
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
        // The baseline has the ids of what the request deletes.
        self.learn(&[], &Variation::Twice)?;
        self.experiment.reads_late = true;
        run_control(&self.experiment.to_plan(self.plan), self.run)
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
            late = self.repeat_with_late_reads()?;
            nearest = match &late {
                Some(late) => self.find_nearest(kind, late)?,
                None => None,
            };
        }
        let Some(nearest) = nearest else {
            let name = self.experiment.name();
            verdict.undecided = Some(format!("a program failed in a reference run of `{name}`"));
            return Ok(());
        };
        if !nearest.differences.is_empty() {
            return self.report(kind, trial, late.as_deref(), nearest, verdict);
        }
        verdict.comparison.excused = kind.list_excused(self, trial, &nearest.reference)?;
        let vacuity = self.find_vacuity(kind, trial, &nearest.reference)?;
        verdict.comparison.vacuous = vacuity.map(String::from);
        verdict.is_effective = vacuity.is_none();
        Ok(())
    }

    /// Fails the verdict of a trial that differs from `nearest`. `late` is its repetition with late
    /// reads, if that is what differs.
    fn report(
        &self,
        kind: &dyn Kind,
        trial: &Trial,
        late: Option<&Trial>,
        mut nearest: Nearest,
        verdict: &mut Verdict,
    ) -> Result<(), PlanError> {
        let compared = late.unwrap_or(trial);
        let reason = if self.experiment.is_revised() && nearest.has_only_errors(kind, compared) {
            Reason::Warning(Waiver::SequentialError)
        } else {
            kind.classify(self, compared, &mut nearest)?
        };
        let excused = kind.list_excused(self, trial, &nearest.reference)?;
        RecordedFailure::new(reason, excused).with_field(self, &nearest).store_in(verdict);
        let Nearest { order, mut differences, .. } = nearest;
        if late.is_some() {
            // A witness must be an event of this run.
            let read = trial.state.values().find(|read| read.request == differences[0].read);
            differences[0].event = read.and_then(|read| read.event);
        }
        let mut sentence = describe(trial, &order, &differences[0]);
        sentence.extend(kind.describe(&self.experiment, trial).map(|text| format!(" {text}")));
        verdict.comparison.sides = ["this run".to_string(), describe_order(&order)];
        let failure = verdict.fail(reason, sentence, &differences);
        failure.witnesses.extend(trial.replies.values().filter_map(|reply| reply.event));
        failure.witnesses.sort();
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
